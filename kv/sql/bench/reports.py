"""CPU for reports over a table of sales and the small tables that it refers to, on three stores, beside one MariaDB:
`make bench-sql-reports`.

No index leads from the small tables to the sales. The results must agree. ROWS and RUNS set the load. MariaDB takes the
port PORT."""

import datetime
import os
import random
from collections.abc import Iterator
from functools import partial

from apps import connect, inserts
from cluster import Cluster, query
from cost import RUNS, System, compare, heading, start_systems

ROWS = int(os.environ.get("ROWS", "300000"))
DAYS, PRODUCTS, SHOPS = 1096, 2000, 200
TABLES = [
    "days (id INT PRIMARY KEY, day DATE, year INT)",
    "products (id INT PRIMARY KEY, kind VARCHAR(9), weight INT)",
    "shops (id INT PRIMARY KEY, country VARCHAR(9))",
    "sales (id INT PRIMARY KEY, day INT, product INT, shop INT, paid DATE, amount DECIMAL(9,2), note VARCHAR(80))",
]
QUERIES = {
    "totals by a column of a joined table": "SELECT kind, COUNT(*), SUM(amount), SUM(weight) "
    "FROM sales JOIN products p ON p.id = product GROUP BY kind",
    "totals for each row of a small table": "SELECT h.id, COUNT(s.id), SUM(amount) "
    "FROM shops h LEFT JOIN sales s ON shop = h.id GROUP BY h.id",
    "totals of one year": "SELECT d.day, SUM(amount) FROM sales s JOIN days d ON d.id = s.day WHERE year = 2025 "
    "GROUP BY d.day",
    "filters on three joined tables": "SELECT s.id FROM sales s JOIN days d ON d.id = s.day "
    "JOIN products p ON p.id = product JOIN shops h ON h.id = shop WHERE year = 2025 AND kind < 'k3' AND country < 'c3'",
    "a join with a UNION ALL": "SELECT country, SUM(amount) FROM shops h JOIN (SELECT shop, amount FROM sales "
    "WHERE day < 500 UNION ALL SELECT shop, amount FROM sales WHERE day > 600) s ON h.id = shop GROUP BY country",
    "DISTINCT of a joined column": "SELECT DISTINCT country FROM sales JOIN shops h ON h.id = shop WHERE amount > 9",
    "WITH ROLLUP": "SELECT YEAR(paid), shop, SUM(amount) FROM sales GROUP BY 1, 2 WITH ROLLUP",
    "a distinct count beside a sum, by month": "SELECT DATE_FORMAT(paid, '%Y-%m'), COUNT(DISTINCT shop), SUM(amount) "
    "FROM sales WHERE shop < 100 GROUP BY 1",
}


def script() -> Iterator[str]:
    rng, dates = random.Random(1), [datetime.date(2024, 1, 1) + datetime.timedelta(it) for it in range(DAYS)]
    yield from (f"CREATE TABLE {table}" for table in TABLES)
    yield from inserts("days", [(id, str(date), date.year) for id, date in enumerate(dates)])
    yield from inserts("products", [(id, f"k{id % 10}", id % 97) for id in range(PRODUCTS)])
    yield from inserts("shops", [(id, f"c{id % 10}") for id in range(SHOPS)])
    sales = []
    for id in range(ROWS):
        day, product, shop = (rng.randrange(it) for it in [DAYS, PRODUCTS, SHOPS])
        sales.append((id, day, product, shop, str(dates[day]), rng.randrange(10000) / 100, "x" * 80))
    yield from inserts("sales", sales)
    yield "ANALYZE TABLE days, products, shops, sales"


def rows(system: System, statement: str) -> list[str]:
    with connect(system) as db:
        return sorted(map(repr, query(db, statement)))


def main() -> None:
    with Cluster() as cluster:
        systems = start_systems(cluster)
        for statement in script():
            for system in systems:
                system.execute(statement)
        heading("ms")
        for title, statement in QUERIES.items():
            ours, theirs = (rows(it, statement) for it in systems)
            if ours != theirs:
                raise SystemExit(f"the results differ: {statement}")
            compare(title, systems, partial(System.execute, statement=statement), RUNS, 1e-3)


if __name__ == "__main__":
    main()
