//! Workspace metadata from cargo.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// The workspace as `cargo metadata` tells it.
#[derive(Debug, Deserialize)]
pub(crate) struct Metadata {
    packages: Vec<Package>,
    /// The identifiers of our own packages.
    workspace_members: Vec<String>,
    pub(crate) workspace_root: PathBuf,
    pub(crate) target_directory: PathBuf,
}

/// A package and what its manifest asks for.
#[derive(Debug, Deserialize)]
pub(crate) struct Package {
    id: String,
    pub(crate) name: String,
    pub(crate) manifest_path: PathBuf,
    pub(crate) dependencies: Vec<Dependency>,
}

/// One line of a manifest's dependencies.
#[derive(Debug, Deserialize)]
pub(crate) struct Dependency {
    /// The name of the package, whatever the code calls it.
    pub(crate) name: String,
    /// None for a normal dependency, else `dev` or `build`.
    pub(crate) kind: Option<String>,
}

impl Metadata {
    /// Asks cargo about the workspace around the current folder.
    pub(crate) fn read() -> Result<Metadata> {
        let output = Command::new(cargo())
            .args(["metadata", "--format-version", "1", "--no-deps"])
            .output()
            .context("cannot run cargo metadata")?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Our own packages, in the order in which cargo finds them.
    pub(crate) fn ours(&self) -> impl Iterator<Item = &Package> {
        self.workspace_members.iter().filter_map(|id| self.packages.iter().find(|p| &p.id == id))
    }

    /// The folder of a package, relative to the root.
    pub(crate) fn folder<'a>(&self, package: &'a Package) -> &'a Path {
        let folder = package.manifest_path.parent().unwrap_or(Path::new(""));
        folder.strip_prefix(&self.workspace_root).unwrap_or(folder)
    }
}

impl Package {
    /// The name that the table of arrows uses: without the prefix that all of ours have.
    pub(crate) fn short(&self) -> &str {
        short(&self.name)
    }
}

/// A package's name without the prefix that all of ours have.
pub(crate) fn short(name: &str) -> &str {
    name.strip_prefix("tinykv-").unwrap_or(name)
}

/// The cargo that runs us.
pub(crate) fn cargo() -> String {
    std::env::var("CARGO").unwrap_or_else(|_| "cargo".into())
}

/// Returns the output of `cargo tree` for these kinds of dependencies, with a line `NAME VERSION|FEATURES` for each crate.
pub(crate) fn tree(edges: &str, selection: &[&str]) -> Result<String> {
    let output = Command::new(cargo())
        .args(["tree", "--edges", edges, "--prefix", "none", "--format", "{p}|{f}"])
        .args(selection)
        .output()
        .context("cannot run cargo tree")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
