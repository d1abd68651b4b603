//! Garbage collection of obsolete versions.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use proto::ErrorCode;
use proto::scheduler::{Request, Response as SchedulerResponse, ServiceSafePoint};
use proto::txn::{KeyError, Read, ReadPoint, Response, Timestamp, Write};

use super::lanes::Span;
use super::locks::Patience;
use super::pace::Pace;
use super::requests::{LOCKS, Transactions, failed, unexpected};
use crate::error::{Cause, Error, Result};

/// Number of versions that one request looks at: at full speed, and at a gentle [`Pace`].
const VERSIONS: u32 = 4096;
const GENTLE_VERSIONS: u32 = 1024;

/// Maximum number of keys that are destroyed at once. bitcask visits each of them, while other writes wait.
const PIECE_KEYS: u32 = 32_768;

/// Time for which the destruction of ranges pauses between its steps.
const GENTLE_DESTRUCTION: Duration = Duration::from_mins(2);

impl Transactions {
    /// See [`Client::collect_garbage`](crate::Client::collect_garbage).
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn collect_garbage(&self, safe_point: Timestamp) -> Result<Timestamp> {
        self.collect_garbage_gently(safe_point, Duration::ZERO).await
    }

    /// See [`Client::collect_garbage_gently`](crate::Client::collect_garbage_gently).
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn collect_garbage_gently(
        &self,
        safe_point: Timestamp,
        time: Duration,
    ) -> Result<Timestamp> {
        let pace = Pace::gentle_for(&*self.cluster, time);
        let service = ServiceSafePoint::COLLECTOR.to_owned();
        let held = ServiceSafePoint { service, safe_point, ttl_ms: u64::MAX };
        let safe_point = self.safe_point(Request::HoldSafePoint(held)).await?;
        self.resolve_all(safe_point).await?;
        self.collect((Bytes::new(), None), safe_point, pace).await.map(|()| safe_point)
    }

    /// Removes ranges of keys with all their versions, without writing a version for each. Each has a timestamp: no transaction
    /// that begins then or later may use its keys. Returns for each whether it is removed, which waits until the safe point has
    /// reached its timestamp. For its first two minutes it pauses between its steps, so that other writes get their turn.
    ///
    /// # Errors
    /// See [`Error`]. It needs the permissions of an administrator, and can be repeated at any time.
    pub async fn destroy_unused(&self, ranges: &[(Range<Bytes>, Timestamp)]) -> Result<Vec<bool>> {
        let safe_point = self.safe_point(Request::SafePoints).await?;
        let due = || ranges.iter().filter(|(_, unused_since)| *unused_since <= safe_point);
        if let Some(latest) = due().map(|(_, unused_since)| *unused_since).max() {
            let pace = Pace::gentle_for(&*self.cluster, GENTLE_DESTRUCTION);
            self.resolve_all(latest).await?;
            // From then on their regions refuse older transactions, which would otherwise find the keys absent.
            for (Range { start, end }, unused_since) in due() {
                self.collect((start.clone(), Some(end.clone())), *unused_since, pace).await?;
            }
            // One of them may have committed its primary key there meanwhile.
            self.resolve_all(latest).await?;
            for (range, _) in due() {
                self.destroy(range.clone(), pace).await?;
            }
        }
        Ok(ranges.iter().map(|(_, unused_since)| *unused_since <= safe_point).collect())
    }

    async fn destroy(&self, Range { mut start, end }: Range<Bytes>, pace: Pace) -> Result<()> {
        while start < end {
            let next = self.end_of_piece(&start, &end).await?;
            let part = |start| Write::DestroyRange { start, end: Some(next.clone()) };
            self.step_through(start, pace, part).await?;
            start = next;
        }
        Ok(())
    }

    /// Returns the key after the first [`PIECE_KEYS`] keys of a range, or fewer. Once collected, each has one version.
    async fn end_of_piece(&self, start: &Bytes, end: &Bytes) -> Result<Bytes> {
        let scan = |point| Read::Scan {
            start: start.clone(),
            end: Some(end.clone()),
            limit: PIECE_KEYS,
            reverse: false,
            keys_only: true,
            point,
        };
        match self.snapshot(self.timestamp().await?).read(scan).await? {
            Response::Pairs { next, .. } if next.as_ref().is_none_or(|next| next > start) => {
                Ok(next.unwrap_or_else(|| end.clone()))
            }
            _ => Err(unexpected()),
        }
    }

    async fn safe_point(&self, request: Request) -> Result<Timestamp> {
        match self.ask_scheduler(request).await? {
            SchedulerResponse::SafePoints(points) => Ok(points.safe_point),
            _ => Err(unexpected()),
        }
    }

    /// Removes the old versions of a range. The locks of all keys must be resolved first, since the records that decide their
    /// outcome may be among those.
    async fn collect(&self, range: Span, safe_point: Timestamp, pace: Pace) -> Result<()> {
        let collect = |(start, end): Span| {
            self.step_through(start, pace, move |start| Write::CollectGarbage {
                start,
                end: end.clone(),
                limit: if pace.is_gentle(&*self.cluster) { GENTLE_VERSIONS } else { VERSIONS },
                safe_point,
            })
        };
        self.in_lanes(range, collect).await
    }

    /// Takes a step on a range again and again, each time from the key at which the last one has ended.
    async fn step_through(
        &self,
        start: Bytes,
        pace: Pace,
        part: impl Fn(Bytes) -> Write,
    ) -> Result<()> {
        let mut start = Some(start);
        while let Some(first) = start {
            start = match pace.run(&*self.cluster, self.step(part(first))).await? {
                Response::Next(next) => next,
                Response::Failed(errors) => return Err(failed(errors)),
                _ => return Err(unexpected()),
            };
        }
        Ok(())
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

    /// Resolves the locks of all transactions up to a timestamp. Once it has waited for one in vain, it rolls back those that
    /// are alive: their reads fail from the safe point on anyway.
    async fn resolve_all(&self, max_ts: Timestamp) -> Result<()> {
        let has_waited = AtomicBool::new(false);
        let resolve = |span| self.resolve_span(span, max_ts, &has_waited);
        self.in_lanes((Bytes::new(), None), resolve).await
    }

    async fn resolve_span(
        &self,
        (start, end): Span,
        max_ts: Timestamp,
        has_waited: &AtomicBool,
    ) -> Result<()> {
        let patience_now = || match has_waited.load(Relaxed) {
            true => (Patience::exhausted(max_ts), true),
            false => (Patience::new(None), false),
        };
        let (mut start, (mut patience, mut is_exhausted)) = (Some(start), patience_now());
        while let Some(first) = start.clone() {
            let scan = Read::ScanLocks { start: first, end: end.clone(), limit: LOCKS, max_ts };
            let Response::Locks { locks, next } = self.read(scan).await? else {
                return Err(unexpected());
            };
            let rest = locks.first().map(|it| it.key.clone()).or(next);
            // The limit is for the wait at one lock, however many there are.
            if std::mem::replace(&mut start, rest) != start {
                (patience, is_exhausted) = patience_now();
            }
            let locks: Vec<KeyError> = locks.into_iter().map(KeyError::Locked).collect();
            if locks.is_empty() {
                continue;
            }
            match self.resolve(locks, &mut patience).await {
                Err(Error::LockTimeout { .. }) if !is_exhausted => {
                    has_waited.store(true, Relaxed);
                    (patience, is_exhausted) = patience_now();
                }
                resolved => resolved?,
            }
        }
        Ok(())
    }
}
