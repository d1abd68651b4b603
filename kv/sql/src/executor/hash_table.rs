//! Rows that are read once and used many times, by [joins](super::hash) and [subqueries](super::subquery): [`HashTable`].

mod chains;
mod partial;

use std::borrow::Cow;
use std::cell::{Cell, OnceCell, RefCell};
use std::cmp::Ordering;
use std::ptr;
use std::rc::Rc;

use super::buckets::{self, Buckets};
use super::memory::Reservation;
use super::sorter::Sorter;
use super::{Executor, partials};
use crate::codec::key;
use crate::datum::Value;
use crate::error::Result;
use crate::fiber;
use crate::plan::{Expr, Plan, Slot, lookups_in};
use chains::Chains;
use partial::PartialKeys;

/// A table that may continue in a file takes this part of a statement's memory.
const MEMORY_SHARE: usize = 2;

/// `None` stands for all keys that equal no other, since they have a null.
type Key<'k> = Option<&'k [u8]>;

/// The expressions of a key, and the number of leading ones in which a null equals nothing.
type KeyExprs<'e> = (&'e [Expr], usize);

pub(super) type Row<'t> = Cow<'t, [Value]>;

/// The rows that a table takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    /// At most this many. Building it fails if they do not fit in the statement's memory. On a server that is short of
    /// memory, rows with keys go to a file nevertheless.
    InMemory(usize),
    /// At most this many, which may continue in a file.
    AtMost(usize),
}

impl Size {
    pub(super) const ANY: Size = Size::AtMost(usize::MAX);
}

/// Rows by their keys.
pub(super) struct HashTable {
    /// Empty if it has a file.
    rows: Chains,
    file: Option<Buckets>,
    pub(super) len: usize,
    /// The slots whose values its rows hold.
    pub(super) slots: Vec<Slot>,
    /// The positions of its rows in the order of their first values, if it has no keys.
    order: OnceCell<Vec<usize>>,
    /// Its rows by parts of their keys, if the key is the whole row.
    partial: RefCell<PartialKeys>,
    /// The values of the outer slots for which it was built.
    outer: Vec<Value>,
    /// The ids of the tables that were scanned for it.
    scanned_tables: Vec<u64>,
    /// Whether a rehearsal has built it, and dropped the warnings of its rows.
    pub(super) is_rehearsed: bool,
    /// The number of a join's probes that have found no row, less that of the others; `None` once it is known to be selective.
    misses: Cell<Option<i64>>,
    memory: Reservation,
}

impl HashTable {
    pub(super) fn get(&self, key: Key<'_>) -> impl Iterator<Item = Result<Row<'_>>> + use<'_> {
        chained(self.rows.get(key), self.file.as_ref().map(|it| Box::new(it.get(key))))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Result<Row<'_>>> {
        let in_memory = (0..self.rows.len()).map(|at| self.rows.row(at));
        chained(in_memory, self.file.as_ref().map(|it| Box::new(it.all())))
    }

    /// Returns the values at a position in all rows; `None` if they cannot be read.
    pub(super) fn column(&self, at: usize) -> Option<Vec<Value>> {
        self.all().map(|row| row.ok()?.get(at).cloned()).collect()
    }

    pub(super) fn note_probe(&self, has_found: bool) {
        self.misses.update(|it| Some(it? + if has_found { -1 } else { 1 }));
    }

    /// Whether at least half of its probes so far have found nothing. That verdict stays, since a filter by its keys makes
    /// the later probes succeed.
    pub(super) fn is_selective(&self) -> bool {
        self.misses.update(|it| it.filter(|misses| *misses < 0));
        self.misses.get().is_none()
    }

    /// Returns the number of rows that share the key of an average one. In a file, all may.
    pub(super) fn rows_per_key(&self) -> usize {
        if self.file.is_some() {
            return self.len;
        }
        let keyed = self.rows.by_key().filter(|(key, _)| key.is_some());
        keyed.map(|(_, rows)| rows.count().pow(2)).sum::<usize>() / self.len.max(1)
    }

    /// Whether it depends on an outer row, or on the rows of a table.
    pub(super) fn may_depend_on(&self, table: u64) -> bool {
        !self.outer.is_empty() || self.scanned_tables.contains(&table)
    }

    /// Moves the rows in memory to a sorter for [`Buckets`].
    fn move_to(&mut self, sorter: &mut Sorter) -> Result<()> {
        self.memory = self.memory.sibling();
        let chains = std::mem::replace(&mut self.rows, Chains::new(0));
        chains.by_key().try_for_each(|(key, mut rows)| {
            rows.try_for_each(|row| sorter.add(buckets::sort_key(key), row.to_vec()))
        })
    }

