"""The types of columns, values that fit them, and tables of them."""

import dataclasses
import random
from collections.abc import Iterator, Mapping, Sequence

from sql_tree import Effect, Step, listed, sql


def strings(text: str) -> list[str]:
    """Returns string literals for contents that are separated by `|`."""
    return [f"'{it}'" for it in text.split("|")]


NUMERALS = strings("0|1|2|10|-1|007|1.5|1.50|-2.5| 3|4 |1e2|12abc|1,200|+5|.5|255|2024|9007199254740993")
WORDS = strings("|a|A|a |b|ab|abc|Abc|é|x,y|a b c|true|50%|it''s|null|日本")
DATES = strings("2024-03-05|2024-02-29|2023-12-31|2024-01-01|2024-01-31|2000-01-01|1999-12-31|2021-01-03")
FAR_DATES = strings("1000-01-01|1900-02-28|1969-12-31|1970-01-01|2038-01-20|9999-12-31")
MOMENTS = strings("2024-03-05 00:00:00|2024-03-05 14:30:15|2024-02-29 23:59:59|2023-12-31 12:00:00|2000-01-01 00:00:01")
FINE_MOMENTS = strings("2024-03-05 14:30:15.5|2024-03-05 14:30:15.123456|2023-12-31 23:59:59.999999")
LOOSE_DATES = strings("2024-3-5|20240305|24-03-05|2024/03/05|2024-03-05T14:30:15|2024-03-05 14:30|2024-03-05 14"
                      "|20240305143015|2024-03-05 14:30:15+02:00|2024-03-05T14:30:15.000Z")
BAD_DATES = strings("|2023-02-29|2024-13-01|0000-00-00|2024-03|soon|03/05/2024|2024-03-05 25:00:00")
TIMES = strings("00:00:00|14:30:15|23:59:59|09:05:00|-01:30:00|100:00:00|838:59:59|00:00:01.5")
JSON_SCALARS = strings('1|0|-1|25|100|1.0|2.5|1e3|true|false|null|"a"|"A"|"10"|"9"|""|"é"|"2024-03-05"'
                       "|9007199254740993")
DOCUMENTS = strings('{}|[]|[1, 2, 3]|[1, "a", null, [2.5], {"a": true}]|{"a": 1, "b": "x"}|{"b": [1, 2], "a": "10"}'
                    '|{"a": null, "c": {"a": 2.5, "b": []}}|{"a": false, "b": ["x", "y"], "k y": "é"}'
                    '|{"a": "2024-03-05", "a": 9}|{"a": 100, "bb": 1, "c": "q\\\\"r"}|["x", "y"]|{"a": true, "b": 0}')


@dataclasses.dataclass(frozen=True)
class Type:
    definition: str
    domain: str  # The grammar's symbol for columns of this type is `DOMAIN_column`.
    values: Sequence[str]

    def takes_key(self) -> bool:
        return self.definition not in ("JSON", "TEXT", "BLOB")


