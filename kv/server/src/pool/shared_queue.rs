//! Threads that take jobs from one queue.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use crossbeam_channel::{Receiver, Sender};

use super::{Job, JobLimit, JobPermit, PoolFull, PoolOptions, ThreadPool, run};

/// A pool whose threads share one queue.
#[derive(Debug)]
pub struct SharedQueuePool {
    limit: Arc<JobLimit>,
    /// `None` while the pool is dropped.
    queue: Option<Sender<(Job, JobPermit)>>,
    threads: Vec<JoinHandle<()>>,
}

impl SharedQueuePool {
    /// Creates a pool and starts its threads, each running `work` on one shared channel.
    ///
    /// Treat a `threads` or `jobs_max` of 0 as 1. The channel can be unbounded, since `JobLimit`
    /// bounds the jobs. Keep every thread's handle: `drop` joins them.
    ///
    /// # Errors
    /// If threads cannot be started.
    pub fn new(options: PoolOptions) -> std::io::Result<SharedQueuePool> {
        // stage 1c
        // The job limit bounds the queue.
        let (queue, jobs) = crossbeam_channel::unbounded();
        let mut pool = SharedQueuePool {
            limit: JobLimit::new(options.jobs_max.max(1)),
            queue: Some(queue),
            threads: Vec::new(),
        };
        for _ in 0..options.threads.max(1) {
            let jobs = jobs.clone();
            let thread = thread::Builder::new().name("read".into()).spawn(move || work(&jobs))?;
            pool.threads.push(thread);
        }
        Ok(pool)
    }
}

/// Runs jobs with `run` until the pool is dropped and the queue is empty, and then returns.
///
/// Block while there is no job; never poll.
fn work(jobs: &Receiver<(Job, JobPermit)>) {
    // stage 1c
    while let Ok((job, permit)) = jobs.recv() {
        run(job, permit);
    }
}

impl ThreadPool for SharedQueuePool {
    /// Queues a job with its permit from `JobLimit::enter`. Never blocks: a full pool returns
    /// `PoolFull`.
    fn spawn(&self, job: Job) -> Result<(), PoolFull> {
        // stage 1c
        let permit = self.limit.enter()?;
        let queue = self.queue.as_ref().expect("it is there until the pool is dropped");
        queue.send((job, permit)).map_err(|_| PoolFull)
    }

    fn jobs(&self) -> usize {
        self.limit.jobs.load(Ordering::Acquire)
    }
}

impl Drop for SharedQueuePool {
    fn drop(&mut self) {
        // The threads reach the end of the queue after its jobs.
        self.queue = None;
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
