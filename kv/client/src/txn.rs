//! Transactions with snapshot isolation: [`Transaction`], and reads at a timestamp: [`Snapshot`].
//!
//! ```text
//!  begin                 a start timestamp
//!  get, scan             what was committed before it, and the transaction's own writes
//!  put, delete, insert   kept here until the commit
//!  commit                in one step, if all keys are in one region; otherwise locks them, and then the lock of one
//!                        of them, the primary, becomes a commit
//! ```
//!
//! [`proto::txn`] describes the protocol. A client that encounters a lock checks the transaction's status at the
//! primary, and resolves the lock: [`locks`].

mod cluster;
mod finishing;
mod options;
mod pace;
mod release;
mod requests;

mod async_commit;
mod lanes;
mod lock_request;
mod locks;
mod routing;
mod snapshot;

mod deadline;
mod lease;
mod prewrite;
mod reads;

mod begin;
mod commit;
mod garbage;
mod large;
mod pessimistic;
mod rewrite;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{Assertion, KeyError, LockInfo, Mutation, Op, Timestamp, Versions};

use crate::client::Client;
use crate::error::{Error, Result};
use deadline::Span;
use locks::KeepAlive;
use reads::Reads;
use release::Release;
use snapshot::Extent;

pub use cluster::{Cluster, Pending};
pub use large::LargeCommit;
pub use lease::Lease;
pub use options::{CommitProtocol, Isolation, TxnOptions};
pub use requests::Transactions;
pub use snapshot::{Page, Snapshot};

/// A transaction. It sees the keys as of its start, plus its own writes, which become visible to others atomically at
/// commit.
///
/// Two transactions that change the same key at the same time conflict: the later one fails with
/// [`Error::Conflict`], and has changed nothing. Run it again from its beginning. With
/// [`Transaction::get_for_update`] it waits for the other one instead. In a deadlock, one is rolled back.
///
/// Two transactions that each read what the other one writes may both be committed (write skew). Where that matters,
/// read with [`Transaction::get_for_update`], or begin with [`Isolation::Serializable`].
///
/// A transaction that is dropped changes nothing.
#[derive(Debug)]
pub struct Transaction {
    options: TxnOptions,
    snapshot: Snapshot,
    writes: BTreeMap<Bytes, Change>,
    /// Why it can no longer be committed.
    failure: Option<KeyError>,
    /// Keys of requests for locks that have failed or were cancelled, and may have locked them all the same.
    maybe_locked: Vec<Bytes>,
    /// Keys whose locks were refused. A late copy of such a request may still be granted.
    refused: BTreeSet<Bytes>,
    /// Keys whose locks it has given up in order to wait for an earlier one. It locks them again at this timestamp or later,
    /// which a late copy of the release leaves alone.
    yielded: BTreeMap<Bytes, Timestamp>,
    /// Read set; `None` unless the transaction is serializable.
    reads: Option<Reads>,
    /// The latest timestamp at which it has read a key that it has locked; zero without one.
    for_update_ts: Timestamp,
    /// Whether a request for locks has met a version that is newer than its start.
    has_met_newer: bool,
    /// Whether one was refused for any reason, so that others probably want its keys too.
    is_contended: bool,
    /// The first key that it has locked: the locks of all others name it.
    primary: Option<Bytes>,
    /// Renews the locks while there are any.
    keep_alive: Option<KeepAlive>,
    /// Longest wait of a write for the locks of others.
    lock_wait: Duration,
    /// See [`Transaction::allow_memory_locks`].
    allows_memory_locks: bool,
    /// Whether it has used [`Transaction::lock_many`].
    has_unremembered_locks: bool,
    /// Whether a key may have changed between the start and its lock.
    has_newer_locks: bool,
    /// See [`Transaction::order_by_start`].
    is_ordered_by_start: bool,
    /// See [`Transaction::extend_lease_only_if`].
    lease_condition: Option<(Bytes, Bytes)>,
    /// See [`Transaction::commit_between`].
    span: Option<Span>,
    /// The [clock](Cluster::clock) just before its start.
    begun: Option<Duration>,
    _versions: Option<crate::open_transactions::VersionHold>,
}

/// Buffered operation on a key.
#[derive(Clone, Debug)]
struct Change {
    op: Op,
    /// Whether the key has a pessimistic lock.
    is_locked: bool,
    /// Whether that lock survives a change of the leader.
    is_durable: bool,
    /// Whether that lock may be on a version that is newer than the start.
    is_newer: bool,
    /// Whether its first write was an insert, so that it must be absent from the store.
    must_be_new: bool,
}

