//! The time for which a scan may hold a thread: [`Turn`].
//!
//! A scan with a program ends after any row, and its client asks for the rest. So scans share the pool like processes share
//! a core: the more there are, the shorter their turns. A job then waits about as long behind a hundred scans as behind ten,
//! and rows that are slow to read make a piece shorter.

#![cfg_attr(not(feature = "pushdown"), expect(dead_code, reason = "programs are ignored"))]

use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::txn::pushdown::Reducer;

/// Time that the jobs of the pool divide among themselves.
const ROUND: Duration = Duration::from_millis(400);

/// Bounds of a turn. A shorter one would cost about as much as its request.
const TURN_MIN: Duration = Duration::from_millis(4);
const TURN_MAX: Duration = Duration::from_millis(50);

/// The turn on a thread that serves connections. Every piece of a long scan wastes it before it goes to the pool.
const QUICK_TURN: Duration = Duration::from_micros(200);

/// Number of rows between two looks at the clock.
const ROWS_PER_LOOK: usize = 32;

/// The turn of one job.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turn {
    end: Instant,
}

impl Turn {
    /// Begins the turn of one of the `jobs` that are queued or running.
    pub(super) fn among(jobs: usize) -> Turn {
        let share = ROUND / u32::try_from(jobs.max(1)).unwrap_or(u32::MAX);
        Turn { end: Instant::now() + share.clamp(TURN_MIN, TURN_MAX) }
    }

    /// Begins a turn on a thread that serves connections.
    pub(super) fn quick() -> Turn {
        Turn { end: Instant::now() + QUICK_TURN }
    }

    /// Returns a reducer that takes no more rows once the turn is over.
    pub(super) fn limit(self, reducer: &mut dyn Reducer) -> impl Reducer {
        Limited { reducer, end: self.end, rows: 0 }
    }
}

struct Limited<'a> {
    reducer: &'a mut dyn Reducer,
    end: Instant,
    rows: usize,
}

impl Reducer for Limited<'_> {
    fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.rows += 1;
        self.reducer.add(key, value)
            && (!self.rows.is_multiple_of(ROWS_PER_LOOK) || Instant::now() < self.end)
    }

    fn finish(&mut self) -> Vec<(Bytes, Bytes)> {
        self.reducer.finish()
    }

    fn ranges(&self) -> Option<Vec<Range<Bytes>>> {
        self.reducer.ranges()
    }

    fn needs_values(&self) -> bool {
        self.reducer.needs_values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts its rows, and wants 1,000 of them.
    struct Counting(usize);

    impl Reducer for Counting {
        fn add(&mut self, _: &[u8], _: &[u8]) -> bool {
            self.0 += 1;
            self.0 < 1000
        }

        fn finish(&mut self) -> Vec<(Bytes, Bytes)> {
            Vec::new()
        }
    }

    fn rows_until(end: Instant) -> usize {
        let mut counting = Counting(0);
        let mut limited = Turn { end }.limit(&mut counting);
        (0..2000).find(|_| !limited.add(b"key", b"value"));
        drop(limited);
        counting.0
    }

    #[test]
    fn a_scan_makes_progress_and_ends_with_its_turn() {
        assert_eq!(rows_until(Instant::now()), ROWS_PER_LOOK);
        assert_eq!(rows_until(Instant::now() + Duration::from_secs(3600)), 1000);
    }

    #[test]
    fn turns_shrink_as_the_queue_grows() {
        for (jobs, millis) in [(0, 50), (8, 50), (40, 10), (100_000, 4)] {
            let (before, turn) = (Instant::now(), Turn::among(jobs));
            let length = Duration::from_millis(millis);
            assert!((before + length..=Instant::now() + length).contains(&turn.end), "{jobs}");
        }
    }
}
