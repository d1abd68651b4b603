//! Hibernation: an idle region costs nothing.
//!
//! Peers whose stores are linked hibernate each on its own: see `link.rs`. Others agree on it:
//!
//! ```text
//!  leader, idle for `hibernate_ticks`                    follower
//!    heartbeats
//!    Hibernate { term, offer } --------------------------> has all that is committed applied?
//!    all have accepted     <-- Hibernating { term, offer } -- hibernates
//!    hibernates
//! ```
//!
//! A region that hibernates is not visited by ticks, so its leader sends no heartbeats and its followers
//! wait for none. A leader goes on as usual until every other peer has accepted. An offer is void once the
//! leader has sent a raft message after it, since that wakes who receives it; the next one follows after
//! `hibernate_ticks`. So regions hibernate if a round trip takes less than a heartbeat interval.
//!
//! # Waking
//!
//! | what | who wakes |
//! |---|---|
//! | a message of the raft group, or a part of a snapshot | the receiver |
//! | a proposal, read, change or transfer | the leader, and its followers by its messages |
//! | [`Store::wake`], such as for a request that a follower sends to the leader | the follower, which sends `WakeUp` to all; those that it wakes pass it to the leader |
//! | a store is lost, or the connection to it | regions that it leads (which send `WakeUp`), and those led here with a peer there |
//!
//! So a follower whose leader is gone begins to wait for an election as soon as anybody needs the leader,
//! and the others with it. A leader that only hibernates answers `WakeUp` with heartbeats.
//!
//! # Safety
//!
//! Raft's safety does not depend on ticks but for leases. A peer that wakes counts the ticks that passed
//! (`raft::Node::skip_ticks`): a leader has no lease longer than without hibernation, and a follower's
//! promise not to vote ends no earlier. Everything else affects only liveness: if a voter is awake while its leader
//! hibernates, or one of these messages is lost, the voter's campaign wakes the others.
//!
//! A peer that was removed while it hibernated hears nothing of that, and one that a link covers misses no leader, even
//! while it is awake. So all of them ask every `hibernation_check_ticks` whether they are still members, as those without
//! a leader do.

use mark::mark;
use proto::peer::{PeerBody, PeerMessage, RegionId, StoreId};
use raft::NodeId;

use super::Store;
use super::gone::Asked;
use crate::machine::StateMachine;

impl<M: StateMachine> Store<M> {
    /// Wakes a region, since something is asked of it. A follower also wakes the other peers: the leader
    /// answers by heartbeats; without it an election begins after the usual time.
    pub fn wake(&mut self, region: RegionId) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        peer.prefetch();
        peer.hibernation.idle_ticks = 0;
        if !peer.wake(self.tick) {
            return;
        }
        self.active.insert(region);
        if !peer.node.is_leader() && peer.linked_leader(&self.links).is_none() {
            mark!("a follower that hibernated wakes the others");
            self.out.messages.extend(peer.to_others(&PeerBody::WakeUp));
        }
    }

    /// Whether a region hibernates on this store.
    #[must_use]
    pub fn hibernates(&self, region: RegionId) -> bool {
        self.peers.get(&region).is_some_and(|peer| peer.hibernation.since.is_some())
    }

    /// Reacts to a peer that misses the leader: a leader answers, and a follower needs to hear it too.
    pub(super) fn leader_missed(&mut self, region: RegionId) {
        let Some(peer) = self.peers.get_mut(&region).filter(|_| self.links.is_on()) else { return };
        peer.hibernation.is_in_doubt = true;
        peer.node.heartbeat();
        self.dirty.insert(region);
    }

    /// Passes a wake-up to the leader: what the one who woke this peer sent to it may be lost, and with it
    /// the leader, which sleeps on.
    pub(super) fn pass_wake_up(&mut self, region: RegionId, from: NodeId) {
        let Some(peer) = self.peers.get(&region) else { return };
        let leader = peer.node.leader().filter(|leader| *leader != peer.me.id && *leader != from);
        if let Some(to) = leader.and_then(|leader| peer.region.peer(leader)) {
            let message = peer.message(PeerBody::WakeUp);
            self.out.messages.push(PeerMessage { to, ..message });
        }
    }

    /// Reports that a message to another peer is lost.
    pub fn message_lost(&mut self, message: &PeerMessage) {
        if let Some(peer) = self.peers.get_mut(&message.region) {
            peer.node.report_unreachable(message.to.id);
        }
    }

    /// Reports that a store is lost, or the connection to it. Regions that hibernate and need it wake.
    pub fn store_lost(&mut self, store: StoreId) {
        self.take_inputs();
        self.links.disconnected(store);
        let mut needed = Vec::new();
        for peer in self.peers.values_mut() {
            let Some(other) = peer.region.peer_on(store) else { continue };
            peer.node.report_unreachable(other.id);
            let follows = peer.node.leader() == Some(other.id);
            // The store may be back soon, without remembering that it led.
            peer.hibernation.is_in_doubt |= follows;
            let needs_it = follows || peer.node.is_leader() && !peer.has_linked_quorum(&self.links);
            if needs_it && peer.hibernation.since.is_some() && self.waking.admits(peer) {
                needed.push(peer.region.id);
            }
        }
        for region in needed {
            mark!("a region wakes since a store is lost");
            self.wake(region);
        }
    }

    /// Lets the peers that would not miss their leader ask whether they are still members: each tick those that are next,
    /// so that all have asked within `hibernation_check_ticks`.
    pub(super) fn check_hibernating(&mut self) {
        let (peers, ticks) =
            (self.peers.ids().len() as u64, self.config.hibernation_check_ticks.max(1));
        let asked_by = |tick: u64| tick * peers / u64::from(ticks);
        let count = (asked_by(self.tick) - asked_by(self.tick.saturating_sub(1))) as usize;
        if count == 0 {
            return;
        }
        let next: Vec<RegionId> =
            self.peers.ids().range(self.check_from..).copied().take(count).collect();
        self.check_from = match next.last() {
            Some(last) if next.len() == count => RegionId(last.0 + 1),
            _ => RegionId(0),
        };
        for region in next {
            if self.links.is_on() || !self.active.contains(&region) {
                self.ask_whether_member(region, Asked::Sample);
            }
        }
    }
}
