//! A cluster in virtual time: stores that report to a real scheduler, and take the steps that it wants.
//!
//! Stores keep no data, only regions with their peers and sizes. A new peer needs time to get its copy, a store that
//! dies takes its leaders with it until the others have elected new ones, and what changes is reported at once.
//! A store can also be cut off from the others, while it still reaches the scheduler.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::monitor::{Pulse, Query};
use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Config, Heartbeat, RegionReport, Request, Response, Step};
use scheduler::{Error, Options};

use crate::shell::Shell;

/// Time between two ticks of the scheduler.
const TICK_MS: u64 = 100;

/// The default of [`World::heartbeat_ms`].
const HEARTBEAT_MS: u64 = 10_000;

/// Time between two pulses.
const PULSE_MS: u64 = 1000;

/// Time until a change is reported.
const REPORT_MS: u64 = 50;

/// Time until a dead leader is replaced, and until a dead follower is reported.
const ELECTION_MS: u64 = 2_000;
const DOWN_MS: u64 = 10_000;

/// Speed of a copy.
const BYTES_PER_MS: u64 = 50_000;

/// The default of [`SimStore::disk_bytes`].
const DISK_BYTES: u64 = 1 << 44;

/// A store.
#[derive(Debug)]
pub struct SimStore {
    /// When it died or was cut off, if it is out of the others' reach.
    dead_since_ms: Option<u64>,
    /// Whether it is out of their reach, but runs.
    is_cut_off: bool,
    /// Regions that it has to report.
    dirty: BTreeSet<RegionId>,
    /// When it sends its next heartbeat.
    next_ms: u64,
    /// The time until which it asks for further steps five times as often.
    eager_until_ms: u64,
    generation: u64,
    /// Number of its peers, and their bytes.
    pub peers: usize,
    pub bytes: u64,
    pub disk_bytes: u64,
    /// The free bytes below which it is short of space.
    pub reserve_bytes: u64,
    /// Stores to which its pulses report no connection, although they run.
    pub unreachable: BTreeSet<StoreId>,
    /// The round trips in its pulses.
    pub round_trips: Vec<(StoreId, u64)>,
}

impl SimStore {
    fn runs(&self) -> bool {
        self.dead_since_ms.is_none() || self.is_cut_off
    }
}

/// A region.
#[derive(Debug)]
pub struct SimRegion {
    /// The report that its leader would send now.
    pub report: RegionReport,
    /// Peers without all data, and when they will have it.
    copying: BTreeMap<u64, u64>,
}

/// A peer that was added.
#[derive(Clone, Copy, Debug)]
pub struct Move {
    pub at_ms: u64,
    pub region: RegionId,
    pub to: StoreId,
}

/// Stores, regions and their scheduler.
#[derive(Debug)]
pub struct World {
    pub shell: Shell,
    pub now_ms: u64,
    pub stores: BTreeMap<StoreId, SimStore>,
    pub regions: BTreeMap<RegionId, SimRegion>,
    /// Heartbeats to come.
    heartbeats: BTreeSet<(u64, StoreId)>,
    /// Regions to look at later: a copy will be complete, or an election over.
    timers: BTreeSet<(u64, RegionId)>,
    pub moves: Vec<Move>,
    pub transfers: u64,
    /// Size at which the stores say that they split regions.
    pub split_bytes: u64,
    /// Stores of a release without joint membership changes.
    pub old_stores: BTreeSet<StoreId>,
    /// Time between two heartbeats of a store, unless something has changed.
    pub heartbeat_ms: u64,
    /// The commands that busy regions serve a second.
    pub commands: BTreeMap<RegionId, u64>,
    cluster: u64,
}

impl World {
    pub fn new(config: Config, seed: u64) -> World {
        World {
            shell: Shell::new(Options { config }, seed),
            now_ms: 0,
            stores: BTreeMap::new(),
            regions: BTreeMap::new(),
            heartbeats: BTreeSet::new(),
            timers: BTreeSet::new(),
            moves: Vec::new(),
            transfers: 0,
            split_bytes: 0,
            old_stores: BTreeSet::new(),
            heartbeat_ms: HEARTBEAT_MS,
            commands: BTreeMap::new(),
            cluster: 0,
        }
    }

