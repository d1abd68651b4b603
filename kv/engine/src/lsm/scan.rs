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

/// Number of steps within one key after which a scan searches instead. A memtable keeps every version, so a counter can have a
/// million there; a table has only those that views need.
const STEPS_MAX: u64 = 4;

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
    /// The number of steps over versions of deleted keys.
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

    /// Moves on from a version, and counts that step. The next version may have the same key.
    #[inline]
    fn step(&mut self, steps: &mut u64) -> Result<()> {
        *steps += 1;
        if steps.is_multiple_of(STEPS_MAX) && self.merger.leap(self.seq) {
            return Ok(());
        }
        self.merger.advance()
    }

    fn next_forward<T>(&mut self, take: impl Fn(&Merger) -> T) -> Result<Option<(Bytes, T)>> {
        let mut too_new = 0;
        while self.merger.is_valid() {
            let key = self.merger.key();
            if self.range.end.as_ref().is_some_and(|end| key >= &end[..]) {
                return Ok(None);
            }
            if self.merger.seq() > self.seq {
                self.step(&mut too_new)?;
                continue;
            }
            let mut steps = 0;
            // The newest version that is seen; older ones follow.
            let lives = self.merger.is_put() && self.merger.seq() >= self.newest_removal(key);
            if lives {
                let (key, taken) = (self.merger.key_bytes(), take(&self.merger));
                while self.merger.is_valid() && self.merger.key() == &key[..] {
                    self.step(&mut steps)?;
                }
                return Ok(Some((key, taken)));
            }
            let mut skipped = std::mem::take(&mut self.skipped);
            skipped.clear();
            skipped.extend_from_slice(key);
            while self.merger.is_valid() && self.merger.key() == &skipped[..] {
                self.step(&mut steps)?;
            }
            self.dead += steps;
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
            let mut steps = 0;
            while self.merger.is_valid() && self.merger.key() == &key[..] {
                let seq = self.merger.seq();
                if seq <= self.seq {
                    let lives = self.merger.is_put() && seq >= removed;
                    newest = lives.then(|| take(&self.merger));
                }
                self.step(&mut steps)?;
            }
            if let Some(taken) = newest {
                return Ok(Some((key, taken)));
            }
            self.dead += steps;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use wal::MemFs;

    use super::*;
    use crate::lsm::{Options, open};
    use crate::{Batch, Durability, Engine};

    #[test]
    fn a_scan_leaps_over_the_versions_of_hot_keys() {
        let options = Options { background: false, ..Options::default() };
        let engine = open(Arc::new(MemFs::new()), "data", options).unwrap();
        let (mut model, mut moments) = (BTreeMap::new(), Vec::new());
        for number in 0..3000_u32 {
            let key = Bytes::from(vec![(number % 7 % (1 + number / 400)) as u8]);
            let (mut batch, value) = (Batch::new(), Bytes::from(number.to_string()));
            match number % 3 {
                0 => (batch.delete(Cf::Lock, key.clone()), model.remove(&key)),
                _ => (batch.put(Cf::Lock, key.clone(), value.clone()), model.insert(key, value)),
            };
            engine.write(batch, Durability::Never).unwrap();
            moments.push((engine.shared.version.load().mems[0].last_seq(), model.clone()));
            if number == 1500 {
                engine.rotate().unwrap();
            }
        }
        let (version, cache) = (engine.shared.version.load(), &engine.shared.cache);
        assert_eq!(version.mems.len(), 2);
        for (seq, model) in moments.into_iter().step_by(5) {
            for direction in [Direction::Forward, Direction::Backward] {
                let mut scan =
                    Scan::new(&version, cache, Cf::Lock, Range::all(), direction, seq).unwrap();
                let pairs = std::iter::from_fn(|| scan.next(|merger| merger.value().unwrap()));
                assert_eq!(pairs.collect::<Result<BTreeMap<_, _>>>().unwrap(), model, "at {seq}");
                assert!(scan.dead <= 7 * 4 * STEPS_MAX, "{} steps at {seq}", scan.dead);
            }
        }
    }
}
