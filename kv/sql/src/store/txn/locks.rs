//! The locks of a [`Txn`]: those that a statement takes at its end, and those that it takes at once.

use std::mem::take;

use bytes::Bytes;
use client::Timestamp;

use super::{LOCKS_MAX, LONG_RUN_ROWS, LONG_RUNS_MAX, Txn, changed};
use crate::codec::key;
use crate::error::{Kind, Result};
use crate::store::buffer::{Buffer, Entry};
use crate::store::commit::all_keys;
use crate::store::guard::STRIPES;
use crate::store::turns::Held;

/// Maximum number of keys that the client locks in one request.
const REQUEST_KEYS: usize = 1024;

/// Maximum number of keys of a small request, which a leader can grant from memory.
const SMALL_KEYS_MAX: usize = 64;

/// Maximum memory of the locks of small requests that are remembered beyond [`LOCKS_MAX`].
const SURPLUS_BYTES_MAX: usize = 16 << 20;

/// Approximate memory of a remembered lock, beside its key.
const LOCK_BYTES: usize = 128;

/// Number of rows that are read at once to see whether they exist. They may be long.
const CHECKED_ROWS: usize = 64;

/// Maximum number of rows of `SKIP LOCKED` of which a transaction tells the other sessions.
const PICKS_MAX: usize = 256;

impl Txn {
    /// Looks for a row key or a unique entry to which this transaction refers, and keeps others from removing it. Returns
    /// whether it exists.
    pub(crate) fn rely_on(&mut self, key: &Bytes) -> Result<bool> {
        let is_own = self.buffer.get(key)?.is_some();
        if !is_own && self.settled.has_parent(key) {
            return Ok(true);
        }
        if self.get(key)?.is_none() {
            return Ok(false);
        }
        // This transaction has inserted the row, so no other one can see or remove it.
        if self.settled.row(key) == Some(&None) {
            return Ok(true);
        }
        if !is_own && self.follows_commits() {
            self.settled.note_parent(key);
        }
        let stripe =
            self.stripes.get_or_insert_with(|| self.store.stripes.take(self.read_ts.0)).of(key);
        self.lock(key::guard(key, stripe).into()).map(|()| true)
    }

    /// Whether [`Txn::rely_on`] would have to read a key from the stores.
    pub(crate) fn lacks_parent(&mut self, key: &Bytes) -> Result<bool> {
        let is_settled = self.settled.has_parent(key) || self.settled.row(key).is_some();
        Ok(!is_settled && self.buffer.get(key)?.is_none())
    }

    /// Waits at the end of the statement for all transactions that [rely on](Txn::rely_on) a key, and keeps others out.
    pub(crate) fn withdraw(&mut self, key: &[u8]) -> Result<()> {
        guards(key).try_for_each(|it| self.lock(it))
    }

    /// Records that a key to which a row refers is absent. As in InnoDB, the statement then waits for a transaction that is
    /// inserting it, even if it fails. An optimistic or serializable transaction could not see that key anyway.
    pub(crate) fn miss(&mut self, key: Bytes) -> Result<()> {
        if self.follows_commits() {
            self.has_missed = true;
            self.lock(key)
        } else if self.sharing.is_some() {
            // The next attempt of an autocommit statement takes locks.
            Err(changed())
        } else {
            Ok(())
        }
    }

    /// Locks a row at once. Returns `false` if another transaction has its lock, or had it during this statement.
    pub(crate) fn try_lock(&mut self, key: Bytes) -> Result<bool> {
        if self.wanted.is_none() || key::is_temporary(&key) {
            return Ok(true);
        }
        let is_own = self.has_locked(&key)?;
        let picks = self.picks.get_or_insert_with(|| Held::new(&self.store.picks));
        let picked = picks.len();
        if !is_own && picked < PICKS_MAX && !picks.claim(&key) {
            return Ok(false);
        }
        let (wait, mark) = (take(&mut self.options.lock_wait), self.further_locks.mark());
        let locked = match self.pick(key) {
            Err(error) if error.kind == Kind::LockTimeout => {
                self.further_locks.undo_to(mark);
                Ok(false)
            }
            locked => locked,
        };
        self.options.lock_wait = wait;
        if locked != Ok(true) {
            self.picks.iter_mut().for_each(|it| it.truncate(picked));
        }
        locked
    }

    /// Whether a long `UPDATE` or `DELETE` leaves a row alone, since it has begun to match only after the last run. Each run would
    /// otherwise find new rows that change before they are locked, for as long as others keep inserting.
    pub(crate) fn passes_over(&mut self, key: &Bytes) -> Result<bool> {
        Ok(self.long_runs >= LONG_RUNS_MAX && !key::is_temporary(key) && !self.has_locked(key)?)
    }

    fn has_locked(&mut self, key: &Bytes) -> Result<bool> {
        Ok(self.inner().has_locked(key) || self.further_locks.get(key)?.is_some())
    }

