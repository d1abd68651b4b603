//! A query that a key can answer reads little, however a program spells it.

use std::sync::Arc;

use rand::prelude::*;
use sql::Session;

use crate::cluster::{Stores, execute, run};
use crate::plans::pick;

const ROWS: usize = 6000;

/// The same events in the tables `keyed`, which has statistics, and `plain`, which has no index.
struct Events {
    session: Session,
    stores: Arc<Stores>,
}

impl Events {
    fn new(plain_rows: usize) -> Events {
        let stores = Stores::new(1000);
        let mut session = stores.connect();
        let row = |id: usize| {
            let state = ["'new'", "'Sent'", "NULL", "'sent'"].get(id % 100).unwrap_or(&"'done'");
            let at = if id.is_multiple_of(7) { "NULL".to_owned() } else { (id / 3).to_string() };
            format!("({id}, {}, {state}, {at}, 'e_{id}', {})", id % 600, id.is_multiple_of(500))
        };
        let rows: Vec<String> = (0..ROWS).map(row).collect();
        let columns =
            "id INT PRIMARY KEY, user INT, state VARCHAR(9), at INT, name VARCHAR(9), flag BOOL";
        let keys = "KEY (user), KEY (state, at), KEY (name), KEY (flag), KEY ((user * 2))";
        let script = format!(
            "CREATE TABLE keyed ({columns}, {keys}); CREATE TABLE plain ({columns}); \
             INSERT INTO keyed VALUES {}; INSERT INTO plain VALUES {}; ANALYZE TABLE keyed",
            rows.join(","),
            rows[..plain_rows].join(",")
        );
        execute(&mut session, &script).unwrap();
        Events { session, stores }
    }

    /// Runs a statement on one of the tables in place of `$`. Returns its result, and the pairs that scans have returned.
    fn measure(&mut self, statement: &str, table: &str) -> (String, usize) {
        self.stores.take_scanned();
        (run(&mut self.session, &statement.replace('$', table)), self.stores.take_scanned())
    }
}

/// Conditions with the number of their rows, which is all that their scans may read.
const CONDITIONS: &[(&str, usize)] = &[
    ("1 = 0", 0),
    ("user > 5 AND NULL", 0),
    ("('a' IS NULL OR user = 5) AND (NULL IS NULL OR at = 1)", 10),
    ("NOT (id > 9)", 10),
    ("id NOT BETWEEN 5 AND 5994", 10),
    ("NOT (user <> 5 AND 1 = 1)", 10),
    ("user <=> 5", 10),
    ("state <=> NULL", 60),
    ("state <> 'done'", 180),
    ("state NOT IN ('done', 'sent')", 60),
    ("flag", 12),
    ("flag IS TRUE", 12),
    ("state IS NULL AND at > 1900", 2),
    ("state = 'new' AND at IS NULL AND id < 5000", 8),
    ("user = 5 AND id > 5000", 1),
    ("(state, at) <= ('done', 2)", 4),
    ("(state, at) IN (('done', 3), ('new', 100), ('sent', 34))", 5),
    ("(user, id) > (599, 5000)", 2),
    ("name = BINARY 'e_77'", 1),
    ("name LIKE BINARY 'e\\\\_599%'", 11),
    ("name LIKE CONCAT('e/_599', '%') ESCAPE '/'", 11),
    ("user * 2 = 10", 10),
    ("user * 2 IN (10, 11, 12)", 20),
];

