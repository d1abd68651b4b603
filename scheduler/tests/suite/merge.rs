//! Merges of small neighbours.

use bytes::Bytes;
use proto::peer::StoreId;
use proto::scheduler::{Action, Config, Operation, OperatorEnd, Reason, Request};
use tinykv_scheduler::Error;

use crate::world::World;

const MIB: u64 = 1 << 20;
const HOUR_MS: u64 = 3_600_000;

/// Five stores that split regions at 96 MiB, and regions of these sizes in MiB, each on three stores of its own
/// choice.
fn cluster(sizes: &'static [u64]) -> World {
    let config = Config { balance_regions: false, balance_leaders: false, ..Config::default() };
    let mut world = World::new(config, 1);
    world.split_bytes = 96 * MIB;
    let ids: Vec<StoreId> = (0..5).map(|_| world.add_store(&[])).collect();
    let place = |at: usize| (0..3).map(|peer| ids[(at * 2 + peer) % 5]).collect();
    world.fill(&(0..sizes.len()).map(place).collect::<Vec<_>>(), |at| sizes[at] * MIB);
    world
}

/// Sizes of the regions in the order of their keys, in MiB.
fn sizes(world: &World) -> Vec<u64> {
    let mut regions: Vec<_> = world.regions.values().map(|it| &it.report).collect();
    regions.sort_by_key(|report| report.region.start.clone());
    regions.iter().map(|report| report.bytes / MIB).collect()
}

#[test]
fn small_neighbours_are_merged_until_none_is_left() {
    let mut world = cluster(&[50, 3, 2, 90, 1, 30, 10, 9, 8]);
    world.run(HOUR_MS / 2);
    assert_eq!(sizes(&world).len(), 9, "a split stays for a while");
    world.run(6 * HOUR_MS);
    assert_eq!(sizes(&world), [50, 5, 90, 1, 30, 19, 8]);
    let ended = world.shell.operators();
    let merged = ended.iter().filter(|it| it.reason == Reason::Merge);
    assert!(merged.clone().all(|it| it.end == Some(OperatorEnd::Done)), "{ended:?}");
    assert_eq!(merged.count(), 2);
}

#[test]
fn only_a_split_makes_a_region_wait() {
    let mut world = cluster(&[0; 64]);
    world.run(2 * HOUR_MS);
    assert_eq!(sizes(&world), [0], "six rounds of merges, and one wait");
}

#[test]
fn the_part_that_keeps_its_id_in_a_split_waits_too() {
    let mut world = cluster(&[0, 90, 90]);
    world.run(2 * HOUR_MS);
    // The second region is split, and nearly all of it is merged into the third.
    let ids: Vec<_> = world.regions.keys().copied().collect();
    let key = Bytes::from([&world.regions[&ids[1]].report.region.start[..], &[0]].concat());
    let second = &mut world.regions.get_mut(&ids[1]).unwrap().report;
    (second.region.end, second.bytes, second.keys) = (key.clone(), 0, 0);
    second.region.epoch.version += 1;
    let third = &mut world.regions.get_mut(&ids[2]).unwrap().report.region;
    (third.start, third.epoch.version) = (key, third.epoch.version + 2);
    ids.iter().for_each(|region| world.write(*region, 0));
    world.run(HOUR_MS / 2);
    assert_eq!(sizes(&world).len(), 3);
    world.run(HOUR_MS);
    assert_eq!(sizes(&world).len(), 2);
}

#[test]
fn nothing_is_merged_where_regions_are_not_split() {
    let mut world = cluster(&[1, 1, 1]);
    world.split_bytes = 0;
    world.run(3 * HOUR_MS);
    assert_eq!(sizes(&world), [1, 1, 1]);
}

#[test]
fn a_person_merges_any_neighbours() {
    let mut world = cluster(&[50, 60, 70]);
    world.run(30_000);
    let regions: Vec<_> = world.regions.keys().copied().collect();
    let mut merge =
        |region, source| world.shell.ask(Request::Operate(Operation::Merge { region, source }));
    assert!(matches!(merge(regions[0], regions[2]), Err(Error::Invalid { .. })), "no neighbours");
    merge(regions[1], regions[0]).unwrap();
    let again = merge(regions[2], regions[0]);
    assert!(matches!(again, Err(Error::Invalid { .. })), "it is being merged: {again:?}");
    let steps = world.shell.operators().remove(0).steps;
    assert_eq!(steps.last(), Some(&Action::Merge { source: regions[0] }));
    world.run(600_000);
    assert_eq!(sizes(&world), [110, 70]);
}
