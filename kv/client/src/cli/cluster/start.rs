//! `tinykv cluster start`: runs a scheduler and some `tinykv-server` on free ports, says how to reach them,
//! carries out the commands of other terminals, and stops all in the end.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::Write;
use std::path::Path;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use tokio::signal::unix::{SignalKind, signal};

use super::control::Control;
use super::launcher::{Launcher, Ports};
use super::member::Member;
use super::network::Network;
use super::process::Process;
use super::supervisor::{LEADERLESS, Supervisor};
use super::{NODES_MAX, REPLICAS, folder, scheduler};

/// Interval between checks whether a process has ended.
const LOOK: Duration = Duration::from_millis(200);

/// Number of stores of a new cluster.
const NODES: u64 = 3;

/// Start a scheduler and stores that replicate to each other, until ctrl-c
#[derive(clap::Args)]
pub(crate) struct Start {
    /// Number of stores [default: as many as the folder has, or 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=NODES_MAX))]
    nodes: Option<u64>,
    /// Let the stores know each other from the beginning, without a scheduler: regions are fixed then
    #[arg(long)]
    without_scheduler: bool,
    /// How the stores of a new cluster replicate
    #[arg(long, value_enum, default_value = "raft")]
    mode: Mode,
    #[command(flatten)]
    launcher: Launcher,
}

/// Replication of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Each region has a leader
    Raft,
    /// Every store takes writes, also alone; there are no regions, and no scheduler
    Leaderless,
}

/// The members to start.
struct Plan {
    /// Numbers of the stores, ascending.
    stores: Vec<u64>,
    has_scheduler: bool,
    mode: Mode,
}

impl Start {
    /// Starts the cluster, and serves it until a signal ends this program.
    pub(super) fn run(self, folder: &Path) -> anyhow::Result<ExitCode> {
        // This thread blocks on processes that need the forwarder, which therefore runs on a worker thread.
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        runtime.block_on(self.serve(folder))
    }

    async fn serve(self, folder: &Path) -> anyhow::Result<ExitCode> {
        // Install the handlers first, so that a signal during startup is caught.
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut term = signal(SignalKind::terminate())?;
        let mut signalled = pin!(async {
            tokio::select! { _ = interrupt.recv() => {}, _ = term.recv() => {} }
        });
        let plan = self.plan(folder)?;
        std::fs::create_dir_all(folder)
            .with_context(|| format!("cannot make {}", folder.display()))?;
        let mut control = Control::listen(folder)?;
        let (mut supervisor, ports) = self.prepare(folder, &plan).await?;
        tokio::select! {
            started = start_members(&mut supervisor, folder, &plan, &ports) => started?,
            () = &mut signalled => return stop(supervisor),
        }
        // Printed once every region has its copies.
        let mut text = Some(describe(&supervisor, folder)?);
        let client = match supervisor.processes.get(&Member::Scheduler) {
            Some(process) => Some(scheduler::connect(process.field("native")?).await?),
            None => None,
        };
        // A new cluster begins on the first store.
        let mut copied = pin!(async {
            if let Some(client) = &client {
                scheduler::wait_copies(client).await;
            }
        });
        let mut look = tokio::time::interval(LOOK);
        loop {
            tokio::select! {
                () = &mut signalled => return stop(supervisor),
                () = &mut copied, if text.is_some() => {
                    std::io::stdout().write_all(text.take().unwrap_or_default().as_bytes())?;
                }
                Some((request, answer)) = control.next() => {
                    // A terminal that was closed needs no answer.
                    let _ = answer.send(supervisor.answer(request));
                }
                _ = look.tick() => supervisor.report_ends(),
            }
        }
    }

    /// Decides what to start. An existing folder fixes the number of stores: extra ones would not be members, and too
    /// few would wait for the missing ones.
    fn plan(&self, folder: &Path) -> anyhow::Result<Plan> {
        let stores = folder::stores(folder)?;
        if stores.is_empty() {
            let stores = (1..=self.nodes.unwrap_or(NODES)).collect();
            let has_scheduler = !self.without_scheduler && self.mode == Mode::Raft;
            return Ok(Plan { stores, has_scheduler, mode: self.mode });
        }
        let count = stores.len() as u64;
        ensure!(
            self.nodes.is_none_or(|nodes| nodes == count),
            "{} has the data of {count} stores: leave out --nodes, and change their number later by \
             `tinykv cluster scale`, or take another --path",
            folder.display(),
        );
        let has_scheduler = folder::has_scheduler(folder, stores[0]);
        ensure!(
            !(has_scheduler && self.without_scheduler),
            "{} was begun with a scheduler: leave out --without-scheduler, or take another --path",
            folder.display()
        );
        let mode = match folder::is_leaderless(folder, stores[0]) {
            true => Mode::Leaderless,
            false => self.mode,
        };
        Ok(Plan { stores, has_scheduler, mode })
    }

