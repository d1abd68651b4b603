//! The memtable: writes that have not been flushed to a table yet.
//!
//! A skip list a column family (Pugh, "Skip Lists: A Probabilistic Alternative to Balanced Trees",
//! 1990) in one [`Arena`]. One thread at a time writes, any number read meanwhile. A key is never
//! changed: a new version of it is a new node, before the older ones.
//!
//! ```text
//! node   0  seq << 8 | kind                      0 delete, 1 put
//!        1  key_len u16 | height u16 << 16 | value_len u32 << 32
//!        2  links        two a word, the lowest level first; 0: the end
//!        .  key          big-endian words, so that words compare as the keys do; zeros behind it
//!        .  value        the same; in a node of several levels, one word with its address
//! ```
//!
//! A search mostly visits nodes of several levels. Without their values they are small, and lie together.
//!
//! A filter beside the lists (a Bloom filter with a word a key; Putze et al., "Cache-, Hash- and
//! Space-Efficient Bloom Filters", 2007) says for most absent keys that no list need be searched, which
//! costs a dozen cache misses. Most keys that are there are found through [`Recent`] instead.
//!
//! # Invariants
//!
//! - Nodes ascend by key, and of one key descend by sequence number.
//! - A node is reachable only after all of it was written.
//! - A reader at a sequence number below the newest published one sees all nodes up to it.

mod deleted;
mod recent;

use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering as Atomic};

use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::arena::{Arena, Tail, zeroed};
use super::filter;
use super::ranges::Ranges;
use crate::plan::Plan;
use crate::{Cf, Direction, Range};
use deleted::{Deleted, LatestPuts};
use recent::Recent;

pub(super) use deleted::GAP_STEPS_MIN;

/// Maximum number of levels of a list. A node is in the next level with a probability of a quarter: this is enough for
/// 4^12 nodes.
const HEIGHT_MAX: usize = 12;

/// Bytes of a table for each word of its filter: 16 bits a key of 128 bytes with its value.
const FILTER_PART: usize = 512;

/// Words before the links.
const LINKS: usize = 2;

const PUT: u64 = 1;

/// No node.
const END: u32 = 0;

/// A key as the words that nodes have.
pub(super) struct Probe {
    short: [u64; 8],
    long: Vec<u64>,
    count: usize,
    len: usize,
    hash: u64,
}

impl Probe {
    pub(super) fn new(key: &[u8]) -> Probe {
        let count = key.len().div_ceil(8);
        let (len, hash) = (key.len(), filter::hash(key));
        let mut probe = Probe { short: [0; 8], long: Vec::new(), count, len, hash };
        let words = key.chunks(8).map(|chunk| {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            u64::from_be_bytes(word)
        });
        if count <= probe.short.len() {
            probe.short.iter_mut().zip(words).for_each(|(place, word)| *place = word);
        } else {
            probe.long = words.collect();
        }
        probe
    }

    #[inline]
    fn words(&self) -> &[u64] {
        if self.count <= self.short.len() { &self.short[..self.count] } else { &self.long }
    }
}

/// One list.
#[derive(Debug)]
struct List {
    cf: Cf,
    /// The node before the first one.
    head: u32,
    height: AtomicUsize,
    ranges: ArcSwap<Ranges>,
    deleted: Deleted,
    puts: AtomicU64,
    deletes: AtomicU64,
    /// Bytes of keys and values.
    bytes: AtomicU64,
}

/// The writer's state.
#[derive(Debug)]
struct Writing {
    tail: Tail,
    /// Of each list, the nodes before the last one that was put in, by level; itself where it is in
    /// the level.
    fingers: [[u32; HEIGHT_MAX]; Cf::ALL.len()],
    random: u64,
    /// The sequence number of the first node.
    first_seq: Option<u64>,
    latest: [LatestPuts; Cf::ALL.len()],
}

