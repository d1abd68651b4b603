//! A request from the door to its answer: [`Router`].
//!
//! ```text
//!  request ──> timestamps ──> queue ──> route ──┬── leader here ──> shards ──> event ───────┐
//!                               ^               ├── leader there ──> questions ─────────────┼──> answer
//!                               ├── parking <───┼── no leader, or sent back                 │
//!                               └── parts <─────┴── several regions ──> wholes ──> joined ──┘
//! ```
//!
//! | a job waits for | in |
//! |---|---|
//! | a timestamp that shows that its own were issued | [`timestamps`] |
//! | its turn among the parts of a request over many regions | [`backlog`] |
//! | a leader, also for an atomic chunk during an [outage](outages), or the region of a key | [`parking`] |
//! | the answer of another store | [`questions`] |
//! | its parts | [`wholes`], [`atomic`], [`pages`], [`tracked`] |
//! | an earlier atomic chunk with one of its keys | [`groups`] |
//! | the views of several regions | [`gathers`] |
//!
//! [`topology`] knows the way to each region. [`route`], [`reads`], [`remote`] and [`steps`] move jobs between these places.

mod atomic;
mod backlog;
mod gathers;
mod groups;
mod outages;
mod pages;
mod parking;
mod places;
mod questions;
mod reads;
mod refusals;
mod remote;
mod route;
mod steps;
mod timestamps;
mod topology;
mod tracked;
mod unsent;
mod wholes;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use engine::Engine;
use mark::mark;
use proto::link::Follower;
use proto::outcome::{Outcome, RequestError};
use proto::peer::{Region, RegionError, RegionId, StoreId};
use proto::store::StoreMessage;
use proto::txn::Timestamp;

use self::backlog::{Backlog, Part};
use self::gathers::Gathers;
use self::groups::Groups;
use self::outages::Outages;
use self::parking::Parking;
use self::questions::Questions;
use self::timestamps::Issued;
use self::topology::Topology;
use self::tracked::Tickets;
use self::unsent::UnsentAnswers;
use self::wholes::{Joined, Wholes};
use super::directory::Directory;
use super::heat::Heat;
use super::job::{Job, Now, Numbers, Origin, Reader, Slot, Tracking, Via, Work};
use super::shards::{Event, Regions};
use super::stores::Stores;
use super::{Asks, ClusterOptions, Counts};
use crate::raw::span::span_of;
use crate::read_task::{ReadOp, ReadTask};
use crate::ready::Ready;

pub(super) use self::route::Admission;

/// The requests of a store, except while they are in the shards.
#[derive(Debug)]
pub(super) struct Router<R> {
    now: Now,
    numbers: Numbers,
    entry_bytes_max: usize,
    /// For counts of keys.
    engine: Arc<dyn Engine>,
    topology: Topology,
    /// Jobs to route.
    queue: VecDeque<Job<R>>,
    backlog: Backlog<R>,
    /// Readers to route, by region.
    readers: BTreeMap<RegionId, Vec<Reader<R>>>,
    /// The followers that vouch for each store's next request for read indexes, with its number.
    vouches: BTreeMap<StoreId, (u64, Vec<Follower>)>,
    issued: Issued<R>,
    parking: Parking<R>,
    unsent: UnsentAnswers,
    questions: Questions<R>,
    wholes: Wholes<R>,
    groups: Groups<R>,
    outages: Outages,
    tickets: Tickets,
    gathers: Gathers<R>,
    /// Jobs whose read task runs and comes back here, by arrival.
    reading: BTreeMap<u64, Job<R>>,
    heat: Heat,
    is_stopped: bool,
    out: Output<R>,
}

/// The router's part of a [`Ready`].
#[derive(Debug)]
struct Output<R> {
    messages: Vec<(StoreId, StoreMessage)>,
    reads: Vec<ReadTask<R>>,
    answers: Vec<(R, Outcome)>,
}

impl<R> Router<R> {
    pub(super) fn new(
        regions: &Regions,
        engine: Arc<dyn Engine>,
        options: &ClusterOptions,
    ) -> Router<R> {
        Router {
            now: Now::default(),
            numbers: Numbers::new(options.life),
            entry_bytes_max: regions.entry_bytes_max(),
            engine,
            topology: Topology::new(regions, options),
            queue: VecDeque::new(),
            backlog: Backlog::default(),
            readers: BTreeMap::new(),
            vouches: BTreeMap::new(),
            issued: Issued::default(),
            parking: Parking::default(),
            unsent: UnsentAnswers::default(),
            questions: Questions::new(options.life),
            wholes: Wholes::default(),
            groups: Groups::default(),
            outages: Outages::default(),
            tickets: Tickets::default(),
            gathers: Gathers::default(),
            reading: BTreeMap::new(),
            heat: Heat::default(),
            is_stopped: false,
            out: Output { messages: Vec::new(), reads: Vec::new(), answers: Vec::new() },
        }
    }

