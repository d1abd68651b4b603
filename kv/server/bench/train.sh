#!/bin/sh
# Gives the programs in BIN a little of each kind of work, so that `make pgo` learns where their time goes. The compiler
# treats code that never runs here as cold, so add a load for each new door, mode or engine. Every process is stopped
# with SIGTERM, since it writes its counts when it exits. The ports PORT to PORT + 21 must be free.
# With --check, it only checks that the load generators are installed.
# shellcheck disable=SC2086
set -eu

BIN=${BIN:?name the folder of the programs} PORT=${PORT:-21600} SECONDS_EACH=${SECONDS_EACH:-2} KEYS=20000
here=$(dirname "$0")

for program in redis-benchmark sysbench mysql; do
    command -v $program >/dev/null || { echo "install the load: apt install redis-tools sysbench mariadb-client" >&2; exit 1; }
done
python3 -c 'import tikv_client' || { echo "install TiKV's client: python3 -m pip install tikv-client" >&2; exit 1; }
[ "${1:-}" != --check ] || exit 0

work=$(mktemp -d "${DIR:-${TMPDIR:-/tmp}}/tinykv-train.XXXXXX")
. "$here/start.sh"
server=''
stop_server() {
    if [ -n "$server" ]; then kill "$server"; wait "$server" || true; fi
    server=''
}
trap 'stop_server; stop_cluster; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# quietly COMMAND..: shows its output only if it fails.
quietly() { "$@" >"$work/report" || { cat "$work/report"; echo "failed: $*"; exit 1; } >&2; }

bench() { quietly tinykv bench --keys $KEYS --value-size 50-500 --warm-up 0s --duration "${SECONDS_EACH}s" "$@"; }

# redis REQUESTS FLAGS..: strings, collections and a script, at the first store.
redis() {
    address=$(sed -n 's/^ready .*resp=\([^ ,]*\).*/\1/p' "$work/ready")
    set -- -h "${address%:*}" -p "${address##*:}" -q -r $KEYS -d 100 -n "$@"
    quietly redis-benchmark "$@" -t set,get,incr,mset,lpush,rpush,lpop,rpop,sadd,spop,hset,zadd,zpopmin
    quietly redis-benchmark "$@" eval "redis.call('hincrby', KEYS[1], 'n', 1) return redis.call('hgetall', KEYS[1])" 1 \
        hash:__rand_int__
}

sql() { mysql --host 127.0.0.1 --port $((PORT + 20)) --user root test --execute "$1" >"$work/report"; }

oltp() {
    workload=$1
    shift
    quietly sysbench "oltp_$workload" --mysql-host=127.0.0.1 --mysql-port=$((PORT + 20)) --mysql-user=root --mysql-db=test \
        --table-size=$KEYS --rand-type=uniform "$@"
}

for engine in bitcask lsm; do
    echo "a standalone store on $engine"
    : >"$work/ready"
    native=127.0.0.1:$PORT
    "$BIN/tinykv-server" --engine $engine --path "$work/$engine" --addr "$native" --resp-addr 127.0.0.1:0 \
        --status-addr off --log-level warn >"$work/ready" &
    server=$!
    until grep -q '^ready' "$work/ready"; do kill -0 $server; sleep 0.05; done
    bench --fill --mix get:60,set:30,del:5,scan:5 --pipeline 8
    redis 10000
    redis 20000 -P 16
    stop_server
done

echo 'a leaderless cluster'
launch 3 --mode leaderless -- --log-level warn
bench --fill --mix get:50,set:50 --level quorum
stop_cluster

echo 'a cluster with TLS'
quietly env RUNS=1 REQUESTS=20000 PORT="$PORT" BIN="$BIN" "$here/tls.sh"

echo 'a cluster with a scheduler'
start_cluster 3 30
bench --fill --mix set
bench --mix get:90,set:5,scan:5
bench --mix timestamp --connections 4 --pipeline 32
# Keys in turn, since a conflict would count as a failure.
for commit in one-phase async two-phase; do bench --txn $commit --mix get:30,set:40,update:30 --distribution sequential; done
redis 3000

echo "TiKV's client"
quietly python3 "$here/../tests/outside/interop/tikv_python.py" "$scheduler"

echo SQL
"$BIN/tinysql-server" --store=tikv --path="$scheduler" --port=$((PORT + 20)) --status=$((PORT + 21)) >"$work/sql" 2>&1 &
server=$!
until sql 'SELECT 1' 2>/dev/null; do kill -0 $server; sleep 0.1; done
oltp read_write prepare
for workload in point_select read_only read_write update_index insert; do
    for statements in auto disable; do
        oltp $workload --threads=8 --time="$SECONDS_EACH" --db-ps-mode=$statements run
    done
done
sql "SELECT COUNT(*) FROM sbtest1; SELECT id, c FROM sbtest1 ORDER BY pad LIMIT 20;
     SELECT k % 7, AVG(id), MAX(c) FROM sbtest1 WHERE c LIKE '%1%' GROUP BY 1;
     SELECT COUNT(DISTINCT b.pad) FROM sbtest1 a JOIN sbtest1 b ON a.k = b.id; UPDATE sbtest1 SET k = k + 2"
