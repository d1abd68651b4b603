//! A store of a cluster: [`Raft`], the mode in which regions are replicated by raft.
//!
//! ```text
//!  request ──> job ──> route ──┬── leader here, write     raft store: propose ──> applied ──┐
//!                 ^            ├── leader here, read      raft store: confirm ──> view ─────┤
//!                 │            ├── leader there           Forward, ReadIndex ───────────────┼──> answer
//!                 └── parked <─┴── no leader, or sent back                                  │
//!                              several regions: one job for each part, joined ──────────────┘
//! ```
//!
//! - [`directory`]: where keys live. [`jobs`]: the requests in flight.
//! - [`route`], [`split`], [`atomic`]: where a request goes. [`outbox`], [`messages`]: other stores.
//! - [`reads`]: read indexes and views. [`commit_ts`]: commits whose timestamp a region chooses.
//! - [`members`]: the admin API. [`backup`]: its part for backups. [`room`]: a full disk.
//! - [`scheduling`]: reports to the scheduler, and its steps. [`growth`]: splits of large regions.
//! - [`consistency`]: comparison of a region's peers. [`damage`]: data that this store cannot read.
//! - [`readiness`]: whether clients can be served.
//! - [`output`]: output of the raft store, and completion of requests.
//!
//! Invariants: every request is answered once; a write whose effect is unknown is answered so; a
//! read is served from a view that was taken after its read index was confirmed and applied; a
//! request that another store forwarded is forwarded again only if that store asked for it, since it cannot
//! reach the leader, and then once.

mod atomic;
mod backup;
mod commit_ts;
mod confirmed;
mod consistency;
mod damage;
mod directory;
mod growth;
mod jobs;
mod locate;
mod lock_queue;
mod members;
mod messages;
mod outbox;
mod output;
mod pending_holds;
pub(crate) mod raft_log;
mod readiness;
mod reads;
mod room;
mod route;
mod scheduling;
mod split;
mod stores;
mod timestamps;
mod watching;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use engine::{Engine, View};
use mark::mark;
use proto::outcome::{Failure, RequestError, Response, Shortage, Time};
use proto::peer::{Region, RegionId, StoreId};
use proto::store::ReadIndex;
use raftstore::{KeySpan, Metrics, Proposal, RegionStatus, Store};

use self::commit_ts::CommitTimestamps;
use self::confirmed::ConfirmedReads;
use self::consistency::Turns;
use self::directory::Directory;
use self::growth::Growth;
use self::jobs::{Job, JobState, JobWork, Jobs, Origin, Waiter};
use self::lock_queue::LockQueue;
use self::outbox::Question;
use self::pending_holds::PendingHolds;
use self::room::{MEASURE_TICKS, Reaction, Room};
use self::route::Parked;
use self::scheduling::Scheduling;
use self::stores::Stores;
use self::timestamps::Issued;
use self::watching::Watching;
use crate::pins::Pins;
use crate::raw::codec::encode_sweep;
use crate::raw::command::{Chunk, Command};
use crate::raw::format::CLUSTER_VALUE_BYTES_MAX;
use crate::raw::machine::RawMachine;
use crate::raw::measure::RegionLimits;
use crate::raw::sweep::{Due, LedRange, SweepTask};
use crate::read_task::ScanProgress;
use crate::ready::{Notice, Ready, Report, Work};
use crate::request::{Op, Request, no_ring};

pub use self::members::describe;
pub use self::output::HOW_TO_REPLACE;
pub use self::room::disk_reserve;

/// Maximum number of ticks between two purges of the log.
const PURGE_TICKS: u64 = 200;

/// Ticks between two searches for expired keys.
const SWEEP_TICKS: u64 = 10;

