//! Pessimistic locks of a [`Transaction`].
//!
//! A request that takes the newest version always becomes an entry of the log. One that fails on a newer version may stay
//! in the leader's memory, because any copy of it locks the same version or nothing. So a transaction that allows locks in
//! memory tries that kind first. It also tries its start timestamp before a later one: the prewrite of a key that is unchanged since
//! the start needs no lock, so the leader never has to propose that one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{KeyError, ReadPoint, Timestamp};

use super::lock_request::{Granted, OnNewer, is_newer_version};
use super::locks::{KeepAlive, STEP_KEYS};
use super::{Change, Transaction};
use crate::error::{Error, Result};

/// Maximum number of keys of a request that a leader keeps in memory.
const MEMORY_KEYS: usize = 64;

impl Transaction {
    /// Locks a key until this transaction ends, and reads its latest value. If another transaction holds the lock,
    /// waits for it up to the lock wait limit.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_for_update(&mut self, key: impl Into<Bytes>) -> Result<Option<Bytes>> {
        let key = key.into();
        Ok(self.batch_get_for_update(&[key]).await?.pop().flatten())
    }

    /// The same for many keys. Returns one entry per key, in order.
    ///
    /// # Errors
    /// See [`Error`]. Some of the keys may stay locked until the transaction ends. It cannot commit writes of those keys
    /// unless it locks them again.
    pub async fn batch_get_for_update(&mut self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let (again, new): (Vec<Bytes>, Vec<Bytes>) =
            keys.iter().cloned().partition(|it| self.is_in_memory(it));
        let mut values = BTreeMap::new();
        for keys in self.requests(&new) {
            values.extend(keys.iter().zip(self.lock(keys, None, OnNewer::Retry).await?.values));
        }
        if !again.is_empty() {
            let latest = self.snapshot.txns().snapshot(ReadPoint::LATEST);
            values.extend(again.iter().zip(latest.batch_get(again.iter().cloned()).await?));
        }
        let own = |key| self.writes.get(key).and_then(Change::value);
        Ok(keys
            .iter()
            .map(|key| own(key).unwrap_or_else(|| values.get(key).cloned().flatten()))
            .collect())
    }

    /// Locks keys that were read at `read_ts`, which is not before the start. Returns whether those that were not
    /// locked yet are known to be unchanged since. If not, read them again at a new timestamp.
    ///
    /// # Errors
    /// See [`Error`]. Some of the keys may stay locked until the transaction ends.
    pub async fn lock_keys(&mut self, keys: &[Bytes], read_ts: Timestamp) -> Result<bool> {
        let keys: Vec<Bytes> = keys.iter().filter(|key| !self.has_locked(key)).cloned().collect();
        let mut is_unchanged = true;
        for keys in self.requests(&keys) {
            is_unchanged &= self.lock(keys, Some(read_ts), OnNewer::Retry).await?.since <= read_ts;
        }
        Ok(is_unchanged)
    }

    /// Locks a key as [`Transaction::lock_keys`] does, for a caller that has no use for a newer version. One that has
    /// changed may stay unlocked: see [`Transaction::has_locked`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn lock_if_unchanged(&mut self, key: Bytes, read_ts: Timestamp) -> Result<bool> {
        if self.has_locked(&key) {
            return Ok(true);
        }
        let allows_memory = self.allows_memory_locks;
        match self.lock(&[key], Some(read_ts), OnNewer::Fail).await {
            Err(Error::Conflict { source }) if is_newer_version(&source) => {
                // Any late copy of the request meets the same version.
                self.allows_memory_locks = allows_memory;
                Ok(false)
            }
            granted => Ok(granted?.since <= read_ts),
        }
    }

    /// Locks a key only during the commit, which fails if the key has changed since the start. That takes no request of
    /// its own, and keeps nobody out before.
    pub fn lock_at_commit(&mut self, key: Bytes) {
        self.change(key);
    }

    /// Whether it remembers a pessimistic lock on a key.
    #[must_use]
    pub fn has_locked(&self, key: &Bytes) -> bool {
        self.writes.get(key).is_some_and(|it| it.is_locked)
    }

    /// Whether it remembers a pessimistic lock on a key that may have changed between its start and that lock.
    #[must_use]
    pub fn has_locked_newer(&self, key: &Bytes) -> bool {
        self.writes.get(key).is_some_and(|it| it.is_newer)
    }

    /// Whether that holds for any of its locks, remembered or not.
    #[must_use]
    pub fn has_locked_any_newer(&self) -> bool {
        self.has_newer_locks
    }

    /// Limits how long locking and committing wait for the locks of others. The default is ten seconds.
    pub fn limit_lock_wait(&mut self, limit: Duration) {
        self.lock_wait = limit;
    }

    /// Locks keys as [`Transaction::lock_keys`] does, but does not remember them, so they take no memory. The caller
    /// must pass them to a [`LargeCommit`](super::LargeCommit), also to roll them back.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn lock_many(&mut self, keys: &[Bytes], read_ts: Timestamp) -> Result<bool> {
        let (primary, others) = keys.split_at(keys.len().min(self.primary.is_none().into()));
        let mut is_unchanged = self.lock_keys(primary, read_ts).await?;
        (self.allows_memory_locks, self.has_unremembered_locks) = (false, true);
        let others: Vec<Bytes> =
            others.iter().filter(|it| !self.is_in_memory(it)).cloned().collect();
        for keys in others.chunks(STEP_KEYS) {
            is_unchanged &=
                self.request_noted(keys, Some(read_ts), OnNewer::Take).await?.since <= read_ts;
        }
        Ok(is_unchanged)
    }

    /// Lets leaders keep this transaction's uncontended locks in memory for a moment, which saves a synced write for
    /// each request. If a leader fails meanwhile, another transaction may change such a key; then the commit fails.
    pub fn allow_memory_locks(&mut self) {
        self.allows_memory_locks = true;
    }

    /// Whether it has locked a key at a later timestamp than its start.
    #[must_use]
    pub fn has_left_snapshot(&self) -> bool {
        self.for_update_ts > self.start_ts()
    }

    /// Fails if one of these keys, which are to be prewritten, may be locked without its knowing. That lock may be on a
    /// version that it has not seen, and a prewrite that finds it looks for no conflict.
    pub(super) fn check_unknown_locks<'k>(
        &self,
        mut keys: impl Iterator<Item = &'k Bytes>,
    ) -> Result<()> {
        let unknown: BTreeSet<&Bytes> =
            self.maybe_locked.iter().filter(|it| !self.has_locked(it)).collect();
        match keys.find(|key| unknown.contains(key)) {
            Some(key) => {
                Err(KeyError::LockNotFound { key: key.clone(), start_ts: self.start_ts() }.into())
            }
            None => Ok(()),
        }
    }

    /// Returns those of the keys whose locks were refused, and not granted since.
    pub(super) fn refused_among<'k>(&self, keys: impl Iterator<Item = &'k Bytes>) -> Vec<Bytes> {
        keys.filter(|key| self.refused.contains(*key)).cloned().collect()
    }

    /// Locks keys whose locks were refused, and fails if one may have changed since the start. The prewrite cannot check
    /// that: it looks for no conflict if a late copy of the refused request has locked the key.
    pub(super) async fn lock_refused(&mut self, keys: Vec<Bytes>) -> Result<()> {
        let start_ts = self.start_ts();
        for key in keys {
            let locked = Box::pin(self.lock_keys(std::slice::from_ref(&key), start_ts)).await;
            if !locked.map_err(Error::into_unfinished)? {
                return Err(KeyError::ReadChanged { key, start_ts }.into());
            }
        }
        Ok(())
    }

    /// Whether the lock of a key may have been lost. It must not be requested again: the new lock could be that of a newer
    /// version, and would hide the loss from the commit.
    fn is_in_memory(&self, key: &Bytes) -> bool {
        self.writes.get(key).is_some_and(|it| it.is_locked && !it.is_durable)
    }

    /// Divides keys into requests. Only the primary's lock is renewed, so the primary normally goes first. A small request for
    /// memory locks includes it, unless that request must not wait: a refusal could leave the other keys locked without it.
    fn requests<'k>(&self, keys: &'k [Bytes]) -> impl Iterator<Item = &'k [Bytes]> + use<'k> {
        let is_quick = self.allows_memory_locks && keys.len() <= MEMORY_KEYS;
        let goes_first = self.primary.is_none() && (!is_quick || self.lock_wait.is_zero());
        let (primary, others) = keys.split_at(keys.len().min(goes_first.into()));
        primary.chunks(1).chain(others.chunks(STEP_KEYS))
    }

    /// Locks and remembers at least one key. Values are read if there is no `read_ts`.
    async fn lock(
        &mut self,
        keys: &[Bytes],
        read_ts: Option<Timestamp>,
        on_newer: OnNewer,
    ) -> Result<Granted> {
        // After a failure or a cancellation, a late copy of the request could replace a lost lock by one of another
        // version. So all further locks are durable then.
        let allows_memory = std::mem::take(&mut self.allows_memory_locks);
        // A key that is locked already may be newer than the start.
        let is_locked = |key| self.has_locked(key);
        let is_durable = !allows_memory || keys.len() > MEMORY_KEYS || keys.iter().any(is_locked);
        let on_newer = if is_durable { OnNewer::Take } else { on_newer };
        let granted = self.request_noted(keys, read_ts, on_newer).await?;
        self.allows_memory_locks = allows_memory;
        self.remember_locks(keys, &granted);
        Ok(granted)
    }

    /// Records the locks of at least one key. The first key of all becomes the primary.
    pub(super) fn remember_locks(&mut self, keys: &[Bytes], granted: &Granted) {
        if self.primary.is_none() {
            let (txns, primary) = (self.snapshot.txns(), keys[0].clone());
            self.keep_alive =
                Some(KeepAlive::start(txns, primary.clone(), (self.start_ts(), self.begun)));
            self.primary = Some(primary);
        }
        let is_newer = granted.since > self.start_ts();
        for key in keys {
            let change = self.change(key.clone());
            (change.is_locked, change.is_durable) = (true, granted.is_durable);
            change.is_newer |= is_newer;
        }
    }

    /// Requests locks, and keeps the keys in `maybe_locked` unless it learns what became of them.
    async fn request_noted(
        &mut self,
        keys: &[Bytes],
        read_ts: Option<Timestamp>,
        on_newer: OnNewer,
    ) -> Result<Granted> {
        let earlier = self.maybe_locked.len();
        self.maybe_locked.extend_from_slice(keys);
        let granted = self.request_locks(keys, read_ts, on_newer).await;
        let is_refused = matches!(granted, Err(Error::Conflict { .. } | Error::LockTimeout { .. }));
        if granted.is_ok() || is_refused && keys.len() == 1 {
            self.maybe_locked.truncate(earlier);
        }
        match (&granted, keys) {
            (Ok(_), _) => keys.iter().for_each(|key| _ = self.refused.remove(key)),
            // Any copy of the request meets the same version.
            (Err(Error::Conflict { source }), _) if is_newer_version(source) => {}
            (_, [key]) if is_refused => _ = self.refused.insert(key.clone()),
            _ => {}
        }
        if granted.is_ok() && earlier > 0 {
            let locked: BTreeSet<&Bytes> = keys.iter().collect();
            self.maybe_locked.retain(|key| !locked.contains(key));
        }
        granted
    }
}
