//! `WATCH` sees every write, and commands on keys of several regions are atomic.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use testkit::{SetOnDrop, wait_until};

use crate::support::cluster::Cluster;
use crate::support::resp::Resp;
use crate::support::start;

/// `a` and `z` are in different regions, whose leaders stay.
const FLAGS: [&str; 3] = ["--split-keys=m", "--request-timeout=60s", "--raft-election-ticks=40"];

/// Commands of another client while `a` is watched, and whether `EXEC` is aborted after them, as in Redis.
const CHANGES: [(&[&str], bool); 9] = [
    (&["SET a 1"], true),
    (&["SET a 2", "SET a 1"], true),
    (&["DEL a", "SET a 1"], true),
    (&["EXPIRE a 1000"], true),
    (&["MSET a 1 z 1"], true),
    (&["SET absent 1", "DEL absent"], true),
    (&["GET a", "MGET a z", "SET other 1"], false),
    (&["SETNX a 2", "PERSIST a"], false),
    (&["DEL absent", "EXPIRE absent 5"], false),
];

fn check_changes(one: SocketAddr, other: SocketAddr) {
    let (mut one, mut other) = (Resp::connect(one), Resp::connect(other));
    // The transaction is in the region of the watched keys, or in two.
    for queued in ["SET b 1", "SET y 1"] {
        for (commands, aborts) in CHANGES {
            one.expect("SET a 1", "OK");
            one.expect("WATCH a absent", "OK");
            commands
                .iter()
                .for_each(|command| assert!(!other.run(command).contains("error"), "{command}"));
            one.expect("MULTI", "OK");
            one.expect(queued, "QUEUED");
            assert_eq!(
                one.run("EXEC"),
                if aborts { "(nil)" } else { "[OK]" },
                "{commands:?}, {queued}"
            );
        }
    }
    one.expect("SET a 1 PX 1000", "OK");
    one.expect("WATCH a", "OK");
    let was_there = one.run("EXISTS a") == "1";
    wait_until("the key has expired", || other.run("EXISTS a") == "0");
    one.expect("MULTI", "OK");
    assert!(one.run("EXEC") == "(nil)" || !was_there);
}

fn cluster() -> Cluster {
    let cluster = Cluster::start(3, &FLAGS);
    (1..=3).for_each(|id| cluster.wait_ready(id));
    cluster
}

#[test]
fn a_store_that_stands_alone_sees_every_write() {
    let server = start::start_memory(&[]);
    check_changes(start::resp(&server), start::resp(&server));
}

#[test]
fn a_cluster_sees_every_write() {
    let cluster = cluster();
    check_changes(cluster.stores[&1].resp(), cluster.stores[&2].resp());
}

/// A client may send its transaction without reading the reply to `WATCH`.
#[test]
fn a_transaction_after_a_failed_watch_is_aborted() {
    let mut cluster = Cluster::start(2, &["--request-timeout=500ms"]);
    cluster.wait_ready(1);
    let mut client = cluster.client(1);
    cluster.kill(2);
    let failed = client.run("WATCH a");
    assert!(failed.contains("CLUSTERDOWN") || failed.contains("UNDETERMINED"), "{failed}");
    cluster.start_store(2);
    wait_until("the region serves", || client.run("SET a 1") == "OK");
    client.expect("MULTI", "OK");
    client.expect("SET a 2", "QUEUED");
    assert_ne!(client.run("EXEC"), "[OK]");
}

#[test]
fn no_increment_under_watch_is_lost() {
    let cluster = cluster();
    thread::scope(|scope| {
        for store in 1..=3 {
            let mut client = cluster.client(store);
            scope.spawn(move || {
                let mut added = 0;
                wait_until("all increments are committed", || {
                    client.expect("WATCH a", "OK");
                    let next =
                        client.run("GET a").trim_matches('"').parse::<u64>().unwrap_or(0) + 1;
                    client.expect("MULTI", "OK");
                    // With and without a second region.
                    client.expect(&format!("MSET a {next} {} 0", ["b", "z"][added % 2]), "QUEUED");
                    added += usize::from(client.run("EXEC") == "[OK]");
                    added == 15
                });
            });
        }
    });
    assert_eq!(cluster.client(1).run("GET a"), "\"45\"");
}

#[test]
fn no_command_sees_half_of_a_write_to_several_regions() {
    let (cluster, is_done) = (cluster(), AtomicBool::new(false));
    let (mut writer, mut reader) = (cluster.client(1), cluster.client(2));
    thread::scope(|scope| {
        let _done = SetOnDrop(&is_done);
        scope.spawn(|| {
            for round in (0..).take_while(|_| !is_done.load(Ordering::SeqCst)) {
                writer.expect(&format!("MSET a {round} z {round}"), "OK");
                assert!(round % 2 == 0 || writer.run("DEL a z") == "2");
            }
        });
        for _ in 0..20 {
            let values = reader.run("MGET a z");
            let (a, z) = values.trim_matches(['[', ']']).split_once(", ").unwrap();
            assert_eq!(a, z);
            assert_ne!(reader.run("EXISTS a z"), "1");
        }
    });
}
