//! 4b: the two phases of a commit, and reads that respect locks

use std::assert_matches;

use proto::txn::{
    Assertion, CommitMode, ConflictReason, KeyError, LockKind, Mutation, Op, PessimisticLock,
    Prewrite, Read, ReadPoint, RecordKind, Response,
};
use txn_testkit::store::{
    PREWRITTEN, Store, b, commit, delete, keys, lock, locked, mutation, only_error, prewrite, put,
    rollback, text, ts,
};

const LATEST: u64 = u64::MAX;

#[track_caller]
fn conflict(error: KeyError) -> (u64, ConflictReason) {
    match error {
        KeyError::WriteConflict { conflict_commit_ts, reason, .. } => {
            (conflict_commit_ts.0, reason)
        }
        other => panic!("expected a write conflict, got {other:?}"),
    }
}

/// Stores a rollback record, as 4c will.
fn put_rollback(store: &Store, key: &str, start_ts: u64) {
    let view = store.view();
    let mut txn = txn::MvccTxn::new(&*view, ts(start_ts));
    txn.put_rollback(key.as_bytes()).expect("memory can be read");
    store.apply(txn.into_batch());
}

/// The part of the async commit 100 that goes to one region. Its keys are p, a and b.
fn async_part(names: &[&str]) -> Prewrite {
    let mutations = names.iter().map(|key| put(key, key)).collect();
    let mode = CommitMode::Async { secondaries: keys(&["a", "b"]) };
    Prewrite { primary: b("p"), mode, ..prewrite(100, mutations) }
}

fn one_phase(start_ts: u64) -> Prewrite {
    let mutations = vec![put("a", &"1".repeat(1000)), put("b", ""), delete("c")];
    Prewrite { mode: CommitMode::OnePhase, ..prewrite(start_ts, mutations) }
}

fn async_at(min_commit_ts: u64) -> Response {
    Response::Prewritten { min_commit_ts: Some(ts(min_commit_ts)), commit_ts: None }
}

fn committed_at(commit_ts: u64) -> Response {
    Response::Prewritten { min_commit_ts: None, commit_ts: Some(ts(commit_ts)) }
}

#[test]
fn get_value() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("v"));
    assert_eq!(store.get("key", LATEST).as_deref(), Some("v"));
}

#[test]
fn get_value_ts() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("v"));
    let found = [49, 50, 51, 100].map(|at| store.get("key", at).is_some());
    assert_eq!(found, [false, true, true, true]);
}

#[test]
fn get_empty() {
    assert_eq!(Store::new().get("key", 100), None);
}

#[test]
fn get_none() {
    let mut store = Store::new();
    store.write("ke", 40, 50, Some("v"));
    store.write("kez", 40, 50, Some("v"));
    assert_eq!(store.get("key", 100), None);
}

#[test]
fn get_versions() {
    let mut store = Store::new();
    for (start_ts, commit_ts, value) in [(50, 54, "a"), (57, 60, "b"), (61, 66, "c")] {
        store.write("key", start_ts, commit_ts, Some(value));
    }
    let cases = [(40, ""), (56, "a"), (60, "b"), (65, "b"), (66, "c"), (100, "c")];
    for (at, value) in cases {
        assert_eq!(store.get("key", at).unwrap_or_default(), value, "at {at}");
    }
}

#[test]
fn get_deleted() {
    let mut store = Store::new();
    for (start_ts, commit_ts, value) in [(50, 54, Some("a")), (57, 60, None), (61, 66, Some("c"))] {
        store.write("key", start_ts, commit_ts, value);
    }
    let cases = [(54, Some("a")), (60, None), (65, None), (66, Some("c")), (122, Some("c"))];
    for (at, value) in cases {
        assert_eq!(store.get("key", at).as_deref(), value, "at {at}");
    }
}