    /// Starts a new store.
    pub fn add_store(&mut self, labels: &[(&str, &str)]) -> StoreId {
        let nonce = 1000 + self.stores.len() as u64;
        let registered = self.shell.register(nonce, labels);
        let store = registered.store;
        self.cluster = registered.cluster;
        // Stores do not send their heartbeats all at once.
        let next_ms = self.now_ms + nonce * 37 % self.heartbeat_ms;
        let new = SimStore {
            dead_since_ms: None,
            is_cut_off: false,
            dirty: BTreeSet::new(),
            next_ms,
            eager_until_ms: 0,
            generation: 0,
            peers: 0,
            bytes: 0,
            disk_bytes: DISK_BYTES,
            reserve_bytes: 0,
            unreachable: BTreeSet::new(),
            round_trips: Vec::new(),
        };
        self.stores.insert(store, new);
        self.heartbeats.insert((next_ms, store));
        if let Some(region) = registered.first {
            self.create(region, 0);
        }
        store
    }

    /// Replaces all regions by as many as there are places: each has the stores of its peers, the leader first.
    pub fn fill(&mut self, places: &[Vec<StoreId>], bytes: impl Fn(usize) -> u64) {
        self.regions.clear();
        self.stores.values_mut().for_each(|store| (store.peers, store.bytes) = (0, 0));
        let count = places.len() * 5;
        let mut next = self.new_ids(count as u64);
        let mut id = || {
            next += 1;
            next - 1
        };
        let key = |at: usize| match at {
            0 => Bytes::new(),
            at if at == places.len() => Bytes::new(),
            at => Bytes::from(format!("{at:08}")),
        };
        for (at, stores) in places.iter().enumerate() {
            let region = Region {
                id: RegionId(id()),
                start: key(at),
                end: key(at + 1),
                epoch: Epoch { conf_ver: 2, version: 2 },
                peers: stores.iter().map(|store| Peer::voter(id(), store.0)).collect(),
            };
            self.create(region, bytes(at));
        }
    }

    fn new_ids(&mut self, count: u64) -> u64 {
        let mut first = None;
        let mut left = count;
        while left > 0 {
            let request = Request::Ids { count: left.min(10_000) as u32 };
            let answer = self.shell.ask(request).unwrap();
            let Response::Ids { first: id, count } = answer else { panic!("{answer:?}") };
            first.get_or_insert(id);
            left -= u64::from(count);
        }
        first.unwrap()
    }

    fn create(&mut self, region: Region, bytes: u64) {
        let leader = region.peers[0];
        region.peers.iter().for_each(|peer| self.count(peer.store, bytes, true));
        let id = region.id;
        let (term, is_measured) = (5, true);
        let report =
            RegionReport { region, leader, term, bytes, is_measured, ..RegionReport::default() };
        self.regions.insert(id, SimRegion { report, copying: BTreeMap::new() });
        self.touch(id);
    }

    /// Counts a peer that a store gets, or no longer has.
    fn count(&mut self, store: StoreId, bytes: u64, is_new: bool) {
        let store = self.stores.get_mut(&store).unwrap();
        (store.peers, store.bytes) = match is_new {
            true => (store.peers + 1, store.bytes + bytes),
            false => (store.peers - 1, store.bytes - bytes),
        };
    }

    /// Has a region reported soon.
    fn touch(&mut self, region: RegionId) {
        let leader = self.regions[&region].report.leader.store;
        self.stores.get_mut(&leader).unwrap().dirty.insert(region);
        self.report_within(leader, REPORT_MS);
    }

    fn report_within(&mut self, id: StoreId, ms: u64) {
        let (store, soon_ms) = (self.stores.get_mut(&id).unwrap(), self.now_ms + ms);
        if store.runs() && store.next_ms > soon_ms {
            self.heartbeats.remove(&(store.next_ms, id));
            store.next_ms = soon_ms;
            self.heartbeats.insert((soon_ms, id));
        }
    }

    /// Writes to a region, whose size stays the same.
    pub fn write(&mut self, region: RegionId, bytes: u64) {
        self.regions.get_mut(&region).unwrap().report.written_bytes += bytes;
        self.touch(region);
    }

    /// Lets a region's peer on a store wait for a snapshot for some time.
    pub fn copy(&mut self, region: RegionId, store: StoreId, ms: u64) {
        let it = self.regions.get_mut(&region).unwrap();
        let peer = it.report.region.peer_on(store).unwrap();
        it.copying.insert(peer.id.0, self.now_ms + ms);
        self.timers.insert((self.now_ms + ms, region));
        self.wake(region);
    }

