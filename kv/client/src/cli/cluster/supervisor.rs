//! The owner of the processes of a cluster: it carries out commands, and says which process has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail};

use super::control::{Answer, ClusterError, Request};
use super::folder;
use super::launcher::{Launcher, Ports};
use super::member::{Member, State};
use super::network::Network;
use super::process::Process;

/// Flag of the stores of a leaderless cluster.
pub(super) const LEADERLESS: &str = "--mode=leaderless";

/// Flag of a store that joins an existing cluster.
const JOIN: &str = "--join";

/// Time for a process to stop. Handing its regions over and draining its connections take far less by default.
const STOP_MAX: Duration = Duration::from_secs(60);

/// Interval between checks whether the processes are ready.
const READY_LOOK: Duration = Duration::from_millis(5);

/// The processes of a cluster, which are killed when this is dropped.
pub(super) struct Supervisor {
    folder: PathBuf,
    launcher: Launcher,
    /// Flags of every store.
    flags: Vec<String>,
    /// Stores that know each other from the beginning; none if they have a scheduler.
    founders: BTreeSet<u64>,
    network: Network,
    pub(super) processes: BTreeMap<Member, Process>,
}

impl Supervisor {
    pub(super) fn new(
        folder: &Path,
        launcher: Launcher,
        flags: Vec<String>,
        founders: BTreeSet<u64>,
        network: Network,
    ) -> Supervisor {
        let (folder, processes) = (folder.to_path_buf(), BTreeMap::new());
        Supervisor { folder, launcher, flags, founders, network, processes }
    }

    pub(super) fn start_scheduler(&mut self, ports: Ports, replicas: usize) -> anyhow::Result<()> {
        let mut command = self.launcher.scheduler(&self.folder, ports)?;
        command.arg(format!("--replicas={replicas}"));
        self.start(Member::Scheduler, command)
    }

    pub(super) fn start_store(&mut self, id: u64, ports: Ports) -> anyhow::Result<()> {
        let mut flags = self.flags.clone();
        if !self.has_scheduler() {
            let stores = self.founders.iter().chain([&id]).collect::<BTreeSet<_>>();
            let address = |id| format!("{id}={}", self.network.address);
            let members: Vec<String> = stores.into_iter().map(address).collect();
            flags.push(format!("--cluster={}", members.join(",")));
            flags.push(format!("--store-id={id}"));
            flags.extend((!self.founders.contains(&id)).then(|| JOIN.to_owned()));
        }
        let command = self.launcher.store(&self.folder, id, ports, &flags)?;
        self.network.add(id, ports.peer);
        self.start(Member::Store(id), command)
    }

    /// Waits until all processes can be reached. Stores wait for their scheduler without end, so its exit is an error.
    pub(super) async fn wait_ready(&mut self) -> anyhow::Result<()> {
        loop {
            let mut are_ready = true;
            for process in self.processes.values_mut() {
                are_ready &= process.is_ready()?;
            }
            if are_ready {
                return Ok(());
            }
            if let Some(scheduler) = self.processes.get_mut(&Member::Scheduler)
                && scheduler.is_ready()?
                && let Some(status) = scheduler.take_end()
            {
                bail!("the scheduler ended while the stores were starting ({status})");
            }
            tokio::time::sleep(READY_LOOK).await;
        }
    }

    fn start(&mut self, member: Member, command: Command) -> anyhow::Result<()> {
        let program = command.get_program().to_string_lossy().into_owned();
        let process = Process::start(member, command);
        let process = process.with_context(|| format!("cannot start {program}"))?;
        self.processes.insert(member, process);
        Ok(())
    }

    fn has_scheduler(&self) -> bool {
        self.processes.contains_key(&Member::Scheduler)
    }

    /// Returns the stores, by number.
    pub(super) fn stores(&self) -> impl Iterator<Item = (u64, &Process)> {
        self.processes.iter().filter_map(|(member, process)| Some((member.store()?, process)))
    }

    /// Carries out a command, and returns the members as they are then.
    pub(super) fn answer(&mut self, request: Request) -> Answer {
        match request {
            Request::Status => {}
            Request::Kill(member) => self.signal(member, Process::kill)?,
            Request::Pause(member) => self.signal(member, |process| process.pause(true))?,
            Request::Resume(member) => self.signal(member, |process| process.pause(false))?,
            Request::Restart(member) => {
                // A leaderless store that has lost its data gets it from the others.
                let flag = self.flags.iter().any(|it| it == LEADERLESS).then_some(JOIN);
                self.find(member)?.restart(flag).map_err(|error| system(member, error))?;
            }
            Request::Partition { side } => {
                side.iter().try_for_each(|id| self.find(Member::Store(*id)).map(drop))?;
                self.network.partition(side);
            }
            Request::Add { store } => {
                self.add(store)
                    .map_err(|error| system(Member::Store(store), format!("{error:#}")))?;
            }
            Request::Remove { store } => {
                let member = Member::Store(store);
                self.find(member)?.kill().map_err(|error| system(member, error))?;
                self.processes.remove(&member);
                folder::remove_data(&self.folder, store).map_err(|error| system(member, error))?;
            }
        }
        Ok(self.processes.values_mut().map(Process::status).collect())
    }

    /// Starts a new store.
    fn add(&mut self, id: u64) -> anyhow::Result<()> {
        let ports = self.launcher.ports(1)?;
        self.start_store(id, ports[0])
    }

    fn find(&mut self, member: Member) -> Result<&mut Process, ClusterError> {
        self.processes.get_mut(&member).ok_or(ClusterError::NoMember { member })
    }

    /// Signals a process, unless it has exited.
    fn signal(
        &mut self,
        member: Member,
        signal: impl FnOnce(&mut Process) -> io::Result<()>,
    ) -> Result<(), ClusterError> {
        let process = self.find(member)?;
        match process.status().state {
            state @ (State::Killed | State::Failed) => Err(ClusterError::Ended { member, state }),
            _ => signal(process).map_err(|error| system(member, error)),
        }
    }

    /// Prints which processes have ended since the last call.
    pub(super) fn report_ends(&mut self) {
        for (member, process) in &mut self.processes {
            if let Some(status) = process.take_end() {
                let _ = writeln!(io::stdout(), "{member} has ended: {status}");
            }
        }
    }

    /// Stops all processes gracefully. Returns the errors of those that did not exit cleanly.
    pub(super) fn stop(&mut self) -> Vec<anyhow::Error> {
        self.processes.values_mut().filter_map(|process| process.stop(STOP_MAX).err()).collect()
    }
}

fn system(member: Member, error: impl ToString) -> ClusterError {
    ClusterError::System { member, reason: error.to_string() }
}
