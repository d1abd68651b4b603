//! A client of the [local cluster](super::local_cluster) that has a clock and records its requests: [`Observed`].

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use proto::txn::{PessimisticLock, WaitFor, Write};
use proto::{Request, Response, scheduler};
use tinykv_client::{Cluster, Pending, Result, Transactions};
use tokio::time::{Instant, sleep_until};

use super::local_cluster::{BORDER, Process, Stores};

/// It knows the regions, and its scheduler can stall. Its steps of garbage collection in the first region take 10 ms.
pub(crate) struct Observed {
    process: Arc<Process>,
    begun: Instant,
    pub(crate) waits: Mutex<Vec<WaitFor>>,
    pub(crate) locks: Mutex<Vec<PessimisticLock>>,
    pub(crate) lazy_steps: Mutex<Vec<Write>>,
    /// When each of those steps began, and its limit.
    pub(crate) collections: Mutex<Vec<(Duration, u32)>>,
    pub(crate) is_stalled: AtomicBool,
}

impl Observed {
    /// Starts a cluster. Returns the transactions of a plain client, those of an observed one, and that one.
    pub(crate) fn start() -> (Transactions, Transactions, Arc<Observed>) {
        let (others, process) = Stores::new().client(None);
        let observed = Observed::new(process);
        (others, Transactions::new(observed.clone()), observed)
    }

    /// Observes a process, and starts the clock.
    pub(crate) fn new(process: Arc<Process>) -> Arc<Observed> {
        let (waits, locks, lazy_steps, collections, is_stalled) = Default::default();
        Arc::new(Observed {
            process,
            begun: Instant::now(),
            waits,
            locks,
            lazy_steps,
            collections,
            is_stalled,
        })
    }
}

impl Cluster for Observed {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        match &request {
            Request::Scheduler(_) if self.is_stalled.load(Relaxed) => return Box::pin(pending()),
            Request::Scheduler(scheduler::Request::Wait(wait)) => {
                self.waits.lock().unwrap().push(wait.clone())
            }
            Request::TxnWrite(Write::PessimisticLock(lock)) => {
                self.locks.lock().unwrap().push(lock.clone())
            }
            Request::TxnWrite(Write::CollectGarbage { start, limit, .. }) if start < BORDER => {
                self.collections.lock().unwrap().push((self.begun.elapsed(), *limit));
                return Box::pin(async move {
                    sleep_until(Instant::now() + Duration::from_millis(9)).await;
                    self.process.send(request).await
                });
            }
            _ => {}
        }
        self.process.send(request)
    }

    fn send_lazily(&self, step: Write) -> Pending<'_, Result<Response>> {
        self.lazy_steps.lock().unwrap().push(step.clone());
        self.send(Request::TxnWrite(step))
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.process.sleep(longest)
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        self.process.spawn(task);
    }

    fn clock(&self) -> Option<Duration> {
        Some(self.begun.elapsed())
    }

    fn region_bounds(&self, (start, end): (&[u8], &[u8]), _: bool, _: usize) -> Option<Vec<Bytes>> {
        Some(Vec::from_iter((start < BORDER && BORDER < end).then(|| BORDER.into())))
    }
}
