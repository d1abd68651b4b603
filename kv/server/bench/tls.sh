#!/bin/sh
# Measures what TLS costs: three stores on this machine, in turns without it and with it at every port. Prints for
# each run the requests a second, and the processor time of all stores per request.
#
#   RUNS=5 CLIENTS=64 REQUESTS=200000 PORT=21400 DIR=/data kv/server/bench/tls.sh
# shellcheck disable=SC2086
set -eu

RUNS=${RUNS:-3} CLIENTS=${CLIENTS:-64} REQUESTS=${REQUESTS:-200000} PORT=${PORT:-21400}
PATH=$(realpath "${BIN:-target/release}"):$PATH
work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-tls.XXXXXX")
. "$(dirname "$0")/start.sh"
cd "$work"
pids=''
trap 'kill $pids 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
{ command tinykv cert init && command tinykv cert issue store store; } >/dev/null

at() { echo "127.0.0.1:$((PORT + $1))"; }
client() { command tinykv --json --addr "$(at 1),$(at 2),$(at 3)" $tls "$@"; }
ticks() { for pid in $pids; do cat "/proc/$pid/stat"; done | awk '{ sum += $14 + $15 } END { print sum }'; }

printf '%-4s %-6s %-4s %12s %16s\n' run wire op requests/s 'CPU us/request'
for run in $(seq "$RUNS"); do
    for wire in plain tls; do
        tls=''
        [ $wire = plain ] || tls='--tls-ca certs/ca.pem --tls-cert certs/store.pem --tls-key certs/store.key'
        for id in 1 2 3; do
            tinykv-server --cluster "1=$(at 11),2=$(at 12),3=$(at 13)" --store-id $id --addr "$(at $id)" \
                --resp-addr off --status-addr off --path data/$id --log-level error $tls >/dev/null &
            pids="$pids $!"
        done
        until client bench --fill --keys 1000 --requests 1 >/dev/null 2>&1; do kill -0 $!; done
        for op in set get; do
            before=$(ticks)
            client bench --keys 1000 --mix $op --connections "$CLIENTS" --requests "$REQUESTS" >report
            micros=$((($(ticks) - before) * 1000000 / $(getconf CLK_TCK)))
            rate=$(grep -o '"per_second":[0-9]*' report | head -1 | cut -d: -f2)
            printf '%-4s %-6s %-4s %12s %16s\n' "$run" $wire $op "$rate" "$(awk "BEGIN { print $micros / $REQUESTS }")"
            record requests $op $wire ops-per-second "$rate" $((run - 1))
        done
        kill $pids && wait
        pids=''
        rm -rf data
    done
done
