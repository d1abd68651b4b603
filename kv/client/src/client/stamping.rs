//! Requests whose timestamp [the store takes](proto::txn::stamped).
//!
//! A store shares a request to the scheduler among all its clients, so this suits a client that has few transactions to
//! share one among. It is only a shortcut: after any failure, the client takes its own timestamps for a while.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::txn::stamped::{Stamped, Unstamped};
use tokio::time::Instant;

use super::{Client, error};
use crate::error::{Cause, Error, Result};

/// Number of open transactions from which the client takes its own timestamps.
const CROWD: usize = 8;

/// Maximum number of keys. A larger request gains little, and may outlast its single attempt.
const KEYS_MAX: usize = 256;

/// Time without the shortcut after a failure. The store may be of an earlier release, or cut off from the scheduler.
const PAUSE: Duration = Duration::from_secs(10);

/// The end of the pause after a failure.
#[derive(Default)]
pub(super) struct StampingPause(Mutex<Option<Instant>>);

impl Client {
    /// Returns the store that should take the timestamp of a request: the one that leads all its keys.
    pub(crate) fn stamping_store(&self, request: &Unstamped) -> Option<Arc<str>> {
        let is_paused = self.inner.stamping_pause.0.lock().is_some_and(|end| Instant::now() < end);
        if is_paused || self.inner.open.len() >= CROWD || request.keys().count() > KEYS_MAX {
            return None;
        }
        let mut leaders = request.keys().map(|key| self.leader_of(key));
        let first = leaders.next()??;
        leaders.all(|it| it.as_ref() == Some(&first)).then_some(first)
    }

    /// Sends a request to that store, once.
    pub(crate) async fn call_unstamped(&self, store: &str, request: &Unstamped) -> Result<Stamped> {
        let timeout = self.inner.options.attempt_timeout.min(self.timeout());
        let (server, deadline) = (self.inner.servers.at(store), Instant::now() + timeout);
        let cause = || Cause::Deadline { timeout };
        let attempt = async {
            let connection = tokio::time::timeout_at(deadline, self.inner.connection(&server))
                .await
                .map_err(|_| Error::Unfinished { cause: cause() })??;
            if !self.inner.is_own_cluster(&connection) {
                return Err(Error::Invalid(format!("{store} names another cluster, or none")));
            }
            let call = async { connection.slot().await.call_unstamped(request).await };
            tokio::time::timeout_at(deadline, call)
                .await
                .map_err(|_| Error::Undetermined { cause: cause() })?
                .map_err(|failure| error(failure, store, true))
        };
        let result = attempt.await;
        match &result {
            Ok(stamped) => {
                server.count_response();
                self.inner.timestamps.note(stamped.ts);
            }
            Err(_) => *self.inner.stamping_pause.0.lock() = Some(Instant::now() + PAUSE),
        }
        result
    }
}
