//! A transaction made of statements: [`Txn`].
//!
//! Plain reads see the snapshot of the first of them, as in InnoDB: programs lock a row as a mutex, and then read what its
//! last holder has written. A pessimistic write works as in TiDB:
//!
//! ```text
//!  take a new timestamp -> run the statement at it, into the buffer -> lock the rows that it has chosen
//!          ^                                                                |
//!          +------- undo, keep the locks <--- one has changed since --------+
//! ```
//!
//! So it acts on the newest committed rows, as in MySQL. A statement that names its rows by their primary keys needs no
//! timestamp: the request for a lock returns the row. It takes one as soon as it reads a key that is not
//! [cached](settled).
//!
//! Optimistic and serializable transactions never leave their
//! snapshot, and fail instead.

mod cached;
mod group;
mod locks;
mod prefetch;
mod presumed;
mod settled;

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::Timestamp;
use foldhash::HashSet;
use futures_util::future::try_join_all;
use proto::txn::ReadPoint;

use super::buffer::{Buffer, ENTRY_BYTES, Entry};
use super::cache::Moment;
use super::commit::{Commit, EntryLocks, Outcome, all_keys};
use super::guard::OwnStripes;
use super::reserved::Generated;
use super::schema::schema_changed;
use super::turns::Held;
use super::{Interrupt, LocalRows, Store};
use crate::catalog::{Catalog, IndexState, Name, Table};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::{Cause, Error, Result, bail, error};

pub(super) use group::Group;
use prefetch::Prefetched;
pub(super) use presumed::Doubt;
use settled::Settled;

/// Maximum number of locks that the client's transaction remembers, and that one call takes beyond them.
const LOCKS_MAX: usize = 4096;

/// Maximum bytes of writes, and of each set of keys, before they move to a temporary file.
const BUFFER_BYTES_MAX: usize = 16 << 20;

/// Maximum number of keys that one request reads.
pub(super) const BATCH_KEYS: usize = 256;

/// Maximum number of such requests that a statement has in flight.
const FETCHES_MAX: usize = 8;

/// Maximum number of times that a statement is run because its rows have changed.
const RUNS_MAX: usize = 256;

/// A statement with more rows than this, which has found some of them changed that often, [takes no further rows](Txn::passes_over).
const LONG_RUN_ROWS: usize = 256;
const LONG_RUNS_MAX: usize = 2;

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
    /// Limit of its memory in bytes. Writes and locks move to temporary files before they reach it.
    pub(crate) bytes_max: usize,
    pub(crate) interrupt: Interrupt,
    /// The rows of the session's temporary tables, if it has any.
    pub(crate) local: Option<Arc<LocalRows>>,
}

impl TxnOptions {
    /// Returns the options for a statement that has failed this many times. Only its first attempt is optimistic, and that
    /// one does not wait for locks.
    pub(super) fn for_attempt(&self, failures: usize) -> TxnOptions {
        let is_optimistic = self.is_optimistic && failures == 0;
        let lock_wait = if is_optimistic { Duration::ZERO } else { self.lock_wait };
        TxnOptions { is_optimistic, lock_wait, ..self.clone() }
    }

    fn buffer(&self, store: &Store) -> Buffer {
        Buffer::new(&store.memory, &store.temp, BUFFER_BYTES_MAX.min(self.bytes_max / 8))
    }
}

