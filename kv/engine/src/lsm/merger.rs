//! Several series of versions as one, in the same order.

use std::cmp::Ordering;

use bytes::Bytes;

use super::source::Source;
use crate::{Direction, Result};

/// Sources in a heap: the next one to read is on top.
#[derive(Debug)]
pub(super) struct Merger {
    direction: Direction,
    /// All of them valid.
    heap: Vec<Source>,
}

impl Merger {
    /// Merges sources of one direction.
    pub(super) fn new(sources: impl IntoIterator<Item = Source>, direction: Direction) -> Merger {
        let heap = sources.into_iter().filter(Source::is_valid).collect();
        let mut merger = Merger { direction, heap };
        for at in (0..merger.heap.len() / 2).rev() {
            merger.sink(at);
        }
        merger
    }

    /// Returns whether the source at heap position `a` must be read before the one at `b`.
    ///
    /// Forward, keys ascend and the versions of one key go from newest to oldest. Backward is the
    /// exact reverse, versions included.
    #[inline]
    fn is_before(&self, a: usize, b: usize) -> bool {
        // stage 1e
        let (a, b) = (&self.heap[a], &self.heap[b]);
        // Of one key, the newest version comes first, or last if it goes backward.
        let order = a.key().cmp(b.key()).then_with(|| b.seq().cmp(&a.seq()));
        match self.direction {
            Direction::Forward => order == Ordering::Less,
            Direction::Backward => order == Ordering::Greater,
        }
    }

    /// Lets a source sink to where it belongs.
    fn sink(&mut self, mut at: usize) {
        loop {
            let left = 2 * at + 1;
            if left >= self.heap.len() {
                return;
            }
            let right = left + 1;
            let first = match right < self.heap.len() && self.is_before(right, left) {
                true => right,
                false => left,
            };
            if !self.is_before(first, at) {
                return;
            }
            self.heap.swap(at, first);
            at = first;
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        !self.heap.is_empty()
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        self.heap[0].key()
    }

    pub(super) fn key_bytes(&self) -> Bytes {
        self.heap[0].key_bytes()
    }

    #[inline]
    pub(super) fn seq(&self) -> u64 {
        self.heap[0].seq()
    }

    pub(super) fn is_put(&self) -> bool {
        self.heap[0].is_put()
    }

    /// The value; `None` if the version is a tombstone.
    pub(super) fn value(&self) -> Option<Bytes> {
        self.heap[0].value()
    }

    /// Lends the key and the value of a put.
    pub(super) fn lend<T>(&self, take: impl FnOnce(&[u8], &[u8]) -> T) -> T {
        self.heap[0].lend(take)
    }

    /// Skips versions of the present key that do not matter to a reader at `seq`, if they are in a memtable. Returns whether it
    /// has moved. The order of the sources stays, since their sequence numbers do not interleave.
    pub(super) fn leap(&mut self, seq: u64) -> bool {
        match &mut self.heap[0] {
            Source::Mem(cursor) => cursor.leap(seq),
            Source::Table(_) | Source::Level(_) => false,
        }
    }

    /// Advances by one version: steps the top source, removes it if it is exhausted, and restores
    /// the heap with `sink`.
    ///
    /// After an error the merger must not be used again, because it lacks a source.
    #[inline]
    pub(super) fn advance(&mut self) -> Result<()> {
        // stage 1e
        self.heap[0].advance()?;
        if !self.heap[0].is_valid() {
            self.heap.swap_remove(0);
        }
        self.sink(0);
        Ok(())
    }
}
