//! Queries to a scheduler, which may be of a release without the monitoring API.

use std::collections::BTreeMap;

use anyhow::bail;
use proto::ErrorCode;
use proto::monitor::{Health, Query, Report};
use tinykv_client::{Client, Error};

/// Sends a query; `None` if the scheduler is of a release that does not know it.
async fn query(client: &Client, query: &Query) -> anyhow::Result<Option<Report>> {
    match client.query(query).await {
        Err(Error::Rejected(error)) if error.code == ErrorCode::Unsupported => Ok(None),
        report => Ok(Some(report?)),
    }
}

/// Returns the health of the cluster; `None` if the scheduler is of a release that does not compute it.
pub(super) async fn health(client: &Client) -> anyhow::Result<Option<Health>> {
    match query(client, &Query::Health).await? {
        Some(Report::Health(health)) => Ok(Some(*health)),
        Some(_) => bail!("the scheduler answered another request"),
        None => Ok(None),
    }
}

/// Returns the causes of failed operators by id; none from a scheduler of an earlier release.
pub(super) async fn causes(client: &Client) -> anyhow::Result<BTreeMap<u64, String>> {
    Ok(match query(client, &Query::Causes).await? {
        Some(Report::Causes(causes)) => causes,
        _ => BTreeMap::new(),
    })
}
