//! Regions whose heartbeats a link stands in for.
//!
//! A peer is *covered* while the links show what its heartbeats would:
//!
//! | peer | covered while |
//! |---|---|
//! | leader | a quorum is on links that are up, each follower there has all entries from before the last tick, and nobody says that it is gone |
//! | follower | the link to its leader's store is up, nothing puts that leader in doubt, and no commit index is overdue |
//!
//! The raft group of a covered peer is not ticked, so it sends no heartbeats and waits for none. Once it has no other work
//! either, the peer hibernates, without the offers of `hibernate.rs`. A tick thus costs nothing for a region that was
//! not used since the last one.
//!
//! Any other peer runs plain raft. A follower that misses heartbeats although the link is up sends `WakeUp`, and a
//! leader answers that, and every request for votes, with heartbeats. If none comes, the usual election follows.
//!
//! | event | effect |
//! |---|---|
//! | a link goes down | followers of that store wake, and so do leaders that have lost their quorum |
//! | a link comes up | leaders wake if their follower there lags; after a long outage they all send a heartbeat |
//! | either affects many regions | they [take turns](super::waking), and peers without a leader hibernate until theirs |
//! | a leader steps down | it sends `WakeUp`, which puts it in doubt; a peer that does not campaign repeats that until there is a leader |
//! | a peer is removed | the others tell it `Gone`; it is no longer covered, misses its leader or its quorum, and asks |
//! | a request for votes, or [`Store::doubt_leader`] | the leader is in doubt until it is heard |
//!
//! Leases stay safe, since every skipped tick is counted (`raft::Node::skip_ticks`), and none twice.

use mark::mark;
use proto::link::LinkMessage;
use proto::peer::{RegionId, StoreId};
use raft::quorum::VoteResult;
use raft::{Index, NodeId, ProgressState, RoleKind};

use super::Store;
use crate::config::Config;
use crate::format::MergeState;
use crate::links::{LinkChange, LinkState, Links};
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::shard::Input;

impl<M: StateMachine> Store<M> {
    /// Turns links on. The driver must then report connections by [`Store::connected`] and [`Store::store_lost`], and
    /// carry the messages of [`Store::link_messages`]. `life` must differ in each life of the store.
    pub fn open_links(&mut self, life: u32) {
        if !self.links.is_on() {
            self.links.open(&self.config);
            self.rounds.begin_life(life);
        }
    }

    /// Reports a connection to a store, and whether that store has announced links.
    pub fn connected(&mut self, store: StoreId, is_announced: bool) {
        let is_new = self.links.state(store) == LinkState::Down;
        self.links.connected(store, is_announced);
        if is_new && self.links.state(store) == LinkState::Absent {
            self.link_changed(store, LinkChange::Up { may_have_forgotten: true });
        }
    }

    /// Takes the link messages to send. Call it after each [`Store::ready`].
    pub fn link_messages(&mut self) -> Vec<(StoreId, LinkMessage)> {
        self.links.take(self.tick)
    }

    /// Handles a link message of another store. A stale or invalid one changes nothing.
    pub fn step_link(&mut self, from: StoreId, message: LinkMessage) {
        match message {
            LinkMessage::Heartbeat { hears, commits, is_slow } => {
                self.links.heard_speed(from, is_slow);
                if let Some(change) = self.links.heard(from, hears, self.tick) {
                    self.link_changed(from, change);
                }
                // They have waited for this heartbeat already.
                self.backlog.is_due |= !commits.is_empty();
                commits.into_iter().for_each(|commit| self.input(Input::Commit(from, commit)));
            }
            LinkMessage::Confirm { round, claims } => self.answer_claims(from, round, &claims),
            LinkMessage::Confirmed { round, refused } => {
                self.claims_answered(from, round, &refused)
            }
            _ => self.metrics.messages_refused += 1,
        }
    }

    /// Sets whether the heartbeats of links say that this store's disk is slow, or lacks room.
    pub fn announce_slow(&mut self, is_slow: bool) {
        self.links.is_slow = is_slow;
    }

    /// Whether nothing speaks against another store as a leader: its link is not down, and it has not
    /// [announced](Store::announce_slow) a slow disk.
    #[must_use]
    pub fn is_prompt(&self, store: StoreId) -> bool {
        self.links.is_prompt(store)
    }

    /// Reports that readers on a store wait for their regions to be applied, so that commit indexes are not deferred.
    pub fn hurry_commits(&mut self, store: StoreId) {
        self.links.hurry(store, self.tick);
    }

    /// Reports that a request is stuck on a region that this store follows. The follower then needs to hear from the
    /// leader itself, and not only from its store.
    pub fn doubt_leader(&mut self, region: RegionId) {
        self.wake(region);
        if let Some(peer) = self.peers.get_mut(&region) {
            peer.hibernation.is_in_doubt = true;
        }
    }

