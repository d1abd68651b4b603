//! Runs a scan that [leaps](Leap) over the inside of each group.
//!
//! It reads a short page, and continues after the group in which that ends. Pages grow while they hold several groups,
//! so that outdated statistics cannot make it much slower than a plain scan.

use bytes::Bytes;

use super::scan::FETCH_ROWS;
use super::{Consumer, Executor};
use crate::codec::range::{KeyRange, successor};
use crate::codec::{entry, key};
use crate::error::{Error, Result};
use crate::plan::{Leap, Scan};
use crate::store::Cursor;

const PAGE_MIN: usize = 4;

type Pairs = Vec<(Bytes, Bytes)>;

impl<'a> Executor<'a> {
    pub(super) fn leap(
        &mut self,
        (scan, leap): (&Scan, Leap),
        ranges: Vec<KeyRange>,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (mut found, mut count) = (Pairs::new(), PAGE_MIN);
        for mut range in ranges {
            while range.start < range.end {
                let (pairs, has_more) = self.first_pairs(scan, range.clone(), false, count)?;
                let grouped = pairs.iter().map(|pair| Ok((group_of(scan, leap, &pair.0)?, pair)));
                let grouped: Vec<_> = grouped.collect::<Result<_>>()?;
                for run in grouped.chunk_by(|a, b| a.0 == b.0) {
                    found.push(run[0].1.clone());
                    found
                        .extend(run[1..].last().filter(|_| leap.needs_last).map(|it| it.1.clone()));
                }
                let Some((group, (last, _))) = grouped.last().filter(|_| has_more) else { break };
                count = if grouped[0].0 == *group { PAGE_MIN } else { FETCH_ROWS.min(4 * count) };
                range.start = successor(group.to_vec());
                if leap.needs_last {
                    let end = range.start.as_slice().min(&range.end).to_vec();
                    let rest = KeyRange { start: [last, &[0][..]].concat(), end };
                    found.extend(self.first_pairs(scan, rest, true, 1)?.0);
                }
                if found.len() >= FETCH_ROWS
                    && !self.produce_all(scan, &std::mem::take(&mut found), consume)?
                {
                    return Ok(false);
                }
            }
        }
        self.produce_all(scan, &found, consume)
    }

    /// Returns the first page of a range that has any pairs, and whether more may follow.
    pub(super) fn first_pairs(
        &mut self,
        scan: &Scan,
        range: KeyRange,
        is_reverse: bool,
        count: usize,
    ) -> Result<(Pairs, bool)> {
        let mut cursor = Cursor::new(range, is_reverse, Some(count));
        while let Some(page) = cursor.next_page(self.txn()?)? {
            let mut pairs = Pairs::new();
            for pair in page {
                if !self.is_outdated(scan, &pair)? {
                    pairs.push(pair);
                }
            }
            if !pairs.is_empty() {
                return Ok((pairs, cursor.has_more()));
            }
        }
        Ok((Pairs::new(), false))
    }
}

/// Returns the prefix that a key shares with its group. The keys whose extreme column is null are a group of their own.
fn group_of<'k>(scan: &Scan, leap: Leap, key: &'k [u8]) -> Result<&'k [u8]> {
    let shared = prefix_of(scan, leap.columns, key)?.len();
    let is_null = leap.has_extreme && entry::begins_with_null(&key[shared..]);
    Ok(&key[..shared + usize::from(is_null)])
}

/// Returns a key of a scan up to the end of its first columns.
pub(super) fn prefix_of<'k>(scan: &Scan, columns: usize, key: &'k [u8]) -> Result<&'k [u8]> {
    let start = if scan.index.is_some() { key::INDEX_PREFIX_BYTES } else { key::ROW_PREFIX_BYTES };
    let mut rest = key.get(start..).unwrap_or_default();
    for _ in 0..columns {
        entry::take(&mut rest)
            .ok_or_else(|| Error::corrupt(&format!("a key of '{}'", scan.source.table.name)))?;
    }
    Ok(&key[..key.len() - rest.len()])
}
