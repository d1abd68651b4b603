//! A hash table of the nodes that were inserted last: the shortcut to a key's newest version.
//!
//! A search of the skip list costs a dozen cache misses, and this costs two. A bucket is one word with its two newest
//! nodes, so it forgets about one key in twelve; a reader then searches the list. A bucket forgets its oldest node
//! first, so the first node that it has of a key is that key's newest.

use std::sync::atomic::{AtomicU64, Ordering};

use super::zeroed;
use crate::Cf;

/// Bytes of a memtable for each bucket.
const BUCKET_PART: usize = 128;

/// Node addresses by the hash of their keys. One thread writes, any number read.
#[derive(Debug)]
pub(super) struct Recent {
    buckets: Box<[AtomicU64]>,
}

impl Recent {
    /// Creates a table for a memtable of `bytes`.
    pub(super) fn new(bytes: usize) -> Recent {
        Recent { buckets: zeroed(bytes / BUCKET_PART + Cf::ALL.len()) }
    }

    /// Nodes do not name their column family, so one key has another bucket in each.
    fn bucket(&self, cf: Cf, hash: u64) -> &AtomicU64 {
        let starts = (self.buckets.len() - Cf::ALL.len() + 1) as u64;
        &self.buckets[(((hash >> 32) * starts) >> 32) as usize + cf.index()]
    }

    /// Remembers a node, which must be linked already.
    pub(super) fn insert(&self, cf: Cf, hash: u64, node: u32) {
        let bucket = self.bucket(cf, hash);
        bucket.store(bucket.load(Ordering::Relaxed) << 32 | u64::from(node), Ordering::Release);
    }

    /// Returns the nodes that may have a key of this hash, newest first.
    #[inline]
    pub(super) fn candidates(&self, cf: Cf, hash: u64) -> impl Iterator<Item = u32> {
        let both = self.bucket(cf, hash).load(Ordering::Acquire);
        [both as u32, (both >> 32) as u32].into_iter().filter(|&node| node != 0)
    }
}
