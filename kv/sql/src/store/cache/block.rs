//! All keys of a short range, with their newest values: [`Block`].
//!
//! ```text
//!  slots    | head, place | head, place | ...       in the order of the keys
//!  packed   | key length u32 | value length u32 | key | value | ...
//!  changed  the rows that were set later, each with its timestamp
//! ```
//!
//! A *head* is the first four bytes of a key after those that the whole range shares. So a search rarely looks at a key, which
//! would be a miss of the processor's cache.

use std::ops::{Bound, Range};
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{BufMut, Bytes, BytesMut};
use client::Timestamp;
use proto::txn::changes::Newest;

/// Approximate memory of a block and its place in a mirror, beside its rows and bounds.
const BLOCK_BYTES: usize = 512;

/// Bytes of the two lengths of a packed row.
const LENGTHS_BYTES: usize = 8;

/// The bit that marks a slot's place as an index into `changed`. Other places are offsets into `packed`.
const CHANGED: u32 = 1 << 31;

pub(super) struct Block {
    pub(super) range: Range<Bytes>,
    /// The oldest snapshot that the block can serve.
    pub(super) since: Timestamp,
    shared_bytes: usize,
    slots: Vec<Slot>,
    packed: Bytes,
    changed: Vec<Newest>,
    /// Its memory, including replaced values.
    bytes: usize,
    /// Its memory when it was packed.
    first_bytes: usize,
    is_used: AtomicBool,
}

#[derive(Clone, Copy)]
struct Slot {
    head: u32,
    place: u32,
}

/// A key of a block, which may be deleted.
#[derive(Clone, Copy)]
pub(super) struct Row<'a> {
    block: &'a Block,
    place: u32,
}

impl Block {
    /// Copies the sorted pairs of a range.
    pub(super) fn new(range: Range<&[u8]>, since: Timestamp, pairs: &[(Bytes, Bytes)]) -> Block {
        let Range { start, end } = range;
        let shared_bytes = start.iter().zip(end).take_while(|(a, b)| a == b).count();
        let sizes = pairs.iter().map(|(key, value)| LENGTHS_BYTES + key.len() + value.len());
        let mut packed = BytesMut::with_capacity(sizes.sum());
        let pack = |(key, value): &(Bytes, Bytes)| {
            let slot = Slot { head: head(key, shared_bytes), place: packed.len() as u32 };
            packed.put_u32_le(key.len() as u32);
            packed.put_u32_le(value.len() as u32);
            packed.put_slice(key);
            packed.put_slice(value);
            slot
        };
        let slots: Vec<Slot> = pairs.iter().map(pack).collect();
        let bytes = BLOCK_BYTES + start.len() + end.len() + size_of_val(&*slots) + packed.len();
        Block {
            range: Bytes::copy_from_slice(start)..Bytes::copy_from_slice(end),
            since,
            shared_bytes,
            slots,
            packed: packed.freeze(),
            changed: Vec::new(),
            bytes,
            first_bytes: bytes,
            is_used: AtomicBool::new(false),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Looks for a key of its range.
    pub(super) fn get(&self, key: &[u8]) -> Option<Row<'_>> {
        self.note_use();
        self.search(key).ok().map(|at| self.row(self.slots[at]))
    }

    /// Returns its rows within a range that overlaps its own.
    pub(super) fn rows_in(&self, range: &Range<Bytes>) -> impl DoubleEndedIterator<Item = Row<'_>> {
        self.note_use();
        let before = |key: &Bytes| self.search(key).unwrap_or_else(|at| at);
        let first = if range.start > self.range.start { before(&range.start) } else { 0 };
        let end = if range.end < self.range.end { before(&range.end) } else { self.slots.len() };
        self.slots[first..end].iter().map(|it| self.row(*it))
    }

    /// Returns whether it was read since the last call.
    pub(super) fn take_use(&self) -> bool {
        self.is_used.swap(false, Ordering::Relaxed)
    }

