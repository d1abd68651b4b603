"""Installs the programs' packages under target/redis-programs, on first use and when a pinned version changes."""

import fcntl
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Sequence

from targets import Failure, program

WORKLOADS = pathlib.Path(__file__).resolve().parent / "workloads"
TARGET = WORKLOADS.parents[4] / "target/redis-programs"


def installed(name: str, manifest: pathlib.Path, commands: Sequence[Sequence[str]], hint: str) -> pathlib.Path:
    """Returns the folder `name`, in which the commands have run beside a copy of the manifest."""
    folder = TARGET / name
    stamp = folder / "installed"
    TARGET.mkdir(parents=True, exist_ok=True)
    with (TARGET / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.read_text() != manifest.read_text():
            print(f"installing {folder}", file=sys.stderr, flush=True)
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            shutil.copy(manifest, folder)
            for command in commands:
                if subprocess.run(command, cwd=folder, stdout=sys.stderr, check=False).returncode:
                    raise Failure(f"{' '.join(command)} failed; it needs {hint}")
            shutil.copy(manifest, stamp)
    return folder


def python() -> pathlib.Path:
    """The interpreter of a virtual environment with the packages of requirements.txt."""
    commands = [[sys.executable, "-m", "venv", "."], ["bin/pip", "install", "--quiet", "-r", "requirements.txt"]]
    hint = "a package index and: apt install python3-venv"
    return installed("python", WORKLOADS / "requirements.txt", commands, hint) / "bin/python"


def node_modules() -> pathlib.Path:
    flags = ["--engine-strict", "--no-fund", "--no-audit", "--ignore-scripts"]
    command = [program("npm", "Node.js 26"), "install", *flags]
    return installed("node", WORKLOADS / "node/package.json", [command], "a package index") / "node_modules"
