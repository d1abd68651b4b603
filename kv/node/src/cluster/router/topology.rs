//! The way to each region: [`Topology`].
//!
//! A store learns of regions on other stores by `Locate` and `Located`. A request asks for the first key that it cannot
//! place. Beside that, a store fills the gaps of its directory in the background, so that it can tell whether it is ready,
//! and so that a request over many regions seldom waits. A store that has answered is asked at once for the gap behind its answer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use engine::{Direction, Range};
use mark::mark;
use proto::peer::{Peer, Region, RegionError, RegionId, StoreId};
use proto::region::RegionLeader;
use raft::Index;

use super::parking::Parking;
use super::refusals::Refusals;
use crate::cluster::ClusterOptions;
use crate::cluster::directory::Directory;
use crate::cluster::job::Via;
use crate::cluster::shards::Regions;
use crate::cluster::stores::Stores;
use crate::raw::format::encode_range;

/// Maximum number of keys in a `Locate` message, and of regions in its answer.
const LOCATE_MAX: usize = 64;

/// Maximum number of such messages of a tick. Further keys take turns.
const TICK_LOCATES_MAX: usize = 4;

/// Ticks between two searches of the directory for gaps and for regions that seem unreachable.
const REFRESH_TICKS: u64 = 20;

/// Maximum number of times between two ticks that stores are asked for the keys of newly parked requests.
const URGENT_ROUNDS_MAX: u32 = 4;

/// Minimum number of ticks after which a leader or a store is taken for silent.
const SILENCE_TICKS_MIN: u32 = 3;

/// A counter of the directory and the connected stores. While both stay the same, so does the result of a search.
type Known = (u64, Vec<StoreId>);

/// A store's knowledge of the regions, their leaders and the other stores.
#[derive(Debug)]
pub(super) struct Topology {
    own: StoreId,
    /// The `HOST:PORT` where clients reach this store.
    native: Option<String>,
    election_ticks: u32,
    /// The present tick.
    now: u64,
    directory: Directory,
    stores: Stores,
    /// Regions that are on this store, with their data.
    local: BTreeSet<RegionId>,
    /// Stores through which this one reaches the leaders of regions that do not hear it, or that it does not hear.
    relays: BTreeMap<RegionId, StoreId>,
    /// Regions in which a read has waited in vain, each with the index that it waited for.
    lagging: BTreeMap<RegionId, Index>,
    refusals: Refusals,
    /// The directory's changes and the connected stores at the last search that found nothing to look up.
    found_whole: Option<Known>,
    /// The last result of [`Topology::suspects`], with the directory's changes and the connected stores of that time. Regions
    /// whose leader has changed since are added to it.
    readiness: Option<(Known, Option<BTreeSet<RegionId>>)>,
    /// The keys that were asked for at the last tick or since, and the number of rounds since.
    asked: BTreeSet<Bytes>,
    urgent_rounds: u32,
    /// The last key that had its turn at a tick.
    last_turn: Bytes,
}

impl Topology {
    pub(super) fn new(regions: &Regions, options: &ClusterOptions) -> Topology {
        let mut topology = Topology {
            own: regions.id(),
            native: options.native.clone(),
            election_ticks: options.election_ticks,
            now: 0,
            directory: Directory::default(),
            stores: Stores::new(options.members.clone()),
            local: BTreeSet::new(),
            relays: BTreeMap::new(),
            lagging: BTreeMap::new(),
            refusals: Refusals::default(),
            found_whole: None,
            readiness: None,
            asked: BTreeSet::new(),
            urgent_rounds: 0,
            last_turn: Bytes::new(),
        };
        regions.regions().for_each(|id| topology.region_changed(regions, id));
        topology
    }

    pub(super) fn own(&self) -> StoreId {
        self.own
    }

    pub(super) fn directory(&self) -> &Directory {
        &self.directory
    }

    pub(super) fn stores(&self) -> &Stores {
        &self.stores
    }