/// Queries with their results, and the most pairs that they may read.
const QUERIES: &[(&str, &str, usize)] = &[
    ("SELECT DISTINCT state FROM $", "NULL\ndone\nnew\nsent", 16),
    ("SELECT COUNT(DISTINCT state) FROM $", "3", 16),
    (
        "SELECT MIN(at), MAX(at) FROM $ WHERE state IS NOT NULL GROUP BY state",
        "1 | 1999\n33 | 1966\n0 | 1967",
        32,
    ),
    ("SELECT MIN(at) FROM $ WHERE state = 'done'", "1", 1),
    ("SELECT COUNT(*) FROM $ GROUP BY user HAVING user = 5 AND COUNT(*) > 1", "10", 10),
    ("SELECT id FROM $ WHERE state IS NULL ORDER BY at DESC LIMIT 1", "5902", 1),
    ("SELECT id FROM $ ORDER BY user DESC, id LIMIT 2", "599\n1199", 20),
    ("SELECT EXISTS (SELECT 1 FROM $ WHERE id > 5)", "1", 1),
    (
        "SELECT n FROM $ e LEFT JOIN (SELECT user, COUNT(*) n FROM $ GROUP BY user) d ON d.user = e.id \
         WHERE id IN (5, 600)",
        "10\nNULL",
        10,
    ),
    (
        "SELECT SUM(n) FROM (SELECT user, id + 1 n FROM $ UNION ALL SELECT id, 1 FROM $) d JOIN $ e ON d.user = e.id \
         WHERE e.id = 0",
        "27011",
        10,
    ),
    (
        "SELECT e.id FROM $ e LEFT JOIN $ f ON f.user = e.id WHERE e.id = 5 AND f.id IS NULL",
        "(no rows)",
        1,
    ),
    ("SELECT n FROM (SELECT id, at + 1 n FROM $) d ORDER BY id DESC LIMIT 1", "NULL", 1),
    (
        "SELECT f.id FROM $ e LEFT JOIN $ f ON f.user = e.id WHERE e.id = 5 AND f.at IS NULL",
        "3605",
        10,
    ),
    ("SELECT MAX(id) FROM (SELECT id, at + 1 n FROM $) d", "5999", 1),
    (
        "SELECT n FROM (SELECT user, COUNT(*) n FROM $ GROUP BY user) d ORDER BY user LIMIT 1",
        "10",
        400,
    ),
    (
        "WITH c AS (SELECT * FROM $) SELECT (SELECT COUNT(*) FROM c WHERE user = e.id) FROM $ e WHERE id = 5",
        "10",
        10,
    ),
    (
        "SELECT id FROM $ WHERE id = 5 AND id IN (SELECT user FROM $ GROUP BY user HAVING COUNT(*) > 9)",
        "5",
        20,
    ),
    (
        "SELECT id FROM $ WHERE id = 5 AND id IN (SELECT e.user FROM $ e JOIN $ f ON f.id = e.at)",
        "5",
        10,
    ),
    ("SELECT id FROM $ e WHERE id = 5 AND id IN (SELECT user FROM $ WHERE at > e.at)", "5", 10),
    (
        "SELECT COUNT(*) FROM $ e WHERE user IN (SELECT at FROM $ WHERE id = 30 AND id < e.id)",
        "9",
        10,
    ),
    (
        "SELECT id FROM $ e WHERE EXISTS (SELECT 1 FROM $ f JOIN $ g ON g.id = f.at WHERE g.user = e.id AND f.id = 30)",
        "10",
        1,
    ),
    (
        "SELECT COUNT(*) FROM $ WHERE (user, id) IN (SELECT id, id + 600 FROM $ WHERE id < 2)",
        "2",
        22,
    ),
    (
        "SELECT e.id, COUNT(*) n FROM $ e LEFT JOIN $ f ON f.user = e.id GROUP BY e.id HAVING n > 1 ORDER BY e.name LIMIT 1",
        "0 | 10",
        30,
    ),
    ("SELECT COUNT(DISTINCT e.id) FROM $ e LEFT JOIN $ f ON f.at = e.id WHERE e.id < 3", "3", 3),
    (
        "SELECT e.id FROM $ e JOIN $ f ON f.id = e.user WHERE f.id > 597 ORDER BY e.user, e.id LIMIT 1",
        "598",
        1,
    ),
    (
        "SELECT COUNT(f.at) FROM $ e JOIN $ f ON f.user BETWEEN e.id AND e.id + 1 WHERE e.id = 5",
        "18",
        20,
    ),
    ("SELECT id FROM $ WHERE user = 599 OR name = 'x' ORDER BY id LIMIT 3, 1", "2399", 10),
    (
        "BEGIN; DELETE FROM $ WHERE id = 2; SELECT DISTINCT state FROM $",
        "NULL\ndone\nnew\nsent",
        16,
    ),
    ("ROLLBACK; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT MAX(id) FROM $", "5999", 1),
];