/// A transaction. Dropping it rolls it back.
pub(crate) struct Txn {
    pub(crate) store: Arc<Store>,
    pub(crate) options: TxnOptions,
    /// Holds the locks, and gets the writes at the commit. `None` afterwards, before the first statement of a
    /// [deferred](Txn::deferred) transaction, and for [`Txn::latest`].
    inner: Option<client::Transaction>,
    /// The snapshot of plain reads. A deferred transaction has none until one of them reads a table.
    plain_ts: Option<Timestamp>,
    /// The snapshot of the running statement. While it has none, a time at which its catalog was current.
    pub(crate) read_ts: Timestamp,
    /// Whether the running statement has read nothing but rows that it has locked, and so has no snapshot.
    is_timeless: bool,
    /// The catalog that has to stay recent until a statement ends that began without a timestamp.
    assumed_catalog: Option<Arc<Catalog>>,
    /// Whether `read_ts` is new enough for the next statement.
    is_fresh: bool,
    pub(super) buffer: Buffer,
    /// Memory of the reads that `inner` remembers, in bytes.
    recorded_bytes: usize,
    /// The keys that the running statement will lock; `None` if it only reads.
    wanted: Option<Buffer>,
    /// Whether the running statement has met a row that is newer than its other reads.
    is_outrun: bool,
    /// Number of successive runs in which the statement has locked many rows, and found some changed but none gone.
    long_runs: usize,
    /// Whether the running statement has [missed](Txn::miss) a key.
    has_missed: bool,
    /// Whether an optimistic statement has failed while it took locks. One of them may be on a row that is newer than the
    /// snapshot, and would hide that conflict from the commit.
    has_unchecked_locks: bool,
    /// `Some` if it is that of autocommit statements.
    sharing: Option<group::Sharing>,
    /// The rows that it has locked with `SKIP LOCKED`.
    picks: Option<Held<()>>,
    /// Its choices among the [guards](super::guard) of keys.
    stripes: Option<OwnStripes>,
    /// The number of locks that `inner` was asked to remember, and the keys of all others.
    remembered_locks: usize,
    further_locks: Buffer,
    /// Memory of the locks of small statements that it remembers beyond [`LOCKS_MAX`].
    surplus_lock_bytes: usize,
    settled: Settled,
    /// Values that the running statement has fetched in advance.
    prefetched: Prefetched,
    /// Keys that it has not read, and that its commit must find absent.
    presumed: HashSet<Bytes>,
    /// The values for `AUTO_INCREMENT` that it has taken last.
    pub(super) generated: Option<Generated>,
    /// The definitions under which it has written.
    tables: BTreeMap<Name, Arc<Table>>,
    /// The number of written rows, by the id of their table.
    pub(super) changes: BTreeMap<u64, u64>,
    /// For [`Txn::latest`], the moment of its first read from the cache.
    first_read: Option<Moment>,
    /// The number of reads that it has sent.
    pub(crate) requests: u64,
}

impl Txn {
    /// Begins a transaction whose plain reads see the present state.
    pub(crate) fn begin(store: &Arc<Store>, options: TxnOptions) -> Result<Txn> {
        let mut txn = Txn::deferred(store, options);
        txn.start()?;
        txn.plain_ts = Some(txn.read_ts);
        Ok(txn)
    }

    /// The same for a transaction whose first statement may come much later.
    pub(crate) fn with_snapshot(store: &Arc<Store>, options: TxnOptions) -> Result<Txn> {
        let mut txn = Txn::begin(store, options)?;
        txn.is_fresh = false;
        Ok(txn)
    }

    /// Returns a transaction that begins with its first statement.
    pub(crate) fn deferred(store: &Arc<Store>, options: TxnOptions) -> Txn {
        Txn::new(store, options, Timestamp::default())
    }

    /// Returns a transaction without a timestamp, which can get a single row by a unique key, and nothing else.
    pub(crate) fn latest(store: &Arc<Store>, options: TxnOptions) -> Txn {
        let options = TxnOptions { isolation: Isolation::default(), ..options };
        Txn::new(store, options, ReadPoint::LATEST)
    }

    fn new(store: &Arc<Store>, options: TxnOptions, read_ts: Timestamp) -> Txn {
        let buffer = || options.buffer(store);
        Txn {
            store: store.clone(),
            inner: None,
            plain_ts: None,
            read_ts,
            is_timeless: false,
            assumed_catalog: None,
            is_fresh: true,
            buffer: buffer(),
            recorded_bytes: 0,
            wanted: None,
            is_outrun: false,
            long_runs: 0,
            has_missed: false,
            has_unchecked_locks: false,
            sharing: None,
            picks: None,
            stripes: None,
            remembered_locks: 0,
            further_locks: buffer(),
            surplus_lock_bytes: 0,
            settled: Settled::default(),
            prefetched: Prefetched::default(),
            presumed: HashSet::default(),
            generated: None,
            tables: BTreeMap::new(),
            changes: BTreeMap::new(),
            first_read: None,
            requests: 0,
            options,
        }
    }

