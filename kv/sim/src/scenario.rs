//! A run before it starts: everything that is decided, as data that can be written and shrunk.

use std::collections::BTreeMap;

use rand::RngExt;
use serde::{Deserialize, Serialize};

use crate::clock::Clock;
use crate::fault::Planned;
use crate::network::Conditions;
use crate::queue::{MILLI, Micros, SECOND};
use crate::random::stream;

/// Maximum number of events per run; few runs exceed a tenth of it.
const STEPS_MAX: u64 = 1_000_000;

/// Switches and numbers of a program that a seed decides, by name.
pub type Features = BTreeMap<String, u64>;

/// The parameters that fully determine a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scenario {
    /// Decides all that the other fields leave open.
    pub seed: u64,
    /// Number of stores.
    pub stores: u64,
    /// The client workload.
    pub clients: Clients,
    /// Duration of the fault phase, in microseconds.
    pub duration: Micros,
    /// Time allowed for the surviving stores to converge after healing, in microseconds.
    pub patience: Micros,
    /// Maximum number of events, so that an endless run fails.
    pub steps_max: u64,
    /// Corruption rate per 1000 messages that the transport does not protect.
    pub damage: u32,
    /// The time between two ticks of a store, by its clock.
    pub tick: Micros,
    /// Maximum clock offset in microseconds, and maximum drift in parts per million.
    pub clocks: (Micros, i64),
    /// The usual network.
    pub network: Conditions,
    /// The shortest and longest time of a piece of work: log, apply, snapshot, read, round.
    pub work: [(Micros, Micros); 5],
    /// The program's settings.
    pub features: Features,
    /// The faults to inject.
    pub faults: Vec<Planned>,
    /// When faults end, a minority stays away for good.
    pub minority_stays_away: bool,
}

/// The client workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clients {
    /// Number of clients.
    pub count: u64,
    /// Number of shared keys.
    pub keys: u64,
    /// The longest time between two calls, in microseconds.
    pub think: Micros,
    /// When a client gives up waiting, in microseconds.
    pub timeout: Micros,
    /// Relative weights of the operations: get, put, append, delete, compare-and-set.
    pub mix: [u32; 5],
    /// Of 100 calls, how many touch several keys; these are keys of their own.
    pub many: u32,
    /// Of 100 calls, how many ask for several things at once.
    #[serde(default)]
    pub asks: u32,
    /// Of 100 calls, how many are on keys that expire.
    #[serde(default)]
    pub expiring: u32,
    /// Of 100 calls, how many go to any store instead of the one that led last.
    pub anywhere: u32,
}

impl Clients {
    /// A few clients with all operations.
    pub const USUAL: Clients = Clients {
        count: 4,
        keys: 3,
        think: 30 * MILLI,
        timeout: 500 * MILLI,
        mix: [4, 3, 2, 1, 1],
        many: 0,
        asks: 0,
        expiring: 0,
        anywhere: 10,
    };
}

impl Scenario {
    /// Without any fault, and with good conditions.
    #[must_use]
    pub fn calm(seed: u64, stores: u64) -> Scenario {
        Scenario {
            seed,
            stores,
            clients: Clients::USUAL,
            duration: 5 * SECOND,
            patience: 30 * SECOND,
            steps_max: STEPS_MAX,
            damage: 0,
            tick: 50 * MILLI,
            clocks: (0, 0),
            network: Conditions::GOOD,
            work: [(100, 2_000), (50, 500), (100, 1_000), (50, 500), (0, 500)],
            features: Features::new(),
            faults: Vec::new(),
            minority_stays_away: false,
        }
    }

    /// The clock of a store.
    #[must_use]
    pub fn clock(&self, store: u64) -> Clock {
        let mut rng = stream(self.seed, "clock", store);
        let (ahead, drift) = self.clocks;
        let (offset, drift_ppm) = (rng.random_range(0..=ahead), rng.random_range(-drift..=drift));
        Clock { offset, drift_ppm, ..Clock::default() }
    }
}
