//! 3b: regions that split, and whose peers come and go, and what clients saw of it
//!
//! The sixteen scenarios of the course, and one more. Ids and moves come from a stand-in for the scheduler, which is the
//! next stage.

use node::RequestError;
use proto::admin::{Membership, Request};
use proto::peer::{Region, RegionError, RegionId};
use raft::NodeId;
use raftstore::{NewRegion, Split};
use sim_testkit::cluster::{
    Cluster, REGION, ask, four_stores, get, is_gone, must_be, operate, peer, put, read, write,
};
use sim_testkit::stages::{SEEDS, Stage, seeds};
use tinykv_sim::history::Answer;
use tinykv_sim::queue::{MILLI, SECOND};
use tinykv_sim::scenario::Scenario;

const MOVES: Stage = Stage {
    clients: 5,
    unreliable: false,
    crash: false,
    partitions: false,
    log_max: None,
    lease: false,
    moves: true,
    splits: false,
};

const SPLITS: Stage = Stage { moves: false, splits: true, ..MOVES };

const BOTH: Stage =
    Stage { moves: true, unreliable: true, crash: true, log_max: Some(20), ..SPLITS };

#[test]
fn conf_change_recover() {
    Stage { clients: 1, crash: true, ..MOVES }.run();
}

#[test]
fn conf_change_recover_many_clients() {
    Stage { clients: 20, crash: true, ..MOVES }.run();
}

#[test]
fn conf_change_unreliable() {
    Stage { unreliable: true, ..MOVES }.run();
}

#[test]
fn conf_change_unreliable_recover() {
    Stage { unreliable: true, crash: true, ..MOVES }.run();
}

#[test]
fn conf_change_snapshot_unreliable_recover() {
    Stage { splits: false, ..BOTH }.run();
}

#[test]
fn conf_change_snapshot_unreliable_recover_concurrent_partition() {
    Stage { splits: false, partitions: true, ..BOTH }.run();
}

#[test]
fn split_recover() {
    Stage { clients: 1, crash: true, ..SPLITS }.run();
}

#[test]
fn split_recover_many_clients() {
    Stage { clients: 20, crash: true, ..SPLITS }.run();
}

#[test]
fn split_unreliable() {
    Stage { unreliable: true, ..SPLITS }.run();
}

#[test]
fn split_unreliable_recover() {
    Stage { unreliable: true, crash: true, ..SPLITS }.run();
}

#[test]
fn split_conf_change_snapshot_unreliable_recover() {
    BOTH.run();
}

#[test]
fn split_conf_change_snapshot_unreliable_recover_concurrent_partition() {
    Stage { partitions: true, ..BOTH }.run();
}

/// Each member leads in turn, also one that has just been added.
#[test]
fn transfer_leader() {
    let scenario = four_stores(2);
    let mut script = Cluster::new(&scenario);
    must_be(&mut script, 4, Membership::Voter);
    let all = [1, 2, 3, 4];
    script.call(&all, &put("k", "v"));
    for target in all {
        let leader = script.leader();
        if leader != target {
            script.until("it has all", |script| script.peek(target, "k").is_some());
            let request = Request::TransferLeader { region: REGION.0, store: target };
            operate(&mut script, leader, request);
            script.until("it leads", |script| script.leaders() == [target]);
        }
        script.call(&all, &put("k", &format!("v{target}")));
    }
    script.end();
}

#[test]
fn basic_conf_change() {
    for seed in seeds(SEEDS) {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        script.call(&[1, 2, 3, 4], &put("k1", "v1"));
        must_be(&mut script, 4, Membership::Voter);
        script.until("it has come", |script| script.peek(4, "k1").is_some());

        let old = peer(&script, 2);
        must_be(&mut script, 2, Membership::None);
        script.until("the removed peer is gone", |script| is_gone(script, 2));
        script.pass(SECOND);
        assert_eq!(script.peek(2, "k1"), None, "seed {seed}: its data is gone");
        script.call(&[1, 2, 3, 4], &put("k2", "v2"));
        script.until("members have it", |script| script.peek(4, "k2").is_some());
        assert_eq!(script.peek(2, "k2"), None, "seed {seed}");
        // It serves all the same: others have the region.
        assert_eq!(script.call(&[2], &get("k2")), Answer::Value(Some("v2".to_owned())));

        // It stays gone over a restart, and comes back under a new id only.
        script.crash(2, MILLI);
        script.pass(SECOND);
        assert!(is_gone(&script, 2), "seed {seed}");
        must_be(&mut script, 2, Membership::Voter);
        script.until("it is back", |script| script.peek(2, "k2").is_some());
        assert_ne!(peer(&script, 2).map(|it| it.id), old.map(|it| it.id), "seed {seed}");
        script.end();
    }
}

