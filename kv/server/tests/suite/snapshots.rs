//! Snapshots between real processes: a store that was away for too long, and a store that is new.
//!
//! A store that lost its disk does not come back: it has forgotten what it promised. It leaves the
//! region, and a store with another number comes instead.

use client::AdminRequest;
use testkit::{Wait, wait_until};

use crate::support::cluster::Cluster;
use crate::support::members::{add, admin, refusal, region_of};
use crate::support::program::complaint;
use crate::support::writers::{check, writers};
use crate::support::{http, program};

/// Requests wait so long for a leader; and logs are cut off after a few entries.
const FLAGS: [&str; 2] = ["--request-timeout=60s", "--raft-log-entries=20"];

const INSTALLED: &str = "tinykv_snapshots_installed_total";

/// Waits until the first index of a store's log exceeds `after`, and returns it.
fn wait_cut(cluster: &Cluster, store: u64, after: u64) -> u64 {
    let mut wait = Wait::new("the log is compacted");
    loop {
        let first = region_of(cluster, store)["first_index"].as_u64();
        if let Some(first) = first.filter(|first| *first > after) {
            return first;
        }
        wait.pause();
    }
}

#[test]
fn a_store_that_was_away_gets_a_snapshot_while_clients_write() {
    let mut cluster = Cluster::start(3, &FLAGS);
    cluster.wait_ready(1);
    let away = cluster.leader(&[1]) % 3 + 1;
    let rest: Vec<u64> = (1..=3).filter(|id| *id != away).collect();
    let through = writers(&cluster, &rest);
    through.iter().for_each(|writer| writer.wait(20));
    cluster.kill(away);
    let mut last = 0;
    for store in &rest {
        // The absent store has at most the entries written so far.
        let first = wait_cut(&cluster, *store, last);
        last = last.max(first + 200);
        wait_cut(&cluster, *store, last);
    }
    cluster.start_store(away);
    wait_until("a snapshot is installed", || cluster.metric(away, INSTALLED) > 0.0);
    cluster.wait_ready(away);
    through.iter().for_each(|writer| writer.wait(20));
    check(&cluster, through);
}

#[test]
fn a_store_that_lost_its_disk_does_not_come_back_under_its_number() {
    let mut cluster = Cluster::start(3, &["--request-timeout=300ms"]);
    cluster.wait_replicated();
    cluster.set_keys(1, 0..1);
    (1..=3).for_each(|id| cluster.wait_ready(id));
    cluster.kill(2);
    cluster.wipe(2);
    cluster.start_store(2);
    let refused = |id| cluster.metric(id, "tinykv_peer_refused_total");
    cluster.until("both stores refuse it", || refused(1) > 0.0 && refused(3) > 0.0);
    // It would answer that there is nothing.
    assert!(cluster.client(2).run("GET key0").starts_with("(error) CLUSTERDOWN"));
    cluster.assert_keys(1, 0..1);
}

#[test]
fn a_store_that_lost_its_log_and_not_its_name_does_not_start() {
    let mut cluster = Cluster::start(3, &["--request-timeout=300ms"]);
    let mut client = cluster.client(1);
    wait_until("a write succeeds", || client.run("SET key 1") == "OK");
    (1..=3).for_each(|id| cluster.wait_ready(id));
    cluster.kill(2);
    for folder in ["wal", "engine"] {
        std::fs::remove_dir_all(cluster.path(2).join(folder)).unwrap();
    }
    let members = "--cluster=1=127.0.0.1:1,2=127.0.0.1:0,3=127.0.0.1:1";
    let log = complaint(&cluster.path(2), &[members, "--store-id=2"]);
    assert!(log.contains("it has forgotten what it promised"), "{log}");
}

#[test]
fn a_store_that_is_removed_gives_its_data_up_and_can_come_back() {
    let cluster = Cluster::start(3, &["--request-timeout=1s", "--raft-election-ticks=40"]);
    let mut client = cluster.client(1);
    wait_until("a write succeeds", || client.run("SET key 1") == "OK");
    let leader = cluster.leader(&[1]);
    let leaves = leader % 3 + 1;
    for round in 0..3 {
        let request = AdminRequest::RemovePeer { region: 1, store: leaves };
        assert_eq!(admin(&cluster, &request)["is"], "none");
        assert_eq!(admin(&cluster, &request)["is"], "none", "it is not there twice");
        wait_until("the region has left the store", || region_of(&cluster, leaves).is_null());
        // Without the region it has others answer.
        let mut gone = cluster.client(leaves);
        wait_until("a write succeeds", || gone.run(&format!("SET key {round}")) == "OK");
        assert_eq!(gone.run("GET key"), format!("\"{round}\""));
        assert_eq!(gone.run("SCAN 0"), "[\"0\", [\"key\"]]");
        let size = gone.run("DBSIZE");
        assert!(size == "1" || !program::counts_keys(), "{size}");
        add(&cluster, leaves);
        wait_until("the value is read", || gone.run("GET key") == format!("\"{round}\""));
    }
    let (_, status) =
        http::get(cluster.stores[&leaves].field("status").parse().unwrap(), "/status");
    assert!(status.contains("\"failure\":null"), "{status}");
}

