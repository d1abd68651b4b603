//! Registration of stores, and the foundation of a cluster by the first one.
//!
//! The founder is offered the first region, opens its folder, and accepts by registering again with its id. Only then
//! does it create the region. An offer that is not accepted in time goes to a new store that is still waiting.

use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use proto::scheduler::{Registered, Registration, Response};
use rand::RngExt as _;

use super::Leadership;
use crate::error::Error;
use crate::ids::Ids;
use crate::ready::Notice;
use crate::state::{Phase, StoreRecord};

/// Largest number of stores, tombstones among them: the state of all is one value.
const STORES_MAX: usize = 10_000;

/// Time for which the first region is kept for a store that has not accepted it.
const OFFER_MS: u64 = 10_000;

/// Store ids that a recovery skips: stores remember the disks of others that were removed.
const STORES_SKIPPED: u64 = 1000;

/// Timestamps that a recovery skips: those of the lost scheduler may have been ahead of the clock.
const TIME_SKIPPED_MS: u64 = 60_000;

/// More ids than a cluster uses in a millisecond on average.
const IDS_PER_MS: u64 = 1000;

impl Leadership {
    pub(super) fn register(&mut self, registration: Registration) -> Result<Response, Error> {
        let Registration { cluster, store, nonce, addresses, labels } = registration;
        if addresses.peer.is_empty() {
            return Err(Error::invalid("the store names no address for other stores: name one"));
        }
        if store == StoreId(0) && nonce == 0 {
            return Err(Error::invalid("a new store must choose a random number above 0"));
        }
        let ours = self.saving.state().cluster;
        if cluster != 0 && cluster != ours {
            return Err(Error::WrongCluster { theirs: cluster, ours });
        }
        let record = StoreRecord { nonce, addresses, labels, ..StoreRecord::default() };
        let is_waiting =
            store == StoreId(0) && self.saving.state().stores.values().any(|it| it.nonce == nonce);
        let has_id = store != StoreId(0);
        let store = match store {
            StoreId(0) => self.join(record)?,
            known => self.return_as(known, record)?,
        };
        self.liveness.hear(store);
        let state = self.saving.state();
        if !state.is_founded
            && (state.founding.is_none() || is_waiting && self.has_offer_lapsed(store))
        {
            self.found(store);
        }
        if has_id && self.founder() == Some(store) {
            // A store that has its id needs no nonce, so the lack of one records that it has accepted.
            self.saving.change().stores.entry(store).and_modify(|record| record.nonce = 0);
        }
        let state = self.saving.state();
        let first = state.founding.clone().filter(|region| region.peer_on(store).is_some());
        let stores = self.addresses_but(store);
        Ok(Response::Registered(Registered { cluster: state.cluster, store, stores, first }))
    }

    /// Adopts a cluster whose schedulers are lost. Regions come with the next heartbeats, and the addresses and
    /// labels of a store when it registers again.
    pub(super) fn recover(&mut self, cluster: u64, stores: &[StoreId]) -> Result<Response, Error> {
        let is_valid = |store: &StoreId| (1..=u64::from(u32::MAX)).contains(&store.0);
        if cluster == 0 || !(1..STORES_MAX).contains(&stores.len()) || !stores.iter().all(is_valid)
        {
            return Err(Error::invalid(
                "name the cluster and its stores, as in their files CLUSTER",
            ));
        }
        let state = self.saving.state();
        if state.cluster == cluster {
            // An earlier recovery may have left some out.
            let missing: Vec<StoreId> =
                stores.iter().copied().filter(|it| !state.stores.contains_key(it)).collect();
            if state.stores.len() + missing.len() > STORES_MAX {
                return Err(too_many_stores());
            }
            self.adopt(&missing);
            return Ok(Response::Done);
        }
        if state.cluster != 0 {
            return Err(Error::invalid(format!(
                "this scheduler has cluster {} already: if that is not the one to keep, start the scheduler on a \
                 new folder, and recover before any new store registers",
                state.cluster
            )));
        }
        let state = self.saving.change();
        (state.cluster, state.is_founded) = (cluster, true);
        // Stores have stocks of unused ids. The time is above all of them, also after an earlier recovery.
        state.ids_end = state.ids_end.max(self.timestamps.now().physical_ms() * IDS_PER_MS);
        // Running stores report all their regions only to a generation other than that of the lost scheduler.
        state.generation = state.generation.max(self.timestamps.now().physical_ms());
        self.timestamps.skip(TIME_SKIPPED_MS);
        state.timestamps_end = state.timestamps_end.max(self.timestamps.first_end());
        self.ids = Ids::new(&self.saving);
        self.adopt(stores);
        Ok(Response::Done)
    }

