//! Reports of a store to the scheduler.

use proto::peer::{RegionId, StoreId};
use raft::ReadMode;

use crate::cluster::{Cluster, UNLIMITED};

fn hand_over(cluster: &mut Cluster, region: u64, to: u64) {
    let (leader, id) = (cluster.leader(region), RegionId(region));
    if leader != to {
        let peer = cluster.raft(leader).region(id).unwrap().peer_on(StoreId(to)).unwrap();
        cluster.raft_mut(leader).transfer_leader(id, peer.id).unwrap();
    }
    cluster.ticks(3);
}

#[test]
fn a_peer_that_has_caught_up_is_reported_while_other_regions_keep_changing() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("both are led", |cluster| cluster.reports.len() == 2);
    hand_over(&mut cluster, 1, 2);
    cluster.starved.insert(3);
    hand_over(&mut cluster, 1, 1);
    assert_eq!(cluster.reports[&RegionId(1)].pending.len(), 1);
    cluster.starved.clear();
    for round in 0..20 {
        hand_over(&mut cluster, 2, 1 + round % 2);
    }
    assert_eq!(cluster.reports[&RegionId(1)].pending, []);
}
