//! A leaf: an immutable page of sorted keys with their versions, and a few changes that were appended to it.

mod builder;

use std::cmp::Ordering::Equal;
use std::ops::Range;
use std::sync::OnceLock;

use super::horizon::Horizon;
use super::keys::Keys;
use super::recent::{RECENT_MAX, Recent, Spot};
use crate::prefetch;
pub(super) use builder::LeafBuilder;

/// Maximum number of sorted keys in a leaf. Writes copy leaves, so that a larger one costs writes and memory traffic, and
/// a smaller one costs memory for pointers.
pub(super) const LEAF_KEYS_MAX: usize = 40;

/// Maximum number of bytes of keys in a leaf that has more than one key.
const LEAF_BYTES_MAX: usize = 16 << 10;

/// The value of a key as set by one write.
#[derive(Clone, Debug)]
pub(crate) struct Version<V> {
    /// The sequence number of the write.
    pub(crate) seq: u64,
    /// The value; `None` if the write removed the key.
    pub(crate) value: Option<V>,
}

impl<V> Version<V> {
    /// Returns its sequence number and its value, unless it is a removal.
    pub(super) fn live(&self) -> Option<(u64, &V)> {
        Some((self.seq, self.value.as_ref()?))
    }
}

/// A version that was appended to a leaf.
#[derive(Debug)]
pub(super) struct Appended<V> {
    /// Its key; empty if that is among the sorted ones.
    pub(super) new_key: Box<[u8]>,
    pub(super) version: Version<V>,
}

/// A version that a copy of a leaf adds to the sorted keys.
struct Update<'a, V> {
    spot: Spot,
    key: &'a [u8],
    version: Version<V>,
}

impl<V> Update<'_, V> {
    fn compare_keys(&self, other: &Self) -> std::cmp::Ordering {
        let between = || if self.spot.is_key() { Equal } else { self.key.cmp(other.key) };
        self.spot.cmp(&other.spot).then_with(between)
    }
}

/// A new version of a key.
#[derive(Clone, Debug)]
pub(crate) struct Change<'a, V> {
    /// The key.
    pub(crate) key: &'a [u8],
    /// The value; `None` removes the key.
    pub(crate) value: Option<V>,
}

/// A replacement of the value of one version, which changes nothing that a reader may notice.
#[derive(Clone, Debug)]
pub(crate) struct Move<'a, V> {
    pub(crate) key: &'a [u8],
    pub(crate) seq: u64,
    pub(crate) from: V,
    pub(crate) to: V,
}

/// A version that is not the newest of its key.
#[derive(Clone, Debug)]
struct Older<V> {
    /// The position of the key.
    key: u32,
    version: Version<V>,
}

/// Keys in ascending order, each with its versions.
#[derive(Debug)]
pub(super) struct Leaf<V> {
    /// The keys; leaves that differ only in versions share them.
    keys: Keys,
    /// The newest version of each key.
    newest: Vec<Version<V>>,
    /// The others: ascending by key, newest first. Most leaves have one or none.
    older: Vec<Older<V>>,
    /// Number of tombstones in `newest`.
    removed: u32,
    /// Versions that are newer than all of these, in the order of their writes.
    recent: Recent<Appended<V>>,
    /// A tombstone for all keys, which is newer than any other version.
    cleared: OnceLock<Box<Version<V>>>,
}

impl<V: Clone> Leaf<V> {
    pub(super) fn new() -> Leaf<V> {
        LeafBuilder::with_capacity(0, 0).finish()
    }

    fn of(keys: Keys, newest: Vec<Version<V>>, older: Vec<Older<V>>, removed: u32) -> Leaf<V> {
        Leaf { keys, newest, older, removed, recent: Recent::new(), cleared: OnceLock::new() }
    }

    /// Prefetches the part that every lookup reads first.
    pub(super) fn prefetch_table(&self) {
        self.keys.prefetch_table();
    }

    /// Prefetches the parts that the lookup of a key reads after the table.
    pub(super) fn prefetch_key(&self, key: &[u8]) {
        let spot = Spot::of(self.keys.guess(key).inspect(|at| prefetch(&self.newest[*at])));
        self.recent.at(spot).for_each(|number| self.recent.prefetch_item(number));
    }

    /// Prefetches the further parts that a cursor reads when it begins at a key.
    pub(super) fn prefetch_from(&self, key: &[u8]) {
        self.recent.prefetch();
        if let Err(next) = self.keys.guess(key)
            && next < self.len()
        {
            prefetch(self.key(next));
        }
    }

    /// Prefetches what `count` changes will read.
    pub(super) fn prefetch_for(&self, count: usize) {
        self.prefetch_table();
        if self.has_room(count) {
            return self.recent.prefetch_item(self.recent.len());
        }
        self.keys.prefetch_bytes();
        self.prefetch_versions();
    }

