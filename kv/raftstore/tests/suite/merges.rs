//! The end of a merge, and the region that it leaves.

use peerproto::peer::RegionId;
use raftstore_testkit::{Net, REGION};

use crate::script::{RIGHT, linked, split, split_off};

/// A region that stays the target of a merge can neither split nor replace a peer.
#[test]
fn a_merge_is_cancelled_if_the_other_neighbour_takes_its_source() {
    let mut net = linked();
    split(&mut net);
    split_off(&mut net, 3, "r");
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.settle();
    net.tick(1, 1);
    net.host(1).store.merge(0, RegionId(3), RIGHT, 100);
    net.settle();
    net.tick(1, 5);
    assert_eq!(net.host(1).store.region(RIGHT), None);
    split_off(&mut net, 4, "w");
    assert_eq!(net.host(1).status(RegionId(3)).region.end, "w");
}

#[test]
fn time_runs_on_after_a_merge_with_a_region_that_was_ahead() {
    let mut net = linked();
    split(&mut net);
    let transfer = |net: &mut Net, from: u64, to: u64| {
        net.host(from).store.transfer_leader(RIGHT, raft::NodeId(10 * to + 1)).unwrap();
        net.settle();
        net.propose(to, "z+.");
    };
    net.host(2).store.set_time(60_000);
    transfer(&mut net, 1, 2);
    transfer(&mut net, 2, 1);
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    let store = &mut net.host(1).store;
    let merged_at = store.time(REGION);
    assert!(store.region(RIGHT).is_none() && merged_at > 50_000, "{merged_at}");
    store.set_time(1100);
    assert_eq!(store.time(REGION) - merged_at, 990, "a second, less its approach to the clock");
}
