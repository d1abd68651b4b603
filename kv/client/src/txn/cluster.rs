//! Interface of transactions to network and clock: [`Cluster`].
//!
//! The logic of transactions knows neither connections nor clocks. [`Client`] has both. The simulator has a
//! cluster in virtual time, in which the same logic runs.

use std::pin::Pin;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::monitor::Query;
use proto::txn::stamped::{Stamped, Unstamped};
use proto::txn::{Read, Timestamp, Write, keys};
use proto::{Request, Response, scheduler};
use rand::RngExt;

use crate::client::Client;
use crate::connection::Urgency;
use crate::error::Result;
use crate::open_transactions::VersionHold;

/// Interval at which the oldest open transaction is reported.
const REPORT: Duration = Duration::from_millis(500);

/// A boxed future.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A cluster with a scheduler, as transactions see it.
pub trait Cluster: Send + Sync {
    /// Sends a request to the stores or the scheduler, retrying until it is answered or times out. Stores may execute
    /// it more than once: it is idempotent.
    fn send(&self, request: Request) -> Pending<'_, Result<Response>>;

    /// Does the same for a step that nobody waits for. It may wait a moment for another request to the same store, and so share
    /// its round of raft.
    fn send_lazily(&self, step: Write) -> Pending<'_, Result<Response>> {
        self.send(Request::TxnWrite(step))
    }

    /// Sleeps for a random time between half of `longest` and all of it, so that conflicting transactions drift apart.
    fn sleep(&self, longest: Duration) -> Pending<'_, ()>;

    /// Runs a best-effort background task: if it is lost, other clients do its work.
    fn spawn(&self, task: Pending<'static, ()>);

    /// Runs such a task that removes locks, for which others may be waiting.
    fn spawn_cleanup(&self, task: Pending<'static, ()>) {
        self.spawn(task);
    }

    /// Makes garbage collection wait for a transaction while the result lives; `None` means that it does not wait.
    fn hold_versions(&self, _start_ts: Timestamp) -> Option<VersionHold> {
        None
    }

    /// Sends a scan with a [program](proto::txn::pushdown), which may be ignored.
    fn send_with(&self, scan: Read, _program: Bytes) -> Pending<'_, Result<Response>> {
        self.send(Request::TxnRead(scan))
    }

    /// Sends a request [without its timestamp](proto::txn::stamped) to a store, once. After `None` or an error, the caller
    /// takes the timestamp itself. Only [`Error::Undetermined`](crate::Error) means that it may have been executed.
    fn send_unstamped<'a>(
        &'a self,
        _request: &'a Unstamped,
    ) -> Option<Pending<'a, Result<Stamped>>> {
        None
    }

    /// Returns the time on a monotonic clock that runs as fast as the scheduler's. Without one, requests that need the
    /// age of a transaction take a timestamp.
    fn clock(&self) -> Option<Duration> {
        None
    }

    /// Returns up to `limit` keys between `start` and `end` at which regions begin, ascending, or from `end` down with
    /// `reverse`. They may be stale. `None` means that they are not known.
    fn region_bounds(
        &self,
        _range: (&[u8], &[u8]),
        _reverse: bool,
        _limit: usize,
    ) -> Option<Vec<Bytes>> {
        None
    }
}

impl Cluster for Client {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        match request {
            Request::Scheduler(scheduler::Request::Timestamps { count: 1 }) => Box::pin(async {
                let first = self.timestamp().await?;
                Ok(Response::Scheduler(scheduler::Response::Timestamps { first, count: 1 }))
            }),
            Request::Scheduler(request) => {
                Box::pin(async move { self.ask_scheduler(request).await.map(Response::Scheduler) })
            }
            request => Box::pin(self.send_to_leaders(request, Urgency::Now)),
        }
    }

    fn send_lazily(&self, step: Write) -> Pending<'_, Result<Response>> {
        Box::pin(self.send_to_leaders(Request::TxnWrite(step), Urgency::Lazy))
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        let time = longest.mul_f64(rand::rng().random_range(0.5..=1.0));
        Box::pin(tokio::time::sleep(time))
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        // A transaction may be dropped after the runtime.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(task);
        }
    }

    fn spawn_cleanup(&self, task: Pending<'static, ()>) {
        let running = self.cleanups().subscribe();
        self.spawn(Box::pin(async move {
            task.await;
            drop(running);
        }));
    }

    fn hold_versions(&self, start_ts: Timestamp) -> Option<VersionHold> {
        let (hold, must_report) = self.open_transactions().add(start_ts);
        if must_report {
            self.spawn(Box::pin(report_open(self.clone())));
        }
        Some(hold)
    }

    fn send_with(&self, scan: Read, program: Bytes) -> Pending<'_, Result<Response>> {
        Box::pin(async move {
            self.send_whole(Request::TxnRead(scan), Some(&program), Urgency::Now).await
        })
    }

    fn send_unstamped<'a>(
        &'a self,
        request: &'a Unstamped,
    ) -> Option<Pending<'a, Result<Stamped>>> {
        let store = self.stamping_store(request)?;
        Some(Box::pin(async move { self.call_unstamped(&store, request).await }))
    }

    fn clock(&self) -> Option<Duration> {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        Some(START.elapsed())
    }

    fn region_bounds(
        &self,
        (start, end): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Option<Vec<Bytes>> {
        // This has the regions looked up if they are missing or old.
        self.leader_of(start);
        let range = (&keys::encode_key(start)[..], &keys::encode_key(end)[..]);
        let bounds = self.leaders().bounds(range, reverse, limit)?;
        Some(bounds.iter().filter_map(|it| Some(keys::decode_key(it)?.0)).collect())
    }
}

/// Reports the oldest open transaction to the scheduler, as long as there is one. If that fails for long, the
/// transaction's reads fail; they never return wrong values.
async fn report_open(client: Client) {
    loop {
        tokio::time::sleep(REPORT).await;
        let Some((start_ts, is_old)) = client.open_transactions().oldest() else { return };
        if let (true, Some(scheduler)) = (is_old, client.scheduler_client().get())
            && let Err(crate::Error::Rejected(_)) = scheduler.query(&Query::Reading(start_ts)).await
        {
            client.open_transactions().forget(start_ts);
        }
    }
}
