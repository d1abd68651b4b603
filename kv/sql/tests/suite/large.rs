//! Work that does not fit in memory continues in temporary files, with the same results.

use std::sync::Arc;

use parking_lot::Mutex;
use proto::Request;
use proto::txn::{Read, Write};
use rand::prelude::*;
use sql::{Instance, Kind, Options, ResultColumn, Session, Sink, Value};

use crate::cluster::{Event, Stores, connect, execute, run};

const NUMBERS: &str = "CREATE TABLE n (n INT PRIMARY KEY); INSERT INTO n VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9); \
    CREATE TABLE t (id INT PRIMARY KEY, k INT, d DECIMAL(9,2), s VARCHAR(20), KEY (k)); \
    INSERT INTO t SELECT i, i * 7 % 331, i / 8, CONCAT(IF(i % 2, 'a', 'A'), i * 13 % 499) \
    FROM (SELECT a.n * 100 + b.n * 10 + c.n AS i FROM n a, n b, n c) numbers";

fn small(stores: &Arc<Stores>) -> Arc<Instance> {
    stores.server(
        Options { query_bytes_max: 60_000, txn_bytes_max: 40_000, ..Options::default() },
        |_| true,
    )
}

/// Returns two sessions on clusters of their own: one with little memory, and one with enough.
fn sessions() -> (Arc<Stores>, [Session; 2]) {
    let stores = Stores::new(64);
    let mut sessions = [connect(&small(&stores)), Stores::new(64).connect()];
    sessions.iter_mut().for_each(|it| drop(execute(it, NUMBERS).unwrap()));
    (stores, sessions)
}

#[test]
fn sorts_and_groups_spill() {
    assert_spill(&[
        "SELECT * FROM t ORDER BY s DESC",
        "SELECT * FROM t ORDER BY s, d LIMIT 700, 20",
        "SELECT s, id, COUNT(*), AVG(d), MAX(k) FROM t GROUP BY s",
        "SELECT k, GROUP_CONCAT(s), COUNT(DISTINCT s), STD(d) FROM t GROUP BY k",
        "SELECT DISTINCT s, k % 2 FROM t ORDER BY id DESC",
        "SELECT DISTINCT s, k % 2 FROM t ORDER BY d % 3",
        "SELECT s, k FROM t UNION SELECT s, k + 1 FROM t",
    ]);
}

#[test]
fn the_result_of_a_locking_query_spills() {
    assert_spill(&["SELECT * FROM t FOR UPDATE"]);
}

#[test]
fn set_operations_spill() {
    assert_spill(&[
        "SELECT s, k % 2 FROM t INTERSECT SELECT s, id % 3 FROM t",
        "SELECT s, k % 2 FROM t EXCEPT SELECT s, id % 3 FROM t",
        "SELECT id * 7 % 1500 DIV 3 FROM t INTERSECT ALL SELECT id * 3 DIV 4 FROM t",
        "SELECT NULLIF(k, 7), 'x' FROM t EXCEPT ALL SELECT NULLIF(id * 3 DIV 4, 9), 'X' FROM t",
        "SELECT k FROM t EXCEPT SELECT id * 2 FROM t LIMIT 5, 20",
    ]);
}

#[test]
fn the_rounds_of_a_recursion_spill() {
    assert_spill(&["WITH RECURSIVE r (id, s, depth) AS (SELECT id, s, 0 FROM t UNION ALL \
         SELECT t.id, r.s, depth + 1 FROM r JOIN t ON t.id = r.id + 300) SELECT * FROM r"]);
}

#[test]
fn a_long_recursion_keeps_one_round_in_memory() {
    let mut session = connect(&small(&Stores::new(1)));
    let sum = |union: &str| {
        format!(
            "WITH RECURSIVE r (n) AS (SELECT 1 {union} SELECT n + 1 FROM r WHERE n < 5000) \
             SELECT SUM(n) FROM r"
        )
    };
    execute(&mut session, "SET cte_max_recursion_depth = 5000").unwrap();
    assert_eq!(run(&mut session, &sum("UNION ALL")), "12502500");
    // It has to remember all rows.
    assert_eq!(execute(&mut session, &sum("UNION")).unwrap_err().kind, Kind::OutOfMemory);
}

