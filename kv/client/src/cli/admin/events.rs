//! `tinykv admin events`: the events of all processes of a cluster, on one timeline.

use std::io::Write;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::bail;
use clap::builder::PossibleValuesParser;
use proto::admin::Event;
use proto::scheduler::{Request, Response, StoreState};
use serde_json::json;
use tinykv_client::{AdminRequest, AdminResponse, Client, Options};
use tokio::task::JoinSet;

use super::placement::{self, Answer};
use crate::cli::Global;

const KINDS: [&str; 9] =
    ["election", "split", "merge", "move", "store", "disk", "clock", "damage", "other"];

/// The last time that RFC 3339 can express, in milliseconds since the epoch.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

#[derive(clap::Args)]
pub(super) struct Events {
    /// Only those of the server that is asked
    #[arg(long)]
    local: bool,
    /// Only those of these kinds
    #[arg(long, value_delimiter = ',', value_parser = PossibleValuesParser::new(KINDS))]
    kind: Vec<String>,
    /// Only those of this region
    #[arg(long)]
    region: Option<u64>,
    /// How many of the newest
    #[arg(long, default_value_t = 50, value_name = "COUNT")]
    limit: usize,
}

impl Events {
    pub(super) async fn run(&self, global: &Global) -> anyhow::Result<Answer> {
        // Asked first, so that a wrong address or a missing permission is an error.
        let own = fetch(&global.addr, global.options()).await?;
        let sources = if self.local { Vec::new() } else { sources(global).await? };
        let mut events = match sources.is_empty() {
            true => own.into_iter().map(|event| (global.addr.clone(), event)).collect(),
            false => gather(sources, global).await,
        };
        events.retain(|(_, event)| {
            let has_kind =
                self.kind.is_empty() || self.kind.iter().any(|it| json!(event.kind) == *it);
            has_kind && self.region.is_none_or(|region| event.region == Some(region))
        });
        let rows =
            events[events.len().saturating_sub(self.limit)..].iter().map(|(source, event)| {
                let time = UNIX_EPOCH + Duration::from_millis(event.time_ms.min(TIME_MS_MAX));
                json!({
                    "time": humantime::format_rfc3339_millis(time).to_string(),
                    "source": source,
                    "kind": event.kind,
                    "region": event.region,
                    "message": event.message,
                })
            });
        Ok((rows.collect(), &["time", "source", "kind", "region", "message"]))
    }
}

/// Returns the names and addresses of the processes of the cluster; none if the server knows no others.
async fn sources(global: &Global) -> anyhow::Result<Vec<(String, String)>> {
    let client = global.connect().await?;
    let mut stores = Vec::new();
    if let Ok(Some(scheduler)) = placement::scheduler(global).await
        && let Ok(Response::Stores(all)) = scheduler.scheduler(Request::Stores).await
    {
        let present = all.into_iter().filter(|it| it.state != StoreState::Tombstone);
        stores.extend(present.map(|it| (it.store.0, it.addresses.native)));
    } else if let Ok(AdminResponse::Stores(known)) = client.admin(AdminRequest::Stores).await {
        stores.extend(known.into_iter().map(|it| (it.id, it.native_address)));
    }
    let mut sources: Vec<_> =
        stores.into_iter().filter_map(|(id, at)| Some((format!("store {id}"), at?))).collect();
    if let Ok(AdminResponse::Schedulers(addresses)) = client.admin(AdminRequest::Schedulers).await {
        sources.extend(addresses.into_iter().map(|at| (format!("scheduler {at}"), at)));
    }
    Ok(sources)
}

/// Asks all sources at once, and sorts their events by time. A source that is down is reported and left out.
async fn gather(sources: Vec<(String, String)>, global: &Global) -> Vec<(String, Event)> {
    let requests = sources.into_iter().map(|(name, address)| {
        let options = Options { retries: 0, ..global.options() };
        async move { (name, fetch(&address, options).await) }
    });
    let mut all = Vec::new();
    for (name, answer) in requests.collect::<JoinSet<_>>().join_all().await {
        match answer {
            Ok(events) => all.extend(events.into_iter().map(|event| (name.clone(), event))),
            Err(error) => drop(writeln!(std::io::stderr(), "{name} is left out: {error:#}")),
        }
    }
    all.sort_by_cached_key(|(name, event)| (event.time_ms, name.clone()));
    all
}

async fn fetch(address: &str, options: Options) -> anyhow::Result<Vec<Event>> {
    match Client::connect(address, options).await?.admin(AdminRequest::Events).await? {
        AdminResponse::Events(events) => Ok(events),
        _ => bail!("{address} answered another request"),
    }
}