/// Sizes of one column family.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) puts: u64,
    pub(super) deletes: u64,
    /// Bytes of keys and values.
    pub(super) bytes: u64,
}

/// A memtable.
#[derive(Debug)]
pub(super) struct Memtable {
    /// The log with the same batches.
    pub(super) log: u64,
    arena: Arena,
    lists: [List; Cf::ALL.len()],
    filter: Box<[AtomicU64]>,
    recent: Recent,
    /// Whether a reader has searched it.
    searched: AtomicBool,
    writing: Mutex<Writing>,
    bytes: AtomicUsize,
    /// Total number of removals across the pieces of its removed ranges.
    removals: AtomicUsize,
    /// The newest batch in it; 0 if there is none.
    last_seq: AtomicU64,
}

impl Memtable {
    /// Creates an empty memtable for the batches of a log, sized for `bytes`.
    pub(super) fn new(log: u64, bytes: usize) -> Memtable {
        let arena = Arena::new();
        let mut tail = Tail::default();
        let _null = arena.take(&mut tail, 1);
        let lists = std::array::from_fn(|cf| List {
            cf: Cf::ALL[cf],
            head: arena.take(&mut tail, LINKS + HEIGHT_MAX / 2),
            height: AtomicUsize::new(1),
            ranges: ArcSwap::default(),
            deleted: Deleted::default(),
            puts: AtomicU64::new(0),
            deletes: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        });
        let fingers = std::array::from_fn(|cf: usize| {
            let list: &List = &lists[cf];
            [list.head; HEIGHT_MAX]
        });
        let (random, latest) = (0x9e37_79b9_7f4a_7c15, Default::default());
        let writing = Writing { tail, fingers, random, first_seq: None, latest };
        Memtable {
            log,
            arena,
            lists,
            filter: zeroed((bytes / FILTER_PART).max(1)),
            recent: Recent::new(bytes),
            searched: AtomicBool::new(false),
            bytes: AtomicUsize::new(writing.tail.bytes()),
            removals: AtomicUsize::new(0),
            writing: Mutex::new(writing),
            last_seq: AtomicU64::new(0),
        }
    }

