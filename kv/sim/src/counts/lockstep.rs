//! Three stores that advance in steps, and the totals of their work: [`Lockstep`].
//!
//! A message takes one step, between stores or from and to a client, and so does a sync. All other work takes no time.
//! The messages of one step from one store to another are one frame.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use engine::{Engine, Memory};
use node::{
    Chunk, ClusterOptions, Node, Outcome, RawMachine, ReadDone, Ready, RegionLimits, Report,
    Request, Time, Work,
};
use proto::link::LinkMessage;
use proto::packet::Packet;
use proto::peer::{Epoch, Peer, PeerBody, Region, RegionId, StoreId};
use proto::scheduler::{self, Heard, Timestamp};
use proto::store::StoreMessage;
use raft::Body;
use raftstore::{Applier, Config, LogEntry, Store, Task};
use wal::{Durability, MemFs, Wal};

/// Number of stores. Each has a peer of every region, and leads a third of them.
pub const STORES: u64 = 3;

/// The time that a step stands for.
pub(super) const STEP_MICROS: u64 = 500;

/// Steps of a tick.
const TICK_STEPS: u64 = 100;

/// Ticks that a request may take.
const DEADLINE_TICKS: u32 = 100;

/// A client, and its number for a request.
pub(super) type Call = (u64, u64);

/// The number by which a node knows a call. The world's stores use the same type, so the node is compiled once.
type Ticket = u64;

/// The work of all stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Totals {
    /// Messages of raft groups.
    pub raft_messages: u64,
    /// Heartbeats and their answers, of raft groups or of links.
    pub heartbeats: u64,
    /// All messages between stores.
    pub messages: u64,
    /// Frames between stores.
    pub frames: u64,
    /// Bytes of the messages.
    pub bytes: u64,
    /// Entries that were applied, each counted once.
    pub entries: u64,
    /// Syncs of the logs.
    pub syncs: u64,
    /// Timestamps that clients and stores asked for.
    pub timestamps: u64,
    /// Requests of clients to stores.
    pub requests: u64,
}

/// The answer to a call.
#[derive(Debug)]
pub(super) enum Answer {
    Store(Outcome),
    Timestamp(Timestamp),
}

/// Something that arrives at a later step.
#[derive(Debug)]
enum Arrival {
    Request(usize, Request<Ticket>),
    Frame { from: StoreId, to: usize, packets: Vec<Packet> },
    Report(usize, Report<Ticket>),
    Answer(Call, Answer),
}

/// The stores, and what is on its way.
#[derive(Debug)]
pub(super) struct Lockstep {
    stores: Vec<Member>,
    /// First keys of the regions after the first.
    bounds: Vec<Bytes>,
    has_links: bool,
    step: u64,
    disk_steps: usize,
    /// Arrivals by the number of steps from now.
    arrivals: VecDeque<Vec<Arrival>>,
    calls: BTreeMap<Ticket, Call>,
    last_ticket: Ticket,
    last_timestamp: u64,
    /// The newest timestamp that has reached a client. They report it, as those that share a `Client` do.
    clients_timestamp: Timestamp,
    totals: Totals,
}

#[derive(Debug)]
struct Member {
    node: Node<Ticket>,
    wal: Wal<LogEntry>,
    applier: Applier<RawMachine>,
}

impl Lockstep {
    /// Starts the stores, and waits until each region has its leader.
    pub(super) fn new(bounds: Vec<Bytes>, has_links: bool) -> Lockstep {
        let mut cluster = Lockstep {
            stores: (1..=STORES).map(|id| Member::open(id, &bounds, has_links)).collect(),
            bounds,
            has_links,
            step: 0,
            disk_steps: 1,
            arrivals: VecDeque::new(),
            calls: BTreeMap::new(),
            last_ticket: 0,
            last_timestamp: 0,
            clients_timestamp: Timestamp::default(),
            totals: Totals::default(),
        };
        cluster.pass_ticks(4);
        cluster
    }

    /// Returns the number of steps so far.
    pub(super) fn now(&self) -> u64 {
        self.step
    }

    pub(super) fn set_disk_steps(&mut self, steps: usize) {
        self.disk_steps = steps;
    }

    pub(super) fn take_totals(&mut self) -> Totals {
        let totals = std::mem::take(&mut self.totals);
        Totals { entries: totals.entries / STORES, ..totals }
    }

