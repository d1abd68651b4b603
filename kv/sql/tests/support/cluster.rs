//! A cluster in memory and in virtual time, with the real transaction commands. Requests are executed at once, on the
//! thread that sends them. Time advances only during sleeps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Waker};
use std::time::Duration;

use bytes::Bytes;
use client::{Cause, Cluster, Pending};
use engine::{Durability, Engine, Memory};
use parking_lot::Mutex;
use proto::txn::changes::{Changes, Position, Query};
use proto::txn::{self, KeyError, Timestamp};
use proto::{Request, Response, scheduler};
use sql::{Instance, Options, Rows, Script, Session};
use tokio::runtime::Runtime;
use tokio::sync::Notify;

/// Time to live of all locks in milliseconds. It replaces the heartbeats of their owners.
pub const LOCK_TTL_MS: u64 = 1 << 32;

pub static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("threads start"));

/// The stores and the scheduler.
pub struct Stores {
    engine: Memory,
    /// Maximum number of pairs of a response, as at the end of a region.
    page: u32,
    /// Also held during a request.
    now: Mutex<Timestamp>,
    safe_point: Mutex<Timestamp>,
    waits: Mutex<BTreeMap<Timestamp, txn::WaitFor>>,
    changed: Notify,
    /// The first keys of regions, as servers are told. The stores do not mind them.
    bounds: Mutex<Vec<Bytes>>,
    /// Pairs that scans have returned.
    scanned: AtomicUsize,
    /// Scans for which the stores have read values.
    scans_of_values: AtomicUsize,
    largest_program: AtomicUsize,
    ignores_programs: AtomicBool,
    /// The number of the journal, and the keys of all prewrites.
    journal: Mutex<(u64, Vec<Bytes>)>,
    /// The latest snapshot that was read since [`Stores::commit_early`].
    max_read_ts: Mutex<Option<Timestamp>>,
}

/// The next action of a server.
pub enum Event<'a> {
    /// It sends a request, which is lost unless the observer returns true.
    Send(&'a Request),
    /// It waits for a lock. If the observer returns true, its thread blocks; otherwise time passes.
    Wait,
}

struct Link<F> {
    stores: Arc<Stores>,
    observe: F,
}

impl Stores {
    pub fn new(page: u32) -> Arc<Stores> {
        let now = Mutex::new(Timestamp::of_ms(1000));
        Arc::new(Stores {
            engine: Memory::new(),
            page,
            now,
            safe_point: Mutex::default(),
            waits: Mutex::default(),
            changed: Notify::new(),
            bounds: Mutex::default(),
            scanned: AtomicUsize::new(0),
            scans_of_values: AtomicUsize::new(0),
            largest_program: AtomicUsize::new(0),
            ignores_programs: AtomicBool::new(false),
            journal: Mutex::default(),
            max_read_ts: Mutex::default(),
        })
    }

