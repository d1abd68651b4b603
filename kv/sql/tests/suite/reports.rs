//! Joins and subqueries on columns without an index, as reports have them.

use rand::prelude::*;
use sql::Options;

use crate::cluster::{Stores, connect, execute, run};
use crate::plans::{COLUMNS, DEFINITION, condition, pick};
use crate::shapes::Shop;

/// Queries with their results, and the most pairs that the stores may send for them.
const REPORTS: &[(&str, &str, usize)] = &[
    ("SELECT COUNT(*) FROM users u JOIN orders ON total = u.id WHERE org = 3", "100", 200),
    (
        "SELECT SUM(n) FROM users u LEFT JOIN (SELECT total, COUNT(*) n FROM orders GROUP BY total) d ON total = u.id \
         WHERE u.id < 9",
        "8",
        16,
    ),
    ("SELECT COUNT(*) FROM orders WHERE total > (SELECT MAX(id) * 2.99 FROM users)", "10", 300),
    ("SELECT COUNT(*) FROM orders WHERE total IN (SELECT org FROM users)", "9", 300),
    (
        "SELECT COUNT(*) FROM users u, orders WHERE user = u.id AND name = 'u7' AND total > 1000 \
         OR u.id = user AND name = 'u8' AND total < 1000",
        "3",
        8,
    ),
    (
        "SELECT SUM(n) FROM (SELECT 'user' kind, COUNT(*) n FROM users GROUP BY org \
         UNION ALL SELECT 'order', total FROM orders) d WHERE kind = 'user'",
        "1000",
        20,
    ),
    (
        "SELECT n FROM (SELECT 'user' kind, COUNT(*) n FROM users) d WHERE kind = 'order'",
        "(no rows)",
        2,
    ),
    // The few rows of `b` lead to those of `a`, although no condition names both.
    (
        "SELECT COUNT(*) FROM users a, orders, users b WHERE a.id = total AND total = b.id AND b.name = 'u7' AND a.org = 1",
        "0",
        1,
    ),
    // Nothing says that both ids are equal.
    (
        "SELECT COUNT(o.id) FROM users a JOIN users b ON b.id = a.id + 1 \
         LEFT JOIN orders o ON o.id = a.id AND o.id = b.id WHERE a.id < 9",
        "0",
        8,
    ),
    // The scans of the later tables are no reason to give up the lookups in the second one.
    (
        "SELECT SUM(a.total + b.id + c.id) FROM users u LEFT JOIN orders a ON a.id = u.id \
         LEFT JOIN orders b ON b.total + 0 = a.id LEFT JOIN orders c ON c.total + 0 = a.id WHERE u.id < 4",
        "18",
        6010,
    ),
    // The second run of the join has other keys than the first.
    (
        "SELECT (SELECT SUM(total) FROM users b LEFT JOIN orders ON total = b.org WHERE b.id = a.id) FROM users a WHERE id < 4",
        "1\n2\n3",
        3010,
    ),
];

#[test]
fn the_stores_send_only_the_rows_that_a_report_needs() {
    let mut shop = Shop::new(Options::default());
    for (query, expected, pairs_max) in REPORTS {
        let (result, _, pairs) = shop.measure(query);
        assert_eq!(result, *expected, "{query}");
        assert!(pairs <= *pairs_max, "{pairs} pairs for {query}");
    }
}

/// Building the filter anew for each outer row would take far longer than the scans.
#[test]
fn only_a_long_scan_is_filtered_by_a_long_result_of_a_subquery() {
    let mut shop = Shop::new(Options::default());
    let next = "SELECT o.id FROM orders o WHERE o.id > u.id + 990 \
                AND o.total NOT IN (SELECT id + 0 FROM users) ORDER BY o.id LIMIT 1";
    shop.stores.take_largest_program();
    assert_eq!(
        shop.measure(&format!("SELECT SUM(({next})) FROM users u WHERE id <= 30")).0,
        "30240"
    );
    let bytes = shop.stores.take_largest_program();
    assert!((1..500).contains(&bytes), "a program of {bytes} bytes");
    let (result, _, pairs) =
        shop.measure("SELECT COUNT(*) FROM orders WHERE total IN (SELECT id + 0 FROM users)");
    assert_eq!(result, "1000");
    assert!(pairs < 2500, "{pairs} pairs");
}

#[test]
fn a_join_of_many_tables_begins_with_its_rarest_rows() {
    let joins = (1..15).map(|at| format!("JOIN orders t{at} ON t{at}.id = t{}.id", at - 1));
    let joins = joins.collect::<Vec<_>>().join(" ");
    let query =
        format!("SELECT t0.id FROM orders t0 {joins} WHERE t0.status = 'paid' AND t9.total = 7");
    let (result, requests, pairs) = Shop::new(Options::default()).measure(&query);
    assert_eq!((&*result, pairs), ("7", 1), "in {requests} requests");
}

/// Returns a shop with a further table that has 100 rows for each of 100 users.
fn with_visits(options: Options) -> Shop {
    let mut shop = Shop::new(options);
    shop.measure(
        "CREATE TABLE visits (user INT, day INT, n INT, PRIMARY KEY (user, day)); \
         INSERT INTO visits SELECT a.id, b.id, b.id FROM users a, users b WHERE a.id <= 100 AND b.id <= 100; \
         ANALYZE TABLE visits",
    );
    shop
}

