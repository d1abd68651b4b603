//! Random queries have the same results with and without keys, batches and the help of the stores.

use rand::prelude::*;

use crate::cluster::{Stores, execute, run};
use crate::plans::{COLUMNS, DEFINITION, KEYS, condition, pick};

/// Returns a query on the table `$`. On the plain way, `#` is a limit that keeps conditions out of a derived table, and
/// `@` hides the meaning of a condition.
fn query(rng: &mut StdRng) -> String {
    let (filter, direction) = (condition(rng, 1), pick(rng, &[&["ASC", "DESC"]]));
    let [(name, stored, others), (other, ..)] = [(); 2].map(|()| *COLUMNS.choose(rng).unwrap());
    let (exact, value) = (pick(rng, &[&["i", "u", "t", "id"]]), pick(rng, &[stored, others]));
    let (symbol, limit) = (pick(rng, &[&["=", "=", "<", ">="]]), rng.random_range(1..9));
    let on = link(rng, name, other, exact);
    match rng.random_range(0..19) {
        0 => format!("SELECT id, {exact} FROM $ x WHERE {name} {symbol} {value} ORDER BY id"),
        1 => format!("SELECT {exact} FROM $ x ORDER BY {exact} {direction} LIMIT {limit}, 40"),
        2 => {
            format!("SELECT COUNT(*), SUM(id) FROM $ x WHERE {name} = {value} AND i = {limit} % 4")
        }
        3 => format!(
            "SELECT id, (SELECT SUM(y.id) FROM $ y WHERE {on}), \
             (SELECT y.{exact} FROM $ y WHERE {on} ORDER BY y.id {direction} LIMIT 1) FROM $ x ORDER BY id"
        ),
        4 => format!(
            "SELECT id FROM $ x WHERE {filter} AND EXISTS (SELECT 1 FROM $ y WHERE {on} AND y.id > x.id) \
             ORDER BY id {direction} LIMIT {limit}"
        ),
        5 => format!(
            "SELECT x.id, y.id, z.{exact} FROM $ x LEFT JOIN $ y ON {on} LEFT JOIN $ z ON z.id = y.id + 1 \
             WHERE {filter} ORDER BY 1 {direction}, 2 LIMIT 60"
        ),
        6 => format!(
            "SELECT x.{exact}, COUNT(*), SUM(y.id), (SELECT COUNT(*) FROM $ z WHERE z.{exact} = x.{exact}) \
             FROM $ x JOIN $ y ON {on} GROUP BY x.{exact} ORDER BY 1 {direction} LIMIT {limit}"
        ),
        7 => format!(
            "SELECT SUM(n) FROM (SELECT {name}, COUNT(*) n FROM $ GROUP BY {name} #) x WHERE {name} {symbol} {value}"
        ),
        8 => format!(
            "WITH x AS (SELECT *, COUNT(*) OVER (PARTITION BY {name}) n FROM $ #) \
             SELECT id, n FROM x WHERE {filter} AND {name} {symbol} {value} ORDER BY id"
        ),
        9 | 10 => format!("SELECT COUNT(*) FROM $ x WHERE {}", condition(rng, 0)),
        11 | 12 => format!(
            "SELECT y.id, x.id FROM $ y LEFT JOIN $ x ON {on} WHERE ({}{filter}) @ ORDER BY 1, 2",
            pick(rng, &[&["", "", "NOT "]])
        ),
        13 => format!(
            "SELECT id, {name} IN (SELECT {name} FROM $ x WHERE {filter} #) FROM $ WHERE id % 9 = {limit} ORDER BY id"
        ),
        14 => format!(
            "SELECT id FROM $ y WHERE EXISTS (SELECT 1 FROM $ x WHERE {on} AND {filter} AND x.id < {limit}) @ ORDER BY id"
        ),
        15 => format!("SELECT COUNT(*) FROM $ x LEFT JOIN $ y ON {on} AND y.id = x.{other}"),
        16 => format!(
            "SELECT id, (SELECT CONCAT(COUNT(*), '/', COUNT(z.id), '/', SUM(w.id)) FROM $ y LEFT JOIN $ z ON z.id = y.i \
             JOIN $ w ON w.{exact} = y.id + 1 WHERE {on}) FROM $ x ORDER BY id"
        ),
        17 => format!(
            "SELECT x.id, y.id, z.id FROM $ x LEFT JOIN ($ y JOIN $ z ON z.{exact} = y.id - {limit}) ON {on} \
             WHERE {filter} ORDER BY 1, 2, 3 LIMIT 90"
        ),
        _ => format!(
            "SELECT COUNT(DISTINCT {name}), SUM(DISTINCT {exact}) FROM (SELECT *, id + 1 AS n FROM $ #) x \
             WHERE {filter} GROUP BY i ORDER BY i"
        ),
    }
}

