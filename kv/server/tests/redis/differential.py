"""Sends seeded random commands to a target and to a redis-server 7.0, and fails if any reply or any data differs.

A round begins with empty databases, and concentrates on one type. Some rounds first grow collections to thousands of
elements. Rounds alternate between RESP2 and RESP3 and go through the stores. --round repeats a single one.
"""

import argparse
import collections
import contextlib
import itertools
import os
import random
from collections.abc import Iterator, Sequence

import targets
from command_templates import FAMILIES
from random_commands import DATABASES, KEYS, LEX_KEY, SKETCH_KEYS, SORT_KEY, Generator
from redis_pair import Difference, Pair, is_nestable, name_of
from wire import Command, Connection, command

ROUND_COMMANDS = 250
# A large collection is read back only after this many steps, and a small one after each.
LARGE_CHECK_STEPS = 25
KNOWN_KEYS = {key.encode() for key in [*KEYS, LEX_KEY, SORT_KEY, *SKETCH_KEYS]}
SCRIPTS = [
    "return redis.call(unpack(ARGV))",
    "return redis.pcall(unpack(ARGV))",
    "redis.setresp(3) return redis.pcall(unpack(ARGV))",
]
FUNCTIONS = {f"f{number}": body for number, body in enumerate(SCRIPTS)}
LIBRARY = "#!lua name=differential" + "".join(
    f"\nredis.register_function('{name}', function(KEYS, ARGV) {body} end)" for name, body in FUNCTIONS.items()
)
RUNNERS = [*(("EVAL", script) for script in SCRIPTS), *(("FCALL", name) for name in FUNCTIONS)]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--commands", type=int, default=20000, help="about how many to send (default: 20000)")
    parser.add_argument("--only", choices=FAMILIES, action="append", help="a type to concentrate on; may be repeated")
    parser.add_argument("--round", type=int, help="run only this round, and print its commands")
    parser.add_argument("--examples", type=int, default=1, help="how many to show of each group (default: 1)")
    parser.add_argument("--any-hash-order", action="store_true", help="ignore the order of fields in small hashes too")
    targets.add_options(parser)
    return parser.parse_args()


def quoted(words: Command) -> str:
    """The command as redis-cli reads it."""

    def quote(word: bytes) -> str:
        text = "".join(chr(it) if 32 <= it < 127 and it not in b"\"'\\" else f"\\x{it:02x}" for it in word)
        return text if text and " " not in text and "\\" not in text else f'"{text}"'

    return " ".join(map(quote, words))


def step(pair: Pair, rng: random.Random, commands: Sequence[Command]) -> bool:
    """Sends several commands as a transaction, and a single one directly or through a script or a function."""
    if len(commands) > 1:
        return pair.in_transaction(commands)
    [words] = commands
    if is_nestable(words) and rng.random() < 0.15:
        declared = sorted(KNOWN_KEYS.intersection(words)) if rng.random() < 0.5 else []
        return pair.in_script(*rng.choice(RUNNERS), declared, words)
    return pair.plain(words)


def each_database(pair: Pair, home: int) -> Iterator[None]:
    """Selects each database in turn, and finally `home`."""
    for database in DATABASES:
        pair.select(database)
        yield
    pair.select(home)


def check_databases(pair: Pair, home: int, group: str, cause: Sequence[Command]) -> None:
    for _ in each_database(pair, home):
        if not (pair.same_data(pair.keys(), group, cause) and pair.plain(command("KEYS", "*"))):
            pair.resynchronise()


