"""Builds an index over ROWS rows while other servers write them: `make bench-sql-index`."""

import collections
import concurrent.futures
import os
import random
import threading
import time

import pymysql

from cluster import Cluster, query

ROWS, BATCH = int(os.environ.get("ROWS", "1000000")), 1000


def write(server, stop):
    """Returns the duration and the error number of each statement."""
    samples = []
    with server.connect() as db:
        while not stop.is_set():
            row, k, code, start = random.randrange(ROWS), random.randrange(ROWS), None, time.monotonic()
            changes = [f"UPDATE t SET k = {k} WHERE id = {row}", f"DELETE FROM t WHERE id = {row}"]
            try:
                query(db, random.choice([*changes, f"REPLACE INTO t VALUES ({row}, {k})"]))
            except pymysql.Error as error:
                code = error.args[0]
            samples.append((time.monotonic() - start, code))
    return samples


def under_writes(db, servers, statement):
    """Prints what writers see during a statement, and returns its duration."""
    stop, start = threading.Event(), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
        writers = [pool.submit(write, server, stop) for server in servers]
        try:
            query(db, statement)
        finally:
            stop.set()
        seconds = time.monotonic() - start
        times, codes = zip(*(sample for writer in writers for sample in writer.result()))
    p50, p99, longest = (1000 * sorted(times)[int(share * (len(times) - 1))] for share in (0.5, 0.99, 1))
    print(f"during {statement}: {len(times) / seconds:.0f} writes/s, p50 {p50:.1f} ms, p99 {p99:.1f} ms,", end=" ")
    print(f"longest {longest:.0f} ms, errors {dict(collections.Counter(filter(None, codes)))}")
    return seconds


with Cluster() as cluster:
    builder, *others = cluster.start(stores=3, servers=3)
    cluster.wait_for_copies()
    db = cluster.enter_context(builder.connect())
    query(db, "CREATE TABLE t (id INT PRIMARY KEY, k INT)")
    for first in range(0, ROWS, BATCH):
        rows = (f"({row}, {random.randrange(ROWS)})" for row in range(first, min(ROWS, first + BATCH)))
        query(db, "INSERT INTO t VALUES " + ",".join(rows))
    under_writes(db, others, "SELECT SLEEP(5)")
    seconds = under_writes(db, others, "CREATE INDEX k ON t (k)")
    verdict = query(db, "CHECK TABLE t")[0][3]
    print(f"{ROWS} rows in {seconds:.1f} s, {ROWS / seconds:.0f} rows/s; index compared with the rows: {verdict}")
    assert verdict == "OK"
