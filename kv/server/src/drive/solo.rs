//! Driver of a stand-alone store: [`SoloDrive`], and the write thread, which commits groups of requests
//! where a write waits for the disk.
//!
//! Group commit: a sync costs the same for one chunk as for a hundred, so a group should contain all
//! requests that are about to arrive. Clients that wait for their answers send again as soon as they
//! have them, in a burst: after a group of n chunks the thread waits until n have arrived, but no longer
//! than a fraction of the recent duration of a sync. If fewer arrive, since fewer clients are left, the
//! next group waits for fewer.
//!
//! Under many pipelines a worker hands its requests over even without a sync, so that executing them overlaps with decoding
//! and answering others. The [`queue`] sizes the groups for that.

mod queue;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use engine::{Durability, Engine, Unreadable};
use node::{EngineWrite, MemoryLimit, Node, Notice, Outcome, ReadResult, Ready, Report, Request};
use parking_lot::{Condvar, Mutex, MutexGuard};
use proto::admin::EventKind;

use super::scrub::{DataScrub, Scrubber};
use crate::clock::Clock;
use crate::halt::Halt;
use crate::metrics::Metrics;
use crate::pool::ThreadPool;
use crate::service::{Answers, Driver, Reply, Round};
use queue::Queue;

/// Interval between two sweeps of expired keys.
const TICK: Duration = Duration::from_millis(100);

/// Maximum time to wait for a group to fill.
const GATHER_MAX: Duration = Duration::from_micros(500);

/// Duration of a sync below which waiting for it costs a worker no more than a hand-over.
const QUICK: Duration = Duration::from_millis(1);

/// Time of a request in a group that counts as its own work, not as a wait. On the write thread it would take longer,
/// since the request is in the cache of the worker's core.
const WORK: Duration = Duration::from_micros(25);

/// The node of a stand-alone store, and the state of its driver.
#[derive(Debug)]
pub(crate) struct SoloDrive {
    owned: Mutex<Owned>,
    engine: Arc<dyn Engine>,
    durability: Durability,
    clock: Arc<Clock>,
    metrics: Arc<Metrics>,
    halt: Arc<Halt>,
    pool: Arc<dyn ThreadPool>,
    scrubber: Mutex<Scrubber>,
    data_scrub: Arc<DataScrub>,
    /// Moving average of the duration of a group, in nanoseconds.
    group_nanos: AtomicU64,
    /// The same without the [work](WORK) of its requests.
    wait_nanos: AtomicU64,
    /// Whether the write thread can run beside a worker.
    has_cores: bool,
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Error of the last write; `None` if it succeeded.
    failure: Mutex<Option<String>>,
}

#[derive(Debug)]
struct Owned {
    node: Node<Reply>,
    /// Whether it panicked, so that it must not be called again.
    is_stopped: bool,
}

/// Components of a driver.
#[derive(Debug)]
pub(crate) struct SoloOptions {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) durability: Durability,
    pub(crate) clock: Arc<Clock>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) halt: Arc<Halt>,
    pub(crate) pool: Arc<dyn ThreadPool>,
    /// Interval between checks of the data; zero switches them off.
    pub(crate) scrub_interval: Duration,
}

impl SoloDrive {
    /// Opens the node on the data of the engine.
    pub(crate) fn new(options: SoloOptions) -> engine::Result<SoloDrive> {
        let SoloOptions { engine, durability, clock, metrics, halt, pool, scrub_interval } =
            options;
        let node = Node::solo(Arc::clone(&engine), durability)?;
        Ok(SoloDrive {
            owned: Mutex::new(Owned { node, is_stopped: false }),
            engine,
            durability,
            clock,
            metrics,
            halt,
            pool,
            scrubber: Mutex::new(Scrubber::new(scrub_interval)),
            data_scrub: Arc::default(),
            group_nanos: AtomicU64::new(0),
            wait_nanos: AtomicU64::new(0),
            has_cores: thread::available_parallelism().is_ok_and(|cores| cores.get() > 1),
            queue: Mutex::default(),
            changed: Condvar::new(),
            failure: Mutex::default(),
        })
    }

