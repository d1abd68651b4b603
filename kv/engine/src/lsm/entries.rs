//! The content of a block of entries: versions of keys, in order.
//!
//! ```text
//! entry    shared   varint   bytes that the key has in common with the one before
//!          rest     varint   bytes of the key behind these
//!          tag      varint   0: a removal; else twice the length of the value, plus 1
//!          seq      varint   0: older than whatever anybody may ask for
//!          key      `rest` bytes
//!          value
//! content  entries
//!          restarts u32 each   where entries start that share nothing: every sixteenth
//!          count    u32        of the restarts, one at least
//! ```
//!
//! Entries ascend by key, and of one key descend by sequence number. Bytes that say anything else
//! are an error, never a panic.

use std::cmp::Ordering;

use bytes::Bytes;

use super::varint;
use crate::shared_len;

/// Entries from one restart to the next.
const INTERVAL: usize = 16;

/// Maximum bytes that a cursor reserves for each key of an interval.
const EXPECTED_KEY_BYTES_MAX: usize = 128;

/// The reason that a block's content is malformed.
pub(super) type Flaw = &'static str;

const FLAW: Flaw = "the entries of the block are malformed";

/// Collects entries.
#[derive(Debug, Default)]
pub(super) struct EntriesBuilder {
    bytes: Vec<u8>,
    restarts: Vec<u32>,
    since_restart: usize,
    last_key: Vec<u8>,
}

impl EntriesBuilder {
    /// Adds a version; the value is `None` for a removal.
    pub(super) fn push(&mut self, key: &[u8], seq: u64, value: Option<&[u8]>) {
        if self.restarts.is_empty() || self.since_restart == INTERVAL {
            self.restarts.push(self.bytes.len() as u32);
            self.since_restart = 0;
            self.last_key.clear();
        }
        let shared = shared_len(&self.last_key, key);
        varint::put(&mut self.bytes, shared as u64);
        varint::put(&mut self.bytes, (key.len() - shared) as u64);
        varint::put(&mut self.bytes, value.map_or(0, |value| (value.len() as u64) << 1 | 1));
        varint::put(&mut self.bytes, seq);
        self.bytes.extend_from_slice(&key[shared..]);
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(&key[shared..]);
        self.since_restart += 1;
    }

    /// Bytes of the content.
    pub(super) fn len(&self) -> usize {
        self.bytes.len() + 4 * self.restarts.len() + 4
    }

    pub(super) fn is_empty(&self) -> bool {
        self.restarts.is_empty()
    }

    /// Calls `take` with the content, and starts a new one.
    pub(super) fn finish<T>(&mut self, take: impl FnOnce(&[u8]) -> T) -> T {
        for restart in &self.restarts {
            self.bytes.extend_from_slice(&restart.to_le_bytes());
        }
        self.bytes.extend_from_slice(&(self.restarts.len() as u32).to_le_bytes());
        let taken = take(&self.bytes);
        self.bytes.clear();
        self.restarts.clear();
        self.last_key.clear();
        self.since_restart = 0;
        taken
    }
}

/// An entry, but for its key.
#[derive(Clone, Copy, Debug)]
struct Entry {
    shared: usize,
    rest: usize,
    put: bool,
    seq: u64,
    /// Where the rest of the key starts.
    key_at: usize,
    value_at: usize,
    /// Where the next entry starts.
    end: usize,
}

/// The content of a block of entries.
#[derive(Clone, Debug)]
pub(super) struct Entries {
    bytes: Bytes,
    /// Where the entries end and the restarts start.
    end: usize,
    restarts: usize,
}

impl Entries {
    pub(super) fn new(bytes: Bytes) -> Result<Entries, Flaw> {
        let (rest, count) = bytes.split_last_chunk::<4>().ok_or(FLAW)?;
        let restarts = u32::from_le_bytes(*count) as usize;
        let end = restarts.checked_mul(4).and_then(|len| rest.len().checked_sub(len));
        let end = end.filter(|_| restarts > 0).ok_or(FLAW)?;
        Ok(Entries { bytes, end, restarts })
    }

    /// Bytes of the content.
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    fn restart(&self, i: usize) -> usize {
        let at = self.end + 4 * i;
        u32::from_le_bytes(self.bytes[at..at + 4].try_into().expect("4 bytes")) as usize
    }

    /// Where the entries of an interval end.
    fn interval_end(&self, i: usize) -> usize {
        if i + 1 < self.restarts { self.restart(i + 1) } else { self.end }
    }

