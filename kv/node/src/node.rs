//! The interface of a store to its driver, the same in every mode: [`Node`].

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::{Durability, Engine};
use proto::link::LinkMessage;
use proto::outcome::{Response, Time};
use proto::packet::Packet;
use proto::peer::{RegionId, StoreId};
use proto::store::StoreMessage;
use proto::txn::changes::Query;
use raftstore::Store;

use crate::cluster::{Asks, ClusterOptions, ClusterStatus, Raft};
use crate::leaderless::{Leaderless, Siblings};
use crate::memory::MemoryLimit;
use crate::raw::command::Read;
use crate::raw::machine::RawMachine;
use crate::raw::read;
use crate::read_task::ReadTask;
use crate::ready::{Ready, Report};
use crate::removals::{Listener, Removed};
use crate::request::{Op, Request};
use crate::solo::{Backups, Solo, read_task};

/// A store, by replication mode. One thread at a time calls it: the driver feeds inputs and then,
/// while [`Node::has_ready`], executes what [`Node::ready`] returns and reports the results.
#[derive(Debug)]
pub enum Node<R> {
    /// It does not replicate: it stands alone.
    Solo(Box<Solo<R>>),
    /// Its regions are replicated by raft.
    Raft(Box<Raft<R>>),
    /// Its objects are replicated without a leader.
    Dynamo(Box<Leaderless<R>>),
}

impl<R> Node<R> {
    /// Opens a stand-alone store on the data of an engine. Writes are answered once they have the
    /// given durability.
    ///
    /// # Errors
    /// If the engine cannot be read.
    pub fn solo(engine: Arc<dyn Engine>, durability: Durability) -> engine::Result<Node<R>> {
        Ok(Node::Solo(Box::new(Solo::open(engine, durability)?)))
    }

    /// Creates a store of a cluster from a raft store that was opened on the same engine.
    #[must_use]
    pub fn raft(
        store: Store<RawMachine>,
        engine: Arc<dyn Engine>,
        options: ClusterOptions,
    ) -> Node<R> {
        Node::Raft(Box::new(Raft::new(store, engine, options)))
    }

    /// Creates a store of a leaderless cluster, whose writes get the given durability. It reaches
    /// `contacts` at these addresses until it knows the members.
    #[must_use]
    pub fn leaderless(
        store: dynamo::Store,
        durability: Durability,
        siblings: Siblings,
        contacts: BTreeMap<StoreId, String>,
    ) -> Node<R> {
        Node::Dynamo(Box::new(Leaderless::new(store, durability, siblings, contacts)))
    }

    /// Returns the limit on the size of the data, which the driver sets and tells of all requests; `None` in a
    /// cluster.
    #[must_use]
    pub fn memory_limit(&self) -> Option<Arc<MemoryLimit>> {
        match self {
            Node::Solo(solo) => Some(solo.memory_limit()),
            Node::Raft(_) | Node::Dynamo(_) => None,
        }
    }

    /// Sets the time: that of a [`SteadyClock`](crate::SteadyClock). An earlier time than before is
    /// ignored.
    pub fn set_time(&mut self, now: Time) {
        match self {
            Node::Solo(solo) => solo.set_time(now),
            Node::Raft(raft) => raft.set_time(now),
            Node::Dynamo(leaderless) => leaderless.set_time(now),
        }
    }

    /// Sets by how many milliseconds the time is ahead of the wall clock, to which the times of day refer
    /// that clients name; negative if it is behind.
    pub fn set_ahead(&mut self, ms: i64) {
        match self {
            Node::Solo(solo) => solo.set_ahead(ms),
            Node::Raft(raft) => raft.set_ahead(ms),
            // Its keys do not expire.
            Node::Dynamo(_) => {}
        }
    }

    /// Accepts a request. Its reply comes back in [`Ready::answers`] with the outcome, or in a task
    /// of [`Ready::reads`].
    pub fn request(&mut self, request: Request<R>) {
        self.request_with(request, None);
    }

    /// The same for a transaction's scan that may come with a query for [changes](proto::txn::changes).
    pub fn request_with(&mut self, request: Request<R>, query: Option<Box<Query>>) {
        match self {
            Node::Solo(solo) => solo.request(request),
            Node::Raft(raft) => raft.request(request, query),
            Node::Dynamo(leaderless) => leaderless.request(request),
        }
    }

    /// Handles a message from another store.
    pub fn step(&mut self, from: StoreId, message: StoreMessage) {
        match self {
            // It has no peers.
            Node::Solo(_) => {}
            Node::Raft(raft) => raft.step(from, message),
            Node::Dynamo(leaderless) => leaderless.step(from, message),
        }
    }

