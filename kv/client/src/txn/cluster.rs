//! Interface of transactions to network and clock: [`Cluster`].
//!
//! The logic of transactions knows neither connections nor clocks. [`Client`] has both. The simulator has a
//! cluster in virtual time, in which the same logic runs.

use std::pin::Pin;
use std::time::Duration;

use proto::monitor::Query;
use proto::txn::Timestamp;
use proto::{Request, Response};
use rand::RngExt;

use crate::client::Client;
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

    /// Sleeps for a random time between half of `longest` and all of it, so that conflicting transactions drift apart.
    fn sleep(&self, longest: Duration) -> Pending<'_, ()>;

    /// Runs a best-effort background task: if it is lost, other clients do its work.
    fn spawn(&self, task: Pending<'static, ()>);

    /// Makes garbage collection wait for a transaction while the result lives; `None` means that it does not wait.
    fn hold_versions(&self, _start_ts: Timestamp) -> Option<VersionHold> {
        None
    }
}

impl Cluster for Client {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        Box::pin(async move {
            match request {
                Request::Scheduler(request) => {
                    self.ask_scheduler(request).await.map(Response::Scheduler)
                }
                request => self.send_to_leaders(request).await,
            }
        })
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

    fn hold_versions(&self, start_ts: Timestamp) -> Option<VersionHold> {
        let (hold, must_report) = self.open_transactions().add(start_ts);
        if must_report {
            self.spawn(Box::pin(report_open(self.clone())));
        }
        Some(hold)
    }
}

/// Reports the oldest open transaction to the scheduler, as long as there is one. If that fails for long, the
/// transaction's reads fail; they never return wrong values.
async fn report_open(client: Client) {
    loop {
        tokio::time::sleep(REPORT).await;
        let Some((start_ts, is_old)) = client.open_transactions().oldest() else { return };
        if let (true, Some(scheduler)) = (is_old, client.scheduler_client().get()) {
            let _ = scheduler.query(&Query::Reading(start_ts)).await;
        }
    }
}
