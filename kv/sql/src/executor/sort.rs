//! `ORDER BY` and `DISTINCT`.

use foldhash::{HashSet, HashSetExt};

use super::sorter::Sorter;
use super::{Consumer, Executor};
use crate::error::Result;
use crate::plan::{Plan, Slot, SortKey};

/// The keys that `DISTINCT` has seen take this part of a statement's memory.
const SEEN_SHARE: usize = 4;

impl<'a> Executor<'a> {
    /// Returns a sorter of which only the first `limit` rows are needed.
    pub(super) fn sorter(&self, limit: Option<usize>) -> Sorter {
        Sorter::new(&self.resources.store.temp, &self.memory, limit)
    }

    /// Sorts stably. Rows after the first `limit` may be left out.
    pub(super) fn sort(
        &mut self,
        input: &Plan,
        keys: &[SortKey],
        limit: Option<usize>,
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut sorter = self.sorter(limit);
        self.for_each_evaluating(input, keys.iter().map(|it| &it.expr), |executor| {
            let key = executor.sort_key(keys)?;
            if sorter.wants(&key) { sorter.add(key, executor.save(kept)) } else { Ok(()) }
        })?;
        self.produce_sorted(sorter, kept, consume)
    }

    /// Produces the first of equal rows, in the order of the input. Once the memory is full, the rows that are not known
    /// yet are sorted to find their duplicates, and then back into their order.
    pub(super) fn distinct(
        &mut self,
        input: &Plan,
        slots: &[Slot],
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (mut seen, mut memory) = (HashSet::new(), self.memory.sibling());
        let (mut later, mut count) = (self.sorter(None), 0_u64);
        let wants_more = self.run(input, &mut |executor| {
            let key = executor.key_of(slots);
            if count == 0 && !memory.is_beyond(SEEN_SHARE) {
                let bytes = key.capacity();
                return Ok(!seen.insert(key) || memory.add(bytes).and_then(|()| consume(executor))?);
            }
            if !seen.contains(&key) {
                count += 1;
                let mut row = executor.save(kept);
                row.push(count.into());
                later.add(key, row)?;
            }
            Ok(true)
        })?;
        if !wants_more || count == 0 {
            return Ok(wants_more);
        }
        drop((seen, memory));
        let (mut firsts, mut previous) = (self.sorter(None), None);
        self.each(later.finish()?, |_, keyed| {
            let (key, mut row) = keyed?;
            if previous.as_ref() != Some(&key) {
                let number = row.pop().unwrap_or_default().to_i64();
                firsts.add(number.to_be_bytes().into(), row)?;
            }
            previous = Some(key);
            Ok(true)
        })?;
        self.produce_sorted(firsts, kept, consume)
    }

    pub(super) fn produce_sorted(
        &mut self,
        sorter: Sorter,
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        self.each(sorter.finish()?, |executor, keyed| {
            executor.fill(kept, keyed?.1);
            consume(executor)
        })
    }
}
