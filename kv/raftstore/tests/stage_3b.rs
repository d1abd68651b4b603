//! 3b: regions that split, and whose peers come and go, and what clients saw of it
//!
//! This part of the suite steps a few stores by hand, so that each test shows one rule.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::fmt::Debug;

use engine::Cf;
use peerproto::peer::{Epoch, Peer, PeerBody, PeerMessage, Region, RegionId};
use raft::{Body, NodeId};
use raftstore_testkit::{Net, REGION, region};
use tinykv_raftstore::format::{self, AppliedState, RegionState};
use tinykv_raftstore::{NewRegion, PeerChange, Split, Task};

/// The region that splits off at `m`.
const RIGHT: RegionId = RegionId(2);

/// Returns `Ok`, or the name of the error.
fn name<T, E: Debug>(result: &Result<T, E>) -> String {
    let name = |error| format!("{error:?}").split(' ').next().unwrap().to_owned();
    result.as_ref().err().map_or("Ok".to_owned(), name)
}

/// Lets the stores work, and returns the name of a store's answer to its last change.
fn answer(net: &mut Net, store: u64) -> String {
    net.settle();
    net.host(store).changes.pop().map_or("nothing".to_owned(), |it| name(&it))
}

fn epoch(net: &mut Net) -> Epoch {
    net.host(1).status(REGION).region.epoch
}

fn add(epoch: Epoch, id: u64, store: u64) -> PeerChange {
    let peer = Peer { learner: true, ..Peer::voter(id, store) };
    PeerChange { epoch, peer, remove: false, demote: None }
}

fn remove(epoch: Epoch, id: u64, store: u64) -> PeerChange {
    PeerChange { epoch, peer: Peer::voter(id, store), remove: true, demote: None }
}

fn change(net: &mut Net, store: u64, region: RegionId, change: PeerChange) -> String {
    net.host(store).store.change_peer(0, region, change, 100);
    answer(net, store)
}

fn part(id: u64, start: &'static str, peers: &[u64]) -> NewRegion {
    let peers = peers.iter().map(|id| NodeId(*id)).collect();
    NewRegion { id: RegionId(id), start: start.into(), peers }
}

fn split(net: &mut Net, parts: Vec<NewRegion>) -> String {
    let split = Split { epoch: epoch(net), parts };
    net.host(1).store.split(0, REGION, &split, 100);
    answer(net, 1)
}

/// Changes the region as store 1's applier knows it, as if by an entry of which the store has not heard yet.
fn change_behind_its_back(net: &mut Net, change: impl FnOnce(&mut Epoch)) {
    let host = net.host(1);
    let stored = host.applier.engine().get(Cf::Raft, &format::region_key(REGION, b'r')).unwrap();
    let mut state = RegionState::decode(&stored.unwrap()).unwrap();
    change(&mut state.region.epoch);
    let applied = AppliedState { id: host.status(REGION).applied, time: 0 };
    host.applier.run(vec![Task::Create { state, applied }]).unwrap();
}

#[test]
fn a_transfer_wakes_its_region_and_may_be_repeated() {
    let mut net = Net::new(3, |config| config.hibernate_ticks = 3);
    change(&mut net, 1, REGION, remove(Epoch::FIRST, 30, 3));
    net.tick(1, 9);
    assert!(net.host(1).store.hibernates(REGION), "an idle region hibernates");
    let mut transfer = |region, to| name(&net.host(1).store.transfer_leader(region, NodeId(to)));
    assert_eq!(transfer(RIGHT, 20), "RegionNotFound");
    assert_eq!(transfer(REGION, 99), "ServerIsBusy", "99 is no member");
    assert_eq!(
        [transfer(REGION, 20), transfer(REGION, 20)],
        ["Ok", "Ok"],
        "also while in progress"
    );
    assert!(!net.host(1).store.hibernates(REGION), "the region must be woken");
    net.settle();
    assert!(net.host(2).store.is_leader(REGION), "a transfer needs no tick");
    let mut net = Net::empty(|_| {});
    net.host(1).store.bootstrap(region(3)).unwrap();
    assert_eq!(name(&net.host(1).store.transfer_leader(REGION, NodeId(20))), "NotLeader");
}

