//! Regions choose the timestamps of commits, later than every read that has not seen them.

use bytes::Bytes;
use proto::outcome::Response;
use proto::peer::{RegionId, StoreId};
use proto::txn::keys::encode_key;
use proto::txn::{self, CommitMode, Mutation, Op, Prewrite, ReadPoint, Timestamp};
use raft::{NodeId, ReadMode};
use raftstore::{NewRegion, Split};
use tinykv_node::{Chunk, Request};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, UNLIMITED};

const PRIMARY: Bytes = Bytes::from_static(b"k");

pub(crate) fn read(ts: u64) -> Chunk {
    read_key(PRIMARY, ts)
}

pub(crate) fn read_key(key: impl Into<Bytes>, ts: u64) -> Chunk {
    let point = ReadPoint::at(Timestamp(ts));
    Chunk::from(vec![txn::Read::Get { key: key.into(), point }.into()])
}

pub(crate) fn scan(start: &'static str, end: &'static str, ts: u64) -> Chunk {
    let (start, end, point) = (start.into(), Some(end.into()), ReadPoint::at(Timestamp(ts)));
    let scan = txn::Read::Scan { start, end, limit: 10, reverse: false, keys_only: false, point };
    Chunk::from(vec![scan.into()])
}

/// Sets the key to the start timestamp, in one phase.
pub(crate) fn commit(start_ts: u64) -> Chunk {
    Chunk::from(vec![txn::Write::from(prewrite(start_ts)).into()])
}

pub(crate) fn prewrite(start_ts: u64) -> Prewrite {
    let (key, op) = (PRIMARY, Op::Put(start_ts.to_string().into()));
    Prewrite {
        mutations: vec![Mutation { key, op, is_locked: false, assertion: None }],
        primary: PRIMARY,
        start_ts: Timestamp(start_ts),
        mode: CommitMode::OnePhase,
        ..Prewrite::default()
    }
}

/// Three stores with a region whose leader has requested the timestamp 100.
pub(crate) fn known() -> (Cluster, u64) {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it has a leader", |cluster| {
        STORES.iter().any(|store| cluster.raft(*store).is_leader(RegionId(1)))
    });
    let leader = cluster.leader(1);
    learn(&mut cluster, leader, 100);
    (cluster, leader)
}

/// Has a leader that does not know who has read request a timestamp.
fn learn(cluster: &mut Cluster, leader: u64, ts: u64) {
    cluster.timestamp = Some(ts);
    let call = cluster.ask(leader, commit(ts - 1));
    assert_eq!(committed(cluster, call), None, "it does not know who has read");
    cluster.until("it has a timestamp", |cluster| cluster.timestamp.is_none());
    let keys = vec![PRIMARY];
    let undo = txn::Write::Rollback { keys, start_ts: Timestamp(ts - 1) };
    cluster.ask(leader, Chunk::from(vec![undo.into()]));
}

/// When a transaction was committed; `None` if it has two phases.
pub(crate) fn committed(cluster: &Cluster, call: u64) -> Option<u64> {
    match response(cluster, call) {
        txn::Response::Prewritten { commit_ts, .. } => commit_ts.map(|ts| ts.0),
        other => panic!("{other:?}"),
    }
}

pub(crate) fn value(cluster: &Cluster, call: u64) -> Option<u64> {
    match response(cluster, call) {
        txn::Response::Value(value) => {
            value.map(|value| std::str::from_utf8(&value).unwrap().parse().unwrap())
        }
        other => panic!("{other:?}"),
    }
}

