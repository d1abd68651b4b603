//! Opening of a cluster store's folder: the engine in `engine/`, the log in `wal/`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::Engine;
use node::format::encode_key;
use node::{ClusterOptions, Gaps, Node, RawMachine, RegionLimits};
use parking_lot::Mutex;
use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use raft::ReadMode;
use raftstore::{Applier, LogEntry, Store};
use wal::{Durability, RealFs, SharedWal, TailPolicy};

use super::roster::Roster;
use super::{backend, shards};
use crate::HOW_TO_REPLACE;
use crate::config::{Config, EngineKind, Join, Size};
use crate::error::StartError;
use crate::peer::Disks;
use crate::service::Reply;

/// Interval between progress messages of a long start.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// Message for a store that has met others and has no log.
const LOST_LOG: &str = "it has met other stores (DISKS) and its log (wal) is empty: it has forgotten \
     what it promised them. If the log was moved, put it back, but never an old copy";

/// Election timeouts without a request after which a region hibernates.
const HIBERNATE_ELECTIONS: usize = 5;

/// Maximum number of damaged entries that are logged.
const DAMAGED_NAMED_MAX: usize = 10;

/// Opened parts of a cluster store.
pub(crate) struct Opened {
    pub(crate) node: Node<Reply>,
    /// The log and the applier; `None` for a leaderless store.
    pub(super) raft: Option<(SharedWal<LogEntry>, Applier<RawMachine>)>,
    pub(crate) engine: Arc<dyn Engine>,
    pub(super) disks: Disks,
    /// Hash of the first regions; 0 if they have changed since.
    pub(super) layout: u64,
}

/// How a store begins.
pub(crate) struct Beginning<'a> {
    /// Returns the regions that a new store founds. It is called when nothing else can fail.
    pub(crate) first: Box<dyn FnOnce() -> Result<Vec<Region>, StartError> + 'a>,
    /// Whether there is no other store that could have what this one has lost.
    pub(crate) is_alone: bool,
}

impl Beginning<'_> {
    /// Returns the beginning of a store whose cluster is in the configuration: the first regions, the same
    /// on all members, unless it joins an existing cluster.
    pub(crate) fn of(config: &Config) -> Beginning<'static> {
        let first = if config.join == Join::No { first_regions(config) } else { Vec::new() };
        Beginning { first: Box::new(|| Ok(first)), is_alone: config.cluster.0.len() == 1 }
    }
}

/// Checks the folder of a store, creates it if it is new, and opens the engine, which locks it.
pub(crate) fn open_engine(config: &Config) -> Result<Arc<dyn Engine>, StartError> {
    if config.engine == EngineKind::Memory {
        let reason = "the engine `memory` forgets what the log takes for applied";
        return Err(StartError::Cluster { reason: format!("{reason}: use another --engine") });
    }
    if config.path.join("FORMAT").exists() {
        let reason = "the folder belongs to a store that stands alone: choose another --path";
        return Err(StartError::Cluster { reason: reason.to_owned() });
    }
    segment_bytes()?;
    wal::create_dir_durably(&RealFs, &config.path)
        .map_err(|source| StartError::Folder { folder: config.path.clone(), source })?;
    Ok(backend::open(&of_engine(config))?)
}

/// Returns the configuration with the engine's folder as its path.
fn of_engine(config: &Config) -> Config {
    Config { path: config.path.join("engine"), ..config.clone() }
}

impl Opened {
    /// Returns the other stores of a raft cluster, as far as the folder and the configuration tell; none for a new folder.
    pub(crate) fn known_stores(&self, config: &Config) -> BTreeSet<u64> {
        if self.raft.is_none() || !self.disks.has_met() {
            return BTreeSet::new();
        }
        let listed = Roster::load(&config.path).unwrap_or_default().others.into_keys();
        let all = listed.chain(config.cluster.0.keys().copied()).chain(self.disks.members());
        all.filter(|store| *store != config.store_id).collect()
    }
}

