//! Transactions of this client that are committed, and whose locks are being removed: [`Finishing`].
//!
//! The next read of the same client often arrives before the locks are gone. It need not ask the primary key for a
//! fate that the client knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use proto::txn::{KeyError, ReadPoint, Timestamp};

/// Commit timestamps by start timestamp. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Finishing(Arc<Mutex<BTreeMap<Timestamp, Timestamp>>>);

/// Keeps a transaction in [`Finishing`] until it is dropped.
pub(super) struct Noted(Finishing, Timestamp);

impl Finishing {
    pub(super) fn note(&self, start_ts: Timestamp, commit_ts: Timestamp) -> Noted {
        self.0.lock().insert(start_ts, commit_ts);
        Noted(self.clone(), start_ts)
    }

    /// Removes the locks of such transactions from the obstacles of a read, and tells its point how to pass them.
    pub(super) fn explain(&self, errors: &mut Vec<KeyError>, point: &mut ReadPoint) {
        let (commits, mut known) = (self.0.lock(), BTreeMap::<Timestamp, Timestamp>::new());
        let is_told =
            |start_ts| point.committed.contains(start_ts) || point.ignored.contains(start_ts);
        errors.retain(|error| {
            let KeyError::Locked(lock) = error else { return true };
            let commit = commits.get_key_value(&lock.start_ts).filter(|it| !is_told(it.0));
            known.extend(commit);
            commit.is_none()
        });
        for (start_ts, commit_ts) in known {
            let is_seen = commit_ts <= point.ts;
            if is_seen { &mut point.committed } else { &mut point.ignored }.push(start_ts);
        }
    }
}

impl Drop for Noted {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}
