//! Foreign keys under concurrent transactions and schema changes. `testdata/mysql` has their behaviour in one session.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use parking_lot::Mutex;
use proto::Request;
use proto::txn::Write;
use sql::{Options, Session};

use crate::cluster::{Event, LOCK_TTL_MS, Stores, connect, execute, on_thread, run};

const ORPHANS: &str = "SELECT COUNT(*) FROM c WHERE p NOT IN (SELECT id FROM p)";
const NO_PARENT: &str = "Cannot add or update a child row";

/// The ways to run a statement, which stands for `{}`.
const MODES: [&str; 4] = [
    "{}",
    "BEGIN; SELECT 1 FROM p; {}; COMMIT",
    "BEGIN OPTIMISTIC; {}; COMMIT",
    "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; BEGIN; {}; COMMIT",
];

fn family(constraint: &str) -> (Arc<Stores>, Session) {
    let stores = Stores::new(4);
    let mut session = stores.connect();
    let schema = format!(
        "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2); \
         CREATE TABLE c (id INT PRIMARY KEY, p INT, KEY (p) {constraint}); INSERT INTO c VALUES (2, 2)"
    );
    execute(&mut session, &schema).unwrap();
    (stores, session)
}

/// Runs `first`, and all of `second` on another server before the request of `first` with a number. Returns which of
/// them succeeded; `None` if `first` has fewer requests.
fn race(stores: &Arc<Stores>, first: &str, second: &str, number: i64) -> Option<[bool; 2]> {
    let (left, outcome) = (Arc::new(AtomicI64::new(i64::MAX)), Arc::new(Mutex::new(None)));
    let (other, second) = (Mutex::new(stores.connect()), second.to_owned());
    execute(&mut other.lock(), "SET lock_wait_timeout = 0").unwrap();
    let (counter, result) = (left.clone(), outcome.clone());
    let mut session = connect(&stores.server(Options::default(), move |event| {
        let is_request = matches!(event, Event::Send(_));
        if is_request && counter.fetch_sub(1, Relaxed) == 0 {
            *result.lock() = Some(on_thread(|| {
                let is_done = execute(&mut other.lock(), &second).is_ok();
                execute(&mut other.lock(), "ROLLBACK").map(|_| is_done).unwrap()
            }));
        }
        is_request
    }));
    left.store(number, Relaxed);
    let is_done = execute(&mut session, first).is_ok();
    left.store(i64::MAX, Relaxed);
    outcome.lock().map(|other| [is_done, other])
}

#[test]
fn no_interleaving_of_a_new_child_and_the_removal_of_its_parent_leaves_an_orphan() {
    let pairs = [
        ("RESTRICT", "INSERT INTO c VALUES (1, 1)", "DELETE FROM p WHERE id = 1"),
        ("CASCADE", "UPDATE c SET p = 1 WHERE id = 2", "UPDATE p SET id = 3 WHERE id = 1"),
    ];
    for (action, child, parent) in pairs {
        let constraint =
            format!(", FOREIGN KEY (p) REFERENCES p (id) ON DELETE {action} ON UPDATE {action}");
        for (mode, [first, second]) in
            MODES.iter().flat_map(|it| [(it, [child, parent]), (it, [parent, child])])
        {
            // An autocommit statement locks and commits in its last request, so it has no time to keep the other out.
            let (first, mut winners) = (mode.replace("{}", first), [*mode == "{}", false]);
            for number in 0.. {
                let (stores, mut session) = family(&constraint);
                let Some(done) = race(&stores, &first, second, number) else { break };
                assert_eq!(
                    run(&mut session, ORPHANS),
                    "0",
                    "{first}, and {second} at request {number}"
                );
                winners = [winners[0] || done[0], winners[1] || done[1]];
            }
            assert_eq!(winners, [true; 2], "{first}, and {second}");
        }
    }
}

