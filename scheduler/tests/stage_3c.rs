//! Stage 3c: the scheduler knows the regions by their heartbeats, and balances them.
//!
//! The scenarios are those of the course of TinyKV, seen from outside: what stores report goes in; regions, stores and
//! operators come out.

#[path = "support/balance.rs"]
mod balance;

use std::collections::BTreeSet;

use balance::{Balance, stores_of};
use bytes::Bytes;
use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Config, Heartbeat, RegionReport, Request, Response};
use rand::rngs::SmallRng;
use rand::seq::{IndexedMutRandom as _, IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use scheduler_testkit::history::History;
use scheduler_testkit::shell;
use scheduler_testkit::shell::Shell;
use scheduler_testkit::world::World;
use tinykv_scheduler::Options;

const MIB: u64 = 1 << 20;

/// The seed of all that is random: `SEED`, or 0.
fn seed() -> u64 {
    std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(0)
}

/// A scheduler with the given number of stores, whose ids are 1, 2 and so on.
fn shell(stores: u64, config: Config) -> Shell {
    let mut shell = Shell::new(Options { config }, seed());
    for store in 1..=stores {
        assert_eq!(shell.register(store, &[]).store, StoreId(store));
    }
    shell
}

/// Regions `[0, 1)`, `[1, 2)` and so on, each with voters on `replicas` of the stores 1 to `stores`, the leader first.
fn regions(count: u64, replicas: u64, stores: u64) -> Vec<RegionReport> {
    let region = |at: u64| {
        let peer = |nth| Peer::voter(100 + at * 10 + nth, 1 + (at + nth) % stores);
        let region = Region {
            id: RegionId(at + 1),
            start: Bytes::from(vec![at as u8]),
            end: Bytes::from(vec![at as u8 + 1]),
            epoch: Epoch { conf_ver: 2, version: 2 },
            peers: (0..replicas).map(peer).collect(),
        };
        let leader = region.peers[0];
        RegionReport { region, leader, term: 6, bytes: 10 * MIB, ..RegionReport::default() }
    };
    (0..count).map(region).collect()
}

/// Checks that exactly these regions are known, and that the counts and sizes of the stores are their sums.
#[track_caller]
fn check(shell: &mut Shell, expected: &[RegionReport]) {
    let mut expected = expected.to_vec();
    expected.sort_by(|one, other| one.region.start.cmp(&other.region.start));
    let known = shell.all_regions();
    for at in 0..known.len().max(expected.len()) {
        assert_eq!(
            known.get(at),
            expected.get(at),
            "the newest report of each range must be known"
        );
    }
    for store in shell.stores() {
        let id = store.store;
        let sum = |counts: &dyn Fn(&RegionReport) -> Option<u64>| -> u64 {
            expected.iter().filter_map(counts).sum()
        };
        let on = |report: &RegionReport| report.region.peer_on(id).is_some();
        let leads = |report: &RegionReport| report.leader.store == id;
        let lags = |report: &RegionReport| report.pending.iter().any(|peer| peer.store == id);
        assert_eq!(store.regions, sum(&|it| on(it).then_some(1)), "regions of store {id}");
        assert_eq!(store.leaders, sum(&|it| leads(it).then_some(1)), "leaders of store {id}");
        assert_eq!(store.pending, sum(&|it| lags(it).then_some(1)), "pending peers of store {id}");
        assert_eq!(
            store.region_bytes,
            sum(&|it| on(it).then_some(it.bytes)),
            "region bytes of store {id}"
        );
        assert_eq!(
            store.leader_bytes,
            sum(&|it| leads(it).then_some(it.bytes)),
            "leader bytes of store {id}"
        );
    }
}

/// A scheduler that knows three regions with three peers each.
fn three_regions() -> (Shell, Vec<RegionReport>) {
    let mut shell = shell(3, Config::default());
    let regions = regions(3, 3, 3);
    regions.iter().for_each(|report| drop(shell.report(report.clone())));
    check(&mut shell, &regions);
    (shell, regions)
}

/// Reports a change of the second region, and checks whether it is taken.
#[track_caller]
fn change(is_taken: bool, change: impl FnOnce(&mut RegionReport)) {
    let (mut shell, mut regions) = three_regions();
    // The region has changed before, so that it can be reported as it was.
    regions[1].region.epoch = Epoch { conf_ver: 5, version: 5 };
    shell.report(regions[1].clone());
    check(&mut shell, &regions);
    let mut changed = regions[1].clone();
    change(&mut changed);
    shell.report(changed.clone());
    if is_taken {
        regions[1] = changed;
    }
    check(&mut shell, &regions);
}

#[test]
fn the_same_report_changes_nothing() {
    change(true, |_| {});
}

#[test]
fn a_higher_version_is_taken() {
    change(true, |report| report.region.epoch.version += 1);
}

#[test]
fn a_lower_version_is_refused_whatever_the_members_are() {
    change(false, |report| report.region.epoch = Epoch { conf_ver: 6, version: 4 });
}

#[test]
fn a_higher_version_with_new_members_is_taken() {
    change(true, |report| {
        report.region.epoch = Epoch { conf_ver: 6, version: 6 };
        report.region.peers.pop();
    });
}

#[test]
fn former_members_are_refused() {
    change(false, |report| {
        report.region.epoch.conf_ver -= 1;
        report.region.peers.pop();
    });
}

#[test]
fn a_pending_peer_counts_for_its_store() {
    change(true, |report| report.pending = vec![report.region.peers[1]]);
}

#[test]
fn a_peer_that_has_caught_up_counts_no_longer() {
    let (mut shell, mut regions) = three_regions();
    for report in &mut regions {
        report.pending = report.region.peers[1..].to_vec();
        shell.report(report.clone());
    }
    check(&mut shell, &regions);
    assert!(shell.stores().iter().all(|store| store.pending == 2));
    for report in &mut regions {
        report.pending.clear();
        shell.report(report.clone());
    }
    check(&mut shell, &regions);
}

#[test]
fn removed_peers_do_not_count() {
    change(true, |report| report.region.peers.truncate(1));
}

#[test]
fn peers_that_come_back_count_again() {
    let (mut shell, mut regions) = three_regions();
    for count in [1, 3, 2, 3] {
        let all = self::regions(3, 3, 3);
        for (report, all) in regions.iter_mut().zip(all) {
            report.region.peers = all.region.peers[..count].to_vec();
            shell.report(report.clone());
        }
        check(&mut shell, &regions);
    }
}

#[test]
fn a_new_leader_is_taken_and_a_former_one_refused() {
    let (mut shell, mut regions) = three_regions();
    let former = regions[0].clone();
    regions[0].leader = regions[0].region.peers[1];
    regions[0].term += 1;
    shell.report(regions[0].clone());
    check(&mut shell, &regions);
    // It is cut off from its region, but not from the scheduler.
    shell.report(former);
    check(&mut shell, &regions);
}

#[test]
fn a_new_size_is_taken() {
    change(true, |report| (report.bytes, report.keys) = (144 * MIB, 1000));
}

#[test]
fn regions_are_counted_one_by_one() {
    let mut shell = shell(3, Config::default());
    let regions = regions(7, 3, 3);
    for count in 1..=regions.len() {
        shell.report(regions[count - 1].clone());
        check(&mut shell, &regions[..count]);
        assert_eq!(shell.status().regions, count as u64);
    }
}

#[test]
fn regions_are_found_by_id_and_by_key() {
    let (mut shell, regions) = three_regions();
    for report in &regions {
        let id = report.region.id;
        let by_id = shell.regions(Request::Region { region: id });
        assert_eq!(by_id.regions, std::slice::from_ref(report));
        for key in [report.region.start.to_vec(), [&report.region.start[..], b"x"].concat()] {
            let by_key = shell.regions(Request::RegionOfKey { key: Bytes::from(key) });
            assert_eq!(by_key, by_id);
        }
    }
    let behind = Request::RegionOfKey { key: regions[2].region.end.clone() };
    assert_eq!(shell.regions(behind).regions, []);
}

#[test]
fn a_region_comes_with_the_stores_of_its_peers() {
    let mut shell = shell(6, Config::default());
    for report in regions(6, 3, 6) {
        shell.report(report.clone());
        let found = shell.regions(Request::Region { region: report.region.id });
        let stores: BTreeSet<StoreId> = found.stores.iter().map(|it| it.store).collect();
        assert_eq!(stores, report.region.peers.iter().map(|peer| peer.store).collect());
        assert!(found.stores.iter().all(|it| it.addresses.peer == format!("store{}:1", it.store)));
    }
}

#[test]
fn sums_of_stores_follow_every_change() {
    let mut shell = shell(5, Config::default());
    let mut regions = regions(20, 3, 5);
    regions.iter().for_each(|report| drop(shell.report(report.clone())));
    let mut rng = SmallRng::seed_from_u64(seed());
    for _ in 0..100 {
        let report = regions.choose_mut(&mut rng).unwrap();
        let peers = &report.region.peers;
        report.leader = *peers.choose(&mut rng).unwrap();
        report.pending = peers.iter().filter(|_| rng.random_ratio(1, 4)).copied().collect();
        report.bytes = rng.random_range(0..100 * MIB);
        report.term += 1;
        shell.report(report.clone());
        check(&mut shell, &regions);
    }
}

#[test]
fn the_parts_of_a_split_may_report_in_any_order() {
    let part = |id, start: &'static [u8], end: &'static [u8], version| {
        let mut report = regions(1, 3, 3).remove(0);
        report.region.id = RegionId(id);
        report.region.start = Bytes::from_static(start);
        report.region.end = Bytes::from_static(end);
        report.region.epoch.version = version;
        report
    };
    let mut shell = shell(3, Config::default());
    let at = |shell: &mut Shell, key: &'static [u8]| {
        let found = shell.regions(Request::RegionOfKey { key: Bytes::from_static(key) });
        found.regions.first().map(|report| report.region.id.0)
    };
    shell.report(part(1, b"", b"", 2));
    assert_eq!(at(&mut shell, b"foo"), Some(1));
    // [, m) and [m, ): the second part first.
    shell.report(part(2, b"m", b"", 3));
    assert_eq!((at(&mut shell, b"a"), at(&mut shell, b"z")), (None, Some(2)));
    let uncovered = shell.status().uncovered;
    assert_eq!((uncovered.len(), &uncovered[0].end[..]), (1, &b"m"[..]));
    shell.report(part(1, b"", b"m", 3));
    assert_eq!((at(&mut shell, b"a"), at(&mut shell, b"z")), (Some(1), Some(2)));
    assert_eq!(shell.status().uncovered, []);
    // [m, q) and [q, ): the first part first. And the region as it was before comes late.
    shell.report(part(2, b"m", b"q", 4));
    assert_eq!((at(&mut shell, b"n"), at(&mut shell, b"z")), (Some(2), None));
    shell.report(part(1, b"", b"", 2));
    shell.report(part(3, b"q", b"", 4));
    assert_eq!((at(&mut shell, b"n"), at(&mut shell, b"z")), (Some(2), Some(3)));
}

