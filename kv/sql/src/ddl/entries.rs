//! The entries of a whole index: filling a new one, and checking the others.
//!
//! Entries that arrive in the order of the rows each land in another place of the index, which costs a store several
//! times as much as sorted ones. So a new index is filled in *runs*: a first pass sorts some rows by their entries, and a
//! second one reads them again in that order, and writes the entries. The first pass decides only the order.

use std::sync::Arc;

use bytes::Bytes;

use super::batch::{Part, in_parts};
use super::edit::Editor;
use crate::catalog::{Index, Table};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::store::rows::{Row, checked};
use crate::store::{Cursor, Txn};

/// Memory of a run in bytes.
const RUN_BYTES: usize = 32 << 20;

/// Bytes of rows after which a batch ends.
const BATCH_ROW_BYTES: usize = 1 << 20;

/// The same for its entries and row keys. A larger commit takes several requests, and so two phases.
const BATCH_KEY_BYTES: usize = 128 << 10;

/// A row of a run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    entry: Box<[u8]>,
    row_key: Box<[u8]>,
    row_bytes: usize,
}

/// Adds the missing entries of the indexes that are not public yet.
///
/// Rows need no locks: a writer that makes an entry obsolete deletes its key, and so conflicts with the batch. A writer
/// that adds a row after the first pass adds its entry, too.
pub(super) fn backfill(editor: &Editor<'_>, table: &Arc<Table>) -> Result<()> {
    for index in table.indexes.iter().filter(|it| !it.is_public()) {
        let mut rest = Some(KeyRange::with_prefix(key::row_key(table.id, &[])));
        while rest.is_some() {
            let run = next_run(editor, table, index, &mut rest)?;
            in_parts(editor, batches(run), |txn, pairs| {
                txn.depend_on(table)?;
                add_entries(txn, table, index, &decode(table, pairs)?)
            })?;
        }
    }
    Ok(())
}

/// Takes the rows of a run from the front of a range, and sorts them.
fn next_run(
    editor: &Editor<'_>,
    table: &Table,
    index: &Index,
    rest: &mut Option<KeyRange>,
) -> Result<Vec<Place>> {
    let (mut run, mut bytes) = (Vec::new(), 0);
    while let Some(range) = rest.take_if(|_| bytes < RUN_BYTES) {
        let mut txn = Txn::begin(editor.store, editor.options.clone())?;
        let pairs;
        (pairs, *rest) = txn.read(|txn| Part::Range(range).read(txn))?;
        for pair in pairs {
            let (row_bytes, row) = (pair.1.len(), Row::decode(table, pair)?);
            let entry = row.index_key(table, index);
            bytes += size_of::<Place>() + entry.len() + row.key.len();
            run.push(Place { entry: entry[..].into(), row_key: row.key[..].into(), row_bytes });
        }
    }
    editor.store.compute(&editor.options.interrupt, move || {
        run.sort_unstable();
        run
    })
}

fn batches(run: Vec<Place>) -> impl Iterator<Item = Part> {
    let mut places = run.into_iter();
    std::iter::from_fn(move || {
        let (mut keys, mut key_bytes, mut row_bytes) = (Vec::new(), 0, 0);
        while key_bytes < BATCH_KEY_BYTES
            && row_bytes < BATCH_ROW_BYTES
            && let Some(place) = places.next()
        {
            key_bytes += place.entry.len() + place.row_key.len();
            row_bytes += place.row_bytes;
            keys.push(Bytes::from(place.row_key));
        }
        keys.sort_unstable();
        (!keys.is_empty()).then_some(Part::Keys(keys))
    })
}

fn add_entries(txn: &mut Txn, table: &Table, index: &Index, rows: &[Row]) -> Result<()> {
    let keys: Vec<Bytes> =
        rows.iter().map(|it| checked(it.index_key(table, index))).collect::<Result<_>>()?;
    if !index.is_unique {
        // The key contains the handle, so an entry that is there already is the same.
        return rows.iter().zip(keys).try_for_each(|(row, key)| txn.set(key, Some(row.handle())));
    }
    txn.prefetch(keys.clone())?;
    for (row, key) in rows.iter().zip(keys) {
        match txn.get(&key)? {
            None => txn.set(key, Some(row.handle()))?,
            Some(handle) if handle == row.handle() => {}
            Some(_) => return Err(row.duplicate_error(table, Some(index))),
        }
    }
    Ok(())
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