#[test]
fn a_transaction_looks_again_for_a_parent_that_it_has_not_locked() {
    for (first, other) in [
        // Its statement fails before it takes its locks.
        ("INSERT INTO c VALUES (3, 1), (2, 1)", "DELETE FROM p WHERE id = 1"),
        ("DELETE FROM p WHERE id = 1", "DO 0"),
        ("INSERT INTO c VALUES (3, 1); DELETE FROM c; DELETE FROM p", "DO 0"),
    ] {
        let (stores, mut session) = family(", FOREIGN KEY (p) REFERENCES p (id)");
        run(&mut session, &format!("BEGIN; {first}"));
        execute(&mut session, "INSERT INTO c VALUES (9, NULL)").unwrap();
        execute(&mut stores.connect(), other).unwrap();
        let result = run(&mut session, "INSERT INTO c VALUES (4, 1)");
        assert!(result.contains(NO_PARENT), "{first}: {result}");
    }
}

#[test]
fn a_parent_that_a_savepoint_has_undone_gets_no_children() {
    let (_, mut session) = family(", FOREIGN KEY (p) REFERENCES p (id)");
    // The transaction cannot remember that the last of these was absent.
    let many = "INSERT INTO p WITH RECURSIVE n (i) AS (SELECT 100 UNION ALL SELECT i - 1 FROM n WHERE i > 5) \
                SELECT i FROM n, p WHERE id = 1";
    for born in ["INSERT INTO p VALUES (5)", many] {
        let script = format!(
            "BEGIN; DELETE FROM c; SAVEPOINT s; {born}; INSERT INTO c VALUES (5, 5); ROLLBACK TO s"
        );
        execute(&mut session, &script).unwrap();
        let result = run(&mut session, "INSERT INTO c VALUES (6, 5)");
        assert!(result.contains(NO_PARENT), "{born}: {result}");
    }
}

/// The lock of the row alone would not show the child to an older snapshot.
#[test]
fn a_child_takes_a_guard_of_a_parent_that_its_transaction_has_only_locked() {
    let (stores, mut session) = family(", FOREIGN KEY (p) REFERENCES p (id)");
    let mut old = stores.connect();
    execute(&mut old, "BEGIN OPTIMISTIC").unwrap();
    let script = "BEGIN; UPDATE p SET id = 1 WHERE id = 1; INSERT INTO c VALUES (1, 1); COMMIT";
    execute(&mut session, script).unwrap();
    let removal = "SELECT id FROM p WHERE id = 1 FOR UPDATE; DELETE FROM p WHERE id = 1; COMMIT";
    assert!(run(&mut old, removal).starts_with("error 1213"));
}

#[test]
fn a_locking_read_that_fails_keeps_no_child_out() {
    let (stores, mut session) = family(", FOREIGN KEY (p) REFERENCES p (id)");
    let (mut holder, mut other) = (stores.connect(), stores.connect());
    execute(&mut holder, "BEGIN; UPDATE p SET id = 1 WHERE id = 1").unwrap();
    for (clause, error) in [("NOWAIT", "error 3572"), ("", "error 1205")] {
        let select = format!("BEGIN; SELECT id FROM p WHERE id = 1 FOR UPDATE {clause}");
        assert!(run(&mut session, &select).starts_with(error), "{clause}");
        assert_eq!(stores.locks(), 1, "{clause}");
    }
    assert_eq!(run(&mut other, "INSERT INTO c VALUES (1, 1)"), "1 affected");
}

#[test]
fn the_children_of_one_parent_do_not_wait_for_each_other() {
    let (stores, mut other) = family(", FOREIGN KEY (p) REFERENCES p (id)");
    let server = stores.server(Options::default(), |event| matches!(event, Event::Send(_)));
    let mut sessions: Vec<Session> = (0..8).map(|_| connect(&server)).collect();
    for (session, id) in sessions.iter_mut().zip(10..) {
        assert_eq!(run(session, &format!("BEGIN; INSERT INTO c VALUES ({id}, 1)")), "1 affected");
    }
    assert!(run(&mut other, "DELETE FROM p WHERE id = 1").starts_with("error 1205"));
    sessions.iter_mut().for_each(|it| assert_eq!(run(it, "COMMIT"), ""));
    assert_eq!(run(&mut other, "SELECT COUNT(*) FROM c WHERE p = 1"), "8");
}

