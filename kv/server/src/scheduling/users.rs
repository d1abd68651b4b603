//! The users of a cluster, at the scheduler that leads: [`UserDirectory`].
//!
//! Each process keeps a query waiting here, which a change answers at once. Its next query shows that it has taken the
//! change, and the change is acknowledged when all have. So a client finds its new user at any store that is running.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::RequestError;
use proto::monitor::{Query, Report, UserChanges, UserList};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::stored::{read, save};
use crate::service::Mailbox;

/// The key of the list, which is JSON.
const KEY: Bytes = Bytes::from_static(b"users");

/// Time for which a query waits for a change. A client tries another scheduler after a second.
const HOLD: Duration = Duration::from_millis(700);

/// Time for which a change waits for the processes, and silence after which one no longer counts.
const SPREAD: Duration = Duration::from_millis(700);
const SILENCE: Duration = Duration::from_secs(2);

/// Time after which a store that does not answer fails the query.
const PATIENCE: Duration = Duration::from_secs(5);

/// Maximum size of the list in bytes.
const BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct UserDirectory {
    store: Arc<Mailbox>,
    /// Marked as changed by every change of the list.
    changed: watch::Sender<()>,
    /// The version that each process has, and the time of its last query.
    watchers: watch::Sender<BTreeMap<u64, (u64, Instant)>>,
}

impl UserDirectory {
    pub(super) fn new(store: Arc<Mailbox>) -> UserDirectory {
        UserDirectory {
            store,
            changed: watch::Sender::default(),
            watchers: watch::Sender::default(),
        }
    }

    /// Answers a query about users.
    pub(super) async fn answer(&self, query: Query) -> Result<Report, RequestError> {
        let answer = async {
            match query {
                Query::Users { watcher, version } => self.watch(watcher, version).await,
                Query::ChangeUsers { watcher, changes } => self.change(watcher, &changes).await,
                _ => Err(RequestError::lost()),
            }
        };
        timeout(PATIENCE, answer).await.unwrap_or(Err(RequestError::NoLeader))
    }

    async fn watch(&self, watcher: u64, version: u64) -> Result<Report, RequestError> {
        self.watchers.send_modify(|watchers| {
            watchers.retain(|_, (_, heard)| heard.elapsed() < SILENCE);
            watchers.insert(watcher, (version, Instant::now()));
        });
        let mut changed = self.changed.subscribe();
        let mut list = self.list().await?.1;
        if list.version == version && timeout(HOLD, changed.changed()).await.is_ok() {
            list = self.list().await?.1;
        }
        Ok(if list.version == version { Report::Done } else { Report::Users(list) })
    }

    async fn change(&self, watcher: u64, changes: &UserChanges) -> Result<Report, RequestError> {
        let list = loop {
            let (before, present) = self.list().await?;
            let list = changes.apply(&present);
            let after = serde_json::to_vec(&list).expect("its keys are strings");
            if after.len() > BYTES_MAX {
                return Err(RequestError::Refused(format!(
                    "the users would take more than {BYTES_MAX} bytes"
                )));
            }
            if save(&self.store, KEY, before, after.into()).await {
                break list;
            }
        };
        self.changed.send_replace(());
        let is_served = |(id, (version, heard)): (&u64, &(u64, Instant))| {
            *id == watcher || *version >= list.version || heard.elapsed() >= SILENCE
        };
        drop(
            timeout(SPREAD, self.watchers.subscribe().wait_for(|it| it.iter().all(is_served)))
                .await,
        );
        Ok(Report::Users(list))
    }

    /// Returns the stored value and its list.
    async fn list(&self) -> Result<(Option<Bytes>, UserList), RequestError> {
        let stored = read(&self.store, KEY).await;
        let list = stored.as_deref().map(serde_json::from_slice).transpose();
        let list = list.map_err(|error| {
            RequestError::Refused(format!("the stored users are damaged: {error}"))
        })?;
        Ok((stored, list.unwrap_or_default()))
    }
}
