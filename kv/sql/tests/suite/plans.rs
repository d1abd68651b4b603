//! Indexes change what is read, and never the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proto::Request;
use rand::prelude::*;
use sql::Options;

use crate::cluster::{Event, Stores, connect, execute, run};

/// Columns, the values that are stored in them, and further ones with which they are compared.
const COLUMNS: [(&str, &[&str], &[&str]); 7] = [
    ("i", &["-2", "0", "1", "2", "3"], &["1.5", "-2.5e0", "'2'", "'x'", "99999999999999999999"]),
    ("u", &["0", "1", "18446744073709551615"], &["-1", "0.5", "9223372036854775808"]),
    ("d", &["-10.5", "-1", "0", "0.01", "1.25", "10"], &["1.249", "1.251", "'1.25'", "1e1"]),
    ("f", &["-1.5", "0", "0.1", "1e20"], &["'0.1'", "1"]),
    (
        "s",
        &["''", "'a'", "'Á'", "'ab'", "'abcdefgh'", "'abcdefghi'", "'1'"],
        &["1", "x'61'", "'AB'"],
    ),
    ("b", &["''", "'a'", "'A'", "x'6100'", "'ab'"], &["0", "x'ff'"]),
    (
        "t",
        &["'1969-12-31'", "'2024-02-29'"],
        &["'2024-02-29 12:00:00'", "20240229", "'2024-02-29 x'", "5"],
    ),
];

const DEFINITION: &str =
    "id INT, i INT, u BIGINT UNSIGNED, d DECIMAL(6,2), f DOUBLE, s TEXT, b BLOB, t DATE";
const KEYS: &str =
    "PRIMARY KEY (id), KEY (i, s), KEY (u), KEY (d), KEY (f), KEY (s), KEY (b, i), UNIQUE (t, id)";

fn pick(rng: &mut StdRng, lists: &[&[&'static str]]) -> &'static str {
    lists.concat().choose(rng).unwrap()
}

fn condition(rng: &mut StdRng, depth: u32) -> String {
    let (name, stored, others) = COLUMNS.choose(rng).unwrap();
    let [a, b] = [(); 2].map(|()| pick(rng, &[stored, others, &["NULL"]]));
    let [one, other] = [(); 2].map(|()| pick(rng, &[&["=", "<", "<=", ">", ">=", "<>"]]));
    match rng.random_range(0..7 + 2 * depth) {
        0 | 1 => format!("x.{name} {one} {a}"),
        2 => format!("({a} {one} x.{name} OR x.{name} {other} {b})"),
        3 => format!("x.{name} BETWEEN {a} AND {b}"),
        4 => format!("x.{name} IN ({a}, {b})"),
        5 => format!("(x.{name} IS NULL OR x.{name} = {a})"),
        6 => format!("x.{name} LIKE {}", pick(rng, &[&["'a%'", "'A_'", "'abcdefgh%'", "'1%'"]])),
        _ => format!("{} AND {}", condition(rng, depth - 1), condition(rng, depth - 1)),
    }
}

fn statement(rng: &mut StdRng, id: usize) -> String {
    let (filter, direction) = (condition(rng, 2), pick(rng, &[&["ASC", "DESC"]]));
    let [(name, stored, _), (other, ..)] = [(); 2].map(|()| COLUMNS.choose(rng).unwrap());
    match if id < 20 { 0 } else { rng.random_range(0..20) } {
        0 | 1 => format!(
            "INSERT INTO $ VALUES ({id}, {})",
            COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(", ")
        ),
        2 => format!(
            "UPDATE IGNORE $ x SET {name} = {} WHERE {filter} ORDER BY id LIMIT 2",
            pick(rng, &[stored])
        ),
        3 => format!("DELETE IGNORE FROM $ x WHERE {filter} ORDER BY id {direction} LIMIT 3"),
        4 => pick(rng, &[&["BEGIN", "ROLLBACK"]]).to_owned(),
        5 | 6 => format!(
            "SELECT x.id, y.id FROM $ x LEFT JOIN $ y ON x.{name} = y.{other} WHERE {filter} ORDER BY 1, 2"
        ),
        7 => format!("SELECT {}(d) FROM $ x WHERE {filter}", pick(rng, &[&["MIN", "MAX"]])),
        8..12 => format!(
            "SELECT id FROM $ x WHERE {filter} ORDER BY {name} {direction}, id {direction} LIMIT 1, 4"
        ),
        _ => format!("SELECT * FROM $ x WHERE {filter} ORDER BY id {direction}"),
    }
}

#[test]
fn random_statements_have_the_same_results_with_and_without_keys() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(1, |it| it.parse().unwrap()) {
        let (mut session, mut rng) = (Stores::new(5).connect(), StdRng::seed_from_u64(seed));
        execute(
            &mut session,
            &format!(
                "CREATE TABLE plain ({DEFINITION}); CREATE TABLE keyed ({DEFINITION}, {KEYS})"
            ),
        )
        .unwrap();
        for id in 0..400 {
            let statement = statement(&mut rng, id);
            let [plain, keyed] =
                ["plain", "keyed"].map(|table| run(&mut session, &statement.replace('$', table)));
            assert!(!plain.starts_with("error"), "seed {seed}: {statement}: {plain}");
            assert_eq!(plain, keyed, "seed {seed}: {statement}");
        }
        assert!(run(&mut session, "COMMIT; CHECK TABLE keyed").ends_with("OK"), "seed {seed}");
    }
}

#[test]
fn statements_read_with_few_requests() {
    let reads = Arc::new(AtomicUsize::new(0));
    let counter = reads.clone();
    let mut session = connect(&Stores::new(100).server(Options::default(), move |event| {
        counter.fetch_add(matches!(event, Event::Send(Request::TxnRead(_))).into(), Relaxed);
        true
    }));
    let rows: Vec<String> = (1..=1000).map(|id| format!("({id}, {})", 1001 - id)).collect();
    execute(
        &mut session,
        &format!(
            "CREATE TABLE t (id INT PRIMARY KEY, k INT, KEY (k)); INSERT INTO t VALUES {}",
            rows.join(",")
        ),
    )
    .unwrap();
    for (query, result, reads_max) in [
        ("SELECT k FROM t WHERE id = 7", "994", 1),
        ("SELECT SUM(k) FROM t WHERE id IN (1, 500, 1000)", "1502", 1),
        ("SELECT COUNT(*) FROM t WHERE k BETWEEN 11 AND 60", "50", 2),
        ("SELECT id FROM t ORDER BY k DESC LIMIT 1", "1", 2),
        ("SELECT MAX(id) FROM t", "1000", 1),
        ("SELECT a.id FROM t a JOIN t b ON a.id = b.k WHERE b.id = 3", "998", 2),
        ("SELECT SUM(b.id) FROM t a JOIN t b ON a.k = b.id", "500500", 60),
    ] {
        reads.store(0, Relaxed);
        assert_eq!(run(&mut session, query), result, "{query}");
        assert!(reads.load(Relaxed) <= reads_max, "{query}: {reads:?} reads");
    }
}
