//! A store of a leaderless cluster: [`Leaderless`], the adapter of [`dynamo::Store`] to the interface of
//! [`Node`](crate::Node).
//!
//! ```text
//!  Request (commands, or an operation on an object) ──> Job ──> a dynamo::Request for each key
//!  Outcome <── responses of all commands, in order <──┘ <──── its reply
//! ```
//!
//! Requests of one job run side by side, except that those for one key run one after the other: a client that
//! pipelines a write and a read of a key sees its own write.

mod commands;
mod membership;
mod objects;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo::Store;
use engine::Durability;
use proto::outcome::{Outcome, RequestError, Response, Time};
use proto::peer::{RegionError, StoreId};
use proto::store::StoreMessage;
use proto::{admin, backup, ring};

use crate::cluster::ClusterStatus;
use crate::pins::Pins;
use crate::raw::format::VERSION;
use crate::read_task::{ReadOp, ReadTask, ReadTo};
use crate::ready::{EngineWrite, Notice, Ready, Report};
use crate::request::{Op, Request};
pub use commands::Siblings;
use commands::{Form, Translation};
use membership::Membership;

/// Maximum number of requests of one job that the store has at a time.
const WINDOW: usize = 256;

/// State of a store of a leaderless cluster.
#[derive(Debug)]
pub struct Leaderless<R> {
    store: Store,
    durability: Durability,
    siblings: Siblings,
    membership: Membership,
    jobs: BTreeMap<u64, Job<R>>,
    /// The job of each request that the store has, with the request's place in it.
    tags: BTreeMap<u64, (u64, usize)>,
    /// Number of the last job or tag.
    last: u64,
    tick: u64,
    /// Addresses of the other stores that the driver was told.
    addresses: BTreeMap<StoreId, String>,
    /// Addresses where clients reach the other stores.
    natives: BTreeMap<StoreId, String>,
    pins: Pins,
    now: Time,
    halted: Option<String>,
    out: Ready<R>,
}

/// A request of a client.
#[derive(Debug)]
struct Job<R> {
    reply: R,
    /// Forms of the responses, with the number of requests that each one needs.
    forms: Vec<(Form, usize)>,
    requests: Vec<dynamo::Request>,
    /// Result of each request, once it has one.
    results: Vec<Option<dynamo::Result<dynamo::Reply>>>,
    /// Number of requests that were passed to the store.
    begun: usize,
    /// The keys of those that have no result yet.
    in_use: BTreeSet<Bytes>,
    /// Tick at which it is given up.
    deadline: u64,
}

impl<R> Leaderless<R> {
    /// Creates the mode on an opened store. `contacts` are stores that it reaches from the beginning.
    pub(crate) fn new(
        store: Store,
        durability: Durability,
        siblings: Siblings,
        contacts: BTreeMap<StoreId, String>,
    ) -> Leaderless<R> {
        let mut leaderless = Leaderless {
            store,
            durability,
            siblings,
            membership: Membership::default(),
            jobs: BTreeMap::new(),
            tags: BTreeMap::new(),
            last: 0,
            tick: 0,
            addresses: BTreeMap::new(),
            natives: BTreeMap::new(),
            pins: Pins::default(),
            now: Time::default(),
            halted: None,
            out: Ready::default(),
        };
        leaderless.meet(contacts);
        leaderless.meet_members();
        leaderless
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        self.now = now;
        self.store.set_time(now.0);
    }

    pub(crate) fn request(&mut self, request: Request<R>) {
        let Request { op, region, deadline_ticks, reply, .. } = request;
        if self.halted.is_some() {
            return self.out.answers.push((reply, Err(RequestError::Stopped)));
        }
        if let Some((region, _)) = region {
            let error = RegionError::RegionNotFound { region };
            return self.out.answers.push((reply, Err(RequestError::Region(error))));
        }
        let translation = match op {
            Op::Commands(chunk) => commands::translate(&chunk),
            Op::Ring(request) => match objects::translate(request) {
                Ok(request) => Ok(Translation::of_object(request)),
                Err(request) => {
                    let outcome = self.administer(&request);
                    return self.out.answers.push((reply, outcome));
                }
            },
            Op::Scan(_) | Op::Count(_) => Err(commands::refused("keys are not listed or counted")),
            Op::Admin(admin::Request::Backup(request)) => return self.back_up(request, reply),
            Op::Admin(_) => {
                Err(commands::refused("there are no regions: see `tinykv ring status`"))
            }
        };
        match translation {
            Err(error) => self.out.answers.push((reply, Err(error))),
            Ok(Translation { forms, requests }) => {
                let deadline = self.tick + u64::from(deadline_ticks.max(1));
                let results = vec![None; requests.len()];
                let job = Job {
                    reply,
                    forms,
                    requests,
                    results,
                    begun: 0,
                    in_use: BTreeSet::new(),
                    deadline,
                };
                self.last += 1;
                self.jobs.insert(self.last, job);
                self.proceed(self.last);
            }
        }
    }

