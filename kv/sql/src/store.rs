//! The cluster as sessions use it: [`Store`], and transactions made of statements: [`Txn`].
//!
//! A session waits here, as a [fiber] or on a thread of its own, while a runtime does the IO.
//!
//! # The schema lease
//!
//! A server caches the catalog. A copy that was current at a timestamp may be used to read and to commit at
//! timestamps up to [`LEASE_MS`] later; a commit after that reads the definitions of its tables again
//! ([`client::Lease`]). So once a change is older than the lease, no server acts on the state before it, however
//! slow that server is or whatever its clock says. Servers need not know of each other.
//!
//! Statements that take no timestamp measure the lease on the server's monotonic clock, and use three quarters of it:
//! see [`Store::recent_catalog`]. Commits never rely on that.

mod buffer;
mod commit;
mod counter;
mod cursor;
mod guard;
mod interrupt;
mod local;
mod named_locks;
pub(crate) mod rows;
mod statistics;
mod turns;
mod txn;

use std::sync::Arc;
use std::time::Duration;

use client::{Cluster, Timestamp, Transactions};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::catalog::{self, Catalog};
use crate::codec::range::KeyRange;
use crate::error::{Kind, Result, error};
use crate::fiber;
use crate::spill::TempSpace;

pub(crate) use commit::Outcome;
pub(crate) use cursor::Cursor;
pub(crate) use interrupt::Interrupt;
pub(crate) use local::LocalRows;
pub(crate) use named_locks::NamedLocks;
pub(crate) use txn::{Isolation, Txn, TxnOptions};

/// Duration of the schema lease in milliseconds. All servers of a cluster must have the same.
const LEASE_MS: u64 = 200;

/// Maximum number of attempts of a transaction that is retried automatically.
const ATTEMPTS_MAX: usize = 16;

/// A server's access to the cluster.
pub(crate) struct Store {
    cluster: Arc<dyn Cluster>,
    txns: Transactions,
    runtime: Handle,
    /// The newest known catalog, and a timestamp at which it was current.
    schema: Mutex<(Arc<Catalog>, Timestamp)>,
    /// Held by the session that renews the lease early.
    renewal: Mutex<()>,
    /// A time on the cluster's clock before which `schema` has missed no change.
    confirmed: Mutex<Option<Duration>>,
    counters: counter::Batches,
    stripes: Arc<guard::Stripes>,
    /// The keys that autocommit statements are writing.
    turns: Arc<turns::Turns<Box<txn::Group>>>,
    /// The rows that sessions have locked with `SKIP LOCKED`, which the others skip without a request.
    picks: Arc<turns::Turns<()>>,
    pub(crate) statistics: statistics::Known,
    pub(crate) temp: Arc<TempSpace>,
}

impl Store {
    pub(crate) fn new(cluster: Arc<dyn Cluster>, runtime: Handle) -> Store {
        let txns = Transactions::new(cluster.clone());
        Store {
            cluster,
            txns,
            runtime,
            schema: Mutex::default(),
            renewal: Mutex::default(),
            confirmed: Mutex::default(),
            counters: Mutex::default(),
            stripes: Arc::default(),
            turns: Arc::default(),
            picks: Arc::default(),
            statistics: statistics::Known::default(),
            temp: Arc::default(),
        }
    }

    /// Waits for a future, whatever interrupts the session.
    pub(crate) fn block_on<F: Future>(&self, future: F) -> F::Output {
        fiber::wait(&self.runtime, future)
    }

