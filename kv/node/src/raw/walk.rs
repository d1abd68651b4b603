//! Iteration over all keys with positions that fit a number: [`Walk`].
//!
//! A cursor of redis' `SCAN` is a number, which clients may hold as a double, so it has 53 bits and
//! cannot name the key at which an iteration goes on. Keys are therefore not listed in their order,
//! but by a number that is made of their bytes:
//!
//! ```text
//!  52     46 45                                 6 5       0
//! +---------+------------------------------------+---------+
//! | skip    | 5 bytes of the key after the skip  | hash of |
//! | level   |                                    | the key |
//! +---------+------------------------------------+---------+
//! ```
//!
//! A page has all keys with a number from its cursor to before the next cursor. Which keys these are
//! depends neither on other keys nor on anything that a store remembers. So a key that exists from the
//! beginning to the end is returned at least once, whatever is written meanwhile, and the iteration
//! goes on at any store and after a restart.
//!
//! The skip is chosen at the beginning, to leave out what most keys begin with. It decides only how
//! much a page costs: a few seeks for each different text that is skipped, of which there are at most
//! [`HEADS_MAX`] then, and a look at all keys that have the same 5 bytes behind it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use bytes::{BufMut, Bytes, BytesMut};
use engine::{Cf, Direction, Range, View};
use proto::outcome::Time;

use super::error::Result;
use super::format::{decode_key, encode_range};
use super::scan::{Page, drop_expired};

/// Maximum number of different beginnings of keys that are skipped: as a rule, and at all.
const HEADS_FEW: usize = 64;
const HEADS_MAX: usize = 512;

/// Number of keys that cost a page as much as one head.
const KEYS_PER_HEAD: usize = 8;

/// Number of bytes after the skip that are part of the number.
const CODE_BYTES: usize = 5;

/// Bits of the hash, and of the number without the level.
const HASH_BITS: u32 = 6;
const RANK_BITS: u32 = HASH_BITS + 8 * CODE_BYTES as u32;

/// Maximum level of the skip.
const LEVEL_MAX: u64 = 127;

/// One page of an iteration over the keys of a range, in no meaningful order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Walk {
    /// The column family.
    pub cf: Cf,
    /// The first key of the range.
    pub start: Bytes,
    /// The key after the last one; `None` means no bound.
    pub end: Option<Bytes>,
    /// Position at which the page begins.
    pub cursor: Cursor,
    /// Number of keys at which the page ends. Keys with the same position are never divided, so it
    /// may have a few more. A cluster raises a small limit to about four keys per region, up to 10,000.
    pub keys_max: usize,
    /// Size of its keys in bytes at which the page ends.
    pub bytes_max: usize,
}

/// Position of an iteration: a number below 2^53.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor(u64);

impl Walk {
    /// Returns the position of a key. Where all keys are asked for, they need none.
    fn position(&self, key: &[u8]) -> Cursor {
        if self.keys_max == usize::MAX { self.cursor } else { self.cursor.of(key) }
    }
}

impl Cursor {
    /// The last position.
    pub const END: Cursor = Cursor((1 << (RANK_BITS + 7)) - 1);

    /// Returns the position of a number; `None` if no iteration has it.
    #[must_use]
    pub fn from_number(number: u64) -> Option<Cursor> {
        (number >> RANK_BITS <= LEVEL_MAX).then_some(Cursor(number))
    }

    /// Returns its number. It is 0 only at the beginning of an iteration.
    #[must_use]
    pub fn number(self) -> u64 {
        self.0
    }

    /// Returns the beginning of an iteration with this level of the skip, as [`level`] chose it.
    #[must_use]
    pub fn begin(level: u64) -> Cursor {
        Cursor(level.min(LEVEL_MAX) << RANK_BITS)
    }

    /// Returns the position of a user's key in the same iteration.
    #[must_use]
    pub fn of(self, key: &[u8]) -> Cursor {
        let level = self.0 >> RANK_BITS;
        let rest = key.get(skip_bytes(level)..).unwrap_or_default();
        let code = (0..CODE_BYTES)
            .fold(0, |code, at| code << 8 | u64::from(rest.get(at).copied().unwrap_or(0)));
        Cursor(level << RANK_BITS | code << HASH_BITS | hash(key))
    }

