"""Rounds of queries: over mixed types, JSON, dates and collations.

Every result has a total order. None shows which of several equal values stands for a group, or the last digits of a
sum of floats, since those depend on the order in which the rows are read. There is no MIN or MAX of an ENUM or a SET,
which MySQL orders by text without an index, and by number with one.
"""

import random
from collections.abc import Iterator, Mapping, Sequence

from sql_columns import TYPES, Type, filled_table, random_keys, strings
from sql_expressions import grammar
from sql_grammar import Grammar, choices
from sql_tree import Describe, Step, setting

QUERIES = 50  # in a round

# Each family defines `value`, `test`, `sortable`, `operand` and `aggregate`.
SHAPES = (
    ["SELECT id, {value} FROM t ORDER BY id"] * 7 + ["SELECT id FROM t WHERE {condition} ORDER BY id"] * 6 + choices("""
    SELECT id, {condition} FROM t ORDER BY id; SELECT id FROM t ORDER BY {sortable}{direction}, id;
    SELECT id FROM t WHERE {condition} ORDER BY {sortable}{direction}, id LIMIT {position};
    SELECT MIN(id), COUNT(*) FROM t GROUP BY {sortable} ORDER BY 1; SELECT {aggregate+} FROM t;
    SELECT id % 3, {aggregate} FROM t WHERE {condition} GROUP BY 1 ORDER BY 1;
    SELECT id, DENSE_RANK() OVER (ORDER BY {sortable}{direction}) FROM t ORDER BY id;
    SELECT id FROM t WHERE {operand} {not}IN (SELECT {operand} FROM t WHERE id > 6) ORDER BY id;
    SELECT t.id, u.n FROM t JOIN (SELECT id AS n, {operand} AS v FROM t) AS u ON {operand} = u.v ORDER BY 1, 2;
    SELECT COUNT(*) FROM (SELECT {operand} FROM t UNION SELECT {operand} FROM t) AS u"""))

# It has no floats: MySQL cuts their digits to the width of the result's column.
CHAIN = ("SELECT id, {united} FROM t UNION ALL SELECT 20 + id, {united} FROM t "
         "UNION ALL SELECT 40 + id, {united} FROM t ORDER BY 1")


