//! One round of the raft thread: passes events to the node, and processes its output.
//!
//! ```text
//!  events ──> request, step, report ──> ticks that are due ──> ready ──> process
//! ```

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::Engine;
use net::transport::Peers;
use node::{
    EngineWrite, Node, Notice, RawMachine, ReadDone, ReadTask, Ready, Report, Request, RoomReport,
    Work,
};
use proto::link::LinkMessage;
use proto::packet::Packet;
use proto::peer::StoreId;
use proto::scheduler;
use raftstore::{ChunkTask, LogEntry, Task};
use tokio::sync::mpsc;
use wal::{DiskRoom, Durability, Fs, RealFs, SharedWal};

use super::log_queue::LogQueue;
use super::notices;
use super::sender::Sender;
use crate::clock::{Clock, running};
use crate::drive::apply::Tasks;
use crate::drive::inbox::{Detail, Event, Inbox, Inspection};
use crate::drive::metrics::ClusterMetrics;
use crate::drive::pulse::Vitals;
use crate::drive::scrub::{DataScrub, LogScrub, Scrubber};
use crate::halt::Halt;
use crate::metrics::Metrics;
use crate::pool::ThreadPool;
use crate::service::{Answers, Reply};

/// Limit in bytes of entries queued for the applier, above which the node's output is not taken. It is above the limit
/// of one region.
const APPLY_BYTES_MAX: u64 = 256 << 20;

/// Limit in bytes of entries queued for the applier, above which it wakes the raft thread.
const APPLY_BYTES_AWAITED: u64 = 64 << 10;

/// Approximate size of a snapshot chunk in bytes.
const CHUNK_BYTES: u64 = 1 << 20;

/// Number of short reads that share a job of the pool.
const SHARED_READS: usize = 32;

/// Maximum number of jobs for the short reads of a round, and for the others. One request may have a read for each region.
const READ_JOBS_MAX: usize = 64;

/// Components of the raft thread.
pub(super) struct Parts {
    pub(super) node: Node<Reply>,
    /// The log; `None` for a leaderless store.
    pub(super) wal: Option<SharedWal<LogEntry>>,
    /// Durability of log writes: whether a write waits for the disk.
    pub(super) durability: Durability,
    pub(super) inbox: Arc<Inbox>,
    pub(super) peers: Arc<Peers<Packet>>,
    pub(super) tasks: mpsc::UnboundedSender<Tasks>,
    /// Batches of a leaderless store.
    pub(super) writes: mpsc::UnboundedSender<EngineWrite>,
    /// Requests to the scheduler.
    pub(super) scheduler: mpsc::UnboundedSender<scheduler::Request>,
    pub(super) pool: Arc<dyn ThreadPool>,
    pub(super) clock: Arc<Clock>,
    pub(super) halt: Arc<Halt>,
    pub(super) metrics: Arc<ClusterMetrics>,
    pub(super) tick: Duration,
    /// Maximum number of ticks in one round; further ones that are due are dropped.
    pub(super) round_ticks_max: u32,
    /// A folder on the disk whose free space is measured.
    pub(super) folder: PathBuf,
    /// Maximum number of bytes of snapshots that are sent per tick.
    pub(super) snapshot_tick_bytes: u64,
    pub(super) engine: Arc<dyn Engine>,
    pub(super) scrubber: Scrubber,
    pub(super) log_scrub: Arc<LogScrub>,
    pub(super) data_scrub: Arc<DataScrub>,
    /// Metrics of the whole server.
    pub(super) server_metrics: Arc<Metrics>,
    pub(super) vitals: Arc<Vitals>,
}

/// The raft thread.
pub(super) struct RaftThread {
    parts: Parts,
    /// When the next tick is due, by [`running`]: ticks in which the machine was suspended count.
    next_tick: Duration,
    answers: Answers,
    sender: Sender,
    /// `None` for a leaderless store.
    log: Option<LogQueue>,
    /// Bytes queued for the applier.
    apply_bytes: u64,
    /// Snapshot chunks delayed by the rate limit.
    chunks: VecDeque<ChunkTask>,
    chunk_credit: u64,
    is_halted: bool,
    is_stopping: bool,
    /// Whether the last round left output.
    has_more: bool,
    /// Whether a queue was full at the last tick, and has been since.
    is_stuck: bool,
}

impl RaftThread {
    pub(super) fn new(parts: Parts) -> RaftThread {
        RaftThread {
            next_tick: running() + parts.tick,
            sender: Sender::new(Arc::clone(&parts.peers)),
            log: parts.wal.clone().map(|wal| {
                LogQueue::new(
                    wal,
                    parts.durability,
                    Arc::clone(&parts.inbox),
                    Arc::clone(&parts.metrics),
                )
            }),
            parts,
            answers: Answers::default(),
            apply_bytes: 0,
            chunks: VecDeque::new(),
            chunk_credit: 0,
            is_halted: false,
            is_stopping: false,
            has_more: false,
            is_stuck: false,
        }
    }

