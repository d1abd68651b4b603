//! 4c: scans, and what to do about transactions whose clients are gone

use std::assert_matches;

use proto::txn::{
    CheckTxnStatus, CommitMode, KeyError, Prewrite, Read, ReadPoint, RecordKind, Response,
    StatusAction, Timestamp, TxnStatus, Write,
};
use txn_testkit::store::{
    Store, b, commit, delete, keys, lock, only_error, prewrite, put, rollback, rolled_back, status,
    ts,
};

/// A scan from a key at a timestamp.
fn scan(start: &str, limit: u32, at: u64) -> Read {
    Read::Scan {
        start: b(start),
        end: None,
        limit,
        reverse: false,
        keys_only: false,
        point: ReadPoint::at(ts(at)),
    }
}

/// The pairs that a scan finds, as `key=value`, and where it would go on.
#[track_caller]
fn page(store: &Store, scan: &Read) -> (Vec<String>, Option<String>) {
    let response = store.read(scan);
    let Response::Pairs { pairs, next } = response else {
        panic!("no lock should stop this scan, got {response:?}")
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let pairs = pairs.iter().map(|(key, value)| format!("{}={}", text(key), text(value)));
    (pairs.collect(), next.map(|key| text(&key)))
}

#[track_caller]
fn pairs(store: &Store, scan: &Read) -> Vec<String> {
    page(store, scan).0
}

/// Eight keys, two of which are changed later.
fn filled() -> Store {
    let mut store = Store::new();
    for (number, key) in ["1", "2", "3", "30", "4", "5", "55", "7"].iter().enumerate() {
        store.write(key, 40 + number as u64, 100, Some(key));
    }
    store.write("3", 101, 105, None);
    store.write("3", 110, 120, Some("new"));
    store.write("55", 110, 120, None);
    store
}

#[test]
fn empty_rollback() {
    let store = Store::new();
    let executed = store.execute(rollback(100, &[]));
    assert_eq!((executed.response, executed.batch.len()), (Response::Done, 0));
}

#[test]
fn rollback_removes_the_lock_and_leaves_a_record() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("old"));
    store.must(prewrite(100, vec![put("key", &"new".repeat(100))]));
    assert_eq!(store.run(rollback(100, &["key"])), Response::Done);
    assert!(!store.is_locked("key"));
    assert_eq!(store.get("key", 200).as_deref(), Some("old"));
    assert_eq!(store.records("key")[0], (100, 100, RecordKind::Rollback));
    assert_eq!(store.long_values(), 0, "the value goes too");
    store.error(prewrite(100, vec![put("key", "late")]));
    store.error(commit(100, 110, &["key"]));
}

#[test]
fn rollback_duplicate_keys() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "v"), put("other", "v")]));
    store.must(rollback(100, &["key", "other", "key"]));
    assert_eq!(store.records("key"), [(100, 100, RecordKind::Rollback)]);
    assert!(!store.is_locked("other"));
}

#[test]
fn rollback_missing_prewrite() {
    let mut store = Store::new();
    store.must(rollback(100, &["key"]));
    assert_eq!(store.records("key"), [(100, 100, RecordKind::Rollback)]);
    store.error(prewrite(100, vec![put("key", "late")]));
}

#[test]
fn rollback_committed() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("a", "v"), put("key", "v")]));
    store.must(commit(100, 110, &["key"]));
    let committed = KeyError::Committed { key: b("key"), start_ts: ts(100), commit_ts: ts(110) };
    assert_eq!(store.error(rollback(100, &["a", "key"])), committed);
    assert_eq!(store.get("key", 110).as_deref(), Some("v"));
    assert!(store.is_locked("a"), "a command that fails changes nothing");
}

#[test]
fn rollback_duplicate() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "v")]));
    store.must(rollback(100, &["key"]));
    let again = store.execute(rollback(100, &["key"]));
    assert_eq!((again.response, again.batch.len()), (Response::Done, 0));
}

#[test]
fn rollback_other_txn() {
    let mut store = Store::new();
    store.must(prewrite(110, vec![put("key", "v")]));
    store.must(rollback(100, &["key"]));
    assert_eq!(store.get_locked("key", 200).start_ts, ts(110));
    assert_eq!(store.records("key"), [(100, 100, RecordKind::Rollback)]);
    // The record of the one does not stand in the way of the other.
    store.must(commit(110, 120, &["key"]));
    assert_eq!(store.get("key", 120).as_deref(), Some("v"));
}

