//! Runs many seeds, or replays one.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use tinykv_sim::corpus::{self, Candidate};
use tinykv_sim::marks;
use tinykv_sim::outcome::{Failure, Report, Stats};
use tinykv_sim::run;
use tinykv_sim::scenario::Scenario;
use tinykv_sim::store::Store;

use crate::seeds::Seeds;
use crate::{Arguments, bundle};

/// One in `TWICE` seeds is run twice to check determinism.
const TWICE: u64 = 50;

/// The results of a campaign so far.
#[derive(Default)]
struct Found {
    stats: Stats,
    /// For each mark, the number of runs that hit it and the first seed that did.
    marks: BTreeMap<&'static str, (u64, u64)>,
    /// Marks and cost of each seed, when choosing a corpus.
    candidates: BTreeMap<u64, Candidate>,
    /// Seeds that ended beyond repair.
    beyond_repair: Vec<u64>,
    /// Seeds whose histories have too many orders to be judged.
    unjudged: Vec<u64>,
    /// The failure of each seed that failed.
    failed: BTreeMap<u64, Failure>,
}

impl Found {
    fn count(&mut self, arguments: &Arguments, seed: u64, report: &Report) {
        if arguments.corpus.is_some() {
            let candidate = Candidate { steps: report.stats.steps, marks: report.marks.clone() };
            self.candidates.insert(seed, candidate);
        }
        for mark in &report.marks {
            let (runs, first) = self.marks.entry(mark).or_insert((0, seed));
            *runs += 1;
            *first = seed.min(*first);
        }
        if report.stats.beyond_repair > 0 {
            self.beyond_repair.push(seed);
        }
    }
}

/// Searches seeds until one fails.
pub(crate) fn search(arguments: &Arguments) -> ExitCode {
    let started = Instant::now();
    let seeds = match Seeds::new(arguments) {
        Ok(seeds) => Mutex::new(seeds),
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    };
    let stop = AtomicBool::new(false);
    let found = Mutex::new(Found::default());
    let work = || {
        while !stop.load(Ordering::Relaxed) {
            let Some(seed) = seeds.lock().unwrap_or_else(PoisonError::into_inner).take() else {
                return;
            };
            let report = one(seed);
            let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
            found.stats.add(&report.stats);
            if matches!(report.failure, Some(Failure::TooHard { .. })) {
                found.unjudged.push(seed);
                continue;
            }
            if let Some(failure) = report.failure {
                stop.store(!arguments.all, Ordering::Relaxed);
                found.failed.insert(seed, failure);
                continue;
            }
            found.count(arguments, seed, &report);
        }
    };
    std::thread::scope(|scope| {
        (0..arguments.jobs).for_each(|_| drop(scope.spawn(work)));
    });
    let count = seeds.into_inner().unwrap_or_else(PoisonError::into_inner).taken;
    if count == 0 {
        eprintln!("no seed is left to run");
        return ExitCode::FAILURE;
    }
    let mut found = found.into_inner().unwrap_or_else(PoisonError::into_inner);
    let written = arguments.corpus.as_ref().map(|path| write_corpus(path, &found.candidates));
    if let Some((seed, failure)) = found.failed.pop_first() {
        for (seed, failure) in &found.failed {
            println!("seed {seed} fails too: {}", failure.kind());
        }
        let scenario = Scenario::draw::<Store>(seed);
        return fails(arguments, &scenario, &failure);
    }
    tell(count, &found.stats, started.elapsed().as_secs_f64());
    if !found.beyond_repair.is_empty() {
        println!("beyond repair: seeds {:?}", found.beyond_repair);
    }
    if !found.unjudged.is_empty() {
        println!("too hard to judge: seeds {:?}", found.unjudged);
    }
    let missing = tell_marks(arguments, &found.marks);
    if let Some(Err(error)) = &written {
        eprintln!("the corpus cannot be written: {error}");
    }
    let wants_all = arguments.marks || arguments.corpus.is_some();
    match wants_all && missing > 0 || matches!(written, Some(Err(_))) {
        true => ExitCode::FAILURE,
        false => ExitCode::SUCCESS,
    }
}