    /// Runs rounds until it is stopped.
    pub(super) async fn run(mut self) {
        // Setting a timer makes a system call, so it is set once per tick, not in every round.
        let mut timer = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
        while !self.is_stopping {
            if timer.is_elapsed() {
                timer.set(tokio::time::sleep(self.next_tick.saturating_sub(running())));
            }
            tokio::select! {
                biased;
                () = std::future::ready(()), if self.has_more => {}
                () = self.parts.inbox.filled() => {}
                () = &mut timer => {}
            }
            // If the connections to other stores are tasks of this thread, their messages join this round.
            tokio::task::yield_now().await;
            self.round();
        }
    }

    fn round(&mut self) {
        let started = Instant::now();
        self.parts.node.set_time(self.parts.clock.now());
        self.parts.node.set_ahead(self.parts.clock.ahead_ms());
        let mut requests = Vec::new();
        for event in self.parts.inbox.take() {
            match event {
                // Due ticks are processed before the requests.
                Event::Requests(more) => requests.push(more),
                event => self.take(event),
            }
        }
        self.pass_time(started);
        self.parts.node.timestamp_reported(self.parts.inbox.take_reported());
        for request in requests.into_iter().flatten() {
            submit(&mut self.parts.node, request);
        }
        self.process_output(started);
        self.answers.flush();
        let is_much = self.apply_bytes >= APPLY_BYTES_AWAITED;
        self.parts.inbox.round_ended(is_much || self.parts.node.has_requests());
        self.parts.metrics.rounds.inc();
        let took = started.elapsed().as_micros();
        self.parts.metrics.round_us.observe(u64::try_from(took).unwrap_or(u64::MAX));
    }

    /// Handles one event.
    fn take(&mut self, event: Event) {
        let node = &mut self.parts.node;
        match event {
            Event::Requests(requests) => requests.into_iter().for_each(|it| submit(node, it)),
            Event::Messages(from, packets) => {
                packets.into_iter().for_each(|packet| node.step_packet(from, packet));
            }
            Event::Announced(store, has_links) => {
                self.sender.announced(store, has_links);
                node.announced(store, has_links);
            }
            Event::Report(report) => node.report(report),
            Event::Persisted { number, bytes } => {
                if let Some(log) = &mut self.log {
                    let written = log.persisted(bytes);
                    written.unwrap_or_else(|reason| node.report(Report::Failed(reason)));
                }
                // The report of the last batch covers all earlier ones.
                if number > 0 {
                    node.report(Report::Persisted(number));
                }
            }
            Event::Applied { done, bytes } => {
                self.apply_bytes -= bytes;
                node.report(done);
            }
            Event::LogRead(done) => node.log_read(done),
            Event::Inspect(detail, answer) => {
                let status = match detail {
                    Detail::Summary => node.summary(),
                    Detail::Regions => node.status(),
                };
                if let Some(status) = status {
                    let (asks, log_bytes) =
                        (node.asks(), self.log.as_ref().map_or(0, LogQueue::bytes));
                    let _ = answer.send(Inspection { status, asks, log_bytes });
                }
            }
            Event::HandOver(answer) => drop(answer.send(node.hand_over())),
            Event::Stop => self.is_stopping = true,
        }
    }

    /// Processes the ticks that are due, up to the limit of a round.
    fn pass_time(&mut self, started: Instant) {
        let Some(late) = running().checked_sub(self.next_tick) else { return };
        let behind = late.as_nanos() / self.parts.tick.as_nanos();
        let due = u32::try_from(behind).unwrap_or(u32::MAX).saturating_add(1);
        for _ in 0..due.min(self.parts.round_ticks_max) {
            self.parts.node.tick();
        }
        self.next_tick += self.parts.tick * due;
        self.parts.vitals.update(&mut self.parts.node);
        let is_slow = self.parts.node.has_slow_disk();
        if self.parts.vitals.set_slow_disk(is_slow) {
            notices::tell_disk_speed(is_slow, &self.parts.server_metrics.events);
        }
        self.is_stuck = self.is_full();
        self.chunk_credit = self.parts.snapshot_tick_bytes;
        self.read_chunks();
        if !self.is_halted {
            self.scrub(started);
        }
    }

