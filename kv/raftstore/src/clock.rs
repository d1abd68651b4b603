//! The time of a region: [`RegionClock`].
//!
//! The leader's clock decides at which time commands are executed, and what a read finds expired. The
//! time must neither go back nor jump when another store, whose clock shows something else, becomes
//! the leader. So every raft message tells the time of the region, and a new leader continues from
//! what it heard, at the speed of its own clock:
//!
//! ```text
//!  leader     time = own clock + offset ──── each message ───> follower   offset = time - own clock
//!                                                                 │
//!  next leader   time = own clock + offset   <────────────────────┘
//! ```
//!
//! Messages come late, so what is heard may be behind, and the highest difference to the own clock
//! counts. The offset then shrinks slowly, so that the time approaches the leader's clock.
//!
//! Invariants: the time of a leader never goes back. A time that a reader was told is known to a
//! majority (it was sent with the round that confirmed the read), and thus to the next leader, which
//! hears it with its votes.
//!
//! Only the first leader after a start of the whole cluster takes the time from its own clock, and not
//! even that if it is behind the last executed command.

/// Milliseconds in which an offset shrinks by one millisecond.
const SHRINK_MS: u64 = 100;

/// Part of the time that passes by which a leader and a follower may run apart: a 32nd. Beside the drift
/// of their clocks it covers two offsets that shrink.
const DRIFT: u64 = 32;

/// A difference between two clocks that shrinks by 10 ms a second, so that the one approaches the other
/// without a jump and never goes back.
#[derive(Clone, Copy, Debug, Default)]
pub struct Offset {
    ms: i64,
    /// When it was that much, in milliseconds by the approached clock or one of its speed.
    since: u64,
}

impl Offset {
    /// Creates an offset that is `ms` at the time `now`, in milliseconds.
    #[must_use]
    pub fn new(ms: i64, now: u64) -> Offset {
        Offset { ms, since: now }
    }

    /// Returns the offset at the time `now`, in milliseconds.
    #[must_use]
    pub fn at(self, now: u64) -> i64 {
        let left =
            self.ms.unsigned_abs().saturating_sub(now.saturating_sub(self.since) / SHRINK_MS);
        self.ms.signum() * i64::try_from(left).unwrap_or(i64::MAX)
    }
}

/// The time of a region, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RegionClock {
    /// The latest time that is known to have been reached.
    latest: u64,
    /// Region time minus this store's clock; `None` if not learned since startup.
    offset: Option<Offset>,
    /// Time of the last command in the engine.
    executed: u64,
}

impl RegionClock {
    /// Returns the time, given that of this store's clock.
    pub(crate) fn read(&self, own: u64) -> u64 {
        self.latest.max(own.saturating_add_signed(self.offset_at(own)))
    }

    fn offset_at(&self, own: u64) -> i64 {
        self.offset.map_or(0, |offset| offset.at(own))
    }

    /// Returns the time to tell other peers; 0 if this one does not know it.
    pub(crate) fn told(&self, own: u64) -> u64 {
        self.offset.map_or(0, |_| self.read(own))
    }

    /// Learns the time that another peer tells.
    pub(crate) fn heard(&mut self, time: u64, own: u64) {
        if time == 0 {
            return;
        }
        self.latest = self.latest.max(time);
        let drifted = |offset: Offset| {
            offset.ms.saturating_sub_unsigned(own.saturating_sub(offset.since) / DRIFT)
        };
        let known = self.offset.map_or(i64::MIN, drifted);
        self.offset = Some(Offset::new(time.checked_signed_diff(own).unwrap_or(0).max(known), own));
    }

    /// Begins to decide the time. It continues from the latest known one, also if this store's clock is
    /// behind.
    pub(crate) fn lead(&mut self, own: u64) {
        let behind = self.latest.checked_signed_diff(own).unwrap_or(0);
        let offset = self.offset_at(own).max(behind);
        self.offset = Some(Offset::new(offset, own));
    }

    /// Records the time of the last command in the engine.
    pub(crate) fn executed(&mut self, time: u64) {
        self.executed = self.executed.max(time);
        self.latest = self.latest.max(time);
    }

    /// Returns the time of the last command in the engine.
    pub(crate) fn last_executed(&self) -> u64 {
        self.executed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    #[test]
    fn a_new_leader_continues_whatever_its_own_clock_shows() {
        for own in [10 * HOUR, 9 * HOUR, 11 * HOUR] {
            let mut clock = RegionClock::default();
            clock.heard(10 * HOUR, own);
            clock.lead(own + 500);
            let time = clock.read(own + 500);
            assert!((10 * HOUR + 490..=10 * HOUR + 510).contains(&time), "{time}");
        }
    }

    #[test]
    fn a_leader_that_heard_no_other_since_its_start_learns_from_its_voters() {
        let mut clock = RegionClock::default();
        clock.executed(9 * HOUR);
        clock.heard(10 * HOUR, 11 * HOUR);
        clock.lead(11 * HOUR);
        assert_eq!(clock.read(11 * HOUR + 7), 10 * HOUR + 7);
    }

    #[test]
    fn a_message_that_comes_late_does_not_set_the_time_back() {
        let mut clock = RegionClock::default();
        clock.heard(9 * HOUR, 10 * HOUR);
        clock.heard(9 * HOUR + 1_000, 10 * HOUR + 3_000);
        clock.lead(10 * HOUR + 4_000);
        let time = clock.read(10 * HOUR + 4_000);
        assert!((9 * HOUR + 3_800..=9 * HOUR + 4_000).contains(&time), "{time}");
    }

    #[test]
    fn a_leader_approaches_its_own_clock_without_a_jump() {
        for own in [10 * HOUR - 300, 10 * HOUR + 300] {
            let mut clock = RegionClock::default();
            clock.heard(10 * HOUR, own);
            clock.lead(own);
            let mut before = clock.read(own);
            for after in (1_000..60_000).step_by(1_000) {
                let time = clock.read(own + after);
                assert!((990..=1_010).contains(&(time - before)), "{time} a second after {before}");
                before = time;
            }
            assert_eq!(clock.read(own + 60_000), own + 60_000);
        }
    }

    #[test]
    fn time_runs_on_from_the_last_command_after_a_start() {
        let mut clock = RegionClock::default();
        clock.executed(10 * HOUR);
        assert_eq!(clock.told(9 * HOUR), 0, "a clock of its own is no knowledge");
        clock.lead(9 * HOUR);
        assert_eq!(clock.read(9 * HOUR + 7), 10 * HOUR + 7);
    }
}
