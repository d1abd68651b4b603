//! Schema changes while other servers write, stall or die.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use bytes::Bytes;
use parking_lot::Mutex;
use proto::Request;
use proto::txn::Write;
use rand::prelude::*;
use sql::{Kind, Options, Session};

use crate::cluster::{Event, LOCK_TTL_MS, Stores, connect, execute, on_thread, run};
use crate::write_lease::write_directly;

pub(crate) fn filled(rows: usize) -> (Arc<Stores>, Session) {
    let stores = Stores::new(4);
    let (mut session, rows) =
        (stores.connect(), (0..rows).map(|id| format!("({id}, {id})")).collect::<Vec<_>>());
    execute(
        &mut session,
        &format!(
            "CREATE TABLE t (id INT PRIMARY KEY, k INT); INSERT INTO t VALUES {}",
            rows.join(",")
        ),
    )
    .unwrap();
    (stores, session)
}

/// Connects to a server that lets `interfere` run before each of its commits.
fn interrupted(stores: &Arc<Stores>, interfere: impl FnMut() + Send + 'static) -> Session {
    let interfere = Mutex::new(interfere);
    connect(&stores.server(Options::default(), move |event| {
        if matches!(event, Event::Send(Request::TxnWrite(Write::Prewrite(_)))) {
            on_thread(|| interfere.lock()());
        }
        matches!(event, Event::Send(_))
    }))
}

pub(crate) fn assert_consistent(session: &mut Session, context: &str) {
    assert_eq!(run(session, "CHECK TABLE t"), "test.t | check | status | OK", "{context}");
}

#[test]
fn an_index_that_is_built_under_writes_matches_the_rows() {
    let mut built = 0;
    for seed in 0..24 {
        let (stores, mut session) = filled(8);
        let (clock, state) = (
            stores.clone(),
            Mutex::new((StdRng::seed_from_u64(seed), [stores.connect(), stores.connect()])),
        );
        let write = move || {
            let (rng, writers) = &mut *state.lock();
            // The writers renew their leases at different times, so they see different states.
            clock.advance(rng.random_range(0..20));
            let (id, k) = (rng.random_range(0..8), rng.random_range(0..40));
            let statements = [
                format!("INSERT INTO t VALUES ({id}, {k})"),
                format!("UPDATE t SET k = {k} WHERE id = {id}"),
                format!("DELETE FROM t WHERE id = {id}"),
            ];
            if let Err(error) =
                execute(writers.choose_mut(rng).unwrap(), statements.choose(rng).unwrap())
            {
                assert!(
                    matches!(error.kind, Kind::DuplicateEntry | Kind::LockTimeout),
                    "seed {seed}: {error}"
                );
            }
        };
        let builder = stores.server(Options::default(), move |event| {
            if matches!(event, Event::Send(Request::Scheduler(_) | Request::TxnWrite(_))) {
                on_thread(&write);
            }
            true
        });
        let unique = if seed % 2 == 0 { "UNIQUE" } else { "" };
        match execute(&mut connect(&builder), &format!("CREATE {unique} INDEX k ON t (k)")) {
            Ok(_) => built += 1,
            Err(error) => assert_eq!(
                (error.kind, unique),
                (Kind::DuplicateEntry, "UNIQUE"),
                "seed {seed}: {error}"
            ),
        }
        assert_consistent(&mut session, &format!("seed {seed}"));
    }
    assert!(built > 12, "no unique index was built");
}

#[test]
fn a_server_that_is_one_state_behind_leaves_no_entry_of_a_deleted_row() {
    let (stores, mut session) = filled(1);
    let writers = Mutex::new((stores.connect(), stores.connect(), 0));
    let builder = stores.server(Options::default(), move |_| {
        on_thread(|| {
            let (ahead, behind, id) = &mut *writers.lock();
            *id += 1;
            // USE reads the newest catalog.
            execute(ahead, &format!("USE test; INSERT INTO t VALUES ({id}, 0)")).unwrap();
            execute(behind, &format!("DELETE FROM t WHERE id = {id}")).unwrap();
        });
        true
    });
    execute(&mut connect(&builder), "CREATE INDEX k ON t (k)").unwrap();
    assert_consistent(&mut session, "");
}

