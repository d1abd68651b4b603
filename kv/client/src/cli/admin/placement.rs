//! The `tinykv admin` commands that the scheduler serves: cluster state and data placement.

use std::ffi::OsString;

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::Subcommand;
use proto::keys::encode_key;
use proto::monitor::Ranges;
use proto::peer::{RegionId, StoreId};
use proto::region::{EpochInfo, Located, PeerInfo, RegionLeader, RegionRange, readable_bound};
use proto::scheduler::{
    Action, Config, Operation, OperatorInfo, RegionReport, Request, Response, StoreInfo,
};
use serde_json::{Value, json};
use tinykv_client::{AdminRequest, AdminResponse, Client, Options};

use super::queries::{causes, health};
use super::wait;
use crate::cli::encoding::escape;
use crate::cli::{Global, input};

/// Number of regions per request.
const REGIONS_PAGE: u32 = 1000;

/// State that is lost with a scheduler, and how to restore it.
const LOST: [(&str, &str); 4] = [
    ("addresses and labels of stores", "restart the stores, one at a time"),
    ("rules of placement", "repeat `admin config`"),
    ("drains and evictions of leaders", "repeat `admin drain`, `admin evict-leaders`"),
    ("safe points of services", "the services set them again"),
];

/// Commands that the scheduler carries out.
#[derive(Subcommand)]
pub(super) enum Placement {
    /// The schedulers of the cluster, and which one leads
    #[command(visible_alias = "schedulers")]
    Members,
    /// Regions that are being moved, and the last that were, with the reasons
    Operators,
    /// Give up what is being done with a region
    Cancel {
        /// The region
        region: u64,
    },
    /// Move all data away from a store, so that it can be switched off for good
    Drain {
        /// The store
        store: u64,
        /// Keep it after all
        #[arg(long)]
        undo: bool,
    },
    /// Forget a store that was drained
    Forget {
        /// The store
        store: u64,
    },
    /// Have other stores lead, as before a store is restarted
    EvictLeaders {
        /// The store
        store: u64,
        /// Let it lead again
        #[arg(long)]
        undo: bool,
    },
    /// Move a region's peer from one store to another
    MovePeer {
        /// The region
        region: u64,
        /// The store that has it
        #[arg(long, value_name = "STORE")]
        from: u64,
        /// The store that gets it
        #[arg(long, value_name = "STORE")]
        to: u64,
    },
    /// Split a region, in the middle or at keys
    Split {
        /// The region
        region: u64,
        /// The first key of the new region; can be repeated
        #[arg(long, value_name = "KEY")]
        at: Vec<OsString>,
        /// The keys are those of transactions
        #[arg(long)]
        txn: bool,
    },
    /// Merge a neighbour into a region
    Merge {
        /// The region, which keeps its number
        region: u64,
        /// The region before or after it
        neighbour: u64,
    },
    /// Move a region to the stores that have the least
    Scatter {
        /// The region
        region: u64,
    },
    /// The rules of placement; NAME=VALUE changes them, as in: replicas=5 store_down_ms=10m
    Config {
        /// Rules to change
        #[arg(value_name = "NAME=VALUE")]
        changes: Vec<String>,
    },
    /// A new timestamp, as transactions get them
    Timestamp,
    /// Have a new, empty scheduler take the place of one that is lost for good
    ///
    /// The file CLUSTER in a store's folder has the number of the cluster and that of the store. No old
    /// scheduler may run again, and the clock of the new one must not be behind theirs.
    RecoverScheduler {
        /// The number of the cluster
        #[arg(long, value_name = "NUMBER")]
        cluster: u64,
        /// All its stores, also those that are down
        #[arg(long, required = true, value_delimiter = ',', value_name = "STORE,STORE")]
        stores: Vec<u64>,
    },
}

/// An answer as JSON, and the columns of its table.
pub(super) type Answer = (Value, &'static [&'static str]);

/// Returns the addresses of the schedulers of the cluster.
pub(super) async fn addresses(global: &Global) -> anyhow::Result<Vec<String>> {
    Ok(match global.connect().await?.admin(AdminRequest::Schedulers).await {
        Ok(AdminResponse::Schedulers(addresses)) => addresses,
        // A store of an older version has none.
        Ok(_) | Err(_) => Vec::new(),
    })
}

