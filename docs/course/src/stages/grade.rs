//! Grades a submission: its source code, in a fresh copy of the course with the original tests.
//!
//! Of the submission only `src` of the crates with stubs is used. Suites, manifests, build scripts, the simulator and
//! this tool come from the tree in which the command runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use super::course::{self, Course};
use super::learner;
use super::progress::{self, ProgressOptions};
use super::solution::Solution;
use super::suite::Place;
use crate::files::{self, Files};
use crate::workspace::Metadata;

/// Test code that lives among the learner's source: the conformance suite and the simulated disks.
const TEST_CODE: [&str; 4] = [
    "kv/engine/src/conformance",
    "kv/engine/src/conformance.rs",
    "kv/engine/src/mirror.rs",
    "kv/wal/src/fs",
];

/// The submission, and the report to print.
#[derive(Debug, Args)]
pub(crate) struct GradeOptions {
    /// The learner's tree; it is only read
    submission: PathBuf,
    #[command(flatten)]
    progress: ProgressOptions,
}

/// Reports on a submission as `progress` does; false if `--strict` is not satisfied.
pub(crate) fn run(metadata: &Metadata, options: &GradeOptions) -> Result<bool> {
    let submission = &options.submission;
    let course = match course::is_learners(&metadata.workspace_root) {
        true => Course::read(&metadata.workspace_root)?,
        false => Course::new(learner::tree(&Solution::read(metadata)?, None)?, BTreeSet::new()),
    };
    let stubs = course.stages.iter().flat_map(|stage| course.stubs(&stage.name));
    let sources: BTreeSet<&Path> =
        stubs.filter_map(|(file, _)| file.ancestors().find(|it| it.ends_with("src"))).collect();
    let is_submitted = |file: &Path| {
        sources.iter().any(|folder| file.starts_with(folder))
            && !TEST_CODE.iter().any(|test| file.starts_with(test))
    };
    let mut submitted = Files::new();
    for folder in &sources {
        let is_there = submission.join(folder).is_dir();
        ensure!(is_there, "{} has no folder {}", submission.display(), folder.display());
        read_folder(submission, folder, &mut submitted)?;
    }
    for (file, given) in course.files.iter().filter(|(file, _)| !is_submitted(file)) {
        let is_code = file.extension() == Some("rs".as_ref()) || file.ends_with("Cargo.toml");
        if is_code && fs::read(submission.join(file)).ok().as_ref() != Some(given) {
            crate::status(&format!("{} differs; the original is used", file.display()));
        }
    }
    let mut tree = course.files.clone();
    tree.retain(|file, _| !is_submitted(file));
    tree.extend(submitted.into_iter().filter(|(file, _)| is_submitted(file)));
    // All submissions share one copy, so cargo rebuilds only what differs from the last.
    let folder = metadata.target_directory.join("grade");
    let (root, built) = (folder.join("tree"), folder.join("build"));
    fs::create_dir_all(&folder)?;
    let lock = fs::File::create(folder.join("lock"))?;
    lock.lock().context("cannot lock the folder for grading")?;
    files::write(&root, &tree)?;
    progress::run_at(Place { metadata, root: &root, built: &built }, &course, &options.progress)
}

/// Adds the regular files below `folder` to `files`. A submission need not be a git repository.
fn read_folder(root: &Path, folder: &Path, files: &mut Files) -> Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            read_folder(root, &path, files)?;
        } else if entry.file_type()?.is_file() {
            files.insert(path, fs::read(entry.path())?);
        }
    }
    Ok(())
}