#[test]
fn a_server_that_stalls_before_its_commit_loses_no_row_and_no_entry() {
    for change in ["CREATE INDEX k ON t (k)", "ALTER TABLE t MODIFY k TEXT"] {
        let (stores, mut other) = filled(3);
        let mut pending = Some(change);
        let mut writer = interrupted(&stores, move || {
            drop(pending.take().map(|it| execute(&mut other, it).unwrap()))
        });
        assert_eq!(run(&mut writer, "INSERT INTO t VALUES (7, 7)"), "1 affected");
        assert_eq!(run(&mut writer, "SELECT id FROM t WHERE k = 7"), "7", "{change}");
        assert_consistent(&mut writer, change);
    }
}

/// Connects to a server that reports the keys of each of its commits with more than a few, which are those of a backfill.
fn backfilling(stores: &Arc<Stores>, see: impl FnMut(Vec<Bytes>) + Send + 'static) -> Session {
    let see = Mutex::new(see);
    connect(&stores.server(Options::default(), move |event| {
        if let Event::Send(Request::TxnWrite(Write::Prewrite(prewrite))) = event
            && prewrite.mutations.len() > 5
        {
            on_thread(|| see.lock()(prewrite.mutations.iter().map(|it| it.key.clone()).collect()));
        }
        true
    }))
}

#[test]
fn deleting_a_duplicate_keeps_the_entry_of_its_twin() {
    let (stores, mut writer) = filled(8);
    // The backfill has chosen its rows, so only the writer knows of the twin.
    let mut pending = Some("USE test; INSERT INTO t VALUES (8, 7); DELETE FROM t WHERE id = 7");
    let mut builder = backfilling(&stores, move |_| {
        drop(pending.take().map(|it| execute(&mut writer, it).unwrap()))
    });
    execute(&mut builder, "CREATE UNIQUE INDEX k ON t (k)").unwrap();
    assert_eq!(run(&mut builder, "SELECT id FROM t WHERE k = 7"), "8");
    assert_consistent(&mut builder, "");
}

#[test]
fn rows_that_change_between_the_scan_and_the_write_leave_no_stale_entries() {
    let changes = [
        "DELETE FROM t WHERE id IN (0, 3, 4, 7)",
        "DELETE FROM t",
        "UPDATE t SET k = k + 10 WHERE id IN (0, 5, 7)",
        "UPDATE t SET id = id - 10 WHERE id IN (2, 7)",
        "UPDATE t SET k = NULL WHERE id = 1; UPDATE t SET k = 1 WHERE id = 2",
        "UPDATE t SET k = k + 10; UPDATE t SET k = id",
    ];
    for (change, unique) in changes.into_iter().flat_map(|it| [(it, ""), (it, "UNIQUE")]) {
        let ((stores, mut writer), mut pending) = (filled(8), Some(format!("USE test; {change}")));
        let mut builder = backfilling(&stores, move |_| {
            drop(pending.take().map(|it| execute(&mut writer, &it).unwrap()))
        });
        execute(&mut builder, &format!("CREATE {unique} INDEX k ON t (k)")).expect(change);
        assert_consistent(&mut builder, &format!("{unique} {change}"));
    }
}

#[test]
fn a_row_that_changes_back_during_the_cleanup_keeps_its_entry() {
    let (stores, mut writer) = filled(8);
    // Before the first attempt to write the entries, before the second one, and before they are removed.
    let steps = ["UPDATE t SET k = k + 10", "SELECT 1", "UPDATE t SET k = id WHERE id < 4"];
    let mut steps = steps.into_iter().map(|it| format!("USE test; {it}"));
    let mut builder = backfilling(&stores, move |_| {
        drop(steps.next().map(|it| execute(&mut writer, &it).unwrap()))
    });
    execute(&mut builder, "CREATE INDEX k ON t (k)").unwrap();
    assert_eq!(run(&mut builder, "SELECT COUNT(*) FROM t FORCE INDEX (k) WHERE k < 10"), "4");
    assert_consistent(&mut builder, "");
}

#[test]
fn a_backfill_writes_neighbouring_entries_together() {
    // About 250 such entries fill a batch.
    assert_sorted_batches(70, "CREATE INDEX k ON t (k, pad)", 10);
}

#[test]
fn a_unique_backfill_bounds_the_rows_that_a_batch_reads() {
    // About five hundred such rows fill a batch.
    assert_sorted_batches(2000, "CREATE UNIQUE INDEX k ON t (k)", 5);
}

