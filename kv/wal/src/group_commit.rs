//! The thread-safe log: [`SharedWal`].
//!
//! Group commit: a writer that finds no commit in progress becomes the leader. It writes the queued
//! batches as one block, syncs once, notifies their owners, and hands leadership to the next in the
//! queue. So a single writer commits on its own thread, and many share a sync.
//!
//! There are two background threads: one prepares and seals segments; the other leads for
//! asynchronously submitted batches, and writes the mark when the log is idle.
//!
//! If the disk is full, a blocking write fails. Submitted batches stay queued in order and are retried until
//! there is space: dropping one would mean dropping all later ones, which only their owner could resubmit.

mod crowd;
mod queue;

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::appender::{Appender, Durability};
use crate::batch::{LogBatch, Ops};
use crate::entry::WalEntry;
use crate::error::{Error, Result};
use crate::fs::Fs;
use crate::id::Lsn;
use crate::index::Bounds;
use crate::options::Options;
use crate::purge::PurgeReport;
use crate::reader::WalReader;
use crate::recovery::RecoveryReport;
use crate::store::Store;
use crate::sync::thread::{self, JoinHandle};
use crate::sync::{Condvar, Mutex};
use crate::wal::open;
use queue::{Notify, Queue, Request, Waiter, echo};

/// Maximum bytes of queued batches; more are rejected with [`Error::Busy`]. One region of a store
/// may submit 64 MiB at once, behind 32 MiB already queued.
const QUEUE_BYTES_MAX: u64 = 256 << 20;

/// Idle time after which the mark is written.
const MARK_AFTER: Duration = Duration::from_millis(5);

/// Maximum number of times a leader yields to other writers before it commits.
const GATHER_YIELDS: usize = 16;

/// Interval between the writer thread's retries on a full disk.
const FULL_RETRY: Duration = Duration::from_millis(500);

/// A log of many groups that many threads use. Clones are handles to the same log, which is
/// closed with the last one. It reads as a [`WalReader`] does.
pub struct SharedWal<E> {
    reader: WalReader<E>,
    owner: Arc<Owner>,
}

/// Stops the threads when the last handle is dropped.
struct Owner {
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

struct Shared {
    store: Arc<Store>,
    appender: Mutex<Appender>,
    queue: Mutex<Queue>,
    /// Wakes the writer thread.
    work: Condvar,
    /// Whether submitted batches are waiting for disk space.
    is_full: AtomicBool,
}

impl<E> Clone for SharedWal<E> {
    fn clone(&self) -> SharedWal<E> {
        SharedWal { reader: self.reader.clone(), owner: Arc::clone(&self.owner) }
    }
}

impl<E> Deref for SharedWal<E> {
    type Target = WalReader<E>;

    fn deref(&self) -> &WalReader<E> {
        &self.reader
    }
}

impl<E: WalEntry> SharedWal<E> {
    /// Opens the log in a folder as [`crate::Wal::open`] does, and starts its threads.
    ///
    /// # Errors
    /// As there; and [`Error::Io`] if a thread cannot be started.
    pub fn open(
        fs: Arc<dyn Fs>,
        dir: &Path,
        options: Options,
    ) -> Result<(SharedWal<E>, RecoveryReport)> {
        let (appender, report) = open(fs, dir, options, &[])?;
        let store = Arc::clone(&appender.store);
        let shared = Arc::new(Shared {
            store: Arc::clone(&store),
            appender: Mutex::new(appender),
            queue: Mutex::default(),
            work: Condvar::new(),
            is_full: AtomicBool::new(false),
        });
        let owner = Owner { shared: Arc::clone(&shared), threads: Mutex::default() };
        store.pool.set_threaded();
        let pool = Arc::clone(&store);
        owner.spawn("wal-pool", move || {
            pool.pool.work(&pool.dir, &pool.options, &pool.counters);
        })?;
        owner.spawn("wal-writer", move || shared.work())?;
        Ok((SharedWal { reader: WalReader::new(store), owner: Arc::new(owner) }, report))
    }