    /// Adds bytes to a region.
    pub fn grow(&mut self, region: RegionId, bytes: u64) {
        let report = &mut self.regions.get_mut(&region).unwrap().report;
        report.bytes += bytes;
        for peer in &report.region.peers {
            self.stores.get_mut(&peer.store).unwrap().bytes += bytes;
        }
        self.touch(region);
    }

    /// Kills a store.
    pub fn kill(&mut self, store: StoreId) {
        self.cut_off(store);
        let dead = self.stores.get_mut(&store).unwrap();
        dead.is_cut_off = false;
        self.heartbeats.remove(&(dead.next_ms, store));
    }

    /// Cuts a running store off from all others.
    pub fn cut_off(&mut self, store: StoreId) {
        let cut = self.stores.get_mut(&store).unwrap();
        (cut.dead_since_ms, cut.is_cut_off) = (Some(self.now_ms), true);
        self.wake_regions_of(store);
    }

    /// Restarts or reconnects a store.
    pub fn revive(&mut self, store: StoreId) {
        let back = self.stores.get_mut(&store).unwrap();
        (back.dead_since_ms, back.is_cut_off) = (None, false);
        self.heartbeats.remove(&(back.next_ms, store));
        back.next_ms = self.now_ms;
        self.heartbeats.insert((back.next_ms, store));
        self.wake_regions_of(store);
    }

    /// Whether the other stores reach a store.
    pub fn is_reached(&self, store: StoreId) -> bool {
        self.stores[&store].dead_since_ms.is_none()
    }

    /// Returns the number of a region's voters, and of those that its leader reaches.
    pub fn votes(&self, report: &RegionReport) -> (usize, usize) {
        let leader = report.leader.store;
        let voters = || report.region.peers.iter().filter(|peer| !peer.learner);
        let is_reached = |peer: &&Peer| match peer.store == leader {
            true => self.stores[&leader].runs(),
            false => self.is_reached(leader) && self.is_reached(peer.store),
        };
        (voters().count(), voters().filter(is_reached).count())
    }

    fn wake_regions_of(&mut self, store: StoreId) {
        let has_peer = |it: &&SimRegion| it.report.region.peer_on(store).is_some();
        for region in self.regions.values().filter(has_peer) {
            let id = region.report.region.id;
            self.timers.insert((self.now_ms + ELECTION_MS, id));
            self.timers.insert((self.now_ms + DOWN_MS, id));
        }
    }

    /// Returns the number of peers on stores that are dead.
    pub fn lost_peers(&self) -> usize {
        let dead = self.stores.values().filter(|store| store.dead_since_ms.is_some());
        dead.map(|store| store.peers).sum()
    }

    /// Lets time pass.
    pub fn run(&mut self, ms: u64) {
        let end_ms = self.now_ms + ms;
        while self.now_ms < end_ms {
            let tick_ms = (self.now_ms / TICK_MS + 1) * TICK_MS;
            while let Some((at_ms, region)) = self.timers.pop_first_if_before(tick_ms) {
                self.now_ms = self.now_ms.max(at_ms);
                self.wake(region);
            }
            while let Some((at_ms, store)) = self.heartbeats.pop_first_if_before(tick_ms) {
                self.now_ms = self.now_ms.max(at_ms);
                self.send_heartbeat(store);
            }
            self.now_ms = tick_ms;
            self.shell.scheduler.tick(TICK_MS);
            assert_eq!(self.shell.work(), []);
            if tick_ms.is_multiple_of(PULSE_MS) {
                self.send_pulses();
            }
        }
    }

    fn send_pulses(&mut self) {
        let all: Vec<StoreId> = self.stores.keys().copied().collect();
        let away: Vec<StoreId> = all.iter().copied().filter(|it| !self.is_reached(*it)).collect();
        for (id, store) in self.stores.iter().filter(|(_, store)| store.runs()) {
            let mut pulse = Pulse::new(self.cluster, *id);
            let unreachable = if store.is_cut_off { &all } else { &away };
            pulse.unreachable = unreachable.iter().copied().filter(|it| it != id).collect();
            pulse.unreachable.extend(&store.unreachable);
            pulse.round_trips.clone_from(&store.round_trips);
            pulse.reserve_bytes = store.reserve_bytes;
            let leads = |it: &(RegionId, u64)| self.regions[&it.0].report.leader.store == *id;
            pulse.commands = self.commands.clone().into_iter().filter(leads).collect();
            self.shell.scheduler.query(Query::Pulse(pulse)).unwrap();
        }
    }

