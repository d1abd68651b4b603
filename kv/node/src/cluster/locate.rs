//! How a store learns of regions that are on other stores: `Locate` and `Located`.
//!
//! A request asks for the first key that it cannot place. Beside that, a store fills the gaps of its directory in the
//! background, so that it can tell whether it is ready, and so that a request over many regions seldom waits.

use bytes::Bytes;
use mark::mark;
use proto::peer::{Peer, Region, StoreId};
use proto::store::StoreMessage;

use super::Raft;

/// Maximum number of keys in a `Locate` message, and of regions in its answer.
const LOCATE_MAX: usize = 64;

/// Ticks between two searches of the directory for gaps and for regions that seem unreachable.
const REFRESH_TICKS: u64 = 20;

impl<R> Raft<R> {
    /// Asks all stores for the regions of unplaced keys, and for the leaders of parked regions that are not here, or
    /// whose leader this store does not reach.
    pub(super) fn send_locate(&mut self) {
        let leaderless = self.parked.keys().filter(|id| match self.has_region(**id) {
            true => self.is_cut_off(**id),
            false => self.directory.leader(**id).is_none(),
        });
        let leaderless = leaderless.filter_map(|id| self.directory.region(*id));
        let waiting = self.unlocated.iter().filter(|(number, _)| self.jobs.get(*number).is_some());
        let mut keys: Vec<Bytes> = waiting.map(|(_, key)| key.clone()).collect();
        keys.extend(leaderless.map(|region| region.start.clone()));
        if self.ticks.is_multiple_of(REFRESH_TICKS) {
            keys.extend(self.directory.gaps().take(LOCATE_MAX));
            let remote = self.directory.regions().filter(|it| !self.has_region(it.id));
            let doubtful = remote.filter(|it| !self.has_connected_majority(it));
            keys.extend(doubtful.map(|region| region.start.clone()).take(LOCATE_MAX));
        }
        keys.truncate(LOCATE_MAX);
        keys.sort_unstable();
        keys.dedup();
        if keys.is_empty() {
            return;
        }
        for store in self.stores.connected() {
            self.out.messages.push((store, StoreMessage::Locate { keys: keys.clone() }));
        }
    }

    /// Responds with the known regions of the keys, and fills the answer up with this store's regions behind the first
    /// key: a range will need them next.
    pub(super) fn locate_requested(&mut self, from: StoreId, keys: &[Bytes]) {
        let mut regions: Vec<Region> = Vec::new();
        for region in keys.iter().take(LOCATE_MAX).filter_map(|key| self.directory.region_of(key)) {
            if !regions.contains(region) {
                regions.push(region.clone());
            }
        }
        // The other store may have a request for them, and miss their leaders.
        regions.iter().for_each(|region| self.store.doubt_leader(region.id));
        for region in
            keys.first().into_iter().flat_map(|key| self.directory.behind(key)).take(LOCATE_MAX)
        {
            if regions.len() < LOCATE_MAX && self.has_region(region.id) && !regions.contains(region)
            {
                regions.push(region.clone());
            }
        }
        // A leader is named only by a store that hears it; otherwise two stores could keep passing each other a stale one.
        let with_leader = |region: Region| {
            let leader = self.directory.leader(region.id).filter(|_| self.has_region(region.id));
            let leader = leader.filter(|it| !self.seems_lost(region.id, it.store));
            (region, leader)
        };
        let regions: Vec<_> = regions.into_iter().map(with_leader).collect();
        if !regions.is_empty() {
            self.out.messages.push((from, StoreMessage::Located { regions }));
        }
    }

    /// Records remote regions, and relays to the leaders of local ones.
    pub(super) fn located(&mut self, from: StoreId, regions: Vec<(Region, Option<Peer>)>) {
        let mut is_news = false;
        for (region, leader) in regions.into_iter().take(LOCATE_MAX) {
            let id = region.id;
            if self.has_region(id) {
                if leader.is_some() && self.is_cut_off(id) {
                    mark!("a store reaches a leader through another store");
                    self.relays.insert(id, from);
                    is_news = true;
                }
                continue;
            }
            // The regions of this store result from what was committed; what a message says does not.
            if self.store.overlaps(&region) {
                continue;
            }
            is_news |= self.directory.learn(region);
            if let Some(leader) = leader {
                is_news |= self.told_leader(id, leader);
            }
        }
        if is_news {
            mark!("a store learns where keys live");
            self.unpark_all();
        }
    }
}
