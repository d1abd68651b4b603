"""The programs under test, started on loopback in a temporary folder.

`BIN` names the folder of the programs. The ports are fixed, because the data folders of a cluster remember addresses.
"""

import os
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Self

import redis

BIN = Path(os.environ.get("BIN", "target/debug")).resolve()
TESTDATA = Path(__file__).parent / "testdata"

# Member N listens on FIRST_PORT + 10 * N + one of the offsets. The scheduler is member 0.
FIRST_PORT = 27600
NATIVE, RESP, STATUS, PEER, SQL, SQL_STATUS = range(6)
PATIENCE_SECONDS = 120


def port(member: int, offset: int) -> int:
    return FIRST_PORT + 10 * member + offset


def address(member: int, offset: int = NATIVE) -> str:
    return f"127.0.0.1:{port(member, offset)}"


def wait_until(what: str, is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not is_so():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {PATIENCE_SECONDS} s for: {what}")
        time.sleep(0.05)


def redis_client(member: int = 1, username: str | None = None, password: str | None = None) -> redis.Redis:
    return redis.Redis("127.0.0.1", port(member, RESP), protocol=2, username=username, password=password)


class Servers:
    """A temporary folder and the processes in it, which are killed at the end."""

    def __init__(self) -> None:
        self.temporary = tempfile.TemporaryDirectory()
        self.folder = Path(self.temporary.name)
        self.started: list[tuple[subprocess.Popen[bytes], Path]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        self.temporary.cleanup()

    def kill(self) -> None:
        while self.started:
            process, _ = self.started.pop()
            process.kill()
            process.wait()

    def start(self, program: str, *flags: str) -> None:
        log = self.folder / f"{len(self.started)}.log"
        with log.open("wb") as out:
            process = subprocess.Popen([BIN / program, *flags], cwd=self.folder, stdout=out, stderr=out)
        self.started.append((process, log))

    def ready(self) -> str:
        """Waits for all programs, and returns the ready line of the last."""
        lines: list[str] = []

        def all_are_ready() -> bool:
            lines.clear()
            for process, log in self.started:
                printed = log.read_text()
                if process.poll() is not None:
                    raise RuntimeError(f"{process.args!r} ended: {printed[-1000:]}")
                lines.extend([line for line in printed.splitlines() if line.startswith("ready")][:1])
            return len(lines) == len(self.started)

        wait_until("the programs are ready", all_are_ready)
        return lines[-1]

    def store(self, member: int, *flags: str) -> None:
        doors = {"--addr": NATIVE, "--resp-addr": RESP, "--status-addr": STATUS}
        listen = [f"{flag}={address(member, offset)}" for flag, offset in doors.items()]
        self.start("tinykv-server", f"--path=data/store{member}", *listen, *flags)

    def fixed_cluster(self, stores: int, *flags: str) -> str:
        members = ",".join(f"{it}={address(it, PEER)}" for it in range(1, stores + 1))
        for member in range(1, stores + 1):
            self.store(member, f"--cluster={members}", f"--store-id={member}", *flags)
        return self.serving()

    def scheduled_cluster(self, stores: int, *flags: str) -> str:
        listen = [f"--addr={address(0)}", f"--status-addr={address(0, STATUS)}"]
        self.start("tinyscheduler-server", "--path=data/scheduler", *listen)
        self.ready()
        for member in range(1, stores + 1):
            self.store(member, f"--scheduler={address(0)}", f"--peer-addr={address(member, PEER)}", *flags)
        return self.serving()

    def sql_server(self) -> None:
        self.start("tinysql-server", f"--path={address(0)}", f"-P{port(0, SQL)}", f"--status={port(0, SQL_STATUS)}")
        self.ready()

    def serving(self) -> str:
        """Waits until every key has a leader, and returns the last ready line."""
        line = self.ready()
        wait_until("a scan succeeds", lambda: self.attempt("raw", "scan", "--keys-only").returncode == 0)
        return line

    def attempt(self, *words: str, member: int = 1) -> subprocess.CompletedProcess[str]:
        """Runs `tinykv` as a client of a store."""
        command = [str(BIN / "tinykv"), f"--addr={address(member)}", *words]
        return subprocess.run(
            command,
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def tinykv(self, *words: str, member: int = 1) -> str:
        """Runs a command of `tinykv` that must succeed, and returns its output."""
        done = self.attempt(*words, member=member)
        if done.returncode != 0:
            raise RuntimeError(f"tinykv {' '.join(words)}: {done.stderr}")
        return done.stdout
