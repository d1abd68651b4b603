//! Stage 3c: the scheduler knows the regions by their heartbeats, and balances them.
//!
//! The last test of project 3: processes of your store and your scheduler, and a Redis client.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

#[expect(dead_code, reason = "the other suites need more of it")]
mod suite {
    pub(crate) mod support;
}

use suite::support::cluster::Cluster;

#[test]
fn your_cluster_splits_its_regions_and_fills_a_new_store() {
    let mut cluster = Cluster::start_scheduled(1, 3, &["--region-keys=8", "--request-timeout=2s"]);
    cluster.wait_replicated();
    cluster.set_keys(1, 0..60);
    let regions = |cluster: &Cluster, store| cluster.metric(store, "tinykv_raft_regions");
    cluster.until("the first region has split into five", || regions(&cluster, 1) >= 5.0);

    cluster.start_store(4);
    let installed = || cluster.metric(4, "tinykv_snapshots_installed_total");
    cluster.until("the scheduler has moved a region to store 4", || installed() > 0.0);

    cluster.kill(1);
    cluster.set_keys(4, 60..65);
    cluster.assert_keys(4, 0..65);
}
