//! The end of a transaction: [`Commit`]. A small one is handed to the client whole, and a large one in batches.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{LargeCommit, Lease, Transaction};
use foldhash::HashSet;
use proto::txn::{Assertion, Mutation, Op};
use tokio::sync::oneshot;

use super::buffer::{Buffer, Entry};
use super::cache::Writing;
use super::schema::Committing;
use super::{Interrupt, Store};
use crate::catalog::{Table, is_floor_key};
use crate::codec::key;
use crate::error::{Error, Result, bail};

/// Memory of writes in bytes up to which they are committed at once.
const SMALL_BYTES_MAX: usize = 2 << 20;

/// Maximum number of keys of a commit that the row cache follows one by one.
const LISTED_KEYS_MAX: usize = 256;

/// Maximum number of keys of a batch.
const BATCH_KEYS: usize = 4096;

/// Number of batches that stay in flight while the next one is read. More would only queue up before other clients' writes.
const BATCHES_AHEAD: usize = 1;

/// The result of a commit that goes on in the background.
pub(crate) type Outcome = oneshot::Receiver<Result<()>>;

/// The state of a transaction after its last statement.
pub(super) struct Commit {
    pub(super) inner: Transaction,
    pub(super) writes: Buffer,
    /// Locked keys that `inner` does not remember.
    pub(super) locks: Buffer,
    /// Keys that must be absent if it writes them.
    pub(super) presumed: HashSet<Bytes>,
    pub(super) entry_locks: EntryLocks,
    /// The definitions under which it has written.
    pub(super) tables: Vec<Arc<Table>>,
    pub(super) lock_wait: Duration,
    pub(super) interrupt: Interrupt,
}

/// The index entries that are locked before they are written. The locks of their rows protect them, but an unlocked one
/// would conflict with any commit since the start, even one that the transaction has seen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryLocks {
    None,
    /// Those of the tables in which it has written a row that is newer than its start.
    OfNewerRows,
    /// An index may have been backfilled since its start.
    All,
}

/// The keys of a large transaction: first the written ones, and then those that are only locked.
struct Batches {
    writes: Buffer,
    locks: Buffer,
    /// The parts of both that are left.
    rest: [Range<Bytes>; 2],
    /// The written keys that an earlier pass has sent.
    sent: Range<Bytes>,
}

impl Commit {
    pub(super) fn run(mut self, store: &Store) -> Result<()> {
        self.inner.limit_lock_wait(self.lock_wait);
        let (lease, committing) = match self.lease(store) {
            Ok(lease) => lease,
            Err(error) => {
                self.abandon(store);
                return Err(error);
            }
        };
        let outcome = if self.is_small() {
            self.run_small(store, lease)
        } else {
            self.run_large(store, lease)
        };
        committing.into_iter().for_each(|it| it.end(&outcome));
        outcome
    }

    /// Begins the commit of a transaction, and returns the receiver of its outcome. Only a small one that has no locks
    /// left to take goes on in the background.
    pub(super) fn start(mut self, store: &Store) -> Outcome {
        let (sender, outcome) = oneshot::channel();
        match (self.is_small() && self.entry_locks == EntryLocks::None).then(|| self.lease(store)) {
            Some(Ok((lease, committing))) => {
                self.inner.limit_lock_wait(self.lock_wait);
                let admit = |writes| admit_small(store, self.inner, writes, &self.presumed);
                let admitted = dirty_entries(self.writes).map(admit);
                store.spawn(async move {
                    let outcome = match admitted {
                        Ok((inner, writing)) => end(writing, inner.commit_under(lease).await),
                        Err(error) => Err(error),
                    };
                    committing.into_iter().for_each(|it| it.end(&outcome));
                    drop(sender.send(outcome));
                });
            }
            _ => drop(sender.send(self.run(store))),
        }
        outcome
    }

    /// Rolls back. Locks that cannot be released expire.
    pub(super) fn abandon(self, store: &Store) {
        if !self.locks.is_empty() {
            finish(store, self.inner.into_large_commit(), Batches::new(self.writes, self.locks));
        } else if !std::thread::panicking() {
            let _ = store.block_on(self.inner.rollback());
        }
    }

