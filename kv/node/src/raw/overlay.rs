//! State of the engine after the writes of a group: [`Overlay`].

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Engine, Entries, Pairs, Range, View, Write};

use super::format::encode_range;
use super::read::{Source, count_keys};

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
    index: RefCell<Arc<Index>>,
}

/// The writes of the batch, by key.
#[derive(Clone, Debug, Default)]
struct Index {
    /// Number of writes of the batch that are indexed.
    len: usize,
    /// By [`Cf::index`], the last write of each key, where `None` is a removal, and the number of ranges removed before it.
    keys: [BTreeMap<Bytes, Written>; Cf::ALL.len()],
    /// Removed ranges in order.
    ranges: Vec<(Cf, Range)>,
}

type Written = (Option<Bytes>, usize);

impl<'a> Overlay<'a> {
    /// Creates an overlay without writes.
    pub(crate) fn new(engine: &'a dyn Engine) -> Overlay<'a> {
        Overlay { engine, view: OnceCell::new(), batch: Batch::new(), index: RefCell::default() }
    }
}

impl Source for Overlay<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        if self.batch.is_empty() {
            return self.engine.get(cf, key);
        }
        match self.index().get(cf, key) {
            Some(written) => Ok(written.cloned()),
            None => self.engine.get(cf, key),
        }
    }

    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T> {
        let below = self.below()?;
        if self.batch.is_empty() {
            return Ok(f(&**below));
        }
        Ok(f(&Overlaid { below: Arc::clone(below), index: self.index() }))
    }

    /// Counts the keys that the batch adds and removes, instead of all keys.
    fn count(&self, cf: Cf) -> engine::Result<u64> {
        let before = self.engine.count(cf)?;
        if self.batch.is_empty() {
            return Ok(before);
        }
        let view = Overlaid { below: Arc::clone(self.below()?), index: self.index() };
        let all = encode_range(b"", None);
        let mut ranges = view.index.ranges.iter().filter(|(at, _)| *at == cf).peekable();
        let is_cleared = ranges.peek().is_some();
        if ranges.any(|(_, range)| *range != all) {
            return count_keys(&view, cf, encode_range(b"", None));
        }
        let mut count = if is_cleared { 0 } else { before };
        for (key, value) in view.written(cf, &all) {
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
    /// Whether the batch sets or removes a key.
    pub(crate) fn is_written(&self, cf: Cf, key: &[u8]) -> bool {
        self.index().get(cf, key).is_some()
    }

    fn below(&self) -> engine::Result<&Arc<dyn View>> {
        match self.view.get() {
            Some(view) => Ok(view),
            None => self.engine.view().map(|view| self.view.get_or_init(|| view)),
        }
    }

    /// Returns the index of all writes of the batch.
    fn index(&self) -> Arc<Index> {
        let mut index = self.index.borrow_mut();
        if index.len < self.batch.len() {
            // No view is left that has it, so that it is not copied.
            Arc::make_mut(&mut index).catch_up(&self.batch);
        }
        Arc::clone(&index)
    }
}

/// A view with the writes of a batch on top.
#[derive(Debug)]
struct Overlaid {
    below: Arc<dyn View>,
    index: Arc<Index>,
}

impl Overlaid {
    /// Returns the written keys of a range with their values; `None` if they were removed.
    fn written<'a>(
        &'a self,
        cf: Cf,
        range: &Range,
    ) -> impl DoubleEndedIterator<Item = (&'a Bytes, Option<&'a Bytes>)> + use<'a> {
        let (index, start) = (&*self.index, &range.start[..]);
        let end =
            range.end.as_deref().map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(start)));
        let written = index.keys[cf.index()].range::<[u8], _>((Bound::Included(start), end));
        written.map(move |(key, last)| (key, index.value(cf, key, Some(last)).flatten()))
    }

    /// Merges the written pairs of a range with what the view below has there.
    fn merge<'a, T: Send + 'a>(
        &'a self,
        (cf, range, direction): (Cf, &Range, Direction),
        below: Box<dyn Iterator<Item = engine::Result<T>> + Send + 'a>,
        key_of: fn(&T) -> &Bytes,
        item: fn(&Bytes, &Bytes) -> T,
    ) -> Box<dyn Iterator<Item = engine::Result<T>> + Send + 'a> {
        let (index, is_forward) = (&*self.index, direction == Direction::Forward);
        if index.ranges.is_empty() && index.keys[cf.index()].is_empty() {
            return below;
        }
        let mut alive = self.written(cf, range).filter_map(|(key, value)| Some((key, value?)));
        let mut own =
            std::iter::from_fn(move || if is_forward { alive.next() } else { alive.next_back() })
                .peekable();
        let mut below = below.peekable();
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
                    Ok(it) if index.get(cf, key_of(&it)).is_some() => {}
                    left => return Some(left),
                }
            }
        }))
    }
}

impl View for Overlaid {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        match self.index.get(cf, key) {
            Some(value) => Ok(value.cloned()),
            None => self.below.get(cf, key),
        }
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let below = self.below.iter(cf, range.clone(), direction);
        let pair = |key: &Bytes, value: &Bytes| (key.clone(), value.clone());
        self.merge((cf, &range, direction), below, |(key, _)| key, pair)
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        let below = self.below.keys(cf, range.clone(), direction);
        self.merge((cf, &range, direction), below, |key| key, |key, _| key.clone())
    }
}

impl Index {
    /// Indexes the writes added since the last call.
    fn catch_up(&mut self, batch: &Batch) {
        for write in &batch.writes()[self.len..] {
            match write {
                Write::Put { cf, key, value } => {
                    let entry = (Some(value.clone()), self.ranges.len());
                    self.keys[cf.index()].insert(key.clone(), entry);
                }
                Write::Delete { cf, key } => {
                    self.keys[cf.index()].insert(key.clone(), (None, self.ranges.len()));
                }
                Write::DeleteRange { cf, range } => self.ranges.push((*cf, range.clone())),
            }
        }
        self.len = batch.len();
    }

    /// Returns the batch's value of a key: `None` if the batch does not write it, `Some(None)` if it
    /// removes it.
    fn get(&self, cf: Cf, key: &[u8]) -> Option<Option<&Bytes>> {
        self.value(cf, key, self.keys[cf.index()].get(key))
    }

    /// The same, given the key's last put or removal.
    fn value<'a>(
        &self,
        cf: Cf,
        key: &[u8],
        last: Option<&'a Written>,
    ) -> Option<Option<&'a Bytes>> {
        let ranges_before = last.map_or(0, |(_, ranges)| *ranges);
        if self.ranges[ranges_before..].iter().any(|(at, range)| *at == cf && range.contains(key)) {
            return Some(None);
        }
        last.map(|(value, _)| value.as_ref())
    }
}
