//! The ranges that a batch removes from one column family: [`Removed`].

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;
use engine::Range;

/// The position in the batch of the last range that removes each key, from each bound up to the next.
#[derive(Clone, Debug, Default)]
pub(super) struct Removed(BTreeMap<Bytes, Option<usize>>);

impl Removed {
    /// Adds a range that is later than all others.
    pub(super) fn add(&mut self, Range { start, end }: &Range, position: usize) {
        if let Some(end) = end {
            if end <= start {
                return;
            }
            self.0.insert(end.clone(), self.last(end));
        }
        let within = (Included(start.clone()), end.clone().map_or(Unbounded, Excluded));
        self.0.extract_if(within, |_, _| true).for_each(drop);
        self.0.insert(start.clone(), Some(position));
    }

    /// Returns the position of the last range that has a key.
    pub(super) fn last(&self, key: &[u8]) -> Option<usize> {
        *self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()?.1
    }
}
