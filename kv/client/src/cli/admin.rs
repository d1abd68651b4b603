//! `tinykv admin`: inspects and manages a cluster through the store at `--addr`. Cluster-wide requests go to the
//! scheduler, if there is one.

mod consistency;
mod events;
mod placement;
mod queries;
mod status;
mod wait;

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use clap::Subcommand;
use proto::peer::{RegionId, StoreId};
use proto::scheduler::Operation;
use serde_json::{Value, json};
use tinykv_client::{AdminRequest, AdminResponse, Client, Error, Located, Options};

use crate::cli::encoding::escape;
use crate::cli::output::Output;
use crate::cli::txn::Maintenance;
use crate::cli::{Global, REQUEST_TIMEOUT, input, table};
use placement::{Answer, Placement};

/// Look at a cluster, or steer it
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv admin stores
  tinykv admin regions
  tinykv admin status --watch
  tinykv admin events --kind election,disk
  tinykv admin drain 3 --wait
  tinykv admin locate user:7
  tinykv admin transfer-leader 1 --to 2
  tinykv admin add-peer 1 --store 4
  tinykv admin remove-peer 1 --store 2
  tinykv admin raft-log 1 --limit 5 --json
  tinykv admin check-consistency")]
pub(crate) struct Admin {
    /// Print again every second, until ctrl-c
    #[arg(long, global = true)]
    watch: bool,
    /// Wait until a drain, split, merge or move has ended, and exit with 1 if it failed
    #[arg(long, global = true, conflicts_with = "watch")]
    wait: bool,
    #[command(subcommand)]
    subject: Subject,
}

#[derive(Subcommand)]
enum Subject {
    /// The health of the cluster: which keys are unavailable, and which are one failure away from it
    ///
    /// Exits with 0 if the cluster is healthy, with 3 if it is degraded, and with 1 if keys are unavailable or
    /// its health is unknown.
    Status,
    #[command(flatten)]
    Cluster(Command),
    #[command(flatten)]
    Transactions(Maintenance),
}

#[derive(Subcommand)]
enum Command {
    /// The regions of the cluster, or of a store
    Regions {
        /// As the store that is asked knows them, with their raft groups
        #[arg(long)]
        local: bool,
    },
    /// One of them
    Region {
        /// Its id
        id: u64,
    },
    /// The region that holds a key, and its leader
    Locate {
        /// The key
        key: OsString,
    },
    /// The stores of the cluster
    Stores {
        /// As the store that is asked knows them
        #[arg(long)]
        local: bool,
    },
    /// Recent elections, splits, moves, and faults of disks and clocks
    Events(events::Events),
    /// Have another store lead a region
    TransferLeader {
        /// The region
        region: u64,
        /// The store
        #[arg(long, value_name = "STORE")]
        to: u64,
    },
    /// Give a store a peer of a region: it learns until it has all data, and votes then
    AddPeer {
        /// The region
        region: u64,
        /// The store, which must run
        #[arg(long, value_name = "STORE")]
        store: u64,
        /// Add it without a vote; only in a cluster without a scheduler
        #[arg(long)]
        learner: bool,
    },
    /// Take a region's peer from a store, with its data there
    RemovePeer {
        /// The region
        region: u64,
        /// The store
        #[arg(long, value_name = "STORE")]
        store: u64,
    },
    /// Make a scheduler that was started with --join one of the schedulers
    AddScheduler {
        /// Its --id
        id: u64,
    },
    /// Remove a scheduler, such as one that has lost its folder; its id must never be used again
    RemoveScheduler {
        /// Its --id
        id: u64,
    },
    /// The newest entries of a region's raft log
    RaftLog {
        /// The region
        region: u64,
        /// How many entries, at most 10000; fewer where they are large
        #[arg(long, default_value_t = 10, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=10_000))]
        limit: u32,
    },
    /// Compare the data of a region's peers, or of all regions'; exits with 1 unless all agree
    ///
    /// A peer that differs from the majority gets its data again.
    CheckConsistency {
        /// The region; all if none is named
        region: Option<u64>,
    },
    #[command(flatten)]
    Placement(Placement),
}

impl Admin {
    pub(super) async fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        let may_wait = matches!(&self.subject, Subject::Cluster(command) if command.takes_time());
        ensure!(may_wait || !self.wait, "this command has nothing to wait for: leave out --wait");
        loop {
            let code = match &self.subject {
                Subject::Status => status::run(global, &mut out, self.watch).await?,
                Subject::Cluster(command) => {
                    let (answer, columns) = command.run(global, self.wait).await?;
                    table::print(&mut out, &answer, columns, self.watch)?;
                    ExitCode::from(u8::from(consistency::has_failed(&answer)))
                }
                Subject::Transactions(command) => {
                    command.run(&global.connect().await?, &mut out).await?;
                    ExitCode::SUCCESS
                }
            };
            if !self.watch {
                return Ok(code);
            }
            tokio::time::sleep(table::WATCH).await;
        }
    }
}

