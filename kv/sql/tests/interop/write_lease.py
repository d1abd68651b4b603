"""Cached reads through two SQL servers that write in shifts, while the holder of the write lease is paused or killed:
`make faults-sql-lease`. MINUTES sets the duration, SEED the choices."""

import concurrent.futures
import itertools
import os
import random
import signal
import threading
import time

import pymysql
from cluster import Cluster, Process, query

NOTICES = 50
# The errors of a connection whose server is killed.
LOST = {2003, 2006, 2013}

versions, stop = itertools.count(1), threading.Event()
# The last acknowledged version of each notice.
published = [0] * NOTICES


def look(db: object, rng: random.Random) -> None:
    known, first = list(published), rng.randrange(NOTICES)
    condition = rng.choice([f"= {first}", f"BETWEEN {first} AND {first + 3}"])
    for notice, version in query(db, f"SELECT * FROM notice WHERE id {condition}"):
        assert version >= known[notice], f"a stale read: notice {notice} is at {known[notice]}, not at {version}"


def reader(server: Process, rng: random.Random) -> None:
    while not stop.is_set():
        try:
            with server.connect() as db:
                while not stop.wait(0.001):
                    look(db, rng)
        except pymysql.Error as error:
            assert error.args[0] in LOST, error
            stop.wait(0.05)


def publish(server: Process, rng: random.Random, seconds: float) -> bool:
    """Writes notices for a time. Returns whether the server holds the lease afterwards."""
    end = time.monotonic() + seconds
    with server.connect() as db:
        while time.monotonic() < end:
            notice, version = rng.randrange(NOTICES), next(versions)
            query(db, f"UPDATE notice SET version = {version} WHERE id = {notice}")
            published[notice] = version
            time.sleep(rng.uniform(0, 0.01))
        return ("Tinysql_row_cache_leased", "1") in query(db, "SHOW STATUS")


def hand_over(holder: Process, successor: Process, rng: random.Random) -> None:
    """Lets the successor write, while the holder goes on, is paused or is dead."""
    fault = rng.choice(["none", "pause", "pause", "kill"])
    if fault == "pause":
        holder.child.send_signal(signal.SIGSTOP)
    elif fault == "kill":
        holder.kill()
    try:
        publish(successor, rng, rng.uniform(0.01, 0.5))
    finally:
        if fault == "pause":
            holder.child.send_signal(signal.SIGCONT)
    if fault == "kill":
        holder.start()


def run_terms(cluster: Cluster, rng: random.Random) -> None:
    """Lets each server get the lease, and lose it to the other one. The pauses before further terms would be long."""
    servers = cluster.start(stores=3, servers=2)
    cluster.wait_for_copies()
    with servers[0].connect() as db:
        query(db, "CREATE TABLE notice (id INT PRIMARY KEY, version INT)")
        query(db, "INSERT INTO notice VALUES " + ",".join(f"({id}, 0)" for id in range(NOTICES)))
    published[:] = [0] * NOTICES
    stop.clear()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        readers = [pool.submit(reader, server, random.Random(rng.random())) for server in servers * 2]
        try:
            for holder, successor in (servers, servers[::-1]):
                assert any(publish(holder, rng, 0.5) for _ in range(400)), "the only writer does not get the lease"
                hand_over(holder, successor, rng)
            stop.wait(0.5)
        finally:
            stop.set()
        for finished in readers:
            finished.result()


def main(rng: random.Random, seconds: float) -> None:
    terms, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        with Cluster() as cluster:
            run_terms(cluster, rng)
        terms += 2
    print(f"the write lease was taken away {terms} times in {next(versions) - 1} writes; no read was stale")


main(random.Random(os.environ.get("SEED", "1")), 60 * float(os.environ.get("MINUTES", "1")))
