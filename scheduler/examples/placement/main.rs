//! Placement at scale: the real scheduler, and up to 1,000 simulated stores in virtual time.
//!
//! ```text
//! cargo run --release -p tinykv-scheduler --example placement                    10, 100 and 1,000 stores
//! cargo run --release -p tinykv-scheduler --example placement -- --stores 100 --seed 7
//! ```
//!
//! Each line is a cluster of equal stores to which one thing happens. It runs until nothing has
//! moved for ten minutes. `fewest` is the minimum number of moves required.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

mod rate;
mod scenario;

use std::process::ExitCode;

use scenario::Event;
use scheduler_testkit::world;

/// Sizes of clusters.
const STORES: [usize; 3] = [10, 100, 1000];

/// Regions for each store.
const REGIONS_PER_STORE: usize = 100;

fn main() -> ExitCode {
    let Some((sizes, seed)) = parse(std::env::args().skip(1)) else {
        eprintln!("usage: placement [--stores N] [--seed N]");
        return ExitCode::FAILURE;
    };
    println!(
        "| stores | regions | event | spread below 5 % after | moves | fewest | moved twice in an hour |"
    );
    println!("|---|---|---|---|---|---|---|");
    for stores in &sizes {
        for event in Event::ALL {
            let regions = stores * REGIONS_PER_STORE;
            let result = scenario::run(*stores, regions, event, seed);
            println!("| {stores} | {regions} | {event} | {result} |");
        }
    }
    println!("\nIn a second of CPU time:\n");
    println!(
        "| stores | regions | heartbeats with 10 changed regions | idle heartbeats | \
         requests for a timestamp | planning takes |"
    );
    println!("|---|---|---|---|---|---|");
    for stores in &sizes {
        let regions = stores * REGIONS_PER_STORE;
        println!("| {stores} | {regions} | {} |", rate::measure(*stores, regions, seed));
    }
    ExitCode::SUCCESS
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Option<(Vec<usize>, u64)> {
    let (mut sizes, mut seed) = (STORES.to_vec(), 1);
    while let Some(argument) = arguments.next() {
        let value = arguments.next()?;
        match argument.as_str() {
            "--stores" => sizes = vec![value.parse().ok().filter(|stores| *stores >= 6)?],
            "--seed" => seed = value.parse().ok()?,
            _ => return None,
        }
    }
    Some((sizes, seed))
}
