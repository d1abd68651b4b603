"""Starts the server under test on the loopback interface. BIN names the folder of this project's programs."""

import argparse
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Self

from wire import Connection

BIN = pathlib.Path(os.environ.get("BIN", "target/debug")).resolve()


class Failure(Exception):
    """A failure whose message is enough for the user."""


@dataclasses.dataclass
class Target:
    """`ports` has the Redis port of each store."""

    ports: list[int]
    cluster: "Cluster | None" = None
    redis: "Redis | None" = None

    def port(self, number: int) -> int:
        """Spreads clients over the stores."""
        return self.ports[number % len(self.ports)]


def add_options(parser: argparse.ArgumentParser) -> None:
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--port", type=int, help="test a running server on 127.0.0.1; ALL ITS DATA IS DELETED")
    choice.add_argument("--stores", type=int, help="start a standalone store (1, the default), or a cluster of N")
    choice.add_argument("--redis", action="store_true", help="start a redis-server, to check the harness")
    parser.add_argument("--sync", choices=["never", "always"], default="never", help="default: never")


def run_main(main: Callable[[], int]) -> None:
    """Exits by an exception on SIGTERM too, so that the servers are stopped."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(str(failure))


def program(name: str, package: str) -> str:
    found = shutil.which(name)
    if not found:
        raise Failure(f"{name} is missing: install {package}")
    return found


def wait_until(what: str, is_done: Callable[[], object], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            raise Failure(f"waited {seconds:g} s in vain until {what}")
        time.sleep(0.05)


@contextlib.contextmanager
def process(command: Sequence[str | pathlib.Path], **options: Any) -> Iterator["subprocess.Popen[bytes]"]:
    """Runs a command in a process group of its own, and ends the group afterwards."""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True, **options) as child:
        try:
            yield child
        finally:
            child.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(10)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)


@contextlib.contextmanager
def start(options: argparse.Namespace, splits: Sequence[str], databases: Sequence[int] = (0,)) -> Iterator[Target]:
    """Starts what the options ask for. A cluster is split at the keys `splits` in each of the databases."""
    if options.port is not None:
        yield Target([options.port])
    elif options.redis:
        with Redis(options.sync) as redis:
            yield Target([redis.port], redis=redis)
    elif options.stores in (None, 1):
        with tempfile.TemporaryDirectory() as folder:
            flags = ["--addr=off", "--resp-addr=127.0.0.1:0", "--status-addr=off", f"--sync={options.sync}"]
            with ready(pathlib.Path(folder), "tinykv-server", f"--path={folder}/data", *flags) as addresses:
                yield Target(ports_of(addresses["resp"]))
    else:
        with tempfile.TemporaryDirectory() as folder:
            flags = [f"--path={folder}/data", f"--nodes={options.stores}", "--", f"--sync={options.sync}"]
            # The empty address connects the stores directly, without the launcher's proxy.
            with ready(pathlib.Path(folder), "tinykv", "cluster", "start", *flags, "--advertise-peer-addr=") as found:
                cluster, ports = Cluster(f"{folder}/data", found["native"]), ports_of(found["resp"])
                cluster.split([raw_key(database, key) for database in databases for key in splits])
                yield Target(ports, cluster)


def raw_key(database: int, key: str) -> bytes:
    """The key under which a database stores a name; it must follow `layout.rs` of the crate of the types."""
    return (b"\xff\xffdb" + bytes([database]) if database else b"") + key.encode()


def ports_of(addresses: str) -> list[int]:
    return [int(address.rpartition(":")[2]) for address in addresses.split(",")]


@contextlib.contextmanager
def ready(folder: pathlib.Path, name: str, *arguments: str) -> Iterator[dict[str, str]]:
    """Runs one of this project's programs, and yields the fields of its line `ready name=value ...`."""
    if not (BIN / name).exists():
        raise Failure(f"{BIN / name} is missing: build it, or set BIN to the folder of the programs")
    path = folder / "output"
    with path.open("w") as log, process([BIN / name, *arguments], stdout=log, stderr=log) as child:

        def lines() -> list[str]:
            return [line for line in path.read_text(errors="replace").split("\n")[:-1] if line.startswith("ready ")]

        wait_until(f"{name} is ready", lambda: lines() or child.poll() is not None)
        if not lines():
            raise Failure(f"{name} did not start:\n{path.read_text()}")
        try:
            yield dict(word.split("=", 1) for word in lines()[0].split() if "=" in word)
        finally:
            for file in [path, *folder.glob("data/*.log")]:
                _, found, rest = file.read_text(errors="replace").partition("panicked")
                if found:
                    print(f"{name} ({file.name}) {found}{rest[:600]}", file=sys.stderr)


