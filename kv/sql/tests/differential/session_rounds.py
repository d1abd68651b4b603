"""Rounds of interleaved transactions. Only one session at a time holds locks, so none waits and every answer is fixed."""

import dataclasses
import random
from collections.abc import Iterator

from sql_tree import Describe, Effect, Step, sql

STATEMENTS = 120  # in a round
SESSIONS = 3
TABLES = ("t", "u")
BEGINS = ("BEGIN", "BEGIN", "BEGIN", "START TRANSACTION WITH CONSISTENT SNAPSHOT")


@dataclasses.dataclass
class State:
    """What a session may have open."""

    autocommits: bool = True
    has_begun: bool = False
    has_locks: bool = False


def condition(rng: random.Random) -> str:
    column, value = rng.choice(("id", "id", "k", "q", "n")), rng.randint(1, 6)
    return f"{column} {rng.choice((f'= {value}', f'= {value}', f'> {value}', f'IN ({value}, {value + 2})'))}"


def row(rng: random.Random) -> str:
    return f"({rng.randint(1, 8)}, {rng.randint(1, 4)}, {rng.randint(1, 12)}, {rng.randint(1, 6)})"


def read(rng: random.Random) -> str:
    table, where = rng.choice(TABLES), condition(rng)
    return rng.choice((f"SELECT * FROM {table} WHERE {where} ORDER BY id", f"SELECT * FROM {table} ORDER BY id",
                       f"SELECT id, k FROM {table} WHERE k > 0 ORDER BY k, id", f"SELECT MAX(k), MIN(id) FROM {table}",
                       f"SELECT COUNT(*), SUM(n) FROM {table} WHERE {where}", "SELECT 1",
                       "SELECT t.id, u.id FROM t JOIN u ON u.k = t.id ORDER BY 1, 2"))


def locking(rng: random.Random) -> str:
    (table, other), where = rng.sample(TABLES, 2), condition(rng)
    column = rng.choice(("id", "k", "k", "q", "n", "n"))
    change = f"{column} = {rng.choice((column, f'{column} + 1', str(rng.randint(1, 6))))}"
    return rng.choice((f"SELECT * FROM {table} WHERE {where} ORDER BY id FOR {rng.choice(('UPDATE', 'SHARE'))}",
                       f"INSERT {rng.choice(('', 'IGNORE '))}INTO {table} VALUES {row(rng)}",
                       f"INSERT INTO {table} VALUES {row(rng)} ON DUPLICATE KEY UPDATE n = n + 1",
                       f"INSERT IGNORE INTO {table} SELECT * FROM {other} WHERE {where} ORDER BY id",
                       f"REPLACE INTO {table} VALUES {row(rng)}",
                       f"UPDATE {table} SET {change} WHERE {where} ORDER BY id",
                       f"UPDATE {table} SET n = (SELECT COUNT(*) FROM {other}) WHERE {where}",
                       f"DELETE FROM {table} WHERE {where}"))


def control(rng: random.Random, state: State) -> str:
    """Returns a statement that begins or ends a transaction, or acts on a savepoint."""
    statement = rng.choice((rng.choice(BEGINS), rng.choice(BEGINS), "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT s",
                            "ROLLBACK TO s", f"SET autocommit = {int(not state.autocommits)}"))
    if statement.startswith("SET"):
        state.autocommits = not state.autocommits
    if statement in (*BEGINS, "COMMIT", "ROLLBACK", "SET autocommit = 1"):
        state.has_begun, state.has_locks = statement in BEGINS, False
    return statement


def sessions(rng: random.Random, _: Describe) -> Iterator[Step]:
    for table in TABLES:
        columns = "id INT PRIMARY KEY, k INT, q INT, n INT, KEY (k), UNIQUE KEY (q)"
        if table == "u" and rng.random() < 0.5:
            actions = (f"ON {event} {rng.choice(('CASCADE', 'SET NULL', 'RESTRICT'))}" for event in ("DELETE", "UPDATE"))
            columns += f", FOREIGN KEY (k) REFERENCES t ({rng.choice(('id', 'id', 'q'))}) {' '.join(actions)}"
        yield Step(sql(f"CREATE TABLE {table} ({columns})"), Effect.SCHEMA, (table,), is_setup=True)
        rows = ", ".join(row(rng) for _row in range(6))
        yield Step(sql(f"INSERT IGNORE INTO {table} VALUES {rows}"), Effect.ROWS, (table,), is_setup=True)
    states = {number: State() for number in range(1, SESSIONS + 1)}
    if rng.random() < 0.3:
        yield Step(sql("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"), Effect.NOTHING, (), session=1)
    for _statement in range(STATEMENTS):
        number = rng.choice(list(states))
        state, draw = states[number], rng.random()
        if draw < 0.25:
            statement = control(rng, state)
        elif draw < 0.65 and not any(it.has_locks for it in states.values() if it is not state):
            statement, state.has_locks = locking(rng), state.has_begun or not state.autocommits
        else:
            statement = read(rng)
        yield Step(sql(statement), Effect.NOTHING, TABLES, session=number)
