//! Whole clusters: what becomes of them when stores come, go and die.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::monitor::{Pulse, Query};
use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Config, Heartbeat, OperatorEnd, RegionReport, Request};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tinykv_scheduler::Options;

use crate::shell::Shell;
use crate::world::World;

const MIB: u64 = 1 << 20;

#[test]
fn a_new_cluster_fills_its_stores() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..3).map(|_| world.add_store(&[])).collect();
    world.run(60_000);
    let regions: Vec<_> = world.regions.values().collect();
    assert_eq!(regions.len(), 1);
    let on: Vec<StoreId> = regions[0].report.region.peers.iter().map(|it| it.store).collect();
    assert_eq!(on, stores);
    assert!(regions[0].report.region.peers.iter().all(|peer| !peer.learner));
}

#[test]
fn nothing_moves_before_all_regions_are_known() {
    let mut shell = Shell::new(Options::default(), 1);
    let stores = [10, 11].map(|nonce| shell.register(nonce, &[]).store);
    shell.heartbeat(Heartbeat { store: stores[1], ..Heartbeat::default() });
    let half = |id: u64, start: &'static [u8], end: &'static [u8]| {
        let region = Region {
            id: RegionId(id),
            start: Bytes::from_static(start),
            end: Bytes::from_static(end),
            epoch: Epoch::FIRST,
            peers: vec![Peer::voter(id + 1, stores[0].0)],
        };
        RegionReport { leader: region.peers[0], region, ..RegionReport::default() }
    };
    let mut report = |report: RegionReport| {
        shell.report(report);
        (0..10).for_each(|_| shell.scheduler.tick(100));
        shell.operators().len()
    };
    assert_eq!(report(half(101, b"", b"m")), 0);
    assert_eq!(report(half(201, b"m", b"")), 2, "both lack peers");
}

/// A region that has lost most of its peers has no leader to report it. The others are repaired all the same.
#[test]
fn a_region_that_nobody_reports_holds_up_the_others_for_a_while() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    world.fill(&[stores[..3].to_vec(), stores[..2].to_vec()], |_| 10 * MIB);
    let lost = *world.regions.keys().next().unwrap();
    world.regions.remove(&lost);
    world.run(290_000);
    assert_eq!(world.moves.len(), 0);
    world.run(60_000);
    assert_eq!(world.moves.len(), 1);
}

#[test]
fn a_new_store_takes_its_share() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    let places = (0..200).map(|at| {
        let mut place = stores[..3].to_vec();
        place.rotate_left(at % 3);
        place
    });
    world.fill(&places.collect::<Vec<_>>(), |_| 96 * MIB);
    world.run(1_200_000);
    let peers: Vec<usize> = world.stores.values().map(|store| store.peers).collect();
    assert!(peers.iter().all(|peers| (149..=151).contains(peers)), "{peers:?}");
    let leaders = world.leaders();
    assert!(leaders.values().all(|leaders| (47..=53).contains(leaders)), "{leaders:?}");
    let moves = (world.moves.len(), world.transfers);
    assert!(moves.0 <= 152, "{} moves instead of 150", moves.0);
    world.run(1_200_000);
    assert_eq!((world.moves.len(), world.transfers), moves, "then nothing moves");
}

#[test]
fn many_new_stores_are_filled_as_fast_as_the_old_ones_may_send() {
    let mut world = World::new(Config::default(), 1);
    world.heartbeat_ms = 1000;
    let stores: Vec<StoreId> = (0..3).map(|_| world.add_store(&[])).collect();
    let places = (0..900).map(|at| (at..at + 3).map(|it| stores[it % 3]).collect());
    world.fill(&places.collect::<Vec<_>>(), |_| MIB);
    world.run(10_000);
    let new: Vec<StoreId> = (0..9).map(|_| world.add_store(&[])).collect();
    world.run(60_000);
    let peers: Vec<usize> = new.iter().map(|store| world.stores[store].peers).collect();
    assert!(peers.iter().all(|it| (99..=101).contains(it)), "each region moves once: {peers:?}");
}

