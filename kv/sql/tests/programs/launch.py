"""Starts servers on free ports of the loopback interface. Each one ends with the stack that it is given."""

import contextlib
import getpass
import os
import pathlib
import socket
import subprocess
import tempfile
import time
from collections.abc import Sequence

import cluster
import dependencies
from trial import LOGS, Failure, Server


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def start(stack: contextlib.ExitStack, name: str, port: int, command: Sequence[str | pathlib.Path]) -> None:
    """Returns once the command listens on the port."""
    path = LOGS / f"{name}-server.log"
    with path.open("w") as log:
        child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    stack.callback(child.wait)
    stack.callback(child.kill)
    deadline = time.monotonic() + 120
    while child.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return
        time.sleep(0.1)
    raise Failure(f"{name} did not start: see {path}")


def tinysql(stack: contextlib.ExitStack) -> Server:
    [server] = stack.enter_context(cluster.Cluster()).start(stores=1, servers=1)
    return Server(server.ports["mysql"])


def mysql_program(name: str) -> pathlib.Path:
    if "MYSQL_BIN" not in os.environ:
        raise Failure(f"set MYSQL_BIN to the folder with MySQL 8.4's {name}")
    return pathlib.Path(os.environ["MYSQL_BIN"]).resolve() / name


def database_server(stack: contextlib.ExitStack, name: str, setup: list[str], serve: list[str]) -> Server:
    """`setup` and `serve` are each a program with the flags that MySQL and MariaDB do not share."""
    folder, port = stack.enter_context(tempfile.TemporaryDirectory()), free_port()
    shared = ["--no-defaults", f"--datadir={folder}/data", f"--user={getpass.getuser()}"]
    done = subprocess.run([setup[0], *shared, *setup[1:]], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failure(f"{name} could not create its data folder: {done.stderr}")
    flags = [
        "--bind-address=127.0.0.1",
        f"--port={port}",
        f"--socket={folder}/socket",
        "--character-set-server=utf8mb4",
        "--skip-log-bin",
        "--innodb-flush-log-at-trx-commit=0",
    ]
    start(stack, name, port, [serve[0], *shared, *flags, *serve[1:]])
    return Server(port)


def mysql(stack: contextlib.ExitStack) -> Server:
    """MySQL with its time zone tables, without which Django skips tests."""
    program = str(mysql_program("mysqld"))
    serve = [program, "--mysqlx=OFF", "--collation-server=utf8mb4_0900_ai_ci"]
    server = database_server(stack, "mysql", [program, "--initialize-insecure"], serve)
    convert = [str(mysql_program("mysql_tzinfo_to_sql")), "/usr/share/zoneinfo"]
    zones = subprocess.run(convert, capture_output=True, check=True).stdout
    subprocess.run([mysql_program("mysql"), *server.client_flags(), "mysql"], input=zones, check=True)
    return server


def mariadb(stack: contextlib.ExitStack) -> Server:
    setup = [dependencies.program("mariadb-install-db", "mariadb-server"), "--auth-root-authentication-method=normal"]
    return database_server(stack, "mariadb", setup, [dependencies.program("mariadbd", "mariadb-server")])
