//! Hints, one level at a time: `docs/course/hints.toml`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use serde::Deserialize;

use super::solution::{Solution, Stage};
use crate::Finding;
use crate::files::Files;
use crate::workspace::Metadata;

/// The hints.
const FILE: &str = "docs/course/hints.toml";

/// The names of the levels, from the first.
const LEVELS: [&str; 5] = ["a nudge", "the invariant", "where to look", "an outline", "the code"];

/// What to ask about.
#[derive(Debug, Args)]
pub(crate) struct HintOptions {
    /// The stage, as in 2ab
    stage: String,
    /// A subject of the stage, or a test that fails; without it all subjects are listed
    about: Option<String>,
    /// How much to tell: 1 a nudge, 2 the invariant, 3 where to look, 4 an outline, 5 the code
    #[arg(default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    level: u8,
}

/// The hints by stage, and by subject.
type Hints = BTreeMap<String, BTreeMap<String, Hint>>;

/// The hints for one subject.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Hint {
    /// Tests that fail when this is wrong, or not done.
    #[serde(default)]
    tests: Vec<String>,
    nudge: String,
    invariant: String,
    look: String,
    outline: String,
    /// The functions that are shown last, as stubs name them.
    code: Vec<String>,
}

/// Prints a hint.
pub(crate) fn run(metadata: &Metadata, options: &HintOptions) -> Result<()> {
    let solution = Solution::read(metadata)?;
    let stage = solution.stage(&options.stage)?;
    let hints = read(&solution.files)?;
    let hints = hints.get(&stage.name).with_context(|| format!("no hints for {}", stage.name))?;
    let Some(about) = &options.about else {
        println!("{}: {}\n", stage.name, stage.title);
        for (subject, hint) in hints {
            println!("{subject}: {}", hint.nudge.trim());
        }
        println!("\nMore about one: cargo course hint {} SUBJECT 2", stage.name);
        return Ok(());
    };
    let of_test = || hints.iter().find(|(_, hint)| hint.tests.contains(about));
    let (subject, hint) = hints.get_key_value(about).or_else(of_test).with_context(|| {
        let subjects: Vec<&str> = hints.keys().map(|it| &**it).collect();
        format!("no hint is about `{about}`; there are {}", subjects.join(", "))
    })?;
    let texts = [&hint.nudge, &hint.invariant, &hint.look, &hint.outline];
    for (text, level) in texts.iter().zip(LEVELS).take(options.level.into()) {
        println!("{subject}, {level}:\n{}\n", text.trim());
    }
    match options.level {
        5 => print!("{}", code(&solution, stage, &hint.code)?),
        level => {
            let more = LEVELS[usize::from(level)];
            println!("For {more}: cargo course hint {} {subject} {}", stage.name, level + 1);
        }
    }
    Ok(())
}

/// The solution of some functions.
fn code(solution: &Solution, stage: &Stage, names: &[String]) -> Result<String> {
    let mut text = String::new();
    for marked in solution.marked() {
        let (file, marked) = marked?;
        for name in names {
            for part in marked.code(&stage.name, name) {
                text.push_str(&format!("{name}, in {}:\n{part}\n", file.display()));
            }
        }
    }
    ensure!(!text.is_empty(), "none of {} is in the solution", names.join(", "));
    Ok(text)
}

fn read(files: &Files) -> Result<Hints> {
    let text = files.get(Path::new(FILE)).context(FILE)?;
    toml::from_str(std::str::from_utf8(text)?).context(FILE)
}

/// Checks that each stage has hints, and that what they name is there.
pub(super) fn tidy(tree: &Files, stages: &[Stage]) -> Result<Vec<Finding>> {
    let hints = read(tree)?;
    let sources = super::solution::marked(tree).collect::<Result<Vec<_>>>()?;
    let mut findings = Vec::new();
    let mut find = |what: String| findings.push(Finding::new(Path::new(FILE), 0, what));
    for stage in stages {
        let Some(hints) = hints.get(&stage.name) else {
            find(format!("there are no hints for {}", stage.name));
            continue;
        };
        let suites = stage
            .folders
            .iter()
            .filter_map(|folder| tree.get(&folder.join(format!("tests/stage_{}.rs", stage.name))));
        let suites: Vec<_> = suites.map(|text| String::from_utf8_lossy(text)).collect();
        let mut code = String::new();
        for (_, marked) in &sources {
            let names = marked.stubs(&stage.name);
            names.for_each(|name| code.push_str(&format!("{name}\n")));
        }
        for (subject, hint) in hints {
            for test in &hint.tests {
                let name = format!("fn {}(", test.rsplit("::").next().unwrap_or(test));
                if !suites.iter().any(|suite| suite.contains(&name)) {
                    find(format!("{} {subject}: no suite has the test `{test}`", stage.name));
                }
            }
            for name in &hint.code {
                if !code.lines().any(|it| it == name) {
                    find(format!("{} {subject}: no stub is named `{name}`", stage.name));
                }
            }
        }
    }
    Ok(findings)
}
