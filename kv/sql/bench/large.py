"""Large work on tinysql with three stores: `make bench-sql-large`.

It prints how soon KILL QUERY and max_execution_time stop long statements, and the memory of the SQL server during one
transaction that writes all ROWS rows."""

import concurrent.futures
import os
import pathlib
import re
import time

import pymysql
from cluster import Cluster, Process, query

ROWS, BATCH = int(os.environ.get("ROWS", "1000000")), 1000
QUERIES = [
    "SELECT COUNT(*) FROM t a JOIN t b ON a.k < b.k",
    "SELECT MAX(n) FROM (SELECT ROW_NUMBER() OVER (ORDER BY MD5(k)) AS n FROM t) AS w",
    "SELECT COUNT(DISTINCT MD5(id)), COUNT(DISTINCT SHA1(k)) FROM t",
    "SELECT COUNT(*) FROM t WHERE SHA2(REPEAT(k, 5000), 512) = ''",
]
CHANGES = ["UPDATE t SET k = k + 1", "CREATE INDEX k ON t (k)", "ALTER TABLE t MODIFY k BIGINT UNSIGNED"]

# Seconds after which a statement is stopped.
DELAY = 1.0


def error_of(db: pymysql.Connection, statement: str) -> int:
    try:
        query(db, statement)
    except pymysql.Error as error:
        return int(error.args[0])
    raise SystemExit(f"it ended before it was stopped; raise ROWS: {statement}")


def kill(server: Process, statement: str) -> None:
    with server.connect() as db, server.connect() as other, concurrent.futures.ThreadPoolExecutor(1) as pool:
        ended = pool.submit(error_of, db, statement)
        time.sleep(DELAY)
        start = time.monotonic()
        query(other, f"KILL QUERY {db.thread_id()}")
        code = ended.result()
        print(f"{1000 * (time.monotonic() - start):6.0f} ms after KILL QUERY, error {code}: {statement}", flush=True)


def time_out(server: Process, statement: str) -> None:
    with server.connect() as db:
        query(db, f"SET max_execution_time = {1000 * DELAY:.0f}")
        deadline = time.monotonic() + DELAY
        code = error_of(db, statement)
        print(f"{1000 * (time.monotonic() - deadline):6.0f} ms after the limit, error {code}: {statement}", flush=True)


def peak_mib(server: Process) -> int:
    status = pathlib.Path(f"/proc/{server.child.pid}/status").read_text()
    return int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) >> 10


def main() -> None:
    with Cluster() as cluster:
        [server] = cluster.start(stores=3, servers=1)
        cluster.wait_for_copies()
        db = cluster.enter_context(server.connect())
        query(db, "CREATE TABLE t (id INT PRIMARY KEY, k INT)")
        for first in range(0, ROWS, BATCH):
            values = (f"({row}, {row * 7919 % ROWS})" for row in range(first, min(ROWS, first + BATCH)))
            query(db, "INSERT INTO t VALUES " + ",".join(values))
        for rows in [ROWS // 10, ROWS]:
            [(before,)], start = query(db, "SELECT SUM(k) FROM t"), time.monotonic()
            query(db, f"UPDATE t SET k = k + 1 WHERE id < {rows}")
            seconds = time.monotonic() - start
            assert query(db, "SELECT SUM(k) FROM t") == [(before + rows,)]
            print(f"UPDATE of {rows} rows: {seconds:.1f} s, peak memory {peak_mib(server)} MiB", flush=True)
        for statement in QUERIES:
            time_out(server, statement)
        for statement in QUERIES + CHANGES:
            kill(server, statement)


if __name__ == "__main__":
    main()
