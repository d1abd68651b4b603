#!/bin/sh
# How the CPU of a store is spread over its threads under SETs, by the number of shards. Three durable stores run on this
# machine. The busiest thread limits the cores that a store can use: with a quarter of the CPU, to four.
#
#   kv/server/bench/shards.sh                                 # or: make bench-shards
#   SHARDS="1 4" CLIENTS="64 1024" REGIONS=100 SECONDS_EACH=8 kv/server/bench/shards.sh
#
# The share is the largest that any thread has in its own store.
set -eu

SHARDS=${SHARDS:-1 4} CLIENTS=${CLIENTS:-64 1024} REGIONS=${REGIONS:-100} SECONDS_EACH=${SECONDS_EACH:-8}
BIN=${BIN:-target/release}

[ -x "$BIN/tinykv-server" ] || { echo "build it first: make bench-shards" >&2; exit 1; }

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-shards.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# A line for each thread: its store's process, its id, its name, and its nanoseconds of CPU.
threads() {
    for pid in $pids; do
        for task in "/proc/$pid/task"/*; do
            { read -r name <"$task/comm" && read -r used _ <"$task/schedstat"; } 2>/dev/null || continue
            echo "$pid ${task##*/} $name $used"
        done
    done
}

printf '%6s %8s | %8s %10s | %-14s %6s\n' shards clients SETs/s 'CPU us' 'busiest thread' share
for shards in $SHARDS; do
    start_cluster 3 "$REGIONS" --advertise-peer-addr= --shards "$shards"
    for clients in $CLIENTS; do
        threads >"$work/before"
        tinykv --json bench --mix set:1 --connections 4 --pipeline $((clients / 4)) --warm-up 0s \
            --duration "${SECONDS_EACH}s" >"$work/report"
        threads | awk -v shards="$shards" -v clients="$clients" -v rate="$(figure per_second)" -v seconds="$SECONDS_EACH" '
            NR == FNR { before[$2] = $4; next }
            { used[$2] = $4 - before[$2]; store[$2] = $1; name[$2] = $3; of[$1] += used[$2]; all += used[$2] }
            END {
                for (id in used) if (used[id] / of[store[id]] > most) { most = used[id] / of[store[id]]; busiest = name[id] }
                printf "%6d %8d | %8.0f %10.0f | %-14s %5.0f%%\n", shards, clients, rate, all / 1000 / rate / seconds, busiest, 100 * most
            }' "$work/before" -
        record SETs "$shards shard(s), $clients clients" tinykv ops-per-second "$(figure per_second)"
    done
    stop_cluster
done