def queries(rng: random.Random, columns: Mapping[str, Type], rules: Grammar,
            shapes: Sequence[str] = SHAPES) -> Iterator[Step]:
    yield from filled_table(rng, columns, random_keys(rng, columns, rng.choice((0, len(columns) // 2 + 1))), 12)
    for _ in range(QUERIES):
        yield Step(rules.expand(rng.choice(shapes), rng.choice((1, 1, 2))))


def columns_named(names: str) -> dict[str, Type]:
    return {name: TYPES[name] for name in names.split()}


def mixed(rng: random.Random, _: Describe) -> Iterator[Step]:
    columns = {name: kind for name, kind in TYPES.items() if kind.definition != "JSON"}
    words = {
        "value": choices("{number}; {text}"),
        "test": ["{mixed_test}"],
        "sortable": ["{any}"],
        "operand": choices("{int_column}; {decimal_column}; {float_column}; {text_column}; {numeral_column}; {any}"),
        "exact": choices("{int_column}; {decimal_column}"),
        "united": choices("{exact}; {text_column}; {date_column}"),
        "total": choices("SUM; AVG"),
        "extreme": choices("MIN; MAX"),
    }
    aggregates = choices("""COUNT({any}); COUNT(DISTINCT {any}); {total}({exact}); {total}({exact} * {exact});
        SUM({mixed_test}); CAST({total}({float_column}) AS FLOAT); CAST({total}({numeral_column}) AS FLOAT);
        {extreme}({exact}); {extreme}({float_column}); {extreme}({date_column});
        {extreme}({bytes_column}); BIT_OR({number}); GROUP_CONCAT({any} ORDER BY id)""")
    return queries(rng, columns, grammar(rng, columns, words, operations={"aggregate": aggregates}), [*SHAPES, CHAIN])


def json(rng: random.Random, _: Describe) -> Iterator[Step]:
    columns = columns_named("j js i de db s sn d dt")
    words = {
        "value": ["{json_value}"],
        "test": ["{json_test}"],
        # MySQL does not sort arrays and objects.
        "sortable": choices("{scalar_column}; (j->'$.a'); (j->>{path})"),
        "operand": choices("{sortable}; {sortable}; {int_column}; {text_column}"),
    }
    aggregates = choices("""COUNT({json}); COUNT(DISTINCT {sortable}); CAST(SUM({json}) AS FLOAT); SUM({json_test});
        JSON_OBJECTAGG(id, {json_member}); JSON_LENGTH(JSON_ARRAYAGG({json_member}))""")
    return queries(rng, columns, grammar(rng, columns, words, operations={"aggregate": aggregates}))


def dates(rng: random.Random, _: Describe) -> Iterator[Step]:
    columns = columns_named("d dt df ts tm tf y sd i de")
    words = {
        "value": ["{date_value}"],
        "test": ["{date_test}"],
        "sortable": choices("{date}; {time}; {date_value}"),
        "operand": choices("{date_column}; {date_column}; {date}; {dated_column}"),
    }
    aggregates = choices("MIN({date}); MAX({date}); MAX({time}); COUNT(DISTINCT {date_value}); SUM({date_test})")
    return queries(rng, columns, grammar(rng, columns, words, operations={"aggregate": aggregates}))


UTF8MB4 = [f"utf8mb4_{it}" for it in choices("""0900_ai_ci; 0900_as_ci; 0900_as_cs; 0900_bin; bin; general_ci;
    unicode_ci; unicode_520_ci""")]
COLLATIONS = UTF8MB4 + choices("""utf8mb3_general_ci; utf8mb3_unicode_ci; utf8mb3_bin; ascii_general_ci; ascii_bin;
    latin1_swedish_ci; latin1_general_ci; latin1_general_cs; latin1_bin""")
ASCII = strings("| |a|A|a |ab|Ab|a b|a-b|a_b|b|B|e|E|i|I|ss|SS|ae|z|Z|10|9|resume|strasse")
LETTERS = strings("á|Ä|ä|å|æ|é|É|e\u0301|ß|Straße|résumé|ı|İ|ñ|ø|œ|мой|мои|МОЙ|ё|е|σ|ς|Σ|あ|ア|日本|ａ|ﬁ")
LATIN1 = strings("á|Ä|ä|å|æ|é|É|ß|Straße|résumé|ñ|ø|œ|ü|y|ÿ|€|š|Š")
EMOJI = strings("😀|😁|a😀")


def collated(collation: str) -> Type:
    repertoire = {"ascii": ASCII, "latin1": ASCII + LATIN1, "utf8mb3": ASCII + LETTERS,
                  "utf8mb4": ASCII + LETTERS + EMOJI}
    return Type(f"VARCHAR(20) COLLATE {collation}", "text", repertoire[collation.split("_")[0]])


def collations(rng: random.Random, _: Describe) -> Iterator[Step]:
    main = collated(rng.choice(COLLATIONS))
    columns = {"a": main, "b": main, "c": main, "o": collated(rng.choice(COLLATIONS)), "vb": TYPES["vb"]}
    words = {
        "value": choices("{text}; {text}; {measure}"),
        "test": ["{text_test}"],
        "sortable": ["{text}"],
        "operand": choices("{text_column}; {text_column}; {text}"),
        "collation": UTF8MB4,
        "pattern": strings("a%|A%|%e%|_|__|%ß%|%ss%|é%|мо_|a_b|a\\_b|a |%"),
    }
    leaves = {"text_literal": ASCII + LETTERS + EMOJI,
              "text": ["{text_column}"] * 8 + ["{text_literal}"] * 4 + ["{bytes_column}"]}
    operations = {
        "text": choices("""({text} COLLATE {collation}); (CONVERT({text} USING utf8mb4) COLLATE {collation});
            CAST({text} AS BINARY); CAST({text} AS CHAR); UPPER({text}); LOWER({text}); TRIM({text});
            CONCAT({text}, {text}); LEFT({text}, {position}); REVERSE({text}); REPLACE({text}, {text}, '-');
            COALESCE({text}, {text}); NULLIF({text}, {text}); IF(id % 2, {text}, {text})"""),
        "measure": choices("""STRCMP({text}, {text}); LOCATE({text}, {text}); FIELD({text}, {text+});
            FIND_IN_SET({text}, {text}); COLLATION({text}); LENGTH({text}); CHAR_LENGTH({text}); HEX({text})"""),
        "text_test": ["({text} {compared} {text})"] * 5 + choices("""({text} {not}LIKE {pattern});
            ({text} LIKE {text}); ({text} {not}IN ({text+})); ({text} BETWEEN {text} AND {text});
            ({text} REGEXP {regexp})"""),
        "aggregate": choices("""COUNT(DISTINCT {text}); SUM({text_test}); (MIN({text}) = MAX({text}));
            GROUP_CONCAT(id ORDER BY {text}, id)"""),
    }
    if rng.random() < 0.4:
        yield setting(f"SET NAMES utf8mb4 COLLATE {rng.choice(UTF8MB4)}")
    yield from queries(rng, columns, grammar(rng, columns, words, leaves, operations))
