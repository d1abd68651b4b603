//! The connections over which a relay reaches the other stores: [`Network`].

use std::collections::BTreeSet;
use std::fmt::Debug;

use proto::doors::DoorMessage;
use proto::packet::Packet;

use crate::drive::raft::Cluster;
use crate::peer::Gossip;

/// The other stores of a cluster.
pub(in crate::doors::hub) trait Network: Debug + Send + Sync {
    /// Returns the connected stores that read the messages of doors.
    fn stores(&self) -> BTreeSet<u64>;

    fn is_member(&self, store: u64) -> bool;

    /// Sends a message, which may be lost.
    fn send(&self, to: u64, message: DoorMessage);

    /// Returns what the stores have announced and sent.
    fn gossip(&self) -> &Gossip;
}

impl Network for Cluster {
    fn stores(&self) -> BTreeSet<u64> {
        let connected = self.peers.status().into_iter().filter(|it| it.connected).map(|it| it.id);
        connected.filter(|it| self.gossip.releases.has_collections(*it)).collect()
    }

    fn is_member(&self, store: u64) -> bool {
        self.peers.status().iter().any(|it| it.id == store)
    }

    fn send(&self, to: u64, message: DoorMessage) {
        drop(self.peers.send(to, vec![Packet::Doors(message)]));
    }

    fn gossip(&self) -> &Gossip {
        &self.gossip
    }
}
