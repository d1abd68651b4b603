#!/bin/sh
# TiKV's Rust client on three durable stores, beside the same client on a stub that answers at once, and beside the
# native client on the same stores. Prints medians; "cpu" is the processor time of the servers for a request, in
# microseconds. Conflicts between transactions count as errors.
#
#   RUNS=5 SECONDS_EACH=5 CLIENTS=50 OPS="get put" kv/server/bench/grpc.sh      # or: make bench-grpc
set -eu

RUNS=${RUNS:-3} SECONDS_EACH=${SECONDS_EACH:-3} CLIENTS=${CLIENTS:-50} OPS=${OPS:-get put two-phase update timestamp}
BIN=${BIN:-target/release} TOOLS=${TOOLS:-target/rivals/release}

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-grpc.XXXXXX")
. "$(dirname "$0")/start.sh"
"$TOOLS/stub" >"$work/address" &
stub=$!
trap 'kill $stub; stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

start_cluster 3 1 --advertise-peer-addr=
servers=$(pgrep -d, -P "$launcher")

# load TARGET ADDRESS PIDS: all clients share a connection, as they do in a program.
load() {
    "$TOOLS/tinykv-cluster-bench" --target "$1" --addr "$2" --pids "$3" --op "$op" --clients "$CLIENTS" \
        --connections 1 --keys 20000 --seconds "$SECONDS_EACH"
}

printf '%-10s | %9s %9s %6s %9s | %9s %10s | %s\n' op gRPC/s stub/s ratio native/s 'gRPC cpu' 'native cpu' errors
for op in $OPS; do
    for _ in $(seq "$RUNS"); do
        load tikv "$scheduler" "$servers" >>"$work/$op.grpc"
        load tikv "$(cat "$work/address")" $stub >>"$work/$op.stub"
        load tinykv "$native" "$servers" >>"$work/$op.native"
    done
    rate=$(column "$work/$op.grpc" 4) ceiling=$(column "$work/$op.stub" 4)
    printf '%-10s | %9.0f %9.0f %6.2f %9.0f | %9.1f %10.1f | %s\n' "$op" "$rate" "$ceiling" \
        "$(awk "BEGIN { print $rate / $ceiling }")" "$(column "$work/$op.native" 4)" \
        "$(column "$work/$op.grpc" 8)" "$(column "$work/$op.native" 8)" "$(column "$work/$op.grpc" 7)"
    for side in grpc stub native; do record_column requests "$op" $side ops-per-second "$work/$op.$side" 4; done
done
