//! The timestamps and requests that common statements take.

use std::sync::Arc;

use parking_lot::Mutex;
use proto::Request;
use proto::txn::Write;
use sql::Options;

use crate::cluster::{Event, Stores, connect, execute, on_thread, run};

/// Runs scripts after a schema, and compares the requests of each with the expected ones.
fn assert_requests(schema: &str, scripts: &[(&str, &str)]) {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let log = sent.clone();
    let mut session = connect(&Stores::new(100).server(Options::default(), move |event| {
        log.lock().push(match event {
            Event::Send(Request::Scheduler(_)) => "timestamp",
            Event::Send(Request::TxnRead(_)) => "read",
            Event::Send(Request::TxnWrite(Write::PessimisticLock(it))) if !it.takes_newest => {
                if it.for_update_ts == it.start_ts { "lock" } else { "late-lock" }
            }
            Event::Send(Request::TxnWrite(Write::Prewrite(_))) => "prewrite",
            _ => "other",
        });
        true
    }));
    execute(&mut session, schema).unwrap();
    for (script, expected) in scripts {
        sent.lock().clear();
        execute(&mut session, script).unwrap();
        assert_eq!(sent.lock().join(" "), *expected, "{script}");
    }
}

#[test]
fn common_statements_take_the_short_way() {
    let schema = "CREATE TABLE t (id INT PRIMARY KEY, k INT, KEY (k)); INSERT INTO t VALUES (1, 1), (2, 2); \
                  CREATE TABLE log (k INT, KEY (k)); INSERT INTO log VALUES (0)";
    let scripts = [
        ("SELECT k FROM t WHERE id = 1", "read"),
        ("SELECT k FROM t WHERE id IN (1, 2)", "timestamp read"),
        ("SELECT (SELECT k FROM t WHERE id = 2) FROM t WHERE id = 1", "timestamp read read"),
        ("UPDATE t SET k = k + 1 WHERE id = 1", "timestamp read prewrite"),
        (
            "BEGIN; SELECT k FROM t WHERE id = 1 FOR UPDATE; UPDATE t SET k = 5 WHERE id = 1; \
             DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (2, 7), (3, 3); COMMIT",
            "timestamp lock lock lock timestamp prewrite",
        ),
        (
            "BEGIN; UPDATE t SET k = 0 WHERE id < 2; COMMIT",
            "timestamp read lock timestamp prewrite",
        ),
        (
            "BEGIN; SELECT k FROM t WHERE id = 1; SELECT k FROM t WHERE id = 2",
            "timestamp read read",
        ),
        ("BEGIN; SELECT 1; COMMIT", ""),
        ("INSERT INTO t VALUES (8, 8), (9, 9)", "timestamp prewrite"),
        ("BEGIN; INSERT INTO log VALUES (1), (2); COMMIT", "timestamp timestamp prewrite"),
        (
            "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN; SELECT k FROM t WHERE id = 1; \
             INSERT INTO log VALUES (3); SELECT k FROM t WHERE id = 2; COMMIT",
            "read timestamp read timestamp prewrite",
        ),
    ];
    assert_requests(schema, &scripts);
}

