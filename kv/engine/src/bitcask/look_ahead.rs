//! Overlaps the reads of a scan whose records lie apart: [`LookAhead`].
//!
//! Updates scatter the values of a range over the segments. The index knows where they are, so a scan that has to wait for
//! one first starts the reads of those that follow. Their number grows with the scan, since many end after a few keys.

use super::Shared;
use super::location::Location;
use crate::index::Cursor;

/// Maximum number of reads that one wait starts, and of their bytes.
const READS_MAX: usize = 64;
const BYTES_MAX: usize = 1 << 20;

/// Number of reads that a wait starts for each key that the scan has passed.
const GROWTH: usize = 4;

/// The progress of one scan.
#[derive(Debug, Default)]
pub(super) struct LookAhead {
    /// Number of keys that the scan has reached, and that of the last one whose read was started.
    reached: usize,
    started: usize,
}

impl LookAhead {
    /// Counts a key. Returns whether it follows another one.
    pub(super) fn step(&mut self) -> bool {
        self.reached += 1;
        self.reached > 1
    }

    /// Starts the reads of the next keys of the scan's cursor, unless they are under way.
    pub(super) fn before_wait(&mut self, shared: &Shared, cursor: &Cursor<Location>) {
        let count = READS_MAX.min(GROWTH * (self.reached - 1));
        if count == 0 || self.reached < self.started {
            return;
        }
        let (mut cursor, mut bytes) = (cursor.clone(), 0);
        self.started = self.reached;
        let mut start = |key: &[u8], seq, location: &Location| {
            bytes += location.value_len as usize;
            // The scan meets any error itself.
            bytes <= BYTES_MAX && shared.read_nowait(key, Some((seq, *location))).is_ok()
        };
        while self.started < self.reached + count && cursor.next(&mut start) == Some(true) {
            self.started += 1;
        }
    }
}
