//! Sessions of one server that want the same rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client::{CommitProtocol, Transactions, TxnOptions};
use parking_lot::Mutex;
use proto::Request;
use proto::txn::{Op, Write};
use sql::Session;
use sql_testkit::stepped::Stepped;

use crate::cluster::{Event, RUNTIME, Stores, execute, on_thread, run};

const INCREMENT: &str = "UPDATE t SET n = n + 1 WHERE id = 1";

/// A server under test, and a session of another one.
struct World {
    server: Stepped,
    other: Session,
    writes: Arc<Mutex<Vec<Write>>>,
    /// Whether the server's next prewrite is lost.
    loses_prewrite: Arc<AtomicBool>,
    stores: Arc<Stores>,
}

impl World {
    fn new() -> World {
        let stores = Stores::new(100);
        let mut other = stores.connect();
        let script = "CREATE TABLE t (id INT PRIMARY KEY, n INT CHECK (n < 1000), name CHAR(1) UNIQUE); \
                      INSERT INTO t VALUES (1, 0, 'a'), (2, 0, 'b'), (3, 0, 'c')";
        execute(&mut other, script).unwrap();
        let (writes, loses_prewrite) = <(Arc<Mutex<Vec<Write>>>, Arc<AtomicBool>)>::default();
        let (log, loses) = (writes.clone(), loses_prewrite.clone());
        let server = Stepped::new(&stores, move |request| {
            let Request::TxnWrite(write) = request else { return true };
            log.lock().push(write.clone());
            !(matches!(write, Write::Prewrite(_)) && loses.swap(false, Ordering::Relaxed))
        });
        writes.lock().clear();
        World { server, other, writes, loses_prewrite, stores }
    }

    /// Starts a statement that takes the turn of row 1, and others that wait for it. Returns when the first has ended, so
    /// that the others are about to form a group.
    fn queue(&mut self, statements: &[&str]) {
        self.server.start(INCREMENT);
        statements.iter().for_each(|it| self.server.start(it));
        self.server.until(|it| it.results()[0].is_some());
    }

    fn prewrites(&self) -> usize {
        self.writes.lock().iter().filter(|it| matches!(it, Write::Prewrite(_))).count()
    }

    fn counters(&mut self) -> String {
        assert_eq!(self.stores.locks(), 0);
        run(&mut self.other, "SELECT GROUP_CONCAT(n ORDER BY id) FROM t")
    }
}

#[test]
fn statements_on_one_row_share_a_commit() {
    for (statement, expected) in [
        (INCREMENT, "16,0,0"),
        ("UPDATE t SET n = n + 1 WHERE name = 'a'", "16,0,0"),
        ("INSERT INTO t VALUES (1, 0, 'a') ON DUPLICATE KEY UPDATE n = n + 1", "16,0,0"),
        ("UPDATE t SET n = n + 1 WHERE id = 1 AND n = 0", "1,0,0"),
        ("INSERT IGNORE INTO t VALUES (4, 7, 'd')", "0,0,0,7"),
        ("UPDATE t SET n = n + 1 WHERE n < 5 ORDER BY id LIMIT 1", "5,5,5"),
    ] {
        let mut world = World::new();
        (0..16).for_each(|_| world.server.start(statement));
        let results = world.server.finish();
        assert!(!results.iter().any(|it| it.starts_with("error")), "{statement}: {results:?}");
        assert_eq!(world.counters(), expected, "{statement}");
        assert!(world.writes.lock().len() <= 3, "{statement}: {:?}", world.writes.lock());
    }
}

