//! The three levels of the index: root, chunks, leaves.

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;

use super::horizon::Horizon;
use super::keys::{Keys, KeysBuilder};
use super::lanes::{LANES, Lanes};
use super::leaf::{Change, LEAF_KEYS_MAX, Leaf, LeafBuilder, Move};
use super::purge::PurgeQueue;
use super::rows::Rows;
use crate::prefetch;

/// Maximum number of leaves in a chunk.
const CHUNK_LEAVES_MAX: usize = 128;

/// A write locates leaves chunk by chunk until it has at least this many.
const TARGETS: usize = 4 * LANES;

/// An inner page: children, and the lowest key that each may hold (that of the first does not
/// count: it also holds everything below).
#[derive(Debug)]
pub(super) struct Fan<T> {
    lows: Keys,
    children: Vec<Arc<T>>,
}

/// Puts a [`Fan`] together.
struct FanBuilder<T> {
    lows: KeysBuilder,
    children: Vec<Arc<T>>,
}

impl<T> FanBuilder<T> {
    fn with_capacity(children: usize) -> FanBuilder<T> {
        let lows = KeysBuilder::with_capacity(children, 0);
        FanBuilder { lows, children: Vec::with_capacity(children) }
    }

    /// A builder for a page whose children mostly come from another.
    fn like(from: &Fan<T>, children: usize) -> FanBuilder<T> {
        let bytes = from.lows.bytes().div_ceil(from.len()) * (children + 1);
        let lows = KeysBuilder::like(&from.lows, children, bytes);
        FanBuilder { lows, children: Vec::with_capacity(children) }
    }

    fn push(&mut self, low: &[u8], child: Arc<T>) {
        self.lows.push(low);
        self.children.push(child);
    }

    fn extend(&mut self, from: &Fan<T>, range: std::ops::Range<usize>) {
        self.lows.extend(&from.lows, range.clone());
        // Each clone changes a reference count, and the cache misses of such instructions do not overlap.
        from.children[range.clone()].iter().for_each(|child| prefetch::<T>(child));
        self.children.extend_from_slice(&from.children[range]);
    }

    fn finish(self) -> Fan<T> {
        Fan { lows: self.lows.finish(), children: self.children }
    }
}

impl<T> Fan<T> {
    /// A copy in which `with` stands instead of the child at `i`.
    fn replace(&self, i: usize, with: impl IntoIterator<Item = (Vec<u8>, Arc<T>)>) -> Fan<T> {
        let mut out = FanBuilder::like(self, self.children.len() + 1);
        out.extend(self, 0..i);
        for (low, child) in with {
            out.push(&low, child);
        }
        out.extend(self, i + 1..self.children.len());
        out.finish()
    }

    pub(super) fn len(&self) -> usize {
        self.children.len()
    }

    pub(super) fn child(&self, i: usize) -> &T {
        &self.children[i]
    }

    /// The child that holds a key if any does.
    pub(super) fn find(&self, key: &[u8]) -> usize {
        if self.len() == 1 { 0 } else { self.lows.floor(key) }
    }

    /// The same for a page that is probably not in the processor's cache.
    pub(super) fn find_cold(&self, key: &[u8]) -> usize {
        self.lows.prefetch_heads();
        self.find(key)
    }

    /// The lowest key that the child at `i` can hold, as far as this page knows.
    pub(super) fn low(&self, i: usize) -> Option<&[u8]> {
        (i > 0).then(|| self.lows.get(i))
    }

    /// The first key that the child at `i` cannot hold, as far as this page knows.
    pub(super) fn high(&self, i: usize) -> Option<&[u8]> {
        (i + 1 < self.len()).then(|| self.lows.get(i + 1))
    }
}

/// The place of a leaf. A place whose leaf was split is never written again.
pub(super) type Place<V> = ArcSwap<Leaf<V>>;

/// About a hundred leaves. A chunk that was split is never written again.
pub(super) struct Chunk<V> {
    pub(super) page: ArcSwap<Fan<Place<V>>>,
}

impl<V> fmt::Debug for Chunk<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Chunk").field("leaves", &self.page.load().len()).finish()
    }
}

/// A write to a tree.
pub(super) struct Edit<'a> {
    pub(super) seq: u64,
    pub(super) horizon: &'a Horizon,
    pub(super) purges: &'a mut PurgeQueue,
}

