//! The uncommitted writes of a transaction, with an undo log for statements and savepoints: [`Buffer`].
//!
//! Writes are numbered. When those in memory reach a limit, or the server is short of memory, they become a [`Segment`] in a
//! temporary file. It keeps all versions of a key with their numbers, so undoing only lowers the number from which they are ignored.

mod merge;
mod segment;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::Result;
use crate::memory_pool::{ASSURED_BYTES, Loan, MemoryPool};
use crate::spill::{TempFile, TempSpace};
use merge::{Merge, Source};
use segment::Segment;

/// Approximate memory of an entry beyond its key and value, in bytes.
pub(super) const ENTRY_BYTES: usize = 128;

/// Bytes of values beyond which a page takes no further entry.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// An entry with the number of its write.
type Numbered = (usize, Entry);

/// The key of a write, the entry that it replaced, and the bytes of the buffer before it.
type Undo = (Bytes, Option<Numbered>, usize);

#[derive(Debug)]
pub(super) struct Buffer {
    entries: BTreeMap<Bytes, Numbered>,
    /// One for each write in memory.
    undo: Vec<Undo>,
    /// The number of the first write in memory.
    first: usize,
    /// Approximate memory of all writes, also of replaced ones, and its limit.
    bytes: usize,
    bytes_max: usize,
    loan: Loan,
    space: Arc<TempSpace>,
    file: Option<TempFile>,
    /// Oldest first.
    segments: Vec<Segment>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// `None` means deleted.
    pub(super) value: Option<Bytes>,
    /// Whether the commit writes it. If not, it is only newer than the transaction's snapshot.
    pub(super) is_dirty: bool,
}

impl Buffer {
    pub(super) fn new(pool: &Arc<MemoryPool>, space: &Arc<TempSpace>, bytes_max: usize) -> Buffer {
        let (entries, undo, segments) = (BTreeMap::new(), Vec::new(), Vec::new());
        Buffer {
            entries,
            undo,
            first: 0,
            bytes: 0,
            bytes_max,
            loan: pool.loan(),
            space: space.clone(),
            file: None,
            segments,
        }
    }

    /// Returns the contents, and leaves an empty buffer with the same limit.
    pub(super) fn take(&mut self) -> Buffer {
        std::mem::replace(self, Buffer::new(self.loan.pool(), &self.space, self.bytes_max))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.mark() == 0
    }

    /// Returns the memory of its writes in bytes; `None` if some are on the disk.
    pub(super) fn memory_bytes(&self) -> Option<usize> {
        self.segments.is_empty().then_some(self.bytes)
    }

    pub(super) fn insert(&mut self, key: Bytes, entry: Entry) -> Result<()> {
        let is_notable = self.bytes > ASSURED_BYTES.min(self.bytes_max / 4);
        if self.bytes > self.bytes_max || is_notable && self.loan.pool().wants_back(self.held()) {
            self.spill()?;
        }
        let before = self.bytes;
        self.bytes += ENTRY_BYTES + key.len() + entry.value.as_ref().map_or(0, Bytes::len);
        let numbered = (self.mark(), entry);
        self.undo.push((key.clone(), self.entries.insert(key, numbered), before));
        self.loan.resize(self.held());
        Ok(())
    }

    pub(super) fn get(&mut self, key: &Bytes) -> Result<Option<Entry>> {
        let own = self.entries.get(key).map(|(_, entry)| entry);
        let (None, Some(file)) = (own, &self.file) else { return Ok(own.cloned()) };
        self.segments.iter_mut().rev().find_map(|it| it.get(file, key).transpose()).transpose()
    }

    pub(super) fn is_dirty(&mut self, key: &Bytes) -> Result<bool> {
        Ok(self.get(key)?.is_some_and(|it| it.is_dirty))
    }

