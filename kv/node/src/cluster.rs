//! A store of a cluster: [`Raft`], the mode in which regions are replicated by raft.
//!
//! ```text
//!  requests, messages ──> Router ── writes, readers ──> Shards ─> log, applier, peers
//!                           ^  <──────── events ───────   ^
//!                           └──────── Maintenance ────────┘ <──> scheduler
//! ```
//!
//! | part | owns | never |
//! |---|---|---|
//! | [`router`] | a request from the door to its answer: its regions, parts, retries and deadline | proposes or reads |
//! | [`shards`] | the regions: raft groups, proposals, read indexes, deferred locks, queues of locks, watches | routes |
//! | [`maintenance`] | policies that run on timers | holds a request |
//! | [`admin`] | the admin API and backups | |
//! | [`handover`] | the leaderships that a stopping store has still to transfer | |
//!
//! Each has private state. A request is a [`job`] that moves between them. `Raft` only passes inputs to the parts, and
//! their events to each other.
//!
//! Invariants: every request is answered once; a write whose effect is unknown is answered so; a
//! read is served from a view that was taken after its read index was confirmed and applied; a
//! request that another store forwarded is forwarded again only if that store asked for it, since it cannot
//! reach the leader, and then once.

mod admin;
mod announcer;
mod backup;
mod directory;
mod handover;
mod heat;
mod job;
mod maintenance;
mod members;
pub(crate) mod raft_log;
mod room;
mod router;
mod shards;
mod split;
mod stores;
pub(crate) mod trial;

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::Engine;
use mark::mark;
use proto::admin::Request as AdminRequest;
use proto::link::LinkMessage;
use proto::outcome::{Failure, RequestError, Response, Shortage, Time};
use proto::peer::{RegionId, StoreId};
use proto::store::StoreMessage;
use proto::txn::Timestamp;
use proto::txn::changes::Query;
use raftstore::{Alarm, Answer, Metrics, RegionStatus, Store};

use self::admin::Admin;
use self::announcer::Announcer;
use self::handover::Handover;
use self::job::{Job, Now, Work};
use self::maintenance::{Maintenance, Parts, damage};
use self::router::{Admission, Router};
use self::shards::Shards;
use crate::raw::command::{Chunk, Command};
use crate::raw::format::{CLUSTER_VALUE_BYTES_MAX, KEY_BYTES_MAX, encode_key};
use crate::raw::machine::RawMachine;
use crate::raw::measure::RegionLimits;
use crate::read_task::ScanProgress;
use crate::ready::{LogWrite, Notice, Ready, Report};
use crate::removals::Listener;
use crate::request::{Op, Request, no_ring};

pub use self::admin::describe;
pub use self::room::disk_reserve;

/// Instruction for the operator of a store that must stop.
pub const HOW_TO_REPLACE: &str = "Replace a store only while each of its regions has a majority on other stores; \
     otherwise this folder may hold the only copy, and `tinykv recover` needs it. Move the folder aside, and do not \
     delete it. With a scheduler, start the store with an empty folder. Without one, remove it from its regions \
     first (`tinykv admin remove-peer`), and start it with a new --store-id and --join";

/// Options of a store of a cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterOptions {
    /// The `HOST:PORT` where clients reach this store by the native protocol.
    pub native: Option<String>,
    /// The `HOST:PORT` where other stores reach it.
    pub peer: Option<String>,
    /// Stores named by the configuration, with the `HOST:PORT` where other stores reach them.
    pub members: BTreeMap<StoreId, String>,
    /// Approximate maximum number of ticks of an election.
    pub election_ticks: u32,
    /// Bytes of the disk that are kept free; `None` means [`disk_reserve`].
    pub reserve_bytes: Option<u64>,
    /// Another number in each life of the store, such as a random one: an answer to what the store
    /// asked in an earlier life is told apart by it.
    pub life: u32,
    /// Ticks between two comparisons of the peers of a region that the store leads; 0 for none.
    pub comparison_ticks: u64,
    /// Of a cluster with a scheduler, the maximum size of a region. The store reports to the scheduler, and
    /// splits what is larger.
    pub scheduled: Option<RegionLimits>,
    /// The `HOST:PORT` of each scheduler, for people.
    pub schedulers: Vec<String>,
}

