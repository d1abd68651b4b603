//! Opening of a leaderless store's folder: the engine in `ring/`, beside `DISKS`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dynamo::{Options, Start, Store};
use net::transport::{Peers, PeersOptions, identify};
use node::Node;
use proto::packet::Packet;
use proto::peer::StoreId;

use super::backend;
use super::open::Opened;
use super::scheduled::peer_address;
use crate::config::{Config, EngineKind, Join, Siblings};
use crate::error::StartError;
use crate::peer::{self, Disks};

/// Folder of the engine.
const FOLDER: &str = "ring";

/// Milliseconds of the ticks for which the core's settings are made.
const USUAL_TICK_MS: u64 = 100;

/// Maximum size of an object in bytes: each change reads, writes and sends all of it.
const OBJECT_BYTES_MAX: usize = 1 << 20;

/// Delay between attempts to reach the cluster that a store joins.
const RETRY: Duration = Duration::from_millis(200);

/// Interval at which a store without connections tries the address of `--join`.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Interval between messages that say what a store waits for.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// Opens the folder of a store, and completes the configuration by its id and address. A new store that joins
/// a cluster waits until it reaches that.
pub(crate) fn open(config: &mut Config, listener: SocketAddr) -> Result<Opened, StartError> {
    let refused = |reason: &str| StartError::Cluster { reason: reason.to_owned() };
    if config.engine == EngineKind::Memory {
        return Err(refused(
            "the engine `memory` forgets what other stores rely on: use another --engine",
        ));
    }
    if ["FORMAT", "wal"].iter().any(|name| config.path.join(name).exists()) {
        return Err(refused(
            "the folder belongs to a store of another --mode: choose another --path",
        ));
    }
    wal::create_dir_durably(&wal::RealFs, &config.path)
        .map_err(|source| StartError::Folder { folder: config.path.clone(), source })?;
    let on_disks = |source| StartError::Disks { folder: config.path.clone(), source };
    if config.store_id == 0 {
        config.store_id = match Disks::owner(&config.path).map_err(on_disks)? {
            Some(store) => store,
            None if config.join == Join::No => 1,
            None => rand::random_range(2..=u64::from(u32::MAX)),
        };
    }
    let mut disks = Disks::open(config.store_id, &config.path).map_err(on_disks)?;
    if config.join != Join::No {
        // It may come back without its disk, and fetches its data from the others.
        disks = disks.into_anonymous().map_err(on_disks)?;
    }
    let address = match config.cluster.0.get(&config.store_id) {
        Some(address) => address.clone(),
        None => peer_address(config, listener)?,
    };
    config.cluster.0.insert(config.store_id, address.clone());
    let engine = backend::open(&Config { path: config.path.join(FOLDER), ..config.clone() })?;
    let open = |start| Store::open(options(config, address.clone(), start), Arc::clone(&engine));
    let mut contacts = BTreeMap::new();
    let mut store = match config.join {
        Join::No => {
            let founders = config.cluster.0.keys().map(|id| (StoreId(*id), String::new()));
            open(Start::Found(founders.collect()))?
        }
        Join::Members => {
            let others = config.cluster.0.keys().filter(|id| **id != config.store_id);
            open(Start::Join(others.map(|id| StoreId(*id)).collect()))?
        }
        Join::At(_) => open(Start::Join(Vec::new()))?,
    };
    if let Join::At(member) = &config.join
        && store.state().ring.replicas.is_empty()
    {
        let contact = StoreId(wait_for_member(config, member)?);
        contacts.insert(contact, member.clone());
        store = open(Start::Join(vec![contact]))?;
    }
    let siblings = match config.ring_siblings {
        Siblings::Latest => node::Siblings::Latest,
        Siblings::Refused => node::Siblings::Refused,
    };
    let node = Node::leaderless(store, backend::durability(config), siblings, contacts);
    Ok(Opened { node, raft: None, engine, disks, layout: layout_of(config) })
}

/// Refuses the folder of a leaderless store, for a store of another mode.
pub(crate) fn refuse_folder(path: &Path) -> Result<(), StartError> {
    match path.join(FOLDER).join("FORMAT").exists() {
        false => Ok(()),
        true => {
            let reason = "the folder belongs to a leaderless store: add --mode leaderless, or choose another --path";
            Err(StartError::Cluster { reason: reason.to_owned() })
        }
    }
}

fn options(config: &Config, address: String, start: Start) -> Options {
    let usual = Options::new(StoreId(config.store_id), rand::random(), start);
    let tick_ms = u64::try_from(config.raft_tick.0.as_millis()).unwrap_or(u64::MAX);
    let ticks = |usual: u64| (usual * USUAL_TICK_MS / tick_ms.max(1)).max(1);
    Options {
        rack: config.labels.to_string(),
        address,
        object_bytes_max: OBJECT_BYTES_MAX,
        copies: config.ring_copies,
        partitions: config.ring_partitions,
        last_write_wins: config.ring_last_write_wins.0.iter().cloned().map(Bytes::from).collect(),
        // The probe of a failure detector has two halves.
        probe_ticks: ticks(usual.probe_ticks).max(2),
        suspicion_ticks: ticks(usual.suspicion_ticks),
        retry_ticks: ticks(usual.retry_ticks),
        exchange_ticks: ticks(usual.exchange_ticks),
        page_objects: 256,
        ..usual
    }
}

/// Returns a hash of the settings that decide how all stores place and merge objects.
fn layout_of(config: &Config) -> u64 {
    let prefixes: BTreeSet<String> = config.ring_last_write_wins.0.iter().cloned().collect();
    peer::layout_hash([config.ring_copies.to_string()].into_iter().chain(prefixes))
}

/// Returns the options with which a store asks who is at an address.
fn asking_options(config: &Config) -> PeersOptions {
    let disks = Disks::forgetful(config.store_id).anonymous();
    peer::options(config, disks, layout_of(config), Arc::default(), Arc::default())
}

/// Returns the task that looks for a known member at the address of `--join`, in case all have moved since they last met.
pub(super) fn find_moved_member(
    config: &Config,
    peers: Arc<Peers<Packet>>,
) -> Option<impl Future<Output = ()> + Send + use<>> {
    let (Join::At(address), true) = (config.join.clone(), config.is_leaderless()) else {
        return None;
    };
    let options = asking_options(config);
    Some(async move {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let known = peers.status();
            if known.iter().any(|it| it.connected) {
                continue;
            }
            if let Ok(store) = identify(&address, &options).await
                && known.iter().any(|it| it.id == store)
            {
                peers.meet(store, &address);
            }
        }
    })
}

/// Returns the id of the store at an address, once that answers.
fn wait_for_member(config: &Config, address: &str) -> Result<u64, StartError> {
    let options = asking_options(config);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut told: Option<Instant> = None;
        loop {
            let reason = match identify(address, &options).await {
                Ok(store) => return Ok(store),
                Err(reason) => reason,
            };
            if told.is_none_or(|told| told.elapsed() >= TELL_EVERY) {
                told = Some(Instant::now());
                log::warn!("waiting for the cluster: start the store at this address, or correct --join";
                    "address" => address.to_owned(), "error" => reason);
            }
            tokio::time::sleep(RETRY).await;
        }
    })
}
