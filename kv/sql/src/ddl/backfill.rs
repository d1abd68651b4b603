//! Fills a new index while others write its table.
//!
//! Entries that arrive in the order of the rows each land in another place of the index, which costs a store several
//! times as much as sorted ones. So the table is scanned in [runs](Run), whose entries are written in their own order.
//!
//! All writers maintain the index by then: they add the entries of their new values, and delete those of the old ones. But a
//! row may change between the scan and the write of its entry, which is then *stale*.
//!
//! - Nobody reads an ordinary index before it is public. Its entries are written as scanned, and a second scan finds the
//!   stale ones. That costs far less than a lookup of each row.
//! - Writers check a unique index, where a stale entry would be a false duplicate. So each batch looks its rows up again.
//!
//! Those lookups need no locks: a writer that changes whether an entry is stale writes its key, and so conflicts with the batch.

mod run;

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use expr::program::Program;

use super::batch::{Pairs, Part, in_parts};
use super::edit::Editor;
use crate::catalog::{Index, Table};
use crate::codec::key;
use crate::codec::range::{KeyRange, successor};
use crate::datum::Value;
use crate::error::Result;
use crate::store::rows::{Row, checked};
use crate::store::{Cursor, Txn};
use run::Run;

/// Bytes of rows after which a batch that looks them up ends.
const BATCH_ROW_BYTES: usize = 1 << 20;

/// Bytes after which a scan takes a new timestamp, so that the safe point does not pass it.
const SNAPSHOT_BYTES: usize = 16 << 20;

/// Adds the missing entries of the indexes that are not public yet.
pub(super) fn backfill(editor: &Editor<'_>, table: &Arc<Table>) -> Result<()> {
    let mut indexes = table.indexes.iter().filter(|it| !it.is_public());
    indexes.try_for_each(|index| Backfill { editor, table, index, original: None }.fill())
}

/// Fills the ordinary indexes of the copy of a frozen table. Nobody else writes its rows, so no entry is stale.
pub(super) fn fill_copy(
    editor: &Editor<'_>,
    original: &Arc<Table>,
    table: &Arc<Table>,
) -> Result<()> {
    let (mut indexes, original) = (table.indexes.iter().filter(|it| !it.is_unique), Some(original));
    indexes.try_for_each(|index| Backfill { editor, table, index, original }.fill())
}

/// The backfill of one index.
struct Backfill<'a> {
    editor: &'a Editor<'a>,
    table: &'a Arc<Table>,
    index: &'a Index,
    /// The frozen table, if `table` is its copy. The catalog has only the former.
    original: Option<&'a Arc<Table>>,
}

