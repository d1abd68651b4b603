//! The pages far back in a list: a scan with an [offset](Scan::offset) counts keys, and reads only the rows after them.

use super::{Consumer, Executor};
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::plan::Scan;
use crate::store::Cursor;

impl<'a> Executor<'a> {
    /// Produces the rows in some sorted ranges, except for the first ones.
    pub(super) fn scan_from_offset(
        &mut self,
        scan: &Scan,
        ranges: Vec<KeyRange>,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        // Only its row tells whether the transaction's writes have outdated a key.
        if self.has_written_rows(&scan.source)? {
            let mut seen = 0;
            return self.scan_ranges(scan, ranges, &mut |executor| {
                seen += 1;
                Ok(seen <= scan.offset || consume(executor)?)
            });
        }
        let Some(last) = self.last_skipped_key(scan, ranges.clone())? else { return Ok(true) };
        let after = [&last[..], &[0]].concat();
        let trim = |KeyRange { start, end }| match scan.is_reverse {
            true => KeyRange { start, end: end.min(last.clone()) },
            false => KeyRange { start: start.max(after.clone()), end },
        };
        let rest: Vec<KeyRange> =
            ranges.into_iter().map(trim).filter(|it| it.start < it.end).collect();
        Ok(rest.is_empty() || self.scan_ranges(scan, rest, consume)?)
    }

    /// Returns the last key within the offset of a scan; `None` if its ranges have fewer.
    fn last_skipped_key(
        &mut self,
        scan: &Scan,
        mut ranges: Vec<KeyRange>,
    ) -> Result<Option<Vec<u8>>> {
        if scan.is_reverse {
            ranges.reverse();
        }
        let mut cursor = Cursor::over(ranges, scan.is_reverse, Some(scan.offset));
        self.keyed_program(Some(Vec::new())).into_iter().for_each(|it| cursor.push_down(it));
        cursor.share_requests(true);
        let mut left = scan.offset;
        while let Some(pairs) = self.next_page(&mut cursor)? {
            self.work(pairs.len())?;
            self.scanned += pairs.len();
            if let Some((key, _)) = pairs.get(left - 1) {
                return Ok(Some(key.to_vec()));
            }
            left -= pairs.len();
        }
        Ok(None)
    }
}
