//! The woven workspace: a copy of the source tree below `target/mutants`, with all bugs in it.
//!
//! Everything that is built from the copy goes to one folder, and third parties' packages are built
//! there once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::list::{Edit, FILE, List};
use super::weave::{Fault, Replacement, weave};
use crate::files::{self, Files};
use crate::stages;
use crate::workspace::{Metadata, cargo};

/// All lists of the workspace.
#[derive(Debug)]
pub(crate) struct Lists {
    /// The name of each package that has a list, in the order of the members, and the list.
    pub(crate) all: Vec<(String, List)>,
    /// The folders of these packages.
    folders: Vec<PathBuf>,
}

/// A bug that does not fit the source.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Misfit {
    /// The list.
    pub(crate) list: PathBuf,
    /// The name of the bug.
    pub(crate) bug: String,
    /// The problem and its remedy.
    pub(crate) what: String,
}

/// A source tree with all bugs in it.
#[derive(Debug)]
pub(crate) struct Woven {
    root: PathBuf,
    built: PathBuf,
}

impl Lists {
    /// Reads the lists of a tree.
    pub(crate) fn read(metadata: &Metadata, tree: &Files) -> Result<Lists> {
        let (mut all, mut folders) = (Vec::new(), Vec::new());
        for package in metadata.ours() {
            let folder = metadata.folder(package).to_path_buf();
            let file = folder.join(FILE);
            if let Some(text) = tree.get(&file) {
                let list = List::parse(std::str::from_utf8(text)?);
                let list = list.with_context(|| file.display().to_string())?;
                all.push((package.name.clone(), list));
                folders.push(folder);
            }
        }
        Ok(Lists { all, folders })
    }

    /// Weaves in all bugs. Returns the changed files, or the bugs that do not fit.
    pub(crate) fn weave(&self, tree: &Files) -> Result<BTreeMap<PathBuf, String>, Vec<Misfit>> {
        let mut misfits = Vec::new();
        let mut of_files: BTreeMap<PathBuf, Vec<Replacement<'_>>> = BTreeMap::new();
        let mut lists = BTreeMap::new();
        for ((_, list), folder) in self.all.iter().zip(&self.folders) {
            for (bug, it) in list.bugs.iter().chain(&list.designs) {
                if lists.insert(bug.as_str(), folder.join(FILE)).is_some() {
                    let what = "another list has a bug of this name".to_owned();
                    misfits.push(Misfit { list: folder.join(FILE), bug: bug.clone(), what });
                }
                for edit in &it.edits {
                    let replacement = Replacement { bug, old: &edit.old, new: &edit.new };
                    of_files.entry(folder.join(&edit.file)).or_default().push(replacement);
                }
            }
        }
        let mut woven = BTreeMap::new();
        for (file, replacements) in of_files {
            let text = tree.get(&file).and_then(|text| std::str::from_utf8(text).ok());
            let result = match text {
                Some(text) => weave(text, &replacements),
                None => Err(replacements.iter().map(|it| absent(it.bug, &file)).collect()),
            };
            match result {
                Ok(text) => drop(woven.insert(file, text)),
                Err(faults) => misfits.extend(faults.into_iter().map(|fault| {
                    let list = lists[fault.bug.as_str()].clone();
                    let what = format!("{}: {}", file.display(), fault.what);
                    Misfit { list, bug: fault.bug, what }
                })),
            }
        }
        if misfits.is_empty() { Ok(woven) } else { Err(misfits) }
    }

    /// Finds the bugs that a learner can write, and that no stage's suite has to notice. The bugs must fit the tree.
    pub(crate) fn without_stage(&self, tree: &Files) -> Result<Vec<Misfit>> {
        let given = stages::given(tree)?;
        let mut misfits = Vec::new();
        for ((_, list), folder) in self.all.iter().zip(&self.folders) {
            let is_given = |edit: &Edit| {
                let text = given.get(&folder.join(&edit.file));
                text.is_none_or(|text| text.contains(edit.old.trim()))
            };
            let bugs = list.bugs.iter().filter(|(_, it)| it.stage.is_none() && it.beyond.is_none());
            for (bug, _) in bugs.filter(|(_, it)| !it.edits.iter().all(is_given)) {
                let what = "a learner writes its code: name the `stage` whose suite notices it, or the \
                    subject `beyond` the course that it is about";
                misfits.push(Misfit {
                    list: folder.join(FILE),
                    bug: bug.clone(),
                    what: what.into(),
                });
            }
        }
        Ok(misfits)
    }
}

fn absent(bug: &str, file: &Path) -> Fault {
    Fault { bug: bug.to_owned(), what: format!("there is no file `{}`", file.display()) }
}

