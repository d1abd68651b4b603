//! Work on many keys, with a transaction for each batch.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use super::edit::Editor;
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::{Result, error};
use crate::store::{Cursor, Outcome, Txn, TxnOptions};

/// The number of keys of a range that one transaction works on.
const BATCH_KEYS: usize = 1024;

/// Maximum number of batches that are committed while the next one is read.
const COMMITS_MAX: usize = 2;

pub(super) type Pairs = Vec<(Bytes, Bytes)>;

/// The keys to work on.
pub(super) enum Part {
    /// Any number of batches.
    Range(KeyRange),
    /// One batch. Its pairs are passed on as they are, without a read.
    Given(Pairs),
}

/// A pass over some keys.
struct Pass<'a> {
    editor: &'a Editor<'a>,
    work: &'a mut dyn FnMut(&mut Txn, Pairs) -> Result<()>,
    /// Batches whose commits are in flight, oldest first.
    committing: VecDeque<(Part, Option<Outcome>)>,
}

/// Passes the pairs with a prefix to `work`, in a transaction for each batch.
pub(super) fn in_batches(
    editor: &Editor<'_>,
    prefix: Vec<u8>,
    work: impl FnMut(&mut Txn, Pairs) -> Result<()>,
) -> Result<()> {
    in_parts(editor, [Part::Range(KeyRange::with_prefix(prefix))], work)
}

/// The same for the pairs of some parts.
pub(super) fn in_parts(
    editor: &Editor<'_>,
    parts: impl IntoIterator<Item = Part>,
    mut work: impl FnMut(&mut Txn, Pairs) -> Result<()>,
) -> Result<()> {
    let mut pass = Pass { editor, work: &mut work, committing: VecDeque::new() };
    let result = parts.into_iter().try_for_each(|it| pass.run(it)).and_then(|()| pass.settle(0));
    // After a failure, the caller undoes the work, so no commit may still be on its way.
    pass.committing
        .into_iter()
        .filter_map(|it| it.1)
        .for_each(|it| drop(editor.store.block_on(it)));
    result
}

impl Part {
    /// Reads the first batch. Returns its pairs, and the range that is left, if any.
    fn read(&self, txn: &mut Txn) -> Result<(Pairs, Option<KeyRange>)> {
        match self {
            Part::Range(range) => {
                let mut cursor = Cursor::bulk(range.clone(), Some(BATCH_KEYS));
                let pairs = cursor.next_page(txn)?.unwrap_or_default();
                Ok((pairs, Some(cursor.rest()).filter(|it| it.start < it.end)))
            }
            Part::Given(pairs) => Ok((pairs.clone(), None)),
        }
    }

    /// Returns it without the range that is left after its first batch.
    fn before(self, rest: Option<&KeyRange>) -> Part {
        match (self, rest) {
            (Part::Range(range), Some(rest)) => {
                Part::Range(KeyRange { end: rest.start.clone(), ..range })
            }
            (whole, _) => whole,
        }
    }

    fn is_temporary(&self) -> bool {
        match self {
            Part::Range(range) => key::is_temporary(&range.start),
            Part::Given(pairs) => pairs.first().is_some_and(|it| key::is_temporary(&it.0)),
        }
    }
}

impl Pass<'_> {
    fn run(&mut self, part: Part) -> Result<()> {
        if part.is_temporary() {
            return self.run_with_locks(part);
        }
        let (store, options) = (self.editor.store, &self.editor.options);
        let eager =
            TxnOptions { is_optimistic: true, lock_wait: Duration::ZERO, ..options.clone() };
        let mut next = Some(part);
        while let Some(part) = next {
            let mut txn = Txn::begin(store, eager.clone())?;
            let Ok(rest) = txn.write(|txn| self.step(txn, &part)) else {
                drop(txn);
                next = store.transact(options, |txn| self.step(txn, &part))?.map(Part::Range);
                continue;
            };
            self.committing.push_back((part.before(rest.as_ref()), txn.start_commit()));
            next = rest.map(Part::Range);
            self.settle(COMMITS_MAX)?;
        }
        Ok(())
    }

    /// Works on a part, and waits for each commit. A batch that conflicts is repeated with locks.
    fn run_with_locks(&mut self, part: Part) -> Result<()> {
        let (store, options) = (self.editor.store, &self.editor.options);
        let mut next = Some(part);
        while let Some(part) = next {
            next = store.transact(options, |txn| self.step(txn, &part))?.map(Part::Range);
        }
        Ok(())
    }

    /// Waits until no more than `left` commits are in flight, and repeats the batches that have failed.
    fn settle(&mut self, left: usize) -> Result<()> {
        while self.committing.len() > left
            && let Some((part, outcome)) = self.committing.pop_front()
        {
            let lost = |_| Err(error!(Undetermined, "The outcome of a commit is unknown"));
            match outcome.map(|it| self.editor.store.block_on(it).unwrap_or_else(lost)) {
                Some(Ok(())) => {}
                // Repeating it could copy its rows twice.
                Some(Err(error)) if error.is_undetermined() => return Err(error),
                _ => self.run_with_locks(part)?,
            }
        }
        Ok(())
    }

    /// Works on the first batch of a part. Returns the range that is left.
    fn step(&mut self, txn: &mut Txn, part: &Part) -> Result<Option<KeyRange>> {
        // The commit compares the definitions that `work` depends on with the cached catalog.
        self.editor.store.leased_catalog(txn.read_ts)?;
        let (pairs, rest) = part.read(txn)?;
        (self.work)(txn, pairs).map(|()| rest)
    }
}
