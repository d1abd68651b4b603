//! The commit of a transaction whose writes do not fit in memory: [`LargeCommit`].

mod window;

use bytes::Bytes;
use futures_util::future::join_all;
use proto::txn::{Mutation, Op, Prewrite, Timestamp, Write};

use self::window::Window;
use super::locks::{KeepAlive, STEP_KEYS, validating};
use super::prewrite::parts;
use super::{Lease, Transaction};
use crate::error::{Error, Result};

/// A commit in two phases, for which the caller passes the keys twice, a batch at a time:
///
/// ```text
///  prewrite ... prewrite  ->  commit  ->  finish ... finish
/// ```
///
/// The requests of a batch are sent in parallel. `finish` also follows a failure, and then rolls back. Keys that it misses
/// stay locked until a reader resolves them.
#[derive(Debug)]
pub struct LargeCommit {
    txn: Transaction,
    state: State,
    /// Number of batches that may stay in flight when a call returns.
    ahead: usize,
    prewrites: Window,
    finishes: Window,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Open,
    /// A batch may be incomplete.
    Failed,
    Committed(Timestamp),
    Undetermined,
}

impl Transaction {
    /// Begins a commit that takes further writes in batches.
    #[must_use]
    pub fn into_large_commit(self) -> LargeCommit {
        let (prewrites, finishes) = Default::default();
        LargeCommit { txn: self, state: State::Open, ahead: 0, prewrites, finishes }
    }
}

impl LargeCommit {
    /// Returns the transaction, to take further locks.
    pub fn transaction(&mut self) -> &mut Transaction {
        &mut self.txn
    }

    /// Lets [`LargeCommit::prewrite`] and [`LargeCommit::finish`] return while this many batches are in flight, instead of none.
    /// A later call then reports the failure of a batch, and the last `finish` must be followed by [`LargeCommit::flush`].
    pub fn pipeline(&mut self, batches: usize) {
        self.ahead = batches;
    }

    /// Locks keys with their new values. No key may be passed twice. A key without a pessimistic lock must be unchanged
    /// since the start, whatever [`Mutation::is_locked`] says.
    ///
    /// # Errors
    /// See [`Error`]. The transaction cannot be committed afterwards, nor after the future is dropped.
    pub async fn prewrite(&mut self, mut mutations: Vec<Mutation>) -> Result<()> {
        self.check_open()?;
        let Some(first) = mutations.first().map(|it| it.key.clone()) else { return Ok(()) };
        self.state = State::Failed;
        let txn = &mut self.txn;
        let written = mutations.iter().filter(|it| it.op != Op::Lock).map(|it| &it.key);
        txn.check_unknown_locks(written.clone())?;
        let refused = txn.refused_among(written);
        txn.lock_refused(refused).await?;
        let txns = &txn.snapshot.txns().clone();
        let (start_ts, for_update_ts) = (txn.start_ts(), txn.for_update_ts);
        let is_first = txn.primary.is_none();
        let primary = txn.primary.get_or_insert(first).clone();
        let start = (start_ts, txn.begun);
        txn.keep_alive.get_or_insert_with(|| KeepAlive::start(txns, primary.clone(), start));
        for mutation in &mut mutations {
            mutation.is_locked = txn.writes.remove(&mutation.key).is_some_and(|it| it.needs_lock());
        }
        let mut common = Prewrite { primary, start_ts, for_update_ts, ..Prewrite::default() };
        if txn.reads.as_ref().is_some_and(|it| !it.is_empty()) {
            common.min_commit_ts = validating(start_ts, for_update_ts);
        }
        // The other locks live as long as that of the primary is renewed.
        let others = mutations.split_off(is_first.into());
        for (batch, ahead) in [(mutations, 0), (others, self.ahead)] {
            if !batch.is_empty() {
                let (txns, common, lock_wait) = (txns.clone(), common.clone(), txn.lock_wait);
                self.prewrites.push(&*txns.cluster.clone(), async move {
                    let sent = parts(&batch).map(|it| txns.prewrite_part(&common, it, lock_wait));
                    join_all(sent).await.into_iter().collect()
                });
                self.prewrites.shrink_to(ahead).await?;
            }
        }
        self.state = State::Open;
        Ok(())
    }

