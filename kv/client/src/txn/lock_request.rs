//! A request for pessimistic locks, from its first attempt until they are granted.
//!
//! Programs avoid deadlocks by locking keys in one order. A region grants all keys of a request or none, but several regions
//! are asked at once. So a request that meets another transaction's lock gives up what it has got, and never waits while it
//! has a later key.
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

use bytes::Bytes;
use proto::txn::{ConflictReason, KeyError, LockKind, PessimisticLock, Response, Timestamp};

use super::Transaction;
use super::locks::{LOCK_TTL_MS, Patience};
use super::requests::unexpected;
use crate::error::{Error, Result};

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

/// The parameters of a request beside its keys.
#[derive(Clone, Copy)]
struct Terms {
    /// `None` means the start of the transaction, or a later timestamp.
    for_update_ts: Option<Timestamp>,
    returns_values: bool,
    on_newer: OnNewer,
}

enum Attempt {
    Granted(Granted),
    /// It would have to wait for the key at this position, and may have locked others.
    Blocked(usize),
}

impl Transaction {
    /// Locks keys. Values are read if there is no `read_ts`.
    pub(super) async fn request_locks(
        &mut self,
        keys: &[Bytes],
        read_ts: Option<Timestamp>,
        on_newer: OnNewer,
    ) -> Result<Granted> {
        let terms = Terms { for_update_ts: read_ts, returns_values: read_ts.is_none(), on_newer };
        match self.attempt(keys, terms).await? {
            Attempt::Granted(granted) => Ok(granted),
            Attempt::Blocked(at) => Box::pin(self.lock_in_order(keys, at, terms)).await,
        }
    }

    /// Goes on after an attempt at all keys was blocked.
    async fn lock_in_order(
        &mut self,
        keys: &[Bytes],
        mut blocked: usize,
        terms: Terms,
    ) -> Result<Granted> {
        let mut all = Granted { since: self.start_ts(), values: Vec::new(), is_durable: true };
        let (mut done, mut asked) = (0, keys.len());
        while done < keys.len() {
            // The new locks are later than the release, so a late copy of it leaves them alone.
            let (txns, held) = (self.snapshot.txns(), BTreeSet::from_iter(&keys[..done]));
            let now = txns.timestamp().await?;
            let is_new = |key: &&Bytes| !held.contains(key) && !self.has_locked(key);
            let yielded: Vec<Bytes> = keys[done..asked].iter().filter(is_new).cloned().collect();
            txns.unlock(&yielded, self.start_ts(), Some(Timestamp(now.0 - 1))).await?;
            let terms = Terms { for_update_ts: Some(now), on_newer: OnNewer::Take, ..terms };
            for end in [blocked, blocked + 1, keys.len()] {
                if done == end {
                    continue;
                }
                match self.attempt(&keys[done..end], terms).await? {
                    Attempt::Granted(Granted { since, values, .. }) => {
                        (all.since, done) = (all.since.max(since), end);
                        all.values.extend(values);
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

    /// Whether a request may get some keys without the others, and can tell which locks to give up then.
    fn may_yield(&self, keys: &[Bytes]) -> bool {
        let (Some(first), Some(last)) = (keys.iter().min(), keys.iter().max()) else {
            return false;
        };
        let bounds = || {
            let end = [last, &[0][..]].concat();
            self.snapshot.txns().cluster.region_bounds((first, &end), false, 1)
        };
        first != last && !self.has_unremembered_locks && bounds().is_none_or(|it| !it.is_empty())
    }

    async fn attempt(&mut self, keys: &[Bytes], terms: Terms) -> Result<Attempt> {
        let Terms { returns_values, on_newer, .. } = terms;
        let mut takes_newest = on_newer == OnNewer::Take;
        self.check_failure()?;
        let (txns, start_ts) = (self.snapshot.txns().clone(), self.start_ts());
        let mut patience = Patience::in_queue(start_ts).at_most(self.lock_wait);
        let (since, values) = loop {
            let (now, age_ms) = match self.age() {
                Some(age) => (start_ts, age.as_millis() as u64),
                None => txns.timestamp().await.map(|now| (now, start_ts.ms_until(now)))?,
            };
            let for_update_ts = terms.for_update_ts.unwrap_or(now);
            let request = PessimisticLock {
                keys: keys.to_vec(),
                primary: self.primary.as_ref().unwrap_or(&keys[0]).clone(),
                start_ts,
                ttl_ms: LOCK_TTL_MS + age_ms,
                for_update_ts,
                returns_values,
                only_if_exists: false,
                wait_ms: patience.wait_ms(),
                takes_newest,
            };
            let latest_ms = age_ms + request.wait_ms;
            match txns.step(request.into()).await? {
                Response::Locked { for_update_ts, values } => break (for_update_ts, values),
                Response::Values(values) if !takes_newest => break (for_update_ts, values),
                Response::Done if !takes_newest && !returns_values => {
                    break (for_update_ts, Vec::new());
                }
                Response::Failed(mut errors) => {
                    if !std::mem::replace(&mut takes_newest, true) && on_newer == OnNewer::Retry {
                        errors.retain(|it| !is_newer_version(it));
                    }
                    let age_ms = self.age().map_or(latest_ms, |age| age.as_millis() as u64);
                    let now = start_ts.after_ms(age_ms);
                    if !patience.never_waits() && self.may_yield(keys) {
                        match first_held(keys, &errors, now) {
                            Some(at) => return Ok(Attempt::Blocked(at)),
                            None if errors.is_empty() => continue,
                            None => {}
                        }
                    }
                    // After a newer version, too, the next request is likely to meet a lock.
                    if !patience.trust(&errors, now) {
                        self.overcome(errors, &mut patience).await?;
                    }
                }
                _ => return Err(unexpected()),
            }
        };
        self.for_update_ts = self.for_update_ts.max(since);
        Ok(Attempt::Granted(Granted { since, values, is_durable: takes_newest }))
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

/// Returns the position of the first key that a transaction has locked which is neither committing nor overdue.
fn first_held(keys: &[Bytes], errors: &[KeyError], now: Timestamp) -> Option<usize> {
    let held = errors.iter().filter_map(|error| match error {
        KeyError::Locked(it) if it.kind == LockKind::Pessimistic && !it.is_expired(now) => {
            Some(&it.key)
        }
        _ => None,
    });
    let held: BTreeSet<&Bytes> = held.collect();
    keys.iter().position(|key| held.contains(key))
}

pub(super) fn is_newer_version(error: &KeyError) -> bool {
    matches!(error, KeyError::WriteConflict { reason: ConflictReason::Pessimistic, .. })
}
