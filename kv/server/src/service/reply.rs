//! Destinations of outcomes: [`Reply`].

use std::sync::{Arc, OnceLock};

use node::{Outcome, ReadTask, RegionView, RequestError};
use proto::store::outcome_bytes;
use proto::txn::changes::Query;
use tokio::sync::{mpsc, oneshot};

use super::admission::Permit;
use super::backlog::{Backlog, NO_ROOM, Reservation, Share};
use super::scan_program::ScanProgram;

/// Destination of the outcome of one request, with the permit of the request. When it is dropped
/// without an outcome, it answers with an error.
#[derive(Debug)]
pub(crate) struct Reply {
    /// `None` after the answer.
    to: Option<Destination>,
    /// Whether the request is a read, whose answer may be replaced by an error at the backlog's limit.
    is_read: bool,
    /// Channel to the worker of the connection.
    worker: mpsc::UnboundedSender<WorkerMessage>,
    /// Error with which it answers if it is dropped; `None` means [`RequestError::lost`].
    if_dropped: Option<Box<RequestError>>,
    _permit: Permit,
}

/// Destination of an outcome.
#[derive(Debug)]
pub(crate) enum Destination {
    /// A task that waits for this outcome alone.
    Once(oneshot::Sender<Outcome>),
    /// The same for the fetch of a draft, which also wants the view that it is read from.
    Fetch(oneshot::Sender<Outcome>, Arc<OnceLock<RegionView>>),
    /// A connection that waits for the outcomes of many requests.
    Tagged(TaggedReply),
}

/// Message to a worker.
#[derive(Debug)]
pub(crate) enum WorkerMessage {
    /// Requests with their outcomes.
    Answers(Vec<(Reply, Outcome)>),
    /// Permitted reads.
    Reads(Vec<ReadTask<Reply>>),
}

/// A connection's number of a request.
pub(crate) type Tag = u64;

/// An outcome at its connection.
#[derive(Debug)]
pub(crate) struct TaggedOutcome {
    pub(crate) tag: Tag,
    pub(crate) outcome: Outcome,
    /// Its reservation in the backlog until it is written.
    _reservation: Option<[Reservation; 2]>,
}

/// Sender of outcomes to one connection.
#[derive(Clone, Debug)]
pub(crate) struct OutcomeSender {
    to: mpsc::UnboundedSender<TaggedOutcome>,
    backlog: Arc<Share>,
}

/// Reply to one request of a connection with many requests in flight.
#[derive(Debug)]
pub(crate) struct TaggedReply {
    tag: Tag,
    to: OutcomeSender,
    /// The program of a scan, through which its pairs may pass.
    pub(crate) program: Option<Box<ScanProgram>>,
    /// The scan's query for changes, if its program is one. The raft thread passes it on to the node.
    pub(crate) query: Option<Box<Query>>,
}

impl OutcomeSender {
    pub(crate) fn new(
        backlog: Arc<Backlog>,
    ) -> (OutcomeSender, mpsc::UnboundedReceiver<TaggedOutcome>) {
        let (to, arrived) = mpsc::unbounded_channel();
        (OutcomeSender { to, backlog: Arc::new(Share::of(backlog)) }, arrived)
    }
}

impl TaggedReply {
    pub(crate) fn new(tag: Tag, to: OutcomeSender) -> TaggedReply {
        TaggedReply { tag, to, program: None, query: None }
    }

    fn send(self, outcome: Outcome, is_read: bool) {
        let TaggedReply { tag, to: OutcomeSender { to, backlog }, .. } = self;
        let arrived = match (outcome_bytes(&outcome), is_read) {
            (0, _) => TaggedOutcome { tag, outcome, _reservation: None },
            (bytes, false) => {
                TaggedOutcome { tag, outcome, _reservation: Some(backlog.hold(bytes)) }
            }
            (bytes, true) => match backlog.try_hold(bytes) {
                Some(reservation) => {
                    TaggedOutcome { tag, outcome, _reservation: Some(reservation) }
                }
                None => {
                    let outcome = Err(RequestError::Busy(NO_ROOM.to_owned()));
                    TaggedOutcome { tag, outcome, _reservation: None }
                }
            },
        };
        // An error means that the connection has ended.
        let _ = to.send(arrived);
    }
}

