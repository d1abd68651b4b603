//! Requests of clients: who coordinates them, and where outcomes go.

use bytes::Bytes;
use proto::dynamo::{Health, Message, Receipt};
use proto::peer::StoreId;

use super::Store;
use crate::error::{Error, Result};
use crate::members::is_alive;
use crate::request::{Level, Op, Reply, Request, Seen};
use crate::ring::{holders, place_of};

/// Destination of an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    /// A client of this store, by its tag.
    Here(u64),
    /// Another store, by the number of its question.
    At(StoreId, u64),
}

/// A write that another store coordinates.
#[derive(Debug)]
pub(super) struct Forwarded {
    tag: u64,
    to: StoreId,
    /// Tick from which the answer is overdue.
    overdue: u64,
    deadline: u64,
}

/// A request on its way through this store.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) client: Client,
    pub(super) request: Request,
    pub(super) partition: u16,
    /// Tick at which it is given up.
    pub(super) deadline: u64,
}

impl Store {
    /// Accepts a request. Its tag, unique among unanswered requests, comes back in
    /// [`Ready::answers`](crate::Ready::answers) within the ticks, at least 1.
    pub fn request(&mut self, tag: u64, request: Request, ticks: u32) {
        let client = Client::Here(tag);
        let Some(job) = self.admit(client, request, ticks) else { return };
        let holders = self.holders(job.partition);
        let is_write = matches!(job.request.op, Op::Update { .. });
        let can_write = holders.contains(&self.id()) && self.takes(job.partition);
        let mut responsive = holders.into_iter().filter(|store| self.is_responsive(*store));
        match (is_write && !can_write).then(|| responsive.next()).flatten() {
            Some(to) if to != self.id() => {
                let (id, overdue) = (self.next_id(), self.tick + self.options.retry_ticks);
                self.forwarded.insert(id, Forwarded { tag, to, overdue, deadline: job.deadline });
                let request = rmp_serde::to_vec(&job.request);
                let request = request.expect("writing to memory does not fail").into();
                self.send(to, Message::Forward { id, ticks, request });
            }
            _ => self.coordinate(job),
        }
    }

    /// Whether a store is neither suspected nor late with an answer. A forwarded write cannot be repeated elsewhere,
    /// so a silent store is avoided long before it is declared dead.
    fn is_responsive(&self, store: StoreId) -> bool {
        let mut overdue = self.forwarded.values().take_while(|it| it.overdue <= self.tick);
        let member = self.local.state.members.get(&store);
        member.is_some_and(|it| it.health == Health::Alive) && overdue.all(|it| it.to != store)
    }

    /// Coordinates a request of another store's client, whoever the replicas are.
    pub(super) fn forward(&mut self, from: StoreId, id: u64, ticks: u32, request: &Bytes) {
        let Ok(request) = rmp_serde::from_slice(request) else { return };
        if let Some(job) = self.admit(Client::At(from, id), request, ticks) {
            self.coordinate(job);
        }
    }

    /// Handles a message that did not leave this store, since there is no connection to its receiver. A request
    /// that another store was to coordinate is coordinated here.
    pub fn unsent(&mut self, message: &Message) {
        let Message::Forward { id, ticks, request } = message else { return };
        if let Some(Forwarded { tag, .. }) = self.forwarded.remove(id)
            && let Ok(request) = rmp_serde::from_slice(request)
            && let Some(job) = self.admit(Client::Here(tag), request, *ticks)
        {
            self.coordinate(job);
        }
    }

    pub(super) fn forwarded(&mut self, id: u64, outcome: &Bytes) {
        let Some(Forwarded { tag, .. }) = self.forwarded.remove(&id) else { return };
        let outcome: Result<Reply> = rmp_serde::from_slice(outcome).unwrap_or(Err(Error::Unknown));
        self.out.answers.push((tag, outcome));
    }

    /// Checks what can be known before a request begins, and answers it if it cannot.
    fn admit(&mut self, client: Client, request: Request, ticks: u32) -> Option<Job> {
        let place = place_of(&request.key);
        let refusal = match self.partitions() {
            None => Some(Error::NoRing),
            Some(_) if self.is_removed() => Some(Error::NoRing),
            Some(_) => self.refusal(&request, self.partition_of(&place)),
        };
        if let Some(error) = refusal {
            self.send_outcome(client, Err(error));
            return None;
        }
        let deadline = self.tick + u64::from(ticks.max(1));
        Some(Job { client, request, partition: self.partition_of(&place), deadline })
    }

    /// Returns the reason why a request cannot succeed now, if there is one.
    fn refusal(&self, request: &Request, partition: u16) -> Option<Error> {
        if self.unanswered >= self.options.requests_max {
            return Some(Error::Busy);
        }
        let replicas = self.replicas(partition);
        let primaries = replicas.iter().filter(|store| self.is_alive(**store)).count();
        let alive = self.holders(partition).len();
        let needs = |level: Level| level.of(replicas.len());
        let quorum = request.quorum;
        let most = needs(quorum.replies).max(needs(quorum.durable));
        let checks = [(needs(quorum.primaries), primaries), (most, alive)];
        let unmet = checks.into_iter().find(|(needed, alive)| needed > alive);
        unmet.map(|(needed, alive)| Error::Unavailable { needed, alive })
    }

    fn coordinate(&mut self, job: Job) {
        self.unanswered += 1;
        let Op::Update { update, seen } = &job.request.op else {
            return self.begin_read(job, None);
        };
        if !self.takes(job.partition) {
            self.answer(job.client, Err(Error::Busy));
        } else if *seen == Seen::Latest || update.needs_read() {
            self.begin_read(job, None);
        } else {
            self.begin_write(job, None);
        }
    }

    /// Answers a request that this store coordinates.
    pub(super) fn answer(&mut self, client: Client, outcome: Result<Reply>) {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.send_outcome(client, outcome);
    }

    fn send_outcome(&mut self, client: Client, outcome: Result<Reply>) {
        match client {
            Client::Here(tag) => self.out.answers.push((tag, outcome)),
            Client::At(store, id) => {
                let outcome = rmp_serde::to_vec(&outcome).expect("writing to memory does not fail");
                self.send(store, Message::Forwarded { id, outcome: outcome.into() });
            }
        }
    }

    pub(super) fn is_alive(&self, store: StoreId) -> bool {
        store == self.id() || is_alive(&self.local.state, store)
    }

    /// Returns the stores that hold a partition now.
    pub(super) fn holders(&self, partition: u16) -> Vec<StoreId> {
        holders(&self.local.state.ring, partition, |store| self.is_alive(store))
    }

    /// Handles what became of objects that were sent to another store.
    pub(super) fn pushed(&mut self, from: StoreId, id: u64, receipt: Receipt) {
        if self.writes.contains_key(&id) {
            self.write_pushed(from, id, receipt);
        } else if self.repairs.contains_key(&id) {
            self.repair_pushed(from, id, receipt);
        } else {
            self.handoff_pushed(from, id, receipt);
        }
    }

    pub(super) fn tick_requests(&mut self) {
        let now = self.tick;
        let late: Vec<u64> =
            self.forwarded.iter().filter(|(_, it)| it.deadline <= now).map(|(id, _)| *id).collect();
        for id in late {
            if let Some(Forwarded { tag, .. }) = self.forwarded.remove(&id) {
                self.out.answers.push((tag, Err(Error::Unknown)));
            }
        }
        self.tick_searches();
        self.tick_reads();
        self.tick_writes();
    }
}