    pub(super) fn stores_mut(&mut self) -> &mut Stores {
        &mut self.stores
    }

    // Ways.

    /// Whether a region is on this store, with its data.
    pub(super) fn is_local(&self, region: RegionId) -> bool {
        self.local.contains(&region)
    }

    pub(super) fn relay(&self, region: RegionId) -> Option<StoreId> {
        self.relays.get(&region).copied()
    }

    /// Whether this store follows a region too far behind to serve its reads.
    pub(super) fn is_lagging(&self, regions: &Regions, region: RegionId) -> bool {
        self.lagging.get(&region).is_some_and(|index| lacks(regions, region, *index))
            || self.refusals.is_outdated(region)
    }

    /// Whether a request for a region asks a store to route it further, if that store does not lead its keys.
    pub(super) fn is_relayed(&self, region: RegionId, to: StoreId, via: Via) -> bool {
        self.relay(region) == Some(to) || via == Via::Direct && self.refusals.is_outdated(region)
    }

    /// Returns the store that leads a region, if that is known and is another one.
    pub(super) fn other_leader(&self, region: RegionId) -> Option<StoreId> {
        self.directory.leading_store(region).filter(|leader| *leader != self.own)
    }

    /// Returns the next hop for a request to a region: its leader, or a relay.
    pub(super) fn way_to(&self, regions: &Regions, region: RegionId, via: Via) -> Option<StoreId> {
        let leader = self.other_leader(region).filter(|it| !self.seems_lost(regions, region, *it));
        let works = |relay: &StoreId| self.is_local(region) || !self.is_lost(*relay);
        leader.or_else(|| self.relay(region).filter(|it| via == Via::Direct && works(it)))
    }

    /// Returns the address to which a client is redirected, if it is. A client uses the named leader for all keys, so
    /// it is redirected only where there is one region.
    pub(super) fn redirect(&self, leader: StoreId) -> Option<String> {
        self.directory.is_single().then(|| self.stores.native(leader)).flatten()
    }

    /// Returns the leader of a region with its address for clients.
    pub(super) fn leader_for_clients(&self, region: RegionId) -> Option<RegionLeader> {
        let store = self.directory.leading_store(region)?;
        let address =
            if store == self.own { self.native.clone() } else { self.stores.native(store) };
        Some(RegionLeader { store: store.0, address })
    }

    /// Whether a store has been silent for so long at tick `now` that it is taken for lost.
    pub(super) fn is_silent(&self, store: StoreId, now: u64) -> bool {
        self.stores.last_heard(store) + u64::from(self.silence_ticks()) <= now
    }

    /// Whether the leader of a region seems to be lost. A write that was sent to it could not be repeated; one that waits
    /// here can go to the next leader.
    fn seems_lost(&self, regions: &Regions, region: RegionId, leader: StoreId) -> bool {
        match self.is_local(region) {
            true => regions.silent_ticks(region) > self.silence_ticks() || !self.reaches(leader),
            false => self.is_lost(leader),
        }
    }

    /// Whether another store is not connected, or its heartbeats have stopped. A store of release d10279d sends none.
    pub(super) fn is_lost(&self, store: StoreId) -> bool {
        !self.reaches(store) || self.stores.has_announced(store) && self.is_silent(store, self.now)
    }

    /// Returns the ticks after which a leader or store is taken for silent: those of half an election, and
    /// more than between two heartbeats.
    fn silence_ticks(&self) -> u32 {
        (self.election_ticks / 2).max(SILENCE_TICKS_MIN)
    }

    /// Whether a local region has not heard from a leader for longer than an election takes: the other peers may have a
    /// leader that this store cannot hear.
    fn is_cut_off(&self, regions: &Regions, region: RegionId) -> bool {
        let has_relay = self.relay(region).is_some_and(|it| self.stores.is_connected(it));
        regions.silent_ticks(region) > self.election_ticks.saturating_mul(2) && !has_relay
    }

