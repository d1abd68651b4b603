//! The queue between the threads that log and the one that writes.
//!
//! Lines are concatenated in one buffer, which the writer takes whole: an append holds the lock only for a
//! copy, and many records cost one write. The queue is bounded in bytes; overflow is dropped and counted.
//!
//! `slog-async` is not used: it bounds its queue in records, whose memory has no bound; callers
//! cannot wait until a record is written, as the panic hook must, or read how many were dropped;
//! and its guard waits for ever for a destination that hangs.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Lines that wait to be written.
#[derive(Debug)]
pub(crate) struct Queue {
    bytes_max: usize,
    state: Mutex<State>,
    /// The writer waits here for lines.
    filled: Condvar,
    /// Flushing threads wait here for the writer.
    written: Condvar,
}

#[derive(Debug, Default)]
struct State {
    lines: Vec<u8>,
    /// Records in `lines`.
    records: u64,
    /// Records dropped and not reported yet.
    dropped: u64,
    /// No more lines will come.
    closed: bool,
    /// The writer is waiting on `filled` and must be woken.
    idle: bool,
    /// Batches that the writer took.
    taken: u64,
    /// Batches that it has written.
    done: u64,
    /// The writer takes no further batch.
    finished: bool,
}

/// The lines that the writer takes at once.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// Whole lines.
    pub(crate) lines: Vec<u8>,
    /// Number of records in `lines`.
    pub(crate) records: u64,
    /// Number of records dropped since the last batch.
    pub(crate) dropped: u64,
}

impl Queue {
    /// Creates a queue of at most `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> Queue {
        Queue {
            bytes_max,
            state: Mutex::default(),
            filled: Condvar::new(),
            written: Condvar::new(),
        }
    }

    /// Appends a line. Returns false if the queue is full or closed.
    pub(crate) fn push(&self, line: &str) -> bool {
        let mut state = self.lock();
        if state.closed || line.len() > self.bytes_max - state.lines.len() {
            state.dropped += 1;
            return false;
        }
        state.lines.extend_from_slice(line.as_bytes());
        state.records += 1;
        if std::mem::take(&mut state.idle) {
            self.filled.notify_one();
        }
        true
    }

    /// Marks the last batch as written and waits for the next; `None` once the queue is closed and
    /// empty. `spare` is a buffer to reuse.
    pub(crate) fn next(&self, mut spare: Vec<u8>) -> Option<Batch> {
        let mut state = self.lock();
        state.done = state.taken;
        self.written.notify_all();
        while state.lines.is_empty() && state.dropped == 0 {
            if state.closed {
                return None;
            }
            state.idle = true;
            state = self.filled.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        spare.clear();
        state.taken += 1;
        Some(Batch {
            lines: std::mem::replace(&mut state.lines, spare),
            records: std::mem::take(&mut state.records),
            dropped: std::mem::take(&mut state.dropped),
        })
    }

    /// Waits until all that was pushed before is written, but at most `limit`.
    pub(crate) fn flush(&self, limit: Duration) {
        let state = self.lock();
        // The lines queued now go into the next batch.
        let goal = state.taken + u64::from(!state.lines.is_empty() || state.dropped > 0);
        let wait = self
            .written
            .wait_timeout_while(state, limit, |state| state.done < goal && !state.finished);
        drop(wait.unwrap_or_else(PoisonError::into_inner));
    }

    /// Closes the queue: queued lines are still written, new ones are dropped. Waits at most
    /// `limit` for the writer, and returns whether it finished.
    pub(crate) fn close(&self, limit: Duration) -> bool {
        let mut state = self.lock();
        state.closed = true;
        self.filled.notify_one();
        let wait = self.written.wait_timeout_while(state, limit, |state| !state.finished);
        wait.unwrap_or_else(PoisonError::into_inner).0.finished
    }

    /// Says that the writer takes no further batch, for whatever reason.
    pub(crate) fn finish(&self) {
        let mut state = self.lock();
        state.closed = true;
        state.finished = true;
        self.written.notify_all();
    }

    /// Locks the state. A panic cannot leave it inconsistent: no foreign code runs under the lock.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
