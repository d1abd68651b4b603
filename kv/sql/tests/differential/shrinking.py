"""Reduces a difference to a small statement over few rows, and describes it."""

import dataclasses
import itertools
import re
from collections.abc import Iterator, Sequence

from server_pair import Answer, Pair, Row, disagreement
from sql_tree import Effect, Sql, Step, sql

ATTEMPTS = 150  # to make one statement smaller
WIDE = 10  # cells of a row that are shown in full


@dataclasses.dataclass(frozen=True)
class Difference:
    kind: str
    statement: str
    details: tuple[str, ...] = ()
    is_of_plan: bool = False  # With another plan, MySQL gives our answer.


def line(row: Row) -> str:
    return " | ".join("NULL" if it is None else it if it.isprintable() and it.strip() == it and it else ascii(it)
                      for it in row)


def narrowed(row: Row, others: Sequence[Row]) -> Row:
    """Leaves out the cells of a wide row that agree with the most similar of the other rows."""
    similar = [it for it in others if len(it) == len(row)]
    if len(row) <= WIDE or not similar:
        return row
    twin = max(similar, key=lambda it: sum(a == b for a, b in zip(row, it, strict=True)))
    return ("...", *(own for own, other in zip(row, twin, strict=True) if own != other), "...")


def shown(answer: Answer, other: Answer) -> str:
    """Shows an answer, as far as the other one does not have it."""
    if answer.error:
        return f"error {answer.error}: {answer.message}"
    own = [row for row in answer.rows + answer.columns + answer.contents
           if row not in other.rows + other.columns + other.contents]
    rows = [narrowed(row, other.contents) for row in own] or answer.rows
    affected = [f"{answer.affected} affected"] * (answer.affected != other.affected)
    return "; ".join(affected + [line(row) for row in rows[:6]] + ["..."] * (len(rows) > 6)) or "no other rows"


def candidates(step: Step) -> Iterator[Sql]:
    """Yields smaller statements. The first ones select a part of the statement, which may be at fault on its own."""
    if step.effect is Effect.NOTHING:
        for expression in sorted(step.statement.expressions(), key=lambda it: len(str(it))):
            if not expression.is_leaf():
                yield sql("SELECT ", expression, " FROM t ORDER BY id")
    yield from step.statement.reductions()


def kind_of(step: Step, way: str) -> str:
    """Names a kind by the statement's operators. Types count only where there is no function to blame."""
    text, expressions = str(step.statement), list(step.statement.expressions())
    operators = {it.label for it in expressions if not it.is_leaf()}
    if not any(it.endswith("()") for it in operators) and step.effect is not Effect.ROWS:
        operators |= {it.label for it in expressions}
    clauses = re.findall(r"^(?!SELECT)\w+(?: IGNORE)?|DUPLICATE|GROUP BY|OVER|JOIN|UNION|IN \(SELECT", text)
    return f"{way}: {', '.join(clauses + sorted(operators))}"


class Shrinker:
    """Works on databases that are in the state after `history`, and leaves them so."""

    def __init__(self, pair: Pair, history: Sequence[Step], step: Step, answers: tuple[Answer, Answer]) -> None:
        self.pair, self.history, self.step, self.answers = pair, history, step, answers
        self.way = disagreement(*answers)
        self.dropped: list[str] = []  # ids of the rows that the difference does not need

    def adopt(self, step: Step, dropped: list[str]) -> bool:
        """Goes on with a smaller case if it differs in the same way."""
        if step.effect is Effect.SCHEMA:
            self.pair.restore(self.history)
        else:
            self.pair.require("BEGIN")
        if dropped:
            self.pair.require(f"DELETE FROM t WHERE id IN ({', '.join(dropped)})")
        answers = self.pair.observe(step)
        self.pair.require("ROLLBACK")
        if disagreement(*answers) != self.way:
            return False
        self.step, self.dropped, self.answers = step, dropped, answers
        return True

    def shrink_statement(self) -> None:
        tried: set[str] = set()
        while True:
            for statement in candidates(self.step):
                text = str(statement)
                if len(text) < len(str(self.step.statement)) and text not in tried and len(tried) < ATTEMPTS:
                    tried.add(text)
                    if self.adopt(dataclasses.replace(self.step, statement=statement), self.dropped):
                        break
            else:
                return

    def shrink_rows(self) -> None:
        ids = [str(row[0]) for row in self.pair.mysql.run("SELECT id FROM t ORDER BY id").rows]
        for size in sorted({len(ids), len(ids) // 2, len(ids) // 4, 1} - {0}, reverse=True):
            for start in range(0, len(ids), size):
                if more := [it for it in ids[start:start + size] if it not in self.dropped]:
                    self.adopt(self.step, self.dropped + more)

    def context(self) -> list[str]:
        """Describes the settings, and the columns and rows that matter."""
        lines = [str(it.statement) for it in self.history if it.effect is Effect.SESSION]
        if self.step.effect is Effect.SCHEMA:
            self.pair.restore(self.history)
        words = {"id", *re.findall(r"\w+", re.sub(r"'[^']*'", "", str(self.step.statement)))}
        for table in self.step.tables:
            for created in self.pair.mysql.run(f"SHOW CREATE TABLE {table}").rows:
                parts = [it.strip(" ,").replace("`", "") for it in str(created[1]).split("\n")[1:-1]]
                if self.step.effect is Effect.NOTHING:
                    parts = [it for it in parts
                             if it.split()[0] in words or ("KEY" in it and set(re.findall(r"\((\w+)", it)) & words)]
                names = [it.split()[0] for it in itertools.takewhile(lambda it: it[0].islower(), parts)]
                kept = f"WHERE id NOT IN ({', '.join(self.dropped)})" if self.dropped else ""
                rows = self.pair.mysql.run(f"SELECT {', '.join(names)} FROM {table} {kept} ORDER BY id").rows
                definition = ", ".join(parts).replace(" DEFAULT NULL", "")
                lines.append(f"{table} ({definition}): {'; '.join(map(line, rows)) or 'empty'}")
        return lines

    def difference(self) -> Difference:
        is_of_plan = self.step.effect is Effect.NOTHING and not disagreement(
            self.pair.mysql.observe_unoptimized(self.step), self.answers[1])
        if self.step.effect is not Effect.SESSION:
            self.shrink_statement()
        if self.step.tables == ("t",) and self.step.effect is not Effect.SCHEMA:
            self.shrink_rows()
            self.shrink_statement()
        expected, actual = self.answers
        details = (*self.context(), f"MySQL: {shown(expected, actual)}", f"ours:  {shown(actual, expected)}")
        kind = kind_of(self.step, self.way) + " (by MySQL's plan)" * is_of_plan
        return Difference(kind, str(self.step.statement), details, is_of_plan)
