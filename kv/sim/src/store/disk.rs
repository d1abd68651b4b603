//! A store's on-disk state and how it is opened: [`Disk`].

use std::path::Path;
use std::sync::Arc;

use engine::{Engine, bitcask, lsm};
use node::{ClusterOptions, Gaps, Node, RawMachine};
use proto::peer::StoreId;
use raftstore::{Applier, LogEntry};
use wal::{ColdFs, Durability, ErrFs, Fs, Wal};

use super::drive::Blocking;
use super::regions;
use super::settings::{self, feature};
use super::shards::sharding;
use crate::disk::Gauge;
use crate::network::Place;
use crate::process::Setup;
use crate::random::mix;

/// Nominal disk size in bytes, all of it free unless a fault fills the disk.
const DISK_BYTES: u64 = 1 << 20;

/// Number of reads whose data the page cache of a cold disk keeps.
const CACHED_READS: usize = 8;

/// An engine, and the log and applier of a store of a cluster.
pub(super) struct Disk {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) merge_step: MergeStep,
    pub(super) wal: Option<Wal<LogEntry>>,
    pub(super) applier: Option<Applier<RawMachine>>,
    /// The terms of damaged entries are known.
    pub(super) knows_terms: bool,
    gauge: Gauge,
}

/// Does a piece of an engine's background work. Returns whether there may be more.
type MergeStep = Box<dyn Fn() -> engine::Result<bool> + Send + Sync>;

/// A disk with a node on it, and what is damaged.
type Opened = (Disk, Node<u64>, Vec<String>);

impl Disk {
    /// Opens what is there, and a node on it; tells what is damaged.
    pub(super) fn open(setup: &Setup<'_>, fs: ErrFs) -> Result<Opened, Box<dyn std::error::Error>> {
        let features = setup.features;
        let fs: Arc<dyn Fs> = Arc::new(fs);
        let (engine, merge_step) = open_engine(setup, Arc::clone(&fs))?;
        let shared = Arc::clone(&engine);
        let gauge = setup.gauge.clone();
        if setup.stores == 1 && feature(features, "solo", 0u64) == 1 {
            let node = Node::solo(shared, engine::Durability::Always)?;
            let disk =
                Disk { engine, merge_step, wal: None, applier: None, knows_terms: true, gauge };
            return Ok((disk, node, Vec::new()));
        }
        let (mut wal, mut report) = Wal::open(fs, Path::new("wal"), settings::wal(setup))?;
        let is_clean = report.is_clean();
        if feature(features, "wal_knows_terms", 1u64) == 0 {
            report.given_up.push((wal::Lsn(0), wal::Lsn(0)));
        }
        let gaps = Arc::new(Gaps::with_minimum(shared, 1));
        let shared = Arc::clone(&gaps) as Arc<dyn Engine>;
        let mut applier = Applier::open(Arc::clone(&shared), RawMachine::default())?;
        applier.set_sharding(sharding(setup));
        if feature(features, "bulk_jobs", 0u64) == 1 {
            applier.defer_bulk_jobs();
        }
        let config = settings::store(setup);
        let election_ticks = config.election_ticks;
        let reader = wal.reader();
        let mut store = raftstore::Store::open(config, reader, &report, &*shared, |batch| {
            wal.write(batch, Durability::Synced).map(drop)
        })?;
        store.set_sharding(sharding(setup));
        store.defer_log_reads();
        if feature(setup.features, "turns", 0u64) == 1 {
            store.limit_wakes(1);
        }
        // A replacement store in an existing cluster waits to be added.
        if !setup.is_replaced {
            let here =
                |region: &proto::peer::Region| region.peer_on(StoreId(setup.store)).is_some();
            store
                .found(regions::first(setup.stores, features).into_iter().filter(here).collect())?;
        }
        let others = (1..=setup.stores).filter(|other| *other != setup.store);
        let options = ClusterOptions {
            native: Some(native(setup.store)),
            peer: Some(peer(setup.store)),
            members: others.map(|other| (StoreId(other), peer(other))).collect(),
            election_ticks,
            reserve_bytes: Some(feature(features, "reserve_bytes", 0)),
            life: setup.life,
            comparison_ticks: feature(features, "comparison_ticks", 0),
            scheduled: settings::region_limits(features),
            schedulers: Vec::new(),
        };
        let mut node = Node::raft(store, shared, options);
        node.skip_gaps(gaps);
        let mut notes = Vec::new();
        if !is_clean {
            notes.push(format!(
                "its log is damaged: faulty {:?}, ambiguous {}, repaired {}, given up {}",
                report.faulty,
                report.torn_ambiguous,
                report.repaired.len(),
                report.given_up.len()
            ));
        }
        let knows_terms = report.given_up.is_empty();
        let (wal, applier) = (Some(wal), Some(applier));
        Ok((Disk { engine, merge_step, wal, applier, knows_terms, gauge }, node, notes))
    }

    /// Purges the log.
    pub(super) fn purge(&mut self) -> Result<Blocking, wal::Error> {
        let Some(wal) = &mut self.wal else { return Ok(Vec::new()) };
        match wal.purge() {
            Ok(report) => Ok(report.blocked_by),
            Err(wal::Error::DiskFull) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// The size of the disk, and what is free of it.
    pub(super) fn room(&self) -> Option<(u64, u64)> {
        Some((DISK_BYTES, self.gauge.free().unwrap_or(DISK_BYTES)))
    }
}

/// Opens the engine that the scenario has chosen for a store.
fn open_engine(setup: &Setup<'_>, fs: Arc<dyn Fs>) -> engine::Result<(Arc<dyn Engine>, MergeStep)> {
    let (features, uid) = (setup.features, mix(setup.seed, setup.store));
    let fs = if settings::is_cold(features) { Arc::new(ColdFs::new(fs, CACHED_READS)) } else { fs };
    if feature(features, "lsm", 0u64) >> setup.store & 1 == 1 {
        let engine = Arc::new(lsm::open(fs, "data", settings::lsm(features, uid))?);
        return Ok((Arc::clone(&engine) as _, Box::new(move || engine.step())));
    }
    let engine = Arc::new(bitcask::open(fs, "data", settings::engine(features, uid))?);
    Ok((Arc::clone(&engine) as _, Box::new(move || engine.merge_step())))
}

/// The end of what can be read of a log.
pub(super) fn log_end(fs: ErrFs) -> Option<u64> {
    let (fs, folder) = (Arc::new(fs), Path::new("wal"));
    let options = wal::options_of(Arc::clone(&fs) as Arc<dyn Fs>, folder).ok()?;
    Some(wal::verify(fs, folder, &options).ok()?.last_lsn.0)
}

/// Where clients reach a store.
pub(super) fn native(store: Place) -> String {
    format!("store-{store}")
}

/// Where other stores reach a store.
pub(super) fn peer(store: Place) -> String {
    format!("peer-{store}")
}
