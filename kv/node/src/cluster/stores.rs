//! Addresses and connections of the other stores: [`Stores`].

use std::collections::BTreeMap;

use proto::admin::StoreInfo;
use proto::outcome::Time;
use proto::peer::StoreId;

/// The other stores of a cluster.
#[derive(Debug, Default)]
pub(super) struct Stores {
    known: BTreeMap<StoreId, Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// The `HOST:PORT` where other stores reach it.
    peer: Option<String>,
    /// The `HOST:PORT` where clients reach it.
    native: Option<String>,
    is_connected: bool,
    /// When the latest connection was made.
    connected_at: Time,
    /// Whether it has announced the messages that release d10279d lacks.
    has_announced: bool,
    /// The tick at which it was heard last.
    heard: u64,
}

impl Stores {
    /// Creates the list from the configured stores with their addresses.
    pub(super) fn new(members: BTreeMap<StoreId, String>) -> Stores {
        let known = |(id, address): (StoreId, String)| {
            (id, Known { peer: Some(address), ..Known::default() })
        };
        Stores { known: members.into_iter().map(known).collect() }
    }

    pub(super) fn connected_to(
        &mut self,
        store: StoreId,
        peer: String,
        native: Option<String>,
        now: Time,
    ) {
        let known = self.known.entry(store).or_default();
        known.is_connected = true;
        known.connected_at = now;
        known.native = native;
        if !peer.is_empty() {
            known.peer = Some(peer);
        }
    }

    pub(super) fn announced(&mut self, store: StoreId, has_announced: bool) {
        self.known.entry(store).or_default().has_announced = has_announced;
    }

    pub(super) fn has_announced(&self, store: StoreId) -> bool {
        self.known.get(&store).is_some_and(|known| known.has_announced)
    }

    /// Whether all connected stores have announced the messages that release d10279d lacks.
    pub(super) fn have_announced(&self) -> bool {
        self.known.values().all(|known| known.has_announced || !known.is_connected)
    }

    pub(super) fn disconnected_from(&mut self, store: StoreId) {
        if let Some(known) = self.known.get_mut(&store) {
            known.is_connected = false;
        }
    }

    /// Records that a store was heard at a tick.
    pub(super) fn heard(&mut self, store: StoreId, now: u64) {
        if let Some(known) = self.known.get_mut(&store) {
            known.heard = now;
        }
    }

    /// Returns the tick at which a store was heard last; 0 if it never was.
    pub(super) fn last_heard(&self, store: StoreId) -> u64 {
        self.known.get(&store).map_or(0, |known| known.heard)
    }

    /// Returns the address where clients reach a store.
    pub(super) fn native(&self, store: StoreId) -> Option<String> {
        self.known.get(&store)?.native.clone()
    }

    pub(super) fn is_connected(&self, store: StoreId) -> bool {
        self.known.get(&store).is_some_and(|known| known.is_connected)
    }

    /// Returns the connected stores.
    pub(super) fn connected(&self) -> impl Iterator<Item = StoreId> + '_ {
        self.known.iter().filter(|(_, known)| known.is_connected).map(|(id, _)| *id)
    }

    /// Returns the connected stores, each with the time at which its connection was made.
    pub(super) fn connected_since(&self) -> impl Iterator<Item = (StoreId, Time)> + '_ {
        self.connected().map(|store| (store, self.known[&store].connected_at))
    }

    /// Describes the stores for the admin API.
    pub(super) fn describe(&self) -> Vec<StoreInfo> {
        let describe = |(id, known): (&StoreId, &Known)| StoreInfo {
            id: id.0,
            peer_address: known.peer.clone(),
            native_address: known.native.clone(),
            connected: known.is_connected,
            this: false,
        };
        self.known.iter().map(describe).collect()
    }
}