    /// Begins the requests of a job up to one whose key is in use, and answers a job that is complete.
    fn proceed(&mut self, number: u64) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        while let Some(next) = job.requests.get(job.begun) {
            if job.in_use.len() == WINDOW || !job.in_use.insert(next.key.clone()) {
                return;
            }
            self.last += 1;
            self.tags.insert(self.last, (number, job.begun));
            job.begun += 1;
            let ticks = u32::try_from(job.deadline.saturating_sub(self.tick)).unwrap_or(u32::MAX);
            self.store.request(self.last, next.clone(), ticks.max(1));
        }
        if job.in_use.is_empty()
            && let Some(Job { reply, forms, results, .. }) = self.jobs.remove(&number)
        {
            let results = results.into_iter().flatten();
            self.out.answers.push((reply, commands::outcome(self.siblings, forms, results)));
        }
    }

    /// Executes a request of a backup.
    fn back_up(&mut self, request: backup::Request, reply: R) {
        let status = || backup::Status {
            format: VERSION,
            store: self.store.id(),
            others: self.natives.values().cloned().collect(),
            mode: backup::Mode::Leaderless {
                replicas: self.store.state().ring.replicas.clone(),
                is_complete: self.store.status().incomplete == 0,
            },
        };
        let task = self.pins.execute(request, (self.store.engine(), self.now), status);
        self.out.reads.push(ReadTask { to: ReadTo::Client(reply), op: ReadOp::Backup(task) });
    }

    /// Executes a request about the cluster.
    fn administer(&mut self, request: &ring::Request) -> Outcome {
        let response = self.membership.administer(&mut self.store, request);
        self.meet_members();
        response.map(|it| vec![Response::Ring(Box::new(it))]).map_err(RequestError::Refused)
    }

    pub(crate) fn step(&mut self, from: StoreId, message: StoreMessage) {
        if let StoreMessage::Dynamo(message) = message
            && self.halted.is_none()
        {
            let may_change = matches!(message, proto::dynamo::Message::State { .. });
            self.store.step(from, message);
            if may_change {
                self.meet_members();
            }
        }
    }

    /// Tells the driver where the members of the cluster are.
    fn meet_members(&mut self) {
        let members = self.store.state().members.iter();
        let members = members.map(|(id, member)| (*id, member.address.clone()));
        self.meet(members.collect());
    }

    fn meet(&mut self, stores: BTreeMap<StoreId, String>) {
        for (store, address) in stores {
            // A founder's address is unknown until it is heard of.
            if !address.is_empty() && self.addresses.get(&store) != Some(&address) {
                self.addresses.insert(store, address.clone());
                self.out.notices.push(Notice::Address(store, address));
            }
        }
    }

    pub(crate) fn tick(&mut self) {
        self.tick += 1;
        self.pins.expire(self.now);
        if self.halted.is_none() {
            self.store.tick();
        }
    }

    pub(crate) fn report(&mut self, report: Report<R>) {
        match report {
            Report::Written(number, Ok(())) => self.store.written(number),
            Report::Written(_, Err(error)) => {
                let source = std::error::Error::source(&error);
                let source = source.map(|it| format!(": {it}")).unwrap_or_default();
                self.halt(format!("a write failed: {error}{source}"));
            }
            Report::Connected { store, native: Some(native), .. } => {
                self.natives.insert(store, native);
            }
            Report::Failed(reason) => self.halt(reason),
            Report::Unsent(_, messages) if self.halted.is_none() => {
                for message in messages {
                    if let StoreMessage::Dynamo(message) = message {
                        self.store.unsent(&message);
                    }
                }
            }
            // Whatever else is lost, the store repeats.
            _ => {}
        }
    }

    fn halt(&mut self, reason: String) {
        if self.halted.is_some() {
            return;
        }
        self.halted = Some(reason.clone());
        self.out.stop = Some(reason);
        self.tags.clear();
        for job in std::mem::take(&mut self.jobs).into_values() {
            self.out.answers.push((job.reply, Err(RequestError::lost())));
        }
    }

    pub(crate) fn has_requests(&self) -> bool {
        !self.jobs.is_empty()
    }

    pub(crate) fn has_ready(&self) -> bool {
        !self.out.is_empty() || self.halted.is_none() && self.store.has_ready()
    }

    pub(crate) fn ready(&mut self) -> Ready<R> {
        if self.halted.is_some() {
            return std::mem::take(&mut self.out);
        }
        let dynamo::Ready { messages, write, answers, stop } = self.store.ready();
        let messages = messages.into_iter().map(|(to, it)| (to, StoreMessage::Dynamo(it)));
        self.out.messages.extend(messages);
        let durability = self.durability;
        self.out.write =
            write.map(|it| EngineWrite { number: it.number, batch: it.batch, durability });
        for (tag, result) in answers {
            let Some((number, place)) = self.tags.remove(&tag) else { continue };
            if let Some(job) = self.jobs.get_mut(&number) {
                job.results[place] = Some(result);
                job.in_use.remove(&job.requests[place].key);
            }
            self.proceed(number);
        }
        if let Some(reason) = stop {
            self.halt(reason);
        }
        std::mem::take(&mut self.out)
    }

    pub(crate) fn status(&self) -> ClusterStatus {
        let ring = membership::status(&self.store);
        ClusterStatus {
            halted: self.halted.clone(),
            unready: membership::unready(&self.store).map(str::to_owned),
            requests: self.jobs.len() as u64,
            ring: Some(ring),
            ..ClusterStatus::default()
        }
    }
}
