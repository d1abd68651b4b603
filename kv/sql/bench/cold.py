"""Time of statements whose rows are on the disk, in tinysql with three stores and in one MariaDB: `make bench-sql-cold`.

Both have caches of 8 MiB, and their files are dropped from the page cache before each statement. ROWS, RUNS and ENGINE
set the table, the repetitions and the stores' engine. MariaDB takes the port PORT."""

import contextlib
import os
import pathlib
import random
import statistics
import time
from collections.abc import Callable

from cluster import Cluster
from cost import System, start_mariadb
from samples import record

ROWS, RUNS = int(os.environ.get("ROWS", "300000")), int(os.environ.get("RUNS", "7"))
ENGINE = os.environ.get("ENGINE", "bitcask")
TOUCHED = 500


def ids(draw: random.Random) -> str:
    return ", ".join(map(str, draw.sample(range(1, ROWS), TOUCHED)))


def between(draw: random.Random) -> str:
    first = draw.randrange(ROWS - TOUCHED)
    return f"BETWEEN {first} AND {first + TOUCHED - 1}"


STATEMENTS: dict[str, Callable[[random.Random], str]] = {
    "SELECT by a list of ids": lambda draw: f"SELECT c FROM sbtest1 WHERE id IN ({ids(draw)})",
    "SELECT through an index": lambda draw: f"SELECT c FROM sbtest1 WHERE k {between(draw)}",
    "SELECT of a range of ids": lambda draw: f"SELECT c FROM sbtest1 WHERE id {between(draw)}",
    "UPDATE by a list of ids": lambda draw: f"UPDATE sbtest1 SET pad = REVERSE(pad) WHERE id IN ({ids(draw)})",
}


def evict(folder: pathlib.Path) -> None:
    for path in folder.rglob("*"):
        # A store may remove a file meanwhile.
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                with path.open("rb") as file:
                    os.fdatasync(file.fileno())
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def seconds(system: System, folder: pathlib.Path, statement: str) -> float:
    evict(folder)
    started = time.monotonic()
    system.execute(statement)
    return time.monotonic() - started


def main() -> None:
    with Cluster() as cluster:
        [server] = cluster.start(stores=3, servers=1, store_flags=[f"--engine={ENGINE}", "--cache-size=8MiB"])
        cluster.wait_for_copies()
        ours = System(server.ports["mysql"], [[it.child.pid for it in [server, *cluster.stores]]])
        systems = [ours, start_mariadb(cluster, cluster.folder / "mariadb", pool="8M")]
        for system in systems:
            system.fill(ROWS)
        print(f"{'tinysql':>10}{'MariaDB':>10}{'ratio':>10}  ms for about {TOUCHED} of {ROWS} rows, on {ENGINE}")
        draw = random.Random(1)
        for title, statement_of in STATEMENTS.items():
            statements = [statement_of(draw) for _ in range(RUNS)]
            runs = [[seconds(system, cluster.folder, it) for system in systems] for it in statements]
            own, theirs = map(statistics.median, zip(*runs, strict=True))
            print(f"{own * 1e3:10.1f}{theirs * 1e3:10.1f}{own / theirs:10.2f}  {title}", flush=True)
            record("time with rows on the disk", title, "micros", {"tinysql": own * 1e6, "MariaDB": theirs * 1e6})


if __name__ == "__main__":
    main()
