//! A process of the cluster: it can be signalled, and started again with the same command line.

use std::io::{BufRead, BufReader};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, TryRecvError};
use std::time::{Duration, Instant};
use std::{io, thread};

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::member::{Member, MemberStatus, State};

/// A process, which is killed when it is dropped.
pub(super) struct Process {
    member: Member,
    command: Command,
    child: Child,
    /// Lines that the process prints.
    lines: Receiver<String>,
    /// The line that says that the process is ready; empty before.
    ready: String,
    is_paused: bool,
    /// How the process ended, once [`Process::take_end`] has returned it.
    end: Option<ExitStatus>,
}

impl Process {
    /// Starts a process.
    pub(super) fn start(member: Member, mut command: Command) -> io::Result<Process> {
        command
            // The child exits with this program, even if that is killed.
            .arg(format!("--parent={}", std::process::id()))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            // So that ctrl-c reaches this program only, which then stops the others.
            .process_group(0);
        let (child, lines) = spawn(&mut command)?;
        let ready = String::new();
        Ok(Process { member, command, child, lines, ready, is_paused: false, end: None })
    }

    /// Kills the process if it runs, and starts it again, from now on with this flag.
    pub(super) fn restart(&mut self, flag: Option<&str>) -> io::Result<()> {
        self.kill()?;
        if let Some(flag) = flag
            && self.command.get_args().all(|it| it != flag)
        {
            self.command.arg(flag);
        }
        (self.child, self.lines) = spawn(&mut self.command)?;
        (self.ready, self.is_paused, self.end) = (String::new(), false, None);
        Ok(())
    }

    /// Whether the process has said that it can be reached. Fails if it has ended without that.
    pub(super) fn is_ready(&mut self) -> anyhow::Result<bool> {
        if self.ready.is_empty() {
            match self.lines.try_recv() {
                Ok(line) => self.ready = line,
                Err(TryRecvError::Empty) => return Ok(false),
                Err(TryRecvError::Disconnected) => {
                    let status = self.child.wait()?;
                    bail!("{} did not start ({status}); what it said is above", self.member);
                }
            }
        }
        Ok(true)
    }

    /// Returns a value of the ready line.
    pub(super) fn field(&self, key: &str) -> anyhow::Result<&str> {
        let mut words = self.ready.split(' ').filter_map(|word| word.split_once('='));
        let found = words.find(|(name, _)| *name == key);
        found.map(|(_, value)| value).with_context(|| format!("{} names no {key}", self.member))
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn status(&mut self) -> MemberStatus {
        if let (true, Ok(line)) = (self.ready.is_empty(), self.lines.try_recv()) {
            self.ready = line;
        }
        let state = match self.child.try_wait() {
            Ok(Some(status)) if status.signal().is_some() => State::Killed,
            Ok(Some(_)) => State::Failed,
            _ if self.is_paused => State::Paused,
            _ if self.ready.is_empty() => State::Starting,
            _ => State::Running,
        };
        let address = |key| match self.field(key) {
            Ok(address) if address != "off" => address.to_owned(),
            _ => String::new(),
        };
        MemberStatus {
            member: self.member,
            state,
            pid: (!matches!(state, State::Killed | State::Failed)).then(|| self.pid()),
            native: address("native"),
            resp: address("resp"),
            status: address("status"),
        }
    }

    /// Kills the process as `kill -9` does.
    pub(super) fn kill(&mut self) -> io::Result<()> {
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    /// Pauses or resumes the process.
    pub(super) fn pause(&mut self, pause: bool) -> io::Result<()> {
        let signal = if pause { Signal::STOP } else { Signal::CONT };
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal)?;
        if pause {
            // If this program is killed, the kernel resumes its children, which lets them exit too, but only those
            // whose threads have all stopped.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options)?;
        }
        self.is_paused = pause;
        Ok(())
    }

    /// Returns how the process ended, once.
    pub(super) fn take_end(&mut self) -> Option<ExitStatus> {
        match self.end {
            Some(_) => None,
            None => {
                self.end = self.child.try_wait().ok().flatten();
                self.end
            }
        }
    }

    /// Stops the process gracefully, and kills it if it has not ended within `limit`. Does nothing if it has exited.
    pub(super) fn stop(&mut self, limit: Duration) -> anyhow::Result<()> {
        if self.child.try_wait()?.is_some() {
            return Ok(());
        }
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        self.pause(false)?;
        let deadline = Instant::now() + limit;
        // Its output ends when it exits.
        let next = || self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        if std::iter::repeat_with(next).find_map(Result::err) == Some(RecvTimeoutError::Timeout) {
            self.kill()?;
            let limit = humantime::format_duration(limit);
            bail!("{} did not stop within {limit}, and was killed", self.member);
        }
        let status = self.child.wait()?;
        // A process that has just been started has no handler yet.
        let is_early = self.ready.is_empty() && status.signal() == Some(Signal::TERM.as_raw());
        ensure!(status.success() || is_early, "{} ended with {status}", self.member);
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}

/// Starts a process, and passes on the lines that it prints.
fn spawn(command: &mut Command) -> io::Result<(Child, Receiver<String>)> {
    let mut child = command.spawn()?;
    let (send, lines) = mpsc::channel();
    if let Some(output) = child.stdout.take() {
        // Drain stdout, so that the process never blocks on a full pipe.
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let _ = send.send(line);
            }
        });
    }
    Ok((child, lines))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_does_not_stop_is_killed() {
        let mut command = Command::new("sh");
        command.args(["-c", "trap '' TERM; echo ready; exec sleep 60"]);
        let mut process = Process::start(Member::Store(2), command).unwrap();
        testkit::wait_until("the ready line", || process.is_ready().unwrap());
        let error = process.stop(Duration::from_millis(20)).unwrap_err();
        assert_eq!(error.to_string(), "store 2 did not stop within 20ms, and was killed");
        assert_eq!(process.status().state, State::Killed);
    }

    #[test]
    fn only_a_process_that_is_not_ready_may_die_of_sigterm() {
        let start = |script| {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            Process::start(Member::Store(2), command).unwrap()
        };
        start("exec sleep 60").stop(Duration::from_secs(60)).unwrap();
        let mut process = start("echo ready; exec sleep 60");
        testkit::wait_until("the ready line", || process.is_ready().unwrap());
        let error = process.stop(Duration::from_secs(60)).unwrap_err();
        assert_eq!(error.to_string(), "store 2 ended with signal: 15 (SIGTERM)");
    }
}
