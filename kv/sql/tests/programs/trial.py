"""What one program gets for its run: the server, a folder, a log, and ways to run commands and SQL."""

import argparse
import contextlib
import dataclasses
import os
import pathlib
import shlex
import signal
import subprocess
from collections.abc import Callable, Mapping
from typing import TextIO

import dependencies
import pymysql

LOGS = dependencies.TARGET / "logs"
Rows = list[tuple[object, ...]]


class Failure(Exception):
    """A program did not do what it does on MySQL."""


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failure(f"{what}: found {found!r}, expected {expected!r}")


@dataclasses.dataclass(frozen=True)
class Server:
    """A server on 127.0.0.1 whose root has no password."""

    port: int

    def query(self, sql: str, database: str | None = None) -> Rows:
        connection = pymysql.connect(
            host="127.0.0.1", port=self.port, user="root", database=database, autocommit=True, read_timeout=300
        )
        with connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall())

    def empty_database(self, name: str) -> str:
        """Replaces what an earlier run left. A database stays after its run, so that a failure can be studied."""
        self.query(f"DROP DATABASE IF EXISTS {name}")
        self.query(f"CREATE DATABASE {name}")
        return name

    def client_flags(self) -> list[str]:
        return ["--no-defaults", "--host=127.0.0.1", f"--port={self.port}", "--user=root"]


@dataclasses.dataclass
class Trial:
    name: str
    options: argparse.Namespace
    server: Server
    # Returns the MySQL to compare with, and starts it if need be.
    mysql: Callable[[], Server]
    folder: pathlib.Path
    log: TextIO

    def note(self, text: str) -> None:
        print(text, file=self.log, flush=True)

    def run(
        self,
        *command: str | pathlib.Path,
        env: Mapping[str, str] | None = None,
        cwd: pathlib.Path | None = None,
        stdin: pathlib.Path | None = None,
        check: bool = True,
    ) -> str:
        """Runs a command with its output in the log, and returns that output."""
        words = [str(word) for word in command]
        self.note(f"$ {shlex.join(words)}")
        start = self.log.tell()
        with open(stdin or os.devnull) as source:
            child = subprocess.Popen(
                words,
                cwd=cwd or self.folder,
                env={**os.environ, "DO_NOT_TRACK": "1", "NO_COLOR": "1", **(env or {})},
                stdin=source,
                stdout=self.log,
                stderr=self.log,
                start_new_session=True,
            )
        try:
            child.wait(self.options.timeout)
        except subprocess.TimeoutExpired:
            self.note(f"\nError: stopped after {self.options.timeout} s")
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()
        output = pathlib.Path(self.log.name).read_bytes()[start:].decode(errors="replace")
        if check and child.returncode:
            raise Failure(f"{pathlib.Path(words[0]).name} ended with {child.returncode}: {last_error(output)}")
        return output


def last_error(output: str) -> str:
    """The line of a command's output that most likely says what went wrong."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    marks = ("Error:", "ERROR ", "error:", "Error [", "sqlMessage:")
    return ([line for line in lines if any(mark in line for mark in marks)] or lines or ["no output"])[-1]
