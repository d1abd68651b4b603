"""Statements of applications on three stores, beside one MariaDB: `make bench-sql-apps`.

The first table has the time of queries that ORMs write, whose results must agree. The second has the rate of sessions
that want the same rows, and the last ones those of a purge and of a migration. ROWS, THREADS, TIME and RUNS set
the load. MariaDB takes the port PORT."""

import os
import pathlib
import random
import re
import statistics
import time
from collections.abc import Iterator, Sequence

import pymysql
from cluster import Cluster, query
from cost import System, start_systems
from samples import record

ROWS, THREADS = int(os.environ.get("ROWS", "50000")), os.environ.get("THREADS", "16")
TIME, RUNS = os.environ.get("TIME", "3"), int(os.environ.get("RUNS", "3"))
TABLES = [
    "users (id INT PRIMARY KEY, email VARCHAR(40) UNIQUE, org INT)",
    "orders (id INT PRIMARY KEY, user INT, status VARCHAR(9), total INT, note TEXT, KEY (user), KEY (status))",
    "counters (id INT PRIMARY KEY, name VARCHAR(9) UNIQUE, n BIGINT)",
    "children (id BIGINT AUTO_INCREMENT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES counters (id))",
    "carts (id BIGINT AUTO_INCREMENT PRIMARY KEY, user INT, FOREIGN KEY (user) REFERENCES users (id))",
    ("items (cart BIGINT, n INT, user INT, PRIMARY KEY (cart, n), FOREIGN KEY (cart) REFERENCES carts (id), "
     "FOREIGN KEY (user) REFERENCES users (id))"),
    "jobs (id BIGINT AUTO_INCREMENT PRIMARY KEY, state INT, KEY (state, id))",
]
QUERIES = {
    "200 orders with their users": "SELECT o.id, email FROM orders o JOIN users u ON u.id = user WHERE o.id <= 200",
    "a page with a subquery": "SELECT id, (SELECT COUNT(*) FROM orders WHERE user = u.id) FROM users u "
    "ORDER BY id LIMIT 50",
    "a page of groups": "SELECT u.id, COUNT(o.id) FROM users u LEFT JOIN orders o ON user = u.id "
    "GROUP BY u.id ORDER BY u.id LIMIT 50",
    "a count by an index": "SELECT COUNT(*) FROM orders WHERE status = 'new'",
    "a filter on a LEFT JOIN": "SELECT o.id FROM orders o LEFT JOIN users u ON u.id = user WHERE email = 'u7'",
    "IN for one row": "SELECT id FROM users WHERE id = 5 AND id IN (SELECT user FROM orders)",
    "one group of a derived table": "SELECT * FROM (SELECT user, SUM(total) FROM orders GROUP BY user) d "
    "WHERE user = 5",
    "an optional filter": "SELECT id FROM orders WHERE (5 IS NULL OR user = 5) AND (NULL IS NULL OR total = NULL)",
    "the values of an indexed column": "SELECT DISTINCT status FROM orders",
    "a page with joined counts": "SELECT id, n FROM users LEFT JOIN (SELECT user, COUNT(*) n FROM orders GROUP BY user) d "
    "ON user = id WHERE id <= 50",
    "a page of a computed view": "SELECT * FROM (SELECT id, total * 2 t FROM orders) d ORDER BY id DESC LIMIT 50",
    "NOT EXISTS for all rows": "SELECT COUNT(*) FROM users u WHERE NOT EXISTS (SELECT 1 FROM orders WHERE user = u.id)",
    "a join without an index": "SELECT COUNT(*) FROM users u JOIN orders ON total = u.id WHERE email LIKE 'u77%'",
    "rows beyond a subquery": "SELECT COUNT(*) FROM orders WHERE total > (SELECT 110 * MAX(org) FROM users)",
    "a join within an OR": "SELECT COUNT(*) FROM users u, orders WHERE user = u.id AND org = 1 AND total < 9 "
    "OR user = u.id AND org = 2 AND total > 990",
}
PATTERNS = ["counter", "upsert", "for_update", "transfer", "children", "references", "queue", "cart"]
MIGRATION = [
    "CREATE TABLE notes (id INT PRIMARY KEY, user INT, FOREIGN KEY (user) REFERENCES users (id))",
    "ALTER TABLE notes ADD title VARCHAR(80)",
    "CREATE INDEX title ON notes (title)",
    "ALTER TABLE notes MODIFY title VARCHAR(40) NOT NULL",
    "TRUNCATE notes",
    "DROP TABLE notes",
]


