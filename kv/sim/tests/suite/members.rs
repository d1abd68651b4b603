//! Members that come, go, and learn that they are gone.

use node::{Op as NodeOp, RequestError};
use proto::admin::{Membership, Request};
use tinykv_sim::history::{Answer, Op};
use tinykv_sim::queue::{MILLI, SECOND};

use crate::cluster::{
    Cluster, LONG, REGION, follower, four_stores, get, has_region, is_gone, leave_alone, must_be,
    operate, peer, put, read, write,
};

const ALL: [u64; 4] = [1, 2, 3, 4];

fn destroyed(script: &Cluster<'_>, store: u64) -> u64 {
    script.store(store).regions().expect("it is one of a cluster").metrics().peers_destroyed
}

#[test]
fn one_that_was_cut_off_while_it_was_removed_learns_it() {
    for seed in 0..4 {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k1", "v1"));
        let far = follower(&mut script);
        leave_alone(&mut script, far);
        must_be(&mut script, far, Membership::None);
        script.pass(2 * SECOND);
        assert!(has_region(&script, far), "seed {seed}: it cannot know");
        script.heal();
        script.until("it is told", |script| is_gone(script, far));
        script.pass(SECOND);
        assert_eq!(script.peek(far, "k1"), None, "seed {seed}");
        script.call(&ALL, &put("k2", "v2"));
        assert_eq!(destroyed(&script, far), 1, "seed {seed}");
        script.end();
    }
}

/// A learner requests no votes, so no response would tell it of its removal.
#[test]
fn a_learner_that_was_away_while_it_was_removed_learns_it() {
    for seed in 0..6 {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k1", "v1"));
        must_be(&mut script, 4, Membership::Learner);
        script.until("it has come", |script| script.peek(4, "k1").is_some());
        match seed % 2 {
            0 => leave_alone(&mut script, 4),
            _ => script.stop(4),
        }
        must_be(&mut script, 4, Membership::None);
        script.pass(SECOND);
        match seed % 2 {
            0 => script.heal(),
            _ => script.start(4),
        }
        assert!(has_region(&script, 4), "seed {seed}: it cannot know");
        script.until("it is told", |script| is_gone(script, 4));
        script.pass(SECOND);
        assert_eq!(script.peek(4, "k1"), None, "seed {seed}");
        // It stays so.
        script.crash(4, MILLI);
        script.pass(SECOND);
        assert!(is_gone(&script, 4), "seed {seed}");
    }
}

/// Its power fails at some operation of its disk while it is removed.
#[test]
fn a_removal_that_a_crash_interrupts_is_finished() {
    for operations in 0..40 {
        let scenario = four_stores(operations);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k1", "v1"));
        let gone = follower(&mut script);
        script.fail_power_after(gone, operations);
        must_be(&mut script, gone, Membership::None);
        script.until("it is gone", |script| is_gone(script, gone));
        script.pass(SECOND);
        script.until("it is up", |script| script.is_up(gone));
        assert_eq!(script.peek(gone, "k1"), None, "seed {operations}");
        script.call(&ALL, &put("k2", "v2"));
    }
}

/// Three members with a key, and a fourth that was added and has nothing: it hears the leader, but its
/// answers are lost, so no snapshot comes to an end.
fn add_an_empty_fourth(script: &mut Cluster<'_>) {
    script.call(&[1, 2, 3], &put("k1", "v1"));
    for other in 1..=3 {
        script.cut(4, other);
    }
    must_be(script, 4, Membership::Learner);
    script.until("it is made", |script| has_region(script, 4));
}

/// An uninitialized peer knows no other members, nor that it is missing any.
#[test]
fn one_that_was_removed_before_it_knew_anything_learns_it() {
    let scenario = four_stores(1);
    let mut script = Cluster::new(&scenario);
    add_an_empty_fourth(&mut script);
    script.stop(4);
    must_be(&mut script, 4, Membership::None);
    script.heal();
    script.start(4);
    assert!(has_region(&script, 4), "it was made durably");
    script.until("it is told", |script| is_gone(script, 4));
    script.call(&ALL, &put("k2", "v2"));
    script.end();
}

