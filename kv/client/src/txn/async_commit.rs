//! Asynchronous commits that their client did not finish.
//!
//! Such a transaction is committed from the moment at which all its keys are locked, at the largest `min_commit_ts` of
//! the locks. A key that is found without its lock gets a rollback record, so that it cannot be locked later; then the
//! transaction can never commit. So any client that checks all keys can decide, and all reach the same decision.

use bytes::Bytes;
use proto::txn::{KeyError, LockInfo, Response, SecondaryStatus, Timestamp, Write};

use super::requests::{Transactions, failed, unexpected};
use crate::error::{Error, Result};

/// Decision on an asynchronous commit.
pub(super) enum Decision {
    Committed(Timestamp),
    RolledBack,
    /// A region could not choose the commit timestamp: the second phase at the primary key decides.
    TwoPhase,
}

impl Transactions {
    /// Decides a transaction by its locks on some keys. `primary` is the lock of the primary key, unless that is one of
    /// the keys.
    pub(super) async fn decide(
        &self,
        start_ts: Timestamp,
        primary: Option<LockInfo>,
        keys: Vec<Bytes>,
    ) -> Result<Decision> {
        let status = match keys.is_empty() {
            true => SecondaryStatus::Locked(Vec::new()),
            false => match self.step(Write::CheckSecondaryLocks { keys, start_ts }).await? {
                Response::Secondaries(status) => status,
                Response::Failed(errors) => return Err(failed(errors)),
                _ => return Err(unexpected()),
            },
        };
        Ok(match status {
            SecondaryStatus::Committed { commit_ts } => Decision::Committed(commit_ts),
            SecondaryStatus::RolledBack => Decision::RolledBack,
            SecondaryStatus::Locked(mut locks) => {
                locks.extend(primary);
                let commit_ts = locks.iter().map(|lock| lock.min_commit_ts).max();
                match commit_ts.filter(|_| locks.iter().all(|lock| lock.is_async)) {
                    Some(commit_ts) => Decision::Committed(commit_ts),
                    None => Decision::TwoPhase,
                }
            }
        })
    }

    /// Returns the outcome of this client's own commit after a failed prewrite: an attempt without an answer may have
    /// locked all keys. Its commit timestamp would be after `earliest`.
    pub(super) async fn decide_failed(
        &self,
        start_ts: Timestamp,
        earliest: Timestamp,
        keys: Vec<Bytes>,
        error: Error,
    ) -> Result<Timestamp> {
        match self.decide(start_ts, None, keys.clone()).await {
            Ok(Decision::Committed(commit_ts)) => Ok(commit_ts),
            Ok(Decision::RolledBack | Decision::TwoPhase) => {
                // A region that reports a conflict has looked for the commit, and still had the records.
                if !matches!(&error, Error::Conflict { source } if !matches!(source, KeyError::TooOld { .. }))
                {
                    self.check_uncollected(keys, earliest).await?;
                }
                Err(error.into_unfinished())
            }
            Err(error) => Err(error.into_undetermined()),
        }
    }
}