impl Edit<'_> {
    /// Queues a new leaf for a purge if it needs one. The only leaf of a tree is copied by every write anyway.
    fn note<V: Clone>(&mut self, path: &Path<V>, leaf: &Leaf<V>) {
        if leaf.is_sparse() && (path.page.len() > 1 || path.root.len() > 1) {
            self.purges.add(path.page.lows.get(path.leaf), self.seq);
        }
    }
}

/// The root page.
pub(super) type Root<V> = Fan<Chunk<V>>;

/// An ordered map from keys to versions, written by one and read by many.
pub(super) struct Tree<V> {
    root: ArcSwap<Root<V>>,
}

impl<V> fmt::Debug for Tree<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tree").field("chunks", &self.root.load().len()).finish()
    }
}

impl<V: Clone> Tree<V> {
    pub(super) fn new() -> Tree<V> {
        Tree::from_leaves(vec![Leaf::new()])
    }

    /// A tree of leaves that are in order.
    pub(super) fn from_leaves(mut leaves: Vec<Leaf<V>>) -> Tree<V> {
        if leaves.is_empty() {
            leaves.push(Leaf::new());
        }
        let mut root = FanBuilder::with_capacity(leaves.len() / CHUNK_LEAVES_MAX + 1);
        let mut leaves = leaves.into_iter().peekable();
        let mut first = true;
        while leaves.peek().is_some() {
            let mut page = FanBuilder::with_capacity(CHUNK_LEAVES_MAX);
            let mut chunk_low = Vec::new();
            for leaf in leaves.by_ref().take(CHUNK_LEAVES_MAX * 3 / 4) {
                let low = if first { Vec::new() } else { leaf.key(0).to_vec() };
                first = false;
                page.push(&low, Arc::new(ArcSwap::from_pointee(leaf)));
                if page.children.len() == 1 {
                    chunk_low = low;
                }
            }
            let page = ArcSwap::from_pointee(page.finish());
            root.push(&chunk_low, Arc::new(Chunk { page }));
        }
        Tree { root: ArcSwap::from_pointee(root.finish()) }
    }

    /// The root page as it is now.
    pub(super) fn root(&self) -> Arc<Root<V>> {
        self.root.load_full()
    }

    /// Calls `read` with the leaf that holds a key if any does.
    pub(super) fn with_leaf<R>(&self, key: &[u8], read: impl FnOnce(&Leaf<V>) -> R) -> R {
        let root = self.root.load();
        let page = root.child(root.find(key)).page.load();
        let leaf = page.child(page.find_cold(key)).load();
        leaf.prefetch_table();
        read(&leaf)
    }

    /// Calls `read` with the position of each key, and the leaf that holds it if any does.
    pub(super) fn with_leaves(&self, keys: &[&[u8]], mut read: impl FnMut(usize, &Leaf<V>)) {
        if let [key] = keys {
            return self.with_leaf(key, |leaf| read(0, leaf));
        }
        let (root, mut spots) = (self.root(), Vec::with_capacity(LANES));
        for (keys, first) in keys.chunks(LANES).zip((0..).step_by(LANES)) {
            let chunk_at = |lane: usize| Some(root.child(root.find(keys.get(lane)?)));
            let chunks: [_; LANES] = std::array::from_fn(chunk_at);
            let chunks = || chunks.iter().flatten();
            chunks().for_each(|chunk| prefetch::<Chunk<V>>(chunk));
            chunks().for_each(|chunk| prefetch::<Fan<Place<V>>>(&chunk.page.load()));
            spots.clear();
            spots.extend(chunks().map(|chunk| (chunk.page.load_full(), 0)));
            spots.iter().for_each(|(page, _)| page.lows.prefetch_heads());
            spots.iter_mut().zip(keys).for_each(|((page, leaf), key)| *leaf = page.find(key));
            let lanes = Lanes::load(spots.iter().map(|(page, leaf)| page.child(*leaf)));
            lanes.leaves().for_each(Leaf::prefetch_table);
            lanes.leaves().zip(keys).for_each(|(leaf, key)| leaf.prefetch_key(key));
            lanes.leaves().zip(first..).for_each(|(leaf, at)| read(at, leaf));
        }
    }

