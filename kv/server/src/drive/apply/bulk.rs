//! The thread that installs snapshots and removes regions beside the applier: [`BulkThread`].

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread::{self, Scope};

use crossbeam_channel::{Receiver, Sender, bounded};
use node::RawMachine;
use raftstore::{BulkJob, BulkResult};

/// It has one job at a time, and ends after this is dropped.
pub(super) struct BulkThread {
    jobs: Sender<BulkJob<RawMachine>>,
    results: Receiver<thread::Result<BulkResult<RawMachine>>>,
}

impl BulkThread {
    /// Starts the thread, which calls `wake` whenever it has a result.
    pub(super) fn start<'scope>(
        scope: &'scope Scope<'scope, '_>,
        wake: impl Fn() + Send + 'scope,
    ) -> io::Result<BulkThread> {
        let ((jobs, queued), (ended, results)) = (bounded::<BulkJob<RawMachine>>(1), bounded(1));
        thread::Builder::new().name("apply-bulk".to_owned()).spawn_scoped(scope, move || {
            for job in queued {
                // An error means that the applier has ended.
                let _ = ended.send(catch_unwind(AssertUnwindSafe(|| job.run())));
                wake();
            }
        })?;
        Ok(BulkThread { jobs, results })
    }

    pub(super) fn submit(&self, job: BulkJob<RawMachine>) {
        self.jobs.send(job).expect("the thread ends only after its queue");
    }

    /// Takes the result of the job if it has ended, and passes its panic on.
    pub(super) fn take_result(&self) -> Option<BulkResult<RawMachine>> {
        Some(self.results.try_recv().ok()?.unwrap_or_else(|panic| resume_unwind(panic)))
    }
}