#[test]
fn each_member_gets_its_own_result() {
    let mut world = World::new();
    world.queue(&[
        "UPDATE t SET n = LAST_INSERT_ID(n + 1) WHERE id = 1",
        "UPDATE t SET n = n + 500 * id WHERE id IN (1, 2)",
        "UPDATE t SET n = LAST_INSERT_ID(n + 1) WHERE id = 1",
        "INSERT INTO t VALUES (1, 0, 'x')",
    ]);
    let expected = [
        "1 affected",
        "1 affected, id 2",
        "error 3819: Check constraint 't_chk_1' is violated.",
        "1 affected, id 3",
        "error 1062: Duplicate entry '1' for key 't.PRIMARY'",
    ];
    assert_eq!(world.server.finish(), expected);
    assert_eq!((world.prewrites(), &world.counters()[..]), (2, "3,0,0"));
}

#[test]
fn a_group_that_meets_a_conflict_runs_again_under_locks() {
    for rounds in 0..12 {
        let mut world = World::new();
        world.queue(&[INCREMENT; 8]);
        world.server.rounds(rounds);
        execute(&mut world.other, "UPDATE t SET n = n + 100 WHERE id = 1").unwrap();
        assert_eq!(world.server.finish(), ["1 affected"; 9]);
        assert_eq!(world.counters(), "109,0,0", "after {rounds} rounds");
        assert!(world.prewrites() <= 5, "{} after {rounds} rounds", world.prewrites());
    }
}

#[test]
fn an_error_that_a_lost_write_has_caused_is_not_reported() {
    let mut world = World::new();
    world.queue(&["UPDATE t SET n = 999 WHERE id = 1", INCREMENT]);
    world.loses_prewrite.store(true, Ordering::Relaxed);
    let results = world.server.finish();
    assert!(results[1].starts_with("error"), "{results:?}");
    assert_eq!((&results[2][..], &world.counters()[..]), ("1 affected", "2,0,0"));
}

#[test]
fn a_statement_joins_no_group_whose_snapshot_is_older() {
    let mut world = World::new();
    // The host needs several reads, during which the last statement arrives.
    let slow = "UPDATE t SET n = (SELECT SUM(n) FROM (SELECT n FROM t WHERE name = 'b' \
                UNION ALL SELECT n FROM t WHERE name = 'c') d) WHERE id = 1";
    world.server.start(slow);
    world.server.rounds(3);
    execute(&mut world.other, "UPDATE t SET n = 7 WHERE id = 2").unwrap();
    world.server.start("UPDATE t, t AS u SET t.n = u.n WHERE t.id = 1 AND u.id = 2");
    world.server.finish();
    assert_eq!(world.counters(), "7,7,0");
}

#[test]
fn a_member_that_needs_a_locked_row_delays_no_other() {
    let mut world = World::new();
    execute(&mut world.other, "BEGIN; UPDATE t SET n = 10 WHERE id = 2").unwrap();
    world.queue(&[INCREMENT, "UPDATE t SET n = n + 1 WHERE id IN (1, 2)", INCREMENT]);
    world.server.until(|it| it.results()[1].is_some() && it.results()[3].is_some());
    assert_eq!(world.server.results()[2], None);
    execute(&mut world.other, "COMMIT").unwrap();
    assert_eq!(world.server.finish()[2], "2 affected");
    assert_eq!(world.counters(), "4,11,0");
}

#[test]
fn a_slow_guest_is_evicted_and_runs_alone() {
    let mut world = World::new();
    let rows: Vec<String> = (0..5000).map(|id| format!("({id})")).collect();
    let script =
        format!("CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u VALUES {}", rows.join(","));
    execute(&mut world.other, &script).unwrap();
    let mut slow = world.server.connect();
    execute(&mut slow, "SET tinysql_pushdown = 0; SELECT * FROM u LIMIT 1").unwrap();
    world.server.start(INCREMENT);
    world.server.start(INCREMENT);
    world.server.start_in(slow, "UPDATE t SET n = n + (SELECT COUNT(*) / 50 FROM u) WHERE id = 1");
    world.server.until(|it| it.results()[0].is_some());
    world.server.rounds(10);
    assert_eq!(world.server.results()[1..], [None, None]);
    world.server.expire_timers();
    world.server.rounds(5);
    assert_eq!(world.server.results()[1..], [Some("1 affected"), None]);
    world.server.finish();
    assert_eq!(world.counters(), "102,0,0");
}

