//! The commit of a transaction: in one phase, asynchronously, or in two phases.

use std::time::Duration;

use bytes::Bytes;
use proto::Request;
use proto::txn::{
    CommitMode, ConflictReason, KeyError, Mutation, Prewrite, Response, Timestamp, Write,
};

use super::deadline::Deadline;
use super::locks::{Patience, STEP_KEYS, validating};
use super::prewrite::{PREWRITE_BYTES, Prewriter, Prewritten, parts};
use super::reads::ReadSet;
use super::requests::{Transactions, failed, unexpected};
use super::{CommitProtocol, Lease, Transaction};
use crate::error::{Error, Result};

/// Maximum number and bytes of the keys of an asynchronous commit: the lock of the primary key names them all.
const ASYNC_KEYS: usize = 256;
const ASYNC_KEY_BYTES: usize = 4 << 10;

/// Age up to which the start timestamp can stand for the present, in the time to live of locks.
const YOUNG: Duration = Duration::from_millis(100);

impl Transaction {
    /// Commits all writes atomically. Returns the timestamp from which they are visible.
    ///
    /// # Errors
    /// [`Error::Conflict`] if another transaction has changed one of the keys: run this one again.
    /// [`Error::Undetermined`] if the outcome is unknown. With any other [`Error`], nothing was changed.
    pub async fn commit(self) -> Result<Timestamp> {
        self.commit_under(None).await
    }

    /// Lets the commit precede those of transactions that ended while this one ran, which saves a timestamp. That is
    /// right if nobody can tell when the commit began, as for a transaction of a single statement.
    pub fn order_by_start(&mut self) {
        self.is_ordered_by_start = true;
    }

    /// Commits at a timestamp at which a lease is valid. It is renewed if necessary.
    ///
    /// # Errors
    /// As [`Transaction::commit`]; [`KeyError::ReadChanged`] if the lease has expired and cannot be renewed.
    pub async fn commit_under(mut self, lease: Option<Lease>) -> Result<Timestamp> {
        self.check_failure()?;
        self.check_unknown_locks(self.writes.keys())?;
        self.lock_refused(self.refused_among(self.writes.keys())).await?;
        let deadline = self.take_deadline(lease);
        let (txns, start_ts) = (self.snapshot.txns().clone(), self.start_ts());
        // The prewrite detects conflicts on written keys; other reads are validated separately.
        let is_checked = |key: &Bytes| self.writes.get(key).is_some_and(|it| !it.is_locked);
        let reads = self.reads.take().and_then(|reads| reads.without(is_checked));
        let protocol = match &reads {
            Some(_) => CommitProtocol::TwoPhase,
            None => self.options.commit,
        };
        let mutations: Vec<Mutation> = std::mem::take(&mut self.writes)
            .into_iter()
            .map(|(key, it)| it.into_mutation(key))
            .collect();
        let first = mutations.first().map(|it| it.key.clone());
        let Some(primary) = self.primary.take().or(first) else { return Ok(start_ts) };
        let keys: Vec<Bytes> = mutations.iter().map(|it| it.key.clone()).collect();
        let prewrite = Prewrite {
            mode: txns.mode_of(protocol, &mutations, &primary),
            primary,
            start_ts,
            for_update_ts: self.for_update_ts,
            min_commit_ts: match reads {
                Some(_) => validating(start_ts, self.for_update_ts),
                None => Timestamp::default(),
            },
            // A region that would choose a later timestamp falls back to two phases.
            max_commit_ts: deadline.last(),
            ..Prewrite::default()
        };
        let is_young = self.is_ordered_by_start && self.age().is_some_and(|age| age < YOUNG);
        let now = (is_young && !self.has_left_snapshot()).then(|| start_ts.max(deadline.after()));
        let phases = async {
            match txns.prewrite(&prewrite, mutations, now, self.lock_wait).await? {
                Prewritten::Locked => {
                    let second = txns.commit_primary(&prewrite.primary, start_ts, reads, deadline);
                    Box::pin(second).await.map(|commit_ts| (commit_ts, true))
                }
                Prewritten::At(commit_ts) => Ok((commit_ts, true)),
                Prewritten::Committed(commit_ts) => Ok((commit_ts, false)),
            }
        };
        // Without pessimistic locks, no task renews them yet. Most commits end before the first renewal, and need none.
        let (renews, start) = (self.keep_alive.is_none(), (start_ts, self.begun));
        let committed = tokio::select! {
            biased;
            committed = phases => committed,
            never = txns.renew_locks(&prewrite.primary, start), if renews => never,
        };
        let (commit_ts, has_locks) = match committed {
            Ok(committed) => committed,
            Err(error) => {
                if !matches!(error, Error::Undetermined { .. }) {
                    // The others would have to wait until the locks expire.
                    txns.roll_back_later(keys, start_ts);
                }
                return Err(error);
            }
        };
        if has_locks {
            txns.finish_later(keys, start_ts, commit_ts, self.is_contended);
        }
        Ok(commit_ts)
    }
}

/// Whether a prewrite that failed with this error fails whenever it is repeated, so that the transaction cannot be
/// committed by an earlier attempt either.
fn is_final(error: &Error) -> bool {
    let Error::Conflict { source: KeyError::WriteConflict { reason, .. } } = error else {
        return false;
    };
    matches!(reason, ConflictReason::Optimistic | ConflictReason::RolledBack)
}

