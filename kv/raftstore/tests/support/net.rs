//! Several hosts and the messages between them: [`Net`].

use std::collections::BTreeMap;

use bytes::Bytes;
use peerproto::peer::{Epoch, Peer, PeerMessage, Region, RegionId, StoreId};
use raftstore::{Config, KeySpan, Proposal};
use wal::MemFs;

use crate::host::Host;

/// The region that every test begins with.
pub const REGION: RegionId = RegionId(1);

/// Returns [`REGION`] with all keys, and a voter on each of the first stores, whose id is ten times the store's.
pub fn region(stores: u64) -> Region {
    let peers = (1..=stores).map(|store| Peer::voter(10 * store, store)).collect();
    Region { id: REGION, epoch: Epoch::FIRST, peers, ..Region::default() }
}

/// Stores 1 to 3. Only those that the test ticks can start an election.
pub struct Net {
    pub hosts: BTreeMap<u64, Host>,
    /// Which messages go to `held` instead of their store.
    pub holds: fn(&PeerMessage) -> bool,
    pub held: Vec<PeerMessage>,
}

impl Net {
    /// Starts the stores, of which the first `size` have the region. Store 1 leads it in term 6, at the time 100,
    /// and its no-op has the index 6.
    pub fn new(size: u64, configure: impl Fn(&mut Config)) -> Net {
        let mut net = Net::empty(configure);
        net.found(&region(size), size);
        net
    }

    /// Starts the stores without a region.
    pub fn empty(configure: impl Fn(&mut Config)) -> Net {
        let open = |store| {
            let mut config = Config::new(StoreId(store));
            (config.compact_ticks, config.hibernate_ticks) = (1, 10_000);
            configure(&mut config);
            (store, Host::open(MemFs::new(), config))
        };
        Net { hosts: (1..=3).map(open).collect(), holds: |_| false, held: Vec::new() }
    }

    /// Creates a region on the first `size` stores, and lets store 1 lead it.
    pub fn found(&mut self, region: &Region, size: u64) {
        (1..=size).for_each(|store| self.host(store).store.bootstrap(region.clone()).unwrap());
        self.host(1).store.set_time(100);
        self.settle();
        self.host(1).store.campaign(region.id);
        self.settle();
        assert!(self.host(1).store.is_leader(region.id), "a candidate with a majority must lead");
    }

    pub fn host(&mut self, store: u64) -> &mut Host {
        self.hosts.get_mut(&store).unwrap()
    }

    /// Does all that can be done without a tick.
    pub fn settle(&mut self) {
        for _ in 0..1000 {
            let sent: Vec<PeerMessage> = self.hosts.values_mut().flat_map(Host::work).collect();
            if sent.is_empty() {
                return;
            }
            for message in sent {
                match (self.holds)(&message) {
                    true => self.held.push(message),
                    false => self.host(message.to.store.0).store.step(message),
                }
            }
        }
        panic!("the stores never stop sending messages");
    }

    /// Delivers a message, whether or not it would be held.
    pub fn deliver(&mut self, message: PeerMessage) {
        self.host(message.to.store.0).store.step(message);
        self.settle();
    }

    /// Forgets the held messages, and holds others from now on.
    pub fn hold(&mut self, holds: fn(&PeerMessage) -> bool) {
        self.held.clear();
        self.holds = holds;
    }

    pub fn tick(&mut self, store: u64, ticks: u32) {
        for _ in 0..ticks {
            self.host(store).store.tick();
            self.settle();
        }
    }

    /// Proposes a command of [`crate::Pairs`] at a store, as an entry of its own.
    pub fn propose(&mut self, store: u64, command: &str) {
        let key = Bytes::from(command.split('+').next().unwrap().to_owned());
        let store = &mut self.host(store).store;
        let region = store.region_of(&key).expect("some region must have the key");
        store.propose(Proposal {
            tag: 0,
            region: region.id,
            epoch: region.epoch,
            keys: KeySpan::of(key),
            command: command.to_owned().into(),
            local: None,
            deadline_ticks: 1000,
        });
        self.settle();
    }
}
