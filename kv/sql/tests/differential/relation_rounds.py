"""Rounds of well-typed queries over three tables: joins, subqueries, groups, set operations and windows.

Every result is ordered by all of its columns, and no two different strings compare as equal. Three constructs are left
out, because MySQL 8.4 gets them wrong: a window over an aggregate with DISTINCT, MIN over a window that is ordered by
its nullable argument, and comparisons of a row whose columns come from both sides of an outer join.
"""

import random
from collections.abc import Iterator

from sql_columns import Type, fitting, random_keys, strings
from sql_grammar import Grammar, choices
from sql_tree import Describe, Effect, Step, listed, sql

QUERIES = 50  # in a round
TABLES = ("t", "u", "v")
COLUMNS = {
    "a": Type("INT", "int", ["0", "1", "1", "2", "3", "5", "-1"]),
    "b": Type("BIGINT", "int", ["0", "1", "2", "2", "4", "10"]),
    "n": Type("DECIMAL(8,2)", "decimal", ["0", "1", "1.5", "2", "-0.25", "10"]),
    "s": Type("VARCHAR(10)", "text", strings("|a|ab|b|bc|c")),
    "d": Type("DATE", "date", strings("2024-01-31|2024-02-01|2024-02-29|2024-03-01|2023-12-31")),
}

# The aliases x and y are those of the outer query, and z that of a subquery.
SHAPES = choices("""
    SELECT x.id FROM {table} x WHERE {x_test} ORDER BY 1;
    SELECT x.id, {x_test} FROM {table} x ORDER BY 1;
    SELECT x.id, {x_number} FROM {table} x ORDER BY 1;
    SELECT x.id, y.id FROM {pair} ORDER BY 1, 2;
    SELECT x.id, y.id FROM {pair} WHERE {test} ORDER BY 1, 2;
    SELECT x.id, y.id, {number} FROM {pair} WHERE {test} ORDER BY 3{direction}, 1, 2{limit};
    SELECT x.id, y.id, w.id FROM {pair} {join} {table} w ON w.{key} = {alias}.{key} WHERE {test} ORDER BY 1, 2, 3;
    SELECT x.id, y.id, w.id FROM {table} x {join} ({table} y {join} {table} w ON y.{key} = w.{key}) ON {link}
        ORDER BY 1, 2, 3;
    SELECT a, x.id, y.id FROM {table} x {join} {table} y USING (a{more}) WHERE {test} ORDER BY 2, 3;
    SELECT x.id, l.c FROM {table} x {side_join} LATERAL (SELECT {z_total} AS c FROM {table} z WHERE {z_link}) l ON TRUE
        ORDER BY 1, 2;
    SELECT x.id, l.id FROM {table} x {side_join} LATERAL (SELECT z.id FROM {table} z WHERE {z_link}
        ORDER BY z.{column}{direction}, z.id LIMIT 2) l ON l.id <> x.id ORDER BY 1, 2;
    SELECT DISTINCT {alias}.{column}, {alias}.{column} FROM {pair} ORDER BY 1{direction}, 2{limit};
    SELECT {total+} FROM {pair} WHERE {test};
    SELECT {x_total+} FROM {table} x WHERE {x_test};
    SELECT x.{column}, {x_total} FROM {table} x WHERE {x_test} GROUP BY 1 ORDER BY 1{direction}{limit};
    SELECT {alias}.{column} AS k, {total} AS c FROM {pair} GROUP BY k HAVING {having} ORDER BY 2{direction}, 1;
    SELECT x.a, y.b, GROUPING(x.a, y.b), {total} FROM {pair} GROUP BY x.a, y.b WITH ROLLUP ORDER BY 3, 1, 2;
    SELECT x.id, g.c FROM {table} x {join} (SELECT z.{key} AS k, {z_total} AS c FROM {table} z GROUP BY 1) g
        ON g.k = x.{key} WHERE {x_test} ORDER BY 1, 2;
    {rows} {set} {rows} ORDER BY 1, 2{limit}; {rows} {set} {rows} {set} {rows} ORDER BY 1, 2;
    ({rows} ORDER BY 1{direction}, 2 LIMIT 3) {set} ({rows} {set} {rows}) ORDER BY 1, 2;
    WITH c (p, q) AS ({rows}) SELECT c.p, e.p FROM c {join} c e ON c.q = e.q AND c.p < e.p ORDER BY 1, 2;
    WITH RECURSIVE c (id, depth) AS (SELECT x.id, 0 FROM {table} x WHERE {x_test} UNION SELECT z.id, depth + 1
        FROM c JOIN {table} z ON z.{key} = c.id WHERE depth < 3) SELECT id, depth FROM c ORDER BY 1, 2;
    WITH RECURSIVE c (id, s, depth) AS (SELECT x.id, x.s, 0 FROM {table} x WHERE {x_test} UNION ALL
        SELECT z.id, c.s, depth + 1 FROM c {side_join} {table} z ON z.{key} = c.id AND {z_test} WHERE depth < 2)
        SELECT * FROM c ORDER BY 1, 2, 3;
    WITH RECURSIVE c (id, depth) AS (SELECT x.{key}, 0 FROM {table} x UNION SELECT x.id, depth + 1 FROM {pair} JOIN c
        ON y.{key} {compared} c.id WHERE depth < 2 AND {not}EXISTS (SELECT 1 FROM {table} z WHERE z.{key} = c.id))
        SELECT * FROM c ORDER BY 1, 2;
    WITH RECURSIVE c (id, depth) AS (SELECT x.id, 0 FROM {table} x WHERE {x_test} UNION SELECT z.id, depth + 1
        FROM {table} z {join} c ON z.{key} = c.id WHERE depth < 3) SELECT id, depth FROM c ORDER BY 1, 2;
    SELECT x.id, x.s FROM ({whole} {set} {whole}) x WHERE {x_test} ORDER BY 1, 2;
    WITH x AS ({whole} {set} {whole} {set} {whole}) SELECT x.id, x.a FROM x WHERE {x_test} AND {x_test} ORDER BY 1, 2;
    SELECT x.id, {window+} FROM {table} x ORDER BY 1; SELECT x.id, {window} FROM {table} x WHERE {x_test} ORDER BY 1;
    SELECT x.a, SUM(SUM({x_number})) OVER (ORDER BY x.a{direction}) FROM {table} x GROUP BY x.a ORDER BY 1""")