/// A transaction that began after ten seconds, with a time to live of one second.
fn ten_seconds(store: &mut Store) -> Timestamp {
    let start_ts = Timestamp::of_ms(10_000);
    store.must(prewrite(start_ts.0, vec![put("key", &"v".repeat(1000))]));
    start_ts
}

#[test]
fn check_txn_status_ttl_expired() {
    let mut store = Store::new();
    let start_ts = ten_seconds(&mut store);
    let response = store.run(status("key", start_ts, 11_001));
    assert_eq!(response, rolled_back(StatusAction::TtlExpireRollback));
    assert!(!store.is_locked("key"));
    assert_eq!(store.records("key"), [(start_ts.0, start_ts.0, RecordKind::Rollback)]);
}

#[test]
fn check_txn_status_ttl_not_expired() {
    let mut store = Store::new();
    let start_ts = ten_seconds(&mut store);
    for now in [0, 10_000, 11_000] {
        let executed = store.execute(status("key", start_ts, now));
        assert!(executed.batch.is_empty());
        match executed.response {
            Response::Status { status: TxnStatus::Locked { lock, .. }, action } => {
                assert_eq!((lock.start_ts, lock.ttl_ms), (start_ts, 1000));
                assert_eq!(action, StatusAction::None);
            }
            other => panic!("a live transaction must be `Locked`, got {other:?}"),
        }
    }
}

#[test]
fn check_txn_status_rolled_back() {
    let mut store = Store::new();
    store.must(rollback(100, &["key"]));
    store.must(prewrite(110, vec![put("key", "v")]));
    let executed = store.execute(status("key", ts(100), 1_000_000));
    assert_eq!(executed.response, rolled_back(StatusAction::None));
    assert!(executed.batch.is_empty(), "the lock is that of another transaction");
}

#[test]
fn check_txn_status_committed() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "v")]));
    store.must(commit(100, 110, &["key"]));
    store.must(prewrite(120, vec![put("key", "w")]));
    let executed = store.execute(status("key", ts(100), 1_000_000));
    let status = TxnStatus::Committed { commit_ts: ts(110) };
    assert_eq!(executed.response, Response::Status { status, action: StatusAction::None });
    assert!(executed.batch.is_empty());
}

#[test]
fn check_txn_status_no_lock_no_write() {
    let mut store = Store::new();
    let patient = CheckTxnStatus { rollback_if_absent: false, ..status("key", ts(100), 0) };
    let not_found = KeyError::TxnNotFound { key: b("key"), start_ts: ts(100) };
    assert_eq!(store.error(patient), not_found);
    let response = store.run(status("key", ts(100), 0));
    assert_eq!(response, rolled_back(StatusAction::LockNotExistRollback));
    store.error(prewrite(100, vec![put("key", "late")]));
}

/// Resolves the locks of transaction 100 in all keys.
fn resolve(commit_ts: Option<u64>, start: &str, limit: u32) -> Write {
    let txns = vec![(ts(100), commit_ts.map(ts))];
    Write::ResolveLocks { start: b(start), end: None, limit, txns }
}

#[test]
fn empty_resolve() {
    let store = Store::new();
    let executed = store.execute(resolve(Some(120), "", 100));
    assert_eq!((executed.response, executed.batch.len()), (Response::Next(None), 0));
}

#[test]
fn resolve_commit() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("a", "1"), put("c", "3")]));
    store.must(prewrite(110, vec![put("b", "2")]));
    assert_eq!(store.run(resolve(Some(120), "", 100)), Response::Next(None));
    assert_eq!(store.get("a", 120).as_deref(), Some("1"));
    assert_eq!(store.get("c", 120).as_deref(), Some("3"));
    assert_eq!(store.get_locked("b", 200).start_ts, ts(110));
}

#[test]
fn resolve_rollback() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("a", "1"), put("b", "2"), put("c", "3"), put("d", "4")]));
    // A part at a time: nothing is left out, and nothing holds up the region for long.
    assert_eq!(store.run(resolve(None, "", 3)), Response::Next(Some(b("d"))));
    assert!(!store.is_locked("c") && store.is_locked("d"));
    assert_eq!(store.run(resolve(None, "d", 3)), Response::Next(None));
    assert_eq!(store.records("d"), [(100, 100, RecordKind::Rollback)]);
    assert_eq!(store.get("a", 200), None);
}

