//! Spaces out the rounds of a worker that many clients keep busy: [`Pacer`].
//!
//! A worker that keeps up with its clients sleeps after nearly every request, and waking it costs about as much as serving one.
//! So, like a network card that coalesces interrupts, it lets requests gather for a moment. It does so only while that is
//! short beside the time between two requests of a client, and never after a round that was long by itself.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Minimum time from the start of a paced round to the next. Linux lets a sleep take 50 µs longer.
const ROUND: Duration = Duration::from_micros(100);

/// A client that sends again within this time would be slowed down by pauses.
const QUICK: Duration = Duration::from_micros(500);

/// Rounds are paced while at most one read in this many is of a quick client.
const QUICK_PART: u32 = 16;

/// Pacing starts when this many reads arrive per [`ROUND`], on average.
const READS_MIN: u32 = 2;

/// Time over which reads are counted.
const WINDOW: Duration = Duration::from_millis(5);

/// Decides on the pauses of one worker. It reads no clock.
#[derive(Debug)]
pub(crate) struct Pacer(Mutex<State>);

#[derive(Debug)]
struct State {
    round_start: Instant,
    /// Whether the round has read from a client.
    has_read: bool,
    window_start: Instant,
    reads: u32,
    quick_reads: u32,
    /// Whether the worker pauses between rounds. The reads of the previous window decide this.
    is_pacing: bool,
}

/// Reports the reads of one connection.
#[derive(Debug)]
pub(crate) struct Pace {
    pacer: Arc<Pacer>,
    /// Start time of the round that last read from this connection.
    last: Option<Instant>,
}

impl Pacer {
    pub(crate) fn new(now: Instant) -> Pacer {
        Pacer(Mutex::new(State {
            round_start: now,
            has_read: false,
            window_start: now,
            reads: 0,
            quick_reads: 0,
            is_pacing: false,
        }))
    }

    pub(crate) fn connection(self: &Arc<Self>) -> Pace {
        Pace { pacer: Arc::clone(self), last: None }
    }

    /// Records that the worker has polled for events.
    pub(crate) fn begin_round(&self, now: Instant) {
        let state = &mut *self.0.lock();
        (state.round_start, state.has_read) = (now, false);
        let window = now - state.window_start;
        if window >= WINDOW {
            state.is_pacing = ROUND * state.reads >= window * READS_MIN
                && state.quick_reads <= state.reads / QUICK_PART;
            (state.window_start, state.reads, state.quick_reads) = (now, 0, 0);
        }
    }

    /// Returns the time before which the worker should not poll again, if any.
    pub(crate) fn next_round(&self) -> Option<Instant> {
        let state = self.0.lock();
        (state.is_pacing && state.has_read).then(|| state.round_start + ROUND)
    }
}

impl Pace {
    pub(crate) fn count_read(&mut self) {
        let state = &mut *self.pacer.0.lock();
        let last = self.last.replace(state.round_start);
        let is_quick = last.is_some_and(|last| state.round_start - last < QUICK);
        state.reads = state.reads.saturating_add(1);
        state.quick_reads = state.quick_reads.saturating_add(is_quick.into());
        state.has_read = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs 1,000 rounds, each with one read from `client(round)`. Returns the start time of the last round.
    fn run(
        pacer: &Arc<Pacer>,
        mut now: Instant,
        gap_us: u64,
        client: fn(usize) -> usize,
    ) -> Instant {
        let mut clients: Vec<_> = (0..64).map(|_| pacer.connection()).collect();
        for round in 0..1000 {
            now += Duration::from_micros(gap_us);
            pacer.begin_round(now);
            clients[client(round)].count_read();
        }
        now
    }

    #[test]
    fn only_many_requests_of_unhurried_clients_are_gathered() {
        let mut now = Instant::now();
        let pacer = Arc::new(Pacer::new(now));
        let mut pause = |gap_us, client| {
            now = run(&pacer, now, gap_us, client);
            pacer.next_round().map(|it| it - now)
        };
        assert_eq!(pause(25, |it| it % 64), Some(ROUND));
        assert_eq!(pause(25, |_| 0), None, "one client");
        assert_eq!(pause(25, |it| it % 8), None, "a few clients");
        assert_eq!(pause(200, |it| it % 64), None, "a low rate");
        assert_eq!(
            pause(25, |it| if it % 8 == 0 { 0 } else { it % 64 }),
            None,
            "a quick one among many"
        );
    }

    #[test]
    fn the_first_request_after_a_silence_causes_no_pause() {
        let pacer = Arc::new(Pacer::new(Instant::now()));
        let now = run(&pacer, Instant::now(), 25, |it| it % 64);
        pacer.begin_round(now + Duration::from_secs(1));
        pacer.connection().count_read();
        assert_eq!(pacer.next_round(), None);
    }
}
