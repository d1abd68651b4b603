//! The queries that ORMs write for lists and reports: few requests, and the same results as the plain way.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proto::Request;
use sql::{Instance, Options, Session};

use crate::cluster::{Event, Stores, connect, execute, run};

/// 1,000 users with three orders each, and a session whose reads are counted.
pub(crate) struct Shop {
    session: Session,
    pub(crate) server: Arc<Instance>,
    pub(crate) stores: Arc<Stores>,
    reads: Arc<AtomicUsize>,
}

impl Shop {
    pub(crate) fn new(options: Options) -> Shop {
        let (stores, reads) = (Stores::new(1000), Arc::new(AtomicUsize::new(0)));
        let counter = reads.clone();
        let server = stores.server(options, move |event| {
            counter.fetch_add(matches!(event, Event::Send(Request::TxnRead(_))).into(), Relaxed);
            true
        });
        let mut session = connect(&server);
        let users: Vec<_> = (1..=1000).map(|id| format!("({id}, 'u{id}', {})", id % 10)).collect();
        let status = |id: usize| if id.is_multiple_of(20) { "new" } else { "paid" };
        let orders: Vec<_> = (1..=3000)
            .map(|id| format!("({id}, {}, '{}', {id})", 1 + id % 1000, status(id)))
            .collect();
        let script = format!(
            "CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(9), org INT); \
             CREATE TABLE orders (id INT PRIMARY KEY, user INT, status VARCHAR(9), total INT, KEY (user), KEY (status)); \
             INSERT INTO users VALUES {}; INSERT INTO orders VALUES {}",
            users.join(","),
            orders.join(",")
        );
        execute(&mut stores.connect(), &script).unwrap();
        execute(&mut session, "ANALYZE TABLE users, orders").unwrap();
        Shop { session, server, stores, reads }
    }

    /// Returns the result of a query, its requests, and the pairs that scans have returned for it.
    pub(crate) fn measure(&mut self, query: &str) -> (String, usize, usize) {
        self.reads.store(0, Relaxed);
        self.stores.take_scanned();
        (run(&mut self.session, query), self.reads.load(Relaxed), self.stores.take_scanned())
    }

    /// Checks that no operator of a join produces many more rows than the tables have.
    pub(crate) fn assert_linear(&mut self, join: &str) {
        let plan = run(&mut self.session, &format!("EXPLAIN ANALYZE SELECT COUNT(*) FROM {join}"));
        let rows = plan.split("(rows=").skip(1);
        let rows = rows.map(|it| it.split(' ').next().unwrap().parse::<u32>().unwrap());
        assert!(rows.max().unwrap() < 20_000, "{plan}");
    }
}

