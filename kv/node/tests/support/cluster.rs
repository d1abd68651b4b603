//! Three stores in one thread: a message that a store sends arrives in the next round, unless the test
//! takes it away. Nothing else tells a store that another one is silent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Engine, Memory};
use node::format::encode_key;
use node::{
    ClusterOptions, LogWrite, Node, Op, RawMachine, ReadDone, ReadTask, RegionLimits, Report,
    Request, Work,
};
use proto::link::LinkMessage;
use proto::outcome::{Outcome, Time};
use proto::peer::{Epoch, Peer, PeerBody, Region, RegionId, StoreId};
use proto::scheduler::{self, Timestamp};
use proto::store::StoreMessage;
use proto::txn::changes::Query;
use raft::{Body, ReadMode};
use raftstore::{Applier, Config, LogEntry, LogRead, Sharding, Task};
use wal::{Durability, MemFs, Wal};

/// Limits of a cluster with a scheduler whose regions never split.
pub const UNLIMITED: RegionLimits =
    RegionLimits { bytes: u64::MAX, keys: u64::MAX, counts_all: true };

pub const STORES: [u64; 3] = [1, 2, 3];

/// Ticks without a request after which regions hibernate here.
pub const HIBERNATE_TICKS: u32 = 15;

/// Ticks in which each peer that hibernates asks whether it is still a member.
pub const CHECK_TICKS: u64 = 1000;

/// Ticks after which a request is given up.
pub const DEADLINE_TICKS: u32 = 200;

/// Bytes of the newest blocks that a log keeps in memory.
pub const WAL_CACHE_BYTES: usize = 64 << 10;

/// A node with its log, engine and applier.
struct Store {
    node: Node<u64>,
    fs: MemFs,
    wal: Wal<LogEntry>,
    applier: Applier<RawMachine>,
    /// While its log stalls, the writes that wait.
    stalled: Option<Vec<LogWrite>>,
    /// While its applier stalls, the tasks that wait.
    unapplied: Option<Vec<Task<RawMachine>>>,
}

impl Store {
    fn write(&mut self, log: LogWrite) {
        if let Some(waiting) = &mut self.stalled {
            return waiting.push(log);
        }
        for batch in log.batches {
            self.wal.write(batch, Durability::Synced).unwrap();
        }
        self.node.report(Report::Persisted(log.number));
    }

    fn apply(&mut self, tasks: Vec<Task<RawMachine>>) {
        match &mut self.unapplied {
            Some(waiting) => waiting.extend(tasks),
            None => self.node.report(Report::Applied(self.applier.run(tasks).unwrap())),
        }
    }
}

/// Three stores with some regions on all of them.
pub struct Cluster {
    stores: BTreeMap<u64, Store>,
    /// Messages on their way: from, to.
    pub messages: Vec<(u64, u64, StoreMessage)>,
    /// Link messages on their way, and the stores that have announced links.
    link_messages: Vec<(u64, u64, LinkMessage)>,
    linked: Vec<u64>,
    /// Raft messages, and others between peers, that were sent.
    pub peer_messages: u64,
    /// Entries that were sent, by the store that was to get them.
    pub sent_entries: BTreeMap<u64, usize>,
    /// Measurements of regions that have run.
    pub measurements: u64,
    /// The stores that have asked for a purge of their log, which never ends.
    pub purging: BTreeSet<u64>,
    /// Stores that are isolated in both directions.
    pub silent: BTreeSet<u64>,
    /// A store whose messages to another one are lost.
    pub mute: Option<(u64, u64)>,
    /// Stores to which no entries come.
    pub starved: BTreeSet<u64>,
    /// The waits that the scheduler was told.
    pub waits: Vec<scheduler::WaitFor>,
    /// A region whose peers do not hear each other.
    pub severed: Option<RegionId>,
    /// A store to which no messages of a region come.
    pub deaf: Option<(u64, RegionId)>,
    /// A store to which no outcomes of forwarded requests come.
    pub loses_outcomes: Option<u64>,
    pub answers: BTreeMap<u64, Outcome>,
    asked: u64,
    /// The next timestamp that the scheduler allocates, if it responds.
    pub timestamp: Option<u64>,
    /// The transaction whose waits the scheduler calls a deadlock.
    pub victim: Option<Timestamp>,
    /// The last report of each region to the scheduler.
    pub reports: BTreeMap<RegionId, scheduler::RegionReport>,
    /// The scheduler's generation.
    pub generation: u64,
    /// The steps with which the scheduler answers each heartbeat.
    pub steps: Vec<scheduler::Step>,
    /// Reads of the log that stores have left to the test.
    pub log_reads: Vec<LogRead>,
    /// Whether the searches for expired keys and abandoned holds run.
    pub sweeps: bool,
    /// While it is `Some`, read tasks are left to the test, with their stores, instead of being run.
    pub held_reads: Option<Vec<(u64, ReadTask<u64>)>>,
}

