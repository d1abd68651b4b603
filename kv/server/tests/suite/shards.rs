//! Stores whose regions are divided into shards, under a load that keeps the threads of all of them busy.

use crate::support::cluster::Cluster;
use crate::support::resp::{encode, show};

const REGIONS: usize = 64;
const ROUNDS: usize = 10;

fn key(region: usize) -> String {
    format!("k{region:02}")
}

/// Has every store increment a counter in each region, all in one pipeline, several times.
fn increment_all(cluster: &Cluster) {
    let pipeline: Vec<u8> =
        (0..REGIONS).flat_map(|at| encode(&[b"INCR", key(at).as_bytes()])).collect();
    let mut clients: Vec<_> = (1..=3).map(|id| cluster.client(id)).collect();
    for _ in 0..ROUNDS {
        clients.iter_mut().for_each(|client| client.send_raw(&pipeline));
        for client in &mut clients {
            for _ in 0..REGIONS {
                let answer = show(&client.receive().unwrap());
                assert!(answer.parse::<u64>().is_ok(), "{answer}");
            }
        }
    }
}

#[test]
fn each_write_counts_once_and_a_folder_opens_with_any_number_of_shards() {
    let split = format!("--split-keys={}", (1..REGIONS).map(key).collect::<Vec<_>>().join(","));
    let flags =
        |shards| [split.as_str(), "--request-timeout=60s", "--raft-election-ticks=40", shards];
    let mut cluster = Cluster::start(3, &flags("--shards=4"));
    (1..=3).for_each(|id| cluster.wait_ready(id));
    increment_all(&cluster);
    (1..=3).for_each(|id| cluster.kill(id));
    for (id, shards) in [(1, "--shards=1"), (2, "--shards=3"), (3, "--shards=8")] {
        cluster.set_flags(id, &flags(shards));
        cluster.start_store(id);
    }
    (1..=3).for_each(|id| cluster.wait_ready(id));
    increment_all(&cluster);
    for id in 1..=3 {
        let mut client = cluster.client(id);
        for region in 0..REGIONS {
            assert_eq!(client.run(&format!("GET {}", key(region))), format!("\"{}\"", 6 * ROUNDS));
        }
    }
}