/// Queries with their results, and the most requests and scanned pairs that they may take.
const EVERYDAY: &[(&str, &str, usize, usize)] = &[
    (
        "SELECT COUNT(*) FROM users u WHERE EXISTS (SELECT 1 FROM users v WHERE v.id = u.id AND v.id % 100 = u.org) \
         AND EXISTS (SELECT 1 FROM orders WHERE user = u.id AND total + org > 3)",
        "100",
        14,
        2500,
    ),
    (
        "SELECT COUNT(*) FROM orders o JOIN users u ON u.org = o.total % 10 WHERE u.id = 5 \
         AND EXISTS (SELECT 1 FROM orders c WHERE c.total = o.id AND c.user = 6 AND (c.id > 9 OR u.org > 3))",
        "3",
        6,
        10,
    ),
    (
        "SELECT 5 IN (SELECT user FROM orders), (5, 7) IN (SELECT user, id FROM orders)",
        "1 | 0",
        6,
        10,
    ),
    ("SELECT id FROM users WHERE id < 4 AND id + 998 NOT IN (SELECT user FROM orders)", "3", 6, 20),
    ("SELECT id FROM users WHERE id < 4 AND id * 1000 >= ALL (SELECT id FROM orders)", "3", 4, 10),
    ("SELECT id FROM users WHERE id < 4 AND id > ANY (SELECT total FROM orders)", "2\n3", 4, 10),
    (
        "SELECT NULL IN (SELECT total FROM orders), NULL < ALL (SELECT id FROM users WHERE org > 9)",
        "NULL | 1",
        2,
        2,
    ),
    ("SELECT id FROM orders WHERE (SELECT org FROM users WHERE id = 3) = 4", "(no rows)", 2, 300),
    ("SELECT COUNT(*) FROM orders WHERE total > (SELECT AVG(org) FROM users)", "2996", 3, 300),
    (
        "SELECT COUNT(*) FROM (SELECT * FROM orders UNION ALL SELECT *, 1 FROM users) d",
        "4000",
        2,
        2,
    ),
    (
        "SELECT k, SUM(v) FROM (SELECT status k, total v FROM orders UNION ALL SELECT 'org', -org FROM users) d GROUP BY k",
        "new | 226500\norg | -4500\npaid | 4275000",
        2,
        3,
    ),
    ("SELECT COUNT(*) FROM (SELECT DISTINCT id, name FROM users) d", "1000", 1, 1),
    ("SELECT EXISTS (SELECT * FROM orders ORDER BY total + user)", "1", 1, 2),
    ("SELECT SUM(org) FROM orders o JOIN users u ON u.id = user WHERE o.id <= 200", "900", 4, 200),
    (
        "SELECT SUM(n) FROM (SELECT (SELECT SUM(total) FROM orders WHERE user = u.id) n FROM users u LIMIT 50) d",
        "156675",
        4,
        200,
    ),
    (
        "SELECT COUNT(*) FROM users u WHERE id <= 200 AND NOT EXISTS (SELECT 1 FROM orders WHERE user = u.id)",
        "0",
        7,
        800,
    ),
    (
        "SELECT name, COUNT(o.id) FROM users u LEFT JOIN orders o ON user = u.id GROUP BY u.id ORDER BY u.id DESC LIMIT 2",
        "u1000 | 3\nu999 | 3",
        2,
        12,
    ),
    (
        "SELECT o.id FROM users u JOIN orders o ON user = u.id WHERE org < 5 ORDER BY o.id DESC LIMIT 2",
        "3000\n2999",
        2,
        2,
    ),
    ("SELECT COUNT(*) FROM users u JOIN orders ON user = u.id WHERE org = 3", "300", 3, 400),
    (
        "SELECT COUNT(*) FROM users u LEFT JOIN orders o ON user = u.id OR o.id = u.id WHERE org = 3",
        "400",
        8,
        400,
    ),
    (
        "SELECT COUNT(*) FROM orders o JOIN users u ON user = u.id OR o.id = u.id WHERE u.id < 3",
        "8",
        4,
        8,
    ),
    (
        "SELECT id FROM users u WHERE id < 3 AND EXISTS (SELECT 1 FROM orders o WHERE user = -u.id OR o.id = u.id - 1)",
        "2",
        4,
        2,
    ),
    (
        "SELECT id FROM users u WHERE id <= 200 ORDER BY (SELECT SUM(total) FROM orders WHERE user = u.id) LIMIT 1",
        "2",
        10,
        800,
    ),
    (
        "SELECT SUM((SELECT SUM(total) FROM orders WHERE user = u.id)) FROM users u WHERE id <= 2 * 10",
        "63570",
        3,
        80,
    ),
    (
        "SELECT SUM((SELECT MAX(total) FROM orders WHERE id > u.org)) FROM users u WHERE id <= 50",
        "150000",
        20,
        3000,
    ),
    (
        "SELECT COUNT(*) FROM users a WHERE id < 30 AND NOT EXISTS (SELECT 1 FROM orders WHERE total = -a.id AND id > a.id)",
        "29",
        120,
        20_000,
    ),
    (
        "SELECT SUM((SELECT SUM(b.org) FROM orders o JOIN users b ON b.id = o.total WHERE user = u.id)) \
         FROM users u WHERE id <= 200",
        "900",
        15,
        1800,
    ),
    (
        "SELECT COUNT(*) FROM users u WHERE id <= 200 AND NOT EXISTS (SELECT 1 FROM orders o \
         JOIN users b ON b.id = o.total JOIN orders c ON c.user = b.id + 1 WHERE o.user = u.id AND c.total < 0)",
        "200",
        25,
        5000,
    ),
    ("SELECT SUM(total) FROM orders WHERE user IN (3, 30, 300, 900)", "15687", 2, 12),
    ("SELECT COUNT(*), MAX(id) FROM orders WHERE status = 'NEW'", "150 | 3000", 1, 150),
    ("SELECT COUNT(*) FROM orders WHERE status = 'new'", "150", 1, 1),
    ("SELECT COUNT(*) FROM orders WHERE user BETWEEN 11 AND 60", "150", 1, 1),
    (
        "SELECT SUM(o.id) FROM orders o LEFT JOIN users u ON u.id = user WHERE u.id = 5",
        "3012",
        2,
        3,
    ),
    ("SELECT COUNT(*) FROM orders o LEFT JOIN users u ON u.id = user", "3000", 3, 3),
    ("SELECT id FROM users WHERE id = 5 AND id IN (SELECT user FROM orders)", "5", 2, 1),
    (
        "SELECT id FROM users WHERE id = 5 AND id NOT IN (SELECT user FROM orders)",
        "(no rows)",
        2,
        1,
    ),
    (
        "SELECT id FROM users u WHERE EXISTS (SELECT 1 FROM orders o WHERE user = u.id AND o.id = 77)",
        "78",
        3,
        0,
    ),
    (
        "SELECT id, (SELECT COUNT(*) FROM orders WHERE user = u.id) FROM users u ORDER BY name LIMIT 1",
        "1 | 3",
        2,
        4,
    ),
    ("SELECT id IN (SELECT id FROM orders WHERE user = 21) FROM users WHERE id = 20", "1", 2, 0),
    ("SELECT DISTINCT org % 2 FROM users", "1\n0", 1, 2),
    ("SELECT COUNT(DISTINCT org) FROM users", "10", 1, 10),
    ("SELECT COUNT(*) FROM (SELECT DISTINCT org FROM users) d", "10", 1, 10),
    (
        "SELECT t FROM (SELECT user, SUM(total) t FROM orders GROUP BY user) d WHERE user = 5",
        "3012",
        2,
        3,
    ),
    (
        "WITH c AS (SELECT * FROM orders WHERE total > 0) SELECT SUM(c.id) FROM users u JOIN c ON user = u.id WHERE u.id = 5",
        "3012",
        3,
        3,
    ),
    (
        "SELECT id FROM (SELECT *, RANK() OVER (PARTITION BY user ORDER BY id DESC) n FROM orders) d WHERE user = 5 AND n = 1",
        "2004",
        2,
        3,
    ),
    (
        "SELECT SUM(n) FROM (SELECT id, org n FROM users UNION ALL SELECT user, total FROM orders) d WHERE id = 5",
        "3017",
        3,
        3,
    ),
    (
        "WITH c AS (SELECT id FROM users UNION SELECT id FROM orders EXCEPT SELECT user FROM orders) SELECT * FROM c WHERE id IN (7, 1007)",
        "1007",
        4,
        3,
    ),
    (
        "WITH RECURSIVE c AS (SELECT id, 0 depth FROM users WHERE id <= 10 UNION ALL \
         SELECT o.id, depth + 1 FROM c JOIN orders o ON user = c.id WHERE depth < 3) SELECT COUNT(*) FROM c",
        "100",
        14,
        200,
    ),
    (
        "UPDATE users u SET org = (SELECT 10 * COUNT(*) FROM orders WHERE user = u.id) WHERE id <= 100",
        "100 affected",
        6,
        400,
    ),
];

