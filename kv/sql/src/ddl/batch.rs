//! Work on all rows of a table: filling a new index, and checking the others.

use std::sync::Arc;

use bytes::Bytes;

use super::edit::Editor;
use crate::catalog::Table;
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::store::rows::{Row, checked};
use crate::store::{Cursor, Txn};

/// The number of keys that one transaction works on.
const BATCH_KEYS: usize = 1024;

/// Passes the pairs with a prefix to `work`, in a transaction for each batch.
pub(super) fn in_batches(
    editor: &Editor<'_>,
    prefix: Vec<u8>,
    mut work: impl FnMut(&mut Txn, Vec<(Bytes, Bytes)>) -> Result<()>,
) -> Result<()> {
    let mut rest = KeyRange::with_prefix(prefix);
    while rest.start < rest.end {
        rest = editor.store.transact(&editor.options, |txn| {
            // The commit compares the definitions that `work` depends on with the cached catalog.
            editor.store.leased_catalog(txn.read_ts)?;
            let mut cursor = Cursor::new(rest.clone(), false, Some(BATCH_KEYS));
            let pairs = cursor.next_page(txn)?.unwrap_or_default();
            work(txn, pairs).map(|()| cursor.rest())
        })?;
    }
    Ok(())
}

/// Adds the missing entries of the indexes that are not public yet.
///
/// Rows need no locks: a writer that makes an entry obsolete deletes its key, and so conflicts with the batch.
pub(super) fn backfill(editor: &Editor<'_>, table: &Arc<Table>) -> Result<()> {
    in_batches(editor, key::row_key(table.id, &[]), |txn, pairs| {
        txn.depend_on(table)?;
        let rows = decode(table, pairs)?;
        for index in table.indexes.iter().filter(|it| !it.is_public()) {
            let keys: Vec<Bytes> =
                rows.iter().map(|it| checked(it.index_key(table, index))).collect::<Result<_>>()?;
            if !index.is_unique {
                // The key contains the handle, so an entry that is there already is the same.
                rows.iter()
                    .zip(keys)
                    .try_for_each(|(row, key)| txn.set(key, Some(row.handle())))?;
                continue;
            }
            txn.prefetch(keys.clone())?;
            for (row, key) in rows.iter().zip(keys) {
                match txn.get(&key)? {
                    None => txn.set(key, Some(row.handle()))?,
                    Some(handle) if handle == row.handle() => {}
                    Some(_) => return Err(row.duplicate_error(table, Some(index))),
                }
            }
        }
        Ok(())
    })
}

/// Compares each index with the rows, in one snapshot. Returns a description of each inconsistent index.
pub(crate) fn check_table(txn: &mut Txn, table: &Table) -> Result<Vec<String>> {
    let scan = |prefix| Cursor::new(KeyRange::with_prefix(prefix), false, None);
    let mut problems = Vec::new();
    for index in table.indexes.iter().filter(|it| it.is_public()) {
        let (mut rows, mut matched, mut entries) = (0, 0, 0);
        let mut cursor = scan(key::row_key(table.id, &[]));
        while let Some(pairs) = cursor.next_page(txn)? {
            let page = decode(table, pairs)?;
            let handles = txn
                .get_many(&page.iter().map(|it| it.index_key(table, index)).collect::<Vec<_>>())?;
            matched += page
                .iter()
                .zip(handles)
                .filter(|(row, handle)| *handle == Some(row.handle()))
                .count();
            rows += page.len();
        }
        let mut cursor = scan(key::index_prefix(table.id, index.id));
        while let Some(pairs) = cursor.next_page(txn)? {
            entries += pairs.len();
        }
        if matched != rows || matched != entries {
            problems.push(format!(
                "Index '{}' has {entries} entries for {rows} rows, and {matched} match",
                index.name
            ));
        }
    }
    Ok(problems)
}

fn decode(table: &Table, pairs: Vec<(Bytes, Bytes)>) -> Result<Vec<Row>> {
    pairs.into_iter().map(|pair| Row::decode(table, pair)).collect()
}