#[test]
fn a_transfer_of_the_lead_does_not_keep_a_region_from_a_new_store() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..3).map(|_| world.add_store(&[])).collect();
    world.fill(&vec![stores; 60], |_| MIB);
    world.run(60_000);
    assert!(world.transfers > 30, "most regions have a new leader");
    let new = [world.add_store(&[]), world.add_store(&[])];
    world.run(Config::default().cool_down_ms / 2);
    let peers = new.map(|store| world.stores[&store].peers);
    assert_eq!(peers, [30, 30], "each region moves once");
}

#[test]
fn a_new_store_leads_regions_as_soon_as_it_has_them() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    let places = (0..60).map(|at| (at..at + 3).map(|it| stores[it % 3]).collect());
    world.fill(&places.collect::<Vec<_>>(), |_| MIB);
    world.run(Config::default().cool_down_ms / 2);
    let leaders = world.leaders();
    assert!(leaders.values().all(|leaders| (14..=16).contains(leaders)), "{leaders:?}");
}

#[test]
fn a_transfer_that_a_split_overtakes_is_planned_again() {
    let mut shell = Shell::new(Options::default(), 1);
    let stores = [10, 11, 12].map(|nonce| shell.register(nonce, &[]).store);
    let bounds: [&[u8]; 3] = [b"", b"m", b""];
    let mut transfers_at = |version: u64| {
        for store in stores {
            shell.heartbeat(Heartbeat { store, ..Heartbeat::default() });
        }
        for (id, range) in [100, 200].into_iter().zip(bounds.windows(2)) {
            let region = Region {
                id: RegionId(id),
                start: Bytes::from_static(range[0]),
                end: Bytes::from_static(range[1]),
                epoch: Epoch { version, ..Epoch::FIRST },
                peers: stores.iter().map(|store| Peer::voter(id + store.0, store.0)).collect(),
            };
            let leader = region.peers[0];
            shell.report(RegionReport { leader, region, ..RegionReport::default() });
        }
        (0..10).for_each(|_| shell.scheduler.tick(100));
        shell.operators().iter().filter(|it| it.end.is_none()).count()
    };
    // Each new version ends the transfer that runs.
    assert_eq!([2, 3, 4, 5].map(&mut transfers_at), [1; 4]);
}

#[test]
fn empty_regions_are_spread_by_their_number() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..6).map(|_| world.add_store(&[])).collect();
    world.fill(&vec![stores[..3].to_vec(); 60], |_| 0);
    world.run(3_600_000);
    let peers: Vec<usize> = world.stores.values().map(|store| store.peers).collect();
    assert!(peers.iter().all(|peers| (28..=32).contains(peers)), "{peers:?}");
}

/// Two regions take most writes, and one store leads both.
#[test]
fn hot_regions_are_led_by_different_stores() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..3).map(|_| world.add_store(&[])).collect();
    let places = (0..30).map(|at| {
        let mut place = stores.clone();
        place.rotate_left(at / 10);
        place
    });
    world.fill(&places.collect::<Vec<_>>(), |_| 10 * MIB);
    let hot: Vec<_> = world.regions.keys().take(2).copied().collect();
    for _ in 0..120 {
        hot.iter().for_each(|region| world.write(*region, 50 * MIB));
        world.run(10_000);
    }
    let leaders = |world: &World| {
        hot.iter().map(|it| world.regions[it].report.leader.store).collect::<Vec<_>>()
    };
    let first = leaders(&world);
    assert_ne!(first[0], first[1]);
    assert_eq!(world.moves.len(), 0, "a transfer is enough");
    let transfers = world.transfers;
    for _ in 0..120 {
        hot.iter().for_each(|region| world.write(*region, 50 * MIB));
        world.run(10_000);
    }
    assert_eq!(world.transfers, transfers, "then they stay");
}

