//! A follower that forms a quorum with its leader gets a read index in one round trip.

use proto::peer::{RegionId, StoreId};
use proto::store::StoreMessage;
use tinykv_node::Request;

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES};
use crate::commit_ts::{commit, committed, known, read, value};
use crate::hibernation::{found, get, put};
use crate::links::cluster;

const CALL: u64 = 1000;

/// Begins a read on a store, and returns the messages that are under way after one hop: the leader's answer.
fn answer_to_read(cluster: &mut Cluster, store: u64) -> Vec<(u64, u64, StoreMessage)> {
    cluster.node(store).request(Request::new(get(2).into(), DEADLINE_TICKS, CALL));
    cluster.round();
    STORES.into_iter().for_each(|it| cluster.drain(it));
    let messages = std::mem::take(&mut cluster.messages);
    assert!(matches!(messages[..], [(.., StoreMessage::ReadIndexes { .. })]), "{messages:?}");
    messages
}

fn deliver(cluster: &mut Cluster, messages: Vec<(u64, u64, StoreMessage)>) {
    for (from, to, message) in messages {
        cluster.node(to).step(StoreId(from), message);
        cluster.drain(to);
    }
}

#[test]
fn a_follower_reads_after_one_round_trip() {
    let mut cluster = cluster(&STORES);
    let follower = cluster.leader(2) % 3 + 1;
    let answer = answer_to_read(&mut cluster, follower);
    deliver(&mut cluster, answer);
    assert_eq!(cluster.answers.get(&CALL), Some(&found("old")));
}

#[test]
fn a_follower_does_not_confirm_a_leader_that_has_handed_over() {
    let mut cluster = cluster(&STORES);
    let old = cluster.leader(2);
    let (follower, new) = (old % 3 + 1, (old + 1) % 3 + 1);
    cluster.silent.insert(follower);
    hand_over(&mut cluster, old, new);
    cluster.settle();
    assert!(cluster.raft(new).is_leader(RegionId(2)));
    let call = cluster.ask(new, put(2, "new"));
    assert!(cluster.answers[&call].is_ok());
    cluster.silent.clear();
    let call = cluster.ask(follower, get(2));
    cluster.until("it is answered", |it| it.answers.contains_key(&call));
    assert_eq!(cluster.answers[&call], found("new"));
}

/// The next leader has not been told the region's time that the answer carries.
#[test]
fn a_follower_that_has_voted_meanwhile_asks_again() {
    let mut cluster = cluster(&STORES);
    let old = cluster.leader(2);
    let follower = old % 3 + 1;
    let term = |it: &Cluster| it.raft(follower).status(RegionId(2)).unwrap().term;
    let (before, answer) = (term(&cluster), answer_to_read(&mut cluster, follower));
    hand_over(&mut cluster, old, follower % 3 + 1);
    while term(&cluster) == before {
        assert!(cluster.round(), "nobody campaigns");
    }
    deliver(&mut cluster, answer);
    assert_eq!(cluster.answers.get(&CALL), None);
    cluster.until("it is answered", |it| it.answers.contains_key(&CALL));
    assert_eq!(cluster.answers[&CALL], found("old"));
}

fn hand_over(cluster: &mut Cluster, old: u64, new: u64) {
    let peer = cluster.raft(new).status(RegionId(2)).unwrap().peer.id;
    cluster.raft_mut(old).transfer_leader(RegionId(2), peer).unwrap();
}

fn linked_with_timestamps() -> (Cluster, u64) {
    let (mut cluster, leader) = known();
    cluster.link(&STORES);
    cluster.ticks(5);
    (cluster, leader)
}

#[test]
fn a_commit_is_later_than_a_vouched_read() {
    let (mut cluster, leader) = linked_with_timestamps();
    cluster.ask(leader % 3 + 1, read(200));
    let call = cluster.ask(leader, commit(190));
    assert_eq!(committed(&cluster, call), Some(201));
}

#[test]
fn a_vouched_read_waits_for_a_commit_that_does_not_know_of_it() {
    let (mut cluster, leader) = linked_with_timestamps();
    cluster.starved.extend(STORES.into_iter().filter(|it| *it != leader));
    cluster.ask(leader, commit(150));
    let call = cluster.ask(leader % 3 + 1, read(200));
    cluster.starved.clear();
    cluster.until("it is answered", |it| it.answers.contains_key(&call));
    assert_eq!(value(&cluster, call), Some(150));
}
