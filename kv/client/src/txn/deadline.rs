//! Limits the timestamp of a commit: [`Deadline`].

use std::fmt;

use proto::txn::Timestamp;

use super::lease::HeldLease;
use super::snapshot::Snapshot;
use super::{Lease, Pending, Transaction};
use crate::error::{Error, Result};

type Extend = dyn Fn(Timestamp) -> Pending<'static, Result<Timestamp>> + Send + Sync;

/// The timestamps that the caller of [`Transaction::commit_between`] allows.
pub(super) struct Span {
    after: Timestamp,
    until: Timestamp,
    extend: Box<Extend>,
}

/// The lease and the span of a commit, if it has them.
pub(super) struct Deadline {
    lease: Option<HeldLease>,
    span: Option<Span>,
}

impl Transaction {
    /// Makes the commit timestamp later than `after`, which the scheduler must have issued, and no later than `until`.
    ///
    /// A commit that would be too late locks its keys, and calls `extend` with each timestamp that it tries. That returns the new
    /// `until`; if it is still too early, the commit tries a new timestamp. An error of `extend` ends the commit without an effect.
    pub fn commit_between(
        &mut self,
        after: Timestamp,
        until: Timestamp,
        extend: impl Fn(Timestamp) -> Pending<'static, Result<Timestamp>> + Send + Sync + 'static,
    ) {
        self.span = Some(Span { after, until, extend: Box::new(extend) });
    }

    pub(super) fn take_deadline(&mut self, lease: Option<Lease>) -> Deadline {
        Deadline { lease: lease.map(|it| self.hold(it)), span: self.span.take() }
    }
}

impl Deadline {
    /// Returns a timestamp that the commit must follow.
    pub(super) fn after(&self) -> Timestamp {
        self.span.as_ref().map(|it| it.after).unwrap_or_default()
    }

    /// Returns the last timestamp that is allowed without a further check.
    pub(super) fn last(&self) -> Option<Timestamp> {
        let expiry = self.lease.as_ref().map(|it| it.expiry);
        expiry.into_iter().chain(self.span.as_ref().map(|it| it.until)).min()
    }

    /// Whether the transaction `start_ts` may commit at the timestamp of a snapshot. Fails if its lease cannot be renewed.
    pub(super) async fn admits(&mut self, snapshot: Snapshot, start_ts: Timestamp) -> Result<bool> {
        let commit_ts = snapshot.ts();
        if let Some(span) = self.span.as_mut().filter(|it| it.until < commit_ts) {
            span.until = (span.extend)(commit_ts).await.map_err(Error::into_unfinished)?;
            if span.until < commit_ts {
                return Ok(false);
            }
        }
        if let Some(lease) = self.lease.as_mut().filter(|it| it.expiry < commit_ts) {
            lease.renew(snapshot, start_ts).await?;
        }
        Ok(true)
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({:?}, {:?}]", self.after, self.until)
    }
}