/// A store of a cluster.
#[derive(Debug)]
pub struct Raft<R> {
    router: Router<R>,
    shards: Shards<R>,
    maintenance: Maintenance,
    admin: Admin<R>,
    announcer: Announcer,
    handover: Handover,
    /// See [`ClusterOptions::life`].
    life: u32,
    has_scheduler: bool,
    now: Now,
    /// Reason why the store has stopped.
    halted: Option<String>,
    out: Ready<R>,
}

/// Counters of a store of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Requests forwarded to other stores.
    pub forwarded_writes: u64,
    /// Read indexes requested from other stores.
    pub forwarded_reads: u64,
}

/// Counters of the messages to other stores that expect an answer: forwarded requests, and requests for read indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Asks {
    /// All such messages.
    pub total: u64,
    /// Those that could not be sent, were lost with their connection, or passed their deadline.
    pub failed: u64,
}

/// Status of a store of a cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterStatus {
    /// Reason why it stopped, if it did.
    pub halted: Option<String>,
    /// Reason why requests of clients would fail; `None` if they are served.
    pub unready: Option<String>,
    /// Its regions.
    pub regions: Vec<RegionStatus>,
    /// Counters of the raft store.
    pub raft: Metrics,
    /// Counters of the node.
    pub counts: Counts,
    /// Unanswered requests.
    pub requests: u64,
    /// Requests that wait for a leader.
    pub parked: u64,
    /// Groups of readers that wait for their read index to be applied.
    pub waiting_readers: u64,
    /// Shortage of disk space, if any.
    pub shortage: Option<Shortage>,
    /// The ring and its stores, in a leaderless cluster. It has no regions.
    pub ring: Option<proto::ring::Status>,
}

impl<R> Raft<R> {
    /// Creates the mode on an opened raft store.
    pub(crate) fn new(
        store: Store<RawMachine>,
        engine: Arc<dyn Engine>,
        options: ClusterOptions,
    ) -> Raft<R> {
        let mut out = Ready::default();
        Raft {
            announcer: Announcer::new(&store, &mut out.notices),
            handover: Handover::default(),
            router: Router::new(&store, Arc::clone(&engine), &options),
            shards: Shards::new(store, Arc::clone(&engine), options.life),
            maintenance: Maintenance::new(&engine, &options),
            life: options.life,
            has_scheduler: options.scheduled.is_some(),
            admin: Admin::new(options, engine),
            now: Now::default(),
            halted: None,
            out,
        }
    }

    /// Returns the raft store.
    #[must_use]
    pub fn store(&self) -> &Store<RawMachine> {
        self.shards.regions()
    }

    /// The regions, to be steered by a test or a person.
    pub fn store_mut(&mut self) -> &mut Store<RawMachine> {
        self.shards.regions_mut()
    }

