//! Pessimistic locks on several keys, in two regions that meet at `m`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{self, Write};
use proto::{Request, Response};
use tinykv_client::{Cluster, Error, Pending, Transaction, Transactions, TxnOptions};
use tokio::time::{Instant, sleep_until, timeout};

use crate::support::local_cluster::{Process, Stores};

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
    let (txns, _) = Stores::new().client(None);
    let (mut singly, mut together) = (begin(&txns).await, begin(&txns).await);
    singly.get_for_update("c").await.unwrap();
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
