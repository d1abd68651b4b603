//! The product as a program of the world: [`Store`], a `node::Node` with its log and its engine,
//! driven as the server drives it, one piece of work at a time.
//!
//! ```text
//!   tick, receive, request, connected ──> Node ──> Ready: messages, answers
//!                                          ^  │
//!            Lane::Log: Wal, Engine ───────┤  │ log, write
//!            Lane::Apply: Applier ─────────┤  │ tasks
//!            Lane::Snapshot: ChunkTask ────┤  │ chunks
//!            Lane::Read: ReadTask, Work ───┘  │ reads, work
//!            Lane::Round: takes the Ready of several inputs at once
//! ```
//!
//! The pieces of the lanes are done later and apart, as threads do them; a crash in between loses what the
//! disk has not synced. A full disk does not stop a store: the write is retried.

mod convert;
mod disk;
mod drive;
mod message;
mod operate;
mod regions;
mod scheduler;
mod settings;
mod shards;
mod shuffle;
mod suspect;
mod watch;
mod wide;

use std::collections::BTreeMap;

use node::format::{decode_value, encode_key};
use node::{Node, Outcome, Reading, Report, Request, SteadyClock, Time};
use proto::peer::{Region, RegionId, StoreId};
use proto::scheduler::{Request as ToScheduler, Response as FromScheduler};
use proto::store::StoreMessage;
use proto::txn::changes::Query;
use rand::rngs::SmallRng;
use wal::ErrFs;

use crate::ask::Ask;
use crate::clock::Shown;
use crate::network::Place;
use crate::process::{Admin, Deed, Fact, Features, Lane, Log, Output, Process, Setup, State};
use crate::random::{mix, mix_bytes, stream};
use crate::scenario::Scenario;
use disk::Disk;
use drive::Queues;
pub use message::Message;
use regions::Named;
use scheduler::Scheduling;
use settings::feature;
use shuffle::Shuffle;
use suspect::Suspicions;
use watch::Watch;

/// Ticks after its deadline at which a request must have its answer: the raft store gives up a
/// proposal one tick later, and the answers of parts are joined.
const DEADLINE_SLACK: u64 = 4;

/// Minimum deadline of a scan, which visits the regions on other stores one after another.
const SCAN_TICKS_MIN: u32 = 10;

/// Ticks between two checks of all data.
const SCRUB_TICKS: u64 = 60;

/// Ticks for which views are kept. A server keeps them for 100 ms at most, but no answer may depend on that.
const VIEWS_KEPT_TICKS: u64 = 30;

/// A running store.
pub struct Store {
    node: Node<u64>,
    disk: Disk,
    queues: Queues,
    views: node::KeptViews,
    /// Unanswered calls, by id.
    calls: BTreeMap<u64, Open>,
    deadline_ticks: u32,
    /// Voters that an operator leaves to a region.
    voters_min: usize,
    ticks: u64,
    steady: SteadyClock,
    now: Time,
    watch: Watch,
    suspicions: Suspicions,
    scheduling: Scheduling,
    /// Places the regions instead of the schedulers.
    shuffle: Option<Shuffle>,
    output: Output<Message>,
    /// Clients name the region that they want.
    has_routes: bool,
    /// The stores that have links, one bit for each.
    linked: u64,
    /// Several inputs come before the next round.
    has_rounds: bool,
    /// Some rounds ask for no work, as those of a server whose queues are full.
    has_full_queues: bool,
    /// Its scheduler may lead: regions are split and moved, or transactions need timestamps.
    has_scheduler: bool,
    is_round_due: bool,
    /// The number of regions that the cluster began with.
    bounds: Vec<&'static str>,
    /// Calls that name a region.
    named: BTreeMap<u64, Named>,
    /// Requests of operators so far.
    operations: u64,
    /// Outcomes that a test looks at.
    probed: BTreeMap<u64, Outcome>,
    /// Randomness for the driver's choices.
    rng: SmallRng,
}

