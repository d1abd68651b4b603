//! Pessimistic locks on several keys, in two regions that meet at `m`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{self, KeyError, WaitFor, Write};
use proto::{Request, Response, scheduler};
use tinykv_client::{Cluster, Error, Pending, Transaction, Transactions, TxnOptions};
use tokio::time::{Instant, sleep_until, timeout};

use crate::support::local_cluster::{Process, Stores};
use crate::support::observed::Observed;

async fn begin(txns: &Transactions) -> Transaction {
    txns.begin_with(TxnOptions::default()).await.unwrap()
}

fn keys(names: &str) -> Vec<Bytes> {
    names.split(' ').map(|it| it.to_owned().into()).collect()
}

async fn pause(ms: u64) {
    sleep_until(Instant::now() + Duration::from_millis(ms)).await;
}

#[tokio::test(start_paused = true)]
async fn a_request_has_no_later_key_while_it_waits() {
    // Heartbeats renew only the primary, so the other locks of a long transaction look overdue.
    for age_ms in [0, 4000] {
        let (txns, _) = Stores::new().client(None);
        let (mut singly, mut together) = (begin(&txns).await, begin(&txns).await);
        singly.batch_get_for_update(&keys("0 c")).await.unwrap();
        pause(age_ms).await;
        let other = async {
            pause(100).await;
            for key in ["y", "z"] {
                timeout(Duration::from_secs(1), singly.get_for_update(key)).await.unwrap().unwrap();
                singly.put(key, key);
            }
            assert!(txns.versions("b").await.unwrap().lock.is_some(), "the earlier key is taken");
            singly.commit().await.unwrap();
        };
        let wanted = keys("a b c b y z");
        let (values, ()) = tokio::join!(together.batch_get_for_update(&wanted), other);
        assert_eq!(values.unwrap(), [None, None, None, None, Some("y".into()), Some("z".into())]);
        wanted.into_iter().for_each(|key| together.put(key, "all"));
        together.commit().await.unwrap();
    }
}