#[test]
fn a_waiter_can_be_killed_and_times_out() {
    let mut world = World::new();
    execute(&mut world.other, "BEGIN; UPDATE t SET n = 10 WHERE id = 1").unwrap();
    world.server.start(INCREMENT);
    world.server.rounds(30);
    let (mut killed, mut impatient) = (world.server.connect(), world.server.connect());
    let id = run(&mut killed, "SELECT CONNECTION_ID()");
    execute(&mut impatient, "SET innodb_lock_wait_timeout = 1").unwrap();
    world.server.start_in(killed, INCREMENT);
    world.server.start_in(impatient, INCREMENT);
    world.server.rounds(30);
    execute(&mut world.server.connect(), &format!("KILL QUERY {id}")).unwrap();
    world.server.expire_timers();
    world.server.rounds(30);
    world.stores.advance(1000);
    world.server.until(|it| it.results()[2].is_some());
    execute(&mut world.other, "COMMIT").unwrap();
    let results = world.server.finish();
    let codes: Vec<&str> = results.iter().map(|it| &it[..10]).collect();
    assert_eq!(codes, ["1 affected", "error 1317", "error 1205"]);
    assert_eq!(world.counters(), "11,0,0");
}

/// If all went to the stores, each would commit alone, and keep the next holder of the turn waiting.
#[test]
fn statements_still_share_a_commit_after_their_row_was_locked_for_long() {
    let mut world = World::new();
    execute(&mut world.other, "BEGIN; UPDATE t SET n = 100 WHERE id = 1").unwrap();
    (0..40).for_each(|_| world.server.start(INCREMENT));
    for _ in 0..4 {
        world.server.rounds(20);
        world.server.expire_timers();
    }
    execute(&mut world.other, "COMMIT").unwrap();
    let before = world.prewrites();
    assert_eq!(world.server.finish(), ["1 affected"; 40]);
    assert_eq!(world.counters(), "140,0,0");
    assert!(world.prewrites() - before <= 6, "{}", world.prewrites() - before);
}

#[test]
fn the_wait_for_a_turn_counts_towards_the_lock_wait_timeout() {
    let mut world = World::new();
    execute(&mut world.other, "BEGIN; UPDATE t SET n = 100 WHERE id = 1").unwrap();
    (0..20).for_each(|_| world.server.start(INCREMENT));
    world.server.rounds(3);
    let mut impatient = world.server.connect();
    execute(&mut impatient, "SET innodb_lock_wait_timeout = 20").unwrap();
    world.server.start_in(impatient, INCREMENT);
    world.server.rounds(10);
    world.stores.advance(20_000);
    // The holder's lock would have expired.
    execute(&mut world.other, "ROLLBACK; BEGIN; UPDATE t SET n = 100 WHERE id = 1").unwrap();
    world.server.expire_timers();
    world.server.rounds(30);
    assert!(world.server.results()[20].is_some_and(|it| it.starts_with("error 1205")));
    execute(&mut world.other, "COMMIT").unwrap();
    world.server.finish();
    assert_eq!(world.counters(), "120,0,0");
}

/// A request that nobody drove could keep the server's turn for timestamps, or its places in a connection.
#[test]
fn the_requests_of_a_scan_go_on_while_its_session_waits_for_something_else() {
    let mut world = World::new();
    let rows = Vec::from_iter((0..900).map(|id| format!("({id})"))).join(",");
    let script = format!("CREATE TABLE big (id INT PRIMARY KEY); INSERT INTO big VALUES {rows}");
    execute(&mut world.other, &script).unwrap();
    world.stores.split(150);
    execute(&mut world.other, "SELECT GET_LOCK('gate', 0)").unwrap();
    world.server.start("SELECT id, IF(id = 300, GET_LOCK('gate', 100), 0) FROM big");
    world.server.rounds(100);
    assert_eq!((world.server.results(), world.server.open_scans()), (vec![None], 0));
}

