//! Log replication (section 5.3) and commitment (5.4.2).

use crate::config::SendPolicy;
use crate::entry::Entries;
use crate::error::{StepError, StorageError};
use crate::leader::Leader;
use crate::message::Body;
use crate::progress::ProgressState;
use crate::raft::Raft;
use crate::raft_log::Fetched;
use crate::role::Role;
use crate::state::State;
use crate::storage::Storage;
use crate::types::{EntryId, Index, NodeId, Term};

// The leader's side.

impl Leader {
    /// Sends new entries to all followers, immediately or with the next `Ready`.
    pub(crate) fn replicate<S: Storage>(&mut self, state: &mut State<S>) {
        match state.config.send {
            SendPolicy::Coalesce => self.due = true,
            SendPolicy::Immediate => {
                for place in 0..self.progress.len() {
                    if self.progress[place].id != state.id() {
                        self.send_append(state, place, true);
                    }
                }
            }
        }
    }

    /// Sends at most one `Append` to the member at `place`. Returns whether anything was sent.
    ///
    /// Send nothing if it `is_paused`, or if there are no entries for it and `even_empty` is not
    /// set. The message has the entry before `next` as `prev`, our commit index, and the entries
    /// from `next` on (`RaftLog::slice_nowait`, within `message_bytes_max`). It has no entries if
    /// the member is in `Replicate` with a full window; the limits are `inflight_messages_max` and
    /// `inflight_bytes_max`.
    ///
    /// If `slice_nowait` returns `None`, storage is still reading: send nothing. If the entries or
    /// the term of `prev` cannot be read, fall back to `send_snapshot`.
    ///
    /// Record the message with `Progress::sent_entries`, and its commit index in `sent_commit`;
    /// with `SendPolicy::Coalesce`, keep that below `next`.
    pub(crate) fn send_append<S: Storage>(
        &mut self,
        state: &mut State<S>,
        place: usize,
        even_empty: bool,
    ) -> bool {
        // stage 2ab
        let progress = &mut self.progress[place];
        if progress.is_paused() || !even_empty && progress.next > state.log.last().index {
            return false;
        }
        let index = progress.next.prev();
        let term = match state.log.term(index) {
            Ok(term) => term,
            Err(_) => return self.send_snapshot(state, place),
        };
        let limits = (state.config.inflight_messages_max, state.config.inflight_bytes_max);
        let full = progress.state == ProgressState::Replicate && progress.inflights.is_full(limits);
        let entries = if full {
            Entries::default()
        } else {
            match state.log.slice_nowait(progress.next, state.config.message_bytes_max) {
                Ok(Some(entries)) => entries,
                // The storage is reading them.
                Ok(None) => return false,
                Err(StorageError::Compacted { .. }) => return self.send_snapshot(state, place),
                // Our own copy cannot be read: a snapshot is the other way to get it there.
                Err(_) => return self.send_snapshot(state, place),
            }
        };
        if entries.is_empty() && !even_empty {
            return false;
        }
        let commit = state.log.committed();
        let count = entries.len();
        let bytes = match state.config.inflight_bytes_max {
            u64::MAX => 0,
            _ => entries.iter().map(|entry| entry.payload.len_bytes()).sum(),
        };
        let to = progress.id;
        progress.sent_entries(count, bytes, limits);
        progress.sent_commit = match state.config.send {
            SendPolicy::Immediate => commit,
            SendPolicy::Coalesce => commit.min(progress.next.prev()),
        };
        state.send(to, Body::Append { prev: EntryId { term, index }, commit, entries });
        true
    }

    /// Calls `send_append` for one member until it has nothing more to send, without empty appends.
    ///
    /// Does nothing for the leader itself.
    fn send_all<S: Storage>(&mut self, state: &mut State<S>, place: usize) {
        // stage 2ab
        if self.progress[place].id != state.id() {
            while self.send_append(state, place, false) {}
        }
    }