#[test]
fn regions_that_split_and_merge_are_as_reported() {
    let mut shell = shell(3, Config::default());
    let mut history = History::new(regions(1, 3, 3).remove(0));
    let report = |shell: &mut Shell, history: &History| {
        let regions = history.regions();
        regions.iter().for_each(|report| drop(shell.report(report.clone())));
        check(shell, &regions);
    };
    report(&mut shell, &history);
    for _ in 0..7 {
        (0..history.regions().len()).rev().for_each(|at| history.split(at));
        report(&mut shell, &history);
    }
    assert_eq!(history.regions().len(), 128);
    for _ in 0..7 {
        (0..history.regions().len() / 2).for_each(|at| history.merge(at));
        report(&mut shell, &history);
    }
    for round in 0..14 {
        match round % 2 {
            0 => (0..history.regions().len()).rev().for_each(|at| history.split(at)),
            _ => history.merge(round % history.regions().len().max(2) / 2),
        }
        report(&mut shell, &history);
    }
}

#[test]
fn many_regions_are_reported_at_once() {
    let mut shell = shell(3, Config { balance_leaders: false, ..Config::default() });
    let mut history = History::new(regions(1, 3, 3).remove(0));
    while history.regions().len() < 2000 {
        (0..history.regions().len()).rev().for_each(|at| history.split(at));
    }
    let mut regions = history.regions();
    let mut rng = SmallRng::seed_from_u64(seed());
    for report in &mut regions {
        report.leader = *report.region.peers.choose(&mut rng).unwrap();
    }
    regions.shuffle(&mut rng);
    // The requests come from all stores at once, and each is answered once.
    for (tag, reports) in regions.chunk_by(|a, b| a.leader.store == b.leader.store).enumerate() {
        let store = reports[0].leader.store;
        let heartbeat = Heartbeat { store, reports: reports.to_vec(), ..Heartbeat::default() };
        shell.scheduler.request(tag as u64, Request::Heartbeat(Box::new(heartbeat)));
    }
    let answers = shell.work();
    let tags: BTreeSet<u64> = answers.iter().map(|(tag, _)| *tag).collect();
    assert!(answers.iter().all(|(_, answer)| matches!(answer, Ok(Response::Heard(_)))));
    assert_eq!(tags.len(), regions.chunk_by(|a, b| a.leader.store == b.leader.store).count());
    check(&mut shell, &regions);
}

