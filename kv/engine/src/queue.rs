//! Brings the concurrent writers of an engine together into groups.
//!
//! A writer enqueues its request. If there is no leader it becomes the leader; otherwise it waits. The leader takes
//! requests from the front of the queue, commits them as one group, wakes their writers, and hands the lead to the
//! writer at the front, if there is one.
//!
//! A writer that needs no sync is only *offered* the lead, and a new writer may take it first. That is mostly the last
//! leader, whose core has the engine's data in its cache. It then writes both batches as one group.
//!
//! # When a leader waits
//!
//! Writers that write again as soon as they are answered come back just after a sync ended. A
//! leader that syncs at once, with the few that are back, makes the others wait for a whole sync
//! more, and so on: each sync serves about half of them. So a leader waits until as many have
//! arrived as were there lately, but at most for half of the time that a sync takes. It does not
//! wait for a group without a sync, nor when there was one writer only.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::{Durability, Error, Result};

const WAITING: u8 = 0;
const LEADING: u8 = 1;
const DONE: u8 = 2;
const OFFERED: u8 = 3;

/// Times that a writer yields before it parks: a group without a sync takes less time than to wake a thread.
const YIELDS: u32 = 32;

/// Time for which a writer spins before it accepts the lead: about what the last leader needs to come back. It does not
/// yield, since on a busy machine nobody would lead for a whole time slice.
const OFFER_TIME: Duration = Duration::from_micros(3);

/// A batch that waits to be written.
#[derive(Debug)]
pub(crate) struct Request<D> {
    /// The batch, in the form in which its engine writes it; `None` asks for no more than a sync of
    /// everything before.
    pub(crate) draft: Option<D>,
    /// The size of the batch on disk.
    bytes: usize,
    pub(crate) durability: Durability,
    state: AtomicU8,
    result: Mutex<Option<Error>>,
    writer: Thread,
}

impl<D> Request<D> {
    /// Records a failure; the writer resumes once the group is released.
    pub(crate) fn fail(&self, error: Error) {
        *self.result.lock() = Some(error);
    }

    /// Waits until it is committed, or its writer may lead. Returns its state.
    fn wait(&self) -> u8 {
        let mut yields = if self.durability == Durability::Always { 0..0 } else { 0..YIELDS };
        while self.state.load(Ordering::Acquire) == WAITING {
            match yields.next() {
                Some(_) => thread::yield_now(),
                None => thread::park(),
            }
        }
        let offered = Instant::now();
        while self.state.load(Ordering::Acquire) == OFFERED && offered.elapsed() < OFFER_TIME {
            std::hint::spin_loop();
        }
        self.state.load(Ordering::Acquire)
    }

    fn release(&self, state: u8) {
        // Once the state is set, the writer may be gone.
        let writer = self.writer.clone();
        self.state.store(state, Ordering::Release);
        writer.unpark();
    }

    fn result(&self) -> Result<()> {
        self.result.lock().take().map_or(Ok(()), Err)
    }
}

#[derive(Debug)]
struct Waiting<D> {
    requests: VecDeque<Arc<Request<D>>>,
    led: bool,
    /// Recent number of concurrent writers.
    writers: usize,
    /// Number of requests that the leader waits for; 0 if it is not waiting.
    wanted: usize,
    /// Moving average of the time that a synced group takes.
    sync_time: Duration,
}

/// The queue of writers.
#[derive(Debug)]
pub(crate) struct Queue<D> {
    waiting: Mutex<Waiting<D>>,
    /// Tells the leader that as many requests as it wants are there.
    arrived: Condvar,
}

/// The longest wait for other writers.
const GATHER_MAX: Duration = Duration::from_millis(2);

impl<D> Default for Queue<D> {
    fn default() -> Queue<D> {
        let waiting = Waiting {
            requests: VecDeque::new(),
            led: false,
            writers: 0,
            wanted: 0,
            sync_time: Duration::ZERO,
        };
        Queue { waiting: Mutex::new(waiting), arrived: Condvar::new() }
    }
}

impl<D> Queue<D> {
    /// Commits a batch, on this thread or another, in a group that `commit` writes. A group has no more than
    /// `group_bytes` bytes, unless it is a single batch.
    pub(crate) fn write(
        &self,
        draft: Option<D>,
        bytes: usize,
        durability: Durability,
        group_bytes: usize,
        commit: impl Fn(&[Arc<Request<D>>]),
    ) -> Result<()> {
        let request = Arc::new(Request {
            draft,
            bytes,
            durability,
            state: AtomicU8::new(WAITING),
            result: Mutex::new(None),
            writer: thread::current(),
        });
        let leads = {
            let mut waiting = self.waiting.lock();
            waiting.requests.push_back(Arc::clone(&request));
            if waiting.wanted > 0 && waiting.requests.len() >= waiting.wanted {
                self.arrived.notify_one();
            }
            // A leader's own request must be in its group.
            let fits =
                || waiting.requests.iter().map(|it| it.bytes.max(1)).sum::<usize>() <= group_bytes;
            let leads = !waiting.led && (waiting.requests.len() == 1 || fits());
            waiting.led |= leads;
            leads
        };
        if !leads && !self.await_lead(&request) {
            return request.result();
        }
        let group = self.take(group_bytes);
        let is_own = |it: &&Arc<Request<D>>| Arc::ptr_eq(it, &request);
        debug_assert!(group.iter().any(|it| is_own(&it)), "the leader is in its group");
        let syncs = group.iter().any(|request| request.durability == Durability::Always);
        let start = syncs.then(Instant::now);
        commit(&group);
        self.hand_over(group.len(), start.map(|start| start.elapsed()));
        for follower in group.iter().filter(|it| !is_own(it)) {
            follower.release(DONE);
        }
        request.result()
    }

