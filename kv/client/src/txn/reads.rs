//! Read set of a serializable transaction, and its validation at the commit.
//!
//! ```text
//!   begin ── reads at 90 ── writes are locked ── commit timestamp 120 ── the same reads at 120 ── commit
//! ```
//!
//! If the reads return the same at the commit timestamp, the transaction might as well have done all at that moment. So
//! serializable transactions have the effect of one after the other, in the order of their commits. Ranges are read
//! again as a whole, so a new key in one of them is found too. No lock is left for a key that was only read.
//!
//! Of two transactions that each read what the other one writes, both may be locked at this point. Each read then has the
//! other transaction commit later ([`StatusAction::MinCommitTsPushed`](proto::txn::StatusAction::MinCommitTsPushed)). The
//! first one to be committed wins, and the other one finds that its reads have changed.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use super::snapshot::{Extent, Snapshot};
use crate::error::Result;

/// Maximum number of keys per validation request.
const KEYS: usize = 1024;

/// The reads of a running transaction.
#[derive(Debug, Default)]
pub(super) struct Reads(Mutex<ReadSet>);

/// The reads of a transaction that are to be checked.
#[derive(Debug, Default)]
pub(super) struct ReadSet {
    values: BTreeMap<Bytes, Option<Bytes>>,
    /// Each with the pairs that it has found.
    scans: Vec<(Extent, Vec<(Bytes, Bytes)>)>,
}

impl Reads {
    pub(super) fn add(&self, key: Bytes, value: Option<Bytes>) {
        self.0.lock().values.insert(key, value);
    }

    pub(super) fn add_scan(&self, extent: Extent, pairs: Vec<(Bytes, Bytes)>) {
        self.0.lock().scans.push((extent, pairs));
    }

    pub(super) fn is_empty(&self) -> bool {
        let reads = self.0.lock();
        reads.values.is_empty() && reads.scans.is_empty()
    }

    /// Returns the reads without those of some keys; `None` if no others are left.
    pub(super) fn without(self, is_checked: impl Fn(&Bytes) -> bool) -> Option<ReadSet> {
        let mut reads = self.0.into_inner();
        reads.values.retain(|key, _| !is_checked(key));
        let is_empty = reads.values.is_empty() && reads.scans.is_empty();
        (!is_empty).then_some(reads)
    }
}

impl ReadSet {
    /// Reads everything again. Returns a key that has changed, if any has.
    pub(super) async fn changed_at(&self, snapshot: &Snapshot) -> Result<Option<Bytes>> {
        let ReadSet { values, scans } = self;
        let keys: Vec<&Bytes> = values.keys().collect();
        for keys in keys.chunks(KEYS) {
            let found = snapshot.batch_get(keys.iter().copied().cloned()).await?;
            let mut both = keys.iter().zip(found);
            if let Some((key, _)) = both.find(|(key, found)| values[**key] != *found) {
                return Ok(Some(Bytes::clone(key)));
            }
        }
        for (extent, pairs) in scans {
            let found = snapshot.scan_extent(extent.clone()).await?;
            let same = pairs.iter().zip(&found).take_while(|(one, other)| one == other).count();
            if let Some((key, _)) = pairs.get(same).max(found.get(same)) {
                return Ok(Some(key.clone()));
            }
        }
        Ok(None)
    }
}
