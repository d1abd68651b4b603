//! Work on all rows of a table: filling a new index, and checking the others.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use expr::program::Program;

use super::edit::Editor;
use crate::catalog::Table;
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::{Kind, Result, error};
use crate::store::rows::{Row, checked};
use crate::store::{Cursor, Outcome, Txn, TxnOptions};

/// The number of keys that one transaction works on.
const BATCH_KEYS: usize = 1024;

/// Maximum number of batches that are committed while the next one is read.
const COMMITS_MAX: usize = 2;

type Work<'a> = &'a mut dyn FnMut(&mut Txn, Vec<(Bytes, Bytes)>) -> Result<()>;

/// A pass over a range, with a transaction for each batch.
struct Pass<'a> {
    editor: &'a Editor<'a>,
    work: Work<'a>,
    /// Batches whose commits are in flight, oldest first.
    committing: VecDeque<(KeyRange, Option<Outcome>)>,
}

/// Passes the pairs with a prefix to `work`, in a transaction for each batch.
pub(super) fn in_batches(
    editor: &Editor<'_>,
    prefix: Vec<u8>,
    mut work: impl FnMut(&mut Txn, Vec<(Bytes, Bytes)>) -> Result<()>,
) -> Result<()> {
    let mut pass = Pass { editor, work: &mut work, committing: VecDeque::new() };
    let result = pass.run(KeyRange::with_prefix(prefix));
    // After a failure, the caller undoes the work, so no commit may still be on its way.
    pass.committing
        .into_iter()
        .filter_map(|it| it.1)
        .for_each(|it| drop(editor.store.block_on(it)));
    result
}

impl Pass<'_> {
    fn run(&mut self, mut rest: KeyRange) -> Result<()> {
        let (store, options) = (self.editor.store, &self.editor.options);
        let eager =
            TxnOptions { is_optimistic: true, lock_wait: Duration::ZERO, ..options.clone() };
        while rest.start < rest.end {
            if key::is_temporary(&rest.start) {
                rest = store.transact(options, |txn| self.step(txn, &rest))?;
                continue;
            }
            let mut txn = Txn::begin(store, eager.clone())?;
            let Ok(after) = txn.write(|txn| self.step(txn, &rest)) else {
                drop(txn);
                rest = store.transact(options, |txn| self.step(txn, &rest))?;
                continue;
            };
            let end = if after.start < after.end { after.start.clone() } else { rest.end };
            self.committing.push_back((KeyRange { start: rest.start, end }, txn.start_commit()));
            rest = after;
            self.settle(COMMITS_MAX)?;
        }
        self.settle(0)
    }

    /// Waits until no more than `left` commits are in flight. A batch that has failed is repeated with locks.
    fn settle(&mut self, left: usize) -> Result<()> {
        let (store, options) = (self.editor.store, &self.editor.options);
        while self.committing.len() > left
            && let Some((mut range, outcome)) = self.committing.pop_front()
        {
            let lost = |_| Err(error!(Undetermined, "The outcome of a commit is unknown"));
            match outcome.map(|it| store.block_on(it).unwrap_or_else(lost)) {
                Some(Ok(())) => continue,
                // Repeating it could copy its rows twice.
                Some(Err(error)) if error.kind == Kind::Undetermined => return Err(error),
                _ => {}
            }
            while range.start < range.end {
                range = store.transact(options, |txn| self.step(txn, &range))?;
            }
        }
        Ok(())
    }

    /// Works on the first batch of a range. Returns the rest.
    fn step(&mut self, txn: &mut Txn, range: &KeyRange) -> Result<KeyRange> {
        // The commit compares the definitions that `work` depends on with the cached catalog.
        self.editor.store.leased_catalog(txn.read_ts)?;
        let mut cursor = Cursor::new(range.clone(), false, Some(BATCH_KEYS));
        // Even a program that keeps everything makes the stores take their faster way.
        let mut program = Program::default();
        program.has_keys = true;
        cursor.push_down(program.encode());
        let pairs = cursor.next_page(txn)?.unwrap_or_default();
        (self.work)(txn, pairs).map(|()| cursor.rest())
    }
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
