//! Queue of requests between the connections of one worker and the node: [`Mailbox`].
//!
//! A round of the worker's event loop polls all connections with input before the mailbox's own task,
//! which then submits all their requests together. So a round costs one hand-over to the thread that
//! owns the node and one wake-up back, not one per connection.
//!
//! Where a sync is quick, the hand-over costs as much as the sync. So a worker waits for the disk
//! itself if that delays no other client: all its clients wait for the same sync.
//!
//! In a cluster, the later reads of a transaction do not leave the worker: see [`KeptViews`].
//!
//! A long round, as of many pipelines, may be submitted [in parts](super::Driver::part_commands).

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node::{
    Command, KeptRead, KeptViews, Op, Outcome, Read, ReadDone, ReadTask, RegionView, Request,
    RequestError, Response, Time,
};
use parking_lot::{Mutex, MutexGuard};
use proto::admin;
use proto::peer::{Epoch, RegionId};
use tokio::sync::{Notify, mpsc, oneshot};

use super::reply::{Destination, Reply, TaggedReply, WorkerMessage};
use super::turn::Turn;
use super::{Round, Service};

/// A worker with at least this number of writes per read counts as serving writers.
const READS_OF_WRITES: u64 = 16;

/// Time for which a worker keeps views.
const VIEWS_KEPT: Duration = Duration::from_millis(100);

/// Mailbox of one worker.
pub(crate) struct Mailbox {
    service: Arc<Service>,
    gathered: Mutex<Gathered>,
    /// Notified when requests are queued.
    filled: Notify,
    back: mpsc::UnboundedSender<WorkerMessage>,
    /// Receiver of answers and reads, until [`Mailbox::forward`] takes it.
    arrivals: Mutex<Option<mpsc::UnboundedReceiver<WorkerMessage>>>,
    /// Reads that the worker executed since its last round.
    reads: AtomicU64,
    /// Requests in flight at the driver. While there are some, no write may overtake them.
    handed_over: AtomicUsize,
    /// Commands until the next one whose key is sampled.
    skips: AtomicU64,
    views: Mutex<KeptViews>,
}

/// The requests that are not submitted yet.
#[derive(Default)]
struct Gathered {
    requests: Vec<Request<Reply>>,
    commands: usize,
}

impl std::fmt::Debug for Mailbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mailbox").finish_non_exhaustive()
    }
}

impl Mailbox {
    pub(crate) fn new(service: Arc<Service>) -> Mailbox {
        let (back, arrivals) = mpsc::unbounded_channel();
        Mailbox {
            service,
            gathered: Mutex::default(),
            filled: Notify::new(),
            back,
            arrivals: Mutex::new(Some(arrivals)),
            reads: AtomicU64::new(0),
            handed_over: AtomicUsize::new(0),
            skips: AtomicU64::new(0),
            views: Mutex::default(),
        }
    }

    /// Executes a read, if it needs neither disk access nor another store.
    pub(crate) fn read_now(&self, read: &Read, now: Time) -> Option<Response> {
        let direct = self.service.direct.as_ref()?;
        self.count_read();
        direct.run_nowait(read, now).inspect(|_| {
            self.service.memory.touch_read(read);
            self.service.metrics.keys.offer(&self.skips, || Command::from(read.clone()));
        })
    }

    /// Whether a read of any range sees a single moment, which one in several pages would not.
    pub(crate) fn reads_one_moment(&self) -> bool {
        self.service.direct.is_some()
    }