class Redis(contextlib.ExitStack):
    """A redis-server that runs inside a `with` block."""

    def __init__(self, sync: str = "never") -> None:
        super().__init__()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.port: int = listener.getsockname()[1]
        self._flags = ["--bind", "127.0.0.1", "--port", str(self.port), "--save", ""]
        self._flags += ["--appendonly", "yes", "--appendfsync", "always"] if sync == "always" else []

    def __enter__(self) -> Self:
        self._flags += ["--dir", self.enter_context(tempfile.TemporaryDirectory())]
        try:
            self._start()
        except BaseException:
            self.close()
            raise
        return self

    def crash(self) -> None:
        """Sends SIGKILL, and restarts the server."""
        self._child.kill()
        self._child.wait()
        self._start()

    def _start(self) -> None:
        command = [program("redis-server", "redis-server"), *self._flags]
        self._child: subprocess.Popen[bytes] = self.enter_context(process(command, stdout=subprocess.DEVNULL))
        wait_until("redis-server answers", self._answers, 30)

    def _answers(self) -> bool:
        with contextlib.suppress(OSError), contextlib.closing(Connection(self.port)) as connection:
            return not connection.call("PING").is_error
        return False


class Cluster:
    """Controls the cluster of a running `tinykv cluster start`."""

    def __init__(self, path: str, addresses: str) -> None:
        self._path, self._addresses = path, addresses

    def split(self, keys: Sequence[bytes]) -> None:
        """Splits at the raw keys, and returns once the cluster is healthy and neighbours have different leaders."""
        rules = [f"{rule}=false" for rule in ("merge_regions", "balance_flow", "balance_leaders", "balance_regions")]
        self._tinykv("admin", "config", *rules, "transfers_per_store=1000")
        self.wait_until_healthy()
        for key in sorted(set(keys)):
            wait_until(f"a region starts at {key!r}", functools.partial(self._try_split, key))
        wait_until("the stores lead the regions in turn", self._try_spread, 120)
        self.wait_until_healthy()

    def leader_of(self, key: str, other_than: set[int]) -> int:
        """Waits until a store other than these leads the region of a raw key, and returns it."""
        leader = 0

        def is_found() -> bool:
            nonlocal leader
            with contextlib.suppress(Failure):
                leader = json.loads(self._tinykv("admin", "locate", key))["leader_store"]
            return bool(leader) and leader not in other_than

        wait_until(f"a store other than {sorted(other_than)} leads {key}", is_found)
        return leader

    def evict_leaders(self, store: int) -> None:
        self._tinykv("admin", "evict-leaders", str(store))

    def kill(self, store: int) -> None:
        """Sends SIGKILL."""
        self._tinykv("cluster", "kill", str(store), f"--path={self._path}")

    def restart(self, store: int) -> None:
        self._tinykv("cluster", "restart", str(store), f"--path={self._path}")

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            with contextlib.suppress(Failure):
                return bool(json.loads(self._tinykv("admin", "status"))["health"]["verdict"] == "healthy")
            return False

        wait_until("the cluster is healthy", is_healthy)

    def _try_split(self, key: bytes) -> bool:
        """A split is refused while the scheduler moves the region."""
        argument = os.fsdecode(key)
        with contextlib.suppress(Failure):
            region = json.loads(self._tinykv("admin", "locate", "--", argument))
            if region["start"].encode().decode("unicode_escape").encode("latin-1") != key:
                self._tinykv("admin", "split", str(region["id"]), f"--at={argument}", "--wait")
            return True
        return False

    def _try_spread(self) -> bool:
        """Takes a step for each region whose leader is not in its place, and returns whether there was none."""
        is_spread = True
        for number, region in enumerate(json.loads(self._tinykv("admin", "regions"))):
            store, leader = number % len(self._addresses.split(",")) + 1, region["leader_store"]
            if leader == store:
                continue
            is_spread = False
            peers = [peer["store"] for peer in region["peers"]]
            with contextlib.suppress(Failure):
                if store in peers:
                    self._tinykv("admin", "transfer-leader", str(region["id"]), f"--to={store}")
                else:
                    follower = next(it for it in peers if it != leader)
                    self._tinykv("admin", "move-peer", str(region["id"]), f"--from={follower}", f"--to={store}")
        return is_spread

    def _tinykv(self, *arguments: str) -> str:
        command = [str(BIN / "tinykv"), f"--addr={self._addresses}", "--json", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        if done.returncode:
            raise Failure(f"tinykv {' '.join(arguments)}: {done.stderr or done.stdout}")
        return done.stdout