    /// Reports whether a store, to which a connection was just made, has announced
    /// [links](proto::link). A driver that calls this must do so for every connection, and carry the messages of
    /// [`Node::link_messages`]. Without links, each region has its own heartbeats.
    pub fn announced(&mut self, store: StoreId, has_links: bool) {
        if let Node::Raft(raft) = self {
            raft.announced(store, has_links);
        }
    }

    /// Handles a link message from another store.
    pub fn step_link(&mut self, from: StoreId, message: LinkMessage) {
        if let Node::Raft(raft) = self {
            raft.step_link(from, message);
        }
    }

    /// Handles the messages of a packet from another store.
    pub fn step_packet(&mut self, from: StoreId, packet: Packet) {
        match packet {
            Packet::Store(message) => self.step(from, message),
            Packet::Link(message) => self.step_link(from, message),
            Packet::Peers(messages) => {
                messages.into_iter().for_each(|it| self.step(from, StoreMessage::Peer(it)));
            }
            _ => {}
        }
    }

    /// Takes the link messages to send. Call it after each [`Node::ready`], and send them before its messages, which saves
    /// followers a round trip for reads. They may be lost without a report.
    pub fn link_messages(&mut self) -> Vec<(StoreId, LinkMessage)> {
        match self {
            Node::Raft(raft) => raft.store_mut().link_messages(),
            Node::Solo(_) | Node::Dynamo(_) => Vec::new(),
        }
    }

    /// Takes the reads of the log to run on any thread, if its raft store
    /// [defers them](raftstore::Store::defer_log_reads). Call it after each [`Node::ready`].
    pub fn log_reads(&mut self) -> Vec<raftstore::LogRead> {
        match self {
            Node::Raft(raft) => raft.store_mut().log_reads(),
            Node::Solo(_) | Node::Dynamo(_) => Vec::new(),
        }
    }

    /// Handles the result of one of [`Node::log_reads`].
    pub fn log_read(&mut self, done: raftstore::LogReadDone) {
        if let Node::Raft(raft) = self {
            raft.store_mut().log_read(done);
        }
    }

    /// Advances the logical clock by one tick.
    pub fn tick(&mut self) {
        match self {
            Node::Solo(solo) => solo.tick(),
            Node::Raft(raft) => raft.tick(),
            Node::Dynamo(leaderless) => leaderless.tick(),
        }
    }

    /// Handles the result of work that [`Node::ready`] returned, or a change of the disk or network.
    pub fn report(&mut self, report: Report<R>) {
        match self {
            Node::Solo(solo) => solo.report(report),
            Node::Raft(raft) => raft.report(report),
            Node::Dynamo(leaderless) => leaderless.report(report),
        }
    }

