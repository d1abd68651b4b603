//! `LIMIT` and `OFFSET` reach into unions, joins and scans. A page is still that part of the whole result.

use rand::prelude::*;
use sql::{Options, Session};

use crate::cluster::{Stores, execute, run};
use crate::plans::{COLUMNS, DEFINITION, KEYS, condition, pick};
use crate::shapes::Shop;

fn assert_page(session: &mut Session, query: &str, offset: usize, count: usize) {
    let whole = run(session, query);
    assert!(!whole.starts_with("error"), "{query}: {whole}");
    let expected: Vec<&str> = whole.lines().skip(offset).take(count).collect();
    let expected = if expected.is_empty() { "(no rows)".to_owned() } else { expected.join("\n") };
    let page = format!("{query} LIMIT {offset}, {count}");
    assert_eq!(run(session, &page), expected, "{page}");
}

/// Returns a side of a set operation. Its equal rows are also spelled alike.
fn side(rng: &mut StdRng, usual: &str) -> String {
    let other = COLUMNS.choose(rng).unwrap().0;
    let value = pick(rng, &[&["$", "$", "$", other, "NULL", "1", "x.id % 5"]]).replace('$', usual);
    let tie = if value == "s" { "id" } else { pick(rng, &[&["id", "id % 3", "i"]]) };
    let filter = if rng.random() { condition(rng, 1).replace('$', "t") } else { "TRUE".to_owned() };
    let select = format!("{value} a, {tie} z FROM t x WHERE {filter}");
    match rng.random_range(0..8) {
        0 => format!("SELECT DISTINCT {select}"),
        1 => format!("(SELECT {select} ORDER BY id LIMIT 9)"),
        2 => "SELECT MAX(id) a, COUNT(*) z FROM t GROUP BY i".to_owned(),
        _ => format!("SELECT {select}"),
    }
}

fn union(rng: &mut StdRng) -> String {
    let usual = COLUMNS.choose(rng).unwrap().0;
    let mut rows = side(rng, usual);
    for _ in 0..rng.random_range(1..4) {
        let operator = pick(rng, &[&["UNION ALL", "UNION ALL", "UNION", "UNION", "EXCEPT"]]);
        rows = format!("{rows} {operator} {}", side(rng, usual));
    }
    let [one, other] = [(); 2].map(|()| pick(rng, &[&["ASC", "DESC"]]));
    match rng.random_range(0..6) {
        0 => format!("SELECT z FROM ({rows}) d WHERE z > 1 ORDER BY z {one}"),
        1 => format!("SELECT -z n, a FROM ({rows}) d ORDER BY n {one}, a {other}"),
        2 => format!("SELECT * FROM ({rows}) d WHERE a IS NOT NULL ORDER BY a {one}, z {other}"),
        3 => format!("{rows} ORDER BY a IS NULL, z {one}, a {other}"),
        _ => format!("{rows} ORDER BY a {one}, z {other}"),
    }
}

#[test]
fn pages_of_random_unions_are_parts_of_the_whole() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let (mut session, rng) = (Stores::new(6).connect(), &mut StdRng::seed_from_u64(seed));
        let row =
            |id| format!("({id}, {})", COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(", "));
        let rows = (0..40).map(row).collect::<Vec<_>>().join(", ");
        let script = format!("CREATE TABLE t ({DEFINITION}, {KEYS}); INSERT INTO t VALUES {rows}");
        execute(&mut session, &script).unwrap();
        for _ in 0..200 {
            assert_page(&mut session, &union(rng), rng.random_range(0..4), rng.random_range(1..12));
        }
    }
}

#[test]
fn a_page_of_a_union_is_full_although_a_conversion_merges_rows() {
    let query = "SELECT id > 500 k, 900719925474099200000000 + id FROM users UNION SELECT 2, 1e0 ORDER BY k LIMIT 2";
    let (result, ..) = Shop::new(Options::default()).measure(query);
    assert_eq!(result, "0 | 9.007199254740992e23\n1 | 9.007199254740992e23");
}

#[test]
fn a_page_of_a_union_reads_a_page_of_each_side() {
    let mut shop = Shop::new(Options::default());
    for (query, expected) in [
        (
            "SELECT id FROM users UNION ALL SELECT total FROM orders ORDER BY 1 DESC LIMIT 1, 2",
            "2999\n2998",
        ),
        (
            "SELECT id, name FROM users UNION SELECT id, NULL FROM orders ORDER BY 1, 2 LIMIT 2",
            "1 | NULL\n1 | u1",
        ),
        (
            "SELECT * FROM (SELECT 'u' k, id FROM users UNION ALL SELECT 'o', id FROM orders) d WHERE id > 7 ORDER BY id, k LIMIT 3",
            "o | 8\nu | 8\no | 9",
        ),
    ] {
        let (result, reads, pairs) = shop.measure(query);
        assert_eq!(result, expected, "{query}");
        assert!(reads <= 2 && pairs <= 6, "{reads} reads, {pairs} pairs: {query}");
    }
}

