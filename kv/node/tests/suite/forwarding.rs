//! Requests and elections around a split.

use engine::Cf;
use proto::peer::{Region, RegionId, StoreId};
use proto::store::StoreMessage;
use raft::{NodeId, ReadMode};
use raftstore::{NewRegion, Split};
use tinykv_node::format::encode_key;
use tinykv_node::{Chunk, Command, Read, Request, Response, Write};

use crate::cluster::{Cluster, STORES, region};

/// Proposes that the keys from "m" on become region 2.
fn split(cluster: &mut Cluster, leader: u64) {
    let peers = STORES.map(|store| NodeId(store + 10)).to_vec();
    let parts = vec![NewRegion { id: RegionId(2), start: encode_key(b"m"), peers }];
    let split = Split { epoch: cluster.raft(leader).region(RegionId(1)).unwrap().epoch, parts };
    cluster.raft_mut(leader).split(1 << 40, RegionId(1), &split, 20);
}

fn write_and_read(key: &'static str) -> [Command; 2] {
    let write = Write::Add { cf: Cf::Default, key: key.into(), delta: 1 };
    [write.into(), Read::Get { cf: Cf::Default, key: key.into() }.into()]
}

/// Returns stores that have heard of some regions, then got one, and have elected its leader.
fn misinformed(heard: &[Region], own: &Region) -> Cluster {
    let mut cluster = Cluster::open(0, ReadMode::Quorum, None);
    for store in STORES {
        let regions = heard.iter().map(|it| (it.clone(), None)).collect();
        cluster.node(store).step(StoreId(store % 3 + 1), StoreMessage::Located { regions });
        cluster.raft_mut(store).bootstrap(own.clone()).unwrap();
    }
    let is_led = |it: &Cluster| STORES.iter().any(|id| it.raft(*id).is_leader(own.id));
    cluster.until("it has a leader", is_led);
    cluster
}

/// Requests arrive at every store in every round of a split, a transfer, or both.
#[test]
fn no_request_waits_for_a_tick() {
    for (splits, transfers) in [(true, false), (false, true), (true, true)] {
        let mut cluster = Cluster::hibernating(1, ReadMode::Quorum);
        cluster.link(&STORES);
        cluster.ticks(4);
        let leader = cluster.leader(1);
        if splits {
            split(&mut cluster, leader);
        }
        if transfers {
            cluster.raft_mut(leader).transfer_leader(RegionId(1), NodeId(leader % 3 + 1)).unwrap();
        }
        let mut calls = 0;
        for _ in 0..12 {
            for (store, key) in STORES.into_iter().flat_map(|store| [(store, "a"), (store, "z")]) {
                for command in write_and_read(key) {
                    calls += 1;
                    cluster.node(store).request(Request::new(
                        Chunk::from(vec![command]).into(),
                        20,
                        calls,
                    ));
                }
            }
            cluster.round();
        }
        cluster.settle();
        let waiting: Vec<u64> =
            (1..=calls).filter(|call| !matches!(cluster.answers.get(call), Some(Ok(_)))).collect();
        assert_eq!(waiting, [0; 0], "split: {splits}, transfer: {transfers}");
    }
}

/// The stores hear of the region as it is after a split, and get it as it was before.
#[test]
fn a_leader_that_is_behind_its_directory_lets_requests_wait() {
    let mut later = region(1, 1);
    (later.end, later.epoch.version) = (encode_key(b"m"), later.epoch.version + 1);
    let mut cluster = misinformed(&[later], &region(1, 1));
    let leader = cluster.leader(1);
    for (call, command) in (1..).zip(write_and_read("a")) {
        let node = cluster.node(leader);
        node.request(Request::new(Chunk::from(vec![command]).into(), 20, call));
        (0..10).for_each(|_| drop(node.ready()));
        assert!(!node.has_ready(), "call {call} is routed without end");
    }
    split(&mut cluster, leader);
    cluster.settle();
    assert!([1, 2].iter().all(|call| matches!(cluster.answers.get(call), Some(Ok(_)))));
}

/// The stores hear of the region as it is before a merge, and of a later neighbour. They get it as it is in between.
#[test]
fn a_leader_serves_its_region_although_it_has_heard_of_a_later_neighbour() {
    let (mut earlier, mut merged, mut neighbour) = (region(1, 1), region(1, 1), region(1, 1));
    earlier.end = encode_key(b"m");
    merged.epoch.version += 1;
    (neighbour.id, neighbour.start) = (RegionId(2), encode_key(b"m"));
    neighbour.epoch.version += 2;
    let mut cluster = misinformed(&[earlier, neighbour], &merged);
    let leader = cluster.leader(1);
    for (call, command) in (1..).zip(write_and_read("a")) {
        cluster.node(leader).request(Request::new(Chunk::from(vec![command]).into(), 20, call));
        (0..20).for_each(|_| _ = cluster.round());
        assert!(matches!(cluster.answers.get(&call), Some(Ok(_))), "call {call}");
    }
}

#[test]
fn the_parts_of_a_forwarded_write_reach_their_leaders() {
    let (old, new) = (RegionId(1), RegionId(2));
    let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
    let is_led = |it: &Cluster, region| STORES.iter().any(|id| it.raft(*id).is_leader(region));
    cluster.until("it has a leader", |cluster| is_led(cluster, old));
    let leader = cluster.leader(1);
    let (behind, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.starved.insert(behind);
    split(&mut cluster, leader);
    cluster.until("the new region has a leader", |cluster| is_led(cluster, new));
    if cluster.leader(2) == leader {
        cluster.raft_mut(leader).transfer_leader(new, NodeId(other + 10)).unwrap();
    }
    cluster.until("another store leads it", |cluster| cluster.raft(other).is_leader(new));

    // Two commands are divided, and one is atomic.
    let delete = |keys: &[&'static str]| {
        Write::Delete { cf: Cf::Default, keys: keys.iter().map(|key| (*key).into()).collect() }
            .into()
    };
    for commands in [vec![delete(&["a"]), delete(&["z"])], vec![delete(&["a", "z"])]] {
        let counts = vec![Response::Count(0); commands.len()];
        let call = cluster.ask(behind, Chunk::from(commands));
        cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
        assert_eq!(cluster.answers[&call], Ok(counts));
    }
}
