//! Offers to hibernate, between the peers of stores without links. `store/hibernate.rs` describes the protocol.

use std::collections::BTreeSet;

use mark::mark;
use proto::peer::{PeerBody, PeerMessage};
use raft::{NodeId, Term};

use super::Shard;
use crate::hibernation::Offer;
use crate::machine::StateMachine;
use crate::peer::Peer;

impl<M: StateMachine> Shard<'_, M> {
    /// Makes the offer of an idle leader, or accepts that of another one, after all other output.
    pub(super) fn settle(&mut self, peer: &mut Peer<M::Local>) {
        if peer.node.has_ready() {
            return;
        }
        if let Some((from, term, offer)) = peer.hibernation.offered.take().map(|it| *it) {
            let follows = peer.node.leader() == Some(from) && peer.node.term() == term;
            let leader = peer.region.peer(from).filter(|_| follows);
            if let Some(leader) = leader.filter(|_| peer.is_quiet(self.shared.config)) {
                let body = PeerBody::Hibernating { term, offer };
                self.out.messages.push(PeerMessage { to: leader, ..peer.message(body) });
                self.hibernate(peer);
            }
            return;
        }
        let is_idle = peer.hibernation.since.is_none()
            && peer.hibernation.idle_ticks >= self.shared.config.hibernate_ticks;
        let (term, number) = (peer.node.term(), peer.hibernation.sent);
        let is_made = peer.hibernation.offer.as_ref().is_some_and(|it| it.number == number);
        if !is_idle || is_made || !peer.node.is_leader() || !peer.is_quiet(self.shared.config) {
            return;
        }
        peer.hibernation.idle_ticks = 0;
        peer.hibernation.offer = Some(Box::new(Offer { term, number, accepted: BTreeSet::new() }));
        let body = PeerBody::Hibernate { term, offer: number };
        self.out.messages.extend(peer.to_others(&body));
        self.hibernate_if_accepted(peer);
    }

    /// Begins hibernation of a region here.
    fn hibernate(&mut self, peer: &mut Peer<M::Local>) {
        mark!("a region hibernates");
        peer.hibernate(self.shared.tick);
        self.active.remove(&peer.region.id);
    }

    /// Begins hibernation of a leader whose offer all others have accepted.
    fn hibernate_if_accepted(&mut self, peer: &mut Peer<M::Local>) {
        let Some(offer) = &peer.hibernation.offer else { return };
        let others = peer.region.peers.iter().filter(|it| it.id != peer.me.id);
        let is_accepted = others.into_iter().all(|it| offer.accepted.contains(&it.id));
        let stays = peer.node.is_leader() && peer.node.term() == offer.term;
        if is_accepted && stays && peer.is_quiet(self.shared.config) && !peer.node.has_ready() {
            self.hibernate(peer);
        }
    }

    /// Handles a follower's acceptance of an offer.
    pub(crate) fn offer_accepted(
        &mut self,
        peer: &mut Peer<M::Local>,
        from: NodeId,
        (term, number): (Term, u64),
    ) {
        let sent = peer.hibernation.sent;
        let offer = peer.hibernation.offer.as_mut();
        let offer = offer.filter(|it| it.term == term && it.number == number && number == sent);
        let is_known = offer.map(|offer| offer.accepted.insert(from)).is_some();
        if is_known {
            self.hibernate_if_accepted(peer);
        } else {
            mark!("an offer to hibernate is accepted too late");
        }
    }
}