    /// Records that a row is gone, or has lost the index entry that led to it.
    pub(crate) fn miss_row(&mut self) {
        // In a snapshot, only the transaction's own write can be the cause.
        self.is_outrun |= self.read_ts == ReadPoint::LATEST;
    }

    /// Whether a row has changed between the reads of a [transaction without a timestamp](Txn::latest).
    pub(crate) fn is_outrun(&self) -> bool {
        self.is_outrun
    }

    pub(crate) fn has_started(&self) -> bool {
        self.inner.is_some()
    }

    /// Takes the start timestamp, unless it has one.
    fn start(&mut self) -> Result<()> {
        if self.has_started() {
            return Ok(());
        }
        let isolation = match self.options.isolation {
            Isolation::Serializable => client::Isolation::Serializable,
            _ => client::Isolation::Snapshot,
        };
        let options = client::TxnOptions { isolation, ..client::TxnOptions::default() };
        let mut inner = self.wait(self.store.txns.begin_with(options))?;
        inner.allow_memory_locks();
        (self.read_ts, self.inner) = (inner.start_ts(), Some(inner));
        Ok(())
    }

    /// Runs a statement that neither writes nor locks.
    pub(crate) fn read<T>(&mut self, body: impl FnOnce(&mut Txn) -> Result<T>) -> Result<T> {
        self.start()?;
        let is_repeatable = self.options.isolation != Isolation::ReadCommitted;
        match self.plain_ts.filter(|_| is_repeatable) {
            Some(ts) => (self.read_ts, self.is_timeless, self.is_fresh) = (ts, false, false),
            None => self.choose_snapshot(self.follows_commits())?,
        }
        body(self)
    }

    /// Runs a statement that writes or locks, as often as necessary. If it fails, it has written nothing.
    pub(crate) fn write<T>(&mut self, mut body: impl FnMut(&mut Txn) -> Result<T>) -> Result<T> {
        let (mark, may_be_timeless) = (self.mark(), !self.has_started() || !self.is_fresh);
        self.start()?;
        self.long_runs = 0;
        for run in 0..RUNS_MAX {
            self.assumed_catalog =
                if run == 0 && may_be_timeless { self.begin_timeless()? } else { None };
            if self.assumed_catalog.is_none() {
                self.choose_snapshot(self.follows_commits())?;
            }
            self.wanted = Some(self.options.buffer(&self.store));
            let result = body(self);
            let (wanted, catalog) = (self.wanted.take(), self.assumed_catalog.take());
            (self.prefetched, self.is_fresh) = (Prefetched::default(), false);
            let (is_outrun, has_missed) = (take(&mut self.is_outrun), take(&mut self.has_missed));
            let is_whole = result.is_ok();
            let stands = || {
                Ok(!is_outrun
                    && wanted.map_or(Ok(true), |it| self.acquire(it, is_whole))?
                    && catalog.map_or(Ok(true), |it| self.store.is_recent(&it))?)
            };
            let result = match result {
                Err(error) if !has_missed || error.cause != Cause::NoReferencedRow => Err(error),
                result => stands().and_then(|stands: bool| stands.then_some(result).transpose()),
            };
            match result {
                Ok(Some(value)) => {
                    let inner = self.inner.as_ref().expect("the transaction has not ended");
                    self.settled.confirm(|key| inner.has_locked(key));
                    return Ok(value);
                }
                failed => {
                    self.settled.discard();
                    self.undo_to(mark);
                    failed?;
                }
            }
        }
        Err(changed())
    }

    /// Takes a timestamp if the catalog changed during planning. Returns whether the statement must be planned again.
    /// This happens before it runs, since a repeated run would skip values of `AUTO_INCREMENT`.
    pub(crate) fn follow_catalog(&mut self) -> Result<bool> {
        let is_outdated = |it: &mut Arc<Catalog>| it.version != self.store.cached_catalog().version;
        if self.assumed_catalog.take_if(is_outdated).is_none() {
            return Ok(false);
        }
        self.is_fresh = false;
        self.choose_snapshot(true).map(|()| true)
    }

