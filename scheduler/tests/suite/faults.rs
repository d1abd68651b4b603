//! Random faults: stores die, are cut off and return, and schedulers fail over, while regions move.
//!
//! Invariants: the reported health of each region equals its true state, once that has lasted five seconds; every
//! operator ends within two minutes, unless a partition holds up its copy.

use std::collections::BTreeMap;

use proto::monitor::Verdict;
use proto::peer::{RegionId, StoreId};
use proto::scheduler::{Action, Config, Operation, RegionReport, Request};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::world::World;

const BOUND_MS: u64 = 5000;
const OPERATOR_MS: u64 = 120_000;
const STEP_MS: u64 = 100;
const REPLICAS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Safe,
    AtRisk,
    Unavailable,
}

struct Run {
    seed: u64,
    rng: SmallRng,
    world: World,
    stores: Vec<StoreId>,
    fault_ms: u64,
    /// The true condition of each region, and since when it has had it.
    truth: BTreeMap<RegionId, (Condition, u64)>,
    /// Number of comparisons by their condition.
    compared: BTreeMap<Condition, u64>,
}

impl Run {
    fn new(seed: u64) -> Run {
        let config = Config { store_down_ms: 40_000, cool_down_ms: 5000, ..Config::default() };
        let mut world = World::new(config, seed);
        world.heartbeat_ms = 1000;
        let stores: Vec<StoreId> = (0..6).map(|_| world.add_store(&[])).collect();
        let place = |at: usize| (0..REPLICAS).map(|nth| stores[(at + nth) % 5]).collect();
        world.fill(&(0..12).map(place).collect::<Vec<_>>(), |at| (at as u64) << 24);
        let (rng, truth, compared) =
            (SmallRng::seed_from_u64(seed), BTreeMap::new(), BTreeMap::new());
        Run { seed, rng, world, stores, fault_ms: 0, truth, compared }
    }

    fn inject_fault(&mut self) {
        let store = self.stores[self.rng.random_range(0..self.stores.len())];
        let world = &mut self.world;
        match self.rng.random_range(0..8) {
            0 => world.shell.scheduler.lead(world.shell.stored.0.clone()).unwrap(),
            _ if !world.is_reached(store) => world.revive(store),
            1 | 2 => world.kill(store),
            3 => world.cut_off(store),
            _ => return,
        }
        self.fault_ms = world.now_ms;
    }

    /// Asks for a change of a region, which may be refused or impossible.
    fn operate(&mut self) {
        let nth = self.rng.random_range(0..self.world.regions.len());
        let region = *self.world.regions.keys().nth(nth).unwrap();
        let [from, to] = [(); 2].map(|()| self.stores[self.rng.random_range(0..self.stores.len())]);
        let operation = match self.rng.random_range(0..3) {
            0 => Operation::Split { region, keys: Vec::new() },
            1 => Operation::TransferLeader { region, to },
            _ => Operation::MovePeer { region, from, to },
        };
        let _ = self.world.shell.ask(Request::Operate(operation));
    }

    fn check_operators(&mut self) {
        for operator in self.world.shell.operators().iter().filter(|it| it.end.is_none()) {
            let copies = operator.steps.iter().any(|step| matches!(step, Action::Promote { .. }));
            let limit_ms = OPERATOR_MS + if copies { 600_000 } else { 0 };
            assert!(operator.age_ms < limit_ms, "seed {}: {operator:?}", self.seed);
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.world.run(STEP_MS);
            self.check_health();
        }
    }

    fn condition(&self, report: &RegionReport) -> Condition {
        let (voters, reached) = self.world.votes(report);
        if 2 * reached <= voters {
            Condition::Unavailable
        } else if 2 * (reached - 1) <= voters && reached < voters.max(REPLICAS) {
            Condition::AtRisk
        } else {
            Condition::Safe
        }
    }

    fn check_health(&mut self) {
        let (health, now_ms) = (self.world.shell.health(), self.world.now_ms);
        for (id, region) in &self.world.regions {
            let (condition, start) = (self.condition(&region.report), &region.report.region.start);
            let truth = self.truth.entry(*id).or_insert((condition, now_ms));
            if truth.0 != condition {
                *truth = (condition, now_ms);
            }
            if now_ms - truth.1.max(self.fault_ms) < BOUND_MS {
                continue;
            }
            let reported =
                match (health.unavailable.contains(start), health.at_risk.contains(start)) {
                    (true, _) => Condition::Unavailable,
                    (false, true) => Condition::AtRisk,
                    (false, false) => Condition::Safe,
                };
            let seed = self.seed;
            assert_eq!(reported, condition, "seed {seed}, at {now_ms} ms: {region:?}, {health:?}");
            let fits = match health.verdict {
                Verdict::Healthy => condition == Condition::Safe,
                Verdict::Degraded => condition != Condition::Unavailable,
                verdict => verdict == Verdict::Unavailable,
            };
            assert!(fits, "seed {seed}, at {now_ms} ms: {condition:?}, {health:?}");
            *self.compared.entry(condition).or_default() += 1;
        }
    }
}

#[test]
fn the_scheduler_tells_the_truth_and_heals_under_random_faults() {
    let seeds = std::env::var("SEEDS").map_or(8, |count| count.parse().unwrap());
    let mut compared: BTreeMap<Condition, u64> = BTreeMap::new();
    for seed in 0..seeds {
        let mut run = Run::new(seed);
        for _ in 0..60 {
            let pause_ms = run.rng.random_range(0..12_000);
            run.pass(pause_ms);
            run.inject_fault();
            run.operate();
            run.check_operators();
        }
        run.stores.iter().for_each(|store| run.world.revive(*store));
        run.fault_ms = run.world.now_ms;
        run.pass(90_000);
        let is_old = |it: &proto::scheduler::OperatorInfo| it.end.is_none() && it.age_ms >= 90_000;
        assert_eq!(run.world.shell.operators().into_iter().find(is_old), None, "seed {seed}");
        let health = run.world.shell.health();
        assert_eq!(health.verdict, Verdict::Healthy, "seed {seed}: {health:?}");
        run.compared.iter().for_each(|(it, count)| *compared.entry(*it).or_default() += count);
    }
    assert!(compared.len() == 3 && compared.values().all(|count| *count > 1000), "{compared:?}");
}