/// The regions begin on three of six stores, and only their load is a reason to move them.
#[test]
fn regions_that_are_only_read_spread_over_all_stores() {
    let config = Config { balance_regions: false, balance_leaders: false, ..Config::default() };
    let mut world = World::new(config, 1);
    let stores: Vec<StoreId> = (0..6).map(|_| world.add_store(&[])).collect();
    world.fill(&vec![stores[..3].to_vec(); 6], |_| 10 * MIB);
    world.run(30_000);
    world.commands = world.regions.keys().map(|region| (*region, 2500)).collect();
    world.run(30_000);
    assert!(world.leaders().values().all(|count| *count == 1), "{:?}", world.leaders());
    let changes = (world.transfers, world.moves.len());
    world.run(1_200_000);
    assert_eq!((world.transfers, world.moves.len()), changes, "then they stay");
}

#[test]
fn a_small_disk_hands_peers_away_as_they_grow() {
    // Without a reserve, a twentieth of the disk stays free.
    check_small_disk(0, 1900 * MIB);
    check_small_disk(200 * MIB, 1800 * MIB);
}

fn check_small_disk(reserve_bytes: u64, bytes_max: u64) {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    let (small, store) = (stores[3], world.stores.get_mut(&stores[3]).unwrap());
    (store.disk_bytes, store.reserve_bytes) = (2000 * MIB, reserve_bytes);
    world.heartbeat_ms = 1000;
    world.fill(&vec![stores[..3].to_vec(); 400], |_| 10 * MIB);
    world.run(200_000);
    assert!(world.stores[&small].bytes > bytes_max - 120 * MIB, "{:?}", world.sizes());
    let filled = world.moves.len();
    for _ in 0..8 {
        let regions: Vec<RegionId> = world.regions.keys().copied().collect();
        regions.into_iter().for_each(|region| world.grow(region, MIB / 2));
        world.run(30_000);
        assert!(world.stores[&small].bytes <= bytes_max, "{:?}", world.sizes());
    }
    assert!(world.stores[&small].bytes > bytes_max - 120 * MIB, "{:?}", world.sizes());
    assert!(world.moves[filled..].iter().all(|it| it.to != small), "none goes back");
}

#[test]
fn a_new_leader_of_the_schedulers_goes_on() {
    let mut world = World::new(Config::default(), 1);
    let stores: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    world.fill(&vec![stores[..3].to_vec(); 60], |_| 96 * MIB);
    for _ in 0..20 {
        world.run(7_000);
        let stored = world.shell.stored.0.clone();
        world.shell.scheduler.lead(stored).unwrap();
        assert_eq!(world.shell.work(), []);
        assert!(!world.shell.status().is_planning, "it knows no region yet");
    }
    world.run(1_200_000);
    assert!(world.regions.values().all(|it| it.report.region.peers.len() == 3));
    let peers: Vec<usize> = world.stores.values().map(|store| store.peers).collect();
    assert!(peers.iter().all(|peers| (44..=46).contains(peers)), "{peers:?}");
}

/// Regions of all sizes begin on some of the stores.
#[test]
fn nothing_goes_back_and_forth() {
    let (mut moves, mut fewest) = (0, 0);
    for seed in 0..8 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut world = World::new(Config::default(), seed);
        let stores: Vec<StoreId> =
            (0..rng.random_range(4..8)).map(|_| world.add_store(&[])).collect();
        let first = &stores[..rng.random_range(3..stores.len())];
        let place = |rng: &mut SmallRng| first.sample(rng, 3).copied().collect::<Vec<StoreId>>();
        let places: Vec<Vec<StoreId>> = (0..60).map(|_| place(&mut rng)).collect();
        let bytes: Vec<u64> = places.iter().map(|_| rng.random_range(0..96 * MIB)).collect();
        world.fill(&places, |at| bytes[at]);
        let sizes = world.sizes();
        let mean = sizes.values().sum::<u64>() / sizes.len() as u64;
        fewest += sizes.values().map(|size| mean.saturating_sub(*size)).sum::<u64>() / (48 * MIB);
        world.run(3_600_000);
        let arrivals: BTreeSet<(RegionId, StoreId)> =
            world.moves.iter().map(|it| (it.region, it.to)).collect();
        assert_eq!(arrivals.len(), world.moves.len(), "seed {seed}: a region has returned");
        moves += world.moves.len() as u64;
    }
    assert!(moves <= fewest * 3 / 2, "{moves} moves where {fewest} are enough");
}

