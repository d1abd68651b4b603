"""CPU of tinysql with three stores, beside one MariaDB: `make bench-sql-cost`.

Both sync each commit. The first table has the CPU time of all server processes for a transaction of sysbench, and the
second for statements that visit all rows. THREADS, WORKLOADS, ROWS, TIME, RUNS and SCAN_ROWS set the load; an empty
WORKLOADS or SCAN_ROWS leaves its table out. A small REGION_SIZE spreads the table over several regions. MariaDB takes
the port PORT."""

import contextlib
import getpass
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import pymysql
from cluster import Cluster, query
from samples import record

WORKLOADS = os.environ.get("WORKLOADS", "point_select read_only read_write update_index").split()
THREADS, ROWS = os.environ.get("THREADS", "16"), int(os.environ.get("ROWS", "100000"))
TIME, RUNS = os.environ.get("TIME", "10"), int(os.environ.get("RUNS", "3"))
SCAN_ROWS = [int(it) for it in os.environ.get("SCAN_ROWS", "50000 500000").split()]
PORT = int(os.environ.get("PORT", "24000"))
REGION_SIZE = os.environ.get("REGION_SIZE")
SCANS = [
    "SELECT COUNT(*) FROM sbtest1",
    "SELECT id, c FROM sbtest1 ORDER BY c LIMIT 10",
    "SELECT k % 10, SUM(id) FROM sbtest1 WHERE pad > '5' GROUP BY 1",
    "UPDATE sbtest1 SET k = k + 1",
]


@dataclass
class System:
    """A server, and the ids of its processes by their role."""

    port: int
    roles: list[list[int]]

    def cpu_seconds(self) -> list[float]:
        def of(pid: int) -> float:
            # A process's clock counts in nanoseconds, and /proc in hundredths of a second.
            return time.clock_gettime((~pid << 3) | 2)

        return [sum(map(of, pids)) for pids in self.roles]

    def spent(self, work: Callable[[], int]) -> list[float]:
        """Returns the CPU seconds of each role and the elapsed seconds, for one of the units that `work` counts."""
        before = [*self.cpu_seconds(), time.monotonic()]
        units = work()
        return [(now - then) / units for now, then in zip([*self.cpu_seconds(), time.monotonic()], before, strict=True)]

    def execute(self, statement: str) -> int:
        with pymysql.connect(host="127.0.0.1", port=self.port, user="root", database="test", autocommit=True,
                             ssl_disabled=True) as db:
            query(db, statement)
        return 1

    def sysbench(self, workload: str, rows: int, *arguments: str) -> str:
        return self.run(f"oltp_{workload}", f"--table-size={rows}", "--rand-type=uniform", *arguments)

    def run(self, program: str, *arguments: str) -> str:
        """Runs a program of sysbench, and returns its report."""
        login = ["--mysql-host=127.0.0.1", f"--mysql-port={self.port}", "--mysql-user=root", "--mysql-db=test"]
        command = ["sysbench", program, *login, *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(done.stdout + done.stderr)
        return done.stdout

    def transactions(self, workload: str) -> int:
        report = self.sysbench(workload, ROWS, f"--threads={THREADS}", f"--time={TIME}", "run")
        return int(re.findall(r"transactions: +(\d+)", report)[0])

    def fill(self, rows: int) -> None:
        self.sysbench("read_write", rows, "cleanup")
        self.sysbench("read_write", rows, "prepare")
        while sum(self.spent(lambda: self.execute("SELECT SLEEP(2)"))[:-1]) > 0.2:
            pass


def start_mariadb(stack: contextlib.ExitStack, folder: pathlib.Path, pool: str = "512M") -> System:
    program = shutil.which("mariadbd", path=os.environ["PATH"] + ":/usr/sbin")
    if not (program and shutil.which("sysbench")):
        raise SystemExit("install the peer and the load: apt install mariadb-server sysbench")
    common = ["--no-defaults", f"--datadir={folder}", f"--user={getpass.getuser()}"]
    install = ["mariadb-install-db", *common, "--auth-root-authentication-method=normal"]
    subprocess.run(install, check=True, capture_output=True)
    flags = ["--bind-address=127.0.0.1", f"--port={PORT}", f"--socket={folder}.sock"]
    flags.append(f"--innodb-buffer-pool-size={pool}")
    child = subprocess.Popen([program, *common, *flags], stderr=subprocess.DEVNULL)
    stack.callback(child.wait)
    stack.callback(child.kill)
    system, deadline = System(PORT, [[child.pid]]), time.monotonic() + 60
    while child.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(pymysql.OperationalError):
            system.execute("SELECT 1")
            return system
        time.sleep(0.2)
    raise SystemExit("MariaDB did not start")


def start_systems(cluster: Cluster) -> list[System]:
    """Starts a SQL server on three stores, and MariaDB."""
    flags = [f"--region-size={REGION_SIZE}"] if REGION_SIZE else []
    [server] = cluster.start(stores=3, servers=1, store_flags=flags)
    cluster.wait_for_copies()
    roles = [[it.child.pid for it in role] for role in [[server], cluster.stores, [cluster.scheduler]]]
    return [System(server.ports["mysql"], roles), start_mariadb(cluster, cluster.folder / "mariadb")]


def compare(title: str, systems: list[System], work: Callable[[System], int], runs: int, unit: float) -> None:
    """Prints the medians of alternating runs."""
    rows = [[it for system in systems for it in system.spent(partial(work, system))] for _ in range(runs)]
    *ours, elapsed, theirs, their_elapsed = (statistics.median(it) / unit for it in zip(*rows, strict=True))
    figures = "".join(f"{it:10.0f}" for it in [*ours, theirs])
    print(f"{figures}{sum(ours) / theirs:10.2f}{elapsed:10.0f}{their_elapsed:10.0f}  {title}", flush=True)
    question = "CPU per transaction" if title in WORKLOADS else "CPU per statement"
    record(question, title, "micros", {"tinysql": sum(ours) * unit * 1e6, "MariaDB": theirs * unit * 1e6})


def heading(unit: str) -> None:
    names = ["SQL", "stores", "scheduler", "MariaDB", "ratio", "tinysql", "MariaDB"]
    print(f"\n{'CPU, ' + unit:>10}{'':40}{'elapsed, ' + unit:>20}\n" + "".join(f"{it:>10}" for it in names))


def main() -> None:
    with Cluster() as cluster:
        systems = start_systems(cluster)
        if WORKLOADS:
            for system in systems:
                system.fill(ROWS)
            heading("us")
        for workload in WORKLOADS:
            compare(workload, systems, partial(System.transactions, workload=workload), RUNS, 1e-6)
        for rows in SCAN_ROWS:
            for system in systems:
                system.fill(rows)
            heading("ms")
            for scan in SCANS:
                runs = 1 if scan.startswith("UPDATE") else RUNS
                compare(f"{rows} rows: {scan}", systems, partial(System.execute, statement=scan), runs, 1e-3)


if __name__ == "__main__":
    main()
