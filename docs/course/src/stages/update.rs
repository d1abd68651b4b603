//! Changes to a learner's tree that keep the learner's work: corrections of the course, and a skipped stage.
//!
//! Both generate the tree anew, and merge three versions of each file as git does: the one that was handed out, the
//! learner's, and the new one. Neither runs on uncommitted changes, so git can always undo it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use super::course::{self, Course};
use super::solution::Solution;
use super::{learner, pack, prebuilt};
use crate::files;
use crate::workspace::Metadata;

/// The two trees of an update.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct UpdateOptions {
    /// In your tree: the clone of the project that has the corrections
    #[arg(long, value_name = "FOLDER")]
    from: Option<PathBuf>,
    /// In a clone of the project: the learner's tree to correct
    #[arg(long, value_name = "FOLDER")]
    into: Option<PathBuf>,
}

/// The rule for lines that both the learner and the course have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conflicts {
    Mark,
    TakeNew,
}

/// The effect of a merge on one file.
#[derive(Debug, PartialEq, Eq)]
enum Merged {
    Write(Vec<u8>),
    /// The text has conflict markers.
    Conflict(Vec<u8>),
    Remove,
    /// The learner's version stays, for this reason.
    Keep(&'static str),
}

/// Takes the corrections of the course into a learner's tree; false if conflicts are left to resolve.
pub(crate) fn update(metadata: &Metadata, options: &UpdateOptions) -> Result<bool> {
    let here = &metadata.workspace_root;
    if let Some(from) = &options.from {
        ensure!(course::is_learners(here), "this is not a learner's tree; use --into here");
        let is_clone = from.join(learner::OVERLAY).is_dir();
        ensure!(is_clone, "{} is not a clone of the project", from.display());
        // The clone's tool does the work, since it may generate trees differently. It may need another toolchain too.
        let mut cargo = Command::new("cargo");
        cargo.args(["course", "update", "--into"]).arg(here).current_dir(from);
        return Ok(cargo.env_remove("RUSTUP_TOOLCHAIN").status().context("cargo")?.success());
    }
    let root = options.into.as_deref().context("name a folder with --from or --into")?;
    ensure!(!course::is_learners(here), "this is a learner's tree; use --from here");
    let has_record = course::is_learners(root);
    ensure!(has_record, "{} is not a learner's tree: it lacks {}", root.display(), pack::GIVEN);
    ensure_committed(root)?;
    let (old, solution) = (Course::read(root)?, Solution::read(metadata)?);
    let new = Course::new(learner::tree_with(&solution, &old.solved)?, old.solved.clone());
    let conflicts = apply(root, &old, &new, Conflicts::Mark)?;
    if root.join(pack::SOLUTION).exists() {
        files::write_file(&root.join(pack::SOLUTION), &pack::solution(&solution.files)?)?;
    }
    prebuilt::install(root)?;
    if conflicts > 0 {
        println!("\nResolve the conflicts between <<<<<<< and >>>>>>>, then commit.");
        return Ok(false);
    }
    learner::prune_lock(root)?;
    match is_committed(root)? {
        true => println!("The tree is up to date."),
        false => println!("\nReview the changes with `git diff`, then commit them."),
    }
    Ok(true)
}

/// Fills in the stubs of some stages with the solution's code, in the tree around us.
pub(crate) fn skip(metadata: &Metadata, prefixes: &[String]) -> Result<()> {
    let root = &metadata.workspace_root;
    ensure!(course::is_learners(root), "this is not a learner's tree; make one with `start`");
    let (old, solution) = (Course::read(root)?, Solution::read(metadata)?);
    let chosen = old.select(prefixes)?.into_iter().map(|stage| stage.name.clone());
    let skipped: BTreeSet<String> = chosen.filter(|name| !old.solved.contains(name)).collect();
    ensure!(!skipped.is_empty(), "the solution of {} is already there", prefixes.join(", "));
    ensure_committed(root)?;
    let solved = &old.solved | &skipped;
    let new = Course::new(learner::tree_with(&solution, &solved)?, solved);
    apply(root, &old, &new, Conflicts::TakeNew)?;
    for marked in solution.marked() {
        let (file, marked) = marked?;
        for stage in &skipped {
            let extended: BTreeSet<_> = marked.extended(stage).collect();
            for (of, name) in extended.into_iter().filter(|(of, _)| !new.solved.contains(*of)) {
                let file = file.display();
                println!("{stage} also extends your {name} in {file}: do that, or skip {of} too");
            }
        }
    }
    println!("\nReview the changes with `git diff`, then commit them.");
    Ok(())
}

fn is_committed(root: &Path) -> Result<bool> {
    let status = Command::new("git").args(["status", "--porcelain"]).current_dir(root).output();
    let status = status.context("cannot run git")?;
    ensure!(status.status.success(), "git: {}", String::from_utf8_lossy(&status.stderr));
    Ok(status.stdout.is_empty())
}

fn ensure_committed(root: &Path) -> Result<()> {
    ensure!(is_committed(root)?, "commit your work first: git add --all && git commit");
    Ok(())
}

/// Merges the differences between two versions of the course into the tree at `root`. Returns the number of files
/// with conflicts.
fn apply(root: &Path, old: &Course, new: &Course, conflicts: Conflicts) -> Result<usize> {
    let mut merges = Vec::new();
    for file in old.files.keys().chain(new.files.keys()).collect::<BTreeSet<_>>() {
        let [old, new] = [old, new].map(|it| it.files.get(file).map(Vec::as_slice));
        if old == new {
            continue;
        }
        let path = root.join(file);
        let own = path.exists().then(|| fs::read(&path)).transpose()?;
        // Cargo rewrites the lock file, and adds the learner's own dependencies to it again.
        let own = if file == Path::new("Cargo.lock") { old } else { own.as_deref() };
        let merged = merge(old, own, new, conflicts).with_context(|| file.display().to_string())?;
        merges.push((file, merged));
    }
    // Nothing is written until every file has merged.
    for (file, merged) in &merges {
        let (path, name) = (root.join(file), file.display());
        match merged {
            Merged::Write(bytes) | Merged::Conflict(bytes) => files::write_file(&path, bytes)?,
            Merged::Remove => fs::remove_file(path)?,
            Merged::Keep(_) => {}
        }
        match merged {
            Merged::Write(_) => println!("updated   {name}"),
            Merged::Conflict(_) => println!("CONFLICT  {name}"),
            Merged::Remove => println!("removed   {name}"),
            Merged::Keep(reason) => println!("kept      {name}: {reason}"),
        }
    }
    files::write_file(&root.join(pack::GIVEN), &pack::given(&new.solved, &new.files)?)?;
    Ok(merges.iter().filter(|(_, merged)| matches!(merged, Merged::Conflict(_))).count())
}

/// Merges the versions of a file; `None` means that a version lacks it.
fn merge(
    old: Option<&[u8]>,
    own: Option<&[u8]>,
    new: Option<&[u8]>,
    conflicts: Conflicts,
) -> Result<Merged> {
    Ok(match (own, new) {
        (_, Some(new)) if own == old || own == Some(new) => Merged::Write(new.to_vec()),
        (None, _) => Merged::Keep("you have deleted it"),
        (Some(_), None) if own == old => Merged::Remove,
        (Some(_), None) => Merged::Keep("the course has dropped it, but you have changed it"),
        (Some(own), Some(new)) => merge_lines(old.unwrap_or_default(), own, new, conflicts)?,
    })
}

fn merge_lines(old: &[u8], own: &[u8], new: &[u8], conflicts: Conflicts) -> Result<Merged> {
    let folder = tempfile::tempdir()?;
    let mut git = Command::new("git");
    git.args(["merge-file", "--stdout"]).current_dir(folder.path());
    git.args((conflicts == Conflicts::TakeNew).then_some("--theirs"));
    for (name, bytes) in [("yours", own), ("before", old), ("course", new)] {
        fs::write(folder.path().join(name), bytes)?;
        git.arg(name);
    }
    let output = git.output().context("cannot run git")?;
    // The exit status is the number of conflicts, up to 127.
    match output.status.code() {
        Some(0) => Ok(Merged::Write(output.stdout)),
        Some(1..=127) => Ok(Merged::Conflict(output.stdout)),
        _ => anyhow::bail!("git: {}", String::from_utf8_lossy(&output.stderr)),
    }
}

#[cfg(test)]
mod tests {
    use super::{Conflicts, Merged, merge};

    fn merged(versions: [Option<&str>; 3]) -> Merged {
        let [old, own, new] = versions.map(|text| text.map(str::as_bytes));
        merge(old, own, new, Conflicts::Mark).unwrap()
    }

    #[test]
    fn a_dropped_file_goes_only_if_the_learner_has_not_changed_it() {
        assert_eq!(merged([Some("a"), Some("a"), None]), Merged::Remove);
        assert!(matches!(merged([Some("a"), Some("mine"), None]), Merged::Keep(_)));
    }

    #[test]
    fn a_new_file_does_not_overwrite_one_of_the_learner() {
        assert_eq!(merged([None, None, Some("new\n")]), Merged::Write(b"new\n".into()));
        let Merged::Conflict(text) = merged([None, Some("mine\n"), Some("new\n")]) else {
            panic!("the two files conflict");
        };
        assert_eq!(text, b"<<<<<<< yours\nmine\n=======\nnew\n>>>>>>> course\n");
    }

    #[test]
    fn a_deleted_file_stays_deleted() {
        assert!(matches!(merged([Some("a"), None, Some("b")]), Merged::Keep(_)));
    }
}
