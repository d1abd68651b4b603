//! `AUTO_INCREMENT` on several servers, each of which has reserved ids of its own.

use std::collections::BTreeSet;

use rand::prelude::*;
use sql::{Options, Session};

use crate::cluster::{Stores, connect, execute, run};

/// Returns sessions of two servers. The first has inserted id 1, and holds the ids after it.
fn two_servers(keys: &str) -> [Session; 2] {
    let stores = Stores::new(4);
    let (mut a, b) = (stores.connect(), stores.connect());
    execute(&mut a, &format!("CREATE TABLE t (id INT AUTO_INCREMENT, v INT, {keys})")).unwrap();
    assert_eq!(run(&mut a, "INSERT INTO t (v) VALUES (1)"), "1 affected, id 1");
    [a, b]
}

#[test]
fn a_generated_id_never_meets_a_row_of_another_server() {
    for insert in [
        "INSERT INTO t (v) VALUES (3)",
        "INSERT IGNORE INTO t (v) VALUES (3)",
        "REPLACE INTO t (v) VALUES (3)",
        "INSERT INTO t (v) VALUES (3) ON DUPLICATE KEY UPDATE v = 3",
    ] {
        for keys in ["PRIMARY KEY (id)", "UNIQUE (id)", "KEY (id)", "PRIMARY KEY (id, v)"] {
            let [mut a, mut b] = two_servers(keys);
            execute(&mut b, "INSERT INTO t VALUES (2, 2)").unwrap();
            assert_eq!(run(&mut a, insert), "1 affected, id 3", "{insert} with {keys}");
            assert_eq!(run(&mut a, "SELECT * FROM t ORDER BY id"), "1 | 1\n2 | 2\n3 | 3");
        }
    }
}

#[test]
fn the_cleanup_after_a_drop_leaves_the_ids_of_other_tables_alone() {
    let server = Stores::new(4).server(Options::default(), |_| true);
    let mut session = connect(&server);
    for (kind, name) in [("", "kept"), ("TEMPORARY", "brief"), ("", "dropped")] {
        let create = format!("CREATE {kind} TABLE {name} (id INT AUTO_INCREMENT, KEY (id))");
        execute(&mut session, &format!("{create}; INSERT INTO {name} VALUES (NULL)")).unwrap();
    }
    execute(&mut session, "DROP TABLE dropped").unwrap();
    server.clean_up().unwrap();
    for name in ["kept", "brief"] {
        let script = format!("INSERT INTO {name} VALUES (NULL); SELECT id FROM {name} ORDER BY id");
        assert_eq!(run(&mut session, &script), "1\n2", "{name}");
    }
}

#[test]
fn updated_deleted_and_uncommitted_ids_are_skipped_too() {
    let [mut a, mut b] = two_servers("PRIMARY KEY (id)");
    execute(&mut b, "UPDATE t SET id = 3").unwrap();
    assert_eq!(run(&mut a, "INSERT INTO t (v) VALUES (2), (3)"), "2 affected, id 4");
    execute(&mut b, "INSERT INTO t VALUES (6, 4); DELETE FROM t WHERE id = 6").unwrap();
    assert_eq!(run(&mut a, "BEGIN; INSERT INTO t (v) VALUES (5)"), "1 affected, id 7");
    execute(&mut b, "BEGIN; INSERT INTO t VALUES (8, 6)").unwrap();
    assert_eq!(run(&mut a, "INSERT INTO t (v) VALUES (7)"), "1 affected, id 9");
}

#[test]
fn a_transaction_with_an_older_snapshot_fails_instead_of_overwriting() {
    let [mut a, mut b] = two_servers("PRIMARY KEY (id)");
    execute(&mut a, "BEGIN OPTIMISTIC").unwrap();
    execute(&mut b, "INSERT INTO t VALUES (2, 2)").unwrap();
    assert!(run(&mut a, "REPLACE INTO t (v) VALUES (3); COMMIT").starts_with("error 1213"));
    assert_eq!(run(&mut a, "SELECT v FROM t WHERE id = 2"), "2");
}

#[test]
fn random_explicit_ids_are_never_generated() {
    let (mut sessions, mut rng) = (two_servers("KEY (id)"), StdRng::seed_from_u64(1));
    let mut used = BTreeSet::from([1]);
    for _ in 0..300 {
        let session = sessions.choose_mut(&mut rng).unwrap();
        if rng.random_bool(0.5) {
            let id = execute(session, "INSERT INTO t (v) VALUES (0)").unwrap().1.last_insert_id;
            assert!(used.insert(id), "{id} was used before");
        } else {
            // Ids just after used ones are the next in some server's batch.
            let ids =
                [(); 2].map(|()| used.iter().choose(&mut rng).unwrap() + rng.random_range(1..4));
            execute(session, &format!("INSERT INTO t (id) VALUES ({}), ({})", ids[0], ids[1]))
                .unwrap();
            used.extend(ids);
        }
    }
}