    pub(crate) fn commit(mut self) -> Result<()> {
        if self.has_unchecked_locks && !self.buffer.is_empty() {
            return Err(changed());
        }
        let local = self.local_writes()?;
        self.end().map_or(Ok(()), |commit| commit.run(&self.store))?;
        self.options.local.iter().zip([local]).for_each(|(rows, writes)| rows.apply(writes));
        self.store.statistics.note_changes(&self.changes);
        Ok(())
    }

    /// Commits a transaction that consists of one statement.
    pub(super) fn commit_statement(mut self) -> Result<()> {
        self.inner.iter_mut().for_each(client::Transaction::order_by_start);
        self.commit()
    }

    /// Begins to commit a transaction that consists of one statement, and does not wait for the result. It must
    /// not have written a temporary table.
    pub(crate) fn start_commit(mut self) -> Option<Outcome> {
        self.inner.iter_mut().for_each(client::Transaction::order_by_start);
        Some(self.end()?.start(&self.store))
    }

    /// Returns its writes to temporary tables, if they fit.
    fn local_writes(&mut self) -> Result<BTreeMap<Bytes, Entry>> {
        let (mut writes, mut rest) = (BTreeMap::new(), all_keys().end..Bytes::from_static(&[0xff]));
        while let Some(rows) = self.options.local.as_ref().filter(|_| !rest.is_empty()) {
            writes.extend(self.buffer.page(&mut rest, false, usize::MAX)?);
            rows.check_room(&writes, self.options.bytes_max)?;
        }
        Ok(writes)
    }

    /// Takes all that a commit or a rollback needs, once.
    fn end(&mut self) -> Option<Commit> {
        let inner = self.inner.take()?;
        let is_settled =
            |state| matches!(state, IndexState::Public(since) if since <= inner.start_ts());
        let is_backfilled =
            self.tables.values().flat_map(|it| &it.indexes).any(|it| !is_settled(it.state));
        let entry_locks = match self.options.is_optimistic {
            false if is_backfilled => EntryLocks::All,
            false if inner.has_left_snapshot() => EntryLocks::OfNewerRows,
            _ => EntryLocks::None,
        };
        Some(Commit {
            entry_locks,
            inner,
            writes: self.buffer.take(),
            locks: self.further_locks.take(),
            presumed: take(&mut self.presumed),
            tables: take(&mut self.tables).into_values().collect(),
            lock_wait: self.options.lock_wait,
            interrupt: self.options.interrupt.clone(),
        })
    }

    /// Returns a mark for [`Txn::undo_to`].
    pub(crate) fn mark(&self) -> usize {
        self.buffer.mark()
    }

    /// Undoes the writes since a mark. Their locks stay.
    pub(crate) fn undo_to(&mut self, mark: usize) {
        self.buffer.undo_to(mark);
    }

    /// Fails if the transaction has written a table under another definition. The first plain read fixes its snapshot.
    pub(crate) fn will_read(&mut self, table: &Table) -> Result<()> {
        if self.wanted.is_none() && self.plain_ts.is_none() {
            self.plain_ts = Some(self.read_ts);
        }
        let is_outdated = |it: &&Arc<Table>| {
            (it.id == table.id || it.name == table.name)
                && it.stored != table.stored
                && !table.is_temporary()
        };
        self.tables.values().find(is_outdated).map_or(Ok(()), |it| Err(schema_changed(it)))
    }

    /// Makes the commit depend on the definition of a table.
    pub(crate) fn depend_on(&mut self, table: &Arc<Table>) -> Result<()> {
        self.will_read(table)?;
        if !table.is_temporary() {
            self.tables.insert(table.name.clone(), table.clone());
        }
        Ok(())
    }

