//! Keys for the joins and subqueries within a plan that runs once for each row of a [batch](super::ahead).
//!
//! Such a plan, as that of a correlated subquery, has few rows in each run, so its own batches save no round trip. The
//! enclosing batch therefore *rehearses* what leads to a lookup for all its rows, on the pairs that it has fetched already,
//! and fetches the keys together. So each level of nesting takes its round trips once.
//!
//! A rehearsal leaves no trace: it takes no lock, and its cached rows, warnings and errors are dropped.

use std::collections::hash_map::Entry;

use foldhash::{HashMap, HashMapExt};

use super::fetched::Needs;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Error, Result};
use crate::plan::{Lookup, Plan, Slot};

/// Average number of rows of a left side from which the join's own batches are large enough.
const ROWS_MAX: usize = 64;

/// Result of a rehearsal.
pub(super) enum Rehearsed {
    /// The reads of a number of lookups.
    Needs(Needs, usize),
    /// The left side has too many rows, or has effects.
    Useless,
    /// It has met an error, or needed something that is not in memory. The next batch may do better.
    Incomplete,
}

impl<'a> Executor<'a> {
    /// Collects the reads that a lookup is going to make for some rows of these slots. Rows that would make the same
    /// ones are rehearsed once.
    pub(super) fn rehearse<'r>(
        &mut self,
        lookup @ Lookup { lefts, scan, .. }: &Lookup<'_>,
        slots: &[Slot],
        rows: impl ExactSizeIterator<Item = &'r [Value]>,
    ) -> Result<Rehearsed> {
        if !lefts.iter().all(|it| it.may_run_ahead(self.slots.len())) {
            return Ok(Rehearsed::Useless);
        }
        let (profile, scanned, warnings) = (self.profile.take(), self.scanned, self.warnings.len());
        let (mut needs, mut lookups, lookups_max) = (self.no_needs(scan), 0, ROWS_MAX * rows.len());
        // The number of lookups of a row, by its values in the slots that lead to them.
        let (is_read, mut counts) = (lookup.read_slots(self.slots.len()), HashMap::new());
        self.is_rehearsing = true;
        let is_whole = self.each(rows, |executor, row| {
            let read = row.iter().zip(slots).filter(|(_, slot)| is_read[**slot]);
            match counts.entry(key::transient(read.map(|it| it.0))) {
                Entry::Occupied(count) => lookups += count.get(),
                Entry::Vacant(count) => {
                    let before = lookups;
                    executor.restore(slots, row);
                    executor.run_nested(lefts, &mut |executor| {
                        lookups += executor.add_needs(scan, &mut needs)?;
                        Ok(lookups <= lookups_max)
                    })?;
                    count.insert(lookups - before);
                }
            }
            Ok(lookups <= lookups_max)
        });
        (self.is_rehearsing, self.profile, self.scanned) = (false, profile, scanned);
        self.warnings.truncate(warnings);
        self.tables.retain(|_, it| !it.is_rehearsed);
        match is_whole {
            Ok(true) => Ok(Rehearsed::Needs(needs, lookups)),
            Ok(false) => Ok(Rehearsed::Useless),
            Err(error) if error.is_of_row() => Ok(Rehearsed::Incomplete),
            Err(error) => Err(error),
        }
    }

    /// Runs each plan for each row of the one before it.
    fn run_nested(&mut self, plans: &[&Plan], consume: Consumer<'_, 'a>) -> Result<bool> {
        match plans {
            [] => consume(self),
            [first, rest @ ..] => self.run(first, &mut |it| it.run_nested(rest, consume)),
        }
    }

    /// Ends a rehearsal before work that only a real run may do.
    pub(super) fn end_rehearsal(&self) -> Result<()> {
        match self.is_rehearsing {
            true => Err(Error::unsupported("this operator in a rehearsal")),
            false => Ok(()),
        }
    }
}
