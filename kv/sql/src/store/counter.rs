//! Counters for `AUTO_INCREMENT` and for handles. A server reserves a batch of values in a transaction of its own, so
//! values are unique, but ascend only within one server.
//!
//! An explicit value may lie in the batch of another server. So before a server writes one that is not in its own
//! batch, it raises the counter's *floor* to it; and a statement that generates values reads the floor in its snapshot.
//! If that is too old to show the raise, it cannot show the row either, and the two writes of its key conflict.
//!
//! A raise counts as a write of rows, so the holder of the [write lease](super::write_lease) need not read the floor each time.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::Store;
use super::reserved::{Batch, Generated, SharedBatch};
use super::txn::{Isolation, Txn, TxnOptions};
use crate::catalog::{counter_key, decode_counter, floor_key};
use crate::codec::key::TEMPORARY_IDS;
use crate::datum::Type;
use crate::error::{Error, Kind, Result, error};

/// Maximum number of values that are reserved at once.
const BATCH_MAX: i128 = 4000;

/// The counter for the handles of all tables without a primary key.
const HANDLE_COUNTER: u64 = 0;

/// The batches of this server, by counter; those of handles by the inverted id of their table.
pub(super) type Batches = Mutex<HashMap<u64, Arc<SharedBatch>>>;

impl Store {
    /// Sets the next value of a temporary table's counter, which only this server has.
    pub(crate) fn start_counter(&self, counter: u64, next: u64) {
        let batch = Batch { next: next.into(), ..Batch::default() };
        self.counters.lock().insert(counter, Arc::new(batch.into()));
    }

    /// Returns the value that this server would generate next, for each counter that has been set or used.
    pub(crate) fn next_values(
        self: &Arc<Store>,
        options: TxnOptions,
        counters: &[u64],
    ) -> Result<BTreeMap<u64, u64>> {
        let mut values = BTreeMap::new();
        if counters.is_empty() {
            return Ok(values);
        }
        let mut txn = Txn::begin(self, options)?;
        let keys: Vec<_> =
            counters.iter().flat_map(|it| [counter_key(*it), floor_key(*it)]).collect();
        let mut stored = txn.read(|txn| txn.get_many(&keys))?.into_iter().map(decode_counter);
        for counter in counters {
            let mut read = || stored.next().unwrap_or(Ok(0)).map(i128::from);
            let (free, floor) = (read()?, read()?);
            let batch = self.counters.lock().get(counter).cloned().unwrap_or_default();
            let batch = *txn.options.interrupt.block_on(&self.runtime, batch.lock())?;
            let own = batch.next.max(floor + 1);
            let next = if own < batch.end { own } else { own.max(free) };
            values.extend((next > 1).then(|| (*counter, u64::try_from(next).unwrap_or(u64::MAX))));
        }
        Ok(values)
    }

    /// Forgets a temporary table's counter, and its batch of handles.
    pub(crate) fn forget_counter(&self, counter: u64, table: u64) {
        let mut batches = self.counters.lock();
        batches.remove(&counter);
        batches.remove(&!table);
    }

    /// Forgets what this server keeps about tables that are no longer in the cached catalog. A lost batch only leaves a gap.
    pub(crate) fn forget_dropped_tables(&self) {
        // These come first, so that the catalog has each of their tables that still exists.
        let mut counters: HashSet<u64> = self.counters.lock().keys().copied().collect();
        let mut changed = self.statistics.changed_tables();
        for table in self.cached_catalog().tables.values() {
            let of_copy = table.copy_id.into_iter().flat_map(|it| [it, !it]);
            for id in [table.counter_id, !table.id].into_iter().chain(of_copy) {
                counters.remove(&id);
            }
            changed.remove(&table.id);
        }
        let is_temporary = |id: u64| id.min(!id) >= TEMPORARY_IDS;
        self.counters.lock().retain(|id, _| is_temporary(*id) || !counters.contains(id));
        self.statistics.forget_changes(&changed);
    }
}

impl Txn {
    /// Takes `count` consecutive values for a column of a type, and returns the first one.
    pub(crate) fn allocate(&mut self, counter: u64, ty: &Type, count: usize) -> Result<i128> {
        let (batch, count) = (self.batch(counter), count as i128);
        let first = self.allocate_from(&batch, counter, ty, count)?;
        self.generated = Some(Generated { batch, values: first..first + count });
        Ok(first)
    }

    /// Takes a handle for a row of a table without a primary key. Each table has a batch of its own: a restored one
    /// comes with handles that may lie in the batches that were reserved before.
    pub(crate) fn allocate_handle(&self, table: u64) -> Result<i128> {
        self.allocate_from(&self.batch(!table), HANDLE_COUNTER, &Type::INT, 1)
    }