#[test]
fn get_locked() {
    let mut store = Store::new();
    store.write("key", 40, 50, Some("v"));
    store.must(prewrite(200, vec![put("primary", ""), put("key", "new")]));
    assert_eq!(store.get("key", 55).as_deref(), Some("v"), "the lock is of a later transaction");
    let lock = store.get_locked("key", 300);
    assert_eq!((lock.key, lock.primary, lock.start_ts), (b("key"), b("primary"), ts(200)));
    // Once the reader knows what became of the transaction, the lock does not stop it.
    let read = |point| store.read(&Read::Get { key: b("key"), point });
    let value = |value: &str| Response::Value(Some(b(value)));
    assert_eq!(read(ReadPoint { ignored: vec![ts(200)], ..ReadPoint::at(ts(300)) }), value("v"));
    assert_eq!(
        read(ReadPoint { committed: vec![ts(200)], ..ReadPoint::at(ts(300)) }),
        value("new")
    );
}

#[test]
fn empty_prewrite() {
    let store = Store::new();
    let executed = store.execute(prewrite(100, vec![]));
    assert_eq!(executed.response, PREWRITTEN);
    assert!(executed.batch.is_empty());
}

#[test]
fn single_prewrite() {
    let mut store = Store::new();
    assert_eq!(store.run(prewrite(100, vec![put("key", "v")])), PREWRITTEN);
    let lock = store.get_locked("key", 101);
    assert_eq!((lock.start_ts, lock.ttl_ms, lock.kind), (ts(100), 1000, LockKind::Put));
    assert_eq!((lock.key, lock.primary), (b("key"), b("key")));
    assert_eq!(store.records("key"), [], "nothing is committed");
}

#[test]
fn prewrite_locked() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "v")]));
    let error = store.error(prewrite(101, vec![put("other", "w"), put("key", "w")]));
    assert_matches!(error, KeyError::Locked(lock) if lock.start_ts == ts(100));
    assert!(!store.is_locked("other"), "a failed prewrite must lock no key");
}

#[test]
fn prewrite_written() {
    let mut store = Store::new();
    store.write("key", 90, 101, Some("v"));
    // A key that was only locked conflicts too: its transaction relies on the value it read.
    store.must(prewrite(102, vec![mutation("locked", Op::Lock)]));
    store.must(commit(102, 103, &["locked"]));
    for (key, commit_ts) in [("key", 101), ("locked", 103)] {
        let error = store.error(prewrite(100, vec![put("other", "w"), put(key, "w")]));
        assert_eq!(conflict(error), (commit_ts, ConflictReason::Optimistic));
    }
}

#[test]
fn prewrite_written_no_conflict() {
    let mut store = Store::new();
    store.write("key", 80, 90, Some("v"));
    store.write("other", 80, 100, Some("v"));
    store.must(prewrite(100, vec![put("key", "w"), delete("other")]));
    assert_eq!(store.get("key", 100).as_deref(), Some("v"));
}

#[test]
fn multiple_prewrites() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("3", "a")]));
    store.must(prewrite(101, vec![put("4", "b")]));
    assert_eq!(store.get_locked("3", 200).start_ts, ts(100));
    assert_eq!(store.get_locked("4", 200).start_ts, ts(101));
}

#[test]
fn prewrite_overwrite() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "a"), put("key", "b")]));
    store.must(commit(100, 110, &["key"]));
    assert_eq!(store.get("key", 110).as_deref(), Some("b"));
}

#[test]
fn prewrite_multiple() {
    let mut store = Store::new();
    let mutations = vec![
        put("3", "a"),
        put("4", "b"),
        put("5", "c"),
        delete("4"),
        put("4", "d"),
        put("\u{7f}", "e"),
    ];
    store.must(prewrite(100, mutations));
    let all = ["3", "4", "5", "\u{7f}"];
    assert!(all.iter().all(|key| store.is_locked(key)));
    store.must(commit(100, 110, &all));
    let values: Vec<_> = all.iter().filter_map(|key| store.get(key, 110)).collect();
    assert_eq!(values, ["a", "d", "c", "e"]);
}

#[test]
fn empty_commit() {
    let store = Store::new();
    let executed = store.execute(commit(100, 110, &[]));
    assert_eq!((executed.response, executed.batch.len()), (Response::Done, 0));
}

