//! 2c: logs are cut off and lagging stores rebuilt by snapshot, and what clients saw of it
//!
//! The last test of project 2: three processes of your server, and a Redis client.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

#[expect(dead_code, reason = "the other suites need more of it")]
mod suite {
    pub(crate) mod support;
}

use suite::support::cluster::Cluster;
use suite::support::members::region_of;

#[test]
fn your_cluster_keeps_its_keys_while_stores_die() {
    let mut cluster = Cluster::start(3, &["--raft-log-entries=20", "--request-timeout=2s"]);
    cluster.set_keys(1, 0..5);
    cluster.assert_keys(3, 0..5);

    // Store 3 misses more entries than the others keep.
    cluster.kill(3);
    cluster.set_keys(1, 5..100);
    cluster.until("the other stores have compacted their logs", || {
        cluster.set_keys(1, 0..1);
        [1, 2].iter().all(|store| region_of(&cluster, *store)["first_index"].as_u64() > Some(50))
    });
    cluster.start_store(3);
    let installed = || cluster.metric(3, "tinykv_snapshots_installed_total");
    cluster.until("store 3 has installed a snapshot", || installed() > 0.0);

    // Without store 1, a majority needs store 3.
    cluster.kill(1);
    cluster.set_keys(3, 100..105);
    cluster.assert_keys(3, 0..105);
}
