//! Work on all regions takes them a few hundred at a time, so that other requests pass.

use bytes::Bytes;
use engine::Cf;
use proto::outcome::RequestError;
use proto::peer::StoreId;
use raft::{NodeId, ReadMode};
use tinykv_node::{Chunk, Op, Read, Report, Request, Response};

use crate::cluster::{Cluster, DEADLINE_TICKS};
use crate::hibernation::put;

const REGIONS: u64 = 600;
const CALL: u64 = 1000;

/// The two ways to count all keys: by a part for each region, and by a reader in each.
fn counts() -> [Op; 2] {
    let range = Read::CountRange { cf: Cf::Default, start: Bytes::new(), end: None };
    [Chunk::from(vec![range.into()]).into(), Op::Count(Cf::Default)]
}

/// Returns a sleeping cluster with two keys, in which a store has begun a request.
fn begin(store: u64, op: Op) -> Cluster {
    let mut cluster = Cluster::hibernating(REGIONS, ReadMode::Quorum);
    [1, REGIONS].into_iter().for_each(|region| _ = cluster.ask(1, put(region, "v")));
    cluster.node(store).request(Request::new(op, DEADLINE_TICKS, CALL));
    cluster.drain(store);
    cluster
}

#[test]
fn a_count_wakes_few_regions_at_once_and_needs_no_tick() {
    for op in counts() {
        let mut cluster = begin(1, op);
        let awake = REGIONS - cluster.hibernating_on(1);
        assert!((200..300).contains(&awake), "{awake} regions are awake");
        cluster.settle();
        assert_eq!(cluster.answers[&CALL], Ok(vec![Response::Count(2)]));
    }
}

#[test]
fn regions_that_wait_for_an_election_do_not_hold_up_the_others() {
    for op in counts() {
        let mut cluster = begin(1, op);
        cluster.silent.extend([2, 3]);
        cluster.ticks(2);
        assert_eq!(cluster.hibernating_on(1), 0);
        let store = StoreId(2);
        cluster.node(1).report(Report::Disconnected(store));
        cluster.node(1).report(Report::Connected {
            store,
            native: None,
            peer: "peer-2".to_owned(),
        });
        cluster.silent.remove(&2);
        cluster.until("it is answered", |it| it.answers.contains_key(&CALL));
        assert_eq!(cluster.answers[&CALL], Ok(vec![Response::Count(2)]));
    }
}

#[test]
fn a_store_that_stops_answers_a_request_whose_parts_still_wait() {
    for op in counts() {
        let mut cluster = begin(1, op);
        cluster.node(1).report(Report::Failed("the disk is gone".to_owned()));
        cluster.drain(1);
        assert_eq!(cluster.answers[&CALL], Err(RequestError::Stopped));
    }
}

#[test]
fn leaderships_are_handed_over_a_few_hundred_at_a_time_without_a_tick() {
    let mut cluster = Cluster::hibernating(REGIONS, ReadMode::Quorum);
    for store in [2, 3] {
        for region in cluster.raft(store).led_regions().collect::<Vec<_>>() {
            cluster.raft_mut(store).transfer_leader(region, NodeId(1)).unwrap();
        }
    }
    cluster.settle();
    assert_eq!(cluster.raft(1).metrics().leaders, REGIONS);
    assert_eq!(cluster.node(1).hand_over(), 512);
    cluster.settle();
    assert_eq!([1, 2, 3].map(|store| cluster.raft(store).metrics().leaders), [0, 300, 300]);
}
