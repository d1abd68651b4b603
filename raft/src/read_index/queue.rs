//! A leader's pending reads, the heartbeat rounds that confirm them, and their outcomes.

use std::collections::VecDeque;

use crate::error::ReadError;
use crate::types::{Index, NodeId};

/// The outcome of a read index request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadOutcome {
    /// The caller's name for the read.
    pub token: u64,
    /// The read may be served once this index is applied; or it must be asked again.
    pub result: Result<Index, ReadError>,
}

/// A read that waits at the leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingRead {
    /// The requester: a follower, or this node.
    pub(super) from: NodeId,
    pub(super) token: u64,
    pub(super) index: Index,
    /// The first round that confirms it. Zero while no entry of this term is committed.
    pub(super) round: u64,
}

/// The reads that wait, and the rounds that confirm them.
#[derive(Debug, Default)]
pub(crate) struct ReadQueue {
    /// Ascending by round.
    pub(super) waiting: VecDeque<PendingRead>,
    /// The number of the latest round.
    pub(super) round: u64,
    /// Ticks since the term began.
    pub(super) now: u64,
    /// When rounds began that a majority has not answered, oldest first: (round, tick).
    begun: VecDeque<(u64, u64)>,
    /// When the latest round began that a majority has answered.
    pub(super) lease_from: Option<u64>,
}

impl ReadQueue {
    pub(crate) fn tick(&mut self) {
        self.now += 1;
    }

    pub(crate) fn skip_ticks(&mut self, ticks: u32) {
        self.now += u64::from(ticks);
    }

    pub(crate) fn round(&self) -> u64 {
        self.round
    }

    /// Numbers a new round of heartbeats.
    pub(crate) fn begin_round(&mut self) -> u64 {
        self.round += 1;
        // Bound the unanswered rounds by treating the oldest as lost.
        if self.begun.len() >= 64 {
            self.begun.pop_front();
        }
        self.begun.push_back((self.round, self.now));
        self.round
    }

    /// Notes that a majority has answered `round`.
    pub(super) fn confirmed(&mut self, round: u64) {
        while let Some((begun, tick)) = self.begun.front()
            && *begun <= round
        {
            self.lease_from = Some(*tick);
            self.begun.pop_front();
        }
    }
}