    /// Applies changes, ascending by key, all of one write. Only one thread may write.
    pub(super) fn apply(
        &self,
        mut changes: &[Change<'_, V>],
        mut edit: Edit<'_>,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) {
        while !changes.is_empty() {
            for targets in self.locate(&mut changes).chunks(LANES) {
                let lanes = Lanes::load(targets.iter().map(Target::place));
                let leaves = || lanes.leaves().zip(targets);
                if targets.len() > 1 {
                    leaves().for_each(|(leaf, it)| leaf.prefetch_for(it.changes.len()));
                    leaves().for_each(|(leaf, it)| leaf.prefetch_key(it.changes[0].key));
                }
                leaves().for_each(|(leaf, it)| self.change_leaf(leaf, it, &mut edit, effect));
            }
        }
    }

    /// Applies the changes of a target to its leaf `old`, or to a copy.
    fn change_leaf(
        &self,
        old: &Leaf<V>,
        target: &Target<'_, '_, V>,
        edit: &mut Edit<'_>,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) {
        let now = target.changes;
        if old.has_room(now.len()) {
            return old.append(now, edit.seq, effect);
        }
        if old.try_drain(now, edit.seq, effect) {
            return edit.note(&self.path(now[0].key), old);
        }
        let new = old.rewrite(now, edit.seq, edit.horizon, effect);
        if new.len() > 0 && !new.is_large() && !new.is_sparse() {
            return target.place().store(Arc::new(new));
        }
        // An earlier target may have replaced the pages above this one.
        let path = self.path(now[0].key);
        let ascending = old.len() > 0 && now[0].key > old.key(old.len() - 1);
        self.store(&path, new, ascending, edit);
    }

    /// Takes the changes of the next few chunks.
    fn locate<'c, 'k>(&self, changes: &mut &'c [Change<'k, V>]) -> Vec<Target<'c, 'k, V>> {
        let mut targets = Vec::with_capacity(changes.len().min(TARGETS));
        let (root, mut last) = (self.root.load(), None);
        while targets.len() < TARGETS
            && let Some(first) = changes.first()
        {
            let next = last.map(|it| it + 1).filter(|it| is_below(first.key, root.high(*it)));
            let chunk = *last.insert(next.unwrap_or_else(|| root.find(first.key)));
            let inside = take_below(changes, root.high(chunk), |it| it.key);
            locate_in(&root.child(chunk).page.load(), inside, &mut targets);
        }
        targets
    }