    /// Checks a piece of the log and of the engine's data if that is due.
    fn scrub(&mut self, now: Instant) {
        let parts = &mut self.parts;
        parts.scrubber.step(now, &*parts.pool, || {
            let (log, metrics) =
                (parts.wal.as_ref().map(SharedWal::reader), Arc::clone(&parts.metrics));
            let (log_scrub, data_scrub) =
                (Arc::clone(&parts.log_scrub), Arc::clone(&parts.data_scrub));
            let (engine, inbox) = (Arc::clone(&parts.engine), Arc::clone(&parts.inbox));
            let server_metrics = Arc::clone(&parts.server_metrics);
            move |bytes| {
                if let Some(log) = log {
                    log_scrub.check(&log, bytes, &metrics, &server_metrics.events);
                }
                let (unreadable, is_sound) =
                    data_scrub.check(&*engine, bytes, &server_metrics.data);
                if !unreadable.is_empty() {
                    inbox.push(Event::Report(Report::Unreadable(unreadable)));
                }
                if is_sound && metrics.data_damaged.get() > 0 {
                    inbox.push(Event::Report(Report::Sound));
                }
            }
        });
    }

    /// Processes the node's output until there is none, or the round takes long: the rest is for the next
    /// one, so that ticks and the connections to other stores do not wait.
    fn process_output(&mut self, started: Instant) {
        self.has_more = false;
        while self.parts.node.has_ready() {
            if self.is_full() && !self.is_halted {
                if self.is_stuck {
                    // Heartbeats of links would keep this store's leaders in office.
                    let ready = self.parts.node.ready_without_work();
                    self.process(ready, Vec::new());
                }
                return;
            }
            self.is_stuck = false;
            if started.elapsed() >= self.parts.tick {
                self.has_more = true;
                return;
            }
            let ready = self.parts.node.ready();
            let link_messages = self.parts.node.link_messages();
            self.process(ready, link_messages);
        }
    }

    /// Whether the log or the applier has as much as may wait for it.
    fn is_full(&self) -> bool {
        self.log.as_ref().is_some_and(LogQueue::is_full) || self.apply_bytes >= APPLY_BYTES_MAX
    }

    fn process(&mut self, ready: Ready<Reply>, link_messages: Vec<(StoreId, LinkMessage)>) {
        let Ready { messages, log, tasks, retry_tasks, chunks, reads, answers, work, .. } = ready;
        for (to, unsent) in self.sender.send(messages, link_messages) {
            self.parts.node.report(Report::Unsent(to, unsent));
        }
        if let Some((write, log)) = log.zip(self.log.as_mut())
            && let Err(reason) = log.write(write)
        {
            self.parts.node.report(Report::Failed(reason));
        }
        self.read_log();
        if let Some(write) = ready.write
            && self.parts.writes.send(write).is_err()
        {
            let reason = "the write thread has ended".to_owned();
            self.parts.node.report(Report::Failed(reason));
        }
        if !tasks.is_empty() || retry_tasks {
            let bytes = tasks.iter().map(Task::<RawMachine>::size_bytes).sum();
            self.apply_bytes += bytes;
            // An error means that the applier has failed, which it has reported.
            let _ = self.parts.tasks.send((bytes, tasks));
        }
        self.start_reads(reads);
        for (reply, outcome) in answers {
            self.answers.push(reply, outcome);
        }
        if let Some(request) = ready.scheduler {
            // An error means that the store is being stopped.
            let _ = self.parts.scheduler.send(request);
        }
        self.chunks.extend(chunks);
        self.read_chunks();
        work.into_iter().for_each(|work| self.begin(work));
        for notice in ready.notices {
            notices::record(&notice, &self.parts.server_metrics.events);
            self.parts.vitals.observe(&notice);
            if matches!(notice, Notice::Damaged(..)) {
                self.parts.metrics.data_damaged.inc();
            }
            match notice {
                Notice::Members(stores) => self.meet_members(&stores),
                Notice::Address(store, address) => {
                    self.parts.peers.meet(store.0, &address);
                    self.meet_members(&[store]);
                }
                notice => notices::tell(notice, &self.parts.folder),
            }
        }
        if let Some(reason) = ready.stop {
            self.is_halted = true;
            self.parts.halt.halt(reason);
        }
    }

    /// Tells the connections of new members. The disk is written only for those that are new to it.
    fn meet_members(&self, stores: &[StoreId]) {
        let stores: Vec<u64> = stores.iter().map(|store| store.0).collect();
        let peers = Arc::clone(&self.parts.peers);
        tokio::task::spawn_blocking(move || {
            if let Err(reason) = peers.are_members(&stores) {
                log::warn!("a member's disk is not remembered"; "reason" => reason);
            }
        });
    }

    /// Starts reads. Those whose results go back to the node share jobs of the pool if they are short, or many.
    fn start_reads(&mut self, reads: Vec<ReadTask<Reply>>) {
        let (mut short, mut long) = (Vec::new(), Vec::new());
        for task in reads {
            match task.client() {
                Some(_) => self.answers.push_read(task),
                None if task.is_short() => short.push(task),
                None => long.push(task),
            }
        }
        for (mut tasks, shared) in [(short, SHARED_READS), (long, 1)] {
            let shared = tasks.len().div_ceil(READ_JOBS_MAX).max(shared);
            while !tasks.is_empty() {
                self.read_for_node(tasks.split_off(tasks.len().saturating_sub(shared)));
            }
        }
    }

