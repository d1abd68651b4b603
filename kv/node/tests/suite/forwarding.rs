//! Requests and elections around a split.

use engine::Cf;
use proto::peer::RegionId;
use raft::{NodeId, ReadMode};
use raftstore::{NewRegion, Split};
use tinykv_node::format::encode_key;
use tinykv_node::{Chunk, Read, Request, Response, Write};

use crate::cluster::{Cluster, STORES};

/// Proposes that the keys from "m" on become region 2.
fn split(cluster: &mut Cluster, leader: u64) {
    let peers = STORES.map(|store| NodeId(store + 10)).to_vec();
    let parts = vec![NewRegion { id: RegionId(2), start: encode_key(b"m"), peers }];
    let split = Split { epoch: cluster.raft(leader).region(RegionId(1)).unwrap().epoch, parts };
    cluster.raft_mut(leader).split(1 << 40, RegionId(1), &split, 20);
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
                let write = Write::Add { cf: Cf::Default, key: key.into(), delta: 1 };
                for command in [write.into(), Read::Get { cf: Cf::Default, key: key.into() }.into()]
                {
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
