//! The tree that a learner gets: generated from the solution, as it stands after some stages.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::lean;
use super::manifest;
use super::markers::Marked;
use super::pack;
use super::prebuilt;
use super::solution::{Solution, is_source, stage_of_suite};
use crate::files::{self, Files};
use crate::workspace::cargo;

/// Files that replace those of the solution in a learner's tree: the README and the like.
pub(crate) const OVERLAY: &str = "docs/course/start";

/// Files and folders that no stage needs.
const LEFT_OUT: [&str; 22] = [
    ".cargo/rustc",
    ".ci",
    "deny.toml",
    "docs/course/cost.sh",
    "docs/ops",
    "kv/bench/rivals",
    "kv/engine/examples",
    "kv/engine/native",
    "kv/lua",
    "kv/net/examples",
    "kv/server/bench",
    "kv/sim/corpus.txt",
    "kv/sql/bench",
    "kv/sql/examples",
    "kv/sql/testdata",
    "kv/wal/bench",
    "kv/wal/fuzz",
    "kv/wal/src/sync/checked.rs",
    "proto/codegen",
    "proto/fuzz",
    "raft/bench",
    OVERLAY,
];

/// Returns the tree after the stage `at` and all before it; `None` is the beginning.
pub(crate) fn tree(solution: &Solution, at: Option<&str>) -> Result<Files> {
    tree_with(solution, &solution.stages_up_to(at))
}

/// Returns the tree in which the stages in `solved` have the solution's code, and all others have stubs.
pub(super) fn tree_with(solution: &Solution, solved: &BTreeSet<String>) -> Result<Files> {
    let mut tree = Files::new();
    for (file, bytes) in solution.files.iter().filter(|(file, _)| is_needed(solution, file)) {
        let mut bytes = bytes.clone();
        if is_source(file) {
            let marked = Marked::read(std::str::from_utf8(&bytes)?);
            let marked = marked.with_context(|| file.display().to_string())?;
            bytes = marked.at(|stage| solved.contains(stage)).into_bytes();
        }
        tree.insert(file.clone(), bytes);
    }
    for (file, bytes) in &solution.files {
        if let Ok(file) = file.strip_prefix(OVERLAY) {
            tree.insert(file.to_path_buf(), bytes.clone());
        }
    }
    let has_stubs = solution.stages.iter().any(|stage| !solved.contains(&stage.name));
    lean::adapt(&mut tree)?;
    manifest::adapt(&mut tree, has_stubs)?;
    prebuilt::add_id(&mut tree);
    Ok(tree)
}

/// Writes a learner's tree to a new folder, with a history of one commit.
pub(crate) fn start(
    solution: &Solution,
    at: Option<&str>,
    out: &Path,
    with_solution: bool,
) -> Result<()> {
    let is_free = !out.exists() || out.read_dir()?.next().is_none();
    ensure!(is_free, "{} is not empty; name a new folder with --out", out.display());
    let solved = solution.stages_up_to(at);
    let mut tree = tree_with(solution, &solved)?;
    tree.insert(pack::GIVEN.into(), pack::given(&solved, &tree)?);
    if with_solution {
        tree.insert(pack::SOLUTION.into(), pack::solution(&solution.files)?);
    }
    files::write(out, &tree)?;
    prebuilt::install(out)?;
    prune_lock(out)?;
    let message = match at {
        Some(at) => format!("start: the solution up to {at}"),
        None => "start: stubs and suites".to_owned(),
    };
    let commit: [&[&str]; 3] = [
        &["init", "--quiet", "--initial-branch", "main"],
        &["add", "--all"],
        &["-c", "user.name=tinykv", "-c", "user.email=tinykv@localhost", "commit", "--quiet", "-m"],
    ];
    for (number, arguments) in commit.into_iter().enumerate() {
        let mut git = Command::new("git");
        git.args(arguments).args((number == 2).then_some(&message)).current_dir(out);
        let output = git.output().context("cannot run git")?;
        ensure!(output.status.success(), "git: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}

/// Lets cargo drop the unused crates from `Cargo.lock` now, so that the first build does not change the tree.
pub(super) fn prune_lock(root: &Path) -> Result<()> {
    // Any command that resolves dependencies would do. This one downloads none.
    let arguments = ["tree", "--depth", "0", "--package", "tinykv-launcher"];
    let output = Command::new(cargo()).args(arguments).current_dir(root).output();
    let output = output.context("cannot run cargo tree")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Whether a learner's tree has a file. Of the tests it has only the suites of the stages and their support: the
/// others, like the lists of known bugs, would give the solution away.
fn is_needed(solution: &Solution, file: &Path) -> bool {
    let has = |name: &str| file.components().any(|part| part.as_os_str() == name);
    if LEFT_OUT.iter().any(|it| file.starts_with(it)) || has("benches") {
        return false;
    }
    if has("tests") || file.ends_with("tests.rs") {
        let mut with_suite = solution.stages.iter().flat_map(|stage| &stage.folders);
        let is_support = has("support") || file.ends_with("support.rs");
        return stage_of_suite(file).is_some()
            || is_support && with_suite.any(|folder| file.starts_with(folder));
    }
    !file.ends_with("mutants.toml")
}