impl Transactions {
    /// Commits the keys of a committed transaction in the background. A client that meets one of its locks first does so too.
    /// If it `is_contended`, others may be queued for them.
    fn finish_later(
        self,
        keys: Vec<Bytes>,
        start_ts: Timestamp,
        commit_ts: Timestamp,
        is_contended: bool,
    ) {
        let noted = self.finishing.note(start_ts, commit_ts);
        let is_lazy = !is_contended && keys.len() <= ASYNC_KEYS;
        self.cluster.clone().spawn_cleanup(Box::pin(async move {
            for keys in keys.chunks(STEP_KEYS) {
                let commit = Write::Commit { keys: keys.to_vec(), start_ts, commit_ts };
                let sent = match is_lazy {
                    true => self.cluster.send_lazily(commit),
                    false => self.cluster.send(Request::TxnWrite(commit)),
                };
                drop(sent.await);
            }
            drop(noted);
        }));
    }

    /// Returns the mode of a commit, whose mutations are sorted: two phases if it is too large for another one.
    fn mode_of(
        &self,
        protocol: CommitProtocol,
        mutations: &[Mutation],
        primary: &Bytes,
    ) -> CommitMode {
        let key_bytes: usize = mutations.iter().map(|it| it.key.len()).sum();
        let bytes: usize = mutations.iter().map(Mutation::bytes).sum();
        let is_small = mutations.len() <= ASYNC_KEYS && key_bytes <= ASYNC_KEY_BYTES;
        // If that is outdated, the commit is asynchronous with a large lock.
        let is_in_one_region = || {
            let after = [&mutations.last()?.key, &[0][..]].concat();
            Some(self.cluster.region_bounds((&mutations[0].key, &after), false, 1)?.is_empty())
        };
        let others = || mutations.iter().map(|it| it.key.clone()).filter(|key| key != primary);
        match protocol {
            _ if bytes >= PREWRITE_BYTES => CommitMode::TwoPhase,
            CommitProtocol::OnePhase if is_small || is_in_one_region() == Some(true) => {
                CommitMode::OnePhase
            }
            CommitProtocol::Async if is_small => {
                CommitMode::Async { secondaries: others().collect() }
            }
            _ => CommitMode::TwoPhase,
        }
    }

    /// Locks the keys, starting with the primary, which holds the status of the transaction. `now` may stand for a new
    /// timestamp. After any error but [`Error::Undetermined`], the transaction is not committed.
    async fn prewrite(
        &self,
        common: &Prewrite,
        mut mutations: Vec<Mutation>,
        now: Option<Timestamp>,
        lock_wait: Duration,
    ) -> Result<Prewritten> {
        mutations.sort_by_key(|it| it.key != common.primary);
        if common.mode == CommitMode::TwoPhase {
            for part in parts(&mutations) {
                Box::pin(self.prewrite_part(common, part, lock_wait)).await?;
            }
            return Ok(Prewritten::Locked);
        }
        let mut prewriter = Prewriter::new(self, common, mutations, lock_wait);
        match (prewriter.run(now).await, prewriter.earliest()) {
            (Err(error), Some(earliest)) if !is_final(&error) => {
                let keys = prewriter.keys();
                let decided = self.decide_failed(common.start_ts, earliest, keys, error);
                Box::pin(decided).await.map(Prewritten::At)
            }
            (prewritten, _) => prewritten.map_err(Error::into_unfinished),
        }
    }

    /// Commits the primary key, and with it the transaction.
    pub(super) async fn commit_primary(
        &self,
        primary: &Bytes,
        start_ts: Timestamp,
        reads: Option<ReadSet>,
        mut deadline: Deadline,
    ) -> Result<Timestamp> {
        let mut patience = Patience::new(None);
        loop {
            let commit_ts = self.timestamp().await?;
            if !deadline.admits(self.snapshot(commit_ts), start_ts).await? {
                continue;
            }
            if let Some(reads) = &reads {
                patience.check(commit_ts)?;
                let snapshot = self.snapshot(commit_ts).ignoring(start_ts);
                if let Some(key) = reads.changed_at(&snapshot).await? {
                    return Err(KeyError::ReadChanged { key, start_ts }.into());
                }
            }
            let commit = Write::Commit { keys: vec![primary.clone()], start_ts, commit_ts };
            // An attempt without an answer may have succeeded.
            match self.step(commit).await.map_err(Error::into_undetermined)? {
                Response::Done => return Ok(commit_ts),
                // A concurrent read has pushed the minimum commit timestamp.
                Response::Failed(errors)
                    if matches!(errors[..], [KeyError::CommitTsExpired { .. }]) =>
                {
                    if reads.is_some() {
                        // Back off: two validating transactions could keep pushing each other's commit.
                        self.cluster.sleep(patience.next_pause()).await;
                    }
                }
                Response::Failed(errors) => {
                    self.check_uncollected(vec![primary.clone()], commit_ts).await?;
                    return Err(failed(errors));
                }
                _ => return Err(unexpected()),
            }
        }
    }
}
