//! Collects a node's output and runs the resulting work.

use std::collections::VecDeque;

use node::{EngineWrite, LogWrite, Node, Outcome, RawMachine, ReadDone, ReadTask, Ready};
use node::{KeptRead, Report, RoomReport, Work};
use raftstore::{BulkJob, ChunkTask, LogRead};
use rand::RngExt;
use wal::{Durability, GroupId};

use super::{Message, Store, convert, suspect};
use crate::process::Lane;

/// One of this many pieces of work is followed by preparing the log or a merge of the engine.
const HOUSEKEEPING: u32 = 16;

/// Average number of turns of its lane that an installation or a removal takes.
const BULK_JOB_TURNS: u32 = 12;

/// Maximum number of `Ready`s after one input.
const ROUNDS_MAX: u32 = 10_000;

type Task = raftstore::Task<RawMachine>;

/// Queued work of each lane, oldest first.
#[derive(Debug, Default)]
pub(super) struct Queues {
    logs: VecDeque<LogWrite>,
    /// The log found no room for the oldest of them.
    is_log_full: bool,
    writes: VecDeque<EngineWrite>,
    tasks: VecDeque<Vec<Task>>,
    bulk_job: Option<BulkJob<RawMachine>>,
    chunks: VecDeque<ChunkTask>,
    background: VecDeque<Background>,
}

/// Work that may be done in any order.
#[derive(Debug)]
enum Background {
    Read(ReadTask<u64>),
    Work(Work),
    LogRead(LogRead),
}

impl Store {
    /// Drains the node's output.
    pub(super) fn collect(&mut self) {
        let mut rounds = 0;
        while self.node.has_ready() {
            rounds += 1;
            assert!(rounds <= ROUNDS_MAX, "the store never comes to rest");
            let ready = match self.has_full_queues && self.rng.random_bool(0.3) {
                true => self.node.ready_without_work(),
                false => self.node.ready(),
            };
            self.take(ready);
        }
        self.output.alarms.extend(self.suspicions.proposed(&self.node));
        // Every state change produces output.
        if rounds > 0
            && let Node::Raft(raft) = &self.node
        {
            raft.store().assert_invariants();
            self.watch.looks(raft.store(), &mut self.output.facts);
        }
    }

    fn take(&mut self, ready: Ready<u64>) {
        let linked = self.node.link_messages().into_iter();
        self.output.messages.extend(linked.map(|(to, message)| (to.0, Message::Link(message))));
        for (to, message) in ready.messages {
            self.watch.sends(&message, &mut self.output.facts);
            self.output.alarms.extend(self.suspicions.sends(&message));
            self.output.messages.push((to.0, message.into()));
        }
        if let Some(log) = ready.log {
            self.queues.logs.push_back(log);
            self.output.work.push(Lane::Log);
        }
        if let Some(write) = ready.write {
            self.queues.writes.push_back(write);
            self.output.work.push(Lane::Log);
        }
        if !ready.tasks.is_empty() || ready.retry_tasks {
            self.queues.tasks.push_back(ready.tasks);
            self.output.work.push(Lane::Apply);
        }
        for chunk in ready.chunks {
            self.queues.chunks.push_back(chunk);
            self.output.work.push(Lane::Snapshot);
        }
        ready.reads.into_iter().for_each(|read| self.queue_read(read));
        for work in ready.work {
            self.queues.background.push_back(Background::Work(work));
            self.output.work.push(Lane::Read);
        }
        for read in self.node.log_reads() {
            self.queues.background.push_back(Background::LogRead(read));
            self.output.work.push(Lane::Read);
        }
        if let Some(request) = ready.scheduler {
            self.send_to_scheduler(request);
        }
        for (call, outcome) in ready.answers {
            self.answer(call, outcome);
        }
        for notice in ready.notices {
            self.noticed(notice);
        }
        if let Some(reason) = ready.stop {
            self.stops(reason);
        }
    }

    fn queue_read(&mut self, read: ReadTask<u64>) {
        if let Some(open) = read.client().and_then(|call| self.calls.get_mut(call)) {
            open.is_read = true;
        }
        self.queues.background.push_back(Background::Read(read));
        self.output.work.push(Lane::Read);
    }

    /// Begins a read that the node does not see.
    pub(super) fn read_kept(&mut self, KeptRead { task, sample, .. }: KeptRead<u64>) {
        sample.into_iter().for_each(|sample| self.node.report(Report::Read(sample)));
        self.queue_read(task);
    }

