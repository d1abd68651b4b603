//! A leader tells clients the changes of its region.

use proto::peer::RegionId;
use proto::txn::changes::{Changes, Query};
use proto::txn::keys::encode_key;
use proto::txn::{self, CommitMode, Prewrite, ReadPoint, Timestamp};
use raft::NodeId;
use raftstore::{NewRegion, Split};
use tinykv_node::Chunk;

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES};
use crate::commit_ts::{commit, committed, known, prewrite, read, response, scan};

fn send(cluster: &mut Cluster, store: u64, last: Option<&Changes>, ts: u64) -> u64 {
    let mut query = Query::new("a".into().."z".into());
    query.since = last.map(|it| it.position);
    query.pending = last.map(|it| it.pending.clone()).unwrap_or_default();
    cluster.query(store, scan("k", "l", ts), query)
}

fn ask(cluster: &mut Cluster, store: u64, last: Option<&Changes>, ts: u64) -> Option<Changes> {
    let call = send(cluster, store, last, ts);
    Changes::of_response(&response(cluster, call))
}

/// Returns whether the key is pending, and the commit timestamp of its reported version.
fn state(changes: &Changes) -> (bool, Option<u64>) {
    (changes.pending == ["k"], changes.versions.first().map(|it| it.since.0))
}

fn step(write: impl Into<txn::Write>) -> Chunk {
    Chunk::from(vec![write.into().into()])
}

fn starve_followers(cluster: &mut Cluster, leader: u64) {
    cluster.starved.extend(STORES.into_iter().filter(|store| *store != leader));
}

#[test]
fn a_commit_is_reported_once_and_later_ones_are_after_the_query() {
    let (mut cluster, leader) = known();
    let first = ask(&mut cluster, leader, None, 200).unwrap();
    assert_eq!((state(&first), &first.range), ((false, None), &("a".into().."z".into())));
    let write = cluster.ask(leader, commit(150));
    assert_eq!(committed(&cluster, write), Some(201));
    let second = ask(&mut cluster, leader, Some(&first), ReadPoint::LATEST.0).unwrap();
    assert_eq!(state(&second), (false, Some(201)));
    assert_eq!(second.versions[0].value, Some("150".into()));
    assert_eq!(state(&ask(&mut cluster, leader, Some(&second), 300).unwrap()), (false, None));
}

#[test]
fn a_prewrite_in_flight_is_pending_and_delays_no_query() {
    for (is_followed, ticks) in [(true, 0), (false, 0), (false, u64::from(DEADLINE_TICKS) + 2)] {
        let (mut cluster, leader) = known();
        let first = is_followed.then(|| ask(&mut cluster, leader, None, 110).unwrap());
        starve_followers(&mut cluster, leader);
        cluster.ask(leader, commit(150));
        cluster.ticks(ticks);
        let during = ask(&mut cluster, leader, first.as_ref(), 200).unwrap();
        assert_eq!(state(&during), (true, None), "after {ticks} ticks");
        cluster.starved.clear();
        cluster.ticks(4);
        let after = ask(&mut cluster, leader, Some(&during), 200).unwrap();
        assert_eq!(state(&after), (false, Some(151)));
    }
}

#[test]
fn a_lock_is_pending_until_its_commit() {
    let (mut cluster, leader) = known();
    cluster.ask(leader, step(Prewrite { mode: CommitMode::TwoPhase, ..prewrite(150) }));
    let first = ask(&mut cluster, leader, None, 200).unwrap();
    let second = ask(&mut cluster, leader, Some(&first), 210).unwrap();
    assert_eq!([&first, &second].map(state), [(true, None); 2]);
    let (keys, start_ts, commit_ts) = (vec!["k".into()], Timestamp(150), Timestamp(160));
    cluster.ask(leader, step(txn::Write::Commit { keys, start_ts, commit_ts }));
    assert_eq!(state(&ask(&mut cluster, leader, Some(&second), 220).unwrap()), (false, Some(160)));
}

#[test]
fn a_follower_answers_the_scan_itself() {
    let (mut cluster, leader) = known();
    let call = send(&mut cluster, leader % 3 + 1, None, 200);
    assert_eq!(response(&cluster, call), txn::Response::Pairs { pairs: vec![], next: None });
}

#[test]
fn a_replaced_leader_tells_nothing_even_for_a_timestamp_that_it_has_confirmed() {
    let (mut cluster, old) = known();
    let first = ask(&mut cluster, old, None, 200).unwrap();
    cluster.ask(old, read(200));
    cluster.silent.insert(old);
    let call = send(&mut cluster, old, Some(&first), 200);
    assert!(!cluster.answers.contains_key(&call));
    cluster.until("there is another leader", |cluster| cluster.leader(1) != old);
    let new = cluster.leader(1);
    assert_eq!(ask(&mut cluster, new, Some(&first), 300), None);
    assert!(ask(&mut cluster, new, None, 300).is_some());
}

#[test]
fn a_split_ends_the_journal_and_shortens_the_range() {
    let (mut cluster, leader) = known();
    let first = ask(&mut cluster, leader, None, 200).unwrap();
    let region = cluster.raft(leader).region(RegionId(1)).unwrap().clone();
    let peers = STORES.map(|store| NodeId(store + 10)).to_vec();
    let parts = vec![NewRegion { id: RegionId(2), start: encode_key(b"m"), peers }];
    cluster.raft_mut(leader).split(1 << 40, region.id, &Split { epoch: region.epoch, parts }, 20);
    cluster.until("it has split", |cluster| cluster.raft(leader).region(RegionId(2)).is_some());
    assert_eq!(ask(&mut cluster, leader, Some(&first), 300), None);
    assert_eq!(ask(&mut cluster, leader, None, 300).unwrap().range, "a".into().."m".into());
}

#[test]
fn a_removed_range_ends_the_journal_and_none_begins_before_it_is_applied() {
    let (mut cluster, leader) = known();
    let first = ask(&mut cluster, leader, None, 200).unwrap();
    starve_followers(&mut cluster, leader);
    cluster
        .ask(leader, step(txn::Write::DestroyRange { start: "c".into(), end: Some("d".into()) }));
    assert_eq!(ask(&mut cluster, leader, None, 300), None);
    cluster.starved.clear();
    cluster.ticks(4);
    assert_eq!(ask(&mut cluster, leader, Some(&first), 300), None);
    assert!(ask(&mut cluster, leader, None, 300).is_some());
}
