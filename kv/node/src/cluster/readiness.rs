//! Whether a store can serve its clients, as far as it knows without asking.
//!
//! Regions that hibernate are not woken for it. So a leader is taken for one only while there is a
//! connection to it, and to a majority of the region's stores. Who leads a region on other stores is looked up only for a
//! request, so there the majority alone counts.

use engine::Direction;
use proto::peer::{Region, StoreId};

use super::Raft;
use crate::raw::format::encode_range;

impl<R> Raft<R> {
    /// Returns the reason why requests would fail; `None` if they are served.
    pub(super) fn unready(&self) -> Option<String> {
        if let Some(reason) = &self.halted {
            return Some(reason.clone());
        }
        let keys = encode_range(b"", None);
        let regions = self.directory.cover(&keys, Direction::Forward, usize::MAX);
        let is_last =
            |region: &&Region| region.end.is_empty() || keys.end <= Some(region.end.clone());
        if !regions.last().is_some_and(is_last) {
            return Some("it is not known yet which stores have the regions".to_owned());
        }
        regions.into_iter().find_map(|region| self.unreachable(region))
    }

    /// Returns the reason why requests for a region would fail.
    fn unreachable(&self, region: &Region) -> Option<String> {
        let no_majority = || format!("region {} has no majority of connected stores", region.id);
        match self.directory.leading_store(region.id) {
            _ if !self.has_region(region.id) => {}
            None => return Some(format!("region {} has no leader", region.id)),
            Some(leader) if !self.reaches(leader) => return Some(no_majority()),
            Some(_) => {}
        }
        (!self.has_connected_majority(region)).then(no_majority)
    }

    /// Whether this store reaches a majority of a region's voters.
    pub(super) fn has_connected_majority(&self, region: &Region) -> bool {
        let voters = || region.peers.iter().filter(|peer| !peer.learner);
        let connected = voters().filter(|peer| self.reaches(peer.store)).count();
        connected > voters().count() / 2
    }

    fn reaches(&self, store: StoreId) -> bool {
        store == self.store.id() || self.stores.is_connected(store)
    }
}
