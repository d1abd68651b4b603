//! The blocks of one region, and the reads that they answer: [`Contents`], [`CachedRead`].

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use client::{Page, Timestamp};
use proto::txn::changes::Newest;

use super::block::{Block, Row, reaches};
use super::written::Written;

/// Parts of a region as they were at its last refresh, or later.
pub(in crate::store) struct Contents {
    range: Range<Bytes>,
    /// By the starts of their ranges, which do not overlap.
    blocks: BTreeMap<Bytes, Block>,
    /// The keys that had an unfinished write, in order. Their rows may be outdated.
    pub(super) pending: Vec<Bytes>,
    /// The keys that this server has written since.
    written: Written,
    /// Maximum number of rows of a repacked block.
    block_rows: usize,
    /// The memory of the blocks of all regions.
    total_bytes: Arc<AtomicUsize>,
}

/// The reason for which a read has to go to the stores.
pub(in crate::store) enum Unserved {
    /// A block around this key is missing.
    Absent(Bytes),
    /// A key is pending or newer than the snapshot, the read is too long, or its region [rests](super::account).
    Unfit,
}

/// A read that a region's blocks may answer.
pub(in crate::store) trait CachedRead {
    type Output;

    /// Returns where the read begins: at an included key, or just before an excluded one. `None` means that it has no keys.
    fn first(&self) -> Option<Bound<&Bytes>>;

    /// Whether it may read one of the keys of a map.
    fn touches<V>(&self, keys: &BTreeMap<Bytes, V>) -> bool;

    /// Reads at a timestamp. The result holds only if the contents were refreshed for that.
    fn run(&self, contents: &Contents, ts: Timestamp) -> Result<Self::Output, Unserved>;

    /// Returns the number of rows of a result.
    fn rows(output: &Self::Output) -> usize;
}

/// The first pairs of a range, or its last ones in descending order.
#[derive(Clone, Copy)]
pub(in crate::store) struct Extent<'a> {
    pub(in crate::store) range: &'a Range<Bytes>,
    pub(in crate::store) is_reverse: bool,
    pub(in crate::store) limit: usize,
    /// Whether the page may end at the limit, and not only with the range or the region.
    pub(in crate::store) may_go_on: bool,
}

impl Unserved {
    /// Reports a missing block at a bound. For an excluded bound, it names a key just before that.
    pub(super) fn absent(bound: Bound<&Bytes>) -> Unserved {
        match bound {
            Bound::Included(key) => Unserved::Absent(key.clone()),
            Bound::Excluded(key) => Unserved::Absent(match key.split_last() {
                Some((last @ 1.., rest)) => [rest, &[last - 1], &[0xff; 8]].concat().into(),
                _ => key.slice(..key.len().saturating_sub(1)),
            }),
            Bound::Unbounded => Unserved::Unfit,
        }
    }
}

impl Contents {
    pub(super) fn new(
        range: Range<Bytes>,
        block_rows: usize,
        total_bytes: Arc<AtomicUsize>,
    ) -> Contents {
        let (blocks, pending, written) = Default::default();
        Contents { range, blocks, pending, written, block_rows, total_bytes }
    }

    pub(super) fn written(&self) -> &Written {
        &self.written
    }