    /// Approximate memory usage in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Atomic::Relaxed)
    }

    /// Total number of removals across the pieces of its removed ranges.
    pub(super) fn removals(&self) -> usize {
        self.removals.load(Atomic::Relaxed)
    }

    /// The newest batch in it; 0 if there is none.
    pub(super) fn last_seq(&self) -> u64 {
        self.last_seq.load(Atomic::Acquire)
    }

    /// Whether a reader has searched it.
    pub(super) fn was_searched(&self) -> bool {
        self.searched.load(Atomic::Relaxed)
    }

    pub(super) fn counts(&self, cf: Cf) -> Counts {
        let list = &self.lists[cf.index()];
        Counts {
            puts: list.puts.load(Atomic::Relaxed),
            deletes: list.deletes.load(Atomic::Relaxed),
            bytes: list.bytes.load(Atomic::Relaxed),
        }
    }

    /// The ranges that were removed.
    pub(super) fn ranges(&self, cf: Cf) -> Guard<Arc<Ranges>> {
        self.lists[cf.index()].ranges.load()
    }

    /// Waits for other writers, and starts to write.
    pub(super) fn write(&self) -> Writer<'_> {
        Writer { table: self, writing: self.writing.lock() }
    }

    /// The word of the filter that a key has bits in, and these.
    fn filter_bits(&self, cf: Cf, hash: u64) -> (&AtomicU64, u64) {
        let hash = hash ^ (cf as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let word = ((hash >> 32) * self.filter.len() as u64) >> 32;
        let bits = (0..4).fold(0, |bits, i| bits | 1 << (hash >> (6 * i) & 63));
        (&self.filter[word as usize], bits)
    }

    /// Whether a key of this hash may be there, removed ranges aside. There are no false negatives.
    pub(super) fn may_hold(&self, cf: Cf, hash: u64) -> bool {
        let (word, bits) = self.filter_bits(cf, hash);
        word.load(Atomic::Relaxed) & bits == bits
    }

    #[inline]
    fn node(&self, at: u32) -> Node<'_> {
        Node { words: self.arena.words(at), arena: &self.arena }
    }

    /// The first node that is not before a key at a sequence number.
    fn seek(&self, list: &List, probe: &Probe, seq: u64) -> u32 {
        if !self.was_searched() {
            self.searched.store(true, Atomic::Relaxed);
        }
        let has_key = |&at: &u32| self.node(at).compare_key(probe) == Ordering::Equal;
        match self.recent.candidates(list.cf, probe.hash).find(has_key) {
            Some(newest) if self.node(newest).seq() <= seq => newest,
            _ => self.search(list, probe, seq),
        }
    }

    /// Like [`Memtable::seek`], by the list alone.
    fn search(&self, list: &List, probe: &Probe, seq: u64) -> u32 {
        let mut level = list.height.load(Atomic::Relaxed) - 1;
        let mut node = self.node(list.head);
        let mut behind = END;
        loop {
            let next = node.link(level);
            if next != END && next != behind {
                let candidate = self.node(next);
                if candidate.is_before(probe, seq) {
                    node = candidate;
                    continue;
                }
            }
            if level == 0 {
                return next;
            }
            behind = next;
            level -= 1;
        }
    }

    /// The last node before a key at a sequence number, and before it the head of the list.
    fn seek_before(&self, list: &List, probe: Option<(&Probe, u64)>) -> u32 {
        let mut level = list.height.load(Atomic::Relaxed) - 1;
        let mut at = list.head;
        loop {
            let next = self.node(at).link(level);
            let before =
                next != END && probe.is_none_or(|(key, seq)| self.node(next).is_before(key, seq));
            match (before, level) {
                (true, _) => at = next,
                (false, 0) => return at,
                (false, _) => level -= 1,
            }
        }
    }

    /// Returns the newest version of a key up to `seq`: its sequence number, and its value or
    /// `None` for a tombstone.
    ///
    /// `seek` finds the first node at or after that position, which may be `END` or belong to
    /// another key (`Node::compare_key`). Range tombstones are the caller's job.
    pub(super) fn get(&self, cf: Cf, probe: &Probe, seq: u64) -> Option<(u64, Option<Bytes>)> {
        // stage 1e
        let at = self.seek(&self.lists[cf.index()], probe, seq);
        let node = (at != END).then(|| self.node(at))?;
        (node.compare_key(probe) == Ordering::Equal).then(|| (node.seq(), node.value()))
    }
}

/// The words of a node, and all behind them.
#[derive(Clone, Copy)]
struct Node<'a> {
    words: &'a [AtomicU64],
    arena: &'a Arena,
}

impl<'a> Node<'a> {
    #[inline]
    fn word(self, i: usize) -> u64 {
        self.words[i].load(Atomic::Relaxed)
    }

    #[inline]
    fn link(self, level: usize) -> u32 {
        let pair = self.words[LINKS + level / 2].load(Atomic::Acquire);
        (pair >> (level % 2 * 32)) as u32
    }

    /// Only the writer calls this.
    fn set_link(self, level: usize, to: u32, order: Atomic) {
        let pair = &self.words[LINKS + level / 2];
        let shift = level % 2 * 32;
        let kept = pair.load(Atomic::Relaxed) & !(u64::from(u32::MAX) << shift);
        pair.store(kept | u64::from(to) << shift, order);
    }

    #[inline]
    fn seq(self) -> u64 {
        self.word(0) >> 8
    }

    fn is_put(self) -> bool {
        self.word(0) as u8 == PUT as u8
    }

    #[inline]
    fn key_len(self) -> usize {
        usize::from(self.word(1) as u16)
    }

    fn value_len(self) -> usize {
        (self.word(1) >> 32) as usize
    }

