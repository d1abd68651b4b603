//! The choice of the deleted keys whose neighbours are surveyed: [`Neighbours`].

use std::collections::HashSet;

use bytes::Bytes;
use crc32c::crc32c;
use proto::txn::keys::decode_key;

use crate::keys::TIMESTAMP_BYTES;

/// Number of watched keys beyond which all are forgotten.
const WATCHED_MAX: usize = 16 << 10;

/// A sample of all deletes finds new gaps. The deletes of keys that border on a gap let it grow, in whatever order they come.
#[derive(Debug)]
pub(super) struct Neighbours {
    /// Average number of deletes per sample.
    period: u64,
    /// The hashes of encoded keys that border on a gap.
    watched: HashSet<u32>,
    /// Watched keys that were deleted since the last sample. Surveying them at once would cost a queue one survey per delete.
    deleted: Vec<Bytes>,
}

impl Neighbours {
    pub(super) fn new(period: u64) -> Neighbours {
        Neighbours { period: period.max(1), watched: HashSet::new(), deleted: Vec::new() }
    }

    pub(super) fn watch(&mut self, encoded: &[u8]) {
        if self.watched.len() >= WATCHED_MAX {
            self.watched.clear();
        }
        self.watched.insert(crc32c(encoded));
    }

    /// Takes the engine keys of new delete records. Returns the encoded keys to survey once these are written.
    pub(super) fn due<'a>(&mut self, versions: impl Iterator<Item = &'a Bytes>) -> Vec<Bytes> {
        let mut has_sample = false;
        for version in versions {
            let encoded = &version[..version.len().saturating_sub(TIMESTAMP_BYTES)];
            // A counter would favour one index of a table, since its deletes come in a cycle.
            let is_sample = u64::from(crc32c(version)).is_multiple_of(self.period);
            let is_watched = self.watched.remove(&crc32c(encoded));
            if (is_sample || is_watched) && matches!(decode_key(encoded), Some((_, []))) {
                self.deleted.push(Bytes::copy_from_slice(encoded));
                has_sample |= is_sample;
            }
        }
        if has_sample { std::mem::take(&mut self.deleted) } else { Vec::new() }
    }
}