def inserts(table: str, rows: Sequence[tuple[object, ...]]) -> Iterator[str]:
    for first in range(0, len(rows), 2000):
        yield f"INSERT INTO {table} VALUES " + ",".join(map(repr, rows[first:first + 2000]))


def script() -> Iterator[str]:
    rng, users = random.Random(1), ROWS // 10
    statuses = ["new", "sent", "void", *["paid"] * 7]
    yield from (f"CREATE TABLE {table}" for table in TABLES)
    yield from inserts("users", [(id, f"u{id}", id % 10) for id in range(1, users + 1)])
    orders = [(id, rng.randint(1, users), rng.choice(statuses), id % 1000, "x" * 200) for id in range(1, ROWS + 1)]
    yield from inserts("orders", orders)
    yield from inserts("counters", [(id, f"c{id}", 0) for id in range(1, 101)])
    yield "ANALYZE TABLE users, orders"


def connect(system: System) -> "pymysql.Connection[pymysql.cursors.Cursor]":
    return pymysql.connect(host="127.0.0.1", port=system.port, user="root", database="test", autocommit=True,
                           ssl_disabled=True)


def timed(system: System, statement: str) -> tuple[float, list[str]]:
    """Returns the median time of a query in microseconds, and its rows."""
    times = []
    with connect(system) as db:
        for _ in range(3 * RUNS):
            start = time.perf_counter()
            rows = query(db, statement)
            times.append(1e6 * (time.perf_counter() - start))
    return statistics.median(times), sorted(map(repr, rows))


def rate(system: System, pattern: str) -> float:
    program = str(pathlib.Path(__file__).with_suffix(".lua"))
    report = system.run(program, f"--pattern={pattern}", f"--threads={THREADS}", f"--time={TIME}", "run")
    return float(re.findall(r"transactions: +\d+ +\(([\d.]+)", report)[0])


def purge(system: System) -> float:
    """Deletes all orders in small batches, each of which scans from the first. Returns the rows per second."""
    with connect(system) as db, db.cursor() as cursor:
        start = time.perf_counter()
        while cursor.execute("DELETE FROM orders ORDER BY id LIMIT 100"):
            pass
        return ROWS / (time.perf_counter() - start)


def migrate(system: System) -> float:
    """Changes the schema of an empty table, as a test suite does. Returns the statements per second."""
    with connect(system) as db:
        start, statements = time.perf_counter(), MIGRATION * 5 * RUNS
        for statement in statements:
            query(db, statement)
        return len(statements) / (time.perf_counter() - start)


def heading(unit: str) -> None:
    print(f"\n{unit}\n{'tinysql':>10}{'MariaDB':>10}{'ratio':>10}")


def report(question: str, title: str, unit: str, ours: float, theirs: float) -> None:
    print(f"{ours:10.0f}{theirs:10.0f}{ours / theirs:10.2f}  {title}", flush=True)
    record(question, title, unit, {"tinysql": ours, "MariaDB": theirs})


def main() -> None:
    with Cluster() as cluster:
        systems = start_systems(cluster)
        for statement in script():
            for system in systems:
                system.execute(statement)
        heading("microseconds")
        for title, statement in QUERIES.items():
            (ours, our_rows), (theirs, their_rows) = (timed(it, statement) for it in systems)
            if our_rows != their_rows:
                raise SystemExit(f"the results differ: {statement}")
            report("Time of a query", title, "micros", ours, theirs)
        heading(f"per second, {THREADS} sessions")
        for pattern in PATTERNS:
            runs = [[rate(it, pattern) for it in systems] for _ in range(RUNS)]
            ours, theirs = map(statistics.median, zip(*runs, strict=True))
            report("Sessions on the same rows", pattern, "ops-per-second", ours, theirs)
        heading("rows per second")
        ours, theirs = map(purge, systems)
        report("A purge in batches", "DELETE ... LIMIT 100", "ops-per-second", ours, theirs)
        heading("statements per second")
        ours, theirs = map(migrate, systems)
        report("A migration", "changes of an empty table", "ops-per-second", ours, theirs)


if __name__ == "__main__":
    main()
