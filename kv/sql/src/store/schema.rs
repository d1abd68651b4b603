//! A server's copy of the catalog, and the lease under which it is used: [`Schema`].
//!
//! A copy that was current at a timestamp may be used to read and to commit at timestamps up to [`LEASE_MS`] later; a
//! commit after that reads the definitions of its tables again ([`client::Lease`]). So once a change is older than the
//! lease, no server acts on the state before it, however slow that server is or whatever its clock says. Servers need not
//! know of each other. One that has made a [`claim`] need not wait that long.
//!
//! Statements that take no timestamp measure the lease on the server's monotonic clock, and use three quarters of it:
//! see [`Store::recent_catalog`]. Commits never rely on that.

mod claim;

use std::sync::Arc;
use std::time::Duration;

use client::{Lease, Snapshot, Timestamp, Transaction};
use parking_lot::Mutex;

use super::Store;
use crate::catalog::{self, Catalog, History, Lessee, Object, Table};
use crate::codec::range::KeyRange;
use crate::error::{Error, Result, error};
use claim::Claim;

pub(super) use claim::Committing;

/// Duration of the schema lease in milliseconds. All servers of a cluster must have the same.
pub(super) const LEASE_MS: u64 = 200;

/// The cached catalog.
#[derive(Default)]
pub(super) struct Schema {
    cached: Mutex<Cached>,
    /// Held by the session that renews the lease early.
    renewal: Mutex<()>,
    /// A time on the cluster's clock at which a lease began, or an earlier one.
    confirmed: Mutex<Option<Duration>>,
    claim: Arc<Claim>,
}

#[derive(Clone, Default)]
struct Cached {
    /// The newest known catalog, and a timestamp at which it was current.
    catalog: Arc<Catalog>,
    checked: Timestamp,
    /// The start of the lease. It lags behind `checked` while another server has a claim.
    leased: Timestamp,
}

impl Store {
    /// Returns the newest known catalog, however old it is.
    pub(crate) fn cached_catalog(&self) -> Arc<Catalog> {
        self.schema.cached.lock().catalog.clone()
    }

    /// Returns a catalog that may be used at a timestamp.
    pub(crate) fn leased_catalog(&self, ts: Timestamp) -> Result<Arc<Catalog>> {
        let Cached { catalog, leased, .. } = self.schema.cached.lock().clone();
        // Renewing early leaves commits the time to finish under the lease.
        let renewal =
            (ts > leased.after_ms(LEASE_MS / 4)).then(|| self.schema.renewal.try_lock()).flatten();
        if renewal.is_some() || ts > leased.after_ms(LEASE_MS) {
            self.catalog_at(ts).inspect(|_| self.tend_leases())
        } else {
            Ok(catalog)
        }
    }

    /// Returns the catalog with all changes so far.
    pub(crate) fn current_catalog(&self) -> Result<Arc<Catalog>> {
        let (asked, ts) = (self.cluster.clock(), self.timestamp()?);
        let catalog = self.catalog_at(ts)?;
        if self.schema.cached.lock().leased >= ts {
            let mut confirmed = self.schema.confirmed.lock();
            *confirmed = asked.max(*confirmed);
        }
        Ok(catalog)
    }

    /// Returns a catalog that has all changes whose statements have ended by now, with a timestamp at which it was
    /// current. Under load that needs no request. `None` if there is no clock or no lease, or the cluster is too slow for it.
    pub(crate) fn recent_catalog(&self) -> Result<Option<(Arc<Catalog>, Timestamp)>> {
        if !self.is_confirmed_within(1) && self.cluster.clock().is_some() {
            let renewal = self.schema.renewal.try_lock();
            if renewal.is_some() || !self.is_confirmed_within(3) {
                self.current_catalog()?;
                self.tend_leases();
            }
        }
        Ok(self.unexpired_catalog())
    }

    /// Returns the [recent](Store::recent_catalog) catalog if that takes no request. It may lack new users, databases and tables.
    pub(crate) fn unexpired_catalog(&self) -> Option<(Arc<Catalog>, Timestamp)> {
        let cached = self.is_confirmed_within(3).then(|| self.schema.cached.lock())?;
        Some((cached.catalog.clone(), cached.checked))
    }

    /// Whether the cached catalog was current less than some quarters of a lease ago.
    fn is_confirmed_within(&self, quarters: u64) -> bool {
        let times = self.cluster.clock().zip(*self.schema.confirmed.lock());
        let age = times.map(|(now, it)| now.saturating_sub(it));
        age.is_some_and(|age| age < Duration::from_millis(LEASE_MS * quarters / 4))
    }

    /// Whether a catalog is still [recent](Store::recent_catalog).
    pub(crate) fn is_recent(&self, catalog: &Catalog) -> Result<bool> {
        Ok(self.recent_catalog()?.is_some_and(|(recent, _)| recent.version == catalog.version))
    }

