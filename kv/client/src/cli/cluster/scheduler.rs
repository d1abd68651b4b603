//! Requests to the scheduler of a local cluster.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use proto::scheduler::{Request, Response, StoreInfo, StoreState};
use tinykv_client::{Client, Error, Options};

use super::LOOK;

/// Maximum wait for new replicas.
const PATIENCE: Duration = Duration::from_secs(30);

/// Connects to the scheduler and waits until it leads: right after startup it is still loading its state.
pub(super) async fn connect(address: &str) -> anyhow::Result<Client> {
    let silent = "the scheduler does not answer: see `tinykv cluster status`";
    let client = Client::connect(address, Options::default()).await.context(silent)?;
    while let Err(error) = client.scheduler(Request::Status).await {
        ensure!(matches!(error, Error::Redirect { .. }), "{silent}: {error}");
        tokio::time::sleep(LOOK).await;
    }
    Ok(client)
}

/// Sends a request that has no result.
pub(super) async fn order(client: &Client, request: Request) -> anyhow::Result<()> {
    match client.scheduler(request).await? {
        Response::Done => Ok(()),
        _ => bail!("the scheduler answered another request"),
    }
}

pub(super) async fn stores(client: &Client) -> anyhow::Result<Vec<StoreInfo>> {
    match client.scheduler(Request::Stores).await? {
        Response::Stores(stores) => Ok(stores),
        _ => bail!("the scheduler answered another request"),
    }
}

/// Returns the stores that were drained, and never come back.
pub(super) async fn removed_stores(client: &Client) -> anyhow::Result<Vec<u64>> {
    let stores = stores(client).await?.into_iter();
    Ok(stores.filter(|it| it.state == StoreState::Tombstone).map(|it| it.store.0).collect())
}

/// Waits until every region is fully replicated, with a timeout, since a store may be down.
pub(super) async fn wait_copies(client: &Client) {
    let copied = async {
        while let Ok(Response::Status(status)) = client.scheduler(Request::Status).await {
            if status.regions > 0 && status.missing_peers == 0 {
                return;
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    let _ = tokio::time::timeout(PATIENCE, copied).await;
}
