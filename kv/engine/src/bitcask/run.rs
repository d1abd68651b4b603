//! The keys of one segment, sorted: what a start reads, and what a hint file holds.

mod sort;

use std::cmp::Reverse;
use std::num::NonZeroU32;

use super::frame::{Kind, Record, record_len};
use super::location::Location;
use crate::{Cf, Prefix, Range};

/// One record, without its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Item {
    pub(super) cf: Cf,
    pub(super) kind: Kind,
    key_start: u32,
    key_len: u16,
    pub(super) value_len: u32,
    /// Where the record starts in the segment.
    pub(super) offset: u32,
    pub(super) seq: u64,
}

impl Item {
    /// The size of the record in bytes.
    pub(super) fn record_len(&self) -> u64 {
        record_len(usize::from(self.key_len), self.value_len)
    }

    /// The size of its value's prefix in bytes.
    fn prefix_len(&self) -> usize {
        Prefix::BYTES.min(self.value_len as usize)
    }
}

/// Bytes of an item in a hint file before its key; [`hint`](super::hint) draws them.
const ITEM_HEAD: usize = 20;

impl Item {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&[self.cf as u8, self.kind as u8]);
        out.extend_from_slice(&self.key_len.to_le_bytes());
        out.extend_from_slice(&self.value_len.to_le_bytes());
        out.extend_from_slice(&self.offset.to_le_bytes());
        out.extend_from_slice(&self.seq.to_le_bytes());
    }

    /// Reads the item at `at`, without looking at its key.
    fn decode(bytes: &[u8], at: usize) -> Option<Item> {
        let head: &[u8; ITEM_HEAD] = bytes.get(at..)?.first_chunk()?;
        let u32_at = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("4 bytes"));
        Some(Item {
            cf: Cf::from_number(head[0])?,
            kind: Kind::from_number(head[1])?,
            key_start: u32::try_from(at + ITEM_HEAD).ok()?,
            key_len: u16::from_le_bytes([head[2], head[3]]),
            value_len: u32_at(4),
            offset: u32_at(8),
            seq: u64::from_le_bytes(head[12..].try_into().expect("8 bytes")),
        })
    }
}

/// A range that a batch removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Removed {
    pub(super) cf: Cf,
    pub(super) range: Range,
    pub(super) seq: u64,
}

impl Removed {
    /// The key and the value of its record.
    pub(super) fn record(&self) -> (&[u8], Vec<u8>) {
        let mut value = vec![u8::from(self.range.end.is_some())];
        value.extend_from_slice(self.range.end.as_deref().unwrap_or_default());
        (&self.range.start, value)
    }
}

/// Puts and deletes of one segment, and the ranges that it removes.
#[derive(Clone, Debug, Default)]
pub(super) struct Run {
    /// Each key, followed by the prefix of its value.
    keys: Vec<u8>,
    /// Whether those prefixes are missing, or may be wrong.
    pub(super) lacks_prefixes: bool,
    pub(super) items: Vec<Item>,
    pub(super) ranges: Vec<Removed>,
    /// Bytes of records that remove.
    pub(super) removals: u64,
    /// Bytes of records that put.
    pub(super) puts: u64,
}

impl Run {
    pub(super) fn key(&self, item: &Item) -> &[u8] {
        let start = item.key_start as usize;
        &self.keys[start..start + usize::from(item.key_len)]
    }

    /// Returns the place of a put in a segment, with the prefix of its value if that is known.
    pub(super) fn location(&self, segment: NonZeroU32, item: &Item) -> Location {
        let prefix = self.prefix(item).map(Prefix::of);
        Location { prefix, ..Location::new(segment, item.offset, item.value_len) }
    }

    fn prefix(&self, item: &Item) -> Option<&[u8]> {
        let start = item.key_start as usize + usize::from(item.key_len);
        (!self.lacks_prefixes).then(|| &self.keys[start..start + item.prefix_len()])
    }

