//! The clock of a store, by which keys expire: [`SteadyClock`], the wall clock without its jumps.
//!
//! A time to live is a length of time. The wall clock is set now and then, and may be wrong for a while;
//! were it followed at once, a clock that is an hour ahead for a second would end all keys that have less
//! than an hour left, and one that is set back would let them live longer. So this clock runs with
//! the time that passes, and approaches the wall clock slowly after a jump:
//!
//! ```text
//!  wall clock    ────┐  ┌───────      a jump, and back
//!                    └──┘
//!  steady clock  ───────────────
//! ```
//!
//! Without jumps it shows what the wall clock shows. Times of day that clients name (`EXPIREAT`) refer
//! to the wall clock; the node converts them by the difference of the two.

use proto::outcome::Time;
use raftstore::Offset;

/// Largest change of the wall clock against the time that passed, between two readings, that is followed
/// at once: it is normal for a clock that is kept right.
const FOLLOWED_MS: i64 = 100;

/// Difference between a clock and the wall clock up to which a time of day needs no conversion.
const CONVERTED_FROM_MS: i64 = 1000;

/// A reading of the system's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The wall clock.
    pub wall: Time,
    /// Monotonic milliseconds since an arbitrary origin. Includes time in suspend, if the system reports it.
    pub running_ms: u64,
}

/// The wall clock without its jumps. It never goes back.
#[derive(Clone, Debug, Default)]
pub struct SteadyClock {
    last: Option<Reading>,
    /// Offset by which it is ahead of the wall clock.
    ahead: Offset,
    latest: Time,
}

impl SteadyClock {
    /// Returns the time at a reading.
    pub fn read(&mut self, reading: Reading) -> Time {
        let Reading { wall, running_ms } = reading;
        let last = self.last.replace(reading).unwrap_or(reading);
        let passed = |now: u64, before: u64| now.checked_signed_diff(before).unwrap_or(0);
        let jump = passed(wall.0, last.wall.0) - passed(running_ms, last.running_ms);
        if jump.abs() > FOLLOWED_MS {
            self.ahead = Offset::new(self.ahead.at(running_ms).saturating_sub(jump), running_ms);
        }
        let now = Time(wall.0.saturating_add_signed(self.ahead.at(running_ms)));
        self.latest = self.latest.max(now);
        self.latest
    }

    /// Returns how much it is ahead of the wall clock, in milliseconds; negative if it is behind.
    #[must_use]
    pub fn ahead_ms(&self) -> i64 {
        self.last.map_or(0, |last| self.ahead.at(last.running_ms))
    }
}

/// Returns by how much a time of day is later by a clock that is ahead of the wall clock by so much: 0 for
/// the small differences that are normal, so that clients read back the time that they wrote.
pub(crate) fn conversion_ms(ahead_ms: i64) -> i64 {
    if ahead_ms.abs() < CONVERTED_FROM_MS { 0 } else { ahead_ms }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_700_000_000_000;

    /// Reads a clock `after_ms` after the start, while the wall clock is `ahead_ms` ahead.
    fn read(clock: &mut SteadyClock, after_ms: u64, ahead_ms: i64) -> u64 {
        let wall = Time((START + after_ms).saturating_add_signed(ahead_ms));
        clock.read(Reading { wall, running_ms: 5_000_000 + after_ms }).0 - START
    }

    #[test]
    fn without_jumps_it_is_the_wall_clock() {
        let mut clock = SteadyClock::default();
        for ms in 0..100_000 {
            // It is corrected by a thousandth.
            let ahead = ms as i64 / 1000;
            assert_eq!(read(&mut clock, ms, ahead), ms + ahead as u64);
        }
        assert_eq!(clock.ahead_ms(), 0);
    }

    #[test]
    fn a_jump_that_is_taken_back_leaves_no_trace() {
        for jump in [3_600_000, -3_600_000, 660_000, 1_500] {
            let mut clock = SteadyClock::default();
            assert_eq!(read(&mut clock, 0, 0), 0);
            for ms in 1..2_000 {
                let shown = read(&mut clock, ms, jump);
                assert!(shown.abs_diff(ms) <= 20, "{shown} after {ms} ms, with a jump by {jump}");
            }
            let shown = read(&mut clock, 2_000, 0);
            assert!(shown.abs_diff(2_000) <= 20 && clock.ahead_ms().abs() <= 20, "{clock:?}");
        }
    }

    #[test]
    fn it_approaches_a_clock_that_was_set_right_and_never_goes_back() {
        for jump in [5_000, -5_000] {
            let (mut clock, mut latest) = (SteadyClock::default(), 0);
            for ms in (0..600_000).step_by(10) {
                let shown = read(&mut clock, ms, if ms > 0 { jump } else { 0 });
                assert!(shown >= latest, "{shown} after {latest}");
                latest = shown;
            }
            assert_eq!(clock.ahead_ms(), 0);
        }
    }

    #[test]
    fn the_time_of_a_suspended_machine_counts() {
        let mut clock = SteadyClock::default();
        read(&mut clock, 0, 0);
        assert_eq!(read(&mut clock, 3_600_000, 0), 3_600_000);
    }
}