    fn is_small(&self) -> bool {
        matches!(self.writes.memory_bytes(), Some(..=SMALL_BYTES_MAX)) && self.locks.is_empty()
    }

    /// Returns the lease on the definitions of its tables, if it writes.
    fn lease(&mut self, store: &Store) -> Result<(Option<Lease>, Option<Committing>)> {
        let writes = !self.writes.is_empty() && !self.tables.is_empty();
        Ok(writes.then(|| store.lease_for(&mut self.inner, &self.tables)).transpose()?.unzip())
    }

    fn run_small(self, store: &Store, lease: Option<Lease>) -> Result<()> {
        let Commit { mut inner, writes, presumed, entry_locks, interrupt, .. } = self;
        let writes = dirty_entries(writes)?;
        if entry_locks != EntryLocks::None {
            let newer = writes.keys().filter(|it| inner.has_locked_newer(it));
            let tables: BTreeSet<_> = newer.map(|it| key::table_of(it)).collect();
            let needs_lock =
                |it: &&Bytes| entry_locks == EntryLocks::All || tables.contains(&key::table_of(it));
            let (keys, start_ts): (Vec<Bytes>, _) =
                (writes.keys().filter(needs_lock).cloned().collect(), inner.start_ts());
            interrupt.block_on(&store.runtime, inner.lock_keys(&keys, start_ts))??;
        }
        let (mut inner, writing) = admit_small(store, inner, writes, &presumed);
        interrupt.block_on(&store.runtime, inner.rewrite_locked_keys())??;
        // Not interruptible: the outcome would be unknown.
        end(writing, store.block_on(inner.commit_under(lease)))
    }

    fn run_large(self, store: &Store, lease: Option<Lease>) -> Result<()> {
        let Commit { mut inner, writes, locks, presumed, entry_locks, interrupt, .. } = self;
        let start_ts = inner.start_ts();
        // It does not remember which of its rows are newer.
        let locks_entries = entry_locks == EntryLocks::All
            || entry_locks == EntryLocks::OfNewerRows && inner.has_locked_any_newer();
        let writing = (!writes.is_empty()).then(|| admit(store, &mut inner, || None));
        let (mut commit, mut batches) = (inner.into_large_commit(), Batches::new(writes, locks));
        commit.pipeline(BATCHES_AHEAD);
        let mut prewrite = || -> Result<()> {
            while let Some(mut batch) = batches.next()? {
                for new in batch.iter_mut().filter(|it| presumed.contains(&it.key)) {
                    new.assertion = Some(Assertion::NotExists);
                }
                if locks_entries {
                    let keys = batch.iter().map(|it| it.key.clone());
                    let entries: Vec<Bytes> = keys.filter(|it| !key::is_row_key(it)).collect();
                    interrupt.block_on(
                        &store.runtime,
                        commit.transaction().lock_many(&entries, start_ts),
                    )??;
                }
                interrupt.block_on(&store.runtime, commit.prewrite(batch))??;
            }
            // They may wait for locks, and the commit cannot be interrupted.
            Ok(interrupt.block_on(&store.runtime, commit.flush())??)
        };
        let result = prewrite().and_then(|()| end(writing, store.block_on(commit.commit(lease))));
        let finished = finish(store, commit, batches);
        if result.is_ok() {
            // The next statement would meet the locks. The transaction is committed even if the wait is interrupted.
            let _ = interrupt.block_on(&store.runtime, finished);
        }
        result
    }
}

impl Batches {
    fn new(writes: Buffer, locks: Buffer) -> Batches {
        Batches { writes, locks, rest: [all_keys(), all_keys()], sent: all_keys() }
    }

    /// Begins again, without the writes that were not reached.
    fn rewind(&mut self) {
        self.sent.end = self.rest[0].start.clone();
        self.rest = [self.sent.clone(), all_keys()];
    }