    /// Whether a remote region has no known leader that this store reaches.
    fn lacks_leader(&self, id: RegionId) -> bool {
        self.directory.leading_store(id).is_none_or(|leader| self.is_lost(leader))
    }

    fn reaches(&self, store: StoreId) -> bool {
        store == self.own || self.stores.is_connected(store)
    }

    // News.

    /// Records that a region has come to this store, has changed or has left. One that has left stays in the directory as a
    /// remote one, so that this store remains ready.
    pub(super) fn region_changed(&mut self, regions: &Regions, id: RegionId) {
        self.local.remove(&id);
        (self.found_whole, self.readiness) = (None, None);
        self.relays.remove(&id);
        self.refusals.forget(id);
        if let Some(region) = regions.region(id) {
            self.local.extend((!region.peers.is_empty()).then_some(id));
            // As in `located`, what this store has applied counts more than what it has heard.
            self.directory.learn_over(region.clone(), |other| !self.local.contains(&other));
        }
        self.directory.set_leader(id, regions.leading_peer(id));
    }

    /// Leaves the reads of a region to its leader until an index is applied here.
    pub(super) fn lags_behind(&mut self, region: RegionId, index: Index) {
        self.lagging.insert(region, index);
    }

    /// Begins tick `now`, and forgets the detours that are no longer needed.
    pub(super) fn tick(&mut self, regions: &Regions, now: u64) {
        self.now = now;
        self.lagging.retain(|region, index| lacks(regions, *region, *index));
        self.refusals.expire(now);
        let mut relays = std::mem::take(&mut self.relays);
        let leader = |id: &RegionId| self.directory.leading_store(*id);
        relays.retain(|id, _| self.is_local(*id) || leader(id).is_some_and(|it| self.is_lost(it)));
        self.relays = relays;
    }

    /// Sets the leader that this store's own peer knows. Returns whether another store leads now.
    pub(super) fn set_leader(&mut self, region: RegionId, leader: Option<Peer>) -> bool {
        let is_news = self.directory.set_leader(region, leader);
        if is_news && leader.is_some() {
            self.relays.remove(&region);
            self.refusals.forget(region);
        }
        if is_news && let Some((_, Some(suspects))) = &mut self.readiness {
            suspects.insert(region);
        }
        is_news
    }

    /// Records that a store has refused a request for a region, or a read index.
    pub(super) fn refused_by(&mut self, region: RegionId, store: StoreId) {
        if self.is_local(region) && self.other_leader(region) == Some(store) {
            self.refusals.add(region, self.now);
        }
        self.leads_no_more(region, store);
    }

    /// Records that the leader of a region has granted a read index, and so agrees about the region.
    pub(super) fn granted(&mut self, region: RegionId) {
        self.refusals.forget(region);
    }

    /// Forgets a store as the leader of a remote region, or as a relay, so that others are tried.
    pub(super) fn leads_no_more(&mut self, region: RegionId, store: StoreId) {
        if self.relay(region) == Some(store) {
            self.relays.remove(&region);
        }
        if !self.is_local(region) && self.directory.leading_store(region) == Some(store) {
            mark!("it is forgotten who leads a region that is elsewhere");
            self.directory.set_leader(region, None);
        }
    }

    /// Returns the version of a region in the directory.
    pub(super) fn version(&self, region: RegionId) -> Option<u64> {
        self.directory.region(region).map(|it| it.epoch.version)
    }

    /// Whether a request that went to a store for this version of a region would take another way now.
    pub(super) fn has_new_way(&self, (region, version): (RegionId, u64), store: StoreId) -> bool {
        self.version(region) != Some(version)
            || self.directory.leading_store(region).is_some_and(|leader| leader != store)
    }