    /// Waits until a request is committed or its writer leads. Returns whether it leads.
    fn await_lead(&self, request: &Arc<Request<D>>) -> bool {
        loop {
            match request.wait() {
                OFFERED => {}
                state => return state == LEADING,
            }
            let mut waiting = self.waiting.lock();
            let is_first = waiting.requests.front().is_some_and(|it| Arc::ptr_eq(it, request));
            if is_first && !std::mem::replace(&mut waiting.led, true) {
                return true;
            }
            // Another writer has taken the lead, and this request with it. It may be done already.
            let order = Ordering::Relaxed;
            _ = request.state.compare_exchange(OFFERED, WAITING, order, order);
        }
    }

    /// Takes requests from the front, as many as fit into a group, and one at least.
    fn take(&self, group_bytes: usize) -> Vec<Arc<Request<D>>> {
        let mut waiting = self.waiting.lock();
        self.gather(&mut waiting);
        let mut bytes = 0;
        let fit = waiting.requests.iter().take_while(|request| {
            let fits = bytes == 0 || bytes + request.bytes <= group_bytes;
            bytes += request.bytes.max(1);
            fits
        });
        let count = fit.count();
        waiting.requests.drain(..count).collect()
    }

    /// Waits for other writers, if that pays.
    fn gather(&self, waiting: &mut MutexGuard<'_, Waiting<D>>) {
        let wanted = waiting.writers;
        let syncs = waiting.requests.iter().any(|r| r.durability == Durability::Always);
        if !syncs || waiting.requests.len() >= wanted {
            return;
        }
        let until = Instant::now() + (waiting.sync_time / 2).min(GATHER_MAX);
        waiting.wanted = wanted;
        while waiting.requests.len() < wanted {
            if self.arrived.wait_until(waiting, until).timed_out() {
                break;
            }
        }
        waiting.wanted = 0;
    }

    /// Hands the lead to the next writer. `group` is the size of the last group, `sync_time` its duration if synced.
    fn hand_over(&self, group: usize, sync_time: Option<Duration>) {
        let mut waiting = self.waiting.lock();
        let writers = group + waiting.requests.len();
        // It rises at once, and falls by an eighth a group.
        waiting.writers = writers.max(waiting.writers - waiting.writers.div_ceil(8));
        if let Some(time) = sync_time {
            waiting.sync_time = (waiting.sync_time * 7 + time) / 8;
        }
        match waiting.requests.front() {
            Some(next) if next.durability == Durability::Always => next.release(LEADING),
            Some(next) => {
                next.release(OFFERED);
                waiting.led = false;
            }
            None => waiting.led = false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sizes around the limit of a group make a new writer lead in some rounds, and wait in others.
    #[test]
    fn each_request_is_committed_once_and_alone_before_its_writer_returns() {
        const WRITES: usize = 1_000;
        let (queue, written) = (Queue::default(), Mutex::new([0; 5]));
        let commit = |group: &[Arc<Request<(usize, usize)>>]| {
            let mut written = written.try_lock().expect("there is one leader at a time");
            assert!(group.len() == 1 || group.iter().map(|it| it.bytes).sum::<usize>() <= 10);
            for (writer, number) in group.iter().filter_map(|it| it.draft) {
                assert_eq!(std::mem::replace(&mut written[writer], number), number - 1);
            }
            for request in group.iter().filter(|it| it.draft.is_some_and(|it| it.1 % 2 == 1)) {
                request.fail(Error::Invalid("odd".to_owned()));
            }
        };
        thread::scope(|scope| {
            for writer in 0..5 {
                let queue = &queue;
                scope.spawn(move || {
                    for number in 1..=WRITES {
                        let is_synced = writer == 0 && number % 7 == 0;
                        let level = if is_synced { Durability::Always } else { Durability::Never };
                        let result =
                            queue.write(Some((writer, number)), number % 12, level, 10, commit);
                        assert_eq!(result.is_err(), number % 2 == 1);
                    }
                });
            }
        });
        assert_eq!(*written.lock(), [WRITES; 5]);
    }
}
