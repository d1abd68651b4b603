//! Steps that the scripts share. Store 1 leads, and store 3 is the one that lags.

use peerproto::peer::{Peer, PeerBody, PeerMessage, RegionId, StoreId};
use raft::{Body, NodeId};
use raftstore_testkit::{Net, REGION};
use tinykv_raftstore::{Config, NewRegion, PeerChange, Split};

/// The region that splits off at `m`, with the peers 11, 21 and 31.
pub(crate) const RIGHT: RegionId = RegionId(2);

pub(crate) fn linked() -> Net {
    linked_with(|_| {})
}

pub(crate) fn linked_with(configure: impl Fn(&mut Config)) -> Net {
    let mut net = Net::new(3, configure);
    for host in net.hosts.values_mut() {
        host.store.open_links(1);
        (1..=3).for_each(|store| host.store.connected(StoreId(store), false));
    }
    net
}

/// Has store 1 propose that a region with this id splits off at a key.
pub(crate) fn split_off(net: &mut Net, id: u64, start: &'static str) {
    let store = &mut net.host(1).store;
    let parent = store.region_of(start.as_bytes()).unwrap().clone();
    let peers = parent.peers.iter().map(|peer| NodeId(10 * peer.store.0 + id - 1)).collect();
    let parts = vec![NewRegion { id: RegionId(id), start: start.into(), peers }];
    store.split(0, parent.id, &Split { epoch: parent.epoch, parts }, 100);
    net.settle();
}

pub(crate) fn split(net: &mut Net) {
    split_off(net, RIGHT.0, "m");
}

/// Has store 1 add or remove a voter of [`RIGHT`] on store 3.
pub(crate) fn change(net: &mut Net, peer: u64, remove: bool) {
    let store = &mut net.host(1).store;
    let (epoch, peer) = (store.region(RIGHT).unwrap().epoch, Peer::voter(peer, 3));
    store.change_peer(0, RIGHT, PeerChange { epoch, peer, remove, demote: None }, 100);
    net.settle();
}

pub(crate) fn resume(net: &mut Net, store: u64) {
    net.host(store).is_applier_paused = false;
    net.settle();
}

/// Lets ticks pass on the stores 1 and 3.
pub(crate) fn pass(net: &mut Net, ticks: u32) {
    for _ in 0..ticks {
        net.tick(1, 1);
        net.tick(3, 1);
    }
}

pub(crate) fn raft_body(message: &PeerMessage) -> Option<&Body> {
    match &message.body {
        PeerBody::Raft(raft) => Some(&raft.body),
        _ => None,
    }
}

/// Holds all messages to store 3 but the appends of the first region, so it does not hear that the last is committed.
pub(crate) fn only_appends_of_first(message: &PeerMessage) -> bool {
    let is_append = matches!(raft_body(message), Some(Body::Append { .. }));
    message.to.store.0 == 3 && !(is_append && message.region == REGION)
}