#[test]
fn a_region_with_one_peer_moves_with_its_leader() {
    let mut balance = Balance::new(1, &[1, 2, 3, 4]);
    for (store, count) in [(1, 6), (2, 8), (3, 9), (4, 16)] {
        (0..count).for_each(|_| _ = balance.region(&[store], 1));
    }
    balance.report();
    let operator = balance.balance().unwrap();
    assert_eq!(stores_of(&operator), (4, 1));
    let new = operator.steps.iter().position(|it| matches!(it, Action::Promote { .. })).unwrap();
    let lead = operator.steps.iter().position(|it| matches!(it, Action::TransferLeader { .. }));
    let remove = operator.steps.iter().position(|it| matches!(it, Action::Remove { .. }));
    assert!(Some(new) < lead && lead < remove, "a leader leaves last: {:?}", operator.steps);
    balance.alive.remove(&1);
    balance.pass(25);
    assert_eq!(balance.moved(), Some((4, 2)));
    balance.configure(|config| config.replicas = 3);
    assert_eq!(balance.moved(), None, "regions without all their peers are not moved");
    balance.configure(|config| config.replicas = 1);
    assert_eq!(balance.moved(), Some((4, 2)));
}

#[test]
fn three_replicas_move_to_the_store_that_holds_least() {
    let mut balance = Balance::new(3, &[1, 2, 3, 7]);
    balance.region(&[1, 2, 3], 1);
    for (store, units) in [(1, 15), (2, 14), (3, 13), (4, 2), (5, 1), (7, 20)] {
        balance.weigh(store, units);
    }
    balance.report();
    assert_eq!(balance.moved(), None, "there is no other store but a fuller one");
    for (store, expected) in [(4, 4), (5, 5), (6, 6)] {
        balance.alive.insert(store);
        balance.pass(1);
        assert_eq!(balance.moved(), Some((1, expected)));
    }
    balance.alive.remove(&6);
    balance.pass(25);
    assert_eq!(balance.moved(), Some((1, 5)));
    balance.alive.retain(|store| ![4, 5].contains(store));
    balance.pass(25);
    assert_eq!(balance.moved(), None);
}

