//! Paxos under loss, duplication, delay, partitions and crashes, and then on a healed network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tinykv_net::{Faults, Simulation};

use super::protocol::{Acceptor, Paxos, router};

const FAULTY_TICKS: u64 = 80;
const HEALED_TICKS_MAX: u64 = 1000;

/// Runs a seed, and returns the chosen value or the violated property. Without `is_durable` acceptors forget
/// in a crash, which the checks must notice.
pub(crate) fn run(seed: u64, is_durable: bool) -> Result<String, String> {
    let mut random = SmallRng::seed_from_u64(seed);
    let size = random.random_range(3..=5);
    let mut world = Simulation::new(random.random(), size);
    world.faults.loss = random.random_range(0.0..0.4);
    world.faults.duplication = random.random_range(0.0..0.2);
    world.faults.delay_ticks_max = random.random_range(0..4);
    let disks = Arc::new(Mutex::new(BTreeMap::<u64, Acceptor>::new()));
    let (mut proposed, mut chosen) = (BTreeSet::new(), BTreeSet::new());
    let violated = |what: String| Err(format!("{what}: cargo run --example paxos replay {seed}"));
    for tick in 0..FAULTY_TICKS + HEALED_TICKS_MAX {
        let is_healed = tick >= FAULTY_TICKS;
        let (one, other) = (random.random_range(1..=size), random.random_range(1..=size));
        match random.random_range(0..12) {
            _ if is_healed => world.faults = Faults::default(),
            0 => drop(world.nodes.remove(&one)),
            1..=3 => drop(world.faults.cuts.insert((one, other))),
            4 => world.faults.cuts.clear(),
            _ => {}
        }
        for id in 1..=size {
            if world.nodes.contains_key(&id) || !is_healed && random.random_bool(0.6) {
                continue;
            }
            let value = format!("{id}@{tick}");
            let acceptor = disks.lock().get(&id).filter(|_| is_durable).cloned();
            let disks = Arc::clone(&disks);
            let paxos =
                Paxos::new(&value, acceptor.unwrap_or_default(), random.random(), move |it| {
                    disks.lock().insert(id, it.clone());
                    Ok(())
                });
            world.start(id, paxos, router()).map_err(|error| error.to_string())?;
            proposed.insert(value);
        }
        world.tick();
        chosen.extend(world.nodes.values().flat_map(|node| node.state().chosen.clone()));
        if chosen.len() > 1 {
            return violated(format!("agreement is violated, {chosen:?} are chosen"));
        }
        if !chosen.is_subset(&proposed) {
            return violated(format!("validity is violated, nobody proposed {chosen:?}"));
        }
        if is_healed && world.nodes.values().all(|node| !node.state().chosen.is_empty()) {
            return Ok(chosen.into_iter().collect());
        }
    }
    violated("termination is violated, a node learns nothing".to_owned())
}
