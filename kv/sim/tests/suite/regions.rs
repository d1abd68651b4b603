//! A region on three stores: what it must do when nothing much goes wrong.

use bytes::Bytes;
use engine::{Cf, Direction};
use node::{Chunk, Expiry, Op as NodeOp, Outcome, RequestError, Response, Scan, Time, Write};
use proto::admin::{Request as Admin, Response as AdminResponse};
use proto::peer::{Epoch, RegionError, RegionId};
use tinykv_sim::queue::{MILLI, SECOND};
use tinykv_sim::scenario::Scenario;

use crate::cluster::{
    Cluster, REGION, ask, follower, found, four_stores, get, operate, put, read, write,
};

const ALL: [u64; 3] = [1, 2, 3];

fn epoch(script: &Cluster<'_>, store: u64, region: RegionId) -> Epoch {
    let regions = script.store(store).regions().expect("it is one of a cluster");
    regions.region(region).expect("the region is here").epoch
}

fn last_entry(script: &Cluster<'_>, store: u64, region: RegionId) -> raft::EntryId {
    let regions = script.store(store).regions().expect("it is one of a cluster");
    regions.status(region).expect("the region is here").last
}

fn region_error(outcome: Option<Outcome>) -> RegionError {
    match outcome {
        Some(Err(RequestError::Region(error))) => error,
        other => panic!("{other:?} is no error of a region"),
    }
}

#[test]
fn a_put_is_read_back_and_reaches_all() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k", "v"));
        assert_eq!(script.call(&ALL, &get("k")), found("v"));
        script.until("it is on all", |script| {
            ALL.iter().all(|store| script.peek(*store, "k").as_deref() == Some("v"))
        });
        script.end();
    }
}

#[test]
fn a_store_alone_leads_at_once() {
    let scenario = Scenario::calm(1, 1);
    let mut script = Cluster::new(&scenario);
    script.with(1, |store| store.campaign(REGION));
    script.call(&[1], &put("k", "v"));
    assert_eq!(script.call(&[1], &get("k")), found("v"));
    script.end();
}

#[test]
fn a_follower_names_the_leader_to_who_names_the_region() {
    let scenario = Scenario::calm(3, 3);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k", "v"));
    let (leader, follower) = (script.leader(), follower(&mut script));
    let named = Some((REGION, epoch(&script, follower, REGION)));
    for op in [write("k", "w"), read("k")] {
        let error = region_error(ask(&mut script, follower, op, named));
        let RegionError::NotLeader { leader: Some(hint), .. } = error else { panic!("{error:?}") };
        assert_eq!(hint.peer.store.0, leader);
        assert_eq!(hint.address, Some(format!("store-{leader}")));
    }
}

#[test]
fn region_errors_say_what_is_wrong() {
    let scenario = Scenario::calm(4, 3);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k", "v"));
    let leader = script.leader();
    let now = epoch(&script, leader, REGION);
    let old = Some((REGION, Epoch { version: now.version - 1, ..now }));
    let before = last_entry(&script, leader, REGION);
    for op in [write("k", "w"), read("k")] {
        let error = region_error(ask(&mut script, leader, op, old));
        assert_eq!(last_entry(&script, leader, REGION), before, "it is not replicated");
        assert!(
            matches!(&error, RegionError::EpochNotMatch { current } if current[0].id == REGION),
            "{error:?}"
        );
    }
    let large = write("k", &"x".repeat(3000));
    let error = region_error(ask(&mut script, leader, large, Some((REGION, now))));
    assert!(matches!(error, RegionError::RaftEntryTooLarge { limit: 2048, .. }), "{error:?}");
    let unknown = ask(&mut script, leader, read("k"), Some((RegionId(9), now)));
    assert_eq!(region_error(unknown), RegionError::RegionNotFound { region: RegionId(9) });
    script.call(&ALL, &put("k", "w"));
}

#[test]
fn keys_outside_of_the_region_are_refused() {
    let mut scenario = Scenario::calm(6, 3);
    scenario.features.insert("regions".to_owned(), 3);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k1", "v"));
    let region = RegionId(2);
    let leads = |script: &Cluster<'_>, store: u64| {
        script.store(store).regions().is_some_and(|it| it.is_leader(region))
    };
    script.until("somebody leads", |script| ALL.iter().any(|store| leads(script, *store)));
    let leader = ALL.into_iter().find(|store| leads(&script, *store)).expect("one leads");
    let named = Some((region, epoch(&script, leader, region)));
    let before = last_entry(&script, leader, region);
    for key in ["a", "k0", "k2", "z"] {
        for op in [write(key, "v"), read(key)] {
            let error = region_error(ask(&mut script, leader, op, named));
            assert!(
                matches!(&error, RegionError::KeyNotInRegion { region: its, .. } if its.id == region),
                "{key}: {error:?}"
            );
        }
    }
    assert_eq!(last_entry(&script, leader, region), before, "none of them is replicated");
    let inside = ask(&mut script, leader, read("k1"), named);
    assert!(matches!(inside, Some(Ok(_))), "{inside:?}");
}

