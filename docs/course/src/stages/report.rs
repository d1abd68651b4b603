//! The result of one stage's suite.

use std::fmt;
use std::path::Path;

use anyhow::Result;
use serde::Serialize;

use super::chapter;
use super::course::Course;
use super::solution::Stage;
use super::suite::{self, Outcome, Place, Test, Todo};

/// Seeds used to distinguish a flaky test from a consistently failing one.
const SEEDS: [&str; 4] = ["101", "102", "103", "104"];

/// Where a stage stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    /// All its stubs are as they were given, so its suite was not built.
    New,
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

/// The result of a stage's suite.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) state: State,
    /// In the order in which the chapter names them. Empty if the suite did not run.
    pub(super) tests: Vec<Test>,
    /// The stub to write next.
    pub(super) stub: Option<Todo>,
    /// The first error of the compiler.
    pub(super) error: Option<String>,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_uppercase())
    }
}

impl Report {
    /// Like [`Report::run`], but builds nothing for a stage that the learner has not begun.
    pub(super) fn of(place: Place<'_>, course: &Course, stage: &Stage) -> Result<Report> {
        if !course.is_untouched(&stage.name, place.root) {
            return Report::run(place, course, stage);
        }
        let steps = chapter::steps(&course.files, &stage.name);
        let first = course.stubs(&stage.name).into_iter().min_by_key(|(file, stub)| {
            chapter::step_of(&steps, &stub.name, file).unwrap_or((usize::MAX, 0))
        });
        let stub = first.map(|(file, stub)| moved(stub, file, place));
        Ok(Report { state: State::New, tests: Vec::new(), stub, error: None })
    }

    /// Builds and runs the suite of a stage.
    pub(super) fn run(place: Place<'_>, course: &Course, stage: &Stage) -> Result<Report> {
        crate::status(&format!("Building the suite of {} ...", stage.name));
        let built = place.build(&[stage], &["--quiet"])?;
        if !built.is_good {
            let error = built.complaints.iter().find(|it| it.starts_with("error"));
            let error = error.map(|error| launcher::excerpt(error));
            return Ok(Report { state: State::Broken, tests: Vec::new(), stub: None, error });
        }
        let mut tests = Vec::new();
        let mut is_flaky = true;
        for program in &built.programs {
            let of = suite::run(program, &[])?;
            let has_stub = of.iter().any(|test| matches!(test.outcome, Outcome::Todo(_)));
            if !has_stub && of.iter().any(|test| matches!(test.outcome, Outcome::Failed(_))) {
                // Once is enough to know that it can pass.
                let passes = |seed| suite::passes(program, &[("SEED", seed)]).unwrap_or(false);
                is_flaky &= SEEDS.into_iter().any(passes);
            }
            tests.extend(of);
        }
        if let Some(page) = chapter::page(&course.files, &stage.name) {
            let text = String::from_utf8_lossy(&course.files[page]);
            tests.sort_by_key(|test| text.find(&format!("`{}`", test.name)).unwrap_or(usize::MAX));
        }
        let mut report = Report { state: state(&tests, is_flaky), tests, stub: None, error: None };
        if let Some(Test { outcome: Outcome::Todo(stub), .. }) = report.failing() {
            report.stub = Some(stub.clone());
        }
        Ok(report)
    }

    pub(super) fn is_passed(&self) -> bool {
        self.state == State::Pass
    }

    /// The number of tests that pass.
    pub(super) fn passed(&self) -> usize {
        self.tests.iter().filter(|test| test.outcome == Outcome::Passed).count()
    }

    /// The first test that does not pass.
    pub(super) fn failing(&self) -> Option<&Test> {
        self.tests.iter().find(|test| test.outcome != Outcome::Passed)
    }
}

/// Returns the reason that a test of a stage does not pass, or `None` if it passes.
pub(super) fn complaint(stage: &Stage, test: &Test) -> Option<String> {
    Some(match &test.outcome {
        Outcome::Passed => return None,
        Outcome::Todo(Todo { stage: later, name, at }) if *later > stage.name => {
            format!("your code calls {name} ({at}), which is written in {later}")
        }
        Outcome::Todo(todo) => todo.to_string(),
        Outcome::Failed(why) => why.clone(),
        Outcome::Hung => "it had not ended after three minutes".to_owned(),
    })
}

fn state(tests: &[Test], is_flaky: bool) -> State {
    let has = |wanted: fn(&Outcome) -> bool| tests.iter().any(|test| wanted(&test.outcome));
    if has(|it| matches!(it, Outcome::Todo(_))) {
        State::Todo
    } else if has(|it| *it == Outcome::Hung) {
        State::Timeout
    } else if has(|it| matches!(it, Outcome::Failed(_))) {
        if is_flaky { State::Flaky } else { State::Fail }
    } else {
        State::Pass
    }
}

/// Corrects the line of a stub, which the code of earlier stages may have moved.
fn moved(mut stub: Todo, file: &Path, place: Place<'_>) -> Todo {
    let text = std::fs::read_to_string(place.root.join(file)).unwrap_or_default();
    let call = format!("(\"{}: {}\")", stub.stage, stub.name);
    if let Some(index) = text.lines().position(|line| line.ends_with(&call)) {
        stub.at = format!("{}:{}", file.display(), index + 1);
    }
    stub
}