#[test]
fn hash_tables_spill() {
    assert_spill(&[
        "SELECT a.id, b.id, b.s FROM t a JOIN t b ON a.s = b.s",
        "SELECT a.id, b.d FROM t a LEFT JOIN t b ON a.d * 3 = b.d LIMIT 400",
        "SELECT n, b.id FROM n LEFT JOIN t b ON NULLIF(n, 1) <=> NULLIF(b.k % 3, 1)",
        "SELECT n, b.s FROM n LEFT JOIN t b ON b.d < n",
        "SELECT id, NULLIF(k, 7) IN (SELECT NULLIF(id * 3, 9) FROM t) FROM t",
        "SELECT id, (NULLIF(id, 5), s) NOT IN (SELECT k + 0, s FROM t) FROM t",
        "SELECT id FROM t WHERE id IN (SELECT id * 3 FROM t)",
    ]);
}

#[test]
fn windows_spill() {
    assert_spill(&[
        "SELECT id, RANK() OVER (PARTITION BY s ORDER BY k % 3) FROM t",
        "SELECT id, CUME_DIST() OVER (ORDER BY k % 3), LAG(s, 400) OVER (ORDER BY d) FROM t",
        "SELECT id, SUM(d) OVER (PARTITION BY id % 2), NTILE(7) OVER (ORDER BY s) FROM t",
        "SELECT id, MIN(s) OVER (ORDER BY d DESC RANGE BETWEEN 3 PRECEDING AND 2 FOLLOWING) FROM t",
        "SELECT id, NTH_VALUE(s, 90) OVER (ORDER BY k ROWS 300 PRECEDING) FROM t",
    ]);
}

#[test]
fn distinct_aggregates_spill() {
    assert_spill(&[
        "SELECT COUNT(DISTINCT s), SUM(DISTINCT k), COUNT(DISTINCT s, k % 2), COUNT(*) FROM t",
        "SELECT id DIV 400, COUNT(DISTINCT s), AVG(DISTINCT d) FROM t GROUP BY 1",
    ]);
}

/// Checks that queries need temporary files, and have the same results as in memory.
fn assert_spill(queries: &[&str]) {
    let (stores, mut sessions) = sessions();
    let without_space = small(&stores);
    without_space.set_temp_space(std::env::temp_dir(), 1000);
    for query in queries {
        let [spilled, plain] = sessions.each_mut().map(|it| run(it, query));
        assert!(!plain.starts_with("error"), "{query}: {plain}");
        assert_eq!(spilled, plain, "{query}");
        let refused = execute(&mut connect(&without_space), query).unwrap_err();
        assert!(
            refused.kind == Kind::OutOfMemory && refused.message.contains("--temp-space"),
            "{query}: {refused}"
        );
    }
}

fn status(session: &mut Session, name: &str) -> usize {
    let row = run(session, &format!("SHOW STATUS LIKE 'Tinysql_{name}_bytes'"));
    row.rsplit(' ').next().unwrap().parse().unwrap()
}