/// The first key of a region.
pub fn key(region: u64) -> String {
    format!("{region:04}")
}

pub fn region(id: u64, count: u64) -> Region {
    let bound = |id: u64| encode_key(key(id).as_bytes());
    Region {
        id: RegionId(id),
        start: if id == 1 { Bytes::new() } else { bound(id) },
        end: if id == count { Bytes::new() } else { bound(id + 1) },
        epoch: Epoch::FIRST,
        peers: STORES.map(|store| Peer::voter(store, store)).to_vec(),
    }
}

impl Cluster {
    /// Opens a cluster with `regions` regions, and waits until all of them hibernate.
    pub fn hibernating(regions: u64, reads: ReadMode) -> Cluster {
        let mut cluster = Cluster::open(regions, reads, None);
        cluster.until("all regions hibernate", |cluster| {
            STORES.iter().all(|store| cluster.hibernating_on(*store) == regions)
        });
        cluster
    }

    /// Opens a cluster with `regions` regions. Given size limits, it also has a scheduler.
    pub fn open(regions: u64, reads: ReadMode, scheduled: Option<RegionLimits>) -> Cluster {
        Cluster::open_on(|| Arc::new(Memory::new()), regions, reads, scheduled)
    }

    /// The same with another engine than the one in memory.
    pub fn open_on(
        new_engine: fn() -> Arc<dyn Engine>,
        regions: u64,
        reads: ReadMode,
        scheduled: Option<RegionLimits>,
    ) -> Cluster {
        let open = |store: u64| {
            let (segment_bytes, pool_segments) = (1 << 20, 1);
            let options = wal::Options {
                segment_bytes,
                pool_segments,
                cache_bytes: WAL_CACHE_BYTES,
                ..wal::Options::default()
            };
            let fs = MemFs::new();
            let (mut wal, report) =
                Wal::open(Arc::new(fs.clone()), Path::new("wal"), options).unwrap();
            let engine = new_engine();
            let applier = Applier::open(Arc::clone(&engine), RawMachine::default()).unwrap();
            let config = Config {
                reads,
                hibernate_ticks: HIBERNATE_TICKS,
                hibernation_check_ticks: u32::try_from(CHECK_TICKS).unwrap(),
                ..Config::new(StoreId(store))
            };
            let reader = wal.reader();
            let raft = raftstore::Store::open(config, reader, &report, &*engine, |batch| {
                wal.write(batch, Durability::Synced).map(drop)
            });
            let mut raft = raft.unwrap();
            (1..=regions).for_each(|id| raft.bootstrap(region(id, regions)).unwrap());
            let options =
                ClusterOptions { election_ticks: 10, scheduled, ..ClusterOptions::default() };
            let node = Node::raft(raft, engine, options);
            (store, Store { node, fs, wal, applier, stalled: None, unapplied: None })
        };
        let mut cluster = Cluster {
            stores: STORES.map(open).into(),
            messages: Vec::new(),
            link_messages: Vec::new(),
            linked: Vec::new(),
            peer_messages: 0,
            sent_entries: BTreeMap::new(),
            measurements: 0,
            purging: BTreeSet::new(),
            silent: BTreeSet::new(),
            mute: None,
            starved: BTreeSet::new(),
            waits: Vec::new(),
            severed: None,
            deaf: None,
            loses_outcomes: None,
            answers: BTreeMap::new(),
            asked: 0,
            timestamp: None,
            victim: None,
            reports: BTreeMap::new(),
            generation: 0,
            steps: Vec::new(),
            log_reads: Vec::new(),
            sweeps: false,
            held_reads: None,
        };
        for (store, other) in STORES.iter().flat_map(|one| STORES.map(|other| (*one, other))) {
            if store != other {
                let peer = format!("peer-{other}");
                let connected = Report::Connected { store: StoreId(other), native: None, peer };
                cluster.node(store).report(connected);
            }
        }
        cluster.settle();
        cluster
    }

    /// Lets these stores announce links. The others are like those of an earlier release.
    pub fn link(&mut self, stores: &[u64]) {
        self.linked = stores.to_vec();
        for (store, other) in stores.iter().flat_map(|one| STORES.map(|other| (*one, other))) {
            if store != other {
                self.node(store).announced(StoreId(other), stores.contains(&other));
            }
        }
    }

    /// Holds back the writes of a store's log.
    pub fn stall_log(&mut self, store: u64) {
        self.stores.get_mut(&store).unwrap().stalled.get_or_insert_default();
    }

