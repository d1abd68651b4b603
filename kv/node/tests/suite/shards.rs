//! Regions in several shards, which run on threads of their own.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use proto::peer::RegionId;
use raft::ReadMode;
use raftstore::{ShardJob, Sharding, Threads};
use tinykv_node::{Op, Request};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES};
use crate::hibernation::{found, get, put};

const REGIONS: u64 = 24;

/// Starts a thread for each job, and remembers the most that ran together.
#[derive(Debug, Default)]
struct Spawned(AtomicUsize);

impl Threads for Spawned {
    fn run(&self, jobs: Vec<ShardJob<'_>>) {
        self.0.fetch_max(jobs.len(), Ordering::Relaxed);
        std::thread::scope(|scope| jobs.into_iter().for_each(|job| drop(scope.spawn(job))));
    }
}

fn cluster(sharding: Option<Sharding>) -> Cluster {
    let mut cluster = Cluster::open(REGIONS, ReadMode::Quorum, None);
    cluster.link(&STORES);
    sharding.inspect(|sharding| cluster.shard(sharding));
    cluster.until("all regions have leaders", |cluster| {
        STORES.iter().map(|store| cluster.raft(*store).metrics().leaders).sum::<u64>() == REGIONS
    });
    cluster.ticks(5);
    cluster
}

/// Writes to all regions in one round. Returns the number of messages between peers that this takes.
fn write_all(cluster: &mut Cluster, value: &'static str) -> u64 {
    let before = cluster.peer_messages;
    for region in 1..=REGIONS {
        let (leader, op) = (cluster.leader(region), Op::from(put(region, value)));
        cluster.node(leader).request(Request::new(op, DEADLINE_TICKS, 1000 + region));
    }
    cluster.settle();
    for region in 1..=REGIONS {
        assert!(cluster.answers.remove(&(1000 + region)).is_some_and(|outcome| outcome.is_ok()));
    }
    cluster.peer_messages - before
}

#[test]
fn shards_on_threads_do_the_same_work_as_one() {
    let threads = Arc::new(Spawned::default());
    let mut sharded = cluster(Some(Sharding::new(4, threads.clone(), 2)));
    let mut single = cluster(None);
    let batches = |cluster: &Cluster| cluster.raft(1).metrics().log_batches;
    let before = (batches(&sharded), batches(&single));
    assert_eq!(write_all(&mut sharded, "new"), write_all(&mut single, "new"));
    assert_eq!(batches(&sharded) - before.0, batches(&single) - before.1, "they share a batch");
    assert_eq!(threads.0.load(Ordering::Relaxed), 4);
    for region in 1..=REGIONS {
        let call = sharded.ask(1 + region % 3, get(region));
        assert_eq!(sharded.answers[&call], found("new"));
    }
}

#[test]
fn a_small_round_stays_on_its_thread() {
    let threads = Arc::new(Spawned::default());
    let mut cluster = cluster(None);
    cluster.shard(&Sharding::new(4, threads.clone(), 8));
    let call = cluster.ask(1, put(5, "new"));
    assert!(cluster.answers[&call].is_ok());
    assert_eq!(threads.0.load(Ordering::Relaxed), 0);
}

#[test]
fn regions_merge_whatever_their_shards() {
    let mut cluster = cluster(Some(Sharding::new(4, Arc::new(Spawned::default()), 1)));
    write_all(&mut cluster, "old");
    for source in 2..=6 {
        let leader = cluster.leader(1);
        cluster.raft_mut(leader).merge(source, RegionId(1), RegionId(source), DEADLINE_TICKS);
        cluster.until("it is merged", |cluster| {
            STORES.iter().all(|store| cluster.raft(*store).region(RegionId(source)).is_none())
        });
        let call = cluster.ask(leader % 3 + 1, get(source));
        cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
        assert_eq!(cluster.answers[&call], found("old"));
    }
}