/// Asks each scheduler for its role in their raft group. A single one has no group, and leads.
async fn members(global: &Global) -> anyhow::Result<Answer> {
    let addresses = addresses(global).await?;
    let role = async |address: &String| {
        let client = Client::connect(address, Options { retries: 0, ..global.options() }).await?;
        match super::ask(&client, AdminRequest::Regions).await {
            Err(_) if addresses.len() == 1 => Ok("leader".into()),
            regions => regions.map(|it| it[0].get("role").cloned().unwrap_or("leader".into())),
        }
    };
    let mut rows = Vec::new();
    for address in &addresses {
        let role = role(address).await.unwrap_or_else(|error| format!("unknown: {error}").into());
        rows.push(json!({ "address": address, "role": role }));
    }
    Ok((rows.into(), &["address", "role"]))
}

/// Returns a client of the scheduler of the cluster; `None` if it has none.
pub(super) async fn scheduler(global: &Global) -> anyhow::Result<Option<Client>> {
    let addresses = addresses(global).await?;
    if addresses.is_empty() {
        return Ok(None);
    }
    let found = Client::connect(addresses.join(","), global.options()).await;
    found.map(Some).with_context(|| format!("the scheduler at {}", addresses.join(",")))
}

/// Returns a client of the scheduler, for a command that needs one.
pub(super) async fn required_scheduler(global: &Global) -> anyhow::Result<Client> {
    scheduler(global).await?.context(
        "this cluster has no scheduler: start tinyscheduler-server, and stores with --scheduler",
    )
}

impl Placement {
    pub(super) async fn run(&self, global: &Global, waits: bool) -> anyhow::Result<Answer> {
        let client = required_scheduler(global).await?;
        let operate = |operation| Request::Operate(operation);
        let request = match self {
            Placement::Members => return members(global).await,
            Placement::Operators => return operators(&client).await,
            Placement::Cancel { region } => Request::Cancel { region: RegionId(*region) },
            Placement::Drain { store, undo: false } => {
                return drain(global, &client, StoreId(*store), waits).await;
            }
            Placement::Drain { store, undo: true } => {
                Request::CancelDrain { store: StoreId(*store) }
            }
            Placement::Forget { store } => Request::RemoveTombstone { store: StoreId(*store) },
            Placement::EvictLeaders { store, undo } => {
                Request::EvictLeaders { store: StoreId(*store), evict: !undo }
            }
            Placement::MovePeer { region, from, to } => {
                let (region, from, to) = (RegionId(*region), StoreId(*from), StoreId(*to));
                operate(Operation::MovePeer { region, from, to })
            }
            Placement::Split { region, at, txn } => {
                let encode =
                    if *txn { proto::txn::keys::encode_key } else { proto::keys::encode_key };
                let keys = at.iter().map(|key| encode(&input::plain(key))).collect();
                operate(Operation::Split { region: RegionId(*region), keys })
            }
            Placement::Merge { region, neighbour } => {
                let (region, source) = (RegionId(*region), RegionId(*neighbour));
                operate(Operation::Merge { region, source })
            }
            Placement::Scatter { region } => {
                operate(Operation::Scatter { region: RegionId(*region) })
            }
            Placement::Config { changes } if !changes.is_empty() => {
                Request::Configure(Box::new(changed(&client, changes).await?))
            }
            Placement::Config { .. } => Request::Config,
            Placement::Timestamp => Request::Timestamps { count: 1 },
            Placement::RecoverScheduler { cluster, stores } => {
                let stores = stores.iter().copied().map(StoreId).collect();
                client.scheduler(Request::Recover { cluster: *cluster, stores }).await?;
                let rows = LOST.map(|(lost, remedy)| json!({ "lost": lost, "remedy": remedy }));
                return Ok((json!(rows), &["lost", "remedy"]));
            }
        };
        if let Request::Operate(operation) = request {
            return self::operate(global, &client, operation, waits).await;
        }
        Ok(match client.scheduler(request).await? {
            Response::Done => (json!({ "done": true }), &[]),
            Response::Config(config) => (serde_json::to_value(config)?, CONFIG),
            Response::Timestamps { first, .. } => {
                let row = json!({ "timestamp": first.0, "time_ms": first.physical_ms() });
                (row, &["timestamp", "time_ms"])
            }
            _ => bail!("the scheduler answered another request"),
        })
    }
}

