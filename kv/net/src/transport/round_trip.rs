//! The time that another node takes to answer: [`RoundTrip`].
//!
//! The caller of a connection echoes each keep-alive of the callee, ahead of its queued messages. So a sample includes the
//! delays of the network and of scheduling both processes, but not the time in a lane.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The word in the agent of a node that echoes keep-alives, and accepts their echoes. A greeting for bulk data lacks it.
pub(super) const ANNOUNCEMENT: &str = "+echo";

/// Number of samples of which the median counts.
const SAMPLES: usize = 5;

/// The latest round trips of a connection. One keep-alive is timed at a time, so a single pause is a single sample.
#[derive(Debug, Default)]
pub(super) struct RoundTrip {
    sent: u64,
    echoed: u64,
    /// The number of the timed keep-alive, and when it left.
    timed: Option<(u64, Instant)>,
    samples: VecDeque<Duration>,
}

impl RoundTrip {
    pub(super) fn sent(&mut self, now: Instant) {
        self.sent += 1;
        self.timed.get_or_insert((self.sent, now));
    }

    pub(super) fn echoed(&mut self, now: Instant) {
        self.echoed = self.sent.min(self.echoed + 1);
        if let Some((_, since)) = self.timed.take_if(|(number, _)| *number <= self.echoed) {
            self.samples.truncate(SAMPLES - 1);
            self.samples.push_front(now - since);
        }
    }

    /// Returns the median sample, or the age of the timed keep-alive if that is more; `None` before the first has left.
    pub(super) fn estimate(&self, now: Instant) -> Option<Duration> {
        let mut samples = Vec::from(self.samples.clone());
        samples.sort_unstable();
        let median = samples.get(samples.len().saturating_sub(1) / 2).copied();
        median.max(self.timed.map(|(_, since)| now - since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_pause_counts_while_it_lasts_and_a_delay_once_it_is_usual() {
        let (mut trip, mut now) = (RoundTrip::default(), Instant::now());
        assert_eq!(trip.estimate(now), None);
        let mut exchange = |keep_alives: u32, delay: Duration| {
            (0..keep_alives).for_each(|_| trip.sent(now));
            now += delay;
            let during = trip.estimate(now).unwrap();
            (0..keep_alives).for_each(|_| trip.echoed(now));
            (during, trip.estimate(now).unwrap())
        };
        (0..9).for_each(|_| assert_eq!(exchange(1, MS), (MS, MS)));
        assert_eq!(exchange(4, 1900 * MS), (1900 * MS, MS));
        assert_eq!(exchange(1, 200 * MS).1, MS);
        assert_eq!(exchange(1, 200 * MS).1, 200 * MS);
    }

    #[test]
    fn an_echo_of_nothing_shortens_no_later_sample() {
        let (mut trip, now) = (RoundTrip::default(), Instant::now());
        trip.echoed(now);
        (0..2).for_each(|_| trip.sent(now));
        trip.echoed(now + MS);
        trip.sent(now + MS);
        trip.echoed(now + 2 * MS);
        assert_eq!(trip.estimate(now + 9 * MS), Some(8 * MS), "the third is still on its way");
    }
}
