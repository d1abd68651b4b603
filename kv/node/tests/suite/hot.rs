//! A hot region is split, and the load of its halves is counted.

use engine::Cf;
use proto::peer::RegionId;
use raft::ReadMode;
use tinykv_node::{Chunk, Read};
use types::layout::{ELEMENTS, element_key, find_separator};

use crate::cluster::{Cluster, STORES, UNLIMITED, key};

fn get(key: String) -> Read {
    Read::Get { cf: Cf::Default, key: key.into() }
}

/// Reads from one region until it is split. Returns the store that led it, and the new region.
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
fn the_commands_of_both_halves_are_counted_for_the_scheduler() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    let (leader, new) = split_by_reads(&mut cluster, get);
    cluster.ticks(20);
    cluster.node(leader).take_busy_regions();
    for (number, count) in [(0, 3200), (39, 1600)] {
        cluster.ask(leader, Chunk::from(vec![get(key(number)).into(); count]));
    }
    cluster.ticks(20);
    let counted = cluster.node(leader).take_busy_regions();
    assert_eq!(counted, [(RegionId(1), 3200), (new, 1600)].into());
    cluster.ticks(20);
    assert!(STORES.into_iter().all(|store| cluster.node(store).take_busy_regions().is_empty()));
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
