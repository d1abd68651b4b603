//! The number of rows that are read by their keys at once: [`Widths`]. An answer to such a read has no limit in bytes.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::catalog::Table;
use crate::codec::key;
use crate::datum::{Length, Type};

/// Approximate bytes of the rows of one read.
pub(super) const READ_BYTES: usize = 8 << 20;

/// Rows of the first read of a table that may have long ones.
const FIRST_ROWS: usize = 16;

/// Number of tables at which all are forgotten, since dropped ones would stay.
const TABLES_MAX: usize = 4096;

/// Bytes of a recent long row, by the id of its table; `None` if the reads have found no row yet, as those of new keys do.
#[derive(Debug, Default)]
pub(crate) struct Widths(Mutex<HashMap<u64, Option<usize>>>);

impl Widths {
    /// Returns how many of some rows to read next.
    pub(crate) fn rows_of(&self, table: &Table, wanted: usize) -> usize {
        if wanted <= 1 || !may_be_wide(table) {
            return wanted;
        }
        let width = self.0.lock().get(&table.id).copied().flatten();
        width.map_or(FIRST_ROWS, |it| READ_BYTES / (it + 1)).clamp(1, wanted)
    }

    /// Takes note of the rows that one read has returned.
    pub(crate) fn note(&self, table: &Table, rows: &[Option<Bytes>]) {
        if may_be_wide(table) {
            self.note_rows(table.id, rows);
        }
    }

    /// Whether keys are read at once whatever their rows are.
    pub(super) fn are_few(keys: &[Bytes]) -> bool {
        keys.len() <= FIRST_ROWS
    }

    /// Takes note of a table's definition, which may rule out long rows before any is read.
    pub(super) fn note_table(&self, table: &Table) {
        if !may_be_wide(table) {
            self.note_rows(table.id, &[Some(Bytes::new())]);
        }
    }

    /// Returns how many of some keys to read next. They may be of several tables, any of which may have long rows. The first
    /// `new_keys` are those of new rows, and mostly absent.
    pub(super) fn keys_among(&self, keys: &[Bytes], new_keys: usize) -> usize {
        let (tables, mut bytes) = (self.0.lock(), 0);
        let fits = |(at, key): &(usize, &Bytes)| {
            bytes += match table_of_row(key).map(|id| tables.get(&id)) {
                None => 0,
                Some(Some(Some(width))) => *width,
                Some(Some(None)) if *at < new_keys => 0,
                Some(_) => READ_BYTES / FIRST_ROWS,
            };
            bytes <= READ_BYTES
        };
        keys.iter().enumerate().take_while(fits).count().max(1)
    }

    /// Takes note of the values of such keys.
    pub(super) fn note_keys(&self, keys: &[Bytes], mut values: &[Option<Bytes>]) {
        for keys in keys.chunk_by(|one, next| table_of_row(one) == table_of_row(next)) {
            let rows = values.split_off(..keys.len()).unwrap_or_default();
            table_of_row(&keys[0]).into_iter().for_each(|id| self.note_rows(id, rows));
        }
    }

    fn note_rows(&self, table: u64, rows: &[Option<Bytes>]) {
        let lengths = rows.iter().flatten().map(Bytes::len);
        let average = lengths.clone().sum::<usize>().checked_div(lengths.count());
        let mut tables = self.0.lock();
        if tables.len() == TABLES_MAX {
            tables.clear();
        }
        // Short rows lower it only slowly, since long ones may follow.
        let width = tables.entry(table).or_default();
        *width = average.map(|it| it.max(width.unwrap_or(0) / 2)).or(*width);
    }
}

fn table_of_row(key: &[u8]) -> Option<u64> {
    key::table_of(key).filter(|_| key::is_row_key(key))
}

fn may_be_wide(table: &Table) -> bool {
    table.columns.iter().any(|it| match it.ty {
        Type::Text(Length::Large(limit), _) | Type::Bytes(Length::Large(limit)) => limit > 0xffff,
        _ => it.ty == Type::Json,
    })
}
