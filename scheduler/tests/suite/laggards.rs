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

/// Runs for a time in which some stores name another one.
fn name(world: &mut World, witnesses: &[StoreId], store: StoreId, ms: u64) {
    witnesses.iter().for_each(|it| world.stores.get_mut(it).unwrap().laggards.push(store));
    world.run(ms);
    world.stores.values_mut().for_each(|it| it.laggards.clear());
}

fn leaders(world: &World, store: StoreId) -> u64 {
    world.leaders().get(&store).copied().unwrap_or(0)
}

#[test]
fn a_store_that_most_others_name_leads_nothing_until_it_has_recovered() {
    let (mut world, ids) = cluster(Config::default());
    name(&mut world, &ids[..3], ids[4], 8000);
    assert_eq!(leaders(&world, ids[4]), 0);
    let health = world.shell.health();
    assert_eq!(
        format!("{}: {}", health.verdict, health.summary),
        "healthy: 50 regions on 5 stores, with all replicas; store 5 is slow to answer the others"
    );
    let transfers = world.transfers;
    name(&mut world, &ids[..3], ids[4], 600_000);
    world.run(20_000);
    assert_eq!(leaders(&world, ids[4]), 0);
    assert!(world.transfers <= transfers + 5, "only the others are evened out");
    world.run(30_000);
    assert!(leaders(&world, ids[4]) >= 9, "{:?}", world.leaders());
}

#[test]
fn delays_that_come_and_go_add_up() {
    let (mut world, ids) = cluster(Config::default());
    for _ in 0..10 {
        name(&mut world, &ids[..4], ids[4], 1000);
        world.run(1000);
    }
    assert_eq!(leaders(&world, ids[4]), 0);
}

#[test]
fn a_pause_or_half_of_the_others_move_nothing() {
    for (witnesses, ms) in [(4, 3000), (2, 60_000)] {
        let (mut world, ids) = cluster(Config::default());
        name(&mut world, &ids[..witnesses], ids[4], ms);
        world.run(5000);
        assert_eq!(world.transfers, 0, "{witnesses} for {ms} ms");
    }
}

#[test]
fn the_last_pulse_of_a_dead_store_names_nobody_for_long() {
    let (mut world, ids) = cluster(Config::default());
    name(&mut world, &ids[..1], ids[4], 2000);
    world.kill(ids[0]);
    name(&mut world, &ids[1..2], ids[4], 60_000);
    assert!(leaders(&world, ids[4]) >= 10, "{:?}", world.leaders());
}

#[test]
fn leaders_stay_where_they_are_not_balanced() {
    let (mut world, ids) = cluster(Config { balance_leaders: false, ..Config::default() });
    name(&mut world, &ids[..4], ids[4], 60_000);
    assert_eq!(world.transfers, 0);
    assert!(world.shell.health().summary.ends_with("store 5 is slow to answer the others"));
}