    /// Writes a batch and waits for it.
    ///
    /// # Errors
    /// As [`crate::Wal::write`]; and [`Error::Busy`] if the queue is full.
    pub fn write(&self, batch: LogBatch<E>, durability: Durability) -> Result<Lsn> {
        let shared = &self.owner.shared;
        let waiter = Arc::new(Waiter::default());
        let request =
            shared.request(batch.into_ops(), durability, Notify::Waiter(Arc::clone(&waiter)))?;
        let lead = shared.enqueue(request, |queue| std::mem::replace(&mut queue.leading, true))?;
        if !lead {
            shared.lead(false);
        }
        loop {
            match waiter.wait() {
                Some(result) => return result,
                None => shared.lead(false),
            }
        }
    }

    /// Submits a batch; `done` is called on another thread once it is written with the given
    /// durability, or rejected. Batches are written and acknowledged in submission order. If the
    /// disk is full they wait for space: see [`SharedWal::is_full`].
    ///
    /// The next commit waits for `done`, which therefore must be quick, and must not itself wait
    /// for the log: it may submit, but not write or sync.
    ///
    /// # Errors
    /// [`Error::Busy`], [`Error::TooLarge`], [`Error::Poisoned`]: at once, and `done` is dropped.
    pub fn submit(
        &self,
        batch: LogBatch<E>,
        durability: Durability,
        done: impl FnOnce(Result<Lsn>) + Send + 'static,
    ) -> Result<()> {
        let shared = &self.owner.shared;
        let request = shared.request(batch.into_ops(), durability, Notify::Call(Box::new(done)))?;
        let leading = shared.enqueue(request, |queue| {
            queue.writer_leads |= !queue.leading;
            std::mem::replace(&mut queue.leading, true)
        })?;
        if !leading {
            shared.work.notify_one();
        }
        Ok(())
    }

    /// Whether submitted batches are waiting for disk space. They are retried periodically, and
    /// fail with [`Error::DiskFull`] if the log is closed first.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.owner.shared.is_full.load(Ordering::Acquire)
    }

    /// Makes all that was written durable.
    ///
    /// # Errors
    /// Any error closes the log for good.
    pub fn sync(&self) -> Result<Lsn> {
        self.owner.shared.appender.lock().sync()
    }

    /// Syncs up to `lsn` and returns the last durable block. Does nothing if `lsn` is already
    /// durable; concurrent callers share a sync.
    ///
    /// # Errors
    /// As [`crate::Wal::sync_to`].
    pub fn sync_to(&self, lsn: Lsn) -> Result<Lsn> {
        let synced = self.synced_lsn();
        if lsn <= synced { Ok(synced) } else { self.owner.shared.appender.lock().sync_to(lsn) }
    }

    /// Frees old segments as [`crate::Wal::purge`] does. Writers do not wait while it reads or removes them.
    ///
    /// # Errors
    /// As [`SharedWal::write`].
    pub fn purge(&self) -> Result<PurgeReport> {
        let appender = &self.owner.shared.appender;
        let mut purge = appender.lock().begin_purge();
        purge.give_back()?;
        while let Some(block) = purge.read_block()? {
            appender.lock().rewrite(&mut purge, block)?;
        }
        let freed = appender.lock().free_segments()?;
        purge.finish(freed)
    }

    /// Returns an owned reader.
    #[must_use]
    pub fn reader(&self) -> WalReader<E> {
        self.reader.clone()
    }
}

impl Shared {
    fn request(&self, mut ops: Ops, durability: Durability, notify: Notify) -> Result<Request> {
        self.store.check_alive()?;
        if let Some(bytes_min) = self.store.options.compress_bytes_min {
            ops.compress(bytes_min);
        }
        let bytes = ops.bytes_max();
        let limit = self.store.options.batch_bytes_max();
        if bytes > limit {
            return Err(Error::TooLarge { bytes, limit });
        }
        Ok(Request { ops, bytes, durability, notify })
    }

