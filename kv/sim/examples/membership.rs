//! How soon the stores of a leaderless cluster notice that one is dead or new, and how often they are wrong: the
//! real stores, in virtual time, with the settings of `tinykv-server`.
//!
//! ```text
//! cargo run --release -p tinykv-sim --example membership                       5, 50 and 500 stores
//! cargo run --release -p tinykv-sim --example membership -- --stores 50 --seed 7
//! ```
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use dynamo::{Claim, Options, Start, claim};
use proto::dynamo::{Health, Ring};
use proto::peer::StoreId;
use sim_testkit::leaderless::{TICK, World, options};
use tinykv_sim::network::Conditions;
use tinykv_sim::queue::{MILLI, Micros, SECOND};

/// Sizes of clusters.
const STORES: [u64; 3] = [5, 50, 500];

/// Stores that die one after the other.
const DEATHS: u64 = 5;

/// Time in which false alarms are counted.
const WATCHED: Micros = 120 * SECOND;

/// Condition under which a cluster runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trouble {
    None,
    /// Of 1000 messages, this many are lost.
    Loss(u32),
    /// Messages from and to one store are held back for 700 ms of each second.
    SlowStore,
}

impl Trouble {
    const ALL: [Trouble; 4] =
        [Trouble::None, Trouble::Loss(100), Trouble::Loss(300), Trouble::SlowStore];

    fn name(self) -> String {
        match self {
            Trouble::None => "none".to_owned(),
            Trouble::Loss(of_1000) => format!("{} % of messages lost", of_1000 / 10),
            Trouble::SlowStore => "a slow store".to_owned(),
        }
    }

    /// Lets a second pass.
    fn pass_second(self, world: &mut World) {
        if self == Trouble::SlowStore {
            let until = world.now() + 700 * MILLI;
            for store in world.running().into_iter().filter(|it| *it != 2) {
                world.network.clog(store, 2, until);
                world.network.clog(2, store, until);
            }
        }
        world.pass(SECOND);
    }
}

/// Sets a simulated store up as the server does it, whose ticks take as long.
fn as_server(options: &mut Options) {
    let usual = Options::new(options.store, 0, options.start.clone());
    options.probe_ticks = 2 * usual.probe_ticks;
    options.suspicion_ticks = 2 * usual.suspicion_ticks;
    options.exchange_ticks = 2 * usual.exchange_ticks;
}

/// Returns the time until all know of a death, for each of some stores, ascending.
fn detection(world: &mut World, stores: u64) -> Vec<Micros> {
    let mut times: Vec<Micros> = (0..DEATHS)
        .map(|death| {
            let victim = 1 + (death * 7) % stores;
            let began = world.now();
            world.kill(victim);
            let took = world.now() - began;
            world.start(victim);
            // Where many messages are lost, the stores never know all the same at one moment.
            world.until("all see that it is back", |world| {
                let sees = |world: &mut World, id| {
                    world.store(id).state().members[&StoreId(victim)].health == Health::Alive
                };
                world.running().into_iter().all(|id| sees(world, id))
            });
            took
        })
        .collect();
    times.sort_unstable();
    times
}

/// Counts the stores that are declared dead although they run.
fn false_alarms(world: &mut World, trouble: Trouble) -> usize {
    let mut alarms = BTreeSet::new();
    let end = world.now() + WATCHED;
    while world.now() < end {
        trouble.pass_second(world);
        let members = &world.store(1).state().members;
        let dead = members.iter().filter(|(_, it)| it.health == Health::Dead);
        alarms.extend(dead.map(|(id, it)| (*id, it.incarnation)));
    }
    alarms.len()
}

/// Returns the partitions that move when a store joins `stores` others, and the fewest that must.
fn moves(stores: u64) -> (usize, usize) {
    let cluster = |stores: u64| Claim {
        partitions: 1024,
        copies: 3,
        stores: (1..=stores).map(|id| (StoreId(id), format!("rack {id}"))).collect(),
        replaced: BTreeMap::new(),
    };
    let old = claim(&Ring::default(), &cluster(stores));
    let new = claim(&old, &cluster(stores + 1));
    let pairs = old.replicas.iter().zip(&new.replicas);
    let moved = pairs.map(|(old, new)| new.iter().filter(|it| !old.contains(it)).count()).sum();
    (moved, 3 * 1024 / (stores as usize + 1))
}

fn main() -> ExitCode {
    let Some((sizes, seed)) = parse(std::env::args().skip(1)) else {
        eprintln!("usage: membership [--stores N] [--seed N]");
        return ExitCode::FAILURE;
    };
    println!(
        "| stores | trouble | a death is known to all after (median, worst) | a new store after | \
         false alarms in 2 minutes |"
    );
    println!("|---|---|---|---|---|");
    for stores in &sizes {
        for trouble in Trouble::ALL {
            let mut world = World::with(seed, *stores, as_server);
            world.until("all know the same", |world| world.disagreement().is_none());
            if let Trouble::Loss(loss) = trouble {
                world.network.conditions = Conditions { loss, ..Conditions::GOOD };
            }
            let deaths = detection(&mut world, *stores);
            let began = world.now();
            let mut new = options(stores + 1, Start::Join(vec![StoreId(1)]));
            as_server(&mut new);
            world.add(new);
            world.until("all know the new store", |world| {
                let knows = |world: &mut World, id| {
                    world.store(id).state().members.contains_key(&StoreId(stores + 1))
                };
                world.running().into_iter().all(|id| knows(world, id))
            });
            let joined = world.now() - began;
            let alarms = false_alarms(&mut world, trouble);
            let seconds = |time: Micros| time.div_ceil(TICK) as f64 * (TICK as f64 / SECOND as f64);
            println!(
                "| {stores} | {} | {:.1} s, {:.1} s | {:.1} s | {alarms} |",
                trouble.name(),
                seconds(deaths[deaths.len() / 2]),
                seconds(deaths[deaths.len() - 1]),
                seconds(joined),
            );
        }
    }
    println!("\n| stores | replicas of 1024 partitions that move when one joins | fewest |");
    println!("|---|---|---|");
    for stores in [3, 10, 100] {
        let (moved, fewest) = moves(stores);
        println!("| {stores} | {moved} | {fewest} |");
    }
    ExitCode::SUCCESS
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Option<(Vec<u64>, u64)> {
    let (mut sizes, mut seed) = (STORES.to_vec(), 1);
    while let Some(argument) = arguments.next() {
        let value = arguments.next()?;
        match argument.as_str() {
            "--stores" => sizes = vec![value.parse().ok().filter(|stores| *stores >= 3)?],
            "--seed" => seed = value.parse().ok()?,
            _ => return None,
        }
    }
    Some((sizes, seed))
}