    /// Starts a server.
    pub fn server(
        self: &Arc<Stores>,
        options: Options,
        observe: impl Fn(Event<'_>) -> bool + Send + Sync + 'static,
    ) -> Arc<Instance> {
        let link = self.link(observe);
        Instance::open(link, RUNTIME.handle().clone(), options, "").expect("the cluster is up")
    }

    /// Returns a server's way to the cluster.
    pub fn link(
        self: &Arc<Stores>,
        observe: impl Fn(Event<'_>) -> bool + Send + Sync + 'static,
    ) -> Arc<dyn Cluster> {
        Arc::new(Link { stores: self.clone(), observe })
    }

    /// Starts a server that never blocks, and connects to it.
    pub fn connect(self: &Arc<Stores>) -> Session {
        connect(&self.server(Options::default(), |event| matches!(event, Event::Send(_))))
    }

    /// Makes the stores answer as those of an earlier release do.
    pub fn ignore_programs(&self) {
        self.ignores_programs.store(true, Ordering::Relaxed);
    }

    /// Makes commits take the earliest timestamp that the reads allow, as a leader does, instead of the present one.
    pub fn commit_early(&self) {
        let now = *self.now.lock();
        *self.max_read_ts.lock() = Some(now);
    }

    pub fn advance(&self, ms: u64) {
        let mut now = self.now.lock();
        *now = now.after_ms(ms);
        self.changed.notify_waiters();
    }

    pub fn now_ms(&self) -> u64 {
        self.now.lock().physical_ms()
    }

    /// Moves the scheduler's safe point to the present.
    pub fn advance_safe_point(&self) {
        let now = *self.now.lock();
        *self.safe_point.lock() = now;
    }

    /// Divides all tables into regions of about this many keys.
    pub fn split(&self, keys: usize) {
        *self.bounds.lock() = self.keys().into_iter().step_by(keys).collect();
        self.change_leaders();
    }

    /// Ends the journals of all regions.
    pub fn change_leaders(&self) {
        self.journal.lock().0 += 1;
    }

    /// Returns the number of pairs that scans have returned since the last call.
    pub fn take_scanned(&self) -> usize {
        self.scanned.swap(0, Ordering::Relaxed)
    }

    /// Returns the number of scans since the last call that needed more than keys.
    pub fn take_scans_of_values(&self) -> usize {
        self.scans_of_values.swap(0, Ordering::Relaxed)
    }

    /// Returns the bytes of the largest program that a scan has carried since the last call.
    pub fn take_largest_program(&self) -> usize {
        self.largest_program.swap(0, Ordering::Relaxed)
    }

    /// Returns the number of locked keys.
    pub fn locks(&self) -> usize {
        let view = self.engine.view().expect("a view");
        view.keys(engine::Cf::Lock, engine::Range::all(), engine::Direction::Forward).count()
    }

    /// Returns the bytes that a read would return now.
    pub fn answer_bytes(&self, read: &proto::txn::Read) -> usize {
        ::txn::read(&*self.engine.view().expect("a view"), read).expect("it is in memory").bytes()
    }

    /// Returns the number of rows and index entries of all tables, including dropped ones.
    pub fn table_keys(&self) -> usize {
        self.keys().len()
    }

    fn keys(&self) -> Vec<Bytes> {
        let point = txn::ReadPoint { ts: self.now.lock().next(), ..txn::ReadPoint::default() };
        let scan = txn::Read::Scan {
            start: "t".into(),
            end: None,
            limit: u32::MAX,
            reverse: false,
            keys_only: true,
            point,
        };
        match ::txn::read(&*self.engine.view().expect("a view"), &scan) {
            Ok(txn::Response::Pairs { pairs, next: None }) => {
                pairs.into_iter().map(|it| it.0).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    /// Answers a query for the changes of the region of a key.
    fn changes(&self, key: &Bytes, query: Query) -> Option<Changes> {
        let (Range { start, end }, bounds) = (query.range, self.bounds.lock());
        let (before, after) = bounds.split_at(bounds.partition_point(|it| it <= key));
        let range = before.last().cloned().unwrap_or(start)..after.first().cloned().unwrap_or(end);
        let (number, keys) = &*self.journal.lock();
        let written = match query.since {
            Some(since) if since.journal != *number => return None,
            Some(since) => Some([&keys[since.next as usize..], &query.pending].concat()),
            None => None,
        };
        let changes = Changes::new(range, Position::new(1, *number, keys.len() as u64));
        let view = self.engine.view().expect("a view");
        ::txn::describe_changes(&*view, changes, written.as_deref(), Timestamp(0)).expect("memory")
    }

    fn schedule(&self, request: scheduler::Request, now: Timestamp) -> scheduler::Response {
        match request {
            scheduler::Request::Wait(wait) => {
                let mut waits = self.waits.lock();
                let path =
                    std::iter::successors(waits.get(&wait.holder), |it| waits.get(&it.holder));
                if let Some(last) = path.clone().position(|it| it.holder == wait.waiter) {
                    return scheduler::Response::Deadlock(path.take(last + 1).cloned().collect());
                }
                waits.insert(wait.waiter, wait);
                scheduler::Response::Done
            }
            scheduler::Request::SafePoints => {
                let (safe_point, services) = (*self.safe_point.lock(), Vec::new());
                scheduler::Response::SafePoints(scheduler::SafePoints { safe_point, services })
            }
            _ => scheduler::Response::Timestamps { first: now, count: 1 },
        }
    }

    fn answer(&self, request: Request, program: Option<Bytes>) -> Response {
        let mut now = self.now.lock();
        let view = self.engine.view().expect("a view");
        *now = now.next();
        let program = program.filter(|_| !self.ignores_programs.load(Ordering::Relaxed));
        let mut max_read_ts = self.max_read_ts.lock();
        *max_read_ts = max_read_ts.map(|it| it.max(snapshot_of(&request).unwrap_or_default()));
        match request {
            Request::TxnRead(txn::Read::Scan { start, .. })
                if let Some(query) = program.as_deref().and_then(Query::of_program) =>
            {
                let changes = self.changes(&start, query);
                Response::Txn(changes.map_or(txn::Response::Done, |it| it.to_response()))
            }
            Request::Scheduler(request) => Response::Scheduler(self.schedule(request, *now)),
            Request::TxnRead(mut read) => {
                let mut reduced = None;
                if let txn::Read::Scan { limit, .. } = &mut read {
                    *limit = self.page.min(*limit);
                    let (rows, records) = (*limit as usize, 4 * self.page as usize);
                    let mut needs_values = true;
                    reduced = program.and_then(|program| {
                        expr::reduce(&program, rows, false, |it| {
                            needs_values = it.needs_values();
                            ::txn::reduce(&*view, &read, it, records).expect("a scan")
                        })
                    });
                    self.scans_of_values.fetch_add(needs_values.into(), Ordering::Relaxed);
                }
                let response =
                    reduced.unwrap_or_else(|| ::txn::read(&*view, &read).expect("a read"));
                if let txn::Response::Pairs { pairs, .. } = &response {
                    self.scanned.fetch_add(pairs.len(), Ordering::Relaxed);
                }
                Response::Txn(response)
            }
            Request::TxnWrite(mut write) => {
                match &mut write {
                    txn::Write::PessimisticLock(lock) => lock.ttl_ms = LOCK_TTL_MS,
                    txn::Write::CheckTxnStatus(_) => {}
                    txn::Write::DestroyRange { .. } => {
                        self.change_leaders();
                        self.changed.notify_waiters();
                    }
                    txn::Write::Prewrite(prewrite) => {
                        prewrite.ttl_ms = LOCK_TTL_MS;
                        let keys = prewrite.mutations.iter().map(|it| it.key.clone());
                        self.journal.lock().1.extend(keys);
                        self.changed.notify_waiters();
                    }
                    _ => self.changed.notify_waiters(),
                }
                let executed = ::txn::execute(
                    &*view,
                    &::txn::Command { write, max_read_ts: max_read_ts.or(Some(*now)) },
                )
                .expect("a write");
                self.engine.write(executed.batch, Durability::Never).expect("memory");
                Response::Txn(executed.response)
            }
            other => panic!("{other:?}"),
        }
    }
}

impl<F: Fn(Event<'_>) -> bool + Send + Sync> Link<F> {
    fn deliver(
        &self,
        request: Request,
        program: Option<Bytes>,
    ) -> Pending<'_, client::Result<Response>> {
        Box::pin(async move {
            if !(self.observe)(Event::Send(&request)) {
                return Err(client::Error::Undetermined {
                    cause: Cause::Deadline { timeout: Duration::ZERO },
                });
            }
            let wait_ms = if let Request::TxnWrite(txn::Write::PessimisticLock(lock)) = &request {
                lock.wait_ms
            } else {
                0
            };
            let (changed, response) =
                (self.stores.changed.notified(), self.stores.answer(request, program));
            if wait_ms > 0
                && matches!(&response, Response::Txn(txn::Response::Failed(it)) if matches!(it[0], KeyError::Locked(_)))
            {
                if wait_ms >= 1000 && (self.observe)(Event::Wait) {
                    changed.await
                } else {
                    self.stores.advance(wait_ms)
                }
            }
            Ok(response)
        })
    }
}

impl<F: Fn(Event<'_>) -> bool + Send + Sync> Cluster for Link<F> {
    fn send(&self, request: Request) -> Pending<'_, client::Result<Response>> {
        self.deliver(request, None)
    }

    fn send_with(&self, scan: txn::Read, program: Bytes) -> Pending<'_, client::Result<Response>> {
        self.stores.largest_program.fetch_max(program.len(), Ordering::Relaxed);
        self.deliver(Request::TxnRead(scan), Some(program))
    }

    fn clock(&self) -> Option<Duration> {
        Some(Duration::from_millis(self.stores.now_ms()))
    }

    fn region_bounds(
        &self,
        (start, end): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Option<Vec<Bytes>> {
        let bounds = self.stores.bounds.lock();
        let within = bounds.iter().filter(|it| start < &it[..] && &it[..] < end).cloned();
        Some(if reverse {
            within.rev().take(limit).collect()
        } else {
            within.take(limit).collect()
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        match longest.as_millis() as u64 {
            // The pause between heartbeats.
            1000.. => Box::pin(std::future::pending()),
            ms => Box::pin(async move { self.stores.advance(ms) }),
        }
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        // Its caller may have used up the runtime's budget, and nobody would poll it again.
        let mut task = std::pin::pin!(tokio::task::coop::unconstrained(task));
        let _ = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    }
}

fn snapshot_of(request: &Request) -> Option<Timestamp> {
    use txn::Read::{BatchGet, Get, Scan};
    let Request::TxnRead(Get { point, .. } | BatchGet { point, .. } | Scan { point, .. }) = request
    else {
        return None;
    };
    Some(point.ts).filter(|it| *it != txn::ReadPoint::LATEST)
}

/// Opens a session of `root` in the database `test`.
pub fn connect(server: &Arc<Instance>) -> Session {
    let mut session = Session::open(server, None).expect("room for a session");
    session.log_in("root", &[], &[]).expect("no password");
    execute(&mut session, "USE test").expect("the first database");
    session
}

/// Executes statements, and returns the result of the last one.
pub fn execute(session: &mut Session, text: &str) -> sql::Result<(Rows, sql::Done)> {
    if !text.contains(';') {
        let mut rows = Rows::default();
        return session.execute_text(text.as_bytes(), &mut rows).map(|done| (rows, done));
    }
    let mut script = Script::new(text.as_bytes())?;
    loop {
        let mut rows = Rows::default();
        let parsed = session.parse_next(&mut script)?;
        let done = session.execute(&parsed, &[], &mut rows)?;
        if script.is_finished() {
            return Ok((rows, done));
        }
    }
}

/// Executes statements, and returns the result of the last one as lines.
pub fn run(session: &mut Session, text: &str) -> String {
    let line = |row: &Vec<sql::Value>| {
        row.iter().map(ToString::to_string).collect::<Vec<_>>().join(" | ").trim_end().to_owned()
    };
    match execute(session, text) {
        Err(error) => format!("error {}: {error}", error.kind.code().0),
        Ok((_, done)) if done.last_insert_id > 0 => {
            format!("{} affected, id {}", done.affected_rows, done.last_insert_id)
        }
        Ok((_, done)) if done.affected_rows > 0 => format!("{} affected", done.affected_rows),
        Ok((result, _)) if result.rows.is_empty() && !result.columns.is_empty() => {
            "(no rows)".to_owned()
        }
        Ok((result, _)) => result.rows.iter().map(line).collect::<Vec<_>>().join("\n"),
    }
}

/// Runs a function on a thread that can hold a session, also from within an observer.
pub fn on_thread<T: Send>(function: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size(Session::STACK_BYTES)
            .spawn_scoped(scope, function);
        thread.expect("a thread").join().expect("no panic")
    })
}