    /// Starts a job with reads for other stores, or for the parts of divided requests.
    fn read_for_node(&self, tasks: Vec<ReadTask<Reply>>) {
        let (inbox, clock) = (Arc::clone(&self.parts.inbox), Arc::clone(&self.parts.clock));
        let job = move || {
            let done: Vec<_> = tasks.into_iter().map(|task| task.run(clock.now())).collect();
            for done in done {
                match done {
                    ReadDone::Report(result) => inbox.push(Event::Report(Report::Read(result))),
                    ReadDone::Answer(reply, outcome) => reply.answer(outcome),
                }
            }
        };
        // If the pool is full, the reads are dropped, and their requests time out.
        if self.parts.pool.spawn(Box::new(job)).is_err() {
            log::warn!("a read for another store is not done: the pool is full");
        }
    }

    /// Starts the reads of old entries for lagging followers.
    fn read_log(&mut self) {
        let reads = self.parts.node.log_reads();
        if reads.is_empty() {
            return;
        }
        let inbox = Arc::clone(&self.parts.inbox);
        let job = move || reads.into_iter().for_each(|read| inbox.push(Event::LogRead(read.run())));
        if self.parts.pool.spawn(Box::new(job)).is_err() {
            log::debug!("entries for a follower are read later: the pool is full");
        }
    }

    /// Starts reads of snapshot chunks within the rate limit.
    fn read_chunks(&mut self) {
        while self.chunk_credit > 0
            && let Some(task) = self.chunks.pop_front()
        {
            self.chunk_credit = self.chunk_credit.saturating_sub(CHUNK_BYTES);
            self.parts.metrics.snapshot_chunks.inc();
            let inbox = Arc::clone(&self.parts.inbox);
            let job = move || inbox.push(Event::Report(Report::ChunkRead(task.run())));
            if self.parts.pool.spawn(Box::new(job)).is_err() {
                // The raft store times the snapshot out, and starts a new one.
                log::warn!("a part of a snapshot is not read: the pool is full");
            }
        }
    }

    /// Starts maintenance work that may wait for a disk. If the pool is full, it is left to the next
    /// period.
    fn begin(&mut self, work: Work) {
        let inbox = Arc::clone(&self.parts.inbox);
        let report = move |report| inbox.push(Event::Report(report));
        let is_done = match work {
            Work::Purge => {
                let Some(wal) = self.parts.wal.clone() else { return };
                let job = move || {
                    report(match wal.purge() {
                        Ok(purged) => Report::Purged(purged.blocked_by),
                        // Entries rewritten so far remain valid; the next purge continues.
                        Err(wal::Error::DiskFull) => Report::Purged(Vec::new()),
                        Err(error) => Report::Failed(format!("the log cannot be purged: {error}")),
                    });
                };
                self.parts.pool.spawn(Box::new(job)).is_ok()
                    || self.give_up(Report::Purged(Vec::new()))
            }
            Work::MeasureRoom => {
                let Some(wal) = self.parts.wal.clone() else { return };
                let folder = self.parts.folder.clone();
                let unapplied_bytes = self.apply_bytes;
                let job = move || {
                    // If the system does not tell, failing writes reveal it.
                    let room = RealFs.room(&folder);
                    let disk = room.ok().map(|DiskRoom { total, free }| (total, free));
                    let log_is_full = wal.is_full();
                    report(Report::Room(RoomReport { disk, unapplied_bytes, log_is_full }));
                };
                self.parts.pool.spawn(Box::new(job)).is_ok()
            }
            Work::Sweep(task) => {
                let job = move || report(Report::Swept(task.run()));
                self.parts.pool.spawn(Box::new(job)).is_ok()
                    || self.give_up(Report::Swept(Ok(node::Due::default())))
            }
            Work::Measure(task) => {
                let job = move || report(Report::Measured(Some(task.run())));
                self.parts.pool.spawn(Box::new(job)).is_ok() || self.give_up(Report::Measured(None))
            }
        };
        if !is_done {
            log::debug!("work is put off: the pool is full");
        }
    }

    /// Reports work that was not started as finished.
    fn give_up(&mut self, report: Report<Reply>) -> bool {
        self.parts.node.report(report);
        false
    }
}

/// Passes a request to the node, with its query for changes if it has one.
fn submit(node: &mut Node<Reply>, mut request: Request<Reply>) {
    let query = request.reply.take_query();
    node.request_with(request, query);
}

#[cfg(test)]
mod tests;
