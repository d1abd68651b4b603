//! Proves the stages: a learner's tree is red before, and green after, each of them.
//!
//! For the beginning and for each stage, the tree as a learner has it then must
//!
//! - compile without a warning;
//! - pass every test of the stages that are done;
//! - fail every single test of the stages to come, by a stub and by nothing else: a test that passes
//!   there would ask for nothing, and one that fails otherwise would say the wrong thing.
//!
//! And each suite must reach every stub of its stage. Otherwise a learner passes with code left to write, and meets
//! it in a later stage. Within a stage, [`steps`] checks the chapter's account of which tests pass when.

mod steps;

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::Args;

use super::learner;
use super::solution::{Solution, Stage};
use super::suite::{self, Built, Outcome, Place, Todo};
use crate::files::{self, Files};
use crate::programs::Program;
use crate::workspace::{Metadata, Package};

/// The name of the tree in which no stage is done.
const START: &str = "start";

/// The name of the tree in which the code of each stub records that it has run.
const STUBS: &str = "stubs";

/// The environment variable with the folder for these records: an empty file for each stub, named by its number.
const RECORDS: &str = "TINYKV_STUBS";

/// Which trees to try.
#[derive(Debug, Args)]
pub(crate) struct GateOptions {
    /// Trees after these stages, as in `start 1a 2c`, or `stubs` to see that the suites reach them all; all if none is named
    stages: Vec<String>,
    /// Only the suites of these packages, as in `-p tinykv-txn`
    #[arg(short, long)]
    package: Vec<String>,
    /// See that the trees compile as a whole, with examples and benches, and run nothing
    #[arg(long, conflicts_with = "package")]
    compile: bool,
    /// Try the tree after each step of these stages' chapters instead, as in `--steps 0 1a`
    #[arg(long, conflicts_with_all = ["package", "compile"])]
    steps: bool,
}

/// Tries the trees; true if all are as they should be.
pub(crate) fn run(metadata: &Metadata, options: &GateOptions) -> Result<bool> {
    let solution = Solution::read(metadata)?;
    let suites = suites(metadata, &solution, &options.package);
    remove_tree(metadata)?;
    if options.steps {
        return try_steps(metadata, &solution, &options.stages, &suites);
    }
    let mut is_good = true;
    let all = std::iter::once(START).chain(solution.stages.iter().map(|stage| &*stage.name));
    let mut chosen: Vec<&str> = options.stages.iter().map(|name| &**name).collect();
    if chosen.is_empty() {
        chosen = all.chain([STUBS]).collect();
    }
    for name in chosen {
        let try_at = |at| try_tree(metadata, &solution, at, &suites, options.compile);
        is_good &= match name {
            START => try_at(None)?,
            STUBS => options.compile || try_stubs(metadata, &solution, &suites)?,
            name => try_at(Some(&solution.stage(name)?.name))?,
        };
    }
    if options.stages.is_empty() && !options.compile {
        is_good &= try_steps(metadata, &solution, &[], &suites)?;
    }
    Ok(is_good)
}

/// Empties the gate's tree. Other trees build in the same target folder, and while its files exist, cargo takes the programs
/// of one tree for those of another.
pub(super) fn remove_tree(metadata: &Metadata) -> Result<()> {
    files::write(&tree_root(metadata), &Files::new())
}

/// Tries the steps of the stages that begin with one of `prefixes`, or of those in `steps.toml` if there are none.
fn try_steps(
    metadata: &Metadata,
    solution: &Solution,
    prefixes: &[String],
    suites: &[Stage],
) -> Result<bool> {
    let listed = steps::Settings::read(&solution.files)?.stages;
    let mut chosen = Vec::new();
    for prefix in if prefixes.is_empty() { &listed } else { prefixes } {
        chosen.extend(solution.stages_of(prefix)?.into_iter().filter(|it| suites.contains(it)));
    }
    let mut is_good = true;
    for stage in &chosen {
        is_good &= steps::run(metadata, solution, stage)?;
    }
    let untried = solution.stages.iter().filter(|stage| !chosen.contains(stage));
    let untried: Vec<&str> = untried.map(|stage| &*stage.name).collect();
    if prefixes.is_empty() && !untried.is_empty() {
        crate::note(&format!("the steps of {} were not tried", untried.join(", ")));
    }
    Ok(is_good)
}

/// Returns the stages with the folders of these packages only; of all if none is named.
fn suites(metadata: &Metadata, solution: &Solution, packages: &[String]) -> Vec<Stage> {
    let is_meant = |folder: &PathBuf| {
        let is_named = |it: &&Package| metadata.folder(it) == folder && packages.contains(&it.name);
        packages.is_empty() || metadata.ours().any(|it| is_named(&it))
    };
    let mut stages = solution.stages.clone();
    stages.iter_mut().for_each(|stage| stage.folders.retain(is_meant));
    stages.retain(|stage| !stage.folders.is_empty());
    stages
}