    /// Returns the catalog as it is at a timestamp.
    pub(crate) fn catalog_at(&self, ts: Timestamp) -> Result<Arc<Catalog>> {
        let snapshot = self.txns.snapshot(ts);
        let keys = [catalog::VERSION_KEY, catalog::WRITER_KEY];
        let mut values = self.block_on(snapshot.batch_get(keys))?.into_iter();
        let version = catalog::decode_counter(values.next().flatten())?;
        self.write_lease.note(values.next().flatten(), ts);
        let mut catalog = self.cached_catalog();
        if catalog.version != version {
            // A restore writes the rows of a new table without regard to the write lease.
            self.cache.own.distrust(ts);
            catalog = Arc::new(self.read_catalog(&snapshot, version, &catalog)?);
        }
        let leased = self.schema.claim.of_another(&catalog).map_or(ts, |since| since.min(ts));
        let mut cached = self.schema.cached.lock();
        if cached.checked < ts {
            *cached =
                Cached { catalog: catalog.clone(), checked: ts, leased: leased.max(cached.leased) };
        }
        Ok(catalog)
    }

    /// Reads the catalog of a snapshot: only the objects that have changed since a known one, if its history names them.
    fn read_catalog(&self, snapshot: &Snapshot, version: u64, known: &Catalog) -> Result<Catalog> {
        let history = History::decode(self.block_on(snapshot.get(catalog::HISTORY_KEY))?, version);
        if let Some(keys) = history.keys_since(&known.history) {
            let values = self.block_on(snapshot.batch_get(keys.iter().cloned()))?;
            return known.patched((version, history), keys.into_iter().zip(values).collect());
        }
        let KeyRange { start, end } = KeyRange::with_prefix(catalog::OBJECT_PREFIX.into());
        let pairs = self.block_on(snapshot.scan(start, Some(end.into()), usize::MAX))?;
        Catalog::decode((version, history), pairs.into_iter().map(|it| it.1), known)
    }

    /// Returns the lease under which a transaction commits its writes to some tables.
    pub(super) fn lease_for(
        &self,
        txn: &mut Transaction,
        tables: &[Arc<Table>],
    ) -> Result<(Lease, Committing)> {
        let cached = self.schema.cached.lock();
        if let Some(table) = tables.iter().find(|it| !cached.catalog.is_current(it)) {
            return Err(schema_changed(table));
        }
        // Under the lock, so that whoever caches a newer catalog finds the commit counted.
        let (committing, read_ts) =
            (self.schema.claim.begin_commit(txn, &cached.catalog), cached.leased);
        drop(cached);
        let pairs = tables.iter().map(|it| (Object::Table(it.clone()).key(), it.stored.clone()));
        Ok((Lease { pairs: pairs.collect(), read_ts, duration_ms: LEASE_MS }, committing))
    }

    /// Returns the lessee that a change of a catalog at a new timestamp must leave: this server, if the cluster allows it.
    pub(crate) fn claim_lease(&self, catalog: &Catalog, ts: Timestamp) -> Option<Lessee> {
        catalog.lessee.map(|lessee| self.schema.claim.keep_or_make(lessee, ts))
    }

    /// Waits until every server must act on the changes of the catalog so far. `lessee` is what the caller's own change has
    /// left, if it needs to wait for no later one.
    pub(crate) fn outlast_leases(&self, lessee: Option<Lessee>) -> Result<()> {
        let (claim, wait) = (&self.schema.claim, self.schema.claim.begin_wait(lessee));
        let mut now = self.timestamp()?;
        let version = claim
            .is_exclusive(wait)
            .then(|| self.catalog_at(now))
            .transpose()?
            .map(|it| it.version);
        let (end, mut pause_ms) = (now.after_ms(LEASE_MS), version.map_or(u64::MAX, |_| 2));
        while now <= end {
            if version.is_some_and(|it| claim.has_drained(wait, it)) {
                return Ok(());
            }
            let pause = Duration::from_millis(pause_ms.min(now.ms_until(end) + 5));
            self.block_on(async { self.cluster.sleep(pause).await });
            (now, pause_ms) = (self.timestamp()?, pause_ms.saturating_mul(2));
        }
        claim.outlasted(wait);
        Ok(())
    }

    /// Returns a timestamp from which all servers know that an object is in the catalog; `None` if it is not.
    pub(crate) fn known_since(&self, object: &Object) -> Result<Option<Timestamp>> {
        let versions = self.block_on(self.txns.versions(object.key()))?.versions;
        let added = versions.iter().find(|it| it.value.is_some());
        Ok(added.map(|it| it.commit_ts.after_ms(LEASE_MS + 1)))
    }

    /// Asks for schema leases again if another server has claimed them, and tends the write lease. Both go on in the background.
    fn tend_leases(&self) {
        let catalog = self.cached_catalog();
        if let Some(revocation) = self.schema.claim.revocation(&catalog, &self.cluster) {
            self.spawn(revocation);
        }
        // Servers of version 0.1.0 would not respect it.
        if let Some(change) = catalog.lessee.and_then(|_| self.write_lease.tend()) {
            self.spawn(change);
        }
    }
}

pub(super) fn schema_changed(table: &Table) -> Error {
    error!(
        SchemaChanged,
        "The definition of '{}' has changed; try restarting transaction", table.name
    )
}