    fn allocate_from(
        &self,
        batch: &SharedBatch,
        counter: u64,
        ty: &Type,
        count: i128,
    ) -> Result<i128> {
        let mut batch = self.options.interrupt.block_on(&self.store.runtime, batch.lock())?;
        batch.next = batch.next.max(1);
        if batch.next + count > batch.end {
            *batch = self.reserve(counter, ty, *batch, count)?;
        }
        batch.next += count;
        Ok(batch.next - count)
    }

    /// Keeps all servers from generating values that a statement has given explicitly.
    pub(crate) fn exclude(&self, counter: u64, ty: &Type, values: &[i128]) -> Result<()> {
        let (batch, greatest) = (self.batch(counter), values.iter().copied().max().unwrap_or(0));
        let mut batch = self.options.interrupt.block_on(&self.store.runtime, batch.lock())?;
        (batch.next, batch.given) = (batch.next.max(greatest + 1), batch.given.max(greatest));
        if values.iter().any(|it| *it > batch.floor && !(batch.start..batch.end).contains(it)) {
            *batch = self.reserve(counter, ty, Batch { floor: greatest, ..*batch }, 0)?;
        }
        Ok(())
    }

    /// Reads the floor of a counter. From then on, this server generates only values above it.
    pub(crate) fn follow_floor(&mut self, counter: u64) -> Result<i128> {
        let (floor, batch) =
            (i128::from(decode_counter(self.get(&floor_key(counter))?)?), self.batch(counter));
        let mut batch = self.options.interrupt.block_on(&self.store.runtime, batch.lock())?;
        (batch.next, batch.floor) = (batch.next.max(floor + 1), batch.floor.max(floor));
        batch.followed = batch.followed.max(self.read_ts);
        Ok(floor)
    }

    /// Returns the floor of a counter if the write lease shows that no other server has raised it since it was read. Unless the
    /// statement `needs_snapshot` anyway, this does not give it one.
    pub(crate) fn known_floor(
        &mut self,
        counter: u64,
        needs_snapshot: bool,
    ) -> Result<Option<i128>> {
        if self.is_serializable() || !self.store.cache.is_leased() {
            return Ok(None);
        }
        let now = if needs_snapshot { self.snapshot()? } else { self.recent_ts()? };
        let batch = self.batch(counter);
        let batch = *self.options.interrupt.block_on(&self.store.runtime, batch.lock())?;
        let is_known = self.store.cache.is_unchanged(&floor_key(counter), batch.followed, now);
        Ok(is_known.then_some(batch.floor))
    }

    fn batch(&self, counter: u64) -> Arc<SharedBatch> {
        self.store.counters.lock().entry(counter).or_default().clone()
    }

    /// Stores the floor of a batch, and returns the batch with room for `count` values.
    fn reserve(&self, counter: u64, ty: &Type, old: Batch, count: i128) -> Result<Batch> {
        if counter >= TEMPORARY_IDS {
            return Ok(Batch { end: u64::MAX.into(), ..old });
        }
        // A restart loses the rest of a batch, which must not exhaust a narrow type.
        let spare = ty.range().map_or(0, |it| it.end() / 1000).min(BATCH_MAX - 1);
        let options = TxnOptions {
            isolation: Isolation::default(),
            is_optimistic: true,
            ..self.options.clone()
        };
        let reserved = self.store.transact(&options, |txn| {
            txn.prefetch(vec![counter_key(counter), floor_key(counter)], Vec::new())?;
            let mut read = |key| decode_counter(txn.get(&key)?).map(i128::from);
            let (free, floor) = (read(counter_key(counter))?, read(floor_key(counter))?);
            let mut new =
                Batch { next: old.next.max(floor + 1), floor: old.floor.max(floor), ..old };
            if new.floor > floor {
                txn.set(floor_key(counter), Some(new.floor.to_string().into()))?;
            }
            if new.next + count > new.end {
                // Unless another server has reserved values in between, the batch just grows.
                if free != old.end {
                    (new.start, new.next) = (free, new.next.max(free));
                }
                new.end = (new.next + count + spare).min(u64::MAX.into());
                txn.set(counter_key(counter), Some(new.end.to_string().into()))?;
            }
            Ok(new)
        });
        reserved.map_err(unreserved)
    }
}

/// Whatever became of the reservation, the statement that needed it has had no effect.
fn unreserved(cause: Error) -> Error {
    match cause.kind {
        Kind::Undetermined => {
            error!(Unavailable, "The cluster did not confirm new values for AUTO_INCREMENT")
        }
        _ => cause,
    }
}
