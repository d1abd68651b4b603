#!/bin/sh
# What a cluster costs as it grows: CPU and memory of a store, by the number of stores and regions,
# idle and under a load of a fixed rate over all regions. All stores run on this machine.
#
#   kv/server/bench/cost.sh                                   # or: make bench-cost
#   NODES="1 3" REGIONS="1 1000" IDLE=10 ACTIVE=10 RATE=2000 kv/server/bench/cost.sh
#
# CPU is a percentage of one core, the mean of all stores of the cluster. Memory is what the process
# holds (VmRSS). "a region" is what one more costs than the cluster with the fewest regions. Regions are
# idle for SETTLE seconds before that, so that they hibernate.
set -eu

NODES=${NODES:-1 3 5} REGIONS=${REGIONS:-1 100 1000} IDLE=${IDLE:-10} ACTIVE=${ACTIVE:-10} RATE=${RATE:-2000}
SETTLE=${SETTLE:-10} BIN=${BIN:-target/release}

for file in "$BIN/tinykv" "$BIN/tinykv-server"; do
    [ -x "$file" ] || { echo "build it first: make bench-cost" >&2; exit 1; }
done

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-cost.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

hertz=$(getconf CLK_TCK)

# Mean KiB of memory of a store.
memory() { for pid in $pids; do grep VmRSS "/proc/$pid/status"; done | awk '{ sum += $2 } END { print sum / NR }'; }

# measure SECONDS: mean percent of a core that a store takes.
measure() {
    before=$(cpu_ticks) begun=$(date +%s%N)
    sleep "$1"
    after=$(cpu_ticks) ended=$(date +%s%N)
    echo "$before $after $begun $ended $hertz $nodes" |
        awk '{ print ($2 - $1) / $5 / (($4 - $3) / 1e9) / $6 * 100 }'
}

printf '%6s %8s | %9s %9s %14s %14s | %9s %9s %9s %7s\n' \
    stores regions 'idle CPU%' 'MiB' 'CPU% a region' 'KiB a region' 'load CPU%' 'MiB' 'answers/s' 'p99 ms'
for nodes in $NODES; do
    base=''
    for regions in $REGIONS; do
        start_cluster "$nodes" "$regions" --advertise-peer-addr=
        sleep "$SETTLE"
        idle_cpu=$(measure "$IDLE") idle_kib=$(memory)
        "$BIN/tinykv" --addr "$native" --json bench --mix set:1 --rate "$RATE" --warm-up 2s --duration "$((ACTIVE + 4))s" >"$work/load" &
        load=$!
        sleep 3
        load_cpu=$(measure "$ACTIVE") load_kib=$(memory)
        wait $load
        answers=$(figure per_second load)
        record 'memory of an idle store' "$nodes store(s), $regions region(s)" tinykv bytes "$(awk "BEGIN { print $idle_kib * 1024 }")"
        record "99th percentile at $RATE writes a second" "$nodes store(s), $regions region(s)" tinykv micros "$(figure p99 load)"
        [ -n "$base" ] || base="$regions $idle_cpu $idle_kib"
        echo "$nodes $regions $idle_cpu $idle_kib $load_cpu $load_kib ${answers:-0} $base $(figure p99 load)" | awk '{
            more = $2 - $8
            if (more > 0) { cpu = sprintf("%.4f", ($3 - $9) / more); kib = sprintf("%.1f", ($4 - $10) / more) }
            else { cpu = "-"; kib = "-" }
            printf "%6d %8d | %9.2f %9.1f %14s %14s | %9.2f %9.1f %9.0f %7.1f\n", $1, $2, $3, $4 / 1024, cpu, kib, $5, $6 / 1024, $7, $11 / 1000
        }'
        stop_cluster
    done
done
