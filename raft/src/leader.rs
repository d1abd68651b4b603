//! Leader-only state ("volatile state on leaders" in figure 2) and timers.
//!
//! Invariant: `progress` has exactly the members, ascending by id, so that messages leave in the same
//! order in every run.

use crate::message::Body;
use crate::progress::{Progress, ProgressState};
use crate::quorum::VoteResult;
use crate::read_index::queue::ReadQueue;
use crate::state::State;
use crate::storage::Storage;
use crate::types::{Index, NodeId};

/// The state of a leader, for one term.
#[derive(Debug)]
pub(crate) struct Leader {
    pub(crate) progress: Vec<Progress>,
    /// A membership change may stand at or below this index and be unapplied. A new leader does not
    /// know what its log's tail holds, so it begins with the end of its log.
    pub(crate) pending_change: Index,
    /// Index of this term's no-op. Once it commits, the commit index covers everything that earlier leaders committed.
    pub(crate) opened: Index,
    /// The target of the leadership transfer in progress.
    pub(crate) transferee: Option<NodeId>,
    /// A `TimeoutNow` was sent. It overrides leases and may arrive at any time, so this leader no longer has a lease.
    pub(crate) lease_given_up: bool,
    /// Bytes of commands proposed and not applied.
    pub(crate) uncommitted_bytes: u64,
    pub(crate) reads: ReadQueue,
    /// Ticks since the last heartbeats.
    heartbeat_elapsed: u32,
    /// Appends or commit indexes may be due; see [`crate::SendPolicy::Coalesce`].
    pub(crate) due: bool,
}

impl Leader {
    pub(crate) fn new<S: Storage>(state: &State<S>) -> Leader {
        let last = state.log.last().index;
        let progress = state
            .membership
            .ids()
            .into_iter()
            .map(|id| {
                let mut progress = Progress::new(id, last.next());
                if id == state.id() {
                    // All of it is durable: this node's own vote was counted, which is written after the
                    // log.
                    progress.matched = last;
                    progress.become_replicate();
                    progress.next = last.next();
                    progress.recent_active = true;
                }
                progress
            })
            .collect();
        Leader {
            progress,
            pending_change: last,
            opened: last.next(),
            transferee: None,
            lease_given_up: false,
            uncommitted_bytes: 0,
            reads: ReadQueue::default(),
            heartbeat_elapsed: 0,
            due: false,
        }
    }

    /// Opens the term with a no-op: entries of earlier terms are committed only by an entry of this
    /// term after them (sections 5.4.2 and 8).
    pub(crate) fn open_term<S: Storage>(&mut self, state: &mut State<S>) {
        self.append_unchecked(state, crate::entry::Payload::NOOP);
        self.replicate(state);
    }

    pub(crate) fn of(&self, id: NodeId) -> Option<&Progress> {
        self.place(id).map(|place| &self.progress[place])
    }

    /// Returns the position of `id` in `progress`.
    pub(crate) fn place(&self, id: NodeId) -> Option<usize> {
        self.progress.iter().position(|progress| progress.id == id)
    }

    /// Advances a leader by one tick. Returns `false` if it must step down.
    ///
    /// Call `broadcast_heartbeat` every `heartbeat_ticks`, counted in `heartbeat_elapsed`.
    ///
    /// The caller advances `election_elapsed`; restart it whenever it reaches `election_ticks`. At
    /// that point, with `config.check_quorum`, step down unless `quorum_active`, and clear
    /// `recent_active` of all other members for the next interval.
    ///
    /// From stage 2c on, call `doubt_snapshots` with `config.snapshot_ticks` on every tick. From 3a
    /// on, call `abort_transfer` at the end of each election interval.
    pub(crate) fn tick<S: Storage>(&mut self, state: &mut State<S>) -> bool {
        self.reads.tick();
        // stage 2aa
        self.heartbeat_elapsed += 1;
        // since 2c: a snapshot may be lost on its way
        self.doubt_snapshots(state.config.snapshot_ticks);
        if state.election_elapsed >= state.config.election_ticks {
            state.election_elapsed = 0;
            // A leader that cannot reach a majority cannot commit, but its heartbeats may keep the
            // followers it reaches from electing one that can. So it steps down (thesis 6.2).
            if state.config.check_quorum {
                let lost = !self.quorum_active(state);
                for progress in &mut self.progress {
                    progress.recent_active = progress.id == state.id();
                }
                if lost {
                    crate::mark!("a leader steps down without a majority");
                    return false;
                }
            }
            // since 3a: a transfer ends after an election timeout
            // A target that did not win in time may be down.
            self.abort_transfer(state);
        }
        if self.heartbeat_elapsed >= state.config.heartbeat_ticks {
            self.heartbeat_elapsed = 0;
            self.broadcast_heartbeat(state);
        }
        true
    }

