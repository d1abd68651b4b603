//! Timestamps that clients supply must have been issued by the scheduler: [`Issued`].
//!
//! A read in the future would push the commit timestamps that its region chooses into the future, where no other
//! client sees them. A commit there would be invisible, and a safe point there would remove current data.
//!
//! A store knows the last timestamp that the scheduler gave it. A request with a later one waits for a new timestamp,
//! which is later than all that its client can have, and is refused if it is later still. All requests that arrive
//! during one round trip to the scheduler share the next.
//!
//! The client library spares that round trip: it [reports](proto::issued) the newest timestamp that it has from the scheduler.
//! A report counts only until the next tick, so a false one does not turn the check off.

use proto::outcome::RequestError;
use proto::txn::Timestamp;

use crate::cluster::job::{Job, Work};
use crate::cluster::shards::latest_timestamp;

/// The bound of the timestamps that a store accepts, and the jobs that wait for a later one.
#[derive(Debug)]
pub(super) struct Issued<R> {
    /// `None` if timestamps are not checked.
    bound: Option<Timestamp>,
    /// The latest timestamp that a client has reported since the last tick.
    reported: Timestamp,
    /// Jobs that the request in flight will decide, with their latest timestamps.
    asked: Vec<(Timestamp, Job<R>)>,
    /// Jobs that arrived after that request was sent.
    waiting: Vec<(Timestamp, Job<R>)>,
    /// Whether the last request failed, so that the next one waits for a tick.
    has_failed: bool,
}

/// A job, with the error for which it is refused, if it is.
type Decided<R> = (Job<R>, Option<RequestError>);

impl<R> Default for Issued<R> {
    fn default() -> Issued<R> {
        Issued {
            bound: None,
            reported: Timestamp::default(),
            asked: Vec::new(),
            waiting: Vec::new(),
            has_failed: false,
        }
    }
}

impl<R> Issued<R> {
    pub(super) fn turn_on(&mut self) {
        self.bound.get_or_insert_default();
    }

    pub(super) fn reported(&mut self, issued: Timestamp) {
        self.reported = self.reported.max(issued);
    }

    /// Returns the latest timestamp that is known to be issued; `None` if timestamps are not checked.
    pub(super) fn latest(&self) -> Option<Timestamp> {
        self.bound.map(|bound| bound.max(self.reported))
    }

    /// Returns a client's job if its timestamps are known to be issued, and otherwise keeps it.
    pub(super) fn admit(&mut self, job: Job<R>) -> Option<Job<R>> {
        let (Some(bound), Work::Commands { chunk, .. }) = (self.latest(), &job.work) else {
            return Some(job);
        };
        let latest = chunk.commands.iter().map(latest_timestamp).max().unwrap_or_default();
        if latest <= bound {
            return Some(job);
        }
        self.waiting.push((latest, job));
        None
    }

    /// Whether a timestamp should be requested at once.
    pub(super) fn is_wanted(&self) -> bool {
        !self.waiting.is_empty() && !self.has_failed
    }

    /// Records that a timestamp is being requested.
    pub(super) fn requested(&mut self) {
        self.asked.append(&mut self.waiting);
    }

    /// Takes the requested timestamp; `None` if the scheduler did not answer. Returns the jobs that it decides.
    pub(super) fn answered(&mut self, issued: Option<Timestamp>) -> Vec<Decided<R>> {
        let Some(bound) = issued.and_then(|issued| Some(self.bound?.max(issued))) else {
            self.has_failed = issued.is_none();
            self.waiting.append(&mut self.asked);
            return Vec::new();
        };
        self.bound = Some(bound);
        let covered = self.waiting.extract_if(.., |(latest, _)| *latest <= bound);
        let decide = |(latest, job): (Timestamp, Job<R>)| {
            (job, (latest > bound).then(|| in_future(latest, bound)))
        };
        self.asked.drain(..).chain(covered).map(decide).collect()
    }

    /// Takes the jobs past their deadline at tick `now`. It also forgets the reports, and allows another request after a
    /// failed one.
    pub(super) fn expire(&mut self, now: u64) -> Vec<Job<R>> {
        (self.has_failed, self.reported) = (false, Timestamp::default());
        let is_late = |(_, job): &mut (Timestamp, Job<R>)| job.deadline <= now;
        let late = self.asked.extract_if(.., is_late).chain(self.waiting.extract_if(.., is_late));
        late.map(|(_, job)| job).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.asked.len() + self.waiting.len()
    }
}

fn in_future(latest: Timestamp, bound: Timestamp) -> RequestError {
    RequestError::Refused(format!(
        "the timestamp {latest} is in the future: the scheduler is at {bound}. Take timestamps from \
         the scheduler of this cluster"
    ))
}