    /// Returns the position without the hash.
    fn code(self) -> u64 {
        self.0 >> HASH_BITS
    }

    /// Returns the least text after the skip that a key at this position or a later one has.
    fn least_rest(self) -> Vec<u8> {
        let code = self.code().to_be_bytes();
        let mut rest = code[code.len() - CODE_BYTES..].to_vec();
        // A shorter key has the code of one with zeros at its end.
        while rest.last() == Some(&0) {
            rest.pop();
        }
        rest
    }
}

/// Returns the number of skipped bytes: each up to 64, then every eighth.
fn skip_bytes(level: u64) -> usize {
    let level = usize::try_from(level).unwrap_or(usize::MAX);
    if level <= 64 { level } else { 64 + (level - 64) * 8 }
}

/// Returns a hash of [`HASH_BITS`] bits, which must be the same on every store: FNV-1a, mixed.
fn hash(key: &[u8]) -> u64 {
    let hash = key.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, &byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    (hash ^ hash >> 29).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - HASH_BITS)
}

/// Keys with the lowest positions, grouped by position.
#[derive(Debug)]
pub(crate) struct Lowest {
    keys: BTreeMap<Cursor, Vec<Bytes>>,
    len: usize,
    bytes: usize,
    keys_max: usize,
    bytes_max: usize,
    /// The lowest position that is left out, and a key that has it.
    next: Option<(Cursor, Bytes)>,
}

impl Lowest {
    pub(crate) fn new(walk: &Walk) -> Lowest {
        let Walk { keys_max, bytes_max, .. } = *walk;
        Lowest { keys: BTreeMap::new(), len: 0, bytes: 0, keys_max, bytes_max, next: None }
    }

    /// Adds the page of a part of the range.
    pub(crate) fn add_page(&mut self, walk: &Walk, keys: Vec<(Bytes, Bytes)>, has_more: bool) {
        let mut keys: Vec<Bytes> = keys.into_iter().map(|(key, _)| key).collect();
        if let Some(next) = keys.pop_if(|_| has_more) {
            self.end_at(walk.position(&next), next);
        }
        keys.into_iter().for_each(|key| self.add(walk.position(&key), key));
    }

    /// Whether all keys with a code are left out.
    fn is_past(&self, code: u64) -> bool {
        self.next.as_ref().is_some_and(|(next, _)| code > next.code())
    }

    /// Leaves out all keys from this position on.
    fn end_at(&mut self, at: Cursor, key: Bytes) {
        if self.next.as_ref().is_none_or(|(next, _)| at < *next) {
            drop(self.keys.split_off(&at));
            self.next = Some((at, key));
            self.len = self.keys.values().map(Vec::len).sum();
            self.bytes = self.keys.values().flatten().map(Bytes::len).sum();
        }
    }

    /// Adds a user's key, unless there are enough with lower positions.
    pub(crate) fn add(&mut self, at: Cursor, key: Bytes) {
        if self.next.as_ref().is_some_and(|(next, _)| at >= *next) {
            return;
        }
        self.len += 1;
        self.bytes += key.len();
        self.keys.entry(at).or_default().push(key);
        while self.keys.len() > 1
            && let Some(last) = self.keys.last_entry()
        {
            let bytes: usize = last.get().iter().map(Bytes::len).sum();
            let is_enough = self.len - last.get().len() >= self.keys_max
                || self.bytes - bytes >= self.bytes_max;
            if !is_enough {
                return;
            }
            let (at, mut keys) = last.remove_entry();
            self.len -= keys.len();
            self.bytes -= bytes;
            self.next = keys.pop().map(|key| (at, key));
        }
    }

    /// Returns the keys as a page. If more follow, its last key is the one at which the next page
    /// begins.
    pub(crate) fn into_page(self) -> Page {
        let has_more = self.next.is_some();
        let next = self.next.map(|(_, key)| key);
        let keys = self.keys.into_values().flatten().chain(next);
        Page { pairs: keys.map(|key| (key, Bytes::new())).collect(), has_more }
    }
}