/// One of three stores is down. Removing a live one would leave the third without a quorum.
#[test]
fn nobody_is_removed_without_whom_there_is_no_majority() {
    let mut cluster = Cluster::start(3, &["--request-timeout=60s", "--raft-election-ticks=40"]);
    (1..=3).for_each(|id| cluster.wait_ready(id));
    let leader = cluster.leader(&[1]);
    let (up, down) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(down);
    let is_connected = |rows: serde_json::Value| {
        let mut rows = rows.as_array().unwrap().clone().into_iter();
        rows.any(|row| row["id"] == down && row["connected"] == true)
    };
    let natives = |cluster: &Cluster| {
        let (_, text) =
            http::get(cluster.stores[&leader].field("status").parse().unwrap(), "/status");
        let status: serde_json::Value = serde_json::from_str(&text).unwrap();
        status["cluster"]["stores"].clone()
    };
    wait_until("the store is disconnected", || !is_connected(natives(&cluster)));
    let remove = |store| AdminRequest::RemovePeer { region: 1, store };
    let refused = refusal(&cluster, leader, &remove(up));
    assert!(refused.contains("would have no majority"), "{refused}");
    assert!(refused.contains(&format!("not connected: {down};")), "{refused}");
    assert_eq!(cluster.client(up).run("SET key 1"), "OK");
    // The dead store can be removed, and then another: a single store is its own quorum.
    assert_eq!(refusal(&cluster, leader, &remove(down)), "");
    assert_eq!(refusal(&cluster, leader, &remove(up)), "");
    assert_eq!(cluster.client(leader).run("GET key"), "\"1\"");
}

#[test]
fn a_store_that_lost_its_disk_is_replaced_while_clients_write() {
    let mut cluster = Cluster::start(3, &FLAGS);
    cluster.wait_ready(1);
    let lost = cluster.leader(&[1]) % 3 + 1;
    let rest: Vec<u64> = (1..=3).filter(|id| *id != lost).collect();
    let through = writers(&cluster, &rest);
    through.iter().for_each(|writer| writer.wait(20));
    wait_cut(&cluster, rest[0], 100);
    cluster.kill(lost);
    cluster.wipe(lost);
    let gone = admin(&cluster, &AdminRequest::RemovePeer { region: 1, store: lost });
    assert_eq!(gone["is"], "none");
    cluster.start_joiner(4);
    add(&cluster, 4);
    assert!(cluster.metric(4, INSTALLED) > 0.0);
    through.iter().for_each(|writer| writer.wait(20));
    check(&cluster, through);
    // It counts: with one of the old ones it is a majority.
    let leader = cluster.leader(&rest);
    cluster.kill(leader);
    let alive: Vec<u64> = cluster.stores.keys().copied().collect();
    let through = writers(&cluster, &alive);
    through.iter().for_each(|writer| writer.wait(20));
    // And it is one of them after a restart.
    cluster.kill(4);
    cluster.start_store(4);
    cluster.wait_ready(4);
    through.iter().for_each(|writer| writer.wait(20));
    check(&cluster, through);
}

/// The largest values, set by many clients at once, neither stop a store nor cost a leader its
/// leadership, and reach a store that is new.
#[test]
fn large_values_reach_all_stores() {
    const LEN: usize = 8 << 20;
    let flags = ["--request-timeout=60s", "--raft-election-ticks=40", "--raft-log-entries=2"];
    let mut cluster = Cluster::prepare(3, &flags, std::collections::BTreeMap::new());
    cluster.has_large_entries = true;
    (1..=3).for_each(|id| cluster.start_store(id));
    (1..=3).for_each(|id| cluster.wait_ready(id));
    let elections = |cluster: &Cluster| -> f64 {
        (1..=3).map(|id| cluster.metric(id, "tinykv_raft_elections_won_total")).sum()
    };
    let before = elections(&cluster);
    std::thread::scope(|scope| {
        for client in 0..6 {
            let mut door = cluster.client(client % 3 + 1);
            scope.spawn(move || {
                let key = format!("large {client}");
                let value = vec![b'x'; LEN - usize::from(client == 0)];
                assert_eq!(door.run_words(&[b"SET", key.as_bytes(), &value]), "OK");
            });
        }
    });
    let mut client = cluster.client(1);
    // It grows to the limit, and not beyond it.
    assert_eq!(client.run_words(&[b"APPEND", b"large 0", b"x"]), LEN.to_string());
    for command in [&["APPEND", "large 0", "x"][..], &["SETRANGE", "small", "67108865", "x"]] {
        let words: Vec<&[u8]> = command.iter().map(|word| word.as_bytes()).collect();
        let answer = client.run_words(&words);
        assert!(answer.contains("at most 8388608 are allowed"), "{answer}");
    }
    assert!((elections(&cluster) - before).abs() < 0.5, "no other store was elected");
    cluster.start_joiner(4);
    add(&cluster, 4);
    assert!(cluster.metric(4, INSTALLED) > 0.0);
    let mut new = cluster.client(4);
    for client in 0..6 {
        let key = format!("large {client}");
        assert_eq!(new.run_words(&[b"STRLEN", key.as_bytes()]), LEN.to_string());
    }
}