    /// Prewrites the keys that the transaction itself remembers, and commits as [`Transaction::commit_under`] does.
    ///
    /// # Errors
    /// As [`Transaction::commit_under`].
    pub async fn commit(&mut self, lease: Option<Lease>) -> Result<Timestamp> {
        let own = self.txn.writes.iter().map(|(key, it)| it.clone().into_mutation(key.clone()));
        let own: Vec<Mutation> = own.collect();
        let keys: Vec<Bytes> = own.iter().map(|it| it.key.clone()).collect();
        let committed = match self.prewrite(own).await {
            Ok(()) => self.commit_primary(lease).await,
            Err(error) => Err(error),
        };
        self.finish(&keys).await;
        let _ = self.flush().await;
        committed
    }

    /// Rolls back the primary key, unless the transaction is or may be committed. Others can then remove its locks themselves,
    /// and need not wait for [`LargeCommit::finish`].
    pub async fn give_up(&mut self) {
        if matches!(self.state, State::Open | State::Failed) {
            self.txn.keep_alive = None;
            let primary = Vec::from_iter(self.txn.primary.clone());
            self.finish(&primary).await;
            let _ = self.flush().await;
        }
    }

    /// Commits keys, or rolls them back if the transaction is not committed. Returns whether that has succeeded.
    pub async fn finish(&mut self, keys: &[Bytes]) -> bool {
        if let State::Open = self.state {
            self.state = State::Failed;
        }
        // A prewrite that arrives after its rollback is refused.
        self.prewrites = Window::default();
        let (txns, start_ts) = (self.txn.snapshot.txns().clone(), self.txn.start_ts());
        let steps = keys.chunks(STEP_KEYS).map(<[Bytes]>::to_vec).map(|keys| match self.state {
            State::Committed(commit_ts) => Some(Write::Commit { keys, start_ts, commit_ts }),
            State::Open | State::Failed => Some(Write::Rollback { keys, start_ts }),
            State::Undetermined => None,
        });
        let Some(steps) = steps.collect::<Option<Vec<Write>>>() else { return false };
        self.finishes.push(&*txns.cluster.clone(), async move {
            let outcomes = join_all(steps.into_iter().map(|step| txns.step(step))).await;
            outcomes.into_iter().try_for_each(|it| it.map(drop))
        });
        self.finishes.shrink_to(self.ahead).await.is_ok()
    }

    /// Waits for the batches in flight.
    ///
    /// # Errors
    /// That of the first batch that has failed. If that was a prewrite, or the future is dropped while it waits for one, the
    /// transaction cannot be committed.
    pub async fn flush(&mut self) -> Result<()> {
        if let State::Open = self.state {
            self.state = State::Failed;
            self.prewrites.shrink_to(0).await?;
            self.state = State::Open;
        }
        self.finishes.shrink_to(0).await
    }

    async fn commit_primary(&mut self, lease: Option<Lease>) -> Result<Timestamp> {
        self.flush().await?;
        let (txns, start_ts) = (self.txn.snapshot.txns().clone(), self.txn.start_ts());
        let Some(primary) = self.txn.primary.clone() else { return Ok(start_ts) };
        let reads = self.txn.reads.take().and_then(|reads| reads.without(|_| false));
        let deadline = self.txn.take_deadline(lease);
        self.state = State::Undetermined;
        let committed = txns.commit_primary(&primary, start_ts, reads, deadline).await;
        self.state = match &committed {
            Ok(commit_ts) => State::Committed(*commit_ts),
            Err(Error::Undetermined { .. }) => State::Undetermined,
            Err(_) => State::Failed,
        };
        self.txn.keep_alive = None;
        committed
    }

    fn check_open(&self) -> Result<()> {
        match self.state {
            State::Open => self.txn.check_failure(),
            _ => Err(Error::Invalid("the commit has failed or ended".to_owned())),
        }
    }
}
