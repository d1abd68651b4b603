//! Members of a cluster under test that come and go, and what stores say of the region.

use client::{AdminRequest, Client, Options};
use serde_json::Value;
use testkit::{Wait, wait_until};

use super::cluster::Cluster;
use super::http;

/// Asks the stores, until one answers.
pub(crate) fn admin(cluster: &Cluster, request: &AdminRequest) -> Value {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // Skip the store being added or removed, which may have no region.
    let about = match request {
        AdminRequest::AddPeer { store, .. } | AdminRequest::RemovePeer { store, .. } => *store,
        _ => 0,
    };
    let others = cluster.stores.iter().filter(|(id, _)| **id != about);
    let natives: Vec<&str> = others.map(|(_, store)| store.field("native")).collect();
    runtime.block_on(async {
        let options = Options { retries: 1000, ..Options::default() };
        let client = Client::connect(natives.join(","), options).await.unwrap();
        let mut wait = Wait::new("a store answers");
        loop {
            match client.admin(request.clone()).await {
                // Within its kind.
                Ok(answer) => {
                    let answer = serde_json::to_value(answer).unwrap();
                    return answer.as_object().unwrap().values().next().unwrap().clone();
                }
                // A store that has just started is not known to all yet.
                Err(_) => wait.pause(),
            }
        }
    })
}

/// Sends a request to one store, and returns the error message; empty on success.
pub(crate) fn refusal(cluster: &Cluster, store: u64, request: &AdminRequest) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let native = cluster.stores[&store].field("native").to_owned();
        let client = Client::connect(native, Options::default()).await.unwrap();
        client.admin(request.clone()).await.err().map_or(String::new(), |error| error.to_string())
    })
}

/// Has a store become a voter.
pub(crate) fn add(cluster: &Cluster, store: u64) {
    let request = AdminRequest::AddPeer { region: 1, store, learner: false };
    wait_until("the peer votes", || admin(cluster, &request)["is"] == "voter");
}

/// The first region as a store sees it; null if it has none.
pub(crate) fn region_of(cluster: &Cluster, store: u64) -> Value {
    let (_, text) = http::get(cluster.stores[&store].field("status").parse().unwrap(), "/status");
    let status: Value = serde_json::from_str(&text).unwrap();
    status["cluster"]["regions"][0].clone()
}
