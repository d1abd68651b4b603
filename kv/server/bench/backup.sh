#!/bin/sh
# What a backup of MIB takes, and what it costs writers. All processes run on this machine.
#
#   MIB=1024 RATE=2000 SECONDS_EACH=60 kv/server/bench/backup.sh      # or: make bench-backup
#
# Three stores get writes at a fixed rate: undisturbed, during a full backup, an incremental one, and one in the middle
# of which a store is killed. "dip" is the worst tenth of a second, as a part of the rate. Then a backup is restored into
# five stores and compared, and so is what `tinykv recover` makes of one folder.
set -eu

BIN=${BIN:-target/release} MIB=${MIB:-1024} RATE=${RATE:-2000} SECONDS_EACH=${SECONDS_EACH:-60}
KEYS=$((MIB * 1024))

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-backup.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

bench() { tinykv --json bench --keys $KEYS --value-size 1008 "$@" >"$work/report"; }
backup() { tinykv --json backup --path "$work/backups" "$@" >"$work/manifest"; }
kill_store() { tinykv cluster --path "$work/data" kill "$1" >/dev/null; }
now_ms() { date +%s%3N; }

nothing() { echo '{"bytes":0}' >"$work/manifest"; }
full() { backup; }
incremental() { backup --incremental; }
killed() {
    backup &
    while kill -0 $! && [ ! -e "$work/backups/next.tmp" ]; do sleep 0.01; done
    kill_store 3
    wait $!
}

start_cluster 3 4
bench --fill --requests 1 --pipeline 4
printf '%12s | %9s %12s | %9s %10s %6s %6s\n' backup ms bytes p99us longest-ms dip errors
seed=1
for event in nothing full incremental killed; do
    seed=$((seed + 1))
    bench --mix set --seed $seed --rate "$RATE" --duration "${SECONDS_EACH}s" &
    load=$!
    sleep 2
    began=$(now_ms)
    $event
    took=$(($(now_ms) - began))
    wait $load || [ $event = killed ]
    printf '%12s | %9s %12s | %9.0f %10.0f %6s %6s\n' $event $took "$(figure bytes manifest)" "$(figure p99)" \
        "$(figure max)e-3" "$(dip)" "$(figure failed)"
    record '99th percentile of writes' "$event" tinykv micros "$(figure p99)"
done

backup --incremental
kill_store 1
kill_store 2
tinykv recover --path "$work/recovered" --accept-loss "$work/data/store-1/data"
stop_cluster

start_cluster 5 1
began=$(now_ms)
tinykv restore --path "$work/backups"
echo "restored into five stores in $(($(now_ms) - began)) ms"
tinykv verify --path "$work/backups" --compare
tinykv verify --path "$work/recovered" --compare
