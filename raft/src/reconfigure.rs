//! Membership changes taking effect (section 6). See [`crate::confchange`] for why at apply time.

use crate::confchange::{Change, Diff};
use crate::entry::Payload;
use crate::error::ChangeError;
use crate::leader::Leader;
use crate::membership::Membership;
use crate::progress::{Progress, ProgressState};
use crate::raft::Raft;
use crate::role::Role;
use crate::state::State;
use crate::storage::Storage;

impl<S: Storage> Raft<S> {
    /// Carries out a change whose entry is being applied, and returns the new membership.
    ///
    /// `Change::apply` computes it; on an error nothing changes. A leader then calls
    /// `Leader::reconfigure`. If it is no longer a voter and `config.step_down_on_removal` is set,
    /// it becomes a follower in the same term.
    pub(crate) fn apply_change(&mut self, change: &Change) -> Result<Membership, ChangeError> {
        // stage 3a
        let (membership, diff) = change.apply(&self.state.membership)?;
        self.state.membership = membership;
        let id = self.state.id();
        if let Role::Leader(leader) = &mut self.role {
            leader.reconfigure(&mut self.state, &diff);
            if self.state.config.step_down_on_removal && !self.state.membership.is_voter(id) {
                self.become_follower(self.state.term, None);
            }
        }
        Ok(self.state.membership.clone())
    }
}

impl Leader {
    /// Tells members that have not yet acknowledged a change that it is committed. Others are told after their
    /// acknowledgement, but that is too late for one that the change removes.
    pub(crate) fn announce_change<S: Storage>(&mut self, state: &mut State<S>) {
        let change = self.pending_change;
        if change <= state.log.applied() || change > state.log.committed() {
            return;
        }
        for place in 0..self.progress.len() {
            let progress = &self.progress[place];
            let is_in_flight =
                progress.state == ProgressState::Replicate && progress.matched < change;
            if progress.id != state.id() && is_in_flight && progress.sent_commit < change {
                self.send_append(state, place, true);
            }
        }
    }

    /// Adapts the leader to the new `state.membership`.
    ///
    /// `progress` must list exactly the members, ascending by id. An added member gets a fresh
    /// `Progress` that starts at our last index and is `recent_active`, so that check-quorum does
    /// not count it as silent.
    ///
    /// If this node is still a voter, the quorum may have shrunk: call `maybe_commit`, then
    /// `open_reads` and `replicate` if it commits, or `probe_new` if not, and then `confirm_reads`.
    /// In any case, `abort_transfer` if its target is no longer a voter.
    fn reconfigure<S: Storage>(&mut self, state: &mut State<S>, diff: &Diff) {
        // stage 3a
        let gone = |progress: &Progress| {
            diff.removed.contains(&progress.id) || diff.added.contains(&progress.id)
        };
        self.progress.retain(|progress| !gone(progress));
        for id in &diff.added {
            let mut progress = Progress::new(*id, state.log.last().index);
            // It had no chance to be heard yet; were it inactive, adding a node to a small group
            // could cost the leader its quorum at once.
            progress.recent_active = true;
            self.progress.push(progress);
        }
        self.progress.sort_unstable_by_key(|progress| progress.id);

        let voter = state.membership.is_voter(state.id());
        if voter && !state.membership.voters.incoming.is_empty() {
            // A smaller quorum may have what the larger one lacked.
            if self.maybe_commit(state) {
                self.open_reads(state);
                self.replicate(state);
            } else {
                self.probe_new(state);
            }
            self.confirm_reads(state);
        }
        // This also applies when the leader itself is being removed.
        if let Some(target) = self.transferee
            && !state.membership.is_voter(target)
        {
            self.abort_transfer(state);
        }
    }

    /// Sends to members that wait for nothing, so that a new one need not wait for a heartbeat.
    fn probe_new<S: Storage>(&mut self, state: &mut State<S>) {
        if state.config.send == crate::SendPolicy::Coalesce {
            self.due = true;
            return;
        }
        for place in 0..self.progress.len() {
            if self.progress[place].id != state.id() {
                self.send_append(state, place, false);
            }
        }
    }

    /// Proposes `Change::leave_joint` if that is due. Called whenever its conditions may have
    /// changed.
    ///
    /// It is due if the membership has `auto_leave`, `pending_change` is applied, no transfer is in
    /// progress, and this node is a member. Append it with `append_unchecked`, and `replicate`. It
    /// becomes the new `pending_change`, so that it is proposed only once.
    pub(crate) fn leave_joint_if_due<S: Storage>(&mut self, state: &mut State<S>) {
        // stage 3a
        let due = state.membership.auto_leave
            && state.log.applied() >= self.pending_change
            && self.transferee.is_none()
            && state.membership.contains(state.id());
        if !due {
            return;
        }
        self.append_unchecked(state, Payload::Change(Change::leave_joint().into()));
        self.pending_change = state.log.last().index;
        self.replicate(state);
    }
}