    /// Removes the first or last keys from a range, at most `limit` of them and about 4 MiB, and returns their entries in
    /// ascending order. The range is empty afterwards if no entry is left in it.
    pub(super) fn page(
        &mut self,
        rest: &mut Range<Bytes>,
        is_reverse: bool,
        limit: usize,
    ) -> Result<BTreeMap<Bytes, Entry>> {
        if rest.is_empty() {
            return Ok(BTreeMap::new());
        }
        let own = directed(self.entries.range(rest.clone()), is_reverse);
        let own = own.map(|(key, (_, entry))| Ok((key.clone(), entry.clone())));
        let Some(file) = &self.file else { return take_page(own, rest, is_reverse, limit) };
        let older = self.segments.iter_mut().rev();
        let older = older.map(|it| Box::new(it.entries(file, rest.clone(), is_reverse)) as _);
        let sources = std::iter::once(Box::new(own) as Source<'_>).chain(older).collect();
        take_page(Merge::new(sources, is_reverse)?, rest, is_reverse, limit)
    }

    /// Returns a mark for [`Buffer::undo_to`].
    pub(super) fn mark(&self) -> usize {
        self.first + self.undo.len()
    }

    pub(super) fn undo_to(&mut self, mark: usize) {
        for (key, replaced, bytes) in self.undo.drain(mark.saturating_sub(self.first)..).rev() {
            self.bytes = bytes;
            match replaced {
                Some(entry) => self.entries.insert(key, entry),
                None => self.entries.remove(&key),
            };
        }
        self.loan.resize(self.held());
        self.first = self.first.min(mark);
        self.segments.retain_mut(|it| it.undo_to(mark));
        if self.segments.is_empty() {
            self.file = None;
        }
        // A write of a segment that has failed is released too.
        self.file.iter_mut().for_each(|it| it.keep_until(self.segments.last().map(|it| &it.run)));
    }

    /// Returns its memory with that of the undo log, which its own limit leaves out.
    fn held(&self) -> usize {
        self.bytes + self.undo.capacity() * size_of::<Undo>()
    }

    /// Moves the writes in memory to the file. If that fails, they stay.
    fn spill(&mut self) -> Result<()> {
        // Each write names the one that it has replaced.
        let versions = |newest| {
            let replaced = |(number, _): &&Numbered| self.undo[number - self.first].1.as_ref();
            let mut encoded = Vec::new();
            for (number, entry) in std::iter::successors(Some(newest), replaced) {
                segment::put_version(&mut encoded, *number, entry);
            }
            encoded
        };
        let numbers = self.first..self.mark();
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(self.space.create()?),
        };
        let pairs = self.entries.iter().map(|(key, newest)| (key, versions(newest)));
        self.segments.push(Segment::write(file, numbers, pairs)?);
        (self.first, self.bytes) = (self.mark(), 0);
        self.entries.clear();
        self.undo = Vec::new();
        Ok(())
    }
}

/// Takes a page from the entries of a range, and removes its keys from that.
fn take_page(
    entries: impl Iterator<Item = Result<(Bytes, Entry)>>,
    rest: &mut Range<Bytes>,
    is_reverse: bool,
    limit: usize,
) -> Result<BTreeMap<Bytes, Entry>> {
    let (mut page, mut bytes, mut beyond) = (Vec::new(), 0, None);
    for pair in entries {
        let (key, entry) = pair?;
        bytes += entry.value.as_ref().map_or(0, Bytes::len);
        if page.len() == limit || bytes > PAGE_BYTES_MAX && !page.is_empty() {
            beyond = Some(key);
            break;
        }
        page.push((key, entry));
    }
    match (beyond, is_reverse) {
        (Some(key), false) => rest.start = key,
        (Some(key), true) => rest.end = [&key, &[0][..]].concat().into(),
        (None, false) => rest.start = rest.end.clone(),
        (None, true) => rest.end = rest.start.clone(),
    }
    Ok(BTreeMap::from_iter(page))
}

fn directed<I: DoubleEndedIterator>(
    mut items: I,
    is_reverse: bool,
) -> impl Iterator<Item = I::Item> {
    std::iter::from_fn(move || if is_reverse { items.next_back() } else { items.next() })
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;

    #[test]
    fn pages_show_the_newest_write_that_is_not_undone() {
        let rng = &mut StdRng::seed_from_u64(1);
        let key = |rng: &mut StdRng| Bytes::from(format!("{:03}", rng.random_range(0..300)));
        let (mut buffer, mut writes) =
            (Buffer::new(&Arc::default(), &Arc::default(), 200 << 10), Vec::new());
        for round in 0..60 {
            for _ in 0..40 {
                let value = rng.random_bool(0.8).then(|| vec![rng.random(); 2000].into());
                let (key, entry) = (key(rng), Entry { value, is_dirty: rng.random() });
                buffer.insert(key.clone(), entry.clone()).unwrap();
                writes.push((key, entry));
            }
            writes.truncate(writes.len() - rng.random_range(0..30));
            buffer.undo_to(writes.len());
            let (range, is_reverse, limit) = (key(rng)..key(rng), rng.random(), 1 + round);
            let mut expected: BTreeMap<_, _> = writes.iter().cloned().collect();
            expected.retain(|key, _| range.contains(key));
            let mut rest = range.clone();
            while !rest.is_empty() {
                let page = buffer.page(&mut rest, is_reverse, limit).unwrap();
                let next = || if is_reverse { expected.pop_last() } else { expected.pop_first() };
                assert!(page == std::iter::from_fn(next).take(limit).collect(), "round {round}");
            }
            assert!(expected.is_empty(), "round {round}");
        }
        assert!(buffer.segments.len() > 5);
    }
}
