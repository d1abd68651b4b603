//! Data that earlier versions have written stays readable and correct. `testdata/stored` has its keys and values.

use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use client::{Cluster, Pending, Transactions};
use engine::{Durability, Engine, Memory};
use parking_lot::Mutex;
use proto::txn::Timestamp;
use proto::{Request, Response, scheduler};
use sql::{Instance, Options};

use crate::cluster::{RUNTIME, connect, on_thread, run};
use crate::scripts::path;

/// A cluster for one session, which can be filled before a server starts.
struct Preloaded {
    engine: Memory,
    now: Mutex<Timestamp>,
}

impl Cluster for Preloaded {
    fn send(&self, request: Request) -> Pending<'_, client::Result<Response>> {
        let (mut now, view) = (self.now.lock(), self.engine.view().unwrap());
        *now = now.next();
        let response = match request {
            Request::TxnRead(read) => Response::Txn(txn::read(&*view, &read).unwrap()),
            Request::TxnWrite(write) => {
                let command = txn::Command { write, max_read_ts: Some(*now) };
                let executed = txn::execute(&*view, &command).unwrap();
                self.engine.write(executed.batch, Durability::Never).unwrap();
                Response::Txn(executed.response)
            }
            _ => Response::Scheduler(scheduler::Response::Timestamps { first: *now, count: 1 }),
        };
        Box::pin(async { Ok(response) })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        // The pause between heartbeats.
        if longest >= Duration::from_secs(1) {
            return Box::pin(std::future::pending());
        }
        let mut now = self.now.lock();
        *now = now.after_ms(longest.as_millis() as u64);
        Box::pin(async {})
    }

    fn spawn(&self, mut task: Pending<'static, ()>) {
        let _ = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// Runs statements on the old data, and compares the result of each.
fn check(steps: &[(&str, &str)]) {
    check_fixture("0.1.0", steps);
}

fn check_fixture(name: &str, steps: &[(&str, &str)]) {
    let now = Mutex::new(Timestamp::of_ms(1000));
    let cluster = Arc::new(Preloaded { engine: Memory::new(), now });
    RUNTIME.block_on(async {
        let mut txn = Transactions::new(cluster.clone())
            .begin_with(client::TxnOptions::default())
            .await
            .unwrap();
        for line in std::fs::read_to_string(path(&format!("stored/{name}"))).unwrap().lines() {
            let (key, value) = line.split_once(' ').unwrap();
            txn.put(hex::decode(key).unwrap(), hex::decode(value).unwrap());
        }
        txn.commit().await.unwrap();
    });
    on_thread(|| {
        let server = Instance::open(cluster, RUNTIME.handle().clone(), Options::default(), "");
        let mut session = connect(&server.unwrap());
        for (statement, expected) in steps {
            assert_eq!(run(&mut session, statement), *expected, "{statement}");
        }
    });
}

#[test]
fn json_keys_are_maintained_but_give_no_order() {
    check(&[
        ("SELECT j, k > 2, extra FROM docs ORDER BY j", "9 | 1 | [1]\n25 | 1 | [1]\n100 | 1 | [1]"),
        ("SELECT j FROM docs WHERE j > 10 AND k < 8", "25"),
        (
            "INSERT INTO docs (j) VALUES ('25')",
            "error 1062: Duplicate entry '25' for key 'docs.PRIMARY'",
        ),
        ("UPDATE docs SET k = JSON_ARRAY(1.50) WHERE k = 1e20", "1 affected"),
        ("SELECT k FROM docs WHERE j = 100", "[1.50]"),
        ("CHECK TABLE docs", "test.docs | check | status | OK"),
    ]);
}

#[test]
fn old_json_columns_take_new_keys() {
    check(&[
        ("CREATE UNIQUE INDEX u ON docs (k)", ""),
        (
            "INSERT INTO docs (j, k) VALUES ('1', JSON_OBJECT('a', 1.5))",
            r#"error 1062: Duplicate entry '{"a": 1.5}' for key 'docs.u'"#,
        ),
        (
            "ALTER TABLE docs ADD UNIQUE e (extra)",
            "error 1062: Duplicate entry '[1]' for key 'docs.e'",
        ),
        ("ALTER TABLE docs DROP PRIMARY KEY, ADD PRIMARY KEY (k, j)", ""),
        ("SELECT j FROM docs WHERE k = 7.0", "25"),
        ("DELETE FROM docs WHERE k = 1e20; SELECT j FROM docs ORDER BY k", "25\n9"),
        ("CHECK TABLE docs", "test.docs | check | status | OK"),
    ]);
}

#[test]
fn views_keep_their_columns_when_a_table_changes() {
    check(&[
        ("SELECT mail, secret FROM everything", "m | s"),
        ("ALTER TABLE users MODIFY secret VARCHAR(9) AFTER id, ADD n INT FIRST", ""),
        ("SELECT mail, secret FROM everything", "m | s"),
        ("SELECT mail, secret FROM swapped", "s | m"),
    ]);
}

#[test]
fn dates_that_are_refused_now_stay_usable() {
    check(&[
        ("UPDATE users SET mail = 'n' WHERE at < '1970-01-01'", "1 affected"),
        ("INSERT INTO users (mail) VALUES ('o')", "1 affected, id 4001"),
        ("SELECT at FROM users", "1960-01-01 00:00:00\n2024-03-05 14:30:00"),
    ]);
}

#[test]
fn keys_keep_the_old_order_of_text_until_the_table_is_converted() {
    let note = "test.words | check | note | It sorts text as version 0.1.0 did; ALTER TABLE ... CONVERT TO CHARACTER SET utf8mb4 rebuilds it";
    check(&[
        ("SELECT w FROM words WHERE w IN ('МОЙ', 'elan', 'STRASSE')", "Élan\nstrasse\nмой"),
        ("SELECT w FROM words WHERE w LIKE 'straß%'", "Straße"),
        ("SELECT COUNT(*) FROM words WHERE w = 'strasse' COLLATE utf8mb4_0900_ai_ci", "2"),
        ("SELECT w FROM words WHERE b = 'a '", "Straße"),
        ("SELECT COUNT(*) FROM words WHERE e = 'NÖ'", "2"),
        ("SELECT w FROM words WHERE s = 'x'", "мой"),
        ("UPDATE words SET e = 'Ja', s = 'y', b = 'c' WHERE w = 'strasse'", "1 affected"),
        (
            "ALTER TABLE words ADD n INT; CHECK TABLE words",
            &format!("{note}\ntest.words | check | status | OK"),
        ),
        // New tables get the new order, also in an old database, and can be joined with old ones.
        (
            "CREATE TABLE fresh (w VARCHAR(9) PRIMARY KEY); INSERT INTO fresh VALUES ('мой'), ('мои')",
            "2 affected",
        ),
        ("SELECT fresh.w FROM fresh JOIN words USING (w)", "мой"),
        (
            "CREATE TABLE copy LIKE words; INSERT INTO copy (w) VALUES ('мой'), ('мои')",
            "2 affected",
        ),
        (
            "ALTER TABLE words CONVERT TO CHARACTER SET utf8mb4",
            "error 1062: Duplicate entry 'Straße' for key 'words.PRIMARY'",
        ),
        (
            "DELETE FROM words WHERE w = 'strasse'; ALTER TABLE words CONVERT TO CHARACTER SET utf8mb4",
            "",
        ),
        (
            "INSERT INTO words (w) VALUES ('мои'); SELECT w FROM words WHERE w > 'strassd'",
            "Straße\nмои\nмой",
        ),
        ("CHECK TABLE words", "test.words | check | status | OK"),
        // Its check names a collation of latin1, which meant no character set then.
        ("BEGIN; INSERT INTO users (id, mail) VALUES (9, 'я'); ROLLBACK", ""),
        (
            "INSERT INTO users (mail) VALUES ('x')",
            "error 3819: Check constraint 'users_chk_1' is violated.",
        ),
    ]);
}

#[test]
fn a_check_that_is_invalid_now_can_be_dropped() {
    check(&[
        ("SELECT d FROM days", "2024-03-05"),
        (
            "INSERT INTO days VALUES ('2024-03-06')",
            "error 1292: Incorrect DATE value: '0000-00-00'",
        ),
        (
            "ALTER TABLE days DROP CHECK days_chk_1; INSERT INTO days VALUES ('2024-03-06')",
            "1 affected",
        ),
    ]);
}

#[test]
fn foreign_keys_generated_columns_and_zero_dates_keep_their_meaning() {
    let refused = "error 1062: Duplicate entry 'A' for key 'p.folded'";
    check_fixture(
        "0.1.1",
        &[
            (
                "SELECT * FROM p ORDER BY at",
                "0.1 | 0000-00-00 00:00:00 | a | 0.20000000298023224\n0.5 | 2024-03-05 00:00:00 | b | 1",
            ),
            ("INSERT INTO p (f, at, mail) VALUES (7, NOW(), 'A')", refused),
            ("DELETE FROM p WHERE at < '2000-01-01'", "1 affected"),
            ("SELECT id FROM c", "2"),
            ("CHECK TABLE p, c", "test.p | check | status | OK\ntest.c | check | status | OK"),
        ],
    );
}
