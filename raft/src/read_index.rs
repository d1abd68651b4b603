//! Linearizable reads without a log entry (thesis 6.4).
//!
//! A read notes the commit index, and may be served once that much is applied **and** a majority has
//! confirmed that this leader still led after the read began. Confirmations are heartbeat answers.
//! Each heartbeat carries the leader's own round number, so an answer confirms exactly the reads that
//! began before its round. (Were reads confirmed by a name that clients choose, a delayed answer to
//! an earlier use of the name would confirm a later read.)
//!
//! Two more conditions: an entry of this term must be committed, because before that the commit index
//! may be behind an earlier leader's; and a read whose confirmation can no longer come fails, and is
//! never dropped silently.
//!
//! With [`crate::ReadMode::Lease`] a majority's answer to a round sent at tick `t` confirms reads until
//! `t + election_ticks - 1`, since those followers elect no other leader until then.

pub(crate) mod queue;

use crate::config::{ReadMode, SendPolicy};
use crate::error::ReadError;
use crate::leader::Leader;
use crate::message::Body;
use crate::raft::Raft;
use crate::role::Role;
use crate::state::State;
use crate::storage::Storage;
use crate::types::{Index, NodeId};
use queue::{PendingRead, ReadOutcome};

impl<S: Storage> Raft<S> {
    /// Starts a read that the application named `token`.
    pub(crate) fn read_index(&mut self, token: u64) -> Result<(), ReadError> {
        let id = self.state.id();
        match (&mut self.role, self.state.leader) {
            (Role::Leader(leader), _) => leader.read(&mut self.state, id, token),
            (_, Some(leader)) => {
                let max = self.state.config.reads_max;
                if self.state.forwarded_reads.len() >= max {
                    return Err(ReadError::TooMany { max });
                }
                self.state.forwarded_reads.push(token);
                self.state.send(leader, Body::ReadIndex { token });
                Ok(())
            }
            (_, None) => Err(ReadError::NoLeader),
        }
    }

    /// Handles a read that a follower forwarded. A node that does not lead stays silent: the asking node
    /// gives up when it hears of another leader.
    pub(crate) fn on_read_index(&mut self, from: NodeId, token: u64) -> Result<(), ReadError> {
        match &mut self.role {
            Role::Leader(leader) => leader.read(&mut self.state, from, token),
            _ => Err(ReadError::NoLeader),
        }
    }

    pub(crate) fn on_read_response(&mut self, from: NodeId, token: u64, index: Index) {
        // Accept only pending reads, and only from the current leader: responses may be duplicated or late.
        let waiting = &mut self.state.forwarded_reads;
        if let Some(place) = waiting.iter().position(|waited| *waited == token)
            && self.state.leader == Some(from)
        {
            waiting.swap_remove(place);
            self.state.reads.push(ReadOutcome { token, result: Ok(index) });
        }
    }
}

impl Leader {
    fn read<S: Storage>(
        &mut self,
        state: &mut State<S>,
        from: NodeId,
        token: u64,
    ) -> Result<(), ReadError> {
        let index = state.log.committed();
        let opened = index >= self.opened;
        if opened && self.has_lease(state) {
            deliver(state, PendingRead { from, token, index, round: 0 });
            return Ok(());
        }
        let max = state.config.reads_max;
        if self.reads.waiting.len() >= max {
            return Err(ReadError::TooMany { max });
        }
        let round = if opened { self.round_for_reads(state) } else { 0 };
        self.reads.waiting.push_back(PendingRead { from, token, index, round });
        self.confirm_reads(state);
        Ok(())
    }

    /// Returns a round that begins after now. With coalescing, all reads until the next output share
    /// one.
    fn round_for_reads<S: Storage>(&mut self, state: &mut State<S>) -> u64 {
        match state.config.send {
            SendPolicy::Immediate => self.broadcast_heartbeat(state),
            SendPolicy::Coalesce => return self.reads.round + 1,
        }
        self.reads.round
    }

    /// Returns whether no read waits.
    pub(crate) fn has_no_reads(&self) -> bool {
        self.reads.waiting.is_empty()
    }

    /// Returns whether reads wait for a round that has not begun.
    pub(crate) fn has_round_due(&self) -> bool {
        self.reads.waiting.back().is_some_and(|read| read.round > self.reads.round)
    }

    /// Assigns an index and a round to reads that arrived before this term's first commit.
    pub(crate) fn open_reads<S: Storage>(&mut self, state: &mut State<S>) {
        let index = state.log.committed();
        if index < self.opened || self.reads.waiting.iter().all(|read| read.round > 0) {
            return;
        }
        let round = self.round_for_reads(state);
        for read in &mut self.reads.waiting {
            if read.round == 0 {
                (read.index, read.round) = (index, round);
            }
        }
        self.confirm_reads(state);
    }

    /// Serves the reads whose round a majority has answered.
    pub(crate) fn confirm_reads<S: Storage>(&mut self, state: &mut State<S>) {
        let voters = &state.membership.voters;
        let own = self.reads.round;
        let answered = voters.committed_index(|id| {
            let own_round = (id == state.config.id).then_some(own);
            own_round.or_else(|| self.of(id).map(|progress| progress.round)).map(Index)
        });
        let answered = answered.0.min(own);
        self.reads.confirmed(answered);
        while let Some(read) = self.reads.waiting.front().copied()
            && (1..=answered).contains(&read.round)
        {
            self.reads.waiting.pop_front();
            deliver(state, read);
        }
    }

    /// Returns whether a majority responded so recently that no other leader can have been elected.
    fn has_lease<S: Storage>(&self, state: &State<S>) -> bool {
        let fresh = |from: u64| self.reads.now - from < u64::from(state.config.election_ticks - 1);
        state.config.reads == ReadMode::Lease
            && !self.lease_given_up
            && self.reads.lease_from.is_some_and(fresh)
    }

    /// Fails the reads that wait, because this leadership ends.
    pub(crate) fn fail_reads<S: Storage>(&mut self, state: &mut State<S>) {
        for read in self.reads.waiting.drain(..) {
            if read.from == state.config.id {
                let result = Err(ReadError::LeaderChanged);
                state.reads.push(ReadOutcome { token: read.token, result });
            }
        }
    }
}

/// Delivers a confirmed read index to its requester.
fn deliver<S: Storage>(state: &mut State<S>, read: PendingRead) {
    let PendingRead { from, token, index, .. } = read;
    if from == state.id() {
        state.reads.push(ReadOutcome { token, result: Ok(index) });
    } else {
        state.send(from, Body::ReadIndexResponse { token, index });
    }
}
