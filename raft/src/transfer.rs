//! Handing leadership over (thesis 3.10).
//!
//! The leader stops taking proposals, brings the target's log up to its own, and tells it to
//! campaign at once. If the target does not win within an election timeout, the leader goes on.

use crate::error::{CampaignError, StepError, TransferError};
use crate::leader::Leader;
use crate::message::Body;
use crate::raft::Raft;
use crate::role::{Campaign, Role};
use crate::state::State;
use crate::storage::Storage;
use crate::types::NodeId;

impl<S: Storage> Raft<S> {
    /// Starts a transfer on a leader (`Leader::transfer`), or forwards `Body::TransferLeader` to
    /// the leader.
    ///
    /// Fails with `NoLeader` if none is known.
    pub(crate) fn transfer_leader(&mut self, target: NodeId) -> Result<(), TransferError> {
        // stage 3a
        match (&mut self.role, self.state.leader) {
            (Role::Leader(leader), _) => leader.transfer(&mut self.state, target),
            (_, Some(leader)) => {
                self.state.send(leader, Body::TransferLeader { target });
                Ok(())
            }
            (_, None) => Err(TransferError::NoLeader),
        }
    }

    /// Handles `TimeoutNow`: a follower campaigns at once with `take_over`, and other roles ignore
    /// it.
    ///
    /// If another node than `from` is known to lead, fail with `StepError::Malformed`: only the
    /// leader may give up its lease.
    pub(crate) fn on_timeout_now(&mut self, from: NodeId) -> Result<(), StepError> {
        // stage 3a
        // The election would end a lease, which only the leader itself may give up.
        if self.state.leader.is_some_and(|leader| leader != from) {
            return Err(StepError::Malformed("only the leader hands over"));
        }
        if matches!(self.role, Role::Follower) {
            self.take_over();
        }
        Ok(())
    }

    /// Campaigns as the target of a transfer. Transfers often follow a membership change, which the leader applies
    /// first; the campaign is then repeated as entries are applied. After any other refusal, the transfer times out.
    pub(crate) fn take_over(&mut self) {
        let is_early = matches!(
            self.campaign(Campaign::Transfer),
            Err(CampaignError::UnappliedChange { .. } | CampaignError::NotVoter)
        );
        self.state.campaign_due = is_early.then_some(self.state.term);
    }
}

impl Leader {
    /// Starts transferring leadership to `target`.
    ///
    /// Fails with `NotVoter` if it is not a voter, and with `InProgress` if it is the target
    /// already. Otherwise abort any earlier transfer; if the target is this node, that is all.
    ///
    /// Set `transferee`, and restart `election_elapsed`, so that the target gets a whole election
    /// timeout. Call `hand_over_if_ready`, and if it is not ready, `send_append` with `even_empty`.
    fn transfer<S: Storage>(
        &mut self,
        state: &mut State<S>,
        target: NodeId,
    ) -> Result<(), TransferError> {
        // stage 3a
        let place = match self.place(target) {
            Some(place) if state.membership.is_voter(target) => place,
            _ => return Err(TransferError::NotVoter { target }),
        };
        if self.transferee == Some(target) {
            return Err(TransferError::InProgress { target });
        }
        self.abort_transfer(state);
        if target == state.id() {
            return Ok(());
        }
        // The target gets a whole election timeout.
        state.election_elapsed = 0;
        self.transferee = Some(target);
        if !self.hand_over_if_ready(state, place) {
            self.send_append(state, place, true);
        }
        Ok(())
    }

    /// Sends `TimeoutNow` to the member at `place` if it is the `transferee` and has matched our
    /// whole log. Returns whether it did.
    ///
    /// Set `lease_given_up` when sending: the message may arrive at any later time, even after an
    /// abort.
    pub(crate) fn hand_over_if_ready<S: Storage>(
        &mut self,
        state: &mut State<S>,
        place: usize,
    ) -> bool {
        // stage 3a
        let progress = &self.progress[place];
        let caught_up = progress.matched == state.log.last().index;
        if self.transferee != Some(progress.id) || !caught_up {
            return false;
        }
        // From now on the target may be elected at any time, whatever lease its voters gave us,
        // even after an abort: the message may be late.
        crate::mark!("leadership is handed over");
        self.lease_given_up = true;
        state.send(progress.id, Body::TimeoutNow);
        true
    }

    /// Aborts the transfer in progress, if any, so that proposals are accepted again.
    ///
    /// A transfer holds up leaving a joint configuration, so call `leave_joint_if_due` afterwards.
    pub(crate) fn abort_transfer<S: Storage>(&mut self, state: &mut State<S>) {
        // stage 3a
        if self.transferee.is_some() {
            crate::mark!("a transfer is given up");
            self.transferee = None;
            self.leave_joint_if_due(state);
        }
    }
}