    // Inputs.

    pub(super) fn set_now(&mut self, now: Now) {
        self.now = now;
    }

    /// Accepts the request of a client, which may name its region and may agree to be redirected.
    pub(super) fn request(
        &mut self,
        work: Work,
        reply: R,
        adapt: impl FnOnce(Job<R>) -> Job<R>,
        ticks: u32,
    ) {
        let job = adapt(self.job(work, Origin::Client(reply), Via::Direct, self.now.after(ticks)));
        self.queue.extend(self.issued.admit(job));
    }

    /// Handles a job that has left the shards.
    pub(super) fn take_event(&mut self, event: Event<R>) {
        match event {
            Event::Done(job, outcome) => self.finish(job.origin, outcome),
            Event::Refused(job, error) => self.write_refused(job, error),
            Event::Reroute(job) => self.queue.push_back(job),
            Event::Permitted(reader, view, index, grant) => {
                self.permitted(reader, view, index, grant)
            }
            Event::Look(job, task) => self.hand_out(job, ReadOp::Look(task)),
            Event::Changes(job, task) => self.hand_out(job, ReadOp::Changes(task)),
            Event::Unconfirmed(region, reader) => {
                self.readers.entry(region).or_default().push(reader)
            }
            Event::ReadRefused(region, reader, error) => self.read_refused(region, reader, error),
            Event::Moved(reader) => self.read_again(reader),
            Event::Lagging(region, index, reader) => {
                self.topology.lags_behind(region, index);
                self.read_again(reader);
            }
            Event::ReadFailed(reader, error) => self.fail_reader(reader, error),
            Event::Try(task) => self.out.reads.push(ReadTask::from(task)),
        }
    }

    /// Records that a region has come to this store, has changed or has left.
    pub(super) fn region_changed(&mut self, regions: &Regions, region: RegionId) {
        self.topology.region_changed(regions, region);
        self.unpark(region);
    }

    /// Records that the known leader of a region here has changed. Returns whether another store leads now.
    pub(super) fn leader_changed(&mut self, regions: &Regions, region: RegionId) -> bool {
        let leader = regions.leading_peer(region);
        let is_news = self.topology.set_leader(region, leader);
        if is_news {
            leader.inspect(|leader| self.recall(region, leader.store));
            self.unpark(region);
        }
        is_news
    }

    /// Fails the jobs that are past their deadline, and retries the parked ones.
    pub(super) fn tick(&mut self, regions: &mut Regions) {
        let now = self.now.ticks;
        let unread = self.reading.extract_if(.., |_, job| job.deadline <= now).map(|it| it.1);
        for job in self.issued.expire(now).into_iter().chain(unread).collect::<Vec<_>>() {
            self.give_up(job);
        }
        self.groups.take_overdue(now).into_iter().for_each(|members| self.begin_group(members));
        self.backlog.tick();
        self.topology.tick(regions, now);
        self.expire_questions();
        self.restart_stalled(regions);
        self.send_unsent();
        for keys in self.topology.keys_to_locate(regions, &self.parking) {
            self.locate(&keys);
        }
        self.parking.regions().for_each(|region| regions.doubt_leader(region));
        self.unpark_all();
    }

