"""Measures whether the rate of a workload holds when its clients grow from dozens to thousands.

Each client waits for its answers, so more clients only make the queues longer. A rate that falls, or errors, show work that grows
with the length of a queue. A cluster has 30 regions, and the clients are spread over its stores. `--redis` measures the peer.
"""

import argparse
import asyncio
import collections
import dataclasses
import random
import re
import resource
import time

import targets
from samples import record
from wire import command, encode

COUNT = "redis.call('INCR',KEYS[1])return(redis.call('INCR',KEYS[2]))"
# The clients take the roles of a workload in turn. `|` waits for answers and `;` does not. `$name` is a random key of 100,000, and
# `%name` one of 100. The keys a and z are in different regions.
WORKLOADS = {
    "set-and-get": ["SET $a v", "GET $a"],
    "mset": ["MSET $a v $b v"],
    "mset-of-ten": ["MSET" + "".join(f" ${name} v" for name in "abcdefghij")],
    "mset-popular": ["MSET %a v %b v"],
    "mset-hot": ["MSET a v z v"],
    "mset-hot-and-any": ["MSET z v $a v"],
    "mset-beside-readers": ["MSET a v z v", "GET a", "SET z v", "MGET a z"],
    "mget-popular": ["SET %a v", "MGET %a %b %c"],
    "mget-shared": ["MGET z $a $b"],
    "mget-hot-and-any": ["MSET z v $a v", "MGET z $a $b", "MGET z $a $b"],
    "multi-counters": ["MULTI; INCR n; INCR $a:n; EXEC"],
    "multi-collections": ["MULTI; HSET $a:h f v; ZADD zset 1 $a; EXEC"],
    "watch": ["WATCH $a; GET $a | MULTI; SET $a v; EXEC"],
    "watch-hot": ["WATCH a; GET a | MULTI; SET a v; EXEC"],
    "watch-popular": ["WATCH %a %b; MGET %a %b | MULTI; SET %a v; SET %b v; EXEC"],
    "watch-and-count": ["WATCH $a; GET $a | MULTI; SET $a v; INCR n; EXEC"],
    "script": [f"EVAL {COUNT} 2 $a:n $a:m"],
    "script-popular": [f"EVAL {COUNT} 2 %a:n %b:n"],
    "script-hot-and-any": [f"EVAL {COUNT} 2 n $a:n"],
    "queue": ["BRPOP queue 1", "BRPOP queue 1", "LPUSH queue v"],
    "queues": ["BRPOP alarms jobs mails 1", "BRPOP alarms jobs mails 1", "LPUSH mails v"],
    "reliable-queue": ["BLMOVE todo doing RIGHT LEFT 1 | LREM doing 1 v", "LPUSH todo v"],
    "stream": ["XREADGROUP GROUP g %a COUNT 1 BLOCK 1000 NOACK STREAMS s >", "XADD s MAXLEN ~ 9999 * f v"],
}


@dataclasses.dataclass
class Run:
    """The seconds that each successful turn of a client took, and the errors of the others."""

    times: list[float] = dataclasses.field(default_factory=list)
    errors: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    seconds: float = 0


async def read_errors(reader: asyncio.StreamReader, replies: int) -> list[str]:
    errors = []
    while replies:
        line, replies = await reader.readuntil(), replies - 1
        if line[:1] == b"-":
            errors.append(line[1:-2].decode())
        elif line[:1] == b"*":
            replies += max(int(line[1:]), 0)
        elif line[:1] == b"$" and int(line[1:]) >= 0:
            await reader.readexactly(int(line[1:]) + 2)
    return errors


async def play(role: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, until: float, run: Run) -> None:
    names = set(re.findall(r"[$%]\w", role))
    while (start := time.monotonic()) < until:
        text, errors = role, []
        for name in names:
            text = text.replace(name, f"k{random.randrange(0, 100_000, 1 if name[0] == '$' else 1000):05}")
        for step in text.split("|"):
            commands = [encode(command(*it.split())) for it in step.split(";")]
            writer.write(b"".join(commands))
            errors += await read_errors(reader, len(commands))
        run.errors.update(errors[:1])
        if not errors:
            run.times.append(time.monotonic() - start)
    writer.close()


async def measure(server: targets.Target, roles: list[str], clients: int, seconds: float) -> Run:
    streams = [await asyncio.open_connection("127.0.0.1", server.port(it // len(roles))) for it in range(clients)]
    streams[0][1].write(b"FLUSHALL\r\nXGROUP CREATE s g $ MKSTREAM\r\n")
    if errors := await read_errors(streams[0][0], 2):
        raise targets.Failure(errors[0])
    run, start = Run(), time.monotonic()
    await asyncio.gather(*(play(roles[at % len(roles)], *it, start + seconds, run) for at, it in enumerate(streams)))
    run.seconds = time.monotonic() - start
    return run


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    targets.add_options(parser)
    parser.add_argument("--clients", type=int, nargs="+", default=[48, 2400], help="default: 48 2400")
    parser.add_argument("--seconds", type=float, default=3, help="of each run; default: 3")
    parser.add_argument("--only", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), metavar="WORKLOAD")
    options = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print(f"{'':22}{'clients':>8}{'turns/s':>9}{'ratio':>7}{'slowest ms':>12}{'errors':>8}")
    with targets.start(options, [f"k{it * 100_000 // 30:05}" for it in range(1, 30)]) as server:
        for name in options.only:
            rates = []
            for clients in options.clients:
                run = asyncio.run(measure(server, WORKLOADS[name], clients, options.seconds))
                rates.append(len(run.times) / run.seconds)
                figures = f"{rates[-1]:9.0f}{rates[-1] / max(rates[0], 1):7.2f}{1000 * max(run.times, default=0):12.0f}"
                commonest = (text for text, _ in run.errors.most_common(1))
                print(f"{name:22}{clients:8}{figures}{run.errors.total():8}", *commonest, flush=True)
                record(name, f"{clients} clients", "ops-per-second", {"redis" if options.redis else "tinykv": rates[-1]})
    return 0


if __name__ == "__main__":
    targets.run_main(main)
