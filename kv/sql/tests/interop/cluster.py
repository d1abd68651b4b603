"""A scheduler, stores and SQL servers as processes on free ports. BIN names the folder of the programs."""

import contextlib
import os
import pathlib
import subprocess
import tempfile
import time

import pymysql

BIN = pathlib.Path(os.environ.get("BIN", "target/debug")).resolve()


class Process:
    """A program that prints a line such as `ready mysql=127.0.0.1:4000`."""

    def __init__(self, folder, name, command, flags):
        """`flags` maps the names in that line to the flags that set their ports."""
        self.name, self.command, self.flags = name, command, flags
        self.log = folder / f"{name}.log"
        self.ports = dict.fromkeys(flags, 0)
        self.start()

    def start(self):
        flags = [flag.format(self.ports[name]) for name, flag in self.flags.items()]
        with self.log.open("a") as log:
            self.child = subprocess.Popen(self.command + flags, stdout=subprocess.PIPE, stderr=log, text=True)
        with self.child.stdout as output:
            ready = dict(word.split("=", 1) for word in output.readline().split()[1:])
        assert ready, f"{self.name} did not start:\n{self.log.read_text()}"
        self.ports = {name: int(ready[name].split(":")[1]) for name in self.flags}

    def kill(self):
        self.child.kill()
        self.child.wait()

    def connect(self, **options):
        return pymysql.connect(**{**self.login(), "autocommit": True, "ssl_disabled": True, **options})

    def login(self):
        return {"host": "127.0.0.1", "port": self.ports["mysql"], "user": "root", "database": "test"}


class Cluster(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.stores, self.servers = [], []

    def start(self, stores, servers, store_flags=(), scheduler_flags=()):
        native = {"native": "--addr=127.0.0.1:{}"}
        self.scheduler = self.add_with_folder("scheduler", [BIN / "tinyscheduler-server", *scheduler_flags], native)
        self.address = f"127.0.0.1:{self.scheduler.ports['native']}"
        for number in range(stores):
            command = [BIN / "tinykv-server", f"--scheduler={self.address}", "--resp-addr=off", *store_flags]
            flags = {**native, "peer": "--peer-addr=127.0.0.1:{}"}
            self.stores.append(self.add_with_folder(f"store{number}", command, flags))
            # The servers have to learn of the other stores.
            while len(self.servers) < servers:
                self.add_server()
        return list(self.servers)

    def wait_for_copies(self):
        """Returns once the cluster is healthy: no region lacks a copy."""
        command = [BIN / "tinykv", f"--addr=127.0.0.1:{self.stores[0].ports['native']}", "admin", "status"]
        while subprocess.run(command, capture_output=True).returncode:
            time.sleep(0.2)

    def add_server(self, *flags):
        command = [BIN / "tinysql-server", "--store=tikv", f"--path={self.address}", *flags]
        ports = {"mysql": "--port={}", "status": "--status={}"}
        self.servers.append(self.add(f"sql{len(self.servers)}", command, ports))
        return self.servers[-1]

    def add_with_folder(self, name, command, flags):
        return self.add(name, [*command, f"--path={self.folder / name}", "--status-addr=off"], flags)

    def add(self, name, command, flags):
        process = Process(self.folder, name, command, flags)
        self.callback(process.kill)
        return process


def query(connection, sql, *parameters):
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters or None)
        return list(cursor.fetchall())