/// Otherwise others could keep one of its keys locked at every moment.
#[tokio::test(start_paused = true)]
async fn a_request_within_one_region_takes_its_first_keys_after_one_wait() {
    let (others, process) = Stores::new().client(None);
    let mut wide = begin(&Transactions::new(Arc::new(Queueing(process)))).await;
    let mut holder = begin(&others).await;
    holder.get_for_update("c").await.unwrap();
    let wanted = keys("a b c");
    let (locked, ()) = tokio::join!(wide.batch_get_for_update(&wanted), async {
        pause(500).await;
        assert!(others.versions("b").await.unwrap().lock.is_some());
        holder.rollback().await.unwrap();
    });
    locked.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_large_request_has_no_key_of_a_later_region_while_it_waits() {
    let (others, txns, _) = Observed::start();
    let (mut holder, mut large) = (begin(&others).await, begin(&txns).await);
    holder.get_for_update("c").await.unwrap();
    let (wanted, start_ts) = (keys("a b c z"), large.start_ts());
    let (locked, ()) = tokio::join!(large.lock_many(&wanted, start_ts), async {
        pause(500).await;
        assert_eq!(others.versions("z").await.unwrap().lock, None);
        holder.rollback().await.unwrap();
    });
    locked.unwrap();
    assert!(others.versions("z").await.unwrap().lock.is_some());
}

#[tokio::test(start_paused = true)]
async fn the_first_key_of_a_first_request_stays_locked_during_a_long_wait() {
    let (others, txns, _) = Observed::start();
    let (mut holder, mut waiter) = (begin(&others).await, begin(&txns).await);
    holder.get_for_update("z").await.unwrap();
    waiter.allow_memory_locks();
    let wanted = keys("a z");
    let (locked, ()) = tokio::join!(waiter.batch_get_for_update(&wanted), async {
        pause(5000).await;
        let mut late = begin(&others).await;
        late.limit_lock_wait(Duration::from_millis(500));
        let refused = late.get_for_update("a").await;
        assert!(matches!(refused, Err(Error::LockTimeout { .. })), "{refused:?}");
        holder.rollback().await.unwrap();
    });
    locked.unwrap();
    waiter.commit().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn locks_are_asked_for_at_the_start_timestamp_until_one_meets_a_newer_version() {
    let (others, txns, observed) = Observed::start();
    let mut txn = begin(&txns).await;
    txn.allow_memory_locks();
    let write = async |key: &'static str| {
        let mut other = begin(&others).await;
        other.put(key, "new");
        other.commit().await.unwrap();
    };
    write("b").await;
    let (start_ts, read_ts) = (txn.start_ts(), txns.timestamp().await.unwrap());
    txns.snapshot(read_ts).batch_get(keys("a b c d")).await.unwrap();
    write("d").await;
    for (key, is_unchanged, is_newer) in
        [("a", true, false), ("b", true, true), ("c", true, true), ("d", false, true)]
    {
        assert_eq!(txn.lock_keys(&keys(key), read_ts).await.unwrap(), is_unchanged, "{key}");
        assert_eq!(txn.has_locked_newer(&key.into()), is_newer, "{key}");
    }
    let asked = std::mem::take(&mut *observed.locks.lock().unwrap());
    let asked = Vec::from_iter(asked.iter().map(|it| (it.for_update_ts, it.takes_newest)));
    let (early, late) = ((start_ts, false), (read_ts, false));
    assert_eq!(asked, [early, early, late, late, late, (read_ts, true)]);
}

#[tokio::test(start_paused = true)]
async fn a_wait_that_is_given_up_is_withdrawn() {
    let (others, txns, observed) = Observed::start();
    let (mut holder, mut waiter) = (begin(&others).await, begin(&txns).await);
    holder.get_for_update("c").await.unwrap();
    timeout(Duration::from_millis(500), waiter.get_for_update("c")).await.unwrap_err();
    pause(10).await;
    let holders = Vec::from_iter(observed.waits.lock().unwrap().iter().map(|it| it.holder));
    assert_eq!(holders, [holder.start_ts(), txn::Timestamp(0)]);
}

#[tokio::test(start_paused = true)]
async fn locks_outlast_a_stall_of_the_scheduler() {
    let (others, txns, observed) = Observed::start();
    let mut holder = begin(&txns).await;
    holder.get_for_update("c").await.unwrap();
    observed.is_stalled.store(true, Relaxed);
    let refused = begin(&others).await.get_for_update("c").await;
    assert!(matches!(refused, Err(Error::LockTimeout { .. })), "{refused:?}");
}

/// A scheduler for which the holder of `c` still waits for `z`.
struct Remembering(Arc<Process>);

impl Cluster for Remembering {
    fn send(&self, request: Request) -> Pending<'_, tinykv_client::Result<Response>> {
        let Request::Scheduler(scheduler::Request::Wait(wait)) = request else {
            return self.0.send(request);
        };
        let cycle = vec![WaitFor { waiter: wait.holder, holder: wait.waiter, key: "z".into() }];
        Box::pin(async { Ok(Response::Scheduler(scheduler::Response::Deadlock(cycle))) })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.0.sleep(longest)
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        self.0.spawn(task);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cycle_counts_only_while_its_locks_stand() {
    for (first, is_deadlock) in [("a", false), ("z", true)] {
        let txns = Transactions::new(Arc::new(Remembering(Stores::new().client(None).1)));
        let (mut holder, mut waiter) = (begin(&txns).await, begin(&txns).await);
        holder.get_for_update("c").await.unwrap();
        waiter.get_for_update(first).await.unwrap();
        let wanted = keys("c z");
        let (locked, ()) = tokio::join!(waiter.batch_get_for_update(&wanted), async {
            pause(1000).await;
            holder.rollback().await.unwrap();
        });
        match locked {
            Err(Error::Conflict { source: KeyError::Deadlock { .. } }) => assert!(is_deadlock),
            other => assert!(other.is_ok() && !is_deadlock, "{other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_releases_what_a_failed_request_has_locked() {
    let (txns, _) = Stores::new().client(None);
    let (mut holder, mut failing) = (begin(&txns).await, begin(&txns).await);
    holder.get_for_update("z").await.unwrap();
    failing.limit_lock_wait(Duration::from_millis(100));
    let failed = failing.batch_get_for_update(&keys("a b z")).await;
    assert!(matches!(failed, Err(Error::LockTimeout { .. })), "{failed:?}");
    failing.rollback().await.unwrap();
    assert_eq!(txns.versions("b").await.unwrap().lock, None);
}

/// A store whose queue keeps a refused request for as long as it allows, and then names one lock.
struct Queueing(Arc<Process>);

impl Cluster for Queueing {
    fn send(&self, request: Request) -> Pending<'_, tinykv_client::Result<Response>> {
        Box::pin(async move {
            let wait_ms = match &request {
                Request::TxnWrite(Write::PessimisticLock(lock)) => lock.wait_ms,
                _ => 0,
            };
            let mut response = self.0.send(request).await;
            if let (Ok(Response::Txn(txn::Response::Failed(errors))), 1..) =
                (&mut response, wait_ms)
            {
                pause(wait_ms).await;
                errors.truncate(1);
            }
            response
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.0.sleep(longest)
    }

    fn spawn(&self, _: Pending<'static, ()>) {}

    fn region_bounds(&self, _: (&[u8], &[u8]), _: bool, _: usize) -> Option<Vec<Bytes>> {
        Some(Vec::new())
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_clears_all_locks_of_a_dead_holder_at_once() {
    // Nothing renews the locks of its transactions.
    let txns = Transactions::new(Arc::new(Queueing(Stores::new().client(None).1)));
    let (mut dead, mut waiter) = (begin(&txns).await, begin(&txns).await);
    dead.batch_get_for_update(&keys("b c d e f g h i j k l")).await.unwrap();
    let begun = Instant::now();
    waiter.batch_get_for_update(&keys("a b c d e f g h i j k l")).await.unwrap();
    assert!(begun.elapsed() < Duration::from_millis(3500), "{:?}", begun.elapsed());
}