#[test]
fn resolve_commit_written() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("a", "1")]));
    store.must(commit(100, 110, &["a"]));
    store.must(prewrite(120, vec![put("a", "2")]));
    assert!(store.execute(resolve(Some(110), "", 100)).batch.is_empty());
}

#[test]
fn resolve_rollback_written() {
    let mut store = Store::new();
    store.must(rollback(100, &["a"]));
    store.must(prewrite(120, vec![put("a", "2")]));
    assert!(store.execute(resolve(None, "", 100)).batch.is_empty());
}

#[test]
fn scan_empty() {
    assert_eq!(page(&filled(), &scan("8", 10, 200)), (vec![], None));
    assert_eq!(page(&Store::new(), &scan("", 10, 200)), (vec![], None));
}

#[test]
fn scan_limit_zero() {
    assert_eq!(pairs(&filled(), &scan("", 0, 200)), [""; 0]);
}

#[test]
fn scan_all() {
    let found = pairs(&filled(), &scan("", 100, 100));
    assert_eq!(found, ["1=1", "2=2", "3=3", "30=30", "4=4", "5=5", "55=55", "7=7"]);
}

#[test]
fn scan_limit() {
    let store = filled();
    assert_eq!(page(&store, &scan("2", 3, 100)).0, ["2=2", "3=3", "30=30"]);
    assert_eq!(page(&store, &scan("2", 3, 100)).1.as_deref(), Some("4"));
    assert_eq!(
        page(&store, &scan("4", 4, 100)),
        (vec!["4=4".into(), "5=5".into(), "55=55".into(), "7=7".into()], None)
    );
}

#[test]
fn scan_deleted() {
    let store = filled();
    let at = |at| pairs(&store, &scan("3", 2, at));
    assert_eq!(at(100), ["3=3", "30=30"]);
    assert_eq!(at(105), ["30=30", "4=4"]);
    assert_eq!(at(120), ["3=new", "30=30"]);
}

#[test]
fn a_scan_goes_both_ways_within_its_bounds() {
    let store = filled();
    let between = |reverse, limit, keys_only| Read::Scan {
        start: b("2"),
        end: Some(b("55")),
        limit,
        reverse,
        keys_only,
        point: ReadPoint::at(ts(120)),
    };
    assert_eq!(pairs(&store, &between(false, 9, false)), ["2=2", "3=new", "30=30", "4=4", "5=5"]);
    assert_eq!(pairs(&store, &between(true, 9, false)), ["5=5", "4=4", "30=30", "3=new", "2=2"]);
    assert_eq!(pairs(&store, &between(false, 2, true)), ["2=", "3="]);
    // The next part of a descending scan ends where this one stopped.
    let (found, next) = page(&store, &between(true, 2, false));
    assert_eq!((found, next.as_deref()), (vec!["5=5".into(), "4=4".into()], Some("30\0")));
}

#[test]
fn a_scan_that_meets_locks_fails_with_them() {
    let mut store = filled();
    // Only a lock is at 35, and no version.
    store.must(prewrite(150, vec![put("35", "new"), delete("5")]));
    for reverse in [false, true] {
        let at = |point| Read::Scan {
            start: b("30"),
            end: Some(b("55")),
            limit: 10,
            reverse,
            keys_only: false,
            point,
        };
        let Response::Failed(errors) = store.read(&at(ReadPoint::at(ts(200)))) else {
            panic!("the scan must fail with the locks on 35 and 5")
        };
        assert_eq!(errors.len(), 2, "all at once, so that the client resolves them at once");
        let sorted = |point| {
            let mut found = pairs(&store, &at(point));
            found.sort();
            found
        };
        assert_eq!(sorted(ReadPoint::at(ts(149))), ["30=30", "4=4", "5=5"]);
        let ignored = vec![ts(150)];
        assert_eq!(
            sorted(ReadPoint { ignored, ..ReadPoint::at(ts(200)) }),
            ["30=30", "4=4", "5=5"]
        );
        let committed = vec![ts(150)];
        let found = sorted(ReadPoint { committed, ..ReadPoint::at(ts(200)) });
        assert_eq!(found, ["30=30", "35=new", "4=4"]);
    }
}

