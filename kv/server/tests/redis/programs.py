"""Runs programs written for Redis, unchanged, each against a new server, and checks their results.

The first run installs them under target/redis-programs, and each run leaves their output in its folder logs.
The failover workloads need a cluster, and are then part of the default. If they are named with --redis, the one
redis-server is killed and restarted instead (paused, for Celery), which checks the workloads themselves.
"""

import argparse
import contextlib
import dataclasses
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Sequence

import packages
import targets
from targets import Failure, Target
from wire import Connection

LOGS = packages.TARGET / "logs"


@dataclasses.dataclass(frozen=True)
class Workload:
    """A script in workloads/. It finds the stores in PORTS, exits with 0 if all is well, and ends with a summary."""

    script: str
    # The keys at which a cluster is split.
    splits: Sequence[str]
    databases: Sequence[int] = (0,)
    # For a failover: a key in each region whose leader is killed in turn.
    victims: Sequence[str] = ()
    # Whether the clients use only stores that are never killed.
    spares_clients: bool = False


BULL = [f"bull:jobs:{key}" for key in ("5", "active", "completed", "delayed", "events", "marker", "meta", "wait")]
CELERY = ["celery", "celery-task-meta-", "celery-task-meta-8", "unacked", "unacked_index", "unacked_mutex"]
RQ = ["rq:finished", "rq:job:", "rq:job:8", "rq:queue", "rq:results", "rq:scheduled", "rq:wip", "rq:worker"]
WORKLOADS = {
    "django-redis": Workload("django_cache.py", [":1:counter", ":1:lock", ":1:many2"], databases=(0, 1)),
    "redlock": Workload("node/redlock.cjs", ["lock:b", "total"]),
    "rate-limiter-flexible": Workload("node/rate-limiter.cjs", ["limit:bob"]),
    "flask-limiter": Workload("flask_limits.py", ["LIMITS:LIMITER/m", "LIMITS:LIMITER/s", "LIMITS:{"]),
    "socket.io": Workload("node/socket-io.cjs", ["socket.io#", "socket.io-response"]),
    "celery": Workload("celery_jobs.py", CELERY),
    "rq": Workload("rq_jobs.py", RQ),
    "bullmq": Workload("node/bullmq.cjs", BULL),
    "sidekiq": Workload("sidekiq_jobs.rb", ["processes", "queue:default", "queues", "retry", "schedule", "stat"]),
    # Celery pops a job and records it as unacknowledged in two steps. A worker whose connection breaks between them
    # loses the job on any server.
    "celery-failover": Workload("celery_failover.py", CELERY, victims=["celery", "unacked"], spares_clients=True),
    "bullmq-failover": Workload("node/bullmq-failover.cjs", BULL, victims=["bull:jobs:wait", "bull:jobs:active"]),
}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"default: all of {', '.join(WORKLOADS)}")
    parser.add_argument("--kills", type=int, default=5, help="leaders to kill in a failover (default: 5)")
    parser.add_argument("--timeout", type=int, default=400, help="seconds for each program (default: 400)")
    targets.add_options(parser)
    options = parser.parse_intermixed_args()
    is_cluster = (options.stores or 1) >= 5
    for name in options.names:
        if name not in WORKLOADS:
            parser.error(f"unknown program {name}; choose from {', '.join(WORKLOADS)}")
        if WORKLOADS[name].victims and not (is_cluster or (options.redis and options.sync == "always")):
            parser.error(f"{name} needs --stores 5, or --redis --sync always")
    options.names = options.names or [name for name, it in WORKLOADS.items() if is_cluster or not it.victims]
    return options


def launcher(script: pathlib.Path) -> tuple[list[str | pathlib.Path], dict[str, str]]:
    """Returns the command and the variables that run a script."""
    if script.suffix == ".py":
        return [packages.python(), script], {"PYTHONPATH": str(script.parent), "PYTHONDONTWRITEBYTECODE": "1"}
    if script.suffix == ".cjs":
        return [targets.program("node", "Node.js 26"), script], {"NODE_PATH": str(packages.node_modules())}
    return [targets.program("ruby", "ruby-sidekiq"), script], {"SIDEKIQ": targets.program("sidekiq", "ruby-sidekiq")}


def kill_leaders(server: Target, workload: Workload, kills: int, folder: pathlib.Path, spared: set[int]) -> None:
    """Kills under load. The workload appends to the file `completed`, and adds jobs until the file `stop` exists."""
    completed = folder / "completed"
    completed.touch()

    def wait_for_jobs(when: str) -> None:
        goal = completed.read_bytes().count(b"\n") + 20
        targets.wait_until(f"jobs complete {when}", lambda: completed.read_bytes().count(b"\n") >= goal, 90)

    for number in range(kills):
        wait_for_jobs(f"before kill {number + 1}")
        if server.redis:
            if workload.spares_clients:
                with contextlib.closing(Connection(server.redis.port)) as connection:
                    connection.call("CLIENT", "PAUSE", 1000)
            else:
                server.redis.crash()
            continue
        assert server.cluster
        key = workload.victims[number % len(workload.victims)]
        victim = server.cluster.leader_of(key, spared)
        server.cluster.kill(victim)
        # A client of the killed store must wait for the restart.
        if spared:
            wait_for_jobs(f"while store {victim} is down")
        else:
            server.cluster.leader_of(key, {victim})
        server.cluster.restart(victim)
        server.cluster.wait_until_healthy()
    wait_for_jobs("after the last kill")
    (folder / "stop").touch()


def run(options: argparse.Namespace, workload: Workload, log: pathlib.Path) -> str:
    """Returns the workload's summary."""
    command, variables = launcher(packages.WORKLOADS / workload.script)
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(targets.start(options, workload.splits, workload.databases))
        stack.enter_context(contextlib.closing(Connection(server.port(0)))).call("FLUSHALL")
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ports, spared = [server.port(number) for number in range(5)], set[int]()
        if server.cluster and workload.spares_clients:
            spared = {4, 5}
            ports = [server.port(3 + number % 2) for number in range(5)]
            for store in spared:
                server.cluster.evict_leaders(store)
        environment = {**os.environ, **variables, "PORTS": ",".join(map(str, ports))}
        output = stack.enter_context(log.open("w"))
        child = stack.enter_context(targets.process(command, cwd=folder, env=environment, stdout=output, stderr=output))
        if workload.victims:
            kill_leaders(server, workload, options.kills, folder, spared)
        try:
            if child.wait(options.timeout):
                raise Failure(f"exit status {child.returncode}")
        except subprocess.TimeoutExpired as error:
            raise Failure(f"still running after {options.timeout} s") from error
    for line in log.read_text(errors="replace").splitlines():
        if line.startswith("ok: "):
            return line.removeprefix("ok: ")
    raise Failure("it ended without a summary")


def main() -> int:
    options = parse_options()
    LOGS.mkdir(parents=True, exist_ok=True)
    failed = []
    for name in options.names:
        log, started = LOGS / f"{name}.log", time.monotonic()
        log.write_text("")
        try:
            summary = run(options, WORKLOADS[name], log)
        except (Failure, OSError) as failure:
            failed.append(name)
            tail = "".join(f"\n    {line[:240]}" for line in log.read_text(errors="replace").splitlines()[-15:])
            print(f"{name}: FAILED: {failure}; see {log}{tail}", flush=True)
        else:
            print(f"{name}: passed in {time.monotonic() - started:.0f} s: {summary}", flush=True)
    print(f"{len(options.names) - len(failed)} passed, {len(failed)} failed", *failed)
    return 1 if failed else 0


if __name__ == "__main__":
    targets.run_main(main)
