//! A store whose disk fails ends, says what to do, and comes back; the others go on without it.
//!
//! The disk fails through the limit on the size of files, which `prlimit` sets while the store runs:
//! from then on every write fails.

use std::process::Command;

use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::program::{Program, complaint};
use crate::support::resp::Resp;

/// Has all writes of a program to files fail.
fn fail_disk(program: &Program) {
    let pid = format!("--pid={}", program.process.id());
    assert!(Command::new("prlimit").args([&pid, "--fsize=0:0"]).status().unwrap().success());
}

#[test]
fn a_leader_whose_disk_fails_ends_and_another_one_leads() {
    // Nobody is elected for want of a leader: leadership can only be handed over.
    let flags = ["--request-timeout=60s", "--raft-election-ticks=40", "--split-keys=k"];
    let mut cluster = Cluster::start(3, &flags);
    cluster.wait_ready(1);
    let leader = cluster.leader(&[1]);
    let mut others = (1..=3).filter(|id| *id != leader);
    let mut client = cluster.client(others.next().unwrap());
    assert_eq!(client.run("SET a 1"), "OK");
    assert_eq!(client.run("SET z 1"), "OK");
    fail_disk(&cluster.stores[&leader]);
    // Writes that the old leader accepted but did not persist are undetermined.
    wait_until("a write succeeds", || client.run("SET a 2") == "OK");
    wait_until("a write succeeds", || client.run("SET z 2") == "OK");
    let (status, log) = cluster.stores.remove(&leader).unwrap().wait();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("Look at the disk"), "{log}");
    cluster.start_store(leader);
    cluster.wait_ready(leader);
    assert_eq!(cluster.client(leader).run("MGET a z"), "[\"2\", \"2\"]");
}

#[test]
fn a_store_alone_whose_disk_fails_ends() {
    let folder = tempfile::tempdir().unwrap();
    let store = Program::start(folder.path(), &[]);
    let mut client = Resp::connect(store.resp());
    assert_eq!(client.run("SET key 1"), "OK");
    fail_disk(&store);
    let answer = client.run("SET key 2");
    assert!(answer.starts_with("(error) ") || answer == "(closed)", "{answer}");
    let (status, log) = store.wait();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("Look at the disk"), "{log}");
    let store = Program::start(folder.path(), &[]);
    let value = Resp::connect(store.resp()).run("GET key");
    assert!(value == "\"1\"" || value == "\"2\"", "{value}");
}

/// Starting a store on a damaged folder prints recovery advice.
#[test]
fn a_damaged_folder_is_told_with_what_to_do() {
    let folder = tempfile::tempdir().unwrap();
    let (alone, member) = (folder.path().join("alone"), folder.path().join("member"));
    let flags = ["--cluster=1=127.0.0.1:0", "--store-id=1", "--engine=bitcask"];
    drop(Program::start(&alone, &flags[2..]));
    drop(Program::start(&member, &flags));
    std::fs::write(alone.join("MANIFEST"), "damaged").unwrap();
    let log = complaint(&alone, &flags[2..]);
    assert!(log.contains("MANIFEST: damaged") && log.contains("tinykv salvage --path"), "{log}");
    std::fs::write(member.join("engine/MANIFEST"), "damaged").unwrap();
    let log = complaint(&member, &flags);
    assert!(log.contains("MANIFEST: damaged") && log.contains("tinykv admin remove-peer"), "{log}");
}

/// A refused write was not carried out. A counter has at least as many increments as were acknowledged, and
/// beyond them at most those that were answered as undetermined.
#[test]
fn no_write_that_is_refused_has_been_carried_out() {
    let flags = ["--request-timeout=60s", "--raft-election-ticks=40"];
    let mut cluster = Cluster::start(3, &flags);
    cluster.wait_ready(1);
    let leader = cluster.leader(&[1]);
    let count = |_| {
        let mut client = cluster.client(leader);
        std::thread::spawn(move || {
            let (mut done, mut open, mut refused) = (0, 0, Vec::new());
            loop {
                match client.run("INCR n") {
                    answer if answer.parse::<u64>().is_ok() => done += 1,
                    answer if answer.starts_with("(error) UNDETERMINED ") => open += 1,
                    answer if answer == "(closed)" => return (done, open + 1, refused),
                    answer => refused.push(answer),
                }
            }
        })
    };
    let clients: Vec<_> = (0..24).map(count).collect();
    let mut witness = cluster.client(leader);
    wait_until("the counter grows", || {
        witness.run("GET n").trim_matches('"').parse::<u64>().unwrap_or(0) >= 500
    });
    fail_disk(&cluster.stores[&leader]);
    let results: Vec<_> = clients.into_iter().map(|client| client.join().unwrap()).collect();
    let done: u64 = results.iter().map(|(done, ..)| done).sum();
    let open: u64 = results.iter().map(|(_, open, _)| open).sum();
    let (status, log) = cluster.stores.remove(&leader).unwrap().wait();
    assert_eq!(status.code(), Some(1), "{log}");
    let other = leader % 3 + 1;
    cluster.wait_ready(other);
    let value = cluster.client(other).run("GET n").trim_matches('"').parse::<u64>().unwrap();
    assert!((done..=done + open).contains(&value), "{value}: {done} done, {open} open");
}
