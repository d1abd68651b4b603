#!/usr/bin/env bash
# `make course-cost`: the CPU seconds that a learner waits for, user and system time together.
# Each first build starts in a new tree; the crates are downloaded already. An edit adds a statement to a solved stub.
set -euo pipefail
cd "$(dirname "$0")/../.."

EDITS=${EDITS:-5}
source=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset CARGO_INCREMENTAL CARGO_TARGET_DIR MAKEFLAGS SEED SEEDS

# start ARGUMENTS: makes a learner's tree, and enters it.
start() {
    cd "$source"
    rm -rf "$work/tree"
    cargo course start --out "$work/tree" "$@" > /dev/null
    cd "$work/tree"
}

# seconds EXPECTED COMMAND: prints the CPU time of a command, whose output must contain a text.
seconds() {
    local TIMEFORMAT='%U %S'
    { time "${@:2}" > "$work/output" 2>&1 || true; } 2> "$work/time"
    grep -qF "$1" "$work/output" || { cat "$work/output" >&2; exit 1; }
    awk '{ printf " %.1f", $1 + $2 }' "$work/time"
}

row() { printf '\n%-36s' "$1"; }

# stage NAME BEFORE FILE FUNCTION: from nothing to the stage's first red test, then edits of its solution.
stage() {
    start --at "$2"
    row "$1: to the first red test"
    seconds "not yet implemented: $1" make "project$1"
    cargo course skip "$1" > /dev/null
    seconds 'test result: ok' make "project$1" > /dev/null
    row "$1: an edit and its tests"
    for edit in $(seq "$EDITS"); do
        sed -i "/fn $4(.*{\$/a std::hint::black_box($edit);" "$3"
        grep -qF "black_box($edit)" "$3" || { echo "$3 has no function $4" >&2; exit 1; }
        seconds 'test result: ok' make "project$1"
    done
}

printf '%-36s %s' 'command' 'CPU seconds'
start
row 'first progress'
seconds 'is left to write' cargo course progress
start
row '0a: to the first red test'
seconds 'not yet implemented: 0a' make project0a
stage 1a 0e kv/engine/src/bitcask/merge.rs copy_slice
stage 2b 2ac kv/raftstore/src/shard/output.rs handle_ready
echo