/// The same with subqueries within subqueries, joins and windows.
fn nested_query(rng: &mut StdRng) -> String {
    let (filter, direction) = (condition(rng, 1), pick(rng, &[&["ASC", "DESC"]]));
    let [name, other] = [(); 2].map(|()| COLUMNS.choose(rng).unwrap().0);
    let (exact, limit) = (pick(rng, &[&["i", "u", "t", "id"]]), rng.random_range(1..9));
    let on = link(rng, name, other, exact);
    match rng.random_range(0..12) {
        8 | 9 => compared_rows(rng, [name, exact], &on),
        10 => format!(
            "SELECT id, x.{name} {} {} (SELECT y.{} FROM $ y WHERE y.id % 5 = {limit} % 6 #) FROM $ x ORDER BY id",
            pick(rng, &[&["<", "<=", ">", ">="]]),
            pick(rng, &[&["ANY", "ALL"]]),
            pick(rng, &[&[name, name, other, "id"]])
        ),
        11 => format!(
            "SELECT id, {} IN (SELECT y.{exact} FROM $ y WHERE {}) FROM $ x WHERE id % 9 = {limit} ORDER BY id",
            pick(rng, &[&["2", "NULL", "x.id - 1", "COALESCE(x.i, 0)", "NULLIF(x.?, x.i)"]])
                .replace('?', exact),
            ["TRUE", "y.id > 30", &on].choose(rng).unwrap()
        ),
        0 => format!(
            "SELECT id, (SELECT SUM((SELECT COUNT(*) FROM $ z WHERE z.{exact} = y.id - {limit})) FROM $ y WHERE {on} \
             AND EXISTS (SELECT 1 FROM $ w WHERE w.id = y.i + x.i)) FROM $ x ORDER BY id"
        ),
        1 => format!(
            "SELECT x.id, z.id FROM $ x LEFT JOIN $ z \
             ON z.{exact} = (SELECT y.{exact} FROM $ y WHERE {on} ORDER BY y.id {direction} LIMIT 1) ORDER BY 1, 2 LIMIT 200"
        ),
        2 => format!(
            "SELECT id, SUM((SELECT SUM(y.id) FROM $ y WHERE {on})) OVER (ORDER BY (SELECT y.{exact} FROM $ y \
             WHERE y.id = x.id + {limit}), id) FROM $ x WHERE {filter} ORDER BY id"
        ),
        3 => format!(
            "SELECT id, (SELECT CONCAT(COUNT(*), '/', SUM(z.id)) FROM $ z WHERE z.{other} IN (SELECT y.{other} FROM $ y WHERE {on})), \
             (SELECT z.id FROM $ z WHERE (z.id, z.{exact}) IN (SELECT y.id + 1, y.{exact} FROM $ y WHERE {on}) \
             ORDER BY z.id {direction} LIMIT 1) FROM $ x ORDER BY id"
        ),
        4 => format!(
            "SELECT x.id, z.id FROM $ x {} JOIN $ z ON z.{exact} IN (SELECT y.{exact} FROM $ y WHERE {on}) {} \
             WHERE {filter} ORDER BY 1, 2 LIMIT 200",
            pick(rng, &[&["", "LEFT"]]),
            pick(rng, &[&["", "OR z.id = x.id", "AND z.i = x.i", "AND z.id > x.id"]])
        ),
        5 => format!(
            "SELECT id, (SELECT CONCAT(COUNT(*), '/', SUM(z.id)) FROM $ z \
             WHERE {}EXISTS (SELECT 1 FROM $ y WHERE {on} AND y.{other} = z.{other} {})) FROM $ x ORDER BY id",
            pick(rng, &[&["", "", "NOT "]]),
            pick(
                rng,
                &[&[
                    "",
                    "AND y.id > z.id",
                    "AND y.id + z.i > x.id",
                    "GROUP BY y.i HAVING COUNT(*) < 3"
                ]]
            )
        ),
        6 => format!(
            "SELECT x.id, z.id FROM $ x {} JOIN $ z ON EXISTS (SELECT 1 FROM $ y {} JOIN $ w ON w.id = y.id + 1 \
             WHERE {on} AND w.{exact} = z.{exact}) WHERE {filter} ORDER BY 1, 2 LIMIT 200",
            pick(rng, &[&["", "LEFT"]]),
            pick(rng, &[&["", "LEFT"]])
        ),
        _ => format!(
            "SELECT x.id, z.id FROM $ z JOIN $ x ON {} IN (SELECT y.{exact} FROM $ y WHERE {on} {}) \
             WHERE z.id % 9 = {limit} ORDER BY 1, 2",
            pick(rng, &[&["z.?", "x.?", "z.id", "2"]]).replace('?', exact),
            pick(rng, &[&["", "", "AND y.id > z.id", "UNION SELECT x.?"]]).replace('?', exact)
        ),
    }
}