impl Command {
    fn takes_time(&self) -> bool {
        matches!(
            self,
            Command::AddPeer { .. }
                | Command::RemovePeer { .. }
                | Command::TransferLeader { .. }
                | Command::Placement(
                    Placement::Drain { undo: false, .. }
                        | Placement::MovePeer { .. }
                        | Placement::Split { .. }
                        | Placement::Merge { .. }
                        | Placement::Scatter { .. }
                )
        )
    }

    async fn run(&self, global: &Global, waits: bool) -> anyhow::Result<Answer> {
        let (request, columns): (_, &'static [&'static str]) = match self {
            Command::Placement(command) => return command.run(global, waits).await,
            Command::AddScheduler { id } => return change_schedulers(global, *id, true).await,
            Command::RemoveScheduler { id } => return change_schedulers(global, *id, false).await,
            Command::Events(command) => return command.run(global).await,
            Command::CheckConsistency { region } => {
                return consistency::check(global, *region).await;
            }
            Command::Regions { local } => match placement::scheduler(global).await? {
                Some(scheduler) if !local => return placement::regions(&scheduler).await,
                _ => (AdminRequest::Regions, &REGION),
            },
            Command::Stores { local } => match placement::scheduler(global).await? {
                Some(scheduler) if !local => return placement::stores(&scheduler).await,
                _ => {
                    let stores = global.connect().await?.stores().await?;
                    return Ok((serde_json::to_value(stores)?, &STORE));
                }
            },
            Command::Region { id } => (AdminRequest::Region { id: *id }, &REGION),
            Command::Locate { key } => {
                let key = input::plain(key);
                // A store without a peer of the region knows only what its last request found.
                if let Some(scheduler) = placement::scheduler(global).await?
                    && let Some(located) = placement::locate(&scheduler, &key).await?
                {
                    return Ok((row(&located), &LOCATED));
                }
                (AdminRequest::Locate { key }, &LOCATED)
            }
            Command::TransferLeader { region, to } => {
                let answer = transfer_leader(global, *region, *to).await?;
                return Ok((answer, &["region", "asked_to_lead", "leads"]));
            }
            Command::AddPeer { region, store, learner } => {
                let (region, store, learner) = (*region, *store, *learner);
                if let Some(scheduler) = placement::scheduler(global).await? {
                    ensure!(!learner, "a scheduler makes every peer a voter: leave out --learner");
                    let (region, to) = (RegionId(region), StoreId(store));
                    let operation = Operation::AddPeer { region, to };
                    return placement::operate(global, &scheduler, operation, waits).await;
                }
                (AdminRequest::AddPeer { region, store, learner }, &PEER)
            }
            Command::RemovePeer { region, store } => {
                let (region, store) = (*region, *store);
                if let Some(scheduler) = placement::scheduler(global).await? {
                    let (region, from) = (RegionId(region), StoreId(store));
                    let operation = Operation::RemovePeer { region, from };
                    return placement::operate(global, &scheduler, operation, waits).await;
                }
                (AdminRequest::RemovePeer { region, store }, &PEER)
            }
            Command::RaftLog { region, limit } => {
                let request = AdminRequest::RaftLog { region: *region, limit: *limit };
                (request, &["index", "term", "kind", "bytes"])
            }
        };
        let answer = match changes_membership(&request) {
            true => change_membership(global, &request).await?,
            false => ask(&global.connect().await?, request).await?,
        };
        Ok((answer, columns))
    }
}

/// Adds or removes a peer of the only region of the schedulers' own stores.
async fn change_schedulers(global: &Global, store: u64, adds: bool) -> anyhow::Result<Answer> {
    let addresses = placement::addresses(global).await?;
    ensure!(!addresses.is_empty(), "this cluster has no scheduler");
    let options = Options { retries: 0, ..global.options() };
    let client = Client::connect(addresses.join(","), options).await?;
    let request = match adds {
        true => AdminRequest::AddPeer { region: 1, store, learner: false },
        false => AdminRequest::RemovePeer { region: 1, store },
    };
    let member = carry_out(&client, &request, global.timeout).await?;
    Ok((json!({ "scheduler": store, "is": member["is"] }), &["scheduler", "is"]))
}

/// Time between two requests for the next step of a change.
const STEP: Duration = Duration::from_millis(100);

/// Asks the stores, which need no scheduler for it. If the server has no peer of the region, the scheduler knows where it is.
async fn transfer_leader(global: &Global, region: u64, store: u64) -> anyhow::Result<Value> {
    let result = change_membership(global, &AdminRequest::TransferLeader { region, store }).await;
    if let Err(error) = &result
        && let Some(Error::Rejected(_)) = error.downcast_ref()
        && let Ok(Some(scheduler)) = placement::scheduler(global).await
    {
        let operation = Operation::TransferLeader { region: RegionId(region), to: StoreId(store) };
        placement::operate(global, &scheduler, operation, true).await?;
        return Ok(json!({ "region": region, "asked_to_lead": store, "leads": true }));
    }
    result
}

