//! A named lock in the cluster: [`NamedLock`].
//!
//! The value of its key is a [`Lease`], which the holder's server renews. Programs elect their leader with such a lock and
//! hold it for months, which an open transaction could not do without holding back garbage collection.
//!
//! Waiters queue for the transactional lock of a second key. Only the first of them polls the lease, and a session that
//! has just released it cannot overtake them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Cluster, Timestamp, Transaction, Transactions, TxnOptions};
use proto::txn::ReadPoint;
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::catalog;
use crate::error::{Error, Kind, Result};
use crate::store::Store;

/// Duration of a lease in milliseconds.
const LEASE_MS: u64 = 3000;

/// Maximum pause between two renewals.
const RENEWAL: Duration = Duration::from_millis(LEASE_MS / 3);

/// Time in milliseconds after which a waiter queues again, so that its transaction stays young.
const TURN_MS: u64 = 10_000;

/// Bounds of the pause between two polls, in milliseconds.
const POLL_MS_MIN: u64 = 2;
const POLL_MS_MAX: u64 = 100;

/// The keys of a named lock, and the way to them.
pub(super) struct NamedLock {
    cluster: Arc<dyn Cluster>,
    txns: Transactions,
    key: Bytes,
    queue: Bytes,
}

/// A session's claim to a lock. It is stored as three decimal numbers with spaces between them.
#[derive(Clone, Copy)]
pub(super) struct Lease {
    session: u32,
    /// When it was taken. No two leases have the same timestamp.
    since: Timestamp,
    until: Timestamp,
}

/// A lease that is renewed until this is dropped.
pub(super) struct Held {
    lock: Arc<NamedLock>,
    lease: Lease,
    renewing: oneshot::Sender<()>,
}

impl NamedLock {
    pub(super) fn new(store: &Store, name: &str) -> NamedLock {
        let (key, queue) = catalog::named_lock_keys(name);
        NamedLock { cluster: store.cluster.clone(), txns: store.txns.clone(), key, queue }
    }

    /// Returns the session whose lease has not expired.
    pub(super) async fn holder(&self) -> Result<Option<u32>> {
        Ok(self.peek().await?.map(|(lease, _)| lease.session))
    }

    /// Takes the lock, or returns `None` after `wait`.
    pub(super) async fn acquire(&self, session: u32, wait: Duration) -> Result<Option<Lease>> {
        // An attempt that must fail stays out of the queue, where it could make another one fail.
        if wait.is_zero() && self.holder().await?.is_some() {
            return Ok(None);
        }
        let mut txn = self.begin().await?;
        let deadline = txn.start_ts().after_ms(wait.as_millis().try_into().unwrap_or(u64::MAX));
        loop {
            let end = deadline.min(txn.start_ts().after_ms(TURN_MS));
            match self.take_turn(txn, session, end).await {
                Ok(None) => {}
                Err(error) if is_contention(&error) => {}
                result => return result,
            }
            txn = self.begin().await?;
            if txn.start_ts().ms_until(deadline) == 0 {
                return Ok(None);
            }
        }
    }

    /// Returns the handle of a lease, and the task that renews it.
    pub(super) fn hold(
        self,
        lease: Lease,
        on_loss: Arc<dyn Fn() + Send + Sync>,
    ) -> (Held, impl Future<Output = ()> + Send + 'static) {
        let (lock, (renewing, mut ended)) = (Arc::new(self), oneshot::channel());
        let held = Held { lock: lock.clone(), lease, renewing };
        let renewal = async move {
            loop {
                // Only the pause is cancelled: a renewal could leave a transactional lock behind.
                tokio::select! {
                    biased;
                    _ = &mut ended => return,
                    () = lock.cluster.sleep(RENEWAL) => {}
                }
                if lock.replace(lease, |now| Some(lease.renewed(now))).await == Ok(false) {
                    break;
                }
            }
            // The session itself may have removed it meanwhile.
            if ended.try_recv() == Err(TryRecvError::Empty) {
                on_loss();
            }
        };
        (held, renewal)
    }