#[test]
fn single_commit() {
    let mut store = Store::new();
    let long = "v".repeat(1000);
    for (start_ts, value) in [(100, "v"), (120, ""), (140, &*long)] {
        store.must(prewrite(start_ts, vec![put("key", value)]));
        assert_eq!(store.run(commit(start_ts, start_ts + 10, &["key"])), Response::Done);
        assert!(!store.is_locked("key"));
        assert_eq!(store.records("key")[0], (start_ts + 10, start_ts, RecordKind::Put));
        assert_eq!(store.get("key", start_ts + 10).as_deref(), Some(value));
    }
}

#[test]
fn commit_overwrite() {
    let mut store = Store::new();
    store.write("key", 80, 90, Some("old"));
    store.must(prewrite(100, vec![put("key", "new")]));
    store.must(commit(100, 110, &["key"]));
    assert_eq!(store.get("key", 109).as_deref(), Some("old"));
    assert_eq!(store.get("key", 110).as_deref(), Some("new"));
    store.must(prewrite(120, vec![delete("key")]));
    store.must(commit(120, 130, &["key"]));
    assert_eq!(store.get("key", 129).as_deref(), Some("new"));
    assert_eq!(store.get("key", 130), None);
}

#[test]
fn commit_multiple_keys() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("a", "1"), put("b", "2"), put("c", "3")]));
    store.must(prewrite(101, vec![put("d", "4")]));
    store.must(commit(100, 110, &["a", "b"]));
    assert_eq!(store.get("a", 110).as_deref(), Some("1"));
    assert_eq!(store.get("b", 110).as_deref(), Some("2"));
    assert!(store.is_locked("c") && store.is_locked("d"), "nobody has asked for these");
}

#[test]
fn recommit_key() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "v")]));
    store.must(commit(100, 110, &["key", "key"]));
    assert_eq!(store.records("key"), [(110, 100, RecordKind::Put)]);
}

#[test]
fn commit_conflict_rollback() {
    let mut store = Store::new();
    put_rollback(&store, "key", 100);
    let error = store.error(commit(100, 110, &["key"]));
    assert_eq!(error, KeyError::LockNotFound { key: b("key"), start_ts: ts(100) });
    // The prewrite that comes after all must not succeed.
    let late = store.error(prewrite(100, vec![put("key", "v")]));
    assert_eq!(conflict(late), (100, ConflictReason::RolledBack));
    // Others are not concerned, whenever they have begun.
    store.must(prewrite(99, vec![put("key", "v")]));
}

#[test]
fn commit_conflict_race() {
    let mut store = Store::new();
    store.must(prewrite(90, vec![put("key", "v")]));
    let error = store.error(commit(100, 110, &["key"]));
    assert_eq!(error, KeyError::LockNotFound { key: b("key"), start_ts: ts(100) });
    assert_eq!(store.get_locked("key", 200).start_ts, ts(90));
}

#[test]
fn commit_conflict_repeat() {
    let mut store = Store::new();
    store.must(prewrite(100, vec![put("key", "v")]));
    store.must(commit(100, 110, &["key"]));
    store.write("key", 120, 130, Some("w"));
    let again = store.execute(commit(100, 110, &["key"]));
    assert_eq!((again.response, again.batch.len()), (Response::Done, 0));
}

/// TinyKV takes this for a success. Then a client that was rolled back believes that it has committed.
#[test]
fn commit_missing_prewrite() {
    let store = Store::new();
    let error = store.error(commit(100, 110, &["key"]));
    assert_eq!(error, KeyError::LockNotFound { key: b("key"), start_ts: ts(100) });
}

#[test]
fn a_prewrite_may_be_repeated_at_any_time() {
    let mut store = Store::new();
    let request = || prewrite(100, vec![put("a", "1"), put("b", "2")]);
    store.must(request());
    let again = store.execute(request());
    assert_eq!((again.response, again.batch.len()), (PREWRITTEN, 0), "a retry writes nothing");
    store.must(commit(100, 110, &["a", "b"]));
    store.must(prewrite(120, vec![put("a", "3")]));
    // The first copy was answered, the answer was lost, and the transaction is committed.
    let late = store.execute(request());
    let committed = Response::Prewritten { min_commit_ts: None, commit_ts: Some(ts(110)) };
    assert_eq!(
        (late.response, late.batch.len()),
        (committed, 0),
        "a late retry reports the commit"
    );
}

