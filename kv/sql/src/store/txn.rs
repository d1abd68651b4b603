//! A transaction made of statements: [`Txn`].
//!
//! Plain reads see the snapshot of the transaction's start. A pessimistic write works as in TiDB:
//!
//! ```text
//!  take a new timestamp -> run the statement at it, into the buffer -> lock the rows that it has chosen
//!          ^                                                                |
//!          +------- undo, keep the locks <--- one has changed since --------+
//! ```
//!
//! So it acts on the newest committed rows, as in MySQL. Optimistic and serializable transactions never leave their
//! snapshot, and fail instead.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Lease, Timestamp};

use super::buffer::{Buffer, ENTRY_BYTES, Entry};
use super::{Interrupt, LEASE_MS, Store};
use crate::catalog::{Name, Object, Table};
use crate::codec::key;
use crate::error::{Error, Result, bail, error};

/// Maximum number of keys that one request reads.
pub(super) const BATCH_KEYS: usize = 256;

/// Maximum number of times that a statement is run because its rows have changed.
const RUNS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Isolation {
    ReadCommitted,
    #[default]
    RepeatableRead,
    Serializable,
}

#[derive(Clone, Debug)]
pub(crate) struct TxnOptions {
    pub(crate) isolation: Isolation,
    /// Whether written keys stay unlocked until the commit.
    pub(crate) is_optimistic: bool,
    pub(crate) lock_wait: Duration,
    /// Limit of the memory of its writes, locks and recorded reads, in bytes.
    pub(crate) bytes_max: usize,
    pub(crate) interrupt: Interrupt,
}

/// A transaction. Dropping it rolls it back.
pub(crate) struct Txn {
    pub(crate) store: Arc<Store>,
    pub(crate) options: TxnOptions,
    /// Holds the locks, and gets the writes at the commit; `None` afterwards.
    inner: Option<client::Transaction>,
    /// The snapshot of the running statement.
    pub(crate) read_ts: Timestamp,
    /// Whether the start timestamp is new enough for the next statement.
    pub(crate) is_fresh: bool,
    pub(super) buffer: Buffer,
    /// Memory of the locks and reads that `inner` remembers, in bytes.
    recorded_bytes: usize,
    /// The keys that the running statement will lock; `None` if it only reads.
    wanted: Option<BTreeSet<Bytes>>,
    /// Values that the running statement has fetched in advance.
    prefetched: HashMap<Bytes, Option<Bytes>>,
    /// The definitions under which it has written.
    tables: BTreeMap<Name, Arc<Table>>,
}

impl Txn {
    pub(crate) fn begin(store: &Arc<Store>, options: TxnOptions) -> Result<Txn> {
        let isolation = match options.isolation {
            Isolation::Serializable => client::Isolation::Serializable,
            _ => client::Isolation::Snapshot,
        };
        let begin = store
            .txns
            .begin_with(client::TxnOptions { isolation, ..client::TxnOptions::default() });
        let inner = options.interrupt.block_on(&store.runtime, begin)??;
        Ok(Txn {
            store: store.clone(),
            options,
            read_ts: inner.start_ts(),
            inner: Some(inner),
            is_fresh: true,
            buffer: Buffer::default(),
            recorded_bytes: 0,
            wanted: None,
            prefetched: HashMap::new(),
            tables: BTreeMap::new(),
        })
    }

    /// Runs a statement that neither writes nor locks.
    pub(crate) fn read<T>(&mut self, body: impl FnOnce(&mut Txn) -> Result<T>) -> Result<T> {
        self.choose_snapshot(
            self.options.isolation == Isolation::ReadCommitted && self.follows_commits(),
        )?;
        body(self)
    }

    /// Runs a statement that writes or locks, as often as necessary. If it fails, it has written nothing.
    pub(crate) fn write<T>(&mut self, mut body: impl FnMut(&mut Txn) -> Result<T>) -> Result<T> {
        let mark = self.mark();
        for _ in 0..RUNS_MAX {
            self.choose_snapshot(self.follows_commits())?;
            self.wanted = Some(BTreeSet::new());
            let result = body(self);
            let wanted = self.wanted.take().unwrap_or_default();
            self.prefetched = HashMap::new();
            match result.and_then(|value| Ok(self.acquire(wanted)?.then_some(value))) {
                Ok(Some(value)) => return Ok(value),
                failed => {
                    self.undo_to(mark);
                    failed?;
                }
            }
        }
        Err(changed())
    }

