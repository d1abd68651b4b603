//! Stage 0c: the index, which tells where in the log each key's value is. Its structure is yours to design.

// since 0c
use std::collections::BTreeMap;
// since 0c
use std::ops::Bound;

use crate::log::Position;

/// The position of the newest record of each present key. It holds no values. `Index::default()` is an empty one.
#[derive(Debug, Default)]
pub(crate) struct Index {
    // since 0c: add the fields that you need; read all the contracts below before you choose
    positions: BTreeMap<Vec<u8>, Position>,
    // since 0c
    /// The sum of the lengths in `positions`.
    live_bytes: u64,
}

impl Index {
    /// Returns the position that was last inserted for the key, or `None` if the key is absent.
    ///
    /// Every read calls this, so do not search through all keys.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Position> {
        // stage 0c
        self.positions.get(key).copied()
    }

    /// Points the key at a new record.
    ///
    /// The new record counts towards `live_bytes`, and the key's earlier record, if any, no longer does.
    pub(crate) fn insert(&mut self, key: Vec<u8>, position: Position) {
        // stage 0c
        self.live_bytes += position.length as u64;
        if let Some(overwritten) = self.positions.insert(key, position) {
            self.live_bytes -= overwritten.length as u64;
        }
    }

    /// Forgets the key. Does nothing if it is absent.
    ///
    /// The key's record no longer counts towards `live_bytes`.
    pub(crate) fn remove(&mut self, key: &[u8]) {
        // stage 0c
        if let Some(removed) = self.positions.remove(key) {
            self.live_bytes -= removed.length as u64;
        }
    }

    /// Returns the total length of the records that the index points at.
    ///
    /// From stage 0d on every write calls this, so keep a running total.
    pub(crate) fn live_bytes(&self) -> u64 {
        // stage 0c
        self.live_bytes
    }

    /// Returns the smallest key that is greater than or equal to `from`, or `None` if there is none.
    ///
    /// Keys compare as byte slices do. A scan calls this once per key, so do not search through all keys.
    pub(crate) fn first_key(&self, from: &[u8]) -> Option<Vec<u8>> {
        // stage 0c
        let mut later = self.positions.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        later.next().map(|(key, _)| key.clone())
    }

    /// Returns the largest key that is less than `before`, or `None` if there is none.
    ///
    /// Unlike in `first_key`, the bound itself is excluded. A backward scan calls this once per key.
    pub(crate) fn last_key(&self, before: &[u8]) -> Option<Vec<u8>> {
        // stage 0c
        let bounds = (Bound::Unbounded, Bound::Excluded(before));
        self.positions.range::<[u8], _>(bounds).next_back().map(|(key, _)| key.clone())
    }
}