    /// Stops the store. Pending calls, except running reads, must have been answered.
    fn stops(&mut self, reason: String) {
        self.output.alarms.extend(self.suspicions.stops(&self.node, &reason));
        if let Some((call, _)) = self.calls.iter().find(|(_, open)| !open.is_read) {
            self.output.alarms.push(format!("call {call} is not answered by a store that stops"));
        }
        self.output.stopped = self.output.stopped.take().or(Some(reason));
    }

    fn noticed(&mut self, notice: node::Notice) {
        match notice {
            node::Notice::Alarm(region, message) => {
                self.output.alarms.push(format!("region {region}: {message}"));
            }
            // Two whole regions would drown the rest of a trace.
            node::Notice::Region { .. } => {}
            other => self.output.notes.push(format!("{other:?}")),
        }
    }

    /// Replies to the caller.
    fn answer(&mut self, call: u64, outcome: Outcome) {
        let Some(open) = self.calls.remove(&call) else {
            let message = format!("call {call} is answered and was not open: {outcome:?}");
            return self.output.alarms.push(message);
        };
        if outcome.is_ok() && open.is_wrong {
            self.output.alarms.push(format!("a member leaves without a majority: {outcome:?}"));
        }
        self.check_named(call, &outcome);
        match open.ask {
            Some(ask) => self.output.replies.push((call, convert::reply(&ask, outcome))),
            None => self.operated(call, outcome),
        }
    }

    /// Does a piece of work of a lane.
    pub(super) fn run(&mut self, lane: Lane) {
        let failed = match lane {
            Lane::Log => {
                self.write_engine();
                self.write_log()
            }
            Lane::Apply => self.apply(),
            Lane::Snapshot => match self.queues.chunks.pop_front() {
                Some(chunk) => {
                    self.node.report(Report::ChunkRead(chunk.run()));
                    None
                }
                None => self.run_bulk_job(),
            },
            Lane::Read => self.work_in_background(),
            Lane::Round => {
                self.is_round_due = false;
                if self.output.stopped.is_none() {
                    self.collect();
                }
                None
            }
        };
        if let Some(reason) = failed {
            self.suspicions.fails(&reason);
            self.node.report(Report::Failed(reason));
            self.collect();
        }
    }

    /// Writes the oldest portion for the engine of a store that stands alone.
    fn write_engine(&mut self) {
        let Some(EngineWrite { number, batch, durability }) = self.queues.writes.pop_front() else {
            return;
        };
        let result = self.disk.engine.write(batch, durability);
        self.node.report(Report::Written(number, result));
    }

    /// Writes the oldest portion for the log.
    fn write_log(&mut self) -> Option<String> {
        let wal = self.disk.wal.as_mut()?;
        let write = self.queues.logs.front_mut()?;
        while let Some(batch) = write.batches.first() {
            match wal.write(batch.clone(), Durability::Deferred) {
                Ok(_) => drop(write.batches.remove(0)),
                Err(wal::Error::DiskFull) => {
                    self.queues.is_log_full = true;
                    let room = RoomReport { disk: None, unapplied_bytes: 0, log_is_full: true };
                    self.node.report(Report::Room(room));
                    return None;
                }
                Err(error) => return Some(convert::explain(&error)),
            }
        }
        if write.must_sync
            && let Err(error) = wal.sync()
        {
            return Some(convert::explain(&error));
        }
        self.node.report(Report::Persisted(write.number));
        self.queues.logs.pop_front();
        if std::mem::take(&mut self.queues.is_log_full) {
            let room = RoomReport { disk: None, unapplied_bytes: 0, log_is_full: false };
            self.node.report(Report::Room(room));
            // The portions that came meanwhile found nothing to do.
            self.output.work.extend(self.queues.logs.iter().map(|_| Lane::Log));
        }
        if self.rng.random_ratio(1, HOUSEKEEPING) {
            wal.prepare();
        }
        None
    }

    /// Tries a full log again.
    pub(super) fn retry_log(&mut self) {
        if self.queues.is_log_full {
            self.output.work.push(Lane::Log);
        }
    }

    /// Runs the oldest tasks, or all that wait.
    fn apply(&mut self) -> Option<String> {
        let applier = self.disk.applier.as_mut()?;
        let mut tasks = self.queues.tasks.pop_front()?;
        if self.rng.random_range(0..4) == 0 {
            tasks.extend(self.queues.tasks.drain(..).flatten());
        }
        self.watch.begins(&tasks);
        self.output.alarms.extend(suspect::installs_over_unknown(&self.node, applier, &tasks));
        self.run_tasks(tasks)
    }

