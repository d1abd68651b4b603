//! State of the engine after the writes of a group: [`Overlay`].

mod hidden;
mod removed;

use std::cell::{LazyCell, OnceCell, Ref, RefCell};
use std::sync::Arc;

use bytes::Bytes;
use engine::{
    Batch, Cf, Direction, Engine, Entries, KeyOrder, Next, Pairs, Peek, Range, Sizes, View,
    Visitor, Walk, Write,
};
use smallvec::SmallVec;
use txn::WrittenKeys;

use super::format::encode_range;
use super::read::{Source, count_keys};
use hidden::Hidden;
use removed::Removed;

/// Batch of a group, and reads that see its writes.
///
/// Most groups only set keys and read nothing, so the batch is indexed when something is read,
/// not when it is written.
#[derive(Debug)]
pub(crate) struct Overlay<'a> {
    engine: &'a dyn Engine,
    /// One view serves the whole group: nobody else writes its keys meanwhile.
    view: OnceCell<Arc<dyn View>>,
    pub(crate) batch: Batch,
    index: LazyCell<RefCell<Arc<Index>>>,
    txn_keys: WrittenKeys,
}

/// The writes of the batch, by key.
#[derive(Clone, Debug, Default)]
struct Index {
    /// Number of writes of the batch that are indexed.
    len: usize,
    /// The position of each key's last write, by [`Cf::index`].
    keys: [KeyOrder; Cf::ALL.len()],
    /// Removed ranges, and the same by key.
    ranges: Vec<(Cf, Range)>,
    removed: [Removed; Cf::ALL.len()],
    /// The writes as of the last [`Overlaid`], which cannot borrow them.
    copies: Vec<Write>,
    hidden: Hidden,
}

impl<'a> Overlay<'a> {
    /// Creates an overlay without writes.
    pub(crate) fn new(engine: &'a dyn Engine) -> Overlay<'a> {
        let (view, batch, index, txn_keys) = Default::default();
        Overlay { engine, view, batch, index, txn_keys }
    }
}

impl Source for Overlay<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        if self.batch.is_empty() {
            return self.engine.get(cf, key);
        }
        match self.index().get(self.batch.writes(), cf, key) {
            Some(written) => Ok(written.cloned()),
            None => self.engine.get(cf, key),
        }
    }

    fn peek(&self, cf: Cf, keys: &[&[u8]], found: &mut [Peek]) {
        self.engine.peek(cf, keys, found);
        if self.batch.is_empty() {
            return;
        }
        let index = self.index();
        for (key, found) in keys.iter().zip(found) {
            if let Some(written) = index.get(self.batch.writes(), cf, key) {
                *found = Peek::of(written.map(|it| &it[..]));
            }
        }
    }

    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> engine::Result<Option<(Bytes, Bytes)>> {
        if self.batch.is_empty() {
            return self.below()?.first(cf, keys, direction);
        }
        let (index, writes) = (self.index(), self.batch.writes());
        let own = index.alive(writes, cf, (keys.start, Some(keys.end)), direction).next();
        // Only a stored key that comes before the batch's own can be the first.
        let mut after_own = SmallVec::<u8, 128>::new();
        let nearer = match (own, direction) {
            (None, _) => keys.clone(),
            (Some((key, _)), Direction::Forward) => keys.start..key,
            (Some((key, _)), Direction::Backward) => {
                after_own.extend(&key[..]);
                after_own.push(0);
                &after_own[..]..keys.end
            }
        };
        match self.below()?.first(cf, nearer, direction)? {
            None => Ok(own.map(|(key, value)| (Bytes::copy_from_slice(key), value.clone()))),
            Some(stored) if index.get(writes, cf, &stored.0).is_none() => Ok(Some(stored)),
            Some(_removed) => {
                drop(index);
                self.overlaid()?.first(cf, keys, direction)
            }
        }
    }

    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T> {
        if self.batch.is_empty() {
            return Ok(f(&**self.below()?));
        }
        Ok(f(&self.overlaid()?))
    }

    /// Counts the keys that the batch adds and removes, instead of all keys.
    fn count(&self, cf: Cf) -> engine::Result<u64> {
        let before = self.engine.count(cf)?;
        if self.batch.is_empty() {
            return Ok(before);
        }
        let (view, all) = (self.overlaid()?, encode_range(b"", None));
        let mut ranges = view.index.ranges.iter().filter(|(at, _)| *at == cf).peekable();
        let is_cleared = ranges.peek().is_some();
        if ranges.any(|(_, range)| *range != all) {
            return count_keys(&view, cf, all);
        }
        let mut count = if is_cleared { 0 } else { before };
        let keys = (&all.start[..], all.end.as_deref());
        for (key, value) in view.index.written(&view.index.copies, cf, keys) {
            let one = Range { start: key.clone(), end: Some([key, &[0][..]].concat().into()) };
            let is_stored = !is_cleared
                && view.below.keys(cf, one, Direction::Forward).next().transpose()?.is_some();
            match (is_stored, value.is_some()) {
                (false, true) => count += 1,
                (true, false) => count = count.saturating_sub(1),
                _ => {}
            }
        }
        Ok(count)
    }
}

