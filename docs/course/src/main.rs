//! The course tool, `cargo course`: makes the course out of the source, and checks what no compiler does.
//!
//! - `arrows`: who depends on whom, compared with the table in `docs/course/arrows.toml`; and
//!   circles of files inside a crate
//! - `tidy`: the rules of the house about files, names and links
//! - `docs`: the commands in the README and the book, run and compared with what is printed there
//! - `mutants`: the tests, tried on each known bug, and on other designs that are right
//! - `start`, `progress`, `hint` and the rest of [`stages`]: what a learner uses
//! - `grade`: the original suites, run on a learner's code
//! - `gate`: whether the stages of the course fit together
//!
//! Every check exits with 1 if it found anything; what it found in a file begins with `file:line:`.
//! Nothing here changes the project's source but `mutants --book`, which writes a page of the book. Only `update` and
//! `skip` change a learner's tree.

#![expect(clippy::print_stdout, reason = "a program that reports to people")]

mod arrows;
mod docs;
mod files;
mod finding;
mod mutants;
mod programs;
mod stages;
mod tidy;
mod workspace;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

use finding::Finding;
use workspace::Metadata;

/// Makes the course out of the source, helps those who take it, and checks what no compiler does.
#[derive(Debug, Parser)]
#[command(name = "cargo course")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Compares who depends on whom with the table of allowed arrows, and finds circles of files
    Arrows,
    /// Checks the rules of the house about files, names and links
    Tidy,
    /// Runs the commands in the README and the book, and compares what they print
    Docs,
    /// Switches on each known bug, and demands that a test fails
    Mutants(mutants::Options),
    /// Makes a tree to learn in: stubs and suites
    Start(stages::StartOptions),
    /// Runs the suites of the stages, and says how far they are done
    Progress(stages::ProgressOptions),
    /// Runs the suite of the present stage whenever a file is saved
    Watch {
        /// The stage to begin with; the first that is not done if it is left out
        stage: Option<String>,
    },
    /// Helps with a stage, a little at a time
    Hint(stages::HintOptions),
    /// Fills in the stubs of a stage with the solution, and keeps your other work, which must be committed
    Skip {
        /// The stages, as in `1d` or `2a`
        #[arg(required = true)]
        stages: Vec<String>,
    },
    /// Takes corrections of the course into a learner's tree, and keeps the learner's work
    Update(stages::UpdateOptions),
    /// Runs a stage's suite with many seeds
    Check(stages::CheckOptions),
    /// Runs the original suites on the code of another learner's tree
    Grade(stages::GradeOptions),
    /// Shows what a stage adds to the one before, in the solution
    Diff {
        /// The stage, as in 2ab
        stage: String,
    },
    /// Lists the stages, and how many lines there are to write in each
    Stages,
    /// Tries for each stage that its tests are red before and green after
    Gate(stages::GateOptions),
}

fn main() -> Result<ExitCode> {
    let task = Arguments::parse().task;
    let metadata = Metadata::read()?;
    let good = match task {
        Task::Arrows => report("arrows", &arrows::check(&metadata)?),
        Task::Tidy => report("tidy", &tidy::check(&metadata)?),
        Task::Docs => docs::run(&metadata)?,
        Task::Mutants(options) => mutants::run(&metadata, &options)?,
        Task::Start(options) => done(stages::start(&metadata, &options)?),
        Task::Progress(options) => stages::progress(&metadata, &options)?,
        Task::Watch { stage } => done(stages::watch(&metadata, stage.as_deref())?),
        Task::Hint(options) => done(stages::hint(&metadata, &options)?),
        Task::Skip { stages } => done(stages::skip(&metadata, &stages)?),
        Task::Update(options) => stages::update(&metadata, &options)?,
        Task::Check(options) => stages::check(&metadata, &options)?,
        Task::Grade(options) => stages::grade(&metadata, &options)?,
        Task::Diff { stage } => done(stages::diff(&metadata, &stage)?),
        Task::Stages => done(stages::list(&metadata)?),
        Task::Gate(options) => stages::gate(&metadata, &options)?,
    };
    Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Informational tasks have no findings, so they always pass.
fn done((): ()) -> bool {
    true
}

/// Prints the findings; returns `true` if there are none.
fn report(task: &str, findings: &[Finding]) -> bool {
    for finding in findings {
        println!("{finding}");
    }
    match findings.len() {
        0 => println!("{task}: nothing found"),
        count => println!("{task}: {count} found"),
    }
    findings.is_empty()
}

/// Prints something that is worth knowing and no error.
fn note(text: &str) {
    println!("note: {text}");
}

/// Reports work in progress, apart from the results on the standard output.
#[expect(clippy::print_stderr, reason = "the standard output may be JSON")]
fn status(text: &str) {
    eprintln!("{text}");
}