    /// Runs a task in the background.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let _runtime = Handle::try_current().is_err().then(|| self.runtime.enter());
        self.cluster.spawn(Box::pin(task));
    }

    /// Runs a long computation on another thread, so that the session can be interrupted, and others go on.
    pub(crate) fn compute<T: Send + 'static>(
        &self,
        interrupt: &Interrupt,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let output = interrupt.block_on(&self.runtime, self.runtime.spawn_blocking(work))?;
        output.map_err(|failure| error!(Internal, "A computation has failed: {failure}"))
    }

    pub(crate) fn timestamp(&self) -> Result<Timestamp> {
        Ok(self.block_on(self.txns.timestamp())?)
    }

    /// Checks that the scheduler and a store answer.
    pub(crate) async fn probe(&self) -> client::Result<()> {
        self.txns.snapshot(self.txns.timestamp().await?).get(catalog::VERSION_KEY).await.map(drop)
    }

    /// Returns the newest known catalog, however old it is.
    pub(crate) fn cached_catalog(&self) -> Arc<Catalog> {
        self.schema.lock().0.clone()
    }

    /// Returns a catalog whose lease covers a timestamp.
    pub(crate) fn leased_catalog(&self, ts: Timestamp) -> Result<Arc<Catalog>> {
        let (catalog, checked) = self.schema.lock().clone();
        // Renewing early leaves commits the time to finish under the lease.
        let renewal =
            (ts > checked.after_ms(LEASE_MS / 4)).then(|| self.renewal.try_lock()).flatten();
        if renewal.is_some() || ts > checked.after_ms(LEASE_MS) {
            self.catalog_at(ts)
        } else {
            Ok(catalog)
        }
    }

    /// Returns the catalog with all changes so far.
    pub(crate) fn current_catalog(&self) -> Result<Arc<Catalog>> {
        let asked = self.cluster.clock();
        let catalog = self.catalog_at(self.timestamp()?)?;
        let mut confirmed = self.confirmed.lock();
        *confirmed = asked.max(*confirmed);
        Ok(catalog)
    }

    /// Returns a catalog that has all changes whose statements have ended by now, with a timestamp at which it was
    /// current. Under load that needs no request. `None` if there is no clock, or the cluster is too slow for it.
    pub(crate) fn recent_catalog(&self) -> Result<Option<(Arc<Catalog>, Timestamp)>> {
        let is_within = |quarters: u64| {
            let age = self
                .cluster
                .clock()
                .zip(*self.confirmed.lock())
                .map(|(now, it)| now.saturating_sub(it));
            age.is_some_and(|age| age < Duration::from_millis(LEASE_MS * quarters / 4))
        };
        if !is_within(1) && self.cluster.clock().is_some() {
            let renewal = self.renewal.try_lock();
            if renewal.is_some() || !is_within(3) {
                self.current_catalog()?;
            }
        }
        Ok(is_within(3).then(|| self.schema.lock().clone()))
    }

    /// Whether a catalog is still [recent](Store::recent_catalog).
    pub(crate) fn is_recent(&self, catalog: &Catalog) -> Result<bool> {
        Ok(self.recent_catalog()?.is_some_and(|(recent, _)| recent.version == catalog.version))
    }

    /// Returns the catalog as it is at a timestamp.
    pub(crate) fn catalog_at(&self, ts: Timestamp) -> Result<Arc<Catalog>> {
        let snapshot = self.txns.snapshot(ts);
        let version = catalog::decode_counter(self.block_on(snapshot.get(catalog::VERSION_KEY))?)?;
        let mut catalog = self.cached_catalog();
        if catalog.version != version {
            let KeyRange { start, end } = KeyRange::with_prefix(catalog::OBJECT_PREFIX.into());
            let pairs = self.block_on(snapshot.scan(start, Some(end.into()), usize::MAX))?;
            catalog =
                Arc::new(Catalog::decode(version, pairs.into_iter().map(|it| it.1), &catalog)?);
        }
        let mut schema = self.schema.lock();
        if schema.1 < ts {
            *schema = (catalog.clone(), ts);
        }
        Ok(catalog)
    }

    /// Waits until every server must act on the changes of the catalog so far.
    pub(crate) fn outlast_leases(&self) -> Result<()> {
        let mut now = self.timestamp()?;
        let end = now.after_ms(LEASE_MS);
        while now <= end {
            self.block_on(async {
                self.cluster.sleep(Duration::from_millis(now.ms_until(end) + 5)).await
            });
            now = self.timestamp()?;
        }
        Ok(())
    }

    /// Waits for a time, unless interrupted.
    pub(crate) fn sleep(&self, time: Duration, interrupt: &Interrupt) -> Result<()> {
        interrupt.block_on(&self.runtime, async { tokio::time::sleep(time).await })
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
