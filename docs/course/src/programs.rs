//! Test programs built by `cargo test`, located through its messages.

use std::io::{Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::workspace::Metadata;

/// Time limit for listing the tests of a program.
const LIST_LIMIT: Duration = Duration::from_secs(60);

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

    /// Lists the names of its tests.
    pub(crate) fn tests(&self) -> Result<Vec<String>> {
        let (status, list) = self.run(&["--list", "--format", "terse"], &[], LIST_LIMIT)?;
        ensure!(status.is_some_and(|it| it.success()), "{} lists no tests: {list}", self.name);
        Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(Into::into).collect())
    }

    /// Runs the program. Returns its exit status, `None` if it exceeded the limit, and all that it printed.
    pub(crate) fn run(
        &self,
        arguments: &[&str],
        variables: &[(&str, &str)],
        limit: Duration,
    ) -> Result<(Option<ExitStatus>, String)> {
        let mut printed = tempfile::tempfile()?;
        let mut command = self.command();
        command.args(arguments).envs(variables.iter().copied()).env("RUST_BACKTRACE", "0");
        command.stdout(printed.try_clone()?).stderr(printed.try_clone()?);
        let deadline = Instant::now() + limit;
        let mut child = command.spawn().with_context(|| self.name.clone())?;
        let id = child.id();
        let (sender, ended) = mpsc::channel();
        let waiting = std::thread::spawn(move || {
            let status = child.wait();
            let _ = sender.send(());
            (child, status)
        });
        let is_late =
            ended.recv_timeout(deadline.saturating_duration_since(Instant::now())).is_err();
        // Even if it has exited, its children may still be running.
        kill(id)?;
        let (_, status) =
            waiting.join().map_err(|_| anyhow::anyhow!("a thread that waits panicked"))?;
        printed.rewind()?;
        let mut text = Vec::new();
        printed.read_to_end(&mut text)?;
        Ok(((!is_late).then_some(status?), String::from_utf8_lossy_owned(text)))
    }

    /// Returns a command that runs the program where cargo would, in a process group of its own: programs
    /// that the tests start end with it.
    fn command(&self) -> Command {
        use std::os::unix::process::CommandExt as _;
        let mut command = Command::new(&self.file);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        command.process_group(0).stdin(Stdio::null());
        command
    }
}

/// Ends a program and all that it has started.
fn kill(id: u32) -> Result<()> {
    let group = format!("-{id}");
    Command::new("kill")
        .stderr(Stdio::null())
        .args(["-KILL", "--", &group])
        .status()
        .context("cannot run kill")?;
    Ok(())
}