#[test]
fn a_rebuild_writes_the_rows_first_and_then_neighbouring_entries_together() {
    let (stores, mut session) = filled(2500);
    let change = "UPDATE t SET k = id * 7919 % 2500; CREATE INDEX k ON t (k)";
    execute(&mut session, change).unwrap();
    let batches = Arc::new(Mutex::new(Vec::new()));
    let seen = batches.clone();
    let mut builder = backfilling(&stores, move |keys| seen.lock().push(keys));
    execute(&mut builder, "ALTER TABLE t MODIFY k VARCHAR(9)").unwrap();
    let mut batches = batches.lock().clone();
    batches.retain(|keys| keys[0].starts_with(b"t"));
    batches.iter_mut().for_each(|keys| keys.sort());
    batches.sort();
    // The pages of rows are too short to be reported.
    assert_eq!(batches.concat().len(), 2500);
    assert!(batches.concat().is_sorted(), "the batches overlap");
    assert_eq!(run(&mut session, "SELECT id FROM t FORCE INDEX (k) WHERE k = '419'"), "1");
    assert_consistent(&mut session, "");
}

#[test]
fn check_table_finds_entries_that_are_missing_stale_or_of_another_row() {
    for (damage, entries, matched) in
        [("missing", 8, 8), ("stale", 10, 9), ("moved", 9, 8), ("swapped", 9, 7)]
    {
        let (stores, mut session) = filled(9);
        execute(&mut session, "CREATE UNIQUE INDEX k ON t (k); CREATE INDEX sound ON t (k)")
            .unwrap();
        write_directly(&stores, async |txn| {
            // The entries of the first index come before all other keys of the table.
            let pairs = txn.scan("t", None::<Bytes>, 2).await.unwrap();
            let [(key, handle), (next_key, next_handle)] = pairs.try_into().unwrap();
            if matches!(damage, "missing" | "moved") {
                txn.delete(key.clone());
            }
            if matches!(damage, "stale" | "moved") {
                txn.put([&key[..], b"x"].concat(), handle);
            } else if damage == "swapped" {
                txn.put(key, next_handle);
                txn.put(next_key, handle);
            }
        });
        let problem = format!("Index 'k' has {entries} entries for 9 rows, and {matched} match");
        let expected =
            format!("test.t | check | error | {problem}\ntest.t | check | status | Corrupt");
        assert_eq!(run(&mut session, "CHECK TABLE t"), expected, "{damage}");
    }
}

fn assert_sorted_batches(pad_bytes: usize, create: &str, count: usize) {
    let (stores, mut session) = filled(2500);
    let change = format!(
        "ALTER TABLE t ADD pad VARBINARY({pad_bytes}); UPDATE t SET k = id * 7919 % 2500, pad = REPEAT('x', {pad_bytes})"
    );
    execute(&mut session, &change).unwrap();
    let batches = Arc::new(Mutex::new(Vec::new()));
    let seen = batches.clone();
    let mut builder = backfilling(&stores, move |keys| seen.lock().push(keys));
    execute(&mut builder, create).unwrap();
    let mut batches = batches.lock().clone();
    batches.iter_mut().for_each(|keys| keys.sort());
    batches.sort();
    assert_eq!((batches.len(), batches.concat().len()), (count, 2500));
    assert!(batches.concat().is_sorted(), "the batches overlap");
    assert_consistent(&mut session, "");
}

#[test]
fn a_backfill_finds_duplicates_in_different_batches() {
    let (_, mut session) = filled(2);
    // Each row fills a batch.
    let change = "ALTER TABLE t ADD pad LONGTEXT; UPDATE t SET k = 5, pad = REPEAT('x', 1100000)";
    execute(&mut session, change).unwrap();
    let error = execute(&mut session, "CREATE UNIQUE INDEX k ON t (k)").unwrap_err();
    assert_eq!(error.message, "Duplicate entry '5' for key 't.k'");
}

#[test]
fn a_backfill_goes_on_where_its_first_snapshot_has_ended() {
    // The rows of one snapshot have 16 MiB.
    let (_, mut session) = filled(20);
    let change = "ALTER TABLE t ADD pad LONGBLOB; UPDATE t SET pad = REPEAT('x', 1100000)";
    execute(&mut session, change).unwrap();
    execute(&mut session, "CREATE INDEX k ON t (k)").unwrap();
    assert_eq!(run(&mut session, "SELECT COUNT(*) FROM t FORCE INDEX (k) WHERE k >= 0"), "20");
    assert_consistent(&mut session, "");
}

