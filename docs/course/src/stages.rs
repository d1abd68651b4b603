//! The course: a learner's tree, generated from the solution, and what helps to fill it in.
//!
//! The solution is the only source. Comments in it ([`markers`]) say what belongs to which stage, so a
//! tree can be made as it stands before or after any of them. A learner's tree has this tool too, and two
//! [`pack`]s: its own files as they were handed out, and usually the solution.

mod chapter;
mod check;
mod course;
mod gate;
mod grade;
mod hint;
mod lean;
mod learner;
mod manifest;
mod markers;
mod pack;
mod prebuilt;
mod progress;
mod report;
mod solution;
mod suite;
mod update;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;

use crate::Finding;
use crate::files::{self, Files};
use crate::workspace::Metadata;

pub(crate) use check::{CheckOptions, run as check};
pub(crate) use gate::{GateOptions, run as gate};
pub(crate) use grade::{GradeOptions, run as grade};
pub(crate) use hint::{HintOptions, run as hint};
pub(crate) use learner::OVERLAY;
pub(crate) use markers::Region;
pub(crate) use progress::{ProgressOptions, run as progress};
pub(crate) use update::{UpdateOptions, skip, update};
pub(crate) use watch::run as watch;

use solution::Solution;

/// Where a learner begins.
#[derive(Debug, Args)]
pub(crate) struct StartOptions {
    /// The folder to make
    #[arg(long, default_value = "tinykv-course")]
    out: PathBuf,
    /// Provide the solution of this stage and of all before it
    #[arg(long, value_name = "STAGE")]
    at: Option<String>,
    /// Leave out the packed solution, which `diff`, `skip`, `mutants` and the last level of hints need
    #[arg(long)]
    no_solution: bool,
}

/// Writes a learner's tree.
pub(crate) fn start(metadata: &Metadata, options: &StartOptions) -> Result<()> {
    let solution = Solution::read(metadata)?;
    let at = options.at.as_deref().map(|at| solution.stage(at)).transpose()?;
    learner::start(&solution, at.map(|stage| &*stage.name), &options.out, !options.no_solution)?;
    let next = match at {
        None => solution.stages.first(),
        Some(at) => solution.stages.iter().find(|stage| stage.name > at.name),
    };
    println!("The course is in {}. Begin there with README.md.", options.out.display());
    if let Some(stage) = next {
        println!("The next stage is {}, {}: make project{0}", stage.name, stage.title);
    }
    Ok(())
}

/// Makes the tree with which the course begins.
pub(crate) fn starter(metadata: &Metadata, out: &Path) -> Result<()> {
    gate::remove_tree(metadata)?;
    learner::start(&Solution::read(metadata)?, None, out, true)
}

/// Prints what a stage adds to the one before it.
pub(crate) fn diff(metadata: &Metadata, stage: &str) -> Result<()> {
    let solution = Solution::read(metadata)?;
    let stage = solution.stage(stage)?;
    let before = solution.stages.iter().rev().find(|it| it.name < stage.name);
    let old = learner::tree(&solution, before.map(|it| &*it.name))?;
    let mut new = learner::tree(&solution, Some(&stage.name))?;
    // With the last stage go the lints for stubs, which teaches nothing.
    new.insert("Cargo.toml".into(), old[Path::new("Cargo.toml")].clone());
    print!("{}", files::compare(&old, &new, std::io::stdout().is_terminal())?);
    Ok(())
}

/// The tree into which known bugs are woven.
pub(crate) struct Tested {
    pub(crate) tree: Files,
    /// The tree with the lists of bugs.
    pub(crate) lists: Files,
    /// Whether the tree is the solution with a learner's own tests.
    pub(crate) has_own: bool,
}

/// Returns the solution; in a learner's tree with the suites of the stages, and the learner's own tests.
pub(crate) fn tested(metadata: &Metadata) -> Result<Tested> {
    let solution = Solution::read(metadata)?;
    if !solution.is_packed {
        let tree = solution.files;
        return Ok(Tested { lists: tree.clone(), tree, has_own: false });
    }
    let last = solution.stages.last().map(|stage| &*stage.name);
    let mut tree = learner::tree(&solution, last)?;
    let is_own = |file: &PathBuf| {
        let is_test = file.components().any(|part| part.as_os_str() == "tests");
        // The learner's tests may need dependencies that the suites do not.
        let is_manifest = file.ends_with("Cargo.toml") && file != Path::new("Cargo.toml");
        is_test && !solution.files.contains_key(file) || is_manifest
    };
    tree.extend(
        files::read(&metadata.workspace_root)?.into_iter().filter(|(file, _)| is_own(file)),
    );
    Ok(Tested { tree, lists: solution.files, has_own: true })
}

/// Returns the part of each source file that a learner is given.
pub(crate) fn given(tree: &Files) -> Result<BTreeMap<PathBuf, String>> {
    let given = |(file, marked): (&Path, markers::Marked<'_>)| (file.into(), marked.at(|_| false));
    solution::marked(tree).map(|marked| marked.map(given)).collect()
}

/// Returns the regions of each source file that learners write.
pub(crate) fn regions(tree: &Files) -> Result<Vec<(&Path, Vec<Region>)>> {
    solution::marked(tree).map(|it| it.map(|(file, marked)| (file, marked.regions()))).collect()
}

/// Lists the stages, and how much there is to write in each.
pub(crate) fn list(metadata: &Metadata) -> Result<()> {
    let solution = Solution::read(metadata)?;
    let mut counts: BTreeMap<String, (usize, Vec<String>)> = BTreeMap::new();
    for marked in solution.marked() {
        let (file, marked) = marked?;
        for (stage, lines) in marked.lines_to_write() {
            let entry = counts.entry(stage.to_owned()).or_default();
            entry.0 += lines;
            entry.1.push(format!("{} ({lines})", file.display()));
        }
    }
    for stage in &solution.stages {
        let (lines, files) = counts.remove(&stage.name).unwrap_or_default();
        println!("{:<4} {lines:>4} lines  {}", stage.name, stage.title);
        files.iter().for_each(|file| println!("                 {file}"));
    }
    Ok(())
}

/// Checks the markers of a tree, and that its chapters and hints agree with them.
pub(crate) fn tidy(tree: &Files) -> Result<Vec<Finding>> {
    let stages = solution::stages(tree);
    let chapters = stages.iter().filter_map(|stage| {
        let page = chapter::page(tree, &stage.name)?;
        Some((&stage.name, page, String::from_utf8_lossy(&tree[page])))
    });
    let chapters: Vec<_> = chapters.collect();
    let mut findings = Vec::new();
    for marked in solution::marked(tree) {
        let (file, marked) = marked?;
        let unknown = marked.stages().filter(|name| stages.iter().all(|stage| stage.name != *name));
        findings.extend(unknown.map(|name| {
            let what = format!("a marker names the stage `{name}`, which has no suite");
            Finding::new(file, 0, what)
        }));
        for (stage, page, text) in &chapters {
            let changed: BTreeSet<&str> = marked.changed(stage).collect();
            let untold = changed.into_iter().filter(|name| !text.contains(&format!("`{name}`")));
            findings.extend(untold.map(|name| {
                Finding::new(
                    page,
                    0,
                    format!("the stage changes `{name}`, which is no stub: name it"),
                )
            }));
        }
    }
    findings.extend(hint::tidy(tree, &stages)?);
    Ok(findings)
}
