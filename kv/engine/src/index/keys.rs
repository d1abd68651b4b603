//! A sorted list of keys, packed into one piece of memory.
//!
//! A search looks at the *heads* first: the four bytes that follow the part that all keys have in
//! common. They lie close together, so that few cache lines are touched; a whole key is compared
//! only among those of one head.

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

use crate::prefetch;
use crate::shared_len;

/// A u32 in the processor's byte order.
type Word = [u8; 4];

/// Keys in strictly ascending order. Clones share their memory.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    /// The keys, one after the other. Then the *table*: the heads of all keys, and where each key ends; both ascending.
    data: Arc<[u8]>,
    len: u32,
    /// Length in bytes of the prefix common to all keys but the empty one, with which every root page begins.
    prefix: u32,
}

impl Keys {
    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    /// The bytes of all keys together.
    pub(super) fn bytes(&self) -> usize {
        self.data.len() - table_bytes(self.len())
    }

    /// Prefetches what every search reads.
    pub(super) fn prefetch_table(&self) {
        prefetch(&self.data[..self.prefix as usize]);
        prefetch(&self.data[self.bytes()..]);
    }

    /// Prefetches what a search reads unless it finds an equal head, as is rare in an inner page.
    pub(super) fn prefetch_heads(&self) {
        prefetch(&self.data[..self.prefix as usize]);
        prefetch(self.table().0);
    }

    /// Guesses the position of a key from the table alone, and prefetches the key there if it may be equal.
    pub(super) fn guess(&self, key: &[u8]) -> Result<usize, usize> {
        let (heads, head) = (self.table().0, head(key, self.prefix as usize));
        let at = heads.partition_point(|&other| number(other) < number(head));
        if heads.get(at) != Some(&head) {
            return Err(at);
        }
        prefetch(self.get(at));
        Ok(at)
    }

    /// Prefetches the keys, for a copy.
    pub(super) fn prefetch_bytes(&self) {
        prefetch(&self.data[..self.bytes()]);
    }

    /// Returns the heads and the ends.
    fn table(&self) -> (&[Word], &[Word]) {
        self.data[self.bytes()..].as_chunks().0.split_at(self.len())
    }

    pub(super) fn get(&self, i: usize) -> &[u8] {
        &self.data[span(self.table().1, i..i + 1)]
    }

    /// The position of a key, or the one where it would be inserted.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (heads, ends) = self.table();
        let prefix = self.prefix as usize;
        let common = prefix.min(key.len());
        match key[..common].cmp(&self.data[..common]) {
            std::cmp::Ordering::Equal if common == prefix => {}
            std::cmp::Ordering::Greater => return Err(heads.len()),
            _ if !self.get(0).is_empty() => return Err(0),
            _ => return if key.is_empty() { Ok(0) } else { Err(1) },
        }
        let head = head(key, common);
        let first = heads.partition_point(|&other| number(other) < number(head));
        let mut low = first;
        // Keys of one table or one index may all have the same head.
        let mut high = match heads.get(first + 1) {
            Some(&next) if next == head => {
                heads.partition_point(|&other| number(other) <= number(head))
            }
            _ => first + usize::from(heads.get(first) == Some(&head)),
        };
        while low < high {
            let middle = low.midpoint(high);
            let other = &self.data[span(ends, middle..middle + 1)];
            match other.get(common..).cmp(&Some(&key[common..])) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
                std::cmp::Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// The position of the last key that is not above `key`; 0 if there is none.
    pub(super) fn floor(&self, key: &[u8]) -> usize {
        match self.search(key) {
            Ok(i) => i,
            Err(i) => i.saturating_sub(1),
        }
    }
}

fn number(word: Word) -> u32 {
    u32::from_ne_bytes(word)
}

fn table_bytes(keys: usize) -> usize {
    2 * keys * size_of::<Word>()
}

/// Returns the byte range of the keys at the positions `keys`.
fn span(ends: &[Word], keys: Range<usize>) -> Range<usize> {
    let start = |i: usize| i.checked_sub(1).map_or(0, |before| number(ends[before]) as usize);
    start(keys.start)..start(keys.end)
}

/// The four bytes of a key from `at` on, as a number that sorts as they do; zeros stand for bytes
/// after its end.
fn head(key: &[u8], at: usize) -> Word {
    if let Some(bytes) = key.get(at..at + 4) {
        return u32::from_be_bytes(bytes.try_into().expect("four bytes")).to_ne_bytes();
    }
    let mut bytes = [0; 4];
    let rest = &key[at.min(key.len())..];
    bytes[..rest.len()].copy_from_slice(rest);
    u32::from_be_bytes(bytes).to_ne_bytes()
}

/// Maximum capacity in bytes of a builder that is kept for reuse.
const SPARE_BYTES_MAX: usize = 32 << 10;

thread_local! {
    /// The emptied builder that finished last. Its buffers are still in the processor's cache, unlike new ones.
    static SPARE: Cell<KeysBuilder> = Cell::default();
}

/// Puts [`Keys`] together.
#[derive(Debug, Default)]
pub(super) struct KeysBuilder {
    bytes: Vec<u8>,
    ends: Vec<Word>,
    /// The heads, if the common part has `expected` bytes.
    heads: Vec<Word>,
    expected: u32,
}

impl KeysBuilder {
    pub(super) fn with_capacity(keys: usize, bytes: usize) -> KeysBuilder {
        let mut builder = SPARE.take();
        builder.bytes.reserve(bytes + table_bytes(keys));
        builder.ends.reserve(keys);
        builder.heads.reserve(keys);
        builder
    }

