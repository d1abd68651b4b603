//! The inputs of a raft group: messages of its members, and reports of the log and the applier.

use mark::mark;
use proto::link::Commit;
use proto::peer::{PeerBody, PeerMessage, RegionId, StoreId};
use raft::{Body, Message, NodeId, StepError, Term};

use super::{Input, KEPT_MAX, Portion, Referral, Shard};
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::peers::ShardPeers;
use crate::ready::{Alarm, Answer};
use crate::task::Applied;

/// Bytes of an entry beyond the limit of commands, for its head.
const ENTRY_SLACK_BYTES: u64 = 4096;

/// Cause of [`StepError::Forgotten`], and instruction for the operator.
const FORGOTTEN: &str = "the store's folder is an old copy, or its disk has lost what was synced. It \
     would vote against what it promised: do not start it again, but replace it";

/// Cause of [`StepError::Violation`], and instruction for the operator.
const VIOLATION: &str = "this store and the leader have committed different things, so one of them \
     runs on an old copy of its folder, or its disk has lost what was synced. Keep this folder: it \
     may be the only one that has what clients were told. To go on without it, replace the store";

impl<M: StateMachine> Shard<'_, M> {
    /// Handles the inputs that wait.
    pub(crate) fn take_inputs(&mut self, peers: &mut ShardPeers<M::Local>) {
        let mut inputs = std::mem::take(&mut self.state.inputs);
        for input in inputs.drain(..) {
            self.take(peers.get_mut(&input.region()).map(|peer| &mut **peer), input);
        }
        inputs.shrink_to(KEPT_MAX);
        self.state.inputs = inputs;
    }

    /// Handles an input, given the peer of its region.
    pub(crate) fn take(&mut self, peer: Option<&mut Peer<M::Local>>, input: Input<M::Response>) {
        peer.iter().for_each(|peer| peer.prefetch());
        match (input, peer) {
            (Input::Message(message), Some(peer)) if self.is_from_member(peer, &message) => {
                self.wake_for(peer, &message.body);
                let PeerBody::Raft(raft) = message.body else { return };
                let is_awake = peer.hibernation.since.is_none();
                if is_awake && self.step_raft(peer, (message.from.id, message.time), raft).is_none()
                {
                    self.metrics.messages_refused += 1;
                }
            }
            (Input::Message(message), _) => self.refer(Referral::Message(Box::new(message))),
            (Input::Commit(from, commit), Some(peer)) => self.take_commit(peer, from, commit),
            (Input::Durable(portion), Some(peer)) => self.persisted(peer, &portion),
            (Input::Applied(applied), Some(peer)) => self.entries_applied(peer, applied),
            // The peer was removed meanwhile.
            (_, None) => {}
        }
    }

    /// Whether a message is for this peer, from another member of its region.
    fn is_from_member(&self, peer: &Peer<M::Local>, message: &PeerMessage) -> bool {
        (message.to.id, message.to.store) == (peer.me.id, self.shared.config.store)
            && message.from.id != peer.me.id
            && peer.region.peer(message.from.id).is_some()
    }

    /// Ends the hibernation of a peer if a message calls for that. Returns whether it did.
    pub(crate) fn wake_for(&mut self, peer: &mut Peer<M::Local>, body: &PeerBody) -> bool {
        let is_woken = wakes(body, peer.node.term()) && peer.wake(self.shared.tick);
        if is_woken {
            mark!("a region is woken by a message");
            self.active.insert(peer.region.id);
        }
        is_woken
    }

    /// Passes a message to the raft group, with its sender and the time of the region that it tells.
    pub(crate) fn step_raft(
        &mut self,
        peer: &mut Peer<M::Local>,
        (from, time): (NodeId, u64),
        message: Message,
    ) -> Option<()> {
        // A snapshot comes in chunks; without them its message is worthless.
        if message.from != from || matches!(message.body, Body::Snapshot(_)) {
            return None;
        }
        let limit = self.shared.config.entry_bytes_max as u64 + ENTRY_SLACK_BYTES;
        if let Body::Append { entries, .. } | Body::EntriesResponse { entries, .. } = &message.body
            && let Some(entry) = entries.iter().find(|entry| entry.size_bytes() > limit)
        {
            // The log of a small disk takes only smaller ones. What the entry does comes in a snapshot.
            let ask = peer.ask_for_snapshot(entry.index);
            self.out.messages.extend(ask);
            return None;
        }
        let region = peer.region.id;
        let (is_leaders, term) = (message.body.is_from_leader(), message.term);
        let led = peer.node.is_leader();
        let result = peer.node.step(message);
        self.dirty.insert(region);
        // One that led earlier does not know the time.
        if !led && result.is_ok() && term >= peer.node.term() {
            peer.clock.heard(time, self.shared.now);
        }
        if is_leaders && result.is_ok() && term == peer.node.term() {
            peer.silent_ticks = 0;
            (peer.hibernation.unheard_ticks, peer.hibernation.is_in_doubt) = (0, false);
        }
        match result {
            Ok(()) => Some(()),
            Err(error @ StepError::Storage(_)) => {
                self.alarm(region, error.to_string());
                None
            }
            Err(error @ StepError::Forgotten { .. }) => self.must_stop(region, &error, FORGOTTEN),
            Err(error @ StepError::Violation { .. }) => self.must_stop(region, &error, VIOLATION),
            Err(_) => None,
        }
    }

    /// Raises an alarm that stops the store.
    fn must_stop(&mut self, region: RegionId, error: &StepError, what_to_do: &str) -> Option<()> {
        let message = format!("region {region}: {error}: {what_to_do}");
        self.out.alarms.push(Alarm { region, message, must_stop: true });
        None
    }

    fn take_commit(&mut self, peer: &mut Peer<M::Local>, from: StoreId, (follower, index): Commit) {
        let Some(leader) = peer.follows(from, follower) else { return };
        if index > peer.node.committed() {
            if peer.wake(self.shared.tick) {
                self.active.insert(follower.region);
            }
            let (to, term, body) = (follower.peer, follower.term, Body::Commit { index });
            // The index has waited for the heartbeat, so its leader may have stepped down since.
            let is_in_doubt = peer.hibernation.is_in_doubt;
            self.step_raft(peer, (leader, 0), Message { from: leader, to, term, body });
            peer.hibernation.is_in_doubt = is_in_doubt;
        }
    }

    /// Tells a raft group that a portion of its output is durable, with `Node::persisted`.
    ///
    /// Ignore a portion whose token is not `peer.token`: it belongs to an earlier peer of the
    /// region. From stage 2c on, if it `restored` a snapshot, call the storage's `truncated_to` first.
    ///
    /// Mark the region `dirty`, since raft may now win an election or commit. If
    /// `Node::awaited_leader` has changed, add the region to `self.out.leader_changes`, so that the
    /// router hears of it.
    fn persisted(&mut self, peer: &mut Peer<M::Local>, portion: &Portion) {
        // stage 2b
        if peer.token != portion.peer {
            return;
        }
        // since 2c: the log begins after a snapshot that was restored
        if let Some(last) = portion.restored {
            peer.node.storage_mut().truncated_to(last);
        }
        let awaited = peer.node.awaited_leader();
        peer.node.persisted(portion.number);
        if peer.node.awaited_leader() != awaited {
            self.out.leader_changes.push(portion.region);
        }
        self.dirty.insert(portion.region);
    }

    /// Answers the commands of applied entries, and tells their raft group.
    fn entries_applied(&mut self, peer: &mut Peer<M::Local>, mut applied: Applied<M::Response>) {
        if self.answer_commands(peer, &mut applied) {
            self.advance(peer, &applied);
        }
    }

    /// Answers the commands of applied entries into `self.out.answers`.
    ///
    /// Drain `applied.outcomes` into `Proposals::applied`. Then call `Proposals::overtaken` up to
    /// `applied.last`, because entries such as a new leader's no-op have no outcome. Count the
    /// newly applied entries in `metrics.entries_applied`.
    ///
    /// Returns whether `applied.last` is beyond `peer.applied`; it is not if an installed snapshot
    /// covers the entries. Leave `peer.applied` to `advance`.
    pub(crate) fn answer_commands(
        &mut self,
        peer: &mut Peer<M::Local>,
        applied: &mut Applied<M::Response>,
    ) -> bool {
        // stage 2b
        let mut answer = |tag, result| self.out.answers.push(Answer { tag, result });
        for (id, outcomes) in applied.outcomes.drain(..) {
            peer.proposals.applied(id, outcomes, &mut answer);
        }
        peer.proposals.overtaken(applied.last.index, &mut answer);
        self.metrics.entries_applied += applied.last.index.0.saturating_sub(peer.applied.index.0);
        applied.last.index > peer.applied.index
    }

    /// Records how far a region is applied: in `peer.applied`, in its clock
    /// (`RegionClock::executed`), and in raft (`Node::applied`).
    ///
    /// Mark the region `dirty`, since reads may be due. From stage 2c on, if `peer.log_bytes`
    /// exceeds `log_bytes_max`, `refer` a `Referral::Compaction`: large values fill a log long
    /// before the periodic check.
    pub(crate) fn advance(&mut self, peer: &mut Peer<M::Local>, applied: &Applied<M::Response>) {
        // stage 2b
        peer.applied = applied.last;
        peer.clock.executed(applied.time);
        peer.node.applied(applied.last.index);
        self.dirty.insert(applied.region);
        // since 2c: a log with too many bytes is compacted at once
        // Large values fill a log long before the next periodic check.
        if peer.log_bytes > self.shared.config.log_bytes_max {
            self.refer(Referral::Compaction(applied.region));
        }
    }
}

