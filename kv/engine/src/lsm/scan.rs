//! Walks over the keys of a range as they were at one moment.

use std::sync::Arc;

use bytes::Bytes;

use super::cache::Cache;
use super::memtable::MemCursor;
use super::merger::Merger;
use super::ranges::Ranges;
use super::source::{LevelCursor, Source, Tables};
use super::table::TableCursor;
use super::version::{LEVELS, Version};
use crate::{Cf, Direction, Range, Result};

/// A range scan. It ends after an error, since unreadable data may shadow readable data.
#[derive(Debug)]
pub(super) struct Scan {
    merger: Merger,
    /// The removed ranges of all that is read.
    removed: Vec<Arc<Ranges>>,
    range: Range,
    direction: Direction,
    seq: u64,
    /// The key that was looked at last, where it is not returned.
    skipped: Vec<u8>,
    /// The number of versions of deleted keys that were skipped.
    pub(super) dead: u64,
    ended: bool,
}

impl Scan {
    /// A walk over a range as it was at `seq`.
    pub(super) fn new(
        version: &Version,
        cache: &Arc<Cache>,
        cf: Cf,
        range: Range,
        direction: Direction,
        seq: u64,
    ) -> Result<Scan> {
        let (start, end) = (&range.start[..], range.end.as_deref());
        let is_empty = end.is_some_and(|end| end <= start);
        let mut sources = Vec::new();
        let mut removed: Vec<Arc<Ranges>> = Vec::new();
        let mut hide = |ranges: &Arc<Ranges>| {
            if !ranges.is_empty() {
                removed.push(Arc::clone(ranges));
            }
        };
        for mem in version.mems.iter().filter(|_| !is_empty) {
            hide(&mem.ranges(cf));
            let mem = Arc::clone(mem);
            sources.push(Source::Mem(match direction {
                Direction::Forward => MemCursor::forward(mem, cf, start),
                Direction::Backward => MemCursor::backward(mem, cf, end),
            }));
        }
        let tree = version.tree(cf);
        let cache = || Some(Arc::clone(cache));
        for level in (0..LEVELS).filter(|_| !is_empty) {
            if tree.level(level).is_empty() {
                continue;
            }
            if tree.is_ranged(level) {
                tree.overlapping(level, start, end).for_each(|table| hide(&table.facts.ranges));
            }
            if level > 0 {
                let tables = Tables::Level(Arc::clone(&version.trees[cf.index()]), level);
                sources.push(Source::Level(match direction {
                    Direction::Forward => {
                        LevelCursor::forward(tables, cache(), start, range.end.clone())?
                    }
                    Direction::Backward => {
                        LevelCursor::backward(tables, cache(), range.start.clone(), end)?
                    }
                }));
                continue;
            }
            tree.overlapping(level, start, end).map(Arc::clone).try_for_each(|table| {
                sources.push(Source::Table(match direction {
                    Direction::Forward => TableCursor::forward(table, cache(), start)?,
                    Direction::Backward => TableCursor::backward(table, cache(), end)?,
                }));
                Ok(())
            })?;
        }
        let merger = Merger::new(sources, direction);
        let (skipped, ended) = (Vec::new(), false);
        Ok(Scan { merger, removed, range, direction, seq, skipped, dead: 0, ended })
    }

    /// Returns the next live key, and the result of `take` for its version.
    pub(super) fn next<T>(&mut self, take: impl Fn(&Merger) -> T) -> Option<Result<(Bytes, T)>> {
        if self.ended {
            return None;
        }
        let next = match self.direction {
            Direction::Forward => self.next_forward(take),
            Direction::Backward => self.next_backward(take),
        };
        self.ended = !matches!(next, Ok(Some(_)));
        next.transpose()
    }

    /// The newest removal of a key that this walk sees.
    fn newest_removal(&self, key: &[u8]) -> u64 {
        self.removed.iter().map(|ranges| ranges.newest(key, self.seq)).fold(0, u64::max)
    }

    fn next_forward<T>(&mut self, take: impl Fn(&Merger) -> T) -> Result<Option<(Bytes, T)>> {
        while self.merger.is_valid() {
            let key = self.merger.key();
            if self.range.end.as_ref().is_some_and(|end| key >= &end[..]) {
                return Ok(None);
            }
            if self.merger.seq() > self.seq {
                self.merger.advance()?;
                continue;
            }
            // The newest version that is seen; older ones follow.
            let lives = self.merger.is_put() && self.merger.seq() >= self.newest_removal(key);
            if lives {
                let (key, taken) = (self.merger.key_bytes(), take(&self.merger));
                while self.merger.is_valid() && self.merger.key() == &key[..] {
                    self.merger.advance()?;
                }
                return Ok(Some((key, taken)));
            }
            let mut skipped = std::mem::take(&mut self.skipped);
            skipped.clear();
            skipped.extend_from_slice(key);
            while self.merger.is_valid() && self.merger.key() == &skipped[..] {
                self.dead += 1;
                self.merger.advance()?;
            }
            self.skipped = skipped;
        }
        Ok(None)
    }

    fn next_backward<T>(&mut self, take: impl Fn(&Merger) -> T) -> Result<Option<(Bytes, T)>> {
        while self.merger.is_valid() {
            let key = self.merger.key_bytes();
            if key < self.range.start {
                return Ok(None);
            }
            // Versions arrive oldest first: the last visible one wins.
            let removed = self.newest_removal(&key);
            let mut newest = None;
            let mut versions = 0;
            while self.merger.is_valid() && self.merger.key() == &key[..] {
                versions += 1;
                let seq = self.merger.seq();
                if seq <= self.seq {
                    let lives = self.merger.is_put() && seq >= removed;
                    newest = lives.then(|| take(&self.merger));
                }
                self.merger.advance()?;
            }
            if let Some(taken) = newest {
                return Ok(Some((key, taken)));
            }
            self.dead += versions;
        }
        Ok(None)
    }
}
