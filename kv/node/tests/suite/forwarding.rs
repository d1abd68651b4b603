//! A store forwards a request before it has heard of a split.

use engine::Cf;
use proto::peer::RegionId;
use raft::{NodeId, ReadMode};
use raftstore::{NewRegion, Split};
use tinykv_node::format::encode_key;
use tinykv_node::{Chunk, Response, Write};

use crate::cluster::{Cluster, STORES};

#[test]
fn the_parts_of_a_forwarded_write_reach_their_leaders() {
    let (old, new) = (RegionId(1), RegionId(2));
    let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
    let is_led = |it: &Cluster, region| STORES.iter().any(|id| it.raft(*id).is_leader(region));
    cluster.until("it has a leader", |cluster| is_led(cluster, old));
    let leader = cluster.leader(1);
    let (behind, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.starved.insert(behind);
    let peers = STORES.map(|store| NodeId(store + 10)).to_vec();
    let parts = vec![NewRegion { id: new, start: encode_key(b"m"), peers }];
    let split = Split { epoch: cluster.raft(leader).region(old).unwrap().epoch, parts };
    cluster.raft_mut(leader).split(1 << 40, old, &split, 20);
    cluster.until("the new region has a leader", |cluster| is_led(cluster, new));
    if cluster.leader(2) == leader {
        cluster.raft_mut(leader).transfer_leader(new, NodeId(other + 10)).unwrap();
    }
    cluster.until("another store leads it", |cluster| cluster.raft(other).is_leader(new));

    let delete = Write::Delete { cf: Cf::Default, keys: vec!["a".into(), "z".into()] };
    let call = cluster.ask(behind, Chunk::from(vec![delete.into()]));
    cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
    assert_eq!(cluster.answers[&call], Ok(vec![Response::Count(0)]));
}
