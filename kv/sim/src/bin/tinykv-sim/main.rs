//! Searches for failures of a simulated cluster, and replays them.
//!
//! ```text
//! tinykv-sim --seeds 10000              a campaign: seeds 0 to 9999
//! tinykv-sim --minutes 10               as many seeds as that time allows
//! tinykv-sim --only stores=5,wide       only the seeds whose scenario has these features
//! tinykv-sim --seed 42                  one seed again
//! tinykv-sim --scenario FILE            a scenario from a failure bundle again
//! tinykv-sim --choose-corpus FILE       few of many seeds that leave all marks
//! tinykv-sim check HISTORY [STEPS]      judges a history in JSON lines
//! tinykv-sim counts [REGIONS ...]       messages, entries and syncs per operation
//! ```
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

mod bundle;
mod campaign;
mod check;
#[cfg(feature = "transactions")]
mod counts;
mod seeds;

use std::process::ExitCode;
use std::time::Duration;

use tinykv_sim::linear::Options;

/// Command-line arguments.
#[derive(Clone, Debug)]
struct Arguments {
    /// Number of seeds, starting at `first`.
    seeds: Option<u64>,
    first: u64,
    /// The time after which no further seed begins.
    time: Option<Duration>,
    /// Features that the scenario of a seed must have, each with its value; `None` means any but 0.
    only: Vec<(String, Option<u64>)>,
    /// One seed, to be looked at.
    seed: Option<u64>,
    scenario: Option<String>,
    /// Number of seeds run in parallel.
    jobs: usize,
    /// Where a failure bundle goes.
    out: String,
    /// Require every mark to be hit.
    marks: bool,
    /// Go on after a failure.
    all: bool,
    /// Output path for a corpus chosen from the seeds.
    corpus: Option<String>,
}

const USAGE: &str =
    "usage: tinykv-sim [--seeds N] [--minutes N] [--first SEED] [--only FEATURE[=N],...]
                  [--jobs N] [--marks] [--all]
       tinykv-sim --seed SEED | --scenario FILE
       tinykv-sim check HISTORY [STEPS]
       tinykv-sim counts [--no-links] [REGIONS ...]
       tinykv-sim --choose-corpus FILE [--seeds N] [--minutes N]
options: --out FOLDER   where failure bundles go (target/sim)";

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if let [command, path, steps @ ..] = &words[..]
        && command == "check"
        && let Some(options) = check_options(steps)
    {
        return check::check(path, options);
    }
    #[cfg(feature = "transactions")]
    if let [command, words @ ..] = &words[..]
        && command == "counts"
    {
        return counts::print(words);
    }
    let Some(arguments) = parse(words.into_iter()) else {
        eprintln!("{USAGE}");
        return ExitCode::FAILURE;
    };
    if !mark::ARE_RECORDED {
        eprintln!(
            "note: this build has no marks, so the power never fails at one, and a seed runs differently \
             than in `make sim`. Build with `--features marks`."
        );
    }
    match (&arguments.scenario, arguments.seed) {
        (Some(path), _) => campaign::replay_file(&arguments, path),
        (None, Some(seed)) => campaign::replay_seed(&arguments, seed),
        (None, None) => campaign::search(&arguments),
    }
}

/// Parses the checker's step budget.
fn check_options(steps: &[String]) -> Option<Options> {
    match steps {
        [] => Some(Options::default()),
        [steps] => steps.parse().ok().map(|steps_max| Options { steps_max }),
        _ => None,
    }
}

fn parse(mut words: impl Iterator<Item = String>) -> Option<Arguments> {
    let mut arguments = Arguments {
        seeds: None,
        first: 0,
        time: None,
        only: Vec::new(),
        seed: None,
        scenario: None,
        jobs: std::thread::available_parallelism().map_or(1, usize::from),
        out: "target/sim".to_owned(),
        marks: false,
        all: false,
        corpus: None,
    };
    while let Some(word) = words.next() {
        match word.as_str() {
            "--marks" => arguments.marks = true,
            "--all" => arguments.all = true,
            "--choose-corpus" => arguments.corpus = Some(words.next()?),
            "--seeds" => arguments.seeds = Some(words.next()?.parse().ok()?),
            "--minutes" => arguments.time = Some(minutes(&words.next()?)?),
            "--first" => arguments.first = words.next()?.parse().ok()?,
            "--only" => {
                arguments.only = words.next()?.split(',').map(feature).collect::<Option<_>>()?
            }
            "--seed" => arguments.seed = Some(words.next()?.parse().ok()?),
            "--jobs" => arguments.jobs = words.next()?.parse().ok().filter(|jobs| *jobs > 0)?,
            "--scenario" => arguments.scenario = Some(words.next()?),
            "--out" => arguments.out = words.next()?,
            _ => return None,
        }
    }
    Some(arguments)
}

fn minutes(text: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(60.0 * text.parse::<f64>().ok()?).ok()
}

/// Parses `NAME` or `NAME=VALUE`.
fn feature(text: &str) -> Option<(String, Option<u64>)> {
    match text.split_once('=') {
        Some((name, value)) => Some((name.to_owned(), Some(value.parse().ok()?))),
        None => Some((text.to_owned(), None)),
    }
}