impl Backfill<'_> {
    fn fill(&self) -> Result<()> {
        let mut rest = Some(KeyRange::with_prefix(key::row_key(self.table.id, &[])));
        while let Some(range) = rest {
            rest = self.fill_run(range)?;
        }
        Ok(())
    }

    /// Adds the entries of one run from the front of a range of rows. Returns the range that is left.
    fn fill_run(&self, range: KeyRange) -> Result<Option<KeyRange>> {
        let mut run = Run::new(key::index_prefix(self.table.id, self.index.id));
        // The sizes of rows bound the batches that look them up.
        let columns = self.original.map(|_| self.columns());
        let rest = self.scan(range, columns, |entry, handle, row_bytes| {
            run.push(entry, handle, row_bytes);
            if run.is_full() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        let Editor { store, options } = self.editor;
        let (is_short, sort) = (run.is_short(), move || (run.by_entry(), run));
        let (order, run) =
            if is_short { sort() } else { store.compute(&options.interrupt, sort)? };
        if self.index.is_unique {
            self.write(run.batches(order, BATCH_ROW_BYTES), |txn, it| self.add_unique(txn, it))?;
        } else {
            self.write(run.batches(order, usize::MAX), add_scanned)?;
            if self.original.is_none() {
                let changed = run.batches(self.find_changed(&run)?, BATCH_ROW_BYTES);
                self.write(changed, |txn, it| self.remove_stale(txn, it))?;
            }
        }
        Ok(rest)
    }

    /// Returns the ids of the index's columns, ascending.
    fn columns(&self) -> Vec<u32> {
        let mut ids =
            Vec::from_iter(self.index.columns.iter().map(|at| self.table.columns[*at].id));
        ids.sort_unstable();
        ids
    }

    /// Passes the entry, the handle and the size of each row in a range to `visit`. After a break it finishes the page, and
    /// returns the range that is left. Given `columns`, the stores return only those.
    fn scan(
        &self,
        range: KeyRange,
        columns: Option<Vec<u32>>,
        mut visit: impl FnMut(&[u8], &[u8], usize) -> ControlFlow<()>,
    ) -> Result<Option<KeyRange>> {
        let (Backfill { editor, table, index, .. }, mut program) = (self, Program::default());
        (program.has_keys, program.outputs) = (true, columns);
        let prefix = key::index_prefix(table.id, index.id);
        let (mut entry, mut values) = (prefix.clone(), vec![Value::Null; table.columns.len()]);
        let (mut rest, mut is_done) = (Some(range), false);
        while let Some(range) = rest.take_if(|_| !is_done) {
            let (mut cursor, mut bytes) = (Cursor::new(range, false, None), 0);
            cursor.push_down(program.encode());
            Txn::begin(editor.store, editor.options.clone())?.read(|txn| {
                while !is_done
                    && bytes < SNAPSHOT_BYTES
                    && let Some(pairs) = cursor.next_page(txn)?
                {
                    for (row_key, stored) in pairs {
                        table
                            .decode_into(&stored, &mut values, |at| index.columns.contains(&at))?;
                        entry.truncate(prefix.len());
                        table.append_entry(&mut entry, index, &values, &row_key);
                        let handle = &row_key[key::ROW_PREFIX_BYTES..];
                        is_done |= visit(&entry, handle, stored.len()).is_break();
                        bytes += row_key.len() + stored.len();
                    }
                    txn.options.interrupt.check()?;
                }
                Ok(())
            })?;
            rest = cursor.has_more().then(|| cursor.rest());
        }
        Ok(rest)
    }

    /// Returns the positions of the rows of a run that are deleted, or have another entry now.
    fn find_changed(&self, run: &Run) -> Result<Vec<u32>> {
        let Some(last) = run.len().checked_sub(1) else { return Ok(Vec::new()) };
        let row_key = |at| key::row_key(self.table.id, run.handle(at));
        let range = KeyRange { start: row_key(0), end: successor(row_key(last)) };
        let (mut changed, mut unseen) = (Vec::new(), (0..run.len()).peekable());
        self.scan(range, Some(self.columns()), |entry, handle, _| {
            // An entry ends with its handle, so that of a deleted row differs too.
            let passed = std::iter::from_fn(|| unseen.next_if(|at| run.handle(*at) <= handle));
            changed.extend(passed.filter(|at| !run.has_entry(*at, entry)));
            ControlFlow::Continue(())
        })?;
        changed.extend(unseen);
        Ok(changed)
    }

    /// Passes batches of entries and their handles to `work`, each in a transaction.
    fn write(
        &self,
        batches: impl Iterator<Item = Pairs>,
        work: impl Fn(&mut Txn, Pairs) -> Result<()>,
    ) -> Result<()> {
        in_parts(self.editor, batches.map(Part::Given), |txn, entries| {
            txn.depend_on(self.original.unwrap_or(self.table))?;
            work(txn, entries)
        })
    }

    /// Returns each entry with its row, or with `None` if it is stale.
    fn look_up(&self, txn: &mut Txn, mut entries: Pairs) -> Result<Vec<(Bytes, Option<Row>)>> {
        entries.sort_unstable_by(|one, other| one.1.cmp(&other.1));
        let keys: Vec<Bytes> =
            entries.iter().map(|(_, handle)| key::row_key(self.table.id, handle).into()).collect();
        let mut found = Vec::with_capacity(keys.len());
        for ((stored, key), (entry, _)) in txn.get_many(&keys)?.into_iter().zip(keys).zip(entries) {
            let row = stored.map(|it| Row::decode(self.table, (key, it))).transpose()?;
            let row = row.filter(|it| it.index_key(self.table, self.index) == entry);
            found.push((entry, row));
        }
        Ok(found)
    }

    /// Deletes the entries that are still stale: a writer may have changed a row back.
    fn remove_stale(&self, txn: &mut Txn, entries: Pairs) -> Result<()> {
        let mut stale = self.look_up(txn, entries)?.into_iter().filter(|(_, row)| row.is_none());
        stale.try_for_each(|(entry, _)| txn.set(entry, None))
    }

    fn add_unique(&self, txn: &mut Txn, entries: Pairs) -> Result<()> {
        let found = self.look_up(txn, entries)?;
        let current =
            Vec::from_iter(found.into_iter().filter_map(|(entry, row)| Some((entry, row?))));
        let keys = current.iter().map(|it| checked(it.0.clone())).collect::<Result<_>>()?;
        txn.prefetch(keys, Vec::new())?;
        for (entry, row) in current {
            match txn.get(&entry)? {
                None => txn.set(entry, Some(row.handle()))?,
                Some(handle) if handle == row.handle() => {}
                Some(_) => return Err(row.duplicate_error(self.table, Some(self.index))),
            }
        }
        Ok(())
    }
}

/// Writes entries of an ordinary index. Each contains its handle, so one that is there already is the same.
fn add_scanned(txn: &mut Txn, entries: Pairs) -> Result<()> {
    entries.into_iter().try_for_each(|(entry, handle)| txn.set(checked(entry)?, Some(handle)))
}
