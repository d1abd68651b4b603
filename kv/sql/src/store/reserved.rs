//! The values of a [counter](super::counter) that this server has reserved: [`Batch`].

use std::ops::Range;
use std::sync::Arc;

use client::Timestamp;

/// Its lock is held during a reservation, so it must not block the thread.
pub(super) type SharedBatch = tokio::sync::Mutex<Batch>;

/// Values that no other server generates: from `start` to before `end`.
#[derive(Clone, Copy, Default)]
pub(super) struct Batch {
    pub(super) start: i128,
    /// The next value to be generated; above `end` once the floor has passed the batch.
    pub(super) next: i128,
    pub(super) end: i128,
    /// The stored floor is at least this.
    pub(super) floor: i128,
    /// The latest snapshot in which the floor was read.
    pub(super) followed: Timestamp,
    /// The greatest value that a statement of this server has given explicitly.
    pub(super) given: i128,
}

/// Values that a run of a statement has taken from a batch.
pub(super) struct Generated {
    pub(super) batch: Arc<SharedBatch>,
    pub(super) values: Range<i128>,
}

impl Generated {
    /// Lets the next run take the same values, unless others were taken or given meanwhile. Nothing of this run may be committed.
    pub(super) fn give_back(self) {
        if let Ok(mut batch) = self.batch.try_lock()
            && batch.next == self.values.end
            && self.values.start > batch.floor.max(batch.given).max(batch.start - 1)
        {
            batch.next = self.values.start;
        }
    }
}
