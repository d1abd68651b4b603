"""Sends seeded random pipelines to a target and to a redis-server, and fails at the first reply that differs.

A pipeline has runs of plain commands, of transactions, of scripts, and of one command over several keys, since a store executes
each such run together. In a cluster the keys are in four regions. Of an error only the first word is compared.
"""

import argparse
import contextlib
import random

import targets
from wire import Command, Connection, Reply, command

PREFIXES = "abyz"
# S, L, H and Z stand for the key of a string, a list, a hash and a sorted set, and N for a digit.
SEVERAL_KEYS = ["mget S S", "mset S N S N", "msetnx S N S N", "del S L", "exists S H", "rpoplpush L L", "rename L L"]
TEMPLATES = [
    *SEVERAL_KEYS,
    *["get S", "incr S", "append S N", "rpush L N N", "lpop L", "lmove L L left right", "lrange L 0 -1"],
    *["hincrby H N 1", "hget H N", "zincrby Z 1 N", "zpopmin Z", "zrange Z 0 -1 withscores"],
    *["publish news N", "select 0", "select 1"],
]


def fill(rng: random.Random, template: str) -> list[str]:
    def word(text: str) -> str:
        if text == "N":
            return str(rng.randrange(10))
        if text.isupper():
            return rng.choice(PREFIXES) + (text if rng.random() < 0.95 else rng.choice("SLHZ"))
        return text

    return [word(it) for it in template.split()]


def plain(rng: random.Random) -> list[Command]:
    return [command(*fill(rng, rng.choice(TEMPLATES)))]


def transaction(rng: random.Random) -> list[Command]:
    queued = [it for _ in range(rng.randrange(4)) for it in plain(rng)]
    return [command("multi"), *queued, command("exec" if rng.random() < 0.9 else "discard")]


def script(rng: random.Random) -> list[Command]:
    def call() -> str:
        return f"redis.{rng.choice(['call', 'pcall'])}{tuple(fill(rng, rng.choice(TEMPLATES)))}"

    declared = fill(rng, rng.choice(["", "S", "L Z"]))
    body = ", ".join(call() for _ in range(rng.randrange(1, 4)))
    return [command("eval", f"return {{{body}}}", len(declared), *declared)]


def run_of_one_kind(rng: random.Random) -> list[Command]:
    count, template = rng.randrange(1, 12), rng.choice([*SEVERAL_KEYS, "publish news N"])
    if rng.random() < 0.25:
        return [command(*fill(rng, template)) for _ in range(count)]
    kind = rng.choice([plain, transaction, script])
    return [it for _ in range(count) for it in kind(rng)]


def without_texts(reply: Reply) -> Reply:
    if reply.is_error:
        return Reply(reply.kind, reply.text.split()[0])
    return reply.holding([without_texts(it) for it in reply.items])


def replies(connection: Connection, commands: list[Command]) -> list[Reply]:
    connection.send(*commands)
    return [without_texts(connection.read()) for _ in commands]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--commands", type=int, default=20000, help="about how many to send (default: 20000)")
    targets.add_options(parser)
    options = parser.parse_args()
    rng, sent, number = random.Random(options.seed), 0, 0
    with targets.Redis() as redis, targets.start(options, PREFIXES[1:], (0, 1)) as server:
        while sent < options.commands:
            commands: list[Command] = [command("flushall")] if number % 20 == 0 else []
            commands += [it for _ in range(4) for it in run_of_one_kind(rng)]
            with contextlib.ExitStack() as stack:
                pair = [stack.enter_context(contextlib.closing(Connection(it))) for it in (server.port(number), redis.port)]
                for words, ours, theirs in zip(commands, *(replies(it, commands) for it in pair), strict=True):
                    if ours != theirs:
                        raise targets.Failure(f"pipeline {number}: {words} gives {ours}, and {theirs} on Redis")
            sent, number = sent + len(commands), number + 1
    print(f"seed {options.seed}: {sent} commands in {number} pipelines, no difference")
    return 0


if __name__ == "__main__":
    targets.run_main(main)
