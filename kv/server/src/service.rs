//! Requests on their way from a door to the node, and outcomes on their way back, in every mode.
//!
//! ```text
//!  door ── Op ──> mailbox of its worker ── one round, all requests ──> Driver (owns the node)
//!    ^                │  reads of a store that stands alone: engine, or pool
//!    │                v                                                    │
//!    └── Outcome ── Reply <────────── answers, read tasks ─────────────────┘
//! ```
//!
//! Invariants: every accepted request is answered once, also when the server stops: a [`Reply`] that
//! is dropped answers with an error. Requests in flight are bounded in number and bytes.

mod admission;
mod backlog;
mod intake;
mod mailbox;
mod reply;
mod scan_program;
mod turn;

use std::fmt::Debug;
use std::sync::Arc;

use node::{DirectReads, MemoryLimit, ReadResult, Request};
use proto::txn::Timestamp;

pub(crate) use admission::{Admission, Limits};
pub(crate) use backlog::{Backlog, NO_ROOM};
pub(crate) use intake::{Intake, IntakeShare};
pub(crate) use mailbox::Mailbox;
pub(crate) use reply::{
    Answers, Destination, OutcomeSender, Reply, Tag, TaggedOutcome, TaggedReply,
};
pub(crate) use scan_program::ScanProgram;

use crate::clock::Clock;
use crate::metrics::Metrics;
use crate::pool::ThreadPool;

/// Owner of the node.
pub(crate) trait Driver: Debug + Send + Sync {
    /// Accepts the requests of one round of a worker. Returns the number of requests that will be
    /// answered through the worker's channel; the others have been answered.
    fn submit(&self, round: Round) -> usize;

    /// Returns the number of commands at which a worker submits part of a round, to be executed while it decodes the rest.
    fn part_commands(&self) -> usize {
        usize::MAX
    }

    /// Passes the result of a read to the node.
    fn report(&self, result: ReadResult<Reply>);

    /// Passes a timestamp to [`node::Node::timestamp_reported`], ahead of later requests.
    fn timestamp_reported(&self, _issued: Timestamp) {}

    /// Returns the number of requests that wait for the write thread of a stand-alone store.
    fn queued(&self) -> usize {
        0
    }

    /// Returns the error of the last write, if it failed without stopping the store.
    fn failure(&self) -> Option<String> {
        None
    }
}

/// The requests of one round of a worker.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) requests: Vec<Request<Reply>>,
    /// Number of commands in the requests.
    pub(crate) commands: usize,
    /// Whether the worker may wait for the disk without delaying others: it serves only writers.
    pub(crate) may_wait: bool,
    /// Whether another thread must execute it: the worker has more input to decode, or earlier requests are in flight.
    pub(crate) must_queue: bool,
}

/// Access to the node, shared by all workers.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) driver: Arc<dyn Driver>,
    /// Direct reads, if the mode allows them.
    pub(crate) direct: Option<DirectReads>,
    /// Limit on the size of the data; never set in a cluster.
    pub(crate) memory: Arc<MemoryLimit>,
    pub(crate) admission: Admission,
    pub(crate) clock: Arc<Clock>,
    pub(crate) pool: Arc<dyn ThreadPool>,
    pub(crate) metrics: Arc<Metrics>,
    /// Ticks of the node until a request is given up.
    pub(crate) deadline_ticks: u32,
}
