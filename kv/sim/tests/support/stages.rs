//! The scenario that most stages are a case of: five stores, clients that share keys, three rounds
//! of faults; then peace, in which all must agree. What clients saw must be linearizable.
//!
//! `SEED=7` runs one seed, `SEEDS=1000` as many.

use std::collections::BTreeSet;

use rand::RngExt;
use sim::bundle::bundle;
use sim::fault::{Fault, Planned, Target, Way};
use sim::network::Conditions;
use sim::outcome::{Failure, Stats};
use sim::queue::{MILLI, Micros, SECOND};
use sim::random::stream;
use sim::scenario::{Clients, Scenario};
use sim::store::Store;
pub use testkit::seeds;

/// Number of keys above which a region is split, where regions are.
const REGION_KEYS: u64 = 5;

/// A round of faults. A scenario has three of them, or one without faults.
const ROUND: Micros = 3 * SECOND;

/// The workload and faults of a stage test.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stage {
    pub clients: u64,
    /// Messages, requests and answers are lost, late and overtaken; messages come twice.
    pub unreliable: bool,
    /// Stores lose power at any time, and all at once twice in each round. What they had not synced is lost
    /// or torn.
    pub crash: bool,
    /// Every second or so the leader is cut off, or the stores are split in another way, now and then in one direction.
    /// Crashes are then half as frequent.
    pub partitions: bool,
    /// Maximum number of applied entries in a log before compaction.
    pub log_max: Option<u64>,
    /// Reads rely on the lease of the leader.
    pub lease: bool,
    /// Regions come and go on stores by chance.
    pub moves: bool,
    /// Regions with more than a few keys are split.
    pub splits: bool,
}

/// Number of seeds of a test, unless the environment asks for others.
pub const SEEDS: u64 = 8;

/// Writes a failure bundle. Returns its summary of the shrunk run, cut to a screen, and where the files are.
fn write_bundle(scenario: &Scenario, failure: &Failure) -> String {
    const LINES_MAX: usize = 40;
    let folder = testkit::output_folder().join(format!("seed-{}", scenario.seed));
    let written = std::fs::create_dir_all(&folder).and_then(|()| {
        let mut files = bundle::<Store>(scenario, failure)?.into_iter();
        files.try_for_each(|(name, content)| std::fs::write(folder.join(name), content))?;
        std::fs::read_to_string(folder.join("README.txt"))
    });
    match written {
        Ok(summary) => {
            let lines: Vec<&str> = summary.lines().take(LINES_MAX).collect();
            format!("{}\nsee {}", lines.join("\n"), folder.display())
        }
        Err(error) => format!("{failure}\n{}\nno bundle was written: {error}", failure.rule()),
    }
}

impl Stage {
    /// Runs it for all seeds, and returns the sum of their counters.
    pub fn run(self) -> Stats {
        let seeds = seeds(SEEDS);
        let (mut marks, mut stats) = (BTreeSet::new(), Stats::default());
        for seed in seeds.clone() {
            let scenario = self.scenario(seed);
            let report = Store::simulate(&scenario);
            if let Some(failure) = report.failure {
                panic!("replay with SEED={seed}: {}", write_bundle(&scenario, &failure));
            }
            assert!(report.stats.answered > 8, "SEED={seed}: {:?}", report.stats);
            if let Some(max) = self.log_max {
                let longest = report.stats.log_entries;
                assert!(longest <= 2 * max, "SEED={seed}: a log has {longest} applied entries");
            }
            marks.extend(report.marks);
            stats.add(&report.stats);
        }
        let expected = [
            (self.log_max.is_some(), "a log is compacted"),
            (self.moves, "a peer is made by its first message"),
            (self.splits, "a region is split"),
        ];
        for (_, mark) in expected.into_iter().filter(|(is_expected, _)| *is_expected) {
            // One run may do too little for it.
            assert!(marks.contains(mark) || seeds.end - seeds.start < SEEDS, "never seen: {mark}");
        }
        stats
    }