    /// Registers stores of which only the ids are known.
    fn adopt(&mut self, stores: &[StoreId]) {
        for store in stores {
            let state = self.saving.change();
            state.store_next = state.store_next.max(store.0 + STORES_SKIPPED);
            state.stores.insert(*store, StoreRecord::default());
            self.stores.join(*store, self.now_ms);
        }
        self.find_places();
    }

    /// Returns the id of a new store. A retried request gets the same id.
    fn join(&mut self, record: StoreRecord) -> Result<StoreId, Error> {
        let state = self.saving.state();
        let known = state.stores.iter().find(|(_, known)| known.nonce == record.nonce);
        if let Some((store, _)) = known {
            return Ok(*store);
        }
        if state.stores.len() >= STORES_MAX {
            return Err(too_many_stores());
        }
        let address = record.addresses.peer.clone();
        let state = self.saving.change();
        let store = StoreId(state.store_next);
        state.store_next += 1;
        for old in state.stores.values_mut().filter(|old| shares_address(old, &record)) {
            old.is_displaced = true;
        }
        state.stores.insert(store, record);
        self.stores.join(store, self.now_ms);
        self.addresses_ms = self.now_ms;
        self.find_places();
        self.notices.push(Notice::StoreJoined { store, address });
        Ok(store)
    }

    /// Takes a store that has an id, and may have other addresses and labels than before.
    fn return_as(&mut self, store: StoreId, new: StoreRecord) -> Result<StoreId, Error> {
        let known = self.saving.state().stores.get(&store).ok_or(Error::UnknownStore { store })?;
        if known.phase == Phase::Removed {
            return Err(Error::RemovedStore { store });
        }
        if (&known.addresses, &known.labels) != (&new.addresses, &new.labels)
            && let Some(known) = self.saving.change().stores.get_mut(&store)
        {
            known.addresses = new.addresses;
            known.labels = new.labels;
            self.addresses_ms = self.now_ms;
            self.find_places();
        }
        Ok(store)
    }

    fn founder(&self) -> Option<StoreId> {
        Some(self.saving.state().founding.as_ref()?.peers.first()?.store)
    }

    /// Whether another store than `store` was offered the first region, and has not accepted it in time.
    fn has_offer_lapsed(&self, store: StoreId) -> bool {
        self.founder().filter(|founder| *founder != store).is_some_and(|founder| {
            let is_accepted =
                self.saving.state().stores.get(&founder).is_some_and(|it| it.nonce == 0);
            let known = self.stores.get(founder);
            !is_accepted && known.heard_ms.is_none() && self.now_ms - known.since_ms >= OFFER_MS
        })
    }

    /// Has a store found the cluster: it creates the first region, which holds all keys.
    fn found(&mut self, store: StoreId) {
        let (id, _) = self.ids.take(2, &mut self.saving);
        let region = Region {
            id: RegionId(id),
            epoch: Epoch::FIRST,
            peers: vec![Peer::voter(id + 1, store.0)],
            ..Region::default()
        };
        let cluster = self.rng.random_range(1..=u64::MAX);
        if self.founder().is_some() {
            // Its time to accept begins now.
            self.stores.join(store, self.now_ms);
        }
        let state = self.saving.change();
        state.founding = Some(region);
        if state.cluster == 0 {
            state.cluster = cluster;
        }
    }
}

fn too_many_stores() -> Error {
    Error::invalid(format!("the cluster has {STORES_MAX} stores: remove tombstones"))
}

/// Whether two stores listen at one address, which only one of them can.
fn shares_address(one: &StoreRecord, other: &StoreRecord) -> bool {
    let (one, other) = (&one.addresses, &other.addresses);
    // Stores behind one proxy share their peer address, so it counts only if there is no other.
    one.native == other.native && (one.native.is_some() || one.peer == other.peer)
}
