//! The manifests of a learner's tree, in which a stage builds only the crates that its suite needs.
//!
//! The solution's manifests serve someone who runs all tests: they have benchmark and property-test libraries, and
//! optimise the slow crates. A learner runs one suite after each edit, and has few of those tests.
//!
//! All suites must still ask for the same features of the crates that they share, or each stage would compile them
//! again. See `kv/testkit/Cargo.toml`.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::files::Files;

/// The crate whose dependencies only unify features.
const TESTKIT: &str = "kv/testkit";

/// Its dependencies that 1a need not wait for. The later suites agree on their features.
const TESTKIT_UNNEEDED: [&str; 5] = ["base64", "either", "proc-macro2", "serde", "syn2"];

/// The features of its other dependencies that no suite asks for.
const TESTKIT_UNNEEDED_FEATURES: [&str; 4] = ["extra_traits", "fold", "libm", "visit"];

/// The crates whose default features no stage needs.
const WITHOUT_DEFAULTS: [&str; 2] = ["kv/server", "kv/sim"];

/// The dev-dependencies that stay even if no suite names them, because they unify features.
const UNIFYING: [&str; 4] = ["engine", "futures-core", "slab", "testkit"];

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

/// The libraries of the tests that are left out stay declared, and cargo would list them at each run.
const CARGO_LINTS: &str = "\
[workspace.lints.cargo]
# Some are there for tests of your own.
unused_workspace_dependencies = \"allow\"

";

/// The tables that replace the solution's. Only given crates that no edit affects do without the compiler's caches.
const PROFILE: &str = "\
[profile.dev]
# Panics name their line without it. For lines in backtraces, or for a debugger, set it to true.
debug = false
package.tinykv-launcher.incremental = false
package.tinykv-log.incremental = false
package.tinykv-grpc.incremental = false

