//! The state of a store for load balancers, supervisors and operators.

use std::net::SocketAddr;

use client::AdminRequest;
use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::http;
use crate::support::members::admin;
use crate::support::program::Program;
use crate::support::resp::{Resp, encode};

/// The codes of `/live`, `/ready` and `/health`.
fn codes(store: &Program) -> [u16; 3] {
    ["/live", "/ready", "/health"].map(|path| http::get(status(store), path).0)
}

fn status(store: &Program) -> SocketAddr {
    store.field("status").parse().unwrap()
}

/// Waits until a store tells this.
fn wait_for(store: &Program, expected: [u16; 3]) {
    wait_until("the expected status codes", || codes(store) == expected);
}

#[test]
fn a_store_without_a_majority_lives_and_is_not_ready() {
    let mut cluster = Cluster::start(3, &["--request-timeout=1s"]);
    (1..=3).for_each(|id| cluster.wait_ready(id));
    (1..=3).for_each(|id| wait_for(&cluster.stores[&id], [200; 3]));
    let leader = cluster.leader(&[1]);
    // A leader that is left alone, and in the next round a follower.
    for survivor in [leader, leader % 3 + 1] {
        let others: Vec<u64> = (1..=3).filter(|id| *id != survivor).collect();
        others.iter().for_each(|id| cluster.kill(*id));
        wait_for(&cluster.stores[&survivor], [200, 503, 503]);
        let answer = cluster.client(survivor).run("GET key");
        assert!(answer.starts_with("(error) CLUSTERDOWN "), "{answer}");
        others.iter().for_each(|id| cluster.start_store(*id));
        wait_for(&cluster.stores[&survivor], [200; 3]);
    }
}

#[test]
fn a_store_that_refuses_writes_for_want_of_room_is_ready_and_not_healthy() {
    let cluster = Cluster::start(1, &["--disk-reserve=1024TiB"]);
    cluster.wait_ready(1);
    wait_for(&cluster.stores[&1], [200, 200, 503]);
    let (_, reason) = http::get(status(&cluster.stores[&1]), "/health");
    assert!(reason.contains("the disk is nearly full"), "{reason}");
}

#[test]
fn a_store_that_is_being_stopped_is_not_ready() {
    let folder = tempfile::tempdir().unwrap();
    let store = Program::start(folder.path(), &["--shutdown-grace=10m", "--write-timeout=10m"]);
    assert_eq!(codes(&store), [200; 3]);
    // A client that does not read its answers keeps the store from ending.
    let mut client = Resp::connect(store.resp());
    client.run_words(&[b"SET", b"large", &vec![b'x'; 4 << 20]]);
    client.send_raw(&encode(&[b"GET", b"large"]).repeat(20));
    assert!(client.receive().is_some());
    store.process.signal("TERM");
    wait_for(&store, [200, 503, 503]);
    drop(client);
    let (status, log) = store.wait();
    assert!(status.success(), "{log}");
}

#[test]
fn a_scheduler_counts_stores_and_regions_under_the_names_of_pd() {
    let cluster = Cluster::start_scheduled(1, 2, &[]);
    let scheduler = &cluster.schedulers.as_ref().unwrap().stores[&1];
    let status = scheduler.field("status").parse().unwrap();
    let metric = |name: &str| http::metric(status, name);
    wait_until("both are up", || metric("pd_cluster_status{type=\"store_up_count\"}") == 2.0);
    wait_until("the scheduler knows a leader", || {
        metric("pd_cluster_status{type=\"leader_count\"}") >= 1.0
    });
    // Two stores cannot hold three copies.
    assert_eq!(metric("pd_regions_status{type=\"miss-peer-region-count\"}"), 1.0);
    let address = cluster.doors[&1][0].address;
    let labels = format!("address=\"{address}\",store=\"1\",type=\"leader_count\"");
    wait_until("store 1 leads", || {
        metric(&format!("pd_scheduler_store_status{{{labels}}}")) == 1.0
    });
    assert!(metric("tinykv_write_group_chunks_bucket{le=\"+Inf\"}") > 0.0);
    // The metrics of its own store are there as well.
    assert!(metric("tinykv_engine_batches_total") > 0.0);
}

#[test]
fn schedulers_name_each_other_and_miss_a_dead_one() {
    let mut cluster = Cluster::start_scheduled(3, 1, &[]);
    let schedulers = cluster.schedulers.as_mut().unwrap();
    wait_until("a scheduler names all three", || {
        admin(schedulers, &AdminRequest::Schedulers).as_array().unwrap().len() == 3
    });
    schedulers.kill(3);
    wait_until("the health names it", || {
        http::get(status(&schedulers.stores[&1]), "/health")
            .1
            .contains("scheduler 3 is not connected")
    });
}
