//! 5c: repair and handoff: replicas that were away, lost or given away
//!
//! The last test of project 5: three processes of your leaderless server, and a Redis client.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

#[expect(dead_code, reason = "the other suites need more of it")]
mod suite {
    pub(crate) mod support;
}

use client::{Client, Level, Options};

use suite::support::cluster::Cluster;

/// Returns the hash of each partition that a store keeps.
fn hashes(cluster: &Cluster, store: u64) -> Vec<(u64, u64)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let status = async || {
        let address = cluster.stores[&store].field("native").to_owned();
        Client::connect(address, Options::default()).await?.ring(Level::One).status().await
    };
    cluster.retry("a store tells its status", || runtime.block_on(status())).hashes
}

#[test]
fn your_cluster_takes_writes_without_a_store_and_repairs_it() {
    let mut cluster = Cluster::start(3, &["--mode=leaderless", "--ring-partitions=8"]);
    cluster.set_keys(1, 0..5);
    cluster.assert_keys(3, 0..5);

    cluster.kill(3);
    cluster.set_keys(1, 5..30);
    cluster.start_store(3);
    // Nothing is read meanwhile, so read repair cannot do it.
    cluster.until("store 3 has the writes that it missed", || {
        let kept = hashes(&cluster, 3);
        !kept.is_empty() && kept == hashes(&cluster, 1)
    });

    cluster.kill(1);
    cluster.assert_keys(3, 0..30);
}