/// The leader of two peers is removed: it hands leadership over first, or the other one would never learn
/// that the removal is committed.
#[test]
fn conf_change_remove_leader() {
    for seed in seeds(SEEDS) {
        let scenario = four_stores(seed);
        let mut script = Cluster::new(&scenario);
        script.call(&[1, 2, 3], &put("k1", "v1"));
        must_be(&mut script, 3, Membership::None);
        let leader = script.leader();
        must_be(&mut script, leader, Membership::None);
        script.until("the old leader is gone", |script| is_gone(script, leader));
        script.call(&[1, 2, 3, 4], &put("k2", "v2"));
        assert_eq!(script.peek(leader, "k2"), None, "seed {seed}");

        must_be(&mut script, leader, Membership::Voter);
        script.until("it is back", |script| script.peek(leader, "k2").is_some());
        script.until("the third is gone", |script| is_gone(script, 3));
        script.end();
    }
}

/// One store is away while the others split a region. Afterwards it has all regions, and a client that still
/// believes in the old one is told.
#[test]
fn one_split() {
    for seed in seeds(SEEDS) {
        let mut scenario = Scenario::calm(seed, 5);
        scenario.features.insert("shuffle".to_owned(), 1);
        scenario.features.insert("region_keys".to_owned(), 20);
        let mut script = Cluster::new(&scenario);
        let most = [1, 2, 3, 4];
        script.call(&most, &put("k1", "v1"));
        script.call(&most, &put("k2", "v2"));
        script.until("the first store has them", |script| script.peek(1, "k2").is_some());
        let before = region(&script, 1, "k1").expect("there is one region");
        assert_eq!(before.id, REGION);

        script.split(&[&most, &[5]]);
        for key in 100..130 {
            script.call(&most, &put(&format!("k{key}"), "v"));
        }
        script.until("k1 and k2 are in two regions", |script| {
            region(script, 1, "k1").map(|it| it.id) != region(script, 1, "k2").map(|it| it.id)
        });
        assert_eq!(script.peek(5, "k100"), None, "seed {seed}: it is away");
        let regions = regions(&script, 1);
        assert_eq!(regions.first().map(|it| &it.start), Some(&before.start), "seed {seed}");
        assert_eq!(regions.last().map(|it| &it.end), Some(&before.end), "seed {seed}");
        assert!(
            regions.is_sorted_by(|one, next| one.end == next.start),
            "seed {seed}: {regions:?}"
        );

        let first = region(&script, 1, "k1").expect("it has one");
        let leads = |script: &Cluster<'_>, store: u64| {
            script.store(store).regions().is_some_and(|it| it.is_leader(first.id))
        };
        script.until("it is led", |script| most.iter().any(|store| leads(script, *store)));
        let leader = most.into_iter().find(|store| leads(&script, *store)).expect("one leads");
        let outside = ask(&mut script, leader, read("k2"), Some((first.id, first.epoch)));
        let Some(Err(RequestError::Region(RegionError::KeyNotInRegion { .. }))) = outside else {
            panic!("seed {seed}: {outside:?}");
        };
        let old = ask(&mut script, leader, read("k1"), Some((before.id, before.epoch)));
        let Some(Err(RequestError::Region(RegionError::EpochNotMatch { .. }))) = old else {
            panic!("seed {seed}: {old:?}");
        };

        script.heal();
        script.until("the last store has all", |script| script.peek(5, "k129").is_some());
        script.end();
    }
}

/// The write passes the check before it is proposed, and its key has another region when it is applied.
#[test]
fn a_write_behind_a_split_is_refused() {
    for seed in seeds(SEEDS) {
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        script.call(&[1, 2, 3], &put("h", "before"));
        let leader = script.leader();
        let epoch = region(&script, leader, "h").expect("there is one region").epoch;
        let (start, peers) = (node::format::encode_key(b"g"), (101..=103).map(NodeId).collect());
        let split = Split { epoch, parts: vec![NewRegion { id: RegionId(100), start, peers }] };
        script.with(leader, |store| store.split_region(REGION, &split));
        let outcome = ask(&mut script, leader, write("h", "behind"), Some((REGION, epoch)));
        let Some(Err(RequestError::Region(RegionError::EpochNotMatch { .. }))) = outcome else {
            panic!("seed {seed}: {outcome:?}");
        };
        assert_eq!(script.peek(leader, "h").as_deref(), Some("before"), "seed {seed}");
    }
}

/// The regions of a store in the order of their keys.
fn regions(script: &Cluster<'_>, store: u64) -> Vec<Region> {
    let regions = script.store(store).regions().expect("it is one of a cluster");
    let mut all: Vec<Region> =
        regions.regions().filter_map(|id| regions.region(id)).cloned().collect();
    all.sort_by(|one, other| one.start.cmp(&other.start));
    all
}

/// The region of a key on a store.
fn region(script: &Cluster<'_>, store: u64, key: &str) -> Option<Region> {
    let regions = script.store(store).regions().expect("it is one of a cluster");
    regions.region_of(&node::format::encode_key(key.as_bytes())).cloned()
}
