//! Wake-up signals for background threads and stalled writers.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Interval at which a thread checks for work and retries failed jobs.
const LOOK_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct State {
    stop: bool,
    /// Number of work notifications; a thread waits once it has seen them all.
    work: u64,
    /// Write time of the oldest batch awaiting a sync.
    sync: Option<Instant>,
    /// Number of jobs that have ended.
    ended: u64,
}

/// The signalled state and its condition variables.
#[derive(Debug, Default)]
pub(super) struct Signal {
    state: Mutex<State>,
    work: Condvar,
    sync: Condvar,
    ended: Condvar,
}

impl Signal {
    /// Signals that there may be something to do.
    pub(super) fn work(&self) {
        self.state.lock().work += 1;
        self.work.notify_all();
    }

    /// Signals that a job ended. A successful job may create more work. A failed one is retried when there is other
    /// work, or after [`LOOK_EVERY`].
    pub(super) fn ended(&self, done: bool) {
        let mut state = self.state.lock();
        state.ended += 1;
        state.work += u64::from(done);
        self.ended.notify_all();
        if done {
            self.work.notify_all();
        }
    }

    /// Number of jobs that have ended.
    pub(super) fn count_ended(&self) -> u64 {
        self.state.lock().ended
    }

    /// Waits until more than `known` jobs have ended, for at most `most`.
    pub(super) fn wait_ended(&self, known: u64, most: Duration) {
        let mut state = self.state.lock();
        let until = Instant::now() + most;
        while state.ended == known && !state.stop {
            if self.ended.wait_until(&mut state, until).timed_out() {
                return;
            }
        }
    }

    /// Signals that a batch has been awaiting a sync since `now`.
    pub(super) fn sync(&self, now: Instant) {
        self.state.lock().sync.get_or_insert(now);
        self.sync.notify_one();
    }

    /// Tells all threads to end.
    pub(super) fn stop(&self) {
        self.state.lock().stop = true;
        self.work.notify_all();
        self.sync.notify_all();
        self.ended.notify_all();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state.lock().stop
    }

    /// Waits until there may be something to do that is not `known`; `false` if the thread is to
    /// end.
    pub(super) fn wait_work(&self, known: &mut u64) -> bool {
        let mut state = self.state.lock();
        if !state.stop && state.work == *known {
            self.work.wait_for(&mut state, LOOK_EVERY);
        }
        *known = state.work;
        !state.stop
    }

    /// Waits until a sync is due; `false` if the thread is to end.
    pub(super) fn wait_sync(&self, delay: Duration) -> bool {
        let mut state = self.state.lock();
        while !state.stop {
            let due = state.sync.map(|since| since + delay);
            if due.is_some_and(|due| due <= Instant::now()) {
                state.sync = None;
                return true;
            }
            match due {
                Some(due) => {
                    self.sync.wait_until(&mut state, due);
                }
                None => self.sync.wait(&mut state),
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a thread would retry a failing job in a busy loop.
    #[test]
    fn a_job_that_failed_is_no_work() {
        let signal = Signal::default();
        let mut known = 0;
        signal.ended(true);
        assert!(signal.wait_work(&mut known), "another job may begin");
        signal.ended(false);
        assert_eq!(signal.state.lock().work, known, "the thread waits");
        assert_eq!(signal.count_ended(), 2, "writers hear of both");
    }

    /// Otherwise a failing flush and a failing merge would restart each other without a pause.
    #[test]
    fn a_job_that_failed_wakes_no_thread() {
        let (signal, start) = (Signal::default(), Instant::now());
        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| signal.wait_work(&mut 0));
            testkit::wait_until("the thread looks for work by itself", || {
                signal.ended(false);
                waiter.is_finished()
            });
        });
        assert!(start.elapsed() >= LOOK_EVERY / 2);
    }
}
