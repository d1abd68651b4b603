//! The open transactions of a client, for which the scheduler's garbage collection waits: [`OpenTransactions`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::txn::Timestamp;
use tokio::time::Instant;

/// Age from which a transaction is reported. Most end before, and cost no request.
const REPORTED_FROM: Duration = Duration::from_millis(250);

/// The open transactions by their start.
#[derive(Debug, Default)]
pub(crate) struct OpenTransactions(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    since: BTreeMap<Timestamp, Instant>,
    /// Whether a task reports them.
    is_reported: bool,
}

/// Keeps the versions that a transaction reads from garbage collection, until it is dropped.
#[derive(Debug)]
pub struct VersionHold {
    open: Arc<OpenTransactions>,
    start_ts: Timestamp,
}

impl OpenTransactions {
    /// Adds a transaction. Also returns whether the caller must start the task that reports them.
    pub(crate) fn add(self: &Arc<Self>, start_ts: Timestamp) -> (VersionHold, bool) {
        let mut state = self.0.lock();
        state.since.insert(start_ts, Instant::now());
        let must_report = !std::mem::replace(&mut state.is_reported, true);
        (VersionHold { open: Arc::clone(self), start_ts }, must_report)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().since.len()
    }

    /// Stops reporting a transaction for which the scheduler no longer waits.
    pub(crate) fn forget(&self, start_ts: Timestamp) {
        self.0.lock().since.remove(&start_ts);
    }

    /// Returns the start of the oldest one, and whether it is old enough to be reported. After `None` the reporting task
    /// must end.
    pub(crate) fn oldest(&self) -> Option<(Timestamp, bool)> {
        let mut state = self.0.lock();
        state.is_reported = !state.since.is_empty();
        state.since.first_key_value().map(|(ts, since)| (*ts, since.elapsed() >= REPORTED_FROM))
    }
}

impl Drop for VersionHold {
    fn drop(&mut self) {
        self.open.forget(self.start_ts);
    }
}
