//! Ids of regions and peers, each given out once.
//!
//! The leader takes them from a reserve whose end is durable, so that most requests need no save.

use crate::saving::Saving;

/// Largest number of ids in one request.
pub(crate) const COUNT_MAX: u32 = 10_000;

/// Number of ids that are reserved beyond those that are wanted.
const RESERVE: u64 = 20_000;

/// The ids of one leadership.
#[derive(Debug)]
pub(crate) struct Ids {
    next: u64,
}

impl Ids {
    /// Begins after all ids that earlier leaders may have given out.
    pub(crate) fn new(saving: &Saving) -> Ids {
        Ids { next: saving.state().ids_end }
    }

    /// Takes up to `count` new ids, and returns the first one and their number. The answer that names them has to go
    /// through [`Saving::answer`], since their reserve may not be durable yet.
    pub(crate) fn take(&mut self, count: u32, saving: &mut Saving) -> (u64, u32) {
        let count = count.min(COUNT_MAX);
        let first = self.next;
        self.next += u64::from(count);
        // More is reserved while half is left, so that few requests wait for it.
        if self.next + RESERVE / 2 > saving.state().ids_end {
            saving.change().ids_end = self.next + RESERVE;
        }
        (first, count)
    }
}