#[test]
fn five_replicas_move_to_the_store_that_holds_least() {
    let mut balance = Balance::new(5, &[1, 2, 3, 4, 5, 6, 11]);
    let region = balance.region(&[1, 2, 3, 4, 5], 1);
    for (store, units) in [(1, 3), (2, 4), (3, 5), (4, 6), (5, 27), (6, 1), (7, 5), (11, 28)] {
        balance.weigh(store, units);
    }
    balance.report();
    assert_eq!(balance.moved(), Some((5, 6)));
    balance.alive.insert(7);
    balance.pass(1);
    assert_eq!(balance.moved(), Some((5, 6)), "a fuller new store changes nothing");
    let mut place = |stores: [u64; 5]| {
        let report = &mut balance.regions[region];
        let peer = |store: &u64| Peer::voter(5000 + store, *store);
        report.region.peers = stores.iter().map(peer).collect();
        report.region.epoch.conf_ver += 1;
        report.leader = report.region.peers[0];
        balance.shell.report(report.clone());
        balance.moved()
    };
    assert_eq!(place([2, 3, 4, 5, 6]), Some((5, 1)));
    assert_eq!(place([2, 3, 4, 7, 11]), Some((11, 6)));
}

#[test]
fn a_peer_without_data_moves_first() {
    let mut balance = Balance::new(3, &[1, 2, 3, 4]);
    let regions: Vec<usize> = (0..3).map(|_| balance.region(&[2, 1, 3], 1)).collect();
    for (store, units) in [(1, 13), (2, 4), (3, 12), (4, 10)] {
        balance.weigh(store, units);
    }
    let last = &mut balance.regions[regions[2]];
    last.pending = vec![last.region.peers[1]];
    let last = last.region.id;
    balance.report();
    let operator = balance.balance().unwrap();
    assert_eq!((operator.region, stores_of(&operator)), (last, (1, 4)));
}

#[test]
fn a_move_takes_the_heaviest_region_that_fits() {
    let mut balance = Balance::new(1, &[1, 2]);
    let regions = [1, 2, 1].map(|units| balance.region(&[1], units));
    balance.weigh(1, 20);
    balance.report();
    let heaviest = balance.regions[regions[1]].region.id;
    assert_eq!(balance.balance().map(|operator| operator.region), Some(heaviest));
}