/// Reads the configuration, and changes it.
async fn changed(client: &Client, changes: &[String]) -> anyhow::Result<Config> {
    let Response::Config(config) = client.scheduler(Request::Config).await? else {
        bail!("the scheduler answered another request");
    };
    let mut values = serde_json::to_value(config)?;
    for change in changes {
        let (name, value) = change.split_once('=').context("write NAME=VALUE, like replicas=5")?;
        let place = values.get_mut(name);
        let place = place.with_context(|| format!("there is no `{name}`: see `admin config`"))?;
        *place = match place {
            Value::Array(_) => value.split(',').filter(|it| !it.is_empty()).collect(),
            _ if name.ends_with("_ms") && value.parse::<u64>().is_err() => {
                let wrong = || {
                    format!("`{value}` for {name}: write milliseconds, or a time like 90s or 1h")
                };
                let time = humantime::parse_duration(value).with_context(wrong)?;
                u64::try_from(time.as_millis()).with_context(wrong)?.into()
            }
            _ => serde_json::from_str(value).with_context(|| format!("`{value}` for {name}"))?,
        };
    }
    serde_json::from_value(values).context("that is no configuration")
}

/// Starts an operator, and waits for its end if `waits`.
pub(super) async fn operate(
    global: &Global,
    client: &Client,
    operation: Operation,
    waits: bool,
) -> anyhow::Result<Answer> {
    let generation = if waits { Some(wait::generation(client).await?) } else { None };
    let Response::Operator { id } = client.scheduler(Request::Operate(operation)).await? else {
        bail!("the scheduler answered another request");
    };
    if let Some((id, generation)) = id.zip(generation) {
        wait::within(global.timeout, wait::operated(client, id, generation)).await?;
    }
    let state = if waits || id.is_none() { "done" } else { "started" };
    Ok((json!({ "operator": id, "state": state }), &["operator", "state"]))
}

/// Starts a drain, and waits for its end if `waits`.
async fn drain(
    global: &Global,
    client: &Client,
    store: StoreId,
    waits: bool,
) -> anyhow::Result<Answer> {
    client.scheduler(Request::Drain { store }).await?;
    if waits {
        wait::within(global.timeout, wait::drained(client, store)).await?;
    }
    let state = if waits { "drained" } else { "draining: keep it running, and follow with --wait" };
    // Scripts read `done` as "the command was accepted".
    Ok((json!({ "done": true, "store": store.0, "state": state }), &["store", "state"]))
}

async fn operators(client: &Client) -> anyhow::Result<Answer> {
    let Response::Operators(operators) = client.scheduler(Request::Operators).await? else {
        bail!("the scheduler answered another request");
    };
    let causes = causes(client).await?;
    Ok((operators.iter().map(|it| operator_row(it, causes.get(&it.id))).collect(), OPERATOR))
}

/// All stores of the cluster.
pub(super) async fn stores(client: &Client) -> anyhow::Result<Answer> {
    match client.scheduler(Request::Stores).await? {
        Response::Stores(stores) => Ok((stores.iter().map(store_row).collect(), STORE)),
        _ => bail!("the scheduler answered another request"),
    }
}

/// All regions of the cluster.
pub(super) async fn regions(client: &Client) -> anyhow::Result<Answer> {
    let unavailable = health(client).await?.unwrap_or_default().unavailable;
    let rows = reports(client).await?.iter().map(|it| region_row(it, &unavailable)).collect();
    Ok((rows, REGION))
}

/// Returns the last report of each region, in the order of their keys.
pub(super) async fn reports(client: &Client) -> anyhow::Result<Vec<RegionReport>> {
    let (mut reports, mut start) = (Vec::new(), Bytes::new());
    loop {
        let request = Request::Regions { start: start.clone(), limit: REGIONS_PAGE };
        let Response::Regions(page) = client.scheduler(request).await? else {
            bail!("the scheduler answered another request");
        };
        let end = page.regions.last().map(|last| last.region.end.clone());
        reports.extend(page.regions);
        match end {
            Some(end) if !end.is_empty() && end > start => start = end,
            _ => return Ok(reports),
        }
    }
}

