//! A learner's progress, derived from suite results alone, so there is no state to lose.

use std::fmt;

use anyhow::Result;

use super::chapter::page;
use super::solution::{Solution, Stage};
use super::suite::{self, Outcome, Place, Test};
use crate::workspace::Metadata;

/// Seeds used to distinguish a flaky test from a consistently failing one.
const SEEDS: [&str; 4] = ["101", "102", "103", "104"];

/// Where a stage stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Pass,
    /// A stub was reached.
    Todo,
    Fail,
    /// The failing tests pass with some seeds.
    Flaky,
    /// A test had not ended in time.
    Timeout,
    /// It does not compile.
    Broken,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            State::Pass => "PASS",
            State::Todo => concat!("TO", "DO"),
            State::Fail => "FAIL",
            State::Flaky => "FLAKY",
            State::Timeout => "TIMEOUT",
            State::Broken => "BROKEN",
        })
    }
}

/// The result of a stage's suite.
#[derive(Debug)]
pub(super) struct Report {
    state: State,
    passed: usize,
    tests: usize,
    /// The first test that does not pass, and why; or the first error of the compiler.
    first: Option<(String, String)>,
}

impl Report {
    pub(super) fn is_passed(&self) -> bool {
        self.state == State::Pass
    }

    /// The first test that does not pass.
    pub(super) fn failing(&self) -> Option<&str> {
        self.first.as_ref().map(|(test, _)| &**test)
    }
}

/// Prints a table of the stages whose names begin with `prefix`, and what comes next.
pub(crate) fn run(metadata: &Metadata, prefix: &str) -> Result<()> {
    let solution = Solution::read(metadata)?;
    let mut next = None;
    for stage in solution.stages_of(prefix)? {
        let report = of(metadata, stage)?;
        print(stage, &report);
        let is_skipped = stage.is_optional() && stage.name != prefix;
        if !report.is_passed() && !is_skipped && next.is_none() {
            next = Some((stage, report));
        }
    }
    match next {
        Some((stage, report)) => advise(&solution, stage, &report),
        None => println!("\nAll that is required passes."),
    }
    Ok(())
}

/// Prints the line of a stage.
pub(super) fn print(stage: &Stage, report: &Report) {
    let count = format!("{}/{}", report.passed, report.tests);
    println!("{:<4} {:<8} {count:>6}  {}", stage.name, report.state, stage.title);
}

/// Says what to look at.
pub(super) fn advise(solution: &Solution, stage: &Stage, report: &Report) {
    if let Some((test, why)) = &report.first {
        println!("\n{test}\n  {why}");
    }
    if let Some(page) = page(&solution.files, &stage.name) {
        println!(
            "\nRead {}; run `make project{1}`; ask `cargo course hint {1}`.",
            page.display(),
            stage.name
        );
    }
}

/// Builds and runs the suite of a stage in the tree around us.
pub(super) fn of(metadata: &Metadata, stage: &Stage) -> Result<Report> {
    let (root, built) = (&*metadata.workspace_root, &*metadata.target_directory);
    println!("Building the suite of {}, which takes minutes the first time ...", stage.name);
    let built = Place { metadata, root, built }.build(&[stage], &["--quiet"])?;
    if !built.is_good {
        let errors = built.complaints.iter().find(|it| it.starts_with("error"));
        let first = errors.map(|error| ("It does not compile".to_owned(), error.trim().to_owned()));
        return Ok(Report { state: State::Broken, passed: 0, tests: 0, first });
    }
    let mut tests = Vec::new();
    let mut is_flaky = true;
    for program in &built.programs {
        let of = suite::run(program, &[])?;
        if of.iter().any(|test| matches!(test.outcome, Outcome::Failed(_))) {
            // Once is enough to know that it can pass.
            let passes = |seed| suite::passes(program, &[("SEED", seed)]).unwrap_or(false);
            is_flaky &= SEEDS.into_iter().any(passes);
        }
        tests.extend(of);
    }
    let has = |wanted: fn(&Outcome) -> bool| tests.iter().any(|test| wanted(&test.outcome));
    let state = if has(|it| matches!(it, Outcome::Todo(_))) {
        State::Todo
    } else if has(|it| *it == Outcome::Hung) {
        State::Timeout
    } else if has(|it| matches!(it, Outcome::Failed(_))) {
        if is_flaky { State::Flaky } else { State::Fail }
    } else {
        State::Pass
    };
    let passed = tests.iter().filter(|test| test.outcome == Outcome::Passed).count();
    Ok(Report {
        state,
        passed,
        tests: tests.len(),
        first: tests.iter().find_map(|test| complaint(stage, test)),
    })
}

/// A test of a stage that does not pass, and why.
fn complaint(stage: &Stage, test: &Test) -> Option<(String, String)> {
    let why = match &test.outcome {
        Outcome::Passed => return None,
        Outcome::Todo(todo) if todo.stage > stage.name => {
            format!(
                "your code calls {} ({}), which is written in {}",
                todo.name, todo.at, todo.stage
            )
        }
        Outcome::Todo(todo) => todo.to_string(),
        Outcome::Failed(why) => why.clone(),
        Outcome::Hung => "it had not ended after a minute".to_owned(),
    };
    Some((test.name.clone(), why))
}
