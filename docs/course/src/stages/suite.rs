//! Builds and runs the suites of stages, and collects each test's result.
//!
//! A test that reaches a stub is told apart from a failing one: the stub panics with `not yet implemented: 2ab:
//! Raft::propose`, which names what is left to write.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::lean;
use super::solution::Stage;
use crate::programs::Program;
use crate::workspace::{Metadata, cargo};

/// Time limits for a suite, and then for each test that it left unfinished.
const LIMIT: Duration = Duration::from_secs(300);
const TEST_LIMIT: Duration = Duration::from_secs(180);

/// The result of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    /// It reached a stub.
    Todo(Todo),
    /// With the place and the message of its panic.
    Failed(String),
    /// It had not ended in time.
    Hung,
}

/// A stub that a test reached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Todo {
    pub(crate) stage: String,
    /// The function.
    pub(crate) name: String,
    /// Its file and line.
    pub(crate) at: String,
}

/// A test that was run.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    /// The package of the suite.
    pub(crate) package: String,
    pub(crate) name: String,
    pub(crate) outcome: Outcome,
}

/// Where suites are built: a tree, and a folder for what is built.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place<'a> {
    pub(crate) metadata: &'a Metadata,
    pub(crate) root: &'a Path,
    pub(crate) built: &'a Path,
}

/// The result of building a tree.
#[derive(Debug)]
pub(crate) struct Built {
    pub(crate) programs: Vec<Program>,
    /// Warnings and errors, as cargo prints them.
    pub(crate) complaints: Vec<String>,
    pub(crate) is_good: bool,
}

impl fmt::Display for Todo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} is left to write, at {}", self.stage, self.name, self.at)
    }
}

