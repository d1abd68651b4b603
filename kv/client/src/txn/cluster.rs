//! Interface of transactions to network and clock: [`Cluster`].
//!
//! The logic of transactions knows neither connections nor clocks. [`Client`] has both. The simulator has a
//! cluster in virtual time, in which the same logic runs.

use std::pin::Pin;
use std::time::Duration;

use proto::{Request, Response};
use rand::RngExt;

use crate::client::Client;
use crate::error::Result;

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
}