#[test]
fn a_transaction_is_committed_after_it_began() {
    let mut store = Store::new();
    let request = Prewrite { min_commit_ts: ts(105), ..prewrite(100, vec![put("key", "v")]) };
    store.must(request);
    for commit_ts in [99, 100, 104] {
        match store.error(commit(100, commit_ts, &["key"])) {
            KeyError::CommitTsExpired { min_commit_ts, .. } => assert_eq!(min_commit_ts, ts(105)),
            other => {
                panic!("a commit below `min_commit_ts` must be `CommitTsExpired`, got {other:?}")
            }
        }
    }
    store.must(commit(100, 105, &["key"]));
}

#[test]
fn mutations_can_require_that_a_key_exists_or_not() {
    let mut store = Store::new();
    store.write("here", 40, 50, Some(""));
    store.write("gone", 40, 50, Some("v"));
    store.write("gone", 60, 70, None);
    for op in [Op::Insert(b("v")), Op::CheckNotExists] {
        let error = store.error(prewrite(100, vec![mutation("here", op)]));
        assert_eq!(error, KeyError::AlreadyExists { key: b("here") });
    }
    let asserts = |key, assertion| Mutation { assertion: Some(assertion), ..put(key, "v") };
    for (key, assertion) in [("here", Assertion::NotExists), ("gone", Assertion::Exists)] {
        let error = store.error(prewrite(100, vec![asserts(key, assertion)]));
        assert!(matches!(error, KeyError::AssertionFailed { .. }), "{error:?}");
    }
    let mutations = vec![
        mutation("gone", Op::Insert(b("new"))),
        mutation("never", Op::CheckNotExists),
        asserts("here", Assertion::Exists),
    ];
    store.must(prewrite(100, mutations));
    assert!(!store.is_locked("never"), "a check locks nothing");
    store.must(commit(100, 110, &["gone", "here"]));
    assert_eq!(store.get("gone", 110).as_deref(), Some("new"));
}

#[test]
fn many_keys_are_read_at_once_or_their_locks() {
    let mut store = Store::new();
    store.write("a", 40, 50, Some("1"));
    store.write("c", 40, 50, Some(""));
    let read = |names: &[&str]| Read::BatchGet { keys: keys(names), point: ReadPoint::at(ts(200)) };
    let response = store.read(&read(&["c", "b", "a", "c"]));
    let Response::Values(values) = response else { panic!("expected values, got {response:?}") };
    let values: Vec<_> = values.into_iter().map(text).collect();
    assert_eq!(values, [Some("".into()), None, Some("1".into()), Some("".into())]);
    store.must(prewrite(100, vec![put("a", "2"), put("b", "2")]));
    match store.read(&read(&["a", "b", "c"])) {
        Response::Failed(errors) => assert_eq!(errors.len(), 2, "one error for each lock"),
        other => panic!("the read must stop at the locks of a and b, got {other:?}"),
    }
    assert_matches!(only_error(store.read(&read(&["c", "b"]))), KeyError::Locked(_));
}

#[test]
fn a_read_of_the_present_does_not_wait_for_a_commit_that_has_not_begun() {
    let mut store = Store::new();
    store.write("a", 40, 50, Some("old"));
    store.write("b", 40, 50, Some("old"));
    store.must(prewrite(100, vec![put("a", "new"), put("b", "new")]));
    // The lock of the primary key proves that the transaction is not committed; that of another one does not.
    assert_eq!(store.get("a", LATEST).as_deref(), Some("old"));
    store.get_locked("b", LATEST);
    store.get_locked("a", 200);
}

#[test]
fn keys_beyond_the_limit_fail_their_command() {
    let store = Store::new();
    let long = "k".repeat(proto::txn::keys::KEY_BYTES_MAX + 1);
    for write in [prewrite(100, vec![put(&long, "v")]).into(), rollback(100, &[&long])] {
        assert_matches!(store.error(write), KeyError::KeyTooLong { .. });
    }
    store.execute(prewrite(100, vec![put(&long[1..], "v")]));
}