#[test]
fn workers_of_a_queue_skip_the_rows_of_the_others_without_a_request() {
    const PICK: &str = "BEGIN; SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
    let world = World::new();
    let mut workers = [(); 4].map(|()| world.server.connect());
    assert_eq!(workers.each_mut().map(|it| run(it, PICK)), ["1", "2", "3", "(no rows)"]);
    assert_eq!(world.writes.lock().len(), 3);
    assert_eq!(run(&mut workers[1], "SELECT id FROM t FOR UPDATE SKIP LOCKED"), "2");
    execute(&mut workers[1], "ROLLBACK").unwrap();
    assert_eq!(run(&mut workers[3], PICK), "2");
}

#[test]
fn skipping_a_row_is_no_wait_that_could_close_a_cycle() {
    let mut world = World::new();
    let mut third = world.stores.connect();
    execute(&mut world.other, "BEGIN; UPDATE t SET n = 1 WHERE id = 1").unwrap();
    execute(&mut third, "BEGIN; UPDATE t SET n = 1 WHERE id = 2").unwrap();
    assert_eq!(run(&mut world.other, "SELECT id FROM t WHERE id < 3 FOR UPDATE SKIP LOCKED"), "1");
    assert_eq!(run(&mut third, "SELECT id FROM t WHERE id < 3 FOR UPDATE SKIP LOCKED"), "2");
}

#[test]
fn a_failed_locking_read_does_not_hide_a_conflict_from_an_optimistic_transaction() {
    let mut world = World::new();
    let mut session = world.stores.connect();
    execute(&mut session, "BEGIN OPTIMISTIC").unwrap();
    execute(&mut world.other, &format!("{INCREMENT}; BEGIN; DELETE FROM t WHERE id = 2")).unwrap();
    let locking = run(&mut session, "SELECT n FROM t WHERE id < 3 FOR UPDATE NOWAIT");
    assert!(locking.starts_with("error 3572"), "{locking}");
    let commit = run(&mut session, &format!("{INCREMENT}; COMMIT"));
    assert!(commit.starts_with("error 1213"), "{commit}");
}

#[test]
fn a_row_that_is_only_locked_is_written_again_now_and_then() {
    let mut world = World::new();
    let mut session = world.server.connect();
    for _ in 0..1000 {
        execute(&mut session, "BEGIN; SELECT * FROM t WHERE id IN (1, 9) FOR UPDATE; COMMIT")
            .unwrap();
    }
    let is_rewrite = |write: &Write| matches!(write, Write::Prewrite(it) if it.mutations.iter().all(|it| it.op != Op::Lock));
    let rewrites = world.writes.lock().iter().filter(|it| is_rewrite(it)).count();
    assert!((15..60).contains(&rewrites), "{rewrites}");
    assert_eq!(world.counters(), "0,0,0");
}

/// Every later read of the row would step over them.
#[test]
fn locks_that_are_rolled_back_leave_no_records() {
    let mut world = World::new();
    let mut session = world.server.connect();
    execute(&mut session, "BEGIN; SELECT * FROM t WHERE id IN (1, 9) FOR UPDATE; ROLLBACK")
        .unwrap();
    execute(&mut session, &format!("BEGIN; {INCREMENT}; ROLLBACK")).unwrap();
    let leaves_none =
        |it: &Write| matches!(it, Write::PessimisticLock(_) | Write::PessimisticRollback { .. });
    assert!(world.writes.lock().iter().all(leaves_none), "{:?}", world.writes.lock());
    assert_eq!(world.counters(), "0,0,0");
}