#[test]
fn lookups_that_read_many_rows_give_way_to_a_table_in_a_file() {
    let mut shop = with_visits(Options { query_bytes_max: 400_000, ..Options::default() });
    let (result, _, pairs) = shop.measure(
        "SELECT COUNT(b.day) FROM visits a LEFT JOIN visits b ON b.user = a.day AND b.n = a.user",
    );
    assert!(result == "10000" && pairs < 100_000, "{result} after {pairs} pairs");
}

#[test]
fn the_lookups_of_long_ranges_share_their_requests_unless_few_rows_are_needed() {
    let mut shop = with_visits(Options::default());
    let join = "users LEFT JOIN visits ON user = id WHERE id <= 30";
    let (result, requests, _) = shop.measure(&format!("SELECT SUM(n) FROM {join}"));
    assert!(result == "151500" && requests < 10, "{result} in {requests} requests");
    let (_, _, pairs) = shop.measure(&format!("SELECT n FROM {join} LIMIT 30"));
    assert!(pairs < 3000, "{pairs} pairs");
}

#[test]
fn unread_columns_take_no_memory() {
    let options = Options { query_bytes_max: 200_000, ..Options::default() };
    let server = Stores::new(64).server(options, |_| true);
    let mut session = connect(&server);
    let columns: Vec<_> = (0..50).map(|it| format!("c{it} INT")).collect();
    let script = format!(
        "CREATE TABLE wide ({}); CREATE TABLE sums (n INT); INSERT INTO wide (c0) \
         WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 100) SELECT n FROM r",
        columns.join(",")
    );
    execute(&mut session, &script).unwrap();
    server.set_temp_space(std::env::temp_dir(), 0);
    let report = "SELECT COUNT(*) FROM wide a JOIN wide b USING (c0) GROUP BY a.c0";
    assert_eq!(run(&mut session, report).lines().count(), 100);
    execute(&mut session, &format!("INSERT INTO sums {report}")).unwrap();
    assert_eq!(run(&mut session, "SELECT SUM(n) FROM sums"), "100");
}

/// Returns a query, in which `[` and `]` enclose the conditions that the planner may rewrite.
fn random_report(rng: &mut StdRng) -> String {
    let [a, b, c, d] = [(); 4].map(|()| condition(rng, 0));
    let [c, d] = [c, d].map(|it| it.replace("x.", "y."));
    let own = COLUMNS.choose(rng).unwrap().0;
    let other = pick(rng, &[&[own, own, own, "i", "id"]]);
    let (key, join) = (format!("x.{own} = y.{other}"), pick(rng, &[&["JOIN", "LEFT JOIN"]]));
    let test = pick(rng, &[&["IN", "NOT IN"]]);
    let rows = match rng.random_range(0..8) {
        0 => format!("{join} t y ON [{key} AND {a} AND {c} OR {b} AND {key} AND {d}]"),
        1 => format!("{join} t y ON [{key}] WHERE [{a} AND {c} OR {b} AND {d}]"),
        2 => format!(
            "{join} (SELECT {other}, COUNT(*) n FROM t GROUP BY 1) y ON [{key} AND n > 4] WHERE {a}"
        ),
        3 => format!("WHERE x.{own} {test} (SELECT {other} FROM t y WHERE {c})"),
        4 => format!("WHERE x.{own} >= (SELECT MAX({other}) FROM t y WHERE {c}) OR {a}"),
        5 | 6 => {
            let [third, fourth] = [(); 2].map(|()| pick(rng, &[&[own, own, other, "i"]]));
            format!(
                "JOIN t y ON [{key} AND {c}] {join} t z ON [z.{third} = y.{other}] \
                 JOIN t w ON [w.{fourth} = z.{third} AND w.id % 7 = 1] WHERE {a}"
            )
        }
        _ => format!("{join} t y ON [{key} AND {c}] {join} t z ON [z.i = y.id] WHERE {a}"),
    };
    format!("SELECT COUNT(*), SUM(x.id) FROM t x {rows}")
}

#[test]
fn random_reports_have_the_results_of_nested_loops() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let (stores, rng) = (Stores::new(5), &mut StdRng::seed_from_u64(seed));
        let (mut fast, mut plain) = (stores.connect(), stores.connect());
        let row =
            |id| format!("({id}, {})", COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(","));
        let rows = (0..30).map(row).collect::<Vec<_>>().join(",");
        let script =
            format!("CREATE TABLE t ({DEFINITION}); INSERT INTO t VALUES {rows}; ANALYZE TABLE t");
        execute(&mut fast, &script).unwrap();
        execute(&mut plain, "SET tinysql_pushdown = OFF").unwrap();
        let mut answered = 0;
        for _ in 0..60 {
            let query = random_report(rng);
            let expected = run(&mut plain, &query.replace('[', "COALESCE(").replace(']', ")"));
            assert_eq!(
                run(&mut fast, &query.replace(['[', ']'], "")),
                expected,
                "seed {seed}: {query}"
            );
            answered += usize::from(!expected.starts_with("error"));
        }
        assert!(answered >= 30, "only {answered} queries are valid");
    }
}