/// Each parent has eight children in open transactions. A wait would end in a timeout here, and might be a deadlock elsewhere.
#[test]
fn many_transactions_that_refer_to_different_parents_do_not_wait_for_each_other() {
    let (stores, mut other) = family(", FOREIGN KEY (p) REFERENCES p (id)");
    let server = stores.server(Options::default(), |event| matches!(event, Event::Send(_)));
    let parents: Vec<String> = (10..400).map(|id| format!("({id})")).collect();
    execute(&mut other, &format!("INSERT INTO p VALUES {}", parents.join(","))).unwrap();
    // The server does not note each key of this one. Those of the others are among its last.
    let mut large = connect(&server);
    execute(&mut large, "BEGIN; INSERT INTO c SELECT id + 1000, id FROM p ORDER BY id").unwrap();
    let mut sessions: Vec<Session> = (0..28).map(|_| connect(&server)).collect();
    for turn in 0..2 {
        for (at, session) in sessions.iter_mut().enumerate() {
            let (id, parent) = (100 + 2 * at + turn, 390 + (at + turn * 4) % 8);
            let script = format!("SET autocommit = 0; INSERT INTO c VALUES ({id}, {parent})");
            assert_eq!(run(session, &script), "1 affected", "session {at}, turn {turn}");
        }
    }
    sessions.iter_mut().chain([&mut large]).for_each(|it| assert_eq!(run(it, "COMMIT"), ""));
    assert_eq!(run(&mut other, "SELECT COUNT(*) FROM c WHERE p = 390"), "8");
}

#[test]
fn a_key_that_is_added_while_a_parent_is_removed_holds_or_fails() {
    let (add, delete) =
        ("ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p (id)", "DELETE FROM p WHERE id = 2");
    for [first, second] in
        [[add, delete], [delete, add], ["BEGIN; DELETE FROM p WHERE id = 2; COMMIT", add]]
    {
        // A writer waits a whole second for a frozen table, so the races run side by side.
        let outcomes: Vec<_> = std::thread::scope(|scope| {
            let start = |number| {
                scope.spawn(move || on_thread(|| race(&family("").0, first, second, number)))
            };
            (0..80)
                .map(start)
                .collect::<Vec<_>>()
                .into_iter()
                .map(|it| it.join().unwrap())
                .collect()
        });
        assert!(outcomes[0].is_some() && outcomes[79].is_none(), "{first}");
        assert!(outcomes.iter().flatten().all(|it| it[0] != it[1]), "{first}: {outcomes:?}");
        assert!(outcomes.contains(&Some([false, true])), "{first}");
        assert!(first != add || outcomes.contains(&Some([true, false])));
    }
}

#[test]
fn a_transaction_that_has_missed_a_new_child_table_cannot_remove_a_parent() {
    let (stores, mut session) = family("");
    let mut late = stores.connect();
    execute(&mut late, "BEGIN OPTIMISTIC; DELETE FROM p WHERE id = 1").unwrap();
    execute(
        &mut session,
        "CREATE TABLE n (p INT, FOREIGN KEY (p) REFERENCES p (id)); INSERT INTO n VALUES (1)",
    )
    .unwrap();
    assert!(run(&mut late, "COMMIT").starts_with("error 1213"));
}

#[test]
fn a_server_may_die_at_any_step_of_adding_a_key() {
    for steps in 0.. {
        let ((stores, mut session), left) = (family(""), Arc::new(AtomicI64::new(steps)));
        let counter = left.clone();
        let dying = stores.server(Options::default(), move |event| {
            let cost = matches!(event, Event::Send(proto::Request::TxnWrite(_))).into();
            counter.fetch_sub(cost, Relaxed) >= cost
        });
        drop(execute(&mut connect(&dying), "ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p (id)"));
        stores.advance(LOCK_TTL_MS + 1000);
        stores.server(Options::default(), |_| true).clean_up().unwrap();
        let has_key = run(&mut session, "SHOW CREATE TABLE c").contains("FOREIGN KEY");
        assert_eq!(run(&mut session, "DELETE FROM p WHERE id = 1"), "1 affected", "{steps} steps");
        assert_eq!(execute(&mut session, "DELETE FROM p").is_err(), has_key, "{steps} steps");
        if left.load(Relaxed) >= 0 {
            return assert!(has_key);
        }
    }
}