impl Woven {
    /// Writes the copy of a tree.
    pub(crate) fn write(metadata: &Metadata, mut tree: Files, lists: &Lists) -> Result<Woven> {
        let woven = lists.weave(&tree).map_err(|misfits| {
            let lines = misfits
                .iter()
                .map(|it| format!("{}: `{}`: {}", it.list.display(), it.bug, it.what));
            anyhow::anyhow!(lines.collect::<Vec<_>>().join("\n"))
        })?;
        tree.extend(woven.into_iter().map(|(file, text)| (file, text.into_bytes())));
        Woven::copy(metadata, &tree)
    }

    /// Writes a tree that already has its bugs woven in.
    pub(crate) fn copy(metadata: &Metadata, tree: &Files) -> Result<Woven> {
        let folder = metadata.target_directory.join("mutants");
        let root = folder.join("workspace");
        files::write(&root, tree)?;
        Ok(Woven { root, built: folder.join("build") })
    }

    /// Where the copy is.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns a cargo command that builds the copy, with lints silenced: they are useless on woven code.
    pub(crate) fn cargo(&self, task: &str) -> Command {
        let mut command = Command::new(cargo());
        command.arg(task).arg("--target-dir").arg(&self.built).current_dir(&self.root);
        command.env("RUSTFLAGS", "--cap-lints allow");
        command
    }

    /// Checks that the copy compiles. This makes no programs, so it can share the checkout's build folder, and the
    /// third-party crates in it. A wrapper silences the lints, and gives the copy's artefacts names of their own.
    pub(crate) fn check(&self, metadata: &Metadata) -> Result<()> {
        let wrapper = self.built.with_file_name("without-lints");
        // Dash would drop variables with a hyphen in their name, such as the paths of our programs.
        files::write_file(&wrapper, b"#!/usr/bin/env bash\nexec \"$@\" --cap-lints allow\n")?;
        let mut command = Command::new(cargo());
        command.args(["check", "--tests", "--target-dir"]).arg(&metadata.target_directory);
        command.env("RUSTC_WORKSPACE_WRAPPER", wrapper).current_dir(&self.root);
        self.build(&mut command).map(drop)
    }

    /// Builds programs, and returns cargo's JSON messages.
    pub(crate) fn build(&self, command: &mut Command) -> Result<Vec<serde_json::Value>> {
        command.args(["--message-format", "json-render-diagnostics"]);
        let output = command.stderr(std::process::Stdio::inherit()).output();
        let output = output.context("cannot run cargo")?;
        ensure!(
            output.status.success(),
            "the woven copy in {} cannot be built",
            self.root.display()
        );
        let lines = String::from_utf8(output.stdout)?;
        lines.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{List, Lists};
    use crate::files::Files;

    fn lists(texts: &[&str]) -> Lists {
        let mut lists = Lists { all: Vec::new(), folders: Vec::new() };
        for (number, text) in texts.iter().enumerate() {
            lists.all.push((format!("tinykv-{number}"), List::parse(text).unwrap()));
            lists.folders.push(PathBuf::from(number.to_string()));
        }
        lists
    }

    const ONE: &str = "[bugs.a]\nstory = \"A.\"\nfile = \"src/x.rs\"\nold = \"b\"\nnew = \"c\"\n";

    #[test]
    fn each_file_is_woven_once() {
        let tree = Files::from([("0/src/x.rs".into(), b"f(b);\n".to_vec())]);
        let woven = lists(&[ONE]).weave(&tree).unwrap();
        assert_eq!(woven.len(), 1);
        assert!(woven[Path::new("0/src/x.rs")].contains("it == \"a\""), "{woven:?}");
    }

    #[test]
    fn a_bug_that_a_learner_can_write_needs_a_stage() {
        let count = |list: &str, source: &str| {
            let tree = Files::from([("0/src/x.rs".into(), source.into())]);
            lists(&[list]).without_stage(&tree).unwrap().len()
        };
        let stub = "fn f() {\n    // stage 1a\n    g(b);\n}\n";
        assert_eq!(count(ONE, stub), 1);
        assert_eq!(count(ONE, "fn f() {\n    g(b);\n}\n"), 0);
        assert_eq!(count(&format!("{ONE}stage = \"1a\""), stub), 0);
        assert_eq!(count(&format!("{ONE}beyond = \"leases\""), stub), 0);
    }

    #[test]
    fn what_does_not_fit_names_the_list_and_the_bug() {
        let misfits = lists(&[ONE, ONE]).weave(&Files::new()).unwrap_err();
        let printed: Vec<String> = misfits
            .iter()
            .map(|it| format!("{} {} {}", it.list.display(), it.bug, it.what))
            .collect();
        assert_eq!(printed.len(), 3, "{printed:?}");
        assert_eq!(printed[0], "1/mutants.toml a another list has a bug of this name");
        assert!(printed[1].contains("there is no file `0/src/x.rs`"), "{printed:?}");
    }
}
