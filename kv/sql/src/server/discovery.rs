//! A client that follows the scheduler's list of stores: [`Discovery`].

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use client::{Client, Cluster, Error, Pending, Result};
use foldhash::HashMap;
use parking_lot::RwLock;
use proto::scheduler::{self, StoreState};
use proto::txn::{Read, Write};
use proto::{Request, Response};
use tokio::runtime;

/// Interval at which the scheduler is asked for its stores.
const INTERVAL: Duration = Duration::from_secs(2);

/// A cluster that is known by its schedulers. A server outlives the stores that it has found at its start.
pub struct Discovery {
    scheduler: Client,
    /// The id of the cluster, whose catalog and counters the server has cached.
    cluster: u64,
    options: client::Options,
    /// The addresses of the stores, and a client of them.
    stores: RwLock<(String, Client)>,
    /// A further client for each runtime that sends requests, so that none of them changes threads.
    local: Arc<RwLock<HashMap<runtime::Id, LocalClient>>>,
}

/// Maximum number of addresses that a client takes.
const SEEDS_MAX: usize = 64;

/// The addresses of a client, and the client once it is connected.
type LocalClient = (String, Option<Client>);

impl Discovery {
    /// Connects to schedulers, whose addresses are separated by commas. Returns `None` if they have no store yet.
    ///
    /// # Errors
    /// No scheduler or no store can be reached.
    pub async fn connect(
        schedulers: &str,
        options: client::Options,
    ) -> Result<Option<Arc<Discovery>>> {
        let scheduler = Client::connect(schedulers, options.clone()).await?;
        let addresses = store_addresses(&scheduler).await?;
        if addresses.is_empty() {
            return Ok(None);
        }
        let client = Client::connect(&addresses, options.clone()).await?;
        let cluster = cluster_of(&scheduler).await?;
        let discovery = Arc::new(Discovery {
            scheduler,
            cluster,
            options,
            stores: RwLock::new((addresses, client)),
            local: Arc::default(),
        });
        tokio::spawn(follow(Arc::downgrade(&discovery)));
        Ok(Some(discovery))
    }

    /// Returns the client of the calling runtime, or the shared one until that is connected.
    fn client(&self) -> Client {
        let stores = self.stores.read();
        let (addresses, shared) = &*stores;
        let Ok(runtime) = runtime::Handle::try_current() else { return shared.clone() };
        if let Some((_, own)) = self.local.read().get(&runtime.id()).filter(|it| it.0 == *addresses)
        {
            return own.as_ref().unwrap_or(shared).clone();
        }
        let (id, local, addresses, base) =
            (runtime.id(), self.local.clone(), addresses.clone(), shared.clone());
        local.write().insert(id, (addresses.clone(), None));
        runtime.spawn(async move {
            let client = base.beside(&addresses).await;
            if client.is_err() {
                tokio::time::sleep(INTERVAL).await;
            }
            match client {
                Ok(client) => local.write().insert(id, (addresses, Some(client))),
                Err(_) => local.write().remove(&id),
            };
        });
        shared.clone()
    }

    async fn refresh(&self) -> Result<()> {
        let addresses = store_addresses(&self.scheduler).await?;
        if addresses != self.stores.read().0 && cluster_of(&self.scheduler).await? == self.cluster {
            let client = Client::connect(&addresses, self.options.clone()).await?;
            log::info!("the stores have changed"; "addresses" => &addresses);
            *self.stores.write() = (addresses, client);
        }
        Ok(())
    }
}

impl Cluster for Discovery {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        Box::pin(async move { self.client().send(request).await })
    }

    fn send_lazily(&self, step: Write) -> Pending<'_, Result<Response>> {
        Box::pin(async move { self.client().send_lazily(step).await })
    }

    fn send_with(&self, scan: Read, program: Bytes) -> Pending<'_, Result<Response>> {
        Box::pin(async move { self.client().send_with(scan, program).await })
    }

    fn clock(&self) -> Option<Duration> {
        self.scheduler.clock()
    }

    fn region_bounds(
        &self,
        range: (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Option<Vec<Bytes>> {
        self.client().region_bounds(range, reverse, limit)
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.scheduler.sleep(longest)
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        self.scheduler.spawn(task);
    }

    fn hold_versions(&self, start_ts: client::Timestamp) -> Option<client::VersionHold> {
        self.stores.read().1.hold_versions(start_ts)
    }
}

async fn cluster_of(scheduler: &Client) -> Result<u64> {
    match scheduler.scheduler(proto::scheduler::Request::Status).await? {
        proto::scheduler::Response::Status(status) => Ok(status.cluster),
        _ => Err(client::Error::Invalid("the server is no scheduler".to_owned())),
    }
}

async fn follow(discovery: Weak<Discovery>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(discovery) = discovery.upgrade() else { return };
        if let Err(error) = discovery.refresh().await {
            log::debug!("the list of stores is not refreshed"; "reason" => error.to_string());
        }
    }
}

async fn store_addresses(scheduler: &Client) -> Result<String> {
    let scheduler::Response::Stores(stores) =
        scheduler.scheduler(scheduler::Request::Stores).await?
    else {
        return Err(Error::Invalid("the server does not list the stores of a cluster".to_owned()));
    };
    Ok(seeds(stores.into_iter().filter_map(|it| Some((it.state, it.addresses.native?)))))
}

/// Returns the addresses with which a client begins. It learns those of other stores with the leaders of its keys.
fn seeds(stores: impl Iterator<Item = (StoreState, String)>) -> String {
    let mut members: Vec<_> = stores.filter(|it| it.0 != StoreState::Tombstone).collect();
    if members.len() > SEEDS_MAX {
        members.sort_by_key(|it| it.0 == StoreState::Down);
    }
    members.into_iter().take(SEEDS_MAX).map(|it| it.1).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_cluster_has_no_more_seeds_than_a_client_takes() {
        let state = |at| if at < 10 { StoreState::Down } else { StoreState::Up };
        let seeds = seeds((0..100).map(|at| (state(at), format!("store-{at}:1"))));
        assert!(seeds.starts_with("store-10:1,") && seeds.ends_with(",store-73:1"), "{seeds}");
    }
}
