//! A leader's read index serves the reads and locks of all transactions that began before it.

use proto::peer::RegionId;
use proto::txn::{self, KeyError, PessimisticLock, Timestamp, Write};
use raft::NodeId;
use tinykv_node::Chunk;

use crate::cluster::{Cluster, STORES};
use crate::commit_ts::{commit, known, read, read_key, response, value};
use crate::trials::{error, lock};

/// Returns a cluster whose stores check timestamps, with the version 151 of its key, and its leader.
fn checked() -> (Cluster, u64) {
    let (mut cluster, leader) = known();
    cluster.ask(leader, commit(150));
    STORES.into_iter().for_each(|store| cluster.node(store).bound_timestamps());
    (cluster, leader)
}

/// Sends a request from a client that has the timestamp 300.
fn ask(cluster: &mut Cluster, store: u64, chunk: Chunk) -> u64 {
    cluster.node(store).timestamp_reported(Timestamp(300));
    cluster.ask(store, chunk)
}

fn locking(key: &'static str, start_ts: u64) -> Chunk {
    let request = PessimisticLock { returns_values: true, ..lock(&[key], start_ts) };
    Chunk::from(vec![Write::from(request).into()])
}

/// Whether a store that reaches no other one answers a request.
fn answers_alone(cluster: &mut Cluster, store: u64, chunk: Chunk) -> bool {
    cluster.silent.insert(store);
    let call = ask(cluster, store, chunk);
    cluster.silent.clear();
    cluster.answers.contains_key(&call)
}

#[test]
fn a_read_index_serves_the_earlier_timestamps() {
    for first in [read(200), locking("first", 200)] {
        let (mut cluster, leader) = checked();
        ask(&mut cluster, leader, first.clone());
        cluster.silent.insert(leader);
        for (ts, expected) in [(200, Some(150)), (151, Some(150)), (150, None)] {
            let call = ask(&mut cluster, leader, read(ts));
            assert_eq!(value(&cluster, call), expected, "at {ts} after {first:?}");
        }
        let call = ask(&mut cluster, leader, locking("k", 190));
        assert_eq!(response(&cluster, call), txn::Response::Values(vec![Some("150".into())]));
        for later in [read(201), read(u64::MAX), locking("other", 201)] {
            assert!(!answers_alone(&mut cluster, leader, later.clone()), "{later:?}");
        }
    }
}

#[test]
fn a_read_at_an_earlier_timestamp_waits_for_a_commit_in_flight() {
    let (mut cluster, leader) = checked();
    cluster.starved.extend(STORES.into_iter().filter(|store| *store != leader));
    ask(&mut cluster, leader, commit(160));
    ask(&mut cluster, leader, read_key("other", 200));
    let call = ask(&mut cluster, leader, read(190));
    assert!(!cluster.answers.contains_key(&call));
    cluster.starved.clear();
    cluster.until("the read is answered", |cluster| cluster.answers.contains_key(&call));
    assert_eq!(value(&cluster, call), Some(160));
}

/// The store that forwards a request may be of a release that checks no timestamps.
#[test]
fn a_timestamp_that_may_be_in_the_future_serves_no_other() {
    let (mut cluster, leader) = checked();
    let call = ask(&mut cluster, leader % 3 + 1, locking("first", 300));
    assert_eq!(response(&cluster, call), txn::Response::Values(vec![None]));
    assert!(!answers_alone(&mut cluster, leader, read(200)));
}

#[test]
fn a_read_index_serves_no_later_term() {
    let (mut cluster, leader) = checked();
    ask(&mut cluster, leader, read(200));
    let next = leader % 3 + 1;
    for (from, to) in [(leader, next), (next, leader)] {
        cluster.raft_mut(from).transfer_leader(RegionId(1), NodeId(to)).unwrap();
        cluster.settle();
        assert_eq!(cluster.leader(1), to);
    }
    assert!(!answers_alone(&mut cluster, leader, locking("k", 190)));
}

#[test]
fn a_leader_that_reaches_nobody_soon_grants_no_more_locks() {
    let (mut cluster, leader) = checked();
    ask(&mut cluster, leader, read(200));
    cluster.ticks(10);
    assert!(!answers_alone(&mut cluster, leader, locking("k", 190)));
}

#[test]
fn a_transaction_cannot_commit_with_the_lock_of_a_replaced_leader() {
    let (mut cluster, old) = checked();
    ask(&mut cluster, old, read(200));
    // The clock of the old leader stands still.
    cluster.silent.insert(old);
    cluster.timestamp = Some(250);
    for _ in 0..50 {
        STORES.into_iter().filter(|it| *it != old).for_each(|it| cluster.node(it).tick());
        cluster.settle();
    }
    let leads = |store: &u64| *store != old && cluster.raft(*store).is_leader(RegionId(1));
    let new = STORES.into_iter().find(leads).unwrap();
    ask(&mut cluster, new, commit(160));

    let (locked, read) =
        (ask(&mut cluster, old, locking("k", 190)), ask(&mut cluster, old, read(195)));
    assert_eq!(response(&cluster, locked), txn::Response::Values(vec![Some("150".into())]));
    assert_eq!(value(&cluster, read), Some(150), "the new leader has committed after 250");
    cluster.silent.clear();
    cluster.ticks(10);
    let call = ask(&mut cluster, new, commit(190));
    let conflict = response(&cluster, call);
    let KeyError::WriteConflict { conflict_commit_ts, .. } = error(&conflict) else { panic!() };
    assert_eq!(*conflict_commit_ts, Timestamp(251));
}
