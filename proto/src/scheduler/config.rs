//! Configuration of placement, which can be changed at run time.

use serde::{Deserialize, Serialize};

/// Configuration of placement. A field that is missing in a message has its default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    /// Number of voters that each region should have; at least 1.
    pub replicas: u32,
    /// Labels that tell where a store is, the widest place first. Replicas are spread over as many places
    /// as possible. Stores without a label share a place.
    pub location_labels: Vec<String>,
    /// Silence after which a store gets no new peers or leaders.
    pub store_disconnected_ms: u64,
    /// Silence after which a store is [`StoreState::Down`](super::StoreState): its peers are replaced.
    pub store_down_ms: u64,
    /// Whether peers are moved so that stores hold equally much.
    pub balance_regions: bool,
    /// Whether leadership is transferred so that stores lead equally many regions.
    pub balance_leaders: bool,
    /// Whether hot regions are split, and led by different stores.
    pub balance_flow: bool,
    /// Whether neighbours are merged that have, together, less than a quarter of what a region may have.
    pub merge_regions: bool,
    /// Time after its split before a region may be merged.
    pub merge_after_ms: u64,
    /// Number of new peers that a store may receive at a time, and that the leaders on a store may fill at
    /// a time.
    pub snapshots_per_store: u32,
    /// Number of leadership transfers to or from a store at a time.
    pub transfers_per_store: u32,
    /// Time before balancing moves a region again. Leader transfers and moves of peers count separately.
    pub cool_down_ms: u64,
    /// Percentage of its disk that a store must have free to get new peers, where 4 GiB are always enough. Stores
    /// that call themselves short of space get none in any case.
    pub disk_free_percent: u32,
    /// Time for which versions of transactional keys are kept after they were overwritten or removed. Readers
    /// of an older state fail unless they hold the safe point back. 0: versions are removed only on request.
    pub gc_keep_ms: u64,
}

impl Default for Config {
    fn default() -> Config {
        let labels = ["zone", "rack", "host"];
        Config {
            replicas: 3,
            location_labels: labels.map(str::to_owned).to_vec(),
            store_disconnected_ms: 20_000,
            store_down_ms: 30 * 60 * 1000,
            balance_regions: true,
            balance_leaders: true,
            balance_flow: true,
            merge_regions: true,
            merge_after_ms: 60 * 60 * 1000,
            snapshots_per_store: 8,
            transfers_per_store: 32,
            cool_down_ms: 5 * 60 * 1000,
            disk_free_percent: 5,
            gc_keep_ms: 10 * 60 * 1000,
        }
    }
}