fn try_tree(
    metadata: &Metadata,
    solution: &Solution,
    at: Option<&str>,
    suites: &[Stage],
    compile: bool,
) -> Result<bool> {
    let started = Instant::now();
    let name = at.unwrap_or(START);
    let built = build(metadata, name, &learner::tree(solution, at)?, suites, compile)?;
    if compile || !built.is_good {
        return Ok(built.is_good && built.complaints.is_empty());
    }
    let (mut passed, mut stopped, mut wrong) = (0, 0, 0);
    for program in &built.programs {
        let stage = stage_of(program);
        let is_done = at.is_some_and(|at| stage <= at);
        for test in suite::run(program, &[])? {
            let test_name = format!("{name}: {} {stage} {}", test.package, test.name);
            match (is_done, test.outcome) {
                (true, Outcome::Passed) => passed += 1,
                (false, Outcome::Todo(_)) => stopped += 1,
                (false, Outcome::Passed) => {
                    println!("{test_name}: passes before its stage is done");
                    wrong += 1;
                }
                (_, outcome) => {
                    println!("{test_name}: {outcome:?}");
                    wrong += 1;
                }
            }
        }
    }
    println!(
        "{name}: {passed} tests pass, {stopped} of later stages stop at a stub, {wrong} are wrong, {} s",
        started.elapsed().as_secs()
    );
    Ok(wrong == 0 && built.complaints.is_empty())
}

/// Runs each suite on the solution, and reports the stubs of its stage whose code has not run.
fn try_stubs(metadata: &Metadata, solution: &Solution, suites: &[Stage]) -> Result<bool> {
    let started = Instant::now();
    let (tree, stubs) = traced(solution)?;
    let built = build(metadata, STUBS, &tree, suites, false)?;
    if !built.is_good {
        return Ok(false);
    }
    let (mut reached, mut wrong) = (0, 0);
    // With only a part of a suite, nothing can be said about its stage.
    for stage in suites.iter().filter(|it| solution.stages.contains(it)) {
        let records = tempfile::tempdir()?;
        let folder = records.path().to_string_lossy();
        for program in built.programs.iter().filter(|it| stage_of(it) == stage.name) {
            let passes = suite::passes(program, &[(RECORDS, &folder)])?;
            ensure!(passes, "the suite of {} fails in {}", stage.name, program.package);
        }
        for (number, stub) in stubs.iter().enumerate().filter(|(_, it)| it.stage == stage.name) {
            if records.path().join(number.to_string()).exists() {
                reached += 1;
            } else {
                println!(
                    "{STUBS}: the suite of {} never runs {}, at {}",
                    stub.stage, stub.name, stub.at
                );
                wrong += 1;
            }
        }
    }
    let seconds = started.elapsed().as_secs();
    println!(
        "{STUBS}: {reached} are reached by the suite of their stage, {wrong} are not, {seconds} s"
    );
    Ok(wrong == 0)
}

/// Returns the tree after the last stage, with a statement that records each stub, and the stubs by number.
fn traced(solution: &Solution) -> Result<(Files, Vec<Todo>)> {
    let mut stubs = Vec::new();
    let mut traced = solution.clone();
    for marked in solution.marked() {
        let (file, marked) = marked?;
        let text = marked.traced(|stage, name, line| {
            let number = stubs.len();
            let at = format!("{}:{line}", file.display());
            stubs.push(Todo { stage: stage.to_owned(), name: name.to_owned(), at });
            format!(
                "{{ static ONCE: ::std::sync::Once = ::std::sync::Once::new(); ONCE.call_once(|| \
                 ::std::fs::write(::std::env::var({RECORDS:?}).unwrap() + \"/{number}\", []).unwrap()); }}"
            )
        });
        traced.files.insert(file.to_path_buf(), text.into_bytes());
    }
    let last = solution.stages.last().map(|stage| &*stage.name);
    Ok((learner::tree(&traced, last)?, stubs))
}

/// Writes a tree and builds its suites, or only checks that they `compile`. Prints what the compiler complains of.
fn build(
    metadata: &Metadata,
    name: &str,
    tree: &Files,
    suites: &[Stage],
    compile: bool,
) -> Result<Built> {
    let root = tree_root(metadata);
    files::write(&root, tree)?;
    let place = Place { metadata, root: &root, built: &metadata.target_directory };
    let suites: Vec<&Stage> = suites.iter().collect();
    let built = if compile { place.check()? } else { place.build(&suites, &[])? };
    if !built.complaints.is_empty() {
        built.complaints.iter().for_each(|complaint| print!("{complaint}"));
        println!("{name}: {} complaints of the compiler", built.complaints.len());
    }
    Ok(built)
}

fn tree_root(metadata: &Metadata) -> PathBuf {
    metadata.target_directory.join("course")
}

/// The stage whose suite a program belongs to.
fn stage_of(program: &Program) -> &str {
    program.name.trim_start_matches("stage_")
}