/// A call that is not answered.
#[derive(Debug)]
struct Open {
    /// `None` for an operator's request.
    ask: Option<Ask>,
    /// The tick at which it must be answered, while the node has it.
    due: u64,
    /// Ticks that the node has for it once it is handed back, if it began as a read of a kept view.
    deferred_ticks: u64,
    /// A read task has it.
    is_read: bool,
    /// It must be refused.
    is_wrong: bool,
    /// The program of a scan.
    #[cfg_attr(not(feature = "transactions"), expect(dead_code, reason = "nobody sends one"))]
    program: Option<bytes::Bytes>,
}

impl Store {
    /// [Runs](crate::run) a scenario on stores. It is not generic, so unoptimised tests get the code of this crate.
    #[must_use]
    pub fn simulate(scenario: &Scenario) -> crate::outcome::Report {
        crate::run::<Store>(scenario, false)
    }

    fn open(setup: &Setup<'_>, fs: ErrFs) -> Result<Store, Box<dyn std::error::Error>> {
        let features = setup.features;
        let (disk, node, notes) = Disk::open(setup, fs)?;
        let name = setup.store << 32 | u64::from(setup.life);
        let has_shuffle = feature(features, "shuffle", 0u64) > 0;
        let mut store = Store {
            node,
            disk,
            queues: Queues::default(),
            views: node::KeptViews::default(),
            calls: BTreeMap::new(),
            deadline_ticks: feature(features, "deadline_ticks", 10),
            voters_min: if settings::keeps_spare_voter(features) { 3 } else { 2 },
            ticks: 0,
            steady: SteadyClock::default(),
            now: Time::default(),
            watch: Watch::default(),
            suspicions: Suspicions::new(settings::entry_bytes_max(features)),
            scheduling: Scheduling::new(setup.store, setup.stores, mix(setup.seed, name)),
            shuffle: Shuffle::new(setup, stream(setup.seed, "shuffle", name)),
            output: Output { notes, ..Output::default() },
            has_routes: feature(features, "routes", 0u64) == 1,
            linked: feature(features, "links", 0),
            has_rounds: feature(features, "rounds", 0u64) == 1,
            has_full_queues: feature(features, "full_queues", 0u64) == 1,
            has_scheduler: settings::region_limits(features).is_some() && !has_shuffle
                || settings::transactions(features) > 0,
            is_round_due: false,
            bounds: regions::bounds(features),
            named: BTreeMap::new(),
            operations: 0,
            probed: BTreeMap::new(),
            rng: stream(setup.seed, "store", name),
        };
        if store.shuffle.is_none() || store.has_scheduler {
            store.node.bound_timestamps();
        }
        for state in store.states()? {
            store.watch.starts_at(state.group, state.applied);
        }
        Ok(store)
    }

    fn clock(&mut self, clock: Shown) {
        let (wall, running_ms) = (Time(clock.wall / 1000), clock.running / 1000);
        self.now = self.steady.read(Reading { wall, running_ms });
        self.node.set_time(self.now);
        self.node.set_ahead(self.steady.ahead_ms());
    }

    /// The regions; none of a store that stands alone or is leaderless.
    #[must_use]
    pub fn regions(&self) -> Option<&raftstore::Store<node::RawMachine>> {
        match &self.node {
            Node::Solo(_) | Node::Dynamo(_) => None,
            Node::Raft(raft) => Some(raft.store()),
        }
    }

    /// Converts the request of a client.
    fn request_of(&mut self, call: u64, ask: &Ask) -> Request<u64> {
        let region = self.route(call, ask);
        let deadline_ticks = match ask {
            Ask::Scan(_) => self.deadline_ticks.max(SCAN_TICKS_MIN),
            _ => self.deadline_ticks,
        };
        Request {
            region,
            may_redirect: mix(call, 1).is_multiple_of(4),
            ..Request::new(convert::op(ask), deadline_ticks, call)
        }
    }

    /// Hands the request of a client to the node.
    fn submit(&mut self, call: u64, ask: &Ask, request: Request<u64>, query: Option<Box<Query>>) {
        self.suspicions.asked(&request.op);
        if !self.has_rounds {
            self.suspicions.proposes(&self.node);
        }
        self.ask_with(call, Some(ask.clone()), request, query);
    }