    #[inline]
    fn entry(&self, at: usize) -> Result<Entry, Flaw> {
        let mut bytes = self.bytes.get(at..self.end).ok_or(FLAW)?;
        let before = bytes.len();
        let mut take = || varint::take(&mut bytes);
        let (shared, rest) = (take().ok_or(FLAW)?, take().ok_or(FLAW)?);
        let (tag, seq) = (take().ok_or(FLAW)?, take().ok_or(FLAW)?);
        let key_at = at + (before - bytes.len());
        let (rest, value) = (rest as usize, (tag >> 1) as usize);
        let value_at = key_at.checked_add(rest).ok_or(FLAW)?;
        let end = value_at.checked_add(value).filter(|&end| end <= self.end).ok_or(FLAW)?;
        if tag != 0 && tag & 1 == 0 || shared > u64::from(u16::MAX) {
            return Err(FLAW);
        }
        let shared = shared as usize;
        Ok(Entry { shared, rest, put: tag != 0, seq, key_at, value_at, end })
    }

    /// The interval that the first entry not before a key at a sequence number is in, or else the
    /// interval before it: the last one that begins before it.
    fn interval_of(&self, key: &[u8], seq: u64) -> Result<usize, Flaw> {
        let (mut low, mut high) = (0, self.restarts);
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            let entry = self.entry(self.restart(middle))?;
            let first = &self.bytes[entry.key_at..entry.value_at];
            let before = match first.cmp(key) {
                Ordering::Less => true,
                Ordering::Equal => entry.seq > seq,
                Ordering::Greater => false,
            };
            if before { low = middle } else { high = middle }
        }
        Ok(low)
    }

    /// The newest version of a key up to `seq`: its number, and the value if it is a put. If all
    /// entries are before that, the next block may have it.
    pub(super) fn get(&self, key: &[u8], seq: u64) -> Result<Found, Flaw> {
        let interval = self.interval_of(key, seq)?;
        let mut at = self.restart(interval);
        // Length of the prefix that the previous entry shares with the key.
        let mut same = 0;
        // The first entry of an interval must not share a prefix.
        let mut first = true;
        while at < self.end {
            let entry = self.entry(at)?;
            if first && entry.shared > 0 {
                return Err(FLAW);
            }
            first = false;
            // An entry before the key that shares less with the one before it is behind the key; one
            // that shares more is before it, as that one was.
            if entry.shared < same {
                return Ok(Found::Absent);
            }
            if entry.shared == same {
                let rest = &self.bytes[entry.key_at..entry.value_at];
                let wanted = &key[same..];
                let more = shared_len(rest, wanted);
                match rest.get(more).cmp(&wanted.get(more)) {
                    Ordering::Less => same += more,
                    Ordering::Equal if entry.seq <= seq => {
                        let value = entry.put.then(|| self.bytes.slice(entry.value_at..entry.end));
                        return Ok(Found::Version(entry.seq, value));
                    }
                    Ordering::Equal => same += more,
                    Ordering::Greater => return Ok(Found::Absent),
                }
            }
            at = entry.end;
            if at == self.interval_end(interval) && interval + 1 < self.restarts {
                // The first entry at or after the key, if any, starts the next interval.
                return self.get_first(interval + 1, key, seq);
            }
        }
        Ok(Found::Beyond)
    }

    /// As [`Entries::get`], where the first entry of an interval is not before the key.
    fn get_first(&self, interval: usize, key: &[u8], seq: u64) -> Result<Found, Flaw> {
        let entry = self.entry(self.restart(interval))?;
        let mine = &self.bytes[entry.key_at..entry.value_at];
        if mine != key || entry.seq > seq {
            return Ok(Found::Absent);
        }
        let value = entry.put.then(|| self.bytes.slice(entry.value_at..entry.end));
        Ok(Found::Version(entry.seq, value))
    }
}

/// The result of [`Entries::get`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// The sequence number of the version, and its value; `None` if it is a removal.
    Version(u64, Option<Bytes>),
    /// The key has no version here or later that is old enough.
    Absent,
    /// All entries are before it.
    Beyond,
}

/// An entry of the interval that a cursor stands in.
#[derive(Clone, Copy, Debug)]
struct Item {
    /// Where its key ends among those of the interval; it starts where the one before ends.
    key_end: u32,
    put: bool,
    seq: u64,
    value_at: u32,
    value_end: u32,
}

/// Walks over the entries of a block, both ways.
#[derive(Debug)]
pub(super) struct EntriesCursor {
    entries: Entries,
    interval: usize,
    /// The keys of the interval, one behind the other.
    keys: Bytes,
    items: Vec<Item>,
    at: usize,
}