impl<R> Input<R> {
    pub(crate) fn region(&self) -> RegionId {
        match self {
            Input::Message(message) => message.region,
            Input::Commit(_, (follower, _)) => follower.region,
            Input::Durable(portion) => portion.region,
            Input::Applied(applied) => applied.region,
        }
    }
}

/// Whether a message belongs to the replication of entries under a leader that stays.
pub(crate) fn is_routine(message: &PeerMessage) -> bool {
    let PeerBody::Raft(raft) = &message.body else { return false };
    matches!(
        raft.body,
        Body::Append { .. }
            | Body::AppendAccepted { .. }
            | Body::AppendRejected { .. }
            | Body::Commit { .. }
            | Body::Heartbeat { .. }
            | Body::HeartbeatResponse { .. }
    )
}

/// Whether a message ends hibernation of a peer in this term. The answers to the last heartbeats come
/// after the offer to hibernate, and change nothing.
fn wakes(body: &PeerBody, term: Term) -> bool {
    match body {
        PeerBody::Raft(raft) => {
            raft.term > term || !matches!(raft.body, Body::HeartbeatResponse { .. })
        }
        PeerBody::Chunk(_)
        | PeerBody::ChunkAck { .. }
        | PeerBody::SnapshotRefused { .. }
        | PeerBody::SnapshotWanted { .. }
        | PeerBody::WakeUp => true,
        PeerBody::Hibernate { .. }
        | PeerBody::Hibernating { .. }
        | PeerBody::StillMember { .. }
        | PeerBody::Checksum { .. }
        | PeerBody::Diverged { .. }
        | PeerBody::Gone { .. } => false,
    }
}
