//! A learner's progress, derived from the tree and its suites alone, so there is no state to lose.

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};

use super::chapter;
use super::course::Course;
use super::report::{self, Report, State};
use super::solution::Stage;
use super::suite::{Place, Test};
use crate::workspace::Metadata;

/// The stages to report on, and the form of the report.
#[derive(Debug, Default, Args)]
pub(crate) struct ProgressOptions {
    /// Only these stages, as in `2` or `1a 1b`
    stages: Vec<String>,
    /// Print the results as JSON, with every test
    #[arg(long)]
    json: bool,
    /// Exit with status 1 unless all these stages pass; an optional one counts only if it is named in full
    #[arg(long)]
    strict: bool,
}

/// Reports on the tree around us; false if `--strict` is not satisfied.
pub(crate) fn run(metadata: &Metadata, options: &ProgressOptions) -> Result<bool> {
    run_at(Place::here(metadata), &Course::read(&metadata.workspace_root)?, options)
}

/// Reports on the tree at `place`; false if `--strict` is not satisfied.
pub(super) fn run_at(place: Place<'_>, course: &Course, options: &ProgressOptions) -> Result<bool> {
    let mut reports = Vec::new();
    for stage in course.select(&options.stages)? {
        let report = Report::of(place, course, stage)?;
        if !options.json {
            print(course, stage, &report);
        }
        reports.push((stage, report));
    }
    let is_required = |stage: &Stage| !stage.is_optional() || options.stages.contains(&stage.name);
    let open = reports.iter().filter(|(stage, report)| is_required(stage) && !report.is_passed());
    let open: Vec<_> = open.collect();
    let left_out = left_out(place, course);
    let next = open.iter().find(|(stage, _)| !left_out.contains(stage)).or(open.first());
    if options.json {
        let stages = reports.iter().map(|(stage, report)| to_json(course, stage, report));
        let stages: Vec<Value> = stages.collect();
        let next = next.map(|(stage, _)| &stage.name);
        println!("{:#}", json!({ "complete": open.is_empty(), "next": next, "stages": stages }));
    } else if let Some((stage, report)) = next {
        advise(course, stage, report);
    } else if !options.stages.is_empty() {
        println!("\nThese stages pass. `cargo course progress` shows the others.");
    } else {
        println!("\nAll that is required passes.");
    }
    Ok(open.is_empty() || !options.strict)
}

/// Returns the untouched stages of Project 0 if the learner has begun a later project, which does not need them.
pub(super) fn left_out<'a>(place: Place<'_>, course: &'a Course) -> Vec<&'a Stage> {
    let is_begun = |it: &Stage| {
        course.solved.contains(&it.name)
            || !course.stubs(&it.name).is_empty() && !course.is_untouched(&it.name, place.root)
    };
    let (mut first, later): (Vec<_>, Vec<_>) =
        course.stages.iter().partition(|stage| stage.name.starts_with('0'));
    let has_moved_on = later.into_iter().any(is_begun);
    first.retain(|stage| has_moved_on && !is_begun(stage));
    first
}

/// Prints the line of a stage.
pub(super) fn print(course: &Course, stage: &Stage, report: &Report) {
    let count = match report.tests.len() {
        0 => "-".to_owned(),
        tests => format!("{}/{tests}", report.passed()),
    };
    let origin = if course.solved.contains(&stage.name) { " (provided)" } else { "" };
    println!("{:<4} {:<8} {count:>6}  {}{origin}", stage.name, report.state, stage.title);
}

/// Prints the first problem of a stage, and where to find help.
pub(super) fn advise(course: &Course, stage: &Stage, report: &Report) {
    if let Some(test) = report.failing() {
        let why = report::complaint(stage, test).unwrap_or_default();
        println!("\n{}\n  {}", test.name, why.replace('\n', "\n  "));
    } else if let Some(stub) = &report.stub {
        println!("\n{stub}");
    } else if report.state == State::Broken {
        println!("\nIt does not compile.\n{}", report.error.as_deref().unwrap_or_default());
    }
    if let Some(page) = chapter::page(&course.files, &stage.name) {
        println!(
            "\nRead {}; run `make project{1}`; ask `cargo course hint {1}`.",
            page.display(),
            stage.name
        );
    }
}

fn to_json(course: &Course, stage: &Stage, report: &Report) -> Value {
    let test = |test: &Test| {
        let message = report::complaint(stage, test);
        let passed = message.is_none();
        json!({ "package": test.package, "name": test.name, "passed": passed, "message": message })
    };
    json!({
        "name": stage.name,
        "title": stage.title,
        "state": report.state,
        "optional": stage.is_optional(),
        "provided": course.solved.contains(&stage.name),
        "passed": report.passed(),
        "error": report.error,
        "tests": report.tests.iter().map(test).collect::<Vec<_>>(),
    })
}