fn scan(start: &str, end: Option<&str>, direction: Direction) -> NodeOp {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    NodeOp::Scan(Scan {
        cf: Cf::Default,
        start: bytes(start),
        end: end.map(bytes),
        direction,
        keys_only: true,
        pairs_max: 10,
        bytes_max: usize::MAX,
    })
}

#[test]
fn a_scan_that_names_its_region_stays_in_it() {
    let mut scenario = Scenario::calm(6, 3);
    scenario.features.insert("regions".to_owned(), 3);
    let mut script = Cluster::new(&scenario);
    for key in ["k0", "k1", "k1a", "k2"] {
        script.call(&ALL, &put(key, "v"));
    }
    let region = RegionId(2);
    let leads = |script: &Cluster<'_>, store: u64| {
        script.store(store).regions().is_some_and(|it| it.is_leader(region))
    };
    let leader = ALL.into_iter().find(|store| leads(&script, *store)).expect("one leads");
    let now = epoch(&script, leader, region);
    for direction in [Direction::Forward, Direction::Backward] {
        let inside = scan("k1", Some("k2"), direction);
        let found = ask(&mut script, leader, inside.clone(), Some((region, now)));
        let Some(Ok(responses)) = found else { panic!("{found:?}") };
        let [Response::Page { pairs, has_more: false }] = &responses[..] else {
            panic!("{responses:?}");
        };
        assert_eq!(pairs.len(), 2, "{pairs:?}");
        for (start, end) in [("k0", Some("k2")), ("k1", None), ("k1", Some("k2a"))] {
            let outside = scan(start, end, direction);
            let error = region_error(ask(&mut script, leader, outside, Some((region, now))));
            assert!(matches!(error, RegionError::KeyNotInRegion { .. }), "{error:?}");
        }
        let old = Some((region, Epoch { version: now.version - 1, ..now }));
        let error = region_error(ask(&mut script, leader, inside, old));
        assert!(matches!(error, RegionError::EpochNotMatch { .. }), "{error:?}");
    }
}

#[test]
fn a_store_without_the_region_of_a_key_locates_it() {
    let scenario = four_stores(7);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k", "v"));
    let leader = script.leader();
    for store in 1..=4 {
        let outcome = operate(&mut script, store, Admin::Locate { key: Bytes::from("k") });
        let Some(Ok(responses)) = outcome else { panic!("{outcome:?}") };
        let [Response::Admin(response)] = &responses[..] else { panic!("{responses:?}") };
        let AdminResponse::Located(located) = &**response else { panic!("{response:?}") };
        assert_eq!(located.region.id, REGION.0);
        assert_eq!((&located.region.start[..], &located.region.end), (&b""[..], &None));
        let told = located.leader.as_ref().map(|it| it.store);
        assert!(told == Some(leader) || told.is_none(), "store {store}: {told:?}");
    }
    let named = Some((REGION, epoch(&script, leader, REGION)));
    let refused = ask(&mut script, 4, read("k"), named);
    assert_eq!(region_error(refused), RegionError::RegionNotFound { region: REGION });
}

#[test]
fn a_named_read_is_not_handed_to_a_new_leader() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        script.call(&ALL, &put("k", "v"));
        let leader = script.leader();
        let others: Vec<u64> = ALL.into_iter().filter(|store| *store != leader).collect();
        let named = Some((REGION, epoch(&script, leader, REGION)));
        script.split(&[&[leader], &others]);
        let outcome = ask(&mut script, leader, read("k"), named);
        let Some(Err(error)) = outcome else { panic!("seed {seed}: {outcome:?}") };
        let is_told = matches!(error, RequestError::Region(_) | RequestError::NoLeader);
        assert!(is_told, "seed {seed}: {error:?}");
        script.heal();
        script.call(&ALL, &put("k", "w"));
    }
}

#[test]
fn more_expired_keys_than_one_search_finds_are_removed_soon() {
    // Three times what a raft entry of a simulated store can remove.
    const KEYS: u64 = 80;
    let scenario = Scenario::calm(1, 1);
    let mut script = Cluster::new(&scenario);
    script.with(1, |store| store.campaign(REGION));
    script.call(&[1], &put("k", "v"));
    let expiry = Expiry::At(Time(10_000));
    for first in (0..KEYS).step_by(20) {
        let pair = |key: u64| (Bytes::from(format!("{key:04}")), Bytes::from("v"));
        let pairs = (first..first + 20).map(pair).collect();
        let write = Write::PutMany { cf: Cf::Default, pairs, expiry };
        let written = ask(&mut script, 1, Chunk::from(vec![write.into()]).into(), None);
        assert!(matches!(written, Some(Ok(_))), "{written:?}");
    }
    let count = |script: &mut Cluster<'_>| {
        let counted = ask(script, 1, NodeOp::Count(Cf::Default), None);
        let Some(Ok(responses)) = counted else { panic!("{counted:?}") };
        let [Response::Count(count)] = responses[..] else { panic!("{responses:?}") };
        count
    };
    assert_eq!(count(&mut script), KEYS + 1, "none has expired yet");
    let mut left = KEYS + 1;
    for _ in 0..1000 {
        script.pass(20 * MILLI);
        left = count(&mut script);
        if left <= KEYS {
            break;
        }
    }
    assert!((2..=KEYS).contains(&left), "one search finds a part: {left} are left");
    // Less than the period after which they are searched for anyway.
    script.pass(250 * MILLI);
    assert_eq!(count(&mut script), 1);
}

