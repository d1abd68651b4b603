//! Garbage collection of obsolete versions.

use bytes::Bytes;
use proto::ErrorCode;
use proto::scheduler::{Request, Response as SchedulerResponse, ServiceSafePoint};
use proto::txn::{KeyError, Read, ReadPoint, Response, Timestamp, Write};

use super::locks::Patience;
use super::requests::{LOCKS, Transactions, failed, unexpected};
use crate::error::{Cause, Error, Result};

/// Number of versions that one request looks at.
const VERSIONS: u32 = 4096;

impl Transactions {
    /// See [`Client::collect_garbage`](crate::Client::collect_garbage).
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn collect_garbage(&self, safe_point: Timestamp) -> Result<Timestamp> {
        let service = ServiceSafePoint::COLLECTOR.to_owned();
        let held = ServiceSafePoint { service, safe_point, ttl_ms: u64::MAX };
        let safe_point = match self.ask_scheduler(Request::HoldSafePoint(held)).await? {
            SchedulerResponse::SafePoints(points) => points.safe_point,
            _ => return Err(unexpected()),
        };
        // Resolve locks first: the records that decide their outcome may be collected.
        self.resolve_all(safe_point).await?;
        let mut start = Some(Bytes::new());
        while let Some(first) = start {
            let collect =
                Write::CollectGarbage { start: first, end: None, limit: VERSIONS, safe_point };
            start = match self.step(collect).await? {
                Response::Next(next) => next,
                Response::Failed(errors) => return Err(failed(errors)),
                _ => return Err(unexpected()),
            };
        }
        Ok(safe_point)
    }

    /// Checks that the records of a commit at `earliest` or later cannot have been collected from some keys. Only then does
    /// their absence prove that an unanswered attempt has failed: the client may have been suspended since.
    pub(super) async fn check_uncollected(
        &self,
        keys: Vec<Bytes>,
        earliest: Timestamp,
    ) -> Result<()> {
        let read = Read::BatchGet { keys, point: ReadPoint::at(earliest) };
        match self.read(read).await.map_err(Error::into_undetermined)? {
            Response::Failed(errors)
                if errors.iter().any(|it| matches!(it, KeyError::TooOld { .. })) =>
            {
                let reason = "garbage collection has removed the records that would tell";
                let cause = Cause::Server(proto::Error::undetermined(ErrorCode::Internal, reason));
                Err(Error::Undetermined { cause })
            }
            _ => Ok(()),
        }
    }

    /// Resolves the locks of all transactions up to a timestamp.
    async fn resolve_all(&self, max_ts: Timestamp) -> Result<()> {
        let (mut start, mut patience) = (Some(Bytes::new()), Patience::new(None));
        while let Some(first) = start.clone() {
            let scan = Read::ScanLocks { start: first, end: None, limit: LOCKS, max_ts };
            let Response::Locks { locks, next } = self.read(scan).await? else {
                return Err(unexpected());
            };
            let rest = locks.first().map(|it| it.key.clone()).or(next);
            // The limit is for the wait at one lock, however many there are.
            if std::mem::replace(&mut start, rest) != start {
                patience = Patience::new(None);
            }
            let locks: Vec<KeyError> = locks.into_iter().map(KeyError::Locked).collect();
            if !locks.is_empty() {
                self.resolve(locks, &mut patience).await?;
            }
        }
        Ok(())
    }
}