    /// Returns whether [`Leader::flush`] would send something.
    pub(crate) fn has_due<S: Storage>(&self, state: &State<S>) -> bool {
        let last = state.log.last().index;
        self.due
            && self.progress.iter().any(|progress| {
                let entries = !progress.is_paused() && progress.next <= last;
                let commit = progress.state == ProgressState::Replicate
                    && progress.matched.min(state.log.committed()) > progress.sent_commit;
                progress.id != state.id() && (entries || commit)
            })
    }

    /// Sends the appends that were deferred until this `Ready`, with `send_all` for each member.
    ///
    /// A follower in `Replicate` may then have entries without knowing that they are committed. If
    /// the lower of its `matched` and our commit index is above its `sent_commit`, send that in a
    /// `Body::Commit`, and record it. Afterwards `has_due` must be false.
    pub(crate) fn flush<S: Storage>(&mut self, state: &mut State<S>) {
        if !std::mem::take(&mut self.due) {
            return;
        }
        self.announce_change(state);
        // stage 2ab
        for place in 0..self.progress.len() {
            self.send_all(state, place);
            let progress = &mut self.progress[place];
            let index = progress.matched.min(state.log.committed());
            if progress.id != state.id()
                && progress.state == ProgressState::Replicate
                && index > progress.sent_commit
            {
                progress.sent_commit = index;
                state.send(progress.id, Body::Commit { index });
            }
        }
    }

    /// Handles the acknowledgement of a member, which may be the leader itself. Ignores other
    /// senders.
    ///
    /// An index beyond our log is `StepError::Malformed`. Mark the member `recent_active`. Stop
    /// there unless `Progress::maybe_update` advances, or the member is being probed and confirms
    /// exactly its `matched`. Then, by its state:
    ///
    /// - `Probe`: `become_replicate`.
    /// - `Replicate`: free the window up to the index (`Inflights::free_to`).
    /// - `Snapshot`, from stage 2c on: `become_replicate` if the log still has the entry after
    ///   `matched`, whichever snapshot got it there.
    ///
    /// Finish with `after_progress`.
    fn on_append_accepted<S: Storage>(
        &mut self,
        state: &mut State<S>,
        from: NodeId,
        index: Index,
    ) -> Result<(), StepError> {
        // stage 2ab
        let Some(place) = self.place(from) else { return Ok(()) };
        if index > state.log.last().index {
            return Err(StepError::Malformed("an acknowledgement beyond the log"));
        }
        let first = state.log.first_index();
        let progress = &mut self.progress[place];
        progress.recent_active = true;
        // An answer that matches nothing new still ends a probe: the follower may be up to date and
        // only have been unreachable for a while.
        let probe_answered = progress.state == ProgressState::Probe && progress.matched == index;
        if !progress.maybe_update(index) && !probe_answered {
            return Ok(());
        }
        match progress.state {
            ProgressState::Probe => progress.become_replicate(),
            // Whatever snapshot was installed, the log can take over once it reaches far enough.
            // To wait for exactly the pending one could be to wait for ever.
            ProgressState::Snapshot(_) => {
                // since 2c: a member that has installed a snapshot goes back to `Replicate`
                if progress.matched.next() >= first {
                    progress.become_replicate();
                }
            }
            ProgressState::Replicate => progress.inflights.free_to(index),
        }
        self.after_progress(state, place);
        Ok(())
    }