#[test]
fn a_far_page_is_part_of_the_whole_in_any_transaction_and_from_any_store() {
    let stores = Stores::new(70);
    let mut session = stores.connect();
    let rows: Vec<String> =
        (0..600).map(|id| format!("({id}, {}, 'r{id}')", id * 7 % 10)).collect();
    let script = "CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(9), KEY (k), UNIQUE (s)); INSERT INTO t VALUES";
    execute(&mut session, &format!("{script} {}", rows.join(","))).unwrap();
    stores.split(250);
    for prelude in [
        "DO 0",
        "BEGIN; UPDATE t SET k = 9 - k WHERE id % 3 = 0; DELETE FROM t WHERE id % 11 = 0",
        "ROLLBACK; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; BEGIN",
        "ROLLBACK; SET tinysql_pushdown = ON",
    ] {
        execute(&mut session, prelude).unwrap();
        if prelude.ends_with("ON") {
            stores.ignore_programs();
        }
        for query in [
            "SELECT * FROM t ORDER BY id",
            "SELECT s, 1 FROM t WHERE id < 99 OR id > 150 ORDER BY id DESC",
            "SELECT * FROM t WHERE k IN (1, 2, 4, 7, 9) ORDER BY k, id",
            "SELECT * FROM t WHERE k > 2 ORDER BY k DESC, id DESC",
            "SELECT id FROM t WHERE id % 2 ORDER BY k, id",
            "SELECT * FROM t ORDER BY s DESC",
        ] {
            for offset in [200, 280, 299, 300, 598, 600, 601] {
                assert_page(&mut session, query, offset, 3);
            }
        }
    }
}

#[test]
fn a_far_page_skips_the_entries_of_an_index() {
    let mut shop = Shop::new(Options::default());
    let query = "SELECT total FROM orders WHERE user > 100 ORDER BY user, id LIMIT 600, 2";
    let (plan, ..) = shop.measure(&format!("EXPLAIN {query}"));
    assert!(plan.contains("by user") && plan.contains("skips 600 keys"), "{plan}");
    assert_eq!(shop.measure(query), ("300\n1300".to_owned(), 3, 602));
}

/// Lists that are sorted by a column without an index.
const SORTED_JOINS: &[&str] = &[
    "SELECT total, name FROM orders o JOIN users u ON u.id = user ORDER BY total DESC",
    "SELECT total, name FROM orders o LEFT JOIN users u ON u.id = user AND org < 5 ORDER BY total",
    "SELECT total, u.id FROM orders o JOIN users u ON u.id IN (user, 7) ORDER BY total DESC, u.id",
    "SELECT o.id, COUNT(name) FROM orders o LEFT JOIN users u ON u.id = o.id GROUP BY o.id ORDER BY total",
    "SELECT total FROM orders o WHERE (SELECT org FROM users WHERE id = user) < 8 AND total > 5 ORDER BY total",
];

#[test]
fn a_page_of_a_join_sorts_its_table_first() {
    let mut shop = Shop::new(Options::default());
    for query in SORTED_JOINS {
        let (whole, ..) = shop.measure(query);
        let (page, reads, pairs) = shop.measure(&format!("{query} LIMIT 2, 5"));
        assert!(page.lines().eq(whole.lines().skip(2).take(5)), "{query}: {page}");
        assert!(reads <= 8 && pairs <= 300, "{reads} reads, {pairs} pairs: {query}");
    }
}

/// The sort has only two values, so its two runs must agree on the order of ties.
#[test]
fn a_page_of_a_join_goes_on_beyond_the_first_rows_of_its_table() {
    let mut shop = Shop::new(Options::default());
    shop.measure("UPDATE orders SET total = id % 2");
    shop.stores.split(1500);
    let rare = "SELECT o.id FROM orders o LEFT JOIN users u ON u.id = o.id WHERE IFNULL(u.id, 0) % 130 IN (1, 2, 128) ORDER BY total";
    for prelude in ["DO 0", "BEGIN; DELETE FROM orders WHERE id = 2", "SET tinysql_pushdown = OFF"]
    {
        shop.measure(prelude);
        let (whole, ..) = shop.measure(rare);
        let (plan, ..) = shop.measure(&format!("EXPLAIN ANALYZE {rare} LIMIT 8"));
        assert!(
            plan.contains("First rows") && !plan.contains("Sort: o.total  (never run)"),
            "{plan}"
        );
        for count in [8, 99] {
            let (page, ..) = shop.measure(&format!("{rare} LIMIT {count}"));
            assert!(page.lines().eq(whole.lines().take(count)), "{prelude}: {page}");
        }
    }
}

#[test]
fn found_rows_are_counted_without_reading_all_rows() {
    let mut shop = Shop::new(Options::default());
    let list =
        "SELECT SQL_CALC_FOUND_ROWS total FROM orders WHERE status = 'paid' ORDER BY id DESC";
    let (page, reads, pairs) = shop.measure(&format!("{list} LIMIT 2"));
    assert_eq!((&*page, &*shop.measure("SELECT FOUND_ROWS()").0), ("2999\n2998", "2850"));
    assert!(reads <= 2 && pairs <= 3, "{reads} reads, {pairs} pairs");
    // The statistics still promise many rows.
    shop.measure("UPDATE orders SET status = 'new' WHERE id > 5");
    for (limit, rows) in
        [("0", 0), ("2", 2), ("5", 5), ("9", 5), ("3, 9", 2), ("5, 9", 0), ("7, 9", 0)]
    {
        let (page, ..) = shop.measure(&format!("{list} LIMIT {limit}"));
        assert_eq!(page.lines().filter(|it| *it != "(no rows)").count(), rows, "{limit}");
        assert_eq!(shop.measure("SELECT FOUND_ROWS()").0, "5", "{limit}");
    }
    for (query, found) in [
        ("DISTINCT user FROM orders", "1000"),
        ("user FROM orders GROUP BY user", "1000"),
        ("total t FROM orders HAVING t > 2990", "10"),
        ("o.id FROM orders o LEFT JOIN users u ON u.id IN (user, 1)", "5997"),
    ] {
        let script = format!("SELECT SQL_CALC_FOUND_ROWS {query} LIMIT 1; SELECT FOUND_ROWS()");
        assert_eq!(shop.measure(&script).0, found, "{query}");
    }
}