    /// Sets a key of its range.
    pub(super) fn set(&mut self, row: Newest) {
        // Both lists may have twice the room that they use.
        let room = 2 * (size_of::<Newest>() + size_of::<Slot>());
        self.bytes += room + row.key.len() + row.value.as_ref().map_or(0, Bytes::len);
        let place = CHANGED | self.changed.len() as u32;
        match self.search(&row.key) {
            Ok(at) => self.slots[at].place = place,
            Err(at) => {
                self.slots.insert(at, Slot { head: head(&row.key, self.shared_bytes), place })
            }
        }
        self.changed.push(row);
    }

    pub(super) fn is_bloated(&self) -> bool {
        self.bytes > self.first_bytes + self.first_bytes / 4
    }

    /// Returns it with all rows packed, in parts of at most a number of rows.
    pub(super) fn repack(self, rows_max: usize) -> Vec<Block> {
        let since = self.changed.iter().map(|it| it.since).fold(self.since, Ord::max);
        let pairs: Vec<_> = self.slots.iter().filter_map(|it| self.row(*it).pair()).collect();
        let size = pairs.len().div_ceil(pairs.len().div_ceil(rows_max).max(1));
        let (mut blocks, mut start, mut rest) = (Vec::new(), &self.range.start[..], &pairs[..]);
        while let Some((part, later @ [(next, _), ..])) = rest.split_at_checked(size) {
            blocks.push(Block::new(start..next, since, part));
            (start, rest) = (next, later);
        }
        blocks.push(Block::new(start..&self.range.end, since, rest));
        if self.take_use() {
            blocks.iter().for_each(Block::note_use);
        }
        blocks
    }

    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let head = head(key, self.shared_bytes);
        self.slots
            .binary_search_by(|it| it.head.cmp(&head).then_with(|| self.row(*it).key().cmp(key)))
    }

    fn row(&self, Slot { place, .. }: Slot) -> Row<'_> {
        Row { block: self, place }
    }

    fn note_use(&self) {
        if !self.is_used.load(Ordering::Relaxed) {
            self.is_used.store(true, Ordering::Relaxed);
        }
    }
}

impl<'a> Row<'a> {
    pub(super) fn key(self) -> &'a [u8] {
        self.changed().map_or_else(|| &self.block.packed[self.offsets().0], |it| &it.key[..])
    }

    /// Whether it has changed after a timestamp that its block serves.
    pub(super) fn is_newer(self, ts: Timestamp) -> bool {
        self.changed().is_some_and(|it| it.since > ts)
    }

    pub(super) fn value(self) -> Option<Bytes> {
        match self.changed() {
            Some(row) => row.value.clone(),
            None => Some(self.block.packed.slice(self.offsets().1)),
        }
    }

    pub(super) fn pair(self) -> Option<(Bytes, Bytes)> {
        if let Some(row) = self.changed() {
            return Some((row.key.clone(), row.value.clone()?));
        }
        let (key, value) = self.offsets();
        Some((self.block.packed.slice(key), self.block.packed.slice(value)))
    }

    fn changed(self) -> Option<&'a Newest> {
        self.place.checked_sub(CHANGED).map(|at| &self.block.changed[at as usize])
    }

    /// Returns the offsets of the key and the value of a packed row.
    fn offsets(self) -> (Range<usize>, Range<usize>) {
        let (lengths, _) = self.block.packed[self.place as usize..].as_chunks();
        let [key, value] = [lengths[0], lengths[1]].map(|it| u32::from_le_bytes(it) as usize);
        let start = self.place as usize + LENGTHS_BYTES;
        (start..start + key, start + key..start + key + value)
    }
}

/// Whether a range with this end extends to an included key, or to the keys just before an excluded one.
pub(super) fn reaches(end: &Bytes, bound: Bound<&Bytes>) -> bool {
    match bound {
        Bound::Included(key) => key < end,
        Bound::Excluded(key) => key <= end,
        Bound::Unbounded => false,
    }
}

fn head(key: &[u8], shared_bytes: usize) -> u32 {
    let mut head = [0; 4];
    head.iter_mut().zip(key.iter().skip(shared_bytes)).for_each(|(to, byte)| *to = *byte);
    u32::from_be_bytes(head)
}