    /// Answers all jobs with an error, since the store stops.
    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
        self.stop_questions();
        while self.backlog.len() > 0 {
            self.backlog.tick();
            self.admit_backlog();
        }
        self.unpark_all();
        let reading = std::mem::take(&mut self.reading).into_values();
        self.queue.extend(reading.chain(self.issued.expire(u64::MAX)));
        for reader in std::mem::take(&mut self.readers).into_values().flatten() {
            self.fail_reader(reader, RequestError::Stopped);
        }
        while let Some(job) = self.queue.pop_front() {
            self.finish(job.origin, Err(RequestError::Stopped));
        }
    }

    /// Queues again everything that is parked.
    pub(super) fn unpark_all(&mut self) {
        self.unpark_all_but(|_| false);
    }

    /// Does the same, except for those jobs with unknown regions that satisfy a predicate.
    fn unpark_all_but(&mut self, stays: impl Fn(&Job<R>) -> bool) {
        let regions: Vec<RegionId> = self.parking.regions().collect();
        regions.into_iter().for_each(|region| self.unpark(region));
        self.queue.extend(self.parking.take_unlocated(stays));
    }

    // The scheduler's part.

    /// Turns on the check that refuses timestamps which the scheduler has not issued.
    pub(super) fn bound_timestamps(&mut self) {
        self.issued.turn_on();
    }

    /// Records a timestamp that a trusted client has from the scheduler.
    pub(super) fn timestamp_reported(&mut self, issued: Timestamp) {
        self.issued.reported(issued);
    }

    /// Whether jobs wait for a timestamp that has not been requested.
    pub(super) fn wants_timestamp(&self) -> bool {
        self.issued.is_wanted()
    }

    /// Records that a timestamp is being requested.
    pub(super) fn timestamp_requested(&mut self) {
        self.issued.requested();
    }

    /// Takes the requested timestamp; `None` if the scheduler did not answer.
    pub(super) fn timestamp_issued(&mut self, issued: Option<Timestamp>) {
        for (job, refusal) in self.issued.answered(issued) {
            match refusal {
                None => self.queue.push_back(job),
                Some(error) => self.finish(job.origin, Err(error)),
            }
        }
    }

    // Output and views.

    pub(super) fn has_ready(&self) -> bool {
        let Output { messages, reads, answers } = &self.out;
        let is_idle = self.queue.is_empty() && self.readers.is_empty() && !self.backlog.has_next();
        !(is_idle && messages.is_empty() && reads.is_empty() && answers.is_empty())
    }

    /// Moves its output into a `Ready`.
    pub(super) fn take_output(&mut self, ready: &mut Ready<R>) {
        append(&mut ready.messages, &mut self.out.messages);
        append(&mut ready.reads, &mut self.out.reads);
        append(&mut ready.answers, &mut self.out.answers);
    }

    /// Returns the number of requests, and of parts of requests, that wait in it.
    pub(super) fn len(&self) -> usize {
        let waiting =
            self.issued.len() + self.parking.len() + self.questions.len() + self.backlog.len();
        waiting + self.groups.len() + self.queue.len() + self.readers.len() + self.reading.len()
    }

    pub(super) fn parked(&self) -> usize {
        self.parking.len()
    }

    pub(super) fn counts(&self) -> (Counts, Asks) {
        self.questions.counts()
    }

    pub(super) fn stores(&self) -> &Stores {
        self.topology.stores()
    }

    pub(super) fn directory(&self) -> &Directory {
        self.topology.directory()
    }

    pub(super) fn heat(&mut self) -> &mut Heat {
        &mut self.heat
    }

    /// Returns the reason why requests would fail; `None` if they are served.
    pub(super) fn unready(&self) -> Option<String> {
        self.topology.unready()
    }

    pub(super) fn unready_cached(&mut self) -> Option<String> {
        self.topology.unready_cached()
    }

    // Jobs.

    /// Creates a job that names no region.
    fn job(&mut self, work: Work, origin: Origin<R>, via: Via, deadline: u64) -> Job<R> {
        let (named, may_redirect, met_damage, met_hold) = (None, false, false, false);
        let (arrival, tracking) = (self.numbers.next(), Tracking::Allowed);
        Job {
            work,
            origin,
            via,
            named,
            may_redirect,
            deadline,
            arrival,
            met_damage,
            met_hold,
            tracking,
            query: None,
        }
    }

    fn enqueue(&mut self, work: Work, origin: Origin<R>, via: Via, deadline: u64) {
        let job = self.job(work, origin, via, deadline);
        self.queue.push_back(job);
    }

    /// Queues as many parts of the backlog as its window has room for.
    fn admit_backlog(&mut self) {
        while let Some((slot, part)) = self.backlog.take_next() {
            match part {
                Part::Job(job) => self.queue.push_back(*job),
                // Another of its readers has failed.
                Part::Reader(..) if self.gathers.job(slot).is_none() => self.backlog.ended(slot),
                Part::Reader(region, reader) => {
                    self.readers.entry(region).or_default().push(reader)
                }
            }
        }
    }

    /// Asks all stores for the regions of keys, if there are any.
    fn locate(&mut self, keys: &[Bytes]) {
        if keys.is_empty() {
            return;
        }
        for store in self.topology.stores().connected() {
            self.out.messages.push((store, StoreMessage::Locate { keys: keys.to_vec() }));
        }
    }

    /// Asks at once for the regions and leaders that parked requests lack.
    fn locate_urgent(&mut self) {
        let keys = self.topology.urgent_keys(&self.parking);
        self.locate(&keys);
    }

    /// Queues again what is parked for a region.
    fn unpark(&mut self, region: RegionId) {
        let (jobs, readers) = self.parking.take(region);
        self.queue.extend(jobs);
        if !readers.is_empty() {
            self.readers.entry(region).or_default().extend(readers);
        }
    }

    /// Handles a write that its region has not executed, or of which that is unknown.
    fn write_refused(&mut self, job: Job<R>, error: RegionError) {
        if job.named.is_some() {
            return self.finish(job.origin, Err(RequestError::Region(error)));
        }
        let has_split = matches!(error, RegionError::EpochNotMatch { .. });
        let is_repeated = matches!(error, RegionError::Undetermined { .. }) && job.is_repeatable();
        match (refusal(error).filter(|_| !is_repeated), &job.work) {
            (Some(error), _) => self.finish(job.origin, Err(error)),
            // The region or its leader may have changed, so it waits under the present region of its keys.
            (None, Work::Commands { chunk, .. }) if !has_split => {
                mark!("a proposal is refused, and routed again");
                let key = span_of(chunk.commands.iter(), &Region::default()).first;
                match self.topology.directory().region_of(&key) {
                    Some(region) => self.parking.park(region.id, job),
                    None => self.parking.park_unlocated(key, job),
                }
            }
            // The directory knows the present regions of this store.
            (None, _) => {
                mark!("a proposal is routed to a region that has split off");
                self.queue.push_back(job);
            }
        }
    }

    fn give_up(&mut self, job: Job<R>) {
        mark!("a request is given up");
        let error = job.late();
        self.finish(job.origin, Err(error));
    }

    /// Delivers the outcome of a job.
    fn finish(&mut self, origin: Origin<R>, outcome: Outcome) {
        if let Origin::Part { whole, place } = origin {
            self.backlog.ended(Slot { whole, place });
        }
        match origin {
            Origin::Client(reply) => self.out.answers.push((reply, outcome)),
            Origin::Store { store, id } => self.answer_store(store, id, vec![outcome]),
            Origin::Own => {}
            Origin::Group(number) => {
                let ended = self.groups.end(number, outcome);
                self.out.answers.extend(ended.answers);
                ended.next.into_iter().for_each(|members| self.begin_group(members));
            }
            Origin::Part { whole, place } => match self.wholes.part_done(whole, place, outcome) {
                None => {}
                Some(Joined::Outcome(origin, outcome)) => self.finish(origin, outcome),
                Some(Joined::Forwarded { store, id, outcomes }) => {
                    self.answer_store(store, id, outcomes)
                }
                Some(Joined::Steps(caller, mut chunk, outcomes)) => {
                    let next = chunk.steps_done(outcomes, &mut self.topology, self.now);
                    self.continue_atomic(whole, caller, (chunk, next));
                }
                Some(Joined::Abandoned(id, undoing)) => self.release(id, undoing),
                Some(Joined::Page(caller, mut page, outcomes)) => match page.absorb(outcomes) {
                    Some(outcome) => self.finish(caller.origin, outcome),
                    None => self.read_page(whole, caller, page),
                },
                Some(Joined::Tracked(caller, write, outcome)) => {
                    self.continue_tracked(whole, caller, write, outcome);
                }
            },
        }
    }
}

/// Moves the items of one list to the end of another, without a copy if that one is empty.
fn append<T>(to: &mut Vec<T>, from: &mut Vec<T>) {
    match to.is_empty() {
        true => std::mem::swap(to, from),
        false => to.append(from),
    }
}

/// Converts a region error to the client's error; `None` if the request is routed again.
pub(super) fn refusal(error: RegionError) -> Option<RequestError> {
    match error {
        RegionError::NotLeader { .. }
        | RegionError::StaleCommand
        | RegionError::RegionNotFound { .. }
        | RegionError::KeyNotInRegion { .. }
        | RegionError::EpochNotMatch { .. }
        | RegionError::StoreNotMatch { .. } => None,
        RegionError::ServerIsBusy { reason } => Some(RequestError::Busy(reason)),
        RegionError::RaftEntryTooLarge { .. } => Some(RequestError::Refused(error.to_string())),
        RegionError::DeadlineExceeded => Some(RequestError::NoLeader),
        RegionError::Undetermined { reason } => Some(RequestError::Undetermined(reason)),
    }
}
