//! Assignment of partitions to stores: [`claim`].
//!
//! Each partition has replicas on distinct stores, in as many racks as there are, and all stores have the
//! same number of partitions, give or take one. A new ring is made from the old one by as few moves as that
//! takes: a store that joins gets partitions from the fullest stores, and nothing else moves. Where the two aims conflict, racks
//! come first: with three replicas, the only store of a third rack gets every partition.
//!
//! A plan moves at most one replica of a partition, unless stores leave or the partition lacks replicas. So a majority of
//! the replicas usually has all data, and reads need not search for it. What remains uneven is moved by the next plan.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use proto::dynamo::Ring;
use proto::peer::StoreId;

/// The names of labels, from the widest failure domain to the narrowest. Others follow these.
const LEVELS: [&str; 5] = ["region", "zone", "dc", "rack", "host"];

/// Stores among which partitions are divided.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// Number of partitions of a new ring: a power of two, at least 1. An old ring keeps its own.
    pub partitions: u16,
    /// Number of replicas of each partition, as far as there are stores.
    pub copies: usize,
    /// The stores with their racks: any name, or labels such as `zone=a,rack=7`.
    pub stores: BTreeMap<StoreId, String>,
    /// Stores that leave, with those that get their partitions.
    pub replaced: BTreeMap<StoreId, StoreId>,
}

/// Divides the partitions among the stores, with the fewest moves from the old ring.
#[must_use]
pub fn claim(old: &Ring, claim: &Claim) -> Ring {
    let is_new = old.replicas.is_empty();
    let mut draft = Draft::new(old, claim);
    draft.replace_and_remove();
    draft.fill();
    draft.spread_over_racks();
    while draft.balance(is_new) {}
    draft.spread_coordinators();
    Ring { version: old.version + 1, replicas: draft.replicas }
}

/// A ring in the making.
struct Draft<'a> {
    claim: &'a Claim,
    /// The labels of each store, the widest domain first.
    places: BTreeMap<StoreId, Vec<&'a str>>,
    replicas: Vec<Vec<StoreId>>,
    /// Partitions that have a new replica.
    changed: BTreeSet<usize>,
    /// Number of partitions of each store.
    loads: BTreeMap<StoreId, usize>,
    /// Number of partitions that two stores share. If it is about the same for all, the share of a store that
    /// leaves fits to all others.
    shared: BTreeMap<(StoreId, StoreId), usize>,
}

