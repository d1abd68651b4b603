//! The raw keys that this store has written lately: [`RecentWrites`].
//!
//! It proves that a key is unwritten since an earlier moment, which equal values cannot: the key may have been changed and
//! changed back. It knows hashes only, and forgets, so it may fail to prove what is true.

use foldhash::HashMap;
use proto::peer::{RegionId, StoreId};
use raftstore::{Done, key_hash};

use crate::raw::format::encode_key;
use crate::raw::hold::{Key, Stamp};

/// Number of keys in a generation. Two generations are kept.
const GENERATION_KEYS: usize = 14_000;

/// The last writes of the applier. A *moment* is the number of one of its reports.
#[derive(Debug)]
pub(super) struct RecentWrites {
    store: StoreId,
    now: u64,
    /// All writes after this moment are known.
    known_since: u64,
    /// The moment of the last write by the hash of a key, or of a region in which a range was removed.
    newer: HashMap<u32, u64>,
    older: HashMap<u32, u64>,
    /// The moment at which `older` was closed.
    older_until: u64,
}

impl RecentWrites {
    /// Begins at a moment that the store's other lives do not reach.
    pub(super) fn new(store: StoreId, life: u32) -> RecentWrites {
        let (now, newer, older) = (u64::from(life) << 32, HashMap::default(), HashMap::default());
        RecentWrites { store, now, known_since: now, newer, older, older_until: now }
    }

    /// Returns the present moment.
    pub(super) fn stamp(&self) -> Stamp {
        Stamp { store: self.store, job: self.now }
    }

    /// Records a report of the applier.
    pub(super) fn record<R>(&mut self, done: &[Done<R>]) {
        self.now += 1;
        for done in done {
            match done {
                Done::Applied(applied) if !applied.changes_region() => {
                    applied.key_hashes().iter().for_each(|hash| self.insert(*hash));
                    if applied.written().ranges > 0 {
                        self.insert(region_hash(applied.region));
                    }
                }
                Done::Snapshot(..) | Done::Checksum(..) | Done::Flushed(_) => {}
                // Data comes, goes, or passes to another region.
                _ => self.known_since = self.now,
            }
        }
    }

    /// Whether keys of a region are certainly unwritten since a stamp.
    pub(super) fn are_unwritten(&self, region: RegionId, keys: &[Key], since: Stamp) -> bool {
        let is_older = |hash: u32| {
            let last = self.newer.get(&hash).or_else(|| self.older.get(&hash));
            last.is_none_or(|last| *last <= since.job)
        };
        since.store == self.store
            && (self.known_since..=self.now).contains(&since.job)
            && is_older(region_hash(region))
            && keys.iter().all(|(_, key)| is_older(key_hash(&encode_key(key))))
    }

    fn insert(&mut self, hash: u32) {
        if self.newer.len() >= GENERATION_KEYS {
            self.known_since = self.known_since.max(self.older_until);
            self.older_until = self.now;
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.insert(hash, self.now);
    }
}

fn region_hash(region: RegionId) -> u32 {
    key_hash(&region.0.to_be_bytes())
}

#[cfg(test)]
mod tests {
    use engine::Cf;

    use super::*;

    const REGION: RegionId = RegionId(1);

    fn write(recent: &mut RecentWrites, key: &str) {
        recent.record::<()>(&[]);
        recent.insert(key_hash(&encode_key(key.as_bytes())));
    }

    fn is_unwritten(recent: &RecentWrites, key: &'static str, since: Stamp) -> bool {
        recent.are_unwritten(REGION, &[(Cf::Default, key.into())], since)
    }

    #[test]
    fn a_write_is_never_forgotten_without_its_stamps() {
        let mut recent = RecentWrites::new(StoreId(1), 7);
        let before = recent.stamp();
        write(&mut recent, "written");
        let after = recent.stamp();
        for number in 0..3 * GENERATION_KEYS {
            assert!(!is_unwritten(&recent, "written", before), "after {number} other keys");
            if number <= GENERATION_KEYS {
                assert!(is_unwritten(&recent, "written", after), "after {number} other keys");
                assert!(is_unwritten(&recent, "other", before), "after {number} other keys");
            }
            write(&mut recent, &number.to_string());
        }
    }

    #[test]
    fn stamps_of_other_stores_and_lives_prove_nothing() {
        let recent = RecentWrites::new(StoreId(1), 7);
        assert!(is_unwritten(&recent, "key", recent.stamp()));
        for (store, life) in [(2, 7), (1, 6), (1, 8)] {
            let stamp = RecentWrites::new(StoreId(store), life).stamp();
            assert!(!is_unwritten(&recent, "key", stamp), "store {store}, life {life}");
        }
    }

    #[test]
    fn a_region_that_leaves_voids_all_stamps() {
        let mut recent = RecentWrites::new(StoreId(1), 7);
        let stamp = recent.stamp();
        recent.record::<()>(&[Done::Flushed(Vec::new())]);
        assert!(is_unwritten(&recent, "key", stamp));
        recent.record::<()>(&[Done::Destroyed(RegionId(2))]);
        assert!(!is_unwritten(&recent, "key", stamp));
    }
}