WORDS = {
    "table": TABLES,
    "alias": choices("x; y"),
    "key": choices("id; a; a; b"),
    "column": choices("a; b; n; s; d"),
    "more": ["", "", ", s", ", b"],
    "direction": ["", " DESC"],
    "limit": ["", "", " LIMIT 3", " LIMIT 2, 2"],
    "not": ["", "NOT "],
    "compared": choices("=; =; <>; <; <=; >; >=; <=>"),
    "ordered": choices("=; <>; <; <=; >; >="),
    "quantifier": choices("ANY; ALL"),
    "small": choices("0; 1; 2; 3; 5; 1.5; NULL"),
    "word": COLUMNS["s"].values,
    "day": COLUMNS["d"].values,
    "join": choices("JOIN; LEFT JOIN; LEFT JOIN; RIGHT JOIN"),
    "side_join": choices("JOIN; LEFT JOIN"),
    "pair": ["{table} x {join} {table} y ON {link}", "{table} x {join} {table} y ON {link} AND {test}"],
    "link": ["x.{key} = y.{key}"] * 3 + choices("""x.s = y.s; x.d = y.d; x.n = y.{key}; x.{key} {compared} y.{key};
        (x.a = y.a OR x.b = y.id); (x.a, x.s) = (y.b, y.s); x.{key} + 1 = y.{key}"""),
    "z_link": ["z.{key} = x.{key}"] * 3 + choices("""z.s = x.s; z.{key} {compared} x.{key}; {z_test};
        z.{key} = x.{key} AND {z_test}; z.d < x.d"""),
    "having": choices("c {compared} {small}; COUNT(*) > 1; k IS {not}NULL; c IS NULL OR MIN(y.id) > 2"),
    "rows": ["SELECT x.{key}, x.s FROM {table} x", "SELECT x.{key}, x.s FROM {table} x WHERE {x_test}"],
    "whole": choices("""SELECT id, a, b, n, s, d FROM {table}; SELECT id, a, b, n, s, d FROM {table} z WHERE {z_test};
        SELECT id, b AS a, a AS b, n, s, d FROM {table}; SELECT id, a, b + 1 AS b, a AS n, s, d FROM {table}"""),
    "set": choices("UNION; UNION ALL; INTERSECT; INTERSECT ALL; EXCEPT; EXCEPT ALL"),
    "partition": ["", "", "PARTITION BY x.a ", "PARTITION BY x.s "],
    "rows_frame": choices("""ROWS 1 PRECEDING; ROWS BETWEEN 2 PRECEDING AND 1 PRECEDING;
        ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING; ROWS BETWEEN 1 PRECEDING AND 2 FOLLOWING;
        ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING; ROWS UNBOUNDED PRECEDING"""),
    "distance": choices("0; 1; 2; 0.5; 1.75"),
    "interval": choices("INTERVAL 1 DAY; INTERVAL 1 MONTH; INTERVAL 36 HOUR; INTERVAL 0 DAY"),
    "unique_order": ["{partition}ORDER BY x.{column}{direction}, x.id"],
    "peer_order": choices("""{partition}ORDER BY x.{column}{direction}; {partition}ORDER BY x.n{direction} RANGE
        BETWEEN {distance} PRECEDING AND {distance} FOLLOWING; ORDER BY x.a{direction} RANGE {distance} PRECEDING;
        ORDER BY x.b{direction} RANGE BETWEEN {distance} FOLLOWING AND UNBOUNDED FOLLOWING;
        {partition}ORDER BY x.d{direction} RANGE BETWEEN {interval} PRECEDING AND {interval} FOLLOWING"""),
    "window": choices("""ROW_NUMBER() OVER ({unique_order}); RANK() OVER ({peer_order});
        DENSE_RANK() OVER ({peer_order}); NTILE(3) OVER ({unique_order}); CUME_DIST() OVER ({peer_order});
        PERCENT_RANK() OVER ({peer_order}); LAG(x.{column}) OVER ({unique_order});
        LEAD(x.a, 2, x.b) OVER ({unique_order}); FIRST_VALUE(x.{column}) OVER ({unique_order} {rows_frame});
        LAST_VALUE(x.{column}) OVER ({unique_order} {rows_frame}); NTH_VALUE(x.n, 2) OVER ({unique_order} {rows_frame});
        SUM(x.n) OVER ({peer_order}); COUNT(x.a) OVER ({peer_order}); MAX(x.{column}) OVER ({peer_order});
        AVG(x.a) OVER ({unique_order} {rows_frame}); MIN(x.id + x.b) OVER ({unique_order} {rows_frame})"""),
}

