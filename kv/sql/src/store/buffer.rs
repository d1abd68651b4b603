//! The uncommitted writes of a transaction, with an undo log for statements and savepoints: [`Buffer`].
//!
//! Writes are numbered. When those in memory reach a limit, they become a [`Segment`] in a temporary file. It keeps all
//! versions of a key with their numbers, so undoing only lowers the number from which they are ignored.

mod segment;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::Result;
use crate::spill::{TempFile, TempSpace};
use segment::Segment;

/// Approximate memory of an entry beyond its key and value, in bytes.
pub(super) const ENTRY_BYTES: usize = 128;

#[derive(Debug)]
pub(super) struct Buffer {
    entries: BTreeMap<Bytes, Entry>,
    /// For each write in memory: its key, the entry that it replaced, and `bytes` before it.
    undo: Vec<(Bytes, Option<Entry>, usize)>,
    /// The number of the first write in memory.
    first: usize,
    /// Approximate memory of all writes, also of replaced ones, and its limit.
    bytes: usize,
    bytes_max: usize,
    space: Arc<TempSpace>,
    file: Option<TempFile>,
    /// Oldest first.
    segments: Vec<Segment>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Entry {
    /// `None` means deleted.
    pub(super) value: Option<Bytes>,
    /// Whether the commit writes it. If not, it is only newer than the transaction's snapshot.
    pub(super) is_dirty: bool,
}

impl Buffer {
    pub(super) fn new(space: &Arc<TempSpace>, bytes_max: usize) -> Buffer {
        let (entries, undo, segments) = (BTreeMap::new(), Vec::new(), Vec::new());
        Buffer {
            entries,
            undo,
            first: 0,
            bytes: 0,
            bytes_max,
            space: space.clone(),
            file: None,
            segments,
        }
    }

    /// Returns the contents, and leaves an empty buffer with the same limit.
    pub(super) fn take(&mut self) -> Buffer {
        std::mem::replace(self, Buffer::new(&self.space, self.bytes_max))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.mark() == 0
    }

    /// Returns the memory of its writes in bytes; `None` if some are on the disk.
    pub(super) fn memory_bytes(&self) -> Option<usize> {
        self.segments.is_empty().then_some(self.bytes)
    }

    pub(super) fn insert(&mut self, key: Bytes, entry: Entry) -> Result<()> {
        if self.bytes > self.bytes_max {
            self.spill()?;
        }
        let before = self.bytes;
        self.bytes += ENTRY_BYTES + key.len() + entry.value.as_ref().map_or(0, Bytes::len);
        self.undo.push((key.clone(), self.entries.insert(key, entry), before));
        Ok(())
    }

    pub(super) fn get(&mut self, key: &Bytes) -> Result<Option<Entry>> {
        let (None, Some(file)) = (self.entries.get(key), &self.file) else {
            return Ok(self.entries.get(key).cloned());
        };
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
        let mut page =
            Page { range: rest.clone(), is_reverse, limit, entries: BTreeMap::new(), bytes: 0 };
        if let Some(file) = &self.file {
            self.segments.iter_mut().try_for_each(|it| it.add_to(file, &mut page))?;
        }
        if !page.range.is_empty() {
            let mut own = self.entries.range(page.range.clone());
            while let Some((key, entry)) = if is_reverse { own.next_back() } else { own.next() }
                && page.add(key, || Some(entry.clone()))
            {}
        }
        if is_reverse {
            rest.end = page.range.start
        } else {
            rest.start = page.range.end
        }
        Ok(page.entries)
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
        self.first = self.first.min(mark);
        self.segments.retain_mut(|it| it.undo_to(mark));
        if self.segments.is_empty() {
            self.file = None;
        }
        // A write of a segment that has failed is released too.
        self.file.iter_mut().for_each(|it| it.keep_until(self.segments.last().map(|it| &it.run)));
    }

    /// Moves the writes in memory to the file. If that fails, they stay.
    fn spill(&mut self) -> Result<()> {
        // Going back through the log, each write is the entry that the next one of its key has replaced.
        let mut versions: BTreeMap<&Bytes, (Option<&Entry>, Vec<u8>)> =
            self.entries.iter().map(|(key, entry)| (key, (Some(entry), Vec::new()))).collect();
        for (at, (key, replaced, _)) in self.undo.iter().enumerate().rev() {
            if let Some((written, encoded)) = versions.get_mut(key)
                && let Some(entry) = std::mem::replace(written, replaced.as_ref())
            {
                segment::put_version(encoded, self.first + at, entry);
            }
        }
        let numbers = self.first..self.mark();
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(self.space.create()?),
        };
        let pairs = versions.into_iter().map(|(key, (_, encoded))| (key, encoded));
        self.segments.push(Segment::write(file, numbers, pairs)?);
        (self.first, self.bytes) = (self.mark(), 0);
        self.entries.clear();
        self.undo.clear();
        Ok(())
    }
}

/// The first or last entries of a range. Sources are added from the oldest to the newest.
struct Page {
    /// It shrinks so that it holds no more than the limits.
    range: Range<Bytes>,
    is_reverse: bool,
    limit: usize,
    entries: BTreeMap<Bytes, Entry>,
    bytes: usize,
}

impl Page {
    const BYTES_MAX: usize = 4 << 20;

    /// Adds the next key of a source, which may have no entry. Returns whether later keys can still belong to the page.
    fn add(&mut self, key: &Bytes, entry: impl FnOnce() -> Option<Entry>) -> bool {
        if !self.range.contains(key) {
            return if self.is_reverse { *key >= self.range.end } else { *key < self.range.start };
        }
        let size = |entry: &Entry| entry.value.as_ref().map_or(0, Bytes::len);
        if let Some(entry) = entry() {
            self.bytes += size(&entry);
            self.bytes -= self.entries.insert(key.clone(), entry).as_ref().map_or(0, size);
        }
        while (self.entries.len() > self.limit
            || (self.bytes > Page::BYTES_MAX && self.entries.len() > 1))
            && let Some((key, entry)) =
                if self.is_reverse { self.entries.pop_first() } else { self.entries.pop_last() }
        {
            self.bytes -= size(&entry);
            match self.is_reverse {
                true => self.range.start = [&key, &[0][..]].concat().into(),
                false => self.range.end = key,
            }
        }
        true
    }
}