    #[inline]
    fn height(self) -> usize {
        usize::from((self.word(1) >> 16) as u16)
    }

    /// The words of the key, and all behind them.
    #[inline]
    fn key_words(self) -> &'a [AtomicU64] {
        &self.words[LINKS + self.height().div_ceil(2)..]
    }

    /// The words of the value, and all behind them.
    fn value_words(self) -> &'a [AtomicU64] {
        let behind_key = &self.key_words()[self.key_len().div_ceil(8)..];
        match self.height() > 1 && self.value_len() > 0 {
            true => self.arena.words(behind_key[0].load(Atomic::Relaxed) as u32),
            false => behind_key,
        }
    }

    #[inline]
    fn compare_key(self, probe: &Probe) -> Ordering {
        let len = self.key_len();
        let mine = self.key_words()[..len.div_ceil(8)].iter();
        for (mine, theirs) in mine.zip(probe.words()) {
            let mine = mine.load(Atomic::Relaxed);
            if mine != *theirs {
                return mine.cmp(theirs);
            }
        }
        len.cmp(&probe.len)
    }

    /// Whether the node stands before a key at a sequence number.
    #[inline]
    fn is_before(self, probe: &Probe, seq: u64) -> bool {
        match self.compare_key(probe) {
            Ordering::Less => true,
            Ordering::Equal => self.seq() > seq,
            Ordering::Greater => false,
        }
    }

    fn value(self) -> Option<Bytes> {
        if !self.is_put() {
            return None;
        }
        let mut bytes = Vec::new();
        read(self.value_words(), self.value_len(), &mut bytes);
        Some(Bytes::from(bytes))
    }
}

/// Unpacks bytes from words, replacing the contents of `out`.
fn read(words: &[AtomicU64], len: usize, out: &mut Vec<u8>) {
    out.clear();
    out.reserve_exact(len);
    let (whole, rest) = (len / 8, len % 8);
    for word in &words[..whole] {
        out.extend_from_slice(&word.load(Atomic::Relaxed).to_be_bytes());
    }
    if rest > 0 {
        out.extend_from_slice(&words[whole].load(Atomic::Relaxed).to_be_bytes()[..rest]);
    }
}

/// Writes bytes into words.
fn fill(words: &[AtomicU64], bytes: &[u8]) {
    let (chunks, rest) = bytes.as_chunks();
    for (word, chunk) in words.iter().zip(chunks) {
        word.store(u64::from_be_bytes(*chunk), Atomic::Relaxed);
    }
    if !rest.is_empty() {
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        words[bytes.len() / 8].store(u64::from_be_bytes(last), Atomic::Relaxed);
    }
}

/// Exclusive write access to a [`Memtable`].
pub(super) struct Writer<'a> {
    table: &'a Memtable,
    writing: MutexGuard<'a, Writing>,
}