    fn scenario(self, seed: u64) -> Scenario {
        let mut scenario = Scenario::calm(seed, 5);
        let has_faults = self.unreliable || self.crash || self.partitions;
        scenario.duration = if has_faults { 3 * ROUND } else { ROUND };
        // Many calls of unknown fate on one key have too many orders to be judged.
        let keys = Clients::USUAL.keys.max(self.clients / 2);
        scenario.clients = Clients { count: self.clients, keys, ..Clients::USUAL };
        if has_faults {
            // Make log writes and apply lag behind raft's decisions.
            scenario.work[0].1 = 20 * MILLI;
            scenario.work[1].1 = 40 * MILLI;
        }
        if self.partitions && self.clients > 1 && !self.unreliable {
            // Long enough for another leader's entries to stand where those of the old one did.
            scenario.clients.timeout = 2 * SECOND;
            scenario.features.insert("deadline_ticks".to_owned(), 40);
        }
        if self.unreliable {
            scenario.network =
                Conditions { delay: (200, 20 * MILLI), slow: 20, loss: 100, twice: 50 };
        }
        if let Some(max) = self.log_max {
            scenario.features.insert("log_entries_max".to_owned(), max);
            scenario.features.insert("compact_ticks".to_owned(), 1);
        }
        if self.lease {
            scenario.features.insert("lease".to_owned(), 1);
        }
        if self.moves || self.splits {
            let ticks = if self.moves { scenario.duration / scenario.tick } else { 1 };
            scenario.features.insert("shuffle".to_owned(), ticks);
            let keys = if self.splits { REGION_KEYS } else { u64::MAX };
            scenario.features.insert("region_keys".to_owned(), keys);
        }
        if self.splits {
            scenario.clients.keys = 6 * REGION_KEYS;
            scenario.clients.think /= 3;
        }
        if self.partitions {
            self.add_partitions(&mut scenario);
        }
        if self.crash {
            self.add_crashes(&mut scenario);
        }
        scenario
    }

    fn add_partitions(self, scenario: &mut Scenario) {
        let mut rng = stream(scenario.seed, "partitions", 0);
        let mut at = SECOND;
        while at < scenario.duration {
            // Longer than an election timeout, so that the majority goes on under another leader.
            let lasts = rng.random_range(1100 * MILLI..1500 * MILLI);
            let fault = match rng.random_range(0..6) {
                0 => Fault::CutOne { from: rng.random_range(1..=5), to: rng.random_range(1..=5) },
                1..=3 => Fault::Isolate { target: Target::Leader, way: Way::Both, clients: false },
                _ => Fault::Split { side: rng.random_range(0..1 << 5) << 1 },
            };
            scenario.faults.push(Planned { at, lasts, fault });
            at += lasts;
        }
    }

    fn add_crashes(self, scenario: &mut Scenario) {
        let mut rng = stream(scenario.seed, "crashes", 0);
        // With partitions as well, there would hardly ever be a leader.
        let apart: u64 = if self.partitions { 2 } else { 1 };
        for half in (apart..=6).step_by(apart as usize) {
            let fault = Fault::PowerCut;
            let at = half * ROUND / 2 - 100 * MILLI;
            scenario.faults.push(Planned { at, lasts: 300 * MILLI, fault });
        }
        let mut at = SECOND;
        while at < scenario.duration {
            let target = match rng.random_bool(0.5) {
                true => Target::Leader,
                false => Target::Store(rng.random_range(1..=5)),
            };
            let fault = match rng.random_bool(0.5) {
                true => Fault::Crash { target },
                false => Fault::CrashInWork { target, operations: rng.random_range(1..10) },
            };
            let lasts = rng.random_range(100 * MILLI..SECOND);
            scenario.faults.push(Planned { at, lasts, fault });
            at += apart * rng.random_range(SECOND / 2..SECOND);
        }
    }
}
