//! A scheduler in this process: [`Scheduling`], a shell around [`scheduler::Scheduler`].
//!
//! ```text
//!  native door ── request ──> scheduler thread ── answers ──> native door
//!                                 │      ^
//!                                 │      └── who leads, is it saved
//!                                 └── save: compare-and-swap of one key
//!                                          v
//!                             the store of this process: alone, or replicated with the other
//!                             scheduler processes
//! ```
//!
//! All durable state is the value of one key, and the users that of another. So replication, recovery and full disks are those of any
//! store, and the process whose store leads the region of that key leads the schedulers.

mod stored;
mod users;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Client;
use node::{RequestError, Response};
use parking_lot::Mutex;
use proto::admin::EventKind;
use proto::monitor::{Health, Query, Report, Verdict};
use proto::scheduler::{Request, Timestamp};
use scheduler::{Collect, Error, Notice, Options, Ready, Save, Scheduler};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::drive::Cluster;
use crate::link::{Link, LinkError};
use crate::service::{Destination, Mailbox, Reply, Service};
use stored::{RETRY, read, save};
use users::UserDirectory;

/// The key of the state.
const KEY: Bytes = Bytes::from_static(b"scheduler");

/// Interval of the scheduler's clock.
const TICK: Duration = Duration::from_millis(50);

/// Maximum time for which a request waits for a leader. Clients of PD time out after 2 s.
const LEADER_WAIT: Duration = Duration::from_millis(1500);

/// Why a scheduler with an empty folder gives out no timestamps: they could be below those of the lost one.
const NO_CLUSTER: &str = "this scheduler has no cluster yet: start a store, or, if it replaces a lost scheduler, run \
     `tinykv admin recover-scheduler`";

/// One of the schedulers of a cluster.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) id: u64,
    /// URL at which clients of PD reach it.
    pub(crate) url: String,
    pub(crate) is_leader: bool,
}

impl Member {
    pub(crate) fn name(&self) -> String {
        format!("scheduler-{}", self.id)
    }
}

/// A request or a query, with its reply.
enum Call {
    Request(Request, Reply),
    Query(Query, oneshot::Sender<Result<Report, RequestError>>),
}

/// The scheduler of this process. Dropping it stops it.
#[derive(Debug)]
pub(crate) struct Scheduling {
    calls: Option<mpsc::UnboundedSender<Call>>,
    thread: Option<JoinHandle<()>>,
    /// The scheduler, if there is no other that could lead.
    alone: Option<Arc<Mutex<Scheduler>>>,
    /// The group of schedulers; `None` if this one stands alone.
    cluster: Option<Arc<Cluster>>,
    /// Options with which it connects to the other schedulers.
    client: client::Options,
    /// An idle link to the scheduler at this address, which led when it was last used.
    to_leader: Mutex<Option<(String, Link)>>,
}

/// Result of work on the store.
enum Done {
    /// The state was read, to lead with it.
    Read(Option<Bytes>),
    Saved {
        number: u64,
        is_ours: bool,
    },
    Confirmed {
        number: u64,
        value: Option<Bytes>,
    },
    /// Old versions were removed from before this timestamp.
    Collected(client::Result<Timestamp>),
    /// The leader: this process, or the `HOST:PORT` of another one, if known.
    Leader(Result<(), Option<String>>),
}

/// The thread of a scheduler.
struct Host {
    scheduler: Arc<Mutex<Scheduler>>,
    /// The store of this process.
    store: Arc<Mailbox>,
    users: Arc<UserDirectory>,
    service: Arc<Service>,
    /// `None` if this process stands alone.
    cluster: Option<Arc<Cluster>>,
    /// Options with which it connects to the stores.
    client: client::Options,
    /// The scheduler that leads, if it is another one and known.
    leader: Option<String>,
    /// Whether the state is being read, to lead with it.
    is_beginning: bool,
    /// Whether garbage is being collected. A second collection would only slow the first one down.
    is_collecting: bool,
    /// Values that prove that this process leads: the one saved last, and that of a save in flight.
    saved: [Option<Bytes>; 2],
    replies: HashMap<u64, Reply>,
    next_tag: u64,
    work: JoinSet<Done>,
}