#[test]
fn everyday_queries_read_little_in_few_requests() {
    let mut shop = Shop::new(Options::default());
    for (query, expected, reads_max, pairs_max) in EVERYDAY.iter().copied() {
        let (result, reads, pairs) = shop.measure(query);
        assert_eq!(result, expected, "{query}");
        assert!(reads <= reads_max && pairs <= pairs_max, "{reads} reads, {pairs} pairs: {query}");
    }
}

/// Like [`EVERYDAY`], with the columns and keys that the test adds.
const WITH_MORE_KEYS: &[(&str, &str, usize, usize)] = &[
    (
        "SELECT state, COUNT(*) FROM orders GROUP BY state ORDER BY 2",
        "new | 150\npaid | 2850",
        3,
        6,
    ),
    ("SELECT id FROM orders WHERE state = 'lost' OR flags & 2", "(no rows)", 3, 0),
    (
        "SELECT o.id FROM orders o JOIN users u ON u.id = shop WHERE u.name = 'u1' ORDER BY u.org, total DESC LIMIT 2",
        "3000\n2998",
        4,
        2,
    ),
    (
        "SELECT o.id FROM orders o JOIN orders c ON c.id = 2000 WHERE o.user < c.user + 500 ORDER BY o.user DESC, o.id DESC LIMIT 1",
        "2499",
        3,
        1,
    ),
    (
        "SELECT id FROM orders WHERE shop >= 1 AND (shop > 1 OR total > 2990) ORDER BY shop, total LIMIT 2",
        "2992\n2994",
        2,
        2,
    ),
    (
        "SELECT id FROM orders WHERE shop <= 2 AND (shop < 2 OR total < 3) ORDER BY shop DESC, total DESC LIMIT 2",
        "1\n3000",
        3,
        9,
    ),
    (
        "SELECT id FROM orders ORDER BY shop DESC, total LIMIT 2 FOR UPDATE SKIP LOCKED",
        "1\n3",
        3,
        8,
    ),
    ("SELECT id FROM orders ORDER BY user, id DESC LIMIT 4", "3000\n2000\n1000\n2001", 2, 8),
    (
        "SELECT total FROM orders WHERE big IN (SELECT SUBSTR(name, 2) FROM users WHERE id IN (7, 8))",
        "7\n8",
        3,
        2,
    ),
    (
        "SELECT id FROM orders WHERE big IN (SELECT CONCAT('900719925474099', id) FROM users WHERE id = 3)",
        "1",
        4,
        1,
    ),
    (
        "SELECT o.id FROM orders o JOIN users u ON u.id = 5 WHERE o.total > u.org ORDER BY o.id DESC LIMIT 2",
        "3000\n2999",
        3,
        8,
    ),
    (
        "SELECT SUM(n) FROM (SELECT (SELECT id FROM orders WHERE user = u.id ORDER BY total DESC, id LIMIT 1) n FROM users u LIMIT 50) d",
        "102225",
        6,
        200,
    ),
];

