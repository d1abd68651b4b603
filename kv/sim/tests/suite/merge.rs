//! Region merges while stores are unreachable or lost.

use node::Op as NodeOp;
use proto::admin::{Membership, Request};
use proto::peer::{Region, RegionId};
use tinykv_sim::queue::{MILLI, SECOND};
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, found, four_stores, get, must_be, operate, put, write};

const ALL: [u64; 3] = [1, 2, 3];
const SEEDS: u64 = 10;

/// Regions before `k1`, from there, and from `k2` on.
const REGIONS: [RegionId; 3] = [RegionId(1), RegionId(2), RegionId(3)];

/// The regions once the first has the keys of the second.
const MERGED: [RegionId; 2] = [REGIONS[0], REGIONS[2]];

/// Three stores with the three regions.
fn scenario(seed: u64) -> Scenario {
    let mut scenario = Scenario::calm(seed, 3);
    scenario.features.insert("regions".to_owned(), 3);
    scenario
}

/// The regions of a store in the order of their keys.
fn regions(script: &Cluster<'_>, store: u64) -> Vec<Region> {
    let regions = script.store(store).regions().unwrap();
    let mut all: Vec<Region> =
        regions.regions().filter_map(|id| regions.region(id)).cloned().collect();
    all.sort_by(|one, other| one.start.cmp(&other.start));
    all
}

fn ids(script: &Cluster<'_>, store: u64) -> Vec<RegionId> {
    regions(script, store).iter().map(|region| region.id).collect()
}

/// Has whichever of some stores leads a region begin to take a neighbour's keys.
fn merge(script: &mut Cluster<'_>, stores: &[u64], target: RegionId, source: RegionId) {
    let leads = |script: &Cluster<'_>, store: u64| {
        script.is_up(store) && script.store(store).regions().is_some_and(|it| it.is_leader(target))
    };
    script.until("it is led", |script| stores.iter().any(|store| leads(script, *store)));
    let leaders: Vec<u64> = stores.iter().copied().filter(|store| leads(script, *store)).collect();
    for leader in leaders {
        script.with(leader, |store| store.merge_region(target, source));
    }
}

/// Partitions store 3 from the others, after it has applied what was written before.
fn cut_off_third(script: &mut Cluster<'_>) {
    script.pass(SECOND);
    script.split(&[&[1, 2], &[3]]);
}

/// Has the first region take the keys of the second on stores 1 and 2.
fn merge_without_third(script: &mut Cluster<'_>) {
    merge(script, &[1, 2], REGIONS[0], REGIONS[1]);
    script.until("they are merged", |script| [1, 2].iter().all(|it| ids(script, *it) == MERGED));
}

/// Writes a value to each region, once each has a leader.
fn fill(script: &mut Cluster<'_>, stores: &[u64], value: &str) {
    script.until("all regions are led", |script| {
        let leads = |store: &u64, id: RegionId| {
            script.store(*store).regions().is_some_and(|it| it.is_leader(id))
        };
        stores.iter().all(|store| script.is_up(*store))
            && ids(script, stores[0]).iter().all(|id| stores.iter().any(|store| leads(store, *id)))
    });
    for key in ["k0", "k1", "k2"] {
        script.call(stores, &put(key, value));
    }
}

fn check(script: &mut Cluster<'_>, stores: &[u64], value: &str) {
    for key in ["k0", "k1", "k2"] {
        assert_eq!(script.call(stores, &get(key)), found(value), "{key}");
    }
}

#[test]
fn neighbours_on_both_sides_are_merged() {
    for seed in 0..SEEDS {
        let scenario = scenario(seed);
        let mut script = Cluster::new(&scenario);
        fill(&mut script, &ALL, "v");
        let [first, second, third] = REGIONS;
        merge(&mut script, &ALL, second, first);
        script.until("two are left", |script| {
            ALL.iter().all(|store| ids(script, *store) == [second, third])
        });
        check(&mut script, &ALL, "v");
        merge(&mut script, &ALL, second, third);
        script.until("one is left", |script| ALL.iter().all(|it| ids(script, *it) == [second]));
        check(&mut script, &ALL, "v");
        fill(&mut script, &ALL, "w");
        for store in ALL {
            script.crash(store, 100 * MILLI);
        }
        script.until("all are up", |script| ALL.iter().all(|store| script.is_up(*store)));
        check(&mut script, &ALL, "w");
        assert_eq!(ids(&script, 1), [second], "seed {seed}");
        let whole = &regions(&script, 1)[0];
        assert!(whole.start.is_empty() && whole.end.is_empty(), "seed {seed}: {whole:?}");
        script.end();
    }
}

