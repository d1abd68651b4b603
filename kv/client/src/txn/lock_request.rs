//! A request for pessimistic locks, from its first attempt until they are granted.
//!
//! Programs avoid deadlocks by locking keys in one order. A region grants all keys of a request or none, but several regions
//! are asked at once. So a request that meets another transaction's lock releases the keys that were granted, and never waits while it
//! has a later key. Within one region it does so too after a first wait, since its keys may never be free at the same time.
//!
//! ```text
//!   keys   a      b         c
//!          lock   refused   lock
//!          unlock           unlock
//!          lock
//!                 wait
//!                           lock
//! ```

use std::collections::BTreeSet;
use std::mem::take;
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{
    ConflictReason, KeyError, LockInfo, LockKind, PessimisticLock, Response, Timestamp,
};

use super::Transaction;
use super::locks::{LOCK_TTL_MS, Patience};
use super::requests::{Transactions, unexpected};
use crate::error::{Error, Result};

/// Maximum number of keys of a refusal whose waits are withdrawn.
const WAITS_MAX: usize = 4;

/// Locks that were granted.
pub(super) struct Granted {
    /// A timestamp since which the keys are unchanged.
    pub(super) since: Timestamp,
    pub(super) values: Vec<Option<Bytes>>,
    /// Whether a change of the leader cannot lose them.
    pub(super) is_durable: bool,
}

/// How a request for locks treats a version that is newer than its timestamp.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnNewer {
    /// It locks that version.
    Take,
    /// It fails, and a second request locks that version.
    Retry,
    /// It fails.
    Fail,
}

enum Attempt {
    Granted(Granted),
    /// It would have to wait for the key at this position, and may have locked others.
    Blocked(usize),
}

/// The state of an attempt between its requests.
struct Waits<'a> {
    txns: &'a Transactions,
    waiter: Timestamp,
    patience: Patience,
    /// The scheduler keeps a wait for seconds, so those for these keys are withdrawn if the attempt fails or is dropped.
    keys: BTreeSet<Bytes>,
    /// Whether several keys are divided at their first refusal, also within one region.
    is_hasty: bool,
    /// Whether a request has waited in a store's queue.
    has_queued: bool,
    /// Whether it has resolved locks without waiting for them.
    has_resolved: bool,
}

impl Transaction {
    /// Locks keys. Values are read if there is no `read_ts`.
    pub(super) async fn request_locks(
        &mut self,
        keys: &[Bytes],
        read_ts: Option<Timestamp>,
        on_newer: OnNewer,
    ) -> Result<Granted> {
        if !self.has_unremembered_locks {
            return self.lock_part(keys, read_ts, on_newer).await;
        }
        // It cannot tell which locks it may give up, so it asks one region after the other.
        let (bounds, mut all) =
            (self.bounds_among(keys, usize::MAX).unwrap_or_default(), Granted::none());
        let region = |key: &Bytes| bounds.partition_point(|bound| bound <= key);
        for part in keys.chunk_by(|one, next| region(one) == region(next)) {
            all.add(Box::pin(self.lock_part(part, read_ts, on_newer)).await?);
        }
        Ok(all)
    }

    async fn lock_part(
        &mut self,
        keys: &[Bytes],
        read_ts: Option<Timestamp>,
        on_newer: OnNewer,
    ) -> Result<Granted> {
        match self.attempt(keys, read_ts, on_newer, false).await? {
            Attempt::Granted(granted) => Ok(granted),
            Attempt::Blocked(at) => Box::pin(self.lock_in_order(keys, at, read_ts)).await,
        }
    }

    /// Goes on after an attempt at all keys was blocked.
    async fn lock_in_order(
        &mut self,
        keys: &[Bytes],
        mut blocked: usize,
        read_ts: Option<Timestamp>,
    ) -> Result<Granted> {
        let (mut all, mut done, mut asked) = (Granted::none(), 0, keys.len());
        while done < keys.len() {
            self.yield_keys(&keys[done..asked], &keys[..done]).await?;
            for end in [blocked, blocked + 1, keys.len()] {
                if done == end {
                    continue;
                }
                match self.attempt(&keys[done..end], read_ts, OnNewer::Take, true).await? {
                    Attempt::Granted(granted) => {
                        if self.primary.is_none() {
                            // Its lock must be renewed during the wait for the others.
                            self.remember_locks(&keys[..1], &granted);
                        }
                        all.add(granted);
                        done = end;
                    }
                    Attempt::Blocked(at) => {
                        (blocked, asked) = (done + at, end);
                        break;
                    }
                }
            }
        }
        Ok(all)
    }