#[test]
fn statements_spill_while_others_hold_the_memory_of_the_server() {
    let stores = Stores::new(64);
    let server =
        stores.server(Options { query_bytes_max: 4 << 20, ..Options::default() }, |_| true);
    server.set_server_memory(900 << 10);
    server.set_temp_space(std::env::temp_dir(), 1000);
    let [mut holder, mut session] = [(); 2].map(|()| connect(&server));
    execute(&mut session, NUMBERS).unwrap();
    execute(&mut session, "CREATE TABLE wide (s MEDIUMTEXT)").unwrap();
    let queries = [
        "SELECT * FROM t ORDER BY s DESC",
        "SELECT d, COUNT(*) FROM t GROUP BY d",
        "SELECT a.id, b.id FROM t a JOIN t b ON a.s = b.s",
        "SELECT id, k IN (SELECT id * 3 FROM t) FROM t",
    ];
    let plain = queries.map(|it| execute(&mut session, it).map(|_| run(&mut session, it)).unwrap());
    execute(&mut holder, "BEGIN; INSERT INTO wide VALUES (REPEAT('x', 1000000))").unwrap();
    assert!(status(&mut session, "memory") > 900 << 10);
    for query in queries {
        let refused = execute(&mut session, query).map(drop).expect_err(query);
        assert!(refused.message.contains("--temp-space"), "{query}: {refused}");
    }
    server.set_temp_space(std::env::temp_dir(), 1 << 30);
    assert_eq!(queries.map(|it| run(&mut session, it)), plain);
    execute(&mut holder, "ROLLBACK").unwrap();
    assert_eq!([status(&mut session, "memory"), status(&mut session, "temp")], [0, 0]);
}

#[test]
fn the_table_that_replaces_lookups_spills_on_a_server_without_memory() {
    /// Keeps the rows, and the size of the temporary files at the last one.
    struct Watcher(Session, Vec<Vec<Value>>, usize);
    impl Sink for Watcher {
        fn columns(&mut self, _: Vec<ResultColumn>) -> sql::Result<()> {
            Ok(())
        }
        fn row(&mut self, row: &[Value]) -> sql::Result<()> {
            self.1.push(row.to_vec());
            self.2 = status(&mut self.0, "temp");
            Ok(())
        }
    }
    let options = Options { query_bytes_max: 4 << 20, ..Options::default() };
    let server = Stores::new(64).server(options, |_| true);
    let mut session = connect(&server);
    execute(&mut session, NUMBERS).unwrap();
    let query =
        b"SELECT a.n, b.n, t.s FROM n a JOIN n b JOIN n c LEFT JOIN t ON t.k = 9 * a.n + b.n + c.n";
    let [plain, spilled] = [1 << 30, 0].map(|bytes| {
        server.set_server_memory(bytes);
        let mut watcher = Watcher(connect(&server), Vec::new(), 0);
        session.execute_text(query, &mut watcher).unwrap();
        watcher
    });
    assert!(plain.2 == 0 && spilled.2 > 0, "{} and {} bytes in files", plain.2, spilled.2);
    assert!(plain.1 == spilled.1);
}

#[test]
fn open_transactions_share_the_memory_of_the_server() {
    let server = Stores::new(4).server(Options::default(), |_| true);
    server.set_server_memory(6 << 20);
    let mut sessions = [(); 3].map(|()| connect(&server));
    execute(&mut sessions[0], NUMBERS).unwrap();
    execute(&mut sessions[0], "CREATE TABLE wide (s MEDIUMTEXT)").unwrap();
    for session in &mut sessions {
        execute(session, "BEGIN").unwrap();
        for _ in 0..4 {
            execute(session, "INSERT INTO wide SELECT REPEAT(n, 100000) FROM n").unwrap();
        }
    }
    let [memory, temp] = ["memory", "temp"].map(|it| status(&mut sessions[0], it));
    assert!(memory <= 6 << 20 && memory + temp > 11_000_000, "{memory} in memory, {temp} in files");
    sessions.iter_mut().for_each(|it| drop(execute(it, "COMMIT").unwrap()));
    assert_eq!(run(&mut sessions[0], "SELECT SUM(LENGTH(s)) FROM wide"), "12000000");
    assert_eq!(status(&mut sessions[0], "memory"), 0);
}