    /// Sends commands to the leader of an engine's key.
    pub(super) fn request(&mut self, key: &Bytes, chunk: Chunk, call: Call) {
        self.totals.requests += 1;
        let leader = self.bounds.partition_point(|bound| bound <= key) % STORES as usize;
        self.last_ticket += 1;
        self.calls.insert(self.last_ticket, call);
        let request = Request::new(chunk.into(), DEADLINE_TICKS, self.last_ticket);
        self.after(0, Arrival::Request(leader, request));
    }

    pub(super) fn request_timestamp(&mut self, call: Call) {
        let timestamp = self.timestamp();
        self.after(1, Arrival::Answer(call, Answer::Timestamp(timestamp)));
    }

    /// Steps until a number of further ticks have passed, and half of the next.
    pub(super) fn pass_ticks(&mut self, ticks: u64) {
        let end = (self.step / TICK_STEPS + ticks) * TICK_STEPS + TICK_STEPS / 2;
        while self.step < end {
            self.step();
        }
    }

    /// Takes one step. Returns the answers that reach clients.
    pub(super) fn step(&mut self) -> Vec<(Call, Answer)> {
        self.step += 1;
        let (mut answers, reported) = (Vec::new(), self.clients_timestamp);
        for arrival in self.arrivals.pop_front().unwrap_or_default() {
            match arrival {
                Arrival::Request(store, request) => {
                    self.stores[store].node.timestamp_reported(reported);
                    self.stores[store].node.request(request);
                }
                Arrival::Frame { from, to, packets } => {
                    packets.into_iter().for_each(|it| self.stores[to].node.step_packet(from, it));
                }
                Arrival::Report(store, report) => self.stores[store].node.report(report),
                Arrival::Answer(call, answer) => {
                    if let Answer::Timestamp(issued) = answer {
                        self.clients_timestamp = issued;
                    }
                    answers.push((call, answer));
                }
            }
        }
        for store in 0..self.stores.len() {
            self.stores[store].node.set_time(Time(1 + self.step / 2));
            if self.step.is_multiple_of(TICK_STEPS) {
                self.stores[store].node.tick();
            }
            self.round(store);
        }
        answers
    }

    /// Does the work of a store.
    fn round(&mut self, store: usize) {
        let mut frames: BTreeMap<StoreId, (Vec<Packet>, usize)> = BTreeMap::new();
        let mut must_sync = false;
        while self.stores[store].node.has_ready() {
            let mut ready = self.stores[store].node.ready();
            for (to, message) in self.stores[store].node.link_messages() {
                self.totals.messages += 1;
                self.totals.heartbeats +=
                    u64::from(matches!(message, LinkMessage::Heartbeat { .. }));
                frames.entry(to).or_default().0.push(Packet::Link(message));
            }
            for (to, message) in std::mem::take(&mut ready.messages) {
                self.totals.count(&message);
                match frames.entry(to).or_default() {
                    (packets, bytes) if self.has_links => Packet::pack(packets, bytes, message),
                    (packets, _) => packets.push(Packet::Store(message)),
                }
            }
            must_sync |= ready.log.as_ref().is_some_and(|log| log.must_sync);
            self.work(store, ready);
        }
        self.totals.syncs += u64::from(must_sync);
        for (to, (packets, _)) in frames {
            let mut encoded = BytesMut::new();
            packets.iter().for_each(|packet| packet.encode(&mut encoded));
            self.totals.frames += 1;
            self.totals.bytes += encoded.len() as u64;
            self.after(
                0,
                Arrival::Frame { from: StoreId(store as u64 + 1), to: to.0 as usize - 1, packets },
            );
        }
    }