impl Client {
    /// Requests a timestamp from the scheduler. It is later than all that were given out before.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Invalid`] if the cluster has no scheduler.
    pub async fn timestamp(&self) -> Result<Timestamp> {
        self.timestamps().next(self.timeout(), |count| self.request_timestamps(count)).await
    }

    /// Reads the keys of transactions as they were at a timestamp, which must not be in the future.
    #[must_use]
    pub fn snapshot(&self, ts: Timestamp) -> Snapshot {
        self.transactions().snapshot(ts)
    }

    /// Reads the lock and all remaining versions of a key, for diagnostics.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn versions(&self, key: impl Into<Bytes>) -> Result<Versions> {
        self.transactions().versions(key).await
    }

    /// Reads the locks of running and dead transactions from `start` to before `end`, for diagnostics.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn locks(
        &self,
        start: impl Into<Bytes>,
        end: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<LockInfo>> {
        self.transactions().locks(start, end, limit).await
    }

    /// Removes the versions of all keys that were overwritten or removed before `safe_point`, but none that a
    /// service with a safe point of its own still needs. Older transactions that are alive get ten seconds to end,
    /// and are then rolled back. Returns the effective safe point: reads at an earlier timestamp fail. The scheduler runs this periodically: see
    /// [`Config::gc_keep_ms`](proto::scheduler::Config::gc_keep_ms).
    ///
    /// # Errors
    /// See [`Error`]. It can be repeated at any time.
    pub async fn collect_garbage(&self, safe_point: Timestamp) -> Result<Timestamp> {
        self.transactions().collect_garbage(safe_point).await
    }

    /// Does what [`Client::collect_garbage`] does, but pauses between its steps, so that other writes keep most of their rate.
    /// If it has not finished within `time`, it does the rest at full speed.
    ///
    /// # Errors
    /// See [`Error`]. It can be repeated at any time.
    pub async fn collect_garbage_gently(
        &self,
        safe_point: Timestamp,
        time: Duration,
    ) -> Result<Timestamp> {
        self.transactions().collect_garbage_gently(safe_point, time).await
    }

    /// Waits until the locks of its ended transactions are removed, or for as long as they would live. A program should do so
    /// before it exits: other clients have to resolve the locks that it leaves, and some wait until those expire.
    pub async fn finish_transactions(&self) {
        let limit = Duration::from_millis(locks::LOCK_TTL_MS);
        drop(tokio::time::timeout(limit, self.cleanups().closed()).await);
    }

    fn transactions(&self) -> Transactions {
        Transactions::new(Arc::new(self.clone()))
    }
}

impl Transactions {
    /// Returns the time since a reading of the [clock](Cluster::clock).
    fn time_since(&self, reading: Option<Duration>) -> Option<Duration> {
        Some(self.cluster.clock()?.saturating_sub(reading?))
    }
}

impl Transaction {
    /// Returns its start timestamp, at which it reads.
    #[must_use]
    pub fn start_ts(&self) -> Timestamp {
        self.snapshot.ts()
    }

