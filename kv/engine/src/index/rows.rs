//! The keys of a leaf in their order, recent ones included: [`Rows`].

use std::sync::Arc;

use super::leaf::{LEAF_KEYS_MAX, Leaf};
use super::recent::{RECENT_MAX, Spot};

/// In [`Rows::order`], the number of the first recent change. Lower numbers are those of sorted keys.
const RECENT: u8 = LEAF_KEYS_MAX as u8;

/// A leaf as a view sees it.
#[derive(Clone, Debug)]
pub(super) struct Rows<V> {
    leaf: Arc<Leaf<V>>,
    seq: u64,
    /// For each key, its position among the sorted keys, or its newest recent change that the view sees.
    order: [u8; LEAF_KEYS_MAX + RECENT_MAX],
    len: usize,
    /// The spots of the recent changes.
    spots: [Spot; RECENT_MAX],
}

impl<V: Clone> Rows<V> {
    pub(super) fn new(leaf: Arc<Leaf<V>>, seq: u64) -> Rows<V> {
        let (order, spots) = (std::array::from_fn(|at| at as u8), [Spot::of(Err(0)); RECENT_MAX]);
        let mut rows = Rows { len: leaf.len(), leaf, seq, order, spots };
        if rows.leaf.is_cleared_at(seq) {
            return Rows { len: 0, ..rows };
        }
        for (number, spot) in rows.leaf.recent().spots() {
            let change = rows.leaf.recent().get(number);
            if change.version.seq > seq {
                break;
            }
            let at = rows.search(spot, &change.new_key).unwrap_or_else(|at| {
                rows.order.copy_within(at..rows.len, at + 1);
                rows.len += 1;
                at
            });
            (rows.order[at], rows.spots[number]) = (RECENT + number as u8, spot);
        }
        rows
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of rows below a key.
    pub(super) fn count_below(&self, key: &[u8]) -> usize {
        self.search(Spot::of(self.leaf.search(key)), key).unwrap_or_else(|at| at)
    }

    /// Returns the row of a key, or the one where it would be inserted. The key counts only between two sorted ones.
    fn search(&self, spot: Spot, key: &[u8]) -> Result<usize, usize> {
        for at in spot.index()..self.len {
            let order = self.spot(at).cmp(&spot).then_with(|| match spot.is_key() {
                true => std::cmp::Ordering::Equal,
                false => self.key(at).cmp(key),
            });
            if order.is_ge() {
                return if order.is_eq() { Ok(at) } else { Err(at) };
            }
        }
        Err(self.len)
    }

    fn change(&self, at: usize) -> Option<usize> {
        self.order[at].checked_sub(RECENT).map(usize::from)
    }

    fn spot(&self, at: usize) -> Spot {
        self.change(at).map_or(Spot::of(Ok(self.order[at].into())), |number| self.spots[number])
    }

    pub(super) fn key(&self, at: usize) -> &[u8] {
        match self.change(at) {
            Some(number) => self.leaf.recent_key(number, self.spots[number]),
            None => self.leaf.key(self.order[at].into()),
        }
    }

    /// Returns the sequence number and the value of a row, unless the view sees none.
    pub(super) fn value(&self, at: usize) -> Option<(u64, &V)> {
        match self.change(at) {
            Some(number) => self.leaf.recent().get(number).version.live(),
            None => self.leaf.visible(self.order[at].into(), self.seq),
        }
    }
}
