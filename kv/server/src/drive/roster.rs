//! The file `ROSTER`, with which a store starts while no scheduler answers: [`Roster`].
//!
//! It is JSON, and only a cache: without it, or if it is damaged, the store waits for a scheduler.

use std::collections::BTreeMap;
use std::path::Path;

use proto::scheduler::{Addresses, Registered, Registration, StoreAddress};
use serde::{Deserialize, Serialize};

use crate::small_file;

const FILE: &str = "ROSTER";

/// A store's last accepted registration, and the peer addresses of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roster {
    addresses: Addresses,
    labels: BTreeMap<String, String>,
    pub(super) others: BTreeMap<u64, String>,
    /// Whether the scheduler has said that another store founds the first region.
    #[serde(default)]
    pub(super) is_joiner: bool,
}

impl Roster {
    pub(super) fn new(own: &Registration, answer: &Registered) -> Roster {
        let (addresses, labels) = (own.addresses.clone(), own.labels.clone());
        let is_joiner = answer.first.is_none();
        Roster { addresses, labels, others: BTreeMap::new(), is_joiner }.with(&answer.stores)
    }

    /// Returns it with another list of stores.
    pub(super) fn with(&self, others: &[StoreAddress]) -> Roster {
        let others = others.iter().map(|it| (it.store.0, it.addresses.peer.clone())).collect();
        Roster { others, ..self.clone() }
    }

    pub(crate) fn load(folder: &Path) -> Option<Roster> {
        serde_json::from_slice(&std::fs::read(folder.join(FILE)).ok()?).ok()
    }

    pub(super) fn save(&self, folder: &Path) {
        let text = serde_json::to_string(self).expect("its keys are numbers and strings");
        if let Err(error) = small_file::replace(folder, FILE, &text) {
            log::warn!("the addresses of the stores are not saved"; "error" => error.to_string());
        }
    }

    /// Whether the scheduler has accepted these addresses and labels before.
    pub(super) fn has(&self, own: &Registration) -> bool {
        (&self.addresses, &self.labels) == (&own.addresses, &own.labels)
    }

    /// Returns the port at which the other stores expect this one.
    pub(crate) fn peer_port(&self) -> Option<u16> {
        self.addresses.peer.rsplit_once(':')?.1.parse().ok()
    }
}
