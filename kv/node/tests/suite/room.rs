//! A leader proposes no more than its disk has room for.

use engine::Cf;
use proto::peer::RegionId;
use raft::ReadMode;
use tinykv_node::{Chunk, Report, RoomReport, Write, disk_reserve};

use crate::cluster::{Cluster, STORES};

const DISK_BYTES: u64 = 30 << 20;

fn measurement(spare_bytes: u64) -> Report<u64> {
    let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) + spare_bytes));
    Report::Room(RoomReport { disk, unapplied_bytes: 0, log_is_full: false })
}

#[test]
fn writes_that_outrun_the_measurements_wait_for_the_next_one() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
    cluster.until("it has a leader", |it| {
        STORES.iter().any(|store| it.raft(*store).is_leader(RegionId(1)))
    });
    let leader = cluster.leader(1);
    cluster.node(leader).report(measurement(25_000));
    let append = Write::Append { cf: Cf::Default, key: "a".into(), tail: vec![0; 10_000].into() };
    for _ in 0..10 {
        cluster.ask(leader, Chunk::from(vec![append.clone().into()]));
    }
    cluster.ticks(2);
    assert_eq!(cluster.answers.len(), 3, "only the last one reaches into the reserve");
    let delete = Write::Delete { cf: Cf::Default, keys: vec!["a".into()] };
    let delete = cluster.ask(leader, Chunk::from(vec![delete.into()]));
    assert!(cluster.answers[&delete].is_ok());
    cluster.node(leader).report(measurement(100_000));
    cluster.tick();
    assert_eq!(cluster.answers.values().flatten().count(), 11);
}
