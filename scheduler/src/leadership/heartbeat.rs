//! Heartbeats: what a store reports, and what it gets in return.

use std::collections::BTreeSet;

use proto::peer::StoreId;
use proto::scheduler::{Heard, Heartbeat, OperatorEnd, RegionReport, Response};

use super::Leadership;
use crate::error::Error;
use crate::state::Phase;

/// Time for which all stores are told of a new address, since answers may be lost.
const ANNOUNCE_MS: u64 = 60_000;

/// Largest number of peers of a region.
const PEERS_MAX: usize = 100;

/// Largest number of bytes or keys that counts for a region: sums of a million regions fit 64 bits.
const SIZE_MAX: u64 = 1 << 40;

impl Leadership {
    pub(super) fn heartbeat(&mut self, heartbeat: Heartbeat) -> Result<Response, Error> {
        let store = heartbeat.store;
        match self.saving.state().stores.get(&store).map(|record| record.phase) {
            None => return Err(Error::UnknownStore { store }),
            Some(Phase::Removed) => return Err(Error::RemovedStore { store }),
            Some(Phase::Serving | Phase::Draining) => {}
        }
        heartbeat.reports.iter().try_for_each(|report| check(report, store))?;
        let stores = match self.may_lack_addresses(&heartbeat) {
            true => self.addresses_but(store),
            false => Vec::new(),
        };
        self.stores.hear(&heartbeat, self.now_ms);
        self.liveness.hear(store);
        // It lives after all, and merely advertises the same address as another store.
        if self.record(store)?.is_displaced {
            self.saving.change().stores.entry(store).and_modify(|it| it.is_displaced = false);
        }
        heartbeat.reports.into_iter().for_each(|report| self.take_report(report));
        self.note_operators();
        let (first_id, ids) = match heartbeat.ids {
            0 => (0, 0),
            wanted => self.ids.take(wanted, &mut self.saving),
        };
        Ok(Response::Heard(Box::new(Heard {
            generation: self.saving.state().generation,
            steps: self.operators.steps_for(store),
            stores,
            first_id,
            ids,
        })))
    }

    /// Whether a store may not know all addresses: some changed not long ago, or it was not here to hear it.
    fn may_lack_addresses(&self, heartbeat: &Heartbeat) -> bool {
        let silent_since_ms = self.stores.get(heartbeat.store).heard_ms.unwrap_or_default();
        heartbeat.generation != self.saving.state().generation
            || self.now_ms - self.addresses_ms < ANNOUNCE_MS
            || self.now_ms - silent_since_ms > ANNOUNCE_MS / 2
    }

    fn take_report(&mut self, mut report: RegionReport) {
        for size in [&mut report.bytes, &mut report.keys, &mut report.written_bytes] {
            *size = SIZE_MAX.min(*size);
        }
        let region = report.region.id;
        // A new leader reports no size until it has measured the region.
        if (report.is_measured, report.bytes) == (false, 0)
            && let Some(known) = self.regions.get(region)
            && known.region().epoch.version == report.region.epoch.version
        {
            (report.bytes, report.keys) = (known.report.bytes, known.report.keys);
        }
        let Some(replaced) = self.regions.update(report, self.now_ms) else { return };
        for region in replaced {
            self.operators.end(region, OperatorEnd::RegionChanged, self.now_ms);
        }
        if let Some(known) = self.regions.get(region) {
            self.operators.observe(&known.report, self.now_ms);
        }
        if !self.saving.state().is_founded {
            let state = self.saving.change();
            state.is_founded = true;
            state.founding = None;
        }
    }
}

/// Checks that a report can be true.
fn check(report: &RegionReport, store: StoreId) -> Result<(), Error> {
    let RegionReport { region, leader, .. } = report;
    let wrong = |what: &str| {
        let region = region.id;
        Err(Error::invalid(format!("the report of region {region} is not valid: {what}")))
    };
    if region.id.0 == 0 || (!region.end.is_empty() && region.end <= region.start) {
        return wrong("it has no id or no keys");
    }
    if region.peers.len() > PEERS_MAX {
        return wrong("it has too many peers");
    }
    let stores: BTreeSet<StoreId> = region.peers.iter().map(|peer| peer.store).collect();
    if stores.len() < region.peers.len() || region.peers.iter().any(|peer| peer.id.0 == 0) {
        return wrong("two peers are on one store, or one has no id");
    }
    if leader.store != store || !region.peers.contains(leader) || leader.learner {
        return wrong("its leader is not a voter on the store that reports it");
    }
    Ok(())
}
