//! Writes rows together with their index entries.

use bytes::Bytes;

use super::buffer::Entry;
use super::txn::Txn;
use crate::catalog::{Index, IndexState, Table};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Error, Result, bail, error};

/// Maximum sizes of an encoded row and of a key, in bytes.
const ROW_BYTES_MAX: usize = 6 << 20;
const KEY_BYTES_MAX: usize = 8 << 10;

/// A row of a table.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) key: Bytes,
    pub(crate) values: Vec<Value>,
}

/// A stored row that has the same value in a unique key.
pub(crate) struct Duplicate {
    pub(crate) key: Bytes,
    pub(crate) error: Error,
    /// The [rank](Table::rank) of that key.
    pub(crate) rank: usize,
}

impl Row {
    pub(crate) fn decode(table: &Table, (key, stored): (Bytes, Bytes)) -> Result<Row> {
        Ok(Row { key, values: table.decode_row(&stored)? })
    }

    pub(crate) fn handle(&self) -> Bytes {
        self.key.slice(key::ROW_PREFIX_BYTES..)
    }

    pub(crate) fn index_key(&self, table: &Table, index: &Index) -> Bytes {
        table.index_key(index, &self.values, &self.key)
    }

    /// Returns the keys that must be free before this row replaces `old`, each with its index.
    pub(crate) fn claims<'a>(
        &self,
        table: &'a Table,
        old: Option<&Row>,
    ) -> Vec<(Bytes, Option<&'a Index>)> {
        let primary = (!table.primary_key.is_empty()).then_some(None);
        let unique = table
            .indexes
            .iter()
            .filter(|it| it.state != IndexState::DeleteOnly && it.constrains(&self.values));
        let key = |row: &Row, index: Option<&Index>| {
            index.map_or_else(|| row.key.clone(), |it| row.index_key(table, it))
        };
        let claims =
            primary.into_iter().chain(unique.map(Some)).map(|index| (key(self, index), index));
        claims
            .filter(|(claimed, index)| old.is_none_or(|old| key(old, *index) != claimed))
            .collect()
    }

    pub(crate) fn duplicate_error(&self, table: &Table, index: Option<&Index>) -> Error {
        let (name, columns) =
            index.map_or(("PRIMARY", &table.primary_key), |it| (&it.name, &it.columns));
        let declared = index.or_else(|| table.declaration(name));
        let shown = |at: &usize| {
            let style = declared.map(|it| it.style(&table.columns[*at])).unwrap_or_default();
            style.cut(&self.values[*at]).to_text().into_owned()
        };
        let values: Vec<_> = columns.iter().map(shown).collect();
        error!(
            DuplicateEntry,
            "Duplicate entry '{:.192}' for key '{}.{name}'",
            values.join("-"),
            table.name.table
        )
    }
}

impl Txn {
    /// Creates a row from values, deriving or generating its key.
    pub(crate) fn new_row(&self, table: &Table, values: Vec<Value>) -> Result<Row> {
        let generate = || -> Result<Bytes> {
            let handle = Value::Int(self.allocate_handle(table.id)?);
            Ok(key::row_key(table.id, &key::of([&handle])).into())
        };
        Ok(Row { key: table.row_key(&values).map_or_else(generate, Ok)?, values })
    }

    /// Finds a row that keeps `new` from replacing `old`.
    pub(crate) fn find_duplicate(
        &mut self,
        table: &Table,
        old: Option<&Row>,
        new: &Row,
    ) -> Result<Option<Duplicate>> {
        let mut first: Option<Duplicate> = None;
        for (claimed, index) in new.claims(table, old) {
            if let Some(value) = self.get(&checked(claimed.clone())?)?
                && first.as_ref().is_none_or(|it| table.rank(index) < it.rank)
            {
                let key =
                    if index.is_some() { key::row_key(table.id, &value).into() } else { claimed };
                first = Some(Duplicate {
                    key,
                    error: new.duplicate_error(table, index),
                    rank: table.rank(index),
                });
            }
        }
        Ok(first)
    }

    /// Inserts, replaces or deletes a row. The caller has looked for duplicates.
    pub(crate) fn write_row(
        &mut self,
        table: &Table,
        old: Option<&Row>,
        new: Option<&Row>,
    ) -> Result<()> {
        *self.changes.entry(table.id).or_default() += 1;
        let new_row = new;
        for index in &table.indexes {
            let entry = |row: &Row| (row.index_key(table, index), row.handle());
            let (old, new) =
                (old.map(entry), new.filter(|_| index.state != IndexState::DeleteOnly).map(entry));
            if let Some((key, handle)) = old.clone().filter(|_| old == new) {
                // The row may be newer than the snapshot, and later reads of the index must find it.
                if self.follows_commits() && index.is_public() && !self.buffer.is_dirty(&key)? {
                    self.buffer.insert(key, Entry { value: Some(handle), is_dirty: false })?;
                }
                continue;
            }
            if let Some((key, handle)) = old {
                // Until a unique index is complete, the entry may be that of another row with the same values.
                // Writing it back still conflicts with a backfill that has read this row.
                let stored =
                    if index.is_unique && !index.is_public() { self.get(&key)? } else { None };
                let twin = stored.filter(|it| *it != handle);
                // Under a new handle it would take its twin's entry, and the backfill would miss both.
                let keeps_key = new.as_ref().is_some_and(|(new, _)| *new == key);
                if let Some(row) = new_row.filter(|_| twin.is_some() && keeps_key) {
                    return Err(row.duplicate_error(table, Some(index)));
                }
                self.write_entry(index, key, twin)?;
            }
            if let Some((key, handle)) = new {
                self.write_entry(index, key, Some(handle))?;
            }
        }
        if let Some(old) = old.filter(|old| new.is_none_or(|new| new.key != old.key)) {
            self.set(old.key.clone(), None)?;
        }
        let Some(new) = new else { return Ok(()) };
        match table.encode_row(&new.values) {
            encoded if encoded.len() > ROW_BYTES_MAX => {
                bail!(RowTooLarge, "Row size too large; the maximum is {ROW_BYTES_MAX} bytes")
            }
            // Nobody else knows a handle that was just generated, so it needs no lock.
            encoded if old.is_none() && table.primary_key.is_empty() => {
                self.set_unlocked(new.key.clone(), Some(encoded))
            }
            encoded => self.set(new.key.clone(), Some(encoded)),
        }
    }

    fn write_entry(&mut self, index: &Index, key: Bytes, value: Option<Bytes>) -> Result<()> {
        let key = checked(key)?;
        // Other entries contain their handle, so the lock of the row protects them.
        if index.is_unique { self.set(key, value) } else { self.set_unlocked(key, value) }
    }
}

/// Returns a key unless it is too long.
pub(crate) fn checked(key: Bytes) -> Result<Bytes> {
    if key.len() > KEY_BYTES_MAX {
        bail!(KeyTooLong, "Specified key was too long; max key length is {KEY_BYTES_MAX} bytes");
    }
    Ok(key)
}
