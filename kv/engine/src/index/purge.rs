//! Leaves that consist mostly of tombstones: [`PurgeQueue`].
//!
//! A tombstone goes when its leaf is copied again. No write returns to the leaves of a drained queue or a removed range, so
//! without a purge they would keep their memory, and every scan from the front would step over all of them.

use std::collections::BTreeSet;

/// Each write purges up to `STEP + backlog / STEP` leaves.
const STEP: usize = 32;

/// The leaves of one tree that are to be purged, each by the lowest key that it may hold.
#[derive(Debug, Default)]
pub(super) struct PurgeQueue {
    /// Takes no further leaves, so that it becomes due however many removals follow.
    closed: Generation,
    open: Generation,
}

#[derive(Debug, Default)]
struct Generation {
    lows: BTreeSet<Vec<u8>>,
    /// The newest write to these leaves.
    seq: u64,
}

impl PurgeQueue {
    pub(super) fn add(&mut self, low: &[u8], seq: u64) {
        self.open.lows.insert(low.to_vec());
        self.open.seq = seq;
    }

    /// Takes some leaves whose removed keys no reader at or after `oldest` sees.
    pub(super) fn take_due(&mut self, oldest: u64) -> Vec<Vec<u8>> {
        if self.closed.lows.is_empty() {
            std::mem::swap(&mut self.closed, &mut self.open);
        }
        let backlog = self.closed.lows.len() + self.open.lows.len();
        let count = if self.closed.seq <= oldest { STEP + backlog / STEP } else { 0 };
        std::iter::from_fn(|| self.closed.lows.pop_first()).take(count).collect()
    }
}