#[test]
fn locks_of_old_transactions_are_found() {
    let mut store = Store::new();
    for (start_ts, key) in [(100, "a"), (130, "b"), (110, "c"), (120, "d")] {
        store.must(prewrite(start_ts, vec![put(key, "v")]));
    }
    let find = |start: &str, limit| {
        let read = Read::ScanLocks { start: b(start), end: None, limit, max_ts: ts(120) };
        let Response::Locks { locks, next } = store.read(&read) else {
            panic!("expected a list of locks")
        };
        (locks.iter().map(|lock| lock.start_ts.0).collect::<Vec<_>>(), next)
    };
    assert_eq!(find("", 2), (vec![100, 110], Some(b("d"))));
    assert_eq!(find("d", 2), (vec![120], None));
    // A blocked transaction first tries to resolve the locks.
    let cleanup = |now| Write::Cleanup { key: b("a"), start_ts: ts(100), current_ts: now };
    assert_matches!(store.error(cleanup(Timestamp::of_ms(1000))), KeyError::Locked(_));
    store.must(cleanup(Timestamp::of_ms(1001)));
    assert!(!store.is_locked("a"));
}

#[test]
fn a_reader_does_not_wait_for_a_transaction_that_is_alive() {
    let mut store = Store::new();
    store.write("a", 40, 50, Some("old"));
    store.must(prewrite(100, vec![put("p", "new"), put("a", "new")]));
    assert_eq!(store.get_locked("a", 150).primary, b("p"));
    let question = CheckTxnStatus { caller_ts: ts(150), ..status("p", ts(100), 0) };
    match store.run(question) {
        Response::Status { status: TxnStatus::Locked { lock, .. }, action } => {
            assert_eq!((lock.min_commit_ts, action), (ts(151), StatusAction::MinCommitTsPushed));
        }
        other => panic!("a live transaction must be `Locked`, got {other:?}"),
    }
    let point = ReadPoint { ignored: vec![ts(100)], ..ReadPoint::at(ts(150)) };
    let read = Read::Get { key: b("a"), point };
    assert_eq!(store.read(&read), Response::Value(Some(b("old"))));
    // So the transaction must be committed after the read.
    assert_matches!(store.error(commit(100, 150, &["p"])), KeyError::CommitTsExpired { .. });
    store.must(commit(100, 151, &["p", "a"]));
    assert_eq!(store.read(&read), Response::Value(Some(b("old"))));
}

#[test]
fn only_the_primary_key_decides() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("p", "v"), put("a", "v")]));
    let error = store.error(status("a", ts(100), 1_000_000));
    assert_matches!(error, KeyError::PrimaryMismatch(lock) if lock.primary == b("p"));
}

#[test]
fn a_client_that_dies_in_the_middle_of_a_commit_leaves_no_half() {
    for committed in [false, true] {
        let mut store = Store::new();
        store.must(prewrite(100, vec![put("p", "new"), put("a", "new")]));
        if committed {
            store.must(commit(100, 110, &["p"]));
        }
        // Another client meets the lock, asks the primary key, and does the same to the lock.
        let read = Read::Get { key: b("a"), point: ReadPoint::at(ts(200)) };
        let KeyError::Locked(lock) = only_error(store.read(&read)) else {
            panic!("the read must stop at the lock on a")
        };
        let asked = store.must(status("p", lock.start_ts, 1_000_000));
        match asked {
            Response::Status { status: TxnStatus::Committed { commit_ts }, .. } => {
                store.must(commit(100, commit_ts.0, &["a"]));
            }
            _ => drop(store.must(rollback(100, &["a"]))),
        }
        let new = committed.then_some("new");
        assert_eq!(store.get("a", 200).as_deref(), new);
        assert_eq!(store.get("p", 200).as_deref(), new);
    }
}

#[test]
fn a_scan_counts_locks_towards_its_limit() {
    let mut store = filled();
    store.must(prewrite(150, vec![put("2", "new"), put("30", "new"), put("4", "new")]));
    let Response::Failed(errors) = store.read(&scan("1", 4, 200)) else {
        panic!("the scan must fail with the locks that it meets")
    };
    assert_eq!(errors.len(), 2, "the keys 1, 2, 3 and 30 reach the limit, so 4 is not read");
}

