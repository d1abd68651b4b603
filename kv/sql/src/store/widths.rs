//! The number of rows that are read by their keys at once: [`Widths`]. An answer to such a read has no limit in bytes.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::catalog::Table;
use crate::datum::{Length, Type};

/// Approximate bytes of the rows of one read.
const READ_BYTES: usize = 8 << 20;

/// Rows of the first read of a table that may have long ones.
const FIRST_ROWS: usize = 16;

/// Number of tables at which all are forgotten, since dropped ones would stay.
const TABLES_MAX: usize = 4096;

/// Bytes of a recent long row, by the id of a table that may have long ones.
#[derive(Debug, Default)]
pub(crate) struct Widths(Mutex<HashMap<u64, usize>>);

impl Widths {
    /// Returns how many of some rows to read next.
    pub(crate) fn rows_of(&self, table: &Table, wanted: usize) -> usize {
        if wanted <= 1 || !may_be_wide(table) {
            return wanted;
        }
        self.0.lock().get(&table.id).map_or(FIRST_ROWS, |it| READ_BYTES / (it + 1)).clamp(1, wanted)
    }

    /// Takes note of the rows that one read has returned.
    pub(crate) fn note(&self, table: &Table, rows: &[Option<Bytes>]) {
        let lengths = rows.iter().flatten().map(Bytes::len);
        let (count, bytes) = (lengths.clone().count(), lengths.sum::<usize>());
        if count == 0 || !may_be_wide(table) {
            return;
        }
        let mut tables = self.0.lock();
        if tables.len() == TABLES_MAX {
            tables.clear();
        }
        // Short rows lower it only slowly, since long ones may follow.
        let width = tables.entry(table.id).or_default();
        *width = (bytes / count).max(*width / 2);
    }
}

fn may_be_wide(table: &Table) -> bool {
    table.columns.iter().any(|it| match it.ty {
        Type::Text(Length::Large(limit), _) | Type::Bytes(Length::Large(limit)) => limit > 0xffff,
        _ => it.ty == Type::Json,
    })
}