#[test]
fn a_read_stops_only_at_a_lock_that_may_change_its_value() {
    let mut store = Store::new();
    store.write("locked", 40, 50, Some("old"));
    store.write("deleted", 40, 50, Some("old"));
    let mutations = vec![mutation("locked", Op::Lock), delete("deleted")];
    store.must(Prewrite { min_commit_ts: ts(150), ..prewrite(100, mutations) });
    assert_eq!(store.get("locked", 200).as_deref(), Some("old"), "a `Lock` holds no new value");
    assert_eq!(store.get("deleted", 149).as_deref(), Some("old"), "it commits after this read");
    assert_eq!(store.get_locked("deleted", 150).kind, LockKind::Delete);
    let point = ReadPoint { committed: vec![ts(100)], ..ReadPoint::at(ts(200)) };
    let through = store.read(&Read::Get { key: b("deleted"), point });
    assert_eq!(through, Response::Value(None), "a read through a `Delete` lock finds no value");
}

#[test]
fn a_prewrite_reports_the_errors_of_all_its_keys() {
    let mut store = Store::new();
    store.must(prewrite(90, vec![put("a", "v")]));
    store.write("c", 105, 110, Some("v"));
    let response = store.run(prewrite(100, vec![put("a", "w"), put("b", "w"), put("c", "w")]));
    let Response::Failed(errors) = response else { panic!("expected errors, got {response:?}") };
    let expected = [
        KeyError::Locked(store.get_locked("a", 200)),
        KeyError::WriteConflict {
            key: b("c"),
            start_ts: ts(100),
            conflict_start_ts: ts(105),
            conflict_commit_ts: ts(110),
            reason: ConflictReason::Optimistic,
        },
    ];
    let is_complete = errors.len() == 2 && expected.iter().all(|it| errors.contains(it));
    assert!(is_complete, "expected {expected:?}, got {errors:?}");
}

#[test]
fn a_conflict_is_found_behind_other_records() {
    let mut store = Store::new();
    store.write("a", 105, 110, Some("v"));
    put_rollback(&store, "a", 120);
    let error = store.error(prewrite(100, vec![put("a", "w")]));
    assert_eq!(conflict(error), (110, ConflictReason::Optimistic), "a rollback hides no commit");
    // Our rollback shares its record with another transaction's commit at 100.
    store.write("b", 90, 100, Some("v"));
    put_rollback(&store, "b", 100);
    let error = store.error(prewrite(100, vec![put("b", "w")]));
    assert_eq!(conflict(error), (100, ConflictReason::RolledBack), "`has_rollback` counts");
}

#[test]
fn a_pessimistic_lock_is_replaced_by_its_prewrite() {
    let mut store = Store::new();
    store.write("a", 40, 50, Some("old"));
    store.must(lock(100, 100, &["a"]));
    assert_eq!(store.get("a", 200).as_deref(), Some("old"), "it does not stop readers");
    let error = store.error(prewrite(110, vec![put("a", "v")]));
    assert!(matches!(error, KeyError::Locked(_)), "it must stop other writers, got {error:?}");
    let insert = Mutation { is_locked: true, ..mutation("a", Op::Insert(b("new"))) };
    let error = store.error(prewrite(100, vec![insert]));
    assert_eq!(error, KeyError::AlreadyExists { key: b("a") }, "`check_existence` still applies");
    assert_eq!(store.run(prewrite(100, vec![locked("a", "new")])), PREWRITTEN);
    let kind = store.stored_lock("a").kind;
    assert_eq!(kind, LockKind::Put, "our pessimistic lock is no retry: the prewrite replaces it");
    store.must(commit(100, 120, &["a"]));
    assert_eq!(store.get("a", 120).as_deref(), Some("new"));
}