#[test]
fn queues_pages_and_enums_read_little() {
    let mut shop = Shop::new(Options::default());
    let script = "ALTER TABLE orders ADD state ENUM('new', 'paid', 'lost'), ADD flags SET('a', 'b'), ADD shop INT, ADD big BIGINT, \
        ADD KEY (shop, total), ADD KEY (big), ADD KEY (user, total); ALTER TABLE users ADD UNIQUE (name); \
        UPDATE orders SET state = status, flags = 'a', shop = 1 + id % 2, big = IF(id = 1, 9007199254740993, id); ANALYZE TABLE users, orders";
    execute(&mut shop.session, script).unwrap();
    let fails = |&&(query, expected, reads_max, pairs_max): &&(&str, &str, usize, usize)| {
        let (result, reads, pairs) = shop.measure(query);
        println!("{result:?}, {reads} reads, {pairs} pairs: {query}");
        result != expected || reads > reads_max || pairs > pairs_max
    };
    assert_eq!(WITH_MORE_KEYS.iter().filter(fails).count(), 0);
}

#[test]
fn a_table_that_was_analyzed_while_tiny_is_read_by_its_index() {
    for first in ["DO 0", "INSERT INTO n VALUES (1, 5, 0), (2, 6, 0), (3, 6, 0)"] {
        let mut shop = Shop::new(Options::default());
        let script = format!(
            "CREATE TABLE n (id INT PRIMARY KEY, a INT, b INT, KEY (a)); {first}; ANALYZE TABLE n"
        );
        execute(&mut shop.session, &script).unwrap();
        let plan = run(&mut shop.session, "EXPLAIN SELECT * FROM n WHERE a = 6");
        assert!(!plan.contains("Full scan"), "{plan}");
    }
}

#[test]
fn a_frequent_value_counts_as_such_beside_a_join_on_its_column() {
    let mut shop = Shop::new(Options::default());
    let script = "DELETE FROM users WHERE id > 50; UPDATE orders SET user = IF(id > 1000, 7, 1 + id % 50); \
        ANALYZE TABLE users, orders";
    execute(&mut shop.session, script).unwrap();
    let (result, _, pairs) = shop.measure(
        "SELECT o.id FROM orders o JOIN users u ON u.id = o.user WHERE o.user = 7 AND u.org > 4 \
         ORDER BY o.id DESC LIMIT 100",
    );
    assert!(result.lines().count() == 100 && pairs < 500, "{pairs} pairs for {result}");
}

#[test]
fn cascades_fetch_the_children_of_many_rows_together() {
    let script = "CREATE TABLE orgs (id INT PRIMARY KEY); INSERT INTO orgs SELECT DISTINCT org FROM users; \
        UPDATE users SET org = 1 WHERE id <= 700; \
        ALTER TABLE users ADD FOREIGN KEY (org) REFERENCES orgs (id) ON DELETE CASCADE; \
        UPDATE orders SET user = 1 + id % 200 WHERE id <= 2000; \
        ALTER TABLE orders ADD FOREIGN KEY (user) REFERENCES users (id) ON DELETE CASCADE";
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, script).unwrap();
    for (delete, left) in [
        ("DELETE FROM orgs WHERE id = 1", "270"),
        ("DELETE FROM users WHERE id <= 200", "800"),
        ("DELETE u, g FROM users u JOIN orgs g ON g.id = org WHERE g.id = 1", "270"),
    ] {
        let script = format!("BEGIN; {delete}; SELECT COUNT(*) FROM orders");
        let (result, reads, _) = shop.measure(&script);
        assert!(result == left && reads < 100, "{result} after {reads} reads: {delete}");
        execute(&mut shop.session, "ROLLBACK").unwrap();
    }
}

