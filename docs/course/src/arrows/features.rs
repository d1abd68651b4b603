//! One build configuration: the tests of a single package compile each dependency as those of the workspace do.
//!
//! Otherwise `cargo test -p X` compiles dozens of crates again after `cargo test`. `kv/testkit/Cargo.toml` has the remedy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;

use crate::Finding;
use crate::workspace::{self, Metadata};

/// The sets of features with which each crate is compiled: one, or two if procedural macros use it too.
type Builds = BTreeMap<String, BTreeSet<String>>;

/// Compares the features of each package that has the test kit with those of the workspace, and checks
/// those of `plain_build`, the tree of crates without tests.
pub(super) fn check(metadata: &Metadata, plain_build: &str) -> Result<Vec<Finding>> {
    let builds = |selection: &[&str]| -> Result<Builds> {
        Ok(parse(&workspace::tree("normal,build,dev", selection)?))
    };
    let together = builds(&[])?;
    let mut findings = Vec::new();
    if plain_build.lines().any(|line| line.starts_with("tinykv-mark ") && line.contains("|record"))
    {
        let what =
            "a plain build compiles marks into the servers: only tests may ask for the feature";
        findings.push(Finding::new(Path::new("Cargo.toml"), 0, what));
    }
    for package in metadata.ours() {
        let has_tests = !package.name.ends_with("-testkit");
        if has_tests && package.dependencies.iter().any(|it| it.name == "tinykv-testkit") {
            let manifest = metadata.folder(package).join("Cargo.toml");
            findings.extend(compare(&manifest, &builds(&["--package", &package.name])?, &together));
        }
    }
    Ok(findings)
}

/// Parses lines such as `serde v1.0.1 (proc-macro)|default,std (*)`.
fn parse(tree: &str) -> Builds {
    let mut builds = Builds::new();
    for (package, features) in tree.lines().filter_map(|line| line.split_once('|')) {
        let name = package.split(" (").next().unwrap_or(package);
        builds.entry(name.into()).or_default().insert(features.trim_end_matches(" (*)").into());
    }
    builds
}

fn compare(manifest: &Path, alone: &Builds, together: &Builds) -> Vec<Finding> {
    let differing = alone.iter().filter_map(|(name, own)| {
        let all = together.get(name).filter(|all| !own.is_subset(all))?;
        let what = format!(
            "its tests alone build `{name}` with the features {own:?}, and the workspace with {all:?}: ask \
             for the missing ones in its dev-dependencies, or in kv/testkit/Cargo.toml"
        );
        Some(Finding::new(manifest, 0, what))
    });
    differing.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_crate_with_other_features_is_reported() {
        let together =
            parse("a v1.0.0|x,y\nb v1.0.0 (proc-macro)|x (*)\nb v1.0.0 (proc-macro)|y\n");
        let alone = parse("a v1.0.0|x\nb v1.0.0 (proc-macro)|x\n");
        let findings = compare(Path::new("Cargo.toml"), &alone, &together);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].to_string().contains("`a v1.0.0`"));
    }
}