# In these, `@` stands for an alias, and `$` for the prefix of the symbols that go with it.
NUMBERS = choices("""({$number} + {$number}); ({$number} * 2); COALESCE({$number}, 1); NULLIF({$number}, 1);
    CASE WHEN {$test} THEN @.a ELSE @.b END""")
TESTS = choices("""({$number} {compared} {$number}); (@.{key} {compared} {small}); (@.{key} {compared} {small});
    (@.{column} IS {not}NULL); (@.s {compared} {word}); (@.d {compared} {day}); (@.s {not}LIKE 'a%');
    (@.{key} {not}IN ({small+})); (@.{key} {not}BETWEEN {small} AND {small})""")
ROW_TESTS = choices("((@.a, @.b) {ordered} ({small}, {small})); ((@.a, @.s) {not}IN ((1, 'a'), (2, NULL), (0, 'b')))")
CONNECTED = choices("({$test} AND {$test}); ({$test} OR {$test}); (NOT {$test}); ({$test} IS {not}TRUE)")
TOTALS = choices("""COUNT(*); COUNT(@.{column}); COUNT(DISTINCT @.{column}); SUM({$number}); AVG(@.{key});
    MIN(@.{key}); MAX(@.{key}); MAX(@.n); SUM(DISTINCT @.{key}); COUNT(DISTINCT @.a, @.s)""")
SUBQUERY_TESTS = choices("""({not}EXISTS (SELECT 1 FROM {table} z WHERE {z_link}));
    (x.{key} {not}IN (SELECT z.{key} FROM {table} z WHERE {z_link}));
    ((x.a, x.s) {not}IN (SELECT z.{key}, z.s FROM {table} z WHERE {z_link}));
    (x.{key} {ordered} {quantifier} (SELECT z.{key} FROM {table} z WHERE {z_link}))""")
SUBQUERY_NUMBERS = choices("""(SELECT {z_total} FROM {table} z WHERE {z_link});
    (SELECT z.{key} FROM {table} z WHERE {z_link} ORDER BY z.{column}{direction}, z.id LIMIT 1)""")


def grammar(rng: random.Random) -> Grammar:
    """Returns a grammar with numbers, tests and totals of x, of z, and without a prefix of both x and y."""
    leaves: dict[str, list[str]] = {}
    operations: dict[str, list[str]] = {}
    for prefix, alias in (("x_", "x"), ("z_", "z"), ("", "{alias}")):
        numbers = NUMBERS + SUBQUERY_NUMBERS * (alias != "z")
        tests = TESTS + SUBQUERY_TESTS * (alias != "z") + ROW_TESTS * bool(prefix)
        for rules, symbol, templates in ((leaves, "number", ["@.{key}", "@.{key}", "@.n"]), (leaves, "test", TESTS),
                                         (operations, "number", numbers), (operations, "test", tests + CONNECTED * 2)):
            rules[prefix + symbol] = [it.replace("@", alias).replace("$", prefix) for it in templates]
        operations[f"{prefix}total"] = [it.replace("@", alias).replace("$", prefix) for it in TOTALS]
    return Grammar(rng, COLUMNS, WORDS, leaves, operations)


def relations(rng: random.Random, _: Describe) -> Iterator[Step]:
    for name in TABLES:
        keys = random_keys(rng, COLUMNS, rng.randint(0, 3))
        parts = ["id INT PRIMARY KEY", *(f"{column} {kind.definition}" for column, kind in COLUMNS.items()), *keys]
        yield Step(sql(f"CREATE TABLE {name} ({', '.join(parts)})"), Effect.SCHEMA, (name,), is_setup=True)
        rows = [f"({at}, {', '.join(fitting(rng, it, 0.2) for it in COLUMNS.values())})" for at in range(1, 9)]
        if count := rng.choice((0, 1, 5, 8, 8, 8)):
            yield Step(sql(f"INSERT INTO {name} VALUES ", listed(rows[:count])), Effect.ROWS, (name,), is_setup=True)
    if rng.random() < 0.5:
        yield Step(sql(f"ANALYZE TABLE {', '.join(TABLES)}"), is_setup=True)
    rules = grammar(rng)
    for _query in range(QUERIES):
        yield Step(rules.expand(rng.choice(SHAPES), rng.choice((1, 2, 2))), tables=TABLES)
