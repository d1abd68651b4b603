//! The cluster as sessions use it: [`Store`], and transactions made of statements: [`Txn`].
//!
//! A session waits here, as a [fiber] or on a thread of its own, while a runtime does the IO.

mod ahead;
mod buffer;
mod cache;
mod commit;
mod counter;
mod cursor;
mod guard;
mod interrupt;
mod local;
mod named_locks;
mod reserved;
pub(crate) mod rows;
mod schema;
mod statistics;
mod turns;
mod txn;
mod widths;
mod write_lease;

use std::sync::Arc;
use std::time::Duration;

use client::{Cluster, Timestamp, Transactions};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::catalog;
use crate::error::{Kind, Result, error};
use crate::fiber;
use crate::memory_pool::MemoryPool;
use crate::spill::TempSpace;

pub(crate) use commit::Outcome;
pub(crate) use cursor::{Cursor, Start};
pub(crate) use interrupt::Interrupt;
pub(crate) use local::LocalRows;
pub(crate) use named_locks::NamedLocks;
pub(crate) use txn::{Isolation, Txn, TxnOptions};

/// Maximum number of attempts of a transaction that is retried automatically.
const ATTEMPTS_MAX: usize = 16;

/// A server's access to the cluster.
pub(crate) struct Store {
    cluster: Arc<dyn Cluster>,
    pub(crate) txns: Transactions,
    runtime: Handle,
    schema: schema::Schema,
    pub(crate) cache: Arc<cache::RowCache>,
    write_lease: Arc<write_lease::WriteLease>,
    counters: counter::Batches,
    stripes: Arc<guard::Stripes>,
    /// The keys that autocommit statements are writing.
    turns: Arc<turns::Turns<Box<txn::Group>>>,
    doubt: txn::Doubt,
    /// The rows that sessions have locked with `SKIP LOCKED`, which the others skip without a request.
    picks: Arc<turns::Turns<()>>,
    pub(crate) statistics: statistics::Known,
    pub(crate) memory: Arc<MemoryPool>,
    pub(crate) temp: Arc<TempSpace>,
    pub(crate) widths: widths::Widths,
}

impl Store {
    pub(crate) fn new(cluster: Arc<dyn Cluster>, runtime: Handle) -> Store {
        let txns = Transactions::new(cluster.clone());
        let cache = Arc::new(cache::RowCache::new(cluster.clone(), txns.clone()));
        let lease = write_lease::WriteLease::new(cluster.clone(), txns.clone(), cache.clone());
        Store {
            cache,
            write_lease: Arc::new(lease),
            cluster,
            txns,
            runtime,
            schema: schema::Schema::default(),
            counters: Mutex::default(),
            stripes: Arc::default(),
            turns: Arc::default(),
            doubt: txn::Doubt::default(),
            picks: Arc::default(),
            statistics: statistics::Known::default(),
            memory: Arc::default(),
            temp: Arc::default(),
            widths: widths::Widths::default(),
        }
    }

    /// Waits for a future, whatever interrupts the session.
    pub(crate) fn block_on<F: Future>(&self, future: F) -> F::Output {
        fiber::wait(&self.runtime, future)
    }

    /// Waits for a future, unless interrupted.
    pub(crate) fn wait<F: Future>(&self, interrupt: &Interrupt, future: F) -> Result<F::Output> {
        interrupt.block_on(&self.runtime, future)
    }

    /// Runs a task in the background.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let _runtime = Handle::try_current().is_err().then(|| self.runtime.enter());
        self.cluster.spawn(Box::pin(task));
    }

    /// Runs a long computation on another thread, so that the session can be interrupted, and others go on. Calls of
    /// functions in it end with the wait.
    pub(crate) fn compute<T: Send + 'static>(
        &self,
        interrupt: &Interrupt,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let waiter = expr::Waiter::default();
        let awaited = waiter.awaited();
        let output = self.wait(interrupt, self.runtime.spawn_blocking(|| awaited.run(work)))?;
        let output = output.map_err(|it| error!(Internal, "A computation has failed: {it}"))?;
        Ok(output.expect("the waiter is alive"))
    }

    pub(crate) fn timestamp(&self) -> Result<Timestamp> {
        Ok(self.block_on(self.txns.timestamp())?)
    }

    /// Checks that the scheduler and a store answer.
    pub(crate) async fn probe(&self) -> client::Result<()> {
        self.txns.snapshot(self.txns.timestamp().await?).get(catalog::VERSION_KEY).await.map(drop)
    }

    /// Waits for a time, unless it is interrupted or the client leaves.
    pub(crate) fn sleep(&self, time: Duration, interrupt: &Interrupt) -> Result<()> {
        interrupt.block_for_client(&self.runtime, async { tokio::time::sleep(time).await })
    }

    /// Runs one writing statement as a transaction, and repeats it after conflicts.
    ///
    /// An optimistic attempt saves the round trips for locks. It does not wait for others: later attempts are
    /// pessimistic, so they queue for contended rows.
    pub(crate) fn transact<T>(
        self: &Arc<Store>,
        options: &TxnOptions,
        mut body: impl FnMut(&mut Txn) -> Result<T>,
    ) -> Result<T> {
        let mut attempts = 0;
        loop {
            let mut txn = Txn::begin(self, options.for_attempt(attempts))?;
            let is_optimistic = txn.options.is_optimistic;
            attempts += 1;
            match txn.write(&mut body).and_then(|value| txn.commit_statement().map(|()| value)) {
                Err(error) if error.is_conflict() && attempts < ATTEMPTS_MAX => {}
                Err(error) if error.kind == Kind::LockTimeout && is_optimistic => {}
                result => return result,
            }
        }
    }
}
