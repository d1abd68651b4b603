//! A running `tinykv cluster start`.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

/// The programs, and the folder of a cluster.
pub(crate) struct Programs {
    /// A raft entry may take about a sixth of it.
    pub(crate) wal_segment_size: &'static str,
    folder: TempDir,
}

/// A cluster that runs until this is dropped.
pub(crate) struct Running<'a> {
    programs: &'a Programs,
    child: Child,
    /// The native addresses of the stores.
    pub(crate) native: String,
}

impl Programs {
    /// Takes the programs of this build, or those in the folder `TEST_PROGRAMS`.
    pub(crate) fn new() -> Programs {
        // On the disk of the programs, so that links to them can be made.
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let link = |from: &Path, name| std::fs::hard_link(from, folder.path().join(name)).unwrap();
        let (others, this) = (std::env::var_os("TEST_PROGRAMS"), std::env::current_exe().unwrap());
        let client = Path::new(env!("CARGO_BIN_EXE_tinykv"));
        for (name, own) in
            [("tinykv", client), ("tinykv-server", &this), ("tinyscheduler-server", &this)]
        {
            link(&others.as_ref().map_or(own.into(), |it| Path::new(it).join(name)), name);
        }
        Programs { wal_segment_size: "1MiB", folder }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.folder.path().join("cluster")
    }

    /// `tinykv cluster COMMAND` for the folder of this cluster.
    fn command(&self, command: &str) -> Command {
        let mut program = Command::new(self.folder.path().join("tinykv"));
        program.args(["cluster", "--path"]).arg(self.path()).args(command.split(' '));
        program.env("TINYKV_WAL_SEGMENT_SIZE", self.wal_segment_size);
        program
    }

    /// Writes a file, and returns its path.
    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Starts the cluster, and waits until it is ready.
    pub(crate) fn start(&self, flags: &str) -> Running<'_> {
        let mut command = self.command(&format!("start{flags}"));
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let ready = lines.by_ref().map_while(Result::ok);
        let native = ready.filter_map(|line| {
            let rest = line.strip_prefix("ready native=")?;
            Some(rest.split(' ').next()?.to_owned())
        });
        let native = native.take(1).next().unwrap();
        // Reads on, so that the cluster can go on printing.
        std::thread::spawn(move || lines.for_each(drop));
        Running { programs: self, child, native }
    }

    /// Runs a command that succeeds, and returns what it prints.
    pub(crate) fn ok(&self, command: &str) -> String {
        let output = self.command(command).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{command}: {error}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// Runs a command that fails, and returns the reason.
    pub(crate) fn refused(&self, command: &str) -> String {
        let output = self.command(command).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{command}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Returns a column of `status`, by member.
    pub(crate) fn column(&self, name: &str) -> Vec<Value> {
        let rows: Value = serde_json::from_str(&self.ok("status --json")).unwrap();
        rows.as_array().unwrap().iter().map(|row| row[name].clone()).collect()
    }
}

impl Running<'_> {
    /// Runs `tinykv` as a client of all stores, and returns what it prints. It waits for an election as long
    /// as that takes.
    pub(crate) fn client(&self, command: &str) -> String {
        self.client_at(&self.native, command)
    }

    /// Runs `tinykv` as a client of the store at `address`, and returns its output.
    pub(crate) fn client_at(&self, address: &str, command: &str) -> String {
        let output = self.output(address, command);
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// Runs `tinykv` as a client of a command that fails, and returns the reason.
    pub(crate) fn client_fails(&self, command: &str) -> String {
        let output = self.output(&self.native, command);
        assert_eq!(output.status.code(), Some(1), "{command}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Runs `tinykv` as a client of all stores. Returns its exit code, and its stdout followed by its stderr.
    pub(crate) fn attempt(&self, command: &str) -> (i32, String) {
        self.attempt_at(&self.native, command)
    }

    /// Does that as a client of the server at `address`.
    pub(crate) fn attempt_at(&self, address: &str, command: &str) -> (i32, String) {
        let Output { status, stdout, stderr } = self.output(address, command);
        (status.code().unwrap(), String::from_utf8([stdout, stderr].concat()).unwrap())
    }

    /// Waits until each store of a leaderless cluster reaches all replicas. A write that is sent before the stores are
    /// connected ends with an unknown outcome.
    pub(crate) fn wait_connected(&self) {
        for address in self.native.split(',') {
            let read = || self.output(address, "--json ring get absent --level all").stdout;
            testkit::wait_until("all replicas answer a read", || !read().is_empty());
        }
    }

    fn output(&self, address: &str, command: &str) -> Output {
        let program = self.programs.folder.path().join("tinykv");
        let args = ["--timeout=1h", "--addr", address];
        Command::new(program).args(args).args(command.split(' ')).output().unwrap()
    }

    /// Ends `cluster start` by a signal, and waits for that. Returns whether it succeeded.
    pub(crate) fn end(mut self, signal: Signal) -> bool {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
        self.child.wait().unwrap().success()
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        // Shut down gracefully, so that the stores have exited on return.
        if let Ok(None) = self.child.try_wait() {
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
            let _ = self.child.wait();
        }
    }
}