#[test]
fn a_user_cannot_restrict_a_table_that_is_not_theirs() {
    let (_, mut session) = family("");
    execute(
        &mut session,
        "CREATE DATABASE own; CREATE USER u; GRANT ALL ON own.* TO u; GRANT SELECT ON p TO u",
    )
    .unwrap();
    session.log_in("u", &[], &[]).unwrap();
    assert!(
        run(&mut session, "CREATE TABLE own.c (p INT, FOREIGN KEY (p) REFERENCES test.p (id))")
            .starts_with("error 1142")
    );
}

/// The early statement has locked no guard, since there was no foreign key yet.
#[test]
fn a_snapshot_that_is_older_than_a_key_leaves_no_orphan() {
    let (insert, delete) = ("INSERT INTO c VALUES (1, 1)", "DELETE FROM p WHERE id = 1");
    for [early, late] in [[insert, delete], [delete, insert]] {
        let (stores, mut session) = family("");
        let mut old = stores.connect();
        execute(&mut old, "BEGIN OPTIMISTIC").unwrap();
        let link = "ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p (id)";
        execute(&mut session, &format!("{early}; {link}")).unwrap();
        // `USE` reads the newest catalog.
        drop(execute(&mut old, &format!("USE test; {late}; COMMIT")));
        assert_eq!(run(&mut session, ORPHANS), "0", "{late}");
    }
}

#[test]
fn a_new_column_is_no_new_foreign_key() {
    let (stores, mut session) = family(", FOREIGN KEY (p) REFERENCES p (id)");
    let mut old = stores.connect();
    execute(&mut old, "BEGIN OPTIMISTIC; SELECT * FROM p").unwrap();
    execute(&mut session, "ALTER TABLE c ADD COLUMN n INT").unwrap();
    execute(&mut old, "USE test; INSERT INTO c (id, p) VALUES (1, 1); COMMIT").unwrap();
    assert_eq!(run(&mut session, "SELECT COUNT(*) FROM c"), "2");
}

/// Connects to a server that lets `then` run once, right after its first commit.
fn after_commit(stores: &Arc<Stores>, then: impl FnOnce() + Send + 'static) -> Session {
    let (pending, prewrites) = (Mutex::new(Some(then)), AtomicI64::new(0));
    connect(&stores.server(Options::default(), move |event| {
        if matches!(event, Event::Send(Request::TxnWrite(Write::Prewrite(_)))) {
            prewrites.fetch_add(1, Relaxed);
        } else if prewrites.load(Relaxed) > 0
            && let Some(then) = pending.lock().take()
        {
            on_thread(then);
        }
        true
    }))
}

/// Another server has deleted a parent, and commits that under its lease.
#[test]
fn no_statement_thaws_a_new_child_before_its_parents_know_it() {
    for statement in ["ALTER TABLE n DROP COLUMN missing", "TRUNCATE n"] {
        let (stores, mut session) = family("");
        let (mut late, mut other) = (stores.connect(), stores.connect());
        execute(&mut other, "SET lock_wait_timeout = 0").unwrap();
        execute(&mut late, "BEGIN; DELETE FROM p WHERE id = 1").unwrap();
        let mut changer = after_commit(&stores, move || {
            run(&mut other, "USE test; INSERT INTO n VALUES (1)");
            run(&mut late, "COMMIT");
        });
        let mut creator = after_commit(&stores, move || drop(run(&mut changer, statement)));
        execute(&mut creator, "CREATE TABLE n (p INT, FOREIGN KEY (p) REFERENCES p (id))").unwrap();
        let orphans = "SELECT COUNT(*) FROM n WHERE p NOT IN (SELECT id FROM p)";
        assert_eq!(run(&mut session, orphans), "0", "{statement}");
    }
}
