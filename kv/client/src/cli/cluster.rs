//! `tinykv cluster`: a cluster of stores on this machine, for trying things out.
//!
//! `start` owns the processes. The other subcommands run in other terminals, and ask it through
//! [`control`].

mod control;
mod folder;
mod launcher;
mod member;
mod network;
mod process;
mod ring;
mod scale;
mod scheduler;
mod start;
mod status;
mod supervisor;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::bail;
use clap::Subcommand;
use serde_json::json;

use crate::cli::block_on;
use crate::cli::output::{Output, complain};
use control::Request;
use member::{Member, State};

/// Run a cluster on this machine, and see what it does when stores fail
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv cluster start
and in another terminal:
  tinykv cluster status --watch
  tinykv cluster kill 2
  tinykv cluster restart 2
  tinykv cluster partition 1
  tinykv cluster heal
  tinykv cluster scale 5")]
pub(crate) struct Cluster {
    /// The cluster's folder, with the data and the log of each store; what is there already is used
    #[arg(long, default_value = FOLDER, value_name = "DIR", global = true)]
    path: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Start(start::Start),
    /// Show the scheduler and the stores, what state they are in, and how many regions they have and lead
    Status {
        /// Print again every second, until ctrl-c
        #[arg(long)]
        watch: bool,
    },
    /// Kill a store as a crash would (kill -9)
    Kill(Choice),
    /// Start a store that was killed, with its data and addresses; one that runs is killed first
    Restart(Choice),
    /// Freeze a store (SIGSTOP): its connections stay open, and it answers nothing
    Pause(Choice),
    /// Have a paused store go on (SIGCONT)
    Resume(Choice),
    /// Cut the network between some stores and the others; clients and the scheduler still reach all
    Partition {
        /// The stores on one side
        #[arg(required = true, value_name = "STORE")]
        stores: Vec<u64>,
    },
    /// Connect all stores again after a partition
    Heal,
    Scale(scale::Scale),
}

/// The member that a command is about.
#[derive(clap::Args)]
struct Choice {
    /// The number of the store, or `scheduler`
    #[arg(value_name = "STORE")]
    member: Member,
}

/// Default folder of a cluster.
const FOLDER: &str = "cluster";

/// Maximum number of stores.
const NODES_MAX: u64 = 9;

/// Number of copies of each region, if there are as many stores.
const REPLICAS: usize = 3;

/// Interval between readiness polls.
const LOOK: Duration = Duration::from_millis(50);

impl Cluster {
    pub(super) fn run(self, mut out: Output) -> anyhow::Result<ExitCode> {
        let (path, member) = (self.path, |choice: Choice| choice.member);
        let request = match self.command {
            Command::Start(command) => return command.run(&path),
            Command::Status { watch } => return block_on(status::show(&path, watch, out)),
            Command::Partition { stores } => return partition(&path, stores, &mut out),
            Command::Heal => return partition(&path, Vec::new(), &mut out),
            Command::Scale(command) => return block_on(command.run(&path, out)),
            Command::Kill(choice) => Request::Kill(member(choice)),
            Command::Restart(choice) => Request::Restart(member(choice)),
            Command::Pause(choice) => Request::Pause(member(choice)),
            Command::Resume(choice) => Request::Resume(member(choice)),
        };
        block_on(change(&path, request, &mut out))?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Divides the network of the running cluster, and prints which stores reach each other.
fn partition(path: &Path, stores: Vec<u64>, out: &mut Output) -> anyhow::Result<ExitCode> {
    let side = BTreeSet::from_iter(stores);
    let members = control::ask(path, Request::Partition { side: side.clone() })?;
    let stores = members.into_iter().filter_map(|it| it.member.store());
    let (one, other): (Vec<u64>, Vec<u64>) = stores.partition(|id| side.contains(id));
    if out.json {
        out.json(&json!({ "sides": [one, other] }))?;
    } else if one.is_empty() || other.is_empty() {
        out.line("all stores reach each other")?;
    } else {
        let text = |side: Vec<u64>| side.iter().map(u64::to_string).collect::<Vec<_>>().join(" ");
        out.line(&format!("the network is cut: {} | {}", text(one), text(other)))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Sends a command for a member, waits until the member is no longer starting, and prints its state.
async fn change(path: &Path, request: Request, out: &mut Output) -> anyhow::Result<()> {
    let member = request.member();
    let mut members = control::ask(path, request)?;
    let mut is_told = false;
    loop {
        let state = |member| members.iter().find(|it| it.member == member).map(|it| it.state);
        let Some(changed) = members.iter().find(|it| Some(it.member) == member) else {
            bail!("the member is gone");
        };
        match changed.state {
            State::Starting => {}
            State::Failed => {
                let log = folder::of_member(path, changed.member).join("log");
                bail!("{} has ended; {} says why", changed.member, log.display());
            }
            _ if out.json => out.json(&serde_json::to_value(changed)?)?,
            state => out.line(&format!("{} is {state}", changed.member))?,
        }
        if changed.state != State::Starting {
            return Ok(out.flush()?);
        }
        let has_scheduler = state(Member::Scheduler).is_none_or(|state| state == State::Running);
        if !has_scheduler && changed.member != Member::Scheduler && !is_told {
            is_told = true;
            complain(&format!(
                "{} waits for the scheduler: `tinykv cluster status` shows its state",
                changed.member
            ));
        }
        tokio::time::sleep(LOOK).await;
        members = control::ask(path, Request::Status)?;
    }
}

/// Prints that a store is handing over its data.
fn announce_departure(store: u64, out: &mut Output) -> anyhow::Result<()> {
    if !out.json {
        out.line(&format!("store {store} hands its data over"))?;
        out.flush()?;
    }
    Ok(())
}

/// Removes a store that is empty.
fn remove(path: &Path, store: u64, out: &mut Output) -> anyhow::Result<()> {
    control::ask(path, control::Request::Remove { store })?;
    if !out.json {
        out.line(&format!("store {store} is removed"))?;
    }
    Ok(())
}