impl EntriesCursor {
    /// A cursor at the first entry that is not before a key at a sequence number, if there is one.
    pub(super) fn seek(entries: Entries, key: &[u8], seq: u64) -> Result<EntriesCursor, Flaw> {
        let interval = entries.interval_of(key, seq)?;
        let mut cursor = EntriesCursor::at(entries, interval)?;
        while cursor.at < cursor.items.len() {
            let before = match cursor.key().cmp(key) {
                Ordering::Less => true,
                Ordering::Equal => cursor.seq() > seq,
                Ordering::Greater => false,
            };
            if !before {
                return Ok(cursor);
            }
            cursor.at += 1;
        }
        cursor.settle()?;
        Ok(cursor)
    }

    /// A cursor at the first entry.
    pub(super) fn first(entries: Entries) -> Result<EntriesCursor, Flaw> {
        EntriesCursor::at(entries, 0)
    }

    /// A cursor at the last entry.
    pub(super) fn last(entries: Entries) -> Result<EntriesCursor, Flaw> {
        let interval = entries.restarts - 1;
        let mut cursor = EntriesCursor::at(entries, interval)?;
        cursor.at = cursor.items.len() - 1;
        Ok(cursor)
    }

    fn at(entries: Entries, interval: usize) -> Result<EntriesCursor, Flaw> {
        let mut cursor =
            EntriesCursor { entries, interval, keys: Bytes::new(), items: Vec::new(), at: 0 };
        cursor.load(interval)?;
        Ok(cursor)
    }

    /// Reads an interval, which has one entry at least.
    fn load(&mut self, interval: usize) -> Result<(), Flaw> {
        let (mut at, end) = (self.entries.restart(interval), self.entries.interval_end(interval));
        if at >= end {
            return Err(FLAW);
        }
        self.items.clear();
        self.items.reserve(INTERVAL);
        // Neighbours mostly have keys of one length.
        let first = self.entries.entry(at)?;
        let mut keys: Vec<u8> =
            Vec::with_capacity(INTERVAL * first.rest.min(EXPECTED_KEY_BYTES_MAX));
        let mut before = 0..0;
        while at < end {
            let entry = self.entries.entry(at)?;
            let start = keys.len();
            if entry.shared > before.len() || entry.shared + entry.rest > usize::from(u16::MAX) {
                return Err(FLAW);
            }
            keys.extend_from_within(before.start..before.start + entry.shared);
            keys.extend_from_slice(&self.entries.bytes[entry.key_at..entry.value_at]);
            before = start..keys.len();
            self.items.push(Item {
                key_end: keys.len() as u32,
                put: entry.put,
                seq: entry.seq,
                value_at: entry.value_at as u32,
                value_end: entry.end as u32,
            });
            at = entry.end;
        }
        self.keys = Bytes::from(keys);
        self.interval = interval;
        self.at = 0;
        Ok(())
    }

    /// Advances to the next interval at the end of one.
    fn settle(&mut self) -> Result<(), Flaw> {
        if self.at == self.items.len() && self.interval + 1 < self.entries.restarts {
            self.load(self.interval + 1)?;
        }
        Ok(())
    }

    pub(super) fn is_valid(&self) -> bool {
        self.at < self.items.len()
    }

    fn key_range(&self) -> std::ops::Range<usize> {
        let start = self.at.checked_sub(1).map_or(0, |i| self.items[i].key_end);
        start as usize..self.items[self.at].key_end as usize
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        &self.keys[self.key_range()]
    }

    /// The key; it shares its memory with those of its neighbours.
    pub(super) fn key_bytes(&self) -> Bytes {
        self.keys.slice(self.key_range())
    }

    #[inline]
    pub(super) fn seq(&self) -> u64 {
        self.items[self.at].seq
    }

    pub(super) fn is_put(&self) -> bool {
        self.items[self.at].put
    }

    /// The value, which shares its memory with the block; `None` if the version is a tombstone.
    pub(super) fn value(&self) -> Option<Bytes> {
        let item = &self.items[self.at];
        let range = item.value_at as usize..item.value_end as usize;
        item.put.then(|| self.entries.bytes.slice(range))
    }

    /// The value of a put, borrowed.
    pub(super) fn value_slice(&self) -> &[u8] {
        let item = &self.items[self.at];
        &self.entries.bytes[item.value_at as usize..item.value_end as usize]
    }

    /// Advances to the next entry; there is none if the cursor is not valid then.
    #[inline]
    pub(super) fn next(&mut self) -> Result<(), Flaw> {
        self.at += 1;
        self.settle()
    }

    /// Goes back to the entry before. Returns whether there was one.
    pub(super) fn previous(&mut self) -> Result<bool, Flaw> {
        if self.at == 0 {
            let Some(interval) = self.interval.checked_sub(1) else { return Ok(false) };
            self.load(interval)?;
            self.at = self.items.len();
        }
        self.at -= 1;
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
