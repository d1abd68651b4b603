//! Tries the tests on bugs on purpose: each must make one fail.
//!
//! A crate lists its bugs in `mutants.toml`: a sentence, the text of the source that the bug
//! replaces, and what stands there instead. The source itself knows nothing of them. They are woven
//! into a copy of the workspace, all at once, each behind a switch that the environment variable
//! `TINYKV_MUTANT` turns on; so one build serves all of them.
//!
//! Each test runs without a bug, and must pass; this also shows which bugs it reaches. Then tests run with each bug,
//! the most promising first, until one fails. A bug with a stage must be noticed by the suite of that stage, which is
//! what a learner has. A bug that no test notices makes the whole run fail, as does one that only makes tests hang: a
//! time limit is not a verdict.
//!
//! In a learner's tree the bugs are woven into the packed solution, and the learner's own tests are tried on
//! them beside the suite of the stage.
//!
//! With `--stubs`, the mutants are generated from the solution of a stage's stubs instead: see [`stubs`].
//!
//! `cargo course tidy` compares the lists with the source, so that a change of the source cannot leave
//! a bug without its place, and a bug in a learner's code cannot be left without a stage.

mod list;
mod page;
mod simulator;
mod stubs;
mod suite;
mod weave;
mod woven;

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::Args;
use rayon::prelude::*;

use crate::programs::Program;
use crate::stages::{self, Tested};
use crate::workspace::{Metadata, Package};
use list::Bug;
use simulator::Simulator;
use suite::{Test, Verdict, try_bug};
use woven::Woven;

pub(crate) use woven::{Lists, Misfit};

/// What to try.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Only the bugs of these packages, as in `-p tinykv-engine`; with `--stubs`, only their suites
    #[arg(short, long)]
    package: Vec<String>,
    /// Only the bugs of these names, or of these stages
    names: Vec<String>,
    /// The bugs in code that only this feature builds, instead of the others
    #[arg(long)]
    with: Option<String>,
    /// List the bugs, and run nothing
    #[arg(long)]
    list: bool,
    /// Try the suites of the stages alone, and print which of them notice
    #[arg(long)]
    stages: bool,
    /// Search this many seeds of a simulator, instead of running the suites
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// The simulator that is searched
    #[arg(long, value_enum, default_value_t, requires = "seeds")]
    simulator: Simulator,
    /// Write the copy with the bugs in it, see that it compiles, and print its folder
    #[arg(long)]
    weave: bool,
    /// Try other designs that are right, with which the suites of the stages must pass
    #[arg(long)]
    designs: bool,
    /// Write into the book which test notices each bug of a stage: of all stages, or of those that are named
    #[arg(long, conflicts_with_all = ["package", "with"])]
    book: bool,
    /// Mutate the solution of these stages' stubs, as in `4a,4b`, and run their suites; NAMES then choose stages or functions
    #[arg(long, value_name = "STAGE", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["with", "stages", "seeds", "weave", "designs", "book"])]
    stubs: Vec<String>,
    /// Try only a random sample of this many viable mutants for each stage
    #[arg(long, value_name = "N", requires = "stubs")]
    sample: Option<usize>,
    /// The seed that chooses the sample
    #[arg(long, value_name = "N", default_value_t = 0, requires = "sample")]
    seed: u64,
}

/// The bugs of one crate that are tried.
struct Chosen<'a> {
    package: &'a Package,
    bugs: Vec<(&'a str, &'a Bug)>,
}

/// A bug and its verdict.
struct Tried {
    /// The short name of its package.
    package: String,
    name: String,
    bug: Bug,
    /// The test that notices, in words.
    verdict: String,
    is_caught_by_own: bool,
}

impl Tried {
    fn is_caught(&self) -> bool {
        !self.verdict.starts_with(suite::NOT_CAUGHT)
    }
}

