//! A cluster in memory, in virtual time: two regions that meet at the key `m`, and a scheduler.
//!
//! Its clients can die between any two steps of a transaction, and nothing depends on chance.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use engine::{Durability, Engine, Memory};
use proto::peer::{Peer, Region, RegionId};
use proto::scheduler::{self, SafePoints};
use proto::txn::{self, Target, Timestamp};
use proto::{Request, Response};
use tinykv_client::{Cause, Cluster, Error, Pending, Result, Transactions};
use tokio::time::{Instant, sleep_until};

/// Bytes before the first key of the second region.
pub(super) const BORDER: &[u8] = b"m";

/// Duration of a request.
const LATENCY: Duration = Duration::from_millis(1);

/// The stores and the scheduler.
pub(crate) struct Stores {
    engine: Memory,
    begun: Instant,
    state: Mutex<State>,
}

struct State {
    last_ts: Timestamp,
    max_read_ts: Timestamp,
    safe_point: Timestamp,
}

impl State {
    /// Returns a region's refusal of a request that needs collected versions.
    fn too_old(&self, ts: Timestamp) -> Option<txn::Response> {
        let error = txn::KeyError::TooOld { ts, safe_point: self.safe_point };
        (Timestamp(1)..self.safe_point).contains(&ts).then(|| txn::Response::Failed(vec![error]))
    }
}

/// A request without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// Number of the request.
    pub(crate) request: u64,
    /// Number of regions that carry out their part of it.
    pub(crate) regions: usize,
    /// Whether the client is dead from then on.
    pub(crate) is_death: bool,
}

/// A client process.
pub(crate) struct Process {
    stores: Arc<Stores>,
    fault: Option<Fault>,
    requests: AtomicU64,
}

impl Stores {
    pub(crate) fn new() -> Arc<Stores> {
        let state = State {
            last_ts: Timestamp::of_ms(1_000),
            max_read_ts: Timestamp(0),
            safe_point: Timestamp(0),
        };
        Arc::new(Stores { engine: Memory::new(), begun: Instant::now(), state: Mutex::new(state) })
    }

    /// Starts a client.
    pub(crate) fn client(self: &Arc<Stores>, fault: Option<Fault>) -> (Transactions, Arc<Process>) {
        let requests = AtomicU64::new(0);
        let process = Arc::new(Process { stores: Arc::clone(self), fault, requests });
        (Transactions::new(process.clone()), process)
    }

    /// Returns the bytes of all keys and values.
    pub(crate) fn bytes(&self) -> u64 {
        self.engine.stats().cfs.iter().map(|cf| cf.bytes).sum()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn scheduler(&self, request: scheduler::Request) -> scheduler::Response {
        match request {
            scheduler::Request::Timestamps { count: 1 } => {
                let now_ms = u64::try_from(self.begun.elapsed().as_millis()).unwrap();
                let mut state = self.state();
                state.last_ts = state.last_ts.next().max(Timestamp::of_ms(1_000 + now_ms));
                scheduler::Response::Timestamps { first: state.last_ts, count: 1 }
            }
            scheduler::Request::HoldSafePoint(wanted) => {
                let safe_point = wanted.safe_point;
                scheduler::Response::SafePoints(SafePoints { safe_point, services: Vec::new() })
            }
            scheduler::Request::Regions { .. } => scheduler::Response::Regions(regions()),
            scheduler::Request::Wait(_) => scheduler::Response::Done,
            other => panic!("{other:?}"),
        }
    }

    fn read(&self, read: &txn::Read) -> txn::Response {
        let mut state = self.state();
        if let Some(refusal) = state.too_old(read.read_ts()) {
            return refusal;
        }
        state.max_read_ts = state.max_read_ts.max(read.read_ts());
        ::txn::read(self.engine.view().unwrap().as_ref(), read).unwrap()
    }

    /// Executes the parts of a write in the first `regions` regions.
    fn write(&self, write: &txn::Write, regions: usize) -> txn::Response {
        let Target::Keys(keys) = write.target() else { return self.execute(write.clone()) };
        let mut places: BTreeMap<bool, Vec<usize>> = BTreeMap::new();
        for (place, key) in keys.iter().enumerate() {
            places.entry(&key[..] >= BORDER).or_default().push(place);
        }
        let parts = places.values().take(regions);
        let responses: Vec<_> =
            parts.map(|places| (self.execute(write.part(places)), places)).collect();
        let responses = responses.iter().map(|(response, places)| (response, &places[..]));
        txn::Response::join(responses, keys.len())
    }

    /// Executes a write in one region, as if it had just served a read.
    fn execute(&self, write: txn::Write) -> txn::Response {
        let mut state = self.state();
        if let Some(refusal) = state.too_old(write.read_ts()) {
            return refusal;
        }
        if let txn::Write::CollectGarbage { safe_point, .. } = write {
            state.safe_point = safe_point;
        }
        state.last_ts = state.last_ts.next();
        state.max_read_ts = state.last_ts;
        let command = ::txn::Command { write, max_read_ts: Some(state.max_read_ts) };
        let executed = ::txn::execute(self.engine.view().unwrap().as_ref(), &command).unwrap();
        self.engine.write(executed.batch, Durability::Never).unwrap();
        executed.response
    }
}

/// Returns the two regions, each led by a store of its own.
fn regions() -> scheduler::Regions {
    let border = txn::keys::encode_key(BORDER);
    let report = |id: u64, start: Bytes, end: Bytes| {
        let region = Region { id: RegionId(id), start, end, ..Region::default() };
        scheduler::RegionReport { region, leader: Peer::voter(id, id), ..Default::default() }
    };
    let regions = vec![report(1, Bytes::new(), border.clone()), report(2, border, Bytes::new())];
    scheduler::Regions { regions, stores: Vec::new() }
}

impl Process {
    /// Returns the number of requests so far.
    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Relaxed)
    }

    fn answer(&self, request: Request, regions: usize) -> Response {
        match request {
            Request::Scheduler(request) => Response::Scheduler(self.stores.scheduler(request)),
            Request::TxnRead(read) => Response::Txn(self.stores.read(&read)),
            Request::TxnWrite(write) => Response::Txn(self.stores.write(&write, regions)),
            other => panic!("{other:?}"),
        }
    }
}

impl Cluster for Process {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        Box::pin(async move {
            let number = self.requests.fetch_add(1, Relaxed) + 1;
            sleep_until(Instant::now() + LATENCY).await;
            let Some(fault) = self.fault.filter(|it| it.request <= number) else {
                return Ok(self.answer(request, usize::MAX));
            };
            let is_now = fault.request == number;
            match fault.is_death {
                false if !is_now => return Ok(self.answer(request, usize::MAX)),
                _ if is_now && fault.regions > 0 => drop(self.answer(request, fault.regions)),
                _ => {}
            }
            if fault.is_death {
                std::future::pending::<()>().await;
            }
            let timeout = Duration::from_secs(1);
            Err(Error::Undetermined { cause: Cause::Deadline { timeout } })
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        // Clients that wait for each other must not stay in step.
        let share = 7 + u32::try_from(self.requests() % 8).unwrap();
        Box::pin(sleep_until(Instant::now() + longest * share / 14))
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        // The requests of a dead client never complete, nor do its tasks.
        tokio::spawn(task);
    }
}