impl<'a> Place<'a> {
    /// The tree around us.
    pub(super) fn here(metadata: &'a Metadata) -> Place<'a> {
        Place { metadata, root: &metadata.workspace_root, built: &metadata.target_directory }
    }

    /// Builds the suites of some stages.
    pub(crate) fn build(&self, stages: &[&Stage], arguments: &[&str]) -> Result<Built> {
        self.cargo(&["test", "--no-run"], stages, arguments)
    }

    /// Sees that the whole tree compiles, with its tests, examples and benches, without making programs.
    pub(crate) fn check(&self) -> Result<Built> {
        self.cargo(&["check"], &[], &["--all-targets"])
    }

    fn cargo(&self, subcommand: &[&str], stages: &[&Stage], arguments: &[&str]) -> Result<Built> {
        let mut command = Command::new(cargo());
        command.args(subcommand).args(["--message-format", "json"]).args(arguments);
        command.args(lean::argument(stages));
        command.arg("--target-dir").arg(self.built).current_dir(self.root);
        let folders: BTreeSet<&Path> =
            stages.iter().flat_map(|stage| &stage.folders).map(|it| &**it).collect();
        let folders_of =
            self.metadata.ours().filter(|it| folders.contains(self.metadata.folder(it)));
        command.args(folders_of.flat_map(|package| ["--package", &*package.name]));
        command
            .args(stages.iter().flat_map(|it| ["--test".to_owned(), format!("stage_{}", it.name)]));
        let output = command.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
        let lines = String::from_utf8_lossy_owned(output.stdout);
        let messages: Vec<serde_json::Value> =
            lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let complaints = messages.iter().filter_map(|it| it["message"]["rendered"].as_str());
        Ok(Built {
            programs: Program::find(&messages, self.metadata, self.root)?,
            complaints: complaints.map(str::to_owned).collect(),
            is_good: output.status.success(),
        })
    }
}

/// Runs all tests of a program, with these variables in its environment.
///
/// A test may abort the whole program, or hang; the unfinished tests are then run one by one.
pub(crate) fn run(program: &Program, variables: &[(&str, &str)]) -> Result<Vec<Test>> {
    let (_, text) = program.run(&[], variables, LIMIT)?;
    let mut tests = Vec::new();
    for name in &program.tests()? {
        let outcome = match outcome(&text, name) {
            Some(outcome) => outcome,
            None => {
                let arguments = ["--exact", name, "--nocapture"];
                let (status, text) = program.run(&arguments, variables, TEST_LIMIT)?;
                match status {
                    None => todo(&text).map_or(Outcome::Hung, Outcome::Todo),
                    Some(status) if status.success() => Outcome::Passed,
                    Some(_) => judge(&text),
                }
            }
        };
        tests.push(Test { package: program.package.clone(), name: name.to_owned(), outcome });
    }
    Ok(tests)
}

/// Returns whether all tests of a program pass with these variables in its environment.
pub(crate) fn passes(program: &Program, variables: &[(&str, &str)]) -> Result<bool> {
    let (status, _) = program.run(&[], variables, LIMIT)?;
    Ok(status.is_some_and(|status| status.success()))
}

/// Finds the result of a test in the output of its whole program, if it was run.
fn outcome(text: &str, name: &str) -> Option<Outcome> {
    let ended = text.lines().find_map(|line| {
        let rest = line.strip_prefix("test ")?.strip_prefix(name)?;
        let plain = rest.strip_prefix(" ... ");
        plain.or_else(move || rest.strip_prefix(" - should panic ... "))
    });
    match ended? {
        "ok" => Some(Outcome::Passed),
        "FAILED" => {
            let start = text.find(&format!("---- {name} stdout ----"))?;
            let said = text[start..].lines().skip(1);
            let is_end = |line: &str| line.starts_with("---- ") || line == "failures:";
            let said: Vec<&str> = said.take_while(|line| !is_end(line)).collect();
            Some(judge(&said.join("\n")))
        }
        _ => None,
    }
}

/// Returns the reason for a test's failure, cut to a screen.
fn judge(said: &str) -> Outcome {
    if let Some(todo) = todo(said) {
        return Outcome::Todo(todo);
    }
    let text = match said.split_once("panicked at ") {
        // The place joins the first line of the message.
        Some((_, panic)) => panic.replacen('\n', " ", 1),
        None => said.to_owned(),
    };
    let lines: Vec<&str> = text.lines().filter(|it| !it.starts_with("note: run with")).collect();
    match launcher::excerpt(&lines.join("\n")) {
        why if why.is_empty() => Outcome::Failed("it failed without a message".to_owned()),
        why => Outcome::Failed(why),
    }
}

/// The first stub that was reached.
fn todo(said: &str) -> Option<Todo> {
    let lines: Vec<&str> = said.lines().collect();
    lines.iter().enumerate().find_map(|(at, line)| {
        let (_, what) = line.split_once("not yet implemented: ")?;
        let (stage, name) = what.split_once(": ")?;
        let place = lines[..=at].iter().rev().find_map(|line| line.split_once("panicked at "));
        let place = place.map_or("", |(_, place)| place).trim_end_matches(':');
        let place = place.rsplit_once(':').map_or(place, |(place, _)| place);
        Some(Todo { stage: stage.to_owned(), name: name.to_owned(), at: place.to_owned() })
    })
}

#[cfg(test)]
mod tests {
    use super::{Outcome, outcome};

    const OUTPUT: &str = "\
test good ... ok
test a::stub ... FAILED
test wrong ... FAILED

failures:

---- a::stub stdout ----

thread 'a::stub' (7) panicked at raft/src/election.rs:12:9:
not yet implemented: 2aa: Raft::campaign
note: run with

---- wrong stdout ----

thread 'wrong' (8) panicked at raft/tests/stage_2aa.rs:20:5:
assertion failed: is_leader
  in term 2

failures:
    wrong
";

    #[test]
    fn a_stub_is_no_failure() {
        assert_eq!(outcome(OUTPUT, "good"), Some(Outcome::Passed));
        let Some(Outcome::Todo(todo)) = outcome(OUTPUT, "a::stub") else { panic!("no stub") };
        assert_eq!(
            todo.to_string(),
            "2aa: Raft::campaign is left to write, at raft/src/election.rs:12"
        );
        let wrong =
            "raft/tests/stage_2aa.rs:20:5: assertion failed: is_leader\n  in term 2".to_owned();
        assert_eq!(outcome(OUTPUT, "wrong"), Some(Outcome::Failed(wrong)));
        assert_eq!(outcome(OUTPUT, "another"), None);
    }
}
