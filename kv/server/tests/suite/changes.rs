//! Queries for the changes of a region, through the native door.

use client::{Client, Cluster as _, Options, Timestamp};
use proto::Response;
use proto::txn::changes::{Changes, Query};
use proto::txn::{Read, ReadPoint};

use crate::support::cluster::Cluster;

async fn start() -> (Cluster, Client) {
    let cluster = Cluster::start_scheduled(1, 1, &[]);
    cluster.wait_ready(1);
    let client = Client::connect(cluster.natives(), Options::default()).await.unwrap();
    put(&client, "own", "first").await;
    (cluster, client)
}

async fn put(client: &Client, key: &'static str, value: &'static str) {
    let mut txn = client.begin().await.unwrap();
    txn.put(key, value);
    txn.commit().await.unwrap();
    // This resolves the lock of a commit that has not finished.
    client.begin().await.unwrap().get(key).await.unwrap();
}

async fn ask(client: &Client, query: &Query, ts: Timestamp) -> Option<Changes> {
    let (start, end, point) = ("own".into(), Some("own\0".into()), ReadPoint::at(ts));
    let scan = Read::Scan { start, end, limit: 1, reverse: false, keys_only: true, point };
    match client.send_with(scan, query.to_program()).await.unwrap() {
        Response::Txn(response) => Changes::of_response(&response),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_is_answered_although_a_view_is_kept_for_its_timestamp() {
    let ((_cluster, client), mut query) = (start().await, Query::new("a".into().."z".into()));
    query.since = Some(ask(&client, &query, ReadPoint::LATEST).await.unwrap().position);
    put(&client, "key", "value").await;
    let snapshot = client.snapshot(client.timestamp().await.unwrap());
    for _ in 0..3 {
        snapshot.get("own").await.unwrap();
    }
    let versions = ask(&client, &query, snapshot.ts()).await.unwrap().versions;
    let pairs: Vec<_> = versions.into_iter().map(|it| (it.key, it.value)).collect();
    assert_eq!(pairs, [("key".into(), Some("value".into()))]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_whole_range_needs_permissions() {
    let (cluster, client) = start().await;
    cluster.client(1).expect("ACL SETUSER default resetkeys ~own*", "OK");
    for (range, is_told) in [("own".into().."owo".into(), true), ("a".into().."z".into(), false)] {
        let answer = ask(&client, &Query::new(range), ReadPoint::LATEST).await;
        assert_eq!(answer.is_some(), is_told);
    }
}
