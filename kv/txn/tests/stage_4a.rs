//! 4a: multi-version storage, where each key has a lock and versions

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

use proto::txn::{LockKind, RecordKind};
use txn::{Lock, MvccTxn, Reader, Record};
use txn_testkit::store::{Store, b, text, ts};

/// Lets a transaction change something, and applies that.
fn change(store: &Store, start_ts: u64, f: impl FnOnce(&mut MvccTxn<'_>)) {
    let view = store.view();
    let mut txn = MvccTxn::new(&*view, ts(start_ts));
    f(&mut txn);
    store.apply(txn.into_batch());
}

fn lock(start_ts: u64) -> Lock {
    Lock {
        kind: LockKind::Put,
        primary: b("primary"),
        start_ts: ts(start_ts),
        ttl_ms: 100,
        for_update_ts: ts(0),
        min_commit_ts: ts(start_ts + 1),
        short_value: Some(b("new")),
        secondaries: None,
    }
}

fn get(store: &Store, key: &str, at: u64) -> Option<String> {
    text(Reader::new(&*store.view()).get(key.as_bytes(), ts(at)).unwrap())
}

/// The record of a transaction: its commit timestamp and kind.
fn record_of(store: &Store, key: &str, start_ts: u64) -> Option<(u64, RecordKind)> {
    let found = Reader::new(&*store.view()).record_of(key.as_bytes(), ts(start_ts)).unwrap();
    found.map(|(commit_ts, record)| (commit_ts.0, record.kind))
}

/// The commit timestamp of a key's newest record.
fn newest(store: &Store, key: &str) -> Option<u64> {
    let found = Reader::new(&*store.view()).newest_record(key.as_bytes()).unwrap();
    found.map(|(commit_ts, _)| commit_ts.0)
}

#[test]
fn put_lock() {
    let store = Store::new();
    change(&store, 42, |txn| txn.put_lock(b"key", &lock(42)));
    assert_eq!(Reader::new(&*store.view()).lock(b"key").unwrap(), Some(lock(42)));
    let secondaries = Some(vec![b("one"), b("")]);
    let long = Lock { short_value: None, secondaries, kind: LockKind::Delete, ..lock(43) };
    change(&store, 43, |txn| txn.put_lock(b"key", &long));
    assert_eq!(Reader::new(&*store.view()).lock(b"key").unwrap(), Some(long));
}

#[test]
fn put_write() {
    let store = Store::new();
    let record = Record { short_value: Some(b("")), ..Record::new(RecordKind::Put, ts(40)) };
    change(&store, 40, |txn| txn.put_record(b"key", ts(50), record.clone()).unwrap());
    let found = Reader::new(&*store.view()).newest_record(b"key").unwrap();
    assert_eq!(found, Some((ts(50), record)));
    assert_eq!(get(&store, "key", 50).as_deref(), Some(""), "an empty value is a value");
}

#[test]
fn put_value() {
    let mut store = Store::new();
    let long = "v".repeat(txn::SHORT_VALUE_BYTES_MAX + 1);
    change(&store, 40, |txn| {
        assert_eq!(txn.put_value(b"key", &b("short")), Some(b("short")));
        assert_eq!(txn.put_value(b"key", &b(&long)), None);
    });
    // The value is stored, but invisible until its record is written.
    assert_eq!(get(&store, "key", 100), None);
    store.write("key", 40, 50, Some(&long));
    assert_eq!(get(&store, "key", 100), Some(long));
}

#[test]
fn get_lock() {
    let store = Store::new();
    change(&store, 42, |txn| txn.put_lock(b"key", &lock(42)));
    let view = store.view();
    let reader = Reader::new(&*view);
    assert_eq!(reader.lock(b"key").unwrap().map(|lock| lock.start_ts), Some(ts(42)));
    for other in ["", "ke", "key\0", "kez"] {
        assert_eq!(reader.lock(other.as_bytes()).unwrap(), None, "{other}");
    }
}

#[test]
fn delete_lock() {
    let store = Store::new();
    change(&store, 42, |txn| {
        txn.put_lock(b"key", &lock(42));
        txn.put_lock(b"other", &lock(42));
    });
    change(&store, 42, |txn| txn.delete_lock(b"key"));
    let view = store.view();
    assert_eq!(Reader::new(&*view).lock(b"key").unwrap(), None);
    assert!(Reader::new(&*view).lock(b"other").unwrap().is_some());
}

#[test]
fn delete_value() {
    let mut store = Store::new();
    let long = "v".repeat(1000);
    store.write("key", 40, 50, Some(&long));
    store.write("key", 60, 70, Some(&long));
    change(&store, 60, |txn| txn.delete_value(b"key"));
    assert_eq!(get(&store, "key", 50), Some(long), "the value of another transaction");
    let gone = Reader::new(&*store.view()).get(b"key", ts(70));
    gone.expect_err("a record without its value is damage, and not an absent key");
}

#[test]
fn get_value_simple() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("v"));
    assert_eq!(get(&store, "key", 50).as_deref(), Some("v"));
    assert_eq!(get(&store, "key", 60).as_deref(), Some("v"));
}

