//! The parts of the product that a learner does without.
//!
//! The compiler reads a whole crate again after each edit, and lsm and the conformance suite are half of the engine.
//! In a learner's tree they are therefore default features, and the suite of 1a is built without those. No stage runs
//! scripts, so the tree has no Lua at all.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use super::solution::Stage;
use crate::files::Files;

/// The stage that is built without default features. The learner's Makefile names it too.
const STAGE: &str = "1a";

const WORKSPACE: &str = "Cargo.toml";
const SERVER: &str = "kv/server/Cargo.toml";
const ENGINE: &str = "kv/engine/Cargo.toml";
const ENGINE_ROOT: &str = "kv/engine/src/lib.rs";

/// A file, and the beginning of the lines that it loses, with their comments.
const REMOVED: [(&str, &str); 7] = [
    (ENGINE, "tinykv-engine = "),
    (SERVER, "lua = "),
    (SERVER, "scripts = "),
    (WORKSPACE, "    \"kv/lua\""),
    (WORKSPACE, "lua = "),
    (WORKSPACE, "rilua = "),
    (WORKSPACE, "unexpected_cfgs = "),
];

/// A file, the beginning of a line in it, and the text that goes before that line and its comment.
const INSERTED: [(&str, &str, &str); 5] = [
    (ENGINE, "conformance = ", "default = [\"conformance\", \"lsm\", \"dep:serde\"]\nlsm = []"),
    // Only for its features, so that the engine's later suites share one build with those of other crates.
    (ENGINE, "wal.workspace", "serde = { workspace = true, optional = true }"),
    (ENGINE_ROOT, "pub mod lsm;", r#"#[cfg(feature = "lsm")]"#),
    (
        ENGINE_ROOT,
        "mod batch;",
        "#![cfg_attr(not(feature = \"lsm\"), allow(dead_code, reason = \"lsm uses it\"))]\n",
    ),
    (
        WORKSPACE,
        "unreachable_pub = ",
        r#"unexpected_cfgs = { level = "warn", check-cfg = ['cfg(shares_generics)', 'cfg(feature, values("scripts"))'] }"#,
    ),
];

/// Edits a learner's tree, if its course has the engine.
pub(super) fn adapt(tree: &mut Files) -> Result<()> {
    if !tree.contains_key(Path::new(ENGINE)) {
        return Ok(());
    }
    for (file, start) in REMOVED {
        edit(tree, file, start, |_| String::new())?;
    }
    for (file, start, text) in INSERTED {
        edit(tree, file, start, |lines| format!("{text}\n{lines}"))?;
    }
    Ok(())
}

/// Replaces each line that begins with `start`, together with the TOML comment above it. Fails if there is none.
fn edit(tree: &mut Files, file: &str, start: &str, replace: impl Fn(&str) -> String) -> Result<()> {
    let bytes = tree.get_mut(Path::new(file)).with_context(|| format!("{file} is missing"))?;
    let (mut edited, mut lines) = (String::new(), String::new());
    for line in std::str::from_utf8(bytes)?.split_inclusive('\n') {
        lines += line;
        if !line.starts_with("# ") {
            let lines = std::mem::take(&mut lines);
            edited += &if line.starts_with(start) { replace(&lines) } else { lines };
        }
    }
    edited += &lines;
    ensure!(edited.as_bytes() != *bytes, "no line of {file} begins with `{start}`");
    *bytes = edited.into_bytes();
    Ok(())
}

/// Returns the additional argument with which cargo builds the suites of these stages.
pub(super) fn argument(stages: &[&Stage]) -> Option<&'static str> {
    matches!(stages, [stage] if stage.name == STAGE).then_some("--no-default-features")
}

#[cfg(test)]
mod tests {
    use super::{Files, edit};

    #[test]
    fn a_line_goes_with_its_comment_and_must_be_there() {
        let tree = |text: &str| Files::from([("f".into(), text.into())]);
        let mut files = tree("# Kept.\nrilua = 1\n# Why.\nlua = 2\n# End.\n");
        edit(&mut files, "f", "lua = ", |_| String::new()).unwrap();
        assert_eq!(files, tree("# Kept.\nrilua = 1\n# End.\n"));
        assert!(edit(&mut files, "f", "lua = ", |_| String::new()).is_err());
    }
}