#[test]
fn rows_that_a_cascade_has_deleted_are_not_searched_for_children() {
    let mut shop = Shop::new(Options::default());
    let script = "ALTER TABLE users ADD up INT; UPDATE users SET up = id - 1 WHERE id % 2 = 0; \
        ALTER TABLE users ADD FOREIGN KEY (up) REFERENCES users (id) ON DELETE CASCADE";
    execute(&mut shop.session, script).unwrap();
    let (result, reads, _) =
        shop.measure("DELETE FROM users WHERE id <= 400; SELECT COUNT(*) FROM users");
    assert!(result == "600" && reads < 30, "{result} after {reads} reads");
}

#[test]
fn an_enum_of_many_words_is_sorted_by_the_stores() {
    let mut shop = Shop::new(Options::default());
    let words: Vec<String> = (1..=300).map(|it| format!("'word {it}'")).collect();
    let script = format!(
        "ALTER TABLE orders ADD e ENUM({}); UPDATE orders SET e = 1 + id % 300",
        words.join(",")
    );
    execute(&mut shop.session, &script).unwrap();
    let (result, reads, pairs) = shop.measure("SELECT e FROM orders ORDER BY e DESC LIMIT 1");
    assert!(
        result == "word 300" && reads + pairs <= 8,
        "{result} after {reads} reads of {pairs} pairs"
    );
}

/// The usual search for duplicates. Its ranges overlap, so that few pairs are fetched and many are compared.
#[test]
fn overlapping_lookups_give_way_to_a_hash_table() {
    let mut shop = Shop::new(Options::default());
    let join = "orders a JOIN orders b ON a.total = b.total AND a.id > b.id WHERE a.id < 400";
    shop.assert_linear(join);
}

/// Almost all orders have the same status, so that alone makes a useless hash key.
#[test]
fn a_join_compares_a_row_only_with_those_that_its_other_conditions_leave() {
    let mut shop = Shop::new(Options::default());
    let script = "CREATE TABLE refs (id INT PRIMARY KEY, status VARCHAR(9), text VARCHAR(9), n INT); \
                  INSERT INTO refs SELECT id, status, id, IF(id % 1000, id, NULL) FROM orders";
    execute(&mut shop.session, script).unwrap();
    for (table, condition, count) in [
        ("orders", "b.id = a.text", "3000"),
        ("orders", "b.total = a.text", "3000"),
        ("refs", "b.n <=> a.n", "3006"),
        ("orders", "b.id BETWEEN a.id AND a.id + 1", "5700"),
    ] {
        let join = format!("refs a LEFT JOIN {table} b ON b.status = a.status AND {condition}");
        assert_eq!(shop.measure(&format!("SELECT COUNT(b.id) FROM {join}")).0, count, "{join}");
        shop.assert_linear(&join);
    }
}

#[test]
fn a_join_reports_no_fault_of_a_row_that_its_key_rejects() {
    let mut session = Stores::new(100).connect();
    let script = "CREATE TABLE a (id INT PRIMARY KEY, kind INT); CREATE TABLE copy (id INT); \
                  CREATE TABLE b (id INT PRIMARY KEY, kind INT, text VARCHAR(9), u INT UNSIGNED); \
                  INSERT INTO a VALUES (1, 1), (2, 1); INSERT INTO b VALUES (7, 1, '1', 6), (8, 2, 'abc', 0); \
                  SET tinysql_pushdown = OFF";
    execute(&mut session, script).unwrap();
    for condition in ["b.text = a.id", "b.u - 5 = a.id + 0.0", "b.u - 5 <=> a.id"] {
        let join = format!("a LEFT JOIN b ON b.kind = a.kind AND {condition}");
        let script = format!(
            "DELETE FROM copy; INSERT INTO copy SELECT b.id FROM {join}; SELECT * FROM copy"
        );
        assert_eq!(run(&mut session, &script), "7\nNULL", "{condition}");
    }
}

#[test]
fn a_long_list_still_filters_the_rows_of_a_lookup() {
    let mut shop = Shop::new(Options::default());
    let list = Vec::from_iter((1..=400).map(|it| (2 * it).to_string())).join(",");
    let join = format!("orders o LEFT JOIN users u ON u.id = o.user AND u.id IN ({list})");
    let query = format!("SELECT COUNT(name) FROM {join} WHERE o.id <= 10");
    assert_eq!(shop.measure(&query).0, "5");
}

