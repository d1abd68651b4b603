//! Writes of a transaction in a temporary file: [`Segment`].
//!
//! ```text
//!  value     version ...      the newest first
//!  version   number (u64)  flags (1 dirty, 2 has a value)  length (u32)  value
//! ```

use std::hash::BuildHasher;
use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};

use super::{Entry, directed};
use crate::error::Result;
use crate::spill::{Run, TempFile};

/// Parameters of the Bloom filter, with which about one absent key in a thousand costs a read.
const BITS_PER_KEY: usize = 16;
const PROBES: u64 = 6;

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) run: Run,
    /// The numbers of its writes that are not undone.
    numbers: Range<usize>,
    filter: Vec<u64>,
    /// The block that was read last, with its position.
    cached: Option<(usize, Vec<(Bytes, Bytes)>)>,
}

impl Segment {
    /// Writes sorted keys, each with its [versions](put_version).
    pub(super) fn write<'a>(
        file: &mut TempFile,
        numbers: Range<usize>,
        pairs: impl ExactSizeIterator<Item = (&'a Bytes, Vec<u8>)>,
    ) -> Result<Segment> {
        let mut filter = vec![0_u64; 1 + pairs.len() * BITS_PER_KEY / 64];
        let words = filter.len();
        let note =
            |(key, _): &(&Bytes, _)| probes(key, words).for_each(|(at, bit)| filter[at] |= bit);
        let mut run = Run::searchable();
        file.extend_run(&mut run, pairs.inspect(note))?;
        Ok(Segment { run, numbers, filter, cached: None })
    }

    /// Returns whether some of its writes are left.
    pub(super) fn undo_to(&mut self, mark: usize) -> bool {
        self.numbers.end = self.numbers.end.min(mark);
        !self.numbers.is_empty()
    }

    pub(super) fn get(&mut self, file: &TempFile, key: &Bytes) -> Result<Option<Entry>> {
        if !probes(key, self.filter.len()).all(|(at, bit)| self.filter[at] & bit != 0) {
            return Ok(None);
        }
        let (at, end) =
            (self.run.count_blocks(|first| first <= key).saturating_sub(1), self.numbers.end);
        let pairs = self.block(file, at)?;
        Ok(pairs.binary_search_by(|it| it.0.cmp(key)).ok().and_then(|at| newest(&pairs[at].1, end)))
    }

    /// Returns the entries of a range that are not undone.
    pub(super) fn entries<'a>(
        &'a mut self,
        file: &'a TempFile,
        range: Range<Bytes>,
        is_reverse: bool,
    ) -> impl Iterator<Item = Result<(Bytes, Entry)>> + use<'a> {
        let first = self.run.count_blocks(|first| first <= range.start).saturating_sub(1);
        let blocks = first..self.run.count_blocks(|first| first < range.end);
        let (mut blocks, end) = (directed(blocks, is_reverse), self.numbers.end);
        // The present block, and the positions in it that are left.
        let (mut block, mut left) = (0, directed(0..0, is_reverse));
        let mut next = move || loop {
            if let Some(at) = left.next() {
                let (key, versions) = &self.block(file, block)?[at];
                let Some(entry) = newest(versions, end) else { continue };
                return Ok(Some((key.clone(), entry)));
            }
            let Some(at) = blocks.next() else { return Ok(None) };
            let pairs = self.block(file, at)?;
            let position = |key: &Bytes| pairs.partition_point(|it| it.0 < key);
            (block, left) =
                (at, directed(position(&range.start)..position(&range.end), is_reverse));
        };
        std::iter::from_fn(move || next().transpose())
    }

    fn block(&mut self, file: &TempFile, at: usize) -> Result<&[(Bytes, Bytes)]> {
        let block = match self.cached.take() {
            Some(cached) if cached.0 == at => cached,
            _ => (at, file.read_block(&self.run, at)?),
        };
        Ok(&self.cached.insert(block).1)
    }
}

/// Appends a version that is older than those before it.
pub(super) fn put_version(
    versions: &mut Vec<u8>,
    number: usize,
    Entry { value, is_dirty }: &Entry,
) {
    let bytes = value.as_deref().unwrap_or_default();
    versions.reserve(13 + bytes.len());
    versions.put_u64(number as u64);
    versions.put_u8(u8::from(*is_dirty) | u8::from(value.is_some()) << 1);
    versions.put_u32(bytes.len() as u32);
    versions.put_slice(bytes);
}

/// Returns the newest version whose number is below `end`.
fn newest(versions: &Bytes, end: usize) -> Option<Entry> {
    let mut rest = versions.clone();
    while !rest.is_empty() {
        let (number, flags, len) = (rest.get_u64(), rest.get_u8(), rest.get_u32());
        let value = rest.split_to(len as usize);
        if number < end as u64 {
            return Some(Entry {
                value: (flags & 2 != 0).then_some(value),
                is_dirty: flags & 1 != 0,
            });
        }
    }
    None
}

/// Returns the words and bits of a key in a filter.
fn probes(key: &[u8], words: usize) -> impl Iterator<Item = (usize, u64)> {
    let hash = foldhash::quality::FixedState::default().hash_one(key);
    (0..PROBES).map(move |probe| {
        let bit = hash.wrapping_add(probe.wrapping_mul(hash.rotate_left(32)));
        ((bit >> 6) as usize % words, 1 << (bit % 64))
    })
}
