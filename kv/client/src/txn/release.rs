//! The removal of the locks of a transaction that does not commit: [`Release`].
//!
//! A rollback leaves a record on each key, which keeps a late prewrite out. Reads step over all such records to the last write,
//! so a row that is locked and released again and again would get slower until garbage collection. A transaction that has sent no
//! prewrite needs no record. At worst, a late copy of its request locks the key until that lock expires.

use bytes::Bytes;
use proto::txn::{Response, Timestamp, Write};

use super::locks::STEP_KEYS;
use super::requests::{Transactions, failed, unexpected};
use crate::error::Result;

/// Locks of one transaction.
pub(super) struct Release {
    pub(super) keys: Vec<Bytes>,
    pub(super) start_ts: Timestamp,
    /// The latest timestamp of the locks if all are pessimistic; `None` leaves rollback records.
    pub(super) for_update_ts: Option<Timestamp>,
    /// Keys that failed requests may have locked. A prewrite of one of them stays.
    pub(super) unsure: Vec<Bytes>,
}

impl Transactions {
    pub(super) async fn release(self, release: Release) -> Result<()> {
        let Release { keys, start_ts, for_update_ts, unsure } = release;
        self.unlock(&keys, start_ts, for_update_ts).await?;
        if !unsure.is_empty() {
            self.unlock(&unsure, start_ts, Some(self.timestamp().await?)).await?;
        }
        Ok(())
    }

    /// Removes the pessimistic locks up to `for_update_ts`, or without that rolls the keys back.
    pub(super) async fn unlock(
        &self,
        keys: &[Bytes],
        start_ts: Timestamp,
        for_update_ts: Option<Timestamp>,
    ) -> Result<()> {
        for keys in keys.chunks(STEP_KEYS).map(<[Bytes]>::to_vec) {
            let step = match for_update_ts {
                Some(for_update_ts) => Write::PessimisticRollback { keys, start_ts, for_update_ts },
                None => Write::Rollback { keys, start_ts },
            };
            match self.step(step).await? {
                Response::Done => {}
                Response::Failed(errors) => return Err(failed(errors)),
                _ => return Err(unexpected()),
            }
        }
        Ok(())
    }

    /// Removes locks in the background. If that fails, they expire.
    pub(super) fn release_later(&self, release: Release) {
        let released = self.clone().release(release);
        self.cluster.spawn_cleanup(Box::pin(async move { drop(released.await) }));
    }

    /// Rolls back keys that may have been prewritten.
    pub(super) async fn roll_back(&self, keys: Vec<Bytes>, start_ts: Timestamp) -> Result<()> {
        self.unlock(&keys, start_ts, None).await
    }

    /// The same in the background.
    pub(super) fn roll_back_later(&self, keys: Vec<Bytes>, start_ts: Timestamp) {
        self.release_later(Release { keys, start_ts, for_update_ts: None, unsure: Vec::new() });
    }
}
