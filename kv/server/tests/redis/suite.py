"""Runs files of Redis 7.0's tcl suite in external mode, each against a new server, and fails if a test fails.

The suite runs from a temporary copy. suite_excluded.txt lists the tests that are left out. Blocks that need a
server of their own or an excluded tag are counted as blocks.
"""

import argparse
import collections
import dataclasses
import fnmatch
import os
import pathlib
import select
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator

import targets
from targets import Failure

HERE = pathlib.Path(__file__).resolve().parent
TYPES = ["hash", "set", "list", "list-2", "list-3", "zset", "stream", "stream-cgroups"]
FILES = [*(f"type/{name}" for name in TYPES), "scripting", "functions", "pubsub", "multi", "bitfield", "geo"]
# Between the names that tests use together, such as set1{t} and set2{t}, or srclist{t} and dstlist{t}.
SPLITS = ["b", "blist2", "e", "key2", "list2", "mylist2", "myset2", "s", "set2", "setres", "t", "y", "zsetb", "zsetc"]
# The suite works in database 9.
DATABASES = [0, 9]


@dataclasses.dataclass(frozen=True)
class Event:
    """A line of suite_hooks.tcl."""

    kind: str
    name: str
    detail: str = ""


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", metavar="FILE", help=f"files of tests/unit (default: {' '.join(FILES)})")
    parser.add_argument("--source", type=pathlib.Path, required=True, metavar="DIR", help="a checkout of Redis 7.0")
    parser.add_argument("--test-timeout", type=int, default=60, help="seconds for each test (default: 60)")
    parser.add_argument("--timeout", type=int, default=1200, help="seconds for each file (default: 1200)")
    parser.add_argument("--verbose", action="store_true", help="also name the tests that pass or are skipped")
    targets.add_options(parser)
    return parser.parse_intermixed_args()


def exclusions(file: str) -> dict[str, str]:
    """The reason for each pattern of names that is excluded from a file."""
    found = {}
    for line in (HERE / "suite_excluded.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            fields = [field.strip() for field in line.split(" | ")]
            if len(fields) != 3 or not all(fields):
                raise Failure(f"suite_excluded.txt: expected FILE | NAME | REASON: {line}")
            if fnmatch.fnmatchcase(file, fields[0]):
                found[fields[1]] = fields[2]
    return found


def tcl_string(text: str) -> str:
    return f"[encoding convertfrom utf-8 [binary decode hex {{{text.encode().hex()}}}]]"


def attempt(options: argparse.Namespace, file: str, resume_after: int, deadline: float) -> Iterator[Event]:
    """Runs the tests after the first `resume_after`, until the file ends or the server is lost."""
    excluded = exclusions(file)
    tags = [name.removeprefix("tag:") for name in excluded if name.startswith("tag:")]
    with tempfile.TemporaryDirectory() as folder, targets.start(options, SPLITS, DATABASES) as server:
        helper = shutil.copytree(options.source / "tests", pathlib.Path(folder, "tests")) / "test_helper.tcl"
        library, found, _ = helper.read_text().rpartition("\nif {$::client} {")
        if not found:
            raise Failure(f"{options.source} is not Redis 7.0: its test_helper.tcl has another main program")
        settings = f"""
            set ::unit {tcl_string(f"unit/{file}")}
            set ::exclusions [list {" ".join(tcl_string(text) for pair in excluded.items() for text in pair)}]
            set ::test_seconds {options.test_timeout}
            set ::resume_after {resume_after}
        """
        helper.write_text(library + settings + (HERE / "suite_hooks.tcl").read_text())
        command = [targets.program("tclsh", "tcl"), str(helper), "--host", "127.0.0.1", "--port", str(server.port(0))]
        command += ["--durable", "--ignore-encoding", "--ignore-digest", "--tags", " ".join(f"-{it}" for it in tags)]
        with targets.process(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
            assert child.stdout
            # The hooks time out reads. This catches a test that hangs in another way.
            yield from events(child.stdout.fileno(), 3 * options.test_timeout + 10, deadline)


def events(descriptor: int, silence_seconds: float, deadline: float) -> Iterator[Event]:
    """Ends with the event `done`, `lost` or `ended`."""
    pending = b""
    other: collections.deque[str] = collections.deque(maxlen=20)
    while select.select([descriptor], [], [], max(0, min(silence_seconds, deadline - time.monotonic())))[0]:
        data = os.read(descriptor, 1 << 16)
        if not data:
            yield Event("ended", "", "\n".join(["tclsh ended early", *other]))
            return
        *lines, pending = (pending + data).split(b"\n")
        for line in (it.decode(errors="replace") for it in lines):
            if not line.startswith("@ "):
                other.append(line)
                continue
            _, kind, *texts = line.split(" ")
            yield Event(kind, *(bytes.fromhex(text).decode(errors="replace") for text in texts))
            if kind in ("done", "lost"):
                return
        if time.monotonic() > deadline:
            break
    yield Event("ended", "", "the time limit was reached")


def outcomes(options: argparse.Namespace, file: str) -> Iterator[Event]:
    """Runs a file. If the server dies or stops answering, the remaining tests run against a new one."""
    deadline, resume_after, excluded = time.monotonic() + options.timeout, 0, exclusions(file)
    while True:
        name, number, last = "the first test", resume_after, Event("ended", "")
        for last in attempt(options, file, resume_after, deadline):
            if last.kind == "started":
                name, number = last.name, int(last.detail)
            elif last.kind == "failed" and any(fnmatch.fnmatchcase(last.name, it) for it in excluded):
                continue
            elif last.kind in ("passed", "failed", "skipped", "block"):
                yield last
        if last.kind == "done":
            return
        can_resume = number > resume_after and time.monotonic() < deadline
        sequel = "resumed after it" if can_resume else "THE REST OF THE FILE DID NOT RUN"
        yield Event("failed", f"interrupted at {name}; {sequel}", last.detail)
        if not can_resume:
            return
        resume_after = number


def summary(name: str, counts: collections.Counter[str]) -> str:
    tests = ", ".join(f"{counts[kind]} {kind}" for kind in ("passed", "failed", "skipped"))
    return f"{name}: {tests} (and {counts['block']} blocks)"


def main() -> int:
    options = parse_options()
    files = [name.removeprefix("unit/").removesuffix(".tcl") for name in options.files or FILES]
    for file in files:
        if not (options.source / f"tests/unit/{file}.tcl").is_file():
            raise Failure(f"{options.source} has no tests/unit/{file}.tcl")
    total: collections.Counter[str] = collections.Counter()
    for file in files:
        counts: collections.Counter[str] = collections.Counter()
        for event in outcomes(options, file):
            counts[event.kind] += 1
            if event.kind == "failed" or options.verbose:
                reason = "".join(f"\n      {line[:300]}" for line in event.detail.splitlines()[:4])
                print(f"  {event.kind} in {file}: {event.name}{reason}", flush=True)
        print(summary(file, counts), flush=True)
        total += counts
    print(summary("total", total))
    return 1 if total["failed"] else 0


if __name__ == "__main__":
    targets.run_main(main)
