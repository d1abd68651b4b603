//! The order and the pace in which replicas leave stores that are lost or drained.

use proto::peer::StoreId;
use proto::scheduler::{Action, Config, Request};

use crate::world::World;

/// Returns a world of nine stores in which nothing is balanced, and the stores of each region are given by their positions.
fn world(places: impl Iterator<Item = [usize; 3]>) -> (World, Vec<StoreId>) {
    let config = Config {
        balance_regions: false,
        balance_leaders: false,
        store_down_ms: 30_000,
        ..Config::default()
    };
    let mut world = World::new(config, 1);
    world.heartbeat_ms = 1000;
    let stores: Vec<StoreId> = (0..9).map(|_| world.add_store(&[])).collect();
    let places: Vec<_> = places.map(|place| place.map(|at| stores[at]).to_vec()).collect();
    world.fill(&places, |_| 0);
    world.run(5000);
    (world, stores)
}

/// Regions that have split off one another are neighbours, and on the same stores.
#[test]
fn a_repair_takes_no_longer_among_many_sound_regions() {
    let seconds = |sound: usize| {
        let places = std::iter::repeat_n([0, 1, 2], 200).chain(vec![[3, 4, 5]; sound]);
        let (mut world, stores) = world(places);
        world.kill(stores[2]);
        world.run(30_000);
        let is_repaired = |_: &u64| {
            world.run(1000);
            world.lost_peers() == 0
        };
        (1..300).find(is_repaired).unwrap()
    };
    let (few, many) = (seconds(0), seconds(10_000));
    assert!(many <= few + 2, "{many} s against {few} s");
}

#[test]
fn a_lost_replica_is_replaced_before_one_that_is_drained() {
    let (mut world, stores) = world([[0, 1, 2]].into_iter());
    world.kill(stores[2]);
    world.run(25_000);
    for store in [stores[1], stores[2]] {
        world.shell.ask(Request::Drain { store }).unwrap();
    }
    world.run(60_000);
    let removed = |step| match step {
        Action::Remove { peer } => Some(peer.store),
        _ => None,
    };
    let steps = world.shell.operators().into_iter().rev().flat_map(|it| it.steps);
    assert_eq!(steps.filter_map(removed).collect::<Vec<_>>(), [stores[2], stores[1]]);
}

#[test]
fn a_drained_store_does_not_send_all_its_regions_itself() {
    let (mut world, stores) = world((0..320).map(|at| [0, 1 + at % 8, 1 + (at + 1) % 8]));
    world
        .regions
        .keys()
        .copied()
        .collect::<Vec<_>>()
        .into_iter()
        .for_each(|it| world.grow(it, 1 << 27));
    world.run(2000);
    world.shell.ask(Request::Drain { store: stores[0] }).unwrap();
    // A copy takes 2.8 s, so eight at a time would take 112 s.
    world.run(40_000);
    assert_eq!(world.stores[&stores[0]].peers, 0);
}
