//! Programs that a test starts: ready when they say so, ended with the test.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, TryRecvError};
use std::thread;

use testkit::{Wait, wait_until};

/// A running program. It is killed when it is dropped.
pub(crate) struct Process {
    child: Child,
}

impl Process {
    /// Starts a program and reads its output until a line has what `look` looks for.
    pub(crate) fn start<T>(
        command: &mut Command,
        look: impl Fn(&str) -> Option<T>,
    ) -> (Process, T) {
        Process::start_while(command, look, || {})
    }

    /// The same for a program that depends on others. `check` is called while it starts, and panics if they have failed.
    pub(crate) fn start_while<T>(
        command: &mut Command,
        look: impl Fn(&str) -> Option<T>,
        check: impl Fn(),
    ) -> (Process, T) {
        let name = command.get_program().to_string_lossy().into_owned();
        let mut child = command
            .stdout(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{name} is installed and starts: {error}"));
        let output = BufReader::new(child.stdout.take().unwrap());
        let (mut process, (sender, lines)) = (Process { child }, mpsc::channel());
        let starter = thread::current();
        // The thread also drains later output, so that the pipe does not fill up.
        thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if sender.send(line).is_ok() {
                    starter.unpark();
                }
            }
        });
        let what = format!("{name} is ready");
        let mut wait = Wait::new(&what);
        loop {
            match lines.try_recv().map(|line| look(&line)) {
                Ok(Some(found)) => return (process, found),
                Ok(None) => {}
                Err(TryRecvError::Empty) => {
                    check();
                    wait.pause();
                }
                Err(TryRecvError::Disconnected) => {
                    let mut error = String::new();
                    let stderr =
                        process.child.stderr.take().map(|mut it| it.read_to_string(&mut error));
                    panic!("{name} ended instead of being ready ({stderr:?}): {error}");
                }
            }
        }
    }

    /// The process id.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether it has written to stderr, which must be piped. A server with a log file does that only when it fails.
    pub(crate) fn has_complained(&self) -> bool {
        rustix::io::ioctl_fionread(self.child.stderr.as_ref().unwrap()).unwrap() > 0
    }

    /// Kills it as `kill -9` does.
    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends a signal by name. After `STOP`, waits until all threads have stopped: each stops only when it is next
    /// scheduled, which takes a while on a busy machine.
    pub(crate) fn signal(&self, signal: &str) {
        let id = self.id().to_string();
        assert!(Command::new("kill").args(["-s", signal, &id]).status().unwrap().success());
        wait_until("all threads have stopped", || signal != "STOP" || self.is_stopped());
    }

    /// Whether all threads stand still, where the system says so.
    fn is_stopped(&self) -> bool {
        let Ok(threads) = std::fs::read_dir(format!("/proc/{}/task", self.id())) else {
            return true;
        };
        let state = |thread: std::io::Result<std::fs::DirEntry>| {
            let stat = std::fs::read_to_string(thread.ok()?.path().join("stat")).ok()?;
            stat.rsplit_once(')')?.1.trim_start().chars().next()
        };
        let states: Vec<Option<char>> = threads.map(state).collect();
        assert!(!states.contains(&Some('Z')), "process {} has ended by itself", self.id());
        states.iter().all(|state| matches!(state, None | Some('T')))
    }

    /// Sends a signal by name and waits for the exit. Returns the exit status and stderr, which must be piped.
    pub(crate) fn end(self, signal: &str) -> (ExitStatus, String) {
        self.signal(signal);
        self.wait()
    }

    /// Waits for the exit. Returns the exit status and stderr.
    pub(crate) fn wait(mut self) -> (ExitStatus, String) {
        let mut log = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
        (self.child.wait().unwrap(), log)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
