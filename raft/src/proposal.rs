//! Proposals (section 5.3): a leader appends them, a follower forwards them.

use crate::confchange::Change;
use crate::config::SendPolicy;
use crate::entry::{BATCH_ENTRIES_MAX, Payload};
use crate::error::{ChangeError, ProposeError};
use crate::leader::Leader;
use crate::message::Body;
use crate::raft::Raft;
use crate::role::Role;
use crate::state::State;
use crate::storage::Storage;
use crate::types::{EntryId, Index, NodeId};

/// The result of an accepted proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Proposed {
    /// The entries were appended to this leader's log. They are committed if and only if an entry with this
    /// **term and index** is: another leader may put another entry at the same index.
    Appended {
        /// The last entry.
        last: EntryId,
    },
    /// The proposal was forwarded to the leader. There is no response, and it may be lost.
    Forwarded {
        /// The current leader.
        leader: NodeId,
    },
}

impl Proposed {
    /// Returns whether `applied`, the entry applied at the proposal's index, is this proposal.
    ///
    /// Compare the terms: another leader may have put another entry at the same index. Returns
    /// `None` if `applied` has another index or the proposal was forwarded.
    pub fn outcome(&self, applied: EntryId) -> Option<bool> {
        // stage 2ab
        match self {
            Proposed::Appended { last } if last.index == applied.index => {
                Some(last.term == applied.term)
            }
            _ => None,
        }
    }
}

impl<S: Storage> Raft<S> {
    /// Takes proposals, all or none.
    pub(crate) fn propose(
        &mut self,
        payloads: impl IntoIterator<Item = Payload>,
    ) -> Result<Proposed, ProposeError> {
        match &mut self.role {
            Role::Leader(leader) => {
                let last = leader.propose(&mut self.state, payloads)?;
                Ok(Proposed::Appended { last })
            }
            Role::PreCandidate(_) | Role::Candidate(_) => Err(ProposeError::NoLeader),
            Role::Follower => self.forward(payloads.into_iter().collect()),
        }
    }

    /// Handles a proposal on a follower: sends it to the leader as `Body::Propose`, and returns
    /// `Forwarded`.
    ///
    /// Fails with `NoLeader` if none is known, and with `NotLeader` if `config.forward_proposals`
    /// is off.
    fn forward(&mut self, payloads: Vec<Payload>) -> Result<Proposed, ProposeError> {
        // stage 2ab
        let leader = self.state.leader.ok_or(ProposeError::NoLeader)?;
        if !self.state.config.forward_proposals {
            return Err(ProposeError::NotLeader { leader });
        }
        self.state.send(leader, Body::Propose { payloads });
        Ok(Proposed::Forwarded { leader })
    }

    /// Proposes a membership change through `Leader::propose`, as one `Payload::Change`.
    ///
    /// Only a leader can validate a change, so it is never forwarded: other roles fail with
    /// `NotLeader`, or with `NoLeader` if they know none.
    pub(crate) fn propose_change(&mut self, change: Change) -> Result<EntryId, ProposeError> {
        // stage 3a
        match (&mut self.role, self.state.leader) {
            (Role::Leader(leader), _) => {
                leader.propose(&mut self.state, [Payload::Change(change.into())])
            }
            (_, Some(leader)) => Err(ProposeError::NotLeader { leader }),
            (_, None) => Err(ProposeError::NoLeader),
        }
    }
}