    /// Returns a supervisor without processes, and the ports of the stores followed by those of the scheduler.
    async fn prepare(
        mut self,
        folder: &Path,
        plan: &Plan,
    ) -> anyhow::Result<(Supervisor, Vec<Ports>)> {
        let count = plan.stores.len();
        let ports = self.launcher.ports(count + 1)?;
        let scheduler = ports[count];
        // The scheduler's peer port is unused, so the forwarder takes it.
        let network = Network::start(format!("127.0.0.1:{}", scheduler.peer)).await;
        let network = network.context("cannot connect the stores")?;
        let (mut flags, mut founders) = (Vec::new(), BTreeSet::new());
        if plan.has_scheduler {
            flags.push(format!("--scheduler=127.0.0.1:{}", scheduler.native));
            flags.push(format!("--advertise-peer-addr={}", network.address));
        } else {
            founders.extend(&plan.stores);
        }
        if plan.mode == Mode::Leaderless {
            flags.push(LEADERLESS.to_owned());
        }
        Ok((Supervisor::new(folder, self.launcher, flags, founders, network), ports))
    }
}

/// Starts all processes, and waits until each is ready.
async fn start_members(
    supervisor: &mut Supervisor,
    folder: &Path,
    plan: &Plan,
    ports: &[Ports],
) -> anyhow::Result<()> {
    let count = plan.stores.len();
    let mut removed = Vec::new();
    if plan.has_scheduler {
        supervisor.start_scheduler(ports[count], count.min(REPLICAS))?;
        supervisor.wait_ready().await?;
        let process = &supervisor.processes[&Member::Scheduler];
        let client = scheduler::connect(process.field("native")?).await?;
        removed = scheduler::removed_stores(&client).await?;
    }
    for (id, ports) in plan.stores.iter().zip(ports) {
        if removed.contains(id) {
            folder::remove_data(folder, *id)
                .context("cannot remove the data of a drained store")?;
            continue;
        }
        supervisor.start_store(*id, *ports)?;
        if plan.has_scheduler {
            // One after the other, so that they get their numbers in this order.
            supervisor.wait_ready().await?;
        }
    }
    supervisor.wait_ready().await
}

/// Stops all processes gracefully.
fn stop(mut supervisor: Supervisor) -> anyhow::Result<ExitCode> {
    let errors: Vec<String> = supervisor.stop().iter().map(ToString::to_string).collect();
    let (failed, reasons) = (errors.len(), errors.join("; "));
    ensure!(failed == 0, "{failed} stores did not stop as they should: {reasons}");
    Ok(ExitCode::SUCCESS)
}

/// Describes how to reach the members. The last line is machine-readable.
fn describe(supervisor: &Supervisor, folder: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    let stores: Vec<(u64, &Process)> = supervisor.stores().collect();
    let (count, folder) = (stores.len(), folder.display().to_string());
    let path = if folder == super::FOLDER { String::new() } else { format!(" --path {folder}") };
    writeln!(text, "{count} stores replicate to each other; their data and logs are in {folder}.")?;
    writeln!(text, "ctrl-c stops them.\n")?;
    writeln!(text, "store  pid      native                resp                  status")?;
    let all = |key: &str| {
        stores.iter().map(|(_, store)| store.field(key)).collect::<anyhow::Result<Vec<_>>>()
    };
    let (native, resp, status) = (all("native")?, all("resp")?, all("status")?);
    for (place, (id, process)) in stores.iter().enumerate() {
        let (native, resp, status) = (native[place], resp[place], status[place]);
        let pid = process.pid();
        writeln!(text, "{id:<6} {pid:<8} {native:<21} {resp:<21} http://{status}/status")?;
    }
    if let Some(scheduler) = supervisor.processes.get(&Member::Scheduler) {
        let (native, status) = (scheduler.field("native")?, scheduler.field("status")?);
        writeln!(text, "\nscheduler, pid {}, at {native}: http://{status}/", scheduler.pid())?;
    }
    let native = native.join(",");
    let port = resp[0].rsplit(':').next().unwrap_or_default();
    writeln!(text, "\nEach takes reads and writes:\n")?;
    writeln!(text, "  redis-cli -p {port} set greeting hello")?;
    writeln!(text, "  tinykv --addr {native} get greeting\n")?;
    writeln!(text, "See in other terminals, in this folder, what happens when a store dies:\n")?;
    writeln!(text, "  tinykv cluster status --watch{path}")?;
    writeln!(text, "  tinykv cluster kill 1{path}")?;
    writeln!(text, "  tinykv cluster restart 1{path}\n")?;
    writeln!(text, "ready native={native} resp={} status={}", resp.join(","), status.join(","))?;
    Ok(text)
}