    /// Locks a key at the end of the statement, unless that only reads.
    pub(crate) fn lock(&mut self, key: Bytes) -> Result<()> {
        self.claim(&key)?;
        match &mut self.wanted {
            Some(wanted) if self.settled.row(&key).is_none() => {
                wanted.insert(key, Entry::default())
            }
            _ => Ok(()),
        }
    }

    /// Locks rows, in the order of their keys, and returns their newest values. With `is_guarded`, a small request takes their
    /// guards along.
    pub(super) fn fetch_by_locks(
        &mut self,
        keys: &[Bytes],
        is_guarded: bool,
    ) -> Result<Vec<Option<Bytes>>> {
        let mut asked = keys.to_vec();
        asked.sort();
        let is_small = keys.len() * usize::from(1 + STRIPES) <= SMALL_KEYS_MAX;
        if is_guarded && is_small && self.locks_together() {
            let all = keys.iter().flat_map(|it| guards(it));
            asked.extend(all.filter(|it| !self.inner().has_locked(it)));
        }
        // The rows may be newer than its timestamp.
        self.is_fresh = false;
        let inner = self.inner.as_mut().expect("the transaction has not ended");
        inner.limit_lock_wait(self.options.lock_wait);
        (self.remembered_locks, self.requests) =
            (self.remembered_locks + asked.len(), self.requests + 1);
        let values = self
            .options
            .interrupt
            .block_on(&self.store.runtime, inner.batch_get_for_update(&asked))??;
        let rows = &asked[..keys.len()];
        for (key, value) in rows.iter().zip(&values) {
            self.settled.add_row(key.clone(), value.clone());
        }
        Ok(keys.iter().map(|key| values[rows.partition_point(|it| it < key)].clone()).collect())
    }

    /// Whether a small request may lock rows together with other keys. One that must not wait may not: if a row were refused,
    /// the other keys would stay locked.
    fn locks_together(&self) -> bool {
        self.follows_commits() && !self.options.lock_wait.is_zero()
    }

