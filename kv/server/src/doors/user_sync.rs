//! The exchange of users between a process and its cluster, usually through the scheduler that leads: [`UserSync`].

use std::sync::Arc;
use std::time::Duration;

use client::Client;
use proto::monitor::{Query, Report};
use tokio::sync::Mutex;

use super::user_gossip::MemberSync;
use super::user_local::{Local, adopt};
use crate::acl::Replica;
use crate::clock::Clock;
use crate::config::Config;
use crate::drive::Mode;

/// Time that an exchange may take.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Delay after an exchange that has failed.
const PAUSE: Duration = Duration::from_millis(500);

/// The replication of one process's users.
#[derive(Debug)]
pub(crate) enum UserSync {
    Scheduled(Box<SchedulerSync>),
    Members(Box<MemberSync>),
}

/// The replication through the scheduler.
#[derive(Debug)]
pub(crate) struct SchedulerSync {
    /// Held from the choice of changes until they are acknowledged, so that they arrive in order.
    replica: Mutex<Replica>,
    watcher: u64,
    schedulers: String,
    options: client::Options,
}

impl UserSync {
    pub(crate) fn new(
        replica: Replica,
        config: &Config,
        mode: &Mode,
        clock: &Arc<Clock>,
        is_scheduler: bool,
    ) -> UserSync {
        match mode {
            Mode::Cluster(cluster) if !(config.is_scheduled() || is_scheduler) => {
                UserSync::Members(MemberSync::new(replica, cluster, Arc::clone(clock)).into())
            }
            _ => UserSync::Scheduled(SchedulerSync::new(replica, config).into()),
        }
    }

    /// Takes the users of the cluster, if a scheduler answers at once.
    pub(crate) async fn catch_up(&self, local: Local<'_>) {
        if let UserSync::Scheduled(sync) = self {
            // No list has this version, so the query does not wait for a change.
            drop(tokio::time::timeout(PAUSE, sync.watch(local, &mut None, u64::MAX)).await);
        }
    }

    /// Follows the cluster for the life of the server, and sends changes that a command could not.
    pub(crate) async fn follow(&self, local: Local<'_>) {
        match self {
            UserSync::Scheduled(sync) => sync.follow(local).await,
            UserSync::Members(sync) => sync.follow(local).await,
        }
    }

    /// Sends the changes of this process, and returns once the running processes have them.
    ///
    /// # Errors
    /// Where the changes hold for now, and why. They are sent again later.
    pub(crate) async fn push(&self, local: Local<'_>) -> Result<(), String> {
        match self {
            UserSync::Scheduled(sync) => sync.push(local).await.map_err(|reason| {
                format!("at this store, and at the others once a scheduler answers: {reason}")
            }),
            UserSync::Members(sync) => {
                sync.push(local).await.map_err(|reason| format!("at this store only: {reason}"))
            }
        }
    }
}

impl SchedulerSync {
    fn new(replica: Replica, config: &Config) -> SchedulerSync {
        let options = client::Options { timeout: TIMEOUT, ..config.client_options() };
        SchedulerSync {
            replica: Mutex::new(replica),
            watcher: rand::random(),
            schedulers: config.scheduler.0.join(","),
            options,
        }
    }

    async fn follow(&self, local: Local<'_>) {
        let mut client = None;
        loop {
            let pushed = self.push(local).await;
            let version = self.replica.lock().await.version();
            if self.watch(local, &mut client, version).await.and(pushed).is_err() {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    async fn push(&self, local: Local<'_>) -> Result<(), String> {
        self.send(local, &mut *self.replica.lock().await, false).await
    }

    async fn send(
        &self,
        local: Local<'_>,
        replica: &mut Replica,
        is_forced: bool,
    ) -> Result<(), String> {
        replica.save(local.users);
        let changes = replica.changes(local.users);
        if changes.changes.is_empty() && !is_forced {
            return Ok(());
        }
        let query = Query::ChangeUsers { watcher: self.watcher, changes: changes.clone() };
        let Report::Users(list) = self.ask(local, &mut None, query).await? else {
            return Err("the scheduler has answered another query".to_owned());
        };
        replica.acknowledge(&changes);
        adopt(local, replica, &list);
        Ok(())
    }

    async fn watch(
        &self,
        local: Local<'_>,
        client: &mut Option<Client>,
        version: u64,
    ) -> Result<(), String> {
        let before = self.replica.lock().await.version();
        let report =
            self.ask(local, client, Query::Users { watcher: self.watcher, version }).await?;
        let mut replica = self.replica.lock().await;
        match report {
            // A change of this process has brought a list that may be newer.
            _ if replica.version() != before => {}
            // The scheduler has lost its folder.
            Report::Users(list) if list.version == 0 && before > 0 => {
                self.send(local, &mut replica, true).await?
            }
            Report::Users(list) => adopt(local, &mut replica, &list),
            _ => {}
        }
        Ok(())
    }

    async fn ask(
        &self,
        local: Local<'_>,
        client: &mut Option<Client>,
        query: Query,
    ) -> Result<Report, String> {
        if let Some(scheduling) = local.scheduling {
            return scheduling.query_leader(query).await.map_err(|error| error.to_string());
        }
        let asked = async {
            let client = match client {
                Some(client) => client,
                None => {
                    client.insert(Client::connect(&self.schedulers, self.options.clone()).await?)
                }
            };
            client.query(&query).await
        };
        asked.await.map_err(|error| error.to_string())
    }
}