impl Writer<'_> {
    /// Adds a batch that is newer than all others here. The caller publishes its versions.
    ///
    /// Call `remove_ranges` with the removed ranges, and `insert` for each point, tombstones
    /// included.
    ///
    /// Then update the table's `bytes` from the arena's tail, and store `last_seq` last, with
    /// release ordering: flushes depend on both.
    pub(super) fn apply(&mut self, plan: &Plan, seq: u64) {
        // stage 1e
        let table = self.table;
        self.remove_ranges(&plan.ranges, seq);
        for point in &plan.points {
            self.insert(point.cf, &point.key, point.value.as_deref(), seq);
        }
        table.bytes.store(self.writing.tail.bytes(), Atomic::Relaxed);
        table.last_seq.store(seq, Atomic::Release);
    }

    /// Adds range tombstones. Readers share the old ones, which are copied once for all that are new.
    fn remove_ranges(&self, removed: &[(Cf, Range)], seq: u64) {
        for cf in Cf::ALL.into_iter().filter(|cf| removed.iter().any(|it| it.0 == *cf)) {
            let list = &self.table.lists[cf.index()];
            let (ranges, new) = (list.ranges.load(), removed.iter().filter(|it| it.0 == cf));
            let with = ranges.with(new.map(|it| &it.1), seq);
            let more = with.removals().saturating_sub(ranges.removals());
            self.table.removals.fetch_add(more, Atomic::Relaxed);
            list.ranges.store(Arc::new(with));
        }
    }

    fn insert(&mut self, cf: Cf, key: &[u8], value: Option<&[u8]>, seq: u64) {
        let table = self.table;
        let list = &table.lists[cf.index()];
        let probe = Probe::new(key);
        let height = self.height();
        self.find(cf, list, &probe, seq);
        let (word, bits) = table.filter_bits(cf, probe.hash);
        word.store(word.load(Atomic::Relaxed) | bits, Atomic::Relaxed);
        let value_len = value.map_or(0, <[u8]>::len);
        let at = self.allocate(height, key.len(), value_len);
        let node = table.node(at);
        let kind = if value.is_some() { PUT } else { 0 };
        node.words[0].store(seq << 8 | kind, Atomic::Relaxed);
        let sizes = key.len() as u64 | (height as u64) << 16 | (value_len as u64) << 32;
        node.words[1].store(sizes, Atomic::Relaxed);
        fill(node.key_words(), key);
        fill(node.value_words(), value.unwrap_or_default());
        if height > list.height.load(Atomic::Relaxed) {
            list.height.store(height, Atomic::Relaxed);
        }
        let fingers = &mut self.writing.fingers[cf.index()];
        for (level, finger) in fingers.iter_mut().enumerate().take(height) {
            let before = table.node(*finger);
            node.set_link(level, before.link(level), Atomic::Relaxed);
            before.set_link(level, at, Atomic::Release);
            *finger = at;
        }
        table.recent.insert(cf, probe.hash, at);
        self.writing.first_seq.get_or_insert(seq);
        if value.is_some() {
            self.writing.latest[cf.index()].push(at);
            list.deleted.revive(key);
        }
        let count = if value.is_some() { &list.puts } else { &list.deletes };
        count.fetch_add(1, Atomic::Relaxed);
        list.bytes.fetch_add((key.len() + value_len) as u64, Atomic::Relaxed);
    }

    /// Takes the words of a node and of its value, and returns the node's address.
    fn allocate(&mut self, height: usize, key_len: usize, value_len: usize) -> u32 {
        let (arena, tail) = (&self.table.arena, &mut self.writing.tail);
        let head = LINKS + height.div_ceil(2) + key_len.div_ceil(8);
        match (height, value_len.div_ceil(8)) {
            (1, value_words) => arena.take(tail, head + value_words),
            (_, 0) => arena.take_dense(tail, head),
            (_, value_words) => {
                let at = arena.take_dense(tail, head + 1);
                arena.words(at)[head].store(arena.take(tail, value_words).into(), Atomic::Relaxed);
                at
            }
        }
    }

    /// Sets the fingers to the nodes before a key at a sequence number.
    fn find(&mut self, cf: Cf, list: &List, probe: &Probe, seq: u64) {
        let table = self.table;
        let fingers = &mut self.writing.fingers[cf.index()];
        let is_before = |at: u32| table.node(at).is_before(probe, seq);
        let last = fingers[0];
        if last != list.head && is_before(last) {
            let next = table.node(last).link(0);
            if next == END || !is_before(next) {
                // It follows the last one: nothing is between them, in no level.
                return;
            }
        }
        let mut at = list.head;
        let mut node = table.node(at);
        let mut behind = END;
        for level in (0..list.height.load(Atomic::Relaxed)).rev() {
            loop {
                let next = node.link(level);
                if next == END || next == behind {
                    break;
                }
                let candidate = table.node(next);
                if !candidate.is_before(probe, seq) {
                    behind = next;
                    break;
                }
                (at, node) = (next, candidate);
            }
            fingers[level] = at;
        }
    }

    /// Returns a random height for the next node.
    fn height(&mut self) -> usize {
        let random = &mut self.writing.random;
        *random ^= *random << 13;
        *random ^= *random >> 7;
        *random ^= *random << 17;
        let zeros = (*random >> 32 | 1 << (2 * HEIGHT_MAX - 2)).trailing_zeros() as usize;
        zeros / 2 + 1
    }
}

