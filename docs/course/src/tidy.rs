//! Project rules that can be checked on the source text.
//!
//! Clippy checks the rules that it can (functions of at most 70 lines, no `unwrap`, no `dbg!`, no sleep); see
//! `clippy.toml` and the lints in the root manifest.

mod links;
mod manifests;
mod rust;
mod text;
mod traps;

use std::path::Path;

use anyhow::Result;

use crate::Finding;
use crate::files;
use crate::mutants::Lists;
use crate::stages;
use crate::workspace::Metadata;

/// Files that are written by tools or copied as they are.
const EXEMPT: [&str; 2] = ["Cargo.lock", "LICENSE"];

/// Mark in the first lines of generated code. Split, so that this file passes its own check.
const GENERATED: &str = concat!("@gene", "rated");

/// Checks every file of the workspace.
pub(crate) fn check(metadata: &Metadata) -> Result<Vec<Finding>> {
    let root = &metadata.workspace_root;
    let mut findings = Vec::new();
    let tree = files::read(root)?;
    for (file, bytes) in &tree {
        findings.extend(text::name(file));
        // Bytes that are no text are fixtures of a test.
        let Ok(content) = std::str::from_utf8(bytes) else { continue };
        let is_generated = content.lines().take(3).any(|line| line.contains(GENERATED));
        if is_generated || EXEMPT.iter().any(|name| file.ends_with(name)) {
            continue;
        }
        findings.extend(text::content(file, content));
        if file.extension().is_some_and(|extension| extension == "rs") {
            findings.extend(rust::check(file, content));
        }
    }
    findings.extend(links::check(root, tree.keys())?);
    findings.extend(manifests::check(metadata, &tree)?);
    findings.extend(traps::check(&tree, &Lists::read(metadata, &tree)?));
    findings.extend(stages::tidy(&tree)?);
    findings.sort();
    Ok(findings)
}

/// The part of a Rust file before its tests, which stand at its end.
pub(crate) fn without_tests(text: &str) -> &str {
    text.find("\n#[cfg(test)]\nmod tests {").map_or(text, |start| &text[..start])
}

/// Whether a file holds nothing but tests, or what tests need.
fn is_test(file: &Path) -> bool {
    file.components().any(|part| part.as_os_str() == "tests" || part.as_os_str() == "tests.rs")
}

#[cfg(test)]
mod tests;
