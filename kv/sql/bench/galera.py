"""sysbench on tinysql with three stores, beside MariaDB with Galera on three nodes: `make bench-sql`.

Both sync each commit, and clients use one server. Galera answers once the others have received a transaction and this
node has synced it; tinykv once a majority has synced it. Reads are current on both (wsrep_sync_wait). CPU is that of
all server processes. THREADS, WORKLOADS, ROWS, TIME and RUNS set the load; Galera takes the ports from PORT on."""

import getpass
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import time

import pymysql

from cluster import Cluster, query
from samples import record

THREADS = os.environ.get("THREADS", "1 16 64").split()
WORKLOADS = os.environ.get("WORKLOADS", "point_select read_only read_write update_index insert").split()
ROWS, TIME = os.environ.get("ROWS", "100000"), os.environ.get("TIME", "10")
RUNS, PORT = int(os.environ.get("RUNS", "3")), int(os.environ.get("PORT", "24000"))
MARIADB = shutil.which("mariadbd", path=os.environ["PATH"] + ":/usr/sbin")


def start_galera_node(cluster, number):
    folder, port = cluster.folder / f"galera{number}", PORT + 4 * number
    # The rsync with which a node joins does not work as root.
    user = getpass.getuser() if os.getuid() else "mysql"
    shutil.chown(cluster.folder, user)
    common = ["--no-defaults", f"--datadir={folder}", f"--user={user}"]
    install = ["mariadb-install-db", *common, "--auth-root-authentication-method=normal"]
    subprocess.run(install, check=True, capture_output=True)
    log = folder.with_suffix(".log")
    node = subprocess.Popen([
        MARIADB, *common, "--bind-address=127.0.0.1", f"--port={port}", f"--socket={folder}.sock",
        f"--log-error={log}", "--innodb-flush-log-at-trx-commit=1", "--innodb-buffer-pool-size=512M",
        "--binlog-format=ROW", "--innodb-autoinc-lock-mode=2", "--wsrep-on=ON", "--wsrep-sync-wait=1",
        "--wsrep-slave-threads=4", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
        f"--wsrep-node-address=127.0.0.1:{port + 1}", f"--wsrep-node-name=node{number}",
        f"--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:{port + 1};ist.recv_addr=127.0.0.1:{port + 2}",
        f"--wsrep-cluster-address=gcomm://{f'127.0.0.1:{PORT + 1}' if number else ''}",
        f"--wsrep-sst-receive-address=127.0.0.1:{port + 3}",
    ], stderr=subprocess.DEVNULL)
    cluster.callback(node.wait)
    cluster.callback(node.kill)
    deadline = time.monotonic() + 120
    while node.poll() is None and time.monotonic() < deadline:
        try:
            with pymysql.connect(host="127.0.0.1", port=port, user="root", ssl_disabled=True) as db:
                status = dict(query(db, "SHOW STATUS LIKE 'wsrep%'"))
                if (status["wsrep_local_state_comment"], status["wsrep_cluster_size"]) == ("Synced", str(number + 1)):
                    return node
        except pymysql.OperationalError:
            pass
        time.sleep(0.2)
    raise SystemExit(log.read_text())


def sysbench(port, workload, *arguments):
    login = ["--mysql-host=127.0.0.1", f"--mysql-port={port}", "--mysql-user=root", "--mysql-db=test"]
    # Galera leaves gaps in generated ids, and reads would miss.
    table = [f"--table-size={ROWS}", "--rand-type=uniform", f"--auto-inc={'on' if workload == 'insert' else 'off'}"]
    done = subprocess.run(["sysbench", f"oltp_{workload}", *login, *table, *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def cpu_seconds(processes):
    stats = (pathlib.Path(f"/proc/{it.pid}/stat").read_text().split() for it in processes)
    return sum(int(stat[13]) + int(stat[14]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def wait_until_idle(processes):
    """Waits for work in the background, such as the removal of a table that ALTER has copied."""
    before = -1
    while (now := cpu_seconds(processes)) - before > 0.3:
        before = now
        time.sleep(3)


def measure(port, processes, workload, threads):
    """Returns transactions a second, their p95 in ms, and the CPU time of one in ms."""
    before = cpu_seconds(processes)
    report = sysbench(port, workload, f"--threads={threads}", f"--time={TIME}", "run")
    count, rate, p95 = re.search(r"transactions: +(\d+) +\((\S+).*95th percentile: +(\S+)", report, re.S).groups()
    return float(rate), float(p95), 1000 * (cpu_seconds(processes) - before) / int(count)


if not (MARIADB and shutil.which("sysbench")):
    raise SystemExit("install the peer and the load: apt install mariadb-server galera-4 sysbench")
with Cluster() as cluster:
    [server] = cluster.start(stores=3, servers=1)
    cluster.wait_for_copies()
    ours = server.ports["mysql"], [it.child for it in [server, cluster.scheduler, *cluster.stores]]
    systems = [ours, (PORT, [start_galera_node(cluster, number) for number in range(3)])]
    for port, processes in systems:
        sysbench(port, "read_write", "prepare")
        with pymysql.connect(host="127.0.0.1", port=port, user="root", ssl_disabled=True) as db:
            query(db, "ALTER TABLE test.sbtest1 MODIFY id INT NOT NULL AUTO_INCREMENT")
        wait_until_idle(processes)
    print(f"{'':21}{'tinysql':>27}{'MariaDB with Galera':>27}")
    print(f"{'workload':14}threads" + "    txn/s   p95 ms   CPU ms" * 2 + "    ratio")
    for workload in WORKLOADS:
        for threads in THREADS:
            runs = [[it for system in systems for it in measure(*system, workload, threads)] for _ in range(RUNS)]
            medians = [statistics.median(column) for column in zip(*runs)]
            print(f"{workload:14}{threads:>7}", *(f"{it:8.2f}" for it in [*medians, medians[0] / medians[3]]), flush=True)
            for number, run in enumerate(runs):
                figures = {"tinysql": run[0], "Galera": run[3]}
                record("transactions", f"{workload}, {threads} threads", "ops-per-second", figures, number)
