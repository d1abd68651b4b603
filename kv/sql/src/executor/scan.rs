//! Reads the rows of a table: its [ranges](super::ranges) become gets or scans.

use std::rc::Rc;

use bytes::Bytes;
use expr::program::decode_group;
use foldhash::{HashSet, HashSetExt};

use super::program::span_of;
use super::{Consumer, Executor};
use crate::codec::range::KeyRange;
use crate::datum::Value;
use crate::error::{Kind, Result};
use crate::plan::{Reduction, Scan, TableRef};
use crate::store::Cursor;
use crate::store::rows::{Row, checked};

/// Maximum number of rows that are fetched by their keys at once.
pub(super) const FETCH_ROWS: usize = 256;

impl<'a> Executor<'a> {
    pub(super) fn scan(&mut self, scan: &Scan, consume: Consumer<'_, 'a>) -> Result<bool> {
        if self.is_rehearsing && (scan.source.is_locking || !self.has_fetched(scan)) {
            self.end_rehearsal()?;
        }
        if !self.is_rehearsing {
            self.idle.note_run(scan);
        }
        self.txn()?.will_read(&scan.source.table)?;
        self.note_scan(scan.source.table.id);
        let certain = scan.bounds_before_subquery();
        let (mut ranges, _memory, is_point_get) = match self.held_ranges(scan) {
            Ok((ranges, memory)) => {
                (ranges, Some(memory), scan.is_point_get() && !self.has_coarse_key(scan)?)
            }
            Err(error) if error.kind != Kind::OutOfMemory || certain.len() == scan.bounds.len() => {
                return Err(error);
            }
            // The filter tests the subquery for each row instead.
            _ => (self.ranges_within(scan, certain)?, None, false),
        };
        if ranges.is_empty() {
            return Ok(true);
        }
        if scan.offset > 0 {
            return self.scan_from_offset(scan, ranges, consume);
        }
        if let Some(mut pairs) = self.fetched_pairs(scan, &ranges) {
            if scan.is_reverse {
                pairs.reverse();
            }
            return match scan.turn {
                Some(columns) => self.produce_turning((scan, columns), pairs, consume),
                None => self.produce_all(scan, &pairs, consume),
            };
        }
        if let Some(columns) = scan.turn {
            return self.scan_turning((scan, columns), ranges, consume);
        }
        if let Some(leap) = scan.leap {
            return self.leap((scan, leap), ranges, consume);
        }
        if !is_point_get {
            return self.scan_ranges(scan, ranges, consume);
        }
        if scan.is_reverse {
            ranges.reverse();
        }
        // A key that is too long was never stored.
        let keys: Vec<Bytes> =
            ranges.into_iter().filter_map(|it| checked(it.start.into()).ok()).collect();
        let get = |executor: &mut Self, keys: &[Bytes]| executor.get(scan, keys, consume);
        match scan.index {
            Some(_) => self.each(keys.chunks(FETCH_ROWS), get),
            None => self.each_fetch(scan, &keys, get),
        }
    }

    /// Produces the rows in some sorted ranges.
    pub(super) fn scan_ranges(
        &mut self,
        scan: &Scan,
        mut ranges: Vec<KeyRange>,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let span = span_of(&ranges);
        if scan.is_reverse {
            ranges.reverse();
        }
        self.update_join_filters(scan);
        let cursor = self.cursor(scan, &span, ranges)?;
        let mut cursor = self.fetched_cursor(scan, &cursor).unwrap_or(cursor);
        let (mut pages, mut rows) = (0_usize, 0);
        while let Some(pairs) = self.next_page(&mut cursor)? {
            if !self.produce_all(scan, &pairs, consume)? {
                return Ok(false);
            }
            (pages, rows) = (pages + 1, rows + pairs.len());
            // Its subqueries may have run by now, or it is long enough to leave out more of the transaction's writes.
            let may_improve = match scan.pushed.pending.is_empty() {
                true => pages == 1 && is_reduced(scan) && self.txn()?.has_written(&span)?,
                false => pages.is_power_of_two(),
            };
            if cursor.has_more() && (self.update_join_filters(scan) || may_improve) {
                self.push_down(scan, &span, &mut cursor, rows)?;
            }
        }
        Ok(true)
    }

