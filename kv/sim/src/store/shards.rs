//! Shards of a simulated store, which run in a seeded order.

use std::sync::{Arc, Mutex};

use raftstore::{ShardJob, Sharding, Threads};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;

use super::settings::feature;
use crate::process::Setup;
use crate::random::stream;

#[derive(Debug)]
struct Shuffled(Mutex<SmallRng>);

impl Threads for Shuffled {
    fn run(&self, mut jobs: Vec<ShardJob<'_>>) {
        jobs.shuffle(&mut *self.0.lock().expect("a shuffle does not panic"));
        jobs.into_iter().for_each(|job| job());
    }
}

/// Returns the shards of a store. Those of stores with an odd id run side by side in every round, and the others only
/// in rounds with more work.
pub(super) fn sharding(setup: &Setup<'_>) -> Sharding {
    let rng = stream(setup.seed, "shards", setup.store << 32 | u64::from(setup.life));
    let work_min = if setup.store % 2 == 1 { 1 } else { 3 };
    Sharding::new(
        feature(setup.features, "shards", 1),
        Arc::new(Shuffled(Mutex::new(rng))),
        work_min,
    )
}
