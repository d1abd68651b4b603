//! Threads for jobs that may wait for the disk.
//!
//! Three implementations: a thread for each job, threads that share one queue, and rayon. In all of
//! them a panic of a job ends neither a thread nor the process, the number of queued and running jobs
//! is bounded, and dropping the pool ends its threads after the accepted jobs.

mod naive;
mod rayon_pool;
mod shared_queue;

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub use naive::NaivePool;
pub use rayon_pool::RayonPool;
pub use shared_queue::SharedQueuePool;

use crate::config::PoolKind;

/// A job of a pool.
pub type Job = Box<dyn FnOnce() + Send>;

/// Threads that run jobs.
pub trait ThreadPool: Debug + Send + Sync {
    /// Runs a job on one of the threads.
    ///
    /// # Errors
    /// [`PoolFull`], if too many jobs are queued; the job is dropped.
    fn spawn(&self, job: Job) -> Result<(), PoolFull>;

    /// Returns the number of queued and running jobs.
    fn jobs(&self) -> usize;
}

/// Error of a pool with too many jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many reads are waiting for the disk")]
pub struct PoolFull;

/// Creates a pool of a kind.
///
/// # Errors
/// If threads cannot be started.
pub fn make(kind: PoolKind, options: PoolOptions) -> std::io::Result<Arc<dyn ThreadPool>> {
    Ok(match kind {
        PoolKind::Naive => Arc::new(NaivePool::new(options)),
        PoolKind::Shared => Arc::new(SharedQueuePool::new(options)?),
        PoolKind::Rayon => Arc::new(RayonPool::new(options)?),
    })
}

/// Size of a pool.
#[derive(Clone, Copy, Debug)]
pub struct PoolOptions {
    /// Number of threads, at least 1: the maximum number of running jobs.
    pub threads: usize,
    /// Maximum number of queued and running jobs, at least 1.
    pub jobs_max: usize,
}

/// Counter of the jobs of a pool, with its limit.
#[derive(Debug)]
struct JobLimit {
    jobs: AtomicUsize,
    jobs_max: usize,
}

impl JobLimit {
    fn new(jobs_max: usize) -> Arc<JobLimit> {
        Arc::new(JobLimit { jobs: AtomicUsize::new(0), jobs_max })
    }

    /// Counts a job until its permit is dropped, or returns `PoolFull` if `jobs_max` are counted
    /// already.
    ///
    /// Many threads call this at once: the check and the increment must be one atomic step.
    fn enter(self: &Arc<JobLimit>) -> Result<JobPermit, PoolFull> {
        // stage 1c
        let entered = self.jobs.try_update(Ordering::AcqRel, Ordering::Acquire, |jobs| {
            (jobs < self.jobs_max).then_some(jobs + 1)
        });
        entered.map(|_| JobPermit { limit: Arc::clone(self) }).map_err(|_| PoolFull)
    }
}

/// Permit of one job.
#[derive(Debug)]
struct JobPermit {
    limit: Arc<JobLimit>,
}

impl Drop for JobPermit {
    fn drop(&mut self) {
        self.limit.jobs.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Runs a job, and then releases its permit.
///
/// A panic must end only the job, not the thread: catch it with `catch_unwind`, and log it.
fn run(job: Job, _permit: JobPermit) {
    // stage 1c
    if catch_unwind(AssertUnwindSafe(job)).is_err() {
        log::error!("a job panicked; the pool goes on");
    }
}
