//! The scheduler's overview of the cluster, for users and tools.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Addresses, RegionReport, StoreAddress, Timestamp};
use crate::peer::StoreId;

/// Regions that were asked for, in the order of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regions {
    /// The regions as their leaders reported them last. Without those that no leader has reported yet.
    pub regions: Vec<RegionReport>,
    /// The stores of their peers.
    pub stores: Vec<StoreAddress>,
}

/// State of a store.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
pub enum StoreState {
    /// It reports regularly.
    #[default]
    #[serde(rename = "up")]
    Up,
    /// It has been silent for some seconds.
    #[serde(rename = "disconnected")]
    Disconnected,
    /// It has been silent for so long that its peers are replaced.
    #[serde(rename = "down")]
    Down,
    /// It is drained: its peers are moved to other stores.
    #[serde(rename = "offline")]
    Offline,
    /// It was drained and is empty. It can be switched off, and never comes back under its id.
    #[serde(rename = "tombstone")]
    Tombstone,
}

impl fmt::Display for StoreState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoreState::Up => "up",
            StoreState::Disconnected => "disconnected",
            StoreState::Down => "down",
            StoreState::Offline => "offline",
            StoreState::Tombstone => "tombstone",
        })
    }
}

/// A store as the scheduler knows it. Counts and sizes are sums over the regions that were reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreInfo {
    /// The store.
    pub store: StoreId,
    /// Its addresses.
    pub addresses: Addresses,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its state.
    pub state: StoreState,
    /// Whether its leaders are sent away.
    pub evicts_leaders: bool,
    /// Milliseconds since its last heartbeat; `None` if this leader of the schedulers has heard none.
    pub silent_ms: Option<u64>,
    /// Size of its disk in bytes; 0 if it is not known yet.
    pub disk_bytes: u64,
    /// Free bytes on its disk.
    pub free_bytes: u64,
    /// Whether its disk is too full for more data.
    pub is_short: bool,
    /// Number of its peers.
    pub regions: u64,
    /// Number of regions that it leads; 0 while it is silent.
    pub leaders: u64,
    /// Number of its peers that lack many entries, or their snapshot.
    pub pending: u64,
    /// Bytes of its regions.
    pub region_bytes: u64,
    /// Bytes of the regions that it leads.
    pub leader_bytes: u64,
}

/// A range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// The first key.
    pub start: Bytes,
    /// The key after the last one; empty means no bound.
    pub end: Bytes,
}

/// Summary of the cluster's health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The cluster; 0 until its first store has come.
    pub cluster: u64,
    /// Number of this leadership, which grows with each leader of the schedulers.
    pub generation: u64,
    /// Whether regions are moved. A new leader waits until the reports of the stores cover all keys, and five
    /// minutes at most.
    pub is_planning: bool,
    /// Number of regions.
    pub regions: u64,
    /// Number of operators that run.
    pub operators: u64,
    /// Number of regions with too few voters.
    pub missing_peers: u64,
    /// Number of regions with too many peers.
    pub extra_peers: u64,
    /// Number of regions with a peer that is down.
    pub down_peers: u64,
    /// Number of regions with a peer that lacks many entries, or its snapshot.
    pub pending_peers: u64,
    /// The first ranges of keys that no leader reports.
    pub uncovered: Vec<KeyRange>,
}

/// A service that needs old versions, such as a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceSafePoint {
    /// Name of the service.
    pub service: String,
    /// It reads nothing older than this.
    pub safe_point: Timestamp,
    /// Time after which it is forgotten, unless it repeats its request; `u64::MAX` for never.
    pub ttl_ms: u64,
}

impl ServiceSafePoint {
    /// Name of the garbage collector. All collectors share it, so that one which has gone holds no other back.
    pub const COLLECTOR: &str = "gc";
}

/// Safe points for garbage collection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SafePoints {
    /// Versions overwritten before this timestamp are no longer needed. It never decreases.
    pub safe_point: Timestamp,
    /// The services that hold it back, by name.
    pub services: Vec<ServiceSafePoint>,
}