async fn change_membership(global: &Global, request: &AdminRequest) -> anyhow::Result<Value> {
    // No retries in the client, so that the last error can be reported on timeout.
    let client = Client::connect(&global.addr, Options { retries: 0, ..global.options() }).await?;
    carry_out(&client, request, global.timeout).await
}

/// Interval between progress messages while a peer is added.
const PROGRESS: Duration = Duration::from_secs(5);

/// Whether a request changes which stores hold a region: this takes several steps, one per
/// request.
fn changes_membership(request: &AdminRequest) -> bool {
    matches!(request, AdminRequest::AddPeer { .. } | AdminRequest::RemovePeer { .. })
}

/// Repeats a request until the change is done, retrying on transient errors such as an election, another change, or a
/// store that has just started. Without a `timeout`, a new peer may take as long as it needs to catch up, and
/// everything else is limited to [`REQUEST_TIMEOUT`].
async fn carry_out(
    client: &Client,
    request: &AdminRequest,
    timeout: Option<Duration>,
) -> anyhow::Result<Value> {
    let patience = timeout.unwrap_or(REQUEST_TIMEOUT);
    let mut deadline = Instant::now() + patience;
    let mut next_message = Instant::now() + PROGRESS;
    let mut obstacle = anyhow!("the leader has not answered within {patience:?}");
    loop {
        match tokio::time::timeout_at(deadline.into(), ask(client, request.clone())).await {
            Ok(Ok(answer)) => match request {
                AdminRequest::AddPeer { learner: false, .. } if answer["is"] != "voter" => {
                    let state = format!(
                        "store {} still lacks {} entries",
                        answer["store"], answer["behind"]
                    );
                    if Instant::now() >= next_message {
                        next_message += PROGRESS;
                        let _ = writeln!(std::io::stderr(), "{state}; waiting for it");
                    }
                    if timeout.is_none() {
                        deadline = Instant::now() + patience;
                    }
                    obstacle = anyhow!(
                        "no vote after {patience:?}: {state}. It goes on receiving them; repeat the command \
                         to wait on and to give it its vote. `tinykv admin stores` tells whether it is \
                         connected"
                    );
                }
                AdminRequest::TransferLeader { region, store } if answer["leads"] != true => {
                    obstacle = anyhow!(
                        "store {store} does not lead region {region} after {patience:?}: see who leads with \
                         `tinykv admin regions`, and whether store {store} is connected and has applied \
                         all, and repeat the command"
                    );
                }
                _ => return Ok(answer),
            },
            Ok(Err(error)) if may_pass(&error) => obstacle = error,
            Ok(Err(error)) => return Err(error),
            Err(_) => return Err(obstacle),
        }
        tokio::time::sleep(STEP).await;
    }
}

/// Whether an error may be transient.
fn may_pass(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<Error>();
    error.is_some_and(|error| error.may_repeat() || matches!(error, Error::Redirect { .. }))
}

/// Sends a request and returns the response as JSON.
async fn ask(client: &Client, request: AdminRequest) -> anyhow::Result<Value> {
    Ok(match client.admin(request).await? {
        AdminResponse::Regions(regions) => serde_json::to_value(regions),
        AdminResponse::Region(region) => serde_json::to_value(region),
        AdminResponse::Stores(stores) => serde_json::to_value(stores),
        AdminResponse::Transfer(transfer) => serde_json::to_value(transfer),
        AdminResponse::Member(member) => serde_json::to_value(member),
        AdminResponse::RaftLog(entries) => serde_json::to_value(entries),
        AdminResponse::Backup(response) => serde_json::to_value(response),
        AdminResponse::Events(events) => serde_json::to_value(events),
        AdminResponse::Located(located) => Ok(row(&located)),
        AdminResponse::Schedulers(addresses) => serde_json::to_value(addresses),
        AdminResponse::Consistency(consistency) => serde_json::to_value(consistency),
    }?)
}

/// The region of a key, with its keys escaped.
fn row(Located { region, leader }: &Located) -> Value {
    json!({
        "id": region.id,
        "start": escape(&region.start),
        "end": region.end.as_deref().map(escape).unwrap_or_default(),
        "epoch": region.epoch,
        "peers": region.peers,
        "leader_store": leader.as_ref().map(|leader| leader.store),
        "leader_address": leader.as_ref().and_then(|leader| leader.address.as_ref()),
    })
}

const LOCATED: [&str; 6] = ["id", "start", "end", "leader_store", "leader_address", "peers"];

const PEER: [&str; 4] = ["region", "store", "is", "behind"];

const REGION: [&str; 11] = [
    "id",
    "start",
    "end",
    "role",
    "leader_store",
    "term",
    "committed",
    "applied",
    "first_index",
    "last_index",
    "peers",
];

const STORE: [&str; 4] = ["id", "peer_address", "native_address", "connected"];