impl Scheduling {
    /// Starts a scheduler on the store of this process.
    pub(crate) fn start(
        options: Options,
        service: Arc<Service>,
        cluster: Option<Arc<Cluster>>,
        client: client::Options,
    ) -> io::Result<Scheduling> {
        let (calls, incoming) = mpsc::unbounded_channel();
        let store = Arc::new(Mailbox::new(Arc::clone(&service)));
        let scheduler = Arc::new(Mutex::new(Scheduler::new(options, rand::random())));
        let alone = cluster.is_none().then(|| Arc::clone(&scheduler));
        let host = Host {
            scheduler,
            users: Arc::new(UserDirectory::new(Arc::clone(&store))),
            store,
            service,
            cluster: cluster.clone(),
            client: client.clone(),
            leader: None,
            is_beginning: false,
            is_collecting: false,
            saved: [None, None],
            replies: HashMap::new(),
            next_tag: 0,
            work: JoinSet::new(),
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let body = move || runtime.block_on(host.run(incoming));
        let thread = thread::Builder::new().name("scheduler".into()).spawn(body)?;
        Ok(Scheduling {
            calls: Some(calls),
            thread: Some(thread),
            alone,
            cluster,
            client,
            to_leader: Mutex::default(),
        })
    }

    /// Answers a request for timestamps on the caller's thread, if this scheduler stands alone and is not busy. The two
    /// thread switches of [`Scheduling::call`] cost more than the rest of such a request.
    pub(crate) fn answer_now(&self, request: &Request) -> Option<proto::scheduler::Response> {
        let Request::Timestamps { count } = *request else { return None };
        let mut scheduler = self.alone.as_ref()?.try_lock().filter(|it| it.cluster() != Some(0))?;
        let first = scheduler.timestamps_alone(count)?;
        Some(proto::scheduler::Response::Timestamps { first, count })
    }

    /// Passes a request to the scheduler, which answers by the reply.
    pub(crate) fn call(&self, request: Request, reply: Reply) {
        // If the thread has ended, the reply is dropped, and answers.
        if let Some(calls) = &self.calls {
            let _ = calls.send(Call::Request(request, reply));
        }
    }

    /// Sends a query to the scheduler of this process.
    pub(crate) async fn query(&self, query: Query) -> Result<Report, RequestError> {
        let (to, report) = oneshot::channel();
        if let Some(calls) = &self.calls {
            let _ = calls.send(Call::Query(query, to));
        }
        let mut report = report.await.unwrap_or(Err(RequestError::Stopped))?;
        if let (Report::Health(health), Some(cluster)) = (&mut report, &self.cluster) {
            for scheduler in cluster.lost_members().await {
                health.summary += &format!("; scheduler {scheduler} is not connected");
                if health.verdict == Verdict::Healthy {
                    health.verdict = Verdict::Degraded;
                }
            }
        }
        Ok(report)
    }

    /// Sends a query to the scheduler that leads, in this process or another one.
    pub(crate) async fn query_leader(&self, query: Query) -> Result<Report, RequestError> {
        let address = match self.query(query.clone()).await {
            Err(RequestError::NotLeader { address }) => address,
            report => return report,
        };
        let options = client::Options { timeout: LEADER_WAIT, ..self.client.clone() };
        let forward = async { Client::connect(address, options).await?.query(&query).await };
        forward.await.map_err(|error| match error {
            client::Error::Rejected(error) => RequestError::Refused(error.message),
            _ => RequestError::NoLeader,
        })
    }

    /// Returns the health of the cluster, according to the scheduler that leads.
    pub(crate) async fn health(&self) -> Result<Health, RequestError> {
        match self.query_leader(Query::Health).await? {
            Report::Health(health) => Ok(*health),
            _ => Err(RequestError::lost()),
        }
    }

    /// Asks the scheduler that leads, in this process or another one. Waits while none leads, or is ready.
    pub(crate) async fn ask_leader(
        &self,
        service: &Service,
        request: Request,
    ) -> Result<proto::scheduler::Response, RequestError> {
        let began = Instant::now();
        loop {
            let answer = match self.ask(service, request.clone()).await {
                Err(RequestError::NotLeader { address }) => {
                    self.forward(address, request.clone()).await
                }
                answer => answer,
            };
            let is_early = matches!(answer, Err(RequestError::NoLeader | RequestError::Busy(_)));
            if !is_early || began.elapsed() >= LEADER_WAIT {
                return answer;
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn forward(
        &self,
        leader: String,
        request: Request,
    ) -> Result<proto::scheduler::Response, RequestError> {
        let idle = self.to_leader.lock().take().filter(|(address, _)| *address == leader);
        let connect = || Link::new(vec![leader.clone()], self.client.clone());
        let mut link = idle.map_or_else(connect, |(_, link)| link);
        let answer = link.call(request).await;
        *self.to_leader.lock() = Some((leader, link));
        answer.map_err(|error| match error {
            LinkError::Refused(reason) => RequestError::Refused(reason),
            LinkError::Unreached(_) => RequestError::NoLeader,
        })
    }

    /// Asks the scheduler of this process.
    pub(crate) async fn ask(
        &self,
        service: &Service,
        request: Request,
    ) -> Result<proto::scheduler::Response, RequestError> {
        if let Some(response) = self.answer_now(&request) {
            return Ok(response);
        }
        let (to, outcome) = oneshot::channel();
        // No worker is between the scheduler and this task.
        let (worker, _) = mpsc::unbounded_channel();
        let permit = service.admission.enter(1, 0)?;
        self.call(request, Reply::new(Destination::Once(to), true, worker, permit));
        match outcome.await.unwrap_or_else(|_| Err(RequestError::lost()))?.pop() {
            Some(Response::Scheduler(response)) => Ok(*response),
            _ => Err(RequestError::lost()),
        }
    }
}

impl Drop for Scheduling {
    fn drop(&mut self) {
        self.calls = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Host {
    /// Runs until the sender of calls is dropped.
    async fn run(mut self, mut calls: mpsc::UnboundedReceiver<Call>) {
        tokio::spawn(Arc::clone(&self.store).forward(|| {}));
        let mut ticks = tokio::time::interval(TICK);
        let mut ticked = Instant::now();
        let mut many = Vec::new();
        loop {
            tokio::select! {
                count = calls.recv_many(&mut many, 4096) => {
                    if count == 0 {
                        return;
                    }
                    many.drain(..).for_each(|call| self.take(call));
                }
                Some(done) = self.work.join_next() => {
                    if let Ok(done) = done {
                        self.done(done);
                    }
                }
                _ = ticks.tick() => {
                    let elapsed = ticked.elapsed();
                    ticked = Instant::now();
                    self.tick(elapsed);
                }
            }
            while self.scheduler.lock().has_ready() {
                let ready = self.scheduler.lock().ready();
                self.process(ready);
            }
        }
    }

    fn take(&mut self, call: Call) {
        match call {
            Call::Request(request, reply) => self.request(request, reply),
            Call::Query(query @ (Query::Users { .. } | Query::ChangeUsers { .. }), mut to)
                if self.scheduler.lock().is_leading() =>
            {
                let users = Arc::clone(&self.users);
                tokio::spawn(async move {
                    tokio::select! {
                        report = users.answer(query) => drop(to.send(report)),
                        () = to.closed() => {}
                    }
                });
            }
            Call::Query(query, to) => {
                let report = self.scheduler.lock().query(query);
                let _ = to.send(report.map_err(|error| self.refusal(&error)));
            }
        }
    }

    fn refusal(&self, error: &Error) -> RequestError {
        match (error, &self.leader) {
            (Error::NotLeading, Some(leader)) => {
                RequestError::NotLeader { address: leader.clone() }
            }
            (Error::NotLeading, None) => RequestError::NoLeader,
            (Error::NotYet { .. }, _) => RequestError::Busy(error.to_string()),
            _ => RequestError::Refused(error.to_string()),
        }
    }

    fn request(&mut self, request: Request, reply: Reply) {
        if matches!(request, Request::Timestamps { .. })
            && self.scheduler.lock().cluster() == Some(0)
        {
            return reply.answer(Err(RequestError::Busy(NO_CLUSTER.to_owned())));
        }
        self.next_tag += 1;
        self.replies.insert(self.next_tag, reply);
        self.scheduler.lock().request(self.next_tag, request);
    }

    fn tick(&mut self, elapsed: Duration) {
        self.scheduler.lock().set_time(self.service.clock.now());
        self.scheduler.lock().tick(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
        match &self.cluster {
            None => self.begin(),
            Some(cluster) => {
                let cluster = Arc::clone(cluster);
                self.work.spawn(async move { Done::Leader(cluster.leader().await) });
            }
        }
    }

    /// Begins to lead, unless it does already.
    fn begin(&mut self) {
        if self.scheduler.lock().is_leading() || std::mem::replace(&mut self.is_beginning, true) {
            return;
        }
        let store = Arc::clone(&self.store);
        self.work.spawn(async move { Done::Read(read(&store, KEY).await) });
    }

    fn done(&mut self, done: Done) {
        match done {
            Done::Leader(Ok(())) => self.begin(),
            Done::Leader(Err(leader)) => {
                self.leader = leader;
                self.scheduler.lock().resign();
            }
            Done::Read(stored) => {
                self.is_beginning = false;
                self.saved = [stored.clone(), None];
                if let Err(error) = self.scheduler.lock().lead(stored) {
                    log::error!("this scheduler cannot lead"; "error" => error.to_string());
                }
            }
            Done::Saved { number, is_ours } => {
                if is_ours && let Some(value) = self.saved[1].take() {
                    self.saved[0] = Some(value);
                }
                self.scheduler.lock().saved(number, is_ours);
            }
            Done::Collected(result) => {
                self.is_collecting = false;
                match &result {
                    Ok(safe_point) => {
                        log::info!("old versions were removed"; "safe_point" => safe_point.to_string());
                    }
                    Err(error) => {
                        log::warn!("old versions were not removed"; "error" => error.to_string());
                    }
                }
                self.scheduler.lock().collected(result.map_err(|error| error.to_string()));
            }
            Done::Confirmed { number, value } => {
                let is_ours = value.is_some() && self.saved.contains(&value);
                self.scheduler.lock().confirmed(number, is_ours);
            }
        }
    }

    fn process(&mut self, ready: Ready) {
        if let Some(Save { number, before, after }) = ready.save {
            self.saved[1] = Some(after.clone());
            let store = Arc::clone(&self.store);
            self.work.spawn(async move {
                Done::Saved { number, is_ours: save(&store, KEY, before, after).await }
            });
        }
        if let Some(number) = ready.confirm {
            let store = Arc::clone(&self.store);
            self.work
                .spawn(async move { Done::Confirmed { number, value: read(&store, KEY).await } });
        }
        if let Some(collect) = ready.collect.filter(|_| !self.is_collecting) {
            self.is_collecting = true;
            let period_ms = self.scheduler.lock().config().map_or(0, |it| it.gc_keep_ms);
            let collection =
                collect_garbage(collect, Duration::from_millis(period_ms), self.client.clone());
            self.work.spawn(async move { Done::Collected(collection.await) });
        }
        for (tag, answer) in ready.answers {
            let Some(reply) = self.replies.remove(&tag) else { continue };
            reply.answer(match answer {
                Ok(response) => Ok(vec![Response::Scheduler(Box::new(response))]),
                Err(error) => Err(self.refusal(&error)),
            });
        }
        for notice in ready.notices {
            log::info!("{notice}");
            let (kind, region) = match &notice {
                Notice::Leads { .. } | Notice::Resigned => (EventKind::Election, None),
                Notice::StoreJoined { .. } | Notice::StoreState { .. } | Notice::Laggard { .. } => {
                    (EventKind::Store, None)
                }
                Notice::Operator(operator) => (EventKind::Move, Some(operator.region)),
                _ => (EventKind::Other, None),
            };
            self.service.metrics.events.record(kind, region, notice.to_string());
        }
    }
}

/// Removes old versions, as a client of the stores. It spares other writes for half of the period between two collections.
async fn collect_garbage(
    collect: Collect,
    period: Duration,
    options: client::Options,
) -> client::Result<Timestamp> {
    let client = Client::connect(collect.stores.join(","), options).await?;
    client.collect_garbage_gently(collect.safe_point, period / 2).await
}
