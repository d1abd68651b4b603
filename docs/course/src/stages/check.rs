//! Runs a stage's suite with many seeds, on the tests as they were given.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use rayon::prelude::*;

use super::course::Course;
use super::solution::is_source;
use super::suite::{self, Outcome, Place};
use crate::files::{self, Files};
use crate::programs::Program;
use crate::workspace::Metadata;

/// Failing seeds that are printed.
const FAILURES_MAX: usize = 10;

/// Seeds between two lines of progress.
const PROGRESS_SEEDS: u64 = 250;

/// What to run, and how often.
#[derive(Debug, Args)]
pub(crate) struct CheckOptions {
    /// The stage, as in 2ab
    stage: String,
    /// Run it with this many seeds
    #[arg(long, default_value_t = 100, value_name = "N")]
    seeds: u64,
    /// The first seed; the others count up from it
    #[arg(long, default_value_t = 0, value_name = "SEED")]
    first: u64,
    /// Build with optimisations: worth it for many seeds
    #[arg(long)]
    release: bool,
}

/// Runs the suite of a stage with many seeds; true if all pass.
pub(crate) fn run(metadata: &Metadata, options: &CheckOptions) -> Result<bool> {
    let end = options.first.checked_add(options.seeds).context("--first is too large")?;
    let course = Course::read(&metadata.workspace_root)?;
    let mut tree = files::read(&metadata.workspace_root)?;
    let changed = give_back_tests(&course, &mut tree);
    for file in &changed {
        println!("{} was changed; the one that was given is run", file.display());
    }
    let stage = course.stage(&options.stage)?;
    // In a shared build folder, cargo would take the programs of the changed tests for up to date.
    let copy = metadata.target_directory.join("check");
    let (root, built) = (copy.join("tree"), copy.join("build"));
    let mut place = Place::here(metadata);
    if !changed.is_empty() {
        files::write(&root, &tree)?;
        place = Place { metadata, root: &root, built: &built };
    }
    let arguments: &[&str] = if options.release { &["--release"] } else { &[] };
    let built = place.build(&[stage], arguments)?;
    built.complaints.iter().for_each(|complaint| print!("{complaint}"));
    ensure!(built.is_good, "it does not compile");

    let failed = search(&built.programs, options.first..end)?;
    let passed = options.seeds - failed.len() as u64;
    println!("{}: {passed} of {} seeds pass", stage.name, options.seeds);
    for (seed, test, why) in failed.iter().take(FAILURES_MAX) {
        println!("SEED={seed} make project{} ARGS={test}\n  {why}", stage.name);
    }
    Ok(failed.is_empty())
}

/// Puts the original tests back into a tree, and returns those that were changed.
fn give_back_tests(course: &Course, tree: &mut Files) -> Vec<PathBuf> {
    let folders = course.stages.iter().flat_map(|stage| &stage.folders);
    let suites: Vec<PathBuf> = folders.map(|folder| folder.join("tests")).collect();
    let mut changed = Vec::new();
    for (file, given) in &course.files {
        let is_test = !is_source(file) && suites.iter().any(|folder| file.starts_with(folder));
        // A file that the learner does not have cannot have been changed.
        let is_changed = tree.get(file).is_some_and(|own| own != given);
        if is_test && is_changed {
            tree.insert(file.clone(), given.clone());
            changed.push(file.clone());
        }
    }
    changed
}

/// Runs the programs with each seed, on all cores; returns the seeds that fail, and the first test that
/// does. A search may take hours, so it takes the seeds in order, and reports progress and failures as it goes.
fn search(programs: &[Program], seeds: Range<u64>) -> Result<Vec<(u64, String, String)>> {
    let (tried, failures) = (AtomicU64::new(0), AtomicU64::new(0));
    let try_seed = |seed| {
        let failure = first_failure(programs, seed).transpose();
        if let Some(Ok((_, test, _))) = &failure
            && failures.fetch_add(1, Ordering::Relaxed) < FAILURES_MAX as u64
        {
            println!("seed {seed} fails in {test}");
        }
        let tried = tried.fetch_add(1, Ordering::Relaxed) + 1;
        if tried % PROGRESS_SEEDS == 0 {
            println!("{tried} seeds tried, {} fail", failures.load(Ordering::Relaxed));
        }
        failure
    };
    let mut failed: Vec<_> = seeds.par_bridge().filter_map(try_seed).collect::<Result<_>>()?;
    failed.sort();
    Ok(failed)
}

fn first_failure(programs: &[Program], seed: u64) -> Result<Option<(u64, String, String)>> {
    let text = seed.to_string();
    for program in programs {
        // The seeds keep all cores busy already.
        let variables = [("SEED", &*text), ("RUST_TEST_THREADS", "1")];
        if suite::passes(program, &variables)? {
            continue;
        }
        for test in suite::run(program, &variables)? {
            let why = match test.outcome {
                Outcome::Passed => continue,
                Outcome::Todo(todo) => todo.to_string(),
                Outcome::Failed(why) => why.lines().next().unwrap_or_default().to_owned(),
                Outcome::Hung => "it had not ended after three minutes".to_owned(),
            };
            return Ok(Some((seed, test.name, why)));
        }
    }
    Ok(None)
}
