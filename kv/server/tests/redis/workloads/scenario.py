"""The addresses, checks and worker processes of the workloads in Python."""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator


def url(store: int, database: int = 0) -> str:
    return f"redis://127.0.0.1:{os.environ['PORTS'].split(',')[store]}/{database}"


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise AssertionError(f"{what}: expected {expected!r}, got {actual!r}")


def wait_until(what: str, is_done: Callable[[], object], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {seconds:g} s in vain until {what}")
        time.sleep(0.05)


@contextlib.contextmanager
def worker(store: int, *arguments: str) -> Iterator["subprocess.Popen[bytes]"]:
    """Runs a Python module with STORE set."""
    with subprocess.Popen([sys.executable, "-m", *arguments], env={**os.environ, "STORE": str(store)}) as child:
        try:
            yield child
        finally:
            child.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(15)
            child.kill()