    /// Returns the next pairs of a cursor. A rehearsal gets only those that were fetched.
    pub(super) fn next_page(&mut self, cursor: &mut Cursor) -> Result<Option<Vec<(Bytes, Bytes)>>> {
        if cursor.has_more() && !cursor.has_page() {
            self.end_rehearsal()?;
        }
        cursor.next_page(self.txn()?)
    }

    /// Returns a cursor over the ranges of a scan, which are in its order and lie within `span`.
    pub(super) fn cursor(
        &mut self,
        scan: &Scan,
        span: &KeyRange,
        ranges: Vec<KeyRange>,
    ) -> Result<Cursor> {
        let mut cursor = Cursor::over(ranges, scan.is_reverse, scan.expected);
        self.push_down(scan, span, &mut cursor, 0).map(|()| cursor)
    }

    /// Sets the program that a cursor sends to the stores, if one saves work. `span` covers all ranges of the scan.
    fn push_down(
        &mut self,
        scan: &Scan,
        span: &KeyRange,
        cursor: &mut Cursor,
        rows_read: usize,
    ) -> Result<()> {
        let is_long = scan.expected.is_none_or(|it| it > FETCH_ROWS);
        let takes_program = scan.takes_program()
            || is_long && (self.is_covered(scan) || scan.has_handles_in_keys());
        if !(takes_program || cursor.has_several_ranges())
            || !self.resources.pushes_down
            || self.txn()?.is_serializable()
        {
            return Ok(());
        }
        let is_merged = self.txn()?.has_written(span)?
            && !(is_reduced(scan) && cursor.leave_out_writes(self.txn()?)?);
        let program = match scan.index {
            // The entries of rows that the transaction has written have to be checked.
            Some(_) if is_merged || self.has_written_rows(&scan.source)? => self.plain_program(),
            Some(_) if !takes_program || !self.is_covered(scan) => self.projecting_program(scan),
            _ => self.program(scan, is_merged, rows_read),
        };
        program.into_iter().for_each(|it| cursor.push_down(it));
        cursor.share_requests(!is_merged);
        Ok(())
    }

    /// Produces the rows of several scans of a table, each once.
    pub(super) fn merge(&mut self, scans: &[Scan], consume: Consumer<'_, 'a>) -> Result<bool> {
        let (mut seen, mut memory) = (HashSet::new(), self.memory.sibling());
        self.each(scans, |executor, scan| {
            executor.scan(scan, &mut |executor| {
                let key = executor.slots[scan.source.key_slot()].to_bytes().into_owned();
                let bytes = key.len();
                Ok(!seen.insert(key) || memory.add(bytes).and_then(|()| consume(executor))?)
            })
        })
    }

    /// Produces the rows for whole keys of a scan.
    fn get(&mut self, scan: &Scan, keys: &[Bytes], consume: Consumer<'_, 'a>) -> Result<bool> {
        let widths = &self.resources.store.widths;
        let is_guarded = scan.source.is_guarded && self.has_parent_rows(scan.source.table.id);
        let (fetched, txn, mut pairs) = (self.fetched_values(scan, keys), self.txn()?, Vec::new());
        let values = match fetched {
            Some(values) => values,
            None if scan.source.is_locking => txn.get_to_lock(keys, is_guarded)?,
            None => txn.get_many(keys)?,
        };
        if scan.index.is_none() {
            widths.note(&scan.source.table, &values);
        }
        for (key, value) in keys.iter().cloned().zip(values) {
            // Like InnoDB, a locking statement also locks a key that is absent, or fails other conditions.
            if scan.source.is_locking && (scan.index.is_none() || value.is_none()) {
                txn.lock(key.clone())?;
            }
            pairs.extend(value.map(|value| (key, value)));
        }
        self.produce_all(scan, &pairs, consume)
    }

    pub(super) fn produce_all(
        &mut self,
        scan: &Scan,
        pairs: &[(Bytes, Bytes)],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        self.each_fetch(scan, pairs, |executor, pairs| executor.produce(scan, pairs, consume))
    }