    fn next(&mut self) -> Result<Option<Vec<Mutation>>> {
        let mutation = |key, op| Mutation { key, op, is_locked: false, assertion: None };
        let ([writes, locks], mut batch) = (&mut self.rest, Vec::new());
        if !writes.is_empty() {
            let page =
                self.writes.page(writes, false, BATCH_KEYS)?.into_iter().filter(|it| it.1.is_dirty);
            batch.extend(page.map(|(key, it)| mutation(key, it.value.map_or(Op::Delete, Op::Put))));
        } else if !locks.is_empty() {
            for key in self.locks.page(locks, false, BATCH_KEYS)?.into_keys() {
                if !(self.sent.contains(&key) && self.writes.is_dirty(&key)?) {
                    batch.push(mutation(key, Op::Lock));
                }
            }
        } else {
            return Ok(None);
        }
        Ok(Some(batch))
    }
}

/// Commits or rolls back the keys in the background. What a failure leaves is resolved by those who meet it.
fn finish(store: &Store, mut commit: LargeCommit, mut batches: Batches) -> oneshot::Receiver<()> {
    let (done, finished) = oneshot::channel();
    batches.rewind();
    if !std::thread::panicking() {
        store.block_on(commit.give_up());
    }
    store.spawn(async move {
        while let Ok(Some(batch)) = batches.next()
            && commit.finish(&batch.into_iter().map(|it| it.key).collect::<Vec<_>>()).await
        {
        }
        let _ = commit.flush().await;
        let _ = done.send(());
    });
    finished
}

fn dirty_entries(mut writes: Buffer) -> Result<BTreeMap<Bytes, Entry>> {
    let mut entries = writes.page(&mut all_keys(), false, usize::MAX)?;
    entries.retain(|_, it| it.is_dirty);
    Ok(entries)
}

/// Hands dirty entries to the client's transaction, and [admits](admit) it if one of them is of a table, or raises a
/// [floor](super::counter).
fn admit_small(
    store: &Store,
    mut inner: Transaction,
    writes: BTreeMap<Bytes, Entry>,
    presumed: &HashSet<Bytes>,
) -> (Transaction, Option<Writing>) {
    let keys = || (writes.len() <= LISTED_KEYS_MAX).then(|| writes.keys().cloned().collect());
    let is_leased = |(key, entry): (&Bytes, &Entry)| {
        key::is_of_table(key) || is_floor_key(key) && entry.value.is_some()
    };
    let writing = writes.iter().any(is_leased).then(|| admit(store, &mut inner, keys));
    for (key, entry) in writes {
        if presumed.contains(&key) {
            inner.insert(key.clone(), Bytes::new());
        }
        match entry.value {
            Some(value) => inner.put(key, value),
            None => inner.delete(key),
        }
    }
    (inner, writing)
}

/// Makes a commit of some keys respect the [write lease](super::write_lease). `None` stands for any keys.
fn admit(
    store: &Store,
    inner: &mut Transaction,
    keys: impl FnOnce() -> Option<Vec<Bytes>>,
) -> Writing {
    store.write_lease.object().into_iter().for_each(|it| store.spawn(it));
    store.write_lease.admit(inner, keys)
}

/// Returns the outcome of a commit, and tells the row cache.
fn end<T>(writing: Option<Writing>, result: client::Result<T>) -> Result<()> {
    let outcome = outcome_of(result);
    let is_known = !outcome.as_ref().is_err_and(Error::is_undetermined);
    writing.filter(|_| is_known).into_iter().for_each(Writing::end);
    outcome
}

fn outcome_of<T>(result: client::Result<T>) -> Result<()> {
    match result {
        Err(client::Error::Undetermined { cause }) => {
            bail!(Undetermined, "The transaction may or may not have been committed: {cause}")
        }
        result => Ok(result.map(drop)?),
    }
}

/// Returns a range with all keys of the catalog, and of the tables that are not temporary.
pub(super) fn all_keys() -> Range<Bytes> {
    Bytes::new()..Bytes::from_static(key::TEMPORARY_KEYS)
}
