//! Walks over the keys of a range as they were at one moment.

use std::sync::Arc;

use bytes::Bytes;

use super::Shared;
use super::memtable::{GAP_STEPS_MIN, MemCursor};
use super::merger::Merger;
use super::ranges::Ranges;
use super::source::{LevelCursor, Source, Tables};
use super::table::{Blocks, TableCursor};
use super::version::{LEVELS, Version};
use crate::{Cf, Direction, Error, Range, Result, Visitor, Walk};

/// Number of steps within one key after which a scan searches instead. A memtable keeps every version, so a counter can have a
/// million there; a table has only those that views need.
const STEPS_MAX: u64 = 4;

/// Number of consecutive deleted keys after which a scan looks for a gap, again and again.
const LOOK_KEYS: u64 = 4;

/// Number of steps that a scan may take if it must not wait, and the further ones that it gets for each live key.
const NOWAIT_STEPS: u64 = 1024;
const NOWAIT_KEY_STEPS: u64 = 16;

/// A range scan. It ends after an error, since unreadable data may shadow readable data.
#[derive(Debug)]
pub(super) struct Scan<'a> {
    shared: &'a Shared,
    sources: Sources,
    blocks: Blocks,
    cf: Cf,
    range: Range,
    direction: Direction,
    seq: u64,
    /// The key that was looked at last, where it is not returned.
    skipped: Vec<u8>,
    run: Run,
    /// The number of steps over versions of deleted keys.
    dead: u64,
    /// The number of further steps after which it gives up.
    steps_left: u64,
    ended: bool,
}

/// The deleted keys since the last live one.
#[derive(Debug, Default)]
struct Run {
    keys: u64,
    /// The keys from the first look for a gap on, and the steps in them.
    span: std::ops::Range<Vec<u8>>,
    steps: u64,
}

/// The memtables and tables of a range.
#[derive(Debug)]
struct Sources {
    merger: Merger,
    /// The removed ranges of all that is read.
    removed: Vec<Arc<Ranges>>,
}

impl Sources {
    fn open(
        version: &Version,
        blocks: &Blocks,
        cf: Cf,
        range: &Range,
        direction: Direction,
    ) -> Result<Sources> {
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
                        LevelCursor::forward(tables, blocks.clone(), start, range.end.clone())?
                    }
                    Direction::Backward => {
                        LevelCursor::backward(tables, blocks.clone(), range.start.clone(), end)?
                    }
                }));
                continue;
            }
            tree.overlapping(level, start, end).map(Arc::clone).try_for_each(|table| {
                sources.push(Source::Table(match direction {
                    Direction::Forward => TableCursor::forward(table, blocks.clone(), start)?,
                    Direction::Backward => TableCursor::backward(table, blocks.clone(), end)?,
                }));
                Ok(())
            })?;
        }
        Ok(Sources { merger: Merger::new(sources, direction), removed })
    }
}

impl Drop for Scan<'_> {
    fn drop(&mut self) {
        if self.dead > 0 {
            self.shared.count_skipped(self.cf, self.dead);
        }
    }
}

