"""Installs what the programs need under target/sql-programs, on first use and when a pinned version changes."""

import contextlib
import fcntl
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Callable

SOURCE = pathlib.Path(__file__).resolve().parent
TARGET = SOURCE.parents[3] / "target/sql-programs"
REQUIREMENTS = SOURCE / "requirements.txt"


def program(name: str, package: str) -> str:
    """Finds a program of the system, or says what to install."""
    found = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    if not found:
        raise FileNotFoundError(f"{name} is missing: install {package}")
    return found


def installed(name: str, version: str, install: Callable[[pathlib.Path], None]) -> pathlib.Path:
    """Returns the folder `name`, which `install` fills unless it already holds this version."""
    folder = TARGET / name
    stamp = folder / "installed"
    TARGET.mkdir(parents=True, exist_ok=True)
    with (TARGET / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.read_text() != version:
            print(f"installing {folder}", file=sys.stderr, flush=True)
            with contextlib.suppress(FileNotFoundError):
                shutil.rmtree(folder)
            folder.mkdir()
            install(folder)
            stamp.write_text(version)
    return folder


def call(folder: pathlib.Path, *command: str | pathlib.Path) -> None:
    subprocess.run(command, cwd=folder, stdout=sys.stderr, check=True)


def python() -> pathlib.Path:
    """The interpreter of a virtual environment with the packages of requirements.txt."""

    def install(folder: pathlib.Path) -> None:
        # mysqlclient is built from source.
        program("pkg-config", "pkg-config")
        program("mariadb_config", "libmariadb-dev")
        call(folder, sys.executable, "-m", "venv", folder)
        call(folder, folder / "bin/pip", "install", "--quiet", "--requirement", REQUIREMENTS)

    return installed("python", REQUIREMENTS.read_text(), install) / "bin/python"


def version_of(package: str) -> str:
    return dict(line.lower().split("==") for line in REQUIREMENTS.read_text().split())[package]


def source_of(package: str) -> pathlib.Path:
    """The unpacked source distribution of a Python package, which has its tests."""
    version = version_of(package)

    def install(folder: pathlib.Path) -> None:
        download = ["-m", "pip", "download", "--quiet", "--no-deps", f"--no-binary={package}"]
        call(folder, python(), *download, f"{package}=={version}")
        call(folder, "tar", "--extract", "--strip-components=1", f"--file={package}-{version}.tar.gz")

    return installed(package, version, install)


def node_modules() -> pathlib.Path:
    manifest = SOURCE / "node/package.json"

    def install(folder: pathlib.Path) -> None:
        shutil.copy(manifest, folder)
        flags = ["--engine-strict", "--no-fund", "--no-audit", "--ignore-scripts"]
        call(folder, program("npm", "Node.js 26"), "install", *flags)

    return installed("node", manifest.read_text(), install) / "node_modules"


def wordpress() -> pathlib.Path:
    """Debian's WordPress, unpacked: installing the package would also install and start a web server.

    The release of Debian fixes the version, since its archive drops a package when a security update replaces it.
    """
    packages = ["wordpress", "wordpress-theme-twentytwentythree", "libjs-underscore", "php-getid3"]

    def install(folder: pathlib.Path) -> None:
        call(folder, "apt-get", "download", "--quiet", *packages)
        for package in folder.glob("*.deb"):
            call(folder, "dpkg", "--extract", package, folder)

    return installed("wordpress", " ".join(packages), install) / "usr/share/wordpress"