#[test]
fn get_value_missing() {
    let mut store = Store::new();
    assert_eq!(get(&store, "key", 60), None);
    store.write("ke", 40, 50, Some("v"));
    store.write("key\0", 40, 50, Some("v"));
    assert_eq!(get(&store, "key", 60), None, "its neighbours are not it");
}

#[test]
fn get_value_too_early() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("v"));
    assert_eq!(get(&store, "key", 49), None);
    assert_eq!(get(&store, "key", 40), None, "it became visible at its commit");
}

#[test]
fn get_value_overwritten() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("old"));
    store.write("key", 52, 54, Some("new"));
    assert_eq!(get(&store, "key", 60).as_deref(), Some("new"));
}

#[test]
fn get_value_not_overwritten() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("old"));
    store.write("key", 52, 54, Some("new"));
    assert_eq!(get(&store, "key", 53).as_deref(), Some("old"));
}

#[test]
fn get_value_deleted() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("old"));
    store.write("key", 52, 54, None);
    assert_eq!(get(&store, "key", 60), None);
}

#[test]
fn get_value_not_deleted() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("old"));
    store.write("key", 52, 54, None);
    // Neither hides the value: one locked the key only, the other was rolled back.
    for (start_ts, kind) in [(45, RecordKind::Lock), (51, RecordKind::Rollback)] {
        let record = Record::new(kind, ts(start_ts));
        change(&store, start_ts, |txn| txn.put_record(b"key", ts(51), record).unwrap());
    }
    assert_eq!(get(&store, "key", 53).as_deref(), Some("old"));
}

#[test]
fn current_write() {
    let mut store = Store::new();
    store.write("key", 40, 42, Some("a"));
    store.write("key", 50, 52, Some("b"));
    change(&store, 60, |txn| txn.put_rollback(b"key").unwrap());
    assert_eq!(record_of(&store, "key", 50), Some((52, RecordKind::Put)));
    assert_eq!(record_of(&store, "key", 40), Some((42, RecordKind::Put)));
    assert_eq!(record_of(&store, "key", 60), Some((60, RecordKind::Rollback)));
    for other in [41, 42, 52] {
        assert_eq!(record_of(&store, "key", other), None, "{other}");
    }
    // A transaction can begin when another one is committed, and be rolled back. One record tells of both,
    // in whatever order they come.
    change(&store, 52, |txn| txn.put_rollback(b"key").unwrap());
    store.write("key", 55, 60, Some("c"));
    let expected = [(50, 52, "b"), (55, 60, "c")];
    for (start_ts, commit_ts, value) in expected {
        assert_eq!(record_of(&store, "key", start_ts), Some((commit_ts, RecordKind::Put)));
        let rollback = Some((commit_ts, RecordKind::Rollback));
        assert_eq!(record_of(&store, "key", commit_ts), rollback);
        assert_eq!(get(&store, "key", commit_ts).as_deref(), Some(value));
    }
}

#[test]
fn most_recent_write() {
    let mut store = Store::new();
    assert_eq!(newest(&store, "key"), None);
    store.write("ke", 80, 90, Some("v"));
    store.write("key1", 80, 90, Some("v"));
    assert_eq!(newest(&store, "key"), None);
    store.write("key", 40, 50, Some("v"));
    assert_eq!(newest(&store, "key"), Some(50));
    store.write("key", 60, 70, None);
    assert_eq!(newest(&store, "key"), Some(70));
}

#[test]
fn keys_of_any_length_have_versions_of_their_own() {
    let mut store = Store::new();
    let names: Vec<String> = (0..20).map(|length| "\u{1}".repeat(length)).collect();
    for (number, name) in names.iter().enumerate() {
        store.write(name, 40 + number as u64, 100, Some(&number.to_string()));
    }
    for (number, name) in names.iter().enumerate() {
        assert_eq!(get(&store, name, 100), Some(number.to_string()));
        assert_eq!(record_of(&store, name, 40 + number as u64), Some((100, RecordKind::Put)));
    }
}

#[test]
fn a_version_at_timestamp_zero_is_in_its_keys_range() {
    let mut store = Store::new();
    store.write("key", 0, 0, Some("v"));
    assert_eq!(get(&store, "key", 50).as_deref(), Some("v"), "`versions_range` must include 0");
}
