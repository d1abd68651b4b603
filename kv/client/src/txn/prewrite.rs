//! The first phase of a commit: [`Prewriter`].

use std::time::Duration;

use bytes::Bytes;
use proto::txn::stamped::Unstamped;
use proto::txn::{Mutation, Prewrite, Response, Timestamp};

use super::locks::{LOCK_TTL_MS, Patience};
use super::requests::{Transactions, unexpected};
use crate::error::{Error, Result};

/// Bytes of keys and values after which a prewrite ends, and another one begins.
pub(super) const PREWRITE_BYTES: usize = 256 << 10;

/// Milliseconds from the prewrite to the latest commit timestamp that regions may choose. A read at a future timestamp
/// would otherwise push commits into the future, hiding them from later transactions.
const MAX_COMMIT_MS: u64 = 2000;

/// Result of the first phase.
pub(super) enum Prewritten {
    /// The keys are locked, and the second phase decides.
    Locked,
    /// The transaction is committed at this timestamp, and its keys are still locked.
    At(Timestamp),
    /// The transaction is committed, and nothing is left to do.
    Committed(Timestamp),
}

/// The attempts to prewrite some keys.
pub(super) struct Prewriter<'a> {
    txns: &'a Transactions,
    request: Unstamped,
    start_ts: Timestamp,
    patience: Patience,
    /// A timestamp before any commit that an attempt can have caused; `None` if none can have been executed.
    earliest: Option<Timestamp>,
}

impl<'a> Prewriter<'a> {
    /// Unless `common` has a `min_commit_ts`, the commit will be after those of all transactions that have ended.
    pub(super) fn new(
        txns: &'a Transactions,
        common: &Prewrite,
        mutations: Vec<Mutation>,
        lock_wait: Duration,
    ) -> Prewriter<'a> {
        let prewrite = Prewrite { mutations, ttl_ms: LOCK_TTL_MS, ..common.clone() };
        Prewriter {
            txns,
            request: Unstamped::Prewrite { prewrite, commit_within_ms: MAX_COMMIT_MS },
            start_ts: common.start_ts,
            patience: Patience::new(Some(common.start_ts)).at_most(lock_wait),
            earliest: None,
        }
    }

    pub(super) fn keys(&self) -> Vec<Bytes> {
        self.request.keys().cloned().collect()
    }

    pub(super) fn earliest(&self) -> Option<Timestamp> {
        self.earliest
    }

    /// Locks the keys, and waits for the locks of others. `now` may stand for a new timestamp.
    pub(super) async fn run(&mut self, mut now: Option<Timestamp>) -> Result<Prewritten> {
        loop {
            match self.attempt(now.take()).await? {
                Response::Prewritten { commit_ts: Some(commit_ts), .. } => {
                    return Ok(Prewritten::Committed(commit_ts));
                }
                Response::Prewritten { min_commit_ts, .. } => {
                    return Ok(min_commit_ts.map_or(Prewritten::Locked, Prewritten::At));
                }
                Response::Failed(errors) => {
                    Box::pin(self.txns.resolve(errors, &mut self.patience)).await?;
                }
                _ => return Err(unexpected()),
            }
        }
    }

    async fn attempt(&mut self, now: Option<Timestamp>) -> Result<Response> {
        if now.is_none()
            && let Some(shortcut) = self.txns.cluster.send_unstamped(&self.request)
        {
            match shortcut.await {
                Ok(stamped) => {
                    self.earliest.get_or_insert(stamped.ts);
                    return Ok(stamped.response);
                }
                Err(Error::Undetermined { .. }) => _ = self.earliest.get_or_insert(self.start_ts),
                Err(_) => {}
            }
        }
        let now = match now {
            Some(now) => now,
            None => self.txns.timestamp().await?,
        };
        self.earliest.get_or_insert(now);
        self.txns.send(self.request.clone().at(now)).await
    }
}

impl Transactions {
    /// Prewrites a part of a commit in two phases.
    pub(super) async fn prewrite_part(
        &self,
        common: &Prewrite,
        part: &[Mutation],
        lock_wait: Duration,
    ) -> Result<()> {
        let prewritten = Prewriter::new(self, common, part.to_vec(), lock_wait).run(None).await;
        // Without a second phase it is not committed.
        prewritten.map(drop).map_err(Error::into_unfinished)
    }
}

/// Divides mutations into the prewrites of a commit in two phases.
pub(super) fn parts(mut rest: &[Mutation]) -> impl Iterator<Item = &[Mutation]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let is_full = |it: &Mutation| {
            bytes += it.bytes();
            bytes >= PREWRITE_BYTES
        };
        let len = rest.iter().position(is_full).map_or(rest.len(), |last| last + 1);
        rest.split_off(..len).filter(|part| !part.is_empty())
    })
}