#[test]
fn a_transaction_in_temporary_files_reads_and_undoes_its_writes() {
    let ((stores, mut sessions), rng) = (sessions(), &mut StdRng::seed_from_u64(3));
    for round in 0..120 {
        let (low, len) = (rng.random_range(0..1200), rng.random_range(1..300));
        let range = format!("id BETWEEN {low} AND {}", low + len);
        let statement = match if round % 30 == 0 { 99 } else { rng.random_range(0..11) } {
            0 | 1 => format!("UPDATE t SET k = k + 1, s = CONCAT({round}) WHERE {range}"),
            2 => format!("DELETE FROM t WHERE {range} AND id % 3 = 0"),
            3 => format!("REPLACE INTO t SELECT id + 150, k, d, s FROM t WHERE {range}"),
            // It mostly fails after some rows.
            4 => format!("INSERT INTO t SELECT 1400 - id, k, d, s FROM t WHERE {range}"),
            5 => format!("SAVEPOINT s{}", round % 2),
            6 => format!("ROLLBACK TO s{}", round % 2),
            7 => format!("SELECT * FROM t WHERE {range} ORDER BY id DESC"),
            8 => format!("SELECT * FROM t WHERE k BETWEEN {} AND {}", len, len + 9),
            9 | 10 => "SELECT COUNT(*), SUM(k), BIT_XOR(CRC32(s)) FROM t".to_owned(),
            _ => ["BEGIN", "BEGIN OPTIMISTIC"][round / 30 % 2].to_owned(),
        };
        let [spilled, plain] = sessions.each_mut().map(|it| run(it, &statement));
        assert_eq!(spilled, plain, "round {round}: {statement}");
    }
    let [spilled, plain] = sessions.each_mut().map(|it| run(it, "COMMIT; SELECT * FROM t"));
    assert_eq!((spilled, stores.locks()), (plain, 0));
    assert!(run(&mut sessions[0], "CHECK TABLE t").ends_with("OK"));
}

#[test]
fn many_locks_are_released_by_a_rollback_a_commit_and_a_failed_commit() {
    let (stores, [mut session, _]) = sessions();
    for offset in [1000, 2000, 3000, 4000] {
        let copy = format!("INSERT INTO t SELECT id + {offset}, k, d, s FROM t WHERE id < 1000");
        execute(&mut session, &copy).unwrap();
    }
    let update = "UPDATE t SET d = IF(id % 2, d, -1)";
    for (end, changed) in [("ROLLBACK", "0"), ("COMMIT", "2500")] {
        execute(&mut session, &format!("BEGIN; {update}")).unwrap();
        assert_eq!(stores.locks(), 5000);
        execute(&mut session, end).unwrap();
        assert_eq!(
            (stores.locks(), &*run(&mut session, "SELECT COUNT(*) FROM t WHERE d < 0")),
            (0, changed)
        );
    }
    execute(&mut session, "BEGIN OPTIMISTIC; UPDATE t SET d = 7777").unwrap();
    execute(&mut stores.connect(), "DELETE FROM t WHERE id = 4999").unwrap();
    assert_eq!(execute(&mut session, "COMMIT").unwrap_err().kind, Kind::Conflict);
    assert_eq!(
        (stores.locks(), &*run(&mut session, "SELECT COUNT(*) FROM t WHERE d = 7777")),
        (0, "0")
    );
}

/// None of them would end in the time that a test has.
#[test]
fn a_time_limit_stops_work_that_produces_no_rows() {
    let (_, [_, mut session]) = sessions();
    execute(&mut session, "SET max_execution_time = 50").unwrap();
    for query in [
        "SELECT COUNT(*) FROM t a, t b, t c, t d",
        "SELECT a.s FROM t a, t b, t c, t d ORDER BY 1 LIMIT 1",
        "SELECT REPEAT('a', 3e6) LIKE CONCAT('%', REPEAT('a', 1e6), 'b')",
    ] {
        assert_eq!(execute(&mut session, query).unwrap_err().kind, Kind::Timeout, "{query}");
    }
}

