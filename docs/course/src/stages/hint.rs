//! Hints, one level at a time: `docs/course/hints.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use serde::Deserialize;

use super::course::Course;
use super::solution::{Solution, Stage};
use crate::Finding;
use crate::files::Files;
use crate::workspace::Metadata;

/// The hints.
const FILE: &str = "docs/course/hints.toml";

/// The names of the levels, from the first.
const LEVELS: [&str; 5] = ["a nudge", "the invariant", "where to look", "an outline", "the code"];

/// The level that shows the solution.
pub(super) const CODE_LEVEL: usize = LEVELS.len();

/// What to ask about.
#[derive(Debug, Args)]
pub(crate) struct HintOptions {
    /// A stage, a subject or function, and a level, all optional, as in `2ab`, `2ab conflicts 2` or `Leader::propose 3`
    ///
    /// ABOUT is a subject, a function or a test; without it, the subjects of the stage are listed.
    /// LEVEL is 1 for a nudge, 2 the invariant, 3 where to look, 4 an outline, 5 the code.
    #[arg(required = true, num_args = 1..=3, value_name = "WORD", verbatim_doc_comment)]
    words: Vec<String>,
}

/// The hints by stage, and by subject.
pub(super) type Hints = BTreeMap<String, BTreeMap<String, Hint>>;

/// The hints for one subject.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Hint {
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

/// The answer to a question about a subject, a test or a function.
pub(super) struct Topic<'a> {
    stage: &'a str,
    /// The subject or function, as a command for the next level names it.
    name: String,
    /// The hint and its subject. `None` for a stub that no hint covers.
    hint: Option<(&'a str, &'a Hint)>,
    /// The functions that the last level shows.
    code: Vec<String>,
}

/// Prints a hint.
pub(crate) fn run(metadata: &Metadata, options: &HintOptions) -> Result<()> {
    let course = Course::read(&metadata.workspace_root)?;
    let hints = read(&course.files)?;
    let (stage, words) = match &options.words[..] {
        [stage, words @ ..] if stage.starts_with(|c: char| c.is_ascii_digit()) => {
            (Some(course.stage(stage)?), words)
        }
        words => (None, words),
    };
    let (about, level) = match (stage, words) {
        (Some(stage), []) => return list(&hints, stage),
        (_, [about]) => (about, Some(1)),
        (_, [about, level]) => (about, level.parse().ok()),
        _ => bail!("usage: cargo course hint [STAGE] [ABOUT] [LEVEL]"),
    };
    let level = level.filter(|level| (1..=CODE_LEVEL).contains(level));
    let level = level.context("the level is a number from 1 to 5")?;
    let stages = stage.map_or(course.stages.iter().collect(), |stage| vec![stage]);
    let topics = stages.iter().flat_map(|stage| find(&course, &hints, &stage.name, about));
    match &topics.collect::<Vec<_>>()[..] {
        [] => {
            let stage = stage.map_or("STAGE", |stage| &stage.name);
            bail!("no hint is about `{about}`; `cargo course hint {stage}` lists the subjects")
        }
        [topic] if level == CODE_LEVEL => {
            let code = code(&Solution::read(metadata)?, topic.stage, &topic.code)?;
            topic.print(level);
            print!("{code}");
        }
        [topic] => topic.print(level),
        several => {
            let command =
                |it: &Topic<'_>| format!("\n  cargo course hint {} {}", it.stage, it.name);
            bail!("`{about}` is ambiguous:{}", several.iter().map(command).collect::<String>())
        }
    }
    Ok(())
}

/// Prints the nudge of each subject of a stage.
pub(super) fn list(hints: &Hints, stage: &Stage) -> Result<()> {
    let hints = hints.get(&stage.name).with_context(|| format!("no hints for {}", stage.name))?;
    println!("{}: {}\n", stage.name, stage.title);
    for (subject, hint) in hints {
        println!("{subject}: {}", hint.nudge.trim());
    }
    println!("\nMore about one: cargo course hint {} SUBJECT 2", stage.name);
    Ok(())
}

/// Finds the topics of a stage that `about` may mean: a subject, a test, or functions with or without their type.
pub(super) fn find<'a>(
    course: &Course,
    hints: &'a Hints,
    stage: &'a str,
    about: &str,
) -> Vec<Topic<'a>> {
    let hints = || hints.get(stage).into_iter().flatten().map(|(subject, it)| (&**subject, it));
    let of_test = || hints().find(|(_, hint)| hint.tests.iter().any(|test| test == about));
    if let Some((subject, hint)) = hints().find(|(subject, _)| *subject == about).or_else(of_test) {
        let code = hint.code.clone();
        return vec![Topic { stage, name: subject.to_owned(), hint: Some((subject, hint)), code }];
    }
    let stubs = course.stubs(stage).into_iter().map(|(_, stub)| stub.name);
    let mut functions: BTreeSet<String> =
        hints().flat_map(|(_, hint)| hint.code.clone()).chain(stubs).collect();
    let is_exact = functions.contains(about);
    functions.retain(|name| name == about || !is_exact && name.ends_with(&format!("::{about}")));
    let topic = |name: String| {
        let hint = hints().find(|(_, hint)| hint.code.contains(&name));
        Topic { stage, code: vec![name.clone()], name, hint }
    };
    functions.into_iter().map(topic).collect()
}

impl Topic<'_> {
    /// Whether it has more to offer than the code.
    pub(super) fn has_hint(&self) -> bool {
        self.hint.is_some()
    }

    /// Prints the levels up to `level`, except the code, and the command for the next one.
    pub(super) fn print(&self, level: usize) {
        let Topic { stage, name, .. } = self;
        let mut next = level + 1;
        if let Some((subject, hint)) = self.hint {
            let texts = [&hint.nudge, &hint.invariant, &hint.look, &hint.outline];
            for (text, level) in texts.iter().zip(LEVELS).take(level) {
                println!("{subject}, {level}:\n{}\n", text.trim());
            }
        } else if level < CODE_LEVEL {
            println!("`{name}` has no hint of its own. Its doc comment is its contract.\n");
            next = CODE_LEVEL;
        }
        if let Some(more) = LEVELS.get(next - 1) {
            println!("For {more}: cargo course hint {stage} {name} {next}");
        }
    }
}

/// The solution of some functions.
fn code(solution: &Solution, stage: &str, names: &[String]) -> Result<String> {
    let mut text = String::new();
    for marked in solution.marked() {
        let (file, marked) = marked?;
        for name in names {
            for part in marked.code(stage, name) {
                text.push_str(&format!("{name}, in {}:\n{part}\n", file.display()));
            }
        }
    }
    ensure!(!text.is_empty(), "none of {} is in the solution", names.join(", "));
    Ok(text)
}

/// Reads the hints of a tree.
pub(super) fn read(files: &Files) -> Result<Hints> {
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
