//! 4c: scans, and what to do about transactions whose clients are gone

use proto::txn::{
    CheckTxnStatus, KeyError, Read, ReadPoint, RecordKind, Response, StatusAction, Timestamp,
    TxnStatus, Write,
};
use txn_testkit::store::{
    Store, b, commit, delete, only_error, prewrite, put, rollback, rolled_back, status, ts,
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
fn page(store: &Store, scan: &Read) -> (Vec<String>, Option<String>) {
    let Response::Pairs { pairs, next } = store.read(scan) else { panic!("it met a lock") };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let pairs = pairs.iter().map(|(key, value)| format!("{}={}", text(key), text(value)));
    (pairs.collect(), next.map(|key| text(&key)))
}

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
            other => panic!("{other:?}"),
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
        let Response::Failed(errors) = store.read(&at(ReadPoint::at(ts(200)))) else { panic!() };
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
        let Response::Locks { locks, next } = store.read(&read) else { panic!() };
        (locks.iter().map(|lock| lock.start_ts.0).collect::<Vec<_>>(), next)
    };
    assert_eq!(find("", 2), (vec![100, 110], Some(b("d"))));
    assert_eq!(find("d", 2), (vec![120], None));
    // A blocked transaction first tries to resolve the locks.
    let cleanup = |now| Write::Cleanup { key: b("a"), start_ts: ts(100), current_ts: now };
    assert!(matches!(store.error(cleanup(Timestamp::of_ms(1000))), KeyError::Locked(_)));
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
        other => panic!("{other:?}"),
    }
    let point = ReadPoint { ignored: vec![ts(100)], ..ReadPoint::at(ts(150)) };
    let read = Read::Get { key: b("a"), point };
    assert_eq!(store.read(&read), Response::Value(Some(b("old"))));
    // So the transaction must be committed after the read.
    assert!(matches!(store.error(commit(100, 150, &["p"])), KeyError::CommitTsExpired { .. }));
    store.must(commit(100, 151, &["p", "a"]));
    assert_eq!(store.read(&read), Response::Value(Some(b("old"))));
}

#[test]
fn only_the_primary_key_decides() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("p", "v"), put("a", "v")]));
    let error = store.error(status("a", ts(100), 1_000_000));
    assert!(matches!(error, KeyError::PrimaryMismatch(lock) if lock.primary == b("p")));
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
        let KeyError::Locked(lock) = only_error(store.read(&read)) else { panic!() };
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