    fn enqueue<T>(&self, request: Request, then: impl FnOnce(&mut Queue) -> T) -> Result<T> {
        let mut queue = self.queue.lock();
        if queue.stop {
            return Err(Error::Poisoned);
        }
        if queue.bytes + request.bytes > QUEUE_BYTES_MAX {
            return Err(Error::Busy);
        }
        queue.bytes += request.bytes;
        queue.waiting.push_back(request);
        Ok(then(&mut queue))
    }

    /// Commits groups until the queue is empty or, unless this is the writer thread, until one
    /// group is done and another thread can lead.
    fn lead(&self, is_writer: bool) {
        loop {
            self.gather();
            let mut appender = self.appender.lock();
            let options = &self.store.options;
            let bytes_max = options.group_bytes_max.min(options.batch_bytes_max());
            let group = self.queue.lock().take_group(bytes_max);
            let (told, kept) = commit(&mut appender, group);
            drop(appender);
            let told = self.keep(kept, told);
            // Run callbacks before handing over leadership, so that they stay in order.
            let mut waiters = Vec::new();
            for (notify, result) in told {
                match notify {
                    Notify::Waiter(waiter) => waiters.push((waiter, result)),
                    Notify::Call(call) => call(result),
                }
            }
            let go_on = self.pass_on(is_writer, waiters.len());
            for (waiter, result) in waiters {
                waiter.done(result);
            }
            if !go_on {
                return;
            }
            self.await_room();
        }
    }

    /// Requeues batches that hit a full disk, and fails blocking writes. Fails all of them if the log is closing.
    fn keep(&self, kept: Vec<Request>, mut told: Vec<Told>) -> Vec<Told> {
        self.is_full.store(!kept.is_empty(), Ordering::Release);
        if kept.is_empty() {
            return told;
        }
        let mut queue = self.queue.lock();
        for request in kept.into_iter().rev() {
            queue.bytes += request.bytes;
            queue.waiting.push_front(request);
        }
        // Later batches would be rejected anyway, for the gap that these leave.
        let refused = if queue.stop { queue.waiting.len() } else { 0 };
        let mut refused = queue.take(refused);
        // More than one group may wait: a thread behind the first one must not wait for room.
        refused.extend(queue.take_waiters());
        for request in refused {
            told.push((request.notify, Err(Error::DiskFull)));
        }
        told
    }

    /// Waits, on the writer thread, before a full disk is tried again.
    fn await_room(&self) {
        let mut queue = self.queue.lock();
        if self.is_full.load(Ordering::Acquire) && !queue.stop {
            self.work.wait_for(&mut queue, FULL_RETRY);
        }
    }

    /// Yields so that the writers of the last group can enqueue again and all share the next sync.
    fn gather(&self) {
        let mut queue = self.queue.lock();
        for _ in 0..GATHER_YIELDS {
            if !queue.crowd.is_awaited(queue.waiting.len()) {
                return;
            }
            drop(queue);
            let start = Instant::now();
            thread::yield_now();
            queue = self.queue.lock();
            queue.crowd.yielded(start.elapsed());
        }
    }

    /// Hands leadership to the head of the queue, before `blocked` threads resume. Returns true if this thread keeps it.
    fn pass_on(&self, is_writer: bool, blocked: usize) -> bool {
        let mut queue = self.queue.lock();
        let queued = queue.waiting.len();
        queue.crowd.committed(blocked, queued);
        queue.writer_leads = false;
        queue.unmarked = true;
        queue.commits += 1;
        let wake_writer = std::mem::take(&mut queue.writer_asleep);
        let stays = match queue.waiting.front().map(|request| &request.notify) {
            None => {
                queue.leading = false;
                false
            }
            Some(Notify::Waiter(waiter)) => {
                waiter.lead();
                false
            }
            Some(Notify::Call(_)) => {
                queue.writer_leads = true;
                is_writer
            }
        };
        if wake_writer || queue.writer_leads && !is_writer {
            self.work.notify_one();
        }
        stays
    }

