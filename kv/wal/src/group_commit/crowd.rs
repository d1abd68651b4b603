//! Whether a leader waits for more writers before it commits: [`Crowd`].
//!
//! Blocked writers come back just after a sync. Unless the leader yields to them, two halves of them alternate, each waiting for
//! the other's sync. But where other threads keep the cores busy, one yield lasts a time slice, which is longer than many syncs.

use std::time::Duration;

/// Minimum number of writers for which yielding pays off.
const WRITERS_MIN: usize = 4;

/// Duration from which a yield has lost a time slice, and the number of commits that then do without.
const SLOW_YIELD: Duration = Duration::from_millis(2);
const PAUSED_COMMITS: u32 = 1024;

/// An estimate of the writers that will want the next commit.
#[derive(Default)]
pub(super) struct Crowd {
    /// Number of batches once the blocked writers of the last group have come back.
    expected: usize,
    /// Number of commits until a leader yields again.
    pause: u32,
}

impl Crowd {
    /// Records a commit that releases `blocked` threads, with `queued` batches behind it. Submitted batches do not count:
    /// their owner has not waited, and one thread may have submitted them all.
    pub(super) fn committed(&mut self, blocked: usize, queued: usize) {
        self.expected = if blocked > 0 { blocked + queued } else { 0 };
        self.pause = self.pause.saturating_sub(1);
    }

    /// Whether a leader with `queued` batches should yield.
    pub(super) fn is_awaited(&self, queued: usize) -> bool {
        self.pause == 0 && self.expected >= WRITERS_MIN && queued < self.expected
    }

    /// Records the duration of a yield.
    pub(super) fn yielded(&mut self, time: Duration) {
        if time >= SLOW_YIELD {
            self.pause = PAUSED_COMMITS;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blocked_writers_are_awaited() {
        let mut crowd = Crowd::default();
        crowd.committed(3, 5);
        assert!(crowd.is_awaited(7) && !crowd.is_awaited(8));
        crowd.committed(0, 5);
        assert!(!crowd.is_awaited(1));
    }

    #[test]
    fn a_busy_machine_loses_few_time_slices() {
        for (time, yields) in [(SLOW_YIELD / 10, 10_000), (SLOW_YIELD * 2, 10)] {
            let mut crowd = Crowd::default();
            let yielded = (0..10_000).filter(|_| {
                crowd.committed(8, 0);
                crowd.is_awaited(1).then(|| crowd.yielded(time)).is_some()
            });
            assert_eq!(yielded.count(), yields);
        }
    }
}
