//! The suites: built once with all bugs in them, run many times.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rayon::prelude::*;

use super::weave::{REACHED, VARIABLE};
use super::woven::Woven;
use crate::programs::Program;
use crate::workspace::Metadata;

/// Prefix of the verdict on a bug that no test caught.
pub(crate) const NOT_CAUGHT: &str = "NOT CAUGHT";

/// The suites of stages, as cargo names several test programs.
pub(crate) const OF_STAGES: &str = "stage_*";

/// Time limit of a test whose duration is not known yet.
const LIMIT: Duration = Duration::from_secs(1200);

/// Number of tests that may hang with a bug before the search for one that fails is given up.
const HANGS_MAX: usize = 3;

/// The result of running tests with a bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// All tests passed: a bug that was on was not noticed.
    Passed,
    /// This test failed.
    Failed { program: String, test: String },
    /// This test timed out, which proves nothing.
    Hung { program: String, test: String },
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Passed => f.write_str(NOT_CAUGHT),
            Verdict::Failed { program, test } => write!(f, "caught by {program} {test}"),
            Verdict::Hung { program, test } => write!(f, "{NOT_CAUGHT}: {program} {test} hangs"),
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

/// A test, with the observations of one run.
#[derive(Debug)]
pub(crate) struct Test<'a> {
    pub(crate) program: &'a Program,
    name: String,
    pub(crate) passes: bool,
    duration: Duration,
    /// The bugs whose code it executes.
    reached: BTreeSet<OsString>,
}

/// Runs each test of the programs in a process of its own, with a design on if one is named. Prints those that fail.
pub(crate) fn survey<'a>(
    programs: impl Iterator<Item = &'a Program>,
    design: Option<&str>,
) -> Result<Vec<Test<'a>>> {
    let mut names = Vec::new();
    for program in programs {
        names.extend(program.tests()?.into_iter().map(|name| (program, name)));
    }
    let observe = |(program, name): (&'a Program, String)| {
        let (folder, start) = (tempfile::tempdir()?, Instant::now());
        let path = folder.path().to_string_lossy();
        let variables = [(VARIABLE, design.unwrap_or_default()), (REACHED, &*path)];
        let (status, printed) = program.run(&["--exact", &name], &variables, LIMIT)?;
        let passes = status.as_ref().is_some_and(ExitStatus::success);
        if !passes {
            println!("{} {} {name} fails without a bug:\n{printed}", program.package, program.name);
        }
        let reached = folder.path().read_dir()?.flatten().map(|it| it.file_name()).collect();
        Ok(Test { program, name, passes, duration: start.elapsed(), reached })
    };
    names.into_iter().par_bridge().map(observe).collect()
}

/// Runs tests with a bug on until one fails: the quickest of those that reach its code first. The others follow, since
/// a test with threads may take another path each time.
pub(crate) fn try_bug<'a>(bug: &str, tests: impl Iterator<Item = &'a Test<'a>>) -> Result<Verdict> {
    let mut tests: Vec<&Test<'_>> = tests.filter(|test| test.passes).collect();
    tests.sort_by_key(|test| (!test.reached.contains(OsStr::new(bug)), test.duration));
    let mut hung = Vec::new();
    for Test { program, name, duration, .. } in tests {
        // A bug may slow a test down, or leave it waiting for a time-out of its own.
        let limit = Duration::from_secs(60) + 20 * *duration;
        let (status, _) = program.run(&["--exact", name], &[(VARIABLE, bug)], limit)?;
        let (program, test) = (program.name.clone(), name.clone());
        match status {
            Some(status) if status.success() => {}
            Some(_) => return Ok(Verdict::Failed { program, test }),
            None => hung.push(Verdict::Hung { program, test }),
        }
        if hung.len() == HANGS_MAX {
            break;
        }
    }
    Ok(hung.pop().unwrap_or(Verdict::Passed))
}

/// Runs the tests that reach a generated mutant, the quickest first, until one fails or times out.
pub(crate) fn try_mutant(id: &str, tests: &[Test<'_>]) -> Result<Verdict> {
    let mut tests: Vec<_> = tests.iter().filter(|it| it.reached.contains(OsStr::new(id))).collect();
    tests.sort_by_key(|test| test.duration);
    for Test { program, name, duration, .. } in tests {
        // Many mutants loop forever, so the limit is much tighter than that of a known bug.
        let limit = Duration::from_secs(3) + 10 * *duration;
        let (status, _) = program.run(&["--exact", name], &[(VARIABLE, id)], limit)?;
        let (program, test) = (program.name.clone(), name.clone());
        match status {
            Some(status) if status.success() => {}
            Some(_) => return Ok(Verdict::Failed { program, test }),
            None => return Ok(Verdict::Hung { program, test }),
        }
    }
    Ok(Verdict::Passed)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::{Verdict, survey, try_bug, try_mutant};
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

    /// Returns the verdict of a program with the tests `x` and `y`. The script has the name of its test in `$2`.
    fn verdict(script: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let list = "test $1 = --list && echo x: test && echo y: test && exit";
        let program = program(folder.path(), &format!("{list}\n{script}"));
        let tests = survey([&program].into_iter(), None).unwrap();
        try_bug("bug", tests.iter()).unwrap().to_string()
    }

    #[test]
    fn the_test_that_reaches_a_bug_is_tried_first() {
        for test in ["x", "y"] {
            let script = format!(
                "test -z \"$TINYKV_MUTANT\" || exit 1\n\
                 test $2 != {test} || touch \"$TINYKV_MUTANTS_REACHED/bug\""
            );
            assert_eq!(verdict(&script), format!("caught by stage_0 {test}"));
        }
    }

    #[test]
    fn a_test_that_did_not_reach_a_bug_may_catch_it() {
        assert_eq!(verdict("test $2-$TINYKV_MUTANT != y-bug"), "caught by stage_0 y");
    }

    #[test]
    fn a_generated_mutant_is_tried_only_on_the_tests_that_reach_it() {
        let folder = tempfile::tempdir().unwrap();
        let script = "test $1 = --list && echo x: test && echo y: test && exit\n\
                      test -z \"$TINYKV_MUTANT\" || exit 1\n\
                      test $2 = x || touch \"$TINYKV_MUTANTS_REACHED/reached\"";
        let program = program(folder.path(), script);
        let tests = survey([&program].into_iter(), None).unwrap();
        assert_eq!(try_mutant("reached", &tests).unwrap().to_string(), "caught by stage_0 y");
        assert_eq!(try_mutant("unreached", &tests).unwrap(), Verdict::Passed);
    }

    #[test]
    fn a_test_that_always_fails_catches_nothing() {
        assert_eq!(verdict("test $2 = x"), "NOT CAUGHT");
    }
}