/// Returns a query with `(a, b) IN (SELECT ...)`, whose operands come from one table or two. `on` correlates the subquery.
fn compared_rows(rng: &mut StdRng, [a, b]: [&str; 2], on: &str) -> String {
    let filter = [on, "TRUE", "y.id % 3", "y.id > 30"].choose(rng).unwrap().to_owned();
    let rest = pick(rng, &[&["", "", "", " GROUP BY 1, 2", " UNION SELECT NULL, NULL"]]);
    let rows = format!(
        "{}IN (SELECT y.{a}, y.{b} FROM $ y WHERE {filter}{rest})",
        pick(rng, &[&["", "", "NOT "]])
    );
    match pick(rng, &[&["", "", "JOIN", "LEFT JOIN"]]) {
        "" => format!(
            "SELECT x.id, (x.{a}, z.{b}) {rows} FROM $ x JOIN $ z ON z.id = x.id + {} WHERE x.id % 9 = {} ORDER BY 1",
            rng.random_range(0..2),
            rng.random_range(0..9)
        ),
        join => format!(
            "SELECT x.id, z.id FROM $ x {join} $ z ON (x.{a}, z.{b}) {rows} ORDER BY 1, 2 LIMIT 200"
        ),
    }
}

/// Returns a condition that joins `y` to `x` by some columns.
fn link(rng: &mut StdRng, name: &'static str, other: &'static str, exact: &str) -> String {
    let on = format!("y.{name} = x.{}", pick(rng, &[&[name, name, other]]));
    match rng.random_range(0..6) {
        0 => format!("({on} OR y.{exact} = x.{exact})"),
        1 => format!("({}) @", on.replace('=', "<=>")),
        _ => on,
    }
}

#[test]
fn random_queries_have_the_same_results_the_plain_way() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let (mut session, rng) = (Stores::new(7).connect(), &mut StdRng::seed_from_u64(seed));
        let tables =
            format!("CREATE TABLE plain ({DEFINITION}); CREATE TABLE keyed ({DEFINITION}, {KEYS})");
        execute(&mut session, &tables).unwrap();
        let mut both = |statement: &str| {
            [("plain", "LIMIT 999", "IS TRUE", 0), ("keyed", "", "", 1)].map(
                |(table, limit, test, pushes)| {
                    execute(&mut session, &format!("SET tinysql_pushdown = {pushes}")).unwrap();
                    run(
                        &mut session,
                        &statement.replace('$', table).replace('#', limit).replace('@', test),
                    )
                },
            )
        };
        for id in 0..45 {
            let cells = COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(", ");
            assert_eq!(both(&format!("INSERT INTO $ VALUES ({id}, {cells})")), ["1 affected"; 2]);
        }
        for round in 0..300 {
            match round {
                60 => drop(both("ANALYZE TABLE $")),
                // The last ones are merged with the transaction's own writes.
                240 => {
                    drop(["BEGIN", "UPDATE $ SET i = 2, s = 'a' WHERE id % 5 = 0"].map(&mut both))
                }
                _ => {}
            }
            let query = if round % 3 == 2 { nested_query(rng) } else { query(rng) };
            let [plain, keyed] = both(&query);
            assert!(!plain.starts_with("error"), "seed {seed}: {query}: {plain}");
            assert_eq!(plain, keyed, "seed {seed}: {query}");
        }
    }
}