    /// Learns from a store's refusal of a request for a version of a region.
    pub(super) fn refused(
        &mut self,
        (id, version): (RegionId, u64),
        store: StoreId,
        error: RegionError,
    ) {
        match error {
            // The refusal is older than the directory.
            _ if self.version(id) != Some(version) => {}
            // Of a region that is here the raft group itself knows better.
            _ if self.is_local(id) => self.refused_by(id, store),
            // The region has split, or was merged.
            RegionError::NotLeader { region, .. } if region != id => self.directory.forget(id),
            RegionError::NotLeader { leader: Some(hint), .. } => {
                self.leads_no_more(id, store);
                self.told_leader(id, hint.peer);
            }
            RegionError::EpochNotMatch { current } => {
                self.leads_no_more(id, store);
                current.into_iter().for_each(|region| _ = self.directory.learn(region));
            }
            _ => self.leads_no_more(id, store),
        }
    }

    /// Returns the stores that can tell whether a remote region has changed: its leader, or without that its peers.
    pub(super) fn informants(&self, region: &Region) -> Vec<StoreId> {
        let is_connected = |store: &StoreId| self.stores.is_connected(*store);
        match self.other_leader(region.id).filter(is_connected) {
            _ if self.is_local(region.id) => Vec::new(),
            Some(leader) => vec![leader],
            None => region.peers.iter().map(|peer| peer.store).filter(is_connected).collect(),
        }
    }

    /// Forgets the region of a key if it is on other stores, after it has turned out to be stale. This store would not
    /// learn of its split otherwise.
    pub(super) fn forget_if_remote(&mut self, key: &[u8]) {
        if let Some(id) =
            self.directory.region_of(key).map(|it| it.id).filter(|id| !self.is_local(*id))
        {
            self.directory.forget(id);
        }
    }

    /// Records the leader of a remote region, as reported by another store. A stale report may name this store, which
    /// has lost its peer; it is ignored, so that the lookup is retried.
    fn told_leader(&mut self, region: RegionId, leader: Peer) -> bool {
        leader.store != self.own && self.directory.set_leader(region, Some(leader))
    }

    // Lookups.

    /// Returns the keys to ask all stores for at a tick: unplaced ones, and those of parked regions that are not here
    /// or whose leader this store does not reach. Each list fits one message.
    pub(super) fn keys_to_locate<R>(
        &mut self,
        regions: &Regions,
        parking: &Parking<R>,
    ) -> Vec<Vec<Bytes>> {
        let leaderless = parking.regions().filter(|id| match self.is_local(*id) {
            true => self.is_cut_off(regions, *id),
            false => self.lacks_leader(*id),
        });
        let mut keys: BTreeSet<Bytes> = parking.unlocated_keys().cloned().collect();
        keys.extend(leaderless.filter_map(|id| Some(self.directory.region(id)?.start.clone())));
        if self.now.is_multiple_of(REFRESH_TICKS) {
            keys.extend(self.doubtful_keys());
            // Requests through a relay succeed also after an election, so none asks for the new leader.
            let relayed = self.relays.keys().filter(|id| !self.is_local(**id));
            keys.extend(relayed.filter_map(|id| Some(self.directory.region(*id)?.start.clone())));
        }
        // In turns, or the regions that have lost their quorum would keep the others from being found.
        let mut keys = Vec::from_iter(keys);
        if keys.len() > TICK_LOCATES_MAX * LOCATE_MAX {
            let served = keys.partition_point(|key| *key <= self.last_turn);
            keys.rotate_left(served);
            keys.truncate(TICK_LOCATES_MAX * LOCATE_MAX);
            self.last_turn = keys[keys.len() - 1].clone();
        }
        (self.asked, self.urgent_rounds) = (keys.iter().cloned().collect(), 0);
        keys.chunks(LOCATE_MAX).map(<[Bytes]>::to_vec).collect()
    }

