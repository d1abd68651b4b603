//! The engine without the modules that 1a does not need.
//!
//! The compiler reads a whole crate again after each edit, and lsm and the conformance suite are half of the engine.
//! In a learner's tree they are therefore default features, and the suite of 1a is built without those.

use std::path::Path;

use anyhow::{Result, ensure};

use super::solution::Stage;
use crate::files::Files;

/// The stage that is built without default features. The learner's Makefile names it too.
const STAGE: &str = "1a";

const MANIFEST: &str = "kv/engine/Cargo.toml";
const LIBRARY: &str = "kv/engine/src/lib.rs";

/// A file, a text in it, and the text that replaces it.
const EDITS: [(&str, &str, &str); 5] = [
    (
        MANIFEST,
        "[features]\n",
        "[features]\ndefault = [\"conformance\", \"lsm\", \"dep:serde\"]\nlsm = []\n",
    ),
    // Only for its features, so that the engine's later suites share one build with those of other crates.
    (
        MANIFEST,
        "[dependencies]\n",
        "[dependencies]\nserde = { workspace = true, optional = true }\n",
    ),
    (MANIFEST, "tinykv-engine = { path = \".\", features = [\"conformance\"] }\n", ""),
    (LIBRARY, "pub mod lsm;", "#[cfg(feature = \"lsm\")]\npub mod lsm;"),
    (
        LIBRARY,
        "mod batch;",
        "#![cfg_attr(not(feature = \"lsm\"), allow(dead_code, reason = \"lsm uses it\"))]\n\nmod batch;",
    ),
];

/// Adds the features to a learner's tree, if its course has an engine.
pub(super) fn adapt(tree: &mut Files) -> Result<()> {
    for (file, old, new) in EDITS {
        let Some(bytes) = tree.get_mut(Path::new(file)) else { continue };
        let text = std::str::from_utf8(bytes)?;
        ensure!(text.contains(old), "{file} no longer has `{}`", old.trim());
        *bytes = text.replacen(old, new, 1).into_bytes();
    }
    Ok(())
}

/// Returns the additional argument with which cargo builds the suites of these stages.
pub(super) fn argument(stages: &[&Stage]) -> Option<&'static str> {
    matches!(stages, [stage] if stage.name == STAGE).then_some("--no-default-features")
}
