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
    /// Hash of the regions with which this store began, or of the settings of its ring; 0 if it is not compared.
    layout: u64,
    is_leaderless: bool,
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
        policy: Arc::new(Stores {
            announced,
            gossip,
            disks,
            layout,
            is_leaderless: config.is_leaderless(),
        }),
        noun: "store",
        advice: "compare --cluster, --cluster-id and --store-id",
        // Snapshots must not delay other messages.
        has_bulk: true,
        ..PeersOptions::new(config.cluster_id, config.store_id, config.cluster.0.clone())
    }
}

impl Stores {
    fn check_leaderless(&self, hello: &PeerHello, has_other_layout: bool) -> Result<(), String> {
        if has_other_layout {
            return Err("the stores differ in --ring-copies or --ring-last-write-wins, which must be the same on all".to_owned());
        }
        self.disks.check(hello.from, hello.disk).map_err(|_| {
            format!(
                "store {} has lost its disk, and has founded a cluster of its own: start it with an empty folder and --join",
                hello.from
            )
        })
    }
}

/// Returns the hash by which stores compare their layouts. It is FNV-1a, which is the same in every build.
pub(crate) fn layout_hash<T: AsRef<[u8]>>(parts: impl IntoIterator<Item = T>) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for part in parts {
        let len = (part.as_ref().len() as u64).to_be_bytes();
        for byte in len.iter().chain(part.as_ref()) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    hash.max(1)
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
        let has_other_layout = hello.layout != self.layout && hello.layout != 0 && self.layout != 0;
        if self.is_leaderless {
            return self.check_leaderless(hello, has_other_layout);
        }
        if has_other_layout {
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
        match hello.announces(UserGossip::ANNOUNCEMENT) {
            true => self.gossip.stores.lock().insert(hello.from),
            false => self.gossip.stores.lock().remove(&hello.from),
        };
        let has_collections = hello.announces(DoorMessage::ANNOUNCEMENT);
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
