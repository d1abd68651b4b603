//! Cached keys on which a commit relies: [`Lease`].

use bytes::Bytes;
use proto::txn::{KeyError, Timestamp};

use super::Transaction;
use super::snapshot::Snapshot;
use crate::error::Result;

/// Cached values that may be relied on for a while after they were read, such as the schema of a table.
///
/// Whoever changes one of the keys knows that no transaction that relies on the old value has a commit timestamp more
/// than `duration_ms` after the change. Only timestamps are compared, so this depends on no client's clock.
#[derive(Clone, Debug)]
pub struct Lease {
    /// The keys and their values.
    pub pairs: Vec<(Bytes, Bytes)>,
    /// A timestamp at which the keys had these values.
    pub read_ts: Timestamp,
    /// Milliseconds after `read_ts` until which the lease is valid.
    pub duration_ms: u64,
}

/// A lease during a commit.
pub(super) struct HeldLease {
    lease: Lease,
    /// See [`Transaction::extend_lease_only_if`].
    condition: Option<(Bytes, Bytes)>,
    /// The last timestamp at which it is valid.
    pub(super) expiry: Timestamp,
}

impl Transaction {
    /// Makes a renewal of the commit's [`Lease`] last only if a key has this value. Otherwise the lease's keys are read
    /// again for each commit timestamp that is tried.
    pub fn extend_lease_only_if(&mut self, key: Bytes, value: Bytes) {
        self.lease_condition = Some((key, value));
    }

    pub(super) fn hold(&mut self, lease: Lease) -> HeldLease {
        let expiry = lease.read_ts.after_ms(lease.duration_ms);
        HeldLease { lease, condition: self.lease_condition.take(), expiry }
    }
}

impl HeldLease {
    /// Reads the keys again for the transaction `start_ts`, and fails if one has changed.
    pub(super) async fn renew(&mut self, snapshot: Snapshot, start_ts: Timestamp) -> Result<()> {
        let snapshot = snapshot.ignoring(start_ts);
        for (key, value) in &self.lease.pairs {
            if snapshot.get(key.clone()).await?.as_ref() != Some(value) {
                return Err(KeyError::ReadChanged { key: key.clone(), start_ts }.into());
            }
        }
        let lasts = match &self.condition {
            Some((key, value)) => snapshot.get(key.clone()).await?.as_ref() == Some(value),
            None => true,
        };
        self.expiry =
            if lasts { snapshot.ts().after_ms(self.lease.duration_ms) } else { snapshot.ts() };
        Ok(())
    }
}