#[test]
fn a_pessimistic_transaction_may_overwrite_a_version_after_its_start() {
    let mut store = Store::new();
    store.write("a", 110, 120, Some("newer"));
    let error = store.error(lock(100, 119, &["a"]));
    assert_eq!(conflict(error), (120, ConflictReason::Pessimistic), "it has not seen 120 yet");
    store.must(lock(100, 120, &["a"]));
    store.must(Prewrite { for_update_ts: ts(120), ..prewrite(100, vec![locked("a", "v")]) });
    let stored = store.stored_lock("a");
    assert_eq!(stored.for_update_ts, ts(120), "the lock takes the request's `for_update_ts`");
    assert_eq!(stored.min_commit_ts, ts(121), "it must commit after the version that it saw");
    // A key that it has not locked is checked as in an optimistic transaction.
    store.write("b", 110, 120, Some("newer"));
    let request = Prewrite { for_update_ts: ts(120), ..prewrite(100, vec![put("b", "v")]) };
    assert_eq!(conflict(store.error(request)), (120, ConflictReason::Optimistic));
}

#[test]
fn a_pessimistic_lock_is_refused_after_a_rollback() {
    let mut store = Store::new();
    put_rollback(&store, "a", 100);
    store.write("a", 105, 110, Some("v"));
    let found = conflict(store.error(lock(100, 120, &["a"])));
    assert_eq!(found, (100, ConflictReason::RolledBack), "search past `seen`, down to `start_ts`");
}

#[test]
fn a_pessimistic_lock_that_was_lost_fails_the_prewrite() {
    let mut store = Store::new();
    let late = || prewrite(100, vec![locked("a", "v")]);
    let not_found = KeyError::LockNotFound { key: b("a"), start_ts: ts(100) };
    assert_eq!(store.error(late()), not_found, "`is_locked`, but the key has no lock");
    store.must(lock(110, 110, &["a"]));
    assert_eq!(store.error(late()), not_found, "`is_locked`, but the lock is not ours");
}

#[test]
fn a_pessimistic_lock_passes_on_its_ttl_and_min_commit_ts() {
    let mut store = Store::new();
    store.must(PessimisticLock { ttl_ms: 5000, ..lock(100, 100, &["long"]) });
    store.must(PessimisticLock { ttl_ms: 10, ..lock(100, 100, &["short"]) });
    // A reader at 150 has pushed the transaction, as 4c will let it.
    let view = store.view();
    let mut txn = txn::MvccTxn::new(&*view, ts(100));
    txn.put_lock(b"long", &txn::Lock { min_commit_ts: ts(151), ..store.stored_lock("long") });
    store.apply(txn.into_batch());
    store.must(prewrite(100, vec![locked("long", "v"), locked("short", "v")]));
    let ttls = ["long", "short"].map(|key| store.stored_lock(key).ttl_ms);
    assert_eq!(ttls, [5000, 1000], "the longer of the lock's and the request's TTL counts");
    let min_commit_ts = store.stored_lock("long").min_commit_ts;
    assert_eq!(min_commit_ts, ts(151), "a prewrite must keep the promise made to a reader");
}

#[test]
fn a_pessimistic_lock_without_a_prewrite_commits_nothing() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["a"]));
    store.must(commit(100, 110, &["a"]));
    assert!(!store.is_locked("a"), "the commit must remove the lock");
    assert_eq!(store.records("a"), [], "a lock that is still pessimistic gets no record");
}

#[test]
fn an_async_commit_lands_after_every_read_that_missed_it() {
    let mut store = Store::new();
    assert_eq!(store.run(async_part(&["p"])), async_at(101));
    store.max_read_ts = Some(ts(150));
    assert_eq!(store.run(async_part(&["a", "b"])), async_at(151), "above `max_read_ts`");
    assert_eq!(store.stored_lock("a").min_commit_ts, ts(151), "the locks record that timestamp");
    store.max_read_ts = Some(ts(200));
    let again = store.execute(async_part(&["a", "b"]));
    assert_eq!((again.response, again.batch.len()), (async_at(151), 0), "a retry changes nothing");
    store.must(commit(100, 151, &["p", "a", "b"]));
    assert_eq!(store.run(async_part(&["a", "b"])), committed_at(151), "a late retry");
}

