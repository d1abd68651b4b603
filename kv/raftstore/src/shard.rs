//! The raft groups of one shard, and all that they do for a request: [`Shard`].
//!
//! ```text
//!            ┌─> shard 0: inputs -> raft groups -> output ─┐
//!  Store ────┼─> shard 1: ...                              ├──> Store: joins the outputs, handles the referrals
//!            └─> shard 2: ...                              ┘
//! ```
//!
//! A shard sees only its own peers, and reads the rest of the store at most. So the shards of a round can run on
//! several threads. Whatever concerns other regions, such as a new peer, a snapshot or a merge, is a [`Referral`]: the
//! store handles it between two rounds, when it has all shards to itself. A region therefore never changes its shard, not
//! even for a merge.

mod hibernate;
mod input;
mod output;

use std::collections::{BTreeMap, BTreeSet};

use proto::link::Commit;
use proto::peer::{PeerMessage, RegionError, RegionId, StoreId};
use raft::Message;
use wal::LogBatch;

use crate::config::Config;
use crate::entry::LogEntry;
use crate::links::Links;
use crate::machine::StateMachine;
use crate::peers::ShardPeers;
use crate::proposals::Failed;
use crate::ready::{Alarm, Answer, Ready};
use crate::repair::Committed;
use crate::status::Metrics;
use crate::task::Applied;

pub(crate) use input::is_routine;

/// Number of inputs, and of referrals, for which a shard keeps memory between rounds.
pub(crate) const KEPT_MAX: usize = 64;

/// An input that concerns one region only.
#[derive(Debug)]
pub(crate) enum Input<R> {
    /// A message for which [`is_routine`] holds.
    Message(PeerMessage),
    /// A commit index in the heartbeat of a store.
    Commit(StoreId, Commit),
    /// A portion is durable.
    Durable(Portion),
    /// Entries were applied that did not change their region.
    Applied(Applied<R>),
}

/// Work that a shard leaves to the store.
#[derive(Debug)]
pub(crate) enum Referral<L> {
    /// A message that is not from a member to a peer on this store.
    Message(Box<PeerMessage>),
    /// Committed entries, which the applier may get only after the last ones of a merge's source.
    Merge(RegionId, Committed<L>),
    /// A follower needs a snapshot; the store limits how many are sent.
    Snapshot(RegionId, Box<Message>),
    /// Raft needs a view for snapshots.
    View(RegionId),
    /// A follower needs entries that are not in memory.
    LogRead(RegionId),
    /// A log is too long.
    Compaction(RegionId),
    /// A peer has begun or has ceased to lead.
    Role(RegionId),
    /// A commit index waits for the next heartbeat to a store.
    Commit(StoreId, Commit),
    /// A message has told a store the commit index of a region.
    CommitTold(StoreId, RegionId),
}

/// A portion of a raft group's output that becomes durable.
#[derive(Debug)]
pub(crate) struct Portion {
    pub(crate) region: RegionId,
    /// [`Peer::token`](crate::peer::Peer::token) of the peer.
    pub(crate) peer: u64,
    pub(crate) number: u64,
    /// Last entry of a snapshot that replaced the beginning of the log, if any.
    pub(crate) restored: Option<raft::EntryId>,
}

/// The state of a shard beside its peers.
#[derive(Debug)]
pub(crate) struct ShardState<M: StateMachine> {
    /// Inputs for the next round, oldest first.
    pub(crate) inputs: Vec<Input<M::Response>>,
    pub(crate) referrals: Vec<Referral<M::Local>>,
    /// Output of a raft group, reused.
    scratch: raft::Ready,
    /// Token of the last request for a read index.
    pub(crate) read_token: u64,
}

impl<M: StateMachine> ShardState<M> {
    pub(crate) fn new(read_token: u64) -> ShardState<M> {
        let (inputs, referrals) = (Vec::new(), Vec::new());
        ShardState { inputs, referrals, scratch: raft::Ready::default(), read_token }
    }
}

/// The part of a store that all shards read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shared<'a> {
    pub(crate) config: &'a Config,
    pub(crate) links: &'a Links,
    pub(crate) addresses: &'a BTreeMap<StoreId, String>,
    pub(crate) tick: u64,
    pub(crate) now: u64,
}

/// A shard at work. Its output is the store's own, unless shards run side by side.
#[derive(Debug)]
pub(crate) struct Shard<'a, M: StateMachine> {
    pub(crate) shared: Shared<'a>,
    pub(crate) state: &'a mut ShardState<M>,
    /// Its regions that do not hibernate.
    pub(crate) active: &'a mut BTreeSet<RegionId>,
    /// Its regions that may have output.
    pub(crate) dirty: &'a mut BTreeSet<RegionId>,
    pub(crate) out: &'a mut Ready<M>,
    /// Accumulating writes, after those in `out`.
    pub(crate) log: &'a mut NextWrite,
    pub(crate) metrics: &'a mut Metrics,
}

/// The next write of the log, and that which waits for it.
#[derive(Debug, Default)]
pub(crate) struct NextWrite {
    pub(crate) batch: LogBatch<LogEntry>,
    /// Portions that become durable with the batch.
    pub(crate) portions: Vec<Portion>,
    /// Messages to send once it is durable.
    pub(crate) promises: Vec<PeerMessage>,
}

impl NextWrite {
    /// Whether the output takes no further region, given the batches that are closed.
    pub(crate) fn is_full(&self, closed: &[LogBatch<LogEntry>], config: &Config) -> bool {
        !closed.is_empty() || self.batch.bytes() >= config.batch_bytes_max
    }

    pub(crate) fn close(&mut self, closed: &mut Vec<LogBatch<LogEntry>>) {
        if !self.batch.is_empty() {
            closed.push(std::mem::take(&mut self.batch));
        }
    }

    /// Closes the batch if it would become too large with `more` bytes.
    pub(crate) fn roll(
        &mut self,
        more: u64,
        closed: &mut Vec<LogBatch<LogEntry>>,
        config: &Config,
    ) {
        if self.batch.bytes() + more > config.batch_bytes_max {
            self.close(closed);
        }
    }
}

impl<M: StateMachine> Shard<'_, M> {
    /// Runs a round: handles the inputs, and collects the output of regions until the batch is full.
    pub(crate) fn run(&mut self, peers: &mut ShardPeers<M::Local>) {
        self.take_inputs(peers);
        while !self.log.is_full(&self.out.logs, self.shared.config)
            && let Some(region) = self.dirty.pop_first()
        {
            if let Some(peer) = peers.get_mut(&region) {
                peer.prefetch();
                self.collect(peer);
            }
        }
    }

    /// Answers requests with their errors.
    pub(crate) fn fail(&mut self, failed: Vec<Failed>) {
        for (tag, mut error) in failed {
            self.metrics.failed += 1;
            if let RegionError::NotLeader { leader: Some(hint), .. } = &mut error {
                hint.address = self.shared.addresses.get(&hint.peer.store).cloned();
            }
            self.out.answers.push(Answer { tag, result: Err(error) });
        }
    }

    fn alarm(&mut self, region: RegionId, message: String) {
        self.out.alarms.push(Alarm { region, message, must_stop: false });
    }

    fn refer(&mut self, referral: Referral<M::Local>) {
        self.state.referrals.push(referral);
    }
}