#[test]
fn a_move_needs_a_source_that_is_heard() {
    let mut balance = Balance::new(3, &[2, 3, 4]);
    balance.region(&[2, 1, 3], 1);
    balance.weigh(1, 20);
    balance.report();
    assert_eq!(balance.moved(), None, "store 1 is silent");
    balance.alive.insert(1);
    balance.pass(1);
    assert_eq!(balance.moved(), Some((1, 4)));
}

#[test]
fn a_move_passes_over_a_store_that_is_receiving_enough() {
    let mut balance = Balance::new(1, &[1, 2, 3, 4]);
    balance.configure(|config| config.snapshots_per_store = 1);
    [1, 2].into_iter().for_each(|store| _ = balance.region(&[store], 1));
    [(1, 30), (2, 20), (4, 5)].into_iter().for_each(|(store, units)| balance.weigh(store, units));
    balance.report();
    let moves: BTreeSet<(u64, u64)> = balance.operators().iter().map(stores_of).collect();
    assert_eq!(moves, [(1, 3), (2, 4)].into(), "store 3 is the lightest, but takes one at a time");
}

#[test]
fn a_move_that_would_be_undone_is_not_made() {
    for (units, expected) in [(3, None), (4, Some((1, 2)))] {
        let mut balance = Balance::new(1, &[1, 2]);
        (0..units).for_each(|_| _ = balance.region(&[1], 1));
        balance.region(&[2], 1);
        balance.report();
        assert_eq!(balance.moved(), expected, "{units} regions against 1");
    }
}

#[test]
fn a_store_that_can_give_nothing_does_not_stop_the_next() {
    let mut balance = Balance::new(1, &[1, 2, 3]);
    balance.weigh(1, 20);
    (0..5).for_each(|_| _ = balance.region(&[2], 1));
    balance.report();
    assert_eq!(balance.moved(), Some((2, 3)), "the only region of store 1 is too large to move");
}

/// Reports come late, twice and in any order. What is known in the end is the truth.
#[test]
fn late_reports_do_no_harm() {
    for seed in seed() * 20..(seed() + 1) * 20 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut shell = shell(5, Config::default());
        let mut history = History::new(regions(1, 3, 5).remove(0));
        let mut reports = history.regions();
        for _ in 0..60 {
            history.change(&mut rng);
            reports.extend(history.regions());
            let late = reports.choose(&mut rng).unwrap().clone();
            shell.report(late);
            let known = shell.all_regions();
            let is_apart = |two: &[RegionReport]| !two[0].region.overlaps(&two[1].region);
            assert!(known.windows(2).all(is_apart), "SEED={seed}: regions overlap");
        }
        let mut last = history.regions();
        last.shuffle(&mut rng);
        last.iter().for_each(|report| drop(shell.report(report.clone())));
        reports.shuffle(&mut rng);
        reports.into_iter().for_each(|report| drop(shell.report(report)));
        check(&mut shell, &last);
    }
}

/// Whatever the sizes of regions and the stores that they begin on: data evens out, and then nothing moves.
#[test]
fn every_cluster_settles() {
    for seed in seed() * 5..(seed() + 1) * 5 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut world = World::new(Config::default(), seed);
        let stores: Vec<StoreId> =
            (0..rng.random_range(4..8)).map(|_| world.add_store(&[])).collect();
        let first = &stores[..rng.random_range(3..stores.len())];
        let place = |rng: &mut SmallRng| first.sample(rng, 3).copied().collect::<Vec<StoreId>>();
        let places: Vec<Vec<StoreId>> = (0..60).map(|_| place(&mut rng)).collect();
        let bytes: Vec<u64> = places.iter().map(|_| rng.random_range(0..96 * MIB)).collect();
        world.fill(&places, |at| bytes[at]);
        let mut moves = usize::MAX;
        while moves != world.moves.len() {
            moves = world.moves.len();
            assert!(world.now_ms < 4 * 3_600_000, "SEED={seed}: regions move for ever");
            world.run(600_000);
        }
        let sizes = world.sizes();
        let (most, least) = (sizes.values().max().unwrap(), sizes.values().min().unwrap());
        assert!(most - least <= 2 * 97 * MIB + 60 * MIB, "SEED={seed}: {sizes:?}");
        // Sizes differ, so a region may go on to where another one has made room. But it does not commute.
        let moved: BTreeSet<_> = world.moves.iter().map(|it| (it.region, it.to)).collect();
        let returned = world.moves.len() - moved.len();
        assert!(returned * 10 <= world.moves.len(), "SEED={seed}: {returned} of {moves} return");
    }
}