    /// Advances the commit index and replication after an acknowledgement of the member at `place`.
    ///
    /// Call `maybe_commit`, and `open_reads` if that commits. With `SendPolicy::Coalesce`, only set
    /// `self.due`: `flush` will send.
    ///
    /// With `Immediate`, call `replicate` after a commit, and otherwise `send_append`, even empty,
    /// to a follower that `can_bump_commit`. Then `send_all` to this member.
    ///
    /// From stage 3a on, finish with `hand_over_if_ready`.
    fn after_progress<S: Storage>(&mut self, state: &mut State<S>, place: usize) {
        // stage 2ab
        // Acknowledging already committed entries cannot advance the commit index.
        let committed =
            self.progress[place].matched > state.log.committed() && self.maybe_commit(state);
        if committed {
            self.open_reads(state);
        }
        match state.config.send {
            SendPolicy::Coalesce => self.due = true,
            SendPolicy::Immediate => {
                if committed {
                    self.replicate(state);
                } else if self.progress[place].id != state.id()
                    && self.progress[place].can_bump_commit(state.log.committed())
                {
                    self.send_append(state, place, true);
                }
                self.send_all(state, place);
            }
        }
        // since 3a: a transfer waits until its target has everything
        self.hand_over_if_ready(state, place);
    }

    /// Commits the highest index that a majority has, if its entry is of this term. Returns whether
    /// the commit index rose.
    ///
    /// Ask the voters' `committed_index` about each member's `matched`, and use
    /// `RaftLog::commit_to`. An entry of an earlier term is not safe just because a majority has it
    /// (section 5.4.2, figure 8): a node with a later entry in its place could still be elected and
    /// overwrite it.
    pub(crate) fn maybe_commit<S: Storage>(&mut self, state: &mut State<S>) -> bool {
        // stage 2ab
        let index = state
            .membership
            .voters
            .committed_index(|id| self.of(id).map(|progress| progress.matched));
        if index <= state.log.committed() {
            return false;
        }
        let own_term = state.log.matches(EntryId { term: state.term, index });
        if !own_term {
            crate::mark!("entries of an earlier term wait for one of this term");
        }
        own_term && state.log.commit_to(index)
    }

    /// Handles a member's rejection of an append, and marks it `recent_active`. Ignores other
    /// senders.
    ///
    /// If the member reports a `damaged` entry, give `Progress::damaged_after` the hint's index,
    /// capped at our last one. Otherwise improve the hint with our own `RaftLog::conflict_hint`,
    /// unless its term is 0, and give it to `Progress::maybe_decrease`.
    ///
    /// If either says that this is news, probe: leave `Replicate` with `become_probe`, and call
    /// `send_append` with `even_empty`. A stale rejection sends nothing.
    pub(crate) fn on_append_rejected<S: Storage>(
        &mut self,
        state: &mut State<S>,
        from: NodeId,
        rejected: Index,
        hint: EntryId,
        damaged: bool,
    ) {
        // stage 2ab
        let Some(place) = self.place(from) else { return };
        let progress = &mut self.progress[place];
        progress.recent_active = true;
        if damaged {
            let last = state.log.last().index;
            if progress.damaged_after(hint.index.min(last)) {
                self.send_append(state, place, true);
            }
            return;
        }
        let mut probe = hint.index;
        // The follower has `hint.term` there; ours may be later. Then nothing of ours down to that
        // term can match, and one more step finds where the terms may meet.
        if hint.term > Term(0) {
            probe = state.log.conflict_hint(hint.index, hint.term).index;
        }
        if progress.maybe_decrease(rejected, probe) {
            if progress.state == ProgressState::Replicate {
                progress.become_probe();
            }
            self.send_append(state, place, true);
        }
    }
}

impl<S: Storage> Raft<S> {
    /// Handles an acknowledgement, a peer's or this node's own.
    pub(crate) fn on_append_accepted(
        &mut self,
        from: NodeId,
        index: Index,
    ) -> Result<(), StepError> {
        match &mut self.role {
            Role::Leader(leader) => leader.on_append_accepted(&mut self.state, from, index),
            _ => Ok(()),
        }
    }

    // The follower's side.

