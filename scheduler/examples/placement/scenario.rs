//! One cluster, and one thing that happens to it.

use std::collections::BTreeMap;
use std::fmt;

use proto::peer::{RegionId, StoreId};
use proto::scheduler::{Config, Request};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::world::World;

/// Size of a region.
const REGION_BYTES: u64 = 96 << 20;

const REPLICAS: usize = 3;

const SECOND_MS: u64 = 1000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Time without a move after which a cluster is taken for settled, and the longest time that it may take.
const QUIET_MS: u64 = 10 * MINUTE_MS;
const TIME_MAX_MS: u64 = 12 * HOUR_MS;

/// The event that a scenario simulates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Nothing,
    StoreAdded,
    StoreLost,
    RackLost,
    StoreDrained,
}

impl Event {
    pub(crate) const ALL: [Event; 5] =
        [Event::Nothing, Event::StoreAdded, Event::StoreLost, Event::RackLost, Event::StoreDrained];
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Event::Nothing => "even start",
            Event::StoreAdded => "a store added",
            Event::StoreLost => "a store lost",
            Event::RackLost => "a rack lost",
            Event::StoreDrained => "a store drained",
        })
    }
}

/// The result of a scenario.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// When the difference between the fullest and the emptiest store was below 5 % of the mean.
    even_ms: Option<u64>,
    moves: usize,
    fewest: usize,
    /// Number of regions of which peers were moved twice within an hour.
    twice: usize,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.even_ms {
            Some(ms) => write!(f, "{} s", ms / SECOND_MS)?,
            None => write!(f, "never")?,
        }
        write!(f, " | {} | {} | {}", self.moves, self.fewest, self.twice)
    }
}

/// Builds a cluster whose stores hold and lead equally many regions, with replicas in different racks.
pub(crate) fn build(stores: usize, regions: usize, seed: u64) -> World {
    // The loss of a store is what is measured, not the patience before.
    let config = Config { store_down_ms: MINUTE_MS, ..Config::default() };
    let mut world = World::new(config, seed);
    let racks = racks(stores);
    let ids: Vec<StoreId> =
        (0..stores).map(|at| world.add_store(&[("rack", &format!("r{}", at % racks))])).collect();
    let rack = |store: StoreId| ids.binary_search(&store).unwrap_or_default() % racks;
    let mut rng = SmallRng::seed_from_u64(seed);
    // Each deal gives every store one peer of some region, as far as they go round.
    let mut places = Vec::new();
    let mut deal: Vec<StoreId> = Vec::new();
    while places.len() < regions {
        if deal.len() < REPLICAS {
            let mut more = ids.clone();
            more.shuffle(&mut rng);
            deal.extend(more);
        }
        let mut place: Vec<StoreId> = Vec::new();
        for at in (0..deal.len()).rev() {
            if place.iter().all(|other| rack(*other) != rack(deal[at])) {
                place.push(deal.remove(at));
            }
            if place.len() == REPLICAS {
                break;
            }
        }
        if place.len() < REPLICAS {
            // The remaining stores span too few racks: put them back, and deal more.
            let mut more = ids.clone();
            more.shuffle(&mut rng);
            deal.extend(place.into_iter().chain(more));
            continue;
        }
        let first = rng.random_range(0..REPLICAS);
        place.rotate_left(first);
        places.push(place);
    }
    world.fill(&places, |_| REGION_BYTES);
    world.run(MINUTE_MS);
    world
}

fn racks(stores: usize) -> usize {
    (stores / 10).clamp(5, 20)
}

/// Runs a scenario to its end.
pub(crate) fn run(stores: usize, regions: usize, event: Event, seed: u64) -> Outcome {
    let mut world = build(stores, regions, seed);
    let first = world.moves.len();
    let start_ms = world.now_ms;
    let store = *world.stores.keys().next().expect("there are stores");
    let held = |world: &World, store: StoreId| (world.sizes()[&store] / REGION_BYTES) as usize;
    let fewest = match event {
        Event::Nothing => 0,
        Event::StoreAdded => {
            world.add_store(&[("rack", "r0")]);
            regions * REPLICAS / (stores + 1)
        }
        Event::StoreLost => {
            let held = held(&world, store);
            world.kill(store);
            held
        }
        Event::RackLost => {
            let ids: Vec<StoreId> = world.stores.keys().copied().collect();
            let lost: Vec<StoreId> = ids.into_iter().step_by(racks(stores)).collect();
            let held = lost.iter().map(|store| held(&world, *store)).sum();
            lost.into_iter().for_each(|store| world.kill(store));
            held
        }
        Event::StoreDrained => {
            let drained = world.shell.ask(Request::Drain { store });
            assert!(drained.is_ok(), "{drained:?}");
            held(&world, store)
        }
    };
    let mut even_ms = None;
    let mut last = (world.moves.len(), world.now_ms);
    while world.now_ms - last.1 < QUIET_MS && world.now_ms - start_ms < TIME_MAX_MS {
        world.run(SECOND_MS);
        if world.moves.len() != last.0 {
            last = (world.moves.len(), world.now_ms);
        }
        let gone = (event == Event::StoreDrained).then_some(store);
        let is_done = is_whole(&world, gone) && spread(&world, gone) < 0.05;
        even_ms = match is_done {
            true => even_ms.or(Some(world.now_ms - start_ms)),
            false => None,
        };
    }
    Outcome { even_ms, moves: world.moves.len() - first, fewest, twice: twice(&world) }
}

/// Whether all peers are there, and none on a store that is gone.
fn is_whole(world: &World, gone: Option<StoreId>) -> bool {
    let peers: usize = world.stores.values().map(|store| store.peers).sum();
    let left = gone.map_or(0, |store| world.stores[&store].peers);
    peers == world.regions.len() * REPLICAS && world.lost_peers() + left == 0
}

/// Returns the difference between the fullest and the emptiest store, as a part of the mean.
fn spread(world: &World, gone: Option<StoreId>) -> f64 {
    let sizes = world.sizes();
    let sizes: Vec<u64> =
        sizes.into_iter().filter(|(id, _)| Some(*id) != gone).map(|(_, bytes)| bytes).collect();
    let mean = sizes.iter().sum::<u64>() as f64 / sizes.len() as f64;
    let (most, least) = (sizes.iter().max(), sizes.iter().min());
    (most.copied().unwrap_or_default() - least.copied().unwrap_or_default()) as f64 / mean
}

/// Returns the number of regions that were moved twice within an hour.
fn twice(world: &World) -> usize {
    let mut last: BTreeMap<RegionId, u64> = BTreeMap::new();
    let mut twice: Vec<RegionId> = Vec::new();
    for it in &world.moves {
        if last.insert(it.region, it.at_ms).is_some_and(|last| it.at_ms - last < HOUR_MS) {
            twice.push(it.region);
        }
    }
    twice.sort_unstable();
    twice.dedup();
    twice.len()
}