    /// Returns the keys to ask all stores for at once: those of parked requests for other stores, unless they were asked
    /// for since the last tick. Otherwise each split or move elsewhere would stall requests until the next tick.
    pub(super) fn urgent_keys<R>(&mut self, parking: &Parking<R>) -> Vec<Bytes> {
        if parking.len() == 0 || self.urgent_rounds == URGENT_ROUNDS_MAX {
            return Vec::new();
        }
        let leaderless =
            parking.regions().filter(|id| !self.is_local(*id) && self.lacks_leader(*id));
        let starts = leaderless.filter_map(|id| Some(&self.directory.region(id)?.start));
        let keys = parking.unlocated_keys().chain(starts).take(LOCATE_MAX);
        let keys: BTreeSet<Bytes> =
            keys.filter(|key| !self.asked.contains(*key)).cloned().collect();
        self.urgent_rounds += u32::from(!keys.is_empty());
        self.asked.extend(keys.iter().cloned());
        keys.into_iter().collect()
    }

    /// Returns the first keys of gaps, and of regions elsewhere that seem unreachable. The search visits every region,
    /// so a fruitless one is not repeated until something changes.
    fn doubtful_keys(&mut self) -> Vec<Bytes> {
        let state = Some((self.directory.changes(), self.stores.connected().collect()));
        if self.found_whole == state {
            return Vec::new();
        }
        let regions = self.directory.regions();
        let doubtful =
            regions.filter(|it| !self.is_local(it.id) && !self.has_connected_majority(it));
        let keys = self.directory.gaps().chain(doubtful.map(|region| region.start.clone()));
        let keys: Vec<Bytes> = keys.take(LOCATE_MAX).collect();
        self.found_whole = state.filter(|_| keys.is_empty());
        keys
    }

    /// Returns the first unknown key from the end of an answer on, if it is near. It is greater than the key that was asked
    /// for, so a series of lookups ends.
    pub(super) fn gap_from(&self, start: Bytes) -> Option<Bytes> {
        let rest = Range { start, end: None };
        let known = self.directory.cover(&rest, Direction::Forward, LOCATE_MAX);
        let gap = known.last().map_or(&rest.start, |last| &last.end);
        (known.len() < LOCATE_MAX && !gap.is_empty()).then(|| gap.clone())
    }

    /// Returns the known regions of the keys with their leaders, and after them this store's regions behind the first
    /// key: a range will need them next.
    pub(super) fn describe(
        &self,
        regions: &mut Regions,
        keys: &[Bytes],
    ) -> Vec<(Region, Option<Peer>)> {
        let mut found: Vec<&Region> = Vec::new();
        for region in keys.iter().take(LOCATE_MAX).filter_map(|key| self.directory.region_of(key)) {
            if !found.contains(&region) {
                // The other store may have a request for it, and miss its leader.
                regions.doubt_leader(region.id);
                found.push(region);
            }
        }
        for region in
            keys.first().into_iter().flat_map(|key| self.directory.behind(key)).take(LOCATE_MAX)
        {
            if found.len() < LOCATE_MAX && self.is_local(region.id) && !found.contains(&region) {
                found.push(region);
            }
        }
        // A leader is named only by a store that hears it; otherwise two stores could keep passing each other a stale one.
        let with_leader = |region: &Region| {
            let leader = self.directory.leader(region.id).filter(|_| self.is_local(region.id));
            (region.clone(), leader.filter(|it| !self.seems_lost(regions, region.id, it.store)))
        };
        found.into_iter().map(with_leader).collect()
    }

