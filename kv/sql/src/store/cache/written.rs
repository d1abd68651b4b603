//! The keys of a region that this server has written since the last refresh: [`Written`].

use std::collections::BTreeMap;

use bytes::Bytes;

/// Maximum memory of the keys. It makes readers refresh long before the leader's journal is full.
const BYTES_MAX: usize = 48 << 10;

/// Approximate memory of an entry, beside its key.
const ENTRY_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct Written {
    /// Each key has the number of refreshes that had begun when its commit ended.
    keys: BTreeMap<Bytes, u64>,
    /// The same number for the last key that has not fitted.
    lost: u64,
    bytes: usize,
}

impl Written {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn keys(&self) -> &BTreeMap<Bytes, u64> {
        &self.keys
    }

    /// Whether it has all keys that the refresh with a number may have missed.
    pub(super) fn is_complete_after(&self, refresh: u64) -> bool {
        self.lost < refresh
    }

    pub(super) fn add(&mut self, key: &Bytes, refreshes: u64) {
        if let Some(known) = self.keys.get_mut(key) {
            *known = refreshes.max(*known);
        } else if self.bytes + size_bytes(key) <= BYTES_MAX {
            self.bytes += size_bytes(key);
            self.keys.insert(key.clone(), refreshes);
        } else {
            self.lost = self.lost.max(refreshes);
        }
    }

    /// Forgets the keys that the refresh with a number has reported.
    pub(super) fn forget(&mut self, refresh: u64) {
        let reported = self.keys.extract_if(.., |_, refreshes| *refreshes < refresh);
        self.bytes -= reported.map(|(key, _)| size_bytes(&key)).sum::<usize>();
    }
}

fn size_bytes(key: &Bytes) -> usize {
    ENTRY_BYTES + key.len()
}