    /// Counts without an atomic addition: a read that a script's thread counts at the same time may be lost.
    fn count_read(&self) {
        self.reads.store(self.reads.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// Submits an operation, and waits for its outcome.
    pub(crate) async fn run(&self, op: Op) -> Outcome {
        self.run_in(op, None).await
    }

    /// The same of an operation that may name its region, and gets region errors then.
    pub(crate) async fn run_in(&self, op: Op, region: Option<(RegionId, Epoch)>) -> Outcome {
        let (to, outcome) = oneshot::channel();
        self.submit(op, region, Destination::Once(to))?;
        outcome.await.unwrap_or_else(|_| Err(RequestError::lost()))
    }

    /// Runs the fetch of a draft. Also returns its view, if it was read from one region of this store.
    pub(crate) async fn fetch(
        &self,
        op: Op,
    ) -> Result<(Vec<Response>, Option<RegionView>), RequestError> {
        let ((to, outcome), slot) = (oneshot::channel(), Arc::new(OnceLock::new()));
        self.submit(op, None, Destination::Fetch(to, Arc::clone(&slot)))?;
        let responses = outcome.await.unwrap_or_else(|_| Err(RequestError::lost()))?;
        Ok((responses, slot.get().cloned()))
    }

    /// Submits an operation, whose outcome goes to `to`; region errors too, if it names a region.
    ///
    /// # Errors
    /// `Busy`, if a limit is reached; `to` gets no outcome then.
    pub(crate) fn start(
        &self,
        op: Op,
        region: Option<(RegionId, Epoch)>,
        to: TaggedReply,
    ) -> Result<(), RequestError> {
        self.submit(op, region, Destination::Tagged(to))
    }

    /// Returns the reply to a request that the node does not see, and that keeps `bytes` while it waits.
    ///
    /// # Errors
    /// `Busy`, if too many requests are in flight.
    pub(crate) fn reply(&self, to: TaggedReply, bytes: usize) -> Result<Reply, RequestError> {
        let permit = self.service.admission.enter(1, bytes)?;
        Ok(Reply::new(Destination::Tagged(to), false, self.back.clone(), permit))
    }

    fn submit(
        &self,
        op: Op,
        region: Option<(RegionId, Epoch)>,
        to: Destination,
    ) -> Result<(), RequestError> {
        let (commands, bytes, is_read) = match &op {
            Op::Commands(chunk) => (chunk.commands.len(), chunk.bytes(), chunk.is_read()),
            Op::Scan(_) | Op::Count(_) | Op::Admin(admin::Request::Backup(_)) => (1, 0, true),
            Op::Ring(request) => (1, request.bytes(), false),
            Op::Admin(_) => (1, 0, false),
        };
        let permit = self.service.admission.enter(commands, bytes);
        let permit = permit.inspect_err(|_| {
            self.service.metrics.rejected.inflight.inc();
        })?;
        if let Op::Commands(chunk) = &op {
            self.service.memory.touch(chunk);
            for command in chunk.commands.iter() {
                self.service.metrics.keys.offer(&self.skips, || command);
            }
        }
        // Only clients of the native protocol follow redirects.
        let may_redirect = matches!(to, Destination::Tagged(_));
        let has_query = matches!(&to, Destination::Tagged(to) if to.query.is_some());
        let reply = Reply::new(to, is_read, self.back.clone(), permit);
        if is_read
            && region.is_none()
            && let Some(direct) = &self.service.direct
        {
            match direct.task(op, self.service.clock.now(), reply) {
                Ok(task) => self.read(task),
                Err((reply, error)) => reply.answer(Err(error)),
            }
            return Ok(());
        }
        let deadline_ticks = self.service.deadline_ticks;
        let request = Request { op, region, may_redirect, deadline_ticks, reply };
        let kept =
            if is_read && !has_query { self.views.lock().read(request) } else { Err(request) };
        match kept {
            Ok(KeptRead { task, sample, .. }) => {
                sample.into_iter().for_each(|sample| self.service.driver.report(sample));
                self.read(task);
            }
            Err(request) => self.gather(request, commands),
        }
        Ok(())
    }

    /// Adds a request to the round. A part is submitted only when more follows, so a lone pipeline stays on its worker.
    fn gather(&self, request: Request<Reply>, commands: usize) {
        let mut gathered = self.gathered.lock();
        if gathered.commands >= self.service.driver.part_commands() {
            MutexGuard::unlocked(&mut gathered, || self.send(true));
        }
        gathered.commands += commands;
        gathered.requests.push(request);
        if gathered.requests.len() == 1 {
            self.filled.notify_one();
        }
    }

    /// Executes a read on this thread, or on the pool if it may need the disk.
    #[expect(clippy::result_large_err, reason = "the task is handed back, not reported")]
    fn read(&self, task: ReadTask<Reply>) {
        self.count_read();
        if let Some(slot) = task.client().and_then(Reply::view_slot)
            && let Some(view) = task.region_view()
        {
            slot.get_or_init(|| view);
        }
        let mut task =
            match reduce(task, None).or_else(|task| task.run_nowait(self.service.clock.now())) {
                Ok(done) => return self.service.read_done(done),
                Err(task) => task,
            };
        let busy = || RequestError::Busy("too many reads wait for the disk, try again".to_owned());
        if let Some(reply) = task.client_mut() {
            reply.if_dropped(Some(busy()));
        }
        let service = Arc::clone(&self.service);
        let job = Box::new(move || {
            if let Some(reply) = task.client_mut() {
                reply.if_dropped(None);
            }
            let turn = Some(Turn::among(service.pool.jobs()));
            let done = reduce(task, turn).unwrap_or_else(|task| task.run(service.clock.now()));
            service.read_done(done);
        });
        // A full pool drops the job, and so its reply, which answers.
        if self.service.pool.spawn(job).is_err() {
            self.service.metrics.rejected.read_pool.inc();
        }
    }

    /// Submits queued requests and delivers outcomes, for the life of the worker. Calls `before_round` before each
    /// submission, which may wait for the disk.
    pub(crate) async fn forward(self: Arc<Self>, before_round: impl Fn()) {
        let Some(mut arrivals) = self.arrivals.lock().take() else { return };
        let (mut expiry, mut has_views) = (std::pin::pin!(tokio::time::sleep(VIEWS_KEPT)), false);
        loop {
            tokio::select! {
                () = &mut expiry, if has_views => {
                    self.views.lock().clear();
                    has_views = false;
                }
                () = self.filled.notified() => {
                    before_round();
                    self.send(false);
                }
                Some(back) = arrivals.recv() => match back {
                    WorkerMessage::Answers(answers) => {
                        let before = self.handed_over.load(Ordering::Relaxed);
                        let left = before.saturating_sub(answers.len());
                        self.handed_over.store(left, Ordering::Relaxed);
                        for (reply, outcome) in answers {
                            reply.answer(outcome);
                        }
                    }
                    WorkerMessage::Reads(mut tasks) => {
                        if self.keep_views(&mut tasks) && !std::mem::replace(&mut has_views, true) {
                            expiry.set(tokio::time::sleep(VIEWS_KEPT));
                        }
                        tasks.into_iter().for_each(|task| self.read(task));
                    }
                }
            }
        }
    }

    /// Keeps the views of tasks that may serve further reads. Returns whether the worker has any.
    fn keep_views(&self, tasks: &mut [ReadTask<Reply>]) -> bool {
        let mut views = self.views.lock();
        tasks.iter_mut().for_each(|task| views.keep(task));
        !views.is_empty()
    }

    /// Submits the requests of a round, or of a part of it.
    fn send(&self, is_part: bool) {
        // The next round is likely to be as large, and growing to that size copies all requests several times.
        let mut gathered = self.gathered.lock();
        let next = Gathered { requests: Vec::with_capacity(gathered.requests.len()), commands: 0 };
        let Gathered { requests, commands } = std::mem::replace(&mut *gathered, next);
        drop(gathered);
        if requests.is_empty() {
            return;
        }
        let reads = self.reads.swap(0, Ordering::Relaxed);
        let may_wait = reads.saturating_mul(READS_OF_WRITES) <= requests.len() as u64;
        let must_queue = is_part || self.handed_over.load(Ordering::Relaxed) > 0;
        let handed_over =
            self.service.driver.submit(Round { requests, commands, may_wait, must_queue });
        self.handed_over.fetch_add(handed_over, Ordering::Relaxed);
    }
}

/// Runs a scan through its program, or returns the task. Without a turn it does not block.
#[expect(clippy::result_large_err, reason = "the task comes back, to be run otherwise")]
fn reduce(task: ReadTask<Reply>, turn: Option<Turn>) -> Result<ReadDone<Reply>, ReadTask<Reply>> {
    match task.client().and_then(|reply| reply.program()?.run(&task, turn)) {
        Some(outcome) => Ok(task.finish(outcome)),
        None => Err(task),
    }
}

impl Service {
    /// Delivers the result of a read to its client or to the node.
    pub(crate) fn read_done(&self, done: ReadDone<Reply>) {
        match done {
            ReadDone::Answer(reply, outcome) => {
                self.metrics.data.note(&outcome);
                reply.answer(outcome);
            }
            ReadDone::Report(result) => self.driver.report(result),
        }
    }
}