    /// The writer thread.
    fn work(&self) {
        let mut queue = self.queue.lock();
        loop {
            if queue.writer_leads {
                drop(queue);
                self.lead(true);
                queue = self.queue.lock();
            } else if queue.stop && !queue.leading {
                drop(queue);
                // Nothing waits any more; an error here only leaves the last block unprotected.
                let _ = self.appender.lock().mark();
                return;
            } else if queue.unmarked {
                let before = queue.commits;
                let timed_out = self.work.wait_for(&mut queue, MARK_AFTER).timed_out();
                // Otherwise it is not idle, and the next commit says what the mark would.
                if timed_out && !queue.leading && queue.commits == before {
                    queue.unmarked = false;
                    drop(queue);
                    // An error has closed the log, and the next write says so.
                    let _ = self.appender.lock().mark();
                    queue = self.queue.lock();
                }
            } else {
                queue.writer_asleep = true;
                self.work.wait(&mut queue);
                queue.writer_asleep = false;
            }
        }
    }
}

/// A batch's recipient and result.
type Told = (Notify, Result<Lsn>);

/// Commits a group. Returns the results to deliver, in order, and the submitted batches that hit a full disk.
fn commit(appender: &mut Appender, group: Vec<Request>) -> (Vec<Told>, Vec<Request>) {
    let mut checked = Vec::with_capacity(group.len());
    let mut batches = Vec::with_capacity(group.len());
    let mut durability = Durability::Deferred;
    {
        let state = appender.store.state.read();
        let mut bounds = Bounds::default();
        for mut request in group {
            let fits = state.index.check(&request.ops.items, &mut bounds);
            if fits.is_ok() {
                if request.durability == Durability::Synced {
                    durability = Durability::Synced;
                }
                batches.push(std::mem::take(&mut request.ops));
            }
            checked.push((request, fits));
        }
    }
    let mut committed = match batches.is_empty() {
        true => Ok(Lsn(0)),
        false => appender.commit_or_keep(&mut batches, durability),
    };
    let is_full = matches!(committed, Err(Error::DiskFull));
    let mut answer = |fits: Result<()>| {
        fits?;
        match &mut committed {
            Ok(lsn) => Ok(*lsn),
            // Only the first request gets the original error.
            Err(error) => {
                let others = echo(error);
                Err(std::mem::replace(error, others))
            }
        }
    };
    let (mut told, mut kept) = (Vec::with_capacity(checked.len()), Vec::new());
    let mut left = batches.into_iter();
    for (mut request, fits) in checked {
        let ops = if fits.is_ok() && is_full { left.next() } else { None };
        match (&request.notify, ops) {
            (Notify::Call(_), Some(ops)) => {
                request.ops = ops;
                kept.push(request);
            }
            _ => told.push((request.notify, answer(fits))),
        }
    }
    (told, kept)
}

impl Owner {
    fn spawn(&self, name: &str, run: impl FnOnce() + Send + 'static) -> Result<()> {
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run);
        self.threads.lock().push(thread.map_err(Error::io(format!("start thread {name}")))?);
        Ok(())
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.shared.queue.lock().stop = true;
        self.shared.work.notify_all();
        let mut threads = std::mem::take(&mut *self.threads.lock());
        let here = thread::current().id();
        // The writer first: it may still need segments. A callback that holds the last handle
        // drops it in the writer thread, which cannot wait for itself.
        while let Some(thread) = threads.pop() {
            if thread.thread().id() != here {
                // A panic of that thread was reported when it happened.
                let _ = thread.join();
            }
            if threads.len() == 1 {
                self.shared.store.pool.stop();
            }
        }
    }
}

#[cfg(test)]
mod tests;