pub(crate) fn response(cluster: &Cluster, call: u64) -> txn::Response {
    match cluster.answers[&call].as_deref() {
        Ok([Response::Txn(response)]) => (**response).clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_commit_is_later_than_the_reads_of_all_stores() {
    let (mut cluster, leader) = known();
    for (ts, store) in (200..).step_by(100).zip(STORES) {
        cluster.ask(store, read(ts));
        let call = cluster.ask(leader, commit(ts - 10));
        assert_eq!(committed(&cluster, call), Some(ts + 1), "after a read on store {store}");
    }
}

#[test]
fn a_read_waits_for_a_commit_that_does_not_know_of_it() {
    for reader in STORES {
        let (mut cluster, leader) = known();
        let others: Vec<u64> = STORES.into_iter().filter(|store| *store != leader).collect();
        cluster.starved.extend(&others);
        let write = cluster.ask(leader, commit(150));
        let (early, late) = (cluster.ask(reader, read(90)), cluster.ask(reader, read(200)));
        cluster.ticks(2);
        assert_eq!(value(&cluster, early), None, "it goes past a commit at 151 or later");
        assert!(!cluster.answers.contains_key(&late), "the commit may be before it");
        cluster.starved.clear();
        cluster.until("the read is answered", |cluster| cluster.answers.contains_key(&late));
        assert_eq!(committed(&cluster, write), Some(151));
        assert_eq!(value(&cluster, late), Some(150));
    }
}

#[test]
fn a_read_at_the_leader_waits_only_for_its_own_keys() {
    let (mut cluster, leader) = known();
    cluster.starved.extend(STORES.into_iter().filter(|store| *store != leader));
    cluster.ask(leader, commit(150));
    let passing = [read_key("other", 200), scan("a", "k", 201), scan("l", "z", 202)];
    for chunk in passing {
        let call = cluster.ask(leader, chunk.clone());
        assert!(cluster.answers.contains_key(&call), "{chunk:?}");
    }
    // These timestamps have had a read index.
    let held = [read(200), scan("a", "l", 201)].map(|chunk| cluster.ask(leader, chunk));
    let at_follower = cluster.ask(leader % 3 + 1, read_key("other", 200));
    cluster.ticks(2);
    assert!(held.iter().chain([&at_follower]).all(|call| !cluster.answers.contains_key(call)));
    cluster.starved.clear();
    cluster.until("all are answered", |cluster| {
        held.iter().chain([&at_follower]).all(|call| cluster.answers.contains_key(call))
    });
    assert_eq!(value(&cluster, held[0]), Some(150));
}

#[test]
fn a_read_that_went_past_a_commit_confirms_its_timestamp_for_this_term_only() {
    let (mut cluster, old) = known();
    // The others get the entry, and the leader does not learn that it is committed.
    let op = commit(150).into();
    cluster.node(old).request(Request::new(op, 2, 1000));
    cluster.drain(old);
    let appends = std::mem::take(&mut cluster.messages);
    cluster.starved.extend(STORES);
    let first = cluster.ask(old, read_key("a", 200));
    assert_eq!(value(&cluster, first), None);
    cluster.silent.insert(old);
    for (from, to, message) in appends {
        cluster.node(to).step(StoreId(from), message);
    }
    let second = cluster.ask(old, read_key("b", 200));
    assert_eq!(value(&cluster, second), None, "it needs no quorum");

    // The old leader's clock stands still, so that it keeps its confirmed timestamps.
    cluster.starved = [old].into();
    for _ in 0..50 {
        STORES.into_iter().filter(|it| *it != old).for_each(|it| cluster.node(it).tick());
        cluster.settle();
    }
    cluster.silent.clear();
    cluster.ticks(4);
    assert!(!cluster.raft(old).is_leader(RegionId(1)) && cluster.answers[&1000].is_err());
    let late = cluster.ask(old, read(200));
    assert!(!cluster.answers.contains_key(&late), "it has forgotten the prewrite");
    cluster.starved.clear();
    cluster.until("the read is answered", |cluster| cluster.answers.contains_key(&late));
    assert_eq!(value(&cluster, late), Some(150));
}

#[test]
fn a_read_waits_for_a_commit_that_was_given_up() {
    let (mut cluster, leader) = known();
    let others: Vec<u64> = STORES.into_iter().filter(|store| *store != leader).collect();
    cluster.starved.extend(&others);
    let write = cluster.ask(leader, commit(150));
    cluster.ticks(u64::from(DEADLINE_TICKS) + 2);
    assert!(cluster.answers[&write].is_err(), "nobody knows whether it is committed");
    let read = cluster.ask(leader, read(200));
    assert!(!cluster.answers.contains_key(&read));
    cluster.starved.clear();
    cluster.until("the read is answered", |cluster| cluster.answers.contains_key(&read));
    assert_eq!(value(&cluster, read), Some(150));
}

#[test]
fn a_new_leader_does_not_know_who_has_read() {
    let (mut cluster, old) = known();
    let call = cluster.ask(old, read(500));
    assert_eq!(value(&cluster, call), None);
    cluster.silent.insert(old);
    cluster.until("there is another leader", |cluster| cluster.leader(1) != old);
    let new = cluster.leader(1);
    learn(&mut cluster, new, 600);
    let call = cluster.ask(new, commit(600));
    assert_eq!(committed(&cluster, call), Some(601));

    // The old leader has known all reads, but not those of the new one.
    cluster.silent.clear();
    let call = cluster.ask(new, read(700));
    assert_eq!(value(&cluster, call), Some(600));
    cluster.raft_mut(new).transfer_leader(RegionId(1), NodeId(old)).unwrap();
    cluster.until("the old one leads again", |cluster| cluster.leader(1) == old);
    learn(&mut cluster, old, 800);
}

#[test]
fn a_late_copy_is_not_committed_anew() {
    let (mut cluster, leader) = known();
    let call = cluster.ask(leader, commit(150));
    assert_eq!(committed(&cluster, call), Some(151));
    let (start, end, limit) = (Bytes::new(), None, 100);
    let collect = |safe_point| txn::Write::CollectGarbage { start, end, limit, safe_point };
    cluster.ask(leader, Chunk::from(vec![collect(Timestamp(400)).into()]));
    let call = cluster.ask(leader, commit(390));
    let txn::Response::Failed(errors) = response(&cluster, call) else { panic!() };
    assert!(matches!(errors[..], [txn::KeyError::TooOld { .. }]), "{errors:?}");
}

#[test]
fn a_leader_of_other_keys_does_not_know_who_has_read_them() {
    let (mut cluster, leader) = known();
    let region = cluster.raft(leader).region(RegionId(1)).unwrap().clone();
    let part = NewRegion {
        id: RegionId(2),
        start: encode_key(b"z"),
        peers: STORES.map(|store| NodeId(store + 10)).to_vec(),
    };
    let split = Split { epoch: region.epoch, parts: vec![part] };
    cluster.raft_mut(leader).split(1 << 40, region.id, &split, 20);
    cluster.until("it has split", |cluster| cluster.raft(leader).region(RegionId(2)).is_some());
    learn(&mut cluster, leader, 200);
}

#[test]
fn a_client_that_names_the_region_commits_in_one_phase_across_a_change_of_leaders() {
    let (mut cluster, old) = known();
    cluster.ask(old, read(500));
    cluster.silent.insert(old);
    cluster.until("there is another leader", |cluster| cluster.leader(1) != old);
    let new = cluster.leader(1);
    let epoch = cluster.raft(new).region(RegionId(1)).unwrap().epoch;
    let call = cluster.ask_in(new, commit(400), Some((RegionId(1), epoch)));
    cluster.ticks(2);
    assert!(!cluster.answers.contains_key(&call), "it waits for the scheduler");
    cluster.timestamp = Some(600);
    cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
    assert_eq!(committed(&cluster, call), Some(601));
}

#[test]
fn only_the_first_read_at_a_timestamp_asks_other_stores() {
    for reader in STORES {
        let (mut cluster, leader) = known();
        cluster.ask(leader, commit(150));
        let first = cluster.ask(reader, read(200));
        cluster.until("the read is answered", |cluster| cluster.answers.contains_key(&first));
        cluster.silent.insert(reader);
        let again = cluster.ask(reader, read(200));
        assert_eq!(value(&cluster, again), Some(150));
        for ts in [199, 201, u64::MAX] {
            let other = cluster.ask(reader, read(ts));
            assert!(!cluster.answers.contains_key(&other), "at {ts} on store {reader}");
        }
    }
}

/// The commit is past its deadline, and the next leader commits it.
#[test]
fn a_read_does_not_miss_a_commit_that_is_forgotten_with_the_leadership() {
    let (mut cluster, old) = known();
    let others: Vec<u64> = STORES.into_iter().filter(|it| *it != old).collect();
    cluster.node(old).request(Request::new(commit(150).into(), 2, 1000));
    cluster.drain(old);
    let appends = std::mem::take(&mut cluster.messages);
    cluster.starved.extend(STORES);
    cluster.ticks(4);
    assert!(cluster.answers[&1000].is_err());
    // The read is confirmed, and then its store stalls.
    cluster.node(old).request(Request::new(read(200).into(), DEADLINE_TICKS, 1001));
    cluster.round();
    cluster.round();
    cluster.starved.clear();
    cluster.messages.extend(appends);
    for turn in 0..500 {
        for store in &others {
            if turn % 10 == 9 {
                cluster.node(*store).tick();
            }
            cluster.drain(*store);
        }
        for (from, to, message) in std::mem::take(&mut cluster.messages) {
            cluster.node(to).step(StoreId(from), message);
        }
    }
    assert!(!cluster.raft(old).is_leader(RegionId(1)) && !cluster.answers.contains_key(&1001));
    cluster.tick();
    let again = cluster.ask(others[0], read(200));
    cluster.until("both are answered", |it| {
        [1001, again].iter().all(|call| it.answers.contains_key(call))
    });
    assert_eq!((value(&cluster, 1001), value(&cluster, again)), (Some(150), Some(150)));
}