#[test]
fn what_is_cut_off_is_unknown_after_its_deadline_and_reads_fail() {
    let scenario = Scenario::calm(5, 3);
    let mut script = Cluster::new(&scenario);
    script.call(&ALL, &put("k", "v"));
    let leader = script.leader();
    let others: Vec<u64> = ALL.into_iter().filter(|store| *store != leader).collect();
    script.split(&[&[leader], &others]);
    let named = Some((REGION, epoch(&script, leader, REGION)));
    let write = ask(&mut script, leader, write("k", "w"), named);
    let error = region_error(write);
    assert!(
        matches!(error, RegionError::Undetermined { .. } | RegionError::StaleCommand),
        "{error:?}"
    );
    let read = ask(&mut script, leader, read("k"), None);
    assert_eq!(read, Some(Err(RequestError::NoLeader)));
    script.heal();
    script.call(&ALL, &put("k", "x"));
    assert_eq!(script.call(&ALL, &get("k")), found("x"));
    script.until("all stores agree", |script| script.peek(leader, "k").as_deref() == Some("x"));
}

#[test]
fn stores_that_crash_together_keep_what_was_acknowledged() {
    for seed in 0..8 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        for round in 0..4 {
            for key in 0..5 {
                script.call(&ALL, &put(&format!("{round}-{key}"), "v"));
            }
            ALL.into_iter().for_each(|store| script.crash(store, SECOND / 10));
            script.until("all are up", |script| ALL.iter().all(|store| script.is_up(*store)));
            for old in 0..=round {
                for key in 0..5 {
                    let answer = script.call(&ALL, &get(&format!("{old}-{key}")));
                    assert_eq!(answer, found("v"), "seed {seed}");
                }
            }
        }
        script.end();
    }
}

/// One message may bring more entries than the log takes in one batch.
#[test]
fn a_store_that_was_away_takes_all_entries_at_once() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        let away = follower(&mut script);
        script.stop(away);
        let others: Vec<u64> = ALL.into_iter().filter(|store| *store != away).collect();
        for at in 0..60 {
            script.call(&others, &put(&format!("k{at}"), &"-".repeat(1500)));
        }
        script.start(away);
        let has_last = |script: &Cluster<'_>| script.peek(away, "k59").is_some();
        script.until("it has the last", has_last);
        script.end();
    }
}

/// A store is rebuilt by a snapshot from after a split, while reads wait there for the region as it was. The keys
/// of the new region are not there yet.
#[test]
fn a_read_does_not_miss_keys_that_have_split_off() {
    for seed in 0..10 {
        let mut scenario = Scenario::calm(seed, 3);
        let features =
            [("shuffle", 1), ("region_keys", 6), ("log_entries_max", 5), ("chunk_bytes", 16)];
        scenario.features.extend(features.map(|(name, value)| (name.to_owned(), value)));
        scenario.features.insert("compact_ticks".to_owned(), 1);
        scenario.features.insert("deadline_ticks".to_owned(), 200);
        let mut script = Cluster::new(&scenario);
        (1..=5).for_each(|key| drop(script.call(&ALL, &put(&format!("k{key}"), "value"))));
        let far = follower(&mut script);
        let others: Vec<u64> = ALL.into_iter().filter(|store| *store != far).collect();
        script.split(&[&[far], &others]);
        for round in 0..20 {
            script.call(&others, &put("k1", &format!("value {round}")));
        }
        script.until("logs are cut off", |script| {
            others.iter().all(|store| script.log_entries(*store) <= 5)
        });
        script.heal();
        let mut reads = Vec::new();
        for round in 0..200 {
            if round % 20 == 0 {
                script
                    .with(others[0], |store| store.probe(write(&format!("k0{round}"), "v"), None));
            }
            reads.push(script.with(far, |store| store.probe(read("k5"), None)));
            script.pass(5 * MILLI);
        }
        script.pass(5 * SECOND);
        for read in reads {
            let outcome = script.store(far).probed(read);
            let is_found = |it: &Outcome| matches!(it.as_deref(), Ok([Response::Value(Some(_))]));
            assert!(outcome.is_some_and(is_found), "seed {seed}: {outcome:?}");
        }
        script.end();
    }
}
