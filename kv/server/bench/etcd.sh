#!/bin/sh
# Compares a cluster of three tinykv-server with three members of etcd: the same machine, disk and
# load, 256-byte values, every write durable on a majority. Runs are taken in turns, so that what
# disturbs one disturbs the other; the servers that are not asked stand still. Prints the medians;
# "cpu" is the processor time of all three servers for a request, in microseconds.
#
#   kv/server/bench/etcd.sh              # needs: apt install etcd-server etcd-client
#   RUNS=5 SECONDS_EACH=5 CLIENTS="1 64 256" DIR=/data kv/server/bench/etcd.sh
#   REGIONS="1 10 100" CLIENTS=64 kv/server/bench/etcd.sh                # does throughput fall with regions?
#   CLIENTS="" READ_CLIENTS="1 64" TINYKV_FLAGS=--lease-reads kv/server/bench/etcd.sh       # reads alone
#   TXN_CLIENTS="1 16 64" kv/server/bench/etcd.sh        # also transactions that read and write a key; conflicts are errors
#   WORKLOADS="a b c f d e" KEYS=100000 kv/server/bench/etcd.sh          # YCSB instead, on records of 1,000 bytes
#
# etcd's clients ask its leader, as tinykv's do. A ratio above 1.00: tinykv is ahead.
set -eu

WORKLOADS=${WORKLOADS:-} KEYS=${KEYS:-100000} WARM_UP=${WARM_UP:-3}
[ -z "$WORKLOADS" ] || CLIENTS=${CLIENTS:-64}
RUNS=${RUNS:-3} SECONDS_EACH=${SECONDS_EACH:-5} CLIENTS=${CLIENTS-1 64 256} READ_CLIENTS=${READ_CLIENTS-64} REGIONS=${REGIONS:-1}
TINYKV_FLAGS=${TINYKV_FLAGS:-} BIN=${BIN:-target/release} LOAD=${LOAD:-target/rivals/release/tinykv-cluster-bench}

for program in etcd etcdctl; do
    command -v $program >/dev/null || { echo "install etcd: apt install etcd-server etcd-client" >&2; exit 1; }
done
for file in "$BIN/tinykv" "$BIN/tinykv-server" "$LOAD"; do
    [ -x "$file" ] || { echo "build it first: make bench-cluster" >&2; exit 1; }
done

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-cluster.XXXXXX")
. "$(dirname "$0")/start.sh"
etcd_pids='' pids=''
stop() {
    for pid in $etcd_pids $pids; do kill -CONT "$pid" 2>/dev/null || true; done
    for pid in $etcd_pids; do kill "$pid" 2>/dev/null || true; wait "$pid" 2>/dev/null || true; done
    stop_cluster
}
trap 'stop; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# etcd, below the ports that the system hands out.
base=$((21000 + $$ % 11000))
cluster=''
for n in 1 2 3; do cluster="$cluster,m$n=http://127.0.0.1:$((base + 10 * n))"; done
for n in 1 2 3; do
    etcd --name m$n --data-dir "$work/etcd-$n" --log-level error --logger zap \
        --listen-peer-urls "http://127.0.0.1:$((base + 10 * n))" \
        --initial-advertise-peer-urls "http://127.0.0.1:$((base + 10 * n))" \
        --listen-client-urls "http://127.0.0.1:$((base + 10 * n + 1))" \
        --advertise-client-urls "http://127.0.0.1:$((base + 10 * n + 1))" \
        --initial-cluster "${cluster#,}" --initial-cluster-state new \
        --quota-backend-bytes 8589934592 >"$work/etcd-$n.log" 2>&1 &
    etcd_pids="$etcd_pids $!"
done
export ETCDCTL_API=3
all="127.0.0.1:$((base + 11)),127.0.0.1:$((base + 21)),127.0.0.1:$((base + 31))"
until etcdctl --endpoints "$all" put ready yes >/dev/null 2>&1; do
    for pid in $etcd_pids; do kill -0 "$pid"; done
done
theirs=$(etcdctl --endpoints "$all" endpoint status | awk -F', ' '$5 == "true" { print $1 }')
[ -n "$theirs" ] || { echo "etcd names no leader" >&2; exit 1; }

each() { signal=$1; shift; for pid in "$@"; do kill "-$signal" "$pid"; done; }