    /// Removes the live keys of a range, as part of one write.
    pub(super) fn delete_range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        mut edit: Edit<'_>,
        effect: &mut impl FnMut(&[u8], Option<&V>, bool),
    ) {
        let mut next = Some(start.to_vec());
        while let Some(from) = next {
            if end.is_some_and(|end| &from[..] >= end) {
                break;
            }
            let path = self.path(&from);
            path.prefetch_following();
            let leaf = path.place().load_full();
            let rows = Rows::new(Arc::clone(&leaf), edit.seq);
            let inside =
                rows.count_below(&from)..end.map_or(rows.len(), |end| rows.count_below(end));
            let live = inside.clone().filter_map(|at| Some((rows.key(at), rows.value(at)?.1)));
            next = path.high();
            if !inside.is_empty() && inside.len() == rows.len() {
                live.for_each(|(key, value)| effect(key, Some(value), false));
                leaf.clear(edit.seq);
                edit.note(&path, &leaf);
                continue;
            }
            let changes: Vec<_> = live.map(|(key, _)| Change { key, value: None }).collect();
            if !changes.is_empty() {
                let new = leaf.rewrite(&changes, edit.seq, edit.horizon, effect);
                self.store(&path, new, false, &mut edit);
            }
        }
    }

    /// Drops the tombstones that no reader needs from the leaves of ascending keys, and each leaf that has nothing else.
    pub(super) fn purge(&self, mut lows: &[Vec<u8>], mut edit: Edit<'_>) {
        while let Some(low) = lows.first() {
            let path = self.path(low);
            let (old, cleared) = (path.place().load(), path.count_cleared(lows, edit.horizon));
            if cleared > 0 {
                self.store_page(&path, path.page.without(path.leaf, cleared));
            } else if old.is_sparse() {
                self.store(&path, old.settled(edit.horizon), false, &mut edit);
            }
            lows = &lows[cleared.max(1)..];
        }
    }

    fn path(&self, key: &[u8]) -> Path<V> {
        let root = self.root.load_full();
        let chunk = root.find(key);
        let page = root.child(chunk).page.load_full();
        let leaf = page.find(key);
        Path { root, chunk, page, leaf }
    }

    /// Puts a new leaf in the place of an old one, and queues it or its parts for a purge where they need one.
    fn store(&self, path: &Path<V>, new: Leaf<V>, ascending: bool, edit: &mut Edit<'_>) {
        if new.len() == 0 && path.page.len() > 1 {
            self.store_page(path, path.page.without(path.leaf, 1));
        } else if new.len() == 0 && path.chunk > 0 {
            self.root.store(Arc::new(path.root.without(path.chunk, 1)));
        } else if new.is_large() {
            let leaves = new.split(ascending);
            let with = leaves.into_iter().enumerate().map(|(i, leaf)| {
                let low = if i == 0 { path.page.lows.get(path.leaf) } else { leaf.key(0) };
                if leaf.is_sparse() {
                    edit.purges.add(low, edit.seq);
                }
                (low.to_vec(), Arc::new(ArcSwap::from_pointee(leaf)))
            });
            self.store_page(path, path.page.replace(path.leaf, with));
        } else {
            edit.note(path, &new);
            path.place().store(Arc::new(new));
        }
    }

    /// Puts a new page in the place of a chunk's old one.
    fn store_page(&self, path: &Path<V>, page: Fan<Place<V>>) {
        if page.len() <= CHUNK_LEAVES_MAX {
            path.root.child(path.chunk).page.store(Arc::new(page));
            return;
        }
        // The new chunks share the places of the leaves with the old one: a reader that is still
        // in the old chunk sees what is written through the new ones.
        let ascending = path.leaf + 1 == path.page.len();
        let most = if ascending { CHUNK_LEAVES_MAX * 7 / 8 } else { page.len().div_ceil(2) };
        let with = (0..page.len()).step_by(most.max(1)).map(|start| {
            let end = (start + most).min(page.len());
            let mut part = FanBuilder::like(&page, end - start);
            part.extend(&page, start..end);
            let low =
                if start == 0 { path.root.lows.get(path.chunk) } else { page.lows.get(start) };
            (low.to_vec(), Arc::new(Chunk { page: ArcSwap::from_pointee(part.finish()) }))
        });
        self.root.store(Arc::new(path.root.replace(path.chunk, with)));
    }
}

impl<V: Clone + PartialEq> Tree<V> {
    /// Replaces values, in moves ascending by key; see [`Leaf::relocate`].
    pub(super) fn relocate(
        &self,
        mut moves: &[Move<'_, V>],
        mut edit: Edit<'_>,
        moved: &mut impl FnMut(&Move<'_, V>, bool),
    ) {
        while let Some(first) = moves.first() {
            let path = self.path(first.key);
            let now = take_below(&mut moves, path.high_ref(), |step| step.key);
            let new = path.place().load().relocate(now, edit.horizon, moved);
            self.store(&path, new, false, &mut edit);
        }
    }
}

impl<T> Fan<T> {
    /// A copy without `count` children from `i` on, whose keys go to a neighbour. At least one child must remain.
    fn without(&self, i: usize, count: usize) -> Fan<T> {
        let mut out = FanBuilder::like(self, self.len() - count);
        match i {
            // The first child stands for everything below the second, whatever its low is.
            0 => out.push(self.lows.get(0), Arc::clone(&self.children[count])),
            _ => out.extend(self, 0..i),
        }
        out.extend(self, i.max(1) + count..self.len());
        out.finish()
    }
}

fn is_below(key: &[u8], high: Option<&[u8]>) -> bool {
    high.is_none_or(|high| key < high)
}

/// Splits off the first of the sorted `items` and all others below `high`, using an exponential search.
fn take_below<'a, I>(
    items: &mut &'a [I],
    high: Option<&[u8]>,
    key: impl Fn(&I) -> &[u8],
) -> &'a [I] {
    let (is_inside, mut beyond) = (|item: &I| is_below(key(item), high), 1);
    while items.get(beyond).is_some_and(is_inside) {
        beyond *= 2;
    }
    let unknown = beyond / 2 + 1..beyond.min(items.len());
    let count = unknown.start + items[unknown].partition_point(is_inside);
    items.split_off(..count).unwrap_or_default()
}

