//! Tries the tree after each step of a chapter: exactly the tests that the chapter names must pass.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use super::build;
use crate::files::Files;
use crate::stages::chapter::{self, Step};
use crate::stages::learner;
use crate::stages::markers::{Marked, Part};
use crate::stages::solution::{Solution, Stage};
use crate::stages::suite::{self, Outcome, Test};
use crate::workspace::Metadata;

/// The settings of this check.
const FILE: &str = "docs/course/steps.toml";

/// The contents of [`FILE`].
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    /// The stages whose steps a whole run of the gate tries.
    pub(super) stages: Vec<String>,
    /// By stage and stub: the expression that the chapter lets the reader use until the stub's step.
    #[serde(default)]
    interim: BTreeMap<String, BTreeMap<String, String>>,
    /// By stage: tests that may pass before their step, by an interim body or by a function that the step only extends.
    #[serde(default)]
    accidental: BTreeMap<String, Vec<String>>,
}

impl Settings {
    pub(super) fn read(files: &Files) -> Result<Settings> {
        let text = files.get(Path::new(FILE)).context(FILE)?;
        toml::from_str(std::str::from_utf8(text)?).context(FILE)
    }

    /// Replaces the stubs of a file that have an interim body.
    fn fill(&self, stage: &str, text: String) -> String {
        let bodies = self.interim.get(stage).into_iter().flatten();
        bodies.fold(text, |text, (stub, body)| {
            text.replace(&format!("todo!(\"{stage}: {stub}\")"), body)
        })
    }
}

/// Tries the steps of one stage; true if the chapter is right about all of them.
pub(super) fn run(metadata: &Metadata, solution: &Solution, stage: &Stage) -> Result<bool> {
    let name = &*stage.name;
    let settings = Settings::read(&solution.files)?;
    let steps = chapter::steps(&solution.files, name);
    let mut sources = solution.marked().collect::<Result<Vec<_>>>()?;
    sources.retain(|(_, marked)| marked.stages().any(|it| it == name));
    let unplaced = unplaced(&steps, name, &sources);
    unplaced.iter().for_each(|stub| println!("{name}: no step asks for the stub {stub}"));
    if !unplaced.is_empty() {
        return Ok(false);
    }
    let before = solution.stages.iter().rev().find(|it| it.name < stage.name);
    let mut tree = learner::tree(solution, before.map(|it| &*it.name))?;
    let mut is_good = true;
    for index in 0..steps.len() {
        for (file, marked) in &sources {
            let text = marked.with(|part| {
                part.stage() < name || part.stage() == name && step_of(&steps, part, file) <= index
            });
            tree.insert(file.to_path_buf(), settings.fill(name, text).into_bytes());
        }
        let label = format!("{name} step {}", index + 1);
        let built = build(metadata, &label, &tree, std::slice::from_ref(stage), false)?;
        if !built.is_good {
            return Ok(false);
        }
        let tests = built.programs.iter().map(|program| suite::run(program, &[]));
        let tests = tests.collect::<Result<Vec<_>>>()?.concat();
        let accidental = settings.accidental.get(name).map_or(&[][..], Vec::as_slice);
        let wrong = compare(&steps, index, &tests, accidental);
        wrong.iter().for_each(|what| println!("{label}: {what}"));
        let passed = tests.iter().filter(|test| test.outcome == Outcome::Passed).count();
        println!("{label}: {passed} of {} tests pass, {} are wrong", tests.len(), wrong.len());
        is_good &= wrong.is_empty() && built.complaints.is_empty();
    }
    Ok(is_good)
}

/// Returns the stubs of a stage that no step asks for.
fn unplaced<'a>(
    steps: &[Step],
    stage: &'a str,
    sources: &'a [(&Path, Marked<'_>)],
) -> BTreeSet<&'a str> {
    let of_file = |(file, marked): &'a (&Path, Marked<'_>)| {
        marked.stubs(stage).filter(|stub| chapter::step_of(steps, stub, file).is_none())
    };
    sources.iter().flat_map(of_file).collect()
}

/// Returns the index of the step in which a part of the stage's code is written.
fn step_of(steps: &[Step], part: &Part, file: &Path) -> usize {
    let step = match (part.stub(), part.changed()) {
        (Some(stub), _) => chapter::step_of(steps, stub, file).map(|(index, _)| index),
        (None, Some(function)) => steps.iter().position(|step| step.mentions(function)),
        // A field or a helper does nothing until a function uses it.
        (None, None) => Some(0),
    };
    step.unwrap_or(steps.len() - 1)
}

/// Lists the differences between a step's results and what its chapter says.
fn compare(steps: &[Step], index: usize, tests: &[Test], accidental: &[String]) -> Vec<String> {
    let names: Vec<String> = tests.iter().map(|test| test.name.clone()).collect();
    let green = chapter::green(steps, index, &names);
    let unknown = steps[index].unknown_tests(&names).into_iter();
    let unknown = unknown.map(|name| format!("the suite has no test `{name}`"));
    let wrong = tests.iter().filter_map(|test| {
        let name = &test.name;
        match (green.contains(&**name), &test.outcome) {
            (true, Outcome::Passed) => None,
            (false, Outcome::Passed) if accidental.iter().any(|it| chapter::matches(it, name)) => {
                None
            }
            (false, Outcome::Passed) => Some(format!("{name} passes, but is not listed so far")),
            (true, outcome) => Some(format!("{name} is listed, but does not pass: {outcome:?}")),
            (false, Outcome::Hung) => Some(format!("{name} hangs")),
            (false, _) => None,
        }
    });
    unknown.chain(wrong).collect()
}
