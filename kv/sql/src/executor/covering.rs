//! Index scans that need no rows, since their entries have all the columns that the query reads.

use bytes::Bytes;

use super::Executor;
use crate::codec::range::KeyRange;
use crate::codec::{entry, key};
use crate::datum::Value;
use crate::error::{Error, Result};
use crate::plan::{Scan, TableRef};
use crate::store::rows::Row;

impl Executor<'_> {
    /// Whether a scan reads nothing but index entries.
    pub(super) fn is_covered(&self, scan: &Scan) -> bool {
        !scan.source.is_locking && scan.covers(|at| self.reads(scan.source.first + at))
    }

    pub(super) fn has_written_rows(&mut self, source: &TableRef) -> Result<bool> {
        self.txn()?.has_written(&KeyRange::with_prefix(key::row_key(source.table.id, &[])))
    }

    /// Whether an entry of the snapshot belongs to a row of which the transaction has written a newer version, with another
    /// entry.
    pub(super) fn is_outdated(
        &mut self,
        scan: &Scan,
        pair @ (entry, _): &(Bytes, Bytes),
    ) -> Result<bool> {
        let (table, Some(index)) = (&scan.source.table, scan.index) else { return Ok(false) };
        let key = scan.row_key(pair)?;
        let Some(written) = self.txn()?.written(&key)? else { return Ok(false) };
        let row = written.map(|it| Row::decode(table, (key, it))).transpose()?;
        Ok(row.is_none_or(|it| it.index_key(table, &table.indexes[index]) != entry))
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