    /// Runs the applier's job, or lets it take longer.
    fn run_bulk_job(&mut self) -> Option<String> {
        self.queues.bulk_job.as_ref()?;
        if !self.rng.random_ratio(1, BULK_JOB_TURNS) {
            self.output.work.push(Lane::Snapshot);
            return None;
        }
        let result = self.queues.bulk_job.take()?.run();
        match self.disk.applier.as_mut()?.bulk_job_done(result) {
            Ok(()) => self.run_tasks(Vec::new()),
            Err(error) => Some(convert::explain(&error)),
        }
    }

    fn run_tasks(&mut self, tasks: Vec<Task>) -> Option<String> {
        let applier = self.disk.applier.as_mut()?;
        let result = applier.run(tasks);
        if let Some(job) = applier.bulk_job() {
            self.queues.bulk_job = Some(job);
            self.output.work.push(Lane::Snapshot);
        }
        match result {
            Ok(done) => {
                self.watch.applied(&done, &mut self.output.facts);
                self.node.report(Report::Applied(done));
            }
            Err(error) if error.is_disk_full() => self.node.report(Report::ApplyStalled),
            Err(error) => return Some(convert::explain(&error)),
        }
        match self.rng.random_ratio(1, HOUSEKEEPING) {
            true => self.merge(),
            false => None,
        }
    }

    /// Lets the engine merge.
    fn merge(&mut self) -> Option<String> {
        match (self.disk.merge_step)() {
            Ok(_) | Err(engine::Error::DiskFull { .. }) => None,
            Err(error) => Some(convert::explain(&error)),
        }
    }

    /// Does some piece of work in the background.
    fn work_in_background(&mut self) -> Option<String> {
        let count = self.queues.background.len();
        if count == 0 {
            return None;
        }
        let place = self.rng.random_range(0..count);
        match self.queues.background.remove(place)? {
            Background::Read(task) => self.read(task),
            Background::LogRead(read) => self.node.log_read(read.run()),
            Background::Work(Work::Purge) => match self.disk.purge() {
                Ok(blocking) => self.node.report(Report::Purged(blocking)),
                Err(error) => return Some(convert::explain(&error)),
            },
            Background::Work(Work::MeasureRoom) => {
                let log_is_full = self.queues.is_log_full;
                let unapplied_bytes =
                    self.queues.tasks.iter().flatten().map(Task::size_bytes).sum();
                let room = RoomReport { disk: self.disk.room(), unapplied_bytes, log_is_full };
                self.node.report(Report::Room(room));
            }
            Background::Work(Work::Sweep(task)) => self.node.report(Report::Swept(task.run())),
            Background::Work(Work::Measure(task)) => {
                self.node.report(Report::Measured(Some(task.run())));
            }
        }
        None
    }

    fn read(&mut self, mut task: ReadTask<u64>) {
        self.views.keep(&mut task);
        let call = task.client().copied();
        #[cfg(feature = "transactions")]
        if let Some(outcome) = self.reduce(&task) {
            return self.finish_read(call, task.finish(outcome));
        }
        // Both paths must produce the same result.
        let task = match self.rng.random_bool(0.5) {
            true => task.run_nowait(self.now),
            false => Err(task),
        };
        self.finish_read(call, task.unwrap_or_else(|task| task.run(self.now)));
    }

    /// Runs a scan through its program, if it has one.
    #[cfg(feature = "transactions")]
    fn reduce(&mut self, task: &ReadTask<u64>) -> Option<node::Outcome> {
        use proto::{Request, txn::Read};

        let open = self.calls.get(task.client()?)?;
        let (program, Some(crate::ask::Ask::Request(request))) =
            (open.program.as_ref()?, &open.ask)
        else {
            return None;
        };
        let Request::TxnRead(Read::Scan { limit, .. }) = **request else { return None };
        let is_inline = self.rng.random_bool(0.5);
        expr::reduce(program, limit as usize, is_inline, |reducer| match is_inline {
            true => task.reduce_nowait(reducer),
            false => task.reduce(reducer),
        })
    }

    fn finish_read(&mut self, call: Option<u64>, done: ReadDone<u64>) {
        match done {
            ReadDone::Answer(call, outcome) => self.answer(call, outcome),
            ReadDone::Report(result) => {
                if let Some(open) = call.and_then(|call| self.calls.get_mut(&call)) {
                    open.is_read = false;
                    let ticks = std::mem::take(&mut open.deferred_ticks) + super::DEADLINE_SLACK;
                    open.due = open.due.max(self.ticks + ticks);
                }
                self.node.report(Report::Read(result));
            }
        }
    }
}

/// Groups that hold up the log.
pub(super) type Blocking = Vec<(GroupId, u32)>;
