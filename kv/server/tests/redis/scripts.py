"""Runs seeded random Lua programs on a target and on a redis-server, and fails at the first whose log differs.

One program in four calls the libraries.
Error texts are compared without their positions, which differ when an expression spans several lines.
"""

import argparse
import contextlib
import itertools
import pathlib
import random
import re
import tempfile

import targets
from random_lua import Program
from random_lua_calls import Calls
from wire import Connection


def log_of(connection: Connection, program: str) -> list[bytes]:
    # Each collection would visit all cached scripts.
    connection.call("SCRIPT", "FLUSH")
    reply = connection.call("EVAL", program, 0)
    return [re.sub(rb"user_script:\d+: ", b"", it.text) for it in reply.items or [reply]]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="that of the first program (default: 1)")
    parser.add_argument("--programs", type=int, default=1000, help="default: 1000")
    targets.add_options(parser)
    options, observations = parser.parse_args(), 0
    with targets.Redis() as redis, targets.start(options, []) as server, contextlib.ExitStack() as stack:
        pair = [stack.enter_context(contextlib.closing(Connection(it))) for it in (server.port(0), redis.port)]
        for seed in range(options.seed, options.seed + options.programs):
            program = (Calls if seed % 4 == 0 else Program)(random.Random(seed)).text()
            for ours, theirs in itertools.zip_longest(*(log_of(it, program) for it in pair)):
                if ours != theirs:
                    path = pathlib.Path(tempfile.mkdtemp()) / f"{seed}.lua"
                    path.write_text(program)
                    raise targets.Failure(f"seed {seed}: {path} logs {ours!r}, and {theirs!r} on Redis")
                observations += 1
    print(f"{options.programs} programs with {observations} observations, no difference")
    return 0


if __name__ == "__main__":
    targets.run_main(main)
