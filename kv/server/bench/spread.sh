#!/bin/sh
# How evenly uniform transactions load the stores of a cluster. One client reads and writes two random keys in each.
# All stores run on this machine.
#
#   kv/server/bench/spread.sh                                 # or: make bench-spread
#   NODES=5 REGIONS=60 SECONDS_EACH=10 kv/server/bench/spread.sh
set -eu

NODES=${NODES:-5} REGIONS=${REGIONS:-60} SECONDS_EACH=${SECONDS_EACH:-10} BIN=${BIN:-target/release}

[ -x "$BIN/tinykv-server" ] || { echo "build it first: make bench-spread" >&2; exit 1; }

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-spread.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

start_cluster "$NODES" 1
regions=$REGIONS
# Otherwise a region rests for minutes between two moves.
tinykv admin config cool_down_ms=0 >"$work/config"
# shellcheck disable=SC2046
tinykv admin split 1 --txn $(awk -v n="$regions" 'BEGIN { for (i = 1; i < n; i++) printf "--at key:%012d ", i * 100000 / n }') >"$work/split"
has_spread() { tinykv admin stores | awk -v mean=$((3 * regions / NODES)) 'NR > 1 && ($3 < mean - 2 || $3 > mean + 2) { exit 1 }'; }
until has_spread && is_settled; do sleep 0.2; done

each_store() { for pid in $all; do pids=$pid cpu_ticks; done; }
all=$pids
tinykv bench --txn async --mix update --update-keys 2 --connections 1 --pipeline 32 --duration "$((SECONDS_EACH + 3))s" >"$work/report" &
load=$!
sleep 2
each_store >"$work/before"
sleep "$SECONDS_EACH"
each_store >"$work/after"
# Conflicts count as errors.
wait $load || true
tinykv admin stores | awk 'NR > 1 { print $1, $3, $4 }' | paste - "$work/before" "$work/after" | awk '
    { line[NR] = sprintf("%6d %8d %8d", $1, $2, $3); sum += cpu[NR] = $5 - $4 }
    END {
        printf "%6s %8s %8s | %s\n", "store", "regions", "leaders", "CPU, % of the mean"
        for (i = 1; i <= NR; i++) printf "%s | %.0f\n", line[i], cpu[i] * NR / sum * 100
    }'