    /// Releases the keys of a blocked attempt, except those that the transaction had locked before.
    async fn yield_keys(&mut self, asked: &[Bytes], held: &[Bytes]) -> Result<()> {
        if self.has_unremembered_locks || !self.spans_regions(asked) {
            return Ok(());
        }
        let (txns, held) = (self.snapshot.txns(), BTreeSet::from_iter(held));
        let now = txns.timestamp().await?;
        let is_new = |key: &&Bytes| !held.contains(key) && !self.has_locked(key);
        let yielded: Vec<Bytes> = asked.iter().filter(is_new).cloned().collect();
        self.yielded.extend(yielded.iter().map(|key| (key.clone(), now)));
        txns.unlock(&yielded, self.start_ts(), Some(Timestamp(now.0 - 1))).await
    }

    fn spans_regions(&self, keys: &[Bytes]) -> bool {
        self.bounds_among(keys, 1).is_none_or(|it| !it.is_empty())
    }

    /// Returns the first keys of regions that divide some keys, if they are known.
    fn bounds_among(&self, keys: &[Bytes], limit: usize) -> Option<Vec<Bytes>> {
        let (first, end) = (keys.iter().min()?, [keys.iter().max()?, &[0][..]].concat());
        self.snapshot.txns().cluster.region_bounds((first, &end), false, limit)
    }

    /// Asks for keys at once. Several keys do not wait for long, nor at all if `is_hasty` or if they are in several regions.
    async fn attempt(
        &mut self,
        keys: &[Bytes],
        read_ts: Option<Timestamp>,
        on_newer: OnNewer,
        is_hasty: bool,
    ) -> Result<Attempt> {
        let mut takes_newest = on_newer == OnNewer::Take;
        self.check_failure()?;
        let (txns, start_ts) = (self.snapshot.txns().clone(), self.start_ts());
        // One that takes the newest version loses nothing by that, and learns whether the keys have changed since the start.
        let mut tries_start = takes_newest || !self.has_met_newer;
        let yielded_at = keys.iter().filter_map(|key| self.yielded.get(key)).max().copied();
        let mut waits = Waits::new(&txns, start_ts, self.lock_wait, is_hasty);
        let (since, values) = loop {
            let (now, age_ms) = match self.age() {
                Some(age) => (start_ts, age.as_millis() as u64),
                None => txns.timestamp().await.map(|now| (now, start_ts.ms_until(now)))?,
            };
            let since = read_ts.map_or(now, |it| if tries_start { start_ts } else { it });
            let for_update_ts = since.max(yielded_at.unwrap_or_default());
            let request = PessimisticLock {
                keys: keys.to_vec(),
                primary: self.primary.as_ref().unwrap_or(&keys[0]).clone(),
                start_ts,
                ttl_ms: LOCK_TTL_MS + age_ms,
                for_update_ts,
                returns_values: read_ts.is_none(),
                only_if_exists: false,
                wait_ms: waits.patience.wait_ms(),
                takes_newest,
            };
            let latest_ms = age_ms + request.wait_ms;
            waits.has_queued |= request.wait_ms > 0;
            match txns.step(request.into()).await? {
                Response::Locked { for_update_ts, values } => break (for_update_ts, values),
                Response::Values(values) if !takes_newest => break (for_update_ts, values),
                Response::Done if !takes_newest && read_ts.is_some() => {
                    break (for_update_ts, Vec::new());
                }
                Response::Failed(mut errors) => {
                    self.is_contended = true;
                    self.has_met_newer |= errors.iter().any(is_newer_version);
                    if !takes_newest && take(&mut tries_start) && were_all_read(&errors, read_ts) {
                        continue;
                    }
                    if !std::mem::replace(&mut takes_newest, true) && on_newer == OnNewer::Retry {
                        errors.retain(|it| !is_newer_version(it));
                    }
                    let age_ms = self.age().map_or(latest_ms, |age| age.as_millis() as u64);
                    let now = start_ts.after_ms(age_ms);
                    if let Some(at) = self.refused(keys, errors, now, &mut waits).await? {
                        return Ok(Attempt::Blocked(at));
                    }
                }
                _ => return Err(unexpected()),
            }
        };
        waits.keys.clear();
        self.has_newer_locks |= since > start_ts;
        self.for_update_ts = self.for_update_ts.max(since).max(read_ts.unwrap_or_default());
        Ok(Attempt::Granted(Granted { since, values, is_durable: takes_newest }))
    }