#[test]
fn a_hint_sets_the_time_limit_of_its_query() {
    let (_, [_, mut session]) = sessions();
    let long = "COUNT(*) FROM t a, t b, t c WHERE c.id < 10";
    for query in [
        format!("SELECT /*+ MAX_EXECUTION_TIME(5) */ {long}"),
        format!("select /* a */ /*+ NO_ICP(t) max_execution_time ( 5 ) */ {long}"),
        format!("WITH w AS (SELECT 1) SELECT /*+ MAX_EXECUTION_TIME(5) */ {long}"),
    ] {
        assert_eq!(execute(&mut session, &query).unwrap_err().kind, Kind::Timeout, "{query}");
    }
    assert_eq!(run(&mut session, "SELECT /* MAX_EXECUTION_TIME(1) */ SLEEP(0.02)"), "0");
    execute(&mut session, "SET max_execution_time = 1").unwrap();
    assert_eq!(run(&mut session, "SELECT /*+ MAX_EXECUTION_TIME(99999) */ SLEEP(0.02)"), "0");
}

#[test]
fn a_moving_frame_has_the_results_of_its_rows() {
    let (_, [_, mut session]) = sessions();
    execute(&mut session, "DELETE FROM t WHERE id > 60; UPDATE t SET k = NULL WHERE id % 7 < 3")
        .unwrap();
    let functions =
        ["SUM(d)", "AVG(k)", "COUNT(k)", "MIN(LEFT(s, 1))", "MAX(k)", "BIT_XOR(k)", "STD(k)"];
    for (frame, low, high) in [
        ("ROWS BETWEEN 3 PRECEDING AND 1 FOLLOWING", -3, 1),
        ("ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING", 0, 99),
        ("ROWS BETWEEN 2 FOLLOWING AND 3 FOLLOWING", 2, 3),
        ("RANGE BETWEEN 9 PRECEDING AND 5 PRECEDING", -9, -5),
    ] {
        for function in functions {
            let moving = format!("SELECT {function} OVER (ORDER BY id {frame}) FROM t");
            let plain = format!(
                "SELECT (SELECT {function} FROM t WHERE id - o.id BETWEEN {low} AND {high}) FROM t o"
            );
            assert_eq!(run(&mut session, &moving), run(&mut session, &plain), "{moving}");
        }
    }
}

/// Summing each frame anew would not end in the time that a test has.
#[test]
fn a_frame_with_a_moving_start_takes_each_row_a_few_times() {
    let (_, [_, mut session]) = sessions();
    let query = "SELECT MAX(s) FROM (SELECT SUM(a.id) OVER (ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) s \
                 FROM t a, n b, n c) d";
    assert_eq!(run(&mut session, query), "49950000");
}

#[test]
fn a_statement_that_fails_among_many_locks_leaves_its_transaction_usable() {
    let (stores, [mut session, _]) = sessions();
    for offset in [1000, 2000, 3000, 4000] {
        let copy = format!("INSERT INTO t SELECT id + {offset}, k, d, s FROM t WHERE id < 1000");
        execute(&mut session, &copy).unwrap();
    }
    let mut other = stores.connect();
    execute(&mut other, "BEGIN; DELETE FROM t WHERE id = 4999").unwrap();
    execute(&mut session, "BEGIN; UPDATE t SET d = -1 WHERE id < 4900").unwrap();
    let refused = run(&mut session, "SELECT COUNT(*) FROM t FOR UPDATE NOWAIT");
    assert!(refused.starts_with("error 3572"), "{refused}");
    execute(&mut other, "COMMIT").unwrap();
    assert_eq!(run(&mut session, "COMMIT; SELECT COUNT(*) FROM t WHERE d < 0"), "4900");
}

/// Runs a statement on `t` in a transaction. Whenever it begins to lock after a scan, another session first runs the next script.
/// Returns its session, and the number of scripts that have run.
fn disturbed(
    statement: &str,
    scripts: impl Fn(usize) -> String + Send + Sync + 'static,
) -> (Session, usize) {
    disturbed_after("DO 0", statement, scripts)
}