    /// Holds back the tasks of its applier.
    pub fn stall_applier(&mut self, store: u64) {
        self.stores.get_mut(&store).unwrap().unapplied.get_or_insert_default();
    }

    /// Carries out those writes and tasks, and later ones at once.
    pub fn resume(&mut self, store: u64) {
        let it = self.stores.get_mut(&store).unwrap();
        it.stalled.take().into_iter().flatten().for_each(|log| it.write(log));
        it.unapplied.take().into_iter().for_each(|tasks| it.apply(tasks));
    }

    /// Divides the regions of every store into shards.
    pub fn shard(&mut self, sharding: &Sharding) {
        for store in STORES {
            self.raft_mut(store).set_sharding(sharding.clone());
            self.stores.get_mut(&store).unwrap().applier.set_sharding(sharding.clone());
        }
    }

    /// Takes a node out, and passes it on while its log and its engine still exist.
    pub fn end<T>(&mut self, store: u64, last: impl FnOnce(Node<u64>) -> T) -> T {
        let Store { node, wal: _wal, applier: _applier, .. } = self.stores.remove(&store).unwrap();
        last(node)
    }

    /// Returns the engine of a store, and a copy of the disk with its log.
    #[allow(dead_code, reason = "for the tests of backups")]
    pub fn disk(&self, store: u64) -> (Arc<dyn Engine>, MemFs) {
        let store = &self.stores[&store];
        (Arc::clone(store.applier.engine()), store.fs.fork())
    }

    pub fn node(&mut self, store: u64) -> &mut Node<u64> {
        &mut self.stores.get_mut(&store).unwrap().node
    }

    pub fn raft(&self, store: u64) -> &raftstore::Store<RawMachine> {
        match &self.stores[&store].node {
            Node::Raft(raft) => raft.store(),
            Node::Solo(_) | Node::Dynamo(_) => panic!("it has regions"),
        }
    }

    pub fn raft_mut(&mut self, store: u64) -> &mut raftstore::Store<RawMachine> {
        match self.node(store) {
            Node::Raft(raft) => raft.store_mut(),
            Node::Solo(_) | Node::Dynamo(_) => panic!("it has regions"),
        }
    }

    pub fn hibernating_on(&self, store: u64) -> u64 {
        self.raft(store).metrics().hibernating
    }

    /// The store that leads a region in the highest term.
    pub fn leader(&self, id: u64) -> u64 {
        let id = RegionId(id);
        let leads = STORES.into_iter().filter(|store| self.raft(*store).is_leader(id));
        leads.max_by_key(|store| self.raft(*store).status(id).map(|it| it.term)).unwrap()
    }

    /// Does all that can be done without a tick.
    pub fn settle(&mut self) {
        loop {
            if !self.round() {
                return;
            }
        }
    }

    /// Lets each store work, and delivers their messages. Returns whether there were any.
    pub fn round(&mut self) -> bool {
        for store in STORES {
            self.drain(store);
        }
        if self.messages.is_empty() && self.link_messages.is_empty() {
            return false;
        }
        for (from, to, message) in std::mem::take(&mut self.link_messages) {
            assert!(self.linked.contains(&to), "store {to} cannot read {message:?}");
            if self.is_heard(from, to) {
                self.node(to).step_link(StoreId(from), message);
            }
        }
        for (from, to, message) in std::mem::take(&mut self.messages) {
            if self.arrives(from, to, &message) {
                self.node(to).step(StoreId(from), message);
            }
        }
        true
    }

    pub fn arrives(&self, from: u64, to: u64, message: &StoreMessage) -> bool {
        let is_append = appended(message).is_some();
        let is_lost = match message {
            StoreMessage::Forwarded { .. } => self.loses_outcomes == Some(to),
            StoreMessage::Peer(message) => {
                self.severed == Some(message.region) || self.deaf == Some((to, message.region))
            }
            _ => false,
        };
        self.is_heard(from, to) && !is_lost && !(is_append && self.starved.contains(&to))
    }

    fn is_heard(&self, from: u64, to: u64) -> bool {
        !self.silent.contains(&from) && !self.silent.contains(&to) && self.mute != Some((from, to))
    }

