//! Store statistics from heartbeats, and the time each store was last heard from.

use std::collections::BTreeMap;

use proto::peer::StoreId;
use proto::scheduler::{Config, Heartbeat, StoreState};

use crate::liveness::SILENT_MS;
use crate::state::{Phase, StoreRecord};

/// A store as this leader has heard it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Store {
    /// When its last heartbeat came, if there was one.
    pub(crate) heard_ms: Option<u64>,
    /// When it was registered, or this leadership began.
    pub(crate) since_ms: u64,
    pub(crate) disk_bytes: u64,
    pub(crate) free_bytes: u64,
    pub(crate) is_short: bool,
    pub(crate) knows_joint: bool,
    pub(crate) split_limits: SplitLimits,
    /// Number of regions of which it says that it has a peer.
    pub(crate) regions: u64,
    /// Number of regions that it says it leads.
    pub(crate) leaders: u64,
}

/// Size at which a store splits its regions; 0 if it is not known, or if it does not split them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SplitLimits {
    pub(crate) bytes: u64,
    pub(crate) keys: u64,
}

impl SplitLimits {
    /// Returns the smaller limits of two stores.
    pub(crate) fn min(self, other: SplitLimits) -> SplitLimits {
        SplitLimits { bytes: self.bytes.min(other.bytes), keys: self.keys.min(other.keys) }
    }
}

impl Store {
    /// Returns its state. A leader that has just begun gives each store time to report.
    pub(crate) fn state(&self, record: &StoreRecord, config: &Config, now_ms: u64) -> StoreState {
        let silent_ms = now_ms - self.heard_ms.unwrap_or(self.since_ms);
        match record.phase {
            Phase::Removed => StoreState::Tombstone,
            Phase::Draining => StoreState::Offline,
            Phase::Serving if record.is_displaced && silent_ms >= SILENT_MS => StoreState::Down,
            Phase::Serving if silent_ms >= config.store_down_ms => StoreState::Down,
            Phase::Serving if self.is_disconnected(config, now_ms) => StoreState::Disconnected,
            Phase::Serving => StoreState::Up,
        }
    }

    /// Whether its heartbeats are overdue by the configuration.
    pub(crate) fn is_disconnected(&self, config: &Config, now_ms: u64) -> bool {
        now_ms - self.heard_ms.unwrap_or(self.since_ms) >= config.store_disconnected_ms
    }

    /// Whether it has reported lately.
    pub(crate) fn is_heard(&self, config: &Config, now_ms: u64) -> bool {
        self.heard_ms.is_some_and(|heard_ms| now_ms - heard_ms < config.store_disconnected_ms)
    }
}

/// The stores that are registered.
#[derive(Debug, Default)]
pub(crate) struct Stores {
    by_id: BTreeMap<StoreId, Store>,
}

impl Stores {
    pub(crate) fn new(registered: impl Iterator<Item = StoreId>) -> Stores {
        Stores { by_id: registered.map(|store| (store, Store::default())).collect() }
    }

    pub(crate) fn join(&mut self, store: StoreId, now_ms: u64) {
        self.by_id.insert(store, Store { since_ms: now_ms, ..Store::default() });
    }

    pub(crate) fn forget(&mut self, store: StoreId) {
        self.by_id.remove(&store);
    }

    pub(crate) fn get(&self, store: StoreId) -> Store {
        self.by_id.get(&store).copied().unwrap_or_default()
    }

    /// Takes a heartbeat of a registered store.
    pub(crate) fn hear(&mut self, heartbeat: &Heartbeat, now_ms: u64) {
        let store = self.by_id.entry(heartbeat.store).or_default();
        *store = Store {
            heard_ms: Some(now_ms),
            since_ms: store.since_ms,
            disk_bytes: heartbeat.disk_bytes,
            free_bytes: heartbeat.free_bytes,
            is_short: heartbeat.is_short,
            knows_joint: heartbeat.knows_joint,
            split_limits: SplitLimits { bytes: heartbeat.split_bytes, keys: heartbeat.split_keys },
            regions: heartbeat.regions,
            leaders: heartbeat.leaders,
        };
    }
}