# measure TARGET OP CLIENTS: a line of the load generator. The others sleep meanwhile; they are
# given time to find their leader again by the warm-up.
measure() {
    # shellcheck disable=SC2086
    case $1 in
        tinykv) each STOP $etcd_pids; each CONT $pids; address=$native asked=$pids ;;
        etcd) each STOP $pids; each CONT $etcd_pids; address=$theirs asked=$etcd_pids ;;
    esac
    # shellcheck disable=SC2086
    if [ "$1" = etcd ]; then
        until theirs=$(etcdctl --endpoints "$all" endpoint status 2>/dev/null | awk -F', ' '$5 == "true" { print $1 }') && [ -n "$theirs" ]; do :; done
        address=$theirs
    fi
    case $2 in
        load) what='--ycsb c --load --value-size 1000' ;;
        ?) what="--ycsb $2 --value-size 1000" ;;
        *) what="--op $2" ;;
    esac
    # shellcheck disable=SC2086
    "$LOAD" --target "$1" --addr "$address" $what --clients "$3" --keys "$KEYS" --seconds "$SECONDS_EACH" --warm-up "$WARM_UP" \
        --pids "$(echo $asked | tr ' ' ,)"
    # shellcheck disable=SC2086
    each CONT $etcd_pids $pids
}

printf '%7s %-6s %8s | %9s %9s %7s | %9s %9s %7s | %9s %9s %7s | %s\n' \
    regions op clients tinykv/s etcd/s ratio 't p50us' 't p99us' 't cpu' 'e p50us' 'e p99us' 'e cpu' errors
row() {
    : >"$work/ours"; : >"$work/theirs"
    run=0
    while [ $run -lt "$RUNS" ]; do
        # Who goes first alternates.
        if [ $((run % 2)) = 0 ]; then
            measure tinykv "$1" "$2" >>"$work/ours"; measure etcd "$1" "$2" >>"$work/theirs"
        else
            measure etcd "$1" "$2" >>"$work/theirs"; measure tinykv "$1" "$2" >>"$work/ours"
        fi
        run=$((run + 1))
    done
    rate=$(column "$work/ours" 4) other=$(column "$work/theirs" 4)
    printf '%7s %-6s %8s | %9.0f %9.0f %7.2f | %9.0f %9.0f %7.1f | %9.0f %9.0f %7.1f | %s\n' "$regions" "$1" "$2" "$rate" "$other" \
        "$(echo "$rate $other" | awk '{ print ($2 > 0) ? $1 / $2 : 0 }')" \
        "$(column "$work/ours" 5)" "$(column "$work/ours" 6)" "$(column "$work/ours" 8)" \
        "$(column "$work/theirs" 5)" "$(column "$work/theirs" 6)" "$(column "$work/theirs" 8)" \
        "$(cat "$work/ours" "$work/theirs" | awk '{ sum += $7 } END { print sum }')"
    for side in tinykv:ours etcd:theirs; do
        variant="${WORKLOADS:+workload }$1, $2 clients, $regions region(s)"
        record_column requests "$variant" "${side%:*}" ops-per-second "$work/${side#*:}" 4
        record_column '99th percentile' "$variant" "${side%:*}" micros "$work/${side#*:}" 6
        record_column 'CPU per request' "$variant" "${side%:*}" micros "$work/${side#*:}" 8
    done
}
# YCSB's keys are spread over all numbers of twelve digits.
[ -z "$WORKLOADS" ] || split_prefix=user split_total=1000000000000
for count in $REGIONS; do
    # The stores connect directly, as those of etcd do.
    # shellcheck disable=SC2086
    start_cluster 3 "$count" --advertise-peer-addr= $TINYKV_FLAGS
    if [ -n "$WORKLOADS" ]; then
        for target in tinykv etcd; do measure $target load 64; done
        for workload in $(echo "$WORKLOADS" | tr , ' '); do
            for clients in $CLIENTS; do row "$workload" "$clients"; done
        done
    else
        for clients in $CLIENTS; do row put "$clients"; done
        for clients in $READ_CLIENTS; do row get "$clients"; done
        for clients in ${TXN_CLIENTS:-}; do row update "$clients"; done
    fi
    stop_cluster
done