    /// Returns whether every member has the whole log, and nothing else is under way.
    pub(crate) fn is_settled<S: Storage>(&self, state: &State<S>) -> bool {
        let last = state.log.last().index;
        let has_all = |progress: &Progress| {
            progress.matched == last && progress.state == ProgressState::Replicate
        };
        self.progress.iter().all(has_all)
            && self.has_no_reads()
            && self.transferee.is_none()
            && !state.membership.voters.is_joint()
    }

    /// Ages each snapshot in flight by one tick, and goes back to probing
    /// (`Progress::become_probe`) once its `snapshot_age` reaches `patience`. A snapshot can be
    /// lost without any report.
    fn doubt_snapshots(&mut self, patience: u32) {
        // stage 2c
        for progress in &mut self.progress {
            if let ProgressState::Snapshot(_) = progress.state {
                progress.snapshot_age = progress.snapshot_age.saturating_add(1);
                if progress.snapshot_age >= patience {
                    progress.become_probe();
                }
            }
        }
    }

    fn quorum_active<S: Storage>(&self, state: &State<S>) -> bool {
        let active = |id| Some(self.of(id).is_some_and(|progress| progress.recent_active));
        state.membership.voters.vote_result(active) == VoteResult::Won
    }

    /// Sends a `Heartbeat` to every other member, numbered by `self.reads.begin_round`.
    ///
    /// Its commit index must not exceed that member's `matched`, since the member's log may differ
    /// beyond it. Record it in `sent_commit`. The leader's own `Progress::round` becomes the new
    /// round at once.
    pub(crate) fn broadcast_heartbeat<S: Storage>(&mut self, state: &mut State<S>) {
        // stage 2aa
        let round = self.reads.begin_round();
        for progress in &mut self.progress {
            if progress.id == state.id() {
                progress.round = round;
                continue;
            }
            // A follower may commit only what is known to match: its log may differ beyond.
            let commit = progress.matched.min(state.log.committed());
            state.send(progress.id, Body::Heartbeat { commit, round });
            progress.sent_commit = commit;
        }
    }

    /// Records a member's response to a heartbeat. Ignores senders without a `place`.
    ///
    /// Mark the member `recent_active`. Raise its `round`, unless the response names one that has
    /// not begun (`self.reads.round`).
    ///
    /// From stage 2ab on, clear `paused`, since an append may have been lost. Call `send_append`
    /// with `even_empty` if the member lacks entries or is being probed; this is how lost appends
    /// are retransmitted. Then call `confirm_reads`.
    pub(crate) fn on_heartbeat_response<S: Storage>(
        &mut self,
        state: &mut State<S>,
        from: NodeId,
        round: u64,
    ) {
        // stage 2aa
        let Some(place) = self.place(from) else { return };
        let progress = &mut self.progress[place];
        progress.recent_active = true;
        if round <= self.reads.round() {
            progress.round = progress.round.max(round);
        }
        // since 2ab: a paused member may be sent one more append
        // Whatever was sent may have been lost, and a full window or a probe would then wait for
        // ever: one more message gets an answer.
        progress.paused = false;
        // since 2ab
        let behind =
            progress.matched < state.log.last().index || progress.state == ProgressState::Probe;
        // since 2ab: a follower that lacks entries is sent them
        if behind {
            self.send_append(state, place, true);
        }
        // since 2ab: reads wait until a majority has answered
        self.confirm_reads(state);
    }
}