    /// Reacts to a link that has come up or gone down. This visits every region.
    pub(super) fn link_changed(&mut self, store: StoreId, change: LinkChange) {
        self.take_inputs();
        for peer in self.peers.values_mut() {
            let Some(other) = peer.region.peer_on(store) else { continue };
            let (leads, is_up) = (peer.node.is_leader(), matches!(change, LinkChange::Up { .. }));
            if is_up && peer.is_idle_without_leader() && !self.waking.admits(peer) {
                peer.hibernate(self.tick);
                self.active.remove(&peer.region.id);
            }
            let (must_wake, missed_ticks) = match change {
                LinkChange::Up { may_have_forgotten } => {
                    let last = peer.node.last().index;
                    (leads && (may_have_forgotten || !peer.has_replicated(other.id, last)), 0)
                }
                LinkChange::Down { .. } if leads => (!peer.has_linked_quorum(&self.links), 0),
                LinkChange::Down { silent_ticks } => {
                    (peer.node.leader() == Some(other.id), silent_ticks)
                }
            };
            if !must_wake || peer.hibernation.since.is_some() && !self.waking.admits(peer) {
                continue;
            }
            mark!("a link wakes a region");
            peer.wake_late(self.tick, missed_ticks);
            if is_up {
                peer.node.heartbeat();
            }
            self.active.insert(peer.region.id);
            self.dirty.insert(peer.region.id);
        }
    }
}

impl<L> Peer<L> {
    /// Advances the raft group by a tick unless the peer is covered. Returns whether it is.
    pub(super) fn tick_unless_covered(&mut self, links: &Links, config: &Config) -> bool {
        let last = self.node.last().index;
        let due = std::mem::replace(&mut self.hibernation.last_at_tick, last);
        let is_on_trial = self.hibernation.trial_ticks > 0;
        self.hibernation.trial_ticks -= u16::from(is_on_trial);
        let is_covered = links.is_on()
            && self.merge == MergeState::None
            && self.node.storage().damaged().is_empty()
            && match self.node.role() {
                RoleKind::Leader => !is_on_trial && self.is_covered_leader(links, due),
                RoleKind::Follower => self.is_covered_follower(links, config),
                RoleKind::PreCandidate | RoleKind::Candidate => false,
            };
        match is_covered {
            true => self.node.skip_ticks(1),
            false => self.node.tick(),
        }
        is_covered
    }

    fn is_covered_leader(&self, links: &Links, due: Index) -> bool {
        self.node.transferee().is_none()
            && !self.node.membership().voters.is_joint()
            && !self.reads.is_asking()
            && self.has_linked_quorum(links)
            && self.have_linked_followers(links, due)
    }

    fn is_covered_follower(&self, links: &Links, config: &Config) -> bool {
        let is_committed = self.node.committed() == self.node.last().index;
        // A commit index takes a round trip, and then waits for the next heartbeat of the link.
        let is_overdue =
            !is_committed && self.hibernation.unheard_ticks > 2 * config.heartbeat_ticks;
        let is_in_doubt = self.hibernation.is_in_doubt
            || self.region.epoch.conf_ver < u64::from(self.hibernation.removed_at);
        !is_in_doubt && !is_overdue && self.linked_leader(links).is_some()
    }

    /// Whether it is time to tell the others that this peer has no leader, since it does not campaign itself.
    pub(super) fn is_waiting_in_vain(&self, config: &Config) -> bool {
        self.node.role() == RoleKind::Follower
            && self.node.leader().is_none()
            && self.silent_ticks.is_multiple_of(2 * config.election_ticks)
    }

    /// Whether a covered peer may hibernate.
    pub(super) fn may_rest(&self, links: &Links, config: &Config) -> bool {
        !self.node.has_ready()
            && !self.has_own_work(config)
            && (!self.node.is_leader() || self.have_linked_followers(links, self.node.last().index))
    }

    /// Returns the leader, if it is another peer and the link to its store is up.
    pub(super) fn linked_leader(&self, links: &Links) -> Option<proto::peer::Peer> {
        let id = self.node.leader()?;
        // A peer that waits for its first snapshot knows no members. It cannot campaign, so no loss of a link need wake it.
        let leader = if self.is_initialised() { self.region.peer(id) } else { self.find(id) }?;
        (leader.id != self.me.id && links.is_up(leader.store)).then_some(leader)
    }

    /// Whether this peer and those on links that are up form a quorum.
    pub(super) fn has_linked_quorum(&self, links: &Links) -> bool {
        self.is_quorum(|store| links.is_up(store))
    }

    /// Whether this peer and those on certain stores form a quorum.
    pub(super) fn is_quorum(&self, counts: impl Fn(StoreId) -> bool) -> bool {
        let counts =
            |id| id == self.me.id || self.region.peer(id).is_some_and(|it| counts(it.store));
        self.node.membership().voters.vote_result(|id| Some(counts(id))) == VoteResult::Won
    }

    /// Whether all followers have the entries up to an index, except those whose link is down or whose snapshot waits.
    fn have_linked_followers(&self, links: &Links, index: Index) -> bool {
        self.region.peers.iter().filter(|it| it.id != self.me.id).all(|it| {
            match links.state(it.store) {
                LinkState::Up => {
                    self.has_replicated(it.id, index) || self.defers_snapshot(it.id, links)
                }
                LinkState::Down => true,
                LinkState::Absent => false,
            }
        })
    }

    fn has_replicated(&self, follower: NodeId, index: Index) -> bool {
        let progress = self.node.progress().iter().find(|it| it.id == follower);
        progress.is_some_and(|it| it.state == ProgressState::Replicate && it.matched >= index)
    }
}