#[test]
fn one_that_was_removed_before_it_knew_anything_makes_room() {
    let scenario = four_stores(1);
    let mut script = Cluster::new(&scenario);
    add_an_empty_fourth(&mut script);
    let old = peer(&script, 4).expect("it was made");
    must_be(&mut script, 4, Membership::None);
    script.heal();
    must_be(&mut script, 4, Membership::Voter);
    script.until("the newer one has all", |script| script.peek(4, "k1").is_some());
    assert_ne!(peer(&script, 4).map(|it| it.id), Some(old.id));
    script.end();
}

/// A member that is behind does not know the new one. What it knows is of the past.
#[test]
fn one_that_was_just_added_does_not_believe_who_is_behind() {
    for seed in 0..4 {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k1", "v1"));
        let behind = follower(&mut script);
        leave_alone(&mut script, behind);
        let wanted = if seed % 2 == 0 { Membership::Learner } else { Membership::Voter };
        must_be(&mut script, 4, wanted);
        script.until("it is made", |script| has_region(script, 4));
        let others: Vec<u64> = (1..=3).filter(|store| *store != behind).collect();
        script.heal();
        script.split(&[&[behind, 4], &others]);
        script.pass(2 * LONG);
        assert!(has_region(&script, 4), "seed {seed}: it is a member");
        script.heal();
        script.call(&ALL, &put("k2", "v2"));
        script.until("it has all", |script| script.peek(4, "k2").is_some());
        assert_eq!(destroyed(&script, 4), 0, "seed {seed}");
        script.end();
    }
}

#[test]
fn a_store_that_lost_its_disk_does_not_come_back_as_who_it_was() {
    let scenario = four_stores(1);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k1", "v1"));
    let wiped = follower(&mut script);
    script.until("it has the key", |script| script.peek(wiped, "k1").is_some());
    script.replace_disk(wiped);
    script.call(&ALL, &put("k2", "v2"));
    script.pass(3 * SECOND);
    assert!(!has_region(&script, wiped), "it forgot what it promised");
    must_be(&mut script, wiped, Membership::None);
    must_be(&mut script, wiped, Membership::Voter);
    script.until("the new peer has all", |script| script.peek(wiped, "k2").is_some());
    assert_eq!(script.peek(wiped, "k1").as_deref(), Some("v1"));
    script.end();
}

#[test]
fn changes_are_checked() {
    let scenario = four_stores(1);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k", "v"));
    let (leader, other) = (script.leader(), follower(&mut script));
    let region = REGION.0;
    let own = operate(&mut script, leader, Request::RemovePeer { region, store: leader });
    assert!(matches!(own, Some(Err(RequestError::Refused(_)))), "{own:?}");
    let elsewhere = Request::AddPeer { region, store: 4, learner: true };
    let elsewhere = operate(&mut script, other, elsewhere);
    let refused = Some(Err(RequestError::NotLeader { address: format!("store-{leader}") }));
    assert_eq!(elsewhere, refused);
    // Without it and the one that is away there would be no majority.
    let third = (1..=3).find(|store| ![leader, other].contains(store)).expect("there are three");
    script.stop(third);
    script.pass(2 * SECOND);
    let lonely = operate(&mut script, leader, Request::RemovePeer { region, store: other });
    assert!(matches!(lonely, Some(Err(RequestError::Refused(_)))), "{lonely:?}");
    script.start(third);
    let unknown = Request::AddPeer { region, store: 9, learner: true };
    let unknown = operate(&mut script, leader, unknown);
    // It may have started just now.
    assert!(matches!(unknown, Some(Err(RequestError::Busy(_)))), "{unknown:?}");
}

