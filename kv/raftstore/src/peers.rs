//! Collections of regions in which each shard has a part of its own: [`Peers`], [`RegionSet`].

use std::collections::{BTreeSet, HashMap};

use proto::peer::RegionId;

use crate::collections::ByRegion;
use crate::peer::Peer;
use crate::sharding::shard_of;

/// The peers of one shard.
pub(crate) type ShardPeers<L> = ByRegion<Box<Peer<L>>>;

/// The peers of a store, by region.
#[derive(Debug)]
pub(crate) struct Peers<L> {
    ids: BTreeSet<RegionId>,
    shards: Vec<ShardPeers<L>>,
}

impl<L> Peers<L> {
    pub(crate) fn new(shards: usize) -> Peers<L> {
        Peers { ids: BTreeSet::new(), shards: (0..shards).map(|_| HashMap::default()).collect() }
    }

    /// Divides the peers into another number of shards.
    pub(crate) fn divide(&mut self, shards: usize) {
        for (region, peer) in
            std::mem::replace(self, Peers::new(shards)).shards.into_iter().flatten()
        {
            self.insert(region, peer);
        }
    }

    pub(crate) fn shard_of(&self, region: RegionId) -> usize {
        shard_of(region, self.shards.len())
    }

    /// Returns the part of each shard. No peer may be added or removed through it.
    pub(crate) fn shards(&mut self) -> &mut [ShardPeers<L>] {
        &mut self.shards
    }

    pub(crate) fn get(&self, region: &RegionId) -> Option<&Peer<L>> {
        self.shards[self.shard_of(*region)].get(region).map(|peer| &**peer)
    }

    pub(crate) fn get_mut(&mut self, region: &RegionId) -> Option<&mut Peer<L>> {
        let shard = self.shard_of(*region);
        self.shards[shard].get_mut(region).map(|peer| &mut **peer)
    }

    pub(crate) fn contains_key(&self, region: &RegionId) -> bool {
        self.get(region).is_some()
    }

    pub(crate) fn insert(&mut self, region: RegionId, peer: Box<Peer<L>>) {
        let shard = self.shard_of(region);
        self.ids.insert(region);
        self.shards[shard].insert(region, peer);
    }

    pub(crate) fn remove(&mut self, region: &RegionId) -> Option<Box<Peer<L>>> {
        let shard = self.shard_of(*region);
        self.ids.remove(region);
        self.shards[shard].remove(region)
    }

    pub(crate) fn ids(&self) -> &BTreeSet<RegionId> {
        &self.ids
    }

    /// Returns all peers, by region.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Peer<L>> {
        self.ids.iter().filter_map(|region| self.get(region))
    }

    /// Returns all peers in no particular order, which spares a look-up for each.
    pub(crate) fn unordered(&self) -> impl Iterator<Item = &Peer<L>> {
        self.shards.iter().flat_map(HashMap::values).map(|peer| &**peer)
    }

    /// Returns all peers, by region. This sorts them.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Peer<L>> {
        let mut all: Vec<_> = self.shards.iter_mut().flatten().collect();
        all.sort_unstable_by_key(|(region, _)| **region);
        all.into_iter().map(|(_, peer)| &mut **peer)
    }
}

/// A set of regions.
#[derive(Debug)]
pub(crate) struct RegionSet {
    shards: Vec<BTreeSet<RegionId>>,
}

impl RegionSet {
    pub(crate) fn new(shards: usize) -> RegionSet {
        RegionSet { shards: vec![BTreeSet::new(); shards] }
    }

    /// Divides the regions into another number of shards.
    pub(crate) fn divide(&mut self, shards: usize) {
        let all = std::mem::replace(self, RegionSet::new(shards));
        all.iter().for_each(|region| self.insert(region));
    }

    /// Returns the part of each shard.
    pub(crate) fn shards(&mut self) -> &mut [BTreeSet<RegionId>] {
        &mut self.shards
    }

    pub(crate) fn insert(&mut self, region: RegionId) {
        let shard = shard_of(region, self.shards.len());
        self.shards[shard].insert(region);
    }

    pub(crate) fn remove(&mut self, region: &RegionId) {
        let shard = shard_of(*region, self.shards.len());
        self.shards[shard].remove(region);
    }

    pub(crate) fn contains(&self, region: &RegionId) -> bool {
        self.shards[shard_of(*region, self.shards.len())].contains(region)
    }

    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(BTreeSet::len).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.shards.iter().all(BTreeSet::is_empty)
    }

    /// Returns the regions, shard by shard.
    pub(crate) fn iter(&self) -> impl Iterator<Item = RegionId> + '_ {
        self.shards.iter().flatten().copied()
    }
}
