#!/bin/sh
# What the scheduler of a cluster gives to clients, and what its changes cost them. All processes run on this
# machine.
#
#   kv/server/bench/scheduler.sh                               # or: make bench-scheduler
#   CLIENTS="1 16 256" EVENTS=10 RATE=2000 SECONDS_EACH=10 kv/server/bench/scheduler.sh
#
# First timestamps: clients share a few connections, and each asks again as soon as it has an answer. Then writes at a
# fixed rate, while nothing happens, while regions are split, and while copies with the leader are moved to another
# store, EVENTS times each. Last, a region with LARGE keys that nobody writes is moved. Latencies count from when a
# write was due, so "longest" is the longest stall; "dip" is the worst tenth of a second, as a part of the rate.
set -eu

CLIENTS=${CLIENTS-1 16 256} EVENTS=${EVENTS:-10} RATE=${RATE:-2000} SECONDS_EACH=${SECONDS_EACH:-10}
LARGE=${LARGE:-500000} BIN=${BIN:-target/release}

for file in "$BIN/tinykv" "$BIN/tinykv-server" "$BIN/tinyscheduler-server"; do
    [ -x "$file" ] || { echo "build it first: make bench-scheduler" >&2; exit 1; }
done

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-scheduler.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

start_cluster 4 1

printf '%10s | %12s %9s %9s\n' clients timestamps/s p50us p99us
for clients in $CLIENTS; do
    connections=$((clients < 4 ? clients : 4))
    tinykv --json bench --mix timestamp --connections $connections --pipeline $((clients / connections)) \
        --threads 2 --duration "${SECONDS_EACH}s" >"$work/report"
    printf '%10s | %12.0f %9.0f %9.0f\n' "$clients" "$(figure per_second)" "$(figure p50)" "$(figure p99)"
    record timestamps "$clients clients" tinykv ops-per-second "$(figure per_second)"
done

# The region of a key: its id, and the store of its leader.
locate() { tinykv --json admin locate "$1" >"$work/region" && echo "$(figure id region) $(figure leader_store region)"; }

# Splits the region of a key there.
split() {
    # shellcheck disable=SC2046
    set -- "$1" $(locate "$1")
    tinykv admin split "$2" --at "$1"
}

# Moves the copy of the leader of a key's region to the store that has none.
move() {
    # shellcheck disable=SC2046
    set -- $(locate "$1")
    for store in 1 2 3 4; do
        tinykv admin move-peer "$1" --from "$2" --to "$store" && return
    done
}

move_large() { move cold:; }

fill_large() {
    split d >"$work/event"
    tinykv bench --fill --key-prefix cold: --keys "$LARGE" --value-size 100 --mix get:1 --duration 1s >"$work/event"
    until is_done; do sleep 0.1; done
}

# Whether no operator runs.
is_done() { tinykv admin status | awk 'NR == 2 { exit $2 }'; }

printf '\n%10s | %9s %9s %9s %9s %6s\n' event p50us p99us p99.9us longest-ms dip
for event in nothing split move move_large; do
    [ $event != move_large ] || fill_large
    tinykv --json bench --mix set:1 --rate "$RATE" --duration "${SECONDS_EACH}s" >"$work/report" &
    load=$!
    sleep 2
    count=0
    while [ $event != nothing ] && [ $count -lt "$EVENTS" ] && kill -0 $load 2>/dev/null; do
        count=$((count + 1))
        $event "$(printf 'key:%012d' $((count * 100000 / (EVENTS + 1))))" >"$work/event" 2>&1 ||
            { cat "$work/event" >&2; exit 1; }
        until is_done; do sleep 0.1; done
    done
    wait $load || echo 'some writes failed:'
    printf '%10s | %9.0f %9.0f %9.0f %9.0f %6s\n' "$event" "$(figure p50)" "$(figure p99)" "$(figure p99.9)" \
        "$(figure max | awk '{ print $1 / 1000 }')" "$(dip)"
    record 'the longest write' "$event" tinykv micros "$(figure max)"
done