/// Prints the marks that no seed hit and, with `--marks`, hit counts for the rest. Returns the number of missed marks.
fn tell_marks(arguments: &Arguments, left: &BTreeMap<&'static str, (u64, u64)>) -> usize {
    let mut missing = 0;
    for mark in marks::WORLD.iter().chain(marks::PRODUCT) {
        match left.get(mark) {
            None => {
                missing += 1;
                println!("never: {mark}");
            }
            Some((runs, first)) if arguments.marks => {
                println!("{runs:>8} runs, first {first:>6}: {mark}");
            }
            Some(_) => {}
        }
    }
    missing
}

/// Chooses a corpus, and writes it.
fn write_corpus(path: &str, candidates: &BTreeMap<u64, Candidate>) -> io::Result<()> {
    let corpus = corpus::choose(candidates);
    let head = "# Seeds that together leave every mark, each with those that it is there for.\n\
                # A test runs them. When it fails after a change, choose them anew:\n\
                # make sim-corpus\n";
    std::fs::write(path, format!("{head}{}", corpus::format(&corpus)))?;
    println!("{path}: {} seeds", corpus.len());
    Ok(())
}

/// Runs one seed, occasionally twice to check determinism.
fn one(seed: u64) -> Report {
    let scenario = Scenario::draw::<Store>(seed);
    let mut report = run::<Store>(&scenario, false);
    if seed.is_multiple_of(TWICE) && report.failure.is_none() {
        let again = run::<Store>(&scenario, true);
        if again.trace_hash != report.trace_hash {
            report.failure = Some(Failure::NotRepeatable);
        }
    }
    report
}

fn tell(seeds: u64, stats: &Stats, seconds: f64) {
    println!(
        "{seeds} seeds, {} faults, {} crashes, {} elections, {} calls ({} answered), \
         {} transactions, {} entries, \
         {} messages, {} runs beyond repair, no violation",
        stats.faults,
        stats.crashes,
        stats.elections,
        stats.calls,
        stats.answered,
        stats.transactions,
        stats.entries,
        stats.messages,
        stats.beyond_repair
    );
    println!(
        "{seconds:.1} s: {:.0} seeds and {:.0} faults a minute, {:.0} times as fast as real time",
        seeds as f64 * 60.0 / seconds,
        stats.faults as f64 * 60.0 / seconds,
        stats.virtual_micros as f64 / 1e6 / seconds
    );
}

/// Tells how a scenario fails, and writes a bundle.
fn fails(arguments: &Arguments, scenario: &Scenario, failure: &Failure) -> ExitCode {
    println!("seed {} fails: {failure}", scenario.seed);
    println!("replay: cargo run -p tinykv-sim -- --seed {}", scenario.seed);
    // Shrinking would repeat a panic, and its backtrace, up to a hundred times.
    if matches!(failure, Failure::Panic { .. }) {
        std::panic::set_hook(Box::new(|_| {}));
    }
    match bundle::write(arguments, scenario, failure) {
        Ok(folder) => println!("see {folder}"),
        Err(error) => eprintln!("the failure bundle cannot be written: {error}"),
    }
    ExitCode::FAILURE
}

/// Runs a seed again.
pub(crate) fn replay_seed(arguments: &Arguments, seed: u64) -> ExitCode {
    replay(arguments, &Scenario::draw::<Store>(seed))
}

/// Runs a scenario again that was written to a file.
pub(crate) fn replay_file(arguments: &Arguments, path: &str) -> ExitCode {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string());
    let scenario =
        text.and_then(|text| serde_json::from_str(&text).map_err(|error| error.to_string()));
    match scenario {
        Ok(scenario) => replay(arguments, &scenario),
        Err(error) => {
            eprintln!("{path}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn replay(arguments: &Arguments, scenario: &Scenario) -> ExitCode {
    let report = run::<Store>(scenario, false);
    println!("trace hash {:016x}", report.trace_hash);
    println!("{:?}", report.stats);
    match report.failure {
        Some(failure) => fails(arguments, scenario, &failure),
        None => {
            println!("no violation");
            ExitCode::SUCCESS
        }
    }
}
