//! Weighs what the cache saves against what it costs: [`Budget`].
//!
//! Costs are estimates of the CPU time of this server and the stores together, in which a request for one key counts as
//! [`REQUEST`]. Loads are paid from a credit, which is at first enough to fill the cache. Hits and misses refill it slowly. So when
//! nothing is read twice, loads soon add only one part in [`REQUEST`] to the work.

use std::sync::atomic::{AtomicI64, Ordering};

pub(super) type Cost = i64;

/// The cost of a request, which a hit saves.
pub(super) const REQUEST: Cost = 32;

/// The cost of a refresh, and of each key that it reports.
pub(super) const REFRESH: Cost = 40;
pub(super) const CHANGED_KEY: Cost = 2;

/// The cost of a load, beside its bytes.
const LOAD: Cost = 4 * REQUEST;

/// The part of a hit's saving that may be spent on loads.
const HIT_CREDIT: Cost = REQUEST / 4;

/// Maximum number of rows that a load reads on each side of a key.
const SIDE_ROWS_MAX: usize = 128;

/// The least credit at the start, so that a tiny cache can replace its blocks for a while.
const CREDIT_MIN: Cost = 1024 * REQUEST;

pub(super) struct Budget {
    pub(super) bytes_max: usize,
    /// Number of rows that a load reads on each side of a key.
    pub(super) side_rows: usize,
    credit: AtomicI64,
    credit_max: Cost,
    /// The number of misses until the next load.
    misses_left: AtomicI64,
}

impl Budget {
    pub(super) fn new(bytes_max: usize) -> Budget {
        let credit_max = CREDIT_MIN.max(2 * of_bytes(bytes_max));
        let side_rows = (bytes_max >> 14).clamp(1, SIDE_ROWS_MAX);
        Budget {
            bytes_max,
            side_rows,
            credit: AtomicI64::new(credit_max),
            credit_max,
            misses_left: AtomicI64::new(misses_per_load(side_rows)),
        }
    }

    /// Whether a number of reads per second is worth the write lease. A tiny cache, as in a simulation, needs fewer.
    pub(super) fn is_busy(&self, rate: u64) -> bool {
        2 * rate >= self.side_rows as u64
    }

    pub(super) fn note_hit(&self) {
        self.earn(HIT_CREDIT);
    }

    /// Counts a read of a key that is in no block. Returns whether its block should be loaded.
    pub(super) fn note_miss(&self) -> bool {
        self.earn(1);
        let is_due = self.misses_left.fetch_sub(1, Ordering::Relaxed) <= 1;
        is_due && self.credit.load(Ordering::Relaxed) > 0
    }

    pub(super) fn note_load(&self) {
        self.misses_left.store(misses_per_load(self.side_rows), Ordering::Relaxed);
        self.spend(LOAD);
    }

    /// Delays the next load, since a store has not told its changes. It may no longer lead, or be of an earlier release.
    pub(super) fn note_refusal(&self) {
        self.misses_left.store(16 * misses_per_load(self.side_rows), Ordering::Relaxed);
    }

    pub(super) fn spend(&self, cost: Cost) {
        self.credit.fetch_sub(cost, Ordering::Relaxed);
    }

    fn earn(&self, credit: Cost) {
        if self.credit.load(Ordering::Relaxed) < self.credit_max {
            self.credit.fetch_add(credit, Ordering::Relaxed);
        }
    }
}

/// Returns the number of misses between two loads. Sampling misses favours the keys that are read most often.
fn misses_per_load(side_rows: usize) -> i64 {
    side_rows.div_ceil(8) as i64
}

/// Returns the cost of a request for a number of rows.
pub(super) fn of_read(rows: usize) -> Cost {
    REQUEST + (rows / 2) as Cost
}

/// Returns the cost of reading and sending bytes.
pub(super) fn of_bytes(bytes: usize) -> Cost {
    (bytes / 128) as Cost
}

/// Returns the cost of loading a block.
pub(super) fn of_load(bytes: usize) -> Cost {
    LOAD + of_bytes(bytes)
}