    /// Hands a request of the store itself to the node.
    fn ask(&mut self, call: u64, request: Request<u64>) {
        self.ask_with(call, None, request, None);
    }

    fn ask_with(
        &mut self,
        call: u64,
        ask: Option<Ask>,
        request: Request<u64>,
        query: Option<Box<Query>>,
    ) {
        let is_wrong = match &request.op {
            node::Op::Admin(request) => self.suspicions.must_refuse(&self.node, request),
            _ => false,
        };
        let due = match self.node {
            // It answers when the disk does.
            Node::Solo(_) => u64::MAX,
            Node::Raft(_) | Node::Dynamo(_) => {
                self.ticks + u64::from(request.deadline_ticks) + DEADLINE_SLACK
            }
        };
        let ticks = u64::from(request.deadline_ticks);
        let kept = if query.is_none() { self.views.read(request) } else { Err(request) };
        let deferred_ticks = if kept.is_ok() { ticks } else { 0 };
        let open = Open { ask, due, deferred_ticks, is_read: false, is_wrong, program: None };
        self.calls.insert(call, open);
        match kept {
            Ok(read) => self.read_kept(read),
            Err(request) => self.node.request_with(request, query),
        }
    }

    /// Complains about calls that the node should have answered.
    fn miss_answers(&mut self) {
        if self.is_round_due {
            // The answer may be in what the driver has not taken yet.
            return;
        }
        let late = |open: &Open| open.due < self.ticks && !open.is_read;
        if let Some((call, open)) = self.calls.iter().find(|(_, open)| late(open)) {
            self.output.alarms.push(format!("call {call} is not answered in time: {open:?}"));
        }
    }
}

impl Process for Store {
    type Message = Message;

    fn features(rng: &mut SmallRng) -> Features {
        settings::draw(rng)
    }

    fn has_members() -> bool {
        true
    }

    fn has_asks() -> bool {
        true
    }

    fn has_links() -> bool {
        true
    }

    fn adapt(scenario: &mut Scenario) {
        wide::adapt(scenario);
        settings::adapt(scenario);
    }