impl Leader {
    /// Appends payloads to the leader's log, all or none, and returns the id of the last entry.
    ///
    /// It fails with `BatchSize` for no payloads or more than `BATCH_ENTRIES_MAX`, and with the
    /// error of `over_quota` for the sum of their `len_bytes`.
    ///
    /// From stage 3a on, these errors come first:
    ///
    /// - `NotMember` if this node has left the membership, and `Transferring` if there is a
    ///   `transferee`.
    /// - The error of `check_change` for a `Payload::Change`. An accepted change becomes the
    ///   `pending_change`, also for later payloads of the same call.
    ///
    /// Append with `RaftLog::push`; `RaftLog::retract` undoes that on an error. On success, add the
    /// bytes to `uncommitted_bytes`, and call `appended` and `replicate`. Do not advance the
    /// leader's own `matched`: its entries count only once they are durable.
    fn propose<S: Storage>(
        &mut self,
        state: &mut State<S>,
        payloads: impl IntoIterator<Item = Payload>,
    ) -> Result<EntryId, ProposeError> {
        // stage 2ab
        // since 3a: a leader that has left the group refuses proposals
        // A leader that is no longer a member still serves until it steps down, but what it
        // accepted now it might never see committed.
        if !state.membership.contains(state.id()) {
            return Err(ProposeError::NotMember);
        }
        // since 3a: so does one that is transferring its leadership
        if let Some(target) = self.transferee {
            return Err(ProposeError::Transferring { target });
        }
        let payloads = payloads.into_iter();
        let before = state.log.last().index;
        let mut pending_change = self.pending_change;
        let mut bytes = 0;
        state.log.reserve(payloads.size_hint().0.min(BATCH_ENTRIES_MAX));
        let mut refused = None;
        for payload in payloads {
            // since 3a: a membership change is checked, and becomes the pending one
            if let Payload::Change(change) = &payload {
                if let Err(error) = check_change(state, pending_change, change) {
                    refused = Some(error.into());
                    break;
                }
                pending_change = state.log.last().index.next();
            }
            bytes += payload.len_bytes();
            state.log.push(state.term, payload);
        }
        let count = (state.log.last().index.0 - before.0) as usize;
        if count == 0 || count > BATCH_ENTRIES_MAX {
            refused = refused.or(Some(ProposeError::BatchSize { max: BATCH_ENTRIES_MAX }));
        }
        let refused = refused.or_else(|| self.over_quota(state, bytes));
        if let Some(error) = refused {
            state.log.retract(before);
            return Err(error);
        }
        // since 3a
        self.pending_change = pending_change;
        self.uncommitted_bytes += bytes;
        self.appended(state);
        self.replicate(state);
        Ok(state.log.last())
    }

    /// Returns why `bytes` more cannot be taken. The first proposal always is, whatever its size,
    /// and so is one that costs nothing: the no-op and the change that leaves a joint configuration
    /// must not wait for room.
    fn over_quota<S: Storage>(&self, state: &State<S>, bytes: u64) -> Option<ProposeError> {
        let max_bytes = state.config.uncommitted_bytes_max;
        let sum = self.uncommitted_bytes.saturating_add(bytes);
        let over = self.uncommitted_bytes > 0 && bytes > 0 && sum > max_bytes;
        let uncommitted_bytes = self.uncommitted_bytes;
        over.then_some(ProposeError::QuotaExceeded { uncommitted_bytes, max_bytes })
    }

    /// Releases the quota of applied commands.
    pub(crate) fn free_quota(&mut self, bytes: u64) {
        // Entries of earlier terms were never counted.
        self.uncommitted_bytes = self.uncommitted_bytes.saturating_sub(bytes);
    }

    /// Appends an entry that no limit may refuse.
    pub(crate) fn append_unchecked<S: Storage>(&mut self, state: &mut State<S>, payload: Payload) {
        state.log.push(state.term, payload);
        self.appended(state);
    }

    /// Promises this leader's own acknowledgement, which counts like a follower's: when the entries
    /// are durable. With coalescing it is made when output is taken.
    fn appended<S: Storage>(&mut self, state: &mut State<S>) {
        let last = state.log.last().index;
        if state.config.send == SendPolicy::Immediate {
            state.send(state.id(), Body::AppendAccepted { index: last });
        }
    }
}

/// Checks whether a membership change may be proposed now. Anything may without
/// `config.validate_changes`.
///
/// Fails with `PendingAt` while `pending` is above the applied index: two changes at a time could
/// give two disjoint majorities. In a joint configuration, a change with steps is `AlreadyJoint`;
/// outside one, a change without steps is `NotJoint`. Otherwise `Change::apply` on the current
/// membership decides.
fn check_change<S: Storage>(
    state: &State<S>,
    pending: Index,
    change: &Change,
) -> Result<(), ChangeError> {
    // stage 3a
    if !state.config.validate_changes {
        return Ok(());
    }
    // Two changes at a time could give two majorities without a common node.
    if pending > state.log.applied() {
        return Err(ChangeError::PendingAt { index: pending });
    }
    match (state.membership.voters.is_joint(), change.steps.is_empty()) {
        (true, false) => Err(ChangeError::AlreadyJoint),
        // Whatever its transition: to enter a joint configuration of equal halves is of no use.
        (false, true) => Err(ChangeError::NotJoint),
        // No other change can intervene, so a change that is valid now is valid when applied.
        _ => change.apply(&state.membership).map(|_| ()),
    }
}
