//! A thread for each job: simple, and expensive for short jobs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use parking_lot::{Condvar, Mutex};

use super::{Job, JobLimit, PoolFull, PoolOptions, ThreadPool, run};

/// A pool that starts a thread for each job.
#[derive(Debug)]
pub struct NaivePool {
    limit: Arc<JobLimit>,
    slots: Arc<Slots>,
    /// Started threads; finished ones are joined with the next job.
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// Limit of concurrently running jobs.
#[derive(Debug)]
struct Slots {
    free: Mutex<usize>,
    freed: Condvar,
}

impl NaivePool {
    /// Creates a pool without threads.
    #[must_use]
    pub fn new(options: PoolOptions) -> NaivePool {
        NaivePool {
            limit: JobLimit::new(options.jobs_max.max(1)),
            slots: Arc::new(Slots {
                free: Mutex::new(options.threads.max(1)),
                freed: Condvar::new(),
            }),
            threads: Mutex::new(Vec::new()),
        }
    }

    /// Keeps the handle of a thread, and joins those that have finished.
    fn keep(&self, thread: thread::JoinHandle<()>) {
        let mut threads = self.threads.lock();
        for done in threads.extract_if(.., |thread| thread.is_finished()) {
            // A panic has been logged.
            let _ = done.join();
        }
        threads.push(thread);
    }
}

impl ThreadPool for NaivePool {
    /// Starts a thread for a job, if `JobLimit::enter` admits it. Never waits for a running job.
    ///
    /// The new thread waits for a slot (`Slots::take`), and holds it during `run`. A thread that
    /// cannot be started is `PoolFull` too. `keep` the handle for `drop`.
    fn spawn(&self, job: Job) -> Result<(), PoolFull> {
        // stage 1c
        let permit = self.limit.enter()?;
        let slots = Arc::clone(&self.slots);
        let body = move || {
            let _slot = slots.take();
            run(job, permit);
        };
        let thread = thread::Builder::new().name("read".into()).spawn(body);
        // The system has no thread left: the pool counts as full.
        self.keep(thread.map_err(|_| PoolFull)?);
        Ok(())
    }

    fn jobs(&self) -> usize {
        self.limit.jobs.load(Ordering::Acquire)
    }
}

impl Slots {
    /// Waits until a slot is free, and takes it. Dropping the `Slot` returns it and signals
    /// `freed`.
    ///
    /// Check the count again after each wake-up: another thread may have been faster.
    fn take(&self) -> Slot<'_> {
        // stage 1c
        let mut free = self.free.lock();
        while *free == 0 {
            self.freed.wait(&mut free);
        }
        *free -= 1;
        Slot { slots: self }
    }
}

/// Permit of one running job.
#[derive(Debug)]
struct Slot<'a> {
    slots: &'a Slots,
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        *self.slots.free.lock() += 1;
        self.slots.freed.notify_one();
    }
}

impl Drop for NaivePool {
    fn drop(&mut self) {
        for thread in self.threads.get_mut().drain(..) {
            let _ = thread.join();
        }
    }
}