# By the name of the column that has the type in queries.
TYPES = {
    "ti": Type("TINYINT", "int", ["0", "1", "2", "-1", "10", "127", "-128"]),
    "su": Type("SMALLINT UNSIGNED", "int", ["0", "1", "2", "255", "2024", "65535"]),
    "i": Type("INT", "int", ["0", "1", "2", "3", "-1", "10", "100", "20240305", "2147483647", "-2147483648"]),
    "bi": Type("BIGINT", "int", ["0", "1", "-7", "1709649015", "9007199254740993", "9223372036854775807"]),
    "bu": Type("BIGINT UNSIGNED", "int", ["0", "1", "10", "9007199254740992", "18446744073709551615"]),
    "de": Type("DECIMAL(10,2)", "decimal", ["0", "1", "1.5", "-2.5", "0.1", "10", "19.99", "99999999.99"]),
    "dw": Type("DECIMAL(30,10)", "decimal", ["0", "1", "0.1", "-0.0000000001", "2.675", "12345678901234567890.5"]),
    "f": Type("FLOAT", "float", ["0", "1", "0.1", "1.5", "-2.5", "19.99", "16777217", "1e20"]),
    "db": Type("DOUBLE", "float", ["0", "1", "0.1", "2.5", "-0.5", "19.99", "1e-7", "1e15", "9007199254740993"]),
    "bt": Type("BIT(8)", "bit", ["0", "1", "49", "65"]),
    "y": Type("YEAR", "year", ["1901", "1999", "2000", "2024", "2155"]),
    "c": Type("CHAR(8)", "text", WORDS + NUMERALS[:6]),
    "s": Type("VARCHAR(30)", "text", WORDS + NUMERALS + DATES[:3]),
    "sn": Type("VARCHAR(20)", "numeral", NUMERALS),
    "sd": Type("VARCHAR(40)", "dated", DATES + MOMENTS + LOOSE_DATES + BAD_DATES[:3]),
    "tx": Type("TEXT", "text", WORDS + NUMERALS[:6]),
    "vb": Type("VARBINARY(20)", "bytes", WORDS + NUMERALS[:6]),
    "bl": Type("BLOB", "bytes", WORDS + NUMERALS[:6]),
    "e": Type("ENUM('b','a','10','abc')", "enum", strings("b|a|10|abc")),
    "st": Type("SET('x','y','a')", "enum", strings("|x|y|x,y|a|x,y,a")),
    "d": Type("DATE", "date", DATES + FAR_DATES),
    "dt": Type("DATETIME", "date", MOMENTS + DATES[:3] + FAR_DATES[2:]),
    "df": Type("DATETIME(6)", "date", MOMENTS + FINE_MOMENTS),
    "ts": Type("TIMESTAMP(3)", "date", MOMENTS + FINE_MOMENTS + strings("1970-01-01 00:00:01|2038-01-19 03:14:07")),
    "tm": Type("TIME", "time", TIMES),
    "tf": Type("TIME(3)", "time", TIMES),
    "j": Type("JSON", "json", DOCUMENTS),
    "js": Type("JSON", "scalar", JSON_SCALARS),
}


def fitting(rng: random.Random, kind: Type, nulls: float = 0.12) -> str:
    return "NULL" if rng.random() < nulls else rng.choice(kind.values)


def random_keys(rng: random.Random, columns: Mapping[str, Type], count: int, unique: float = 0) -> list[str]:
    """Returns the definitions of up to `count` keys, of which a share is `unique`."""
    names = [name for name, kind in columns.items() if kind.takes_key()]
    return [f"{'UNIQUE ' * (rng.random() < unique)}KEY k{at} "
            f"({', '.join(rng.sample(names, min(len(names), rng.choice((1, 1, 2)))))})"
            for at in range(count if names else 0)]


def filled_table(rng: random.Random, columns: Mapping[str, Type], keys: Sequence[str], rows: int,
                 options: Mapping[str, str] | None = None) -> Iterator[Step]:
    """Creates the table `t`, whose columns may have `options`. Rows that break a unique key are left out."""
    suffixes = {name: (options or {}).get(name, "") for name in columns}
    definitions = [f"{name} {kind.definition}{suffixes[name]}" for name, kind in columns.items()]
    yield Step(sql(f"CREATE TABLE t (id INT PRIMARY KEY, {', '.join([*definitions, *keys])})"), Effect.SCHEMA,
               is_setup=True)

    def row(number: int) -> str:
        cells = [fitting(rng, kind, 0 if "NOT NULL" in suffixes[name] else 0.12) for name, kind in columns.items()]
        return f"({number}, {', '.join(cells)})"

    for first in range(1, rows + 1, 4):
        values = listed(row(number) for number in range(first, min(first + 4, rows + 1)))
        yield Step(sql("INSERT IGNORE INTO t VALUES ", values), Effect.ROWS, is_setup=True)


def random_options(rng: random.Random, kind: Type) -> str:
    """Returns what may follow the type of a column."""
    has_default = kind.takes_key() and rng.random() < 0.35
    return " NOT NULL" * (rng.random() < 0.25) + (f" DEFAULT {rng.choice(kind.values)}" if has_default else "")
