//! Removal of peers, and notification of those that were away at that time.
//!
//! A leader sends nothing to a removed peer, so a peer that was partitioned or down at that time still
//! takes itself for a member. Any store that is sure of the removal tells it:
//!
//! ```text
//!   removed peer                          any store that has, or had, the region
//!     | asks for votes, or after `stale_ticks` without a leader:
//!     |------- StillMember, its epoch, n ---->| the sender is not in the region as of a later epoch?
//!     |<------ Gone, that epoch, n -----------| then this; otherwise nothing
//!     | leaves a tombstone, removes its data
//! ```
//!
//! A follower that a link covers would never miss its leader, nor a deposed leader its quorum. So each peer that applies a
//! removal also sends an unasked `Gone` to the removed peer, and [repeats](crate::notices) it.
//!
//! Anybody who reaches the port for stores can send a `Gone`. So it removes nothing unless it repeats the
//! random number `n` of this peer's own question, and the peer has missed its leader for an election
//! timeout: a leader sends nothing to those that were removed. Any other `Gone` only makes it ask.
//!
//! A region that was merged into another one is gone as well. But on a store where the target has not got that far
//! in its log, the merge needs the keys. So the peer stays there until the target has them, or is offered a
//! snapshot that contains them. The target may be gone itself without knowing it, so it is made to check its own membership.
//!
//! Safety: the region that a store knows results from a committed entry. A peer's epoch is never before
//! the one at which it was added: it accepts no snapshot that does not contain it, and before its first
//! snapshot it uses the epoch of the message that created it, whose sender counted it as a member. Ids
//! are never reused. So a later epoch without the peer is one after its removal, whichever store sends
//! it. A store with an earlier epoch sends nothing, and is not believed.

use std::collections::BTreeMap;

use mark::mark;
use proto::peer::{Epoch, MergedInto, Peer, PeerBody, PeerMessage, Region, RegionId, StoreId};
use raft::{Body, Term, Vote};

use super::Store;
use crate::format::{self, LocalState};
use crate::machine::StateMachine;
use crate::task::Task;

/// Number of stores in [`Asked::Sample`].
const SAMPLED_STORES: usize = 4;

/// The stores that a peer asks whether it is still a member, beside those of its peers. These may all be gone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Asked {
    /// For a peer that has a reason to doubt.
    All,
    /// For the routine question, which so reaches every store in time.
    Sample,
}

impl<M: StateMachine> Store<M> {
    /// Removes a peer from this store permanently.
    pub(crate) fn destroy(&mut self, region: RegionId) {
        if self.peers.contains_key(&region) {
            self.retire(region);
            self.bury(region);
        }
    }

    /// Ends the raft group of a region on this store. Its log and its data stay until it is buried.
    pub(super) fn retire(&mut self, region: RegionId) {
        let Some(mut peer) = self.peers.remove(&region) else { return };
        self.metrics.peers_destroyed += 1;
        self.give_up_all(&mut peer);
        if peer.is_initialised() {
            self.ranges.remove(&peer.region.start);
        }
        self.dirty.remove(&region);
        self.active.remove(&region);
        self.led.remove(&region);
        self.out.region_changes.push(region);
        let retired =
            LocalState { last: peer.applied, ..LocalState::alive(peer.me, peer.region.clone()) };
        self.tombstones.insert(region, retired);
    }

    /// Whether the raft group of a region has ended here, and no other region owns its keys yet.
    pub(super) fn is_retired(&self, region: RegionId) -> bool {
        self.tombstones.get(&region).is_some_and(|it| !it.tombstone)
    }

    /// Replaces the log of a retired region by its tombstone, and then removes its data.
    pub(crate) fn bury(&mut self, region: RegionId) {
        self.finishing.remove(&region);
        self.roll_log();
        let Some(tombstone) = self.tombstones.get_mut(&region) else { return };
        tombstone.tombstone = true;
        let group = format::group(region);
        // The tombstone is durable before the data goes; a crash in between removes it at the start.
        self.log.batch.clean(group);
        self.log.batch.put(group, format::LOCAL_KEY, format::pack(tombstone));
        self.out.must_sync = true;
        self.destroying.insert(region);
        self.after_write.push(Task::Destroy { region });
    }

    /// Has the applier remove the data of a region that has no log here, unless that is due anyway. A second removal
    /// could come after the region's next peer.
    pub(crate) fn discard(&mut self, region: RegionId) {
        if self.destroying.insert(region) {
            self.out.tasks.push(Task::Destroy { region });
        }
    }