# They are built side by side, so more units would only repeat work.
[profile.dev.package.\"*\"]
debug = false
debug-assertions = false
codegen-units = 1

";

/// Rewrites the manifests of a learner's tree, whose other files are final.
pub(super) fn adapt(tree: &mut Files, has_stubs: bool) -> Result<()> {
    let files: Vec<_> = tree.keys().filter(|file| file.ends_with("Cargo.toml")).cloned().collect();
    for file in files {
        let text = std::str::from_utf8(&tree[&file])?;
        let folder = file.parent().unwrap_or(Path::new(""));
        let text = if folder.as_os_str().is_empty() {
            workspace(text, has_stubs)
        } else {
            package(text, folder, tree).with_context(|| file.display().to_string())?
        };
        tree.insert(file, format!("{}\n", text.trim_end()).into_bytes());
    }
    Ok(())
}

/// Returns the root manifest. Our own crates are built incrementally and without optimisation.
fn workspace(text: &str, has_stubs: bool) -> String {
    let tables = tables(text).into_iter().filter_map(|(head, table)| match head {
        "[profile.dev]" => Some(PROFILE),
        "[profile.dev.package.\"*\"]" => None,
        // No suite needs checked command lines, or fast ciphers, searches, wake-ups or scripts.
        "[profile.dev.package.clap_builder]"
        | "[profile.dev.package.graviola]"
        | "[profile.dev.package.memchr]"
        | "[profile.dev.package.tokio]"
        | "[profile.dev.package.rilua]" => None,
        _ if head.starts_with("[profile.dev.package.tinykv-") => None,
        _ => Some(table),
    });
    let text: String = tables.collect();
    let lints = "[workspace.lints.rust]\n";
    let stub_lints = if has_stubs { STUB_LINTS } else { "" };
    text.replace(lints, &format!("{CARGO_LINTS}{lints}{stub_lints}"))
}

/// Returns a package's manifest without the targets that the tree lacks, and the dependencies that only those use.
fn package(text: &str, folder: &Path, tree: &Files) -> Result<String> {
    let manifest: toml::Table = text.parse()?;
    // A package may contain another one, such as its test support.
    let is_package = |folder: &&Path| tree.contains_key(&folder.join("Cargo.toml"));
    let is_code = |file: &Path| {
        file.starts_with(folder)
            && file.extension() == Some("rs".as_ref())
            && file.ancestors().find(is_package) == Some(folder)
    };
    let code = tree.iter().filter(|(file, _)| is_code(file));
    let code: String = code.map(|(_, bytes)| String::from_utf8_lossy(bytes)).collect();
    let is_needed = |name: &str| {
        // A dev-dependency that is also a normal one only adds features.
        let is_normal = manifest.get("dependencies").is_some_and(|it| it.get(name).is_some());
        UNIFYING.contains(&name) || !is_normal && names_crate(&code, name)
    };
    let mut kept = String::new();
    for (head, table) in tables(text) {
        match head {
            "[[test]]" | "[[bench]]" => {}
            "[dependencies]" | "[build-dependencies]" if folder == Path::new(TESTKIT) => {
                let table = dependencies(head, table, |name| !TESTKIT_UNNEEDED.contains(&name))?;
                kept += &TESTKIT_UNNEEDED_FEATURES.into_iter().fold(table, without_feature);
            }
            "[features]" if WITHOUT_DEFAULTS.iter().any(|it| folder == Path::new(it)) => {
                let lines = table.split_inclusive('\n');
                kept.extend(lines.filter(|line| !line.starts_with("default = ")));
            }
            "[dev-dependencies]" => kept += &dependencies(head, table, is_needed)?,
            _ => kept += table,
        }
    }
    Ok(kept)
}

/// Returns a table with the needed dependencies only, or nothing if there are none.
fn dependencies(head: &str, table: &str, is_needed: impl Fn(&str) -> bool) -> Result<String> {
    let mut kept = String::new();
    for line in table.lines().filter(|line| *line != head) {
        let entry: toml::Table = line.parse().context("write each dependency on one line")?;
        if entry.keys().any(|name| is_needed(name)) {
            kept.extend([line, "\n"]);
        }
    }
    Ok(if kept.is_empty() { kept } else { format!("{head}\n{kept}\n") })
}

fn without_feature(table: String, feature: &str) -> String {
    let name = format!("\"{feature}\"");
    table.replace(&format!(", {name}"), "").replace(&format!("{name}, "), "").replace(&name, "")
}

/// Whether the code has a path that begins with the crate's name.
fn names_crate(code: &str, name: &str) -> bool {
    let is_inside_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let path = format!("{}::", name.replace('-', "_"));
    code.match_indices(&path).any(|(at, _)| !code[..at].ends_with(is_inside_path))
}

/// Splits a manifest into its tables, each with the comment above it. Returns the header and the text of each.
fn tables(text: &str) -> Vec<(&str, &str)> {
    let mut tables = Vec::new();
    let (mut head, mut start, mut offset) = ("", 0, 0);
    // The end of the last line that is not a comment.
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        if line.starts_with('[') {
            tables.push((head, &text[start..end]));
            (head, start) = (line.trim_end(), end);
        }
        offset += line.len();
        if !line.starts_with('#') {
            end = offset;
        }
    }
    tables.push((head, &text[start..]));
    tables
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Files, adapt};

    fn adapted(manifest: &str, text: &str, code: &str) -> String {
        let test = Path::new(manifest).with_file_name("tests/stage_1a.rs");
        let mut tree = Files::from([(manifest.into(), text.into()), (test, code.into())]);
        adapt(&mut tree, false).unwrap();
        String::from_utf8(tree[Path::new(manifest)].clone()).unwrap()
    }

    #[test]
    fn a_manifest_names_no_target_that_is_left_out() {
        let package = "[package]\nname = \"a\"\n";
        let test = "# Why.\n[[test]]\npath = \"tests/b.rs\"\n\n[[bench]]\nname = \"c\"\n";
        assert_eq!(adapted("a/Cargo.toml", &format!("{package}\n{test}"), ""), package);
        assert_eq!(adapted("a/Cargo.toml", &format!("{test}\n{package}"), ""), package);
    }

    #[test]
    fn a_suite_keeps_the_dependencies_that_it_names() {
        let used = "[dev-dependencies]\nraft-testkit.workspace = true\n";
        let text = format!("{used}# Why.\ncriterion.workspace = true\nclient.workspace = true\n");
        let code = "use raft_testkit::Cluster; use sim::client::Client;";
        assert_eq!(adapted("a/Cargo.toml", &text, code), used);
    }

    #[test]
    fn features_stay_only_where_they_unify_the_suites() {
        let kept = "[dependencies]\nclient = \"1\"\n\n[dev-dependencies]\ntestkit = \"1\"\n";
        let text = format!("{kept}client = {{ features = [\"default\"] }}\n");
        assert_eq!(adapted("a/Cargo.toml", &text, "client::Client"), kept);
    }

    #[test]
    fn the_test_kit_keeps_the_features_that_suites_ask_for() {
        let manifest = |list| format!("[dependencies]\nsyn = {{ features = [{list}] }}\n");
        let text = manifest(r#""fold", "visit-mut", "visit""#);
        assert_eq!(adapted("kv/testkit/Cargo.toml", &text, ""), manifest(r#""visit-mut""#));
    }

    #[test]
    fn the_simulator_has_no_default_features() {
        let text = "[features]\ndefault = [\"a\"]\na = []\n";
        assert_eq!(adapted("kv/sim/Cargo.toml", text, ""), "[features]\na = []\n");
        assert_eq!(adapted("kv/client/Cargo.toml", text, ""), text);
    }

    #[test]
    fn only_third_party_crates_stay_optimised() {
        let other = "[profile.dev.package.bytes]\nopt-level = 2\n";
        let text = format!("# Why.\n[profile.dev.package.tinykv-wal]\nopt-level = 2\n\n{other}");
        assert_eq!(adapted("Cargo.toml", &text, ""), other);
    }
}
