//! The regions that a run begins with, and how clients find them.

use bytes::Bytes;
use node::format::{encode_key, encode_range};
use node::{Outcome, RequestError};
use proto::peer::{Epoch, Peer, Region, RegionError, RegionId};

use super::Store;
use super::settings::feature;
use crate::ask::{Ask, Command};
use crate::process::Features;
use crate::random::mix;

/// Returns the keys at which the initial regions begin, but for the first.
pub(super) fn bounds(features: &Features) -> Vec<&'static str> {
    super::wide::bounds(features)
        .into_iter()
        .take(feature(features, "regions", 1_usize) - 1)
        .collect()
}

/// Returns the initial regions and their peers for a cluster of `stores` stores.
pub(super) fn first(stores: u64, features: &Features) -> Vec<Region> {
    let count = feature(features, "regions", 1);
    let bounds = bounds(features);
    let bound = |place: u64| -> Bytes {
        let inner = place > 0 && place < count;
        let bound = inner.then(|| bounds.get(usize::try_from(place - 1).ok()?)).flatten();
        bound.map(|bound| encode_key(bound.as_bytes())).unwrap_or_default()
    };
    let peers = |place: u64| -> Vec<u64> {
        match feature(features, "spread", 0u64) {
            // Three neighbours each.
            1 if stores > 3 => (0..3).map(|peer| (place + peer) % stores + 1).collect(),
            // The last store has none.
            2 if stores > 3 => (1..stores).collect(),
            _ => (1..=stores).collect(),
        }
    };
    (0..count)
        .map(|place| Region {
            id: RegionId(place + 1),
            start: bound(place),
            end: bound(place + 1),
            epoch: Epoch::FIRST,
            peers: peers(place).into_iter().map(|store| Peer::voter(store, store)).collect(),
        })
        .collect()
}

/// Returns which of the initial regions holds a key.
pub(super) fn of(key: &str, bounds: &[&str]) -> u64 {
    bounds.iter().filter(|bound| **bound <= key).count() as u64 + 1
}

/// A region that a client names, and what it may be told.
#[derive(Clone, Copy, Debug)]
pub(super) struct Named {
    id: RegionId,
    epoch: Epoch,
    /// Why the request must not be executed, if it must not.
    wrong: Option<&'static str>,
}

impl Store {
    /// Returns the region that a client names, now and then a wrong one; `None` if it leaves that to the
    /// store.
    pub(super) fn route(&mut self, call: u64, ask: &Ask) -> Option<(RegionId, Epoch)> {
        let key = ask.first_key().filter(|_| self.has_routes)?;
        let named = self.name_region(mix(call, 0) % 12, key, ask)?;
        self.named.insert(call, named);
        Some((named.id, named.epoch))
    }

    fn name_region(&self, choice: u64, key: &str, ask: &Ask) -> Option<Named> {
        let store = self.regions()?;
        let Some(region) = store.region_of(&encode_key(key.as_bytes())) else {
            // Another store has it.
            let id = RegionId(of(key, &self.bounds));
            let named = Named { id, epoch: Epoch::FIRST, wrong: None };
            return (choice < 6).then_some(named);
        };
        let (id, epoch, fits) = (region.id, region.epoch, is_inside(ask, region));
        match choice {
            0..6 if fits => Some(Named { id, epoch, wrong: None }),
            0..3 => Some(Named { id, epoch, wrong: Some("keys of other regions") }),
            // As of before a split that has not been seen.
            6 => {
                let epoch = Epoch { version: epoch.version - 1, ..epoch };
                Some(Named { id, epoch, wrong: Some("an old epoch") })
            }
            // A region to which the key belonged once.
            7 => {
                let mut others = store.regions().filter_map(|other| store.region(other));
                let other = others.find(|it| it.id != id && !it.peers.is_empty())?;
                // An empty range at the border is in both.
                let wrong = (!is_inside(ask, other)).then_some("a key of another region");
                Some(Named { id: other.id, epoch: other.epoch, wrong })
            }
            // A stale `conf_ver` does not affect writes.
            8 if fits => {
                let epoch = Epoch { conf_ver: epoch.conf_ver - 1, ..epoch };
                Some(Named { id, epoch, wrong: None })
            }
            _ => None,
        }
    }

    /// Checks the outcome of a request that names a region: it is not executed if the name is wrong, the
    /// store does not handle region errors itself, and what these say is true.
    pub(super) fn check_named(&mut self, call: u64, outcome: &Outcome) {
        let Some(named) = self.named.remove(&call) else { return };
        let complaint = match (outcome, named.wrong) {
            (Ok(_), Some(wrong)) => format!("is executed with {wrong}"),
            (Err(error), _) if !is_apt(error, named) => format!("is told {error:?}"),
            _ => return,
        };
        self.output.alarms.push(format!("call {call}, which names {named:?}, {complaint}"));
    }
}

/// Whether all keys of a request are in a region.
fn is_inside(ask: &Ask, region: &Region) -> bool {
    let has_range = |start: &str, end: Option<&str>| {
        let range = encode_range(start.as_bytes(), end.map(str::as_bytes));
        region.covers(&range.start, range.end.as_deref())
    };
    let has_key = |key: &str| region.contains(&encode_key(key.as_bytes()));
    let has_all = |command: &Command| match command {
        Command::One(op) => op.keys().all(has_key),
        Command::DeleteMany { keys } | Command::ExistsMany { keys } => {
            keys.iter().all(|key| has_key(key))
        }
        Command::DeleteRange { start, end } => has_range(start, end.as_deref()),
    };
    match ask {
        Ask::Commands { commands, .. } => commands.iter().all(has_all),
        Ask::Scan(scan) => has_range(&scan.start, scan.end.as_deref()),
        Ask::Count | Ask::Request(_) => false,
    }
}

/// Whether a client that names a region may be told an error.
fn is_apt(error: &RequestError, named: Named) -> bool {
    let RequestError::Region(error) = error else {
        // The store neither redirects nor splits such a request.
        return !matches!(error, RequestError::NotLeader { .. } | RequestError::Partial(_));
    };
    match error {
        RegionError::NotLeader { region, .. } | RegionError::RegionNotFound { region } => {
            *region == named.id
        }
        RegionError::EpochNotMatch { current } => {
            current.iter().any(|it| it.id == named.id && it.epoch.version != named.epoch.version)
        }
        RegionError::KeyNotInRegion { key, region } => {
            region.id == named.id && !region.contains(key) && named.wrong.is_some()
        }
        RegionError::StoreNotMatch { .. } => false,
        RegionError::StaleCommand
        | RegionError::ServerIsBusy { .. }
        | RegionError::RaftEntryTooLarge { .. }
        | RegionError::DeadlineExceeded
        | RegionError::Undetermined { .. } => true,
    }
}
