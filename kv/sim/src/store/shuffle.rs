//! A stand-in for the placement of the schedulers: it hands out ids, and moves peers at random.
//!
//! Each store has its own. So no two may hand out the same id, and the id of a peer must be higher than all
//! that its region had on the store before: it follows from the epoch, which only one change can have.

use std::collections::{BTreeMap, BTreeSet};

use node::RawMachine;
use proto::peer::{Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Heard, Heartbeat, RegionReport, Step};
use raft::NodeId;
use raftstore::Store;
use rand::RngExt;
use rand::rngs::SmallRng;

use super::settings::{feature, keeps_spare_voter};
use crate::process::Setup;

/// Of 100 heartbeats, how many are answered with a change of a region.
const MOVES: u32 = 60;

/// Of 100 changes, how many are merges, if the region has a neighbour on the same stores.
const MERGES: u32 = 40;

/// With the feature `false_damage`, a region is taken for damaged at one tick in this many.
const FALSE_DAMAGE_TICKS: u32 = 25;

/// Hands out ids, and moves peers for a while.
#[derive(Debug)]
pub(super) struct Shuffle {
    stores: u64,
    /// Ticks after the start of the store during which peers move.
    ticks: u64,
    next_id: u64,
    has_false_damage: bool,
    keeps_spare_voter: bool,
    /// Last report of each region.
    reports: BTreeMap<RegionId, RegionReport>,
    rng: SmallRng,
}

impl Shuffle {
    /// Returns none if the schedulers place the regions. What is left of the ids is lost with each start.
    pub(super) fn new(setup: &Setup<'_>, rng: SmallRng) -> Option<Shuffle> {
        let ticks = feature(setup.features, "shuffle", 0);
        let next_id = setup.store << 40 | u64::from(setup.life) << 20;
        let reports = BTreeMap::new();
        let (stores, has_false_damage) =
            (setup.stores, feature(setup.features, "false_damage", 0u64) == 1);
        let keeps_spare_voter = keeps_spare_voter(setup.features);
        (ticks > 0).then_some(Shuffle {
            stores,
            ticks,
            next_id,
            has_false_damage,
            keeps_spare_voter,
            reports,
            rng,
        })
    }

    /// Now and then has a store repair a region that is sound, `ticks` ticks after its start. Repairs then meet splits
    /// and merges far more often than after rot, which strikes one store.
    pub(super) fn feign_damage(&mut self, ticks: u64, store: &mut Store<RawMachine>) {
        if !self.has_false_damage
            || ticks >= self.ticks
            || !self.rng.random_ratio(1, FALSE_DAMAGE_TICKS)
        {
            return;
        }
        let at = self.rng.random_range(0..store.regions().len().max(1));
        // One peer stays sound. Damaged ones pass the leadership on, which would end every long repair.
        let has_sound_peer = |id: &RegionId| {
            store.region(*id).is_some_and(|it| it.peers.iter().any(|peer| peer.store < store.id()))
        };
        let region = store.regions().nth(at).filter(has_sound_peer);
        region.into_iter().for_each(|id| store.found_damaged(id, "a false alarm".to_owned()));
    }

    /// Answers a heartbeat that a store sends `ticks` ticks after its start.
    pub(super) fn hear(&mut self, ticks: u64, heartbeat: Heartbeat) -> Heard {
        let first_id = self.next_id;
        self.next_id += u64::from(heartbeat.ids);
        for report in heartbeat.reports {
            self.reports.insert(report.region.id, report);
        }
        let steps = match ticks < self.ticks && self.rng.random_ratio(MOVES, 100) {
            true => self.step().into_iter().collect(),
            false => Vec::new(),
        };
        let stores = Vec::new();
        Heard { generation: 1, steps, stores, first_id, ids: heartbeat.ids }
    }

    /// Returns a change of some region, if any is known. The store ignores it if it leads the region no longer, or another
    /// change came first.
    fn step(&mut self) -> Option<Step> {
        let at = self.rng.random_range(0..self.reports.len().max(1));
        let RegionReport { region, leader, .. } = self.reports.values().nth(at)?;
        let store = StoreId(self.rng.random_range(1..=self.stores));
        let neighbour = self.reports.values().map(|it| &it.region).find(|other| {
            let stores = |region: &Region| -> BTreeSet<StoreId> {
                region.peers.iter().map(|peer| peer.store).collect()
            };
            let follows =
                |one: &Region, next: &Region| !one.end.is_empty() && one.end == next.start;
            (follows(region, other) || follows(other, region)) && stores(region) == stores(other)
        });
        if let Some(source) = neighbour.filter(|_| self.rng.random_ratio(MERGES, 100)) {
            let action = Action::Merge { source: source.id };
            return Some(Step { region: region.id, epoch: region.epoch, action });
        }
        let action = match (region.peers.iter().find(|peer| peer.learner), region.peer_on(store)) {
            (Some(learner), other) => {
                let instead_of = other.filter(|peer| !peer.learner && self.rng.random());
                Action::Promote { peer: *learner, instead_of }
            }
            (None, None) => Action::AddLearner { peer: self.new_peer(region, store) },
            (None, Some(peer)) if peer.id == leader.id => {
                let other = region.peers.iter().find(|it| it.id != peer.id)?;
                Action::TransferLeader { to: *other }
            }
            // A peer that waits for a repair must not be needed for a majority.
            (None, Some(_)) if self.keeps_spare_voter && region.peers.len() <= 3 => return None,
            (None, Some(peer)) => Action::Remove { peer },
        };
        Some(Step { region: region.id, epoch: region.epoch, action })
    }

    fn new_peer(&self, region: &Region, store: StoreId) -> Peer {
        let id = (self.stores + 1) << 40 | region.epoch.conf_ver;
        Peer { id: NodeId(id), store, learner: true }
    }
}
