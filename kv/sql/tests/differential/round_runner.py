"""Plays a round: a new database, and random statements of one family."""

import contextlib
import dataclasses
import random
from collections.abc import Callable, Iterator

import alter_rounds
import foreign_key_rounds
import query_rounds
import relation_rounds
import session_rounds
import write_rounds
from server_pair import REFUSED, ConnectionLostError, Pair, connected, disagreement, joined
from shrinking import Difference, Shrinker, line
from sql_tree import Describe, Effect, Step

# MySQL's errors for defaults and keys of TEXT, BLOB and JSON columns, which the server accepts as version 0.1.0 did.
TOLERATED = (1101, 1170, 3152)


@dataclasses.dataclass(frozen=True)
class Family:
    steps: Callable[[random.Random, Describe], Iterator[Step]]
    size: int  # the statements of a round, without its setup
    weight: int  # its share of a run


FAMILIES = {
    "mixed": Family(query_rounds.mixed, query_rounds.QUERIES, 30),
    "json": Family(query_rounds.json, query_rounds.QUERIES, 14),
    "dates": Family(query_rounds.dates, query_rounds.QUERIES, 14),
    "collations": Family(query_rounds.collations, query_rounds.QUERIES, 14),
    "relations": Family(relation_rounds.relations, relation_rounds.QUERIES, 10),
    "writes": Family(write_rounds.writes, write_rounds.WRITES, 16),
    "alter": Family(alter_rounds.alter, alter_rounds.ALTERS, 2),
    "foreign-keys": Family(foreign_key_rounds.foreign_keys, foreign_key_rounds.WRITES, 10),
    "sessions": Family(session_rounds.sessions, session_rounds.STATEMENTS, 10),
}


@dataclasses.dataclass
class Outcome:
    family: str
    number: int
    agreed: int = 0
    agreed_errors: int = 0  # those of the agreed statements that both servers rejected
    tolerated: int = 0  # changes of a table that MySQL rejected with an error in TOLERATED
    refusals: list[str] = dataclasses.field(default_factory=list)  # the messages
    differences: list[Difference] = dataclasses.field(default_factory=list)
    history: list[Step] = dataclasses.field(default_factory=list)  # the steps that were agreed on
    script: list[str] = dataclasses.field(default_factory=list)  # the statements of further sessions


def take(pair: Pair, step: Step, outcome: Outcome) -> bool:
    """Runs a step, and undoes it on both sides unless they agree. Returns whether the round can go on."""
    is_write = step.effect is Effect.ROWS
    if is_write:
        pair.require("BEGIN")
    expected, actual = pair.observe(step)
    agrees = not disagreement(expected, actual)
    if is_write:
        pair.require("COMMIT" if agrees else "ROLLBACK")
    if agrees:
        outcome.history.append(step)
        outcome.agreed += not step.is_setup
        outcome.agreed_errors += not step.is_setup and expected.error != 0
    elif actual.error == REFUSED:
        outcome.refusals.append(actual.message)
        if step.effect is Effect.SCHEMA and not expected.error:
            pair.restore(outcome.history)
    elif step.effect is Effect.SCHEMA and expected.error in TOLERATED:
        outcome.tolerated += 1
        pair.restore(outcome.history)
    else:
        outcome.differences.append(Shrinker(pair, outcome.history, step, (expected, actual)).difference())
    return is_write or not step.is_setup or (agrees and not expected.error)


def interleave(pair: Pair, step: Step, outcome: Outcome) -> bool:
    """Runs a step of one of several sessions. Returns whether the round can go on, which it cannot after a difference."""
    expected, actual = pair.observe(step)
    way = disagreement(expected, actual)
    outcome.script.append(f"{step.session}> {step.statement}")
    if way:
        answers = [f"{name}: {it.error or [line(row) for row in it.rows] or it.affected}"
                   for name, it in (("MySQL", expected), ("ours", actual))]
        details = (*(str(it.statement) for it in outcome.history), *outcome.script, *answers)
        outcome.differences.append(Difference(f"{way} among sessions", str(step.statement), details))
    else:
        outcome.agreed += 1
        outcome.agreed_errors += expected.error != 0
    return not way


def play(ports: tuple[int, int], seed: int, family: str, number: int) -> Outcome:
    outcome = Outcome(family, number)
    with connected(ports, f"{seed}_{family.replace('-', '_')}_{number}") as pair, contextlib.ExitStack() as stack:
        further: dict[int, Pair] = {}

        def describe() -> dict[str, str]:
            return {str(row[0]): str(row[1]) for row in pair.mysql.run("SHOW COLUMNS FROM t").rows}

        try:
            for step in FAMILIES[family].steps(random.Random(f"{seed} {family} {number}"), describe):
                if step.session and step.session not in further:
                    further[step.session] = stack.enter_context(joined(pair))
                if not (interleave(further[step.session], step, outcome) if step.session else take(pair, step, outcome)):
                    break
        except ConnectionLostError as error:
            outcome.differences.append(Difference("lost connection", str(error)))
    return outcome