#[test]
fn a_server_may_die_at_any_step_of_a_change() {
    for change in ["CREATE UNIQUE INDEX k ON t (k)", "ALTER TABLE t MODIFY k TEXT, ADD KEY (k)"] {
        for steps in 0.. {
            let ((stores, mut session), left) = (filled(6), Arc::new(AtomicI64::new(steps)));
            let counter = left.clone();
            let dying = stores.server(Options::default(), move |event| {
                let cost = matches!(event, Event::Send(Request::TxnWrite(_))).into();
                counter.fetch_sub(cost, Relaxed) >= cost
            });
            let (result, context) =
                (execute(&mut connect(&dying), change), format!("{change}, {steps} steps"));
            stores.advance(2 * LOCK_TTL_MS);
            stores.server(Options::default(), |_| true).clean_up().unwrap();
            execute(&mut session, "SET lock_wait_timeout = 1; INSERT INTO t VALUES (6, 6)")
                .expect(&context);
            assert_eq!(run(&mut session, "SELECT SUM(k) FROM t"), "21", "{context}");
            assert_consistent(&mut session, &context);
            let keys = run(&mut session, "SHOW INDEX FROM t").lines().count();
            assert!(result.is_err() || keys == 2, "{context}");
            assert_eq!(stores.table_keys(), 7 * keys, "{context}: garbage is left");
            if left.load(Relaxed) >= 0 {
                result.unwrap();
                break;
            }
        }
    }
}

#[test]
fn the_cleanup_leaves_a_running_change_alone_and_deletes_what_is_dropped() {
    let (stores, _) = filled(6);
    let server = stores.server(Options::default(), |_| true);
    let cleaner = server.clone();
    let mut session = interrupted(&stores, move || cleaner.clean_up().unwrap());
    for (change, keys) in
        [("CREATE INDEX k ON t (k)", 12), ("DROP INDEX k ON t", 6), ("DROP DATABASE test", 0)]
    {
        execute(&mut session, change).unwrap();
        server.clean_up().unwrap();
        assert_eq!(stores.table_keys(), keys, "{change}");
    }
}

#[test]
fn a_large_table_is_removed_as_a_range_once_the_safe_point_has_passed_its_readers() {
    let ((stores, mut session), writes) = (filled(9), Arc::new(Mutex::new(Vec::new())));
    let seen = writes.clone();
    let server = stores.server(Options::default(), move |event| {
        match event {
            Event::Send(Request::TxnWrite(Write::CollectGarbage { .. })) => {
                seen.lock().push("collect")
            }
            Event::Send(Request::TxnWrite(Write::DestroyRange { .. })) => {
                seen.lock().push("destroy")
            }
            Event::Send(Request::TxnWrite(Write::Prewrite(_))) => seen.lock().push("commit"),
            _ => {}
        }
        true
    });
    let fill = "ALTER TABLE t ADD pad LONGBLOB; UPDATE t SET pad = REPEAT('x', 1000000)";
    execute(&mut session, &format!("{fill}; TRUNCATE t; INSERT INTO t (id) VALUES (1)")).unwrap();
    // The first safe point is still within a lease of the change.
    for keys in [10, 1] {
        stores.advance_safe_point();
        server.clean_up().unwrap();
        assert_eq!(stores.table_keys(), keys);
        stores.advance(1000);
    }
    server.clean_up().unwrap();
    // A store returns four keys at a time. It may skip a collection, which therefore cannot bound the pieces.
    assert_eq!(*writes.lock(), ["collect", "destroy", "destroy", "destroy", "commit"]);
}

#[test]
fn a_lock_in_a_dropped_table_keeps_no_other_from_being_deleted() {
    let (stores, mut session) = filled(9);
    execute(&mut session, "CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t").unwrap();
    let mut holder = stores.connect();
    execute(&mut holder, "BEGIN; SELECT * FROM t WHERE id = 0 FOR UPDATE").unwrap();
    execute(&mut session, "DROP TABLE t; DROP TABLE u").unwrap();
    let server = stores.server(Options::default(), |event| matches!(event, Event::Send(_)));
    assert_eq!(server.clean_up().unwrap_err().kind, Kind::LockTimeout);
    assert_eq!(stores.table_keys(), 4, "only the page with the lock is left");
    execute(&mut holder, "ROLLBACK").unwrap();
    server.clean_up().unwrap();
    assert_eq!(stores.table_keys(), 0);
}