/// Tries all bugs that the options name; true if each was caught.
pub(crate) fn run(metadata: &Metadata, options: &Options) -> Result<bool> {
    let started = Instant::now();
    let Tested { tree, lists, has_own } = stages::tested(metadata)?;
    let lists = Lists::read(metadata, &lists)?;
    if !options.stubs.is_empty() {
        ensure!(!has_own, "`--stubs` needs the solution's tree, and this is a learner's");
        return stubs::run(metadata, &tree, &lists, options);
    }
    let chosen = choose(metadata, &lists, options);
    ensure!(
        !chosen.is_empty(),
        "no bug of this name; `cargo course mutants --list` names them all"
    );
    if options.list {
        for (of, name, bug) in each(&chosen) {
            let stage = bug.stage.as_deref().unwrap_or("-");
            println!("{:<14} {name:<32} {stage:<4} {}", of.package.short(), bug.story);
        }
        return Ok(true);
    }
    let woven = Woven::write(metadata, tree, &lists)?;
    if options.weave {
        woven.check(metadata)?;
        println!("{}", woven.root().display());
        return Ok(true);
    }
    if let Some(seeds) = options.seeds {
        let bugs = each(&chosen).map(|(_, name, bug)| (name, bug));
        options.simulator.search(&woven, bugs, seeds)?;
        return Ok(true);
    }
    if options.designs {
        return try_designs(metadata, &woven, &lists, options);
    }
    let programs = build_programs(metadata, &woven, &chosen, options, has_own)?;
    let tests = suite::survey(programs.iter(), None)?;
    let red = tests.iter().filter(|test| !test.passes).count();
    println!("without a bug: {} tests pass, {red} fail", tests.len() - red);
    let bugs = each(&chosen).par_bridge();
    let tried = bugs.map(|(of, name, bug)| judge(of.package, name, bug, &tests, options, has_own));
    let mut tried = tried.collect::<Result<Vec<Tried>>>()?;
    tried.sort_by(|a, b| (&a.package, &a.name).cmp(&(&b.package, &b.name)));
    let survived = tried.iter().filter(|it| !it.is_caught()).count();
    let seconds = started.elapsed().as_secs();
    println!("mutants: {} caught, {survived} not caught, in {seconds} s", tried.len() - survived);
    if has_own {
        let own = tried.iter().filter(|it| it.is_caught_by_own).count();
        println!("your own tests catch {own} of {}", tried.len());
    }
    if options.book {
        page::write(metadata, &lists, &tried, !options.names.is_empty())?;
    }
    Ok(survived == 0 && red == 0)
}

/// Chooses the bugs that the options name.
fn choose<'a>(metadata: &'a Metadata, lists: &'a Lists, options: &Options) -> Vec<Chosen<'a>> {
    let is_wanted = |package: &Package| match (options.package.is_empty(), options.seeds) {
        (true, Some(_)) => options.simulator.packages().contains(&&*package.name),
        (true, None) => true,
        (false, _) => options.package.contains(&package.name),
    };
    let mut chosen = Vec::new();
    for (package, list) in &lists.all {
        let Some(package) = metadata.ours().find(|it| is_wanted(it) && it.name == *package) else {
            continue;
        };
        let is_named = |name: &String, bug: &Bug| {
            let names = |it: &String| options.names.is_empty() || options.names.contains(it);
            bug.stage.as_ref().is_some_and(names) || !options.book && names(name)
        };
        let bugs =
            list.bugs.iter().filter(|(name, bug)| bug.with == options.with && is_named(name, bug));
        let bugs: Vec<_> = bugs.map(|(name, bug)| (name.as_str(), bug)).collect();
        if !bugs.is_empty() {
            chosen.push(Chosen { package, bugs });
        }
    }
    chosen
}

/// The bugs one by one.
fn each<'a>(chosen: &'a [Chosen<'a>]) -> impl Iterator<Item = (&'a Chosen<'a>, &'a str, &'a Bug)> {
    chosen.iter().flat_map(|of| of.bugs.iter().map(move |(name, bug)| (of, *name, *bug)))
}