#[test]
fn statements_on_related_tables_take_one_read_and_one_lock() {
    let schema = "CREATE TABLE users (id INT PRIMARY KEY, email VARCHAR(9) UNIQUE, n INT); \
        CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, user INT, FOREIGN KEY (user) REFERENCES users (id)); \
        CREATE TABLE items (o INT, n INT, user INT, PRIMARY KEY (o, n), \
            FOREIGN KEY (o) REFERENCES orders (id), FOREIGN KEY (user) REFERENCES users (id)); \
        INSERT INTO users VALUES (1, 'a', 0), (2, 'b', 0); INSERT INTO orders (user) VALUES (1)";
    let scripts = [
        ("SELECT n FROM users WHERE email = 'a'", "read read"),
        ("SELECT id FROM users WHERE email = 'a'", "read"),
        ("INSERT INTO orders (user) VALUES (1)", "timestamp read prewrite"),
        ("BEGIN; INSERT INTO orders (user) VALUES (1)", "timestamp read lock"),
        // The order is its own, and it has relied on the user before.
        ("INSERT INTO items VALUES (3, 1, 1)", "lock"),
        ("INSERT INTO items VALUES (3, 2, 2)", "timestamp read lock"),
        ("INSERT INTO items VALUES (3, 3, 2), (3, 4, 1), (3, 5, 1)", "lock"),
        ("SELECT SUM(user) FROM items WHERE o = 3", "timestamp read"),
        ("COMMIT", "timestamp prewrite"),
        ("BEGIN; SELECT n FROM users WHERE id = 1 FOR UPDATE", "timestamp lock"),
        ("SELECT n FROM users WHERE email = 'b' FOR UPDATE", "timestamp read read lock"),
        ("UPDATE users SET n = 1 WHERE id = 2", ""),
        ("INSERT INTO users VALUES (3, 'c', 0)", "timestamp read lock"),
        ("COMMIT", "timestamp prewrite"),
    ];
    assert_requests(schema, &scripts);
}

/// The name passes to another row after its entry has been read.
#[test]
fn a_select_without_a_timestamp_finds_a_unique_value_that_moves() {
    let (stores, reads_left) = (Stores::new(100), Arc::new(Mutex::new(None)));
    let (other, trigger) = (stores.server(Options::default(), |_| true), reads_left.clone());
    let mut session = connect(&stores.server(Options::default(), move |_| {
        let mut left = trigger.lock();
        if *left == Some(0) {
            let moves = "BEGIN; UPDATE t SET name = NULL WHERE id = 1; UPDATE t SET name = 7 WHERE id = 2; COMMIT";
            on_thread(|| execute(&mut connect(&other), moves).unwrap());
        }
        *left = left.and_then(|it: u32| it.checked_sub(1));
        true
    }));
    let schema = "CREATE TABLE t (id INT PRIMARY KEY, name INT UNIQUE, v INT); \
                  INSERT INTO t VALUES (1, 7, 10), (2, NULL, 20)";
    execute(&mut session, schema).unwrap();
    *reads_left.lock() = Some(1);
    assert_eq!(run(&mut session, "SELECT v FROM t WHERE name = 7"), "20");
}

#[test]
fn a_statement_acts_on_the_newest_version_of_a_row_that_an_earlier_one_has_only_read() {
    let stores = Stores::new(100);
    let (mut session, mut other) = (stores.connect(), stores.connect());
    let script = "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 1), (2, 2); \
        CREATE TABLE u (v INT); BEGIN; INSERT INTO u SELECT v FROM t WHERE id = 1";
    execute(&mut session, script).unwrap();
    execute(&mut other, "UPDATE t SET v = 10").unwrap();
    let script = "UPDATE t SET v = v + 1 WHERE id = 1; COMMIT; SELECT v FROM t WHERE id = 1";
    assert_eq!(run(&mut session, script), "11");
}

#[test]
fn a_long_range_is_reduced_in_the_stores_beside_many_own_writes() {
    let stores = Stores::new(1000);
    let mut session = stores.connect();
    let rows: Vec<String> = (0..3000).map(|id| format!("({id}, 1)")).collect();
    let script = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES {}; \
         BEGIN; UPDATE t SET v = 2 WHERE id % 150 = 0",
        rows.join(",")
    );
    execute(&mut session, &script).unwrap();
    // In small regions, the first page ends with its region.
    for region_keys in [10_000, 100] {
        stores.split(region_keys);
        stores.take_scanned();
        assert_eq!(run(&mut session, "SELECT SUM(v), COUNT(*) FROM t"), "3020 | 3000");
        assert!(stores.take_scanned() < 300, "{region_keys}");
    }
}