    fn forbidden_marks(scenario: &Scenario) -> &'static [&'static str] {
        wide::forbidden_marks(scenario)
    }

    fn unready(&self) -> Option<String> {
        self.node.status()?.unready
    }

    fn repair_pause(&self) -> Option<u64> {
        let store = self.regions()?;
        store.repairing_regions().filter_map(|it| store.repair_pause(it)).max().map(u64::from)
    }

    fn group(features: &Features, key: &str) -> u64 {
        regions::of(key, &regions::bounds(features))
    }

    fn transactions(features: &Features) -> u64 {
        settings::transactions(features)
    }

    fn has_sturdy_clients(features: &Features) -> bool {
        feature(features, "brisk", 0u64) == 1
    }

    fn has_sql(features: &Features) -> bool {
        feature(features, "sql", 0u64) == 1
    }

    fn has_shifts(features: &Features) -> bool {
        feature(features, "shifts", 0u64) == 1
    }

    fn has_collections(features: &Features) -> bool {
        feature(features, "collections", 0u64) == 1
    }

    fn folders() -> &'static [(&'static str, bool)] {
        // An engine reads its files again, and finds out.
        &[("wal", false), ("wal", false), ("data", true)]
    }

    fn log_end(fs: ErrFs) -> Option<u64> {
        disk::log_end(fs)
    }

    fn start(setup: &Setup<'_>, fs: ErrFs) -> Result<Store, String> {
        let mut store = Store::open(setup, fs).map_err(|error| convert::explain(&*error))?;
        store.clock(setup.clock);
        Ok(store)
    }

    fn tick(&mut self, clock: Shown) {
        self.clock(clock);
        self.ticks += 1;
        self.node.tick();
        if self.ticks.is_multiple_of(VIEWS_KEPT_TICKS) {
            self.views.clear();
        }
        if self.has_scheduler {
            self.tick_scheduler();
        }
        if let (Some(shuffle), Node::Raft(raft)) = (&mut self.shuffle, &mut self.node) {
            shuffle.feign_damage(self.ticks, raft.store_mut());
        }
        if self.ticks.is_multiple_of(SCRUB_TICKS) {
            self.mend();
            self.scrub();
        }
        self.retry_log();
        self.miss_answers();
    }

    fn receive(&mut self, from: Place, message: Message, clock: Shown) {
        self.clock(clock);
        match message {
            Message::Store(message) => {
                self.suspicions.received(&message);
                self.node.step(StoreId(from), message);
            }
            Message::Link(message) => self.node.step_link(StoreId(from), message),
            Message::ToScheduler(number, request) => self.serve_store(from, number, *request),
            Message::FromScheduler(number, response) => self.hear(number, response),
        }
    }

    fn request(&mut self, call: u64, ask: &Ask, clock: Shown) {
        self.clock(clock);
        if let Ask::Request(request) = ask
            && let proto::Request::Scheduler(request) = &**request
        {
            return self.ask_scheduler(call, request);
        }
        let request = self.request_of(call, ask);
        self.submit(call, ask, request, None);
    }

    fn request_with(&mut self, call: u64, ask: &Ask, program: bytes::Bytes, clock: Shown) {
        self.clock(clock);
        let request = match ask {
            Ask::Commands { .. } => {
                let chunk = node::decode_chunk(&program).expect("the client has encoded it");
                Request::new(chunk.into(), self.deadline_ticks, call)
            }
            _ => self.request_of(call, ask),
        };
        let query = matches!(ask, Ask::Request(_)).then(|| Query::of_program(&program));
        self.submit(call, ask, request, query.flatten().map(Box::new));
        self.calls.entry(call).and_modify(|open| open.program = Some(program));
    }

    fn connected(&mut self, store: Place, clock: Shown) {
        self.clock(clock);
        self.suspicions.connected(store);
        let (native, peer) = (Some(disk::native(store)), disk::peer(store));
        self.node.report(Report::Connected { store: StoreId(store), native, peer });
        let has_links = |store: u64| self.linked >> store & 1 == 1;
        if self.regions().is_some_and(|own| has_links(own.id().0)) {
            self.node.announced(StoreId(store), has_links(store));
        }
    }

    fn disconnected(&mut self, store: Place, clock: Shown) {
        self.clock(clock);
        self.suspicions.disconnected(store);
        self.node.report(Report::Disconnected(StoreId(store)));
    }

    fn unsent(&mut self, to: Place, message: Message, clock: Shown) {
        self.clock(clock);
        match message {
            Message::Store(message) => {
                self.node.report(Report::Unsent(StoreId(to), vec![message]));
            }
            Message::ToScheduler(number, _) => self.hear(number, None),
            Message::Link(_) | Message::FromScheduler(..) => {}
        }
    }

    fn may_repeat(message: &Message) -> bool {
        // A connection never duplicates messages, and only raft tolerates duplicates.
        matches!(message, Message::Store(StoreMessage::Peer(_)) | Message::Link(_))
    }

    fn work(&mut self, lane: Lane, clock: Shown) {
        self.clock(clock);
        self.run(lane);
    }

    fn output(&mut self) -> Output<Message> {
        if self.output.stopped.is_none() && self.node.has_ready() {
            match self.has_rounds {
                false => self.collect(),
                true if !self.is_round_due => {
                    self.is_round_due = true;
                    self.output.work.push(Lane::Round);
                }
                true => {}
            }
        }
        std::mem::take(&mut self.output)
    }

    fn is_leader(&self) -> bool {
        match self.regions() {
            Some(store) => store.regions().any(|region| store.is_leader(region)),
            None => true,
        }
    }

    fn states(&self) -> Result<Vec<State>, String> {
        let Some(store) = self.regions() else { return Ok(Vec::new()) };
        let regions = store.regions().filter_map(|id| store.region(id));
        // A peer that awaits its first snapshot has no state.
        let regions: Vec<&Region> = regions.filter(|region| !region.peers.is_empty()).collect();
        watch::states(&*self.disk.engine, &regions).map_err(|error| convert::explain(&error))
    }

    fn peek(&self, key: &str) -> Result<Option<String>, String> {
        let stored = self.disk.engine.get(engine::Cf::Default, &encode_key(key.as_bytes()));
        let stored = stored.map_err(|error| convert::explain(&error))?;
        let value = stored.map(|stored| decode_value(&stored)).transpose();
        let value = value.map_err(|error| convert::explain(&error))?;
        let alive = value.filter(|value| value.is_alive(self.now));
        Ok(alive.map(|value| String::from_utf8_lossy(&value.data).into_owned()))
    }

    fn logs(&self) -> Vec<Log> {
        let regions = self.regions().into_iter().flat_map(|store| store.regions());
        regions.filter_map(|region| self.log(region)).collect()
    }

    fn joint_voters(&self, group: u64) -> Option<[Vec<Place>; 2]> {
        let key = raftstore::format::region_key(RegionId(group), b'r');
        let stored = self.disk.engine.get(engine::Cf::Raft, &key).ok()??;
        let state = raftstore::format::RegionState::decode(&stored)?;
        let voters = Some(&state.membership.voters).filter(|it| it.is_joint())?;
        Some([&voters.incoming, &voters.outgoing].map(|half| {
            let peers = state.region.peers.iter().filter(|it| half.contains(it.id));
            peers.map(|it| it.store.0).collect()
        }))
    }

    fn has_left(&self, group: u64) -> bool {
        let (Some(store), Some(wal)) = (self.regions(), &self.disk.wal) else { return false };
        let (region, key) = (RegionId(group), raftstore::format::LOCAL_KEY);
        store.region(region).is_none()
            && wal.reader().get(raftstore::format::group(region), key).is_some()
    }

    fn admin(&mut self, admin: &Admin, clock: Shown) {
        self.clock(clock);
        self.operate(admin);
    }

    fn damage(message: &mut Message, rng: &mut SmallRng) -> bool {
        match message {
            Message::Store(message) => operate::damage(message, rng),
            _ => false,
        }
    }

    fn log_entries(&self) -> u64 {
        let (Some(store), Some(wal)) = (self.regions(), &self.disk.wal) else { return 0 };
        let lens = store.regions().filter_map(|region| {
            // A snapshot is applied before the log is replaced, so its entries count only if the wal has them.
            let (status, group) = (store.status(region)?, raftstore::format::group(region));
            let first = wal.reader().first_index(group)?.max(status.truncated.index.0 + 1);
            let last = wal.reader().last_index(group)?.min(status.applied.index.0);
            Some((last + 1).saturating_sub(first))
        });
        lens.max().unwrap_or(0)
    }

    fn describe(message: &Message) -> String {
        match message {
            Message::Store(message) => watch::describe(message),
            Message::Link(message) => watch::describe_link(message),
            Message::ToScheduler(number, request) => match &**request {
                ToScheduler::Heartbeat(heartbeat) => {
                    format!("heartbeat {number}: {} regions", heartbeat.reports.len())
                }
                request => format!("heartbeat {number}: {request:?}"),
            },
            Message::FromScheduler(number, None) => format!("heartbeat {number}: does not lead"),
            Message::FromScheduler(number, Some(FromScheduler::Heard(heard))) => {
                format!("heartbeat {number} is heard: {} steps", heard.steps.len())
            }
            Message::FromScheduler(number, Some(answer)) => {
                format!("heartbeat {number} is heard: {answer:?}")
            }
        }
    }

    fn digest(message: &Message) -> u64 {
        match message {
            Message::Store(message) => watch::digest(message),
            Message::Link(message) => watch::digest_link(message),
            other => mix_bytes(3, format!("{other:?}").as_bytes()),
        }
    }
}

fn fact(group: RegionId, deed: Deed) -> Fact {
    Fact { group: group.0, deed }
}
