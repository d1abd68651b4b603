//! An autocommit `INSERT` does not read its keys, `REPLACE` keeps equal index entries, and no result shows either.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proto::Request;
use proto::txn::Write;
use sql::{Options, Session};

use crate::cluster::{Event, Stores, connect, execute, run};
use crate::row_cache::{Cached, table};
use crate::schema_change::assert_consistent;

const TABLES: &str = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1); \
    CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, n TINYINT NOT NULL DEFAULT 0 CHECK (n >= 0), p INT, \
        up INT, s MEDIUMTEXT, FOREIGN KEY (p) REFERENCES p (id), FOREIGN KEY (up) REFERENCES t (id)); \
    INSERT INTO t (u) VALUES (1), (2)";

fn session() -> Session {
    let mut session = Stores::new(100).connect();
    execute(&mut session, TABLES).unwrap();
    session
}

/// In a transaction, a statement reads its keys first.
#[test]
fn it_has_the_same_results_as_in_a_transaction() {
    for (columns, values, is_duplicate) in [
        ("id", "(1)", true),
        ("id", "(7), (2)", true),
        ("id", "(7), (7)", true),
        ("u", "(2)", true),
        ("u", "(8), (1), (9)", true),
        ("id, u", "(NULL, 8), (50, 9), (NULL, 1)", true),
        ("u, n", "(1, 0), (8, 1000)", true),
        ("u, n", "(1, 0), (8, -1)", true),
        ("u, n", "(8, -1), (1, 0)", false),
        ("u, p", "(1, 1), (8, 9)", true),
        ("u, p", "(8, 9)", false),
        ("id, up", "(7, 2), (2, NULL)", true),
        ("id, up", "(7, 8), (8, NULL)", false),
        ("id, up", "(7, 2), (8, 7)", false),
        ("u, p", "(8, 1), (NULL, 1), (NULL, NULL)", false),
    ] {
        let insert = format!("INSERT INTO t ({columns}) VALUES {values}");
        let [alone, in_transaction] = ["COMMIT", "BEGIN"].map(|before| {
            let mut session = session();
            [before, &insert, "INSERT INTO t (u) VALUES (99)", "SELECT * FROM t"]
                .map(|statement| run(&mut session, statement))
        });
        assert_eq!(alone[1..], in_transaction[1..], "{insert}");
        assert_eq!(alone[1].starts_with("error 1062"), is_duplicate, "{insert}: {}", alone[1]);
    }
}

#[test]
fn a_commit_in_batches_finds_a_duplicate() {
    let mut session = session();
    let rows = [7, 8, 9, 2].map(|id| format!("({id}, REPEAT('x', 1000000))"));
    let result = run(&mut session, &format!("INSERT INTO t (id, s) VALUES {}", rows.join(",")));
    assert!(result.starts_with("error 1062"), "{result}");
    assert_eq!(run(&mut session, "SELECT COUNT(*), COUNT(s) FROM t"), "2 | 0");
}

#[test]
fn a_server_reads_new_keys_for_a_while_after_a_duplicate() {
    let mut server = Cached::new(&table(1).0, 0);
    let mut insert = |id: usize| server.run(&format!("INSERT INTO t (id) VALUES ({id})"));
    assert!(insert(0).0.starts_with("error 1062"));
    let reads = Vec::from_iter((1..=40).map(|id| insert(id).1));
    assert_eq!((reads[0], reads[39]), (1, 0), "{reads:?}");
}

#[test]
fn replace_writes_only_the_entries_that_change() {
    let (stores, written) = (Stores::new(100), Arc::new(AtomicUsize::new(0)));
    let counter = written.clone();
    let mut session = connect(&stores.server(Options::default(), move |event| {
        if let Event::Send(Request::TxnWrite(Write::Prewrite(prewrite))) = event {
            counter.fetch_add(prewrite.mutations.len(), Relaxed);
        }
        true
    }));
    let script = "CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE, k INT, v INT, KEY (k));
        INSERT INTO t VALUES (1, 1, 1, 1), (2, 2, 2, 2)";
    execute(&mut session, script).unwrap();
    // The last one also deletes the other row with its entries, and takes over one of those.
    for (row, keys, affected) in [("1, 1, 1, 5", 1, 2), ("1, 1, 7, 5", 3, 2), ("1, 2, 7, 5", 5, 3)]
    {
        written.store(0, Relaxed);
        let (_, done) = execute(&mut session, &format!("REPLACE INTO t VALUES ({row})")).unwrap();
        assert_eq!((written.load(Relaxed), done.affected_rows), (keys, affected), "{row}");
        assert_consistent(&mut session, row);
    }
    assert_eq!(run(&mut session, "SELECT * FROM t"), "1 | 2 | 7 | 5");
}
