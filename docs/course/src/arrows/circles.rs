//! Circles of files inside a crate.
//!
//! A file depends on another if it names something that the other defines; see [`modules`] for how
//! a name is traced to its definition. Files that depend on each other, directly or through others,
//! cannot be read, tested or moved one without the other: what they share belongs in a file below
//! them.
//!
//! A parent module and its own children are one thing seen from outside, so a circle that exists
//! only through the parent of all its other files is no finding. The crate root is the parent of
//! every file.

mod modules;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::Finding;
use modules::Modules;

/// The names that each file of a crate uses from each other file: the arrows of [`Modules`].
type Ties = BTreeMap<(usize, usize), BTreeSet<String>>;

/// The text of a file, given its path below the root of the workspace.
type Read<'a> = dyn Fn(&Path) -> Result<String> + 'a;

/// Finds the circles of all crates whose files are among `files`. Those below the folders
/// `unchecked` may have circles; the second result are the folders of these that have none.
pub(super) fn check<'a>(
    files: &[PathBuf],
    unchecked: &'a [String],
    read: &Read<'_>,
) -> Result<(Vec<Finding>, Vec<&'a str>)> {
    let mut findings = Vec::new();
    let mut idle: Vec<&str> = unchecked.iter().map(String::as_str).collect();
    for root in files.iter().filter(|file| is_root(file)) {
        let found = circles(&Modules::read(root, files, read)?);
        match unchecked.iter().find(|folder| root.starts_with(folder)) {
            Some(folder) if !found.is_empty() => idle.retain(|name| name != folder),
            Some(_) => {}
            None => findings.extend(found),
        }
    }
    Ok((findings, idle))
}

/// Whether a file is the root of a library, program, example, benchmark or fuzz target.
fn is_root(file: &Path) -> bool {
    let name = |path: &Path| path.file_name().and_then(|name| name.to_str()).map(str::to_owned);
    let parents: Vec<String> = file.ancestors().skip(1).filter_map(name).collect();
    let of_targets =
        |folder: &String| ["bin", "examples", "benches", "fuzz_targets"].contains(&folder.as_str());
    match name(file).as_deref() {
        Some("lib.rs") => parents.first().is_some_and(|folder| folder == "src"),
        Some("main.rs") => {
            parents.first().is_some_and(|folder| folder == "src")
                || parents.get(1).is_some_and(of_targets)
        }
        Some(name) => name.ends_with(".rs") && parents.first().is_some_and(of_targets),
        None => false,
    }
}

/// The circles of a crate.
fn circles(modules: &Modules) -> Vec<Finding> {
    let ties = modules.ties();
    let all: BTreeSet<usize> = ties.keys().flat_map(|(from, to)| [*from, *to]).collect();
    let mut open = groups(&all, &ties);
    let mut findings = Vec::new();
    while let Some(group) = open.pop() {
        let above = |file: &usize| group.iter().all(|other| modules.is_above(*file, *other));
        if let Some(parent) = group.iter().copied().find(above) {
            let rest = group.iter().copied().filter(|file| *file != parent).collect();
            open.extend(groups(&rest, &ties));
        } else {
            findings.push(describe(&group, &ties, modules));
        }
    }
    findings.sort();
    findings
}

/// The largest sets of two or more files of which each depends on each other one.
fn groups(files: &BTreeSet<usize>, ties: &Ties) -> Vec<BTreeSet<usize>> {
    let reached = |from: usize| {
        let mut reached = BTreeSet::new();
        let mut open = vec![from];
        while let Some(file) = open.pop() {
            let next = ties.range((file, 0)..=(file, usize::MAX)).map(|((_, to), _)| *to);
            open.extend(next.filter(|to| files.contains(to) && reached.insert(*to)));
        }
        reached
    };
    let reach: BTreeMap<usize, BTreeSet<usize>> =
        files.iter().map(|file| (*file, reached(*file))).collect();
    let group = |file: &usize| {
        reach[file].iter().copied().filter(|other| reach[other].contains(file)).collect()
    };
    let groups: BTreeSet<BTreeSet<usize>> = files.iter().map(group).collect();
    groups.into_iter().filter(|group| group.len() > 1).collect()
}

/// Says which files form a circle, and which names tie them.
fn describe(group: &BTreeSet<usize>, ties: &Ties, modules: &Modules) -> Finding {
    let mut what = format!(
        "a circle of {} files; move what they share into a file that uses none of them:",
        group.len()
    );
    for ((from, to), names) in ties {
        if group.contains(from) && group.contains(to) {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let (from, to) = (modules.file(*from).display(), modules.file(*to).display());
            let _ = write!(what, "\n  {from} -> {to}: {}", names.join(", "));
        }
    }
    let first = group.iter().map(|file| modules.file(*file)).min();
    Finding::new(first.unwrap_or(Path::new("")), 0, what)
}

#[cfg(test)]
mod tests;
