//! Index scans that need no rows, since their entries have all the columns that the query reads.

use super::Executor;
use crate::codec::range::KeyRange;
use crate::codec::{entry, key};
use crate::datum::Value;
use crate::error::{Error, Result};
use crate::plan::{Scan, TableRef};

impl Executor<'_> {
    /// Whether a scan reads nothing but index entries.
    pub(super) fn is_covered(&mut self, scan: &Scan) -> Result<bool> {
        let source = &scan.source;
        if source.is_locking || !scan.covers(|at| self.reads(source.first + at)) {
            return Ok(false);
        }
        Ok(!self.has_written_rows(source)?)
    }

    /// Whether the transaction has written a table. Then only its row tells whether an entry is outdated.
    pub(super) fn has_written_rows(&mut self, source: &TableRef) -> Result<bool> {
        self.txn()?.has_written(&KeyRange::with_prefix(key::row_key(source.table.id, &[])))
    }

    /// Fills the slots of a [covered](Executor::is_covered) scan from an entry and its handle.
    pub(super) fn read_entry(&mut self, scan: &Scan, stored: &[u8], handle: &[u8]) -> Result<()> {
        let (source, table) = (&scan.source, &scan.source.table);
        let cells = stored.get(key::INDEX_PREFIX_BYTES..).unwrap_or_default();
        for (columns, mut cells) in [(scan.key_columns(), cells), (&table.primary_key, handle)] {
            for at in columns.iter().take_while(|at| entry::is_delimited(&table.columns[**at].ty)) {
                let corrupt = || Error::corrupt(&format!("an index entry of '{}'", table.name));
                let cell = entry::take(&mut cells).ok_or_else(corrupt)?;
                if self.reads(source.first + at) {
                    let value = entry::read(cell, &table.columns[*at].ty);
                    self.slots[source.first + at] = value.ok_or_else(corrupt)?;
                }
            }
        }
        if self.reads(source.key_slot()) {
            self.slots[source.key_slot()] = Value::Bytes(key::row_key(table.id, handle).into());
        }
        Ok(())
    }
}
