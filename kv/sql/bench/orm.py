"""CPU for statements as ORMs send them, on three stores, beside one MariaDB: `make bench-sql-orm`.

sysbench prepares its statements once, and reads one narrow column. These are sent as text, name all columns of wide
tables, and one pattern connects for each request: see orm.lua. THREADS, TIME and RUNS set the load. MariaDB takes the
port PORT."""

import pathlib
import re
from functools import partial

from cluster import Cluster
from cost import RUNS, THREADS, TIME, System, compare, heading, start_systems

PROGRAM = str(pathlib.Path(__file__).with_suffix(".lua"))
PATTERNS = ["get", "related", "page", "prefetch", "subquery", "visit", "create", "save"]


def requests(system: System, pattern: str) -> int:
    report = system.run(PROGRAM, f"--pattern={pattern}", f"--threads={THREADS}", f"--time={TIME}", "run")
    return int(re.findall(r"transactions: +(\d+)", report)[0])


def main() -> None:
    with Cluster() as cluster:
        systems = start_systems(cluster)
        for system in systems:
            system.run(PROGRAM, "prepare")
        heading("us")
        for pattern in PATTERNS:
            compare(pattern, systems, partial(requests, pattern=pattern), RUNS, 1e-6)


if __name__ == "__main__":
    main()
