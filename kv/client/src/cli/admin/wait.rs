//! `tinykv admin --wait`: follows a drain or an operator to its end.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use proto::monitor::Health;
use proto::peer::StoreId;
use proto::scheduler::{OperatorEnd, Request, Response, StoreState};
use tinykv_client::Client;

use super::queries::{causes, health};
use crate::cli::output::complain;
use crate::cli::progress;

/// Interval between two polls.
const POLL: Duration = Duration::from_millis(200);

/// Time without progress after which the health of the cluster is shown.
const STALL: Duration = Duration::from_secs(30);

/// Runs a wait for at most `limit`.
pub(super) async fn within(
    limit: Option<Duration>,
    wait: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let ended = tokio::time::timeout(limit.unwrap_or(Duration::MAX), wait).await;
    ended
        .ok()
        .context("not done within --timeout; the scheduler goes on: see `tinykv admin operators`")?
}

/// Waits until a store is a tombstone.
pub(super) async fn drained(client: &Client, store: StoreId) -> anyhow::Result<()> {
    let (bar, mut total) = (progress::bar(Some(0), "replicas moved"), 0);
    let mut progress = (u64::MAX, Instant::now());
    loop {
        let Response::Stores(stores) = client.scheduler(Request::Stores).await? else {
            bail!("the scheduler answered another request");
        };
        let Some(info) = stores.iter().find(|it| it.store == store) else { return Ok(()) };
        match info.state {
            StoreState::Tombstone => return Ok(()),
            state => ensure!(state == StoreState::Offline, "the drain of store {store} was undone"),
        }
        total = info.regions.max(total);
        bar.set_length(total);
        bar.set_position(total - info.regions);
        if progress.0 != info.regions {
            progress = (info.regions, Instant::now());
        } else if progress.1.elapsed() >= STALL {
            progress.1 = Instant::now();
            let Health { verdict, summary, .. } = health(client).await?.unwrap_or_default();
            let left = info.regions;
            bar.suspend(|| complain(&format!("{left} replicas are left; {verdict}: {summary}")));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Returns the scheduler's generation, within which the ids of operators are unique.
pub(super) async fn generation(client: &Client) -> anyhow::Result<u64> {
    match client.scheduler(Request::Status).await? {
        Response::Status(status) => Ok(status.generation),
        _ => bail!("the scheduler answered another request"),
    }
}

/// Waits until an operator is done, and fails with the reason if it ends otherwise.
pub(super) async fn operated(client: &Client, id: u64, began_in: u64) -> anyhow::Result<()> {
    let bar = progress::bar(Some(1), "steps");
    loop {
        let Response::Operators(operators) = client.scheduler(Request::Operators).await? else {
            bail!("the scheduler answered another request");
        };
        let is_same = generation(client).await? == began_in;
        let operator = operators.iter().find(|it| is_same && it.id == id).with_context(|| {
            format!("the scheduler no longer knows operator {id}: see `tinykv admin regions` for the outcome")
        })?;
        bar.set_length(operator.steps.len() as u64);
        bar.set_position(operator.done.into());
        match operator.end {
            None => tokio::time::sleep(POLL).await,
            Some(OperatorEnd::Done) => break,
            Some(end) => {
                let cause = causes(client).await?.remove(&id).unwrap_or_else(|| end.to_string());
                bail!("operator {id} failed: {cause}");
            }
        }
    }
    // The new parts of a split region report themselves a moment after the old one.
    for _ in 0..STALL.div_duration_f32(POLL) as u32 {
        match client.scheduler(Request::Status).await? {
            Response::Status(status) if !status.uncovered.is_empty() => {
                tokio::time::sleep(POLL).await
            }
            _ => break,
        }
    }
    Ok(())
}