#[test]
fn a_query_reads_only_the_keys_that_it_needs() {
    let mut events = Events::new(1);
    // The stores then return all that they read.
    execute(&mut events.session, "SET tinysql_pushdown = OFF").unwrap();
    let counts = CONDITIONS.iter().map(|(condition, rows)| {
        (format!("SELECT COUNT(name) FROM $ WHERE {condition}"), rows.to_string(), *rows)
    });
    let queries = QUERIES.iter().map(|it| (it.0.to_owned(), it.1.to_owned(), it.2));
    let faults = counts.chain(queries).filter_map(|(query, expected, pairs_max)| {
        let (result, pairs) = events.measure(&query, "keyed");
        (result != expected || pairs > pairs_max)
            .then(|| format!("{query}: {result:?}, {pairs} pairs"))
    });
    assert_eq!(faults.collect::<Vec<_>>().join("\n"), "");

    execute(&mut events.session, "SET tinysql_pushdown = ON").unwrap();
    for (query, expected, pairs_max) in [
        ("SELECT COUNT(*) FROM (SELECT * FROM $ ORDER BY at) d", "6000", 10),
        ("BEGIN; DELETE FROM $ WHERE id IN (7, 8, 5000); SELECT COUNT(*) FROM $", "5997", 10),
        ("ROLLBACK; SELECT COUNT(*) FROM $ WHERE state IN ('new', 'sent')", "180", 2),
        (
            "SELECT COUNT(*) FROM $ WHERE id < 900 AND id + 0 NOT IN (SELECT flag FROM $)",
            "898",
            920,
        ),
    ] {
        let (result, pairs) = events.measure(query, "keyed");
        assert!(result == expected && pairs <= pairs_max, "{query}: {result}, {pairs} pairs");
    }

    // The statistics cannot know that this user has most of the events.
    execute(&mut events.session, "UPDATE keyed SET user = 0 WHERE id < 1500").unwrap();
    let repeated = "SELECT SUM(n) FROM $ e JOIN (SELECT user, COUNT(*) n FROM $ GROUP BY user) d USING (user) \
                    WHERE id < 50";
    let (result, pairs) = events.measure(repeated, "keyed");
    assert!(result == "75350" && pairs < ROWS, "{result}, {pairs} pairs");
}

fn query(rng: &mut StdRng) -> String {
    let (user, at) = (rng.random_range(0..12), rng.random_range(0..40));
    let direction = pick(rng, &[&["ASC", "DESC"]]);
    let states =
        ["TRUE", "state <> 'done'", "state > 'done'", "state IN ('SENT', 'x')", "state IS NULL"];
    let filter = pick(rng, &[&states, &["state IS NOT NULL", "state NOT IN ('done', 'new')"]]);
    let ends = pick(rng, &[&["MIN(at)", "MAX(at)", "MIN(at), MAX(at)", "COUNT(DISTINCT state)"]]);
    let derived = pick(
        rng,
        &[&[
            "SELECT user, COUNT(*) n FROM $ GROUP BY user",
            "SELECT user, MAX(at) n FROM $ WHERE id > 9 GROUP BY user HAVING n > 5",
            "SELECT user, RANK() OVER (PARTITION BY user ORDER BY id) n FROM $",
            "SELECT user, RANK() OVER (ORDER BY id) n FROM $",
            "SELECT DISTINCT user, flag + 1 n FROM $",
            "SELECT user, at n FROM $ UNION SELECT id, flag FROM $",
        ]],
    );
    match rng.random_range(0..16) {
        0 | 1 => format!("SELECT {ends} FROM $ WHERE {filter} GROUP BY state ORDER BY state"),
        2 => format!(
            "SELECT {ends} FROM $ WHERE {filter} AND at < {at} GROUP BY state ORDER BY state"
        ),
        3 => format!(
            "SELECT LOWER(state) FROM (SELECT DISTINCT state FROM $ WHERE {filter}) d ORDER BY 1"
        ),
        4 => format!(
            "SELECT id FROM $ WHERE {filter} ORDER BY user {direction}, at, id DESC LIMIT {user}, 3"
        ),
        5 | 6 => format!(
            "SELECT id, n FROM $ e {} JOIN ({derived}) d ON d.user = e.at WHERE id < {at} ORDER BY 1, 2",
            pick(rng, &[&["LEFT", "INNER"]])
        ),
        7 => format!(
            "SELECT e.id FROM $ e LEFT JOIN $ f ON f.user = e.at AND f.at > {at} WHERE f.{} IS NULL ORDER BY 1",
            pick(rng, &[&["id", "user", "state"]])
        ),
        8 => format!(
            "SELECT id FROM $ e WHERE NOT EXISTS (SELECT 1 FROM $ WHERE user = e.at AND {filter} AND {}) ORDER BY 1",
            pick(rng, &[&["TRUE", "id > e.id"]])
        ),
        9 => format!("SELECT id, at IN (SELECT user FROM $ WHERE {filter}) FROM $ ORDER BY 1"),
        10 => format!(
            "SELECT user, n FROM ({derived}) d ORDER BY user {direction}, n LIMIT {user}, 2"
        ),
        11 => format!(
            "SELECT id, at IN (SELECT user FROM ({derived}) d WHERE n > {}) FROM $ e WHERE id < {at} ORDER BY 1",
            pick(rng, &[&["3", "e.user"]])
        ),
        12 => format!(
            "SELECT id, (SELECT COUNT(*) FROM $ f JOIN ({derived}) d ON d.user = f.at WHERE f.user = e.id) \
             FROM $ e WHERE id < {user} ORDER BY 1"
        ),
        13 => format!(
            "SELECT e.id, COUNT(f.id) n FROM $ e LEFT JOIN $ f ON f.user = e.at WHERE e.user > {user} \
             GROUP BY e.id HAVING n <> 1 ORDER BY e.user {direction}, e.id {direction} LIMIT 4"
        ),
        14 => format!(
            "SELECT COUNT({}e.id) FROM $ e LEFT JOIN $ f ON f.user = e.at",
            pick(rng, &[&["", "DISTINCT "]])
        ),
        _ => format!("SELECT COUNT(*) FROM $ GROUP BY state HAVING {filter} ORDER BY state"),
    }
}