    fn work(&mut self, store: usize, ready: Ready<Ticket>) {
        assert_eq!(ready.stop, None, "a store stops");
        let Member { node, wal, applier } = &mut self.stores[store];
        let mut later = Vec::new();
        if let Some(log) = ready.log {
            for batch in log.batches {
                wal.write(batch, Durability::Deferred).expect("the disk has room");
            }
            match self.disk_steps {
                0 => node.report(Report::Persisted(log.number)),
                _ => later.push(Arrival::Report(store, Report::Persisted(log.number))),
            }
        }
        let mut answers = ready.answers;
        for read in ready.reads {
            match read.run(Time(0)) {
                ReadDone::Answer(ticket, outcome) => answers.push((ticket, outcome)),
                ReadDone::Report(result) => node.report(Report::Read(result)),
            }
        }
        if !ready.tasks.is_empty() {
            self.totals.entries += ready.tasks.iter().map(entries_of).sum::<u64>();
            node.report(Report::Applied(
                applier.run(ready.tasks).expect("the engine is in memory"),
            ));
        }
        for work in ready.work {
            match work {
                Work::Sweep(task) => node.report(Report::Swept(task.run())),
                Work::Measure(task) => node.report(Report::Measured(Some(task.run()))),
                Work::Purge | Work::MeasureRoom => {}
            }
        }
        for (ticket, outcome) in answers {
            let call = self.calls.remove(&ticket).expect("a call is answered once");
            later.push(Arrival::Answer(call, Answer::Store(outcome)));
        }
        later.into_iter().for_each(|arrival| self.after(0, arrival));
        if let Some(request) = ready.scheduler {
            let response = match request {
                scheduler::Request::Timestamps { .. } => {
                    scheduler::Response::Timestamps { first: self.timestamp(), count: 1 }
                }
                _ => scheduler::Response::Heard(Box::new(Heard {
                    generation: 1,
                    ..Heard::default()
                })),
            };
            self.after(1, Arrival::Report(store, Report::Scheduler(Some(response))));
        }
    }

    fn timestamp(&mut self) -> Timestamp {
        self.totals.timestamps += 1;
        let now = Timestamp::of_ms(self.step * STEP_MICROS / 1000);
        self.last_timestamp = now.0.max(self.last_timestamp + 1);
        Timestamp(self.last_timestamp)
    }

    /// Schedules an arrival for `further` steps after the next one.
    fn after(&mut self, further: usize, arrival: Arrival) {
        self.arrivals.resize_with(self.arrivals.len().max(further + 1), Vec::new);
        self.arrivals[further].push(arrival);
    }
}

impl Totals {
    fn count(&mut self, message: &StoreMessage) {
        self.messages += 1;
        if let StoreMessage::Peer(message) = message
            && let PeerBody::Raft(raft) = &message.body
        {
            self.raft_messages += 1;
            self.heartbeats += u64::from(matches!(
                raft.body,
                Body::Heartbeat { .. } | Body::HeartbeatResponse { .. }
            ));
        }
    }
}

impl Member {
    /// Opens a new store, whose peers campaign in every third region.
    fn open(id: u64, bounds: &[Bytes], has_links: bool) -> Member {
        let engine: Arc<dyn Engine> = Arc::new(Memory::new());
        let options =
            wal::Options { segment_bytes: 16 << 20, pool_segments: 1, ..wal::Options::default() };
        let (mut wal, report) =
            Wal::open(Arc::new(MemFs::new()), Path::new("wal"), options).expect("it is new");
        let applier =
            Applier::open(Arc::clone(&engine), RawMachine::default()).expect("it is empty");
        let (config, reader) = (Config::new(StoreId(id)), wal.reader());
        let write = |batch| wal.write(batch, Durability::Deferred).map(drop);
        let mut store =
            Store::open(config.clone(), reader, &report, &*engine, write).expect("it is new");
        for place in 0..=bounds.len() {
            let bound =
                |at: Option<usize>| at.and_then(|at| bounds.get(at)).cloned().unwrap_or_default();
            let (start, end) = (bound(place.checked_sub(1)), bound(Some(place)));
            let peers = (1..=STORES).map(|store| Peer::voter(store, store)).collect();
            let region = RegionId(place as u64 + 1);
            store
                .bootstrap(Region { id: region, start, end, epoch: Epoch::FIRST, peers })
                .expect("they are apart");
            if place as u64 % STORES + 1 == id {
                store.campaign(region);
            }
        }
        let scheduled = Some(RegionLimits { bytes: 96 << 20, keys: 960_000, counts_all: true });
        let options = ClusterOptions {
            election_ticks: config.election_ticks,
            scheduled,
            ..ClusterOptions::default()
        };
        let mut node = Node::raft(store, engine, options);
        node.bound_timestamps();
        for store in (1..=STORES).filter(|other| *other != id).map(StoreId) {
            node.report(Report::Connected { store, native: None, peer: String::new() });
            if has_links {
                node.announced(store, true);
            }
        }
        Member { node, wal, applier }
    }
}

fn entries_of(task: &Task<RawMachine>) -> u64 {
    match task {
        Task::Apply { entries, .. } => entries.iter().map(|run| run.len() as u64).sum(),
        _ => 0,
    }
}
