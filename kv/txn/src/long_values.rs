//! Overlaps the reads of a scan whose values are too long for their records: [`LongValues`].
//!
//! A scan gets each of them by its key, and updates scatter them over the disk. Where the engine's index is in memory, the scan
//! therefore starts the reads of the keys ahead of it. An engine with sorted files finds neighbours in one block anyway.

use engine::{Cf, Direction, Lookup, Range, View};

use crate::versions::{beyond, key_of};

/// Maximum number of reads that are started at once, and of their bytes.
const READS_MAX: usize = 64;
const BYTES_MAX: u64 = 1 << 20;

/// Number of reads that are started for each value that the scan has passed, since many scans end after a few.
const GROWTH: usize = 4;

/// Maximum number of versions that are passed to find the keys of those reads.
const VERSIONS_MAX: usize = 8 * READS_MAX;

/// After this many cached values in a row, the next ones are taken to be cached too: at most [`TRUSTED_MAX`].
const SAMPLES: usize = 4;
const TRUSTED_MAX: usize = 256;

/// The progress of one scan.
pub(crate) struct LongValues<'a> {
    view: &'a dyn View,
    range: Range,
    direction: Direction,
    /// Number of long values that the scan has reached, and the one at which it looks ahead next.
    reached: usize,
    due: usize,
}

impl<'a> LongValues<'a> {
    /// Follows a scan over a range of encoded keys.
    pub(crate) fn new(view: &'a dyn View, range: Range, direction: Direction) -> LongValues<'a> {
        let due = if view.starts_reads() { 2 } else { usize::MAX };
        LongValues { view, range, direction, reached: 0, due }
    }

    /// Records that the scan is about to read the value of an encoded key. The scan meets any error itself.
    pub(crate) fn reach(&mut self, key: &[u8]) {
        self.reached += 1;
        if self.reached >= self.due {
            self.due = self.look_ahead(key).map_or(usize::MAX, |count| self.reached + count);
        }
    }

    /// Starts reads, and returns the number of values after which to do so again; `None` if the engine has no use for it.
    fn look_ahead(&self, key: &[u8]) -> Option<usize> {
        let rest = beyond(key, &self.range, self.direction);
        let versions = self.view.indexed_sizes(Cf::Default, rest, self.direction)?;
        let mut versions = versions.take(VERSIONS_MAX).map_while(Result::ok).peekable();
        let (mut count, mut bytes, mut is_cold) = (0, 0, false);
        while count < READS_MAX.min(GROWTH * (self.reached - 1))
            && let Some(mut newest) = versions.next()
        {
            while let Some(other) = versions.next_if(|it| key_of(&it.0) == key_of(&newest.0)) {
                newest = newest.min(other);
            }
            bytes += newest.1;
            if bytes > BYTES_MAX {
                break;
            }
            count += 1;
            is_cold |= matches!(self.view.get_nowait(Cf::Default, &newest.0), Ok(Lookup::MayBlock));
            if count == SAMPLES && !is_cold {
                return Some(TRUSTED_MAX.min(GROWTH * self.reached));
            }
        }
        Some(count + 1)
    }
}
