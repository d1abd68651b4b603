//! Failover time after a leader dies, as clients see it.
//!
//! For writes: from `kill -9` of the leader of a region to the first write acknowledged through another store,
//! whose client sends the next one as soon as it has an answer. For timestamps: from `kill -9` of the leader of the
//! schedulers to the answer to a request that was sent after it. No timestamp may repeat or fall meanwhile.
//!
//! `make failover` prints the median and the worst of `ROUNDS` deaths of each (20 there, 2 as a test).

#![expect(clippy::print_stdout, reason = "it prints what it measures")]

use std::time::{Duration, Instant};

use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::timestamps::Timestamps;

#[test]
fn writes_go_on_after_the_leader_has_died() {
    // With the default configuration, but for how long a request waits.
    let mut cluster = Cluster::start(3, &["--request-timeout=60s"]);
    let mut gaps = Vec::new();
    for round in 0..rounds() {
        (1..=3).for_each(|id| cluster.wait_ready(id));
        let leader = cluster.leader(&[1, 2, 3]);
        let witness = (1..=3).find(|id| *id != leader).unwrap();
        let mut client = cluster.client(witness);
        wait_until("a write succeeds", || client.run(&format!("SET key {round}")) == "OK");
        cluster.kill(leader);
        let died = Instant::now();
        wait_until("a write succeeds", || client.run(&format!("SET key {round}")) == "OK");
        gaps.push(died.elapsed());
        cluster.start_store(leader);
    }
    report("deaths of the leader: writes", gaps);
}

#[test]
fn timestamps_grow_while_schedulers_die() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut cluster = Cluster::start_scheduled(3, 1, &[]);
    let timestamps = runtime.block_on(Timestamps::start(&cluster.natives()));
    let schedulers = cluster.schedulers.as_mut().unwrap();
    let mut gaps = Vec::new();
    for _ in 0..rounds() {
        // All three take part again, so that two are left.
        runtime.block_on(timestamps.next());
        let leader = schedulers.leader(&[1, 2, 3]);
        schedulers.kill(leader);
        gaps.push(runtime.block_on(timestamps.next()));
        schedulers.start_store(leader);
    }
    let count = runtime.block_on(timestamps.stop());
    println!("{count} timestamps: none was given out twice, or after a later one");
    report("deaths of the leader of the schedulers: timestamps", gaps);
}

fn rounds() -> usize {
    std::env::var("ROUNDS").ok().map_or(2, |text| text.parse().unwrap())
}

/// Prints how long clients waited.
pub(crate) fn report(deaths: &str, mut gaps: Vec<Duration>) {
    gaps.sort();
    if let Some(worst) = gaps.last() {
        let (median, worst) = (gaps[gaps.len() / 2].as_millis(), worst.as_millis());
        println!("{} {deaths} go on after {median} ms (median), {worst} ms (worst)", gaps.len());
    }
}
