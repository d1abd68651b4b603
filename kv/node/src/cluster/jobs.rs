//! The requests in flight: [`Jobs`].
//!
//! A request becomes a job with a number. Queues, the raft store and messages to other stores refer to
//! it by number only, so removing a finished or late job removes it from all of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{EngineFailure, EngineFailureKind, Outcome, RequestError};
use proto::peer::{Epoch, RegionId, StoreId};
use proto::store::ReadIndex;
use proto::txn::Timestamp;

use super::atomic::AtomicChunk;
use super::split::Split;
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::scan::Scan;
use crate::read_task::{ScanProgress, TimedView};

/// All jobs of a store.
#[derive(Debug)]
pub(super) struct Jobs<R> {
    jobs: BTreeMap<u64, Job<R>>,
    /// Numbers of jobs by deadline; finished jobs may still be listed.
    deadlines: BTreeMap<u64, Vec<u64>>,
    next: u64,
}

/// A request in flight.
#[derive(Debug)]
pub(super) struct Job<R> {
    pub(super) work: JobWork,
    pub(super) origin: Origin<R>,
    /// The region that the client names, with the epoch that it knows.
    pub(super) named: Option<(RegionId, Epoch)>,
    pub(super) may_redirect: bool,
    /// Tick at which it is given up.
    pub(super) deadline: u64,
    pub(super) state: JobState,
}

/// Origin of a job, to which its outcome goes.
#[derive(Debug)]
pub(super) enum Origin<R> {
    /// A client of this store.
    Client(R),
    /// A job that was divided: this job is one part of it.
    Part { whole: u64, place: usize },
    /// Another store, with its number for the message, and whether it cannot reach the leader itself.
    Store { store: StoreId, id: u64, relay: bool },
    /// This store itself, which needs no outcome.
    Own,
}

/// Work of a job.
#[derive(Debug)]
pub(super) enum JobWork {
    /// Commands, with their encoding if they arrived encoded.
    Commands { chunk: Arc<Chunk>, encoded: Option<Bytes> },
    /// A scan, with the maximum number of regions that it reads at once and the range that remains
    /// after the part forwarded to another store.
    Scan { progress: ScanProgress, regions_max: usize, behind: Option<Scan> },
    /// Number of keys in a column family.
    Count(Cf),
    /// A read that waits for views, one for each part.
    Read { read: PendingRead, views: Vec<Option<TimedView>> },
    /// A question for read indexes, one for each region: unknown, or refused, or known.
    Index(Vec<Option<Option<ReadIndex>>>),
    /// Parts that are executed independently.
    Whole { of: WholeOf, outcomes: Vec<Option<Outcome>> },
    /// An atomic chunk whose keys are in several regions.
    Atomic(Box<AtomicChunk>),
    /// A key of the engine, whose region the client asks for.
    Locate(Bytes),
    /// A membership change that concerns a store.
    Change(StoreId),
}

/// A read that waits for its views.
#[derive(Debug)]
pub(super) enum PendingRead {
    Commands(Arc<Chunk>),
    Scan { parts: Vec<Scan>, progress: ScanProgress, regions_max: usize },
    Count(Cf),
}

/// How the outcomes of parts are combined.
#[derive(Debug)]
pub(super) enum WholeOf {
    /// Into the outcome of a chunk whose keys are in several regions.
    Split(Box<Split>),
    /// Into the answer to the store that forwarded the parts.
    Forward,
}

/// Progress of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JobState {
    /// Not executed: it waits to be routed, or for a leader.
    Waiting,
    /// Not executed: this store cannot read its data, and waits until another one leads.
    Unreadable,
    /// Proposed to the raft store.
    Proposed,
    /// Forwarded to another store.
    Forwarded,
}

/// Part of a job that waits for the read index of a region.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiter {
    pub(super) job: u64,
    pub(super) part: usize,
    /// Version of the region's epoch: under another version the keys may be in another region.
    pub(super) version: u64,
    /// The largest timestamp at which it reads; zero if it needs no snapshot.
    pub(super) read_ts: Timestamp,
}

impl JobWork {
    /// Returns the work of executing a chunk, or its first commands if a raft entry of at most
    /// `entry_bytes_max` may not have room for all: the client requests the others again.
    pub(super) fn commands(
        chunk: Arc<Chunk>,
        encoded: Option<Bytes>,
        entry_bytes_max: usize,
    ) -> JobWork {
        // Half, since the encoding takes more bytes than keys and values.
        match chunk.first_part(entry_bytes_max / 2) {
            Some(part) => JobWork::Commands { chunk: Arc::new(part), encoded: None },
            None => JobWork::Commands { chunk, encoded },
        }
    }
}