    pub(crate) fn commit(mut self) -> Result<()> {
        let (catalog, read_ts) = self.store.schema.lock().clone();
        let writes: Vec<_> =
            take(&mut self.buffer).entries.into_iter().filter(|(_, it)| it.is_dirty).collect();
        if let Some(table) =
            self.tables.values().find(|it| !writes.is_empty() && !catalog.is_current(it))
        {
            return Err(schema_changed(table));
        }
        if !self.options.is_optimistic {
            // Index entries were protected by the locks of their rows. Unlocked, they would conflict with commits that
            // this transaction has already seen.
            self.lock_now(&writes.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>())?;
        }
        let pairs: Vec<_> = self
            .tables
            .values()
            .map(|it| (Object::Table(it.clone()).key(), it.stored.clone()))
            .collect();
        let lease = (!pairs.is_empty() && !writes.is_empty()).then_some(Lease {
            pairs,
            read_ts,
            duration_ms: LEASE_MS,
        });
        let mut inner = self.inner.take().expect("a transaction ends once");
        for (key, entry) in writes {
            match entry.value {
                Some(value) => inner.put(key, value),
                None => inner.delete(key),
            }
        }
        inner.limit_lock_wait(self.options.lock_wait);
        // Not interruptible: the outcome would be unknown.
        match self.store.runtime.block_on(inner.commit_under(lease)) {
            Err(client::Error::Undetermined { cause }) => {
                bail!(Undetermined, "The transaction may or may not have been committed: {cause}")
            }
            result => Ok(result.map(drop)?),
        }
    }

    /// Returns a mark for [`Txn::undo_to`].
    pub(crate) fn mark(&self) -> usize {
        self.buffer.mark()
    }

    /// Undoes the writes since a mark. Their locks stay.
    pub(crate) fn undo_to(&mut self, mark: usize) {
        self.buffer.undo_to(mark);
    }

    /// Fails if the transaction has written a table under another definition.
    pub(crate) fn will_read(&self, table: &Table) -> Result<()> {
        let is_outdated = |it: &&Arc<Table>| {
            (it.id == table.id || it.name == table.name) && it.stored != table.stored
        };
        self.tables.values().find(is_outdated).map_or(Ok(()), |it| Err(schema_changed(it)))
    }

    /// Makes the commit depend on the definition of a table.
    pub(crate) fn depend_on(&mut self, table: &Arc<Table>) -> Result<()> {
        self.will_read(table)?;
        self.tables.insert(table.name.clone(), table.clone());
        Ok(())
    }

