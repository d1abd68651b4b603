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
                place = page.find_cold(key);
            }
            None => {
                chunk = root.len() - 1;
                page = root.child(chunk).page.load_full();
                place = page.len() - 1;
            }
        }
        let leaf = page.child(place).load_full();
        leaf.prefetch_table();
        leaf.recent().prefetch();
        let leaf = Rows::new(leaf, seq);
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
        self.next_beside(|_, key, seq, value| read(key, seq, value))
    }

    /// The same for a reader that also gets the cursor, which is past that key.
    pub(crate) fn next_beside<R>(
        &mut self,
        read: impl FnOnce(&Self, &[u8], u64, &V) -> R,
    ) -> Option<R> {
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
                return Some(read(self, key, seq, value));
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

    /// Whether the range ends in this leaf, by the bounds in the pages above it. The following leaves cannot tell that as long
    /// as they are empty, and a large delete leaves thousands of those until they are purged.
    fn is_last_leaf(&self) -> bool {
        match self.direction {
            Direction::Forward => {
                let high = self.page.high(self.place).or_else(|| self.root.high(self.chunk));
                high.is_none_or(|it| self.is_beyond(it))
            }
            Direction::Backward => {
                let low = self.page.low(self.place).or_else(|| self.root.low(self.chunk));
                low.is_none_or(|it| it <= self.start.as_ref())
            }
        }
    }

    /// Goes to the next leaf, if the range has one.
    fn turn(&mut self) -> bool {
        if self.is_last_leaf() {
            return false;
        }
        match self.direction {
            Direction::Forward if self.place + 1 < self.page.len() => self.place += 1,
            Direction::Forward => {
                self.chunk += 1;
                self.page = self.root.child(self.chunk).page.load_full();
                self.place = 0;
            }
            Direction::Backward if self.place > 0 => self.place -= 1,
            Direction::Backward => {
                self.chunk -= 1;
                self.page = self.root.child(self.chunk).page.load_full();
                self.place = self.page.len() - 1;
            }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::{Change, Index};
    use crate::{Cf, Range};

    #[test]
    fn a_short_range_among_removed_keys_ends_in_its_own_leaves() {
        let (index, keys) = (Index::new(), Vec::from_iter((0..20_000_u32).map(u32::to_be_bytes)));
        let changes = Vec::from_iter(keys.iter().map(|key| Change { key, value: Some(()) }));
        let mut writer = index.write();
        writer.apply(Cf::Lock, &changes, 1, |_, _, _| {});
        writer.delete_range(Cf::Lock, &Range::all(), 2, |_, _, _| {});
        writer.publish(2);
        for keys in keys.windows(4) {
            let over = |way| index.cursor_within(Cf::Lock, 2, &keys[0][..]..&keys[3][..], way);
            let [mut forward, mut backward] = [Direction::Forward, Direction::Backward].map(over);
            let place = |it: &Cursor<(), &[u8]>| (it.chunk, it.place);
            let own = place(&forward)..=place(&backward);
            assert!(forward.next(|_, _, ()| ()).or(backward.next(|_, _, ()| ())).is_none());
            assert!(own.contains(&place(&forward)) && own.contains(&place(&backward)), "{keys:?}");
        }
    }
}