/// The same after a script that changes the tables.
fn disturbed_after(
    setup: &str,
    statement: &str,
    scripts: impl Fn(usize) -> String + Send + Sync + 'static,
) -> (Session, usize) {
    let (stores, [mut other, _]) = sessions();
    execute(&mut other, setup).unwrap();
    let traffic = Arc::new(Mutex::new((other, 0, false)));
    let shared = traffic.clone();
    let mut session = connect(&stores.server(Options::default(), move |event| {
        let (other, count, has_read) = &mut *shared.lock();
        match event {
            Event::Send(Request::TxnRead(Read::Scan { .. })) => *has_read = true,
            Event::Send(Request::TxnWrite(Write::PessimisticLock(_)))
                if std::mem::take(has_read) =>
            {
                let script = scripts(*count);
                std::thread::scope(|scope| drop(scope.spawn(|| execute(other, &script).unwrap())));
                *count += 1;
            }
            _ => {}
        }
        true
    }));
    execute(&mut session, &format!("BEGIN; {statement}; COMMIT")).unwrap();
    let count = traffic.lock().1;
    (session, count)
}

/// Inserts a row, and changes the one before it.
fn growth(round: usize) -> String {
    format!(
        "INSERT INTO t (id) VALUES (1000 + {round}); UPDATE t SET s = 'late' WHERE id = 999 + {round}"
    )
}

#[test]
fn a_long_update_ends_although_others_keep_inserting_and_changing_rows() {
    let (mut session, rounds) = disturbed("UPDATE t SET d = -1", growth);
    let summary = "SELECT COUNT(*), MAX(id), SUM(s = 'late') FROM t WHERE d = -1";
    assert_eq!((&*run(&mut session, summary), rounds), ("1001 | 1000 | 2", 2));
}

#[test]
fn a_long_update_follows_a_row_whose_key_changes() {
    let (mut session, _) = disturbed("UPDATE t SET d = -1", |round| match round {
        0 => growth(0),
        1 => "UPDATE t SET id = 5000 WHERE id = 1000".to_owned(),
        _ => "DO 0".to_owned(),
    });
    assert_eq!(run(&mut session, "SELECT d FROM t WHERE id = 5000"), "-1.00");
}

#[test]
fn a_long_update_that_relates_rows_leaves_none_out() {
    for statement in [
        "UPDATE t, n SET d = -1 WHERE n = 0",
        "UPDATE t SET d = -1 WHERE id IN (SELECT id FROM (SELECT id FROM t LIMIT 2000) first)",
    ] {
        let (mut session, _) =
            disturbed(statement, |round| if round < 3 { growth(round) } else { "DO 0".to_owned() });
        assert_eq!(
            run(&mut session, "SELECT SUM(d = -1), COUNT(*) FROM t"),
            "1003 | 1003",
            "{statement}"
        );
    }
}

#[test]
fn a_long_update_that_has_stopped_at_missing_parents_leaves_no_row_out() {
    let setup = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p SELECT id FROM t; \
        INSERT INTO p SELECT id + 1000 FROM t WHERE id NOT IN (300, 600); \
        ALTER TABLE t ADD FOREIGN KEY (k) REFERENCES p (id)";
    let (mut session, _) =
        disturbed_after(setup, "UPDATE t SET k = id + 1000", |round| match round {
            0 | 1 => format!("INSERT INTO p VALUES (1300 + 300 * {round})"),
            _ => "DO 0".to_owned(),
        });
    assert_eq!(run(&mut session, "SELECT SUM(k = id + 1000) FROM t"), "1000");
}

#[test]
fn a_long_update_in_order_leaves_no_row_out() {
    let setup = "UPDATE t SET k = id; ALTER TABLE t ADD UNIQUE (k)";
    let (mut session, _) =
        disturbed_after(setup, "UPDATE t SET k = k + 1 ORDER BY k DESC", |round| match round {
            0 | 1 => format!("{}; UPDATE t SET k = id WHERE id = 1000 + {round}", growth(round)),
            _ => "DO 0".to_owned(),
        });
    assert_eq!(run(&mut session, "SELECT SUM(k = id + 1), COUNT(*) FROM t"), "1002 | 1002");
}

