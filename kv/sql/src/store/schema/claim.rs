//! A server's claim to be the only one with a schema lease: [`Claim`].
//!
//! Migrations and test suites change the schema hundreds of times, mostly while no other server is busy. So a change also
//! writes a claim into the catalog, after which other servers take no new lease:
//!
//! ```text
//!  claimant   change, claim ── a whole lease ── change ─ change ─ change ────────── change, claim ── a whole lease
//!  another    lease runs out ...........        reads the catalog for a statement, revokes ── lease
//! ```
//!
//! Once the first wait has outlasted all other leases, the claim is *exclusive*. While the catalog has it, a change only
//! updates the claimant's own copy, and waits for its commits that use an older one. A commit with an unknown outcome may
//! still arrive, so the next change after it waits for a whole lease again.
//!
//! A server without a lease works all the same, but reads the catalog for each statement and commit. It revokes the claim
//! at its first one, without asking the claimant, which may be dead.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use client::{Cluster, Timestamp, Transaction, Transactions};
use parking_lot::Mutex;

use crate::catalog::{self, Catalog, History, Lessee, Object};
use crate::error::{Error, Result};

/// Pause after a revocation that the cluster has not executed, as when its disks are full.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The key of the lessee, and its value without a claim.
static UNCLAIMED: LazyLock<(Bytes, Bytes)> = LazyLock::new(|| {
    let object = Object::Lessee(Lessee::Any);
    (object.key(), object.encode())
});

/// The last claim of a server, and its commits in flight.
#[derive(Default)]
pub(super) struct Claim {
    state: Mutex<State>,
    /// Held during a revocation.
    revoking: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    /// The claim, and its stored form.
    own: Option<(Lessee, Bytes)>,
    /// The last wait that has taken a whole lease under a claim.
    outlasted: Option<Wait>,
    /// The number of commits in flight, by the version of their catalog.
    commits: BTreeMap<u64, usize>,
    /// The number of commits that have ended with an unknown outcome.
    unknown: u64,
}

/// The conditions under which a wait for leases has begun.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Wait {
    lessee: Option<Lessee>,
    unknown: u64,
}

/// A commit in flight. If it is dropped without [`Committing::end`], its outcome is unknown.
pub(in crate::store) struct Committing {
    claim: Arc<Claim>,
    version: u64,
    is_known: bool,
}

impl Claim {
    /// Returns the timestamp of a catalog's claim, if that is another server's.
    pub(super) fn of_another(&self, catalog: &Catalog) -> Option<Timestamp> {
        let Some(lessee @ Lessee::Claimant(since)) = catalog.lessee else { return None };
        self.state.lock().stored(lessee).is_none().then_some(since)
    }

    /// Returns the present lessee if it is this server, or else a new claim. No other server has the timestamp.
    pub(super) fn keep_or_make(&self, present: Lessee, ts: Timestamp) -> Lessee {
        let (mut state, new) = (self.state.lock(), Lessee::Claimant(ts));
        if state.stored(present).is_some() {
            return present;
        }
        state.own = Some((new, Object::Lessee(new).encode()));
        new
    }

    pub(super) fn begin_wait(&self, lessee: Option<Lessee>) -> Wait {
        Wait { lessee, unknown: self.state.lock().unknown }
    }

    /// Whether the wait's claim had outlasted all other leases, and all commits with an unknown outcome, when it began.
    pub(super) fn is_exclusive(&self, wait: Wait) -> bool {
        self.state.lock().outlasted == Some(wait)
    }

    /// Whether all commits that use a catalog before a version have ended, with known outcomes since the wait began.
    pub(super) fn has_drained(&self, wait: Wait, version: u64) -> bool {
        let state = self.state.lock();
        state.unknown == wait.unknown && state.commits.range(..version).next().is_none()
    }

    /// Records that a wait has taken a whole lease.
    pub(super) fn outlasted(&self, wait: Wait) {
        if wait.lessee.is_some() {
            self.state.lock().outlasted = Some(wait);
        }
    }

    /// Counts a commit under a catalog, and keeps it from extending its lease against another server's claim.
    pub(super) fn begin_commit(
        self: &Arc<Claim>,
        txn: &mut Transaction,
        catalog: &Catalog,
    ) -> Committing {
        let (mut state, (key, unclaimed)) = (self.state.lock(), &*UNCLAIMED);
        if let Some(lessee) = catalog.lessee {
            let value = state.stored(lessee).unwrap_or(unclaimed).clone();
            txn.extend_lease_only_if(key.clone(), value);
        }
        *state.commits.entry(catalog.version).or_default() += 1;
        Committing { claim: Arc::clone(self), version: catalog.version, is_known: false }
    }

    /// Returns the task that revokes a catalog's claim, unless that is this server's or is being revoked.
    pub(super) fn revocation(
        &self,
        catalog: &Catalog,
        cluster: &Arc<dyn Cluster>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        self.of_another(catalog)?;
        let (revoking, cluster) =
            (Arc::clone(&self.revoking).try_lock_owned().ok()?, Arc::clone(cluster));
        Some(async move {
            // After a conflict with a change, the next statement tries again.
            if revoke(Transactions::new(Arc::clone(&cluster)))
                .await
                .is_err_and(|it| !it.is_conflict())
            {
                cluster.sleep(RETRY_PAUSE).await;
            }
            drop(revoking);
        })
    }
}

impl State {
    /// Returns the stored form of a lessee, if it is this server.
    fn stored(&self, lessee: Lessee) -> Option<&Bytes> {
        self.own.as_ref().filter(|it| it.0 == lessee).map(|it| &it.1)
    }
}

impl Committing {
    pub(in crate::store) fn end(mut self, outcome: &Result<()>) {
        self.is_known = !outcome.as_ref().is_err_and(Error::is_undetermined);
    }
}

impl Drop for Committing {
    fn drop(&mut self) {
        let mut state = self.claim.state.lock();
        state.unknown += u64::from(!self.is_known);
        state.commits.entry(self.version).and_modify(|count| *count -= 1);
        state.commits.retain(|_, count| *count > 0);
    }
}

/// Removes the claim from the catalog. Like every change, it raises the version.
async fn revoke(txns: Transactions) -> Result<()> {
    let (mut txn, (key, unclaimed)) =
        (txns.begin_with(client::TxnOptions::default()).await?, &*UNCLAIMED);
    if txn.get(key.clone()).await?.is_some_and(|it| it != unclaimed) {
        let version = catalog::decode_counter(txn.get(catalog::VERSION_KEY).await?)?;
        let history = History::decode(txn.get(catalog::HISTORY_KEY).await?, version);
        let history = history.extended(version + 1, txn.start_ts(), [key.clone()].into());
        txn.put(catalog::HISTORY_KEY, history);
        txn.put(catalog::VERSION_KEY, (version + 1).to_string());
        txn.put(key.clone(), unclaimed.clone());
    }
    Ok(txn.commit().await.map(drop)?)
}