    /// Adds a record of the batch `seq`, which starts at `offset` of the segment.
    pub(super) fn add(&mut self, record: &Record<'_>, offset: u64, seq: u64) {
        match record.kind {
            Kind::Put => self.puts += record.len(),
            Kind::Delete | Kind::DeleteRange => self.removals += record.len(),
        }
        if record.kind == Kind::DeleteRange {
            self.ranges.push(Removed { cf: record.cf, range: record.range(), seq });
            return;
        }
        let item = Item {
            cf: record.cf,
            kind: record.kind,
            key_start: self.keys.len() as u32,
            key_len: record.key.len() as u16,
            value_len: record.value.len() as u32,
            offset: offset as u32,
            seq,
        };
        self.keys.extend_from_slice(record.key);
        self.keys.extend_from_slice(&record.value[..item.prefix_len()]);
        self.items.push(item);
    }

    /// The items of a column family, when sorted.
    pub(super) fn of(&self, cf: Cf) -> &[Item] {
        let start = self.items.partition_point(|item| item.cf < cf);
        let end = self.items.partition_point(|item| item.cf <= cf);
        &self.items[start..end]
    }

    /// Sorts by column family and key, newest first.
    pub(super) fn sort(&mut self) {
        let items = std::mem::take(&mut self.items);
        self.items = sort::sorted(items, |item| self.key(item));
    }

    /// Appends some of its items as a hint file has them.
    pub(super) fn encode_items(&self, items: &[Item], out: &mut Vec<u8>) {
        for item in items {
            item.encode(out);
            out.extend_from_slice(self.key(item));
            out.extend_from_slice(self.prefix(item).unwrap_or_default());
        }
    }

    /// Appends the removed ranges as a hint file has them.
    pub(super) fn encode_ranges(&self, out: &mut Vec<u8>) {
        for removed in &self.ranges {
            let (key, value) = removed.record();
            let item = Item {
                cf: removed.cf,
                kind: Kind::DeleteRange,
                key_start: 0,
                key_len: key.len() as u16,
                value_len: value.len() as u32,
                offset: 0,
                seq: removed.seq,
            };
            item.encode(out);
            out.extend_from_slice(key);
            out.extend_from_slice(&value);
        }
    }

    /// Reads the items of a hint file, which start at `at`; `None` if they make no sense.
    pub(super) fn decode(
        bytes: Vec<u8>,
        mut at: usize,
        count: usize,
        lacks_prefixes: bool,
    ) -> Option<Run> {
        let most = (bytes.len() - at) / ITEM_HEAD;
        let mut run =
            Run { items: Vec::with_capacity(count.min(most)), lacks_prefixes, ..Run::default() };
        for _ in 0..count {
            let item = Item::decode(&bytes, at)?;
            at += ITEM_HEAD + usize::from(item.key_len);
            let key = bytes.get(item.key_start as usize..at)?;
            match item.kind {
                Kind::Put => run.puts += item.record_len(),
                Kind::Delete | Kind::DeleteRange => run.removals += item.record_len(),
            }
            if item.kind == Kind::DeleteRange {
                let value = bytes.get(at..at + item.value_len as usize)?;
                at += value.len();
                let record = Record { kind: item.kind, cf: item.cf, key, value, offset: 0 };
                run.ranges.push(Removed { cf: item.cf, range: record.range(), seq: item.seq });
            } else {
                at += if lacks_prefixes { 0 } else { item.prefix_len() };
                run.items.push(item);
            }
        }
        let whole = at == bytes.len();
        run.keys = bytes;
        (whole && run.is_sorted()).then_some(run)
    }

    fn order(&self, item: &Item) -> (Cf, &[u8], Reverse<u64>) {
        (item.cf, self.key(item), Reverse(item.seq))
    }

    fn is_sorted(&self) -> bool {
        self.items.is_sorted_by(|a, b| self.order(a) <= self.order(b))
    }
}