    /// Whether [`Node::ready`] would return work.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        match self {
            Node::Solo(solo) => solo.has_ready(),
            Node::Raft(raft) => raft.has_ready(),
            Node::Dynamo(leaderless) => leaderless.has_ready(),
        }
    }

    /// Returns the accumulated work.
    pub fn ready(&mut self) -> Ready<R> {
        match self {
            Node::Solo(solo) => solo.ready(),
            Node::Raft(raft) => raft.ready(),
            Node::Dynamo(leaderless) => leaderless.ready(),
        }
    }

    /// Returns what [`Node::ready`] does, but nothing new for the raft log or the applier, and no messages of raft. A driver
    /// whose queues stay full calls it instead, so that requests are forwarded, refused or given up, and work is retried.
    pub fn ready_without_work(&mut self) -> Ready<R> {
        match self {
            Node::Raft(raft) => raft.ready_without_work(),
            Node::Solo(_) | Node::Dynamo(_) => self.ready(),
        }
    }

    /// Transfers leadership of the regions that this store leads. Returns the number of transfers
    /// that were started at once. With more than a few hundred, the others follow as those end.
    pub fn hand_over(&mut self) -> usize {
        match self {
            Node::Solo(_) | Node::Dynamo(_) => 0,
            Node::Raft(raft) => raft.hand_over(),
        }
    }

    /// Whether a request has no outcome yet.
    #[must_use]
    pub fn has_requests(&self) -> bool {
        match self {
            Node::Solo(solo) => solo.has_requests(),
            Node::Raft(raft) => raft.has_requests(),
            Node::Dynamo(leaderless) => leaderless.has_requests(),
        }
    }

    /// Returns the status of the cluster; `None` for a stand-alone store.
    #[must_use]
    pub fn status(&self) -> Option<ClusterStatus> {
        match self {
            Node::Solo(_) => None,
            Node::Raft(raft) => Some(raft.status()),
            Node::Dynamo(leaderless) => Some(leaderless.status()),
        }
    }

    /// Returns the [status](Node::status) without the list of regions. While no region, leader or connection changes,
    /// its cost does not grow with their number.
    pub fn summary(&mut self) -> Option<ClusterStatus> {
        match self {
            Node::Raft(raft) => Some(raft.summary()),
            Node::Solo(_) | Node::Dynamo(_) => self.status(),
        }
    }

    /// Turns on the check that refuses timestamps which the scheduler has not issued. The driver must
    /// then answer the store's requests for timestamps.
    pub fn bound_timestamps(&mut self) {
        if let Node::Raft(raft) = self {
            raft.bound_timestamps();
        }
    }

    /// Records a timestamp that a trusted client has from this cluster's scheduler. Until the next tick, requests with
    /// timestamps up to it pass [the check](Node::bound_timestamps) at once.
    pub fn timestamp_reported(&mut self, issued: proto::txn::Timestamp) {
        if let Node::Raft(raft) = self {
            raft.timestamp_reported(issued);
        }
    }

    /// Takes the number of commands that each busy region has served on this store since the last call. They are for the
    /// [pulse](proto::monitor::Pulse::commands): the scheduler spreads the leaders of hot regions by them.
    pub fn take_busy_regions(&mut self) -> BTreeMap<RegionId, u64> {
        match self {
            Node::Raft(raft) => raft.take_busy_regions(),
            Node::Solo(_) | Node::Dynamo(_) => BTreeMap::new(),
        }
    }

    /// Returns the free bytes below which a store of a raft cluster is short of space, for its pulse. For others it is 0.
    #[must_use]
    pub fn disk_reserve(&self) -> u64 {
        match self {
            Node::Raft(raft) => raft.disk_reserve(),
            Node::Solo(_) | Node::Dynamo(_) => 0,
        }
    }

    /// Whether a store of a raft cluster should lead nothing, since its disk is slow while that of another store is not.
    #[must_use]
    pub fn has_slow_disk(&self) -> bool {
        matches!(self, Node::Raft(raft) if raft.has_slow_disk())
    }

    /// Sets the bytes of the disk that the engine keeps free. A store of a cluster that is short of space admits no
    /// transaction into them: a committed entry that the engine refuses would hold up the removals behind it.
    pub fn set_engine_margin(&mut self, bytes: u64) {
        if let Node::Raft(raft) = self {
            raft.set_engine_margin(bytes);
        }
    }

    /// Lets the scans of transactions skip deleted keys. `gaps` must be the engine that the applier writes.
    pub fn skip_gaps(&mut self, gaps: Arc<txn::Gaps>) {
        if let Node::Raft(raft) = self {
            raft.skip_gaps(gaps);
        }
    }

    /// Sets the function that is told of expired and evicted keys, on the node's thread, once they are removed. In a
    /// cluster the leader of a key's region is told, unless it loses the lead meanwhile. The leaderless mode tells nothing.
    pub fn report_removals(&mut self, listener: impl Fn(Removed) + Send + 'static) {
        let listener = Listener(Some(Box::new(listener)));
        match self {
            Node::Solo(solo) => solo.listener = listener,
            Node::Raft(raft) => raft.report_removals(listener),
            Node::Dynamo(_) => {}
        }
    }

    /// Returns the counters of requests to the leaders of regions; zeros in a mode without regions.
    #[must_use]
    pub fn asks(&self) -> Asks {
        match self {
            Node::Raft(raft) => raft.asks(),
            _ => Asks::default(),
        }
    }
}

/// Reads of a stand-alone store, which need no read index: any thread may run them beside the node.
#[derive(Clone, Debug)]
pub struct DirectReads {
    engine: Arc<dyn Engine>,
    backups: Arc<Backups>,
}

impl DirectReads {
    /// Returns the reads beside a node; `None` unless it is a [`Node::Solo`].
    #[must_use]
    pub fn of<R>(node: &Node<R>) -> Option<DirectReads> {
        let Node::Solo(solo) = node else { return None };
        let (engine, backups) = solo.shared();
        Some(DirectReads { engine, backups })
    }

    /// Executes a read of one key if it needs no disk access; otherwise returns `None`.
    #[must_use]
    pub fn run_nowait(&self, read: &Read, now: Time) -> Option<Response> {
        read::run_nowait(&*self.engine, read, now)
    }

    /// Returns the task of an operation that changes nothing, at this time.
    ///
    /// # Errors
    /// The reply with the reason, if the operation cannot be executed.
    pub fn task<R>(
        &self,
        op: Op,
        now: Time,
        reply: R,
    ) -> Result<ReadTask<R>, (R, proto::outcome::RequestError)> {
        read_task((&self.engine, now), &self.backups, op, reply)
    }
}
