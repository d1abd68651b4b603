//! Programs change how much the stores send, and never the result.

use rand::prelude::*;
use sql::Session;

use crate::cluster::{Stores, execute, run};
use crate::plans::{COLUMNS, DEFINITION, condition, pick};

/// Uses of an `ENUM` and a `SET`, which are both text and numbers.
const WORDS: &[&str] = &[
    "x.e",
    "x.e",
    "x.w",
    "x.e + 0",
    "x.w & 2",
    "x.e = 'A'",
    "x.e > 'm'",
    "x.e = 2",
    "x.e IN ('z', '3')",
    "x.w = 'z,a'",
    "FIND_IN_SET('a', x.w)",
    "CONCAT(x.e, x.w)",
    "IFNULL(x.e, x.w)",
];

/// Conditions that the stores can check only after the first page, or never.
const SUBQUERIES: &[&str] = &[
    "x.d > (SELECT AVG(i) FROM t)",
    "x.i NOT IN (SELECT id FROM t WHERE id < 2)",
    "x.id % 2 OR x.i IN (SELECT id FROM t WHERE id < 2)",
    "x.d IN (SELECT d FROM t WHERE id < 3)",
    "EXISTS (SELECT * FROM t WHERE i = 2) AND x.id % 3",
    "x.i = (SELECT i FROM t WHERE id = x.id + 1)",
];

fn operand(rng: &mut StdRng) -> String {
    let [one, other] = [(); 2].map(|()| COLUMNS.choose(rng).unwrap().0);
    match rng.random_range(0..12) {
        0 => format!("x.{one} {} x.{other}", pick(rng, &[&["+", "/", "%", "<", "*"]])),
        1 => format!("{}(x.{one})", pick(rng, &[&["LOWER", "ABS", "LENGTH", "YEAR", "HEX"]])),
        2 => format!("CASE WHEN {} THEN x.{one} END", condition(rng, 0)),
        3 => pick(rng, &[&["x.added", "x.id % 4", "x.s COLLATE utf8mb4_bin"]]).to_owned(),
        4 => pick(rng, &[WORDS]).to_owned(),
        _ => format!("x.{one}"),
    }
}

pub(crate) fn query(rng: &mut StdRng) -> String {
    let ([a, b, c], direction) = ([(); 3].map(|()| operand(rng)), pick(rng, &[&["ASC", "DESC"]]));
    let filter = match rng.random_range(0..5) {
        0 => "TRUE".to_owned(),
        2 => pick(rng, &[SUBQUERIES]).to_owned(),
        1 => format!("id > {} AND {c}", rng.random_range(0..80)),
        _ => condition(rng, 1).replace('$', "t"),
    };
    let function = pick(rng, &[&["COUNT", "SUM", "AVG", "MIN", "MAX", "BIT_XOR", "BIT_AND"]]);
    match rng.random_range(0..8) {
        0 => format!("SELECT {a} FROM t x WHERE {filter} ORDER BY id {direction} LIMIT 9"),
        1 => format!("SELECT COUNT(*), {function}({a}) FROM t x WHERE {filter}"),
        2 | 3 => {
            format!("SELECT {a}, id, {function}({b}), COUNT(*) FROM t x WHERE {filter} GROUP BY 1")
        }
        4 => {
            format!("SELECT id, {a} FROM t x WHERE {filter} ORDER BY 2 {direction}, {b} LIMIT 1, 3")
        }
        5 => format!(
            "SELECT y.id, (SELECT {function}({a}) FROM t x WHERE x.id > y.id AND x.i = y.i) FROM t y LIMIT 4"
        ),
        6 => format!(
            "SELECT k, {function}(v), COUNT(*) FROM (SELECT {a} k, {b} v FROM t x WHERE {filter} UNION ALL SELECT NULL, 1 \
             UNION ALL SELECT {a}, {c} FROM t x WHERE id > 20) d GROUP BY k"
        ),
        _ => format!("SELECT DISTINCT {a} FROM t x WHERE {filter}"),
    }
}

pub(crate) fn insert(session: &mut Session, rng: &mut StdRng, id: usize) {
    let cells = COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(", ");
    execute(session, &format!("REPLACE INTO t (id, i, u, d, f, s, b, t) VALUES ({id}, {cells})"))
        .unwrap();
}

#[test]
fn random_queries_have_the_same_rows_with_and_without_pushdown() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let (stores, rng) = (Stores::new(6), &mut StdRng::seed_from_u64(seed));
        let (mut session, mut scanned) = (stores.connect(), [0, 0]);
        execute(&mut session, &format!("CREATE TABLE t ({DEFINITION}, PRIMARY KEY (id))")).unwrap();
        (0..60).for_each(|id| insert(&mut session, rng, id));
        execute(&mut session, "ALTER TABLE t ADD added INT DEFAULT 5").unwrap();
        (50..80).for_each(|id| insert(&mut session, rng, id));
        let words = "ALTER TABLE t ADD e ENUM('z', 'a', '3', 'M'), ADD w SET('z', 'a', 'M'); \
                     UPDATE t SET e = NULLIF(id % 5, 0), w = NULLIF(id % 9, 8)";
        execute(&mut session, words).unwrap();
        stores.split(25);
        for round in 0..400 {
            // The last ones are merged with the transaction's own writes.
            if round == 300 {
                execute(&mut session, "BEGIN; DELETE FROM t WHERE id % 7 = 3").unwrap();
                (75..85).for_each(|id| insert(&mut session, rng, id));
            }
            let query = query(rng);
            let [plain, pushed] = [0, 1].map(|is_on| {
                execute(&mut session, &format!("SET tinysql_pushdown = {is_on}")).unwrap();
                let rows = run(&mut session, &query);
                scanned[is_on] += stores.take_scanned();
                rows
            });
            // A row that the stores drop cannot overflow in the select list.
            assert!(
                plain == pushed || plain.starts_with("error 1690"),
                "seed {seed}: {query}\n{plain}\n--\n{pushed}"
            );
        }
        assert!(5 * scanned[1] < 4 * scanned[0], "seed {seed}: {scanned:?}");
    }
}