/// Opens the rest of the folder of a store.
pub(crate) fn open(
    config: &Config,
    engine: Arc<dyn Engine>,
    beginning: Beginning<'_>,
    native: Option<SocketAddr>,
) -> Result<Opened, StartError> {
    let disks = Disks::open(config.store_id, &config.path)
        .map_err(|source| StartError::Disks { folder: config.path.clone(), source })?;
    let options = wal::Options {
        store_id: config.store_id,
        seed: rand::random(),
        // A single store has no other one from which to fetch a torn entry.
        tail: match beginning.is_alone {
            true => TailPolicy::Single,
            false => TailPolicy::Replicated,
        },
        // Every entry is verified, so that a damaged one in a full segment is fetched again before this
        // store could lead with it. In memory, reading a GiB takes 2.3 times as long (`make bench-wal`).
        verify_all: true,
        progress: Some(progress()),
        segment_bytes: segment_bytes()?,
        ..wal::Options::default()
    };
    let disk_bytes = backend::disk_bytes(&config.path);
    let options = options.for_disk(disk_bytes);
    let batch_bytes_max = options.batch_bytes_max();
    let (wal, report) =
        SharedWal::open(RealFs::shared(), &config.path.join("wal"), options).map_err(from_wal)?;
    log::info!("the log is read"; "segments" => report.segments, "blocks" => report.blocks,
        "damaged" => report.faulty.len(), "ms" => report.took.as_millis() as u64);
    // The log records its owner before other stores are met.
    if disks.has_met() && !raftstore::is_begun(&wal.reader()) {
        let reason = format!("{LOST_LOG}. {HOW_TO_REPLACE}");
        return Err(StartError::Cluster { reason });
    }
    for entry in report.faulty.iter().take(DAMAGED_NAMED_MAX) {
        log::warn!("an entry of the log is damaged, and is fetched again from another store";
            "region" => entry.group.0, "index" => entry.index);
    }
    let gaps = Arc::new(Gaps::new(engine));
    let engine = Arc::clone(&gaps) as Arc<dyn Engine>;
    let mut applier = open_applier(config, &engine)?;
    let write = |batch| wal.write(batch, Durability::Synced).map(drop);
    let options = options_of(config).for_disk(batch_bytes_max, disk_bytes);
    let mut store = Store::open(options, wal.reader(), &report, engine.as_ref(), write)?;
    store.defer_log_reads();
    if let Some((groups, commands)) =
        shards::start(config, "raft")?.zip(shards::start(config, "apply")?)
    {
        store.set_sharding(groups);
        applier.set_sharding(commands);
    }
    // A scheduler founds a single region, and is asked for it only once.
    if store.is_new() || !config.is_scheduled() {
        store.found((beginning.first)()?)?;
    }
    let layout = if config.is_scheduled() { 0 } else { layout_of(&store) };
    let members = config.cluster.0.iter().map(|(id, it)| (StoreId(*id), it.clone())).collect();
    let options = ClusterOptions {
        native: native_address(config, native),
        peer: config.cluster.0.get(&config.store_id).cloned(),
        members,
        election_ticks: u32::try_from(config.raft_election_ticks).unwrap_or(u32::MAX),
        reserve_bytes: config.disk_reserve.map(|size| size.0),
        life: rand::random(),
        comparison_ticks: ticks_of(config.consistency_check_interval.0, config.raft_tick.0),
        scheduled: config.is_scheduled().then_some(RegionLimits {
            counts_all: config.region_keys_all,
            bytes: config.region_size.0,
            keys: config.region_keys as u64,
        }),
        schedulers: config.scheduler.0.clone(),
    };
    let mut node = Node::raft(store, Arc::clone(&engine), options);
    node.bound_timestamps();
    node.skip_gaps(gaps);
    node.set_engine_margin(backend::margin_bytes(&of_engine(config)));
    Ok(Opened { node, raft: Some((wal, applier)), engine, disks, layout })
}

fn open_applier(
    config: &Config,
    engine: &Arc<dyn Engine>,
) -> raftstore::Result<Applier<RawMachine>> {
    let mut applier = Applier::open(Arc::clone(engine), RawMachine::default())?;
    if config.sync != crate::config::Sync::Never {
        applier.sync_in_background();
    }
    Ok(applier)
}