    /// Asks other stores whether this store's peer is still a member of a region.
    pub(super) fn ask_whether_member(&mut self, region: RegionId, asked: Asked) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        mark!("a peer asks whether it is still a member");
        while peer.question == 0 {
            peer.question = rand::Rng::next_u64(&mut self.rng);
        }
        let (from, epoch) = (peer.me, peer.region.epoch);
        let whoever = |store: &StoreId| Peer { store: *store, ..Peer::default() };
        let (stores, mut others) = (self.addresses.keys(), BTreeMap::new());
        if asked == Asked::Sample && stores.len() > SAMPLED_STORES {
            let first = rand::Rng::next_u64(&mut self.rng) as usize % stores.len();
            let sampled = stores.cycle().skip(first).take(SAMPLED_STORES);
            others.extend(sampled.map(|store| (*store, whoever(store))));
        } else {
            others.extend(stores.map(|store| (*store, whoever(store))));
        }
        let known = peer.strangers.values().chain(&peer.region.peers);
        others.extend(known.map(|other| (other.store, *other)));
        others.remove(&from.store);
        let body = PeerBody::StillMember { question: peer.question };
        let ask = |to| PeerMessage { region, from, to, epoch, time: 0, body: body.clone() };
        self.out.messages.extend(others.into_values().map(ask));
    }

    /// Sends `Gone` to each peer that a membership change removes, since that peer may never receive the entry.
    pub(super) fn tell_removed(&mut self, now: &Region) {
        let Some(peer) = self.peers.get(&now.id).filter(|_| self.links.is_on()) else { return };
        let (region, from, epoch) = (now.id, peer.me, now.epoch);
        let is_removed = |it: &&Peer| it.id != from.id && now.peer(it.id).is_none();
        for &to in peer.region.peers.iter().filter(is_removed) {
            let body = PeerBody::Gone { question: 0, into: None };
            let notice = PeerMessage { region, from, to, epoch, time: 0, body };
            self.notices.sent(notice.clone(), &self.config);
            self.out.messages.push(notice);
        }
    }

    /// Answers a vote request, a wake-up or a membership query with `Gone`, if this store knows that the sender was
    /// removed.
    pub(super) fn tell_if_gone(&mut self, message: &PeerMessage) {
        let question = match &message.body {
            PeerBody::StillMember { question } => *question,
            PeerBody::Raft(raft)
                if matches!(raft.body, Body::RequestVote { .. } | Body::RequestPreVote { .. }) =>
            {
                0
            }
            PeerBody::WakeUp if self.links.is_on() => 0,
            _ => return,
        };
        let known = match (self.peers.get(&message.region), self.tombstones.get(&message.region)) {
            (Some(peer), _) => &peer.region,
            (None, Some(tombstone)) => &tombstone.region,
            (None, None) => return,
        };
        let into = (known.id != message.region)
            .then_some(MergedInto { region: known.id, version: known.epoch.version });
        let was_removed = !known.peers.is_empty()
            && known.peer(message.from.id).is_none()
            && is_later(known.epoch, message.epoch);
        if into.is_some() || was_removed {
            let (from, to) = (message.to, message.from);
            let (region, epoch) = (message.region, known.epoch);
            let body = PeerBody::Gone { question, into };
            self.out.messages.push(PeerMessage { region, from, to, epoch, time: 0, body });
        }
    }

    /// Answers a vote request to a removed peer with that peer's last committed entry, which covers its removal. In a
    /// group of two, the remaining peer may not know yet that it needs no other vote.
    pub(super) fn tell_committed(&mut self, message: &PeerMessage) {
        let PeerBody::Raft(raft) = &message.body else { return };
        let term = match raft.body {
            Body::RequestPreVote { .. } => Term(raft.term.0.saturating_sub(1)),
            Body::RequestVote { .. } => raft.term,
            _ => return,
        };
        let Some(tombstone) = self.tombstones.get(&message.region) else { return };
        let region = &tombstone.region;
        if region.id != message.region || region.peer(message.from.id).is_none() {
            return;
        }
        mark!("a removed peer tells what is committed");
        let vote = Vote { granted: false, committed: tombstone.last };
        let (from, to) = (message.to, message.from);
        let body = Body::PreVoteResponse(vote);
        let answer = raft::Message { from: from.id, to: to.id, term, body };
        let (region, epoch) = (message.region, tombstone.region.epoch);
        let body = PeerBody::Raft(answer);
        self.out.messages.push(PeerMessage { region, from, to, epoch, time: 0, body });
    }

    /// Handles the message that this peer was removed.
    pub(super) fn told_gone(
        &mut self,
        message: &PeerMessage,
        (question, into): (u64, Option<MergedInto>),
    ) -> Option<()> {
        let peer = self.peers.get(&message.region)?;
        if into.is_none() && !is_later(message.epoch, peer.region.epoch) {
            return Some(());
        }
        let target = into.and_then(|into| Some((self.peers.get(&into.region)?, into.version)));
        if let Some((target, version)) = target
            && target.region.epoch.version.max(target.offered_version) < version
        {
            mark!("a merged region stays until its target takes the keys");
            self.doubt_membership(target.region.id);
            return Some(());
        }
        if question == 0 || question != peer.question || !self.is_abandoned(message.region) {
            if into.is_none() {
                let conf_ver = u32::try_from(message.epoch.conf_ver).unwrap_or(u32::MAX);
                self.peers.get_mut(&message.region)?.hibernation.removed_at = conf_ver;
            }
            self.doubt_membership(message.region);
            return None;
        }
        mark!("a peer is told that it was removed");
        self.destroy(message.region);
        Some(())
    }

    /// Has a peer that may have been removed find out: it asks, once it has missed its leader for an
    /// election timeout. One that still takes itself for the leader must first miss its quorum.
    pub(super) fn doubt_membership(&mut self, region: RegionId) {
        if let Some(peer) = self.peers.get_mut(&region) {
            // The first check of the quorum may count answers from before.
            let two_checks = self.config.election_ticks.saturating_mul(2);
            peer.hibernation.trial_ticks = u16::try_from(two_checks).unwrap_or(u16::MAX);
        }
        if self.is_abandoned(region) {
            self.ask_whether_member(region, Asked::All);
        }
        self.doubt_leader(region);
    }

    /// Whether a peer has not heard a leader for an election timeout.
    fn is_abandoned(&self, region: RegionId) -> bool {
        self.silent_ticks(region) >= self.config.election_ticks
    }
}

/// Whether the members of a region at one epoch prove removals since another one.
fn is_later(epoch: Epoch, than: Epoch) -> bool {
    let is_known = than.conf_ver > 0;
    is_known && epoch.conf_ver > than.conf_ver
}