    /// How short of room the disk is.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        self.maintenance.room().shortage()
    }

    // Inputs.

    pub(crate) fn set_time(&mut self, time: Time) {
        self.set_now(Now { time: self.now.time.max(time), ..self.now });
    }

    pub(crate) fn set_ahead(&mut self, ahead_ms: i64) {
        self.set_now(Now { ahead_ms, ..self.now });
    }

    fn set_now(&mut self, now: Now) {
        self.now = now;
        self.router.set_now(now);
        self.shards.set_now(now);
    }

    pub(crate) fn report_removals(&mut self, listener: Listener) {
        self.shards.report_removals(listener);
    }

    pub(crate) fn skip_gaps(&mut self, gaps: Arc<txn::Gaps>) {
        self.shards.skip_gaps(gaps);
    }

    pub(crate) fn disk_reserve(&self) -> u64 {
        let room = self.maintenance.room();
        room.reserve_on(room.disk().0)
    }

    pub(crate) fn has_slow_disk(&self) -> bool {
        self.maintenance.has_slow_disk(&self.router, self.store())
    }

    pub(crate) fn take_busy_regions(&mut self) -> BTreeMap<RegionId, u64> {
        self.router.heat().take_commands()
    }

    pub(crate) fn set_engine_margin(&mut self, bytes: u64) {
        self.maintenance.room_mut().set_margin(bytes);
    }

    pub(crate) fn bound_timestamps(&mut self) {
        if self.has_scheduler {
            self.router.bound_timestamps();
        }
    }

    pub(crate) fn timestamp_reported(&mut self, issued: Timestamp) {
        self.router.timestamp_reported(issued);
    }

    pub(crate) fn request(&mut self, request: Request<R>, query: Option<Box<Query>>) {
        let Request { op, region: named, may_redirect, deadline_ticks, reply } = request;
        let work = match op {
            _ if self.halted.is_some() => Err(Err(RequestError::Stopped)),
            Op::Commands(chunk) => match too_long(&chunk) {
                Some(failure) => Err(Ok(vec![Response::Failed(failure)])),
                None => Ok(Work::commands(chunk, None, self.store().entry_bytes_max())),
            },
            Op::Scan(scan) => Ok(Work::scan(ScanProgress::new(scan))),
            Op::Count(cf) => Ok(Work::Count(cf)),
            Op::Ring(_) => Err(Err(no_ring())),
            Op::Admin(AdminRequest::Locate { key }) if key.len() > KEY_BYTES_MAX => {
                let too_long = Failure::KeyTooLong { bytes: key.len(), limit: KEY_BYTES_MAX };
                Err(Err(RequestError::Refused(too_long.to_string())))
            }
            Op::Admin(AdminRequest::Locate { key }) => Ok(Work::Locate(encode_key(&key))),
            Op::Admin(request) => return self.administer(request, reply),
        };
        match work {
            Ok(work) => self.router.request(
                work,
                reply,
                |job| Job { named, may_redirect, query, ..job },
                deadline_ticks,
            ),
            Err(outcome) => self.out.answers.push((reply, outcome)),
        }
    }

    fn administer(&mut self, request: AdminRequest, reply: R) {
        let was_paused = self.is_paused();
        self.admin.request(
            (&mut self.shards, self.router.stores(), self.now),
            request,
            reply,
            &mut self.out,
        );
        if was_paused && !self.is_paused() {
            self.router.unpark_all();
        }
    }

    pub(crate) fn step(&mut self, from: StoreId, message: StoreMessage) {
        self.router.step(&mut self.shards, from, message);
    }

    pub(crate) fn step_link(&mut self, from: StoreId, message: LinkMessage) {
        self.router.heard(from);
        match message {
            LinkMessage::Vouch { request, followers } => {
                self.router.vouched(from, request, followers)
            }
            message => self.store_mut().step_link(from, message),
        }
    }

    pub(crate) fn announced(&mut self, store: StoreId, has_links: bool) {
        self.router.announced(store, has_links);
        self.shards.regions_mut().open_links(self.life);
        self.shards.regions_mut().connected(store, has_links);
    }

    pub(crate) fn tick(&mut self) {
        self.set_now(Now { ticks: self.now.ticks + 1, ..self.now });
        self.store_mut().tick();
        if self.halted.is_some() {
            return;
        }
        self.admin.backups().tick(self.now);
        let is_paused = self.is_paused();
        self.shards.tick(is_paused);
        self.router.tick(self.shards.regions_mut());
        self.maintain(Maintenance::tick);
        self.start_transfers(handover::EACH_TICK);
    }

    pub(crate) fn report(&mut self, report: Report<R>) {
        match report {
            Report::Persisted(number) => self.store_mut().persisted(number),
            Report::Applied(done) => {
                self.maintenance.applied(&done);
                self.shards.applied(done);
            }
            Report::ApplyStalled => {
                mark!("the applier finds the disk full");
                self.maintenance.room_mut().stalled(self.now.ticks);
            }
            Report::ChunkRead(read) => self.store_mut().chunk_read(read),
            Report::Purged(blocking) => {
                self.maintenance.purged(self.shards.regions_mut(), &blocking)
            }
            Report::Room(report) => self.maintain(|it, parts| it.room_measured(parts, report)),
            Report::Unreadable(keys) => damage::found_unreadable(self.store_mut(), keys),
            Report::Sound => self.store_mut().found_sound(),
            Report::Swept(due) => {
                let is_paused = self.is_paused();
                self.maintain(|it, parts| it.swept(parts, due, is_paused));
            }
            Report::Measured(measured) => self.maintain(|it, parts| it.measured(parts, measured)),
            Report::Scheduler(response) => {
                self.maintain(|it, parts| it.scheduler_answered(parts, response))
            }
            Report::Read(result) => self.router.reported(&mut self.shards, result),
            Report::Connected { store, native, peer } => {
                if let Some(native) = &native {
                    self.store_mut().set_address(store, native.clone());
                }
                self.router.connected(store, peer, native);
            }
            Report::Disconnected(store) => {
                self.store_mut().store_lost(store);
                self.router.disconnected(store);
            }
            Report::Unsent(to, messages) => {
                messages
                    .iter()
                    .for_each(|message| self.router.unsent(&mut self.shards, to, message));
            }
            Report::Failed(reason) => self.halt(reason),
            // Only a stand-alone store writes batches itself.
            Report::Written(..) => {}
        }
    }

    /// See [`Node::hand_over`](crate::Node::hand_over).
    pub(crate) fn hand_over(&mut self) -> usize {
        self.handover.begin(self.shards.regions());
        self.start_transfers(handover::FIRST)
    }

    fn start_transfers(&mut self, count: usize) -> usize {
        let parts = (self.shards.regions_mut(), self.router.stores());
        self.handover.start(count, parts, &mut self.out.notices)
    }

    /// Stops the store: completes all jobs with an error, and transfers leadership. Messages are
    /// still sent, since none of them depends on a write that is not durable.
    fn halt(&mut self, reason: String) {
        if self.halted.is_some() {
            return;
        }
        mark!("a store of a cluster stops");
        self.handover.begin(self.shards.regions());
        self.start_transfers(usize::MAX);
        self.halted = Some(reason.clone());
        self.out.stop = Some(reason);
        self.admin.give_up(&RequestError::lost(), &mut self.out);
        self.shards.stop();
        self.pass_events();
        self.router.stop();
    }

    // Output.

    pub(crate) fn has_requests(&self) -> bool {
        self.requests() > 0
    }

    pub(crate) fn has_ready(&self) -> bool {
        self.router.has_ready()
            || self.shards.has_ready()
            || !self.out.is_empty()
            || self.maintenance.has_ready(&self.router)
    }

    pub(crate) fn ready(&mut self) -> Ready<R> {
        self.round(raftstore::Store::ready)
    }

    pub(crate) fn ready_without_work(&mut self) -> Ready<R> {
        self.round(raftstore::Store::ready_without_work)
    }

    /// Routes the requests, and returns the output.
    fn round(&mut self, take: shards::TakeOutput) -> Ready<R> {
        self.shards.resume();
        self.pass_events();
        let (is_paused, has_slow_disk) = (self.is_paused(), self.has_slow_disk());
        let room = self.maintenance.room_mut();
        self.router.route(&mut self.shards, Admission { room, is_paused, has_slow_disk });
        self.maintain(Maintenance::ask_scheduler);
        let mut ready = self.shards.ready(take);
        let messages = std::mem::take(&mut ready.messages).into_iter();
        self.router.take_output(&mut self.out);
        self.out
            .messages
            .extend(messages.map(|message| (message.to.store, StoreMessage::Peer(message))));
        // Once it has stopped, writes are no longer reported, so no message depends on a write that is not durable.
        if self.halted.is_none() {
            self.take(ready);
        }
        self.router.take_output(&mut self.out);
        std::mem::take(&mut self.out)
    }

    /// Handles a portion of the raft store's output.
    fn take(&mut self, ready: raftstore::Ready<RawMachine>) {
        if !ready.logs.is_empty() {
            let bytes = ready.logs.iter().map(wal::LogBatch::bytes).sum();
            self.maintain(|it, parts| it.logged(parts, bytes));
            self.out.log = Some(LogWrite {
                number: ready.number,
                batches: ready.logs,
                must_sync: ready.must_sync,
            });
        }
        if !ready.tasks.is_empty() {
            self.maintenance.applies();
        }
        (self.out.tasks, self.out.chunks) = (ready.tasks, ready.chunks);
        for region in ready.region_changes {
            self.announcer.region_changed(self.shards.regions(), region, &mut self.out.notices);
            self.maintenance.region_changed(self.shards.regions(), region);
            self.router.region_changed(self.shards.regions(), region);
        }
        self.pass_events();
        for Answer { tag, result } in ready.changes {
            self.out.answers.extend(self.admin.changed(self.shards.regions(), tag, result));
        }
        for region in ready.leader_changes {
            self.maintenance.leader_changed(self.shards.regions(), region);
            if self.router.leader_changed(self.shards.regions(), region) {
                let leader = self.router.directory().leading_store(region);
                self.out.notices.push(Notice::Leader(region, leader));
                self.start_transfers(leader.is_some().into());
            }
        }
        for (region, state) in ready.damage {
            self.maintain(|_, parts| damage::changed(parts, region, state));
        }
        for Alarm { region, message, must_stop } in ready.alarms {
            match must_stop {
                true => self.halt(format!("{message}. {HOW_TO_REPLACE}")),
                false => self.out.notices.push(Notice::Alarm(region, message)),
            }
        }
    }

    pub(crate) fn status(&self) -> ClusterStatus {
        let store = self.store();
        let regions = store.regions().filter_map(|id| store.status(id)).collect();
        self.status_with(self.router.unready(), regions)
    }

    pub(crate) fn summary(&mut self) -> ClusterStatus {
        let unready = self.router.unready_cached();
        self.status_with(unready, Vec::new())
    }

    fn status_with(&self, unready: Option<String>, regions: Vec<RegionStatus>) -> ClusterStatus {
        ClusterStatus {
            halted: self.halted.clone(),
            unready: self.halted.clone().or(unready),
            regions,
            raft: self.store().metrics(),
            counts: self.router.counts().0,
            requests: self.requests() as u64,
            parked: self.router.parked() as u64,
            waiting_readers: self.shards.waiting_readers() as u64,
            shortage: self.shortage(),
            ring: None,
        }
    }

    pub(crate) fn asks(&self) -> Asks {
        self.router.counts().1
    }

    fn requests(&self) -> usize {
        self.router.len() + self.shards.len() + self.admin.len()
    }

    fn is_paused(&mut self) -> bool {
        self.admin.backups().is_paused(self.now)
    }

    /// Passes the jobs that have left the shards to the router.
    fn pass_events(&mut self) {
        self.shards.take_events().into_iter().for_each(|event| self.router.take_event(event));
    }

    fn maintain(&mut self, act: impl FnOnce(&mut Maintenance, &mut Parts<'_, R>)) {
        let Raft { router, shards, maintenance, out, now, .. } = self;
        act(maintenance, &mut Parts { router, shards, out, now: *now });
    }
}

/// Returns the failure of a single command that sets a value beyond the limit. It fails as it would when
/// it is executed, and is not replicated, for which it may be too large.
fn too_long(chunk: &Chunk) -> Option<Failure> {
    let [Command::Write(write)] = &chunk.commands[..] else { return None };
    let (bytes, limit) = (write.value_bytes(), CLUSTER_VALUE_BYTES_MAX);
    (bytes > limit).then_some(Failure::ValueTooLong { bytes, limit })
}