#[test]
fn the_stores_send_few_rows_and_leave_warnings_to_the_server() {
    let stores = Stores::new(1000);
    let mut session = stores.connect();
    let rows: Vec<String> = (1..=1000).map(|id| format!("({id}, {}, '{id}')", id % 3)).collect();
    let script = "CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(9)); INSERT INTO t VALUES (0, 0, 'x'),";
    execute(&mut session, &format!("{script} {}", rows.join(","))).unwrap();
    stores.split(600);
    for (query, result, scanned) in [
        ("SELECT COUNT(*) FROM t", "1001", 2),
        ("SELECT AVG(id) FROM t WHERE id > 0 GROUP BY k", "501.0000\n500.5000\n500.0000", 6),
        ("SELECT id FROM t ORDER BY s DESC LIMIT 2", "0\n999", 4),
        ("SELECT id FROM t WHERE s LIKE '77_' AND k = 0 LIMIT 1", "771", 3),
        (
            "SELECT id FROM t WHERE s = 5; SHOW WARNINGS",
            "Warning | 1292 | Truncated incorrect DOUBLE value: 'x'",
            2,
        ),
        ("DELETE FROM t WHERE s = 5", "error 1292: Truncated incorrect DOUBLE value: 'x'", 2),
    ] {
        stores.take_scanned();
        assert_eq!(
            (run(&mut session, query), stores.take_scanned()),
            (result.to_owned(), scanned),
            "{query}"
        );
    }
}

#[test]
fn ranges_that_share_a_request_return_their_own_rows_from_any_store() {
    for (page, region, is_ignored) in
        [(3, 999, false), (50, 70, false), (7, 999, true), (50, 70, true)]
    {
        let stores = Stores::new(page);
        let mut session = stores.connect();
        let rows: Vec<String> =
            (0..300).map(|id| format!("({}, {id}, {})", id / 5, id % 60)).collect();
        let script = "CREATE TABLE t (g INT, id INT, k INT, PRIMARY KEY (g, id), KEY (k)); INSERT INTO t VALUES";
        execute(&mut session, &format!("{script} {}", rows.join(","))).unwrap();
        stores.split(region);
        if is_ignored {
            stores.ignore_programs();
        }
        for prelude in
            ["SELECT 1", "BEGIN; UPDATE t SET k = 40 WHERE g = 8; DELETE FROM t WHERE id = 9"]
        {
            execute(&mut session, prelude).unwrap();
            for query in [
                "SELECT COUNT(*) FROM t WHERE k$ IN (1, 9, 10, 40, 59)",
                "SELECT id FROM t WHERE k$ IN (1, 9, 10, 40, 59) ORDER BY k, id",
                "SELECT g, SUM(k) FROM t WHERE g$ IN (1, 8, 30, 31, 59) GROUP BY g",
                "SELECT id FROM t WHERE g$ IN (1, 8, 30, 31, 59) LIMIT 12",
            ] {
                let expected = run(&mut session, &query.replace('$', " + 0"));
                stores.take_scanned();
                assert_eq!(run(&mut session, &query.replace('$', "")), expected, "{page}: {query}");
                assert!(stores.take_scanned() < 200, "{page}: {query}");
            }
        }
    }
}

#[test]
fn a_sum_that_overflows_within_one_piece_is_an_error() {
    let mut session = Stores::new(1000).connect();
    let script = "CREATE TABLE t (id INT PRIMARY KEY, d DECIMAL(65, 30)); INSERT INTO t VALUES (1, 9e34), (2, 9e34)";
    execute(&mut session, script).unwrap();
    for is_on in [0, 1] {
        let sum =
            run(&mut session, &format!("SET tinysql_pushdown = {is_on}; SELECT SUM(d) FROM t"));
        assert!(sum.starts_with("error 1690"), "{is_on}: {sum}");
    }
}

#[test]
fn many_small_groups_are_read_in_the_order_of_an_index() {
    let mut session = Stores::new(1000).connect();
    let rows: Vec<String> =
        (0..8000).map(|id| format!("({id}, {}, {})", id * 7 % 7000, id % 3)).collect();
    let script = "CREATE TABLE t (id INT PRIMARY KEY, k INT, few INT, KEY (k), KEY (few)); INSERT INTO t VALUES";
    execute(
        &mut session,
        &format!(
            "{script} {}; UPDATE t SET k = id WHERE id > 1500; ANALYZE TABLE t",
            rows.join(",")
        ),
    )
    .unwrap();
    for (query, method) in [
        (
            "SELECT k, COUNT(*), MAX(id) FROM t GROUP BY k$ HAVING COUNT(*) > 1 ORDER BY 2, 1",
            "Aggregate in order",
        ),
        ("SELECT k, SUM(few) FROM t GROUP BY k$", "in the stores: aggregate"),
        ("SELECT few, COUNT(*) FROM t GROUP BY few$", "in the stores: aggregate"),
    ] {
        let plan = run(&mut session, &format!("EXPLAIN {}", query.replace('$', "")));
        assert!(plan.contains(method), "{plan}");
        let [chosen, hashed] = ["", " + 0"].map(|it| run(&mut session, &query.replace('$', it)));
        assert!(chosen == hashed && chosen.lines().count() > 2, "{query}");
    }
}
