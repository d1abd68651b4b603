//! The stores that were heard in the last seconds, and their connections: [`Liveness`].
//!
//! Health uses it, and must be quick. Placement uses the much longer times of the configuration, since moving data
//! costs more than a false alarm.

use std::collections::{BTreeMap, BTreeSet};

use proto::monitor::Pulse;
use proto::peer::{RegionId, StoreId};

use crate::laggards::Laggards;

/// Time without a heartbeat or a pulse after which a store is silent. Each comes once a second.
pub(crate) const SILENT_MS: u64 = 3500;

/// Longest time that counts for one tick: a scheduler that was paused has not listened.
const STEP_MS_MAX: u64 = 500;

/// The latest signs of life of all stores.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    /// Time for which this leader has listened.
    now_ms: u64,
    by_store: BTreeMap<StoreId, Signs>,
    laggards: Laggards,
}

#[derive(Debug, Default)]
struct Signs {
    heard_ms: u64,
    /// The stores to which it has no connection, and since when.
    unreachable: BTreeMap<StoreId, u64>,
    leaderless: BTreeSet<RegionId>,
    damaged: BTreeSet<RegionId>,
    reserve_bytes: u64,
    has_slow_disk: bool,
    round_trips: Vec<(StoreId, u64)>,
}

impl Liveness {
    /// Lets time pass. Returns the stores that have become [laggards](Self::is_laggard), or have ceased to be.
    pub(crate) fn tick(&mut self, elapsed_ms: u64) -> Vec<StoreId> {
        self.now_ms += elapsed_ms.min(STEP_MS_MAX);
        let heard = self.by_store.iter().filter(|(_, it)| self.now_ms - it.heard_ms < SILENT_MS);
        self.laggards.tick(self.now_ms, heard.map(|(store, it)| (*store, &it.round_trips[..])))
    }

    /// Records a registration or a heartbeat.
    pub(crate) fn hear(&mut self, store: StoreId) {
        self.by_store.entry(store).or_default().heard_ms = self.now_ms;
    }

    pub(crate) fn pulse(&mut self, pulse: Pulse) {
        let since_ms = |to| self.now_ms - self.cut_ms(pulse.store, to).unwrap_or(0);
        let signs = Signs {
            heard_ms: self.now_ms,
            unreachable: pulse.unreachable.iter().map(|to| (*to, since_ms(*to))).collect(),
            leaderless: pulse.leaderless.into_iter().collect(),
            damaged: pulse.damaged.into_iter().collect(),
            reserve_bytes: pulse.reserve_bytes,
            has_slow_disk: pulse.has_slow_disk,
            round_trips: pulse.round_trips,
        };
        self.by_store.insert(pulse.store, signs);
    }

    pub(crate) fn forget(&mut self, store: StoreId) {
        self.by_store.remove(&store);
    }

    /// Whether a store was heard in this leadership, or has had enough time to be.
    pub(crate) fn is_decided(&self, store: StoreId) -> bool {
        self.now_ms >= SILENT_MS || self.by_store.contains_key(&store)
    }

    pub(crate) fn is_silent(&self, store: StoreId) -> bool {
        self.now_ms - self.by_store.get(&store).map_or(0, |it| it.heard_ms) >= SILENT_MS
    }

    /// Whether `from` has reported that it has no connection to `to`.
    pub(crate) fn is_cut(&self, from: StoreId, to: StoreId) -> bool {
        self.cut_ms(from, to).is_some()
    }

    /// Returns the time for which every pulse of `from` has reported that.
    pub(crate) fn cut_ms(&self, from: StoreId, to: StoreId) -> Option<u64> {
        Some(self.now_ms - self.by_store.get(&from)?.unreachable.get(&to)?)
    }

    /// Returns the free bytes below which a store calls itself short of space; 0 if it has not said.
    pub(crate) fn reserve_bytes(&self, store: StoreId) -> u64 {
        self.by_store.get(&store).map_or(0, |it| it.reserve_bytes)
    }

    /// Whether a store has reported that its disk is too slow for a leader, and is not silent since.
    pub(crate) fn has_slow_disk(&self, store: StoreId) -> bool {
        !self.is_silent(store) && self.by_store.get(&store).is_some_and(|it| it.has_slow_disk)
    }

    /// Whether the round trips between a store and most others have stood out for seconds.
    pub(crate) fn is_laggard(&self, store: StoreId) -> bool {
        self.laggards.contains(store)
    }

    /// Whether a store has reported that its data of a region is damaged.
    pub(crate) fn is_damaged(&self, store: StoreId, region: RegionId) -> bool {
        self.by_store.get(&store).is_some_and(|it| it.damaged.contains(&region))
    }

    /// Whether a store has reported that it knows no leader of a region.
    pub(crate) fn is_leaderless(&self, store: StoreId, region: RegionId) -> bool {
        self.by_store.get(&store).is_some_and(|it| it.leaderless.contains(&region))
    }
}
