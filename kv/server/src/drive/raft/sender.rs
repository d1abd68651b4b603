//! The way of a node's messages into the connections: [`Sender`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use net::transport::Peers;
use proto::dynamo::Message;
use proto::link::LinkMessage;
use proto::packet::Packet;
use proto::peer::{PeerBody, StoreId};
use proto::store::StoreMessage;
use raft::Body;

/// Sorts messages by store and connection, and packs those for stores that read packed ones.
pub(super) struct Sender {
    peers: Arc<Peers<Packet>>,
    /// Stores that have announced links.
    announced: BTreeSet<StoreId>,
}

impl Sender {
    pub(super) fn new(peers: Arc<Peers<Packet>>) -> Sender {
        Sender { peers, announced: BTreeSet::new() }
    }

    /// Records whether a store has announced links.
    pub(super) fn announced(&mut self, store: StoreId, has_links: bool) {
        match has_links {
            true => self.announced.insert(store),
            false => self.announced.remove(&store),
        };
    }

    /// Sends messages; snapshot chunks have a dedicated connection, and heartbeats use whichever is free. Returns those
    /// that cannot be queued.
    pub(super) fn send(
        &self,
        messages: Vec<(StoreId, StoreMessage)>,
        link_messages: Vec<(StoreId, LinkMessage)>,
    ) -> Vec<(StoreId, Vec<StoreMessage>)> {
        let mut lots: BTreeMap<(StoreId, Lot), (Vec<Packet>, usize)> = BTreeMap::new();
        for (to, message) in link_messages {
            lots.entry((to, Lot::Urgent)).or_default().0.push(Packet::Link(message));
        }
        for (to, message) in messages {
            let (packets, open_bytes) = lots.entry((to, lot_of(&message))).or_default();
            match self.announced.contains(&to) {
                true => Packet::pack(packets, open_bytes, message),
                false => packets.push(Packet::Store(message)),
            }
        }
        let send = |((to, lot), (packets, _)): ((StoreId, Lot), (Vec<Packet>, usize))| {
            let unsent = match lot {
                Lot::Urgent => self.peers.send_urgent(to.0, packets),
                Lot::Normal => self.peers.send(to.0, packets),
                Lot::Bulk => self.peers.send_bulk(to.0, packets),
            };
            let unsent: Vec<StoreMessage> = unsent.into_iter().flat_map(Packet::unpack).collect();
            (!unsent.is_empty()).then_some((to, unsent))
        };
        lots.into_iter().filter_map(send).collect()
    }
}

/// Messages that leave together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Lot {
    /// Heartbeats, votes, and probes of failure detectors.
    Urgent,
    Normal,
    /// Snapshots, and pages of a partition.
    Bulk,
}

fn lot_of(message: &StoreMessage) -> Lot {
    let message = match message {
        StoreMessage::Peer(message) => message,
        StoreMessage::Dynamo(Message::Ping { .. } | Message::Ack { .. }) => return Lot::Urgent,
        StoreMessage::Dynamo(Message::Page { .. }) => return Lot::Bulk,
        _ => return Lot::Normal,
    };
    match &message.body {
        PeerBody::Chunk(_) => Lot::Bulk,
        PeerBody::Raft(raft) => match &raft.body {
            Body::Heartbeat { .. }
            | Body::HeartbeatResponse { .. }
            | Body::RequestPreVote { .. }
            | Body::PreVoteResponse(_)
            | Body::RequestVote { .. }
            | Body::VoteResponse(_) => Lot::Urgent,
            _ => Lot::Normal,
        },
        _ => Lot::Normal,
    }
}
