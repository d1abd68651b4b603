#!/bin/sh
# Runs SurrealDB with its TiKV storage on three stores with small regions: make test-surrealdb
set -eu

BIN=${BIN:-target/release}
cargo build --manifest-path "$(dirname "$0")/surrealdb/Cargo.toml" --target-dir target/surrealdb

work=$(mktemp -d)
. "$(dirname "$0")/../../bench/start.sh"
trap 'stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

start_cluster 3 1 --region-keys 100
# A debug build of SurrealDB needs large stacks.
RUST_MIN_STACK=$((32 << 20)) target/surrealdb/debug/tinykv-surrealdb "$scheduler"
