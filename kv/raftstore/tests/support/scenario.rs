//! Clients and faults at random, on a [`Cluster`]: [`Scenario`].

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use crate::cluster::{Cluster, Crash, Request, TICK};

/// Number of seeds, unless `SEEDS` or `SEED` is set. Even ones have three stores, and odd ones five.
const SEEDS: u64 = 3;

/// Number of times that faults strike in a run.
const PHASES: u64 = 4;

/// Successful calls for each client in a phase. Without this condition, faults could leave a run with nothing to check.
const PHASE_CALLS: usize = 3;

/// Maximum number of rounds in a phase, even if too few calls succeed.
const PHASE_ROUNDS_MAX: u64 = 40 * TICK;

/// Rounds after which a client tries another store. Its call stays open, and the answer is still checked.
const TIMEOUT: u64 = 4 * TICK;

/// The workload and faults of a test.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scenario {
    pub clients: usize,
    /// Messages are lost, delayed and duplicated.
    pub unreliable: bool,
    /// Stores are killed or lose power, alone or all at once, also in the middle of a write.
    pub crashes: bool,
    /// A minority is cut off, usually with the leader.
    pub partitions: bool,
}

#[derive(Clone)]
struct Client {
    store: u64,
    /// The open call, and the rounds left until it times out.
    waiting: Option<(u64, u64)>,
}

impl Scenario {
    /// Runs it with each seed.
    #[track_caller]
    pub fn run(self) {
        for seed in testkit::seeds(SEEDS) {
            let mut cluster = Cluster::new(seed, 3 + 2 * (seed % 2));
            let mut rng = SmallRng::seed_from_u64(!seed);
            let mut clients = vec![Client { store: cluster.elect(), waiting: None }; self.clients];
            cluster.is_unreliable = self.unreliable;
            serve(&mut cluster, &mut clients, &mut rng);
            for _ in 0..PHASES {
                if self.partitions {
                    partition(&mut cluster, &mut rng);
                }
                if self.crashes {
                    crash(&mut cluster, &mut rng);
                }
                serve(&mut cluster, &mut clients, &mut rng);
            }
            cluster.finish();
        }
    }
}

/// Runs the clients for one phase.
#[track_caller]
fn serve(cluster: &mut Cluster, clients: &mut [Client], rng: &mut SmallRng) {
    let mut successes = 0;
    for _ in 0..PHASE_ROUNDS_MAX {
        for client in clients.iter_mut() {
            successes += usize::from(client.act(cluster, rng));
        }
        cluster.round();
        if successes >= PHASE_CALLS * clients.len() {
            return;
        }
    }
}

fn partition(cluster: &mut Cluster, rng: &mut SmallRng) {
    let mut stores = cluster.stores();
    stores.shuffle(rng);
    if rng.random_ratio(3, 4) {
        stores.sort_by_key(|store| Some(*store) != cluster.leader());
    }
    cluster.partition(&stores[..stores.len() / 2]);
}

fn crash(cluster: &mut Cluster, rng: &mut SmallRng) {
    let stores = cluster.stores();
    let any = *stores.choose(rng).unwrap();
    let victims = match rng.random_range(0..3) {
        0 => stores,
        1 => vec![cluster.leader().unwrap_or(any)],
        _ => vec![any],
    };
    let (loses_power, operations_max) = (rng.random_ratio(3, 4), *[0, 5].choose(rng).unwrap());
    for store in victims {
        let operations = rng.random_range(0..=operations_max);
        let rounds = rng.random_range(1..4 * TICK);
        cluster.crash(store, Crash { operations, loses_power, rounds });
    }
}

impl Client {
    /// Takes an answer, or perhaps makes a call. Returns whether a call has succeeded.
    fn act(&mut self, cluster: &mut Cluster, rng: &mut SmallRng) -> bool {
        match self.waiting.take() {
            Some((call, _)) if cluster.has_succeeded(call) => return true,
            Some((call, rounds @ 1..)) if cluster.is_open(call) => {
                self.waiting = Some((call, rounds - 1));
            }
            Some(_) => self.redirect(cluster, rng),
            None if rng.random_ratio(1, 2) => {
                // A deposed leader must get calls too.
                if rng.random_ratio(1, 5) {
                    self.redirect(cluster, rng);
                }
                let request = *[Request::Append, Request::Read].choose(rng).unwrap();
                match cluster.send(self.store, request) {
                    Some(call) => self.waiting = Some((call, TIMEOUT)),
                    None => self.redirect(cluster, rng),
                }
            }
            None => {}
        }
        false
    }

    /// Turns to the leader that some store names.
    fn redirect(&mut self, cluster: &Cluster, rng: &mut SmallRng) {
        let asked = *cluster.stores().choose(rng).unwrap();
        self.store = cluster.leader_at(asked).unwrap_or(asked);
    }
}