/// Walks over the nodes of one column family.
#[derive(Debug)]
pub(super) struct MemCursor {
    table: Arc<Memtable>,
    cf: Cf,
    direction: Direction,
    at: u32,
    key: Vec<u8>,
}

impl MemCursor {
    /// A cursor at the first node from `start` on.
    pub(super) fn forward(table: Arc<Memtable>, cf: Cf, start: &[u8]) -> MemCursor {
        let at = table.seek(&table.lists[cf.index()], &Probe::new(start), u64::MAX);
        MemCursor::at(table, cf, Direction::Forward, at)
    }

    /// A cursor at the last node before `end`.
    pub(super) fn backward(table: Arc<Memtable>, cf: Cf, end: Option<&[u8]>) -> MemCursor {
        let list = &table.lists[cf.index()];
        let at = match end {
            Some(end) => table.seek_before(list, Some((&Probe::new(end), u64::MAX))),
            None => table.seek_before(list, None),
        };
        let at = if at == list.head { END } else { at };
        MemCursor::at(table, cf, Direction::Backward, at)
    }

    fn at(table: Arc<Memtable>, cf: Cf, direction: Direction, at: u32) -> MemCursor {
        let mut cursor = MemCursor { table, cf, direction, at, key: Vec::new() };
        cursor.load();
        cursor
    }

    fn load(&mut self) {
        if self.at != END {
            let node = self.table.node(self.at);
            read(node.key_words(), node.key_len(), &mut self.key);
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.at != END
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.key
    }

    pub(super) fn seq(&self) -> u64 {
        self.table.node(self.at).seq()
    }

    /// The value; `None` if the version is a tombstone.
    pub(super) fn value(&self) -> Option<Bytes> {
        self.table.node(self.at).value()
    }

    pub(super) fn is_put(&self) -> bool {
        self.table.node(self.at).is_put()
    }

    /// Skips versions of its key: up to the one that a reader at `seq` sees if that lies ahead, and otherwise up to the last.
    /// Returns whether it has moved.
    pub(super) fn leap(&mut self, seq: u64) -> bool {
        let (table, probe) = (&*self.table, Probe::new(&self.key));
        let list = &table.lists[self.cf.index()];
        let has_key = |&at: &u32| at != END && table.node(at).compare_key(&probe).is_eq();
        let to = match (self.direction, self.seq() <= seq) {
            (Direction::Forward, _) if !has_key(&table.node(self.at).link(0)) => return false,
            (Direction::Forward, true) => None,
            (Direction::Forward, false) => Some(table.seek(list, &probe, seq)).filter(has_key),
            (Direction::Backward, true) => Some(table.seek(list, &probe, seq)),
            (Direction::Backward, false) => Some(table.seek(list, &probe, u64::MAX)),
        };
        let to = to.unwrap_or_else(|| table.seek_before(list, Some((&probe, 0))));
        std::mem::replace(&mut self.at, to) != to
    }

    /// Advances by one node.
    pub(super) fn advance(&mut self) {
        match self.direction {
            Direction::Forward => self.at = self.table.node(self.at).link(0),
            Direction::Backward => {
                let list = &self.table.lists[self.cf.index()];
                let before = Some((&Probe::new(&self.key), self.seq()));
                let at = self.table.seek_before(list, before);
                self.at = if at == list.head { END } else { at };
            }
        }
        self.load();
    }
}

#[cfg(test)]
mod tests;
