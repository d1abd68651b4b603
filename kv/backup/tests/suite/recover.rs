//! Recovery after the loss of a majority: the surviving data and the reported losses.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use engine::{Batch, Cf, Durability};
use node::format::encode_key;
use node::{Chunk, Request};
use proto::peer::{Epoch, Peer, RegionId, StoreId};
use raftstore::format::{RegionState, region_key};
use raftstore::{NewRegion, Split};
use tinykv_backup::{Loss, Survivor, recover};
use wal::MemFs;

use crate::cluster::{Cluster, DEADLINE_TICKS};
use crate::world::{World, content, pairs, put};

/// Returns the recovered keys, and the loss of each range.
fn recovered(world: &World, stores: &[u64]) -> (BTreeMap<String, String>, Vec<Loss>) {
    let survivors = stores.iter().map(|store| {
        let (engine, fs) = world.cluster.borrow().disk(*store);
        Survivor::open(engine, Arc::new(fs), Path::new("wal")).unwrap()
    });
    let (image, findings) = recover(survivors.collect()).unwrap();
    (content(&image), findings.into_iter().map(|it| it.loss).collect())
}

/// Returns the leader of region 1, and its followers.
fn roles(world: &World) -> [u64; 3] {
    let leader = world.cluster.borrow().leader(1);
    [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
}

#[test]
fn a_write_is_kept_of_whose_commit_the_survivor_has_not_heard() {
    let world = World::new();
    let [leader, follower, _] = roles(&world);
    let mut cluster = world.cluster.borrow_mut();
    let op = Chunk::from(vec![put("0001", "acknowledged").into()]).into();
    cluster.node(leader).request(Request::new(op, DEADLINE_TICKS, 0));
    cluster.drain(leader);
    while !cluster.answers.contains_key(&0) {
        let (from, to, message) = cluster.messages.remove(0);
        cluster.node(to).step(StoreId(from), message);
        cluster.drain(to);
    }
    assert_eq!(cluster.disk(follower).0.get(Cf::Default, &encode_key(b"0001")).unwrap(), None);
    drop(cluster);
    let (keys, losses) = recovered(&world, &[follower]);
    assert_eq!(keys, pairs([("0001", "acknowledged")]));
    assert!(losses.iter().all(|it| matches!(it, Loss::After(_))), "{losses:?}");
}

#[test]
fn the_newest_copy_counts_and_half_of_the_voters_have_everything() {
    let world = World::new();
    let [_, behind, current] = roles(&world);
    world.run(put("0001", "old"));
    world.cluster.borrow_mut().starved.insert(behind);
    world.run(put("0001", "new"));
    for stores in [[behind, current], [current, behind]] {
        assert_eq!(recovered(&world, &stores), (pairs([("0001", "new")]), vec![Loss::Nothing; 3]));
    }
    let (keys, losses) = recovered(&world, &[behind, behind]);
    assert_eq!(keys, pairs([("0001", "old")]));
    assert!(!losses.contains(&Loss::Nothing), "a folder that is named twice counts once");
}

#[test]
fn a_region_that_split_off_is_newer_than_a_longer_log_from_before() {
    let world = World::new();
    let [leader, behind, current] = roles(&world);
    (0..20).for_each(|_| world.run(put("0001 b", "old")));
    let mut cluster = world.cluster.borrow_mut();
    cluster.starved.insert(behind);
    let peers = [11, 12, 13].map(raft::NodeId).to_vec();
    let parts = vec![NewRegion { id: RegionId(9), start: encode_key(b"0001 a"), peers }];
    cluster.raft_mut(leader).split(
        0,
        RegionId(1),
        &Split { epoch: Epoch::FIRST, parts },
        DEADLINE_TICKS,
    );
    cluster.until("it has split", |it| it.raft(current).region(RegionId(9)).is_some());
    let call = cluster.ask(leader, Chunk::from(vec![put("0001 b", "new").into()]));
    cluster.until("it is answered", |it| it.answers.contains_key(&call));
    drop(cluster);
    assert_eq!(recovered(&world, &[behind, current]).0, pairs([("0001 b", "new")]));
}

#[test]
fn a_split_that_was_never_committed_hides_no_write() {
    let world = World::new();
    world.run(put("0001", "old"));
    let [deposed, one, other] = roles(&world);
    let mut cluster = world.cluster.borrow_mut();
    cluster.silent.insert(deposed);
    let peers = [11, 12, 13].map(raft::NodeId).to_vec();
    let parts = vec![NewRegion { id: RegionId(9), start: encode_key(b"0001 a"), peers }];
    let split = Split { epoch: Epoch::FIRST, parts };
    cluster.raft_mut(deposed).split(0, RegionId(1), &split, DEADLINE_TICKS);
    cluster.settle();
    cluster.raft_mut(one).campaign(RegionId(1));
    let leads = |it: &Cluster, store: &u64| it.raft(*store).is_leader(RegionId(1));
    cluster.until("another store leads", |it| [one, other].iter().any(|store| leads(it, store)));
    let leader = [one, other].into_iter().find(|store| leads(&cluster, store)).unwrap();
    let call = cluster.ask(leader, Chunk::from(vec![put("0001", "new").into()]));
    cluster.until("it is answered", |it| it.answers.contains_key(&call));
    cluster.answers[&call].as_ref().unwrap();
    drop(cluster);
    assert_eq!(recovered(&world, &[deposed, leader]).0, pairs([("0001", "new")]));
}

/// The two other voters of the move are a majority of both halves.
#[test]
fn the_leaving_and_the_joining_voter_do_not_have_everything() {
    let (world, key) = (World::new(), region_key(RegionId(1), b'r'));
    for store in [1, 2] {
        let (engine, _) = world.cluster.borrow().disk(store);
        let mut state = RegionState::decode(&engine.get(Cf::Raft, &key).unwrap().unwrap()).unwrap();
        state.region.peers.push(Peer::voter(4, 4));
        state.membership = raft::Membership::of_voters([2, 3, 4]);
        state.membership.voters.outgoing = [1, 3, 4].into_iter().map(raft::NodeId).collect();
        let mut batch = Batch::new();
        batch.put(Cf::Raft, key.clone(), rmp_serde::to_vec(&state).unwrap());
        engine.write(batch, Durability::Never).unwrap();
    }
    assert_ne!(recovered(&world, &[1, 2]).1[0], Loss::Nothing);
}

#[test]
fn a_range_without_a_copy_is_named_and_a_store_without_a_log_is_used() {
    let world = World::new();
    ["0001", "0002", "0003"].into_iter().for_each(|key| world.run(put(key, "1")));
    world.cluster.borrow_mut().ticks(5);
    let (engine, _) = world.cluster.borrow().disk(1);
    let mut batch = Batch::new();
    batch.delete_range(Cf::Raft, raftstore::format::region_keys(RegionId(2)));
    engine.write(batch, Durability::Never).unwrap();
    let survivor = Survivor::open(engine, Arc::new(MemFs::new()), Path::new("wal")).unwrap();
    let (image, findings) = recover(vec![survivor]).unwrap();
    assert_eq!(content(&image), pairs([("0001", "1"), ("0003", "1")]));
    assert_eq!(findings[1].loss, Loss::Everything);
    assert_eq!(findings[1].range, raftstore::range_of(&crate::cluster::region(2, 3)));
}
