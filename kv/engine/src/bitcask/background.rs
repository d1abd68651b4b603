//! The threads of a bitcask: a thin shell around [`merge_step`](super::Bitcask::merge_step), and
//! around the syncs of [`sync_due`](super::Bitcask::sync_due).

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::Shared;
use super::draining::{Draining, Locked};
use super::segment::Segment;
use crate::Result;
use crate::folder::failed;

/// Interval between the merge thread's checks for work.
const MERGE_EVERY: Duration = Duration::from_secs(1);

/// Smaller segments are never postponed: their hints and merges cost little.
const POSTPONED_BYTES_MIN: u64 = 4 << 20;

#[derive(Debug, Default)]
struct State {
    stop: bool,
    /// Whether a segment was sealed since the merge thread looked last.
    merge: bool,
    /// Write time of the oldest batch awaiting a sync.
    sync: Option<Instant>,
    /// Whether enough unsynced data has built up for an early sync.
    sync_ahead: bool,
}

/// Wake-up signals for the background threads.
#[derive(Debug, Default)]
pub(super) struct Signal {
    state: Mutex<State>,
    merge: Condvar,
    sync: Condvar,
}

impl Signal {
    /// Signals that there may be something to merge.
    pub(super) fn merge(&self) {
        self.state.lock().merge = true;
        self.merge.notify_one();
    }

    /// Signals that a batch has been awaiting a sync since `now`.
    pub(super) fn sync(&self, now: Instant) {
        self.state.lock().sync.get_or_insert(now);
        self.sync.notify_one();
    }

    /// Requests an early sync because unsynced data has built up.
    pub(super) fn sync_ahead(&self) {
        self.state.lock().sync_ahead = true;
        self.sync.notify_one();
    }

    fn is_stopped(&self) -> bool {
        self.state.lock().stop
    }

    /// Waits until there may be something to merge; `false` if the thread is to end.
    fn wait_merge(&self) -> bool {
        let mut state = self.state.lock();
        if !state.stop && !state.merge {
            self.merge.wait_for(&mut state, MERGE_EVERY);
        }
        state.merge = false;
        !state.stop
    }

    /// Waits until a sync is due, or pays; `false` if the thread is to end.
    fn wait_sync(&self, delay: Duration) -> bool {
        let mut state = self.state.lock();
        while !state.stop {
            let due = state.sync.map(|since| since + delay);
            if state.sync_ahead || due.is_some_and(|due| due <= Instant::now()) {
                state.sync = None;
                state.sync_ahead = false;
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

/// The threads, if there are any.
#[derive(Debug)]
pub(super) struct Threads {
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    pub(super) fn start(shared: &Arc<Shared>) -> Result<Threads> {
        let mut threads = Threads { handles: Vec::new() };
        if !shared.options.background {
            return Ok(threads);
        }
        for (name, job) in [("bitcask-merge", merge as fn(&Shared)), ("bitcask-sync", sync)] {
            let mine = Arc::clone(shared);
            let started =
                std::thread::Builder::new().name(name.to_owned()).spawn(move || job(&mine));
            match started {
                Ok(handle) => threads.handles.push(handle),
                Err(error) => {
                    threads.stop(shared);
                    return Err(failed("start a thread for", &shared.folder.path, error));
                }
            }
        }
        Ok(threads)
    }

    pub(super) fn stop(&mut self, shared: &Shared) {
        shared.signal.state.lock().stop = true;
        shared.signal.merge.notify_all();
        shared.signal.sync.notify_all();
        for handle in self.handles.drain(..) {
            // A panic was reported by its thread.
            let _ = handle.join();
        }
    }
}

fn merge(shared: &Shared) {
    let (mut draining, mut locked) = (Draining::default(), Locked::default());
    let mut postpone = |sealed: &[Arc<Segment>]| {
        let large = sealed.iter().filter(|it| it.len() >= POSTPONED_BYTES_MIN);
        let (locks, others): (Vec<_>, Vec<_>) = large.partition(|it| it.is_of_locks());
        let now = Instant::now();
        let mut postponed = draining.observe(others.iter().map(|it| (it.id, it.live())), now);
        postponed.extend(locked.observe(locks.iter().map(|it| (it.id, it.len())), now));
        postponed
    };
    while shared.signal.wait_merge() {
        loop {
            match shared.merge_step(&mut postpone) {
                Ok(true) if !shared.signal.is_stopped() => {}
                Ok(_) => break,
                Err(error) => {
                    log::warn!("a merge stopped"; "error" => error.to_string());
                    break;
                }
            }
        }
    }
}

fn sync(shared: &Shared) {
    while shared.signal.wait_sync(shared.options.sync_delay()) {
        if shared.sync_all().is_err() {
            // It is poisoned, which was logged.
            return;
        }
    }
}
