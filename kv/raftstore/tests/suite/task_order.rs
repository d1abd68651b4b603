//! A snapshot and a removal both erase a range of keys. Neither may come after another region has got those keys.

use peerproto::peer::{Peer, PeerBody, Region};
use raft::NodeId;
use raftstore_testkit::{Net, REGION, region};
use tinykv_raftstore::{Task, format};

use crate::script::{
    RIGHT, change, linked, linked_with, only_appends_of_first, pass, resume, split, split_off,
};

/// The repair's snapshot is from after a merge, and has the keys of the part too.
#[test]
fn a_repair_waits_for_a_split_that_the_applier_has() {
    let mut net = linked();
    net.propose(1, "z+.");
    net.host(3).is_applier_paused = true;
    net.hold(|it| it.region == RIGHT && it.to.store.0 == 3);
    split(&mut net);
    net.host(3).store.found_damaged(REGION, "a bad block".to_owned());
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    assert_eq!(net.host(1).store.region(RIGHT), None, "store 1 has merged it");
    net.tick(3, 1);
    net.hold(|_| false);
    resume(&mut net, 3);
    pass(&mut net, 150);
    assert_eq!(net.host(3).data(), ["z=."]);
    assert_eq!(net.host(3).status(REGION).region.end, "");
}

#[test]
fn a_snapshot_that_comes_again_before_its_log_is_durable_repairs_and_blocks_no_later_one() {
    let mut net = linked_with(|config| config.log_entries_max = 2);
    let miss = |net: &mut Net, command| {
        net.hold(|it| it.to.store.0 == 3);
        (0..20).for_each(|_| net.propose(1, command));
        net.tick(1, 3);
        net.hold(|_| false);
        pass(net, 30);
    };
    net.host(3).is_log_paused = true;
    miss(&mut net, "a+.");
    assert_eq!(net.host(3).store.metrics().snapshots_installed, 1);
    net.host(3).store.found_damaged(REGION, "a bad block".to_owned());
    pass(&mut net, 3);
    net.host(3).is_log_paused = false;
    pass(&mut net, 3);
    assert!(!net.host(3).store.is_data_damaged(REGION));
    miss(&mut net, "b+.");
    assert_eq!((net.host(3).data(), net.host(3).data().len()), (net.host(1).data(), 2));
}

#[test]
fn a_snapshot_of_the_source_is_not_installed_after_the_merge() {
    let mut net = linked();
    net.propose(1, "z+.");
    split(&mut net);
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.settle();
    net.tick(1, 1);
    // All have applied `Prepare`.
    net.hold(|it| matches!(it.body, PeerBody::Chunk(_)));
    net.host(3).store.found_damaged(RIGHT, "a bad block".to_owned());
    net.tick(3, 1);
    let chunks = std::mem::take(&mut net.held);
    assert!(!chunks.is_empty());
    net.hold(|_| false);
    net.host(3).is_applier_paused = true;
    net.tick(1, 1);
    assert_eq!(net.host(1).store.region(RIGHT), None, "store 1 has merged it");
    chunks.into_iter().for_each(|chunk| net.deliver(chunk));
    resume(&mut net, 3);
    pass(&mut net, 30);
    assert_eq!(net.host(3).data(), ["z=."]);
}

/// Returns two regions, of which store 3 lacks the right one. That one has the key `z`.
fn without_right_on_third() -> Net {
    let mut net = Net::empty(|_| {});
    net.found(&Region { end: "m".into(), ..region(3) }, 3);
    let peers = vec![Peer::voter(11, 1), Peer::voter(21, 2)];
    net.found(&Region { id: RIGHT, start: "m".into(), peers, ..region(2) }, 2);
    net.propose(1, "z+.");
    net
}

/// The peer's tombstone does not name the range that it was installing.
#[test]
fn a_snapshot_waits_for_the_removal_of_a_peer_that_was_installing() {
    let mut net = without_right_on_third();
    net.host(3).is_applier_paused = true;
    change(&mut net, 31, false);
    net.tick(1, 5);
    assert!(net.host(3).tasks.iter().any(|it| matches!(it, Task::Install { .. })));
    net.hold(only_appends_of_first);
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    net.hold(|_| false);
    net.host(3).is_log_paused = true;
    net.tick(1, 3);
    assert_eq!(net.host(3).store.region(RIGHT), None, "store 3 has given the source up");
    resume(&mut net, 3);
    net.tick(3, 1);
    net.host(3).is_log_paused = false;
    pass(&mut net, 30);
    assert_eq!(net.host(3).data(), ["z=."]);
}

