#!/bin/sh
# Runs a command of the tests with a RocksDB that cargo need not compile: conda-forge's build of the version that
# Cargo.lock names, if micromamba can install it, and otherwise that of rocksdb.sh.
#
#   kv/engine/native/prebuilt.sh cargo test --features rocksdb ...
#
# Benchmarks always use rocksdb.sh, whose compiler flags are known.
set -eu

version=$(sed -n '/^name = "librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p}' Cargo.lock)
prefix=${CARGO_TARGET_DIR:-$PWD/target}/native/conda-rocksdb-$version
if [ -e "$prefix/lib/librocksdb.so" ] || { command -v micromamba > /dev/null &&
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "rocksdb=$version=*_default" >&2; }; then
    export ROCKSDB_LIB_DIR="$prefix/lib" LD_LIBRARY_PATH="$prefix/lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
else
    ROCKSDB_LIB_DIR=$("$(dirname "$0")/rocksdb.sh")
    export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1
fi
exec "$@"