/// The statistics are those of a large table, so that the plans are, too.
#[test]
fn the_plans_for_large_tables_give_the_same_rows_on_any_data() {
    const KEPT: usize = 150;
    let mut events = Events::new(KEPT);
    execute(&mut events.session, &format!("DELETE FROM keyed WHERE id >= {KEPT}")).unwrap();
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let rng = &mut StdRng::seed_from_u64(seed);
        for round in 0..120 {
            let statement = match round {
                // The last ones are merged with the transaction's own writes.
                100 => "BEGIN".to_owned(),
                119 => "COMMIT".to_owned(),
                _ if round % 6 == 0 => format!(
                    "UPDATE $ SET state = {}, user = id % {}, at = NULLIF(id % 31, {}) WHERE id % 5 = {}",
                    pick(rng, &[&["NULL", "'done'", "'SENT'", "id", "id % 9"]]),
                    rng.random_range(1..30),
                    rng.random_range(0..9),
                    rng.random_range(0..5)
                ),
                _ => query(rng),
            };
            let [plain, keyed] = ["plain", "keyed"].map(|it| events.measure(&statement, it).0);
            assert!(!plain.starts_with("error"), "seed {seed}: {statement}: {plain}");
            assert_eq!(plain, keyed, "seed {seed}: {statement}");
        }
    }
}

#[test]
fn a_loose_scan_passes_over_an_entry_that_a_newer_own_row_has_replaced() {
    let mut events = Events::new(1);
    execute(&mut events.session, "BEGIN; SELECT 1 FROM keyed WHERE id = 0").unwrap();
    let newer = "UPDATE keyed SET at = 77 WHERE state = 'done' AND at IN (1, 1999)";
    execute(&mut events.stores.connect(), newer).unwrap();
    let script = "UPDATE $ SET name = '' WHERE state = 'done' AND at = 77; \
                  SELECT MIN(at), MAX(at) FROM $ WHERE state = 'done' GROUP BY state";
    assert_eq!(events.measure(script, "keyed").0, "2 | 1998");
}