#[test]
fn a_join_on_a_constant_branch_does_not_read_it_for_each_row() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "ALTER TABLE users ADD KEY (name)").unwrap();
    let on = "u.id = o.user OR u.name = 'u1'";
    let query = format!("SELECT SUM(org) FROM orders o LEFT JOIN users u ON {on} WHERE o.id <= 50");
    let (result, reads, _) = shop.measure(&query);
    assert!(result == "275" && reads < 9, "{result} in {reads} reads");
}

#[test]
fn a_subquery_of_an_upsert_sees_the_earlier_rows() {
    let script = "CREATE TABLE t (id INT PRIMARY KEY, g INT, n INT); INSERT INTO t VALUES (1, 1, 0), (2, 2, 0), (3, 1, 0), (4, 1, 0); \
        INSERT INTO t (id) VALUES (1), (2), (3), (4) ON DUPLICATE KEY UPDATE n = (SELECT MAX(x.n) + 1 FROM t x WHERE x.g + 0 >= t.g AND x.g <= t.g); \
        SELECT GROUP_CONCAT(n) FROM t";
    let mut session = Stores::new(9).connect();
    assert_eq!(run(&mut session, script), "1,1,2,3");
    let script = "INSERT INTO t (id) VALUES (1), (2) ON DUPLICATE KEY UPDATE n = 1 + (SELECT m FROM (SELECT MAX(n) m FROM t) d); \
        SELECT GROUP_CONCAT(n) FROM t";
    assert_eq!(run(&mut session, script), "4,4,2,3", "unless it is uncorrelated");
}

#[test]
fn a_join_that_matches_nulls_has_a_hash_key() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "UPDATE users SET name = NULL WHERE id < 4").unwrap();
    let query = "SELECT COUNT(*) FROM users a JOIN users b ON a.name <=> b.name";
    assert_eq!(shop.measure(query).0, "1006");
    let plan = run(&mut shop.session, &format!("EXPLAIN {query}"));
    assert!(plan.contains("Hash table"), "{plan}");
}

#[test]
fn a_subquery_that_does_not_fit_the_memory_is_looked_up() {
    let mut shop = Shop::new(Options { query_bytes_max: 300_000, ..Options::default() });
    execute(&mut shop.session, "UPDATE orders SET user = NULL WHERE id IN (1, 2999)").unwrap();
    for (query, expected) in [
        (
            "SELECT COUNT(*) FROM orders WHERE id IN (SELECT id FROM orders WHERE total > 100)",
            "2900",
        ),
        ("SELECT COUNT(*) FROM orders WHERE id IN (SELECT id FROM orders WHERE id > 1500)", "1500"),
        (
            "SELECT COUNT(*) FROM orders WHERE user NOT IN (SELECT id FROM orders WHERE total > 2)",
            "5",
        ),
        ("SELECT COUNT(*) FROM orders WHERE id IN (SELECT id FROM orders) AND id > 2990", "10"),
        (
            "DELETE FROM orders WHERE id NOT IN (SELECT id FROM orders WHERE total > 7)",
            "7 affected",
        ),
    ] {
        let (result, reads, _) = shop.measure(query);
        assert_eq!(result, expected, "{query}");
        assert!(reads < 200, "{reads} reads: {query}");
    }
}

#[test]
fn rows_that_are_read_ahead_and_not_needed_leave_no_trace() {
    let mut shop = Shop::new(Options::default());
    // The first rows of `u` find no order, so that a batch goes beyond the limit.
    let query = |condition: &str| {
        format!(
            "SELECT u.id FROM users u STRAIGHT_JOIN orders o ON o.id = u.id - 2 WHERE u.id < 99 AND {condition} LIMIT 1"
        )
    };
    let mut run = |text: &str| run(&mut shop.session, text);
    assert_eq!(run(&query("9223372036854775804 + u.id > 0")), "3");
    assert!(run(&query("9223372036854775805 + u.id > 0")).starts_with("error 1690"));
    assert_eq!(run(&format!("{}; SELECT @@warning_count", query("u.name + 1"))), "3");
    let limited = "SELECT d.id FROM (SELECT id FROM users FOR UPDATE SKIP LOCKED) d JOIN orders o ON o.id = d.id LIMIT 1";
    assert_eq!(run(&format!("BEGIN; {limited}")), "1");
    assert_eq!(shop.stores.locks(), 1);
}