    /// Returns the rows of a table in memory without keys that decide every comparison of a value with any of its first values:
    /// a null, the least, the greatest, and the first that is not less than the value.
    pub(super) fn deciding(&self, value: &Value) -> impl Iterator<Item = Result<Row<'_>>> {
        let first = |at: &usize| &self.rows.row(*at)[0];
        let order = self.order.get_or_init(|| {
            let mut order: Vec<usize> = (0..self.rows.len()).collect();
            fiber::sort_by(&mut order, |a, b| {
                let (a, b) = (first(a), first(b));
                a.compare(b).unwrap_or_else(|| b.is_null().cmp(&a.is_null()))
            });
            order
        });
        let least = order.partition_point(|at| first(at).is_null());
        let is_less = |at: &usize| first(at).compare(value).is_none_or(Ordering::is_lt);
        let places = [0, least, order.len().saturating_sub(1), order.partition_point(is_less)];
        places.into_iter().filter_map(|it| Some(Ok(Cow::from(self.rows.row(*order.get(it)?)))))
    }
}

fn chained<'t>(
    in_memory: impl Iterator<Item = &'t [Value]>,
    filed: Option<impl Iterator<Item = Result<Vec<Value>>>>,
) -> impl Iterator<Item = Result<Row<'t>>> {
    in_memory
        .map(|it| Ok(it.into()))
        .chain(filed.into_iter().flatten().map(|it| it.map(Cow::Owned)))
}

impl Executor<'_> {
    pub(super) fn cached(&self, plan: &Plan, outer: &[Slot]) -> Option<Rc<HashTable>> {
        self.tables.get(&ptr::from_ref(plan)).filter(|it| it.outer == self.save(outer)).cloned()
    }

    /// Reads and caches the values of some slots in the rows of a plan, each followed by a number of [partial results](partials).
    pub(super) fn build(
        &mut self,
        plan: &Plan,
        keys: KeyExprs<'_>,
        (slots, partials): (Vec<Slot>, usize),
        outer: &[Slot],
        size: Size,
    ) -> Result<Rc<HashTable>> {
        self.tables.remove(&ptr::from_ref(plan));
        let mut table = HashTable {
            rows: Chains::new(slots.len() + 2 * partials),
            file: None,
            len: 0,
            slots,
            order: OnceCell::new(),
            partial: RefCell::default(),
            outer: self.save(outer),
            scanned_tables: Vec::new(),
            is_rehearsed: self.is_rehearsing,
            misses: Cell::new(Some(0)),
            memory: self.memory.sibling(),
        };
        let (earlier, mut sorter) = (std::mem::take(&mut self.scanned_tables), None);
        let mut buffer = Vec::new();
        let (Size::InMemory(count_max) | Size::AtMost(count_max)) = size;
        let ended = self.run_ahead(plan, &lookups_in(keys.0), &mut |executor| {
            let combined = executor.partials.take();
            let key = executor.hash_key_of(keys, &mut buffer)?;
            let spills = match size {
                Size::AtMost(_) => table.memory.is_beyond(MEMORY_SHARE),
                Size::InMemory(_) => !keys.0.is_empty() && table.memory.crowds_server(),
            };
            if spills {
                table.move_to(sorter.insert(executor.sorter(None)))?;
            }
            let row = executor.values(&table.slots).chain(partials::to_values(&combined, partials));
            match &mut sorter {
                Some(sorter) => sorter.add(buckets::sort_key(key), row.collect())?,
                None => {
                    table.memory.add(key.map_or(0, <[u8]>::len))?;
                    table.memory.add_row(table.rows.insert(key, row))?;
                }
            }
            table.len += 1;
            Ok(table.len < count_max)
        });
        table.scanned_tables = std::mem::replace(&mut self.scanned_tables, earlier);
        table.scanned_tables.iter().for_each(|it| self.note_scan(*it));
        ended?;
        if let Some(sorter) = sorter {
            let file = self.resources.store.temp.create()?;
            table.file = Some(Buckets::write(file, sorter.finish()?, self.resources.interrupt)?);
        }
        Ok(self.tables.entry(plan).or_insert(Rc::new(table)).clone())
    }

    /// Writes the key of the row in the slots to a buffer, and returns it.
    pub(super) fn hash_key_of<'k>(
        &mut self,
        (exprs, strict): KeyExprs<'_>,
        buffer: &'k mut Vec<u8>,
    ) -> Result<Key<'k>> {
        let first_null = self.write_key(exprs, buffer)?;
        Ok(first_null.is_none_or(|at| at >= strict).then_some(buffer))
    }

    pub(super) fn note_scan(&mut self, table: u64) {
        if !self.scanned_tables.contains(&table) {
            self.scanned_tables.push(table);
        }
    }
}

pub(super) fn hash_key<'v>(
    values: impl IntoIterator<Item = &'v Value> + Clone,
    strict: usize,
) -> Option<Vec<u8>> {
    (!values.clone().into_iter().take(strict).any(Value::is_null)).then(|| key::transient(values))
}