#[test]
fn a_change_that_cannot_succeed_gets_no_entry() {
    let mut net = Net::new(2, |_| {});
    let (now, newer) = (Epoch::FIRST, Epoch { version: 9, ..Epoch::FIRST });
    let cases = [
        (1, RIGHT, add(now, 30, 3), "RegionNotFound", "an unknown region"),
        (2, REGION, add(newer, 30, 3), "NotLeader", "a follower"),
        (1, REGION, add(newer, 30, 3), "EpochNotMatch", "another version"),
        (1, REGION, remove(now, 10, 1), "ServerIsBusy", "the leader itself"),
        (1, REGION, add(now, 21, 2), "ServerIsBusy", "a second peer on a store"),
    ];
    for (store, region, wanted, expected, case) in cases {
        assert_eq!(change(&mut net, store, region, wanted), expected, "{case}");
        assert_eq!(net.host(1).status(REGION).last.index.0, 6, "{case}");
    }
    net.hold(|_| true);
    assert_eq!(change(&mut net, 1, REGION, add(now, 30, 3)), "nothing", "it is not committed yet");
    assert_eq!(
        change(&mut net, 1, REGION, add(now, 31, 3)),
        "ServerIsBusy",
        "one change at a time"
    );
}

#[test]
fn a_change_updates_the_peers_and_conf_ver() {
    let mut net = Net::new(2, |config| config.hibernate_ticks = 3);
    net.propose(1, "key+.");
    net.tick(1, 9);
    let mut step = |wanted: fn(Epoch) -> PeerChange, peers: &[(u64, bool)], conf_ver| {
        let wanted = wanted(epoch(&mut net));
        net.host(1).store.change_peer(0, REGION, wanted, 100);
        assert!(!net.host(1).store.hibernates(REGION), "the region must be woken");
        assert_eq!(answer(&mut net, 1), "Ok", "a change needs no tick");
        net.tick(1, 5);
        let region = net.host(1).status(REGION).region;
        let found: Vec<_> = region.peers.iter().map(|peer| (peer.id.0, peer.learner)).collect();
        assert_eq!((&found[..], region.epoch.conf_ver), (peers, conf_ver), "sorted by id");
        net.host(3).data()
    };
    let learnt = step(|epoch| add(epoch, 15, 3), &[(10, false), (15, true), (20, false)], 2);
    assert_eq!(learnt, ["key=."], "a new peer gets a snapshot that lists it");
    let promote = |epoch| PeerChange { peer: Peer::voter(15, 3), ..add(epoch, 15, 3) };
    step(promote, &[(10, false), (15, false), (20, false)], 3);
    step(|epoch| remove(epoch, 20, 2), &[(10, false), (15, false)], 4);
}

/// Store 2 has just been sent a snapshot, which does not list store 3.
#[test]
fn a_new_peer_gets_a_snapshot_from_after_its_addition() {
    let mut net = Net::new(1, |_| {});
    net.propose(1, "key+.");
    for store in [2, 3] {
        let wanted = add(epoch(&mut net), 10 * store, store);
        change(&mut net, 1, REGION, wanted);
        net.tick(1, 6);
        assert_eq!(net.host(store).data(), ["key=."], "store {store}");
    }
}

#[test]
fn changes_are_checked_again_when_they_are_applied() {
    let mut net = Net::new(1, |_| {});
    change_behind_its_back(&mut net, |epoch| epoch.conf_ver += 1);
    assert_eq!(change(&mut net, 1, REGION, add(Epoch::FIRST, 20, 2)), "EpochNotMatch");
    let mut net = Net::new(1, |_| {});
    change_behind_its_back(&mut net, |epoch| epoch.version += 1);
    assert_eq!(split(&mut net, vec![part(2, "m", &[11])]), "EpochNotMatch");
    assert_eq!(net.host(1).store.regions().len(), 1, "a refused split creates no region");
}

#[test]
fn a_split_that_is_not_valid_gets_no_entry() {
    let mut net = Net::empty(|_| {});
    net.found(&Region { start: "c".into(), end: "x".into(), ..region(2) }, 2);
    let (outside, invalid) = ("KeyNotInRegion", "ServerIsBusy");
    let cases = [
        (vec![part(2, "c", &[11, 21])], outside, "at the start"),
        (vec![part(2, "x", &[11, 21])], outside, "at the end"),
        (vec![], invalid, "no parts"),
        (vec![part(2, "n", &[11, 21]), part(3, "m", &[12, 22])], invalid, "out of order"),
        (vec![part(2, "m", &[11, 21]), part(3, "m", &[12, 22])], invalid, "an empty part"),
        (vec![part(0, "m", &[11, 21])], invalid, "a region without an id"),
        (vec![part(2, "m", &[11, 0])], invalid, "a peer without an id"),
        (vec![part(2, "m", &[11])], invalid, "too few peers"),
    ];
    for (parts, expected, case) in cases {
        assert_eq!(split(&mut net, parts), expected, "{case}");
        assert_eq!(net.host(1).status(REGION).last.index.0, 6, "{case}");
    }
}

