//! The tree that a learner gets: generated from the solution, as it stands after some stages.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::markers::Marked;
use super::solution::{PACK, Solution, is_source, stage_of_suite};
use crate::files::{self, Files};

/// Files that replace those of the solution in a learner's tree: the README and the like.
pub(crate) const OVERLAY: &str = "docs/course/start";

/// Files and folders that are for those who work on the solution.
const LEFT_OUT: [&str; 11] = [
    ".ci",
    "deny.toml",
    "kv/bench/rivals",
    "kv/server/bench",
    "kv/sim/corpus.txt",
    "kv/sql/bench",
    "kv/wal/bench",
    "kv/wal/fuzz",
    "proto/fuzz",
    "raft/bench",
    OVERLAY,
];

/// Allows the lints that code with stubs cannot satisfy.
const STUB_LINTS: &str = "\
# Stubs use neither their arguments nor each other. Remove these lines when nothing is left to write.
dead_code = \"allow\"
unfulfilled_lint_expectations = \"allow\"
unreachable_code = \"allow\"
unused_imports = \"allow\"
unused_mut = \"allow\"
unused_variables = \"allow\"
";

/// Settings of the solution's manifest, and those of a learner, who needs backtraces and edits every crate.
const PROFILE: [(&str, &str); 3] = [
    (
        "# Panics name their line without it. For backtraces or a debugger, set CARGO_PROFILE_DEV_DEBUG=true.\n\
         debug = false\n",
        "debug = \"line-tables-only\"\n",
    ),
    ("# Incremental builds gain little with optimisation, and take a gigabyte.\n", ""),
    ("codegen-units = 16\nincremental = false\n", ""),
];

/// Returns the tree after the stage `at` and all before it; `None` is the beginning.
pub(crate) fn tree(solution: &Solution, at: Option<&str>) -> Result<Files> {
    let mut tree = Files::new();
    for (file, bytes) in &solution.files {
        let content = match file.strip_prefix(OVERLAY) {
            Ok(_) => None,
            Err(_) => learners_file(file, bytes, at)?,
        };
        tree.extend(content.map(|content| (file.clone(), content)));
    }
    for (file, bytes) in &solution.files {
        if let Ok(file) = file.strip_prefix(OVERLAY) {
            tree.insert(file.to_path_buf(), bytes.clone());
        }
    }
    if let Some(manifest) = tree.get_mut(Path::new("Cargo.toml")) {
        let text = String::from_utf8(std::mem::take(manifest))?;
        *manifest =
            PROFILE.iter().fold(text, |text, (old, new)| text.replace(old, new)).into_bytes();
    }
    let is_complete = solution.stages.last().map(|stage| &*stage.name) == at;
    if let (false, Some(manifest)) = (is_complete, tree.get_mut(Path::new("Cargo.toml"))) {
        let text = String::from_utf8(std::mem::take(manifest))?;
        let lints = "[workspace.lints.rust]\n";
        *manifest = text.replace(lints, &format!("{lints}{STUB_LINTS}")).into_bytes();
    }
    Ok(tree)
}

/// Writes a learner's tree to a new folder, with the packed solution and a history of one commit.
pub(crate) fn start(solution: &Solution, at: Option<&str>, out: &Path) -> Result<()> {
    let is_free = !out.exists() || out.read_dir()?.next().is_none();
    ensure!(is_free, "{} is not empty; name a new folder with --out", out.display());
    let mut tree = tree(solution, at)?;
    tree.insert(PathBuf::from(PACK), solution.pack()?);
    files::write(out, &tree)?;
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

/// Returns a file as a learner has it after stage `at`, if he has it at all.
fn learners_file(file: &Path, bytes: &[u8], at: Option<&str>) -> Result<Option<Vec<u8>>> {
    if LEFT_OUT.iter().any(|it| file.starts_with(it)) || is_about_the_solution(file) {
        return Ok(None);
    }
    if file.ends_with("Cargo.toml") {
        return Ok(Some(without_tests(std::str::from_utf8(bytes)?).into_bytes()));
    }
    if !is_source(file) {
        return Ok(Some(bytes.to_vec()));
    }
    let marked = Marked::read(std::str::from_utf8(bytes)?);
    let marked = marked.with_context(|| file.display().to_string())?;
    let is_done = |stage: &str| at.is_some_and(|at| stage <= at);
    Ok(Some(marked.at(is_done).into_bytes()))
}

/// Whether a file is a test that knows the solution, or a list of its bugs. Suites of stages, and what
/// they share, are for everybody.
fn is_about_the_solution(file: &Path) -> bool {
    let has = |name: &str| file.components().any(|part| part.as_os_str() == name);
    let is_test = has("tests") || file.ends_with("tests.rs");
    let is_shared = has("support") || file.ends_with("support.rs");
    file.ends_with("mutants.toml") || is_test && !is_shared && stage_of_suite(file).is_none()
}

/// Returns a manifest without its `[[test]]` tables and their comments. A learner's tree lacks those files, so
/// `cargo test` would fail; the suites of stages need no table.
fn without_tests(manifest: &str) -> String {
    let is_kept = |paragraph: &&str| !paragraph.lines().any(|line| line == "[[test]]");
    manifest.split_inclusive("\n\n").filter(is_kept).collect::<String>().trim_end().to_owned()
        + "\n"
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::learners_file;

    #[test]
    fn a_manifest_names_no_test_that_is_left_out() {
        let (package, test) =
            ("[package]\nname = \"a\"\n", "# Why.\n[[test]]\npath = \"tests/b.rs\"\n");
        let given =
            |file: &str, text: &str| learners_file(Path::new(file), text.as_bytes(), None).unwrap();
        assert_eq!(given("a/tests/b.rs", ""), None);
        assert_eq!(given("a/Cargo.toml", &format!("{package}\n{test}")), Some(package.into()));
        assert_eq!(given("a/Cargo.toml", &format!("{test}\n{package}")), Some(package.into()));
    }
}