impl Reply {
    pub(crate) fn new(
        to: Destination,
        is_read: bool,
        worker: mpsc::UnboundedSender<WorkerMessage>,
        permit: Permit,
    ) -> Reply {
        Reply { to: Some(to), is_read, worker, if_dropped: None, _permit: permit }
    }

    /// Sets the error with which it answers if it is dropped.
    pub(super) fn if_dropped(&mut self, error: Option<RequestError>) {
        self.if_dropped = error.map(Box::new);
    }

    /// Returns the program of the request, if it is a scan with one.
    pub(super) fn program(&self) -> Option<&ScanProgram> {
        let Some(Destination::Tagged(to)) = &self.to else { return None };
        to.program.as_deref()
    }

    /// Takes the query of the request, if it is a scan with one.
    pub(crate) fn take_query(&mut self) -> Option<Box<Query>> {
        let Some(Destination::Tagged(to)) = &mut self.to else { return None };
        to.query.take()
    }

    /// Returns the place for the view of the request, if it wants one.
    pub(super) fn view_slot(&self) -> Option<&OnceLock<RegionView>> {
        let Some(Destination::Fetch(_, slot)) = &self.to else { return None };
        Some(slot)
    }

    /// Answers with an outcome.
    pub(crate) fn answer(mut self, outcome: Outcome) {
        self.send(outcome);
    }

    fn send(&mut self, outcome: Outcome) {
        // An error means that the connection has ended.
        match self.to.take() {
            None => {}
            Some(Destination::Once(to) | Destination::Fetch(to, _)) => drop(to.send(outcome)),
            Some(Destination::Tagged(to)) => to.send(outcome, self.is_read),
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        if self.to.is_some() {
            let error = self.if_dropped.take().map_or_else(RequestError::lost, |error| *error);
            self.send(Err(error));
        }
    }
}

/// Outcomes and reads for workers, grouped by worker.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    workers: Vec<ToWorker>,
}

#[derive(Debug)]
struct ToWorker {
    worker: mpsc::UnboundedSender<WorkerMessage>,
    answers: Vec<(Reply, Outcome)>,
    reads: Vec<ReadTask<Reply>>,
}

impl Answers {
    /// Adds an outcome.
    pub(crate) fn push(&mut self, reply: Reply, outcome: Outcome) {
        let worker = reply.worker.clone();
        self.of(worker).answers.push((reply, outcome));
    }

    /// Adds a read of a client.
    pub(crate) fn push_read(&mut self, task: ReadTask<Reply>) {
        let Some(worker) = task.client().map(|reply| reply.worker.clone()) else { return };
        self.of(worker).reads.push(task);
    }

    fn of(&mut self, worker: mpsc::UnboundedSender<WorkerMessage>) -> &mut ToWorker {
        let place = self.workers.iter().position(|it| it.worker.same_channel(&worker));
        let place = place.unwrap_or_else(|| {
            self.workers.push(ToWorker { worker, answers: Vec::new(), reads: Vec::new() });
            self.workers.len() - 1
        });
        &mut self.workers[place]
    }

    /// Sends everything to the workers.
    pub(crate) fn flush(&mut self) {
        for ToWorker { worker, answers, reads } in self.workers.drain(..) {
            // An error means that the worker has ended, with its clients.
            if !answers.is_empty() {
                let _ = worker.send(WorkerMessage::Answers(answers));
            }
            if !reads.is_empty() {
                let _ = worker.send(WorkerMessage::Reads(reads));
            }
        }
    }
}
