//! The cluster as sessions use it: [`Store`], and transactions made of statements: [`Txn`].
//!
//! Each session has a thread, which blocks here while the client's runtime does the IO.
//!
//! # The schema lease
//!
//! A server caches the catalog. A copy that was current at a timestamp may be used to read and to commit at
//! timestamps up to [`LEASE_MS`] later; a commit after that reads the definitions of its tables again
//! ([`client::Lease`]). So once a change is older than the lease, no server acts on the state before it, however
//! slow that server is or whatever its clock says. Servers need not know of each other.

mod buffer;
mod counter;
mod cursor;
mod interrupt;
pub(crate) mod rows;
mod txn;

use std::sync::Arc;
use std::time::Duration;

use client::{Cluster, Timestamp, Transactions};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::catalog::{self, Catalog};
use crate::codec::range::KeyRange;
use crate::error::{Kind, Result};

pub(crate) use cursor::Cursor;
pub(crate) use interrupt::Interrupt;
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
    counters: counter::Batches,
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
            counters: Mutex::default(),
        }
    }

    pub(crate) fn timestamp(&self) -> Result<Timestamp> {
        Ok(self.runtime.block_on(self.txns.timestamp())?)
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
        self.catalog_at(self.timestamp()?)
    }

    /// Returns the catalog as it is at a timestamp.
    pub(crate) fn catalog_at(&self, ts: Timestamp) -> Result<Arc<Catalog>> {
        let snapshot = self.txns.snapshot(ts);
        let version =
            catalog::decode_counter(self.runtime.block_on(snapshot.get(catalog::VERSION_KEY))?)?;
        let mut catalog = self.cached_catalog();
        if catalog.version != version {
            let KeyRange { start, end } = KeyRange::with_prefix(catalog::OBJECT_PREFIX.into());
            let mut loaded = Catalog { version, ..Catalog::default() };
            for (_, object) in
                self.runtime.block_on(snapshot.scan(start, Some(end.into()), usize::MAX))?
            {
                loaded.add(object)?;
            }
            catalog = Arc::new(loaded);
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
            self.runtime.block_on(async {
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
            let is_optimistic = options.is_optimistic && attempts == 0;
            let lock_wait = if is_optimistic { Duration::ZERO } else { options.lock_wait };
            let mut txn =
                Txn::begin(self, TxnOptions { is_optimistic, lock_wait, ..options.clone() })?;
            attempts += 1;
            match txn.write(&mut body).and_then(|value| txn.commit().map(|()| value)) {
                Err(error) if error.is_conflict() && attempts < ATTEMPTS_MAX => {}
                Err(error) if error.kind == Kind::LockTimeout && is_optimistic => {}
                result => return result,
            }
        }
    }
}
