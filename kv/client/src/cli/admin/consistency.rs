//! `tinykv admin check-consistency`: has the leaders of regions compare the data of all peers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::{anyhow, bail};
use futures_util::future::join_all;
use proto::admin::{Consistency, PeerChecksum};
use proto::scheduler::{self, RegionReport};
use serde_json::{Value, json};
use tinykv_client::{AdminRequest, AdminResponse, Client};
use tokio::sync::Semaphore;

use super::placement::{self, Answer};
use super::{STEP, may_pass};
use crate::cli::{Global, REQUEST_TIMEOUT};

const COLUMNS: &[&str] = &["region", "index", "checksum", "result"];

/// Maximum number of comparisons that one store leads at a time. Each reads its whole region on all peers.
const LEADER_CHECKS_MAX: usize = 4;

/// Compares the peers of a region, or of all regions.
pub(super) async fn check(global: &Global, wanted: Option<u64>) -> anyhow::Result<Answer> {
    let Leaders { clients, regions } = leaders(global, wanted).await?;
    let turns: Vec<Semaphore> = clients.iter().map(|_| Semaphore::new(LEADER_CHECKS_MAX)).collect();
    let check_one = async |(region, leader): (u64, Option<usize>)| {
        let compared = match leader {
            Some(at) => {
                let _turn = turns[at].acquire().await;
                compare(global, &clients[at], region).await
            }
            None => Err(anyhow!("no store that answers leads it")),
        };
        match compared {
            Ok(comparison) => row(&comparison),
            Err(error) => {
                json!({ "region": region, "is_consistent": false, "result": format!("{error:#}") })
            }
        }
    };
    let rows = join_all(regions.into_iter().map(check_one)).await;
    match wanted {
        Some(region) if rows.is_empty() => bail!("no store that answers has region {region}"),
        _ => Ok((rows.into(), COLUMNS)),
    }
}

/// Whether the result includes a region whose peers are not known to agree.
pub(super) fn has_failed(answer: &Value) -> bool {
    let rows = answer.as_array().map(Vec::as_slice).unwrap_or_default();
    rows.iter().any(|row| row["is_consistent"] == false)
}

/// The regions of a cluster, and the stores that answer.
#[derive(Default)]
struct Leaders {
    clients: Vec<Client>,
    /// Each with the place of its leader's client, if it has one.
    regions: BTreeMap<u64, Option<usize>>,
}

async fn leaders(global: &Global, wanted: Option<u64>) -> anyhow::Result<Leaders> {
    let Leaders { mut clients, mut regions } = Leaders::default();
    let is_wanted = |region: u64| wanted.is_none_or(|id| id == region);
    let scheduler = placement::scheduler(global).await?;
    let mut answering = BTreeSet::new();
    for (store, address) in stores(global, scheduler.as_ref()).await? {
        // An unreachable store shows up as missing in the comparisons.
        let Ok(client) = Client::connect(&address, global.options()).await else { continue };
        let Ok(AdminResponse::Regions(own)) = client.admin(AdminRequest::Regions).await else {
            continue;
        };
        for region in own.iter().filter(|region| is_wanted(region.id)) {
            let leader = regions.entry(region.id).or_default();
            if region.role == "leader" {
                *leader = Some(clients.len());
            }
        }
        answering.insert(store);
        clients.push(client);
    }
    if let Some(scheduler) = scheduler {
        // Only the scheduler knows a region whose stores are all silent.
        for RegionReport { region, .. } in placement::reports(&scheduler).await? {
            let is_silent = !region.peers.iter().any(|peer| answering.contains(&peer.store.0));
            if is_silent && is_wanted(region.id.0) {
                regions.entry(region.id.0).or_default();
            }
        }
    }
    Ok(Leaders { clients, regions })
}

/// Returns the ids and native addresses of all stores.
async fn stores(global: &Global, scheduler: Option<&Client>) -> anyhow::Result<Vec<(u64, String)>> {
    Ok(match scheduler {
        Some(scheduler) => match scheduler.scheduler(scheduler::Request::Stores).await? {
            scheduler::Response::Stores(stores) => stores
                .into_iter()
                .filter_map(|it| Some((it.store.0, it.addresses.native?)))
                .collect(),
            _ => bail!("the scheduler answered another request"),
        },
        None => match global.connect().await?.admin(AdminRequest::Stores).await? {
            AdminResponse::Stores(stores) => {
                stores.into_iter().filter_map(|it| Some((it.id, it.native_address?))).collect()
            }
            _ => bail!("the store answered another request"),
        },
    })
}

/// Starts a comparison and waits for it to finish. Retries on transient errors, such as a merge.
async fn compare(global: &Global, leader: &Client, region: u64) -> anyhow::Result<Consistency> {
    let patience = global.timeout.unwrap_or(REQUEST_TIMEOUT);
    let (mut index, mut deadline) = (0, Instant::now() + patience);
    loop {
        match leader.admin(AdminRequest::CheckConsistency { region, index }).await {
            Ok(AdminResponse::Consistency(state)) => {
                if state.is_over || global.timeout.is_some() && Instant::now() >= deadline {
                    return Ok(state);
                }
                // A large region takes long.
                if global.timeout.is_none() {
                    deadline = Instant::now() + patience;
                }
                index = state.index;
            }
            Ok(_) => bail!("the store answered another request"),
            Err(error) => {
                let error = error.into();
                if !may_pass(&error) || Instant::now() >= deadline {
                    return Err(error);
                }
            }
        }
        tokio::time::sleep(STEP).await;
    }
}

fn row(comparison: &Consistency) -> Value {
    let Consistency { region, index, majority, peers, .. } = comparison;
    let stores = |test: &dyn Fn(&PeerChecksum) -> bool| -> Vec<u64> {
        peers.iter().filter(|peer| test(peer)).map(|peer| peer.store).collect()
    };
    let missing = stores(&|peer| peer.checksum.is_none());
    let different = stores(&|peer| peer.checksum.is_some() && peer.checksum != *majority);
    let names = |stores: &[u64]| stores.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    let mut result = Vec::new();
    match (majority, different.is_empty()) {
        (Some(_), true) if missing.is_empty() => result.push("all peers agree".to_owned()),
        (Some(_), false) => {
            result.push(format!("store {} differs, and gets the data again", names(&different)));
        }
        (None, false) => result.push("no majority agrees: nothing is changed".to_owned()),
        _ => {}
    }
    if !missing.is_empty() {
        result.push(format!("store {} did not answer", names(&missing)));
    }
    let hex = |checksum: u32| format!("{checksum:08x}");
    let peers = peers.iter();
    let peers = peers.map(|it| json!({ "store": it.store, "checksum": it.checksum.map(hex) }));
    json!({
        "region": region,
        "index": index,
        "checksum": majority.map(hex),
        "is_consistent": missing.is_empty() && different.is_empty(),
        "result": result.join("; "),
        "peers": peers.collect::<Vec<_>>(),
    })
}
