//! `tinykv cluster scale`: more stores, or fewer.
//!
//! A new store joins automatically and gets its share of the data. A departing store is drained first: the scheduler
//! moves its regions to other stores. A leaderless cluster does both by committing a plan.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{bail, ensure};
use proto::peer::StoreId;
use proto::scheduler::{Request, Response, StoreInfo, StoreState};
use tinykv_client::Client;

use crate::cli::output::Output;

use super::control::{self, ClusterError};
use super::member::Member;
use super::{
    LOOK, NODES_MAX, REPLICAS, announce_departure, change, folder, remove, ring, scheduler,
};

/// Add stores to the running cluster, or remove those with the highest numbers once their data is elsewhere
#[derive(clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct Scale {
    /// Number of stores that there should be
    #[arg(value_name = "N", value_parser = clap::value_parser!(u64).range(1..=NODES_MAX))]
    count: Option<u64>,
    /// The same as N
    #[arg(long, alias = "nodes", value_name = "N", value_parser = clap::value_parser!(u64).range(1..=NODES_MAX))]
    stores: Option<u64>,
}

impl Scale {
    pub(super) async fn run(self, path: &Path, mut out: Output) -> anyhow::Result<ExitCode> {
        let members = control::ask(path, control::Request::Status)?;
        let wanted = self.count.or(self.stores).expect("one of them is required") as usize;
        let mut stores: Vec<u64> = members.iter().filter_map(|it| it.member.store()).collect();
        let leaving = stores.split_off(wanted.min(stores.len()));
        let Some(it) = members.iter().find(|it| it.member == Member::Scheduler) else {
            ensure!(folder::is_leaderless(path, stores[0]), ClusterError::Fixed);
            ring::scale(path, stores, leaving, wanted, &mut out).await?;
            return Ok(ExitCode::SUCCESS);
        };
        let client = scheduler::connect(&it.native).await?;
        for store in &stores {
            // An earlier command may have been interrupted.
            scheduler::order(&client, Request::CancelDrain { store: StoreId(*store) }).await?;
        }
        while stores.len() < wanted {
            let store = next_number(&client, path).await?;
            change(path, control::Request::Add { store }, &mut out).await?;
            stores.push(store);
        }
        set_replicas(&client, wanted).await?;
        for store in &leaving {
            scheduler::order(&client, Request::Drain { store: StoreId(*store) }).await?;
        }
        for store in leaving {
            announce_departure(store, &mut out)?;
            let is_empty =
                |it: &StoreInfo| it.store.0 == store && it.state == StoreState::Tombstone;
            while !scheduler::stores(&client).await?.iter().any(is_empty) {
                tokio::time::sleep(LOOK).await;
            }
            remove(path, store, &mut out)?;
        }
        scheduler::wait_copies(&client).await;
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the id that the scheduler will assign to the next store. Ids are never reused.
async fn next_number(client: &Client, path: &Path) -> anyhow::Result<u64> {
    let known = scheduler::stores(client).await?.into_iter().map(|it| it.store.0);
    Ok(known.chain(folder::numbers(path)?).max().unwrap_or(0) + 1)
}

/// Raises the replica count to at least [`REPLICAS`], capped at the number of stores.
async fn set_replicas(client: &Client, stores: usize) -> anyhow::Result<()> {
    let Response::Config(mut config) = client.scheduler(Request::Config).await? else {
        bail!("the scheduler answered another request");
    };
    let replicas = config.replicas.max(REPLICAS as u32).min(stores as u32);
    if config.replicas != replicas {
        config.replicas = replicas;
        scheduler::order(client, Request::Configure(config)).await?;
    }
    Ok(())
}
