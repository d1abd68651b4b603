"""Rounds of writes to one table, in strict or non-strict mode.

Rows are changed in the order of `id`, which decides about duplicates. No id is generated: MySQL leaves its gaps open.
"""

import random
from collections.abc import Iterator

from sql_columns import TYPES, filled_table, fitting, random_keys, random_options
from sql_expressions import grammar
from sql_grammar import choices
from sql_tree import Describe, Effect, Sql, Step, listed, setting, sql

WRITES = 25  # in a round

# The symbol for what an application might store in a column, by its domain.
SOURCES = {"date": "date_like", "dated": "date_like", "time": "time_like", "json": "json_like", "scalar": "json_like",
           "text": "text_like", "bytes": "text_like", "enum": "text_like", "numeral": "any"}


class Writer:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.columns = {name: TYPES[name] for name in rng.sample(list(TYPES), 4)}
        self.options = {name: random_options(rng, kind) for name, kind in self.columns.items()}
        words = {"test": choices("{by_id}; {by_id}; {mixed_test}")}
        self.of_row = grammar(rng, self.columns, words, operations={"by_id": ["(id {compared} {position})"]})
        self.constants = grammar(rng, {}, {**words, "amount": choices("0; 1; -1; 30")})

    def value(self, name: str, reads_row: bool) -> Sql:
        kind, chance = self.columns[name], self.rng.random()
        if chance < 0.05:
            return sql("DEFAULT")
        if chance < (0.35 if reads_row else 0.7):
            return Sql((fitting(self.rng, kind),), "fitting value")
        if reads_row and chance < 0.5 and kind.domain not in ("date", "time"):
            return self.of_row.expand(f"{name} {{arithmetic}} {{number_like}}", 0)
        rules = self.of_row if reads_row else self.constants
        return rules.symbol(SOURCES.get(kind.domain, "number_like"), self.rng.choice((0, 0, 1)))

    def some_columns(self) -> list[str]:
        return self.rng.sample(list(self.columns), self.rng.randint(1, len(self.columns)))

    def rows(self) -> Sql:
        names = self.some_columns()
        if self.rng.random() < 0.85:
            names += [name for name, options in self.options.items() if options == " NOT NULL" and name not in names]
        if self.rng.random() < 0.2:
            cells = [self.rng.choice((name, name, self.rng.choice(list(self.columns)))) for name in names]
            # A TIME would get the current day.
            cells = [name if self.columns[cell].domain == "time" else cell
                     for name, cell in zip(names, cells, strict=True)]
            return sql(f"t (id, {', '.join(names)}) SELECT * FROM (SELECT id + {self.rng.randint(1, 9)} AS n, "
                       f"{', '.join(f'{cell} AS v{at}' for at, cell in enumerate(cells))} FROM t) AS u "
                       "ORDER BY n LIMIT 3")
        rows = [sql(f"({self.rng.randint(1, 24)}", *(sql(", ", self.value(name, False)) for name in names), ")")
                for _ in range(self.rng.choice((1, 1, 2, 3)))]
        return sql(f"t (id, {', '.join(names)}) VALUES ", listed(rows))

    def assignments(self, is_upsert: bool) -> Sql:
        return listed(sql(f"{name} = ", f"VALUES({name})" if is_upsert and self.rng.random() < 0.5
                          else self.value(name, True)) for name in self.some_columns()[:2])

    def statement(self) -> Sql:
        ignore = "IGNORE " * (self.rng.random() < 0.25)
        limit = " LIMIT 2" * (self.rng.random() < 0.2)
        match self.rng.choice(("insert", "insert", "insert", "upsert", "upsert", "replace", "update", "update",
                               "update", "move", "delete")):
            case "insert":
                return sql(f"INSERT {ignore}INTO ", self.rows())
            case "upsert":
                return sql(f"INSERT {ignore}INTO ", self.rows(), " ON DUPLICATE KEY UPDATE ", self.assignments(True))
            case "replace":
                return sql("REPLACE INTO ", self.rows())
            case "update":
                return sql(f"UPDATE {ignore}t SET ", self.assignments(False), self.selection(), limit)
            case "move":
                return sql(f"UPDATE {ignore}t SET id = id + {self.rng.choice((-1, 1, 5))}", self.selection(), limit)
            case _:
                return sql(f"DELETE {ignore}FROM t", self.selection(), " LIMIT 2")

    def selection(self) -> Sql:
        return self.of_row.expand(" WHERE {condition} ORDER BY id{direction}", 1)


def writes(rng: random.Random, _: Describe) -> Iterator[Step]:
    writer = Writer(rng)
    keys = random_keys(rng, writer.columns, rng.randint(0, 2), 0.5)
    yield from filled_table(rng, writer.columns, keys, 6, writer.options)
    if rng.random() < 0.35:
        yield setting("SET sql_mode = ''")
    for _write in range(WRITES):
        yield Step(writer.statement(), Effect.ROWS)
