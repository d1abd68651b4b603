//! A client that follows the scheduler's list of stores: [`Discovery`].

use std::sync::{Arc, Weak};
use std::time::Duration;

use client::{Client, Cluster, Error, Pending, Result};
use parking_lot::RwLock;
use proto::scheduler::{self, StoreState};
use proto::{Request, Response};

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
}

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
        });
        tokio::spawn(follow(Arc::downgrade(&discovery)));
        Ok(Some(discovery))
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
        let client = self.stores.read().1.clone();
        Box::pin(async move { client.send(request).await })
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
    let members = stores.into_iter().filter(|it| it.state != StoreState::Tombstone);
    Ok(members.filter_map(|it| it.addresses.native).collect::<Vec<_>>().join(","))
}
