#!/usr/bin/env bash
# Runs the test suites of TiKV's Rust clients, unchanged, against three schedulers and three stores. The servers get the
# command lines of pd-server and tikv-server, and the configuration files that come with each suite.
#
#   kv/server/tests/tikv/suites.sh                      # all tests of both clients
#   CRATES=tikv-client@0.4.0 kv/server/tests/tikv/suites.sh txn_bank
#   KILL=store kv/server/tests/tikv/suites.sh           # kill -9 a store every ten seconds; or KILL=scheduler, its leader
set -euo pipefail

CRATES=${CRATES:-tikv-client@0.4.0 surrealdb-tikv-client@0.5.0} KILL=${KILL:-}
BIN=$(realpath "${BIN:-target/release}")
# Below the ports that the system hands out.
PORT=${PORT:-$((22000 + $$ % 80 * 100))}
export CARGO_TARGET_DIR=$PWD/target/tikv-clients CARGO_PROFILE_DEV_DEBUG=false
# Saves minutes of compiling.
if pkg-config --exists openssl 2> /dev/null; then export OPENSSL_NO_VENDOR=1; fi

export MULTI_REGION=1 PD_ADDRS=127.0.0.1:$((PORT + 1)),127.0.0.1:$((PORT + 2)),127.0.0.1:$((PORT + 3))
work=$CARGO_TARGET_DIR/cluster
declare -A pids=()

# Copies a crate from cargo's cache to $source, as a workspace of its own.
unpack() {
    source=$CARGO_TARGET_DIR/${1/@/-}
    [ -d "$source" ] && return
    cargo info --quiet "$1" > /dev/null
    local cached=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"${1/@/-}")
    mkdir -p "$CARGO_TARGET_DIR"
    cp -r "${cached[0]}" "$source"
    printf '\n[workspace]\n' >> "$source/Cargo.toml"
}

suite() {
    cargo test --manifest-path "$source/Cargo.toml" --features integration-tests \
        --test integration_tests --test failpoint_tests "$@"
}

start_scheduler() {
    local n members=''
    for n in 1 2 3; do members+=",pd-$n=http://127.0.0.1:$((PORT + 10 + n))"; done
    "$BIN/tinyscheduler-server" --name "pd-$1" --initial-cluster "${members#,}" --config "$source/config/pd.toml" \
        --client-urls "http://127.0.0.1:$((PORT + $1))" --peer-urls "http://127.0.0.1:$((PORT + 10 + $1))" \
        --data-dir "$work/pd-$1" >> "$work/pd-$1.log" 2>&1 &
    pids[scheduler$1]=$!
}

start_store() {
    "$BIN/tinykv-server" --pd-endpoints "http://${PD_ADDRS//,/,http://}" --config "$source/config/tikv.toml" \
        --addr "127.0.0.1:$((PORT + 20 + $1))" --status-addr "127.0.0.1:$((PORT + 30 + $1))" \
        --data-dir "$work/tikv-$1" >> "$work/tikv-$1.log" 2>&1 &
    pids[store$1]=$!
}

pd() { curl --silent "http://${PD_ADDRS%%,*}/pd/api/v1/$1"; }

# Returns once the first region has its three voters.
start() {
    rm -rf "$work" && mkdir -p "$work"
    for n in 1 2 3; do start_scheduler $n; start_store $n; done
    until pd status | grep '"missing_peers":0' | grep -q '"regions":[1-9]'; do
        for pid in "${pids[@]}"; do kill -0 "$pid" || { tail "$work"/*.log; exit 1; }; done
        sleep 0.2
    done
}

stop() {
    kill -9 "${pids[@]}" || true
    wait
    pids=()
} 2> /dev/null
trap stop EXIT

leader() { pd leader | sed 's/.*"member_id":\([0-9]\).*/\1/'; }

# The suites ask the first scheduler by HTTP, and try no other one. So it hands over before the leader is killed.
other_leader() {
    until [[ $(leader) == [23] ]]; do
        "$BIN/tinykv" --addr "${PD_ADDRS%%,*}" admin transfer-leader 1 --to 2 > /dev/null || sleep 0.2
    done
    leader
}

# Kills a server every ten seconds while a process runs, and starts it again after three.
disturb() {
    local kills=0 n
    while sleep 7 && kill -0 "$1" 2> /dev/null; do
        case $KILL in
            store) n=$((kills % 3 + 1)) ;;
            scheduler) n=$(other_leader) ;;
        esac
        { kill -9 "${pids[$KILL$n]}"; wait "${pids[$KILL$n]}" || true; } 2> /dev/null
        sleep 3
        "start_$KILL" "$n"
        kills=$((kills + 1))
    done
    echo "$kills kills of a $KILL"
}

status=0
for crate in $CRATES; do
    unpack "$crate"
    suite --no-run
    start
    suite --quiet --no-fail-fast -- --format pretty --test-threads 1 "$@" &
    pids[suite]=$!
    [ -z "$KILL" ] || disturb "${pids[suite]}"
    wait "${pids[suite]}" || status=1
    unset 'pids[suite]'
    echo "$crate: $(pd status | sed 's/.*"regions":\([0-9]*\).*/\1/') regions at the end; the logs are in $work"
    stop
done
exit $status