    /// Queues for the lock, and takes it if it becomes free before `end`.
    async fn take_turn(
        &self,
        mut txn: Transaction,
        session: u32,
        end: Timestamp,
    ) -> Result<Option<Lease>> {
        txn.limit_lock_wait(Duration::from_millis(txn.start_ts().ms_until(end)));
        txn.lock_keys(std::slice::from_ref(&self.queue), txn.start_ts()).await?;
        let mut first_poll = None;
        while let Some((_, now)) = self.peek().await? {
            if now.ms_until(end) == 0 {
                return Ok(txn.rollback().await.map(|()| None)?);
            }
            let waited_ms = first_poll.get_or_insert(now).ms_until(now);
            let pause_ms = (waited_ms / 4).clamp(POLL_MS_MIN, POLL_MS_MAX);
            self.cluster.sleep(Duration::from_millis(pause_ms)).await;
        }
        // Its holder may renew an expired lease until it is replaced.
        let (stored, now) = self.lock(&mut txn).await?;
        if stored.is_some_and(|it| now < it.until) {
            return Ok(txn.rollback().await.map(|()| None)?);
        }
        let lease = Lease { session, since: now, until: now }.renewed(now);
        txn.put(self.key.clone(), lease.encode());
        txn.commit().await?;
        Ok(Some(lease))
    }

    /// Replaces or removes a lease. Returns `false` if another one has taken its place.
    async fn replace(
        &self,
        lease: Lease,
        by: impl FnOnce(Timestamp) -> Option<Lease>,
    ) -> Result<bool> {
        let mut txn = self.begin().await?;
        let (stored, now) = self.lock(&mut txn).await?;
        if stored.is_none_or(|it| it.since != lease.since) {
            return Ok(false);
        }
        match by(now) {
            Some(lease) => txn.put(self.key.clone(), lease.encode()),
            None => txn.delete(self.key.clone()),
        }
        txn.commit().await?;
        Ok(true)
    }

    /// Returns the lease and the present time, unless it has expired.
    async fn peek(&self) -> Result<Option<(Lease, Timestamp)>> {
        let stored = self.txns.snapshot(ReadPoint::LATEST).get(self.key.clone()).await?;
        let Some(lease) = Lease::decode(stored)? else { return Ok(None) };
        let now = self.txns.timestamp().await?;
        Ok((now < lease.until).then_some((lease, now)))
    }

    /// Locks the key of the lease. Returns the lease, expired or not, and the present time.
    async fn lock(&self, txn: &mut Transaction) -> Result<(Option<Lease>, Timestamp)> {
        let stored = Lease::decode(txn.get_for_update(self.key.clone()).await?)?;
        Ok((stored, self.txns.timestamp().await?))
    }

    async fn begin(&self) -> Result<Transaction> {
        let mut txn = self.txns.begin_with(TxnOptions::default()).await?;
        txn.allow_memory_locks();
        Ok(txn)
    }
}

impl Held {
    /// Removes the lease, and returns `false` if it was lost. One that cannot be removed expires.
    pub(super) async fn release(self) -> bool {
        drop(self.renewing);
        self.lock.replace(self.lease, |_| None).await != Ok(false)
    }
}

impl Lease {
    fn renewed(self, now: Timestamp) -> Lease {
        Lease { until: now.after_ms(LEASE_MS), ..self }
    }

    fn encode(self) -> Bytes {
        format!("{} {} {}", self.session, self.since.0, self.until.0).into()
    }

    fn decode(stored: Option<Bytes>) -> Result<Option<Lease>> {
        let parse = |stored: Bytes| {
            let mut words = str::from_utf8(&stored).ok()?.split(' ');
            let session = words.next()?.parse().ok()?;
            let mut timestamp = || words.next()?.parse().ok().map(Timestamp);
            Some(Lease { session, since: timestamp()?, until: timestamp()? })
        };
        let damaged = || Error::corrupt("the lease of a named lock");
        stored.map(|it| parse(it).ok_or_else(damaged)).transpose()
    }
}

fn is_contention(error: &Error) -> bool {
    error.kind == Kind::LockTimeout || error.is_conflict()
}
