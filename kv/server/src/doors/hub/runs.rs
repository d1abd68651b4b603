//! The scripts and functions that are running at a store: [`Runs`].

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;

/// The running scripts and functions, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    running: Mutex<Vec<Arc<Run>>>,
    /// Milliseconds after which a run makes the store answer `BUSY`; 0 for never.
    pub(crate) busy_after_ms: AtomicU64,
    /// Number of runs that have reached that age.
    overdue: AtomicUsize,
}

/// One run of a script or a function.
#[derive(Debug)]
pub(crate) struct Run {
    /// The words of its `FCALL`; `None` for a script.
    pub(crate) call: Option<Vec<Bytes>>,
    pub(crate) begun: Instant,
    is_killed: AtomicBool,
    is_overdue: AtomicBool,
}

/// Keeps a run listed until it is dropped.
pub(crate) struct Listed<'a> {
    runs: &'a Runs,
    pub(crate) run: Arc<Run>,
}

impl Runs {
    /// Lists a new run.
    pub(crate) fn begin(&self, call: Option<Vec<Bytes>>) -> Listed<'_> {
        let (is_killed, is_overdue) = Default::default();
        let run = Arc::new(Run { call, begun: Instant::now(), is_killed, is_overdue });
        self.running.lock().push(Arc::clone(&run));
        Listed { runs: self, run }
    }

    /// Counts a run as overdue from `busy-reply-threshold` on.
    pub(crate) fn note_age(&self, run: &Run, age: Duration) {
        let ms = self.busy_after_ms.load(Relaxed);
        if ms > 0 && age >= Duration::from_millis(ms) && !run.is_overdue.swap(true, Relaxed) {
            self.overdue.fetch_add(1, Relaxed);
        }
    }

    /// Stops all functions, or all scripts.
    ///
    /// # Errors
    /// The error reply, if none of that kind is running.
    pub(crate) fn kill(&self, kills_functions: bool) -> Result<(), &'static str> {
        let running = self.running.lock();
        let mut doomed =
            running.iter().filter(|run| run.call.is_some() == kills_functions).peekable();
        if doomed.peek().is_none() {
            let idle = "NOTBUSY No scripts in execution right now.";
            return Err(running.first().map_or(idle, |other| other.busy_reply()));
        }
        doomed.for_each(|run| run.is_killed.store(true, Relaxed));
        Ok(())
    }

    /// Returns the error reply for other clients, if a run is overdue.
    pub(crate) fn busy_reply(&self) -> Option<&'static str> {
        let is_busy = self.overdue.load(Relaxed) > 0;
        is_busy.then(|| self.running.lock().first().map(|run| run.busy_reply()))?
    }

    /// Returns the function that has run for the longest time.
    pub(crate) fn oldest_function(&self) -> Option<Arc<Run>> {
        self.running.lock().iter().find(|run| run.call.is_some()).cloned()
    }
}

impl Run {
    #[cfg_attr(not(feature = "scripts"), expect(dead_code, reason = "no script runs"))]
    pub(crate) fn is_killed(&self) -> bool {
        self.is_killed.load(Relaxed)
    }

    fn busy_reply(&self) -> &'static str {
        match self.call {
            Some(_) => {
                "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
            }
            None => {
                "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
            }
        }
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.runs.overdue.fetch_sub(self.run.is_overdue.load(Relaxed).into(), Relaxed);
        self.runs.running.lock().retain(|run| !Arc::ptr_eq(run, &self.run));
    }
}
