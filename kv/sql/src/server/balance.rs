//! Decides which event loop serves a session: [`Balance`].
//!
//! Few loops send larger batches to the stores, and take less CPU for the same work. So connections begin on the *regular* loops,
//! and the *spare* ones take only the overflow. Before a command, a session leaves a loop that is saturated, and it leaves
//! a spare loop as soon as a regular one has room.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Time constant of a loop's load, which is the share of recent time in which it had work.
const MEMORY: Duration = Duration::from_millis(50);

/// The load from which a loop is saturated.
const SATURATED: f64 = 0.92;

/// The load below which a loop has room for another session.
const ROOMY: f64 = 0.75;

/// Minimum time between two decisions of a loop, in which the loads can show the effect of a move.
const DECISION_INTERVAL: Duration = Duration::from_millis(10);

/// The loops of a server, by their numbers. It reads no clock.
pub(super) struct Balance {
    loops: Vec<Mutex<Loop>>,
    /// The number of regular loops, which come first.
    regular: usize,
}

struct Loop {
    connections: usize,
    /// Its load at `since`, when it last began or ceased to be busy.
    load: f64,
    since: Instant,
    is_busy: bool,
    next_decision: Instant,
}

impl Balance {
    pub(super) fn new(regular: usize, spare: usize, now: Instant) -> Balance {
        let idle =
            |_| Loop { connections: 0, load: 0.0, since: now, is_busy: false, next_decision: now };
        Balance { loops: (0..regular + spare).map(idle).map(Mutex::new).collect(), regular }
    }

    /// Records that a loop has woken up, or goes to sleep.
    pub(super) fn set_busy(&self, number: usize, is_busy: bool, now: Instant) {
        let it = &mut *self.loops[number].lock();
        (it.load, it.since, it.is_busy) = (it.load_at(now), now, is_busy);
    }

    pub(super) fn enter(&self, number: usize) {
        self.loops[number].lock().connections += 1;
    }

    pub(super) fn leave(&self, number: usize) {
        self.loops[number].lock().connections -= 1;
    }

    /// Returns the loop for a new connection.
    pub(super) fn first_loop(&self) -> usize {
        (0..self.regular).min_by_key(|it| self.loops[*it].lock().connections).unwrap_or(0)
    }

    /// Returns the loop to which a session should move before its next command. `is_alone` means that no other session ran during
    /// its last wait; such a session would saturate any loop.
    pub(super) fn next_loop(&self, from: usize, is_alone: bool, now: Instant) -> Option<usize> {
        let mut own = self.loops[from].lock();
        if now < own.next_decision {
            return None;
        }
        own.next_decision = now + DECISION_INTERVAL;
        let is_crowded = !is_alone && own.load_at(now) >= SATURATED;
        drop(own);
        let roomiest = |numbers: std::ops::Range<usize>| {
            let loads = numbers.map(|it| (it, self.loops[it].lock().load_at(now)));
            loads.filter(|it| it.1 < ROOMY).min_by(|a, b| a.1.total_cmp(&b.1)).map(|it| it.0)
        };
        match is_crowded {
            true => roomiest(0..self.regular).or_else(|| roomiest(self.regular..self.loops.len())),
            false if from >= self.regular => roomiest(0..self.regular),
            false => None,
        }
    }
}

impl Loop {
    fn load_at(&self, now: Instant) -> f64 {
        let present = f64::from(u8::from(self.is_busy));
        let kept = (-now.saturating_duration_since(self.since).div_duration_f64(MEMORY)).exp();
        present + (self.load - present) * kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_micros(10);

    /// Keeps each loop busy for a percentage of every millisecond, for half a second. Returns the time after that.
    fn work(balance: &Balance, mut now: Instant, percentages: &[u32]) -> Instant {
        for _ in 0..500 {
            for (number, percent) in percentages.iter().enumerate() {
                balance.set_busy(number, true, now);
                balance.set_busy(number, false, now + STEP * *percent);
            }
            now += STEP * 100;
        }
        now
    }

    /// Returns where a session among others goes, on a server with two regular loops and two spare ones.
    fn next(from: usize, percentages: [u32; 4]) -> Option<usize> {
        let start = Instant::now();
        let balance = Balance::new(2, 2, start);
        balance.next_loop(from, false, work(&balance, start, &percentages))
    }

    #[test]
    fn only_a_saturated_loop_gives_sessions_away_and_prefers_regular_loops() {
        assert_eq!(next(0, [85, 0, 0, 0]), None);
        assert_eq!(next(0, [99, 60, 0, 0]), Some(1));
        assert_eq!(next(0, [99, 85, 50, 20]), Some(3));
        assert_eq!(next(0, [99, 85, 85, 99]), None);
        assert_eq!(next(2, [85, 85, 99, 20]), Some(3));
    }

    #[test]
    fn a_spare_loop_returns_its_sessions_once_a_regular_one_has_room() {
        assert_eq!(next(3, [85, 85, 0, 20]), None);
        assert_eq!(next(3, [85, 60, 0, 20]), Some(1));
    }

    #[test]
    fn a_loop_that_never_sleeps_is_saturated_but_keeps_a_lone_session() {
        let start = Instant::now();
        let balance = Balance::new(1, 1, start);
        balance.set_busy(0, true, start);
        assert_eq!(balance.next_loop(0, false, start + MEMORY), None);
        assert_eq!(balance.next_loop(0, true, start + 4 * MEMORY), None);
        assert_eq!(balance.next_loop(0, false, start + 5 * MEMORY), Some(1));
    }

    #[test]
    fn sessions_leave_one_at_a_time() {
        let start = Instant::now();
        let balance = Balance::new(1, 1, start);
        balance.set_busy(0, true, start);
        let commands = (0..100).map(|at| start + 10 * MEMORY + DECISION_INTERVAL * at / 20);
        assert_eq!(commands.filter_map(|now| balance.next_loop(0, false, now)).count(), 5);
    }

    #[test]
    fn new_connections_go_to_the_regular_loop_with_the_fewest() {
        let balance = Balance::new(2, 2, Instant::now());
        let connect = || Some(balance.first_loop()).inspect(|it| balance.enter(*it)).unwrap();
        assert_eq!([connect(), connect(), connect(), connect()], [0, 1, 0, 1]);
        balance.leave(1);
        assert_eq!(connect(), 1);
    }
}
