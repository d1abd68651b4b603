//! A hot region is split, and its halves are led by different stores.

use engine::Cf;
use proto::peer::{RegionId, StoreId};
use proto::scheduler::Operation;
use raft::ReadMode;
use tinykv_node::{Chunk, Read};
use types::layout::{ELEMENTS, element_key, find_separator};

use crate::cluster::{Cluster, STORES, UNLIMITED, key};

/// Reads from one region until it is split. Returns the store that led it, and the new region.
fn split_by_load(cluster: &mut Cluster) -> (u64, RegionId) {
    split_by_reads(cluster, |key| Read::Get { cf: Cf::Default, key: key.into() })
}

fn split_by_reads(cluster: &mut Cluster, read: fn(String) -> Read) -> (u64, RegionId) {
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    let leader = cluster.leader(1);
    for tick in 0..300 {
        let new = cluster.raft(leader).regions().nth(1);
        if let Some(new) = new {
            cluster.ticks(2);
            return (leader, new);
        }
        for number in 2 * tick..2 * tick + 2 {
            let get = read(key(number * 17 % 40));
            cluster.ask(leader, Chunk::from(vec![get.into(); 100]));
        }
        cluster.tick();
    }
    panic!("the hot region is not split");
}

#[test]
fn the_scheduler_is_asked_to_move_the_lead_of_one_half() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    let (leader, _) = split_by_load(&mut cluster);
    cluster.ticks(80);
    let moves = matches!(cluster.operations[..],
        [Operation::TransferLeader { region: RegionId(1), to }] if to != StoreId(leader));
    assert!(moves, "{:?}", cluster.operations);
}

/// The balance of leaders is often faster. A second move could bring both halves together again.
#[test]
fn no_move_is_asked_for_once_a_half_has_moved() {
    for moves_new in [true, false] {
        let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
        let (leader, new) = split_by_load(&mut cluster);
        // The step comes with the heartbeat after the next round of planning.
        cluster.ticks(35);
        let half = if moves_new { new } else { RegionId(1) };
        let other = STORES.into_iter().find(|store| *store != leader).unwrap();
        let peer = cluster.raft(leader).region(half).unwrap().peer_on(StoreId(other)).unwrap();
        cluster.raft_mut(leader).transfer_leader(half, peer.id).unwrap();
        cluster.ticks(80);
        assert_eq!(cluster.leader(half.0), other);
        assert_eq!(cluster.operations, []);
    }
}

/// The steps of commands across regions may begin with an element, for which these reads stand.
#[test]
fn a_hot_region_is_not_split_within_a_collection() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    let element =
        |key: String| Read::Get { cf: ELEMENTS, key: element_key(key.as_bytes(), 7, b"member") };
    let (leader, new) = split_by_reads(&mut cluster, element);
    let start = &cluster.raft(leader).region(new).unwrap().start;
    assert_eq!(find_separator(start), None, "{start:?}");
}

#[test]
fn a_region_is_offered_for_a_merge_only_after_its_load_has_ended() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    let may_merge = |cluster: &Cluster| cluster.reports.values().any(|it| it.is_measured);
    cluster.until("it is measured", may_merge);
    let get = Read::Get { cf: Cf::Default, key: key(1).into() };
    cluster.ask(cluster.leader(1), Chunk::from(vec![get.into(); 1000]));
    cluster.until("it is busy", |cluster| !may_merge(cluster));
    cluster.ticks(1000);
    assert!(!may_merge(&cluster), "a pause of the load is no reason");
    cluster.until("it has been idle for a minute", may_merge);
}