    /// Reads a key; `None` if it is absent.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>> {
        let key = key.into();
        if let Some(value) = self.writes.get(&key).and_then(Change::value) {
            return Ok(value);
        }
        let value = self.snapshot.get(key.clone()).await?;
        if let Some(reads) = &self.reads {
            reads.add(key, value.clone());
        }
        Ok(value)
    }

    /// Reads many keys. Returns one entry per key, in order.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn batch_get(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        Ok(self.complete_reads(keys, self.snapshot.batch_get(keys.iter().cloned()).await?))
    }

    /// Replaces the stored values of keys by its own writes, and adds the others to its read set.
    fn complete_reads(&self, keys: &[Bytes], mut values: Vec<Option<Bytes>>) -> Vec<Option<Bytes>> {
        for (key, value) in keys.iter().zip(&mut values) {
            if let Some(own) = self.writes.get(key).and_then(Change::value) {
                *value = own;
            } else if let Some(reads) = &self.reads {
                reads.add(key.clone(), value.clone());
            }
        }
        values
    }

    /// Reads the keys from `start` to before `end`, ascending, at most `limit` of them.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn scan(
        &self,
        start: impl Into<Bytes>,
        end: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.scan_in(start.into(), end, limit, false).await
    }

    /// Reads the last keys from `start` to before `end`, descending, at most `limit` of them.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn scan_reverse(
        &self,
        start: impl Into<Bytes>,
        end: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.scan_in(start.into(), end, limit, true).await
    }

    async fn scan_in(
        &self,
        start: Bytes,
        end: Option<Bytes>,
        limit: usize,
        is_reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let is_inside = |key: &Bytes| *key >= start && end.as_ref().is_none_or(|end| key < end);
        let own = self.writes.iter().filter(|(key, _)| is_inside(key));
        let own: Vec<_> = own.filter_map(|(key, it)| Some((key, it.value()?))).collect();
        // Each buffered delete may hide a stored pair.
        let wanted = limit.saturating_add(own.len());
        let extent = Extent { start, end, limit: wanted, is_reverse };
        let stored = self.snapshot.scan_extent(extent.clone()).await?;
        if let Some(reads) = &self.reads {
            reads.add_scan(extent, stored.clone());
        }
        // At least `limit` of the pairs up to the last one that was read remain, so no own write beyond it is returned.
        let mut pairs: BTreeMap<Bytes, Bytes> = stored.into_iter().collect();
        for (key, value) in own {
            match value {
                Some(value) => pairs.insert(key.clone(), value),
                None => pairs.remove(key),
            };
        }
        let pairs = pairs.into_iter();
        Ok(if is_reverse { pairs.rev().take(limit).collect() } else { pairs.take(limit).collect() })
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.change(key.into()).op = Op::Put(value.into());
    }

    /// Sets a key that does not exist, as this transaction sees it. Otherwise the commit fails, whatever is written to
    /// the key later.
    pub fn insert(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let key = key.into();
        match self.writes.get(&key).and_then(Change::value) {
            None => self.change(key.clone()).must_be_new = true,
            Some(Some(_)) => self.failure = Some(KeyError::AlreadyExists { key: key.clone() }),
            Some(None) => {}
        }
        self.put(key, value);
    }

    /// Removes a key.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        self.change(key.into()).op = Op::Delete;
    }

    fn change(&mut self, key: Bytes) -> &mut Change {
        let unchanged = Change {
            op: Op::Lock,
            is_locked: false,
            is_durable: false,
            is_newer: false,
            must_be_new: false,
        };
        self.writes.entry(key).or_insert(unchanged)
    }

    /// Rolls the transaction back, and releases its locks at once instead of at their expiry.
    ///
    /// # Errors
    /// See [`Error`]. The transaction has changed nothing in any case.
    pub async fn rollback(mut self) -> Result<()> {
        let release = self.take_locks();
        self.snapshot.txns().clone().release(release).await
    }

    /// Returns at least the time since its start; `None` without a [clock](Cluster::clock).
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.snapshot.txns().time_since(self.begun)
    }

    fn check_failure(&self) -> Result<()> {
        self.failure.clone().map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Returns its pessimistic locks, once. None of their keys has been prewritten.
    fn take_locks(&mut self) -> Release {
        self.keep_alive = None;
        let locked = std::mem::take(&mut self.writes).into_iter().filter(|(_, it)| it.is_locked);
        let (keys, start_ts) = (locked.map(|(key, _)| key).collect(), self.start_ts());
        // A request without a known outcome may have renewed a lock at a later timestamp.
        let is_known = self.maybe_locked.is_empty() && self.refused.is_empty();
        Release {
            keys,
            start_ts,
            for_update_ts: is_known.then(|| self.for_update_ts.max(start_ts)),
            unsure: self.maybe_locked.clone(),
        }
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        let release = self.take_locks();
        if !(release.keys.is_empty() && release.unsure.is_empty()) {
            self.snapshot.txns().release_later(release);
        }
    }
}

impl Change {
    fn into_mutation(self, key: Bytes) -> Mutation {
        let is_locked = self.needs_lock();
        let (op, assertion) = match self.op {
            Op::Put(value) if self.must_be_new => (Op::Insert(value), None),
            op => (op, self.must_be_new.then_some(Assertion::NotExists)),
        };
        Mutation { key, op, is_locked, assertion }
    }

    /// Whether the prewrite relies on the pessimistic lock. If not, it checks that the key is unchanged since the start.
    fn needs_lock(&self) -> bool {
        self.is_durable || self.is_newer
    }

    /// Returns the buffered value: `Some(None)` for a delete, `None` if the key is unchanged.
    fn value(&self) -> Option<Option<Bytes>> {
        match &self.op {
            Op::Put(value) | Op::Insert(value) => Some(Some(value.clone())),
            Op::Delete => Some(None),
            Op::Lock | Op::CheckNotExists => None,
        }
    }
}

impl From<KeyError> for Error {
    fn from(source: KeyError) -> Error {
        Error::Conflict { source }
    }
}
