//! lsm as the server's engine, alone and in a cluster.
//!
//! All other suites run on it too: `make test-lsm` sets `TEST_ENGINE=lsm` for them.

use crate::support::cluster::Cluster;
use crate::support::http;
use crate::support::program::{Program, complaint};
use crate::support::resp::Resp;

/// The counter of the engine that tells how many tables it wrote.
const FLUSHES: &str = "tinykv_engine_extra{name=\"flushes\"}";

/// Writes between two looks at the metrics, which cost more than a write.
const STEP: u64 = 20;

/// Values of which a few hundred fill a memtable of 1 MiB.
fn value(n: u64) -> Vec<u8> {
    format!("{n:08}").repeat(500).into_bytes()
}

fn set(client: &mut Resp, n: u64) {
    let reply = client.run_words(&[b"SET", format!("key{n}").as_bytes(), &value(n)]);
    assert_eq!(reply, "OK");
}

fn get(client: &mut Resp, n: u64) -> String {
    client.run_words(&[b"GET", format!("key{n}").as_bytes()])
}

fn is_value(reply: &str, n: u64) -> bool {
    reply.trim_matches('"').as_bytes() == value(n)
}

#[test]
fn tables_are_written_and_read_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--engine=lsm", "--segment-size=1MiB", "--cache-size=1MiB"];
    let server = Program::start(folder.path(), &flags);
    let status = server.field("status").parse().unwrap();
    let mut client = Resp::connect(server.resp());
    let mut count = 0;
    while http::metric(status, FLUSHES) < 2.0 {
        (count..count + STEP).for_each(|n| set(&mut client, n));
        count += STEP;
    }
    assert!(http::metric(status, "tinykv_engine_disk_bytes") > 0.0);
    assert!(server.end("TERM").0.success());

    let server = Program::start(folder.path(), &flags);
    let mut client = Resp::connect(server.resp());
    for n in 0..count {
        assert!(is_value(&get(&mut client, n), n), "key{n}");
    }
    assert_eq!(get(&mut client, count), "(nil)");
}

#[test]
fn folders_of_lsm_and_of_bitcask_are_refused_to_each_other() {
    for (made, wanted) in [("lsm", "bitcask"), ("bitcask", "lsm")] {
        let folder = tempfile::tempdir().unwrap();
        let server = Program::start(folder.path(), &[&format!("--engine={made}")]);
        assert!(server.end("TERM").0.success());
        let error = complaint(folder.path(), &[&format!("--engine={wanted}")]);
        let told = format!("was made by the engine `{made}`, not `{wanted}`");
        assert!(error.contains(&told), "{error}");
        assert!(
            error.contains("`tinykv convert --path") && error.contains(&format!("--to {wanted}`"))
        );
    }
}

#[test]
fn a_downgrade_is_refused_in_words() {
    let folder = tempfile::tempdir().unwrap();
    assert!(Program::start(folder.path(), &[]).end("TERM").0.success());
    let file = folder.path().join("VERSION");
    assert!(std::fs::read_to_string(&file).unwrap().starts_with("format "));
    let newer = "format 99\nprogram 7.0.0\n";
    std::fs::write(&file, newer).unwrap();
    let error = complaint(folder.path(), &[]);
    assert!(error.contains("a downgrade is not possible: tinykv 7.0.0"), "{error}");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), newer);
}

#[test]
fn a_store_of_a_cluster_comes_back_from_its_tables() {
    let mut cluster = Cluster::start(
        3,
        &[
            "--engine=lsm",
            "--segment-size=1MiB",
            "--request-timeout=60s",
            "--raft-election-ticks=40",
        ],
    );
    (1..=3).for_each(|id| cluster.wait_ready(id));
    let mut client = cluster.client(1);
    let mut count = 0;
    while (1..=3).any(|id| cluster.metric(id, FLUSHES) < 1.0) {
        (count..count + STEP).for_each(|n| set(&mut client, n));
        count += STEP;
    }
    cluster.kill(2);
    // It may have led, and a write on its way to a dead leader is undetermined.
    cluster.wait_ready(1);
    set(&mut client, count);
    cluster.start_store(2);
    cluster.wait_ready(2);
    let mut client = cluster.client(2);
    for n in 0..=count {
        assert!(is_value(&get(&mut client, n), n), "key{n}");
    }
}