def play(pair: Pair, rng: random.Random, family: str, is_large: bool, is_traced: bool) -> int:
    """Runs a round, and returns the number of its commands."""
    generator = Generator(rng, rng.choice([1000, 4000]) if is_large else rng.choice([6, 12]))
    home, sent = rng.choice(DATABASES), 0
    pair.plain(command("FUNCTION", "LOAD", "REPLACE", LIBRARY))
    for _ in each_database(pair, home):
        pair.plain(command("FLUSHDB"))
    for number in itertools.count():
        if sent >= ROUND_COMMANDS:
            break
        if number % 50 == 0:
            setup = [words for _ in range(3 if number else 12) if is_large for words in generator.growth(family)]
            setup += generator.opening(family)
            for words in setup if is_traced else []:
                print(f"{home}> {quoted(words)}")
            if not all(map(pair.plain, setup)):
                pair.resynchronise()
        if not is_large and rng.random() < 0.02:
            home = rng.choice(DATABASES)
            pair.select(home)
        commands = [generator.command(family) for _ in range(rng.randint(2, 5) if rng.random() < 0.06 else 1)]
        commands = [words for words in commands if is_nestable(words)] or commands[:1]
        sent += len(commands)
        if is_traced:
            print(f"{home}> {'; '.join(map(quoted, commands))}")
        agrees = step(pair, rng, commands)
        if agrees and not is_large:
            keys = sorted(KNOWN_KEYS.intersection(itertools.chain(*commands)))
            agrees = pair.same_data(keys, name_of(commands[0]) if len(commands) == 1 else "EXEC", commands)
        elif agrees and number % LARGE_CHECK_STEPS == 0:
            agrees = pair.same_data(pair.keys(), f"commands on a large {family}", [])
        if not agrees:
            for _ in each_database(pair, home):
                pair.resynchronise()
        elif name_of(commands[0]) in ("MOVE", "COPY", "FLUSHDB"):
            check_databases(pair, home, name_of(commands[0]), commands)
    check_databases(pair, home, "a round", [])
    return sent


def report(differences: Sequence[tuple[int, Difference]], examples: int) -> None:
    groups = collections.defaultdict(list)
    for number, difference in differences:
        groups[difference.group].append((number, difference))
    for group, cases in sorted(groups.items(), key=lambda it: (-len(it[1]), it[0])):
        print(f"{len(cases)} x {group}")
        for number, case in sorted(cases, key=lambda it: len(f"{it[1].commands}{it[1].expected}"))[:examples]:
            print(f"  {'; '.join(map(quoted, case.commands))[:600]}  -- round {number}, {case.context}")
            expected, actual = str(case.expected), str(case.actual)
            start = max(0, len(os.path.commonprefix([expected, actual])) - 120)
            for side, text in (("redis: ", expected), ("target:", actual)):
                print(f"    {side} {'...' if start else ''}{text[start : start + 300]}")


def main() -> int:
    options = parse_options()
    families = options.only or list(FAMILIES)
    rounds = range(-(-options.commands // ROUND_COMMANDS)) if options.round is None else [options.round]
    differences: list[tuple[int, Difference]] = []
    sent = 0
    with targets.Redis() as redis, targets.start(options, sorted(KEYS)[1:], DATABASES) as server:
        with contextlib.closing(Connection(redis.port)) as connection:
            if b"redis_version:7.0." not in connection.call("INFO", "server").text:
                raise targets.Failure("redis-server must have version 7.0")
            # Blocking commands time out at the next tick.
            connection.call("CONFIG", "SET", "hz", 500)
        for number in rounds:
            lap, family = number // len(families), families[number % len(families)]
            pair = Pair(server.port(number), redis.port, 2 + lap % 2, not options.any_hash_order)
            rng = random.Random(f"{options.seed} {number}")
            try:
                sent += play(pair, rng, family, lap % 3 == 2 and family != "string", options.round is not None)
            except targets.Failure as failure:
                report([*differences, *((number, it) for it in pair.differences)], options.examples)
                raise targets.Failure(f"round {number}: {failure}") from failure
            finally:
                pair.close()
            differences += [(number, difference) for difference in pair.differences]
    report(differences, options.examples)
    print(f"seed {options.seed}: {sent} commands, {len(differences)} differences")
    return 1 if differences else 0


if __name__ == "__main__":
    targets.run_main(main)