/// Ticks until a proposed removal of expired keys is given up.
const SWEEP_DEADLINE_TICKS: u32 = 100;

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
    store: Store<RawMachine>,
    engine: Arc<dyn Engine>,
    options: ClusterOptions,
    now: Time,
    /// By how much `now` is ahead of the wall clock.
    ahead_ms: i64,
    ticks: u64,
    directory: Directory,
    stores: Stores,
    /// Stores that have, or had, peers of regions that are here.
    members: BTreeSet<StoreId>,
    /// The regions that are here, as of their last [`Notice::Region`].
    announced: BTreeMap<RegionId, Region>,
    jobs: Jobs<R>,
    /// Jobs to route.
    queue: VecDeque<u64>,
    /// Readers to route.
    waiters: BTreeMap<RegionId, Vec<Waiter>>,
    /// Jobs and readers that wait for a leader.
    parked: Parked,
    /// Jobs with a key whose region is unknown.
    unlocated: Vec<(u64, Bytes)>,
    /// Stores through which this one reaches the leaders of regions that do not hear it, or that it does
    /// not hear.
    relays: BTreeMap<RegionId, StoreId>,
    /// Readers whose read index the raft store is to confirm, by tag.
    confirming: BTreeMap<u64, (RegionId, Vec<Waiter>)>,
    /// Readers with a confirmed read index that is not applied here yet.
    waiting: BTreeMap<RegionId, Vec<(ReadIndex, Vec<Waiter>)>>,
    confirmed: ConfirmedReads,
    /// Questions to other stores in flight.
    questions: BTreeMap<u64, Question>,
    commit_ts: CommitTimestamps,
    locks: LockQueue,
    holds: PendingHolds,
    watching: Watching,
    issued: Issued,
    room: Room,
    growth: Growth,
    scheduling: Scheduling,
    turns: Turns,
    pins: Pins,
    /// Tick until which writes wait for a backup.
    paused_until: u64,
    /// The view of this round, once it was needed, and whether keys are held in it.
    view: Option<Arc<dyn View>>,
    may_hold: bool,
    /// Log purges of the raft store that were seen, and whether one runs.
    compactions: u64,
    is_purging: bool,
    is_sweeping: bool,
    /// Whether the last search for expired keys left some, and the removals that it proposed.
    has_more_expired: bool,
    removals: Vec<u64>,
    /// Ranges of the regions that this store leads; `None` after a change of regions or leaders.
    led_ranges: Option<Arc<[LedRange]>>,
    counts: Counts,
    asks: Asks,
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
        let mut directory = Directory::default();
        for region in store.regions().filter_map(|id| store.region(id)) {
            directory.learn(region.clone());
        }
        let first: Vec<RegionId> = store.regions().collect();
        let announced =
            first.iter().filter_map(|id| Some((*id, store.region(*id)?.clone()))).collect();
        let mut raft = Raft {
            directory,
            stores: Stores::new(options.members.clone()),
            members: BTreeSet::new(),
            announced,
            room: Room::new(options.reserve_bytes, options.election_ticks),
            growth: Growth::new(options.scheduled),
            scheduling: Scheduling::new(options.scheduled.is_some()),
            turns: Turns::new(options.comparison_ticks),
            store,
            engine,
            jobs: Jobs::new(options.life),
            options,
            now: Time::default(),
            ahead_ms: 0,
            ticks: 0,
            queue: VecDeque::new(),
            waiters: BTreeMap::new(),
            parked: Parked::new(),
            confirmed: ConfirmedReads::default(),
            unlocated: Vec::new(),
            relays: BTreeMap::new(),
            confirming: BTreeMap::new(),
            waiting: BTreeMap::new(),
            questions: BTreeMap::new(),
            commit_ts: CommitTimestamps::default(),
            locks: LockQueue::default(),
            holds: PendingHolds::default(),
            watching: Watching::default(),
            issued: Issued::default(),
            pins: Pins::default(),
            paused_until: 0,
            view: None,
            may_hold: false,
            compactions: 0,
            is_purging: false,
            is_sweeping: false,
            has_more_expired: false,
            removals: Vec::new(),
            led_ranges: None,
            counts: Counts::default(),
            asks: Asks::default(),
            halted: None,
            out: Ready::default(),
        };
        first.into_iter().for_each(|region| raft.meet_members(region));
        raft
    }

    /// Returns the raft store.
    #[must_use]
    pub fn store(&self) -> &Store<RawMachine> {
        &self.store
    }

    pub(crate) fn asks(&self) -> Asks {
        self.asks
    }

    /// How short of room the disk is.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        self.room.shortage()
    }

    /// The regions, to be steered by a test or a person.
    pub fn store_mut(&mut self) -> &mut Store<RawMachine> {
        &mut self.store
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        self.now = self.now.max(now);
        self.store.set_time(self.now.0);
    }

    pub(crate) fn set_ahead(&mut self, ms: i64) {
        self.ahead_ms = ms;
    }

    pub(crate) fn request(&mut self, request: Request<R>) {
        let Request { op, region, may_redirect, deadline_ticks, reply } = request;
        if self.halted.is_some() {
            return self.out.answers.push((reply, Err(RequestError::Stopped)));
        }
        let work = match op {
            Op::Admin(request) => return self.administer(request, deadline_ticks, reply),
            Op::Commands(chunk) => match too_long(&chunk) {
                Some(failure) => {
                    let outcome = Ok(vec![Response::Failed(failure)]);
                    return self.out.answers.push((reply, outcome));
                }
                None => JobWork::commands(chunk, None, self.store.entry_bytes_max()),
            },
            Op::Scan(scan) => {
                JobWork::Scan { progress: ScanProgress::new(scan), regions_max: 1, behind: None }
            }
            Op::Count(cf) => JobWork::Count(cf),
            Op::Ring(_) => return self.out.answers.push((reply, Err(no_ring()))),
        };
        let number = self.jobs.add(Job {
            work,
            origin: Origin::Client(reply),
            named: region,
            may_redirect,
            deadline: self.ticks + u64::from(deadline_ticks.max(1)),
            state: JobState::Waiting,
        });
        self.queue_if_issued(number);
    }

    pub(crate) fn tick(&mut self) {
        self.ticks += 1;
        self.store.tick();
        if self.halted.is_some() {
            return;
        }
        self.pins.expire(self.now);
        self.confirmed.expire(self.ticks);
        self.end_lock_waits();
        self.expire();
        self.check_room();
        self.check_damage();
        self.check_log();
        self.check_expired_keys();
        self.check_growth();
        self.check_consistency();
        self.check_commits();
        self.check_scheduler();
        self.send_locate();
        for region in self.parked.keys().chain(self.waiting.keys()) {
            self.store.doubt_leader(*region);
        }
        self.unpark_all();
        self.unblock_watched();
    }

    /// Begins a measurement of the disk.
    pub(super) fn measure_room(&mut self) {
        let proposed = self.jobs.select(|job| job.state == JobState::Proposed).into_iter();
        let bytes = proposed.filter_map(|number| match &self.jobs.get(number)?.work {
            JobWork::Commands { chunk, .. } => Some(chunk.bytes() as u64),
            _ => None,
        });
        self.room.measures(bytes.sum());
        self.out.work.push(Work::MeasureRoom);
    }

    /// Measures the disk periodically, and reacts to a shortage of space.
    fn check_room(&mut self) {
        if self.ticks.is_multiple_of(MEASURE_TICKS) || self.room.is_overbooked() {
            self.measure_room();
        }
        if self.room.is_retry_due(self.ticks) {
            self.out.retry_tasks = true;
        }
        self.react_to_room();
        if self.room.shortage().is_some() {
            self.lead_elsewhere();
        }
    }

    /// Begins or ends a period of shortage as the last measurement demands.
    fn react_to_room(&mut self) {
        match self.room.decide(self.ticks) {
            Some(Reaction::EnterShortage(shortage)) => {
                mark!("the disk lacks room");
                self.out.notices.push(Notice::RoomShort(shortage));
            }
            Some(Reaction::GiveUpWrites) => self.give_up_writes(),
            Some(Reaction::LeaveShortage) => {
                mark!("there is room on the disk again");
                self.out.notices.push(Notice::RoomAgain);
            }
            None => {}
        }
    }

    /// Transfers leadership of the led regions whose transfer is due.
    fn lead_elsewhere(&mut self) {
        for (place, region) in self.led_regions().into_iter().enumerate() {
            let Some(turn) = self.room.next_turn(region, self.ticks) else { continue };
            if turn > 0 {
                mark!("a store without room asks another one to lead");
            }
            let is_started = self.transfer_away(region, place + turn);
            self.room.transferred(region, turn, is_started, self.ticks);
        }
    }

    /// Starts a purge of the log periodically and after each compaction.
    fn check_log(&mut self) {
        let compactions = self.store.compactions();
        let is_due = compactions != self.compactions || self.ticks.is_multiple_of(PURGE_TICKS);
        if is_due && !self.is_purging {
            self.compactions = compactions;
            self.is_purging = true;
            self.out.work.push(Work::Purge);
        }
    }

    /// Starts a search for expired keys: periodically, and at once if the last one left some. While
    /// its removals are not applied, as on a full disk, a search would find the same keys again.
    fn check_expired_keys(&mut self) {
        let jobs = &self.jobs;
        self.removals.retain(|number| jobs.get(*number).is_some());
        let is_due = self.has_more_expired || self.ticks.is_multiple_of(SWEEP_TICKS);
        let is_full = self.room.shortage() == Some(Shortage::Full);
        if is_due && !is_full && !self.is_sweeping && self.removals.is_empty() {
            self.start_sweep();
        }
    }

    fn start_sweep(&mut self) {
        let led = self.led_ranges.take().unwrap_or_else(|| self.find_led_ranges());
        self.led_ranges = Some(Arc::clone(&led));
        // Half of an entry leaves room for the last one found, and for the envelope.
        let bytes_max = self.store.entry_bytes_max() / 2;
        match self.engine.view() {
            Ok(view) => {
                self.is_sweeping = true;
                self.has_more_expired = false;
                // The region whose time is the earliest decides: no key is removed too early.
                let times = led.iter().map(|(_, _, region)| self.store.time(*region));
                let now = Time(times.min().unwrap_or(self.now.0));
                self.out.work.push(Work::Sweep(SweepTask { view, now, led, bytes_max }));
            }
            Err(error) => self.out.notices.push(Notice::SweepFailed(error.to_string())),
        }
    }

    fn find_led_ranges(&self) -> Arc<[LedRange]> {
        let led = self.led_regions().into_iter().filter_map(|region| self.store.region(region));
        let mut led: Vec<_> = led.map(|it| (it.start.clone(), it.end.clone(), it.id)).collect();
        led.sort_unstable();
        led.into()
    }

    /// Proposes the removal of expired keys, and removes stale entries of the expiry index.
    fn swept(&mut self, result: engine::Result<Due>) {
        self.is_sweeping = false;
        let due = match result {
            Ok(due) => due,
            Err(error) => return self.out.notices.push(Notice::SweepFailed(error.to_string())),
        };
        self.resolve_abandoned(due.abandoned);
        if !due.stale.is_empty() {
            mark!("stale entries of expired keys are removed");
            self.store.collect_stale(due.stale);
        }
        for (region, entries) in due.expired {
            if self.is_paused() {
                // The next search finds them again.
                break;
            }
            mark!("expired keys are removed");
            let Some(known) = self.store.region(region) else { continue };
            let (epoch, keys) = (known.epoch, KeySpan::none_in(known));
            let command = encode_sweep(&entries);
            let deadline = self.ticks + u64::from(SWEEP_DEADLINE_TICKS);
            let tag = self.jobs.add(Job {
                work: JobWork::Index(Vec::new()),
                origin: Origin::Own,
                named: Some((region, epoch)),
                may_redirect: false,
                deadline,
                state: JobState::Proposed,
            });
            let (local, deadline_ticks) = (None, SWEEP_DEADLINE_TICKS);
            let proposal = Proposal { tag, region, epoch, keys, command, local, deadline_ticks };
            self.store.propose(proposal);
            self.removals.push(tag);
        }
        if due.has_more {
            self.has_more_expired = true;
        }
    }

    pub(crate) fn report(&mut self, report: Report<R>) {
        match report {
            Report::Persisted(number) => self.store.persisted(number),
            Report::Applied(done) => {
                self.room.progressed();
                if !done.is_empty() {
                    self.locks.applied();
                }
                self.store.applied(done);
            }
            Report::ApplyStalled => {
                mark!("the applier finds the disk full");
                self.room.stalled(self.ticks);
            }
            Report::ChunkRead(read) => self.store.chunk_read(read),
            Report::Purged(blocking) => {
                self.is_purging = false;
                self.store.free_log(&blocking);
            }
            Report::Room(report) => {
                self.room.measured(report);
                self.react_to_room();
            }
            Report::Unreadable(keys) => self.found_unreadable(keys),
            Report::Sound => self.store.found_sound(),
            Report::Swept(due) => self.swept(due),
            Report::Measured(measured) => self.measured(measured),
            Report::Scheduler(response) => self.scheduler_answered(response),
            Report::Read(result) => self.reported(result),
            Report::Connected { store, native, peer } => {
                if let Some(native) = &native {
                    self.store.set_address(store, native.clone());
                }
                self.stores.connected_to(store, peer, native);
            }
            Report::Disconnected(store) => self.disconnected(store),
            Report::Unsent(to, messages) => self.unsent(to, messages),
            Report::Failed(reason) => self.halt(reason),
            // Only a stand-alone store writes batches itself.
            Report::Written(..) => {}
        }
    }

    pub(crate) fn has_requests(&self) -> bool {
        self.jobs.len() > 0
    }

    pub(crate) fn has_ready(&self) -> bool {
        !self.queue.is_empty()
            || !self.waiters.is_empty()
            || !self.out.is_empty()
            || self.store.has_ready()
            || self.locks.is_due()
            || self.issued.is_wanted() && self.scheduling.is_idle()
            || !self.waiting.is_empty() && self.is_reader_due()
    }

    fn is_reader_due(&self) -> bool {
        self.waiting.iter().any(|(region, waiting)| {
            let applied = self.store.readable_index(*region);
            waiting.iter().any(|(read, _)| read.index <= applied)
        })
    }

    pub(crate) fn ready(&mut self) -> Ready<R> {
        self.wake_readers();
        self.check_locks();
        self.unpark_won();
        self.route();
        self.request_timestamp(false);
        let ready = self.store.ready();
        self.take(ready);
        self.view = None;
        std::mem::take(&mut self.out)
    }

    pub(crate) fn status(&self) -> ClusterStatus {
        let parked = self.parked.values().map(|it| it.jobs.len() + it.waiters.len());
        ClusterStatus {
            halted: self.halted.clone(),
            unready: self.unready(),
            regions: self.store.regions().filter_map(|id| self.store.status(id)).collect(),
            raft: self.store.metrics(),
            counts: self.counts,
            requests: self.jobs.len() as u64,
            parked: (parked.sum::<usize>() + self.unlocated.len()) as u64,
            waiting_readers: self.waiting.values().map(Vec::len).sum::<usize>() as u64,
            shortage: self.room.shortage(),
            ring: None,
        }
    }
}

/// Returns the failure of a single command that sets a value beyond the limit. It fails as it would when
/// it is executed, and is not replicated, for which it may be too large.
fn too_long(chunk: &Chunk) -> Option<Failure> {
    let [Command::Write(write)] = &chunk.commands[..] else { return None };
    let (bytes, limit) = (write.value_bytes(), CLUSTER_VALUE_BYTES_MAX);
    (bytes > limit).then_some(Failure::ValueTooLong { bytes, limit })
}
