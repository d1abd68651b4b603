//! The making of a leaf, from new keys and from those of another: [`LeafBuilder`].

use std::ops::Range;

use super::{LEAF_BYTES_MAX, Leaf, Older, Version, push_older};
use crate::index::horizon::Horizon;
use crate::index::keys::KeysBuilder;

/// Puts a [`Leaf`] together.
#[derive(Debug)]
pub(in crate::index) struct LeafBuilder<V> {
    keys: KeysBuilder,
    newest: Vec<Version<V>>,
    pub(super) older: Vec<Older<V>>,
    removed: u32,
}

impl<V: Clone> LeafBuilder<V> {
    pub(in crate::index) fn with_capacity(keys: usize, bytes: usize) -> LeafBuilder<V> {
        LeafBuilder::with(KeysBuilder::with_capacity(keys, bytes), keys)
    }

    /// A builder for a leaf whose keys mostly come from another.
    pub(super) fn like(from: &Leaf<V>, keys: usize, bytes: usize) -> LeafBuilder<V> {
        LeafBuilder::with(KeysBuilder::like(&from.keys, keys, bytes), keys)
    }

    fn with(keys: KeysBuilder, len: usize) -> LeafBuilder<V> {
        LeafBuilder { keys, newest: Vec::with_capacity(len), older: Vec::new(), removed: 0 }
    }

    pub(in crate::index) fn len(&self) -> usize {
        self.newest.len()
    }

    /// Whether the leaf has reached `keys` keys or exceeds the byte limit.
    pub(in crate::index) fn is_full(&self, keys: usize) -> bool {
        self.len() >= keys || self.keys.bytes() > LEAF_BYTES_MAX
    }

    pub(in crate::index) fn finish(self) -> Leaf<V> {
        let LeafBuilder { keys, newest, older, removed } = self;
        Leaf::of(keys.finish(), newest, older, removed)
    }

    /// Appends a key with one version; the key must be above the last one.
    pub(in crate::index) fn append(&mut self, key: &[u8], seq: u64, value: V) {
        self.keys.push(key);
        self.newest.push(Version { seq, value: Some(value) });
    }

    /// Appends a key with the versions that a reader may still see.
    pub(super) fn push<'v>(
        &mut self,
        key: &[u8],
        versions: impl Iterator<Item = &'v Version<V>>,
        horizon: &Horizon,
    ) where
        V: 'v,
    {
        let at = self.newest.len();
        let first_older = self.older.len();
        let mut needed = horizon.needed();
        let mut versions = versions.filter(|version| needed.is_needed(version.seq)).cloned();
        self.newest.extend(versions.next());
        push_older(&mut self.older, at, versions);
        let Some(newest) = self.newest.get(at) else { return };
        if newest.value.is_none() && self.older.len() == first_older {
            self.newest.pop();
            return;
        }
        self.removed += u32::from(newest.value.is_none());
        self.keys.push(key);
    }

    /// Appends keys of another leaf, with the versions that a reader may still see.
    pub(super) fn copy(&mut self, from: &Leaf<V>, range: Range<usize>, horizon: &Horizon) {
        let mut start = range.start;
        while start < range.end {
            let end = from.shrinkable(start..range.end);
            self.copy_newest(from, start..end);
            if end < range.end {
                self.push(from.key(end), from.versions(end), horizon);
            }
            start = end + 1;
        }
    }

    /// Appends keys of another leaf with their newest versions.
    pub(super) fn copy_newest(&mut self, from: &Leaf<V>, range: Range<usize>) {
        let newest = &from.newest[range.clone()];
        if from.removed > 0 {
            self.removed += newest.iter().filter(|v| v.value.is_none()).count() as u32;
        }
        self.keys.extend(&from.keys, range);
        self.newest.extend_from_slice(newest);
    }
}
