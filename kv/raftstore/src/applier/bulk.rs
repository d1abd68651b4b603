//! Installations and removals that run beside the applier: [`BulkJob`].
//!
//! Either rewrites a whole region, which takes seconds, and the clients of the store's other regions must not wait for that.
//! So the applier hands one such task at a time to its driver, and meanwhile lets later tasks pass it:
//!
//! ```text
//!  tasks    install 7    apply 1   apply 7   split 2   apply 2   apply 1
//!  job      install 7 ──────────────────────────────────────────────────┐
//!  applier               apply 1                                 apply 1 └─ apply 7, split 2, apply 2
//! ```
//!
//! The tasks of one region keep their order, and so do all tasks that give keys to a region or take them away.

use std::collections::{BTreeSet, VecDeque};

use mark::mark;
use proto::peer::RegionId;
use raft::{Entry, Payload};

use super::Applier;
use crate::error::Result;
use crate::machine::StateMachine;
use crate::merge::MergeEntry;
use crate::split::Split;
use crate::task::{Done, Task};

/// The installation or the removal of a region, for another thread.
#[derive(Debug)]
#[non_exhaustive]
pub struct BulkJob<M: StateMachine> {
    region: RegionId,
    /// An applier with just that region and that task.
    applier: Applier<M>,
}

/// A job that has run, for [`Applier::bulk_job_done`].
#[derive(Debug)]
#[non_exhaustive]
pub struct BulkResult<M: StateMachine> {
    job: BulkJob<M>,
    result: Result<()>,
}

/// The job that is out, and the tasks that wait for it.
#[derive(Debug)]
pub(super) struct Bulk<M: StateMachine> {
    is_on: bool,
    /// Whether a job has found the disk full. Its task is then retried in place, so that nothing reports progress.
    is_stalled: bool,
    /// The job until the driver takes it.
    due: Option<Box<BulkJob<M>>>,
    /// The regions of the job and of the waiting tasks; empty if there is no job.
    blocked: BTreeSet<RegionId>,
    waiting: Vec<Task<M>>,
    waiting_bytes: u64,
}

impl<M: StateMachine> BulkJob<M> {
    /// Writes the region's keys to the engine, or removes them.
    #[must_use]
    pub fn run(mut self) -> BulkResult<M> {
        let result = self.applier.run_queue();
        BulkResult { job: self, result }
    }
}

impl<M: StateMachine> Bulk<M> {
    pub(super) fn new() -> Bulk<M> {
        let (blocked, waiting) = (BTreeSet::new(), Vec::new());
        Bulk { is_on: false, is_stalled: false, due: None, blocked, waiting, waiting_bytes: 0 }
    }

    /// Queues the tasks that may pass the job, and keeps the others.
    pub(super) fn admit(
        &mut self,
        tasks: impl IntoIterator<Item = Task<M>>,
        queue: &mut VecDeque<Task<M>>,
    ) {
        if self.blocked.is_empty() {
            return queue.extend(tasks);
        }
        for task in tasks {
            let region = region_of(&task);
            if region.is_some_and(|it| !self.blocked.contains(&it)) && keeps_ranges(&task) {
                mark!("a task passes the installation or removal of another region");
                queue.push_back(task);
            } else {
                self.blocked.extend(region);
                self.waiting_bytes += task.size_bytes();
                self.waiting.push(task);
            }
        }
    }

    /// Records that all queued tasks have found room on the disk.
    pub(super) fn progressed(&mut self) {
        self.is_stalled = false;
    }
}

impl<M: StateMachine> Applier<M> {
    /// Leaves installations and removals to the driver, which must ask for a [job](Applier::bulk_job) after each
    /// [run](Applier::run). It has no effect on a machine that does not [fork](StateMachine::fork).
    pub fn defer_bulk_jobs(&mut self) {
        self.bulk.is_on = true;
    }

    /// Takes the job that is due. There is no further one until it is done.
    pub fn bulk_job(&mut self) -> Option<BulkJob<M>> {
        self.bulk.due.take().map(|job| *job)
    }

    /// Returns the [bytes](Task::size_bytes) of the tasks that wait for a job.
    #[must_use]
    pub fn waiting_bytes(&self) -> u64 {
        self.bulk.waiting_bytes
    }

    /// Takes a job back. The next [run](Applier::run) reports its result, and executes the tasks that have waited.
    ///
    /// # Errors
    /// Any but a full disk, for which that run tries again. The store must stop.
    pub fn bulk_job_done(&mut self, BulkResult { job, result }: BulkResult<M>) -> Result<()> {
        let BulkJob { region, mut applier } = job;
        self.bulk.blocked.clear();
        self.bulk.waiting_bytes = 0;
        self.queue.extend(applier.queue.drain(..).chain(self.bulk.waiting.drain(..)));
        self.bulk.is_stalled = result.as_ref().is_err_and(|error| error.is_disk_full());
        if self.bulk.is_stalled {
            return Ok(());
        }
        result?;
        self.damaged.remove(&region);
        self.regions.remove(&region);
        self.regions.extend(applier.regions);
        for done in applier.group.done {
            if let Done::Installed(meta) = &done {
                self.machine.skipped(meta.time);
            }
            self.group.done.push(done);
        }
        self.group.resets_machine = true;
        Ok(())
    }

    /// Makes a job of the first queued task, if it is one for that. The group's batch is written.
    pub(super) fn begin_bulk_job(&mut self) -> Result<()> {
        let region = match self.queue.front().filter(|_| self.bulk.is_on && !self.bulk.is_stalled) {
            Some(Task::Install { meta }) if self.may_install(&meta.state.region)? => {
                meta.state.region.id
            }
            Some(Task::Destroy { region }) => *region,
            _ => return Ok(()),
        };
        let Some(mut applier) = self.empty_fork() else { return Ok(()) };
        applier.regions.extend(self.regions.get(&region).map(|it| (region, it.clone())));
        applier.queue.extend(self.queue.pop_front());
        self.bulk.due = Some(Box::new(BulkJob { region, applier }));
        self.bulk.blocked.insert(region);
        self.bulk.admit(std::mem::take(&mut self.queue), &mut self.queue);
        Ok(())
    }
}

/// Returns the region of a task; `None` if it concerns all.
fn region_of<M: StateMachine>(task: &Task<M>) -> Option<RegionId> {
    match task {
        Task::Create { state, .. } => Some(state.region.id),
        Task::Install { meta } => Some(meta.state.region.id),
        Task::Apply { region, .. }
        | Task::Finish { region, .. }
        | Task::Stage { region, .. }
        | Task::Unstage { region, .. }
        | Task::Destroy { region }
        | Task::Snapshot { region, .. } => Some(*region),
        Task::Collect(_) | Task::Flush => None,
    }
}

/// Whether every key belongs to the same region after a task as before.
fn keeps_ranges<M: StateMachine>(task: &Task<M>) -> bool {
    let moves_keys = |entry: &Entry| matches!(&entry.payload, Payload::Normal(it) if Split::is_in(it) || MergeEntry::is_in(it));
    match task {
        Task::Apply { entries, .. } => !entries.iter().flatten().any(moves_keys),
        Task::Create { .. } | Task::Finish { .. } | Task::Install { .. } | Task::Destroy { .. } => {
            false
        }
        Task::Stage { .. }
        | Task::Unstage { .. }
        | Task::Snapshot { .. }
        | Task::Collect(_)
        | Task::Flush => true,
    }
}
