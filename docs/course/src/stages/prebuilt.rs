//! The copy of this program that a learner's tree runs, so that its first `cargo course` compiles almost nothing.
//!
//! The copy is named by a hash of its source, and the tree has that hash in a tracked file. After a pull that changes
//! the tool, the launcher therefore finds no copy and builds the new source.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use launcher::{TOOL_FOLDER, TOOL_ID};

use crate::files::Files;

/// Adds the id of the tool's source to a learner's tree.
pub(super) fn add_id(tree: &mut Files) {
    let mut hasher = DefaultHasher::new();
    let is_code = |file: &Path| file.extension() == Some("rs".as_ref());
    let source = tree.iter().filter(|(file, _)| file.starts_with("docs/course") && is_code(file));
    source.for_each(|file| file.hash(&mut hasher));
    tree.insert(TOOL_ID.into(), format!("{:016x}\n", hasher.finish()).into_bytes());
}

/// Copies the running program into the learner's tree at `root`, and deletes older copies.
pub(super) fn install(root: &Path) -> Result<()> {
    let id = fs::read_to_string(root.join(TOOL_ID)).context(TOOL_ID)?;
    let folder = root.join(TOOL_FOLDER);
    let file = folder.join(id.trim());
    if file.exists() {
        return Ok(());
    }
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    // The launcher must never find half a program.
    let partial = folder.join("partial");
    // A build that this program ran may have replaced its file. Linux then still has it under this name.
    let running = Path::new("/proc/self/exe");
    let program = if running.exists() { running.into() } else { std::env::current_exe()? };
    fs::copy(program, &partial).context("cannot copy the course tool")?;
    Ok(fs::rename(partial, file)?)
}
