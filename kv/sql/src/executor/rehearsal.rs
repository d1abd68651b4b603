//! Keys for the later tables of a join that runs once for each row of a [batch](super::ahead).
//!
//! Such a join, as in a correlated subquery, has few rows in each run, so its own batches save no round trip. The enclosing
//! batch therefore *rehearses* the join's left side for all its rows, on the pairs that it has fetched already, and fetches
//! the lookups of the right side together.
//!
//! A rehearsal leaves no trace: it takes no lock and fills no cache, and its warnings and errors are dropped.

use super::Executor;
use crate::codec::range::KeyRange;
use crate::datum::Value;
use crate::error::{Error, Result};
use crate::plan::{Plan, Scan, Slot};

/// Average number of rows of a left side from which the join's own batches are large enough.
const ROWS_MAX: usize = 16;

/// Result of a rehearsal.
pub(super) enum Rehearsed {
    /// The ranges of a number of lookups.
    Ranges(Vec<KeyRange>, usize),
    /// The left side has too many rows, or has effects.
    Useless,
    /// It has met an error, or needed something that is not in memory. The next batch may do better.
    Incomplete,
}

impl Executor<'_> {
    /// Runs `left` for some rows of these slots, and collects the ranges of a scan for each row that it produces.
    pub(super) fn rehearse(
        &mut self,
        (left, scan): (&Plan, &Scan),
        slots: &[Slot],
        rows: &[(Vec<Value>, Vec<Error>)],
    ) -> Result<Rehearsed> {
        if !left.may_run_ahead(self.slots.len()) {
            return Ok(Rehearsed::Useless);
        }
        let (profile, scanned, warnings) = (self.profile.take(), self.scanned, self.warnings.len());
        let (mut ranges, mut lookups) = (Vec::new(), 0);
        self.is_rehearsing = true;
        let is_whole = self.each(rows, |executor, (row, _)| {
            executor.restore(slots, row);
            executor.run(left, &mut |executor| {
                let own = executor.key_ranges(scan)?;
                lookups += own.len();
                ranges.extend(own);
                Ok(lookups <= ROWS_MAX * rows.len())
            })
        });
        (self.is_rehearsing, self.profile, self.scanned) = (false, profile, scanned);
        self.warnings.truncate(warnings);
        match is_whole {
            Ok(true) => Ok(Rehearsed::Ranges(ranges, lookups)),
            Ok(false) => Ok(Rehearsed::Useless),
            Err(error) if error.is_of_row() => Ok(Rehearsed::Incomplete),
            Err(error) => Err(error),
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