impl Overlay<'_> {
    /// Whether the batch sets or removes a key after its first `len` writes.
    pub(crate) fn is_written_since(&self, len: usize, cf: Cf, key: &[u8]) -> bool {
        let index = self.index();
        index.keys[cf.index()].get(self.batch.writes(), key).is_some_and(|last| last >= len)
            || index.is_in_range_after(len.checked_sub(1), cf, key)
    }

    /// Returns a view with those of the writes so far that can affect a step of a transaction. Drop it before the batch grows, or
    /// the index is copied.
    pub(crate) fn view_for(&mut self, step: &proto::txn::Write) -> engine::Result<Arc<dyn View>> {
        let Some(positions) = self.txn_keys.affecting(&self.batch, step) else {
            return Ok(Arc::new(self.overlaid()?));
        };
        let below = Arc::clone(self.below()?);
        if positions.is_empty() {
            return Ok(below);
        }
        let copies: Vec<Write> =
            positions.iter().map(|at| self.batch.writes()[*at].clone()).collect();
        let mut index = Index::default();
        index.catch_up(&copies);
        Ok(Arc::new(Overlaid { below, index: Arc::new(Index { copies, ..index }) }))
    }

    /// Returns the batch of a region, in the form that costs the engine least.
    pub(crate) fn into_region_batch(self) -> Batch {
        // A step of a transaction has taken the view.
        match self.view.get() {
            Some(view) => txn::join_unlocks(self.batch, &**view),
            None => self.batch,
        }
    }

    fn below(&self) -> engine::Result<&Arc<dyn View>> {
        match self.view.get() {
            Some(view) => Ok(view),
            None => self.engine.view().map(|view| self.view.get_or_init(|| view)),
        }
    }

    /// Returns the index of all writes of the batch.
    fn index(&self) -> Ref<'_, Arc<Index>> {
        if self.index.borrow().len < self.batch.len() {
            // No view is left that has it, so that it is not copied.
            Arc::make_mut(&mut self.index.borrow_mut()).catch_up(self.batch.writes());
        }
        self.index.borrow()
    }

    fn overlaid(&self) -> engine::Result<Overlaid> {
        let copied = self.index().copies.len();
        if let uncopied @ [_, ..] = &self.batch.writes()[copied..] {
            Arc::make_mut(&mut self.index.borrow_mut()).copies.extend_from_slice(uncopied);
        }
        Ok(Overlaid { below: Arc::clone(self.below()?), index: Arc::clone(&self.index.borrow()) })
    }
}

/// A view with the writes of a batch on top.
#[derive(Debug)]
struct Overlaid {
    below: Arc<dyn View>,
    index: Arc<Index>,
}

impl Overlaid {
    /// Merges the written pairs of a range with what the view below has there.
    fn merge<'a, T: Send + 'a>(
        &'a self,
        (cf, range, direction): (Cf, &Range, Direction),
        below: impl FnOnce(Range) -> Box<dyn Iterator<Item = engine::Result<T>> + Send + 'a>,
        key_of: fn(&T) -> &Bytes,
        item: fn(&Bytes, &Bytes) -> T,
    ) -> Box<dyn Iterator<Item = engine::Result<T>> + Send + 'a> {
        let (index, is_forward) = (&*self.index, direction == Direction::Forward);
        if index.ranges.is_empty() && index.keys[cf.index()].is_empty() {
            return below(range.clone());
        }
        let keys = (&range.start[..], range.end.as_deref());
        let mut own = index.alive(&index.copies, cf, keys, direction).peekable();
        let (unhidden, origin) = index.hidden.narrow(cf, range, direction);
        let (mut below, mut origin) = (below(unhidden).peekable(), Some(origin));
        Box::new(std::iter::from_fn(move || {
            loop {
                // A key that the batch has too is skipped later, so that nothing is read beyond what is returned.
                let is_own = match (own.peek(), below.peek()) {
                    (Some((key, _)), Some(Ok(below))) if is_forward => *key <= key_of(below),
                    (Some((key, _)), Some(Ok(below))) => *key >= key_of(below),
                    (own, below) => own.is_some() && below.is_none(),
                };
                if is_own {
                    return own.next().map(|(key, value)| Ok(item(key, value)));
                }
                match below.next()? {
                    Ok(it) if index.get(&index.copies, cf, key_of(&it)).is_some() => {
                        origin.iter().for_each(|origin| index.hidden.extend(origin, key_of(&it)));
                    }
                    left => {
                        origin.take();
                        return Some(left);
                    }
                }
            }
        }))
    }
}