#[test]
fn kill_query_ends_the_result_of_a_locking_query() {
    /// Counts rows, and runs a statement at the first.
    struct Killer(Session, String, usize);
    impl Sink for Killer {
        fn columns(&mut self, _: Vec<ResultColumn>) -> sql::Result<()> {
            Ok(())
        }
        fn row(&mut self, _: &[Value]) -> sql::Result<()> {
            self.2 += 1;
            execute(&mut self.0, &std::mem::replace(&mut self.1, "DO 0".to_owned())).map(drop)
        }
    }
    let server = Stores::new(64).server(Options::default(), |_| true);
    let mut victim = connect(&server);
    execute(&mut victim, NUMBERS).unwrap();
    let kill = format!("KILL QUERY {}", run(&mut victim, "SELECT CONNECTION_ID()"));
    let mut killer = Killer(connect(&server), kill, 0);
    let ended = victim.execute_text(b"SELECT * FROM t FOR UPDATE", &mut killer);
    assert_eq!((ended.err().map(|it| it.kind), killer.2), (Some(Kind::Interrupted), 1));
}

#[test]
fn rows_are_free_once_a_large_rollback_has_returned() {
    let (stores, [mut other, _]) = sessions();
    for offset in [1000, 2000, 3000, 4000] {
        let copy = format!("INSERT INTO t SELECT id + {offset}, k, d, s FROM t WHERE id < 1000");
        execute(&mut other, &copy).unwrap();
    }
    // The release of all other keys is lost.
    let mut session = connect(&stores.server(Options::default(), |event| match event {
        Event::Send(Request::TxnWrite(Write::Rollback { keys, .. })) => keys.len() == 1,
        Event::Send(Request::TxnWrite(Write::PessimisticRollback { .. })) => false,
        _ => true,
    }));
    execute(&mut session, "BEGIN; UPDATE t SET d = -1; ROLLBACK").unwrap();
    assert_eq!(run(&mut other, "SELECT id FROM t WHERE id = 7 FOR UPDATE NOWAIT"), "7");
    assert_eq!(
        run(&mut other, "SELECT id FROM t WHERE id > 4997 FOR UPDATE SKIP LOCKED"),
        "4998\n4999"
    );
}

#[test]
fn undone_writes_release_their_temporary_space() {
    let (stores, _) = sessions();
    let server = small(&stores);
    server.set_temp_space(std::env::temp_dir(), 1 << 20);
    let (mut session, mut other) = (connect(&server), connect(&server));
    execute(&mut session, "BEGIN; UPDATE t SET d = -1 WHERE id < 200; SAVEPOINT p").unwrap();
    while execute(&mut session, "UPDATE t SET d = d - 1 WHERE id < 200").is_ok() {}
    execute(&mut session, "ROLLBACK TO p").unwrap();
    assert_eq!(run(&mut other, "SELECT * FROM t ORDER BY s").lines().count(), 1000);
    assert_eq!(
        run(
            &mut session,
            "UPDATE t SET d = d - 1 WHERE id < 200; COMMIT; SELECT SUM(d = -2) FROM t"
        ),
        "200"
    );
}

#[test]
fn a_large_commit_locks_its_index_entries_only_if_a_row_is_newer_than_its_start() {
    let (stores, [mut other, _]) = sessions();
    let locked = Arc::new(Mutex::new(0));
    let count = locked.clone();
    let options = Options { txn_bytes_max: 40_000, ..Options::default() };
    let mut session = connect(&stores.server(options, move |event| {
        if let Event::Send(Request::TxnWrite(Write::PessimisticLock(it))) = event {
            *count.lock() += it.keys.len();
        }
        true
    }));
    for (between, entries) in
        [("UPDATE n SET n = n + 10", 0), ("UPDATE t SET k = k + 1 WHERE id = 999", 2000)]
    {
        execute(&mut session, "BEGIN; SELECT COUNT(*) FROM n").unwrap();
        execute(&mut other, between).unwrap();
        execute(&mut session, "UPDATE t SET k = k + 1").unwrap();
        *locked.lock() = 0;
        execute(&mut session, "COMMIT").unwrap();
        assert_eq!(*locked.lock(), entries, "{between}");
    }
    let added = "SELECT COUNT(*), SUM(k - id * 7 % 331) FROM t FORCE INDEX (k) WHERE k >= 0";
    assert_eq!(run(&mut session, added), "1000 | 2001");
}

