//! A server whose sessions run side by side on one thread, in an order that never varies.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use client::{Cluster, Pending};
use parking_lot::Mutex;
use proto::txn::Read;
use proto::txn::changes::Query;
use proto::{Request, Response};
use sql::{Fiber, Instance, Options, Session};

use crate::cluster::{Event, RUNTIME, Stores, connect, run};

/// Number of rounds after which statements count as stuck.
const ROUNDS_MAX: usize = 10_000;

/// In each round, every running statement sends its next request. Timers expire only on demand.
pub struct Stepped {
    link: Arc<SteppedLink>,
    server: Arc<Instance>,
    statements: Vec<Statement>,
}

enum Statement {
    Running(Fiber<String>),
    Ended(String),
}

struct SteppedLink {
    inner: Arc<dyn Cluster>,
    /// Whether a round is running. Other requests are answered at once.
    is_stepping: AtomicBool,
    rounds: AtomicU64,
    /// Number of times that timers have expired.
    expiries: AtomicU64,
    tasks: Mutex<Vec<Pending<'static, ()>>>,
    /// Each scan that is under way has a reference.
    scans: Arc<()>,
}

impl Stepped {
    /// Starts a server. A request is lost unless `observe` returns true.
    pub fn new(
        stores: &Arc<Stores>,
        observe: impl Fn(&Request) -> bool + Send + Sync + 'static,
    ) -> Stepped {
        let link = Arc::new(SteppedLink {
            inner: stores.link(move |event| match event {
                Event::Send(request) => observe(request),
                Event::Wait => true,
            }),
            is_stepping: AtomicBool::new(false),
            rounds: AtomicU64::new(0),
            expiries: AtomicU64::new(0),
            tasks: Mutex::default(),
            scans: Arc::default(),
        });
        let server = Instance::open(link.clone(), RUNTIME.handle().clone(), Options::default(), "");
        Stepped { link, server: server.expect("the cluster is up"), statements: Vec::new() }
    }

    pub fn server(&self) -> &Arc<Instance> {
        &self.server
    }

    /// Opens a session whose statements run at once.
    pub fn connect(&self) -> Session {
        connect(&self.server)
    }

    /// Adds a statement in a new session.
    pub fn start(&mut self, text: &str) {
        self.start_in(self.connect(), text);
    }

    pub fn start_in(&mut self, mut session: Session, text: &str) {
        let text = text.to_owned();
        let fiber = Fiber::new(Session::STACK_BYTES, move || run(&mut session, &text));
        self.statements.push(Statement::Running(fiber.expect("there is room for a stack")));
    }

    pub fn rounds(&mut self, count: usize) {
        let mut context = Context::from_waker(Waker::noop());
        self.link.is_stepping.store(true, Ordering::Relaxed);
        for _ in 0..count {
            self.link.rounds.fetch_add(1, Ordering::Relaxed);
            for statement in &mut self.statements {
                if let Statement::Running(fiber) = statement
                    && let Poll::Ready(result) = Pin::new(fiber).poll(&mut context)
                {
                    *statement = Statement::Ended(result);
                }
            }
            let mut tasks = std::mem::take(&mut *self.link.tasks.lock());
            tasks.retain_mut(|task| task.as_mut().poll(&mut context).is_pending());
            self.link.tasks.lock().append(&mut tasks);
        }
        self.link.is_stepping.store(false, Ordering::Relaxed);
    }

    /// Runs rounds until something is so.
    #[track_caller]
    pub fn until(&mut self, is_so: impl Fn(&Stepped) -> bool) {
        for _ in 0..ROUNDS_MAX {
            if is_so(self) {
                return;
            }
            self.rounds(1);
        }
        panic!("stuck at {:?}", self.results());
    }

    /// Returns the number of requests of scans that have begun, and have no answer yet.
    pub fn open_scans(&self) -> usize {
        Arc::strong_count(&self.link.scans) - 1
    }

    /// Ends all sleeps that have begun.
    pub fn expire_timers(&self) {
        self.link.expiries.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the results of the statements; `None` for one that runs.
    pub fn results(&self) -> Vec<Option<&str>> {
        let results = self.statements.iter().map(|statement| match statement {
            Statement::Running(_) => None,
            Statement::Ended(result) => Some(&result[..]),
        });
        results.collect()
    }

    /// Runs all statements to their end, and takes their results.
    #[track_caller]
    pub fn finish(&mut self) -> Vec<String> {
        self.until(|it| it.results().iter().all(Option::is_some));
        let results = self.results().into_iter().flatten().map(str::to_owned).collect();
        self.statements.clear();
        results
    }
}

impl Cluster for SteppedLink {
    fn send(&self, request: Request) -> Pending<'_, client::Result<Response>> {
        Box::pin(async move {
            if self.is_stepping.load(Ordering::Relaxed) {
                let is_scan = matches!(request, Request::TxnRead(Read::Scan { .. }));
                let _counted = is_scan.then(|| self.scans.clone());
                next(&self.rounds).await;
            }
            self.inner.send(request).await
        })
    }

    /// Ignores all programs but queries for changes, whose answers take a round too.
    fn send_with(&self, scan: Read, program: Bytes) -> Pending<'_, client::Result<Response>> {
        if Query::of_program(&program).is_none() {
            return self.send(Request::TxnRead(scan));
        }
        Box::pin(async move {
            let answer = self.inner.send_with(scan, program).await;
            if self.is_stepping.load(Ordering::Relaxed) {
                next(&self.rounds).await;
            }
            answer
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        // Short ones are the pauses between requests.
        if !self.is_stepping.load(Ordering::Relaxed) || longest < Duration::from_millis(100) {
            return self.inner.sleep(longest);
        }
        Box::pin(next(&self.expiries))
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        match self.is_stepping.load(Ordering::Relaxed) {
            true => self.tasks.lock().push(task),
            false => self.inner.spawn(task),
        }
    }

    fn clock(&self) -> Option<Duration> {
        self.inner.clock()
    }
}

/// Waits until a counter has advanced. Nothing wakes it, since each round polls everything.
async fn next(counter: &AtomicU64) {
    let before = counter.load(Ordering::Relaxed);
    let has_advanced = || counter.load(Ordering::Relaxed) > before;
    poll_fn(|_| if has_advanced() { Poll::Ready(()) } else { Poll::Pending }).await;
}