/// The region of a key of the raw API, if its leader has reported it.
pub(super) async fn locate(client: &Client, key: &[u8]) -> anyhow::Result<Option<Located>> {
    let request = Request::RegionOfKey { key: encode_key(key) };
    let Response::Regions(found) = client.scheduler(request).await? else {
        bail!("the scheduler answered another request");
    };
    Ok(found.regions.first().and_then(|report| {
        let store = found.stores.iter().find(|it| it.store == report.leader.store);
        let address = store.and_then(|it| it.addresses.native.clone());
        let leader = Some(RegionLeader { store: report.leader.store.0, address });
        Some(Located { region: RegionRange::of(&report.region)?, leader })
    }))
}

fn region_row(report: &RegionReport, unavailable: &Ranges) -> Value {
    let region = &report.region;
    json!({
        "id": region.id.0,
        "start": escape(&readable_bound(&region.start)),
        "end": escape(&readable_bound(&region.end)),
        "epoch": EpochInfo::from(region.epoch),
        "peers": region.peers.iter().map(PeerInfo::from).collect::<Vec<_>>(),
        "leader_store": (!unavailable.contains(&region.start)).then_some(report.leader.store.0),
        "bytes": report.bytes,
        "keys": report.keys,
        "pending": report.pending.len(),
    })
}

const REGION: &[&str] = &["id", "start", "end", "leader_store", "peers", "keys", "bytes"];

fn store_row(store: &StoreInfo) -> Value {
    let labels = store.labels.iter().map(|(name, value)| format!("{name}={value}"));
    json!({
        "id": store.store.0,
        "state": store.state.to_string(),
        "regions": store.regions,
        "leaders": store.leaders,
        "region_bytes": store.region_bytes,
        "free_bytes": store.free_bytes,
        "disk_bytes": store.disk_bytes,
        "silent_ms": store.silent_ms,
        "evicts_leaders": store.evicts_leaders,
        "pending": store.pending,
        "labels": labels.collect::<Vec<_>>().join(","),
        "native_address": store.addresses.native,
        "resp_address": store.addresses.resp,
        "peer_address": store.addresses.peer,
        "status_address": store.addresses.status,
    })
}

const STORE: &[&str] = &[
    "id",
    "state",
    "regions",
    "leaders",
    "region_bytes",
    "free_bytes",
    "native_address",
    "resp_address",
];

fn operator_row(operator: &OperatorInfo, cause: Option<&String>) -> Value {
    let steps: Vec<String> = operator.steps.iter().map(step).collect();
    json!({
        "id": operator.id,
        "region": operator.region.0,
        "reason": operator.reason.to_string(),
        "steps": steps.join(", "),
        "done": format!("{}/{}", operator.done, operator.steps.len()),
        "age_ms": operator.age_ms,
        "end": operator.end.map(|end| end.to_string()),
        "cause": cause,
    })
}

const OPERATOR: &[&str] = &["id", "region", "reason", "done", "steps", "age_ms", "end", "cause"];

fn step(action: &Action) -> String {
    match action {
        Action::TransferLeader { to } => format!("store {} leads", to.store),
        Action::AddLearner { peer } => format!("store {} gets a copy", peer.store),
        Action::Promote { peer, instead_of: None } => format!("store {} votes", peer.store),
        Action::Promote { peer, instead_of: Some(old) } => {
            format!("store {} votes instead of {}", peer.store, old.store)
        }
        Action::Remove { peer } => format!("store {} drops its copy", peer.store),
        Action::Split { keys } => format!("split at {} keys", keys.len().max(1)),
        Action::Merge { source } => format!("merge with region {source}"),
    }
}

const CONFIG: &[&str] = &[
    "replicas",
    "location_labels",
    "store_disconnected_ms",
    "store_down_ms",
    "balance_regions",
    "balance_leaders",
    "balance_flow",
    "merge_regions",
    "merge_after_ms",
    "cool_down_ms",
    "gc_keep_ms",
];