    /// Prepares the next request of an attempt. Returns the position of a key instead, if that is to be waited for alone.
    async fn refused(
        &mut self,
        keys: &[Bytes],
        errors: Vec<KeyError>,
        now: Timestamp,
        waits: &mut Waits<'_>,
    ) -> Result<Option<usize>> {
        let may_wait = !waits.patience.never_waits();
        let is_divided = may_wait
            && keys.len() > 1
            && (waits.is_hasty || waits.has_queued || self.spans_regions(keys));
        if may_wait && (waits.has_queued || !is_divided) {
            waits.keys.extend(locks(&errors).map(|it| it.key.clone()).take(WAITS_MAX));
        }
        if !is_divided {
            // After a newer version, too, the next request is likely to meet a lock.
            if !waits.patience.trust(&errors, now) {
                self.overcome(errors, &mut waits.patience).await?;
            }
            return Ok(None);
        }
        // The holder of any other lock has probably ended. If not, the next request meets it again.
        let is_held = |it: &&LockInfo| {
            waits.has_resolved || it.kind == LockKind::Pessimistic && !it.is_expired(now)
        };
        let held: BTreeSet<&Bytes> = locks(&errors).filter(is_held).map(|it| &it.key).collect();
        let blocked = keys.iter().position(|key| held.contains(key));
        if blocked.is_none() {
            waits.has_resolved |= !errors.is_empty();
            waits.patience = Patience::in_queue(waits.waiter).at_most(self.lock_wait);
            self.overcome(errors, &mut Patience::new(None)).await?;
        }
        Ok(blocked)
    }

    /// Resolves the locks that a request has met, or waits for them.
    async fn overcome(&mut self, errors: Vec<KeyError>, patience: &mut Patience) -> Result<()> {
        if errors.is_empty() {
            return Ok(());
        }
        let txns = self.snapshot.txns().clone();
        match Box::pin(txns.resolve(errors, patience)).await {
            Err(Error::Conflict { source: deadlock @ KeyError::Deadlock { .. } }) => {
                // The others of the cycle must not have to wait until the caller drops it.
                txns.release_later(self.take_locks());
                Err(self.failure.insert(deadlock).clone().into())
            }
            resolved => resolved,
        }
    }
}

impl Granted {
    fn none() -> Granted {
        Granted { since: Timestamp::default(), values: Vec::new(), is_durable: true }
    }

    fn add(&mut self, Granted { since, values, is_durable }: Granted) {
        (self.since, self.is_durable) = (self.since.max(since), self.is_durable && is_durable);
        self.values.extend(values);
    }
}

impl<'a> Waits<'a> {
    fn new(txns: &'a Transactions, waiter: Timestamp, limit: Duration, is_hasty: bool) -> Self {
        Waits {
            txns,
            waiter,
            patience: Patience::in_queue(waiter).at_most(limit),
            keys: BTreeSet::new(),
            is_hasty,
            has_queued: false,
            has_resolved: false,
        }
    }
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        for key in take(&mut self.keys) {
            let (txns, waiter) = (self.txns.clone(), self.waiter);
            self.txns.cluster.spawn(Box::pin(async move { txns.withdraw_wait(waiter, key).await }));
        }
    }
}

fn locks(errors: &[KeyError]) -> impl Iterator<Item = &LockInfo> {
    errors
        .iter()
        .filter_map(|error| if let KeyError::Locked(lock) = error { Some(lock) } else { None })
}

pub(super) fn is_newer_version(error: &KeyError) -> bool {
    matches!(error, KeyError::WriteConflict { reason: ConflictReason::Pessimistic, .. })
}

/// Whether a request was refused only for versions that a read at `read_ts` has seen.
fn were_all_read(errors: &[KeyError], read_ts: Option<Timestamp>) -> bool {
    errors.iter().all(|it| match it {
        KeyError::WriteConflict { conflict_commit_ts, .. } => {
            is_newer_version(it) && Some(*conflict_commit_ts) <= read_ts
        }
        _ => false,
    })
}
