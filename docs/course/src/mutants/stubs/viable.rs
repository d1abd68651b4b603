//! Builds the suites with all mutants in them, dropping the mutants that do not compile.
//!
//! The compiler's errors say which switches to remove, and the build is repeated until it succeeds. The unviable
//! mutants are remembered for as long as their crate's source stays the same, so a change to a test
//! rebuilds only that test.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::mutant::{Mutant, WovenFile, hash, weave};
use crate::files::Files;
use crate::mutants::woven::Woven;
use crate::programs::Program;
use crate::workspace::Metadata;

/// Builds the suites that cargo's `arguments` select. Returns them, and the ids of the unviable mutants.
pub(super) fn build(
    metadata: &Metadata,
    tree: &Files,
    mutants: &[Mutant],
    arguments: &[String],
) -> Result<(Vec<Program>, BTreeSet<String>)> {
    let caches = caches(metadata, tree, mutants)?;
    let known: String = caches.keys().filter_map(|file| fs::read_to_string(file).ok()).collect();
    let mut unviable: BTreeSet<String> = known.lines().map(str::to_owned).collect();
    loop {
        let files = weave_all(tree, mutants.iter().filter(|it| !unviable.contains(&it.id())))?;
        let mut copy = tree.clone();
        copy.extend(files.iter().map(|(file, it)| (file.into(), it.text.clone().into_bytes())));
        let woven = Woven::copy(metadata, &copy)?;
        let mut command = woven.cargo("test");
        command.args(["--no-run", "--message-format", "json"]).args(arguments);
        let output = command.stderr(Stdio::piped()).output().context("cannot run cargo")?;
        let lines = String::from_utf8(output.stdout)?;
        let messages =
            lines.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
        if output.status.success() {
            return Ok((Program::find(&messages, metadata, woven.root())?, unviable));
        }
        let errors = messages.iter().map(|it| &it["message"]).filter(|it| it["level"] == "error");
        let mut blamed: Vec<&str> = errors.clone().filter_map(|it| blame(it, &files)).collect();
        if blamed.is_empty() {
            blamed.extend(errors.clone().filter_map(|it| blame_deletion(it, &files, mutants)));
        }
        ensure!(
            !blamed.is_empty(),
            "the woven copy in {} does not compile, and no mutant is the cause:\n{}{}",
            woven.root().display(),
            errors.filter_map(|it| it["rendered"].as_str()).collect::<String>(),
            String::from_utf8_lossy(&output.stderr),
        );
        unviable.extend(blamed.into_iter().map(str::to_owned));
        println!("{} of {} mutants do not compile; building again", unviable.len(), mutants.len());
        for (file, ids) in &caches {
            fs::write(
                file,
                ids.intersection(&unviable).map(|id| format!("{id}\n")).collect::<String>(),
            )?;
        }
    }
}

/// Returns, for each crate, the file that lists its unviable mutants, and the ids of all its mutants. The file's name
/// depends on these ids and on the crate's source.
fn caches(
    metadata: &Metadata,
    tree: &Files,
    mutants: &[Mutant],
) -> Result<BTreeMap<PathBuf, BTreeSet<String>>> {
    let folder = metadata.target_directory.join("mutants/unviable");
    fs::create_dir_all(&folder)?;
    let mut of_crates: BTreeMap<&Path, BTreeSet<String>> = BTreeMap::new();
    for mutant in mutants {
        let source = mutant.file.ancestors().find(|it| it.ends_with("src"));
        of_crates.entry(source.unwrap_or(&mutant.file)).or_default().insert(mutant.id());
    }
    let named = |(source, ids): (&Path, BTreeSet<String>)| {
        let files = tree.iter().filter(|(file, _)| file.starts_with(source));
        let key = files.fold(0, |key, (_, bytes)| hash(key, bytes));
        let key = ids.iter().fold(key, |key, id| hash(key, id.as_bytes()));
        (folder.join(format!("{key:016x}")), ids)
    };
    Ok(of_crates.into_iter().map(named).collect())
}

fn weave_all<'a>(
    tree: &Files,
    mutants: impl Iterator<Item = &'a Mutant>,
) -> Result<BTreeMap<&'a Path, WovenFile>> {
    let mut of_files: BTreeMap<&Path, Vec<&Mutant>> = BTreeMap::new();
    mutants.for_each(|mutant| of_files.entry(&mutant.file).or_default().push(mutant));
    let woven = |(file, mutants): (&'a Path, Vec<&Mutant>)| {
        Ok((file, weave(std::str::from_utf8(&tree[file])?, &mutants)))
    };
    of_files.into_iter().map(woven).collect()
}

/// Returns the file and the bytes that a span of a diagnostic points at, if the file has mutants.
fn locate<'a>(
    span: &Value,
    files: &'a BTreeMap<&Path, WovenFile>,
) -> Option<(&'a WovenFile, usize, usize)> {
    let offset = |name: &str| usize::try_from(span[name].as_u64()?).ok();
    let file = files.get(Path::new(span["file_name"].as_str()?))?;
    Some((file, offset("byte_start")?, offset("byte_end")?))
}

/// Returns the id of the mutant in whose own text an error lies.
pub(super) fn blame<'a>(error: &Value, files: &'a BTreeMap<&Path, WovenFile>) -> Option<&'a str> {
    // If the branches of a switch differ in type, the primary span is the original, and another is the mutant.
    let is_mismatch = error["message"] == "`if` and `else` have incompatible types";
    let mut spans = error["spans"].as_array()?.iter().filter(|it| it["is_primary"] != is_mismatch);
    spans.find_map(|span| {
        let (file, start, _) = locate(span, files)?;
        file.openings.iter().find(|(_, range)| range.contains(&start)).map(|(id, _)| &**id)
    })
}

/// Returns the id of the deleted statement that best explains an error in the original code. That is a `drop` if a
/// destructor holds a borrow, and otherwise a jump or an assignment: the last one in the function before the last place
/// that the error points at.
pub(super) fn blame_deletion<'a>(
    error: &Value,
    files: &'a BTreeMap<&Path, WovenFile>,
    mutants: &[Mutant],
) -> Option<&'a str> {
    let spans = error["spans"].as_array()?;
    let is_held =
        spans.iter().filter_map(|it| it["label"].as_str()).any(|it| it.contains("dropped"));
    let (file, _, end) = spans.iter().filter_map(|it| locate(it, files)).max_by_key(|it| it.2)?;
    let before = file.openings.iter().rev().filter(|(_, range)| range.start < end);
    let mut before = before.filter_map(|(id, _)| {
        let mutant = mutants.iter().find(|it| it.id() == *id)?;
        Some((&**id, mutant.name.split_once(": ")?))
    });
    let (_, (nearest, _)) = before.clone().next()?;
    let is_suspect = |change: &str| {
        let statement = change.strip_prefix("delete `").unwrap_or_default();
        let mut words = statement.split([' ', ';', '(']);
        match words.next() {
            Some("drop") => is_held,
            Some("return" | "break" | "continue") => !is_held,
            _ => !is_held && words.next() == Some("="),
        }
    };
    before.find(|(_, (function, change))| *function == nearest && is_suspect(change)).map(|it| it.0)
}