    /// Returns the reads that run beside the node.
    pub(crate) fn direct_reads(&self) -> Option<node::DirectReads> {
        node::DirectReads::of(&self.owned.lock().node)
    }

    /// Returns the node's limit on the size of its data.
    pub(crate) fn memory_limit(&self) -> Arc<MemoryLimit> {
        self.owned.lock().node.memory_limit().expect("the node stands alone")
    }

    /// Sets the function that is told of expired and evicted keys.
    pub(crate) fn report_removals(&self, listener: impl Fn(node::Removed) + Send + 'static) {
        self.owned.lock().node.report_removals(listener);
    }

    /// Records and logs the result of a write, and returns it.
    fn note_result(&self, result: engine::Result<()>) -> engine::Result<()> {
        let failure = result.as_ref().err().map(ToString::to_string);
        if let Some(error) = &failure {
            log::error!("a write failed"; "error" => error);
        }
        let mut last = self.failure.lock();
        if last.is_some() != failure.is_some() {
            let message = failure.as_deref().unwrap_or("writes succeed again");
            self.metrics.events.record(EventKind::Disk, None, message);
        }
        *last = failure;
        result
    }

    fn group_time(&self) -> Duration {
        Duration::from_nanos(self.group_nanos.load(Ordering::Relaxed))
    }

    fn wait_time(&self) -> Duration {
        Duration::from_nanos(self.wait_nanos.load(Ordering::Relaxed))
    }

