#!/bin/sh
# Transactions on three stores: each kind of commit, transfers between few and many accounts, and what MSET costs once
# its keys are in two regions. A transaction that fails by a conflict is not repeated.
#
#   CLIENTS="1 16 64" SIZES="1 5" SECONDS_EACH=3 TINYKV_FLAGS=--engine=lsm kv/server/bench/txn.sh      # or: make bench-txn
# shellcheck disable=SC2086
set -eu

BIN=${BIN:-target/release} CLIENTS=${CLIENTS:-1 16 64} SIZES=${SIZES:-1 5} SECONDS_EACH=${SECONDS_EACH:-3}

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-txn.XXXXXX")
. "$(dirname "$0")/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

start_cluster 3 2 --advertise-peer-addr= ${TINYKV_FLAGS:-}

# row NAME CLIENTS KEYS FLAGS..
row() {
    name=$1 clients=$2 size=$3
    shift 3
    tinykv --json bench --connections 1 --pipeline "$clients" --update-keys "$size" --value-size 100 \
        --warm-up 300ms --duration "${SECONDS_EACH}s" "$@" >"$work/report" || true
    printf '%-26s %7s %4s | %9.0f %8.0f %8.0f %7s\n' "$name" "$clients" "$size" "$(figure per_second)" \
        "$(figure p50)" "$(figure p99)" "$(figure failed)"
    record "commits, $clients clients" "$name, $size key(s)" tinykv ops-per-second "$(figure per_second)"
}

tinykv bench --txn one-phase --fill --requests 1 --value-size 100 --connections 1 --pipeline 256 >"$work/report"
printf '%-26s %7s %4s | %9s %8s %8s %7s\n' '' clients keys commits/s p50us p99us failed
for clients in $CLIENTS; do
    row read-only $clients 1 --txn one-phase --mix get
    for size in $SIZES; do
        for commit in one-phase async two-phase; do row $commit $clients $size --txn $commit --mix update; done
        row pessimistic $clients $size --txn one-phase --mix update --locks
    done
done
for accounts in 10 1000; do
    for locks in '' --locks; do
        row "$accounts accounts $locks" 16 2 --txn one-phase --mix update --keys $accounts $locks
    done
done

command -v redis-benchmark >/dev/null || exit 0
resp=$(tinykv cluster --path "$work/data" status | awk '$1 == 1 { print $7 }')
for clients in $CLIENTS; do
    for other in 1:b 2:z; do
        redis-benchmark -u "redis://$resp" -c $clients -n $((500 + 200 * clients)) -r 100000 --csv \
            mset a__rand_int__ 1 ${other#*:}__rand_int__ 1 | awk -F'"' -v regions=${other%:*} -v clients=$clients '
            END { printf "%-26s %7s %4s | %9.0f %8.0f %8.0f\n", "MSET, regions: " regions, clients, 2, $4, $10 * 1000, $14 * 1000 }'
    done
done
