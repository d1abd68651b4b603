"""Rounds of ALTER TABLE with several clauses, on a table with rows. An insert after each shows the defaults."""

import random
from collections.abc import Iterator

from sql_columns import TYPES, Type, filled_table, random_keys, random_options
from sql_tree import Describe, Effect, Sql, Step, listed, sql

ALTERS = 4  # in a round
NAMES = "abcdefg"
# There is no TIME, which would get the current day when it becomes a date.
KINDS = [kind for kind in TYPES.values() if kind.domain != "time"]


def definition(rng: random.Random, old: str = "") -> str:
    """Returns a type with options. It is often related to the `old` one."""
    domains = {kind.domain for kind in KINDS if kind.definition.lower() == old}
    related = [kind for kind in KINDS if kind.domain in domains or kind is TYPES["s"]]
    kind = rng.choice(related if old and rng.random() < 0.7 else KINDS)
    options = random_options(rng, kind)
    # MySQL would turn the nulls of such a column into the current time.
    return kind.definition + (options.replace(" NOT NULL", "") if old and kind is TYPES["ts"] else options)


def clause(rng: random.Random, columns: dict[str, str], name: str) -> Sql:
    """Returns a change, which concerns the column `name` if it concerns an old one."""
    other = rng.choice(list(columns))
    new = rng.choice([it for it in NAMES if it not in columns or rng.random() < 0.1] or NAMES)
    place = rng.choice(("", "", "", " FIRST", " AFTER id", f" AFTER {other}"))
    key = f"k{rng.randrange(3)}"
    values = [it for kind in KINDS if kind.definition.lower() == columns[name] for it in kind.values] or ["1"]
    primary = "id" if columns[name].startswith("timestamp") else rng.choice((f"id, {name}", f"{name}, id", "id"))
    forms = [
        (4, "ADD COLUMN", f"{new} {definition(rng)}{place}"),
        (2, "DROP COLUMN", name),
        (4, "MODIFY", f"{name} {definition(rng, columns[name])}{place}"),
        (2, "CHANGE", f"{name} {new} {definition(rng, columns[name])}{place}"),
        (2, "RENAME COLUMN", f"{name} TO {new}"),
        (1, "RENAME COLUMN", f"{name} TO {other}, RENAME COLUMN {other} TO {rng.choice((name, new))}"),
        (2, "ALTER COLUMN", f"{name} {rng.choice((f'SET DEFAULT {rng.choice(values)}', 'DROP DEFAULT'))}"),
        (2, "ADD KEY", f"({', '.join(dict.fromkeys((name, other)))})"),
        (1, "ADD UNIQUE", f"{key} ({name})"),
        (1 if columns[name].startswith("varchar") else 0, "ADD UNIQUE", f"{key} ({name}(2))"),
        (0.7, "DROP KEY", key),
        (0.2, "DROP KEY", "`PRIMARY`"),
        (0.3, "RENAME KEY", f"{key} TO k{rng.randrange(5)}"),
        (0.5, "DROP PRIMARY KEY", f", ADD PRIMARY KEY ({primary})"),
        (0.5, "ADD CHECK", f"({name} IS NOT NULL OR id > {rng.randrange(4)})"),
        (0.5, "CONVERT TO", f"CHARACTER SET utf8mb4 COLLATE utf8mb4_{rng.choice(('bin', 'general_ci'))}"),
    ]
    _, verb, rest = rng.choices(forms, [form[0] for form in forms])[0]
    return sql(Sql((verb,), verb), "" if rest.startswith(",") else " ", rest)


def alter(rng: random.Random, describe: Describe) -> Iterator[Step]:
    first: dict[str, Type] = {name: rng.choice(KINDS) for name in NAMES[:4]}
    options = {name: random_options(rng, kind) for name, kind in first.items()}
    yield from filled_table(rng, first, random_keys(rng, first, rng.randint(0, 2), 0.3), 4, options)
    for number in range(ALTERS):
        columns = {name: kind for name, kind in describe().items() if name != "id"}
        if not columns:
            return
        names = rng.sample(list(columns), min(len(columns), rng.choice((1, 2, 2, 3))))
        yield Step(sql("ALTER TABLE t ", listed(clause(rng, columns, name) for name in names)), Effect.SCHEMA)
        yield Step(sql(f"INSERT INTO t (id) VALUES ({10 + number})"), Effect.ROWS, is_setup=True)
