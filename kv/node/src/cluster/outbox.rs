//! Messages to other stores that one round of routing produces: [`Outbox`].
//!
//! Everything that goes to a store in one round shares a few messages: forwarded requests, and one
//! request for the read indexes of all regions that are read here.

use std::collections::BTreeMap;

use proto::outcome::{Outcome, RequestError};
use proto::peer::{RegionId, StoreId};
use proto::store::{Operation, StoreMessage, outcome_bytes};

use super::Raft;
use super::jobs::{Waiter, ticks_left};

/// Maximum bytes of operations in one message, which a single operation may exceed. Well below the
/// limit of a frame.
const FORWARD_BYTES_MAX: usize = 16 << 20;

/// Bytes that an operation counts more if its answer may contain values: the answers to two of them
/// fit into one message.
const ANSWER_BYTES: usize = FORWARD_BYTES_MAX / 2;

/// Maximum bytes of outcomes in one message.
const OUTCOMES_BYTES_MAX: usize = 56 << 20;

/// Requests to other stores, by store.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    by_store: BTreeMap<StoreId, StoreRequests>,
}

/// Requests to one store.
#[derive(Debug, Default)]
struct StoreRequests {
    forwards: Vec<Forward>,
    reads: Vec<(RegionId, Vec<Waiter>)>,
}

/// A job to forward.
#[derive(Debug)]
pub(super) struct Forward {
    pub(super) region: RegionId,
    pub(super) number: u64,
    pub(super) operation: Operation,
    /// Whether its answer may contain values.
    pub(super) returns_values: bool,
    /// Whether it may wait for a lock.
    pub(super) may_wait: bool,
}

/// An unanswered question to another store.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) to: StoreId,
    /// Tick from which on no job waits for the answer.
    pub(super) deadline: u64,
    pub(super) subject: Subject,
}

/// Subject of a question.
#[derive(Debug)]
pub(super) enum Subject {
    /// Forwarded jobs with their regions.
    Forward(Vec<(RegionId, u64)>),
    /// Readers that wait for read indexes, by region.
    ReadIndex(Vec<(RegionId, Vec<Waiter>)>),
}

impl Outbox {
    /// Adds a job to forward to the leader of a region.
    pub(super) fn forward(&mut self, leader: StoreId, forward: Forward) {
        self.by_store.entry(leader).or_default().forwards.push(forward);
    }

    /// Adds readers that need the read index of a region.
    pub(super) fn read_index(&mut self, leader: StoreId, region: RegionId, waiters: Vec<Waiter>) {
        self.by_store.entry(leader).or_default().reads.push((region, waiters));
    }
}

/// Replaces outcomes that do not fit into one message with an error.
pub(super) fn fitting(outcomes: Vec<Outcome>) -> Vec<Outcome> {
    let mut bytes = 0;
    let fit = |outcome: Outcome| {
        let size = outcome_bytes(&outcome);
        if bytes + size > OUTCOMES_BYTES_MAX {
            let reason = "the answer is too large to come from the leader: ask for less at a time";
            return Err(RequestError::Undetermined(reason.to_owned()));
        }
        bytes += size;
        outcome
    };
    outcomes.into_iter().map(fit).collect()
}

impl<R> Raft<R> {
    /// Sends the requests of a round.
    pub(super) fn send_outbox(&mut self, outbox: Outbox) {
        for (to, StoreRequests { forwards, reads }) in outbox.by_store {
            let (mut jobs, mut operations, mut bytes) = (Vec::new(), Vec::new(), 0);
            for Forward { region, number, operation, returns_values, may_wait } in forwards {
                // The operations of a message are answered together, and the lock's holder may wait for one of them.
                if may_wait {
                    self.send_forward(to, vec![(region, number)], vec![operation]);
                    continue;
                }
                let size = operation.bytes() + if returns_values { ANSWER_BYTES } else { 0 };
                if bytes + size > FORWARD_BYTES_MAX && !operations.is_empty() {
                    let jobs = std::mem::take(&mut jobs);
                    self.send_forward(to, jobs, std::mem::take(&mut operations));
                    bytes = 0;
                }
                bytes += size;
                jobs.push((region, number));
                operations.push(operation);
            }
            if !operations.is_empty() {
                self.send_forward(to, jobs, operations);
            }
            if !reads.is_empty() {
                self.send_read_index(to, reads);
            }
        }
    }

    fn send_forward(
        &mut self,
        to: StoreId,
        jobs: Vec<(RegionId, u64)>,
        operations: Vec<Operation>,
    ) {
        self.counts.forwarded_writes += jobs.len() as u64;
        let numbers = jobs.iter().map(|(_, number)| *number);
        let deadline = self.latest_deadline(numbers);
        let relay = jobs.iter().any(|(region, _)| self.relays.get(region) == Some(&to));
        let id = self.ask(Question { to, deadline, subject: Subject::Forward(jobs) });
        let ticks = ticks_left(deadline, self.ticks);
        self.out.messages.push((to, StoreMessage::Forward { id, ticks, operations, relay }));
    }

    fn send_read_index(&mut self, to: StoreId, reads: Vec<(RegionId, Vec<Waiter>)>) {
        self.counts.forwarded_reads += reads.len() as u64;
        let version = |waiters: &[Waiter]| waiters.first().map_or(0, |it| it.version);
        let read_ts = |waiters: &[Waiter]| waiters.iter().map(|it| it.read_ts).max();
        let regions = reads.iter();
        let regions =
            regions.map(|(region, it)| (*region, version(it), read_ts(it).unwrap_or_default()));
        let regions = regions.collect();
        let numbers = reads.iter().flat_map(|(_, waiters)| waiters.iter().map(|it| it.job));
        let deadline = self.latest_deadline(numbers);
        let id = self.ask(Question { to, deadline, subject: Subject::ReadIndex(reads) });
        let ticks = ticks_left(deadline, self.ticks);
        self.out.messages.push((to, StoreMessage::ReadIndex { id, ticks, regions }));
    }

    fn latest_deadline(&self, jobs: impl Iterator<Item = u64>) -> u64 {
        let deadlines = jobs.filter_map(|number| self.jobs.get(number)).map(|job| job.deadline);
        deadlines.max().unwrap_or(self.ticks)
    }

    fn ask(&mut self, question: Question) -> u64 {
        let id = self.jobs.next_number();
        self.asks.total += 1;
        self.questions.insert(id, question);
        id
    }
}
