//! Timestamps that clients supply must have been issued by the scheduler: [`Issued`].
//!
//! A read in the future would push the commit timestamps that its region chooses into the future, where no other
//! client sees them. A commit there would be invisible, and a safe point there would remove current data.
//!
//! A store knows the last timestamp that the scheduler gave it. A request with a later one waits for a new timestamp,
//! which is later than all that its client can have, and is refused if it is later still. All requests that arrive
//! during one round trip to the scheduler share the next.

use proto::outcome::RequestError;
use proto::txn::{ReadPoint, Timestamp, Write as Step};

use super::Raft;
use super::jobs::JobWork;
use crate::raw::command::{Command, Read, Write};

/// The bound of the timestamps that a store accepts, and the jobs that wait for a later one.
#[derive(Debug, Default)]
pub(super) struct Issued {
    /// Whether timestamps are checked at all.
    is_on: bool,
    bound: Timestamp,
    /// Jobs that arrived after the last request to the scheduler was sent, with their latest timestamps.
    waiting: Vec<Unchecked>,
    /// Whether that request failed, so that the next one waits for a tick.
    has_failed: bool,
}

/// A job and its latest timestamp.
pub(super) type Unchecked = (u64, Timestamp);

impl Issued {
    /// Whether a timestamp should be requested at once.
    pub(super) fn is_wanted(&self) -> bool {
        !self.waiting.is_empty() && !self.has_failed
    }

    /// Allows another request after a failed one.
    pub(super) fn retry(&mut self) {
        self.has_failed = false;
    }

    /// Takes the jobs that the request about to be sent will decide.
    pub(super) fn take_waiting(&mut self) -> Vec<Unchecked> {
        std::mem::take(&mut self.waiting)
    }
}

impl<R> Raft<R> {
    pub(crate) fn bound_timestamps(&mut self) {
        self.issued.is_on = self.options.scheduled.is_some();
    }

    /// Queues a client's job for routing, once its timestamps are known to be issued.
    pub(super) fn queue_if_issued(&mut self, number: u64) {
        let latest = match self.jobs.get(number).map(|job| &job.work) {
            Some(JobWork::Commands { chunk, .. }) if self.issued.is_on => {
                chunk.commands.iter().map(latest_timestamp).max().unwrap_or_default()
            }
            _ => Timestamp::default(),
        };
        match latest <= self.issued.bound {
            true => self.queue.push_back(number),
            false => self.issued.waiting.push((number, latest)),
        }
    }

    /// Takes a timestamp that was requested after these jobs had arrived; `None` if the scheduler did not answer.
    pub(super) fn timestamp_issued(&mut self, issued: Option<Timestamp>, mut jobs: Vec<Unchecked>) {
        let Some(issued) = issued else {
            jobs.retain(|(number, _)| self.jobs.get(*number).is_some());
            self.issued.waiting.extend(jobs);
            self.issued.has_failed = true;
            return;
        };
        let bound = self.issued.bound.max(issued);
        self.issued.bound = bound;
        jobs.extend(self.issued.waiting.extract_if(.., |(_, latest)| *latest <= bound));
        for (number, latest) in jobs {
            if latest <= bound {
                self.queue.push_back(number);
                continue;
            }
            let reason = format!(
                "the timestamp {latest} is in the future: the scheduler is at {bound}. Take timestamps from \
                 the scheduler of this cluster"
            );
            self.finish(number, Err(RequestError::Refused(reason)));
        }
    }
}

/// Returns the latest timestamp of a command that it stores, or that moves later commits.
fn latest_timestamp(command: &Command) -> Timestamp {
    let step = match command {
        Command::Read(Read::Txn(read)) => return read.read_ts(),
        Command::Write(Write::Txn(command)) => &command.write,
        _ => return Timestamp::default(),
    };
    // Clients ask for a commit just after a timestamp that they have.
    let before = |ts: Timestamp| Timestamp(ts.0.saturating_sub(1));
    match step {
        Step::Prewrite(it) => it.start_ts.max(it.for_update_ts).max(before(it.min_commit_ts)),
        Step::PessimisticLock(it) => it.start_ts.max(it.for_update_ts),
        Step::CheckTxnStatus(it) if it.caller_ts == ReadPoint::LATEST => it.start_ts,
        Step::CheckTxnStatus(it) => it.start_ts.max(it.caller_ts),
        Step::Commit { start_ts, commit_ts, .. } => *start_ts.max(commit_ts),
        Step::ResolveLocks { txns, .. } => {
            txns.iter().filter_map(|it| it.1).max().unwrap_or_default()
        }
        Step::Rollback { start_ts, .. }
        | Step::Cleanup { start_ts, .. }
        | Step::CheckSecondaryLocks { start_ts, .. } => *start_ts,
        Step::CollectGarbage { safe_point, .. } => *safe_point,
        Step::Heartbeat { .. } | Step::PessimisticRollback { .. } | Step::DestroyRange { .. } => {
            Timestamp::default()
        }
    }
}