    /// Locks the keys of a statement, whose run `is_whole` unless an error has ended it. Returns whether its result stands.
    pub(super) fn acquire(&mut self, mut wanted: Buffer, is_whole: bool) -> Result<bool> {
        if self.locks_together() {
            let mut rest = all_keys();
            let first = wanted.page(&mut rest, false, SMALL_KEYS_MAX)?;
            if rest.is_empty() {
                let mut keys: Vec<Bytes> =
                    first.into_keys().filter(|it| !self.inner().has_locked(it)).collect();
                keys.sort_by_key(|it| !key::is_row_key(it));
                self.long_runs = 0;
                return self.lock_checked(&keys);
            }
        }
        // Rows come first. Otherwise two writers of one row could deadlock over its index entries.
        for wants_rows in [true, false] {
            let (mut rest, mut is_unchanged) = (all_keys(), true);
            let (mut rows, mut has_lost_row) = (0, false);
            while !rest.is_empty() {
                let mut keys = Vec::new();
                for key in wanted.page(&mut rest, false, LOCKS_MAX)?.into_keys() {
                    if key::is_row_key(&key) == wants_rows
                        && !(self.options.is_optimistic && self.buffer.is_dirty(&key)?)
                    {
                        keys.push(key);
                    }
                }
                rows += if wants_rows { keys.len() } else { 0 };
                if !(self.lock_at_commit(&keys) || self.lock_checked(&keys)?) {
                    is_unchanged = false;
                    let may_be_long = wants_rows && (rows > LONG_RUN_ROWS || !rest.is_empty());
                    has_lost_row = has_lost_row || (may_be_long && self.has_lost_row(&keys)?);
                }
            }
            if !is_unchanged {
                // The next run must not pass over rows that this one has not reached, or one that is back under another key.
                let counts = rows > LONG_RUN_ROWS && is_whole && !has_lost_row;
                self.long_runs = if counts { self.long_runs + 1 } else { 0 };
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether one of some locked rows has been deleted since the statement's snapshot.
    fn has_lost_row(&mut self, keys: &[Bytes]) -> Result<bool> {
        let now = self.store.timestamp()?;
        for keys in keys.chunks(CHECKED_ROWS) {
            let rows = keys.iter().zip(self.fetch_at(keys, now)?);
            let absent: Vec<Bytes> =
                rows.filter(|it| it.1.is_none()).map(|it| it.0.clone()).collect();
            if self.fetch_at(&absent, self.read_ts)?.iter().any(Option::is_some) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Locks a row for [`Txn::try_lock`]. Returns `false` if it is skipped because it has changed.
    fn pick(&mut self, key: Bytes) -> Result<bool> {
        if self.follows_commits() && !self.is_timeless && self.remembered_locks < LOCKS_MAX {
            let inner = self.inner.as_mut().expect("the transaction has not ended");
            inner.limit_lock_wait(self.options.lock_wait);
            let lock = inner.lock_if_unchanged(key.clone(), self.read_ts);
            let is_unchanged = self.options.interrupt.block_on(&self.store.runtime, lock)??;
            if !inner.has_locked(&key) {
                return Ok(false);
            }
            self.remembered_locks += 1;
            self.is_outrun |= !is_unchanged;
        } else {
            self.is_outrun |= !self.lock_checked(&[key])?;
        }
        Ok(true)
    }

    /// Leaves the locks of an optimistic autocommit statement to its commit, which follows at once. Returns `false` for
    /// any other statement, or too many keys.
    fn lock_at_commit(&mut self, keys: &[Bytes]) -> bool {
        let fits = self.remembered_locks + keys.len() <= LOCKS_MAX;
        let is_left = fits && self.sharing.is_some() && self.options.is_optimistic;
        let Some(inner) = self.inner.as_mut().filter(|_| is_left) else { return false };
        keys.iter().for_each(|key| inner.lock_at_commit(key.clone()));
        self.remembered_locks += keys.len();
        true
    }

    /// Locks keys. Returns whether the statement has seen their locked versions.
    fn lock_checked(&mut self, keys: &[Bytes]) -> Result<bool> {
        let is_guest = self.sharing.as_ref().is_some_and(|it| it.is_guest);
        if self.options.is_optimistic && is_guest && !keys.is_empty() {
            // A failure would doom the whole group.
            self.options.interrupt.evict();
            self.options.interrupt.check()?;
        }
        let result = self.lock_now(keys).and_then(|it| Ok(it || self.is_merely_touched(keys)?));
        if let Err(error) = &result {
            let has_locked_none = error.kind == Kind::LockTimeout && keys.len() == 1;
            self.has_unchecked_locks |= self.options.is_optimistic && !has_locked_none;
        }
        result
    }

    /// Checks keys that have newer versions, in a transaction that cannot leave its snapshot. Another one may have only
    /// locked them, or have been rolled back.
    fn is_merely_touched(&mut self, keys: &[Bytes]) -> Result<bool> {
        if self.follows_commits() {
            return Ok(false);
        }
        // A guard has no value that would show the change.
        let is_same = !keys.iter().any(|it| key::is_guard(it))
            && self.fetch(keys)? == self.fetch_at(keys, self.store.timestamp()?)?;
        if is_same { Ok(true) } else { Err(changed()) }
    }

    /// Returns whether the keys are known to be unchanged since the statement's snapshot.
    fn lock_now(&mut self, keys: &[Bytes]) -> Result<bool> {
        let Some(inner) = self.inner.as_mut().filter(|_| !keys.is_empty()) else { return Ok(true) };
        inner.limit_lock_wait(self.options.lock_wait);
        let since = if self.is_timeless { inner.start_ts() } else { self.read_ts };
        let (interrupt, runtime) = (&self.options.interrupt, &self.store.runtime);
        self.remembered_locks += keys.len();
        // Only remembered locks can stay in the leader's memory, which saves each small statement a synced write.
        let bytes =
            self.surplus_lock_bytes + keys.iter().map(|it| LOCK_BYTES + it.len()).sum::<usize>();
        let is_surplus = self.remembered_locks > LOCKS_MAX
            && keys.len() <= SMALL_KEYS_MAX
            && self.further_locks.is_empty()
            && bytes <= SURPLUS_BYTES_MAX.min(self.options.bytes_max / 8);
        if is_surplus {
            self.surplus_lock_bytes = bytes;
        }
        if self.remembered_locks <= LOCKS_MAX || is_surplus {
            return Ok(interrupt.block_on(runtime, inner.lock_keys(keys, since))??);
        }
        let mut is_unchanged = true;
        for keys in keys.chunks(REQUEST_KEYS) {
            let mark = self.further_locks.mark();
            // The commit must not depend on keys that were refused.
            let locked = self.lock_further(keys, since);
            is_unchanged &= locked.inspect_err(|_| self.further_locks.undo_to(mark))?;
        }
        Ok(is_unchanged)
    }

    /// Locks keys beyond those that the client's transaction remembers.
    fn lock_further(&mut self, keys: &[Bytes], since: Timestamp) -> Result<bool> {
        let mut asked = Vec::with_capacity(keys.len());
        for key in keys {
            // A failed request would leave a held lock in doubt. A fixed snapshot may be older than the locked version.
            if !self.follows_commits() || self.further_locks.get(key)?.is_none() {
                self.further_locks.insert(key.clone(), Entry::default())?;
                asked.push(key.clone());
            }
        }
        let inner = self.inner.as_mut().expect("the transaction has not ended");
        Ok(self
            .options
            .interrupt
            .block_on(&self.store.runtime, inner.lock_many(&asked, since))??)
    }
}

fn guards(key: &[u8]) -> impl Iterator<Item = Bytes> {
    (0..STRIPES).map(|stripe| key::guard(key, stripe).into())
}