/// Each wants the keys of the other one.
#[test]
fn of_two_regions_that_take_each_others_keys_one_gives_way() {
    for seed in 0..SEEDS {
        let scenario = scenario(seed);
        let mut script = Cluster::new(&scenario);
        fill(&mut script, &ALL, "v");
        let [first, second, _] = REGIONS;
        merge(&mut script, &ALL, first, second);
        merge(&mut script, &ALL, second, first);
        script.until("two are left", |script| ALL.iter().all(|it| ids(script, *it).len() == 2));
        check(&mut script, &ALL, "v");
        script.end();
    }
}

/// The target's log brings the last entries of the source to a store that was away.
#[test]
fn a_store_that_was_away_takes_part_in_the_merge() {
    for seed in 0..SEEDS {
        let scenario = scenario(seed);
        let mut script = Cluster::new(&scenario);
        fill(&mut script, &ALL, "v");
        cut_off_third(&mut script);
        fill(&mut script, &[1, 2], "w");
        merge_without_third(&mut script);
        check(&mut script, &[1, 2], "w");
        assert_eq!(ids(&script, 3), REGIONS, "seed {seed}: it does not know");
        script.heal();
        script.until("it knows", |script| ids(script, 3) == MERGED);
        script.until("it has all", |script| script.peek(3, "k1").as_deref() == Some("w"));
        script.end();
    }
}

/// The logs are cut off by the time that it is back, so that it needs a snapshot, which its old region blocks.
#[test]
fn a_store_that_was_away_for_long_gets_a_snapshot_after_the_merge() {
    for seed in 0..SEEDS {
        let mut scenario = scenario(seed);
        let features = [("log_entries_max", 5), ("compact_ticks", 1), ("stale_ticks", 20)];
        scenario.features.extend(features.map(|(name, value)| (name.to_owned(), value)));
        let mut script = Cluster::new(&scenario);
        fill(&mut script, &ALL, "v");
        cut_off_third(&mut script);
        merge_without_third(&mut script);
        for round in 0..20 {
            fill(&mut script, &[1, 2], &format!("{round}"));
        }
        script.until("logs are cut off", |script| {
            [1, 2].iter().all(|store| script.log_entries(*store) <= 5)
        });
        script.heal();
        script.until("it has all", |script| script.peek(3, "k1").as_deref() == Some("19"));
        script.until("nothing is left", |script| ids(script, 3) == MERGED);
        script.end();
    }
}

/// A store lacks more of the source than the log of the target could bring: it gets a snapshot of both.
#[test]
fn a_store_that_lacks_much_of_the_source_gets_a_snapshot() {
    for seed in 0..SEEDS {
        let scenario = scenario(seed);
        let mut script = Cluster::new(&scenario);
        fill(&mut script, &ALL, "v");
        cut_off_third(&mut script);
        let large = "-".repeat(1500);
        for _ in 0..60 {
            script.call(&[1, 2], &put("k1", &large));
        }
        merge_without_third(&mut script);
        fill(&mut script, &[1, 2], "w");
        script.heal();
        script.until("it has all", |script| script.peek(3, "k1").as_deref() == Some("w"));
        script.until("nothing is left", |script| ids(script, 3) == MERGED);
        script.end();
    }
}