#[test]
fn a_scan_stops_at_four_megabytes() {
    let mut store = Store::new();
    // With its key, each pair is exactly 1 MiB.
    let value = "v".repeat((1 << 20) - 2);
    for key in ["k1", "k2", "k3", "k4", "k5"] {
        store.write(key, 40, 50, Some(&value));
    }
    let response = txn::read(&*store.view(), &scan("", 10, 100)).expect("memory can be read");
    let Response::Pairs { pairs, next } = response else { panic!("no key is locked") };
    assert_eq!((pairs.len(), next), (4, Some(b("k5"))), "a page ends once it has `PART_BYTES`");
}

#[test]
fn check_txn_status_never_lowers_min_commit_ts() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("p", "v")]));
    for (caller_ts, expected) in [(101, 102), (150, 151), (120, 151), (u64::MAX, 151)] {
        let question = CheckTxnStatus { caller_ts: ts(caller_ts), ..status("p", ts(100), 0) };
        let response = store.run(question);
        let is_pushed =
            matches!(response, Response::Status { action: StatusAction::MinCommitTsPushed, .. });
        assert!(is_pushed, "a reader at {caller_ts} expects `MinCommitTsPushed`, got {response:?}");
        let stored = store.stored_lock("p").min_commit_ts;
        assert_eq!(stored, ts(expected), "`min_commit_ts` after a reader at {caller_ts}");
    }
}

#[test]
fn check_txn_status_leaves_an_async_commit_to_its_secondaries() {
    let mut store = Store::new();
    let mode = CommitMode::Async { secondaries: keys(&["a", "b"]) };
    store.must(Prewrite { mode, ..prewrite(100, vec![put("p", "v")]) });
    let question = CheckTxnStatus { caller_ts: ts(150), ..status("p", ts(100), 1_000_000) };
    let executed = store.execute(question.clone());
    let lock = store.get_locked("p", 200);
    let status = TxnStatus::Locked { lock, secondaries: keys(&["a", "b"]) };
    let expected = Response::Status { status, action: StatusAction::None };
    assert_eq!(executed.response, expected, "an async commit may have committed, however old");
    assert!(executed.batch.is_empty(), "its `min_commit_ts` must not be pushed");
    let forced = store.run(CheckTxnStatus { force_two_phase: true, ..question });
    assert_eq!(forced, rolled_back(StatusAction::TtlExpireRollback), "with `force_two_phase`");
}

#[test]
fn check_txn_status_resolves_a_pessimistic_lock_without_a_rollback() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["a"]));
    let question = || CheckTxnStatus { resolves_pessimistic: true, ..status("a", ts(100), 1001) };
    assert_eq!(store.run(question()), rolled_back(StatusAction::TtlExpirePessimisticRollback));
    assert!(!store.is_locked("a"), "the expired lock must be deleted");
    assert_eq!(store.run(question()), rolled_back(StatusAction::LockNotExistDoNothing));
    assert_eq!(store.records("a"), [], "no rollback record: the transaction may lock it again");
}

#[test]
fn check_txn_status_rolls_back_every_other_expired_lock() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["pessimistic"]));
    store.must(prewrite(100, vec![put("prewritten", "v")]));
    for (key, resolves_pessimistic) in [("pessimistic", false), ("prewritten", true)] {
        let question = CheckTxnStatus { resolves_pessimistic, ..status(key, ts(100), 1001) };
        assert_eq!(store.run(question), rolled_back(StatusAction::TtlExpireRollback), "{key}");
        assert_eq!(store.records(key), [(100, 100, RecordKind::Rollback)], "{key} needs a record");
    }
}

#[test]
fn resolve_several_transactions_at_once() {
    let mut store = Store::new();
    for (start_ts, key) in [(100, "a"), (110, "b"), (120, "c"), (100, "d")] {
        store.must(prewrite(start_ts, vec![put(key, "v")]));
    }
    let txns = vec![(ts(100), Some(ts(130))), (ts(120), None)];
    let response = store.run(Write::ResolveLocks { start: b(""), end: None, limit: 3, txns });
    assert_eq!(response, Response::Next(Some(b("d"))), "other locks count towards the limit");
    assert_eq!(store.records("a"), [(130, 100, RecordKind::Put)]);
    assert_eq!(store.records("c"), [(120, 120, RecordKind::Rollback)], "each has its own start_ts");
    assert!(store.is_locked("b"), "a transaction that is not listed keeps its lock");
}