#[test]
fn a_join_that_is_rehearsed_for_its_keys_leaves_no_trace() {
    let mut shop = Shop::new(Options::default());
    let query = |condition: &str, end: &str| {
        format!(
            "SELECT (SELECT COUNT(*) FROM orders o STRAIGHT_JOIN users b ON b.id = o.total WHERE o.id = u.id AND {condition}) \
             FROM users u WHERE id < 50 {end}"
        )
    };
    let mut run = |text: &str| run(&mut shop.session, text);
    let warning = query("o.status + u.id", "");
    assert_eq!(run(&format!("{warning}; SELECT @@warning_count")), "49");
    assert_eq!(run(&query("9223372036854775805 + o.total + u.id * 0 > 0", "LIMIT 2")), "1\n1");
    assert!(
        run(&query("9223372036854775805 + o.total + u.id * 0 > 0", "")).starts_with("error 1690")
    );
    let plan = run(&format!("EXPLAIN ANALYZE {}", query("TRUE", "")));
    assert!(plan.contains("loops=49") && !plan.contains("loops=98"), "{plan}");
}

#[test]
fn lookups_that_do_not_fit_the_memory_are_made_one_by_one() {
    let mut shop = Shop::new(Options { query_bytes_max: 4 << 20, ..Options::default() });
    let script = "ALTER TABLE orders ADD note TEXT; UPDATE orders SET note = REPEAT('x', 2000)";
    execute(&mut shop.session, script).unwrap();
    let query = "SELECT SUM(LENGTH(note)) FROM users u LEFT JOIN orders ON user = u.id";
    assert_eq!(shop.measure(query).0, "6000000");
}

#[test]
fn an_upsert_fetches_the_rows_of_its_duplicates_together() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "ALTER TABLE users ADD UNIQUE (name)").unwrap();
    let rows: Vec<_> = (1..=200).map(|id| format!("({}, 'u{id}', 0)", 5000 + id)).collect();
    let upsert =
        format!("INSERT INTO users VALUES {} ON DUPLICATE KEY UPDATE org = -1", rows.join(","));
    let (result, reads, _) = shop.measure(&upsert);
    assert_eq!(result, "400 affected");
    assert!(reads <= 4, "{reads}");
}

#[test]
fn a_row_of_two_tables_in_a_subquery_joins_them() {
    let mut shop = Shop::new(Options::default());
    for (join, count) in [("JOIN", "150"), ("LEFT JOIN", "1100")] {
        let join = format!(
            "users u {join} orders o ON (u.id, o.id) IN (SELECT user, total FROM orders WHERE status = 'new')"
        );
        assert_eq!(shop.measure(&format!("SELECT COUNT(*) FROM {join}")).0, count, "{join}");
        shop.assert_linear(&join);
    }
}

#[test]
fn a_few_rows_are_looked_up_in_a_large_subquery() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "UPDATE orders SET total = NULL WHERE id = 1002").unwrap();
    let query =
        "SELECT (id, org) IN (SELECT user, total FROM orders) FROM users WHERE id IN (2, 3, 4)";
    execute(&mut shop.session, "UPDATE orders SET total = 4 WHERE id = 2003").unwrap();
    let (result, reads, pairs) = shop.measure(query);
    assert_eq!(result, "0\nNULL\n1");
    assert!(reads < 10 && pairs < 30, "{reads} reads, {pairs} pairs");
}

#[test]
fn a_repeated_statement_looks_up_its_own_value() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "PREPARE has FROM 'SELECT ? IN (SELECT user FROM orders)'").unwrap();
    for user in [1, 2, 3, 4, 1001, 5, 0, 1000] {
        let expected = u8::from((1..=1000).contains(&user)).to_string();
        for query in [
            format!("SELECT {user} IN (SELECT user FROM orders)"),
            format!("SELECT id + {user} IN (SELECT user + 1 FROM orders) FROM users WHERE id = 1"),
            format!("SELECT id * {user} IN (SELECT user FROM orders) FROM users WHERE id = 1"),
            format!("SET @user = {user}; EXECUTE has USING @user"),
        ] {
            let result = shop.measure(&query).0;
            assert_eq!(result.lines().last(), Some(&*expected), "{query}");
        }
    }
}

#[test]
fn in_is_null_if_a_lookup_finds_only_null() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "UPDATE orders SET user = NULL WHERE user = 5").unwrap();
    let query = "SELECT id IN (SELECT user FROM orders), id IN (SELECT user FROM orders WHERE total > 2990) \
                 FROM users WHERE id = 5";
    let (result, _, pairs) = shop.measure(query);
    assert_eq!(result, "NULL | 0");
    assert!(pairs < 10, "{pairs}");
}

#[test]
fn an_entry_of_the_snapshot_gives_way_to_a_newer_row_that_the_transaction_has_written() {
    let mut shop = Shop::new(Options::default());
    execute(&mut shop.session, "BEGIN").unwrap();
    execute(&mut shop.stores.connect(), "UPDATE orders SET user = 6 WHERE id = 4").unwrap();
    let script = "UPDATE orders SET total = 0 WHERE id = 4; SELECT id FROM orders WHERE user = 5";
    assert_eq!(run(&mut shop.session, script), "1004\n2004");
}