/// Reads one page.
///
/// # Errors
/// If the view cannot be read.
pub(crate) fn walk(view: &dyn View, walk: &Walk, now: Time) -> Result<Page> {
    let mut lowest = Lowest::new(walk);
    let skip = skip_bytes(walk.cursor.0 >> RANK_BITS);
    let rest = walk.cursor.least_rest();
    let range = encode_range(&walk.start, walk.end.as_deref());
    let mut heads = Heads { view, cf: walk.cf, range: range.clone(), skip };
    // The rest of each head, under a code that none of its keys is below. The lowest is read first, so that no head
    // is read far beyond the page.
    let mut rests = BinaryHeap::new();
    while let Some(Head { from, end }) = heads.next()? {
        let start = range.start.clone().max([&from[..], &rest].concat().into());
        let end = [end, range.end.clone()].into_iter().flatten().min();
        if end.as_ref().is_none_or(|end| start < *end) {
            rests.push(Reverse((0, start, end)));
        }
    }
    while let Some(Reverse((code, start, end))) = rests.pop().filter(|it| !lowest.is_past(it.0.0)) {
        let others = rests.peek().map_or(u64::MAX, |it| it.0.0.max(code));
        for stored in view.keys(walk.cf, Range { start, end: end.clone() }, Direction::Forward) {
            let stored = stored?;
            let key = decode_key(&stored);
            let at = walk.position(&key);
            if lowest.is_past(at.code()) {
                break;
            }
            if at.code() > others {
                rests.push(Reverse((at.code(), stored, end)));
                break;
            }
            if at >= walk.cursor {
                lowest.add(at, key);
            }
        }
    }
    let mut page = lowest.into_page();
    // The last key is not part of the page, and may have expired.
    let next = if page.has_more { page.pairs.pop() } else { None };
    drop_expired(view, walk.cf, &mut page.pairs, now)?;
    page.pairs.extend(next);
    Ok(page)
}

/// Chooses the level of the skip for an iteration over a range: the highest with few enough heads. It takes more of them
/// if far more keys than that would otherwise share a code.
///
/// # Errors
/// If the view cannot be read.
pub(crate) fn level(view: &dyn View, cf: Cf, range: &Range) -> Result<u64> {
    let heads = |skip, count_max| Heads { view, cf, range: range.clone(), skip }.count(count_max);
    // Of few keys any order will do; more may come.
    if heads(usize::MAX - 1, HEADS_FEW)?.is_some() {
        return Ok(0);
    }
    let (mut low, mut heads_max) = (0, HEADS_FEW);
    loop {
        let mut high = LEVEL_MAX;
        while low < high {
            let middle = (low + high).div_ceil(2);
            match heads(skip_bytes(middle), heads_max)? {
                Some(_) => low = middle,
                None => high = middle - 1,
            }
        }
        // A longer skip has at least a head for each of these.
        let skip = skip_bytes(low) + CODE_BYTES;
        let wanted = heads(skip, HEADS_MAX / 2)?.map_or(0, |count| 2 * count);
        let codes = Heads { view, cf, range: range.clone(), skip };
        if wanted <= heads_max || !codes.has_larger(KEYS_PER_HEAD * wanted)? {
            return Ok(low);
        }
        heads_max = wanted;
    }
}

/// The different texts with which the keys of a range begin.
struct Heads<'a> {
    view: &'a dyn View,
    cf: Cf,
    /// The range that remains.
    range: Range,
    /// Length of a head in bytes, without the prefix of the engine's key.
    skip: usize,
}

/// The engine's keys that begin with one text.
struct Head {
    /// The text.
    from: Bytes,
    /// The key after all that begin with it, if there is one.
    end: Option<Bytes>,
}