#[test]
fn a_timestamp_keeps_its_index_in_any_time_zone() {
    let stores = Stores::new(1000);
    let mut session = stores.connect();
    let rows: Vec<_> = (1..=60).map(|id| format!("({id}, FROM_UNIXTIME({id}))")).collect();
    let script = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP, KEY (at)); INSERT INTO t VALUES (0, NULL), {}; \
         SET time_zone = '+08:00', tinysql_pushdown = OFF",
        rows.join(",")
    );
    execute(&mut session, &script).unwrap();
    for (query, expected) in [
        ("SELECT * FROM t ORDER BY at DESC LIMIT 1", "60 | 1970-01-01 08:01:00"),
        ("SELECT MAX(at) FROM t", "1970-01-01 08:01:00"),
        ("SELECT id FROM t WHERE at IS NULL", "0"),
        ("SELECT id FROM t WHERE at > (SELECT at FROM t WHERE id = 59)", "60"),
    ] {
        stores.take_scanned();
        assert_eq!((&*run(&mut session, query), stores.take_scanned()), (expected, 1), "{query}");
    }
}

#[test]
fn any_and_all_agree_with_a_comparison_of_each_row() {
    let mut session = Stores::new(100).connect();
    let script = "CREATE TABLE t (id INT, n INT, d DECIMAL(3, 1)); \
                  INSERT INTO t VALUES (1, 3, 3), (2, 1, 2.5), (3, 5, 1), (4, 3, 4), (5, NULL, NULL)";
    execute(&mut session, script).unwrap();
    for (symbol, last) in
        ["=", "<>", "<", "<=", ">", ">="].iter().flat_map(|it| (0..6).map(move |last| (it, last)))
    {
        let each =
            format!("(SELECT MAX(COALESCE(2 * (e.n {symbol} d), 1)) FROM t WHERE id <= {last})");
        let query = format!(
            "SELECT COUNT(*) FROM t e WHERE NOT (n {symbol} ANY (SELECT d FROM t WHERE id <= {last})) <=> \
             CASE {each} WHEN 2 THEN 1 WHEN 1 THEN NULL ELSE 0 END"
        );
        assert_eq!(run(&mut session, &query), "0", "{query}");
    }
    let join = "SELECT GROUP_CONCAT(e.id) FROM t e JOIN t f ON f.d = e.n";
    assert_eq!(run(&mut session, join), "1,2,4");
    assert!(run(&mut session, &format!("EXPLAIN {join}")).contains("Hash table"));
}

#[test]
fn a_list_of_whole_keys_locks_only_their_rows() {
    let stores = Stores::new(100);
    let mut session = stores.connect();
    let script = "CREATE TABLE t (a INT, b INT, PRIMARY KEY (a, b)); INSERT INTO t VALUES (1, 1), (1, 2), (2, 2); \
                  BEGIN; DELETE FROM t WHERE (a, b) IN ((1, 1), (2, 2), (3, 3))";
    assert_eq!(run(&mut session, script), "2 affected");
    let other = "SELECT b FROM t WHERE a = 1 AND b = 2 FOR UPDATE NOWAIT";
    assert_eq!(run(&mut stores.connect(), other), "2");
}

#[test]
fn an_index_on_an_expression_serves_only_that_expression() {
    let mut session = Stores::new(100).connect();
    let script = "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), doc JSON, KEY lowered ((LOWER(s))), \
                  KEY filled ((COALESCE(id, 0) + 1)), KEY inner_id ((CAST(doc->>'$.id' AS SIGNED)))); \
                  INSERT INTO t VALUES (1, 'Ab', '{\"id\": 7, \"n\": 8}'); SET NAMES utf8mb4 COLLATE utf8mb4_unicode_ci";
    execute(&mut session, script).unwrap();
    for (condition, index, expected) in [
        ("LOWER(s) = 'ab'", Some("lowered"), "1"),
        ("CAST(doc->>'$.id' AS SIGNED) > 6", Some("inner_id"), "1"),
        ("CAST(doc->>'$.n' AS SIGNED) = 8", None, "1"),
        ("COALESCE(id, 0) + 1 = 2", Some("filled"), "1"),
        ("COALESCE(id, 0) + 2 = 2", None, "(no rows)"),
    ] {
        let query = format!("SELECT id FROM t WHERE {condition}");
        let plan = run(&mut session, &format!("EXPLAIN {query}"));
        let used = plan.split_once(" by ").and_then(|it| it.1.split(':').next());
        assert_eq!((used, &*run(&mut session, &query)), (index, expected), "{plan}");
    }
    let outer = "SELECT a.id FROM t a LEFT JOIN t b ON b.s = 'x' WHERE COALESCE(b.id, 0) + 1 = 1";
    assert_eq!(run(&mut session, outer), "1");
}
