//! Rules for manifests: third parties' versions stand once, unit tests are built, and lists of bugs match the code.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::Finding;
use crate::files::Files;
use crate::mutants::{Lists, Misfit};
use crate::workspace::Metadata;

/// Checks the manifests of all members, and their lists of bugs.
pub(super) fn check(metadata: &Metadata, tree: &Files) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for package in metadata.ours() {
        let folder = metadata.folder(package);
        let manifest = folder.join("Cargo.toml");
        findings.extend(versions(&manifest, text(tree, &manifest)?)?);
        findings.extend(unbuilt_tests(&manifest, tree)?);
    }
    let lists = Lists::read(metadata, tree)?;
    let misfits = match lists.weave(tree) {
        Ok(_) => lists.without_stage(tree)?,
        Err(misfits) => misfits,
    };
    for it in &misfits {
        findings.push(misfit(text(tree, &it.list)?, it));
    }
    Ok(findings)
}

fn text<'a>(tree: &'a Files, file: &Path) -> Result<&'a str> {
    let text = tree.get(file).with_context(|| format!("{} is not there", file.display()))?;
    Ok(std::str::from_utf8(text)?)
}

/// Dependencies that do not take their version from the workspace.
pub(super) fn versions(manifest: &Path, text: &str) -> Result<Vec<Finding>> {
    let table: toml::Table = text.parse().with_context(|| manifest.display().to_string())?;
    let mut findings = Vec::new();
    for part in ["dependencies", "dev-dependencies", "build-dependencies"] {
        let Some(dependencies) = table.get(part).and_then(toml::Value::as_table) else { continue };
        for (name, value) in dependencies {
            // A crate may name itself, to switch on a feature for its tests.
            let itself = value.get("path").and_then(toml::Value::as_str) == Some(".");
            if value.get("workspace").is_none() && !itself {
                let what = format!(
                    "give `{name}` its version in the root Cargo.toml, and `workspace = true` here"
                );
                findings.push(Finding::new(manifest, 0, what));
            }
        }
    }
    Ok(findings)
}

/// Files with unit tests that never run, since their library has `test = false`.
pub(super) fn unbuilt_tests(manifest: &Path, tree: &Files) -> Result<Vec<Finding>> {
    let table: toml::Table = text(tree, manifest)?.parse()?;
    if table.get("lib").and_then(|it| it.get("test")?.as_bool()) != Some(false) {
        return Ok(Vec::new());
    }
    let source = manifest.with_file_name("src");
    let files = tree.keys().filter(|it| it.starts_with(&source));
    let tested = files.filter(|it| text(tree, it).is_ok_and(|it| it.contains("\n#[cfg(test)]\n")));
    let what = "its tests never run: remove `test = false` from the library in Cargo.toml";
    Ok(tested.map(|file| Finding::new(file, 0, what)).collect())
}

/// A bug of a list that does not fit the source, at the line where the list has it.
fn misfit(text: &str, misfit: &Misfit) -> Finding {
    let heads = [format!("[bugs.{}]", misfit.bug), format!("[bugs.\"{}\"]", misfit.bug)];
    let line = text.lines().position(|line| heads.iter().any(|head| head == line));
    let what = format!("the bug `{}`: {}", misfit.bug, misfit.what);
    Finding::new(&misfit.list, line.map_or(0, |line| line + 1), what)
}
