//! Lookups: regions for clients, stores and health for people.

use std::collections::BTreeSet;

use proto::peer::{RegionId, StoreId};
use proto::scheduler::{Regions, Response, Status, StoreAddress, StoreInfo, StoreState};

use super::Leadership;
use crate::regions::{Known, Load, Shape};
use crate::state::{Phase, StoreRecord};

/// Largest number of regions in one answer.
const REGIONS_MAX: usize = 10_000;

/// Bytes of their bounds at which an answer takes no further region.
const REGIONS_BYTES_MAX: usize = 8 << 20;

/// Largest number of ranges without a region in one answer.
const GAPS_MAX: usize = 16;

impl Leadership {
    pub(super) fn region_of_key(&self, key: &[u8]) -> Response {
        self.regions_with_stores(self.regions.of_key(key).into_iter())
    }

    pub(super) fn region(&self, region: RegionId) -> Response {
        self.regions_with_stores(self.regions.get(region).into_iter())
    }

    pub(super) fn regions_from(&self, start: &[u8], limit: u32) -> Response {
        let mut bytes = 0;
        let fits = |known: &&Known| {
            let has_room = bytes < REGIONS_BYTES_MAX;
            bytes += known.region().start.len() + known.region().end.len();
            has_room
        };
        let found = self.regions.from(start).take(REGIONS_MAX.min(limit as usize));
        self.regions_with_stores(found.take_while(fits))
    }

    fn regions_with_stores<'a>(&self, known: impl Iterator<Item = &'a Known>) -> Response {
        let regions: Vec<_> = known.map(|known| known.report.clone()).collect();
        let peers = regions.iter().flat_map(|report| &report.region.peers);
        let stores: BTreeSet<StoreId> = peers.map(|peer| peer.store).collect();
        let records = &self.saving.state().stores;
        let address = |store: StoreId| {
            let addresses = records.get(&store)?.addresses.clone();
            Some(StoreAddress { store, addresses })
        };
        let stores = stores.into_iter().filter_map(address).collect();
        Response::Regions(Regions { regions, stores })
    }

    /// Returns the stores and where they are reached, without one of them and those that are removed.
    pub(super) fn addresses_but(&self, store: StoreId) -> Vec<StoreAddress> {
        let stores = self.saving.state().stores.iter();
        let others = stores.filter(|(id, record)| **id != store && record.phase != Phase::Removed);
        // After a recovery, the address of a store is unknown until it registers.
        let others = others.filter(|(_, record)| !record.addresses.peer.is_empty());
        let address = |(id, record): (&StoreId, &StoreRecord)| StoreAddress {
            store: *id,
            addresses: record.addresses.clone(),
        };
        others.map(address).collect()
    }

    pub(super) fn list_stores(&self) -> Response {
        let state = self.saving.state();
        let info = |(id, record): (&StoreId, &StoreRecord)| {
            let store = self.stores.get(*id);
            let load = self.regions.load(*id);
            let is_silent = self.is_silent(*id);
            let led = load.filter(|_| !is_silent);
            StoreInfo {
                store: *id,
                addresses: record.addresses.clone(),
                labels: record.labels.clone(),
                state: match store.state(record, &state.config, self.now_ms) {
                    StoreState::Up if is_silent => StoreState::Disconnected,
                    state => state,
                },
                evicts_leaders: record.evicts_leaders,
                silent_ms: store.heard_ms.map(|heard_ms| self.now_ms - heard_ms),
                disk_bytes: store.disk_bytes,
                free_bytes: store.free_bytes,
                is_short: store.is_short,
                regions: load.map_or(0, Load::regions),
                leaders: led.map_or(0, |load| load.leaders.len() as u64),
                pending: load.map_or(0, |load| load.pending.len() as u64),
                region_bytes: load.map_or(0, |load| load.region_bytes),
                leader_bytes: led.map_or(0, |load| load.leader_bytes),
            }
        };
        Response::Stores(state.stores.iter().map(info).collect())
    }

    pub(super) fn status(&self) -> Response {
        let state = self.saving.state();
        let wanted = state.config.replicas as usize;
        let census = self.regions.census();
        let lost: BTreeSet<StoreId> =
            state.stores.keys().copied().filter(|store| self.is_silent(*store)).collect();
        let has_lost = |shape: &Shape| shape.stores.iter().any(|store| lost.contains(store));
        Response::Status(Box::new(Status {
            cluster: state.cluster,
            generation: state.generation,
            is_planning: self.is_planning,
            regions: self.regions.len() as u64,
            operators: self.operators.len() as u64,
            missing_peers: census.count(|it| it.voters < wanted),
            extra_peers: census.count(|it| it.stores.len() > wanted),
            down_peers: census.count(|it| it.has_down || has_lost(it)),
            pending_peers: census.count(|it| it.has_pending),
            uncovered: self.regions.uncovered(GAPS_MAX),
        }))
    }
}