impl View for Overlaid {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        match self.index.get(&self.index.copies, cf, key) {
            Some(value) => Ok(value.cloned()),
            None => self.below.get(cf, key),
        }
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let below = |range| self.below.iter(cf, range, direction);
        let pair = |key: &Bytes, value: &Bytes| (key.clone(), value.clone());
        self.merge((cf, &range, direction), below, |(key, _)| key, pair)
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let below = |range| self.below.iter_nowait(cf, range, direction);
        let pair = |key: &Bytes, value: &Bytes| (key.clone(), value.clone());
        self.merge((cf, &range, direction), below, |(key, _)| key, pair)
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        let below = |range| self.below.keys(cf, range, direction);
        self.merge((cf, &range, direction), below, |key| key, |key, _| key.clone())
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        let mut is_indexed = false;
        let below = |range| {
            let sizes = self.below.indexed_sizes(cf, range, direction);
            is_indexed = sizes.is_some();
            sizes.unwrap_or_else(|| Box::new(std::iter::empty()))
        };
        let size = |key: &Bytes, value: &Bytes| (key.clone(), value.len() as u64);
        let sizes = self.merge((cf, &range, direction), below, |(key, _)| key, size);
        is_indexed.then_some(sizes)
    }

    /// Passes the walk on, so that the engine reads no more than the visitor needs.
    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> engine::Result<bool> {
        let (index, cf, direction) = (&*self.index, walk.cf, walk.direction);
        let keys = (&walk.range.start[..], walk.range.end.as_deref());
        let mut own = direction.walk(index.written(&index.copies, cf, keys)).peekable();
        let mut pass = |key: &[u8], value: Option<&[u8]>| {
            value.is_none_or(|value| visitor.skips(key) || visitor.visit(key, value))
        };
        let mut merge = |key: &[u8], value: &[u8]| {
            let is_first = |(own, _): &(&Bytes, _)| match direction {
                Direction::Forward => own[..] <= *key,
                Direction::Backward => own[..] >= *key,
            };
            let mut is_hidden = index.is_in_range_after(None, cf, key);
            while let Some((written, value)) = own.next_if(is_first) {
                is_hidden |= written == key;
                if !pass(written, value.map(|it| &it[..])) {
                    return Next::Stop;
                }
            }
            if is_hidden || pass(key, Some(value)) { Next::Pair } else { Next::Stop }
        };
        let mut merged = Visitor::new(&mut merge);
        let is_whole = self.below.walk(walk, &mut merged)?;
        if is_whole && !merged.has_stopped() {
            _ = own.all(|(key, value)| pass(key, value.map(|it| &it[..])));
        }
        Ok(is_whole)
    }
}

/// Keys from a start to before an end, if there is one.
type Keys<'a> = (&'a [u8], Option<&'a [u8]>);

impl Index {
    /// Indexes the writes added since the last call.
    fn catch_up(&mut self, writes: &[Write]) {
        for (position, write) in writes.iter().enumerate().skip(self.len) {
            match write {
                Write::Put { cf, key, .. } | Write::Delete { cf, key } => {
                    *self.keys[cf.index()].entry(writes, key, position) = position;
                }
                Write::DeleteRange { cf, range } => {
                    self.ranges.push((*cf, range.clone()));
                    self.removed[cf.index()].add(range, position);
                }
            }
        }
        self.len = writes.len();
    }

    /// Returns the batch's value of a key: `None` if the batch does not write it, `Some(None)` if it
    /// removes it.
    fn get<'a>(&self, writes: &'a [Write], cf: Cf, key: &[u8]) -> Option<Option<&'a Bytes>> {
        match self.keys[cf.index()].get(writes, key) {
            Some(position) => Some(self.pair(writes, position).1),
            None => self.is_in_range_after(None, cf, key).then_some(None),
        }
    }

    /// Returns the key of a put or a delete, and its value unless it is removed by then or afterwards.
    fn pair<'a>(&self, writes: &'a [Write], position: usize) -> (&'a Bytes, Option<&'a Bytes>) {
        match &writes[position] {
            Write::Put { cf, key, value } => {
                (key, (!self.is_in_range_after(Some(position), *cf, key)).then_some(value))
            }
            Write::Delete { key, .. } => (key, None),
            Write::DeleteRange { .. } => unreachable!("ranges are kept apart"),
        }
    }

    /// Whether a key is in a range that is removed after a position.
    fn is_in_range_after(&self, position: Option<usize>, cf: Cf, key: &[u8]) -> bool {
        !self.ranges.is_empty() && self.removed[cf.index()].last(key) > position
    }

    /// Returns the written keys of a range with their values; `None` if they were removed.
    fn written<'a>(
        &'a self,
        writes: &'a [Write],
        cf: Cf,
        (start, end): Keys<'_>,
    ) -> impl DoubleEndedIterator<Item = (&'a Bytes, Option<&'a Bytes>)> + use<'a> {
        self.keys[cf.index()].range(writes, start, end).map(|position| self.pair(writes, position))
    }

    /// Returns the keys of a range that the batch leaves with a value.
    fn alive<'a>(
        &'a self,
        writes: &'a [Write],
        cf: Cf,
        keys: Keys<'_>,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> + use<'a> {
        direction
            .walk(self.written(writes, cf, keys))
            .filter_map(|(key, value)| Some((key, value?)))
    }
}

#[cfg(test)]
mod tests;
