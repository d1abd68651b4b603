//! An index: the last keys of blocks, and where the blocks are.
//!
//! ```text
//! content  count   varint
//!          each    shared varint   bytes that the last key has in common with the one before
//!                  rest   varint, and that many bytes of the key
//!                  offset varint   where the block starts in the file
//!                  len    varint   of the block with its head
//! ```
//!
//! It is read as a whole, and kept as flat arrays, in which it is searched.

use super::block::Place;
use super::varint;
use crate::shared_len;

/// Collects an index.
#[derive(Debug, Default)]
pub(super) struct IndexBuilder {
    bytes: Vec<u8>,
    count: u64,
    last_key: Vec<u8>,
}

impl IndexBuilder {
    pub(super) fn push(&mut self, last_key: &[u8], place: Place) {
        let shared = shared_len(&self.last_key, last_key);
        varint::put(&mut self.bytes, shared as u64);
        varint::put_bytes(&mut self.bytes, &last_key[shared..]);
        varint::put(&mut self.bytes, place.offset);
        varint::put(&mut self.bytes, u64::from(place.len));
        self.last_key.clear();
        self.last_key.extend_from_slice(last_key);
        self.count += 1;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn len(&self) -> usize {
        self.count as usize
    }

    /// Appends the content, and starts a new one.
    pub(super) fn finish(&mut self, out: &mut Vec<u8>) {
        varint::put(out, self.count);
        out.append(&mut self.bytes);
        self.count = 0;
        self.last_key.clear();
    }
}

/// An index that was read.
#[derive(Debug, Default)]
pub(super) struct Index {
    keys: Vec<u8>,
    /// Where each key ends; it starts where the one before ends.
    ends: Vec<u32>,
    places: Vec<Place>,
}

impl Index {
    /// Takes an index from the front of `bytes`; `None` if none stands there.
    pub(super) fn take(bytes: &mut &[u8]) -> Option<Index> {
        let count = varint::take(bytes)?;
        let mut index = Index::default();
        let mut before = 0..0;
        for _ in 0..count {
            let shared = usize::try_from(varint::take(bytes)?).ok()?;
            let rest = varint::take_bytes(bytes)?;
            if shared > before.len() || shared + rest.len() > usize::from(u16::MAX) {
                return None;
            }
            let start = index.keys.len();
            index.keys.extend_from_within(before.start..before.start + shared);
            index.keys.extend_from_slice(rest);
            before = start..index.keys.len();
            index.ends.push(u32::try_from(index.keys.len()).ok()?);
            let offset = varint::take(bytes)?;
            let len = u32::try_from(varint::take(bytes)?).ok()?;
            index.places.push(Place { offset, len });
        }
        index.keys.shrink_to_fit();
        index.ends.shrink_to_fit();
        index.places.shrink_to_fit();
        Some(index)
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    /// Bytes that it takes in memory.
    pub(super) fn bytes(&self) -> usize {
        self.keys.len() + self.ends.len() * 4 + self.places.len() * size_of::<Place>()
    }

    pub(super) fn place(&self, i: usize) -> Place {
        self.places[i]
    }

    pub(super) fn places(&self) -> &[Place] {
        &self.places
    }

    /// The last key of a block.
    #[inline]
    pub(super) fn key(&self, i: usize) -> &[u8] {
        let start = i.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.keys[start as usize..self.ends[i] as usize]
    }

    /// The first block whose last key is not before a key: the first that may hold it.
    #[inline]
    pub(super) fn search(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.key(middle) < key { low = middle + 1 } else { high = middle }
        }
        low
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_comes_back_and_is_searched() {
        let keys: Vec<String> = (0..100).map(|i| format!("key {:03}", i * 2)).collect();
        let mut builder = IndexBuilder::default();
        for (i, key) in keys.iter().enumerate() {
            builder.push(key.as_bytes(), Place { offset: i as u64 * 4_000, len: i as u32 });
        }
        let mut bytes = Vec::new();
        builder.finish(&mut bytes);
        bytes.push(7);
        let mut rest = &bytes[..];
        let index = Index::take(&mut rest).unwrap();
        assert_eq!(rest, [7]);
        assert_eq!(index.len(), 100);
        for number in 0..210_usize {
            let wanted: usize = number.div_ceil(2);
            assert_eq!(index.search(format!("key {number:03}").as_bytes()), wanted.min(100));
        }
        assert_eq!(index.key(5), b"key 010");
        assert_eq!(index.place(5), Place { offset: 20_000, len: 5 });
        for len in 0..bytes.len() - 1 {
            assert!(Index::take(&mut &bytes[..len]).is_none(), "{len}");
        }
    }
}
