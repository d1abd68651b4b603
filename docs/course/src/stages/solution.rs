//! The solution: the source tree itself; or, in a learner's tree, what was packed into it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::markers::Marked;
use super::pack;
use crate::files::{self, Files};
use crate::workspace::Metadata;

/// A stage of the course: whatever has a suite `tests/stage_NAME.rs` in some crates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stage {
    pub(crate) name: String,
    /// The subject: the first line of its first suite.
    pub(crate) title: String,
    /// The folders of the crates that have a part of its suite.
    pub(crate) folders: Vec<PathBuf>,
}

impl Stage {
    /// Whether no later stage needs it, as its title says.
    pub(crate) fn is_optional(&self) -> bool {
        self.title.ends_with("(optional)")
    }
}

/// The solution and its stages.
#[derive(Clone, Debug)]
pub(crate) struct Solution {
    pub(crate) files: Files,
    /// In the order of the course.
    pub(crate) stages: Vec<Stage>,
    /// Whether the tree around us is a learner's, which has the solution in a pack.
    pub(crate) is_packed: bool,
}

impl Solution {
    /// Reads the solution of the workspace around us.
    pub(crate) fn read(metadata: &Metadata) -> Result<Solution> {
        let root = &metadata.workspace_root;
        let is_packed = root.join(pack::SOLUTION).exists();
        let is_withheld = !is_packed && root.join(pack::GIVEN).exists();
        ensure!(!is_withheld, "this needs the solution, and this tree was made without it");
        let files = match is_packed {
            true => pack::read_solution(root)?,
            false => files::read(root)?,
        };
        Ok(Solution { stages: stages(&files), files, is_packed })
    }

    /// See [`stages_of`].
    pub(crate) fn stages_of(&self, prefix: &str) -> Result<Vec<&Stage>> {
        stages_of(&self.stages, prefix)
    }

    /// See [`stage`].
    pub(crate) fn stage(&self, name: &str) -> Result<&Stage> {
        stage(&self.stages, name)
    }

    /// Returns the names of the stage `at` and of all before it.
    pub(super) fn stages_up_to(&self, at: Option<&str>) -> BTreeSet<String> {
        let names = self.stages.iter().map(|stage| stage.name.clone());
        names.filter(|name| at.is_some_and(|at| **name <= *at)).collect()
    }

    /// The Rust files with markers.
    pub(crate) fn marked(&self) -> impl Iterator<Item = Result<(&Path, Marked<'_>)>> {
        marked(&self.files)
    }
}

/// Returns the stages whose names begin with `prefix`: `2a` stands for 2aa, 2ab and 2ac.
///
/// # Errors
/// If there is none. The message lists all stages.
pub(super) fn stages_of<'a>(stages: &'a [Stage], prefix: &str) -> Result<Vec<&'a Stage>> {
    let of: Vec<&Stage> = stages.iter().filter(|it| it.name.starts_with(prefix)).collect();
    let names = || stages.iter().map(|it| &*it.name).collect::<Vec<_>>().join(", ");
    ensure!(!of.is_empty(), "there is no stage `{prefix}`, only {}", names());
    Ok(of)
}

/// Finds a stage by its name.
///
/// # Errors
/// As [`stages_of`], and if the name is that of several.
pub(super) fn stage<'a>(stages: &'a [Stage], name: &str) -> Result<&'a Stage> {
    let of = stages_of(stages, name)?;
    ensure!(of.len() == 1, "`{name}` is several stages; name one, as in {}", of[0].name);
    Ok(of[0])
}

/// The Rust files of a tree in which markers may be.
pub(super) fn marked(tree: &Files) -> impl Iterator<Item = Result<(&Path, Marked<'_>)>> {
    tree.iter().filter(|(file, _)| is_source(file)).map(|(file, text)| {
        let marked = Marked::read(std::str::from_utf8(text)?);
        Ok((&**file, marked.with_context(|| file.display().to_string())?))
    })
}

/// Whether a file is code of a crate, and not a test.
pub(super) fn is_source(file: &Path) -> bool {
    let has = |name: &str| file.components().any(|part| part.as_os_str() == name);
    file.extension().is_some_and(|it| it == "rs") && has("src")
}

/// Finds the stages by their suites.
pub(super) fn stages(files: &Files) -> Vec<Stage> {
    let mut stages: BTreeMap<&str, Stage> = BTreeMap::new();
    for (file, text) in files {
        let Some(name) = stage_of_suite(file) else { continue };
        let Some(folder) = file.parent().and_then(Path::parent) else { continue };
        let text = String::from_utf8_lossy(text);
        let title = text.lines().next().unwrap_or_default().trim_start_matches("//! ");
        let title = title.split_once(": ").map_or(title, |(_, title)| title);
        let title = title.split(". ").next().unwrap_or(title).trim_end_matches('.').to_owned();
        let new = Stage { name: name.to_owned(), title, folders: Vec::new() };
        stages.entry(name).or_insert(new).folders.push(folder.to_path_buf());
    }
    stages.into_values().collect()
}

/// The stage whose suite a file is.
pub(super) fn stage_of_suite(file: &Path) -> Option<&str> {
    let is_suite = file.parent().is_some_and(|folder| folder.ends_with("tests"));
    let name = file.file_name()?.to_str()?.strip_prefix("stage_")?.strip_suffix(".rs")?;
    is_suite.then_some(name)
}