#[test]
fn long_rows_are_read_a_few_at_a_time() {
    let (stores, [mut other, _]) = sessions();
    let script = "CREATE TABLE w (id INT PRIMARY KEY, k INT, b LONGBLOB, KEY (k))";
    execute(&mut other, script).unwrap();
    let most = Arc::new(Mutex::new(0));
    let shared = most.clone();
    let mut session = connect(&stores.server(Options::default(), move |event| {
        if let Event::Send(Request::TxnRead(Read::BatchGet { keys, .. })) = event {
            let mut most = shared.lock();
            *most = keys.len().max(*most);
        }
        true
    }));
    execute(&mut session, "INSERT INTO w SELECT id, id, REPEAT('x', 500000) FROM t WHERE id < 40")
        .unwrap();
    let ids = Vec::from_iter((0..40).map(|it| it.to_string())).join(",");
    for column in ["id", "k"] {
        *most.lock() = 0;
        assert_eq!(
            run(&mut session, &format!("SELECT SUM(LENGTH(b)) FROM w WHERE {column} IN ({ids})")),
            "20000000"
        );
        assert_eq!(*most.lock(), 16, "by {column}");
    }
}

/// Each statement has a server of its own, which knows nothing of the rows yet.
#[test]
fn joins_and_writes_read_long_rows_a_few_at_a_time() {
    let (stores, [mut other, _]) = sessions();
    let schema = "CREATE TABLE w (id INT PRIMARY KEY, u INT UNIQUE, n INT, b LONGBLOB, FOREIGN KEY (n) REFERENCES n (n) ON DELETE CASCADE); \
        CREATE TABLE c (w INT, FOREIGN KEY (w) REFERENCES w (id)); CREATE TABLE d (w INT); INSERT INTO d SELECT id FROM t WHERE id < 60";
    execute(&mut other, schema).unwrap();
    execute(
        &mut connect(&stores.server(Options::default(), |_| true)),
        "INSERT INTO w SELECT w, w, 1, REPEAT('x', 500000) FROM d",
    )
    .unwrap();
    for (script, expected) in [
        ("SELECT SUM(LENGTH(b)) FROM d STRAIGHT_JOIN w ON id = w", "30000000"),
        ("INSERT INTO c SELECT w FROM d; DELETE FROM c; SELECT ROW_COUNT()", "60"),
        ("INSERT IGNORE INTO w (id) SELECT id FROM t WHERE id < 61; SELECT ROW_COUNT()", "1"),
        (
            "INSERT INTO w (id, u) SELECT -1 - w, w FROM d ON DUPLICATE KEY UPDATE n = 1; SELECT COUNT(*) FROM w",
            "61",
        ),
        (
            "ALTER TABLE d ADD FOREIGN KEY (w) REFERENCES w (id); DELETE FROM d; SELECT ROW_COUNT()",
            "60",
        ),
        ("DELETE FROM n WHERE n < 2; SELECT COUNT(*) FROM w", "1"),
    ] {
        let (most, reader) = (Arc::new(Mutex::new(0)), stores.clone());
        let shared = most.clone();
        let mut session = connect(&stores.server(Options::default(), move |event| {
            if let Event::Send(Request::TxnRead(read @ Read::BatchGet { .. })) = event {
                let bytes = reader.answer_bytes(read);
                let mut most = shared.lock();
                *most = bytes.max(*most);
            }
            true
        }));
        assert_eq!(run(&mut session, script), expected, "{script}");
        assert!((1 << 20..9 << 20).contains(&*most.lock()), "{most:?} bytes for {script}");
    }
}
