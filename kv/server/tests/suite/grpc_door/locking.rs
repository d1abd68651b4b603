//! Pessimistic transactions and errors of keys, as the client for Go relies on them.

use bytes::Bytes;
use grpc::kvrpcpb::prewrite_request::PessimisticAction as Action;
use grpc::kvrpcpb::{
    self, Mutation, PessimisticLockKeyResultType as ResultType, PessimisticLockRequest,
    PessimisticLockResponse, PessimisticLockWakeUpMode, PrewriteRequest, PrewriteResponse,
};

use super::client::Client;
use super::placement::{with_cluster, write};

fn put(key: &'static str) -> Mutation {
    Mutation { key: key.into(), value: "new".into(), ..Mutation::default() }
}

/// Returns a request for a lock that does not wait.
fn lock_of(key: &'static str, start_version: u64, for_update_ts: u64) -> PessimisticLockRequest {
    PessimisticLockRequest {
        mutations: vec![put(key)],
        primary_lock: key.into(),
        start_version,
        for_update_ts,
        lock_ttl: 3000,
        wait_timeout: -1,
        ..PessimisticLockRequest::default()
    }
}

async fn lock(store: &Client, request: PessimisticLockRequest) -> PessimisticLockResponse {
    store.call("tikvpb.Tikv/KvPessimisticLock", &request).await.unwrap()
}

async fn prewrite(store: &Client, request: PrewriteRequest) -> Vec<kvrpcpb::KeyError> {
    store.call::<PrewriteResponse>("tikvpb.Tikv/KvPrewrite", &request).await.unwrap().errors
}

/// Returns the keys that are locked.
async fn locked(store: &Client) -> Vec<Bytes> {
    let request = kvrpcpb::ScanLockRequest { max_version: 100, ..Default::default() };
    let found: kvrpcpb::ScanLockResponse =
        store.call("tikvpb.Tikv/KvScanLock", &request).await.unwrap();
    found.locks.into_iter().map(|lock| lock.key).collect()
}