    pub(super) fn change_written(&mut self, change: impl FnOnce(&mut Written)) {
        let before = self.written.bytes();
        change(&mut self.written);
        // The sum wraps around if the list has shrunk.
        self.total_bytes.fetch_add(self.written.bytes().wrapping_sub(before), Ordering::Relaxed);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Returns the range between the blocks before and after a key; `None` if the key is within a block.
    pub(super) fn gap_around(&self, key: &Bytes) -> Option<Range<Bytes>> {
        let before = self.blocks.range::<Bytes, _>(..=key).next_back();
        let start = before.map_or(&self.range.start, |it| &it.1.range.end);
        let end = self.blocks.range::<Bytes, _>(key..).next().map_or(&self.range.end, |it| it.0);
        Some(start.clone()..end.clone()).filter(|it| it.contains(key))
    }

    /// Adds a block within a gap.
    pub(super) fn insert(&mut self, block: Block) {
        self.total_bytes.fetch_add(block.bytes(), Ordering::Relaxed);
        self.blocks.insert(block.range.start.clone(), block);
    }

    /// Replaces the row of a key, if a block has it.
    pub(super) fn set(&mut self, row: Newest) {
        let before = self.blocks.range_mut::<Bytes, _>(..=&row.key).next_back();
        let Some((start, block)) = before.filter(|it| row.key < it.1.range.end) else { return };
        let bytes = block.bytes();
        block.set(row);
        self.total_bytes.fetch_add(block.bytes() - bytes, Ordering::Relaxed);
        if let Some(block) = block.is_bloated().then(|| start.clone()).and_then(|it| self.take(&it))
        {
            block.repack(self.block_rows).into_iter().for_each(|it| self.insert(it));
        }
    }

    /// Evicts the first unused block from a key on, and marks the blocks that it passes as unused. Returns the key to continue at.
    pub(super) fn evict_from(&mut self, key: &Bytes) -> Bytes {
        let unused = self.blocks.range::<Bytes, _>(key..).find(|it| !it.1.take_use());
        let evicted = unused.map(|it| it.0.clone()).and_then(|start| self.take(&start));
        evicted.map_or_else(|| self.range.end.clone(), |it| it.range.end)
    }

    pub(super) fn clear(&mut self) {
        self.change_written(|it| *it = Written::default());
        let bytes = std::mem::take(&mut self.blocks).values().map(Block::bytes).sum();
        self.total_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn take(&mut self, start: &Bytes) -> Option<Block> {
        let block = self.blocks.remove(start)?;
        self.total_bytes.fetch_sub(block.bytes(), Ordering::Relaxed);
        Some(block)
    }

    /// Returns the block that contains an included key, or the keys just before an excluded one.
    fn block_at(&self, bound: Bound<&Bytes>, ts: Timestamp) -> Result<&Block, Unserved> {
        let before = self.blocks.range::<Bytes, _>((Bound::Unbounded, bound)).next_back();
        match before.filter(|it| reaches(&it.1.range.end, bound)) {
            Some((_, block)) if block.since <= ts => Ok(block),
            Some(_) => Err(Unserved::Unfit),
            None => Err(Unserved::absent(bound)),
        }
    }

    fn has_pending(&self, range: Range<&Bytes>) -> bool {
        let first = self.pending.get(self.pending.partition_point(|it| it < range.start));
        first.is_some_and(|it| it < range.end)
    }
}

impl CachedRead for &[Bytes] {
    type Output = Vec<Option<Bytes>>;

    fn first(&self) -> Option<Bound<&Bytes>> {
        self.iter().next().map(Bound::Included)
    }

    fn touches<V>(&self, keys: &BTreeMap<Bytes, V>) -> bool {
        self.iter().any(|it| keys.contains_key(it))
    }

    fn run(&self, contents: &Contents, ts: Timestamp) -> Result<Self::Output, Unserved> {
        let fits =
            |key| contents.range.contains(key) && contents.pending.binary_search(key).is_err();
        if !self.iter().all(fits) {
            return Err(Unserved::Unfit);
        }
        let value = |key| match contents.block_at(Bound::Included(key), ts)?.get(key) {
            Some(row) if row.is_newer(ts) => Err(Unserved::Unfit),
            row => Ok(row.and_then(Row::value)),
        };
        self.iter().map(value).collect()
    }

    fn rows(values: &Self::Output) -> usize {
        values.len()
    }
}

impl CachedRead for Extent<'_> {
    type Output = Page;

    fn first(&self) -> Option<Bound<&Bytes>> {
        let Range { start, end } = self.range;
        (start < end).then_some(match self.is_reverse {
            true => Bound::Excluded(end),
            false => Bound::Included(start),
        })
    }

    fn touches<V>(&self, keys: &BTreeMap<Bytes, V>) -> bool {
        let Range { start, end } = self.range;
        keys.range::<Bytes, _>(start..).next().is_some_and(|(key, _)| key < end)
    }

    fn run(&self, contents: &Contents, ts: Timestamp) -> Result<Page, Unserved> {
        let (rows, border) = self.walk(contents, ts)?;
        let Range { start, end } = self.range;
        let (covered, last) = match self.is_reverse {
            true => (&border..end, start),
            false => (start..&border, end),
        };
        if contents.has_pending(covered) || rows.iter().any(|it| it.is_newer(ts)) {
            return Err(Unserved::Unfit);
        }
        let mut pairs = Vec::with_capacity(rows.len());
        pairs.extend(rows.into_iter().filter_map(Row::pair));
        Ok(Page { pairs, next: (border != last).then_some(border) })
    }

    fn rows(page: &Page) -> usize {
        page.pairs.len()
    }
}

impl Extent<'_> {
    /// Returns the rows of its page, deleted ones included, and the bound at which the rest of the range begins.
    fn walk<'a>(
        &self,
        contents: &'a Contents,
        ts: Timestamp,
    ) -> Result<(Vec<Row<'a>>, Bytes), Unserved> {
        let (Range { start, end }, region) = (self.range, &contents.range);
        let (mut rest, mut rows) = (start.max(&region.start)..end.min(&region.end), Vec::new());
        while !rest.is_empty() {
            if self.is_reverse {
                let block = contents.block_at(Bound::Excluded(rest.end), ts)?;
                rows.extend(block.rows_in(self.range).rev().take(self.limit + 1));
                rest.end = rest.start.max(&block.range.start);
            } else {
                let block = contents.block_at(Bound::Included(rest.start), ts)?;
                rows.extend(block.rows_in(self.range).take(self.limit + 1));
                rest.start = rest.end.min(&block.range.end);
            }
            if rows.len() > self.limit {
                let border = rows[self.limit - usize::from(self.is_reverse)].key();
                let border = self.may_go_on.then(|| Bytes::copy_from_slice(border));
                let border = border.ok_or(Unserved::Unfit)?;
                rows.truncate(self.limit);
                return Ok((rows, border));
            }
        }
        Ok((rows, rest.start.clone()))
    }
}
