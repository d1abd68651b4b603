//! Requests whose timestamp the store takes.

use std::collections::BTreeSet;

use client::{Client, Cluster as _, Error, Options, TxnOptions};
use futures_util::future::join_all;
use proto::txn::Response;
use proto::txn::stamped::{Stamped, Unstamped};
use testkit::Wait;

use crate::support::cluster::Cluster;

fn read(key: &'static str) -> Unstamped {
    Unstamped::BatchGet(vec![key.into()])
}

/// Starts a cluster of one store, and connects a client that knows the leader.
async fn start() -> (Cluster, Client) {
    let cluster = Cluster::start_scheduled(1, 1, &[]);
    cluster.wait_ready(1);
    let client = Client::connect(cluster.natives(), Options::default()).await.unwrap();
    let mut wait = Wait::new("the client knows the leader");
    while client.send_unstamped(&read("k")).is_none() {
        wait.pause();
    }
    (cluster, client)
}

async fn send(client: &Client, request: &Unstamped) -> client::Result<Stamped> {
    client.send_unstamped(request).expect("the client takes the shortcut").await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_gets_a_new_timestamp_of_its_own() {
    let ((_cluster, client), request) = (start().await, read("k"));
    let before = client.timestamp().await.unwrap();
    let answers = join_all((0..100).map(|_| send(&client, &request))).await;
    let after = client.timestamp().await.unwrap();
    let stamps: BTreeSet<_> = answers.into_iter().map(|it| it.unwrap().ts).collect();
    assert_eq!(stamps.range(before.next()..after).count(), 100, "{before} {stamps:?} {after}");

    // A commit follows all timestamps that were issued before it began, though the store has not seen them.
    let (mut txn, _) = client.begin_reading(TxnOptions::default(), &["k".into()]).await.unwrap();
    txn.put("k", "v");
    let mut unseen = before;
    for _ in 0..10 {
        unseen = client.timestamp().await.unwrap();
    }
    assert!(txn.commit().await.unwrap() > unseen);
    let stamped = send(&client, &request).await.unwrap();
    assert_eq!(stamped.response, Response::Values(vec![Some("v".into())]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_need_permissions() {
    let (cluster, client) = start().await;
    cluster.client(1).expect("ACL SETUSER default resetkeys ~own*", "OK");
    send(&client, &read("own")).await.unwrap();
    let refusal = send(&client, &read("other")).await.unwrap_err();
    assert!(
        matches!(&refusal, Error::Rejected(it) if it.code == proto::ErrorCode::PermissionDenied),
        "{refusal:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_scheduler_nothing_is_executed_and_the_client_stops_asking() {
    let (mut cluster, client) = start().await;
    cluster.schedulers.as_mut().unwrap().kill(1);
    let refusal = send(&client, &read("k")).await.unwrap_err();
    assert!(matches!(refusal, Error::Retry { .. }), "{refusal:?}");
    assert!(client.send_unstamped(&read("k")).is_none());
}