/// Divides the changes of one chunk among its leaves.
fn locate_in<'c, 'k, V>(
    page: &Arc<Fan<Place<V>>>,
    mut rest: &'c [Change<'k, V>],
    targets: &mut Vec<Target<'c, 'k, V>>,
) {
    page.lows.prefetch_heads();
    let mut next = None;
    while let Some(first) = rest.first() {
        let leaf = next.unwrap_or_else(|| page.find(first.key));
        // Scattered keys have a leaf each. The page's table tells that without a read of its keys.
        next = rest.get(1).map(|second| page.find(second.key));
        let changes = match next.take_if(|it| *it == leaf) {
            Some(_) => take_below(&mut rest, page.high(leaf), |it| it.key),
            None => rest.split_off(..1).unwrap_or_default(),
        };
        targets.push(Target { page: Arc::clone(page), leaf, changes });
    }
}

/// A leaf with its changes. Its place stays valid while other leaves are split or removed: new pages share it, and its
/// range can only grow.
struct Target<'c, 'k, V> {
    page: Arc<Fan<Place<V>>>,
    leaf: usize,
    changes: &'c [Change<'k, V>],
}

impl<V> Target<'_, '_, V> {
    fn place(&self) -> &Place<V> {
        self.page.child(self.leaf)
    }
}

/// The way from the root to a leaf, as the writer found it.
struct Path<V> {
    root: Arc<Root<V>>,
    chunk: usize,
    page: Arc<Fan<Place<V>>>,
    leaf: usize,
}

impl<V> Path<V> {
    fn place(&self) -> &Place<V> {
        self.page.child(self.leaf)
    }

    /// Counts the adjacent leaves, from this one on, that one copy of the page can drop: each belongs to the next of `keys`,
    /// and is cleared for all readers. It leaves the page one leaf.
    fn count_cleared(&self, keys: &[Vec<u8>], horizon: &Horizon) -> usize
    where
        V: Clone,
    {
        let Path { root, chunk, page, leaf } = self;
        let can_go = |(key, at): &(&Vec<u8>, usize)| {
            is_below(key, root.high(*chunk))
                && page.find(key) == *at
                && page.child(*at).load().is_cleared_at(horizon.oldest())
        };
        keys.iter().zip(*leaf..).take(page.len() - 1).take_while(can_go).count()
    }

    /// Prefetches the next leaves of the chunk, each one load further than the one after it.
    fn prefetch_following(&self)
    where
        V: Clone,
    {
        if let [first, second, third, ..] = &self.page.children[self.leaf + 1..] {
            first.load().prefetch_table();
            first.load().prefetch_versions();
            prefetch::<Leaf<V>>(&second.load());
            prefetch::<Place<V>>(third);
        }
    }

    fn high_ref(&self) -> Option<&[u8]> {
        self.page.high(self.leaf).or_else(|| self.root.high(self.chunk))
    }

    /// The first key after this leaf's range; `None` if it goes to the last key.
    fn high(&self) -> Option<Vec<u8>> {
        self.high_ref().map(<[u8]>::to_vec)
    }
}

/// Builds a tree from keys in ascending order.
#[derive(Debug)]
pub(super) struct Builder<V> {
    full: Vec<Leaf<V>>,
    leaf: LeafBuilder<V>,
}

impl<V: Clone> Builder<V> {
    pub(super) fn new() -> Builder<V> {
        Builder { full: Vec::new(), leaf: LeafBuilder::with_capacity(0, 0) }
    }

    pub(super) fn push(&mut self, key: &[u8], seq: u64, value: V) {
        // A little room is left, so that the first writes do not split every leaf.
        if self.leaf.is_full(LEAF_KEYS_MAX * 7 / 8) {
            self.cut();
        }
        self.leaf.append(key, seq, value);
    }

    fn cut(&mut self) {
        let next = LeafBuilder::with_capacity(LEAF_KEYS_MAX, 0);
        let leaf = std::mem::replace(&mut self.leaf, next);
        self.full.push(leaf.finish().packed());
    }

    pub(super) fn finish(mut self) -> Tree<V> {
        if self.leaf.len() > 0 {
            self.cut();
        }
        Tree::from_leaves(self.full)
    }
}
