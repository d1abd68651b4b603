//! The transfers of one worker that wait to be submitted together: [`IoQueue`].

use std::sync::Arc;
use std::{fmt, io};

use bytes::BytesMut;
use parking_lot::Mutex;
use slab::Slab;

use super::ring::Ring;
use super::transfer::Transfer;

/// Maximum number of transfers in one system call.
const BATCH_MAX: usize = 128;

/// The transfers of one worker.
pub(crate) struct IoQueue(Mutex<State>);

struct State {
    /// `None` if it is unavailable or has failed: each transfer then takes a system call.
    ring: Option<Ring>,
    transfers: Slab<Transfer>,
    /// The keys of those that are not done, oldest first.
    waiting: Vec<usize>,
}

/// The claim on a queued transfer. Dropping it still performs the transfer.
#[derive(Debug)]
pub(super) struct Ticket {
    queue: Arc<IoQueue>,
    key: Option<usize>,
}

impl IoQueue {
    /// Creates a queue with a ring.
    ///
    /// # Errors
    /// The kernel has no io_uring, or forbids it, as in most containers.
    pub(crate) fn new() -> io::Result<IoQueue> {
        Ring::new(BATCH_MAX as u32).map(|ring| IoQueue::with(Some(ring)))
    }

    pub(super) fn with(ring: Option<Ring>) -> IoQueue {
        IoQueue(Mutex::new(State { ring, transfers: Slab::new(), waiting: Vec::new() }))
    }

    pub(super) fn push(self: &Arc<Self>, transfer: Transfer) -> Ticket {
        let mut state = self.0.lock();
        let key = state.transfers.insert(transfer);
        state.waiting.push(key);
        if state.waiting.len() == BATCH_MAX {
            state.submit();
        }
        Ticket { queue: Arc::clone(self), key: Some(key) }
    }

    /// Performs the waiting transfers.
    pub(crate) fn submit(&self) {
        self.0.lock().submit();
    }
}

impl fmt::Debug for IoQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IoQueue").finish_non_exhaustive()
    }
}

impl State {
    fn submit(&mut self) {
        if let Some(ring) = self.ring.take_if(|_| self.waiting.len() > 1) {
            match ring.perform(&mut self.transfers, &self.waiting) {
                Ok(ring) => self.ring = Some(ring),
                Err(error) => {
                    log::warn!("a worker stops using io_uring"; "error" => error.to_string())
                }
            }
        }
        for key in self.waiting.drain(..) {
            if self.transfers[key].result.is_none() {
                self.transfers[key].perform();
            }
        }
    }
}

impl Ticket {
    /// Returns the buffer and the result. If the transfer still waits, all waiting ones are performed.
    pub(super) fn redeem(mut self) -> (BytesMut, io::Result<usize>) {
        let done = self.take().and_then(|it| Some((it.buffer, it.result?)));
        done.expect("a submitted transfer has a result")
    }

    fn take(&mut self) -> Option<Transfer> {
        let (key, mut state) = (self.key.take()?, self.queue.0.lock());
        if state.transfers[key].result.is_none() {
            state.submit();
        }
        Some(state.transfers.remove(key))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.take();
    }
}
