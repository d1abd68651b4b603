"""Runs statements on MySQL and on the tested server, and compares the answers."""

import contextlib
import dataclasses
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

import pymysql
from sql_tree import Effect, Step

REFUSED = 1235
MANUAL = Path(__file__).parents[4] / "docs/book/src/sql.md"
# The manual's table of errors that have the number of a related one, by MySQL's number.
SUBSTITUTES = {int(number): int(reported)
               for reported, numbers in re.findall(r"\| (\d{4}) \| ([\d, ]+) \|", MANUAL.read_text(encoding="utf-8"))
               for number in numbers.split(",")}

Row = tuple[str | None, ...]


@dataclasses.dataclass(frozen=True)
class Answer:
    rows: tuple[Row, ...] = ()
    affected: int = 0
    error: int = 0
    message: str = ""
    columns: tuple[Row, ...] = ()  # of the tables, after a change of the schema
    contents: tuple[Row, ...] = ()  # of the tables, after any change


def disagreement(expected: Answer, actual: Answer) -> str:
    """Names the way in which two answers differ, if they do."""
    if actual.error not in (expected.error, SUBSTITUTES.get(expected.error)):
        return f"error {actual.error or 'none'} for MySQL's {expected.error or 'none'}"
    aspects = {"other rows": "rows", "other columns": "columns", "other contents": "contents",
               "other affected rows": "affected"}
    return next((way for way, it in aspects.items() if getattr(expected, it) != getattr(actual, it)), "")


class ConnectionLostError(Exception):
    """A server has closed the connection, or does not answer."""


class Session:
    """A connection with a database of its own."""

    def __init__(self, port: int, database: str) -> None:
        self.port, self.database = port, database
        self.connection = pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True, conv={},
                                          use_unicode=False, collation="utf8mb4_0900_ai_ci", ssl_disabled=True,
                                          read_timeout=60)

    def run(self, statement: str) -> Answer:
        cursor = self.connection.cursor()
        try:
            count = cursor.execute(statement)
        except pymysql.MySQLError as error:
            if not self.connection.open:
                raise ConnectionLostError(f"port {self.port}: {statement}") from error
            return Answer(error=error.args[0], message=error.args[1])
        rows = tuple(tuple(None if it is None else self.text(it) for it in row) for row in cursor.fetchall())
        return Answer(rows, 0 if cursor.description else count)

    def text(self, cell: bytes) -> str:
        """Decodes a cell, without the name of the database, which is not that of the other session."""
        return cell.decode(errors="surrogateescape").replace(f"{self.database}.", "")

    def require(self, *statements: str) -> None:
        for statement in statements:
            if (answer := self.run(statement)).error:
                raise RuntimeError(f"port {self.port}: {statement}: {answer.error} {answer.message}")

    def reset(self) -> None:
        self.require(f"DROP DATABASE IF EXISTS {self.database}",
                     f"CREATE DATABASE {self.database} COLLATE utf8mb4_0900_ai_ci", f"USE {self.database}")

    def read(self, template: str, tables: Sequence[str]) -> tuple[Row, ...]:
        """Runs a query for each table. Rows begin with the name of their table, and an error is a row, too."""
        answers = {table: self.run(template.format(table)) for table in tables}
        return tuple((table, *row) for table, it in answers.items()
                     for row in ([(f"error {it.error}",)] if it.error else it.rows))

    def observe(self, step: Step) -> Answer:
        answer = self.run(str(step.statement))
        if step.effect is Effect.SCHEMA:
            # What MySQL counts here depends on the algorithm that it has chosen.
            answer = dataclasses.replace(answer, affected=0, columns=self.read("SHOW COLUMNS FROM {}", step.tables))
        if step.effect in (Effect.ROWS, Effect.SCHEMA):
            answer = dataclasses.replace(answer, contents=self.read("SELECT * FROM {} ORDER BY id", step.tables))
        return answer

    def observe_unoptimized(self, query: Step) -> Answer:
        """Makes MySQL compare each pair of rows by the query's own operators: without keys, hashes or semijoins."""
        keys = {(row[0], row[3]) for row in self.read("SHOW INDEX FROM {}", query.tables)
                if len(row) > 3 and row[3] != "PRIMARY"}
        self.require("SET optimizer_switch = 'semijoin=off,materialization=off,block_nested_loop=off'",
                     *(f"ALTER TABLE {table} ALTER INDEX {key} INVISIBLE" for table, key in keys))
        answer = self.observe(query)
        self.require("SET optimizer_switch = 'default'",
                     *(f"ALTER TABLE {table} ALTER INDEX {key} VISIBLE" for table, key in keys))
        return answer


@dataclasses.dataclass(frozen=True)
class Pair:
    mysql: Session
    ours: Session

    def observe(self, step: Step) -> tuple[Answer, Answer]:
        return self.mysql.observe(step), self.ours.observe(step)

    def require(self, *statements: str) -> None:
        self.mysql.require(*statements)
        self.ours.require(*statements)

    def restore(self, history: Sequence[Step]) -> None:
        """Builds both databases anew from steps on which the servers have agreed."""
        for session in (self.mysql, self.ours):
            session.reset()
            for step in history:
                if step.effect is not Effect.NOTHING:
                    session.run(str(step.statement))


@contextlib.contextmanager
def connected(ports: tuple[int, int], name: str) -> Iterator[Pair]:
    """Opens two sessions with empty databases, which are dropped at the end. The ports may be the same."""
    pair = Pair(Session(ports[0], f"differential_{name}_a"), Session(ports[1], f"differential_{name}_b"))
    try:
        pair.restore([])
        yield pair
    finally:
        for session in (pair.mysql, pair.ours):
            if session.connection.open:
                session.run(f"DROP DATABASE IF EXISTS {session.database}")
                session.connection.close()


@contextlib.contextmanager
def joined(pair: Pair) -> Iterator[Pair]:
    """Opens further sessions in the databases of a pair."""
    further = Pair(Session(pair.mysql.port, pair.mysql.database), Session(pair.ours.port, pair.ours.database))
    try:
        for session in (further.mysql, further.ours):
            session.require(f"USE {session.database}")
        yield further
    finally:
        for session in (further.mysql, further.ours):
            if session.connection.open:
                session.connection.close()
