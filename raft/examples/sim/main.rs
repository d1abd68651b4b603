//! Searches for violations of Raft's guarantees with the core alone.
//!
//! ```text
//! cargo run --release -p tinykv-raft --example sim -- --seeds 1000        seeds 0 to 999
//! cargo run --release -p tinykv-raft --example sim -- --seed 42           one seed, with its trace
//! ```
//!
//! One seed decides everything: options, delays, losses, crashes, commands. A panic is a violation,
//! and so is a run that differs from a second one of its seed.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

mod disk;
mod invariants;
mod member;
mod options;
mod world;

use std::any::Any;
use std::num::NonZero;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Of how many seeds one is run twice, to see that it repeats itself.
const TWICE: u64 = 50;

/// Command-line arguments.
#[derive(Default)]
struct Arguments {
    seeds: u64,
    first: u64,
    trace: bool,
}

fn main() -> ExitCode {
    let Some(arguments) = parse(std::env::args().skip(1)) else {
        eprintln!("usage: sim [--seeds N] [--first SEED] | sim --seed SEED");
        return ExitCode::FAILURE;
    };
    let started = Instant::now();
    match search(&arguments) {
        Ok((steps, commits)) => {
            println!(
                "{} seeds without a violation: {steps} steps, {commits} entries committed, {:.1} s",
                arguments.seeds,
                started.elapsed().as_secs_f64()
            );
            ExitCode::SUCCESS
        }
        Err((seed, violation)) => {
            println!("seed {seed}: {violation}");
            println!("replay: cargo run --release -p tinykv-raft --example sim -- --seed {seed}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the seeds on all cores; returns the steps and commits of all, or the first violation.
fn search(arguments: &Arguments) -> Result<(u64, u64), (u64, String)> {
    let next = AtomicU64::new(arguments.first);
    let end = arguments.first + arguments.seeds;
    let failed_from = AtomicU64::new(u64::MAX);
    let work = || {
        let (mut steps, mut commits) = (0, 0);
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            // Smaller seeds are run to their end, so that the violation is the first one.
            if seed >= end || seed > failed_from.load(Ordering::Relaxed) {
                return Ok((steps, commits));
            }
            let report = run(seed, arguments.trace).map_err(|violation| {
                failed_from.fetch_min(seed, Ordering::Relaxed);
                (seed, violation)
            })?;
            steps += report.steps;
            commits += report.committed;
            if arguments.trace {
                println!("trace hash {:016x}", report.trace_hash);
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    let results: Vec<Result<(u64, u64), (u64, String)>> = std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        running.into_iter().map(|it| it.join().expect("a run does not panic")).collect()
    });
    let (mut steps, mut commits, mut first) = (0, 0, None);
    for result in results {
        match result {
            Ok((more_steps, more_commits)) => {
                steps += more_steps;
                commits += more_commits;
            }
            Err(found) => first = first.into_iter().chain([found]).min(),
        }
    }
    first.map_or(Ok((steps, commits)), Err)
}

/// Runs a seed; now and then twice, since a run that does not repeat itself is worth nothing.
fn run(seed: u64, trace: bool) -> Result<world::Report, String> {
    let run = |trace: bool| {
        let tell: Option<world::Trace> = trace.then_some(|line| eprintln!("{line}"));
        let result = catch_unwind(AssertUnwindSafe(|| world::run(seed, tell)));
        result.unwrap_or_else(|panic| Err(format!("panic: {}", message(panic.as_ref()))))
    };
    let report = run(trace)?;
    if seed.is_multiple_of(TWICE) && run(false)? != report {
        return Err("not repeatable: the same seed gave two different runs".to_owned());
    }
    Ok(report)
}

/// Returns what a panic says.
fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without a message")
}

fn parse(mut words: impl Iterator<Item = String>) -> Option<Arguments> {
    let mut arguments = Arguments { seeds: 1000, ..Arguments::default() };
    while let Some(word) = words.next() {
        let mut value = || words.next()?.parse().ok();
        match word.as_str() {
            "--seeds" => arguments.seeds = value()?,
            "--first" => arguments.first = value()?,
            "--seed" => {
                (arguments.first, arguments.seeds, arguments.trace) = (value()?, 1, true);
            }
            _ => return None,
        }
    }
    Some(arguments)
}