#[test]
fn a_split_leaves_regions_that_cover_the_keys_and_are_led_at_once() {
    let mut net = Net::new(2, |_| {});
    net.host(1).store.set_time(500);
    net.propose(1, "z+.");
    assert_eq!(split(&mut net, vec![part(2, "m", &[21, 11]), part(3, "t", &[12, 22])]), "Ok");
    let expected =
        |id, start: &'static str, end: &'static str, conf_ver, peers: [(u64, u64); 2]| {
            let (epoch, peers) =
                (Epoch { conf_ver, version: 3 }, peers.map(|it| Peer::voter(it.0, it.1)));
            Region {
                id: RegionId(id),
                start: start.into(),
                end: end.into(),
                epoch,
                peers: peers.into(),
            }
        };
    let regions = [
        expected(1, "", "m", 1, [(10, 1), (20, 2)]),
        expected(2, "m", "t", 2, [(11, 2), (21, 1)]),
        expected(3, "t", "", 2, [(12, 1), (22, 2)]),
    ];
    for region in &regions {
        assert!(
            net.host(1).store.is_leader(region.id),
            "the parent's leader campaigns for {region:?}"
        );
        let host = net.host(2);
        assert_eq!(host.store.time(region.id), 500, "a new peer inherits its parent's clock");
        for restarted in host.after_power_loss(&host.fs) {
            assert_eq!(restarted.store.region(region.id), Some(region), "the split must be synced");
        }
    }
    net.propose(1, "z+.");
    assert_eq!(net.host(2).data(), ["z=.."], "a new region goes on from its parent's data");
}

#[test]
fn a_split_survives_a_power_loss_at_any_moment() {
    let mut net = Net::new(1, |_| {});
    net.host(1).fs.record();
    split(&mut net, vec![part(2, "m", &[11])]);
    let host = net.host(1);
    for point in host.fs.recorded() {
        for restarted in host.after_power_loss(&point.fs()) {
            let is_covered =
                [b"a", b"z"].iter().all(|key| restarted.store.region_of(*key).is_some());
            assert!(is_covered, "after `{}`, some key has no region", point.what);
        }
    }
}

#[test]
fn a_split_is_decided_alike_whatever_else_a_store_has() {
    let mut net = Net::empty(|_| {});
    let peers = vec![Peer::voter(77, 2)];
    let other = Region { id: RegionId(7), start: "x".into(), peers, ..region(0) };
    net.host(2).store.bootstrap(other).unwrap();
    net.found(&Region { end: "x".into(), ..region(2) }, 2);
    split(&mut net, vec![part(2, "m", &[11, 21])]);
    assert_eq!(net.host(2).store.region(RIGHT).cloned(), net.host(1).store.region(RIGHT).cloned());
}

/// Splits three stores while the applier of store 3 is paused, and holds the messages of the new region to it.
fn split_without_third() -> Net {
    let mut net = Net::new(3, |_| {});
    net.propose(1, "z+.");
    net.host(3).is_applier_paused = true;
    net.hold(|message| message.region == RIGHT && message.to.store.0 == 3);
    split(&mut net, vec![part(2, "m", &[11, 21, 31])]);
    net
}

fn resume_third(net: &mut Net) {
    net.host(3).is_applier_paused = false;
    net.settle();
}

/// Returns the held request for a vote in the new region.
fn vote_request(net: &Net) -> PeerMessage {
    let is_request = |body: &PeerBody| matches!(body, PeerBody::Raft(raft) if matches!(raft.body, Body::RequestVote { .. }));
    net.held.iter().find(|it| is_request(&it.body)).expect("the new region must campaign").clone()
}

#[test]
fn a_split_delivers_the_message_that_came_before_it() {
    let mut net = split_without_third();
    net.deliver(vote_request(&net));
    assert_eq!(net.host(3).store.region(RIGHT), None, "the message is only kept");
    resume_third(&mut net);
    assert_eq!(net.host(3).status(RIGHT).term.0, 6, "the kept message is of term 6");
}