#[test]
fn fair_locking_takes_a_newer_version_and_reports_it() {
    with_cluster(async |_, store| {
        write(&store, &["a"], 10, 30).await;
        let wake_up_mode = PessimisticLockWakeUpMode::WakeUpModeForceLock.into();
        let force = async |key, start| {
            let mut response =
                lock(&store, PessimisticLockRequest { wake_up_mode, ..lock_of(key, start, start) })
                    .await;
            assert_eq!(response.results.len(), 1, "the client needs one result for each key");
            response.results.remove(0)
        };
        let newer = force("a", 20).await;
        assert_eq!(newer.r#type(), ResultType::LockResultLockedWithConflict);
        assert_eq!((newer.locked_with_conflict_ts, &newer.value[..]), (30, &b"v"[..]));
        assert_eq!(force("b", 20).await.r#type(), ResultType::LockResultNormal);
        assert_eq!(force("a", 40).await.r#type(), ResultType::LockResultFailed);
    });
}

#[test]
fn a_key_without_a_lock_conflicts_only_after_for_update_ts() {
    with_cluster(async |_, store| {
        write(&store, &["seen"], 11, 15).await;
        write(&store, &["late"], 11, 25).await;
        assert_eq!(lock(&store, lock_of("a", 10, 20)).await.errors, []);
        let request = |key| PrewriteRequest {
            mutations: vec![put("a"), put(key)],
            pessimistic_actions: vec![
                Action::DoPessimisticCheck.into(),
                Action::SkipPessimisticCheck.into(),
            ],
            primary_lock: "a".into(),
            start_version: 10,
            for_update_ts: 20,
            lock_ttl: 3000,
            ..PrewriteRequest::default()
        };
        let errors = prewrite(&store, request("late")).await;
        assert_eq!(errors[0].conflict.as_ref().unwrap().conflict_commit_ts, 25);
        assert_eq!(locked(&store).await, ["a"]);
        assert_eq!(prewrite(&store, request("seen")).await, []);
        assert_eq!(locked(&store).await, ["a", "seen"]);
    });
}

#[test]
fn a_lock_that_is_not_the_one_the_client_took_fails_the_prewrite() {
    with_cluster(async |_, store| {
        assert_eq!(lock(&store, lock_of("a", 10, 20)).await.errors, []);
        let request = |expected_for_update_ts| PrewriteRequest {
            mutations: vec![put("a")],
            pessimistic_actions: vec![Action::DoPessimisticCheck.into()],
            for_update_ts_constraints: vec![kvrpcpb::ForUpdateTsConstraint {
                index: 0,
                expected_for_update_ts,
            }],
            primary_lock: "a".into(),
            start_version: 10,
            for_update_ts: 20,
            ..PrewriteRequest::default()
        };
        assert!(prewrite(&store, request(15)).await[0].txn_lock_not_found.is_some());
        assert_eq!(prewrite(&store, request(20)).await, []);
    });
}

#[test]
fn a_lock_on_a_key_that_must_be_new_fails_and_leaves_no_lock() {
    with_cluster(async |_, store| {
        write(&store, &["a"], 10, 11).await;
        let mut request = lock_of("a", 20, 20);
        request.mutations[0].set_assertion(kvrpcpb::Assertion::NotExist);
        assert!(lock(&store, request).await.errors[0].already_exist.is_some());
        assert!(locked(&store).await.is_empty());
    });
}

#[test]
fn a_pessimistic_rollback_without_keys_unlocks_the_whole_transaction() {
    with_cluster(async |_, store| {
        for (key, start) in [("a", 10), ("b", 9), ("c", 10)] {
            assert_eq!(lock(&store, lock_of(key, start, start)).await.errors, []);
        }
        let request = kvrpcpb::PessimisticRollbackRequest {
            start_version: 10,
            for_update_ts: 10,
            ..Default::default()
        };
        store.call::<()>("tikvpb.Tikv/KVPessimisticRollback", &request).await.unwrap();
        assert_eq!(locked(&store).await, ["b"]);
    });
}

/// JuiceFS retries a transaction if the text of its error has this word.
#[test]
fn a_commit_after_a_rollback_reports_txn_lock_not_found() {
    with_cluster(async |_, store| {
        write(&store, &["a"], 10, 0).await;
        let keys = vec![Bytes::from("a")];
        let rollback = kvrpcpb::BatchRollbackRequest {
            keys: keys.clone(),
            start_version: 10,
            ..Default::default()
        };
        store.call::<()>("tikvpb.Tikv/KvBatchRollback", &rollback).await.unwrap();
        let commit = kvrpcpb::CommitRequest {
            keys,
            start_version: 10,
            commit_version: 11,
            ..Default::default()
        };
        let response: kvrpcpb::CommitResponse =
            store.call("tikvpb.Tikv/KvCommit", &commit).await.unwrap();
        let error = response.error.unwrap();
        assert!(error.retryable.contains("TxnLockNotFound"), "{error:?}");
        assert_eq!(error.txn_lock_not_found.unwrap().key, "a");
    });
}

/// The client strips the keyspace from every key of a response, and drops one in which a key has none.
#[test]
fn every_key_of_a_conflict_is_in_the_keyspace() {
    with_cluster(async |_, store| {
        write(&store, &["b"], 20, 21).await;
        let (a, b) = ("x\0\0\0a", "x\0\0\0b");
        let context =
            kvrpcpb::Context { api_version: kvrpcpb::ApiVersion::V2.into(), ..Default::default() };
        let request = PrewriteRequest {
            context: Some(context.clone()),
            mutations: vec![put(a), put(b)],
            primary_lock: a.into(),
            start_version: 10,
            ..PrewriteRequest::default()
        };
        let late = PessimisticLockRequest {
            context: Some(context),
            primary_lock: a.into(),
            ..lock_of(b, 10, 10)
        };
        for mut errors in [prewrite(&store, request).await, lock(&store, late).await.errors] {
            let conflict = errors.remove(0).conflict.unwrap();
            assert_eq!([conflict.primary, conflict.key], [a, b]);
        }
    });
}

#[test]
fn a_failed_insert_keeps_an_earlier_lock() {
    with_cluster(async |_, store| {
        write(&store, &["a", "b"], 10, 11).await;
        assert_eq!(lock(&store, lock_of("a", 20, 20)).await.errors, []);
        for key in ["a", "a", "b"] {
            let mut insert = lock_of(key, 20, 21);
            insert.mutations[0].set_assertion(kvrpcpb::Assertion::NotExist);
            assert!(lock(&store, insert).await.errors[0].already_exist.is_some());
        }
        assert_eq!(locked(&store).await, ["a"]);
    });
}

#[test]
fn a_check_of_a_primary_removes_a_pessimistic_lock_that_names_another_one() {
    with_cluster(async |_, store| {
        let stale = PessimisticLockRequest { primary_lock: "a".into(), ..lock_of("p", 10, 10) };
        assert_eq!(lock(&store, stale).await.errors, []);
        let check = async |resolving_pessimistic_lock| {
            let request = kvrpcpb::CheckTxnStatusRequest {
                primary_key: "p".into(),
                lock_ts: 10,
                rollback_if_not_exist: true,
                resolving_pessimistic_lock,
                ..Default::default()
            };
            let checked = store.call("tikvpb.Tikv/KvCheckTxnStatus", &request).await;
            checked.map(|it: kvrpcpb::CheckTxnStatusResponse| it.error).unwrap()
        };
        assert!(check(true).await.is_some(), "only a prewritten lock names the primary for sure");
        assert_eq!(check(false).await, None);
        assert!(locked(&store).await.is_empty());
    });
}

/// A late copy of its request could lock a newer version between the check of the constraint and the prewrite.
#[test]
fn a_prewrite_with_a_constraint_fails_without_its_lock_unless_it_is_a_repeat() {
    with_cluster(async |_, store| {
        let constraint = kvrpcpb::ForUpdateTsConstraint { index: 0, expected_for_update_ts: 10 };
        let request = |key: &'static str| PrewriteRequest {
            mutations: vec![put(key)],
            pessimistic_actions: vec![Action::DoPessimisticCheck.into()],
            for_update_ts_constraints: vec![constraint],
            primary_lock: key.into(),
            start_version: 10,
            for_update_ts: 10,
            ..PrewriteRequest::default()
        };
        for key in "bcdefghijk".split_inclusive(|_| true) {
            write(&store, &[key], 20, 0).await;
            let wake_up_mode = PessimisticLockWakeUpMode::WakeUpModeForceLock.into();
            let late =
                PessimisticLockRequest { wake_up_mode, wait_timeout: 1000, ..lock_of(key, 10, 10) };
            let commit = kvrpcpb::CommitRequest {
                keys: vec![key.into()],
                start_version: 20,
                commit_version: 30,
                ..Default::default()
            };
            let mut late = std::pin::pin!(lock(&store, late));
            let early = tokio::time::timeout(std::time::Duration::from_millis(30), &mut late).await;
            assert!(early.is_err(), "it waits for the other transaction");
            let commit = store.call::<()>("tikvpb.Tikv/KvCommit", &commit);
            assert_ne!(tokio::join!(commit, prewrite(&store, request(key)), late).1, [], "{key}");
        }
        assert_eq!(lock(&store, lock_of("a", 10, 10)).await.errors, []);
        for _ in 0..2 {
            assert_eq!(prewrite(&store, request("a")).await, []);
            let keys = vec!["a".into()];
            let commit = kvrpcpb::CommitRequest {
                keys,
                start_version: 10,
                commit_version: 40,
                ..Default::default()
            };
            store.call::<()>("tikvpb.Tikv/KvCommit", &commit).await.unwrap();
        }
    });
}

#[test]
fn a_cleanup_of_a_pessimistic_lock_spares_the_prewrite_that_replaces_it() {
    with_cluster(async |_, store| {
        for start_version in 10..70 {
            let [first, second] = ["a", "b"].map(|it| Bytes::from(format!("{it}{start_version}")));
            let mutations = [&first, &second].map(|key| Mutation { key: key.clone(), ..put("") });
            let locks = PessimisticLockRequest {
                mutations: mutations.to_vec(),
                primary_lock: first.clone(),
                ..lock_of("", start_version, start_version)
            };
            assert_eq!(lock(&store, locks).await.errors, []);
            let prewrite = PrewriteRequest {
                mutations: mutations.to_vec(),
                pessimistic_actions: vec![Action::DoPessimisticCheck.into(); 2],
                primary_lock: first,
                secondaries: vec![second.clone()],
                use_async_commit: true,
                start_version,
                for_update_ts: start_version,
                lock_ttl: 3000,
                ..Default::default()
            };
            let cleanup =
                kvrpcpb::CleanupRequest { key: second, start_version, ..Default::default() };
            let (cleaned, prewritten) = tokio::join!(
                store.call::<kvrpcpb::CleanupResponse>("tikvpb.Tikv/KvCleanup", &cleanup),
                store.call::<PrewriteResponse>("tikvpb.Tikv/KvPrewrite", &prewrite),
            );
            let is_committed = prewritten.unwrap().min_commit_ts > 0;
            assert!(!is_committed || cleaned.unwrap().error.is_some(), "{start_version}");
        }
    });
}