impl Heads<'_> {
    /// Returns their number, unless that is above a limit.
    fn count(mut self, count_max: usize) -> Result<Option<usize>> {
        for count in 0..=count_max {
            if self.next()?.is_none() {
                return Ok(Some(count));
            }
        }
        Ok(None)
    }

    /// Whether one has more than a number of keys.
    fn has_larger(mut self, keys: usize) -> Result<bool> {
        let (mut start, last) = (self.range.start.clone(), self.range.end.clone());
        while let Some(Head { end, .. }) = self.next()? {
            let own = Range { start, end: [end, last.clone()].into_iter().flatten().min() };
            if self.view.keys(self.cf, own, Direction::Forward).nth(keys).transpose()?.is_some() {
                return Ok(true);
            }
            start = self.range.start.clone();
        }
        Ok(false)
    }

    /// Finds the next head. A shorter key is a head of its own.
    fn next(&mut self) -> Result<Option<Head>> {
        if self.range.end.as_ref().is_some_and(|end| *end <= self.range.start) {
            return Ok(None);
        }
        let mut keys = self.view.keys(self.cf, self.range.clone(), Direction::Forward);
        let Some(key) = keys.next().transpose()? else { return Ok(None) };
        drop(keys);
        let end = match key.len() > self.skip {
            true => end_of_prefix(&key[..=self.skip]),
            false => {
                let mut behind = BytesMut::with_capacity(key.len() + 1);
                behind.put_slice(&key);
                behind.put_u8(0);
                Some(behind.freeze())
            }
        };
        let from = key.slice(..key.len().min(self.skip.saturating_add(1)));
        self.range.start = match &end {
            Some(end) => end.clone(),
            None => return Ok(Some(Head { from, end: None })),
        };
        Ok(Some(Head { from, end }))
    }
}

/// Returns the key after all keys with a prefix; `None` if there is none.
#[must_use]
pub fn end_of_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|&byte| byte < u8::MAX)?;
    let mut end = BytesMut::from(&prefix[..=last]);
    end[last] += 1;
    Some(end.freeze())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use engine::{Durability, Engine, Entries, Memory, Pairs};

    use super::*;
    use crate::raw::command::{Expiry, Write};
    use crate::raw::write::Writer;

    /// Counts the keys that are read.
    #[derive(Debug)]
    struct Counting(Arc<dyn View>, AtomicUsize);

    impl View for Counting {
        fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
            self.0.get(cf, key).inspect(|_| _ = self.1.fetch_add(1, Relaxed))
        }

        fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
            Box::new(
                self.0.iter(cf, range, direction).inspect(|_| _ = self.1.fetch_add(1, Relaxed)),
            )
        }

        fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
            Box::new(
                self.0.keys(cf, range, direction).inspect(|_| _ = self.1.fetch_add(1, Relaxed)),
            )
        }
    }

    /// Returns the keys that are read for the first page of the 100 keys `b:0` to `b:99`, among 2,000 others.
    fn reads(prefix: &str, expiry: Expiry) -> usize {
        let (engine, cf) = (Memory::new(), Cf::Default);
        let mut writer = Writer::new(&engine, Time(0), [false; Cf::ALL.len()], 100);
        for (prefix, count, expiry) in [("b:", 100, Expiry::Never), (prefix, 2000, expiry)] {
            let pairs = (0..count).map(|it| (format!("{prefix}{it}").into(), Bytes::new()));
            writer.execute(&Write::PutMany { cf, pairs: pairs.collect(), expiry }.into()).unwrap();
        }
        engine.write(writer.overlay.batch, Durability::Never).unwrap();
        let view = Counting(engine.view().unwrap(), AtomicUsize::new(0));
        let (start, cursor, bytes_max) = (Bytes::new(), Cursor::begin(2), usize::MAX);
        let first = Walk { cf, start, end: None, cursor, keys_max: 10, bytes_max };
        assert_eq!(walk(&view, &first, Time(9)).unwrap().pairs.len(), 11);
        view.1.into_inner()
    }

    #[test]
    fn a_page_does_not_read_the_keys_of_a_later_position() {
        assert!(reads("a:session:", Expiry::Never) < 50);
    }

    #[test]
    fn a_page_does_not_read_all_keys_that_have_expired() {
        assert!(reads("c:z", Expiry::At(Time(1))) < 100);
    }
}