/// The log of a deposed leader is long enough for the merge, but has entries that were never committed.
#[test]
fn a_deposed_leader_of_the_source_does_not_apply_its_own_entries() {
    for seed in 0..SEEDS {
        let scenario = scenario(seed);
        let mut script = Cluster::new(&scenario);
        fill(&mut script, &ALL, "v");
        let leads = |store: &u64| script.store(*store).regions().unwrap().is_leader(REGIONS[1]);
        let (deposed, others): (Vec<u64>, Vec<u64>) = ALL.into_iter().partition(leads);
        script.split(&[&deposed, &others]);
        for _ in 0..100 {
            script.with(deposed[0], |store| store.probe(write("k1 lost", "x"), None));
            script.pass(MILLI);
        }
        // Its requests end, and are not forwarded later.
        script.pass(10 * SECOND);
        // Fewer entries than it has, but too large to be repeated in the merge's own entry.
        let large = "-".repeat(1500);
        for _ in 0..2 {
            script.call(&others, &put("k1", &large));
        }
        merge(&mut script, &others, REGIONS[0], REGIONS[1]);
        script
            .until("they are merged", |script| others.iter().all(|it| ids(script, *it) == MERGED));
        script.heal();
        script.until("it has all", |script| script.peek(deposed[0], "k1").as_ref() == Some(&large));
        assert_eq!(script.peek(deposed[0], "k1 lost"), None, "seed {seed}");
        script.end();
    }
}

/// Transfers the leadership of a region to a store.
fn lead(script: &mut Cluster<'_>, store: u64, region: RegionId) {
    operate(script, store, Request::TransferLeader { region: region.0, store });
    script.until("it leads", |script| script.store(store).regions().unwrap().is_leader(region));
}

/// Begins a merge whose target is then led by store 4, which the source's leader on store 2 has not reached yet.
fn merge_led_without_the_source(script: &mut Cluster<'_>) {
    let [target, source, _] = REGIONS;
    fill(script, &ALL, "v");
    must_be(script, 4, Membership::Voter);
    lead(script, 1, target);
    lead(script, 2, source);
    script.cut(2, 4);
    operate(script, 2, Request::AddPeer { region: source.0, store: 4, learner: true });
    script.until("store 1 knows the learner", |script| regions(script, 1)[1].peers.len() == 4);
    merge(script, &[1], target, source);
    let transfer = Request::TransferLeader { region: target.0, store: 4 };
    script.with(1, |store| store.probe(NodeOp::Admin(transfer), None));
    let version = regions(script, 2)[1].epoch.version;
    script.until("the source has ended", |script| {
        regions(script, 2).iter().all(|it| it.id != source || it.epoch.version > version)
    });
}

#[test]
fn a_leader_without_a_peer_of_the_source_hands_the_merge_over() {
    for seed in 0..SEEDS {
        let mut scenario = four_stores(seed);
        scenario.features.insert("regions".to_owned(), 3);
        let mut script = Cluster::new(&scenario);
        merge_led_without_the_source(&mut script);
        script.until("they are merged", |script| ids(script, 1) == MERGED);
        script.heal();
        check(&mut script, &ALL, "v");
        script.end();
    }
}

/// Its epoch is later than that of `Begin`, though the source has not changed.
#[test]
fn an_empty_peer_of_the_source_does_not_cancel_the_merge() {
    for seed in 0..SEEDS {
        let mut scenario = four_stores(seed);
        scenario.features.insert("regions".to_owned(), 3);
        let mut script = Cluster::new(&scenario);
        merge_led_without_the_source(&mut script);
        script.heal();
        script.until("the peer is created", |script| {
            ids(script, 4).contains(&REGIONS[1]) || ids(script, 1) == MERGED
        });
        script.cut(2, 4);
        script.pass(200 * MILLI);
        script.heal();
        script.until("they are merged", |script| ids(script, 1) == MERGED);
        check(&mut script, &ALL, "v");
        script.end();
    }
}

/// Crashes at every moment of a merge.
#[test]
fn a_merge_survives_the_loss_of_power() {
    for seed in 0..4 {
        for operations in 1..30 {
            let scenario = scenario(seed);
            let mut script = Cluster::new(&scenario);
            fill(&mut script, &ALL, "v");
            script.pass(SECOND);
            let [first, second, _] = REGIONS;
            merge(&mut script, &ALL, first, second);
            ALL.into_iter().for_each(|store| script.fail_power_after(store, operations));
            script.pass(SECOND);
            script.until("all are up", |script| ALL.iter().all(|store| script.is_up(*store)));
            fill(&mut script, &ALL, "w");
            merge(&mut script, &ALL, first, second);
            script.until("two are left", |script| {
                ALL.iter().all(|store| script.is_up(*store) && ids(script, *store).len() == 2)
            });
            check(&mut script, &ALL, "w");
            script.end();
        }
    }
}