    pub(super) fn prefetch_versions(&self) {
        prefetch(&self.newest[..]);
        self.recent.prefetch();
    }

    /// Removes all keys as part of the write `seq`, without a copy.
    pub(super) fn clear(&self, seq: u64) {
        self.cleared.get_or_init(|| Box::new(Version { seq, value: None }));
    }

    /// [Clears](Leaf::clear) it if the changes remove exactly its keys, as when a queue is drained, with the effects of
    /// [`Leaf::rewrite`]. Returns whether it did.
    pub(super) fn try_drain(
        &self,
        changes: &[Change<'_, V>],
        seq: u64,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) -> bool {
        let drains = changes.len() == self.len()
            && self.recent.len() == 0
            && !self.is_cleared_at(seq)
            && changes.iter().zip(0..).all(|(it, at)| it.value.is_none() && it.key == self.key(at));
        if drains {
            changes
                .iter()
                .zip(&self.newest)
                .for_each(|(it, old)| effect(it.key, old.value.as_ref(), false));
            self.clear(seq);
        }
        drains
    }

    /// Whether a reader at `seq` sees it [cleared](Leaf::clear).
    pub(super) fn is_cleared_at(&self, seq: u64) -> bool {
        self.cleared.get().is_some_and(|tombstone| tombstone.seq <= seq)
    }

    /// Returns the number of sorted keys.
    pub(super) fn len(&self) -> usize {
        self.newest.len()
    }

    pub(super) fn recent(&self) -> &Recent<Appended<V>> {
        &self.recent
    }

    pub(super) fn recent_key(&self, number: usize, spot: Spot) -> &[u8] {
        if spot.is_key() { self.key(spot.index()) } else { &self.recent.get(number).new_key }
    }

    pub(super) fn key(&self, i: usize) -> &[u8] {
        self.keys.get(i)
    }

    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.keys.search(key)
    }

    fn older_range(&self, i: usize) -> Range<usize> {
        if self.older.is_empty() {
            return 0..0;
        }
        let start = self.older.partition_point(|older| (older.key as usize) < i);
        let more = self.older[start..].partition_point(|older| older.key as usize == i);
        start..start + more
    }

    /// The sorted versions of the key at `i`, newest first.
    fn versions(&self, i: usize) -> impl Iterator<Item = &Version<V>> {
        self.versions_at(Spot::of(Ok(i)))
    }

    /// The sorted version of the key at `i` that a reader at `seq` sees, unless it is a removal.
    pub(super) fn visible(&self, i: usize, seq: u64) -> Option<(u64, &V)> {
        match &self.newest[i] {
            newest if newest.seq <= seq => newest.live(),
            _ => self.versions(i).find(|version| version.seq <= seq)?.live(),
        }
    }

    /// All versions that a key has at the time of the call, newest first.
    pub(super) fn history(&self, key: &[u8]) -> impl Iterator<Item = &Version<V>> {
        self.history_at(Spot::of(self.search(key)), key)
    }

    fn history_at(&self, spot: Spot, key: &[u8]) -> impl Iterator<Item = &Version<V>> {
        // Loaded before the list, which is complete once this is set.
        let mut cleared = self.cleared.get().map(|tombstone| &**tombstone);
        let mut recent = self.recent.at(spot).map(|number| self.recent.get(number));
        let is_of_key = move |change: &&Appended<V>| spot.is_key() || *change.new_key == *key;
        let mut sorted = self.versions_at(spot);
        std::iter::from_fn(move || {
            cleared
                .take()
                .or_else(|| Some(&recent.find(is_of_key)?.version))
                .or_else(|| sorted.next())
        })
    }

    /// The sorted versions at a spot, newest first. Most callers need only the first, so the others are searched for lazily.
    fn versions_at(&self, spot: Spot) -> impl Iterator<Item = &Version<V>> {
        let mut older = None;
        (0..).map_while(move |age| match age {
            _ if !spot.is_key() => None,
            0 => Some(&self.newest[spot.index()]),
            _ => {
                let at = older.get_or_insert_with(|| self.older_range(spot.index())).next()?;
                Some(&self.older[at].version)
            }
        })
    }

    /// Whether it can take `count` changes without a copy. They must not make it sparse, since only a copy queues a purge.
    /// Values that own memory always get a copy, which frees the ones that they replace.
    pub(super) fn has_room(&self, count: usize) -> bool {
        let recent = self.recent.len() + count;
        let is_dense = (self.removed as usize + recent) * 2 <= self.len();
        !std::mem::needs_drop::<V>()
            && recent <= RECENT_MAX
            && is_dense
            && self.cleared.get().is_none()
    }

