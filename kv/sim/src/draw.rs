//! Generates a scenario from a seed.

use rand::RngExt;
use rand::rngs::SmallRng;

use crate::fault;
use crate::network::Conditions;
use crate::process::Process;
use crate::queue::{MILLI, SECOND};
use crate::random::stream;
use crate::scenario::{Clients, Scenario};

impl Scenario {
    /// Generates a scenario for a program; each seed yields a different mix of settings and faults.
    #[must_use]
    pub fn draw<P: Process>(seed: u64) -> Scenario {
        let mut rng = stream(seed, "scenario", 0);
        let rng = &mut rng;
        let stores = [1, 3, 3, 3, 4, 5, 5][rng.random_range(0..7)];
        let duration = [2 * SECOND, 5 * SECOND, 10 * SECOND][rng.random_range(0..3)];
        let slow_disk = [MILLI, 2 * MILLI, 10 * MILLI, 60 * MILLI][rng.random_range(0..4)];
        let slow_apply = [MILLI / 2, MILLI, 20 * MILLI, 200 * MILLI][rng.random_range(0..4)];
        let mut scenario = Scenario {
            clients: clients(rng),
            duration,
            clocks: [(0, 0), (SECOND, 1_000), (SECOND, 50_000)][rng.random_range(0..3)],
            network: Conditions {
                delay: (200, [MILLI, 5 * MILLI, 20 * MILLI][rng.random_range(0..3)]),
                slow: [0, 0, 20][rng.random_range(0..3)],
                loss: [0, 0, 10, 100][rng.random_range(0..4)],
                twice: [0, 0, 20, 100][rng.random_range(0..4)],
            },
            damage: [0, 20, 200][rng.random_range(0..3)],
            work: [
                (100, slow_disk),
                (50, slow_apply),
                (100, MILLI),
                (20, [MILLI / 2, MILLI, 20 * MILLI, 200 * MILLI][rng.random_range(0..4)]),
                (0, [100, MILLI, 10 * MILLI][rng.random_range(0..3)]),
            ],
            features: P::features(rng),
            faults: fault::draw(rng, stores, duration, P::has_members()),
            minority_stays_away: rng.random_bool(0.3),
            ..Scenario::calm(seed, stores)
        };
        if !P::has_asks() {
            (scenario.clients.asks, scenario.clients.expiring) = (0, 0);
        }
        if scenario.clients.asks > 0 {
            // Each has several calls on a key, in as many more orders.
            scenario.clients.count = scenario.clients.count.min(4);
            scenario.clients.think = scenario.clients.think.max(20 * MILLI);
        }
        P::adapt(&mut scenario);
        scenario
    }
}

fn clients(rng: &mut SmallRng) -> Clients {
    Clients {
        // More calls with unknown outcomes on one key have too many interleavings to check.
        count: [1, 2, 4, 6][rng.random_range(0..4)],
        keys: [2, 3, 5][rng.random_range(0..3)],
        think: [5 * MILLI, 20 * MILLI, 100 * MILLI][rng.random_range(0..3)],
        timeout: [500 * MILLI, SECOND, 5 * SECOND][rng.random_range(0..3)],
        mix: [[4, 3, 2, 1, 1], [1, 1, 0, 0, 0], [2, 0, 3, 0, 0], [3, 2, 1, 1, 2], [2, 3, 0, 3, 0]]
            [rng.random_range(0..5)],
        many: [0, 0, 0, 5][rng.random_range(0..4)],
        asks: [0, 0, 5, 20, 40][rng.random_range(0..5)],
        expiring: [0, 0, 0, 10, 25][rng.random_range(0..5)],
        anywhere: [2, 10, 50][rng.random_range(0..3)],
    }
}