    /// Does what a store wants done.
    pub fn drain(&mut self, store: u64) {
        let mut rounds = 0;
        while self.node(store).has_ready() {
            rounds += 1;
            assert!(rounds < 100_000, "store {store} never comes to rest");
            let it = self.stores.get_mut(&store).unwrap();
            let mut ready = it.node.ready();
            for (to, message) in ready.messages {
                self.peer_messages += u64::from(matches!(message, StoreMessage::Peer(_)));
                *self.sent_entries.entry(to.0).or_default() += appended(&message).unwrap_or(0);
                self.messages.push((store, to.0, message));
            }
            let links = it.node.link_messages().into_iter();
            self.link_messages.extend(links.map(|(to, message)| (store, to.0, message)));
            self.log_reads.extend(it.node.log_reads());
            for work in ready.work {
                match work {
                    Work::Measure(task) => {
                        self.measurements += 1;
                        it.node.report(Report::Measured(Some(task.run())));
                    }
                    Work::Purge => drop(self.purging.insert(store)),
                    Work::Sweep(task) if self.sweeps => it.node.report(Report::Swept(task.run())),
                    _ => {}
                }
            }
            ready.log.into_iter().for_each(|log| it.write(log));
            it.apply(ready.tasks);
            for chunk in ready.chunks {
                it.node.report(Report::ChunkRead(chunk.run()));
            }
            if let Some(held) = &mut self.held_reads {
                held.extend(ready.reads.drain(..).map(|task| (store, task)));
            }
            for read in ready.reads {
                match read.run(Time(0)) {
                    ReadDone::Answer(call, outcome) => drop(self.answers.insert(call, outcome)),
                    ReadDone::Report(result) => it.node.report(Report::Read(result)),
                }
            }
            self.answers.extend(ready.answers);
            if let Some(request) = ready.scheduler {
                let answer = self.schedule(store, request);
                self.node(store).report(Report::Scheduler(answer));
            }
            self.node(store).store_invariants();
        }
    }

    /// Answers a store as the scheduler.
    fn schedule(&mut self, store: u64, request: scheduler::Request) -> Option<scheduler::Response> {
        match request {
            scheduler::Request::Timestamps { count } => self
                .timestamp
                .take()
                .map(|ts| scheduler::Response::Timestamps { first: Timestamp(ts), count }),
            scheduler::Request::Wait(wait) if self.victim == Some(wait.waiter) => {
                Some(scheduler::Response::Deadlock(vec![wait]))
            }
            scheduler::Request::Wait(wait) => {
                self.waits.push(wait);
                Some(scheduler::Response::Done)
            }
            scheduler::Request::Heartbeat(heartbeat) => {
                self.reports.extend(heartbeat.reports.into_iter().map(|it| (it.region.id, it)));
                let (steps, first_id, ids) = (self.steps.clone(), store << 20, heartbeat.ids);
                let generation = self.generation;
                let heard =
                    scheduler::Heard { generation, steps, first_id, ids, stores: Vec::new() };
                Some(scheduler::Response::Heard(Box::new(heard)))
            }
            scheduler::Request::Config => Some(scheduler::Response::Config(Default::default())),
            _ => None,
        }
    }

    pub fn tick(&mut self) {
        for store in STORES {
            self.node(store).tick();
        }
        self.settle();
    }

    pub fn ticks(&mut self, count: u64) {
        (0..count).for_each(|_| self.tick());
    }

    /// Asks a store for something.
    pub fn ask(&mut self, store: u64, op: impl Into<Op>) -> u64 {
        self.ask_in(store, op, None)
    }

    /// Asks a store as a client that may name the region.
    pub fn ask_in(
        &mut self,
        store: u64,
        op: impl Into<Op>,
        region: Option<(RegionId, Epoch)>,
    ) -> u64 {
        self.asked += 1;
        let call = self.asked;
        self.node(store)
            .request(Request { region, ..Request::new(op.into(), DEADLINE_TICKS, call) });
        self.settle();
        call
    }

    /// Sends a store a scan with a query for changes.
    pub fn query(&mut self, store: u64, scan: impl Into<Op>, query: Query) -> u64 {
        self.asked += 1;
        let (call, query) = (self.asked, Some(Box::new(query)));
        self.node(store).request_with(Request::new(scan.into(), DEADLINE_TICKS, call), query);
        self.settle();
        call
    }

    /// Lets ticks pass until something is so, and returns how many.
    pub fn until(&mut self, what: &str, is_so: impl Fn(&Cluster) -> bool) -> u64 {
        for ticks in 0..500 {
            if is_so(self) {
                return ticks;
            }
            self.tick();
        }
        panic!("not in time: {what}");
    }
}

/// Returns the number of entries in a message, if it is an append.
fn appended(message: &StoreMessage) -> Option<usize> {
    let StoreMessage::Peer(message) = message else { return None };
    let PeerBody::Raft(raft) = &message.body else { return None };
    let Body::Append { entries, .. } = &raft.body else { return None };
    Some(entries.len())
}

/// Invariant checks that the tests add to a node.
trait Checked {
    fn store_invariants(&self);
}

impl Checked for Node<u64> {
    fn store_invariants(&self) {
        if let Node::Raft(raft) = self
            && raft.store().regions().count() < 10
        {
            raft.store().assert_invariants();
        }
    }
}