/// The split that creates the peer is applied while its removal waits for the log.
#[test]
fn the_removal_of_an_empty_peer_does_not_erase_its_successor() {
    let mut net = linked();
    net.propose(1, "z+.");
    net.host(3).is_applier_paused = true;
    split(&mut net);
    pass(&mut net, 6);
    assert!(net.host(3).store.region(RIGHT).is_some(), "a message has made the peer");
    net.host(3).is_log_paused = true;
    change(&mut net, 31, true);
    pass(&mut net, 110);
    assert_eq!(net.host(3).store.region(RIGHT), None, "it has learned of its removal");
    resume(&mut net, 3);
    change(&mut net, 33, false);
    net.host(1).store.free_log(&[(format::group(RIGHT), 1)]);
    pass(&mut net, 10);
    net.host(3).is_log_paused = false;
    pass(&mut net, 60);
    assert_eq!(net.host(3).data(), ["z=."]);
}

/// After a crash in the removal, the split's peer would begin again with a part of its keys.
#[test]
fn the_keys_of_a_replaced_peer_stay_until_the_log_knows_its_successor() {
    let mut net = linked();
    net.propose(1, "z+.");
    net.host(3).is_applier_paused = true;
    net.hold(|it| it.to.id == NodeId(31) || matches!(it.body, PeerBody::Chunk(_)));
    split(&mut net);
    pass(&mut net, 3);
    net.host(3).is_log_paused = true;
    change(&mut net, 31, true);
    change(&mut net, 33, false);
    pass(&mut net, 10);
    assert!(net.host(3).store.region(RIGHT).is_some(), "a message has made the successor");
    resume(&mut net, 3);
    assert_eq!(net.host(3).data(), ["z=."]);
    net.host(3).is_log_paused = false;
    net.settle();
    assert_eq!(net.host(3).data(), [""; 0]);
}

/// The repair of the target has the keys of a merge, in which the next split is.
#[test]
fn a_snapshot_waits_for_a_repair_that_brings_its_keys() {
    let mut net = linked();
    split(&mut net);
    net.hold(|it| it.region == RIGHT && it.to.store.0 == 3);
    net.propose(1, "z+.");
    net.host(1).store.free_log(&[(format::group(RIGHT), 1)]);
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    assert!(net.host(3).store.is_data_damaged(REGION), "it lacks the source");
    net.hold(|_| false);
    net.host(3).is_applier_paused = true;
    net.tick(3, 1);
    split_off(&mut net, 3, "r");
    pass(&mut net, 20);
    resume(&mut net, 3);
    pass(&mut net, 60);
    assert_eq!(net.host(3).data(), ["z=."]);
}

/// The store that leads again sends the same snapshot.
#[test]
fn a_snapshot_that_came_in_an_old_term_is_taken_in_a_new_one() {
    let mut net = Net::new(3, |_| {});
    net.hold(|it| it.to.store.0 == 3);
    net.propose(1, "a+.");
    [1, 2].into_iter().for_each(|it| net.host(it).store.free_log(&[(format::group(REGION), 1)]));
    net.hold(|it| matches!(it.body, PeerBody::Chunk(_)));
    net.tick(1, 6);
    let late = net.held.remove(0);
    for (from, to) in [(1, 20), (2, 10)] {
        net.host(from).store.transfer_leader(REGION, raft::NodeId(to)).unwrap();
        net.settle();
    }
    // From now on a transfer takes a tick.
    net.hold(|it| matches!(it.body, PeerBody::ChunkAck { .. }));
    net.deliver(late);
    for _ in 0..300 {
        let acks = std::mem::take(&mut net.held);
        net.tick(1, 1);
        acks.into_iter().for_each(|ack| net.deliver(ack));
    }
    assert_eq!(net.host(3).data(), ["a=."]);
}

/// The snapshot of the source has `Prepare`, so the merge takes keys that the tombstone does not name.
#[test]
fn a_snapshot_waits_for_a_merge_whose_source_was_installing() {
    let mut net = without_right_on_third();
    net.hold(|it| it.region == RIGHT && it.from.store.0 == 3);
    change(&mut net, 31, false);
    net.tick(1, 2);
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.settle();
    net.tick(1, 1);
    net.host(3).is_applier_paused = true;
    net.hold(|it| it.region == REGION);
    net.tick(1, 5);
    assert!(net.host(3).tasks.iter().any(|it| matches!(it, Task::Install { .. })));
    net.hold(|_| false);
    net.tick(1, 4);
    assert_eq!(net.host(3).store.region(RIGHT), None, "store 3 has given the source up");
    net.hold(|it| it.region == REGION && it.to.store.0 == 3);
    split_off(&mut net, 3, "r");
    pass(&mut net, 14);
    net.hold(|_| false);
    resume(&mut net, 3);
    pass(&mut net, 60);
    assert_eq!(net.host(3).data(), ["z=."]);
}