    /// Executes requests as one group.
    fn run(&self, mut owned: MutexGuard<'_, Owned>, requests: Vec<Request<Reply>>) -> Outcomes {
        let started = Instant::now();
        let count = requests.len();
        let outcomes = self.run_or_stop(&mut owned, requests);
        let took = started.elapsed();
        for (nanos, time) in [
            (&self.group_nanos, took),
            (&self.wait_nanos, took.saturating_sub(WORK * count as u32)),
        ] {
            let average = (Duration::from_nanos(nanos.load(Ordering::Relaxed)) * 7 + time) / 8;
            nanos.store(average.as_nanos().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
        }
        drop(owned);
        outcomes.iter().for_each(|(_, outcome)| self.metrics.data.note(outcome));
        self.metrics.groups.inc();
        self.metrics.group_chunks.observe(count as u64);
        outcomes
    }

    /// Executes requests as one group, and returns their outcomes. After a panic the state of the node and
    /// the engine is unknown, so the store stops; dropping the node answers its requests.
    fn run_or_stop(&self, owned: &mut Owned, requests: Vec<Request<Reply>>) -> Outcomes {
        if owned.is_stopped {
            let stopped = |it: Request<Reply>| (it.reply, Err(node::RequestError::Stopped));
            return requests.into_iter().map(stopped).collect();
        }
        let node = &mut owned.node;
        self.set_clock(node);
        catch_unwind(AssertUnwindSafe(|| self.run_requests(node, requests))).unwrap_or_else(|_| {
            owned.is_stopped = true;
            if let Ok(empty) = Node::solo(Arc::new(engine::Memory::new()), Durability::Never) {
                owned.node = empty;
            }
            self.halt.halt("executing a group of writes panicked".to_owned());
            Vec::new()
        })
    }

    fn set_clock(&self, node: &mut Node<Reply>) {
        node.set_time(self.clock.now());
        node.set_ahead(self.clock.ahead_ms());
    }

    /// Submits all requests to the node as one group, and returns their outcomes.
    ///
    /// Call `process_ready` until each request has an outcome or the node has nothing ready. Further
    /// work, such as a sweep of expired keys, is left to the write thread.
    fn run_requests(&self, node: &mut Node<Reply>, requests: Vec<Request<Reply>>) -> Outcomes {
        // stage 1c
        let count = requests.len();
        requests.into_iter().for_each(|request| node.request(request));
        let mut outcomes = Vec::with_capacity(count);
        while outcomes.len() < count && node.has_ready() {
            self.process_ready(node, &mut outcomes);
        }
        outcomes
    }

    /// Carries out one `Node::ready`, and adds its answers to `outcomes`. Returns the number of writes in
    /// its batch, or 0 without one.
    fn process_ready(&self, node: &mut Node<Reply>, outcomes: &mut Outcomes) -> usize {
        let Ready { write, reads, answers, notices, stop, .. } = node.ready();
        outcomes.extend(answers);
        for task in reads {
            if let node::ReadDone::Answer(reply, outcome) = task.run(self.clock.now()) {
                outcomes.push((reply, outcome));
            }
        }
        for notice in notices {
            if let Notice::SweepFailed(error) = notice {
                log::warn!("expired keys cannot be removed"; "error" => error);
            }
        }
        if let Some(reason) = stop {
            self.halt.halt(reason);
        }
        let Some(write) = write else { return 0 };
        let writes = write.batch.len();
        self.write(node, write);
        writes
    }

    /// Writes a batch to the engine, and reports success or failure to the node with
    /// `Report::Written`. Pass the result through `note_result` on the way.
    ///
    /// The node releases that group's answers in its next `ready`, so the report must not come before
    /// the engine has returned.
    fn write(&self, node: &mut Node<Reply>, write: EngineWrite) {
        // stage 1c
        let result = self.engine.write(write.batch, write.durability);
        node.report(Report::Written(write.number, self.note_result(result)));
    }

    /// Checks a piece of the data if that is due.
    fn scrub(&self, now: Instant) {
        self.scrubber.lock().step(now, &*self.pool, || {
            let (place, engine) = (Arc::clone(&self.data_scrub), Arc::clone(&self.engine));
            let metrics = Arc::clone(&self.metrics);
            move |bytes| {
                let (unreadable, _) = place.check(&*engine, bytes, &metrics.data);
                for Unreadable { cf, key, error } in unreadable {
                    metrics.events.record(EventKind::Damage, None, error.to_string());
                    log::error!("a value is damaged, and this store has no other copy: set the key \
                        again, or restore a backup"; "cf" => cf.name(),
                        "key" => key.escape_ascii().to_string(), "error" => error.to_string());
                }
            }
        });
    }

    /// Removes a bounded number of expired keys. Returns whether more are due.
    fn sweep(&self) -> bool {
        let mut owned = self.owned.lock();
        if owned.is_stopped {
            return false;
        }
        let node = &mut owned.node;
        self.set_clock(node);
        node.tick();
        let evicted = |node: &Node<Reply>| node.memory_limit().map(|it| it.evicted_keys());
        let (mut outcomes, evicted_before) = (Vec::new(), evicted(node));
        let swept = catch_unwind(AssertUnwindSafe(|| self.process_ready(node, &mut outcomes)));
        let has_more = node.has_ready();
        match swept {
            Ok(_) if evicted(node) != evicted_before => {}
            Ok(writes) => _ = self.metrics.swept.inc_by(writes as u64),
            Err(_) => {
                owned.is_stopped = true;
                self.halt.halt("removing expired keys panicked".to_owned());
                return false;
            }
        };
        drop(owned);
        deliver(outcomes);
        has_more
    }
}

/// Requests with their outcomes.
type Outcomes = Vec<(Reply, Outcome)>;

fn deliver(outcomes: Outcomes) {
    outcomes.into_iter().for_each(|(reply, outcome)| reply.answer(outcome));
}

impl Driver for SoloDrive {
    /// Executes a round on the caller's thread if that waits for no sync, or for a quick one that
    /// delays nobody else. Otherwise queues it for the write thread, where it can share a sync.
    /// Returns the number of requests queued.
    fn submit(&self, round: Round) -> usize {
        let Round { requests, commands, may_wait, must_queue } = round;
        let here = match self.durability {
            _ if must_queue => None,
            Durability::Always if !may_wait || self.wait_time() > QUICK => None,
            Durability::Always => self.owned.try_lock(),
            Durability::Interval | Durability::Never => Some(self.owned.lock()),
        };
        if let Some(owned) = here {
            deliver(self.run(owned, requests));
            return 0;
        }
        let count = requests.len();
        let mut queue = self.queue.lock();
        queue.push(requests, commands);
        if queue.is_filled() {
            self.changed.notify_one();
        }
        count
    }

