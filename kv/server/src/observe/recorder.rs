//! The task that fills the console's history: a store samples itself, and a scheduler all stores.
//!
//! Every scheduler records, so that a change of their leader loses no history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::Client;
use futures_util::future::join_all;
use proto::monitor::{Query, Report, Sample};
use proto::scheduler::{Request, Response, StoreState};
use tokio::time::MissedTickBehavior;

use crate::doors::{Context, sample};
use crate::history::PERIOD;
use crate::scheduling::Scheduling;

/// Time that a store gets to answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// Records a point every period, until it is dropped.
pub(crate) async fn record(context: Arc<Context>) {
    let mut ticks = tokio::time::interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut clients = BTreeMap::new();
    loop {
        ticks.tick().await;
        let (now, time) = (Instant::now(), context.service.clock.wall_at(context.now()));
        let samples = match context.scheduling.get() {
            Some(scheduling) => sample_stores(&context, scheduling, &mut clients).await,
            None => vec![(context.config.store_id, sample(&context))],
        };
        context.history.lock().record(time.0, now, samples);
    }
}

/// Returns the samples of the stores that answer. `clients` keeps their connections, by address.
async fn sample_stores(
    context: &Context,
    scheduling: &Scheduling,
    clients: &mut BTreeMap<String, Client>,
) -> Vec<(u64, Sample)> {
    let Ok(Response::Stores(stores)) =
        scheduling.ask_leader(&context.service, Request::Stores).await
    else {
        return Vec::new();
    };
    let options =
        client::Options { timeout: PATIENCE, retries: 0, ..context.config.client_options() };
    let ask = async |store: u64, address: String, known: Option<Client>| {
        let client = match known {
            Some(client) => client,
            None => Client::connect(&address, options.clone()).await.ok()?,
        };
        let Report::Sample(sample) = client.query(&Query::Sample).await.ok()? else { return None };
        Some(((address, client), (store, *sample)))
    };
    let mut asked = Vec::new();
    for store in stores {
        if let (StoreState::Up | StoreState::Offline, Some(address)) =
            (store.state, store.addresses.native)
        {
            let known = clients.remove(&address);
            asked.push(ask(store.store.0, address, known));
        }
    }
    let samples;
    (*clients, samples) = join_all(asked).await.into_iter().flatten().unzip();
    samples
}