impl Draft<'_> {
    fn new<'a>(old: &Ring, claim: &'a Claim) -> Draft<'a> {
        let replicas = match old.replicas.is_empty() {
            true => vec![Vec::new(); usize::from(claim.partitions)],
            false => old.replicas.clone(),
        };
        let loads = claim.stores.keys().map(|store| (*store, 0)).collect();
        let places = claim.stores.iter().map(|(store, rack)| (*store, labels_of(rack))).collect();
        Draft { claim, places, replicas, changed: BTreeSet::new(), loads, shared: BTreeMap::new() }
    }

    /// Puts a store into a partition.
    fn add(&mut self, partition: usize, store: StoreId) {
        for other in &self.replicas[partition] {
            *self.shared.entry((*other, store)).or_default() += 1;
            *self.shared.entry((store, *other)).or_default() += 1;
        }
        self.replicas[partition].push(store);
        *self.loads.entry(store).or_default() += 1;
    }

    /// Takes a store out of a partition.
    fn remove(&mut self, partition: usize, store: StoreId) {
        self.replicas[partition].retain(|other| *other != store);
        for other in &self.replicas[partition] {
            *self.shared.entry((*other, store)).or_default() -= 1;
            *self.shared.entry((store, *other)).or_default() -= 1;
        }
        *self.loads.entry(store).or_default() -= 1;
    }

    /// Returns how often a store already is together with others.
    fn shared_with(&self, replicas: &[StoreId], store: StoreId) -> usize {
        replicas.iter().filter_map(|other| self.shared.get(&(*other, store))).sum()
    }

    fn replace_and_remove(&mut self) {
        let Claim { stores, replaced, .. } = self.claim;
        for partition in 0..self.replicas.len() {
            let old = std::mem::take(&mut self.replicas[partition]);
            for store in &old {
                let new = replaced.get(store).filter(|new| !old.contains(new));
                let store = *new.unwrap_or(store);
                // Two stores may be replaced by the same one.
                if stores.contains_key(&store) && !self.replicas[partition].contains(&store) {
                    self.add(partition, store);
                }
                if new.is_some() {
                    self.changed.insert(partition);
                }
            }
        }
    }

    /// Gives each partition its missing replicas: up to `claim.copies`, or the number of stores if
    /// that is lower.
    ///
    /// Choose among the stores that are not in the partition yet. Prefer the fewest replicas in the
    /// same rack (`in_rack_of`), then the lowest load, then the lowest `shared_with`, then the
    /// lowest id. Place it with `add`, which keeps the counts, and mark the partition `changed`.
    /// Move no existing replica.
    fn fill(&mut self) {
        // stage 5a
        let copies = self.claim.copies.min(self.claim.stores.len());
        for partition in 0..self.replicas.len() {
            while self.replicas[partition].len() < copies {
                let replicas = &self.replicas[partition];
                let free = self.loads.iter().filter(|(store, _)| !replicas.contains(store));
                let best = free.min_by_key(|(store, load)| {
                    let shared = self.shared_with(replicas, **store);
                    (self.in_rack_of(replicas, **store), **load, shared, **store)
                });
                let (store, _) = best.expect("there are more stores than replicas");
                let store = *store;
                self.add(partition, store);
                self.changed.insert(partition);
            }
        }
    }

    /// Moves one replica of each partition that could be in more racks, as after the labels of a store have changed.
    fn spread_over_racks(&mut self) {
        for partition in 0..self.replicas.len() {
            let replicas = &self.replicas[partition];
            let mut moves = Vec::new();
            for from in replicas.iter().filter(|_| !self.changed.contains(&partition)) {
                let others: Vec<StoreId> =
                    replicas.iter().copied().filter(|store| store != from).collect();
                let crowd = self.in_rack_of(&others, *from);
                for (to, load) in self.loads.iter().filter(|(to, _)| !replicas.contains(to)) {
                    let gain = crowd.saturating_sub(self.in_rack_of(&others, *to));
                    moves.extend(
                        (gain > 0).then(|| (gain, Reverse(*load), self.loads[from], *from, *to)),
                    );
                }
            }
            if let Some((.., from, to)) = moves.into_iter().max() {
                self.remove(partition, from);
                self.add(partition, to);
                self.changed.insert(partition);
            }
        }
    }

    /// Moves one replica to a store whose load is lower by at least two. Returns whether it found
    /// one to move.
    ///
    /// Try the emptiest target and the fullest source first, but go on to other pairs if they have
    /// no partition that fits. One fits if it has the source and not the target, if the move does
    /// not add to its replicas in one rack (`in_rack_of`), and if it is not `changed` yet; the last
    /// does not apply when the ring `is_new`.
    ///
    /// Among those, take the one with the lowest `shared_with` for the target. Use `remove` and
    /// `add`, and mark it `changed`.
    fn balance(&mut self, is_new: bool) -> bool {
        // stage 5a
        let mut by_load: Vec<(usize, StoreId)> =
            self.loads.iter().map(|(store, load)| (*load, *store)).collect();
        by_load.sort_unstable();
        for (low, to) in &by_load {
            for (_, from) in by_load.iter().rev().take_while(|(high, _)| *high > low + 1) {
                let may_move = |partition: &usize| {
                    let replicas = &self.replicas[*partition];
                    let others: Vec<StoreId> =
                        replicas.iter().copied().filter(|store| store != from).collect();
                    (is_new || !self.changed.contains(partition))
                        && others.len() < replicas.len()
                        && !others.contains(to)
                        && self.in_rack_of(&others, *to) <= self.in_rack_of(&others, *from)
                };
                let partitions = (0..self.replicas.len()).filter(may_move);
                let shared = |it: &usize| self.shared_with(&self.replicas[*it], *to);
                let Some(partition) = partitions.min_by_key(shared) else { continue };
                self.remove(partition, *from);
                self.add(partition, *to);
                self.changed.insert(partition);
                return true;
            }
        }
        false
    }

    /// Number of replicas in the rack of a store. With several labels, a replica counts once for each domain that they share.
    fn in_rack_of(&self, replicas: &[StoreId], store: StoreId) -> usize {
        let labels = |store: StoreId| self.places.get(&store).into_iter().flatten();
        let shared =
            |other: &StoreId| labels(*other).zip(labels(store)).take_while(|(a, b)| a == b).count();
        replicas.iter().map(shared).sum()
    }

    /// Puts another store first in the partitions of a store that would coordinate too many. Moves no data.
    fn spread_coordinators(&mut self) {
        let mut firsts: BTreeMap<StoreId, usize> = BTreeMap::new();
        for replicas in &mut self.replicas {
            let count = |store: &StoreId| firsts.get(store).copied().unwrap_or_default();
            let least = (0..replicas.len()).min_by_key(|at| (count(&replicas[*at]), *at));
            if let Some(at) = least {
                replicas.swap(0, at);
                *firsts.entry(replicas[0]).or_default() += 1;
            }
        }
    }
}

fn labels_of(rack: &str) -> Vec<&str> {
    let mut labels: Vec<&str> = rack.split(',').collect();
    let level = |label: &&str| LEVELS.iter().position(|it| label.split('=').next() == Some(it));
    labels.sort_by_key(|label| level(label).unwrap_or(LEVELS.len()));
    labels
}