/// Each search asks every region of the cluster.
#[test]
fn large_tables_that_are_dropped_together_share_the_searches_for_locks() {
    let searches = [1, 3].map(|tables| {
        let ((stores, mut session), searches) = (filled(9), Arc::new(Mutex::new(0)));
        let seen = searches.clone();
        let server = stores.server(Options::default(), move |event| {
            let is_search =
                matches!(event, Event::Send(Request::TxnRead(proto::txn::Read::ScanLocks { .. })));
            *seen.lock() += usize::from(is_search);
            true
        });
        let keys = stores.table_keys();
        let fill =
            "CREATE TABLE u (pad LONGBLOB); INSERT INTO u SELECT REPEAT('x', 1000000) FROM t";
        (0..tables)
            .for_each(|_| _ = execute(&mut session, &format!("{fill}; DROP TABLE u")).unwrap());
        stores.advance(1000);
        stores.advance_safe_point();
        server.clean_up().unwrap();
        assert_eq!(stores.table_keys(), keys);
        *searches.lock()
    });
    assert!(searches[0] > 0 && searches[0] == searches[1], "{searches:?}");
}

/// Both rows get new handles between the scan of the backfill and its batch, which then skips them as stale.
#[test]
fn twins_that_change_their_primary_keys_do_not_escape_a_unique_backfill() {
    let (stores, mut writer) = filled(8);
    execute(&mut writer, "UPDATE t SET k = 7 WHERE id = 6").unwrap();
    let pending = Mutex::new(Some(writer));
    let mut builder = connect(&stores.server(Options::default(), move |event| {
        if matches!(event, Event::Send(Request::TxnRead(proto::txn::Read::BatchGet { .. })))
            && let Some(mut writer) = pending.lock().take()
        {
            on_thread(move || {
                run(&mut writer, "USE test; UPDATE t SET id = id + 10 WHERE id >= 6")
            });
        }
        true
    }));
    let result = run(&mut builder, "CREATE UNIQUE INDEX k ON t (k)");
    assert!(result.starts_with("error 1062"), "{result}");
    assert_consistent(&mut builder, "");
}

#[test]
fn a_change_that_is_killed_too_late_succeeds() {
    // The number is that of the prewrite which publishes the change.
    let cases = [
        ("ALTER TABLE t DROP COLUMN k", 1, "INSERT INTO t VALUES (9)"),
        (
            "CREATE TABLE c (p INT, FOREIGN KEY (p) REFERENCES t (id))",
            0,
            "INSERT INTO c VALUES (1)",
        ),
    ];
    for (change, publishes, write) in cases {
        let (stores, mut other) = filled(2);
        let killer = Arc::new(Mutex::new(None::<(Session, String)>));
        let (slot, prewrites) = (killer.clone(), AtomicI64::new(0));
        let server = stores.server(Options::default(), move |event| {
            if matches!(event, Event::Send(Request::TxnWrite(Write::Prewrite(_))))
                && prewrites.fetch_add(1, Relaxed) == publishes
            {
                let (mut session, kill) = slot.lock().take().unwrap();
                on_thread(move || run(&mut session, &kill));
            }
            true
        });
        let mut session = connect(&server);
        let kill = format!("KILL QUERY {}", run(&mut session, "SELECT CONNECTION_ID()"));
        *killer.lock() = Some((connect(&server), kill));
        execute(&mut session, change).unwrap();
        execute(&mut other, &format!("USE test; SET lock_wait_timeout = 0; {write}")).unwrap();
    }
}

/// A client repeats a statement that has had no effect.
#[test]
fn a_committed_change_that_cannot_wait_for_other_servers_is_undetermined() {
    let (stores, mut other) = filled(2);
    let prewrites = AtomicI64::new(0);
    let mut session = connect(&stores.server(Options::default(), move |event| match event {
        Event::Send(Request::TxnWrite(Write::Prewrite(_))) => prewrites.fetch_add(1, Relaxed) >= 0,
        Event::Send(Request::Scheduler(_)) => prewrites.load(Relaxed) == 0,
        _ => true,
    }));
    let error = execute(&mut session, "TRUNCATE t").map(drop).unwrap_err();
    assert_eq!(error.kind, Kind::Undetermined, "{error}");
    // The other server's lease ends.
    stores.advance(200);
    assert_eq!(run(&mut other, "SELECT COUNT(*) FROM t"), "0");
}
