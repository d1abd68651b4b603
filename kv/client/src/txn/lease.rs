//! Cached keys on which a commit relies: [`Lease`].

use bytes::Bytes;
use proto::txn::{KeyError, Timestamp};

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

impl Lease {
    /// Returns the last timestamp at which it is valid.
    pub(super) fn expiry(&self) -> Timestamp {
        self.read_ts.after_ms(self.duration_ms)
    }

    /// Reads the keys again for the transaction `start_ts`, and fails if one has changed.
    pub(super) async fn renew(&mut self, snapshot: Snapshot, start_ts: Timestamp) -> Result<()> {
        let snapshot = snapshot.ignoring(start_ts);
        for (key, value) in &self.pairs {
            if snapshot.get(key.clone()).await?.as_ref() != Some(value) {
                return Err(KeyError::ReadChanged { key: key.clone(), start_ts }.into());
            }
        }
        self.read_ts = snapshot.ts();
        Ok(())
    }
}
