//! Pessimistic transactions: keys are locked when they are read.

use proto::txn::{
    CheckTxnStatus, ConflictReason, KeyError, LockKind, PessimisticLock, Prewrite, Response,
    StatusAction, Timestamp, TxnStatus, Write,
};

use crate::store::{
    PREWRITTEN, Store, b, commit, keys, locked, prewrite, put, rolled_back, status, ts,
};

fn lock(start_ts: u64, for_update_ts: u64, names: &[&str]) -> PessimisticLock {
    PessimisticLock {
        keys: keys(names),
        primary: b("a"),
        start_ts: ts(start_ts),
        ttl_ms: 1000,
        for_update_ts: ts(for_update_ts),
        ..PessimisticLock::default()
    }
}

fn unlock(start_ts: u64, for_update_ts: u64, names: &[&str]) -> Write {
    let (start_ts, for_update_ts) = (ts(start_ts), ts(for_update_ts));
    Write::PessimisticRollback { keys: keys(names), start_ts, for_update_ts }
}

#[test]
fn it_excludes_writers_and_not_readers() {
    let mut store = Store::new();
    store.write("a", 40, 50, Some("old"));
    assert_eq!(store.run(lock(100, 100, &["a"])), Response::Done);
    assert_eq!(store.get("a", 200).as_deref(), Some("old"));
    assert!(matches!(store.error(lock(110, 110, &["a"])), KeyError::Locked(_)));
    assert!(matches!(store.error(prewrite(110, vec![put("a", "v")])), KeyError::Locked(_)));
    let request = Prewrite { for_update_ts: ts(100), ..prewrite(100, vec![locked("a", "new")]) };
    assert_eq!(store.run(request), PREWRITTEN);
    assert_eq!(store.versions("a").lock.map(|lock| lock.kind), Some(LockKind::Put));
    store.must(commit(100, 120, &["a"]));
    assert_eq!(store.get("a", 120).as_deref(), Some("new"));
}

#[test]
fn values_are_returned_in_the_order_of_the_keys() {
    let mut store = Store::new();
    store.write("a", 40, 50, Some("1"));
    store.write("c", 40, 50, Some(""));
    let request = PessimisticLock { returns_values: true, ..lock(100, 100, &["c", "b", "a", "c"]) };
    let values = Response::Values(vec![Some(b("")), None, Some(b("1")), Some(b(""))]);
    assert_eq!(store.run(request.clone()), values);
    assert_eq!(store.run(request), values, "a repeated request has the same answer");
    assert!(["a", "b", "c"].iter().all(|key| store.is_locked(key)));
    let if_exists = PessimisticLock { only_if_exists: true, ..lock(100, 100, &["d"]) };
    assert_eq!(store.run(if_exists), Response::Done);
    assert!(!store.is_locked("d"));
}

#[test]
fn a_newer_version_has_to_be_read_first() {
    let mut store = Store::new();
    store.write("a", 110, 120, Some("newer"));
    let error = store.error(lock(100, 119, &["a"]));
    let KeyError::WriteConflict { conflict_commit_ts, reason, .. } = error else { panic!() };
    assert_eq!((conflict_commit_ts, reason), (ts(120), ConflictReason::Pessimistic));
    // The new for_update_ts makes the transaction read it: it need not begin anew.
    let request = PessimisticLock { returns_values: true, ..lock(100, 120, &["a"]) };
    assert_eq!(store.run(request), Response::Values(vec![Some(b("newer"))]));
    let request = Prewrite { for_update_ts: ts(120), ..prewrite(100, vec![locked("a", "v")]) };
    store.must(request);
    assert!(matches!(store.error(commit(100, 120, &["a"])), KeyError::CommitTsExpired { .. }));
    store.must(commit(100, 121, &["a"]));
}

#[test]
fn a_lost_lock_is_noticed() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["a"]));
    store.must(unlock(100, 100, &["a"]));
    let late = || prewrite(100, vec![locked("a", "v")]);
    assert!(matches!(store.error(late()), KeyError::LockNotFound { .. }));
    store.must(lock(110, 110, &["a"]));
    assert!(matches!(store.error(late()), KeyError::LockNotFound { .. }));
    // A key that was not locked is checked as in an optimistic transaction.
    store.write("b", 110, 120, Some("newer"));
    let error =
        store.error(Prewrite { for_update_ts: ts(130), ..prewrite(100, vec![put("b", "v")]) });
    assert!(matches!(error, KeyError::WriteConflict { .. }));
}