impl<R> Job<R> {
    /// Whether its client names the region, and so receives region errors.
    pub(super) fn names_region(&self) -> bool {
        self.named.is_some()
    }

    /// Whether it consists of commands, each of which is to be answered.
    pub(super) fn has_commands(&self) -> bool {
        matches!(&self.work, JobWork::Commands { chunk, .. } if !chunk.commands.is_empty())
    }

    /// Whether its outcome may contain values.
    pub(super) fn returns_values(&self) -> bool {
        match &self.work {
            JobWork::Commands { chunk, .. } => chunk.commands.iter().any(|command| match command {
                Command::Read(_) => true,
                Command::Write(write) => write.returns_value(),
            }),
            work => matches!(work, JobWork::Scan { .. }),
        }
    }

    /// Whether it takes a lock, for which it may wait in the leader's queue.
    pub(super) fn may_wait(&self) -> bool {
        let JobWork::Commands { chunk, .. } = &self.work else { return false };
        match &chunk.commands[..] {
            [Command::Write(Write::Txn(step))] => {
                matches!(&step.write, proto::txn::Write::PessimisticLock(lock) if lock.wait_ms > 0)
            }
            commands => matches!(commands, [Command::Write(Write::Hold(_))]),
        }
    }

    /// Whether it is read-only.
    pub(super) fn is_read(&self) -> bool {
        match &self.work {
            JobWork::Commands { chunk, .. } => chunk.is_read(),
            JobWork::Scan { .. }
            | JobWork::Count(_)
            | JobWork::Read { .. }
            | JobWork::Index(_)
            | JobWork::Locate(_) => true,
            JobWork::Whole { .. } | JobWork::Atomic(_) | JobWork::Change(_) => false,
        }
    }

    /// Returns the error of a job that missed its deadline.
    pub(super) fn late(&self) -> RequestError {
        match self.state {
            JobState::Forwarded if !self.is_read() => {
                RequestError::Undetermined("the leader did not answer".to_owned())
            }
            JobState::Unreadable => {
                let message = "data is damaged, and no other store could be asked in time";
                let kind = EngineFailureKind::Corrupt;
                RequestError::Engine(EngineFailure { kind, message: message.to_owned() })
            }
            _ => RequestError::NoLeader,
        }
    }
}

impl<R> Jobs<R> {
    /// Creates an empty table. The store's `life` forms the upper 32 bits of each job number.
    pub(super) fn new(life: u32) -> Jobs<R> {
        let next = (u64::from(life) << 32) + 1;
        Jobs { jobs: BTreeMap::new(), deadlines: BTreeMap::new(), next }
    }

    /// Returns a number that no job and no question has.
    pub(super) fn next_number(&mut self) -> u64 {
        let number = self.next;
        self.next += 1;
        number
    }

    /// Adds a job and returns its number.
    pub(super) fn add(&mut self, job: Job<R>) -> u64 {
        let number = self.next_number();
        self.deadlines.entry(job.deadline).or_default().push(number);
        self.jobs.insert(number, job);
        number
    }

    /// Restores a removed job under its number.
    pub(super) fn put_back(&mut self, number: u64, job: Job<R>) {
        self.jobs.insert(number, job);
    }

    /// Assigns a new number to a job, which invalidates all references by the old one.
    pub(super) fn renumber(&mut self, number: u64) -> Option<u64> {
        let job = self.jobs.remove(&number)?;
        Some(self.add(job))
    }

    pub(super) fn get(&self, number: u64) -> Option<&Job<R>> {
        self.jobs.get(&number)
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut Job<R>> {
        self.jobs.get_mut(&number)
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<Job<R>> {
        self.jobs.remove(&number)
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the numbers of the jobs that satisfy a predicate.
    pub(super) fn select(&self, test: impl Fn(&Job<R>) -> bool) -> Vec<u64> {
        self.jobs.iter().filter(|(_, job)| test(job)).map(|(number, _)| *number).collect()
    }

    /// Returns the numbers of jobs whose deadline has passed; some may be finished.
    pub(super) fn late(&mut self, now: u64) -> Vec<u64> {
        let later = self.deadlines.split_off(&(now + 1));
        let late = std::mem::replace(&mut self.deadlines, later);
        late.into_values().flatten().collect()
    }
}

/// Returns the ticks until a deadline, at least 1.
pub(super) fn ticks_left(deadline: u64, now: u64) -> u32 {
    u32::try_from(deadline.saturating_sub(now)).unwrap_or(u32::MAX).max(1)
}
