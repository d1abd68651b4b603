//! The course as it was handed out: stubs, suites, chapters and hints. It needs no solution.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::pack;
use super::solution::{self, Stage, is_source};
use super::suite::Todo;
use crate::files::{self, Files};

/// The start of a stub.
const STUB: &str = "todo!(\"";

/// The files of a tree before the learner changed any. In the project's source, they are the source itself.
#[derive(Debug)]
pub(super) struct Course {
    pub(super) files: Files,
    pub(super) stages: Vec<Stage>,
    /// The stages that came with the solution's code, through `start --at` or `skip`.
    pub(super) solved: BTreeSet<String>,
    /// By stage, the files with a line that asks for its code.
    asking: BTreeMap<String, BTreeSet<PathBuf>>,
}

impl Course {
    pub(super) fn new(files: Files, solved: BTreeSet<String>) -> Course {
        let stages = solution::stages(&files);
        let mut asking: BTreeMap<String, BTreeSet<PathBuf>> = BTreeMap::new();
        for (file, bytes) in files.iter().filter(|(file, _)| is_source(file)) {
            for stage in str::from_utf8(bytes).unwrap_or_default().lines().filter_map(asked_stage) {
                asking.entry(stage.to_owned()).or_default().insert(file.clone());
            }
        }
        Course { files, stages, solved, asking }
    }

    /// Reads the course of the tree at `root`.
    pub(super) fn read(root: &Path) -> Result<Course> {
        if !is_learners(root) {
            return Ok(Course::new(files::read(root)?, BTreeSet::new()));
        }
        let (solved, files) = pack::read_given(root)?;
        Ok(Course::new(files, solved))
    }

    /// Returns the stages that begin with one of `prefixes`, in order; all if there are no prefixes.
    pub(super) fn select(&self, prefixes: &[String]) -> Result<Vec<&Stage>> {
        for prefix in prefixes {
            solution::stages_of(&self.stages, prefix)?;
        }
        let is_chosen = |stage: &&Stage| {
            prefixes.is_empty() || prefixes.iter().any(|prefix| stage.name.starts_with(prefix))
        };
        Ok(self.stages.iter().filter(is_chosen).collect())
    }

    /// Finds a stage by its name.
    pub(super) fn stage(&self, name: &str) -> Result<&Stage> {
        solution::stage(&self.stages, name)
    }

    /// Returns the files that have a `todo!` of the stage, or a comment that asks for its code.
    fn files_of<'a>(&'a self, stage: &str) -> impl Iterator<Item = (&'a PathBuf, &'a str)> {
        let files = self.asking.get(stage).into_iter().flatten();
        files.filter_map(|file| Some((file, str::from_utf8(&self.files[file]).ok()?)))
    }

    /// Returns the stubs of a stage, each with its file.
    pub(super) fn stubs(&self, stage: &str) -> Vec<(&Path, Todo)> {
        let start = format!("{STUB}{stage}: ");
        let mut stubs = Vec::new();
        for (file, text) in self.files_of(stage) {
            for (number, line) in (1..).zip(text.lines()) {
                let name = line.trim().strip_prefix(&start).and_then(|it| it.strip_suffix("\")"));
                stubs.extend(name.map(|name| {
                    let at = format!("{}:{number}", file.display());
                    (&**file, Todo { stage: stage.to_owned(), name: name.to_owned(), at })
                }));
            }
        }
        stubs
    }

    /// Whether a stage has stubs, and the tree at `root` still has them all as they were given.
    pub(super) fn is_untouched(&self, stage: &str, root: &Path) -> bool {
        let is_as_given = |(file, given): (&PathBuf, &str)| {
            let own = std::fs::read_to_string(root.join(file));
            own.is_ok_and(|own| places(&own, stage) == places(given, stage))
        };
        !self.stubs(stage).is_empty() && self.files_of(stage).all(is_as_given)
    }
}

/// Whether the tree at `root` is a learner's, and not the project's source.
pub(super) fn is_learners(root: &Path) -> bool {
    root.join(pack::GIVEN).exists()
}

/// Returns the stage whose code a line asks for, as a stub or as a comment `// STAGE: ..`.
fn asked_stage(line: &str) -> Option<&str> {
    let line = line.trim_ascii_start();
    let rest = line.strip_prefix(STUB).or_else(|| line.strip_prefix("// "))?;
    rest.as_bytes().first().filter(|first| first.is_ascii_digit())?;
    rest.split_once(": ").map(|(stage, _)| stage)
}

/// Returns each line that asks for a stage's code, with its neighbours: a learner may write above a `todo!`.
fn places<'a>(text: &'a str, stage: &str) -> Vec<Vec<&'a str>> {
    let lines: Vec<&str> = text.lines().filter(|line| !line.is_empty()).collect();
    let is_asking = |lines: &&[&str]| asked_stage(lines[1]) == Some(stage);
    lines.windows(3).filter(is_asking).map(<[_]>::to_vec).collect()
}
