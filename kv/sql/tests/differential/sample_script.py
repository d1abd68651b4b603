"""Writes a sample of a run as a script for `testdata/mysql`, whose format `tests/suite/answers.rs` describes."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from round_runner import Outcome
from server_pair import SUBSTITUTES, Pair, Session, connected
from sql_tree import Effect, Step, sql

STATEMENTS = 400
STEPS_OF_ROUND = 25
HEADER = """\
# A sample of the statements of tests/differential/differential.py, written by --record with the seed {seed}.
# It holds only statements on which the server agreed with MySQL at that time. So it guards against regressions,
# and says nothing about the rate of differences.
"""


def script_lines(session: Session, statement: str) -> list[str]:
    answer = session.run(statement)
    if answer.error:
        return [f"error {answer.error}"]
    lines = [" | ".join("NULL" if it is None else it for it in row).rstrip() or "(empty)" for row in answer.rows]
    # Notes and advice count here, though `record.py` skips them. So statements that only get those are left out.
    return lines + ["(warning)"] * bool(session.run("SHOW WARNINGS").rows)


def entry(pair: Pair, step: Step) -> str | None:
    """Returns a statement with its answer, if the servers agree even on warnings, and the format can hold it."""
    statement = str(step.statement)
    expected, actual = script_lines(pair.mysql, statement), script_lines(pair.ours, statement)
    substituted = [[f"error {ours}"] for number, ours in SUBSTITUTES.items() if expected == [f"error {number}"]]
    if actual not in (expected, *substituted) or not all(it.isprintable() and it[0] not in "#>" for it in expected):
        return None
    return "".join(f"{it}\n" for it in (f"> {statement}", *expected))


def with_checks(history: Sequence[Step]) -> Iterator[Step]:
    for step in history:
        yield step
        if step.effect is Effect.SCHEMA and not step.is_setup:
            yield Step(sql("SHOW COLUMNS FROM t"))
        if step.effect in (Effect.ROWS, Effect.SCHEMA) and not step.is_setup:
            yield from (Step(sql(f"SELECT * FROM {table} ORDER BY id")) for table in step.tables)


def entries(pair: Pair, history: Sequence[Step]) -> list[str]:
    """Replays the start of a round, up to a change that cannot be recorded, and then removes its traces."""
    found: list[str] = []
    kept: list[Step] = []
    for step in with_checks(history[:STEPS_OF_ROUND]):
        if text := entry(pair, step):
            found.append(text)
            kept.append(step)
        elif step.effect is not Effect.NOTHING:
            break
    if all(step.is_setup for step in kept):
        return []
    tables = ", ".join(reversed(max((step.tables for step in kept), key=len)))
    resets = ["> SET NAMES utf8mb4 COLLATE utf8mb4_0900_ai_ci\n", "> SET sql_mode = DEFAULT\n"]
    return [*found, f"> DROP TABLE {tables}\n", *resets * any(step.effect is Effect.SESSION for step in kept)]


def record(path: Path, ports: tuple[int, int], seed: int, outcomes: Sequence[Outcome]) -> None:
    families = list(dict.fromkeys(it.family for it in outcomes if it.agreed))
    script = HEADER.format(seed=seed)
    for family in families:
        found: list[str] = []
        for outcome in outcomes:
            if outcome.family == family and len(found) + STEPS_OF_ROUND // 2 < STATEMENTS // len(families):
                with connected(ports, f"{seed}_sample") as pair:
                    found += entries(pair, outcome.history)
        script += f"\n# {family}\n{''.join(found)}"
    path.write_text(script, encoding="utf-8")
