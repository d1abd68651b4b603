//! Commits in batches that stay in flight while the caller prepares the next.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{Mutation, Op};
use tinykv_client::{Error, LargeCommit, Result, Transactions, TxnOptions};
use tokio::time::{Instant, sleep_until, timeout};

use crate::support::local_cluster::{Fault, Stores};

const BATCHES: [[&str; 2]; 6] =
    [["a", "b"], ["c", "d"], ["e", "f"], ["l", "n"], ["o", "p"], ["y", "z"]];

/// Prewrites all batches.
async fn prewrite(commit: &mut LargeCommit) -> Result<()> {
    for keys in BATCHES {
        let op = Op::Put("new".into());
        let put = |key: &'static str| Mutation {
            key: key.into(),
            op: op.clone(),
            is_locked: false,
            assertion: None,
        };
        commit.prewrite(keys.map(put).into()).await?;
    }
    Ok(())
}

async fn finish(commit: &mut LargeCommit) {
    for keys in BATCHES {
        commit.finish(&keys.map(Bytes::from)).await;
    }
    let _ = commit.flush().await;
}

async fn begin(txns: &Transactions, ahead: usize) -> Result<LargeCommit> {
    let mut commit = txns.begin_with(TxnOptions::default()).await?.into_large_commit();
    commit.pipeline(ahead);
    Ok(commit)
}

async fn run(mut commit: LargeCommit) -> Result<()> {
    let committed = async {
        prewrite(&mut commit).await?;
        commit.commit(None).await.map(drop)
    };
    let committed = committed.await;
    finish(&mut commit).await;
    committed
}

/// Returns the number of keys with the new value.
async fn written(stores: &Arc<Stores>) -> usize {
    let txn = stores.client(None).0.begin_with(TxnOptions::default()).await.unwrap();
    txn.scan("", None, 100).await.unwrap().iter().filter(|(_, value)| value == "new").count()
}

#[tokio::test(start_paused = true)]
async fn batches_in_flight_share_round_trips() {
    let mut round_trips = Vec::new();
    for ahead in [0, 1] {
        let stores = Stores::new();
        let commit = begin(&stores.client(None).0, ahead).await.unwrap();
        let began = Instant::now();
        run(commit).await.unwrap();
        // A request takes a millisecond of virtual time.
        round_trips.push(began.elapsed().as_millis());
        assert_eq!(written(&stores).await, 12);
    }
    assert!(3 * round_trips[1] <= 2 * round_trips[0], "{round_trips:?}");
}

#[tokio::test(start_paused = true)]
async fn a_conflict_in_any_batch_fails_the_commit() {
    for key in BATCHES.concat() {
        let stores = Stores::new();
        let (txns, _) = stores.client(None);
        let (commit, mut other) =
            (begin(&txns, 2).await.unwrap(), txns.begin_with(TxnOptions::default()).await.unwrap());
        other.put(key, "other");
        other.commit().await.unwrap();
        let result = run(commit).await;
        assert!(matches!(result, Err(Error::Conflict { .. })), "{key}: {result:?}");
        assert_eq!(written(&stores).await, 0, "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_waits_for_a_lock_ends_with_its_commit() {
    let stores = Stores::new();
    let (mut holder, (txns, process)) = (
        stores.client(None).0.begin_with(TxnOptions::default()).await.unwrap(),
        stores.client(None),
    );
    holder.get_for_update("z").await.unwrap();
    let mut commit = begin(&txns, 1).await.unwrap();
    prewrite(&mut commit).await.unwrap();
    assert!(timeout(Duration::from_millis(500), commit.flush()).await.is_err());
    assert!(matches!(commit.commit(None).await, Err(Error::Invalid(_))));
    commit.give_up().await;
    finish(&mut commit).await;
    let requests = process.requests();
    sleep_until(Instant::now() + Duration::from_secs(2)).await;
    assert_eq!(process.requests(), requests, "it no longer asks for the lock");
    holder.rollback().await.unwrap();
    assert_eq!(written(&stores).await, 0);
}

#[tokio::test(start_paused = true)]
async fn all_keys_or_none_are_written_whichever_request_fails() {
    let mut outcomes = std::collections::BTreeSet::new();
    for (request, regions) in (1..25).flat_map(|it| [(it, 0), (it, 1), (it, 2)]) {
        for is_death in [false, true] {
            let (stores, fault) = (Stores::new(), Fault { request, regions, is_death });
            let (txns, _) = stores.client(Some(fault));
            let commit = async { run(begin(&txns, 2).await?).await };
            let result = timeout(Duration::from_secs(10), commit).await;
            let count = written(&stores).await;
            match result {
                Ok(Ok(())) => assert_eq!(count, 12, "{fault:?}"),
                Err(_) | Ok(Err(Error::Undetermined { .. })) => {
                    assert!([0, 12].contains(&count), "{fault:?}")
                }
                Ok(Err(_)) => assert_eq!(count, 0, "{fault:?}"),
            }
            outcomes.insert(count);
        }
    }
    assert_eq!(outcomes.len(), 2);
}
