//! Safe points: before which time old versions may be collected.
//!
//! Each service that reads old versions names the oldest that it needs. Garbage may be collected up to the oldest
//! of all. A service that is not heard of within its time to live is forgotten.
//!
//! Invariants: the safe point never decreases, and is durable before it is reported. So a service whose safe
//! point is accepted finds all versions since. A new leader restarts each service's time to live, since it
//! does not know when the previous leader last heard from it; no wall clock is used.

use std::collections::BTreeMap;

use proto::scheduler::{SafePoints, ServiceSafePoint, Timestamp};

use crate::error::Error;
use crate::saving::Saving;
use crate::state::ServiceRecord;

/// Largest number of services, and largest length of their names in bytes: the state of all is one value.
const SERVICES_MAX: usize = 1000;
const NAME_BYTES_MAX: usize = 100;

/// When each service is forgotten.
#[derive(Debug)]
pub(crate) struct Deadlines {
    by_service: BTreeMap<String, u64>,
}

impl Deadlines {
    pub(crate) fn new(services: &BTreeMap<String, ServiceRecord>, now_ms: u64) -> Deadlines {
        let deadline = |(name, record): (&String, &ServiceRecord)| {
            (name.clone(), now_ms.saturating_add(record.ttl_ms))
        };
        Deadlines { by_service: services.iter().map(deadline).collect() }
    }

    /// Sets the safe point of a service.
    pub(crate) fn hold(
        &mut self,
        wanted: ServiceSafePoint,
        saving: &mut Saving,
        now_ms: u64,
    ) -> Result<SafePoints, Error> {
        let ServiceSafePoint { service, safe_point, ttl_ms } = wanted;
        self.advance(saving, now_ms);
        let state = saving.state();
        if ttl_ms == 0 {
            if state.services.contains_key(&service) {
                saving.change().services.remove(&service);
                self.by_service.remove(&service);
            }
            return Ok(self.read(saving, now_ms));
        }
        if service.is_empty() || service.len() > NAME_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the name of a service has 1 to {NAME_BYTES_MAX} bytes"
            )));
        }
        if safe_point < state.safe_point {
            return Err(Error::invalid(format!(
                "versions before {} may be gone: choose a later safe point than {safe_point}",
                state.safe_point
            )));
        }
        let renewals = state.services.get(&service).map_or(0, |record| record.renewals);
        if renewals == 0 && state.services.len() >= SERVICES_MAX {
            return Err(Error::invalid(format!("there are {SERVICES_MAX} services: remove some")));
        }
        // A renewal changes the state, so that only a scheduler that still leads can accept it.
        let record = ServiceRecord { safe_point, ttl_ms, renewals: renewals + 1 };
        saving.change().services.insert(service.clone(), record);
        self.by_service.insert(service, now_ms.saturating_add(ttl_ms));
        Ok(self.read(saving, now_ms))
    }

    /// Returns the safe points.
    pub(crate) fn read(&mut self, saving: &mut Saving, now_ms: u64) -> SafePoints {
        self.advance(saving, now_ms);
        let state = saving.state();
        let service = |(name, record): (&String, &ServiceRecord)| ServiceSafePoint {
            service: name.clone(),
            safe_point: record.safe_point,
            ttl_ms: record.ttl_ms,
        };
        let services = state.services.iter().map(service).collect();
        SafePoints { safe_point: state.safe_point, services }
    }

    /// Forgets services whose time has passed, and moves the safe point on to the oldest of the others.
    fn advance(&mut self, saving: &mut Saving, now_ms: u64) {
        let late = self.by_service.extract_if(.., |_, deadline_ms| *deadline_ms <= now_ms);
        for (service, _) in late {
            saving.change().services.remove(&service);
        }
        let state = saving.state();
        // The others only hold it back.
        if !state.services.contains_key(ServiceSafePoint::COLLECTOR) {
            return;
        }
        let oldest: Option<Timestamp> = state.services.values().map(|it| it.safe_point).min();
        if let Some(oldest) = oldest.filter(|oldest| *oldest > state.safe_point) {
            saving.change().safe_point = oldest;
        }
    }
}
