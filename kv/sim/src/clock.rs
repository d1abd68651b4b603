//! A store's clocks, with offset, drift, jumps and pauses.

use crate::queue::Micros;

/// The clocks of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// The wall clock reading at time 0.
    pub offset: Micros,
    /// Drift in parts per million; negative means slow.
    pub drift_ppm: i64,
    /// Sum of all wall clock adjustments.
    pub set_by: i64,
    /// Total time for which all clocks were stopped, as in a paused virtual machine.
    pub stood: Micros,
}

/// Readings of the clocks of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// The wall clock, which can be set.
    pub wall: Micros,
    /// The monotonic clock.
    pub running: Micros,
}

impl Clock {
    /// Reads the clocks.
    #[must_use]
    pub fn read(self, now: Micros) -> Shown {
        let running = self.scale(now, self.drift_ppm).saturating_sub(self.stood);
        let wall = self.offset.saturating_add(running).saturating_add_signed(self.set_by);
        Shown { wall, running }
    }

    /// Converts a duration on this clock to simulated time.
    #[must_use]
    pub fn lasts(self, by_clock: Micros) -> Micros {
        self.scale(by_clock, -self.drift_ppm).max(1)
    }

    fn scale(self, micros: Micros, ppm: i64) -> Micros {
        let more = i128::from(micros) * i128::from(ppm) / 1_000_000;
        u64::try_from(i128::from(micros) + more).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_clock_ticks_sooner() {
        let clock = Clock { offset: 7, drift_ppm: 100_000, ..Clock::default() };
        assert_eq!((clock.read(1_000).wall, clock.lasts(1_000)), (1_107, 900));
        let slow = Clock { drift_ppm: -100_000, ..Clock::default() };
        assert_eq!((slow.read(1_000).wall, slow.lasts(1_000)), (900, 1_100));
    }

    #[test]
    fn only_the_wall_clock_is_set_and_all_stand_still() {
        let clock = Clock { offset: 10_000, set_by: -500, stood: 100, ..Clock::default() };
        assert_eq!(clock.read(1_000), Shown { wall: 10_400, running: 900 });
    }
}
