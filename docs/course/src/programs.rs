//! Test programs built by `cargo test`, located through its messages.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::workspace::Metadata;

/// A built test program.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    /// The name of the test target.
    pub(crate) name: String,
    /// The package that it is of.
    pub(crate) package: String,
    pub(crate) file: PathBuf,
    /// Where cargo would run it.
    pub(crate) folder: PathBuf,
}

impl Program {
    /// Finds the test programs in cargo's build messages for the tree at `root`.
    pub(crate) fn find(
        messages: &[Value],
        metadata: &Metadata,
        root: &Path,
    ) -> Result<Vec<Program>> {
        let mut programs = Vec::new();
        for message in messages {
            let (Some(file), true) =
                (message["executable"].as_str(), message["profile"]["test"] == true)
            else {
                continue;
            };
            let manifest = message["manifest_path"].as_str().context("no manifest path")?;
            let folder = Path::new(manifest).parent().context("a manifest without a folder")?;
            let package = metadata.ours().find(|it| root.join(metadata.folder(it)) == folder);
            programs.push(Program {
                name: message["target"]["name"].as_str().context("no target name")?.to_owned(),
                package: package.context("a program of no package")?.name.clone(),
                file: file.into(),
                folder: folder.to_path_buf(),
            });
        }
        Ok(programs)
    }

    /// Returns a command that runs the program where cargo would, in a process group of its own: programs
    /// that the tests start end with it.
    pub(crate) fn command(&self) -> Command {
        use std::os::unix::process::CommandExt as _;
        let mut command = Command::new(&self.file);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        command
    }
}

/// Ends a program and all that it has started.
pub(crate) fn kill(id: u32) -> Result<()> {
    let group = format!("-{id}");
    Command::new("kill")
        .stderr(Stdio::null())
        .args(["-KILL", "--", &group])
        .status()
        .context("cannot run kill")?;
    Ok(())
}