#[test]
fn children_of_one_parent_meet_no_conflicts_in_the_stores() {
    let mut world = World::new();
    let create = "CREATE TABLE c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES t (id))";
    // The other server would claim the schema lease, and this one's first commits would take two phases.
    execute(&mut world.server.connect(), create).unwrap();
    world.writes.lock().clear();
    let insert = |id| format!("INSERT INTO c VALUES ({id}, {})", 1 + id / 40);
    (0..40).for_each(|id| world.server.start(&insert(id)));
    assert_eq!(world.server.finish(), ["1 affected"; 40]);
    // Two groups for each guard.
    assert!(world.writes.lock().len() <= 16, "{:?}", world.writes.lock());
    // Children also join the group of a statement that removes their parent, and fails.
    (40..80).for_each(|id| world.server.start(&insert(id)));
    world.server.start("DELETE FROM t WHERE id = 2");
    let results = world.server.finish();
    assert_eq!(results[..40], ["1 affected"; 40]);
    assert!(results[40].contains("Cannot delete or update a parent row"), "{}", results[40]);
    assert_eq!(run(&mut world.other, "SELECT COUNT(*) FROM c JOIN t ON t.id = p"), "80");
}

/// One transaction in 32 rewrites a key that it only locks. It begins after the writer has its commit timestamp.
#[test]
fn a_rewrite_does_not_undo_a_commit_in_flight() {
    let stores = Stores::new(100);
    let plain = Transactions::new(stores.link(|_| true));
    let (is_armed, locker) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(None)));
    let (armed, slot, txns) = (is_armed.clone(), locker.clone(), plain.clone());
    let writer = Transactions::new(stores.link(move |event| {
        if matches!(event, Event::Send(Request::TxnWrite(Write::Commit { .. })))
            && armed.swap(false, Ordering::Relaxed)
        {
            let begin = async {
                let mut txn = txns.begin_with(TxnOptions::default()).await.unwrap();
                txn.lock_at_commit("k".into());
                txn.rewrite_locked_keys().await.unwrap();
                txn
            };
            *slot.lock() = Some(on_thread(|| RUNTIME.block_on(begin)));
        }
        true
    }));
    RUNTIME.block_on(async {
        for round in 0..300 {
            let options = TxnOptions { commit: CommitProtocol::TwoPhase, ..TxnOptions::default() };
            let mut txn = writer.begin_with(options).await.unwrap();
            txn.put("k", round.to_string());
            is_armed.store(true, Ordering::Relaxed);
            txn.commit().await.unwrap();
            let late = locker.lock().take().unwrap();
            drop(late.commit().await);
            let stored = plain.snapshot(plain.timestamp().await.unwrap()).get("k").await.unwrap();
            assert_eq!(stored, Some(round.to_string().into()));
        }
    });
}

#[test]
fn a_snapshot_keeps_a_row_whose_unique_value_the_transaction_has_taken() {
    let mut world = World::new();
    let mut session = world.stores.connect();
    execute(&mut session, "BEGIN; SELECT * FROM t").unwrap();
    execute(&mut world.other, "UPDATE t SET name = 'x' WHERE id = 1").unwrap();
    execute(&mut session, "INSERT INTO t VALUES (4, 0, 'a')").unwrap();
    for (query, rows) in [
        ("SELECT id FROM t WHERE name < 'b'", "1\n4"),
        ("SELECT id + n FROM t WHERE name < 'b' ORDER BY name DESC", "4\n1"),
        ("SELECT COUNT(*) FROM t a JOIN t b ON b.name BETWEEN a.name AND a.name", "6"),
    ] {
        assert_eq!(run(&mut session, query), rows, "{query}");
    }
    execute(&mut session, "DELETE FROM t WHERE id IN (2, 4)").unwrap();
    assert_eq!(run(&mut session, "SELECT id FROM t WHERE name < 'c'"), "1");
    assert_eq!(run(&mut session, "SELECT id FROM t WHERE name IN ('a', 'b')"), "1");
}
