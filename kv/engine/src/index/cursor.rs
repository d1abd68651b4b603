//! A walk over the keys of a range as they were at one moment.

use std::sync::Arc;

use bytes::Bytes;

use super::rows::Rows;
use super::tree::{Fan, Place, Root, Tree};
use crate::Direction;

/// Walks over the live keys of a range. It holds the pages that it walks on, which is right for
/// as long as the view of its sequence number is registered: see the module [`index`](super).
#[derive(Clone, Debug)]
pub(crate) struct Cursor<V, K = Bytes> {
    root: Arc<Root<V>>,
    chunk: usize,
    page: Arc<Fan<Place<V>>>,
    place: usize,
    leaf: Rows<V>,
    /// The next key of the leaf forward, or the one after the next backward.
    at: usize,
    seq: u64,
    start: K,
    end: Option<K>,
    direction: Direction,
    done: bool,
    /// Whether the rest of the leaf is known to be in the range, so that its keys need no comparison.
    is_inside: bool,
}

impl<V: Clone, K: AsRef<[u8]>> Cursor<V, K> {
    pub(super) fn new(
        tree: &Tree<V>,
        seq: u64,
        (start, end): (K, Option<K>),
        direction: Direction,
    ) -> Cursor<V, K> {
        let root = tree.root();
        let (chunk, page, place);
        let edge = match direction {
            Direction::Forward => Some(start.as_ref()),
            Direction::Backward => end.as_ref().map(K::as_ref),
        };
        match edge {
            Some(key) => {
                chunk = root.find(key);
                page = root.child(chunk).page.load_full();
                place = page.find(key);
            }
            None => {
                chunk = root.len() - 1;
                page = root.child(chunk).page.load_full();
                place = page.len() - 1;
            }
        }
        let leaf = Rows::new(page.child(place).load_full(), seq);
        let at = edge.map_or(leaf.len(), |key| leaf.count_below(key));
        Cursor {
            root,
            chunk,
            page,
            place,
            leaf,
            at,
            seq,
            start,
            end,
            direction,
            done: false,
            is_inside: false,
        }
    }

    /// Calls `read` with the next key, its sequence number and its value.
    pub(crate) fn next<R>(&mut self, read: impl FnOnce(&[u8], u64, &V) -> R) -> Option<R> {
        while !self.done {
            let Some(at) = self.step() else {
                self.done = !self.turn();
                continue;
            };
            let key = self.leaf.key(at);
            self.done = !self.is_inside && self.is_beyond(key);
            if self.done {
                break;
            }
            if let Some((seq, value)) = self.leaf.value(at) {
                return Some(read(key, seq, value));
            }
        }
        None
    }

    fn is_beyond(&self, key: &[u8]) -> bool {
        match self.direction {
            Direction::Forward => self.end.as_ref().is_some_and(|end| key >= end.as_ref()),
            Direction::Backward => key < self.start.as_ref(),
        }
    }

    /// The next position in this leaf.
    fn step(&mut self) -> Option<usize> {
        match self.direction {
            Direction::Forward => {
                let at = self.at;
                self.at += 1;
                (at < self.leaf.len()).then_some(at)
            }
            Direction::Backward => {
                self.at = self.at.checked_sub(1)?;
                Some(self.at)
            }
        }
    }

    /// Goes to the next leaf, if there is one.
    fn turn(&mut self) -> bool {
        match self.direction {
            Direction::Forward if self.place + 1 < self.page.len() => self.place += 1,
            Direction::Forward if self.chunk + 1 < self.root.len() => {
                self.chunk += 1;
                self.page = self.root.child(self.chunk).page.load_full();
                self.place = 0;
            }
            Direction::Backward if self.place > 0 => self.place -= 1,
            Direction::Backward if self.chunk > 0 => {
                self.chunk -= 1;
                self.page = self.root.child(self.chunk).page.load_full();
                self.place = self.page.len() - 1;
            }
            _ => return false,
        }
        self.leaf = Rows::new(self.page.child(self.place).load_full(), self.seq);
        let last;
        (self.at, last) = match self.direction {
            Direction::Forward => (0, self.leaf.len().saturating_sub(1)),
            Direction::Backward => (self.leaf.len(), 0),
        };
        self.is_inside = last < self.leaf.len() && !self.is_beyond(self.leaf.key(last));
        true
    }
}