#[test]
fn a_split_keeps_the_vote_of_a_peer_that_a_message_has_created() {
    let mut net = split_without_third();
    net.deliver(vote_request(&net));
    net.tick(3, 6);
    resume_third(&mut net);
    let host = net.host(3);
    let stored = host.wal.get(format::group(RIGHT), format::HARD_STATE_KEY).unwrap();
    let stored = format::decode_hard_state(&stored).unwrap();
    assert_eq!((stored.term.0, stored.vote), (6, Some(NodeId(11))), "or it could vote twice");
    assert_eq!(host.status(RIGHT).region.start, "m", "it has the region's data now");
}

#[test]
fn a_split_does_not_revive_a_peer_that_has_moved_away() {
    for has_tombstone in [false, true] {
        let mut net = split_without_third();
        let mut request = vote_request(&net);
        let PeerBody::Raft(raft) = &mut request.body else { unreachable!("it is a vote request") };
        if !has_tombstone {
            (raft.to, request.to.id) = (NodeId(32), NodeId(32));
        }
        net.deliver(request);
        net.tick(3, 6);
        if has_tombstone {
            let epoch = net.host(1).status(RIGHT).region.epoch;
            assert_eq!(change(&mut net, 1, RIGHT, remove(epoch, 31, 3)), "Ok");
            // It misses its leader, asks whether it is still a member, and is told.
            net.hold(|_| false);
            let is_gone = (0..200).any(|_| {
                net.tick(3, 1);
                net.host(3).store.region(RIGHT).is_none()
            });
            assert!(is_gone, "a removed peer learns of its removal");
        }
        resume_third(&mut net);
        let host = net.host(3);
        let peer = host.store.status(RIGHT).map(|status| status.peer.id.0);
        assert_eq!(peer, (!has_tombstone).then_some(32), "peer 31 must not be created");
        assert_eq!(host.data(), [""; 0], "the keys of peer 31 must be deleted");
    }
}

/// Store 3 gets its peer of the first region by a message, and has another region already.
#[test]
fn a_first_snapshot_leaves_other_regions_alone() {
    let mut net = Net::empty(|_| {});
    let peers = vec![Peer::voter(77, 3)];
    let other = Region { id: RegionId(7), start: "m".into(), peers, ..region(0) };
    net.host(3).store.bootstrap(other).unwrap();
    net.settle();
    net.host(3).store.campaign(RegionId(7));
    net.settle();
    net.propose(3, "other+.");
    net.found(&Region { end: "m".into(), ..region(2) }, 2);
    change(&mut net, 1, REGION, add(Epoch::FIRST, 30, 3));
    net.propose(1, "first+.");
    net.tick(1, 10);
    let host = net.host(3);
    assert_eq!(host.data(), ["first=.", "other=."], "a peer without data has no range to delete");
    for restarted in host.after_power_loss(&host.fs) {
        assert_eq!(restarted.status(REGION).region.end, "m", "the region comes with the snapshot");
    }
}

#[test]
fn a_split_raises_the_term_of_a_peer_that_has_not_voted() {
    let mut net = split_without_third();
    net.deliver(net.held[0].clone());
    net.tick(3, 6);
    resume_third(&mut net);
    assert_eq!(net.host(3).status(RIGHT).term.0, 5, "a pre-vote has created it, in term 0");
}

/// Store 3 misses a split, and is sent a snapshot of each part.
#[test]
fn a_split_that_a_store_has_missed_reaches_it_by_snapshots() {
    let mut net = Net::new(3, |_| {});
    net.propose(1, "z+old");
    net.hold(|message| message.to.store.0 == 3);
    split(&mut net, vec![part(2, "m", &[11, 21, 31])]);
    net.propose(1, "y+new");
    net.host(1).store.free_log(&[(format::group(REGION), 1)]);
    // Which messages are lost, and then what store 3 has.
    type Holds = fn(&PeerMessage) -> bool;
    let steps: [(Holds, &[&str], &str); 3] = [
        (
            |it| it.to.store.0 == 3 && it.region == REGION,
            &["z=old"],
            "the keys are still the parent's",
        ),
        (|it| it.to.store.0 == 3 && it.region == RIGHT, &[], "the old range must be removed"),
        (|_| false, &["y=new", "z=old"], "the new region gets its own snapshot"),
    ];
    for (holds, expected, rule) in steps {
        net.hold(holds);
        for _ in 0..30 {
            net.tick(1, 1);
            net.tick(3, 1);
        }
        assert_eq!(net.host(3).data(), expected, "{rule}");
    }
}