    /// Records remote regions, and relays to the leaders that this store does not reach. Returns whether anything is new.
    pub(super) fn located(
        &mut self,
        regions: &Regions,
        from: StoreId,
        told: Vec<(Region, Option<Peer>)>,
    ) -> bool {
        let mut is_news = false;
        for (region, leader) in told.into_iter().take(LOCATE_MAX) {
            let id = region.id;
            if self.is_local(id) {
                if leader.is_some() && self.is_cut_off(regions, id) {
                    mark!("a store reaches a leader through another store");
                    self.relays.insert(id, from);
                    is_news = true;
                }
            } else if !regions.overlaps(&region) {
                // The regions of this store result from what was committed; what a message says does not.
                is_news |= self.directory.learn(region);
                let Some(leader) = leader else { continue };
                is_news |= self.told_leader(id, leader);
                let has_relay = self.relay(id).is_some_and(|it| !self.is_lost(it));
                if self.is_lost(leader.store) && !has_relay && !self.is_lost(from) {
                    self.relays.insert(id, from);
                    is_news = true;
                }
            }
        }
        is_news
    }

    // Readiness.

    /// Returns the reason why requests would fail, as far as this store knows without asking; `None` if they are served.
    ///
    /// Regions that hibernate are not woken for it. So a leader is taken for one only while there is a connection to it,
    /// and to a majority of the region's stores. Who leads a region on other stores is looked up only for a request, so
    /// there the majority alone counts.
    pub(super) fn unready(&self) -> Option<String> {
        self.first_unreachable(self.suspects().as_mut())
    }

    /// Returns the same, and visits all regions only if they or the connections have changed since the last call.
    pub(super) fn unready_cached(&mut self) -> Option<String> {
        let known = (self.directory.changes(), self.stores.connected().collect());
        let kept = self.readiness.take().filter(|it| it.0 == known);
        let (known, mut suspects) = kept.unwrap_or_else(|| (known, self.suspects()));
        let reason = self.first_unreachable(suspects.as_mut());
        self.readiness = Some((known, suspects));
        reason
    }

    /// Returns the regions of raw keys that cannot be reached; `None` if some keys have no known region.
    fn suspects(&self) -> Option<BTreeSet<RegionId>> {
        let keys = encode_range(b"", None);
        let regions = self.directory.cover(&keys, Direction::Forward, usize::MAX);
        let is_last =
            |region: &&Region| region.end.is_empty() || keys.end <= Some(region.end.clone());
        regions.last().filter(|it| is_last(it))?;
        Some(regions.iter().filter(|it| self.unreachable(it).is_some()).map(|it| it.id).collect())
    }

    /// Returns the reason for the first suspect that cannot be reached, and removes those before it.
    fn first_unreachable(&self, suspects: Option<&mut BTreeSet<RegionId>>) -> Option<String> {
        let Some(suspects) = suspects else {
            return Some("it is not known yet which stores have the regions".to_owned());
        };
        let keys = encode_range(b"", None);
        let counts = |it: &&Region| it.contains(&keys.start) || keys.contains(&it.start);
        while let Some(id) = suspects.first() {
            let region = self.directory.region(*id).filter(counts);
            if let Some(reason) = region.and_then(|it| self.unreachable(it)) {
                return Some(reason);
            }
            suspects.pop_first();
        }
        None
    }

    /// Returns the reason why requests for a region would fail.
    fn unreachable(&self, region: &Region) -> Option<String> {
        let no_majority = || format!("region {} has no majority of connected stores", region.id);
        match self.directory.leading_store(region.id) {
            _ if !self.is_local(region.id) => {}
            None => return Some(format!("region {} has no leader", region.id)),
            Some(leader) if !self.reaches(leader) => return Some(no_majority()),
            Some(_) => {}
        }
        (!self.has_connected_majority(region)).then(no_majority)
    }

    /// Whether this store reaches a majority of a region's voters.
    fn has_connected_majority(&self, region: &Region) -> bool {
        let voters = || region.peers.iter().filter(|peer| !peer.learner);
        let connected = voters().filter(|peer| self.reaches(peer.store)).count();
        connected > voters().count() / 2
    }
}

/// Whether this store follows a region, and has not applied its log up to an index.
fn lacks(regions: &Regions, region: RegionId, index: Index) -> bool {
    let follows = regions.region(region).is_some() && !regions.is_leader(region);
    follows && regions.readable_index(region) < index
}