    pub(crate) fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.get_many(std::slice::from_ref(key))?.pop().flatten())
    }

    /// Returns the values of keys, in their order.
    pub(crate) fn get_many(&mut self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        self.get_with(keys, Txn::fetch)
    }

    /// The same for keys that the statement is going to lock, whatever their values are. With `is_guarded`, it is also going
    /// to [withdraw](Txn::withdraw) those that exist.
    pub(crate) fn get_to_lock(
        &mut self,
        keys: &[Bytes],
        is_guarded: bool,
    ) -> Result<Vec<Option<Bytes>>> {
        keys.iter().try_for_each(|key| self.claim(key))?;
        self.get_with(keys, |txn, keys| {
            let fits = txn.remembered_locks + keys.len() <= LOCKS_MAX;
            match txn.is_timeless && fits && keys.iter().all(|it| key::is_row_key(it)) {
                true => txn.fetch_by_locks(keys, is_guarded),
                false => txn.fetch(keys),
            }
        })
    }

    /// Locks and writes a key; `None` deletes it.
    pub(crate) fn set(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        self.set_unlocked(key.clone(), value)?;
        if self.options.is_optimistic { self.claim(&key) } else { self.lock(key) }
    }

    /// Writes a key without a lock. The commit fails if another transaction has written it since the start.
    pub(super) fn set_unlocked(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        self.buffer.insert(key, Entry { value, is_dirty: true })
    }

    /// Whether a scan of a range has to be merged with the transaction's own writes.
    pub(crate) fn has_written(&mut self, range: &KeyRange) -> Result<bool> {
        let range = || -> Range<Bytes> { range.start.clone().into()..range.end.clone().into() };
        Ok(!self.buffer.is_empty() && !self.buffer.page(&mut range(), false, 1)?.is_empty())
    }

    /// Returns its own version of a key, if it has one.
    pub(crate) fn written(&mut self, key: &Bytes) -> Result<Option<Option<Bytes>>> {
        Ok(self.buffer.get(key)?.map(|it| it.value))
    }

    pub(crate) fn is_serializable(&self) -> bool {
        self.options.isolation == Isolation::Serializable
    }

    /// Whether its writes act on the newest commits instead of its first snapshot.
    pub(crate) fn follows_commits(&self) -> bool {
        !self.options.is_optimistic && !self.is_serializable()
    }

    /// Whether each plain read sees the newest commits.
    pub(crate) fn reads_newest(&self) -> bool {
        self.options.isolation == Isolation::ReadCommitted && self.follows_commits()
    }

    /// Whether it may have its own version of a row of a table.
    pub(crate) fn may_have_written(&self, table: &Table) -> bool {
        table.is_temporary()
            || self.tables.values().any(|it| it.id == table.id || it.name == table.name)
    }

    /// Whether a read also needs the snapshot's version of an index entry that the transaction has written. That may be
    /// the entry of another row, which has lost its unique value since. Scans check entries against their rows.
    pub(super) fn reads_beneath(&self, key: &[u8]) -> bool {
        let is_entry = key::is_of_table(key) && !key::is_row_key(key);
        is_entry && self.wanted.is_none() && self.follows_commits()
    }

    pub(super) fn inner(&self) -> &client::Transaction {
        self.inner.as_ref().expect("the transaction has not ended")
    }

    pub(super) fn wait<T>(&self, request: impl Future<Output = client::Result<T>>) -> Result<T> {
        Ok(self.options.interrupt.block_on(&self.store.runtime, request)??)
    }

    /// Accounts for a read that is remembered until the end, and checks the limit.
    pub(super) fn record(&mut self, bytes: usize) -> Result<()> {
        self.recorded_bytes += bytes;
        let limit = self.options.bytes_max;
        if self.recorded_bytes > limit {
            bail!(
                TransactionTooLarge,
                "The transaction needs more than {limit} bytes; split it, or raise --txn-memory"
            );
        }
        Ok(())
    }

    /// Returns the timestamp at which the running statement reads, which it may have to take now.
    pub(crate) fn snapshot(&mut self) -> Result<Timestamp> {
        if self.is_timeless {
            self.choose_snapshot(true)?;
        }
        Ok(self.read_ts)
    }

    /// Returns a timestamp that is no older than the running statement, without giving that a snapshot.
    pub(super) fn recent_ts(&self) -> Result<Timestamp> {
        if self.is_timeless && !self.is_fresh {
            self.wait(self.store.txns.timestamp())
        } else {
            Ok(self.read_ts)
        }
    }

    /// Begins a writing statement without a snapshot. Returns the catalog that has to stay recent until it ends.
    fn begin_timeless(&mut self) -> Result<Option<Arc<Catalog>>> {
        if !self.follows_commits() {
            return Ok(None);
        }
        let Some((catalog, checked)) = self.store.recent_catalog()? else { return Ok(None) };
        (self.read_ts, self.is_timeless) = (self.read_ts.max(checked), true);
        Ok(Some(catalog))
    }

    fn choose_snapshot(&mut self, is_newest: bool) -> Result<()> {
        self.read_ts = match (is_newest, take(&mut self.is_fresh)) {
            (true, true) => self.read_ts,
            (true, false) => self.wait(self.store.txns.timestamp())?,
            (false, _) => self.inner().start_ts(),
        };
        self.is_timeless = false;
        Ok(())
    }

    /// Tells other autocommit statements that this one will write or lock a key of a table.
    fn claim(&mut self, key: &Bytes) -> Result<()> {
        self.sharing.as_mut().filter(|_| key::is_of_table(key)).map_or(Ok(()), |it| it.claim(key))
    }

    /// Looks keys up in the transaction, and passes the others to `fetch`.
    fn get_with(
        &mut self,
        keys: &[Bytes],
        fetch: impl FnOnce(&mut Txn, &[Bytes]) -> Result<Vec<Option<Bytes>>>,
    ) -> Result<Vec<Option<Bytes>>> {
        let (mut values, mut missing) = (Vec::with_capacity(keys.len()), Vec::new());
        for key in keys {
            let locked = || self.wanted.as_ref().and_then(|_| self.settled.row(key));
            let shared =
                || self.sharing.as_ref().filter(|_| !self.is_timeless)?.read(key, self.read_ts);
            let read = || self.prefetched.get(key).or_else(locked).or_else(shared).cloned();
            let local = || {
                self.options.local.as_ref().filter(|_| key::is_temporary(key)).map(|it| it.get(key))
            };
            let own = self.buffer.get(key)?.map(|it| it.value);
            let own = own.filter(|it| it.is_some() || !self.reads_beneath(key));
            let known = own.or_else(local).or_else(read);
            missing.extend(known.is_none().then(|| key.clone()));
            values.push(known);
        }
        let mut fetched =
            if missing.is_empty() { Vec::new() } else { fetch(self, &missing)? }.into_iter();
        Ok(values.into_iter().map(|it| it.or_else(|| fetched.next()).flatten()).collect())
    }

    fn fetch(&mut self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let ts = self.snapshot()?;
        let values = match self.cached_values(keys)? {
            Some(values) => values,
            None => self.fetch_at(keys, ts)?,
        };
        self.sharing.iter_mut().for_each(|it| it.remember(keys, &values, ts));
        if self.wanted.is_some() && self.follows_commits() {
            self.settled.note_read(keys, &values);
        }
        Ok(values)
    }

    fn fetch_at(&mut self, keys: &[Bytes], ts: Timestamp) -> Result<Vec<Option<Bytes>>> {
        let (snapshot, mut values) = (self.store.txns.snapshot(ts), Vec::with_capacity(keys.len()));
        let is_recorded = self.is_serializable() && ts == self.read_ts;
        for keys in keys.chunks(BATCH_KEYS * if is_recorded { 1 } else { FETCHES_MAX }) {
            self.requests += keys.len().div_ceil(BATCH_KEYS) as u64;
            if is_recorded {
                let found = self.wait(self.inner().batch_get(keys))?;
                self.record(
                    keys.len() * ENTRY_BYTES
                        + found.iter().flatten().map(Bytes::len).sum::<usize>(),
                )?;
                values.extend(found);
            } else if let [key] = keys {
                values.push(self.wait(snapshot.get(key.clone()))?);
            } else {
                let gets = keys.chunks(BATCH_KEYS).map(|it| snapshot.batch_get(it.iter().cloned()));
                values.extend(self.wait(try_join_all(gets))?.into_iter().flatten());
            }
        }
        Ok(values)
    }
}

impl Drop for Txn {
    fn drop(&mut self) {
        if let Some(commit) = self.end() {
            commit.abandon(&self.store);
        }
    }
}

fn changed() -> Error {
    error!(Conflict, "A row was changed by a concurrent transaction; try restarting transaction")
}
