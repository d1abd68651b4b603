//! The suites: built once with all bugs in them, run many times.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead as _, BufReader};
use std::process::Child;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::weave::VARIABLE;
use super::woven::Woven;
use crate::programs::{Program, kill};
use crate::workspace::Metadata;

/// Prefix of the verdict on a bug that no test caught.
pub(crate) const NOT_CAUGHT: &str = "NOT CAUGHT";

/// The suites of stages, as cargo names several test programs.
pub(crate) const OF_STAGES: &str = "stage_*";

/// The result of running one or more programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// All tests passed: a bug that was on was not noticed.
    Passed,
    /// This test failed.
    Failed { program: String, test: String },
    /// The run timed out, which proves nothing.
    Hung { program: String },
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Passed => f.write_str(NOT_CAUGHT),
            Verdict::Failed { program, test } => write!(f, "caught by {program} {test}"),
            Verdict::Hung { program } => write!(f, "{NOT_CAUGHT}: {program} hangs"),
        }
    }
}

/// Builds the test programs of some packages in the woven copy, with these features; all, or those of a name.
pub(crate) fn build(
    metadata: &Metadata,
    woven: &Woven,
    packages: &BTreeSet<&str>,
    features: &[String],
    name: Option<&str>,
) -> Result<Vec<Program>> {
    let mut command = woven.cargo("test");
    command.arg("--no-run");
    command.args(packages.iter().flat_map(|package| ["--package", package]));
    command.args(features.iter().flat_map(|feature| ["--features", feature]));
    command.args(name.iter().flat_map(|name| ["--test", name]));
    let programs = Program::find(&woven.build(&mut command)?, metadata, woven.root())?;
    ensure!(!programs.is_empty(), "{packages:?} have no tests");
    Ok(programs)
}

impl Program {
    /// Runs the program, with a bug on if one is named, until its first test fails. `seconds` is
    /// how long it takes without a bug, if that is known. Returns also how long it took.
    pub(crate) fn run(&self, bug: Option<&str>, seconds: Option<f64>) -> Result<(Verdict, f64)> {
        let mut command = self.command();
        command.env_remove(VARIABLE);
        if let Some(bug) = bug {
            command.env(VARIABLE, bug);
        }
        let start = Instant::now();
        let mut child = command.spawn().with_context(|| self.name.clone())?;
        let verdict = self.watch(&mut child, start + limit(seconds))?;
        Ok((verdict, start.elapsed().as_secs_f64()))
    }

    /// Reads a program's output until it fails or exits, then stops it.
    fn watch(&self, child: &mut Child, deadline: Instant) -> Result<Verdict> {
        let stdout = child.stdout.take().context("no output to read")?;
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                // The receiver is gone once a test has failed.
                let _ = sender.send(line);
            }
        });
        let verdict = loop {
            match lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) => {
                    if let Some(test) = failed(&line) {
                        break Some(self.failed(test));
                    }
                }
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    break Some(Verdict::Hung { program: self.name.clone() });
                }
                Err(mpsc::RecvTimeoutError::Disconnected) => break None,
            }
        };
        if verdict.is_some() {
            kill(child.id())?;
        }
        let status = child.wait()?;
        Ok(match verdict {
            Some(verdict) => verdict,
            None if status.success() => Verdict::Passed,
            None => self.failed(&format!("({status})")),
        })
    }

    fn failed(&self, test: &str) -> Verdict {
        Verdict::Failed { program: self.name.clone(), test: test.to_owned() }
    }
}

/// Returns the time limit of a run, allowing for a bug that slows it down.
fn limit(seconds: Option<f64>) -> Duration {
    Duration::from_secs_f64(seconds.map_or(1200.0, |seconds| 60.0 + 20.0 * seconds))
}

/// The name of the test that a line says has failed.
fn failed(line: &str) -> Option<&str> {
    line.strip_prefix("test ")?.strip_suffix(" ... FAILED")
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::{Verdict, failed};
    use crate::programs::Program;

    /// Creates a shell script that acts as a test program. Another process writes it: if it were open for writing here,
    /// a child forked by a concurrent test would hold it open until exec, and running it would fail with "Text file
    /// busy".
    fn program(folder: &Path, script: &str) -> Program {
        let file = folder.join("program");
        let written = Command::new("sh")
            .args(["-c", "printf '#!/bin/sh\\n%s\\n' \"$2\" > \"$1\" && chmod +x \"$1\"", "sh"])
            .arg(&file)
            .arg(script)
            .status();
        assert!(written.unwrap().success());
        let (name, package) = ("stage_0".into(), "tinykv-x".into());
        Program { name, package, file, folder: folder.into() }
    }

    #[test]
    fn a_line_that_says_failed() {
        assert_eq!(failed("test a::b ... FAILED"), Some("a::b"));
        assert_eq!(failed("test a::b ... ok"), None);
        assert_eq!(failed("test result: FAILED. 1 passed; 1 failed"), None);
    }

    #[test]
    fn green_without_and_red_with_a_bug() {
        let folder = tempfile::tempdir().unwrap();
        let script = "test -z \"$TINYKV_MUTANT\" && exit 0\n\
                      echo \"test x ... ok\"; echo \"test y ... FAILED\"; exec cat /dev/zero";
        let program = program(folder.path(), script);
        assert_eq!(program.run(None, None).unwrap().0, Verdict::Passed);
        let (verdict, _) = program.run(Some("bug"), None).unwrap();
        assert_eq!(verdict.to_string(), "caught by stage_0 y");
    }

    #[test]
    fn a_program_that_dies_has_failed() {
        let folder = tempfile::tempdir().unwrap();
        let (verdict, _) = program(folder.path(), "exit 3").run(Some("bug"), None).unwrap();
        assert_eq!(verdict.to_string(), "caught by stage_0 (exit status: 3)");
    }
}
