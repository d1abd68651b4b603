//! Running the real `tinykv-server` for tests, with the engine that `TEST_ENGINE` names.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use super::process::Process;

/// A running `tinykv-server`. It is killed when it is dropped.
pub(crate) struct Program {
    pub(crate) process: Process,
    /// The line that it printed when it was ready.
    pub(crate) ready: String,
}

/// A command line on free ports and a data folder.
pub(crate) fn command(path: &Path, flags: &[&str]) -> Command {
    let mut command = command_of(env!("CARGO_BIN_EXE_tinykv-server"), path);
    command.arg("--resp-addr=127.0.0.1:0").args(flags).args(engine(flags));
    command
}

/// The same of a scheduler.
pub(crate) fn scheduler_command(path: &Path, flags: &[&str]) -> Command {
    let mut command = command_of(env!("CARGO_BIN_EXE_tinyscheduler-server"), path);
    command.args(flags);
    command
}

fn command_of(program: &str, path: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .args(["--addr=127.0.0.1:0", "--status-addr=127.0.0.1:0"])
        .arg("--path")
        .arg(path)
        .env_remove("TINYKV_LOG")
        .env("TINYKV_WAL_SEGMENT_SIZE", "1MiB")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Starts a server that is expected to fail. Returns its error line, or its ready line if it does start.
pub(crate) fn complaint(path: &Path, flags: &[&str]) -> String {
    let mut child = command(path, flags).spawn().unwrap();
    let log = BufReader::new(child.stderr.take().unwrap());
    let says =
        |line: &String| line.starts_with("tinykv-server: ") || line.contains("ready native=");
    let line = log.lines().map_while(Result::ok).find(says);
    child.kill().unwrap();
    child.wait().unwrap();
    line.unwrap()
}

/// Whether the engine under test counts its keys; RocksDB and lsm know them only about.
pub(crate) fn counts_keys() -> bool {
    !matches!(std::env::var("TEST_ENGINE").as_deref(), Ok("rocksdb" | "lsm"))
}

/// The flag of the engine under test; none if the flags name one, or `TEST_ENGINE` does not.
fn engine(flags: &[&str]) -> Option<String> {
    let chosen = flags.iter().any(|flag| flag.starts_with("--engine"));
    std::env::var("TEST_ENGINE").ok().filter(|_| !chosen).map(|name| format!("--engine={name}"))
}

impl Program {
    /// Starts it, and waits until it says that it is ready.
    pub(crate) fn start(path: &Path, flags: &[&str]) -> Program {
        Program::spawn(&mut command(path, flags))
    }

    /// The same with a command line of [`command`].
    pub(crate) fn spawn(command: &mut Command) -> Program {
        Program::spawn_while(command, || {})
    }

    /// The same for a server that depends on others; see [`Process::start_while`].
    pub(crate) fn spawn_while(command: &mut Command, check: impl Fn()) -> Program {
        let look = |line: &str| line.starts_with("ready").then(|| line.to_owned());
        let (process, ready) = Process::start_while(command, look, check);
        Program { process, ready }
    }

    /// Returns a field of the ready line.
    pub(crate) fn field(&self, key: &str) -> &str {
        let found =
            self.ready.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        found.unwrap()
    }

    /// Where it speaks the Redis protocol.
    pub(crate) fn resp(&self) -> SocketAddr {
        self.field("resp").parse().unwrap()
    }

    /// Ends it with a signal; see [`Process::end`].
    pub(crate) fn end(self, signal: &str) -> (ExitStatus, String) {
        self.process.end(signal)
    }

    /// Waits for the server to exit; see [`Process::wait`].
    pub(crate) fn wait(self) -> (ExitStatus, String) {
        self.process.wait()
    }
}
