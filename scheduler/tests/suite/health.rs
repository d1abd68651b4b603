//! The verdict on a cluster's health, and its words.

use bytes::Bytes;
use proto::monitor::{Pulse, Query, Verdict};
use proto::peer::StoreId;
use proto::scheduler::{Config, StoreState};

use crate::world::World;

/// Five stores with a region on the first three, and one on the last three.
fn cluster() -> (World, Vec<StoreId>) {
    let config = Config { balance_regions: false, balance_leaders: false, ..Config::default() };
    let mut world = World::new(config, 1);
    world.heartbeat_ms = 1000;
    let ids: Vec<StoreId> = (0..5).map(|_| world.add_store(&[])).collect();
    world.fill(&[ids[..3].to_vec(), ids[2..].to_vec()], |_| 0);
    world.run(5000);
    (world, ids)
}

fn said(world: &mut World) -> String {
    let health = world.shell.health();
    format!("{}: {}", health.verdict, health.summary)
}

#[test]
fn the_summary_names_effect_and_cause() {
    let (mut world, ids) = cluster();
    assert_eq!(said(&mut world), "healthy: 2 regions on 5 stores, with all replicas");
    world.kill(ids[0]);
    world.run(5000);
    assert_eq!(
        said(&mut world),
        "degraded: one more failure would make 1 region unavailable; store 1 is silent"
    );
    world.kill(ids[2]);
    world.run(5000);
    assert_eq!(
        said(&mut world),
        "unavailable: the keys of 1 region cannot be served; stores 1 and 3 are silent"
    );
    let health = world.shell.health();
    assert!(health.unavailable.contains(b"") && health.at_risk.contains(b"z"), "{health:?}");
    assert_eq!(world.shell.status().down_peers, 2);
    let dead = world.shell.store(ids[2]);
    assert_eq!((dead.state, dead.leaders), (StoreState::Disconnected, 0));
}

#[test]
fn a_new_leader_does_not_guess() {
    let (mut world, _) = cluster();
    world.shell.scheduler.lead(world.shell.stored.0.clone()).unwrap();
    assert_eq!(world.shell.health().verdict, Verdict::Unknown);
    world.run(2000);
    assert_eq!(world.shell.health().verdict, Verdict::Healthy);
}

#[test]
fn a_scheduler_that_was_paused_raises_no_alarm() {
    let (mut world, _) = cluster();
    world.shell.scheduler.tick(60_000);
    assert_eq!(world.shell.health().verdict, Verdict::Healthy);
}

#[test]
fn a_leader_that_stepped_down_without_a_successor_is_noticed() {
    let (mut world, ids) = cluster();
    let mut pulse = Pulse::new(world.shell.status().cluster, ids[0]);
    pulse.leaderless = world.regions.keys().copied().collect();
    world.shell.scheduler.query(Query::Pulse(pulse)).unwrap();
    assert_eq!(world.shell.health().unavailable.regions, 1, "the other one has a leader");
}

#[test]
fn a_replica_with_damaged_data_does_not_count() {
    let (mut world, ids) = cluster();
    let mut said_after = |store: StoreId| {
        let mut pulse = Pulse::new(world.shell.status().cluster, store);
        pulse.damaged = world.regions.keys().copied().take(1).collect();
        world.shell.scheduler.query(Query::Pulse(pulse)).unwrap();
        said(&mut world)
    };
    assert_eq!(
        said_after(ids[0]),
        "degraded: one more failure would make 1 region unavailable; store 1 is holding damaged data"
    );
    said_after(ids[1]);
    assert_eq!(
        said_after(ids[2]),
        "degraded: no working replica of 1 region is sound, so requests may fail; \
         stores 1, 2 and 3 are holding damaged data"
    );
    world.run(2000);
    assert_eq!(world.shell.health().verdict, Verdict::Healthy, "the next pulses name no damage");
}

#[test]
fn a_store_with_a_slow_disk_is_named() {
    let (mut world, ids) = cluster();
    let mut pulse = Pulse::new(world.shell.status().cluster, ids[1]);
    pulse.has_slow_disk = true;
    world.shell.scheduler.query(Query::Pulse(pulse)).unwrap();
    assert_eq!(
        said(&mut world),
        "degraded: writes may be delayed; store 2 is slow to write to disk"
    );
}

#[test]
fn a_replica_on_a_store_that_is_not_registered_is_named() {
    let (mut world, ids) = cluster();
    let mut report = world.regions.values().last().unwrap().report.clone();
    let leader = report.leader.store;
    let follower = report.region.peers.iter_mut().find(|it| it.id != report.leader.id).unwrap();
    follower.store = StoreId(9);
    report.region.epoch.conf_ver += 1;
    world.shell.report(report);
    let said = said(&mut world);
    assert!(said.starts_with("degraded") && said.contains("store 9 is"), "{said}");

    let mut pulse = Pulse::new(world.shell.status().cluster, leader);
    pulse.unreachable = ids.into_iter().chain([StoreId(9)]).filter(|it| *it != leader).collect();
    world.shell.scheduler.query(Query::Pulse(pulse)).unwrap();
    assert!(world.shell.health().unavailable.contains(b"z"), "its leader reaches nobody");
}

#[test]
fn half_of_a_split_is_missed_only_after_some_seconds() {
    let (mut world, _) = cluster();
    let mut report = world.regions.values().last().unwrap().report.clone();
    report.region.end = Bytes::from_static(b"m");
    report.region.epoch.version += 1;
    world.shell.report(report);
    assert_eq!(world.shell.health().verdict, Verdict::Healthy);
    world.run(5000);
    let lost = world.shell.health().unavailable;
    assert!(lost.contains(b"m") && !lost.contains(b"l"), "{lost:?}");
}