    /// Looks what has become of a region without anybody's command.
    fn wake(&mut self, region: RegionId) {
        let Some(it) = self.regions.get_mut(&region) else { return };
        let dead_ms = |peer: &Peer| {
            self.stores[&peer.store].dead_since_ms.map(|since_ms| self.now_ms - since_ms)
        };
        it.copying.retain(|_, ready_ms| *ready_ms > self.now_ms);
        let peers = &it.report.region.peers;
        let copying = |peer: &&Peer| it.copying.contains_key(&peer.id.0);
        it.report.pending = peers.iter().filter(copying).copied().collect();
        let is_down = |peer: &&Peer| dead_ms(peer).is_some_and(|ms| ms >= DOWN_MS);
        it.report.down = peers.iter().filter(is_down).copied().collect();
        if dead_ms(&it.report.leader).is_some() {
            let voters = peers.iter().filter(|peer| !peer.learner);
            let (alive, dead): (Vec<Peer>, Vec<Peer>) =
                voters.partition(|peer| dead_ms(peer).is_none());
            if alive.len() <= dead.len() {
                return;
            }
            it.report.leader = alive[region.0 as usize % alive.len()];
            it.report.term += 1;
        }
        self.touch(region);
    }

    fn send_heartbeat(&mut self, id: StoreId) {
        let store = self.stores.get_mut(&id).unwrap();
        store.next_ms = self.now_ms + self.heartbeat_ms;
        self.heartbeats.insert((store.next_ms, id));
        let dirty = std::mem::take(&mut store.dirty);
        let mut reports = Vec::new();
        let (generation, disk_bytes) = (store.generation, store.disk_bytes);
        let free_bytes = disk_bytes.saturating_sub(store.bytes);
        let is_short = free_bytes < store.reserve_bytes;
        for region in dirty {
            let Some(it) = self.regions.get_mut(&region) else { continue };
            if it.report.leader.store == id {
                reports.push(it.report.clone());
                it.report.written_bytes = 0;
            }
        }
        let heartbeat = Heartbeat {
            store: id,
            generation,
            disk_bytes,
            free_bytes,
            is_short,
            knows_joint: !self.old_stores.contains(&id),
            split_bytes: self.split_bytes,
            split_keys: self.split_bytes,
            reports,
            ..Heartbeat::default()
        };
        let heard = match self.shell.ask(Request::Heartbeat(Box::new(heartbeat))) {
            Ok(Response::Heard(heard)) => heard,
            // It was drained, and switches itself off.
            Err(Error::RemovedStore { .. }) => return self.kill(id),
            other => panic!("{other:?}"),
        };
        if heard.generation != generation {
            self.stores.get_mut(&id).unwrap().generation = heard.generation;
            let led = self.regions.values().filter(|it| it.report.leader.store == id);
            let led: Vec<RegionId> = led.map(|it| it.report.region.id).collect();
            led.into_iter().for_each(|region| self.touch(region));
        }
        heard.steps.iter().for_each(|step| self.take_step(id, step));
        let leads = |it: &SimRegion| it.report.leader.store == id;
        let has_steps =
            heard.steps.iter().any(|it| self.regions.get(&it.region).is_some_and(leads));
        let store = self.stores.get_mut(&id).unwrap();
        if !heard.steps.is_empty() {
            store.eager_until_ms = self.now_ms + self.heartbeat_ms;
        }
        if !has_steps && self.now_ms < store.eager_until_ms {
            self.report_within(id, self.heartbeat_ms / 5);
        }
    }

    /// Whether a step is for a region as it is, which `store` leads with a quorum.
    fn may_take(&self, store: StoreId, step: &Step) -> bool {
        self.regions.get(&step.region).is_some_and(|it| {
            let (voters, reached) = self.votes(&it.report);
            (it.report.region.epoch, it.report.leader.store) == (step.epoch, store)
                && 2 * reached > voters
        })
    }