    /// Adds changes for which it [has room](Leaf::has_room), with the effects of [`Leaf::rewrite`].
    pub(super) fn append(
        &self,
        changes: &[Change<'_, V>],
        seq: u64,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) {
        for change in changes {
            let Update { spot, key, version } = self.update(change, seq, effect);
            let new_key = if spot.is_key() { Box::default() } else { key.into() };
            self.recent.push(spot, Appended { new_key, version });
        }
    }

    /// Finds the spot of a change, and reports its effect.
    fn update<'a>(
        &self,
        Change { key, value }: &Change<'a, V>,
        seq: u64,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) -> Update<'a, V> {
        let spot = Spot::of(self.search(key));
        let before = self.history_at(spot, key).next().and_then(|it| it.value.as_ref());
        effect(key, before, value.is_some());
        Update { spot, key, version: Version { seq, value: value.clone() } }
    }

    /// A copy in which all keys are sorted. Versions that are no longer visible are dropped.
    pub(super) fn settled(&self, horizon: &Horizon) -> Leaf<V> {
        self.rewrite(&[], 0, horizon, &mut |_, _, _| {})
    }

    /// A [settled](Leaf::settled) copy with changes, ascending by key, all of the write `seq`. Calls `effect` with each key
    /// that was changed, its newest value before, and whether it has one now.
    pub(super) fn rewrite(
        &self,
        changes: &[Change<'_, V>],
        seq: u64,
        horizon: &Horizon,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) -> Leaf<V> {
        if self.is_cleared_at(horizon.oldest()) {
            return Leaf::new().rewrite(changes, seq, horizon, effect);
        }
        self.recent.spots().for_each(|(number, _)| prefetch(&*self.recent.get(number).new_key));
        let mut updates = Vec::with_capacity(changes.len() + self.recent.len());
        updates.extend(changes.iter().map(|change| self.update(change, seq, effect)));
        if let Some(tombstone) = self.cleared.get() {
            let sorted = (0..self.len()).map(|at| (Spot::of(Ok(at)), self.key(at)));
            let recent =
                self.recent.spots().map(|(number, spot)| (spot, self.recent_key(number, spot)));
            updates.extend(sorted.chain(recent).map(|(spot, key)| Update {
                spot,
                key,
                version: (**tombstone).clone(),
            }));
        }
        updates.extend(self.recent.spots().rev().map(|(number, spot)| Update {
            spot,
            key: self.recent_key(number, spot),
            version: self.recent.get(number).version.clone(),
        }));
        if updates.len() > changes.len() {
            // The sort is stable, so the versions of a key stay newest first.
            updates.sort_by(Update::compare_keys);
        }
        let keeps_keys = |it: &Update<'_, V>| it.spot.is_key() && it.version.value.is_some();
        match self.removed == 0 && updates.iter().all(keeps_keys) {
            true => self.overwrite(&updates, horizon),
            false => self.merge(&updates, horizon),
        }
    }

    /// A copy with updates that are ascending by key, and newest first.
    fn merge(&self, updates: &[Update<'_, V>], horizon: &Horizon) -> Leaf<V> {
        let added = updates.iter().filter(|it| !it.spot.is_key());
        let (keys, bytes) =
            added.fold((0, 0), |(keys, bytes), it| (keys + 1, bytes + it.key.len()));
        let mut out = LeafBuilder::like(self, self.len() + keys, self.keys.bytes() + bytes);
        let mut next = 0;
        for of_key in updates.chunk_by(|a, b| a.compare_keys(b).is_eq()) {
            let Update { spot, key, .. } = of_key[0];
            out.copy(self, next..spot.index(), horizon);
            next = spot.index() + usize::from(spot.is_key());
            out.push(
                key,
                of_key.iter().map(|it| &it.version).chain(self.versions_at(spot)),
                horizon,
            );
        }
        out.copy(self, next..self.len(), horizon);
        out.finish()
    }

    /// [`Leaf::merge`] for updates that leave the keys as they are.
    fn overwrite(&self, updates: &[Update<'_, V>], horizon: &Horizon) -> Leaf<V> {
        let (mut newest, mut older, mut next) = (self.newest.clone(), Vec::new(), 0);
        for of_key in updates.chunk_by(|a, b| a.spot == b.spot) {
            let at = of_key[0].spot.index();
            let range = self.older_range(at);
            self.copy_older(next..range.start, horizon, &mut older);
            next = range.end;
            let mut needed = horizon.needed();
            let versions = of_key.iter().map(|it| &it.version).chain(self.versions(at));
            let mut versions = versions.filter(|version| needed.is_needed(version.seq)).cloned();
            newest[at] = versions.next().expect("the newest version is always needed");
            push_older(&mut older, at, versions);
        }
        self.copy_older(next..self.older.len(), horizon, &mut older);
        Leaf::of(self.keys.clone(), newest, older, 0)
    }

    /// Appends the versions in a range of `self.older` that a reader may still see.
    fn copy_older(&self, range: Range<usize>, horizon: &Horizon, to: &mut Vec<Older<V>>) {
        for versions in self.older[range].chunk_by(|a, b| a.key == b.key) {
            let at = versions[0].key as usize;
            let mut needed = horizon.needed();
            // The newest version is always needed.
            needed.is_needed(self.newest[at].seq);
            let versions = versions.iter().map(|older| &older.version);
            let versions = versions.filter(|version| needed.is_needed(version.seq));
            push_older(to, at, versions.cloned());
        }
    }

    /// The first key in a range of which a copy may leave something out; its end if there is none.
    fn shrinkable(&self, range: Range<usize>) -> usize {
        let older = self.older.partition_point(|older| (older.key as usize) < range.start);
        let older = self.older.get(older).map_or(range.end, |older| older.key as usize);
        let end = range.end.min(older);
        if self.removed == 0 {
            return end;
        }
        let removed = self.newest[range.start..end].iter().position(|v| v.value.is_none());
        removed.map_or(end, |i| range.start + i)
    }

    /// A copy without spare capacity.
    pub(super) fn packed(&self) -> Leaf<V> {
        self.part(0..self.len())
    }

    /// Some of the keys with all versions.
    fn part(&self, range: Range<usize>) -> Leaf<V> {
        let bytes = range.clone().map(|i| self.key(i).len()).sum();
        let mut out = LeafBuilder::like(self, range.len(), bytes);
        let older = self.older_range(range.start).start..self.older_range(range.end).start;
        out.older.extend(self.older[older].iter().map(|older| Older {
            key: older.key - range.start as u32,
            version: older.version.clone(),
        }));
        out.copy_newest(self, range);
        out.finish()
    }

    /// Whether most of its keys are removed.
    pub(super) fn is_sparse(&self) -> bool {
        self.removed as usize * 2 > self.len() || self.cleared.get().is_some()
    }

    /// Whether the leaf should be split.
    pub(super) fn is_large(&self) -> bool {
        self.len() > LEAF_KEYS_MAX || (self.len() > 1 && self.keys.bytes() > LEAF_BYTES_MAX)
    }

    /// Cuts a large leaf into pieces: into full ones if keys arrive in ascending order (no room
    /// is needed in their middle), or else into ones with room to grow.
    pub(super) fn split(&self, ascending: bool) -> Vec<Leaf<V>> {
        let pieces = self.len().div_ceil(LEAF_KEYS_MAX).max(2);
        let keys = if ascending { LEAF_KEYS_MAX } else { self.len().div_ceil(pieces) };
        let bytes = if ascending { LEAF_BYTES_MAX } else { LEAF_BYTES_MAX / 2 };
        let mut leaves = Vec::with_capacity(pieces);
        let mut start = 0;
        while start < self.len() {
            let mut end = start;
            let mut size = 0;
            while end < self.len() && end - start < keys {
                size += self.key(end).len();
                if size > bytes && end > start {
                    break;
                }
                end += 1;
            }
            leaves.push(self.part(start..end));
            start = end;
        }
        leaves
    }
}

impl<V: Clone + PartialEq> Leaf<V> {
    /// A copy with values replaced where a version still has the one to be replaced. Calls
    /// `moved` for each move, with whether it changed the newest version of the key.
    pub(super) fn relocate(
        &self,
        moves: &[Move<'_, V>],
        horizon: &Horizon,
        moved: &mut impl FnMut(&Move<'_, V>, bool),
    ) -> Leaf<V> {
        let mut out = self.settled(horizon);
        for step in moves {
            let mut is_newest = false;
            if let Ok(i) = out.search(step.key) {
                let is = |version: &Version<V>| {
                    version.seq == step.seq && version.value.as_ref() == Some(&step.from)
                };
                let older = out.older_range(i);
                let older = out.older[older].iter_mut();
                is_newest = is(&out.newest[i]);
                if is_newest {
                    out.newest[i].value = Some(step.to.clone());
                } else if let Some(older) = older.map(|o| &mut o.version).find(|v| is(v)) {
                    older.value = Some(step.to.clone());
                }
            }
            moved(step, is_newest);
        }
        out
    }
}

/// Appends the versions of the key at `key` that are not its newest one. A removal with nothing
/// before it says the same as no version at all, and is left out.
fn push_older<V>(to: &mut Vec<Older<V>>, key: usize, versions: impl Iterator<Item = Version<V>>) {
    let first = to.len();
    to.extend(versions.map(|version| Older { key: key as u32, version }));
    while to.len() > first && to.last().is_some_and(|older| older.version.value.is_none()) {
        to.pop();
    }
}
