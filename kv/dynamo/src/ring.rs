//! Where keys live: partitions, replicas and fallbacks on the ring.
//!
//! ```text
//!   hash of a key, 32 bits   | partition | leaf of its hash tree | rest |
//!   place on disk            | hash, big-endian | key |
//! ```
//!
//! The ring is divided into partitions of equal size, whose number never changes (Dynamo, section 6.2,
//! strategy 3). Each has a list of replicas. So a store that comes or goes takes or leaves whole
//! partitions, which lie together on disk.

use bytes::{BufMut, Bytes, BytesMut};
use engine::Range;
use proto::dynamo::Ring;
use proto::peer::StoreId;

use crate::hash::hash;
use crate::tree::LEAVES;

/// Length of the hash in front of a key on disk.
const HASH_BYTES: usize = 4;

/// Returns the place of a key on the ring, which is its key on disk.
pub(crate) fn place_of(key: &[u8]) -> Bytes {
    let mut place = BytesMut::with_capacity(HASH_BYTES + key.len());
    place.put_u32((hash(key) >> 32) as u32);
    place.put_slice(key);
    place.freeze()
}

/// Returns the user's key of a place, which is the key of an object in the engine.
#[must_use]
pub fn key_of(place: &Bytes) -> Bytes {
    place.slice(HASH_BYTES.min(place.len())..)
}

/// Division of the ring into partitions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Partitions {
    /// A power of two.
    pub(crate) count: u16,
}

impl Partitions {
    /// Returns the partition of a place, and the leaf of its hash tree.
    pub(crate) fn locate(self, place: &[u8]) -> (u16, u16) {
        let mut bytes = [0; HASH_BYTES];
        let given = place.len().min(HASH_BYTES);
        bytes[..given].copy_from_slice(&place[..given]);
        let leaf = (u64::from(u32::from_be_bytes(bytes)) * self.leaves()) >> 32;
        ((leaf / u64::from(LEAVES)) as u16, (leaf % u64::from(LEAVES)) as u16)
    }

    fn leaves(self) -> u64 {
        u64::from(self.count) * u64::from(LEAVES)
    }

    /// Returns the places of a partition.
    pub(crate) fn range(self, partition: u16) -> Range {
        let first = u64::from(partition) * u64::from(LEAVES);
        self.between(first, first + u64::from(LEAVES))
    }

    /// Returns the places below a leaf of a partition's hash tree.
    pub(crate) fn leaf_range(self, partition: u16, leaf: u16) -> Range {
        let first = u64::from(partition) * u64::from(LEAVES) + u64::from(leaf);
        self.between(first, first + 1)
    }

    fn between(self, first: u64, end: u64) -> Range {
        let bound = |leaf: u64| (leaf << 32) / self.leaves();
        let bytes = |hash: u64| Bytes::copy_from_slice(&(hash as u32).to_be_bytes());
        let end = bound(end);
        Range { start: bytes(bound(first)), end: (end >> 32 == 0).then(|| bytes(end)) }
    }
}

/// Returns all stores in the order in which they hold a partition: its replicas, and then those of the
/// following partitions, clockwise. A store may come several times.
pub(crate) fn clockwise(ring: &Ring, partition: u16) -> impl Iterator<Item = StoreId> {
    let lists = ring.replicas.iter().cycle().skip(usize::from(partition));
    lists.take(ring.replicas.len()).flatten().copied()
}

/// Returns the stores that hold a partition now: the first distinct living stores in `clockwise`
/// order, at most as many as the partition has replicas.
///
/// Its own living replicas thus come first, and a fallback stands in for each dead one (Dynamo,
/// section 4.6). `clockwise` may repeat a store.
pub(crate) fn holders(
    ring: &Ring,
    partition: u16,
    is_alive: impl Fn(StoreId) -> bool,
) -> Vec<StoreId> {
    // stage 5b
    let copies = ring.replicas[usize::from(partition)].len();
    let mut holders: Vec<StoreId> = Vec::with_capacity(copies);
    for store in clockwise(ring, partition) {
        if holders.len() == copies {
            break;
        }
        if is_alive(store) && !holders.contains(&store) {
            holders.push(store);
        }
    }
    holders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_in_the_range_of_their_partition_and_leaf() {
        for count in [1, 8, 1024] {
            let partitions = Partitions { count };
            for n in 0..2_000 {
                let place = place_of(format!("key {n}").as_bytes());
                let (partition, leaf) = partitions.locate(&place);
                assert!(partition < count && leaf < LEAVES);
                assert!(partitions.range(partition).contains(&place));
                assert!(partitions.leaf_range(partition, leaf).contains(&place));
                assert_eq!(key_of(&place), format!("key {n}"));
            }
        }
    }
}