#[test]
fn an_old_request_for_removal_leaves_a_renewed_lock() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["a"]));
    store.must(lock(100, 120, &["a"]));
    store.must(lock(100, 110, &["a"]));
    store.must(unlock(100, 119, &["a"]));
    store.must(unlock(101, 200, &["a"]));
    assert!(store.is_locked("a"));
    store.must(unlock(100, 120, &["a"]));
    assert!(!store.is_locked("a"));
    assert_eq!(store.records("a"), [], "the transaction goes on");
    store.must(prewrite(100, vec![put("a", "v")]));
    store.must(unlock(100, 200, &["a"]));
    assert!(store.is_locked("a"), "it was prewritten meanwhile");
    store.must(lock(100, 130, &["a"]));
    assert_eq!(store.versions("a").lock.map(|lock| lock.kind), Some(LockKind::Put));
}

#[test]
fn heartbeats_keep_it_alive_through_its_commit() {
    let mut store = Store::new();
    let start_ts = Timestamp::of_ms(10_000);
    store.must(lock(start_ts.0, start_ts.0, &["a"]));
    let heartbeat = |ttl_ms| Write::Heartbeat { primary: b("a"), start_ts, ttl_ms };
    assert_eq!(store.run(heartbeat(5000)), Response::Ttl(5000));
    assert_eq!(store.run(heartbeat(100)), Response::Ttl(5000), "it is never shortened");
    store.must(prewrite(start_ts.0, vec![locked("a", "v")]));
    let asked = store.run(status("a", start_ts, 15_000));
    let Response::Status { status: TxnStatus::Locked { .. }, .. } = asked else {
        panic!("{asked:?}")
    };
    assert_eq!(
        store.run(status("a", start_ts, 15_001)),
        rolled_back(StatusAction::TtlExpireRollback)
    );
    assert!(matches!(store.error(heartbeat(9000)), KeyError::LockNotFound { .. }));
}

#[test]
fn a_promise_to_a_reader_holds_through_the_prewrite() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["a"]));
    store.must(CheckTxnStatus { caller_ts: ts(150), ..status("a", ts(100), 0) });
    store.must(prewrite(100, vec![locked("a", "v")]));
    assert_eq!(store.get("a", 150), None);
    assert!(matches!(store.error(commit(100, 150, &["a"])), KeyError::CommitTsExpired { .. }));
}

#[test]
fn an_expired_one_is_removed_and_leaves_no_rollback() {
    let mut store = Store::new();
    store.must(lock(100, 100, &["a"]));
    let waits = |now| CheckTxnStatus { resolves_pessimistic: true, ..status("a", ts(100), now) };
    assert_eq!(store.run(waits(1001)), rolled_back(StatusAction::TtlExpirePessimisticRollback));
    assert_eq!(store.run(waits(1001)), rolled_back(StatusAction::LockNotExistDoNothing));
    assert_eq!(store.records("a"), [], "the transaction may still lock it again");
    store.must(lock(100, 100, &["a"]));
}

#[test]
fn the_newest_version_can_be_locked() {
    let mut store = Store::new();
    store.write("a", 10, 20, Some("old"));
    store.write("a", 110, 130, Some("new"));
    let request = PessimisticLock { takes_newest: true, ..lock(100, 120, &["a", "b"]) };
    let response = Response::Locked { for_update_ts: ts(130), values: vec![Some(b("new")), None] };
    assert_eq!(store.run(request.clone()), response);
    assert_eq!(store.run(request), response, "it comes again");
    // So it is committed after what it has read.
    store.must(Prewrite { for_update_ts: ts(130), ..prewrite(100, vec![locked("a", "v")]) });
    assert!(matches!(store.error(commit(100, 130, &["a"])), KeyError::CommitTsExpired { .. }));
}