impl<'a> Scan<'a> {
    /// A walk over a range as it was at `seq`, which a view must have registered.
    pub(super) fn new(shared: &'a Shared, walk: Walk, seq: u64) -> Result<Scan<'a>> {
        let Walk { cf, range, direction, may_block, .. } = walk;
        let blocks = Blocks { cache: Some(Arc::clone(&shared.cache)), may_wait: may_block };
        Ok(Scan {
            sources: Sources::open(&shared.version.load(), &blocks, cf, &range, direction)?,
            shared,
            blocks,
            cf,
            range,
            direction,
            seq,
            skipped: Vec::new(),
            run: Run::default(),
            dead: 0,
            steps_left: if may_block { u64::MAX } else { NOWAIT_STEPS },
            ended: false,
        })
    }

    /// Passes all pairs to a visitor, until it stops.
    pub(super) fn walk(mut self, visitor: &mut Visitor<'_>) -> Result<()> {
        if self.direction == Direction::Backward {
            return visitor.visit_all(std::iter::from_fn(|| self.next_pair()));
        }
        let mut key = Vec::new();
        while self.seek_live()? {
            self.end_run();
            let merger = &self.sources.merger;
            if !visitor.skips(merger.key()) && !merger.lend(|key, value| visitor.visit(key, value))
            {
                break;
            }
            merger.key().clone_into(&mut key);
            self.pass_versions(&key)?;
        }
        self.end_run();
        Ok(())
    }

    pub(super) fn next_pair(&mut self) -> Option<Result<(Bytes, Bytes)>> {
        self.next(|merger| merger.value().unwrap_or_default())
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
        if next.is_ok() {
            self.end_run();
        }
        self.ended = !matches!(next, Ok(Some(_)));
        next.transpose()
    }

    /// The newest removal of a key that this walk sees.
    fn newest_removal(&self, key: &[u8]) -> u64 {
        self.sources.removed.iter().map(|ranges| ranges.newest(key, self.seq)).fold(0, u64::max)
    }

    /// Moves on from a version, and counts that step. The next version may have the same key.
    #[inline]
    fn step(&mut self, steps: &mut u64) -> Result<()> {
        *steps += 1;
        self.steps_left = self.steps_left.checked_sub(1).ok_or_else(Error::would_block)?;
        if steps.is_multiple_of(STEPS_MAX) && self.sources.merger.leap(self.seq) {
            return Ok(());
        }
        self.sources.merger.advance()
    }

    /// Adds a deleted key to the run, and seeks past the gap that it is in.
    fn pass_deleted(&mut self, key: &[u8], steps: u64) -> Result<()> {
        let (Run { keys, span, .. }, is_forward) =
            (&mut self.run, self.direction == Direction::Forward);
        (self.dead, *keys) = (self.dead + steps, *keys + 1);
        if *keys < LOOK_KEYS {
            return Ok(());
        }
        if *keys == LOOK_KEYS || !is_forward {
            key.clone_into(&mut span.start);
        }
        if *keys == LOOK_KEYS || is_forward {
            key.clone_into(&mut span.end);
            span.end.push(0);
        }
        self.run.steps += steps;
        if self.run.keys.is_multiple_of(LOOK_KEYS) { self.skip_gap(key) } else { Ok(()) }
    }

    fn skip_gap(&mut self, key: &[u8]) -> Result<()> {
        let Scan { cf, direction, seq, .. } = *self;
        let version = self.shared.version.load();
        let Some(bound) = version.mems[0].beyond_gaps(cf, key, direction, seq) else {
            return Ok(());
        };
        match direction {
            Direction::Forward => (self.run.span.end, self.range.start) = (bound.to_vec(), bound),
            Direction::Backward => {
                (self.run.span.start, self.range.end) = (bound.to_vec(), Some(bound))
            }
        }
        self.sources = Sources::open(&version, &self.blocks, cf, &self.range, direction)?;
        Ok(())
    }

    /// Ends the run of deleted keys, at a live key or at the end of the range.
    #[inline]
    fn end_run(&mut self) {
        self.steps_left = self.steps_left.saturating_add(NOWAIT_KEY_STEPS);
        let Run { span, steps, .. } = &self.run;
        if *steps >= GAP_STEPS_MIN {
            let span = span.start.clone().into()..span.end.clone().into();
            self.shared.version.load().mems[0].note_gap(self.cf, &span, self.seq, *steps);
        }
        (self.run.keys, self.run.steps) = (0, 0);
    }

    fn next_forward<T>(&mut self, take: impl Fn(&Merger) -> T) -> Result<Option<(Bytes, T)>> {
        if !self.seek_live()? {
            return Ok(None);
        }
        let (key, taken) = (self.sources.merger.key_bytes(), take(&self.sources.merger));
        self.pass_versions(&key)?;
        Ok(Some((key, taken)))
    }

    /// Moves forward past the versions of the present key. Returns the number of steps.
    #[inline]
    fn pass_versions(&mut self, key: &[u8]) -> Result<u64> {
        let mut steps = 0;
        self.step(&mut steps)?;
        while self.sources.merger.is_valid() && self.sources.merger.key() == key {
            self.step(&mut steps)?;
        }
        Ok(steps)
    }

    /// Moves forward to the visible version of a live key. Returns whether the range has another one.
    #[inline]
    fn seek_live(&mut self) -> Result<bool> {
        let mut too_new = 0;
        while self.sources.merger.is_valid() {
            let key = self.sources.merger.key();
            if self.range.end.as_ref().is_some_and(|end| key >= &end[..]) {
                return Ok(false);
            }
            if self.sources.merger.seq() > self.seq {
                self.step(&mut too_new)?;
                continue;
            }
            // The newest version that is seen; older ones follow.
            let lives = self.sources.merger.is_put()
                && self.sources.merger.seq() >= self.newest_removal(key);
            if lives {
                return Ok(true);
            }
            let mut skipped = std::mem::take(&mut self.skipped);
            skipped.clear();
            skipped.extend_from_slice(key);
            let steps = self.pass_versions(&skipped)?;
            self.pass_deleted(&skipped, steps)?;
            self.skipped = skipped;
        }
        Ok(false)
    }

    fn next_backward<T>(&mut self, take: impl Fn(&Merger) -> T) -> Result<Option<(Bytes, T)>> {
        while self.sources.merger.is_valid() {
            let key = self.sources.merger.key_bytes();
            if key < self.range.start {
                return Ok(None);
            }
            // Versions arrive oldest first: the last visible one wins.
            let removed = self.newest_removal(&key);
            let mut newest = None;
            let mut steps = 0;
            while self.sources.merger.is_valid() && self.sources.merger.key() == &key[..] {
                let seq = self.sources.merger.seq();
                if seq <= self.seq {
                    let lives = self.sources.merger.is_put() && seq >= removed;
                    newest = lives.then(|| take(&self.sources.merger));
                }
                self.step(&mut steps)?;
            }
            if let Some(taken) = newest {
                return Ok(Some((key, taken)));
            }
            self.pass_deleted(&key, steps)?;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests;
