//! Stores that answer the others late.

use proto::peer::StoreId;
use proto::scheduler::Config;

use crate::world::World;

/// Five stores that lead ten regions each.
fn cluster(config: Config) -> (World, Vec<StoreId>) {
    let mut world = World::new(Config { balance_regions: false, cool_down_ms: 1000, ..config }, 1);
    world.heartbeat_ms = 1000;
    let ids: Vec<StoreId> = (0..5).map(|_| world.add_store(&[])).collect();
    let place = |at: usize| (0..3).map(|peer| ids[(at + peer) % 5]).collect();
    world.fill(&(0..50).map(place).collect::<Vec<_>>(), |_| 0);
    world.run(5000);
    (world, ids)
}

/// Runs for a time in which some stores report 200 ms to another one.
fn delay(world: &mut World, witnesses: &[StoreId], store: StoreId, ms: u64) {
    witnesses
        .iter()
        .for_each(|it| world.stores.get_mut(it).unwrap().round_trips.push((store, 200)));
    world.run(ms);
    world.stores.values_mut().for_each(|it| it.round_trips.clear());
}

fn leaders(world: &World, store: StoreId) -> u64 {
    world.leaders().get(&store).copied().unwrap_or(0)
}

#[test]
fn a_store_that_answers_most_others_late_leads_nothing_until_it_has_recovered() {
    let (mut world, ids) = cluster(Config::default());
    delay(&mut world, &ids[..3], ids[4], 8000);
    assert_eq!(leaders(&world, ids[4]), 0);
    let health = world.shell.health();
    assert_eq!(
        format!("{}: {}", health.verdict, health.summary),
        "healthy: 50 regions on 5 stores, with all replicas; store 5 is slow to answer the others"
    );
    let transfers = world.transfers;
    delay(&mut world, &ids[..3], ids[4], 600_000);
    world.run(20_000);
    assert_eq!(leaders(&world, ids[4]), 0);
    assert!(world.transfers <= transfers + 5, "only the others are evened out");
    world.run(30_000);
    assert!(leaders(&world, ids[4]) >= 9, "{:?}", world.leaders());
    let notices = world.shell.notices.iter().map(ToString::to_string);
    assert_eq!(
        Vec::from_iter(notices.filter(|it| it.contains("slow"))),
        ["store 5 is slow to answer the others", "store 5 is no longer slow to answer"]
    );
}

#[test]
fn a_leader_that_fills_a_peer_stays_since_that_may_be_what_delays_it() {
    let (mut world, ids) = cluster(Config::default());
    let region = *world.regions.iter().find(|it| it.1.report.leader.store == ids[4]).unwrap().0;
    world.copy(region, ids[0], 60_000);
    delay(&mut world, &ids[..4], ids[4], 50_000);
    assert_eq!(leaders(&world, ids[4]), 1);
    delay(&mut world, &ids[..4], ids[4], 20_000);
    assert_eq!(leaders(&world, ids[4]), 0);
}

#[test]
fn delays_that_come_and_go_add_up() {
    let (mut world, ids) = cluster(Config::default());
    for _ in 0..10 {
        delay(&mut world, &ids[..4], ids[4], 1000);
        world.run(1000);
    }
    assert_eq!(leaders(&world, ids[4]), 0);
}

#[test]
fn a_pause_or_half_of_the_others_move_nothing() {
    for (witnesses, ms) in [(4, 2500), (2, 60_000)] {
        let (mut world, ids) = cluster(Config::default());
        delay(&mut world, &ids[..witnesses], ids[4], ms);
        world.run(5000);
        assert_eq!(world.transfers, 0, "{witnesses} for {ms} ms");
    }
}

#[test]
fn only_a_minority_that_is_much_farther_away_stands_out() {
    // The places of the stores, the milliseconds between the first two places and to the third, and the stores that lag.
    for (places, near, far, lagging) in [
        ([0, 0, 1, 1, 2], 20, 150, "; store 5 is"),
        ([0, 0, 0, 2, 2], 0, 150, "; stores 4 and 5 are"),
        ([0, 0, 1, 1, 2], 0, 90, ""),
        ([0, 0, 1, 1, 2], 95, 280, ""),
        ([0, 0, 1, 1, 2], 150, 150, ""),
    ] {
        let (mut world, ids) = cluster(Config::default());
        // One side of each pair reports: the later store.
        for (at, store) in ids.iter().enumerate() {
            let others = (0..at).filter(|it| places[*it] != places[at]);
            let time = |it: usize| (ids[it], if places[at] == 2 { far } else { near });
            world.stores.get_mut(store).unwrap().round_trips = others.map(time).collect();
        }
        world.run(10_000);
        let summary = world.shell.health().summary.replace(" slow to answer the others", "");
        assert_eq!(summary, format!("50 regions on 5 stores, with all replicas{lagging}"));
    }
}

#[test]
fn the_last_pulse_of_a_dead_store_does_not_count_for_long() {
    let (mut world, ids) = cluster(Config::default());
    world.stores.get_mut(&ids[0]).unwrap().round_trips.push((ids[4], 200));
    world.run(2000);
    world.kill(ids[0]);
    world.run(5000);
    delay(&mut world, &ids[1..2], ids[4], 60_000);
    assert!(!world.shell.health().summary.contains("slow to answer"));
    delay(&mut world, &ids[1..3], ids[4], 10_000);
    assert!(world.shell.health().summary.contains("slow to answer"), "two of the three others");
}

#[test]
fn leaders_stay_where_they_are_not_balanced() {
    let (mut world, ids) = cluster(Config { balance_leaders: false, ..Config::default() });
    delay(&mut world, &ids[..4], ids[4], 60_000);
    assert_eq!(world.transfers, 0);
    assert!(world.shell.health().summary.ends_with("store 5 is slow to answer the others"));
}