    pub(crate) fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.get_many(std::slice::from_ref(key))?.pop().flatten())
    }

    /// Returns the values of keys, in their order.
    pub(crate) fn get_many(&mut self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let known = |key| {
            self.buffer
                .entries
                .get(key)
                .map(|it| &it.value)
                .or_else(|| self.prefetched.get(key))
                .cloned()
        };
        let values: Vec<_> = keys.iter().map(known).collect();
        let missing: Vec<Bytes> = keys
            .iter()
            .zip(&values)
            .filter(|(_, it)| it.is_none())
            .map(|(key, _)| key.clone())
            .collect();
        let mut fetched = self.fetch(&missing, self.read_ts)?.into_iter();
        Ok(values.into_iter().map(|it| it.or_else(|| fetched.next()).flatten()).collect())
    }

    /// Reads at once the keys that a writing statement is about to get one by one.
    pub(crate) fn prefetch(&mut self, keys: Vec<Bytes>) -> Result<()> {
        let values = self.fetch(&keys, self.read_ts)?;
        self.prefetched = keys.into_iter().zip(values).collect();
        Ok(())
    }

    /// Locks a key at the end of the statement, unless that only reads.
    pub(crate) fn lock(&mut self, key: Bytes) -> Result<()> {
        if let Some(wanted) = &mut self.wanted {
            wanted.insert(key);
        }
        self.record(0)
    }

    /// Locks and writes a key; `None` deletes it.
    pub(crate) fn set(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        self.buffer.insert(key.clone(), Entry { value, is_dirty: true });
        self.lock(key)
    }

    pub(crate) fn is_serializable(&self) -> bool {
        self.options.isolation == Isolation::Serializable
    }

    /// Whether its writes act on the newest commits instead of its first snapshot.
    pub(super) fn follows_commits(&self) -> bool {
        !self.options.is_optimistic && !self.is_serializable()
    }

    pub(super) fn inner(&self) -> &client::Transaction {
        self.inner.as_ref().expect("the transaction has not ended")
    }

    pub(super) fn wait<T>(&self, request: impl Future<Output = client::Result<T>>) -> Result<T> {
        Ok(self.options.interrupt.block_on(&self.store.runtime, request)??)
    }

    /// Accounts for memory that is held until the end, and checks the limit.
    pub(super) fn record(&mut self, bytes: usize) -> Result<()> {
        self.recorded_bytes += bytes;
        let (wanted, limit) =
            (self.wanted.as_ref().map_or(0, BTreeSet::len), self.options.bytes_max);
        if self.recorded_bytes + self.buffer.bytes + wanted * ENTRY_BYTES > limit {
            bail!(
                TransactionTooLarge,
                "The transaction needs more than {limit} bytes; split it, or raise --txn-memory"
            );
        }
        Ok(())
    }

    fn choose_snapshot(&mut self, is_newest: bool) -> Result<()> {
        let is_stale = !take(&mut self.is_fresh) && is_newest;
        self.read_ts = if is_stale {
            self.wait(self.store.txns.timestamp())?
        } else {
            self.inner().start_ts()
        };
        Ok(())
    }

    fn fetch(&mut self, keys: &[Bytes], ts: Timestamp) -> Result<Vec<Option<Bytes>>> {
        let (snapshot, mut values) = (self.store.txns.snapshot(ts), Vec::with_capacity(keys.len()));
        for keys in keys.chunks(BATCH_KEYS) {
            if self.is_serializable() && ts == self.read_ts {
                let found = self.wait(self.inner().batch_get(keys))?;
                self.record(
                    keys.len() * ENTRY_BYTES
                        + found.iter().flatten().map(Bytes::len).sum::<usize>(),
                )?;
                values.extend(found);
            } else if let [key] = keys {
                values.push(self.wait(snapshot.get(key.clone()))?);
            } else {
                values.extend(self.wait(snapshot.batch_get(keys.iter().cloned()))?);
            }
        }
        Ok(values)
    }

    /// Locks the keys of a statement. Returns whether its result stands.
    fn acquire(&mut self, mut keys: BTreeSet<Bytes>) -> Result<bool> {
        if self.options.is_optimistic {
            keys.retain(|key| !self.buffer.is_dirty(key));
        }
        let count = keys.len();
        // Rows come first. Otherwise two writers of one row could deadlock over its index entries.
        let (rows, others): (Vec<_>, Vec<_>) = keys.into_iter().partition(|it| key::is_row_key(it));
        for keys in [rows, others] {
            if self.lock_now(&keys)? {
                continue;
            }
            if self.follows_commits() {
                return Ok(false);
            }
            // The other transaction may have only locked them, or have been rolled back.
            if self.fetch(&keys, self.read_ts)? != self.fetch(&keys, self.store.timestamp()?)? {
                return Err(changed());
            }
        }
        self.recorded_bytes += count * ENTRY_BYTES;
        Ok(true)
    }

    /// Returns whether the keys are known to be unchanged since the statement's snapshot.
    fn lock_now(&mut self, keys: &[Bytes]) -> Result<bool> {
        let Some(inner) = self.inner.as_mut().filter(|_| !keys.is_empty()) else { return Ok(true) };
        inner.limit_lock_wait(self.options.lock_wait);
        Ok(self
            .options
            .interrupt
            .block_on(&self.store.runtime, inner.lock_keys(keys, self.read_ts))??)
    }
}

impl Drop for Txn {
    fn drop(&mut self) {
        if let Some(inner) = self.inner.take() {
            // Locks that cannot be released expire.
            let _ = self.store.runtime.block_on(inner.rollback());
        }
    }
}

fn changed() -> Error {
    error!(Conflict, "A row was changed by a concurrent transaction; try restarting transaction")
}

fn schema_changed(table: &Table) -> Error {
    error!(
        SchemaChanged,
        "The definition of '{}' has changed; try restarting transaction", table.name
    )
}