/// Builds the programs that the bugs need, all at once.
fn build_programs(
    metadata: &Metadata,
    woven: &Woven,
    chosen: &[Chosen<'_>],
    options: &Options,
    has_own: bool,
) -> Result<Vec<Program>> {
    let packages: BTreeSet<&str> =
        each(chosen).flat_map(|(of, _, bug)| suites(of.package, bug)).collect();
    let mut features: Vec<String> = Vec::new();
    if let Some(feature) = &options.with {
        features.extend(packages.iter().map(|package| format!("{package}/{feature}")));
    }
    let is_of_stages = !has_own && each(chosen).all(|(_, _, bug)| bug.stage.is_some());
    let only = is_of_stages.then_some(suite::OF_STAGES);
    let mut programs = suite::build(metadata, woven, &packages, &features, only)?;
    programs.retain(|program| {
        has_own && !program.name.starts_with("stage_")
            || each(chosen).any(|(of, _, bug)| is_asked(program, of.package, bug, options))
    });
    Ok(programs)
}

/// Tries one bug, and prints the verdict. With `has_own`, a learner's own tests are tried too.
fn judge(
    package: &Package,
    name: &str,
    bug: &Bug,
    tests: &[Test<'_>],
    options: &Options,
    has_own: bool,
) -> Result<Tried> {
    let asked = tests.iter().filter(|it| is_asked(it.program, package, bug, options));
    let verdict = match options.stages {
        true => noticing(name, &asked.collect::<Vec<_>>())?,
        false => try_bug(name, asked)?.to_string(),
    };
    println!("{:<8} {name:<32} {verdict}", package.short());
    let own = tests.iter().filter(|it| has_own && !it.program.name.starts_with("stage_"));
    let own = try_bug(name, own)?;
    if own != Verdict::Passed {
        println!("{:<8} {name:<32} {own}, your own", package.short());
    }
    Ok(Tried {
        package: package.short().to_owned(),
        name: name.to_owned(),
        bug: bug.clone(),
        verdict,
        is_caught_by_own: own != Verdict::Passed,
    })
}

/// Runs the suites of the stages with each design that is not ours; true if they all pass.
fn try_designs(
    metadata: &Metadata,
    woven: &Woven,
    lists: &Lists,
    options: &Options,
) -> Result<bool> {
    let is_wanted = |name: &String| options.names.is_empty() || options.names.contains(name);
    let designs = lists.all.iter().flat_map(|(_, list)| &list.designs);
    let designs: Vec<_> = designs.filter(|(name, _)| is_wanted(name)).collect();
    let packages: BTreeSet<&str> =
        designs.iter().flat_map(|(_, it)| &it.suites).map(String::as_str).collect();
    let programs = suite::build(metadata, woven, &packages, &[], Some(suite::OF_STAGES))?;
    let mut failed = 0;
    for (name, design) in &designs {
        let suites = programs.iter().filter(|it| design.suites.contains(&it.package));
        for program in suites {
            let tests = suite::survey([program].into_iter(), Some(name))?;
            let passes = tests.iter().all(|test| test.passes);
            let said = if passes { "passes" } else { "FAILS" };
            println!("{name:<26} {:<14} {:<10} {said}", program.package, program.name);
            failed += usize::from(!passes);
        }
    }
    println!("designs: {} of others, {failed} suites refuse one", designs.len());
    Ok(failed == 0)
}

/// The packages whose tests must notice a bug.
fn suites<'a>(package: &'a Package, bug: &'a Bug) -> Vec<&'a str> {
    match bug.suites.is_empty() {
        true => vec![&package.name],
        false => bug.suites.iter().map(String::as_str).collect(),
    }
}

/// Whether a program is one of those that must notice a bug.
fn is_asked(program: &Program, package: &Package, bug: &Bug, options: &Options) -> bool {
    let is_wanted = match (&bug.stage, program.name.strip_prefix("stage_")) {
        (_, of) if options.stages => of.is_some(),
        (Some(stage), of) => of == Some(stage),
        (None, _) => true,
    };
    is_wanted && suites(package, bug).contains(&program.package.as_str())
}

/// Runs the tests of each program with one bug enabled, and returns the verdict of each that catches it.
fn noticing(name: &str, tests: &[&Test<'_>]) -> Result<String> {
    let mut verdicts = Vec::new();
    for file in tests.iter().map(|it| &it.program.file).collect::<BTreeSet<_>>() {
        let verdict = try_bug(name, tests.iter().copied().filter(|it| it.program.file == *file))?;
        if let Verdict::Failed { program, test } = verdict {
            verdicts.push(format!("{program} {test}"));
        }
    }
    verdicts.sort();
    Ok(if verdicts.is_empty() { suite::NOT_CAUGHT.to_owned() } else { verdicts.join("; ") })
}
