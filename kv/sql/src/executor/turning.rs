//! Runs a scan whose later columns have the [opposite direction](Scan::turn). Indexes store all columns ascending.
//!
//! Keys that are equal in the first columns are *ties*. Those within a page are reversed in memory. Ties that fill a page are read from
//! their other end, so a queue with a few priorities costs one more request than a plain scan, however long it is.

use bytes::Bytes;

use super::leap::prefix_of;
use super::scan::FETCH_ROWS;
use super::{Consumer, Executor};
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::plan::Scan;
use crate::store::Cursor;

/// Pairs of the first page beyond those that are expected, which show where the last ties end.
const SPARE_PAIRS: usize = 4;

impl<'a> Executor<'a> {
    pub(super) fn scan_turning(
        &mut self,
        (scan, columns): (&Scan, usize),
        mut ranges: Vec<KeyRange>,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        if scan.is_reverse {
            ranges.reverse();
        }
        let mut count = scan.expected.unwrap_or(FETCH_ROWS).min(FETCH_ROWS) + SPARE_PAIRS;
        for mut range in ranges {
            while range.start < range.end {
                let (pairs, has_more) =
                    self.first_pairs(scan, range.clone(), scan.is_reverse, count)?;
                count = FETCH_ROWS.min(4 * count);
                let grouped =
                    pairs.iter().map(|pair| Ok((prefix_of(scan, columns, &pair.0)?, pair)));
                let grouped: Vec<_> = grouped.collect::<Result<_>>()?;
                let mut runs = grouped.chunk_by(|a, b| a.0 == b.0);
                let unfinished = has_more.then(|| runs.next_back()).flatten();
                let ordered: Vec<_> =
                    runs.flat_map(|run| run.iter().rev().map(|it| it.1.clone())).collect();
                if !self.produce_all(scan, &ordered, consume)? {
                    return Ok(false);
                }
                let Some(run) = unfinished else { break };
                let (ties, is_long) =
                    (KeyRange::with_prefix(run[0].0.to_vec()), ordered.is_empty());
                if is_long && !self.scan_ties(scan, ties.clone(), consume)? {
                    return Ok(false);
                }
                match scan.is_reverse {
                    true => range.end = if is_long { ties.start } else { ties.end },
                    false => range.start = if is_long { ties.end } else { ties.start },
                }
            }
        }
        Ok(true)
    }

    /// Produces all pairs of such a scan, which are given in the order of its first columns.
    pub(super) fn produce_turning(
        &mut self,
        (scan, columns): (&Scan, usize),
        mut pairs: Vec<(Bytes, Bytes)>,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut rest = &mut pairs[..];
        while let Some((first, _)) = rest.first() {
            let prefix = prefix_of(scan, columns, first)?;
            let count = rest.iter().take_while(|it| it.0.starts_with(prefix)).count();
            let ties;
            (ties, rest) = rest.split_at_mut(count);
            ties.reverse();
        }
        self.produce_all(scan, &pairs, consume)
    }

    fn scan_ties(
        &mut self,
        scan: &Scan,
        ties: KeyRange,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut cursor = Cursor::new(ties, !scan.is_reverse, scan.expected);
        while let Some(pairs) = cursor.next_page(self.txn()?)? {
            if !self.produce_all(scan, &pairs, consume)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
