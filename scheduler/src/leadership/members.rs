//! Stores that come and go by a person's command.
//!
//! ```text
//!  Serving ──drain──> Draining ──last peer gone──> Removed ──remove tombstone──> forgotten
//!     ^── cancel ─────────┘
//! ```

use proto::peer::{Region, StoreId};
use proto::scheduler::{Response, StoreState};

use super::Leadership;
use crate::error::Error;
use crate::regions::Load;
use crate::state::{Phase, StoreRecord};

impl Leadership {
    pub(super) fn drain(&mut self, store: StoreId) -> Result<Response, Error> {
        let phase = self.record(store)?.phase;
        if phase != Phase::Serving {
            return Ok(Response::Done);
        }
        let state = self.saving.state();
        let is_other = |(id, record): &(&StoreId, &StoreRecord)| {
            let is_down =
                self.stores.get(**id).state(record, &state.config, self.now_ms) == StoreState::Down;
            **id != store && record.phase == Phase::Serving && !is_down
        };
        let others = state.stores.iter().filter(is_other).count();
        let replicas = state.config.replicas as usize;
        if others < replicas && self.regions.load(store).is_some_and(|load| load.regions() > 0) {
            return Err(Error::invalid(format!(
                "{others} other stores cannot hold {replicas} replicas: add a store first, or start one that is down"
            )));
        }
        let is_founder = |region: &Region| region.peer_on(store).is_some();
        if state.founding.as_ref().is_some_and(is_founder) {
            // It has never reported the first region. The next store that starts founds the cluster instead.
            self.saving.change().founding = None;
        }
        self.set_phase(store, Phase::Draining);
        Ok(Response::Done)
    }

    pub(super) fn cancel_drain(&mut self, store: StoreId) -> Result<Response, Error> {
        match self.record(store)?.phase {
            Phase::Serving => {}
            Phase::Draining => self.set_phase(store, Phase::Serving),
            Phase::Removed => return Err(Error::RemovedStore { store }),
        }
        Ok(Response::Done)
    }

    pub(super) fn remove_tombstone(&mut self, store: StoreId) -> Result<Response, Error> {
        if self.record(store)?.phase != Phase::Removed {
            return Err(Error::invalid(format!("store {store} is no tombstone: drain it first")));
        }
        self.saving.change().stores.remove(&store);
        self.stores.forget(store);
        self.liveness.forget(store);
        self.find_places();
        Ok(Response::Done)
    }

    pub(super) fn evict_leaders(&mut self, store: StoreId, evict: bool) -> Result<Response, Error> {
        if self.record(store)?.evicts_leaders != evict
            && let Some(record) = self.saving.change().stores.get_mut(&store)
        {
            record.evicts_leaders = evict;
        }
        Ok(Response::Done)
    }

    /// Makes tombstones of drained or displaced stores that have no peers any more. Only regions that are known tell that, so all
    /// must be.
    pub(super) fn remove_empty_stores(&mut self) {
        if !self.regions.cover_all() {
            return;
        }
        let is_empty = |store: StoreId| {
            let live = self.stores.get(store);
            let is_heard = live.is_heard(&self.saving.state().config, self.now_ms);
            let peers = self.regions.load(store).map_or(0, Load::regions);
            peers == 0 && !(is_heard && live.regions > 0) && !self.operators.has_target(store)
        };
        let stores = self.saving.state().stores.iter();
        let draining = stores.filter(|(store, record)| match record.phase {
            Phase::Serving => record.is_displaced && self.liveness.is_silent(**store),
            phase => phase == Phase::Draining,
        });
        let empty: Vec<StoreId> =
            draining.map(|(store, _)| *store).filter(|store| is_empty(*store)).collect();
        empty.into_iter().for_each(|store| self.set_phase(store, Phase::Removed));
    }

    pub(super) fn record(&self, store: StoreId) -> Result<&StoreRecord, Error> {
        self.saving.state().stores.get(&store).ok_or(Error::UnknownStore { store })
    }

    fn set_phase(&mut self, store: StoreId, phase: Phase) {
        if let Some(record) = self.saving.change().stores.get_mut(&store) {
            record.phase = phase;
        }
        if phase == Phase::Removed {
            self.addresses_ms = self.now_ms;
        }
    }
}
