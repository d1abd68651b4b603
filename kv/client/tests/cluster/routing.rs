//! Transactions and batches go straight to the leaders of their keys.

use serde_json::Value;
use testkit::{Wait, wait_until};
use tinykv_client::{Client, Options};
use tokio::runtime::Runtime;

use crate::monitoring::exchange;
use crate::running::Programs;

const KEYS: [&str; 3] = ["a", "h", "q"];

/// Returns the number of writes that the stores have forwarded to each other.
fn forwarded(programs: &Programs) -> u64 {
    let of_store = |address| {
        let metrics = exchange(&address, "GET /metrics HTTP/1.0\r\n\r\n");
        let line =
            metrics.lines().find(|it| it.starts_with("tinykv_") && it.contains("forwarded_writes"));
        line.unwrap().rsplit(' ').next().unwrap().parse::<u64>().unwrap()
    };
    programs.column("status_address").into_iter().skip(1).map(of_store).sum()
}

async fn write_all(client: &Client) {
    let mut txn = client.begin().await.unwrap();
    KEYS.iter().for_each(|key| txn.put(*key, "v"));
    txn.commit().await.unwrap();
}

async fn put_batches(client: &Client) {
    for key in KEYS {
        let pair = |end: &str| (format!("{key}{end}").into(), "v".into());
        client.raw().batch_put([pair("1"), pair("2")]).await.unwrap();
    }
}

pub(crate) fn no_store_forwards_the_steps_of_a_transaction() {
    is_not_forwarded("--txn", write_all);
}

pub(crate) fn no_store_forwards_a_batch_of_one_region() {
    is_not_forwarded("", put_batches);
}

/// Lets each store lead one of the keys, of this kind, and waits until writes reach their leaders directly.
fn is_not_forwarded(kind: &str, write: impl AsyncFn(&Client)) {
    let programs = Programs::new();
    let running = programs.start("");
    running.client("admin config merge_regions=false balance_leaders=false");
    running.client(format!("admin split 1 --at h --at q {kind}").trim_end());
    let regions =
        || -> Vec<Value> { serde_json::from_str(&running.client("--json admin regions")).unwrap() };
    wait_until("it is split", || regions().len() == KEYS.len());
    let members: Value = serde_json::from_str(&running.client("--json admin members")).unwrap();
    // The scheduler has no peer of any region.
    let asked = [members[0]["address"].as_str().unwrap(), &running.native, &running.native];
    for ((region, store), address) in regions().iter().zip(1..).zip(asked) {
        running.client_at(address, &format!("admin transfer-leader {} --to {store}", region["id"]));
    }
    wait_until("each store leads one", || {
        regions().iter().zip(1..).all(|(it, store)| it["leader_store"] == store)
    });
    Runtime::new().unwrap().block_on(async {
        let client = Client::connect(running.native.clone(), Options::default()).await.unwrap();
        let mut wait = Wait::new("the client knows the leaders");
        loop {
            let before = forwarded(&programs);
            for _ in 0..10 {
                write(&client).await;
            }
            if forwarded(&programs) == before {
                break;
            }
            wait.pause();
        }
    });
}
