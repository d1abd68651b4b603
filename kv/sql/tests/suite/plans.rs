//! Indexes change what is read, and never the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proto::Request;
use rand::prelude::*;
use sql::Options;

use crate::cluster::{Event, Stores, connect, execute, run};

/// Columns, the values that are stored in them, and further ones with which they are compared.
pub(crate) const COLUMNS: [(&str, &[&str], &[&str]); 7] = [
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

pub(crate) const DEFINITION: &str =
    "id INT, i INT, u BIGINT UNSIGNED, d DECIMAL(6,2), f DOUBLE, s TEXT, b BLOB, t DATE";
pub(crate) const KEYS: &str =
    "PRIMARY KEY (id), KEY (i, s), KEY (u), KEY (d), KEY (f), KEY (s), KEY (b, i), UNIQUE (t, id)";

pub(crate) fn pick(rng: &mut StdRng, lists: &[&[&'static str]]) -> &'static str {
    lists.concat().choose(rng).unwrap()
}

pub(crate) fn condition(rng: &mut StdRng, depth: u32) -> String {
    let (name, stored, others) = COLUMNS.choose(rng).unwrap();
    let [a, b] = [(); 2].map(|()| pick(rng, &[stored, others, &["NULL"]]));
    let [one, other] = [(); 2].map(|()| pick(rng, &[&["=", "<", "<=", ">", ">=", "<>"]]));
    if rng.random_ratio(1, 3) {
        return respelled(rng, depth);
    }
    match rng.random_range(0..7 + 4 * depth) {
        0 | 1 => format!("x.{name} {one} {a}"),
        2 => format!("({a} {one} x.{name} OR x.{name} {other} {b})"),
        3 => format!("x.{name} BETWEEN {a} AND {b}"),
        4 => format!("x.{name} IN ({a}, {b})"),
        5 => format!("(x.{name} IS NULL OR x.{name} = {a})"),
        6 => format!("x.{name} LIKE {}", pick(rng, &[&["'a%'", "'A_'", "'abcdefgh%'", "'1%'"]])),
        7 => format!("({} OR {})", condition(rng, depth - 1), condition(rng, depth - 1)),
        8 => {
            let inner = pick(rng, &[&[name, "i", "s", "id"]]);
            format!("x.{name} IN (SELECT {inner} FROM $ x WHERE {})", condition(rng, 0))
        }
        _ => format!("{} AND {}", condition(rng, depth - 1), condition(rng, depth - 1)),
    }
}

/// Returns a condition that reaches a key only after the planner has rewritten it.
fn respelled(rng: &mut StdRng, depth: u32) -> String {
    let (name, stored, others) = COLUMNS.choose(rng).unwrap();
    let [a, b, c] = [(); 3].map(|()| pick(rng, &[stored, stored, others, &["NULL"]]));
    let [i, j] = [(); 2].map(|()| pick(rng, &[COLUMNS[0].1]));
    let [s, t] = [(); 2].map(|()| pick(rng, &[COLUMNS[4].1, &["NULL"]]));
    let (symbol, id) = (pick(rng, &[&["<", "<=", ">", ">=", "<>"]]), rng.random_range(0..60));
    let constant = pick(rng, &[&["1 = 0", "1 = 1", "NULL", "'a' IS NULL", "NOT NULL"]]);
    let side = pick(rng, &[&["<", ">"]]);
    match rng.random_range(0..15) {
        0 => format!("NOT ({})", condition(rng, depth.saturating_sub(1))),
        1 => format!("x.{name} NOT IN ({a}, {b}, {c})"),
        2 => format!("x.{name} IS NOT NULL"),
        3 => format!("x.{name} <=> {a}"),
        4 => format!("({constant} OR {})", condition(rng, 0)),
        5 => format!("NOT ({constant} AND {})", condition(rng, 0)),
        6 => format!("(x.i, x.s, x.id) {symbol} ({i}, {s}, {id})"),
        7 => format!("(x.{name}, x.id) {symbol} ({a}, {id})"),
        8 => format!("(x.i, x.s) IN (({i}, {s}), ({j}, {t}), (NULL, 'a'))"),
        9 => format!("x.{name} <=> {a} AND x.id {symbol} {id}"),
        10 => format!("x.s {} BINARY {s}", pick(rng, &[&["=", "LIKE"]])),
        12 => format!("x.{name} {side}= {a} AND (x.{name} {side} {b} OR x.id {symbol} {id})"),
        13 => format!("x.i {side}= {i} AND (x.i {side} {j} OR x.s {symbol} {s})"),
        11 => {
            let patterns = ["'!a%' ESCAPE '!'", "'aa%' ESCAPE 'a'", "'\\\\a%'", "CONCAT('A', '%')"];
            format!("x.{} LIKE {}", pick(rng, &[&["s", "b"]]), pick(rng, &[&patterns]))
        }
        _ => pick(rng, &[&["x.i", "NOT x.i", "x.u IS FALSE", "x.i IS NOT TRUE"]]).to_owned(),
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
        7 => format!(
            "SELECT {} FROM $ x WHERE {filter}",
            pick(rng, &[&["MIN(d)", "MAX(d)", "MIN(u), MAX(d), MAX(id)"]])
        ),
        8..12 => format!(
            "SELECT id FROM $ x WHERE {filter} ORDER BY {name} {direction}, id {direction} LIMIT 1, 4"
        ),
        12 | 13 => {
            let [second, last] = [(); 2].map(|()| pick(rng, &[&["ASC", "DESC"]]));
            let order = match rng.random_ratio(1, 2) {
                true => format!("{name} {direction}, id {last}"),
                false => format!("i {direction}, s {second}, id {last}"),
            };
            let (filter, count) =
                (if rng.random_ratio(1, 2) { "TRUE" } else { &filter }, rng.random_range(1..30));
            format!("SELECT id FROM $ x WHERE {filter} ORDER BY {order} LIMIT {count}")
        }
        15 => format!(
            "SELECT y.id, (SELECT x.id FROM $ x WHERE x.i = y.i ORDER BY x.s {direction}, x.id {} LIMIT 1) FROM $ y ORDER BY y.id",
            pick(rng, &[&["ASC", "DESC"]]),
        ),
        14 => format!(
            "SELECT x.id FROM $ x JOIN $ y ON y.id = {} AND x.{name} {} y.{name} WHERE {filter} \
             ORDER BY y.i, x.{other} {direction}, x.id {direction} LIMIT 3",
            rng.random_range(0..20),
            pick(rng, &[&["=", "<", "<>"]]),
        ),
        _ => format!("SELECT * FROM $ x WHERE {filter} ORDER BY id {direction}"),
    }
}

#[test]
fn random_statements_have_the_same_results_with_and_without_keys() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let (mut session, mut rng) = (Stores::new(5).connect(), StdRng::seed_from_u64(seed));
        execute(
            &mut session,
            &format!(
                "CREATE TABLE plain ({DEFINITION}); CREATE TABLE keyed ({DEFINITION}, {KEYS})"
            ),
        )
        .unwrap();
        for id in 0..400 {
            if id == 200 {
                execute(&mut session, "ANALYZE TABLE plain, keyed").unwrap();
            }
            let statement = statement(&mut rng, id);
            let [plain, keyed] =
                ["plain", "keyed"].map(|table| run(&mut session, &statement.replace('$', table)));
            assert!(!plain.starts_with("error"), "seed {seed}: {statement}: {plain}");
            assert_eq!(plain, keyed, "seed {seed}: {statement}");
        }
        assert!(run(&mut session, "COMMIT; CHECK TABLE keyed").ends_with("OK"), "seed {seed}");
    }
}

/// No filter repeats what the bounds of a primary key enforce.
#[test]
fn conditions_on_a_primary_key_of_any_type_select_the_same_rows() {
    let (mut session, rng) = (Stores::new(50).connect(), &mut StdRng::seed_from_u64(1));
    execute(&mut session, &format!("CREATE TABLE plain ({DEFINITION})")).unwrap();
    for id in 0..20 {
        let cells = COLUMNS.map(|it| pick(rng, &[it.1])).join(", ");
        execute(&mut session, &format!("INSERT INTO plain VALUES ({id}, {cells})")).unwrap();
    }
    let definition = DEFINITION.replace("TEXT", "VARCHAR(9)").replace("BLOB", "VARBINARY(9)");
    for (name, ..) in COLUMNS {
        let script = format!(
            "CREATE TABLE {name} ({definition}, PRIMARY KEY ({name}, id)); INSERT INTO {name} SELECT * FROM plain"
        );
        execute(&mut session, &script).unwrap();
        let conditions = std::iter::repeat_with(|| condition(rng, 0));
        for filter in conditions.filter(|it| it.contains(&format!("x.{name}"))).take(30) {
            let [plain, keyed] = ["plain", name].map(|table| {
                run(&mut session, &format!("SELECT id FROM {table} x WHERE {filter} ORDER BY id"))
            });
            assert_eq!(plain, keyed, "{filter}");
        }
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
        ("SELECT MIN(id), MAX(id), MAX(k) FROM t", "1 | 1000 | 1000", 4),
        ("SELECT k FROM t WHERE id IN (SELECT id FROM t WHERE k = 7)", "7", 3),
        ("SELECT SUM(id) FROM t WHERE id = 1 OR k = 1", "1001", 3),
        ("SELECT SUM(k) FROM t WHERE id IN ('1', 2, 3.0, NULL)", "2997", 1),
        ("SELECT a.id FROM t a JOIN t b ON a.id = b.k WHERE b.id = 3", "998", 2),
        ("SELECT SUM(b.id) FROM t a JOIN t b ON a.k = b.id", "500500", 60),
    ] {
        reads.store(0, Relaxed);
        assert_eq!(run(&mut session, query), result, "{query}");
        assert!(reads.load(Relaxed) <= reads_max, "{query}: {reads:?} reads");
    }
}

/// Returns a session with 3,000 orders of 30 customers, nearly all of which are done.
fn shop(stores: &Arc<Stores>) -> (Arc<sql::Instance>, sql::Session) {
    let server = stores.server(Options::default(), |_| true);
    let mut session = connect(&server);
    let order =
        |id| format!("({id}, {}, '{}')", id % 30, if id % 1000 == 0 { "open" } else { "done" });
    let script = format!(
        "CREATE TABLE orders (id INT PRIMARY KEY, customer INT, state VARCHAR(9), KEY (state), KEY (customer)); \
         CREATE TABLE customers (id INT PRIMARY KEY, name INT); \
         INSERT INTO orders VALUES {}; INSERT INTO customers SELECT id, id FROM orders WHERE id < 30",
        (0..3000).map(order).collect::<Vec<_>>().join(",")
    );
    execute(&mut session, &script).unwrap();
    (server, session)
}

fn first_scan(session: &mut sql::Session, query: &str) -> String {
    let plan = run(session, &format!("EXPLAIN {query}"));
    let scan = plan.lines().find(|it| it.contains(" scan of ")).unwrap_or(&plan);
    scan.trim().split(':').next().unwrap().to_owned()
}

#[test]
fn statistics_choose_indexes_and_the_order_of_joins() {
    let (_, mut session) = shop(&Stores::new(1000));
    let cases = [
        (
            "SELECT * FROM orders WHERE state = 'done' AND customer = 7",
            "orders by state",
            "orders by customer",
        ),
        (
            "SELECT * FROM orders WHERE state = 'open' AND customer = 7",
            "orders by state",
            "orders by state",
        ),
        ("SELECT * FROM orders WHERE state = 'done'", "orders by state", "orders"),
        ("SELECT * FROM orders WHERE id > 5 AND customer > 28", "orders", "orders by customer"),
        (
            "SELECT * FROM orders JOIN customers c ON customer = c.id WHERE state = 'done' AND name = 3",
            "orders by state",
            "customers",
        ),
    ];
    let mut scans = |script| {
        run(&mut session, script);
        cases.map(|it| first_scan(&mut session, it.0).split_once(" of ").unwrap().1.to_owned())
    };
    assert_eq!(scans("SELECT 1"), cases.map(|it| it.1));
    assert_eq!(scans("ANALYZE TABLE orders, customers"), cases.map(|it| it.2));
}

#[test]
fn statistics_are_gathered_and_renewed_without_a_request() {
    let stores = Stores::new(1000);
    let ((server, mut session), query) =
        (shop(&stores), "SELECT * FROM orders WHERE state = 'done'");
    assert_eq!(first_scan(&mut session, query), "Range scan of orders by state");
    server.refresh_statistics().unwrap();
    assert_eq!(first_scan(&mut session, query), "Full scan of orders");
    execute(&mut session, "UPDATE orders SET state = 'lost' WHERE id > 5").unwrap();
    server.refresh_statistics().unwrap();
    assert_eq!(first_scan(&mut session, query), "Range scan of orders by state");

    let other = stores.server(Options::default(), |_| true);
    let (mut session, query) = (connect(&other), "SELECT * FROM orders WHERE state = 'lost'");
    first_scan(&mut session, query);
    stores.take_scanned();
    other.refresh_statistics().unwrap();
    assert_eq!(first_scan(&mut session, query), "Full scan of orders");
    assert!(stores.take_scanned() < 10, "another server reads the statistics, not the table");
}

/// As when one of its regions has lost its majority.
#[test]
fn a_table_that_cannot_be_read_keeps_no_other_from_its_statistics() {
    let stores = Stores::new(1000);
    let script = "CREATE TABLE t LIKE orders; INSERT INTO t SELECT * FROM orders";
    execute(&mut shop(&stores).1, script).unwrap();
    let lost = std::sync::OnceLock::new();
    let server = stores.server(Options::default(), move |event| match event {
        Event::Send(Request::TxnRead(proto::txn::Read::Scan { start, .. })) if start[0] == b't' => {
            lost.get_or_init(|| start.clone()) != start
        }
        _ => true,
    });
    let mut session = connect(&server);
    let mut scans = || {
        let query = |table| format!("SELECT * FROM {table} WHERE state = 'done'");
        ["orders", "t"].map(|table| first_scan(&mut session, &query(table)))
    };
    assert_eq!(scans(), ["Range scan of orders by state", "Range scan of t by state"]);
    server.refresh_statistics().unwrap_err();
    assert_eq!(scans(), ["Range scan of orders by state", "Full scan of t"]);
}

#[test]
fn a_value_that_the_sample_lacks_is_found_by_its_index() {
    let (_, mut session) = shop(&Stores::new(1000));
    let script = "UPDATE orders SET state = IF(id % 2, 'done', 'lost'); ANALYZE TABLE orders";
    execute(&mut session, script).unwrap();
    let mut scan =
        |it| first_scan(&mut session, &format!("SELECT * FROM orders WHERE state = {it}"));
    assert_eq!(scan("'open'"), "Range scan of orders by state");
    assert_eq!(scan("'done'"), "Full scan of orders");
}

#[test]
fn an_index_on_a_new_column_is_used_at_once_and_then_analyzed() {
    let (server, mut session) = shop(&Stores::new(1000));
    let script =
        "ANALYZE TABLE orders; ALTER TABLE orders ADD token INT DEFAULT 0, ADD KEY (token)";
    execute(&mut session, script).unwrap();
    let mut scan =
        |it| first_scan(&mut session, &format!("SELECT * FROM orders WHERE token = {it}"));
    assert_eq!([5, 0].map(&mut scan), ["Range scan of orders by token"; 2]);
    server.refresh_statistics().unwrap();
    assert_eq!([5, 0].map(&mut scan), ["Range scan of orders by token", "Full scan of orders"]);
}

/// A server forgets at a restart how many rows it has written.
#[test]
fn a_server_renews_the_statistics_of_a_small_table_once() {
    let stores = Stores::new(1000);
    let (_, mut session) = shop(&stores);
    let script = "CREATE TABLE t LIKE orders; ANALYZE TABLE t; INSERT INTO t SELECT * FROM orders";
    execute(&mut session, script).unwrap();
    let restarted = stores.server(Options::default(), |_| true);
    let (mut session, query) = (connect(&restarted), "SELECT * FROM t WHERE customer = 7");
    first_scan(&mut session, query);
    restarted.refresh_statistics().unwrap();
    assert_eq!(first_scan(&mut session, query), "Range scan of t by customer");
}

#[test]
fn explain_analyze_counts_the_rows_and_requests_of_each_operator() {
    let (_, mut session) = shop(&Stores::new(1000));
    let plan = run(
        &mut session,
        "EXPLAIN ANALYZE SELECT * FROM orders WHERE customer = 7 AND id + 0 > 2000 LIMIT 5",
    );
    let work = plan
        .lines()
        .filter_map(|it| Some((it.split_whitespace().next()?, it.split_once("(rows=")?.1)));
    let work: Vec<_> =
        work.map(|(name, it)| format!("{name} {}", it.split_once(" time=").unwrap().0)).collect();
    assert_eq!(
        work,
        ["Limit 5 requests=6", "Filter: 5 requests=6", "Range 72 requests=6"],
        "{plan}"
    );
    assert!(run(&mut session, "EXPLAIN ANALYZE DELETE FROM orders").starts_with("error 1235"));
}