#[test]
fn a_condition_on_the_spelling_of_a_key_sees_whole_groups() {
    let mut shop = Shop::new(Options::default());
    let script = "UPDATE orders SET status = 'NEW' WHERE id = 40; \
                  SELECT n FROM (SELECT status, COUNT(*) n FROM orders GROUP BY status) d WHERE ASCII(status) = 110";
    assert_eq!(run(&mut shop.session, script), "150");
}

#[test]
fn a_condition_reaches_only_the_sides_of_a_union_where_it_means_the_same() {
    let mut shop = Shop::new(Options::default());
    for (sides, condition, expected) in [
        ("name n FROM users UNION SELECT UPPER(name) FROM users", "BINARY n = 'U5'", "0"),
        ("id n FROM users UNION ALL SELECT name FROM users", "n < '2'", "112"),
        ("id n FROM users UNION ALL (SELECT id FROM orders ORDER BY id LIMIT 5)", "n > 999", "1"),
        ("org n FROM users UNION ALL SELECT COUNT(*) FROM users GROUP BY org", "n = 100", "10"),
    ] {
        let query = format!("SELECT COUNT(*) FROM (SELECT {sides}) d WHERE {condition}");
        assert_eq!(shop.measure(&query).0, expected, "{query}");
    }
}

/// Row by row, each of these would give another result than the standard defines.
#[test]
fn a_recursive_step_that_combines_its_rows_is_refused() {
    let mut shop = Shop::new(Options::default());
    for (step, code) in [
        ("MAX(n) + 1 FROM c HAVING MAX(n) < 5", "3575"),
        ("n + RANK() OVER (ORDER BY n) FROM c WHERE n < 5", "3575"),
        ("id FROM users LEFT JOIN c ON n = id - 1 WHERE id < 5", "3576"),
        ("id FROM c RIGHT JOIN users ON n = id - 1 WHERE id < 5", "3576"),
        ("a.n + b.n FROM c a, c b WHERE a.n < 5", "3577"),
        ("n + 1 FROM (SELECT n FROM c) d WHERE n < 5", "3577"),
        ("id FROM users WHERE id < 5 AND id - 1 IN (SELECT n FROM c)", "3577"),
        ("DISTINCT n + 1 FROM c WHERE n < 5", "1235"),
    ] {
        let query = format!(
            "WITH RECURSIVE c (n) AS (VALUES ROW(1), ROW(2) UNION ALL SELECT {step}) SELECT * FROM c"
        );
        let result = shop.measure(&query).0;
        assert!(result.contains(code), "{query}: {result}");
    }
    let inner = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT id FROM users LEFT JOIN c ON n = id - 1 WHERE n < 3) SELECT * FROM c";
    assert_eq!(shop.measure(inner).0, "1\n2\n3");
}

#[test]
fn a_delete_fetches_the_descendants_of_its_rows_together() {
    let mut shop = Shop::new(Options::default());
    let script = "ALTER TABLE orders ADD FOREIGN KEY (user) REFERENCES users (id) ON DELETE CASCADE; \
                  CREATE TABLE notes (id INT PRIMARY KEY, o INT, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE SET NULL); \
                  INSERT INTO notes SELECT id, id FROM orders WHERE id <= 500";
    execute(&mut shop.session, script).unwrap();
    let (result, reads, _) = shop.measure("DELETE FROM users WHERE id <= 200");
    assert_eq!(result, "200 affected");
    assert!(reads <= 20, "{reads}");
    let left = "SELECT (SELECT COUNT(*) FROM orders), COUNT(*), COUNT(o) FROM notes";
    assert_eq!(shop.measure(left).0, "2400 | 500 | 301");
}

#[test]
fn scans_and_lookups_of_an_index_need_only_its_keys() {
    let mut shop = Shop::new(Options::default());
    for (query, expected) in [
        ("SELECT COUNT(*) FROM orders WHERE user > 900", "300"),
        ("SELECT SUM(id) FROM orders WHERE status = 'new'", "226500"),
        ("SELECT SUM(total) FROM orders WHERE user = 5", "3012"),
        ("SELECT SUM(total) FROM users u JOIN orders ON user = u.id WHERE u.id IN (5, 7)", "6030"),
    ] {
        shop.stores.take_scans_of_values();
        let (result, _, pairs) = shop.measure(query);
        assert!(result == expected && pairs > 0, "{query}: {result}");
        assert_eq!(shop.stores.take_scans_of_values(), 0, "{query}");
    }
}
