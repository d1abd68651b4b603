#!/bin/sh
# A rolling update under load: a cluster starts with the programs in OLD, and one process after the other is stopped
# by SIGTERM and started from BIN.
#
#   OLD=../previous/target/release kv/server/bench/rolling.sh      # or: make rolling-update OLD=...
#
# During each step the old `tinykv bench` reads, writes and runs transactions, and a Redis client counts up at a store
# that stays. `tinykv bench` never retries, so its requests to the process that is down are counted as errors. The
# script fails if a value is wrong or missing, the Redis client sees an error, any request fails between two steps, or
# replicas differ.
set -eu

BIN=$(realpath "${BIN:-target/release}") KEYS=${KEYS:-10000} RATE=${RATE:-500} SECONDS_EACH=${SECONDS_EACH:-10}
OLD=$(realpath "${OLD:?name the folder with the programs of the older release}")
command -v redis-cli >/dev/null || { echo 'install redis-cli: apt install redis-tools' >&2; exit 1; }

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-rolling.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# `cluster start` runs the servers that are beside it, so these links decide on the release.
use() { ln -sf "$1/tinykv-server" "$1/tinyscheduler-server" "$work"; }
cp "$BIN/tinykv" "$work"
new=$BIN BIN=$work
use "$OLD"
start_cluster 3 4
use "$new"

cluster() { "$BIN/tinykv" cluster --path "$work/data" "$@"; }
bench() { "$OLD/tinykv" --addr "$native" --json bench --keys "$KEYS" --connections 4 "$@"; }
mixed() { bench --mix get:1,set:1 --verify --value-size 32 "$@"; }

# field MEMBER COLUMN: a cell of `cluster status`.
field() { cluster status | awk -v member="$1" -v column="$2" '$1 == member { print $column }'; }

failed=0 counted=0
bench --fill --requests 1 --value-size 32 --pipeline 64 >"$work/report"
printf '%10s | %10s %10s %12s %10s\n' updated raw-errors txn-errors redis-errors longest-ms
for member in scheduler 1 2 3; do
    resp=$(field "$([ $member = 1 ] && echo 2 || echo 1)" 7)
    timed="--warm-up 1ms --duration ${SECONDS_EACH}s"
    # shellcheck disable=SC2086
    mixed $timed --rate "$RATE" >"$work/raw" &
    loads=$!
    # shellcheck disable=SC2086
    bench $timed --mix update --txn two-phase --rate $((RATE / 10)) >"$work/txn" &
    loads="$loads $!"
    redis-cli -u "redis://$resp" -r $((SECONDS_EACH * 20)) -i 0.05 incr counter >"$work/redis" &
    loads="$loads $!"
    sleep 2

    kill "$(field $member 3)"
    while [ "$(field $member 2)" = running ]; do sleep 0.1; done
    cluster restart $member >/dev/null
    [ "$(dirname "$(realpath "/proc/$(field $member 3)/exe")")" = "$new" ]

    for load in $loads; do wait "$load" || true; done
    [ "$(figure wrong raw) $(figure missing raw)" = "0 0" ] || { cat "$work/raw"; failed=1; }
    counted=$((counted + SECONDS_EACH * 20))
    [ "$(tail -n 1 "$work/redis")" = $counted ] || failed=1
    printf '%10s | %10s %10s %12s %10.0f\n' $member "$(figure failed raw)" "$(figure failed txn)" \
        "$(grep -c '[^0-9]' "$work/redis")" "$(figure max raw)e-3"
    mixed --requests 500 >"$work/report" || { cat "$work/report"; failed=1; }
    bench --mix set --txn two-phase --key-prefix "$member:" --distribution sequential --requests 20 >"$work/report" ||
        { cat "$work/report"; failed=1; }
    tinykv admin check-consistency >"$work/checked" || { cat "$work/checked"; failed=1; }
done
exit $failed
