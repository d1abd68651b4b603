#!/bin/sh
# Starts a cluster in ./cluster and a SQL server in front of it, until ctrl-c: `make sql`.
# BIN is the folder of the programs, NODES the number of stores. Arguments go to tinysql-server.
set -eu

work=$(mktemp -d)
mkfifo "$work/output"
"$BIN/tinykv" cluster start ${NODES:+--nodes "$NODES"} >"$work/output" &
children=$!
trap 'kill $children 2>/dev/null || true; wait; rm -r "$work"' EXIT
trap 'exit 0' INT TERM

exec 3<"$work/output"
scheduler=''
while [ -z "$scheduler" ]; do
    IFS= read -r line <&3
    printf '%s\n' "$line"
    scheduler=$(printf '%s\n' "$line" | sed -n 's/^scheduler, pid .* at \([^ ]*\): .*/\1/p')
done
cat <&3 &

"$BIN/tinysql-server" --store=tikv --path="$scheduler" "$@" &
children="$! $children"
wait $!
