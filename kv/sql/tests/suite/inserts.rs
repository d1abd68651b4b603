//! An autocommit `INSERT` does not read its keys, and no result shows it.

use sql::Session;

use crate::cluster::{Stores, execute, run};
use crate::row_cache::{Cached, table};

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