    /// The same, for keys that mostly come from a list: their heads stay as they are there, if
    /// what all have in common stays the same.
    pub(super) fn like(from: &Keys, keys: usize, bytes: usize) -> KeysBuilder {
        KeysBuilder { expected: from.prefix, ..KeysBuilder::with_capacity(keys, bytes) }
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    fn get(&self, i: usize) -> &[u8] {
        &self.bytes[span(&self.ends, i..i + 1)]
    }

    /// Appends a key, which must be above the last one.
    pub(super) fn push(&mut self, key: &[u8]) {
        debug_assert!(self.len() == 0 || self.get(self.len() - 1) < key, "keys out of order");
        self.bytes.extend_from_slice(key);
        let end = u32::try_from(self.bytes.len()).expect("a page of keys is below 4 GiB");
        self.ends.push(end.to_ne_bytes());
        self.heads.push(head(key, self.expected as usize));
    }

    /// Appends some keys of a list, which must be above the last one.
    pub(super) fn extend(&mut self, from: &Keys, range: Range<usize>) {
        if range.is_empty() {
            return;
        }
        let (heads, ends) = from.table();
        let span = span(ends, range.clone());
        let shift = (self.bytes.len() as u32).wrapping_sub(span.start as u32);
        self.bytes.extend_from_slice(&from.data[span]);
        let shifted = |&end| number(end).wrapping_add(shift).to_ne_bytes();
        self.ends.extend(ends[range.clone()].iter().map(shifted));
        if from.prefix == self.expected {
            self.heads.extend_from_slice(&heads[range]);
        } else {
            let expected = self.expected as usize;
            self.heads.extend(range.map(|i| head(from.get(i), expected)));
        }
    }

    pub(super) fn finish(mut self) -> Keys {
        let first = (0..self.len()).map(|i| self.get(i)).find(|key| !key.is_empty());
        let prefix = first.map_or(0, |first| shared_len(first, self.get(self.len() - 1)));
        if prefix != self.expected as usize {
            for i in 0..self.len() {
                self.heads[i] = head(self.get(i), prefix);
            }
        }
        let KeysBuilder { mut bytes, mut ends, mut heads, .. } = self;
        bytes.extend_from_slice(heads.as_flattened());
        bytes.extend_from_slice(ends.as_flattened());
        let keys = Keys { data: bytes[..].into(), len: ends.len() as u32, prefix: prefix as u32 };
        if bytes.capacity() <= SPARE_BYTES_MAX {
            bytes.clear();
            ends.clear();
            heads.clear();
            SPARE.set(KeysBuilder { bytes, ends, heads, expected: 0 });
        }
        keys
    }
}
