#!/bin/sh
# Compares a leaderless cluster at each level with one that replicates by raft: three stores each, the same
# machine, disk and load, 256-byte values, all writes durable. Runs are taken in turns, and the stores that are
# not asked stand still. Prints medians: requests a second, the ratio to raft, and the 99th percentile of latencies.
#
#   RUNS=5 SECONDS_EACH=3 CLIENTS="1 16 64" DIR=/data kv/server/bench/leaderless.sh
#   IDLE=1 kv/server/bench/leaderless.sh            # instead: what idle stores cost, and what anti-entropy does
set -eu

RUNS=${RUNS:-3} SECONDS_EACH=${SECONDS_EACH:-3} CLIENTS=${CLIENTS-1 16 64} BIN=${BIN:-target/release}
for program in tinykv tinykv-server; do
    [ -x "$BIN/$program" ] || { echo "build it first: make bench-leaderless" >&2; exit 1; }
done

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-modes.XXXXXX")
launchers=''
stop() {
    for pid in $launchers; do kill "$pid" 2>/dev/null || true; done
    for pid in $launchers; do wait "$pid" 2>/dev/null || true; done
}
trap 'stop; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

start() {
    mode=$1; shift
    "$BIN/tinykv" cluster start --mode "$mode" --path "$work/$mode" -- --log-level warn "$@" >"$work/$mode.txt" &
    launchers="$launchers $!"
    until grep -q '^ready' "$work/$mode.txt"; do kill -0 $!; done
}
address() { sed -n 's/^ready native=\([^ ]*\) .*/\1/p' "$work/$1.txt"; }
pids() { awk '$1 ~ /^[0-9]+$/ && $3 ~ /:/ { print $2 }' "$work/$1.txt"; }
signal() { for pid in $(pids "$2"); do kill "-$1" "$pid"; done; }
start raft --advertise-peer-addr=
start leaderless

# Processor time of the stores in ticks.
ticks() { for pid in $(pids "$1"); do cat "/proc/$pid/stat"; done | awk '{ sum += $14 + $15 } END { print sum }'; }
if [ -n "${IDLE:-}" ]; then
    hz=$(getconf CLK_TCK)
    for keys in 0 10000; do
        [ $keys = 0 ] || for mode in raft leaderless; do
            "$BIN/tinykv" --addr "$(address $mode)" bench --fill --keys $keys --requests 1 >/dev/null
        done
        raft=$(ticks raft) leaderless=$(ticks leaderless)
        sleep 20
        echo "$raft $(ticks raft) $leaderless $(ticks leaderless) $hz $keys" | awk '{
            printf "%d keys, idle: a store takes %.2f %% of a core with raft, %.2f %% without a leader\n",
                $6, ($2 - $1) / $5 / 20 / 3 * 100, ($4 - $3) / $5 / 20 / 3 * 100 }'
    done

    # A store returns with an old copy of its folder. No hint and no read tells of what it lacks.
    cluster() { "$BIN/tinykv" cluster --path "$work/leaderless" "$@"; }
    pids() { cluster status | awk '$2 == "running" { print $3 }'; }
    hashes() {
        for store in $(address leaderless | tr , ' '); do
            "$BIN/tinykv" --json --addr "$store" ring status | tr -d ' \n' | grep -o '"hashes":[][0-9,]*'
        done
    }
    data=$work/leaderless/store-3/data
    {
        cluster kill 3
        cp -r "$data" "$work/old"
        cluster restart 3
        "$BIN/tinykv" --addr "$(address leaderless)" bench --level all --fill --key-prefix new: --keys 10000 --requests 1
        cluster kill 3
        rm -r "$data" && mv "$work/old" "$data"
        cluster restart 3
    } >/dev/null
    began=$(date +%s%3N) before=$(ticks leaderless)
    until [ "$(hashes | uniq -c | awk '{ print $1 }')" = 3 ]; do sleep 0.2; done
    echo "10000 differences: equal after $(($(date +%s%3N) - began)) ms," \
        "and $((($(ticks leaderless) - before) * 1000 / hz)) ms of processor time in all stores"
    exit
fi

# measure TARGET OP CLIENTS: requests a second, and the 99th percentile in milliseconds.
measure() {
    case $1 in
        raft) mode=raft other=leaderless level='' ;;
        *) mode=leaderless other=raft level="--level $1" ;;
    esac
    signal STOP $other
    # shellcheck disable=SC2086
    "$BIN/tinykv" --json --addr "$(address $mode)" bench $level --fill --keys 1000 --mix "$2" --connections "$3" \
        --duration "${SECONDS_EACH}s" | tr -d ' \n' |
        sed 's/.*"all":{\([^}]*}[^}]*}[^}]*\)}.*/\1/; s/.*"p99":\([0-9.]*\).*"per_second":\([0-9.]*\).*/\2 \1/'
    echo
    signal CONT $other
}
. "$(dirname "$0")/start.sh"

TARGETS='raft one quorum all'
printf '%-4s %7s' op clients
for target in $TARGETS; do printf ' | %8s/s %6s %8s' "$target" ratio p99us; done
echo
for op in set get; do
    for clients in $CLIENTS; do
        for target in $TARGETS; do : >"$work/$target.runs"; done
        run=0
        while [ $run -lt "$RUNS" ]; do
            for target in $TARGETS; do measure "$target" $op "$clients" >>"$work/$target.runs"; done
            run=$((run + 1))
        done
        printf '%-4s %7s' $op "$clients"
        base=$(cut -d' ' -f1 "$work/raft.runs" | median)
        for target in $TARGETS; do
            rate=$(cut -d' ' -f1 "$work/$target.runs" | median)
            echo "$rate $base $(cut -d' ' -f2 "$work/$target.runs" | median)" |
                awk '{ printf " | %10.0f %6.2f %8.0f", $1, $1 / $2, $3 }'
            record_column requests "$op, $clients clients" "$target" ops-per-second "$work/$target.runs" 1
        done
        echo
    done
done