    /// Takes a step, as the leader of a region on `store`.
    fn take_step(&mut self, store: StoreId, step: &Step) {
        if !self.may_take(store, step) {
            return;
        }
        let it = self.regions.get_mut(&step.region).unwrap();
        let region = &mut it.report.region;
        let is_alive = |peer: &Peer| self.stores[&peer.store].dead_since_ms.is_none();
        match &step.action {
            Action::TransferLeader { to } => {
                let voter = region.peer(to.id).filter(|peer| !peer.learner && is_alive(peer));
                let Some(to) = voter.filter(|to| *to != it.report.leader) else { return };
                it.report.leader = to;
                it.report.term += 1;
                self.transfers += 1;
            }
            Action::AddLearner { peer } => {
                assert!(region.peer_on(peer.store).is_none(), "two peers on one store: {step:?}");
                region.peers.push(Peer { learner: true, ..*peer });
                region.epoch.conf_ver += 1;
                let ready_ms = self.now_ms + 100 + it.report.bytes / BYTES_PER_MS;
                it.copying.insert(peer.id.0, ready_ms);
                it.report.pending.push(Peer { learner: true, ..*peer });
                self.timers.insert((ready_ms, step.region));
                let at_ms = self.now_ms;
                self.moves.push(Move { at_ms, region: step.region, to: peer.store });
                let bytes = it.report.bytes;
                self.count(peer.store, bytes, true);
            }
            // The joint configuration has been reported, and is left.
            Action::Promote { peer, instead_of: Some(old) }
                if region.peers.contains(&Peer { learner: false, ..*peer }) =>
            {
                region
                    .peers
                    .iter_mut()
                    .filter(|it| it.id == old.id)
                    .for_each(|it| it.learner = true);
                region.epoch.conf_ver += 1;
                if it.report.leader.id == old.id {
                    it.report.leader = Peer { learner: false, ..*peer };
                    it.report.term += 1;
                    self.transfers += 1;
                }
            }
            Action::Promote { peer, .. } => {
                let learner = region.peers.iter_mut().find(|it| it.id == peer.id && it.learner);
                let is_ready = !it.copying.contains_key(&peer.id.0);
                let Some(learner) = learner.filter(|it| is_ready && is_alive(it)) else { return };
                learner.learner = false;
                region.epoch.conf_ver += 1;
            }
            Action::Remove { peer } => {
                assert_ne!(it.report.leader.id, peer.id, "a leader cannot remove itself");
                region.peers.retain(|it| it.id != peer.id);
                region.epoch.conf_ver += 1;
                it.report.down.retain(|it| it.id != peer.id);
                it.report.pending.retain(|it| it.id != peer.id);
                let bytes = it.report.bytes;
                self.count(peer.store, bytes, false);
            }
            // These regions have no keys to split at.
            Action::Split { .. } => return,
            Action::Merge { source } => return self.merge(step.region, *source),
        }
        self.touch(step.region);
    }

    /// Merges a region into a neighbour on the same stores.
    fn merge(&mut self, target: RegionId, source: RegionId) {
        let Some(taken) = self.regions.remove(&source) else { return };
        let it = self.regions.get_mut(&target).unwrap();
        let (region, other) = (&mut it.report.region, &taken.report.region);
        let stores = |region: &Region| -> BTreeSet<StoreId> {
            region.peers.iter().map(|peer| peer.store).collect()
        };
        assert_eq!(stores(region), stores(other), "they are on different stores");
        match region.end == other.start {
            true => region.end = other.end.clone(),
            false => region.start = other.start.clone(),
        }
        region.epoch.version = region.epoch.version.max(other.epoch.version) + 1;
        it.report.bytes += taken.report.bytes;
        it.report.keys += taken.report.keys;
        stores(other).iter().for_each(|store| self.stores.get_mut(store).unwrap().peers -= 1);
        self.touch(target);
    }

    /// Returns the bytes of each store that is alive.
    pub fn sizes(&self) -> BTreeMap<StoreId, u64> {
        let alive = self.stores.iter().filter(|(_, store)| store.dead_since_ms.is_none());
        alive.map(|(id, store)| (*id, store.bytes)).collect()
    }

    /// Returns the number of regions that each living store leads.
    pub fn leaders(&self) -> BTreeMap<StoreId, u64> {
        let mut leaders: BTreeMap<StoreId, u64> =
            self.sizes().into_keys().map(|store| (store, 0)).collect();
        for it in self.regions.values() {
            leaders.entry(it.report.leader.store).and_modify(|count| *count += 1);
        }
        leaders
    }
}

/// A queue in the order of time.
trait Queue<T> {
    fn pop_first_if_before(&mut self, ms: u64) -> Option<(u64, T)>;
}

impl<T: Copy + Ord> Queue<T> for BTreeSet<(u64, T)> {
    fn pop_first_if_before(&mut self, ms: u64) -> Option<(u64, T)> {
        let first = *self.first()?;
        (first.0 < ms && self.remove(&first)).then_some(first)
    }
}