#[test]
fn a_point_select_under_read_committed_sees_the_own_writes_and_the_newest_commits() {
    let stores = Stores::new(100);
    let (mut session, mut other) = (stores.connect(), stores.connect());
    let script = "CREATE TABLE t (id INT PRIMARY KEY, k INT); INSERT INTO t VALUES (1, 1); \
        CREATE TEMPORARY TABLE own (id INT PRIMARY KEY, k INT); \
        SET transaction_isolation = 'READ-COMMITTED', autocommit = 0";
    execute(&mut session, script).unwrap();
    let select = "SELECT k FROM t WHERE id = 1";
    assert_eq!(run(&mut session, select), "1");
    execute(&mut other, "UPDATE t SET k = 2").unwrap();
    assert_eq!(run(&mut session, select), "2");
    assert_eq!(run(&mut session, &format!("UPDATE t SET k = 3; {select}")), "3");
    assert_eq!(
        run(&mut session, "INSERT INTO own VALUES (1, 4); SELECT k FROM own WHERE id = 1"),
        "4"
    );
    assert_eq!(run(&mut session, &format!("ROLLBACK; {select}")), "2");
}

#[test]
fn a_commit_locks_only_the_index_entries_of_tables_with_newer_rows() {
    let (stores, locked) = (Stores::new(100), Arc::new(Mutex::new(0)));
    let count = locked.clone();
    let mut session = connect(&stores.server(Options::default(), move |event| {
        if let Event::Send(Request::TxnWrite(Write::PessimisticLock(it))) = event {
            *count.lock() += if it.takes_newest { 0 } else { it.keys.len() };
        }
        true
    }));
    let mut other = connect(&stores.server(Options::default(), |_| true));
    for table in ["busy", "quiet"] {
        let create = format!("CREATE TABLE {table} (id INT PRIMARY KEY, k INT, v INT, KEY (k))");
        execute(&mut session, &format!("{create}; INSERT INTO {table} VALUES (1, 1, 1)")).unwrap();
    }
    for (column, entries) in [("v", 0), ("k", 2)] {
        let update = format!("UPDATE busy SET {column} = {column} + 1 WHERE id = 1");
        execute(&mut session, "BEGIN; UPDATE quiet SET k = k + 1 WHERE id = 1").unwrap();
        execute(&mut other, &update).unwrap();
        execute(&mut session, &update).unwrap();
        *locked.lock() = 0;
        execute(&mut session, "COMMIT").unwrap();
        assert_eq!(*locked.lock(), entries, "{update}");
    }
    assert_eq!(run(&mut session, "SELECT k, v FROM busy WHERE k > 0"), "3 | 3");
}

#[test]
fn the_late_statements_of_a_long_transaction_take_no_durable_locks() {
    let durable = Arc::new(Mutex::new(0));
    let count = durable.clone();
    let mut session = connect(&Stores::new(1000).server(Options::default(), move |event| {
        if let Event::Send(Request::TxnWrite(Write::PessimisticLock(it))) = event {
            *count.lock() += usize::from(it.takes_newest);
        }
        true
    }));
    execute(&mut session, "CREATE TABLE t (id INT PRIMARY KEY); BEGIN").unwrap();
    for first in (0..5000).step_by(50) {
        let rows: Vec<String> = (first..first + 50).map(|id| format!("({id})")).collect();
        execute(&mut session, &format!("INSERT INTO t VALUES {}", rows.join(","))).unwrap();
    }
    assert_eq!(run(&mut session, "COMMIT; SELECT COUNT(*) FROM t"), "5000");
    assert_eq!(*durable.lock(), 0);
}

