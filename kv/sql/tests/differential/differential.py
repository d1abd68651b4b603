"""Runs seeded random statements on a local MySQL 8.4 and on tinysql-server, and fails if over 1 in 1,000 differ.

It compares rows as text, the numbers of errors, and after a change the affected rows and the tables; not warnings.
A difference is "by plan" if MySQL gives our answer once its optimizer's shortcuts are off. It counts all the same.
Both servers need a user root without a password, and MySQL the time zone UTC and its binary log, without which it also
writes the rows that an UPDATE leaves as they are. The databases that it creates and drops are named differential_*.
PYTHONPATH must name kv/sql/tests/interop.
"""

import argparse
import collections
import math
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Cluster
from round_runner import FAMILIES, Outcome, play
from sample_script import record
from shrinking import Difference

ALLOWED_PER_THOUSAND = 1
# A change of a schema mostly waits, so rounds overlap.
THREADS = 8


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mysql-port", type=int, required=True, help="the port of MySQL")
    parser.add_argument("--port", type=int, help="the server to test (default: a new one, from the folder $BIN)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--statements", type=int, default=5000, help="about how many to run (default: 5000)")
    parser.add_argument("--only", choices=FAMILIES, action="append", help="a family to run; may be repeated")
    parser.add_argument("--examples", type=int, default=1, help="how many to show of each kind (default: 1)")
    parser.add_argument("--record", type=Path, metavar="FILE", help="write a sample of agreed statements as a script")
    options = parser.parse_args()
    if options.seed < 0 or options.statements < 1:
        parser.error("--seed must be at least 0, and --statements at least 1")
    return options


def rounds(families: Sequence[str], statements: int) -> list[tuple[str, int]]:
    weights = sum(FAMILIES[name].weight for name in families)
    return [(name, number) for name in families
            for number in range(math.ceil(statements * FAMILIES[name].weight / weights / FAMILIES[name].size))]


def print_kinds(outcomes: Sequence[Outcome], examples: int) -> None:
    kinds: dict[str, list[tuple[Difference, Outcome]]] = collections.defaultdict(list)
    for outcome in outcomes:
        for difference in outcome.differences:
            kinds[difference.kind].append((difference, outcome))
    for kind, cases in sorted(kinds.items(), key=lambda it: (-len(it[1]), it[0])):
        print(f"{len(cases)} x {kind}")
        for difference, outcome in sorted(cases, key=lambda it: len(it[0].statement))[:examples]:
            print(f"  {difference.statement}  -- {outcome.family}, round {outcome.number}")
            print("".join(f"    {it}\n" for it in difference.details), end="")
    for message, count in collections.Counter(it for outcome in outcomes for it in outcome.refusals).most_common():
        print(f"{count} x refused: {message}")
    if tolerated := sum(it.tolerated for it in outcomes):
        print(f"{tolerated} x not compared: a default or a key of a TEXT, BLOB or JSON column, which MySQL rejects")


def print_rate(name: str, outcomes: Sequence[Outcome]) -> float:
    """Returns the differences per thousand statements that were not refused."""
    agreed, errors = sum(it.agreed for it in outcomes), sum(it.agreed_errors for it in outcomes)
    refused, differed = sum(len(it.refusals) for it in outcomes), sum(len(it.differences) for it in outcomes)
    rate = 1000 * differed / max(1, agreed + differed)
    by_plan = sum(difference.is_of_plan for it in outcomes for difference in it.differences)
    print(f"{name:<14}{agreed:>8}{errors:>14}{refused:>9}{differed:>10}{by_plan:>11}{rate:>11.2f}")
    return rate


def main() -> int:
    options = arguments()
    families = [name for name in FAMILIES if name in (options.only or FAMILIES)]
    with Cluster() as cluster, ThreadPoolExecutor(THREADS) as pool:
        ports = (options.mysql_port, options.port or cluster.start(1, 1)[0].ports["mysql"])
        outcomes = list(pool.map(lambda it: play(ports, options.seed, *it), rounds(families, options.statements)))
        if options.record:
            record(options.record, ports, options.seed, outcomes)
    print_kinds(outcomes, options.examples)
    print(f"\n{f'seed {options.seed}':<14}{'agreed':>8}{'(on an error)':>14}{'refused':>9}{'differed':>10}"
          f"{'(by plan)':>11}{'per 1,000':>11}")
    for family in families:
        print_rate(family, [it for it in outcomes if it.family == family])
    return int(print_rate("all", outcomes) > ALLOWED_PER_THOUSAND or not any(it.agreed for it in outcomes))


if __name__ == "__main__":
    sys.exit(main())
