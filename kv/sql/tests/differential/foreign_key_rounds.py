"""Rounds of writes to tables with foreign keys: chains, self-references, composite keys and all actions."""

import random
from collections.abc import Iterator

from sql_tree import Describe, Effect, Sql, Step, listed, sql

WRITES = 30  # in a round
ACTIONS = ("CASCADE", "CASCADE", "CASCADE", "SET NULL", "SET NULL", "RESTRICT", "NO ACTION", "SET DEFAULT", "")
COLUMNS = ("id", "u", "a", "b")


def create(rng: random.Random, name: str, parents: tuple[str, ...]) -> str:
    """Returns a table that refers to some `parents`. A change of `u` can cascade on, since it is a key itself."""
    parts = ["id INT PRIMARY KEY, u INT, a INT, b INT, UNIQUE KEY (u), UNIQUE KEY (id, u)"]
    children = rng.choice((["a"], ["a"], ["a", "b"], ["u"], ["u", "a"], ["a, b"], ["id"]))
    for number, child in enumerate(children if len(parents) > 1 or rng.random() < 0.4 else []):
        target = "id, u" if "," in child else rng.choice(("id", "id", "u"))
        parent = rng.choice((*parents, *parents[-2:-1] * 2))
        if (parent, target) == (name, child):
            target = "u" if child == "id" else "id"  # A column cannot refer to itself.
        actions = {event: rng.choice(ACTIONS) for event in ("DELETE", "UPDATE")}
        rules = "".join(f" ON {event} {action}" for event, action in actions.items()
                        if action and (child, action) != ("id", "SET NULL"))
        parts.append(f"CONSTRAINT {name}_{number} FOREIGN KEY ({child}) REFERENCES {parent} ({target}){rules}")
    return f"CREATE TABLE {name} ({', '.join(parts)})"


def cell(rng: random.Random, highest: int = 6) -> str:
    return "NULL" if rng.random() < 0.2 else str(rng.randint(1, highest))


def write(rng: random.Random, table: str) -> Sql:
    ignore = "IGNORE " * (rng.random() < 0.15)
    rows = listed(f"({rng.randint(1, 8)}, {cell(rng, 8)}, {cell(rng)}, {cell(rng)})" for _ in range(rng.randint(1, 2)))
    changes = listed(f"{name} = {rng.choice((cell(rng, 8), cell(rng, 8), f'{name} + 1', f'{name} + 10'))}"
                     for name in rng.sample(COLUMNS, rng.randint(1, 2)))
    selection = (f" WHERE {rng.choice(('id', *COLUMNS))} {rng.choice(('=', '=', '=', '>', '<'))} {rng.randint(1, 5)}"
                 f" ORDER BY id{rng.choice(('', ' DESC'))}")
    insert = sql(f"INSERT {ignore}INTO {table} VALUES ", rows)
    forms = {insert: 4, sql(insert, " ON DUPLICATE KEY UPDATE ", changes): 1,
             sql(f"REPLACE INTO {table} VALUES ", rows): 1, sql(f"UPDATE {ignore}{table} SET ", changes, selection): 4,
             sql(f"DELETE {ignore}FROM {table}", selection): 2}
    return rng.choices(list(forms), list(forms.values()))[0]


def foreign_keys(rng: random.Random, _: Describe) -> Iterator[Step]:
    tables = tuple(f"t{number}" for number in range(rng.randint(2, 4)))
    for count, name in enumerate(tables, 1):
        yield Step(sql(create(rng, name, tables[:count])), Effect.SCHEMA, tables[:count], is_setup=True)
    for name in tables:
        parents = [cell(rng, number) for number in range(1, 6)]
        rows = listed(f"({at}, {at}, {it}, {rng.choice((it, it, cell(rng, at)))})" for at, it in enumerate(parents, 1))
        yield Step(sql(f"INSERT IGNORE INTO {name} VALUES ", rows), Effect.ROWS, tables, is_setup=True)
    for _write in range(WRITES):
        yield Step(write(rng, rng.choice(tables)), Effect.ROWS, tables)