#[test]
fn counters_are_read_only_for_the_column_that_shows_them() {
    let reads = Arc::new(Mutex::new(0));
    let count = reads.clone();
    let mut session = connect(&Stores::new(100).server(Options::default(), move |event| {
        if let Event::Send(request @ Request::TxnRead(_)) = event {
            *count.lock() += usize::from(format!("{request:?}").contains("m_next/"));
        }
        true
    }));
    execute(
        &mut session,
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 7; CREATE TABLE u (s VARCHAR(9) PRIMARY KEY)",
    )
    .unwrap();
    for (statement, expected, is_read) in [
        ("SHOW TABLES", "t\nu", false),
        ("SHOW FULL TABLES LIKE 't'", "t | BASE TABLE", false),
        ("SELECT COUNT(*) FROM $", "1", false),
        ("SELECT EXISTS (SELECT * FROM $)", "1", false),
        ("SELECT table_name FROM (SELECT * FROM $) d", "t", false),
        ("INSERT INTO u SELECT table_name FROM $", "1 affected", false),
        ("DELETE FROM u WHERE s IN (SELECT table_name FROM $)", "1 affected", false),
        ("SELECT auto_increment FROM $", "7", true),
        ("SELECT table_name FROM $ AND auto_increment = 7", "t", true),
        ("SELECT auto_increment + 1 FROM (SELECT * FROM $) d", "8", true),
        ("INSERT INTO u SELECT auto_increment FROM $; SELECT s FROM u", "7", true),
        ("UPDATE u SET s = (SELECT -auto_increment FROM $); SELECT s FROM u", "-7", true),
        ("DELETE FROM u WHERE -s IN (SELECT auto_increment FROM $)", "1 affected", true),
    ] {
        *reads.lock() = 0;
        let statement = statement.replace('$', "information_schema.tables WHERE table_name = 't'");
        assert_eq!(run(&mut session, &statement), expected, "{statement}");
        assert_eq!(*reads.lock() > 0, is_read, "{statement}");
    }
    assert!(run(&mut session, "SHOW TABLE STATUS LIKE 't'").contains(" | 7 | "));
}

/// The table is rebuilt, and its old keys are deleted, while the get is on its way.
#[test]
fn a_select_without_a_timestamp_does_not_outlive_its_schema() {
    let (stores, is_armed) = (Stores::new(100), Arc::new(Mutex::new(false)));
    let (other, trigger) = (stores.server(Options::default(), |_| true), is_armed.clone());
    let mut session = connect(&stores.server(Options::default(), move |_| {
        if std::mem::take(&mut *trigger.lock()) {
            on_thread(|| {
                execute(&mut connect(&other), "ALTER TABLE t MODIFY k VARCHAR(9)").unwrap();
                other.clean_up().unwrap();
            });
        }
        true
    }));
    execute(
        &mut session,
        "CREATE TABLE t (id INT PRIMARY KEY, k INT); INSERT INTO t VALUES (1, 5)",
    )
    .unwrap();
    *is_armed.lock() = true;
    assert_eq!(run(&mut session, "SELECT k FROM t WHERE id = 1"), "5");
}

#[test]
fn servers_read_only_the_changed_objects_of_the_catalog() {
    let stores = Stores::new(100);
    let (mut one, mut other) = (stores.connect(), stores.connect());
    for number in 0..30 {
        execute(&mut one, &format!("CREATE TABLE t{number} (id INT PRIMARY KEY)")).unwrap();
    }
    let listing = "SELECT CONCAT(table_schema, '.', table_name, '.', column_name) \
        FROM information_schema.columns WHERE table_schema <> 'information_schema' ORDER BY 1";
    for change in [
        "CREATE DATABASE shop; CREATE TABLE shop.a (x INT); CREATE VIEW v AS SELECT id FROM t1",
        "ALTER TABLE t2 ADD COLUMN k INT; RENAME TABLE t3 TO swap, t2 TO t3, swap TO t2",
        "TRUNCATE t4; DROP TABLE t5; DROP VIEW v; CREATE TABLE v (y INT); DROP DATABASE shop",
        "CREATE USER app; GRANT SELECT ON test.* TO app; CREATE USER gone; DROP USER gone",
    ] {
        run(&mut other, listing);
        stores.take_scanned();
        execute(&mut one, change).unwrap();
        stores.advance(1000);
        let questions = [listing, "SHOW DATABASES", "SHOW GRANTS FOR app", "SHOW GRANTS FOR gone"];
        let answers = [&mut one, &mut other].map(|it| questions.map(|text| run(it, text)));
        assert!(stores.take_scanned() < 30, "{change}");
        let mut new = stores.connect();
        let expected = questions.map(|text| run(&mut new, text));
        assert_eq!(answers, [expected.clone(), expected], "{change}");
    }
}
