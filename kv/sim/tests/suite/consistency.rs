//! Data of a store that can be read and is wrong: the peers of its region are compared, and the majority decides.

use engine::Cf;
use node::Response;
use node::format::{RAW_CFS, encode_key, encode_value};
use proto::admin::{self, Consistency};
use proto::peer::RegionId;
use tinykv_sim::queue::{MILLI, SECOND};
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, REGION, found, get, lead, operate, put};

/// Stores that compare the peers of their regions every second.
fn scenario(seed: u64, stores: u64) -> Scenario {
    let mut scenario = Scenario::calm(seed, stores);
    scenario.features.insert("comparison_ticks".to_owned(), 20);
    scenario
}

/// Store 1 leads, and all stores have a value.
fn with_a_value(scenario: &Scenario) -> Cluster<'_> {
    let mut script = Cluster::new(scenario);
    lead(&mut script, 1);
    script.call(&[1], &put("k", "right"));
    script.until("all have it", |script| {
        (1..=scenario.stores).all(|store| script.peek(store, "k").as_deref() == Some("right"))
    });
    script
}

fn alter(script: &mut Cluster<'_>, store: u64, cf: Cf, key: &str) {
    let (key, value) = (encode_key(key.as_bytes()), encode_value(b"wrong", None));
    script.with(store, |program| program.alter(cf, key, value)).unwrap();
}

fn is_said(script: &Cluster<'_>, what: &str) -> bool {
    script.complaints().iter().any(|it| it.contains(what))
}

/// Has a leader compare the peers of the region, and waits for the result.
fn compare(script: &mut Cluster<'_>, leader: u64) -> Consistency {
    let mut index = 0;
    for _ in 0..100 {
        let request = admin::Request::CheckConsistency { region: REGION.0, index };
        let mut responses = operate(script, leader, request).unwrap().unwrap();
        let Some(Response::Admin(response)) = responses.pop() else { panic!("another answer") };
        let admin::Response::Consistency(state) = *response else { panic!("another answer") };
        if state.is_over {
            return state;
        }
        index = state.index;
        script.pass(50 * MILLI);
    }
    panic!("it is never over");
}

/// A leader is replaced, a follower stays one; both get the data of the others, and keep it.
#[test]
fn altered_data_is_found_and_replaced() {
    for (seed, victim) in (0..10).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let scenario = scenario(seed, 3);
        let mut script = with_a_value(&scenario);
        script.forgive();
        alter(&mut script, victim, Cf::Default, "k");
        assert_eq!(script.peek(victim, "k").as_deref(), Some("wrong"));
        script
            .until("it is replaced", |script| script.peek(victim, "k").as_deref() == Some("right"));
        assert!(is_said(&script, &format!("the data of store {victim} is replaced")));
        script.call(&[1, 2, 3], &put("after", "wards"));
        script.stop(victim);
        script.start(victim);
        assert_eq!(script.call(&[victim], &get("k")), found("right"), "seed {seed}, {victim}");
        script.end();
    }
}

/// A pair too many in any column family is a difference.
#[test]
fn all_column_families_of_the_region_are_compared() {
    for cf in RAW_CFS {
        let scenario = scenario(1, 3);
        let mut script = with_a_value(&scenario);
        script.forgive();
        alter(&mut script, 2, cf, "surplus");
        script.until("it is found", |script| is_said(script, "the data of store 2 is replaced"));
        script.until("it is repaired", |script| {
            !script.store(2).regions().unwrap().is_data_damaged(REGION)
        });
        script.end();
    }
}

/// With one replica against one, neither is known to be correct.
#[test]
fn without_a_majority_nothing_is_changed() {
    for seed in 0..10 {
        let scenario = scenario(seed, 2);
        let mut script = with_a_value(&scenario);
        script.forgive();
        alter(&mut script, 2, Cf::Default, "k");
        script.until("it is said", |script| is_said(script, "no majority agrees"));
        script.pass(5 * SECOND);
        let values = [1, 2].map(|store| script.peek(store, "k").unwrap());
        assert_eq!(values, ["right", "wrong"], "seed {seed}");
    }
}

#[test]
fn an_operator_has_peers_compared_and_hears_who_is_away() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_a_value(&scenario);
        let checksums = |it: &Consistency| it.peers.iter().map(|peer| peer.checksum).collect();
        let all: Vec<Option<u32>> = checksums(&compare(&mut script, 1));
        assert!(all[0].is_some() && all.iter().all(|it| *it == all[0]), "seed {seed}: {all:?}");
        script.stop(3);
        script.call(&[1, 2], &put("k", "new"));
        let two: Vec<Option<u32>> = checksums(&compare(&mut script, 1));
        assert!(two[0].is_some() && two[0] != all[0], "seed {seed}: {two:?}");
        assert_eq!(two, [two[0], two[0], None], "seed {seed}");
        script.start(3);
        script.end();
    }
}

/// The range of a region changes before all peers have told their checksums: the comparison is void, and the next one
/// finds the difference.
#[test]
fn a_merge_voids_a_comparison() {
    const SOURCE: RegionId = RegionId(2);
    for seed in 0..10 {
        let mut scenario = Scenario::calm(seed, 3);
        scenario.features.insert("regions".to_owned(), 2);
        let mut script = Cluster::new(&scenario);
        let leads = |script: &Cluster<'_>, store: &u64, region| {
            script.store(*store).regions().unwrap().is_leader(region)
        };
        let leader = |script: &Cluster<'_>, region| (1..=3).find(|it| leads(script, it, region));
        script.until("both are led", |script| {
            [REGION, SOURCE].iter().all(|region| leader(script, *region).is_some())
        });
        let leader = leader(&script, REGION).unwrap();
        let others: Vec<u64> = (1..=3).filter(|store| *store != leader).collect();
        let victim = others[0];
        script.forgive();
        alter(&mut script, victim, Cf::Default, "k");
        script.split(&[&[victim], &[leader, others[1]]]);
        let request = admin::Request::CheckConsistency { region: REGION.0, index: 0 };
        let begun = operate(&mut script, leader, request);
        assert!(begun.unwrap().is_ok(), "seed {seed}");
        script.with(leader, |program| program.merge_region(REGION, SOURCE));
        let count =
            |script: &Cluster<'_>, store| script.store(store).regions().unwrap().regions().count();
        script.until("they are merged", |script| count(script, leader) == 1);
        let comparison = script.store(leader).regions().unwrap().comparison(REGION).cloned();
        assert_eq!(comparison, None, "seed {seed}");
        script.heal();
        script.until("all have merged them", |script| count(script, victim) == 1);
        assert_eq!(script.peek(victim, "k").as_deref(), Some("wrong"), "seed {seed}");
        let leader = script.leader();
        compare(&mut script, leader);
        script.until("it is replaced", |script| script.peek(victim, "k").is_none());
        script.end();
    }
}