/// Returns the number of ticks in a period, at least 1 unless it is zero.
fn ticks_of(period: Duration, tick: Duration) -> u64 {
    u64::try_from(period.as_nanos().div_ceil(tick.as_nanos().max(1))).unwrap_or(u64::MAX)
}

/// Returns the address where clients reach this store by the native protocol.
pub(crate) fn native_address(config: &Config, native: Option<SocketAddr>) -> Option<String> {
    config.advertise_addr.0.clone().or_else(|| native.map(|address| address.to_string()))
}

/// Logs the progress of reading the log.
fn progress() -> wal::Watch {
    let logged = Mutex::new(Instant::now());
    wal::Watch::new(move |progress| {
        let mut logged = logged.lock();
        if logged.elapsed() >= PROGRESS_EVERY {
            *logged = Instant::now();
            log::info!("reading the log"; "segments" => progress.segments, "of" => progress.of);
        }
    })
}

fn from_wal(error: wal::Error) -> StartError {
    StartError::Raft(raftstore::Error::Wal(error))
}

/// Returns the first regions of a cluster: one of all keys, or several, split at the configured keys.
/// Each has a voter on each member.
fn first_regions(config: &Config) -> Vec<Region> {
    let mut starts = vec![Bytes::new()];
    starts.extend(config.split_keys.0.iter().map(|key| encode_key(key.as_bytes())));
    let ends = starts.iter().skip(1).cloned().chain([Bytes::new()]);
    let region = |(id, (start, end)): (u64, (Bytes, Bytes))| Region {
        id: RegionId(id),
        start,
        end,
        epoch: Epoch::FIRST,
        peers: config.cluster.0.keys().map(|id| Peer::voter(*id, *id)).collect(),
    };
    (1..).zip(starts.iter().cloned().zip(ends)).map(region).collect()
}

/// Returns a hash of the first regions; 0 if they have changed since.
fn layout_of(store: &Store<RawMachine>) -> u64 {
    if !store.is_as_founded() {
        return 0;
    }
    let regions = store.regions().filter_map(|id| store.region(id));
    crate::peer::layout_hash(regions.flat_map(|region| {
        // The voters too: stores that founded separate regions would serve different data under one id.
        let voters = region.peers.iter().map(|peer| peer.store.0.to_be_bytes().to_vec());
        let keys = [&region.id.0.to_be_bytes()[..], &region.start, &region.end].map(<[u8]>::to_vec);
        keys.into_iter().chain(voters)
    }))
}

/// The size of the log's files. A store writes three of them when it first starts, so short-lived stores
/// choose smaller ones through the environment. The largest entry is 5/32 of a file.
fn segment_bytes() -> Result<u64, StartError> {
    const NAME: &str = "TINYKV_WAL_SEGMENT_SIZE";
    let default = wal::Options::default().segment_bytes;
    let Some(text) = std::env::var_os(NAME) else { return Ok(default) };
    match text.to_string_lossy().parse() {
        Ok(Size(bytes)) if (1 << 20..=default).contains(&bytes) && bytes % (1 << 20) == 0 => {
            Ok(bytes)
        }
        _ => Err(StartError::Cluster {
            reason: format!(
                "{NAME} is {text:?}, and must be a whole number of MiB from 1MiB to 64MiB"
            ),
        }),
    }
}

fn options_of(config: &Config) -> raftstore::Config {
    let ticks = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    raftstore::Config {
        cluster_id: config.cluster_id,
        seed: rand::random(),
        election_ticks: ticks(config.raft_election_ticks),
        heartbeat_ticks: ticks(config.raft_heartbeat_ticks),
        reads: if config.lease_reads { ReadMode::Lease } else { ReadMode::Quorum },
        log_entries_max: config.raft_log_entries as u64,
        hibernate_ticks: ticks(config.raft_election_ticks.saturating_mul(HIBERNATE_ELECTIONS)),
        ..raftstore::Config::new(StoreId(config.store_id))
    }
}
