//! Finds the segments whose hint and merge are worth postponing: [`Draining`] and [`Locked`].
//!
//! The records of a queue die soon after they are written, and in the same order. A merge that starts once half of such a
//! segment is dead copies the other half just before it dies too. A little later the segment is dropped without being read.
//!
//! The locks of a large transaction die in the same way, but only after all of them are written.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

/// Minimum time between two samples of a segment.
const WINDOW: Duration = Duration::from_secs(1);

/// A segment is draining while it loses more than one in this many of its live bytes per window.
const LOST_PART: u64 = 4;

/// Maximum number of postponed segments. It bounds the extra disk space, and what a start reads without hints.
const POSTPONED_MAX: usize = 3;

/// The time for which a segment of locks is postponed. Programs may keep lasting data in that column family.
const LOCKED_TIME: Duration = Duration::from_secs(120);

/// Maximum bytes of such segments, which a start would read without hints.
const LOCKED_BYTES_MAX: u64 = 1 << 30;

/// When each segment of locks was first seen.
#[derive(Debug, Default)]
pub(super) struct Locked(BTreeMap<NonZeroU32, Instant>);

/// The latest sample of each sealed segment. It reads no clock.
#[derive(Debug, Default)]
pub(super) struct Draining(BTreeMap<NonZeroU32, Sample>);

#[derive(Clone, Copy, Debug)]
struct Sample {
    time: Instant,
    live_bytes: u64,
    /// Whether the segment drained in the window before. A new one is assumed to.
    was_draining: bool,
}

impl Draining {
    /// Takes the live bytes of the sealed segments, oldest first. Returns the segments to postpone.
    pub(super) fn observe(
        &mut self,
        sealed: impl IntoIterator<Item = (NonZeroU32, u64)>,
        now: Instant,
    ) -> Vec<NonZeroU32> {
        let (before, mut postponed) = (std::mem::take(&mut self.0), Vec::new());
        for (id, live_bytes) in sealed {
            let current = |was_draining| Sample { time: now, live_bytes, was_draining };
            let last = before.get(&id).copied().unwrap_or(current(true));
            let is_draining =
                last.live_bytes.saturating_sub(live_bytes) > last.live_bytes / LOST_PART;
            let sample = if now - last.time < WINDOW { last } else { current(is_draining) };
            if (is_draining || sample.was_draining) && postponed.len() < POSTPONED_MAX {
                postponed.push(id);
            }
            self.0.insert(id, sample);
        }
        postponed
    }
}

impl Locked {
    /// Takes the sizes of the sealed segments that consist of locks, oldest first. Returns the segments to postpone.
    pub(super) fn observe(
        &mut self,
        sealed: impl IntoIterator<Item = (NonZeroU32, u64)>,
        now: Instant,
    ) -> Vec<NonZeroU32> {
        let (before, mut postponed, mut sum) = (std::mem::take(&mut self.0), Vec::new(), 0);
        for (id, bytes) in sealed {
            let since = before.get(&id).copied().unwrap_or(now);
            if now - since < LOCKED_TIME && sum + bytes <= LOCKED_BYTES_MAX {
                sum += bytes;
                postponed.push(id);
            }
            self.0.insert(id, since);
        }
        postponed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes one segment every half window. Returns `w` for each time that it waits, and `.` otherwise.
    fn waits(live_bytes: &[u64]) -> String {
        let (mut draining, start) = (Draining::default(), Instant::now());
        let step = |(live, step): (&u64, u32)| {
            let postponed = draining.observe([(NonZeroU32::MIN, *live)], start + WINDOW / 2 * step);
            if postponed.is_empty() { '.' } else { 'w' }
        };
        live_bytes.iter().zip(0..).map(step).collect()
    }

    #[test]
    fn a_segment_waits_while_it_is_new_or_drains_quickly() {
        assert_eq!(waits(&[100, 95, 90, 85, 80]), "ww...", "slow overwrites");
        assert_eq!(waits(&[100, 80, 60, 40, 20, 20, 20]), "wwwwww.", "a consumer that stops");
        assert_eq!(waits(&[100, 100, 100, 50, 40]), "ww.ww", "a consumer that starts late");
        assert_eq!(waits(&[0, 0, 0]), "ww.", "only tombstones");
    }

    #[test]
    fn only_a_few_segments_wait() {
        let ids = Vec::from_iter((1..10).filter_map(NonZeroU32::new));
        let postponed =
            Draining::default().observe(ids.iter().map(|id| (*id, 100)), Instant::now());
        assert_eq!(postponed, ids[..POSTPONED_MAX]);
    }

    #[test]
    fn locks_wait_for_a_limited_time_and_size() {
        let (mut locked, start) = (Locked::default(), Instant::now());
        let ids = Vec::from_iter((1..10).filter_map(NonZeroU32::new));
        let mut observe = |ids: &[NonZeroU32], after| {
            locked.observe(ids.iter().map(|id| (*id, LOCKED_BYTES_MAX / 4)), start + after)
        };
        assert_eq!(observe(&ids[..2], Duration::ZERO), ids[..2]);
        assert_eq!(observe(&ids, LOCKED_TIME / 2), ids[..4]);
        assert_eq!(observe(&ids, LOCKED_TIME), ids[2..6]);
        assert_eq!(observe(&ids, LOCKED_TIME * 2), []);
    }
}
