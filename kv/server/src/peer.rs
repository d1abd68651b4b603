//! Conditions for connections between stores, on top of [`net::transport`]: both speak the same
//! messages, both began with the same regions, and neither has lost its disk.

mod disks;
mod gossip;
mod releases;

use std::collections::BTreeSet;
use std::sync::Arc;

use net::transport::{PeersOptions, Policy};
use parking_lot::Mutex;
use proto::doors::DoorMessage;
use proto::link;
use proto::monitor::UserGossip;
use proto::peer_frame::PeerHello;
use tokio::net::TcpStream;

pub(crate) use disks::Disks;
pub(crate) use gossip::Gossip;
pub(crate) use releases::Releases;

use crate::config::Config;
use crate::descriptors::{self, Peer};

/// The stores that announced links when this one last connected to them.
pub(crate) type Announced = Arc<Mutex<BTreeSet<u64>>>;

#[derive(Debug)]
struct Stores {
    announced: Announced,
    gossip: Arc<Gossip>,
    disks: Disks,
    /// Hash of the regions with which this store began; 0 if it is not compared.
    layout: u64,
}

/// Returns the options for the connections of a store.
pub(crate) fn options(
    config: &Config,
    disks: Disks,
    layout: u64,
    announced: Announced,
    gossip: Arc<Gossip>,
) -> PeersOptions {
    PeersOptions {
        tls: config.tls.opened(),
        policy: Arc::new(Stores { announced, gossip, disks, layout }),
        noun: "store",
        advice: "compare --cluster, --cluster-id and --store-id",
        // Snapshots must not delay other messages.
        has_bulk: true,
        ..PeersOptions::new(config.cluster_id, config.store_id, config.cluster.0.clone())
    }
}

impl Policy for Stores {
    fn introduce(&self, hello: &mut PeerHello) {
        let words = [
            env!("CARGO_PKG_VERSION"),
            link::ANNOUNCEMENT,
            UserGossip::ANNOUNCEMENT,
            DoorMessage::ANNOUNCEMENT,
        ];
        hello.agent = format!("tinykv-server {}", words.join(" "));
        (hello.disk, hello.layout) = (self.disks.own(), self.layout);
    }

    fn check(&self, hello: &PeerHello) -> Result<(), String> {
        if hello.is_of_first_release() {
            return Err(format!(
                "store {} runs release 6ad7b6a, which cannot talk to later ones: stop all stores, and \
                 start all with the new program on their folders. No data is lost",
                hello.from
            ));
        }
        if hello.layout != self.layout && hello.layout != 0 && self.layout != 0 {
            return Err(
                "the stores began with other regions or members than this one: compare --cluster and \
                 --split-keys. Both sides log this, and either may hold data: back it up before you start the store \
                 whose flags were wrong on a new --path (with --join, if the others are a cluster already)"
                    .to_owned(),
            );
        }
        self.disks.check(hello.from, hello.disk)
    }

    fn answered(&self, hello: &PeerHello, is_member: bool) -> Result<(), String> {
        match link::is_announced(&hello.agent) {
            true => self.announced.lock().insert(hello.from),
            false => self.announced.lock().remove(&hello.from),
        };
        match hello.agent.split(' ').any(|word| word == UserGossip::ANNOUNCEMENT) {
            true => self.gossip.stores.lock().insert(hello.from),
            false => self.gossip.stores.lock().remove(&hello.from),
        };
        let has_collections = hello.agent.split(' ').any(|word| word == DoorMessage::ANNOUNCEMENT);
        self.gossip.releases.announced(hello.from, has_collections);
        self.disks.answered(hello.from, hello.disk, is_member)
    }

    fn are_members(&self, stores: &[u64]) -> Result<(), String> {
        self.disks.remember(stores)
    }

    fn affords(&self, socket: &TcpStream) -> bool {
        descriptors::leaves_enough(socket, Peer::Store)
    }
}