/// It would refuse writes until it has handed the region back.
#[test]
fn a_store_that_is_short_of_space_gets_no_leaders() {
    assert_gets_no_leaders(|shell, store| {
        shell.heartbeat(Heartbeat { store, is_short: true, ..Heartbeat::default() });
    });
}

#[test]
fn a_store_with_a_slow_disk_gets_no_leaders() {
    assert_gets_no_leaders(report_slow_disk);
}

#[test]
fn a_transfer_ends_when_the_disk_of_its_target_turns_slow() {
    let (mut shell, target) = assert_gets_no_leaders(report_slow_disk);
    report_slow_disk(&mut shell, target);
    shell.scheduler.tick(100);
    assert!(shell.operators().iter().all(|it| it.end == Some(OperatorEnd::Cancelled)));
}

#[test]
fn a_store_with_a_slow_disk_gets_a_peer_only_if_no_other_can() {
    for (replicas, is_slow, gets) in [
        (1, [true, false], Some(2)),
        (1, [true; 2], None),
        (2, [true, false], Some(2)),
        (2, [true; 2], Some(1)),
    ] {
        let mut shell = Shell::new(Options::default(), 1);
        let stores = [10, 11, 12].map(|nonce| shell.register(nonce, &[]).store);
        shell.ask(Request::Configure(Box::new(Config { replicas, ..Config::default() }))).unwrap();
        for store in stores {
            shell.heartbeat(Heartbeat { store, ..Heartbeat::default() });
        }
        let slow = stores[1..].iter().zip(is_slow).filter(|it| it.1);
        slow.for_each(|(store, _)| report_slow_disk(&mut shell, *store));
        report_regions(&mut shell, &[b"", b"g", b"m", b""], &stores[..1]);
        (0..10).for_each(|_| shell.scheduler.tick(100));
        let first = shell.operators().into_iter().min_by_key(|it| it.id);
        let target = first.map(|it| match it.steps[0] {
            Action::AddLearner { peer } => peer.store,
            _ => panic!("{it:?}"),
        });
        assert_eq!(target, gets.map(|at: usize| stores[at]), "{replicas} {is_slow:?}");
    }
}

fn report_slow_disk(shell: &mut Shell, store: StoreId) {
    let mut pulse = Pulse::new(shell.status().cluster, store);
    pulse.has_slow_disk = true;
    shell.scheduler.query(Query::Pulse(pulse)).unwrap();
}

/// Reports the regions between some keys, with peers on some stores of which the first leads.
fn report_regions(shell: &mut Shell, bounds: &[&'static [u8]], stores: &[StoreId]) {
    for (id, range) in (100..).step_by(100).zip(bounds.windows(2)) {
        let region = Region {
            id: RegionId(id),
            start: Bytes::from_static(range[0]),
            end: Bytes::from_static(range[1]),
            epoch: Epoch::FIRST,
            peers: stores.iter().map(|store| Peer::voter(id + store.0, store.0)).collect(),
        };
        shell.report(RegionReport { leader: region.peers[0], region, ..RegionReport::default() });
    }
}

/// Lets the second of three stores report something, while the first one leads all regions. Returns the third, to which a
/// transfer runs.
fn assert_gets_no_leaders(report: impl FnOnce(&mut Shell, StoreId)) -> (Shell, StoreId) {
    let mut shell = Shell::new(Options::default(), 1);
    let stores = [10, 11, 12].map(|nonce| shell.register(nonce, &[]).store);
    for store in stores {
        shell.heartbeat(Heartbeat { store, ..Heartbeat::default() });
    }
    report(&mut shell, stores[1]);
    report_regions(&mut shell, &[b"", b"m", b""], &stores);
    (0..10).for_each(|_| shell.scheduler.tick(100));
    let steps: Vec<Action> = shell.operators().into_iter().flat_map(|it| it.steps).collect();
    assert!(
        matches!(steps[..], [Action::TransferLeader { to }] if to.store == stores[2]),
        "{steps:?}"
    );
    (shell, stores[2])
}