#[test]
fn members_change_under_load_and_crashes() {
    for seed in 0..4 {
        let mut scenario = four_stores(seed);
        scenario.network.loss = 50;
        scenario.network.twice = 50;
        let mut script = Cluster::new(&scenario);
        for round in 0..6 {
            script.leader();
            let free = (1..=4).find(|store| script.is_up(*store) && !has_region(&script, *store));
            if let Some(free) = free {
                must_be(&mut script, free, Membership::Voter);
            }
            let op = Op::Append { key: "k".to_owned(), value: format!("{round};") };
            script.call(&ALL, &op);
            script.crash(1 + (seed + round) % 4, 10 * MILLI);
            script.until("all are up", |script| (1..=4).all(|store| script.is_up(store)));
            must_be(&mut script, 1 + round % 4, Membership::None);
        }
        let Answer::Value(Some(value)) = script.call(&ALL, &get("k")) else {
            panic!("seed {seed}: nothing is there");
        };
        assert!((0..6).all(|round| value.contains(&format!("{round};"))), "seed {seed}: {value}");
        script.end();
    }
}

/// The leader names an index that a store never reaches, since it was removed before that.
#[test]
fn reads_of_a_store_that_loses_the_region_go_elsewhere() {
    for seed in 0..8 {
        let mut scenario = four_stores(seed);
        scenario.features.insert("deadline_ticks".to_owned(), 200);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k", "v"));
        let (leader, gone) = (script.leader(), follower(&mut script));
        let removal = Request::RemovePeer { region: REGION.0, store: gone };
        script.with(leader, |store| store.probe(NodeOp::Admin(removal), None));
        let mut reads = Vec::new();
        for round in 0..100 {
            script.with(leader, |store| store.probe(write("k", &round.to_string()), None));
            reads.push(script.with(gone, |store| store.probe(read("k"), None)));
            script.pass(MILLI);
        }
        script.until("the region is gone", |script| is_gone(script, gone));
        script.pass(SECOND);
        let store = script.store(gone);
        for (round, read) in reads.into_iter().enumerate() {
            assert!(matches!(store.probed(read), Some(Ok(_))), "seed {seed}: read {round} waits");
        }
        script.end();
    }
}

/// Has the leader begin to give the vote of a store to a new learner on store 4.
fn replace_by_fourth(script: &mut Cluster<'_>, old: u64) {
    script.call(&ALL, &put("k1", "v1"));
    must_be(script, 4, Membership::Learner);
    script.until("it has come", |script| script.peek(4, "k1").is_some());
    let leader = script.leader();
    script.with(leader, |store| store.replace_voter(REGION, old, 4));
}

/// With four voters, the two that are left would be no majority.
#[test]
fn a_move_survives_the_loss_of_the_zone_with_both_peers() {
    for seed in 0..10 {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        let old = follower(&mut script);
        replace_by_fourth(&mut script, old);
        let others: Vec<u64> = (1..=3).filter(|store| *store != old).collect();
        script.split(&[&[old, 4], &others]);
        script.pass(SECOND);
        script.call(&others, &put("k2", "v2"));
        script.heal();
        script.until("the roles are swapped", |script| {
            [old, 4].map(|store| peer(script, store).map(|it| it.learner))
                == [Some(true), Some(false)]
        });
        script.end();
    }
}

#[test]
fn a_leader_that_is_replaced_hands_over_without_an_election_timeout() {
    for seed in 0..10 {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        let old = script.leader();
        replace_by_fourth(&mut script, old);
        script.pass(200 * MILLI);
        assert_eq!(script.leaders(), [4], "seed {seed}");
        assert!(peer(&script, old).is_some_and(|it| it.learner), "seed {seed}");
        script.end();
    }
}

/// The successor may be unable to lead, and need a snapshot that only a leader sends.
#[test]
fn a_leader_keeps_its_vote_until_another_one_has_taken_over() {
    for seed in 0..10 {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        let old = script.leader();
        replace_by_fourth(&mut script, old);
        leave_alone(&mut script, 4);
        let is_demoted = |script: &Cluster<'_>| peer(script, old).is_some_and(|it| it.learner);
        script.until("it is demoted", |script| {
            assert!(!script.leaders().is_empty() || !is_demoted(script), "seed {seed}");
            is_demoted(script)
        });
        script.heal();
        script.end();
    }
}