    /// Handles an append from the leader of our term, and answers it with one message.
    ///
    /// Pass it through `RaftLog::fetch` first, which handles damaged entries. For `Fetched::Asks`,
    /// answer with a `damage_report` that rejects `prev`. Otherwise go on with the `prev` and
    /// entries that it returns:
    ///
    /// - `prev` is below our commit index: the message is late. After `check_committed`,
    ///   acknowledge the commit index.
    /// - Our log lacks `prev` (`RaftLog::matches`): send `AppendRejected`, with the `conflict_hint`
    ///   from `prev` or from our last index, whichever is lower.
    /// - Otherwise `merge` the entries, and acknowledge the index that it returns. Commit up to
    ///   `commit`, but not past that index: entries beyond it may not be the leader's.
    ///
    /// Cap every index with `acknowledgeable` before you `acknowledge` it.
    pub(crate) fn on_append(
        &mut self,
        from: NodeId,
        prev: EntryId,
        commit: Index,
        entries: Entries,
    ) -> Result<(), StepError> {
        // stage 2ab
        let log = &mut self.state.log;
        let rejected = prev.index;
        let (prev, entries) = match log.fetch(self.state.term, prev, entries) {
            Fetched::Ready(prev, entries) => (prev, entries),
            Fetched::Asks(intact) => {
                self.state.send(from, damage_report(intact, rejected));
                return Ok(());
            }
        };
        if prev.index < log.committed() {
            crate::mark!("an append comes late");
            log.check_committed(prev, &entries)?;
            // Our committed entries always match the leader's log.
            let index = acknowledgeable(log.first_faulty(), log.committed());
            self.acknowledge(from, index);
            return Ok(());
        }
        if !log.matches(prev) {
            let hint = log.conflict_hint(prev.index.min(log.last().index), prev.term);
            let body = Body::AppendRejected { rejected: prev.index, hint, damaged: false };
            self.state.send(from, body);
            return Ok(());
        }
        let matched = log.merge(prev, &entries)?;
        // Entries of ours beyond `matched` may not be the leader's, so its commit index says
        // nothing of them.
        log.commit_to(commit.min(matched));
        let index = acknowledgeable(log.first_faulty(), matched);
        self.acknowledge(from, index);
        Ok(())
    }

    /// Sends `AppendAccepted` up to `index`. `State::send` holds it back until the entries are
    /// durable.
    ///
    /// With `SendPolicy::Coalesce`, if the message at the back of `state.promises` is an
    /// acknowledgement for the same receiver and term, raise its index instead of adding another.
    fn acknowledge(&mut self, to: NodeId, index: Index) {
        // stage 2ab
        if self.state.config.send == SendPolicy::Coalesce
            && let Some(waiting) = self.state.promises.back_mut()
            && (waiting.to, waiting.term) == (to, self.state.term)
            && let Body::AppendAccepted { index: earlier } = &mut waiting.body
        {
            *earlier = index.max(*earlier);
            return;
        }
        self.state.send(to, Body::AppendAccepted { index });
    }

    /// Commits up to `commit`, and answers with a `HeartbeatResponse` for the same round.
    ///
    /// The leader has capped `commit` at what this node is known to match.
    pub(crate) fn on_heartbeat(&mut self, from: NodeId, commit: Index, round: u64) {
        // stage 2aa
        let state = &mut self.state;
        state.log.commit_to(commit);
        state.send(from, Body::HeartbeatResponse { round });
    }

    /// Reports the first damaged entry, if any, after a heartbeat. An idle leader would otherwise
    /// never hear of the damage.
    pub(crate) fn report_damage(&mut self, from: NodeId) {
        let state = &mut self.state;
        if let Some(faulty) = state.log.first_faulty() {
            let intact = state.log.intact(state.term);
            state.send(from, damage_report(intact, faulty));
        }
    }
}

/// Says that the entry after `intact` is damaged.
fn damage_report(intact: EntryId, rejected: Index) -> Body {
    Body::AppendRejected { rejected, hint: intact, damaged: true }
}

/// Returns how much of `matched` may be acknowledged: nothing from a damaged entry on.
pub(crate) fn acknowledgeable(faulty: Option<Index>, matched: Index) -> Index {
    match faulty {
        Some(faulty) => matched.min(faulty.prev()),
        None => matched,
    }
}
