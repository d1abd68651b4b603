//! A cache of recently read blocks: entries, and the filters and indexes of groups.
//!
//! A block is known by its table and place, which never hold anything else: nothing has to be
//! taken out when a key changes. The limit counts all that is kept, as it lies in memory.
//!
//! Flushes and merges of data that is being read put their blocks into free room here, so that readers do not fall back
//! to the disk each time that their keys move.

use std::sync::Arc;

use quick_cache::Weighter;

use super::entries::Entries;
use super::group::Group;

/// Bytes that the cache itself takes for a block, about.
const BLOCK_BYTES: u64 = 120;

/// A block in the cache.
#[derive(Clone, Debug)]
pub(super) enum Cached {
    Entries(Entries),
    Group(Arc<Group>),
}

/// The number of the table, and the place of the block.
type Key = (u64, u64);

#[derive(Clone, Debug)]
struct Weigh;

impl Weighter<Key, Cached> for Weigh {
    fn weight(&self, _: &Key, block: &Cached) -> u64 {
        let bytes = match block {
            Cached::Entries(entries) => entries.len(),
            Cached::Group(group) => group.bytes(),
        };
        bytes as u64 + BLOCK_BYTES
    }
}

/// A block cache; disabled if its size is 0.
#[derive(Debug)]
pub(super) struct Cache {
    blocks: Option<quick_cache::sync::Cache<Key, Cached, Weigh>>,
    capacity: u64,
}

impl Cache {
    /// Creates a cache with a capacity of `bytes`, for blocks of about `block_bytes`.
    pub(super) fn new(bytes: u64, block_bytes: usize) -> Cache {
        let items = bytes / (BLOCK_BYTES + block_bytes as u64);
        let blocks = (bytes > 0)
            .then(|| quick_cache::sync::Cache::with_weighter(items.max(1) as usize, bytes, Weigh));
        Cache { blocks, capacity: bytes }
    }

    pub(super) fn get(&self, table: u64, offset: u64) -> Option<Cached> {
        self.blocks.as_ref()?.get(&(table, offset))
    }

    pub(super) fn insert(&self, table: u64, offset: u64, block: Cached) {
        if let Some(blocks) = &self.blocks {
            blocks.insert((table, offset), block);
        }
    }

    /// Whether a block of `bytes` fits without pushing another one out.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        // The shards of the cache fill unevenly.
        self.bytes() + bytes as u64 + BLOCK_BYTES <= self.capacity - self.capacity / 8
    }

    /// Drops the blocks of tables that are gone.
    pub(super) fn forget(&self, tables: &[u64]) {
        if let Some(blocks) = &self.blocks {
            blocks.retain(|(table, _), _| !tables.contains(table));
        }
    }

    /// Bytes currently cached.
    pub(super) fn bytes(&self) -> u64 {
        self.blocks.as_ref().map_or(0, |blocks| blocks.weight())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::entries::EntriesBuilder;
    use super::*;

    #[test]
    fn a_cache_stays_within_its_size() {
        let mut builder = EntriesBuilder::default();
        builder.push(b"key", 1, Some(&[7; 1_000]));
        let entries = Entries::new(builder.finish(Bytes::copy_from_slice)).unwrap();
        let cache = Cache::new(1 << 20, 4_096);
        for offset in 0..10_000 {
            cache.insert(1, offset, Cached::Entries(entries.clone()));
        }
        assert!(cache.bytes() > 1 << 19 && cache.bytes() <= 1 << 20, "{}", cache.bytes());
        assert!(cache.get(2, 9_999).is_none());
        let none = Cache::new(0, 4_096);
        none.insert(1, 1, Cached::Entries(entries));
        assert!(none.get(1, 1).is_none());
    }
}
