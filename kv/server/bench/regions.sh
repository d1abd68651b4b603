#!/bin/sh
# CPU of three durable stores per SET, GET and MGET of ten keys, by the number of regions. Each store has its own redis-benchmark,
# so most requests reach a store that does not lead. The stores run on this machine, without a scheduler.
#
#   kv/server/bench/regions.sh                                # or: make bench-regions
#   REGIONS="1 100 1000" CLIENTS=21 REQUESTS=10000 RUNS=3 kv/server/bench/regions.sh
#
# CLIENTS and REQUESTS are for each store. Values have 256 bytes. A figure is the median of the runs, and its ratio is to
# the first number of regions.
set -eu

REGIONS=${REGIONS:-1 100 1000} CLIENTS=${CLIENTS:-21} REQUESTS=${REQUESTS:-10000} RUNS=${RUNS:-3}
BIN=${BIN:-target/release} KEYS=100000

[ -x "$BIN/tinykv-server" ] || { echo "build it first: make bench-regions" >&2; exit 1; }
command -v redis-benchmark >/dev/null || { echo "install redis-benchmark: apt install redis-tools" >&2; exit 1; }

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-regions.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# load ARGUMENTS: sends the requests, and prints the microseconds of CPU for each.
load() {
    before=$(cpu_ticks) loads=''
    for address in $(sed -n 's/^ready .*resp=\([^ ]*\).*/\1/p' "$work/ready" | tr , ' '); do
        redis-benchmark -h "${address%:*}" -p "${address##*:}" -c "$CLIENTS" -n "$REQUESTS" -r $KEYS -d 256 -q "$@" >/dev/null &
        loads="$loads $!"
    done
    for load in $loads; do wait "$load"; done
    echo "$before $(cpu_ticks) $(getconf CLK_TCK)" | awk -v n="$REQUESTS" '{ print ($2 - $1) / $3 * 1e6 / (3 * n) }'
}

mget() {
    key=key:__rand_int__
    load mget $key $key $key $key $key $key $key $key $key $key
}

printf '%8s | %7s %6s | %7s %6s | %7s %6s\n' regions 'SET us' ratio 'GET us' ratio 'MGET us' ratio
base=''
for regions in $REGIONS; do
    keys=$(awk -v n="$regions" -v total=$KEYS 'BEGIN { for (i = 1; i < n; i++) printf "%skey:%012d", (i > 1 ? "," : ""), i * total / n }')
    launch 3 --without-scheduler -- --log-level warn --advertise-peer-addr= ${keys:+--split-keys "$keys"}
    load -t set >/dev/null
    for _ in $(seq "$RUNS"); do echo "$(load -t set) $(load -t get) $(mget)"; done >"$work/runs"
    figures="$(column "$work/runs" 1) $(column "$work/runs" 2) $(column "$work/runs" 3)"
    record_column 'CPU per SET' "$regions region(s)" tinykv micros "$work/runs" 1
    record_column 'CPU per GET' "$regions region(s)" tinykv micros "$work/runs" 2
    record_column 'CPU per MGET' "$regions region(s)" tinykv micros "$work/runs" 3
    base=${base:-$figures}
    echo "$regions $figures $base" |
        awk '{ printf "%8d | %7.0f %6.2f | %7.0f %6.2f | %7.0f %6.2f\n", $1, $2, $2 / $5, $3, $3 / $6, $4, $4 / $7 }'
    stop_cluster
done