#[test]
fn an_async_commit_lists_its_secondaries_in_the_primary_lock() {
    let mut store = Store::new();
    store.must(async_part(&["p", "a"]));
    assert_eq!(store.stored_lock("p").secondaries, Some(keys(&["a", "b"])));
    assert_eq!(store.stored_lock("a").secondaries, Some(vec![]), "other locks have an empty list");
    // It may have committed although its primary key is locked, so a read at `LATEST` must stop.
    assert!(store.get_locked("p", LATEST).is_async);
}

#[test]
fn an_async_commit_without_a_safe_timestamp_falls_back_to_two_phases() {
    let mut store = Store::new();
    store.max_read_ts = None;
    assert_eq!(store.run(async_part(&["a"])), PREWRITTEN, "a new leader knows no `max_read_ts`");
    store.max_read_ts = Some(ts(150));
    assert_eq!(store.run(async_part(&["a"])), PREWRITTEN, "a retry gets the first answer");
    let bounded = Prewrite { max_commit_ts: Some(ts(150)), ..async_part(&["b"]) };
    assert_eq!(store.run(bounded), PREWRITTEN, "151 is above `max_commit_ts`");
    for key in ["a", "b"] {
        assert_eq!(store.stored_lock(key).secondaries, None, "{key} needs a two-phase lock");
    }
}

#[test]
fn a_one_phase_commit_writes_records_and_no_locks() {
    let mut store = Store::new();
    store.write("c", 40, 50, Some("old"));
    store.max_read_ts = Some(ts(150));
    assert_eq!(store.run(one_phase(100)), committed_at(151), "it commits above `max_read_ts`");
    assert!(!store.is_locked("a"), "a one-phase commit stores no lock");
    assert_eq!(store.get("c", 150).as_deref(), Some("old"), "the read at 150 is repeatable");
    let values = ["a", "b", "c"].map(|key| store.get(key, 151).map(|value| value.len()));
    assert_eq!(values, [Some(1000), Some(0), None], "the lengths of the committed values");
    store.max_read_ts = Some(ts(200));
    let again = store.execute(one_phase(100));
    assert_eq!((again.response, again.batch.len()), (committed_at(151), 0), "a retry");
}

#[test]
fn a_one_phase_commit_without_a_safe_timestamp_falls_back_to_two_phases() {
    let mut store = Store::new();
    let bounded = || Prewrite { max_commit_ts: Some(ts(150)), ..one_phase(100) };
    store.max_read_ts = Some(ts(150));
    assert_eq!(store.run(bounded()), PREWRITTEN, "151 is above `max_commit_ts`");
    store.max_read_ts = Some(ts(0));
    assert_eq!(store.run(bounded()), PREWRITTEN, "prewritten keys rule out a one-phase commit");
    store.must(commit(100, 160, &["a", "b", "c"]));
    store.max_read_ts = None;
    assert_eq!(store.run(one_phase(200)), PREWRITTEN, "a new leader knows no `max_read_ts`");
}

/// The keys were in two regions at the first attempt, which have been merged since.
#[test]
fn a_one_phase_commit_that_finds_its_async_locks_stays_async() {
    let mut store = Store::new();
    store.max_read_ts = Some(ts(150));
    let mode = CommitMode::Async { secondaries: keys(&["b", "c"]) };
    store.must(Prewrite { mode, ..one_phase(100) });
    assert_eq!(store.run(one_phase(100)), async_at(151), "the existing locks decide the answer");
}

#[test]
fn a_one_phase_commit_removes_its_pessimistic_locks() {
    let mut store = Store::new();
    store.must(lock(100, 120, &["a", "d"]));
    let mut request = Prewrite { for_update_ts: ts(120), ..one_phase(100) };
    request.mutations[0].is_locked = true;
    request.mutations.push(mutation("d", Op::Lock));
    assert_eq!(store.run(request), committed_at(121), "it commits above `for_update_ts`");
    assert!(!store.is_locked("a") && !store.is_locked("d"), "no lock may outlive the commit");
}
