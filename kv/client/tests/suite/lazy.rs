//! The second phase of a commit leaves with the next request to its store, unless others may be waiting for it.

use std::time::Duration;

use proto::txn::{Timestamp, Write};
use proto::{Message, Request};
use tinykv_client::{Client, Cluster, Options, Transactions, TxnOptions};
use tokio::time::{Instant, sleep, timeout};

use crate::support::observed::Observed;
use crate::support::peer::{Peer, connected};

const MS: Duration = Duration::from_millis(1);

fn spawn_commit(client: &Client) {
    let commit = Write::Commit { keys: vec![], start_ts: Timestamp(1), commit_ts: Timestamp(2) };
    let client = client.clone();
    tokio::spawn(async move { client.send_lazily(commit).await });
}

async fn take_commit(peer: &mut Peer) {
    let next = peer.next().await;
    assert!(matches!(next, Some((_, Message::Request(Request::TxnWrite(_))))), "{next:?}");
}

#[tokio::test(start_paused = true)]
async fn a_lazy_step_leaves_just_before_the_next_request() {
    let (client, mut peer, _dock) = connected(Options::default()).await;
    spawn_commit(&client);
    assert!(timeout(MS, peer.next()).await.is_err());
    let (begun, raw) = (Instant::now(), client.raw());
    tokio::spawn(async move { raw.get("key").await });
    take_commit(&mut peer).await;
    assert_eq!((peer.get().await.1.as_str(), begun.elapsed()), ("key", Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn lazy_steps_that_nothing_follows_soon_leave_at_once() {
    let (client, mut peer, _dock) = connected(Options::default()).await;
    let mut delays = Vec::new();
    for _ in 0..6 {
        let begun = Instant::now();
        spawn_commit(&client);
        take_commit(&mut peer).await;
        delays.push(begun.elapsed().as_millis());
    }
    assert_eq!(delays, [2, 0, 2, 0, 0, 0]);
}

async fn write_two_regions(txns: &Transactions) {
    let mut txn = txns.begin_with(TxnOptions::default()).await.unwrap();
    txn.get_for_update("a").await.unwrap();
    txn.put("a", "1");
    txn.put("z", "1");
    txn.commit().await.unwrap();
    sleep(100 * MS).await;
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_has_met_a_lock_is_not_lazy() {
    let (others, txns, observed) = Observed::start();
    write_two_regions(&txns).await;
    assert_eq!(observed.lazy_steps.lock().unwrap().len(), 1);
    let holder = async {
        let mut holder = others.begin_with(TxnOptions::default()).await.unwrap();
        holder.get_for_update("a").await.unwrap();
        sleep(50 * MS).await;
        holder.rollback().await.unwrap();
    };
    tokio::join!(holder, async {
        sleep(20 * MS).await;
        write_two_regions(&txns).await;
    });
    assert_eq!(observed.lazy_steps.lock().unwrap().len(), 1);
    assert_eq!(txns.versions("z").await.unwrap().lock, None);
}