    /// Passes on keys or entries in parts whose rows may be read at once.
    fn each_fetch<T>(
        &mut self,
        scan: &Scan,
        mut rest: &[T],
        mut produce: impl FnMut(&mut Self, &[T]) -> Result<bool>,
    ) -> Result<bool> {
        let widths = &self.resources.store.widths;
        let parts = std::iter::from_fn(|| {
            let count = widths.rows_of(&scan.source.table, rest.len().min(FETCH_ROWS));
            rest.split_off(..count).filter(|it| !it.is_empty())
        });
        self.each(parts, &mut produce)
    }

    /// Produces the rows for a few pairs of the scanned key.
    fn produce(
        &mut self,
        scan: &Scan,
        pairs: &[(Bytes, Bytes)],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (source, table) = (&scan.source, &scan.source.table);
        self.scanned += pairs.len();
        let Some(index) = scan.index else {
            return self.each(pairs, |executor, (key, stored)| {
                let first = executor.open_group(scan, stored);
                executor.read_row(source, key.clone(), first.as_ref().unwrap_or(stored))?;
                consume(executor)
            });
        };
        if self.is_covered(scan) {
            let has_written = self.has_written_rows(source)?;
            return self.each(pairs, |executor, pair @ (entry, value)| {
                if has_written && executor.is_outdated(scan, pair)? {
                    return Ok(true);
                }
                let first = executor.open_group(scan, value);
                executor.read_entry(
                    scan,
                    entry,
                    scan.handle(entry, first.as_ref().unwrap_or(value))?,
                )?;
                consume(executor)
            });
        }
        let keys = pairs.iter().map(|it| scan.row_key(it)).collect::<Result<Vec<Bytes>>>()?;
        let rows = match self.fetched_values(scan, &keys) {
            Some(rows) => rows,
            None => self.txn()?.get_many(&keys)?,
        };
        self.resources.store.widths.note(table, &rows);
        // The entries and the rows are of one snapshot, so they agree.
        if !source.is_locking && !scan.is_point_get() && !self.has_written_rows(source)? {
            let pairs = keys.into_iter().zip(rows).filter_map(|(key, row)| Some((key, row?)));
            return self.each(pairs, |executor, (key, stored)| {
                executor.read_row(source, key, &stored).and_then(|()| consume(executor))
            });
        }
        self.each(pairs.iter().zip(keys).zip(rows), |executor, (((entry, _), key), stored)| {
            // An entry of the snapshot is outdated if this transaction has written a newer version of its row.
            match stored.map(|it| Row::decode(table, (key, it))).transpose()? {
                Some(mut row) if row.index_key(table, &table.indexes[index]) == entry => {
                    executor.slots[source.columns()].swap_with_slice(&mut row.values);
                    executor.slots[source.key_slot()] = Value::Bytes(row.key);
                    consume(executor)
                }
                _ => {
                    executor.txn()?.miss_row();
                    Ok(true)
                }
            }
        })
    }

    /// Fills those slots of a table that the statement reads.
    fn read_row(&mut self, source: &TableRef, key: Bytes, stored: &[u8]) -> Result<()> {
        let read = self.read_slots.get(source.columns()).unwrap_or_default();
        let is_read = |at| read.get(at).is_none_or(|it| *it);
        self.slots[source.key_slot()] = Value::Bytes(key);
        source.table.decode_into(stored, &mut self.slots[source.columns()], is_read)
    }

    /// Takes the partial results of a value that stands for a group, and returns its first row. `None` for a plain row.
    fn open_group(&mut self, scan: &Scan, stored: &[u8]) -> Option<Bytes> {
        let is_grouped = matches!(scan.pushed.reduction, Some(Reduction::Groups(..)));
        let (first, partials) = is_grouped.then(|| decode_group(stored)).flatten().unzip();
        self.partials = partials.filter(|it| !it.is_empty()).map(Rc::from);
        first
    }
}

/// Whether the stores reduce the rows of a table, by a program that stays the same.
fn is_reduced(scan: &Scan) -> bool {
    scan.index.is_none() && scan.pushed.reduction.is_some() && scan.pushed.pending.is_empty()
}