    fn part_commands(&self) -> usize {
        if self.has_cores { queue::part_commands(self.durability) } else { usize::MAX }
    }

    fn report(&self, _: ReadResult<Reply>) {
        // Reads of a stand-alone store are answered directly, without a report to the node.
    }

    fn queued(&self) -> usize {
        self.queue.lock().requests()
    }

    fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }
}

/// The running write thread.
#[derive(Debug)]
pub(crate) struct WriteThread {
    drive: Arc<SoloDrive>,
    thread: Option<JoinHandle<()>>,
}

impl WriteThread {
    /// Starts the thread.
    pub(crate) fn start(drive: Arc<SoloDrive>) -> std::io::Result<WriteThread> {
        let body = {
            let drive = Arc::clone(&drive);
            move || Loop::new(&drive).run()
        };
        let thread = thread::Builder::new().name("write".into()).spawn(body)?;
        Ok(WriteThread { drive, thread: Some(thread) })
    }
}

impl Drop for WriteThread {
    /// Stops the thread once all requests handed to it are answered.
    fn drop(&mut self) {
        self.drive.queue.lock().is_stopping = true;
        self.drive.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// State of the write thread.
struct Loop<'a> {
    drive: &'a SoloDrive,
    next_tick: Instant,
}

impl Loop<'_> {
    fn new(drive: &SoloDrive) -> Loop<'_> {
        Loop { drive, next_tick: Instant::now() + TICK }
    }

    fn run(&mut self) {
        while let Some(requests) = self.next_group() {
            if !requests.is_empty() {
                self.execute(requests);
            }
            let now = Instant::now();
            if now >= self.next_tick {
                let has_more = self.drive.sweep();
                self.drive.scrub(now);
                self.next_tick = if has_more { now } else { now + TICK };
            }
        }
    }

    /// Waits for the next group of requests, and takes it from the queue.
    ///
    /// Lock the drive's `queue`, and wait on `changed` until it has a round; a wake-up proves nothing,
    /// so check again. Then call `fill_group`. Returns an empty group if `next_tick` comes first, and
    /// `None` once the queue is both stopping and empty.
    fn next_group(&mut self) -> Option<Vec<Request<Reply>>> {
        // stage 1c
        let drive = self.drive;
        let mut queue = drive.queue.lock();
        while queue.rounds.is_empty() {
            if queue.is_stopping {
                return None;
            }
            if drive.changed.wait_until(&mut queue, self.next_tick).timed_out() {
                return Some(Vec::new());
            }
        }
        Some(self.fill_group(queue))
    }

    /// Before a sync, waits a moment for as many requests as the last group had. Takes a group from the queue.
    fn fill_group(&self, mut queue: MutexGuard<'_, Queue>) -> Vec<Request<Reply>> {
        if self.drive.durability == Durability::Always {
            queue.await_burst();
        }
        let deadline = Instant::now() + (self.drive.group_time() / 2).min(GATHER_MAX);
        while !queue.is_filled() && !queue.is_stopping {
            if self.drive.changed.wait_until(&mut queue, deadline).timed_out() {
                break;
            }
        }
        queue.take_group(self.drive.durability)
    }

    /// Executes a group with `SoloDrive::run`, and sends the outcomes to the workers.
    ///
    /// Collect them in `Answers` and `flush` once, so that each worker is woken once for the group.
    fn execute(&self, requests: Vec<Request<Reply>>) {
        // stage 1c
        let outcomes = self.drive.run(self.drive.owned.lock(), requests);
        let mut answers = Answers::default();
        for (reply, outcome) in outcomes {
            answers.push(reply, outcome);
        }
        answers.flush();
    }
}

#[cfg(test)]
mod tests;
