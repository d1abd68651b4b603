//! A store proposes, and takes from leaders, no more than its disk has room for.

use engine::Cf;
use proto::peer::{RegionId, StoreId};
use proto::txn::{self, CommitMode, Op, Prewrite, Timestamp};
use raft::ReadMode;
use tinykv_node::{Chunk, Read, Report, Response, RoomReport, Write, disk_reserve};

use crate::cluster::{Cluster, STORES, key};
use crate::trials::{World, commit, in_memory, lock, status};

const DISK_BYTES: u64 = 30 << 20;

fn measurement(spare_bytes: u64) -> Report<u64> {
    let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) + spare_bytes));
    Report::Room(RoomReport { disk, unapplied_bytes: 0, log_is_full: false })
}

/// No log is long enough for a truncation, and the periodic purge would come after the disk is full.
#[test]
fn the_log_is_purged_once_it_has_grown_by_a_segment() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
    cluster.ticks(30);
    STORES.into_iter().for_each(|store| cluster.node(store).report(measurement(20 << 20)));
    for count in 1..=10 {
        cluster.ask(1, large_append());
        cluster.ticks(2);
        assert_eq!(cluster.purging.len(), if count < 10 { 0 } else { 3 }, "after {count} writes");
    }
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

/// Whether a step is executed while every store has a percentage of its reserve free, of which its engine keeps another.
fn is_executed(step: txn::Write, percent: u64, margin_percent: u64) -> bool {
    let mut world = World::new(in_memory);
    world.run(Prewrite { mode: CommitMode::TwoPhase, ..commit(&["a"], 110) });
    for store in STORES {
        world
            .cluster
            .node(store)
            .set_engine_margin(disk_reserve(DISK_BYTES) * margin_percent / 100);
        let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) * percent / 100));
        let report = RoomReport { disk, unapplied_bytes: 0, log_is_full: false };
        world.cluster.node(store).report(Report::Room(report));
    }
    world.cluster.ticks(10);
    let call = world.send(step);
    world.cluster.until("it is answered", |it| it.answers.contains_key(&call));
    world.cluster.answers[&call].is_ok()
}

#[test]
fn transactions_can_make_room_on_a_short_disk() {
    let (start, end, safe_point) = (bytes::Bytes::new(), None, Timestamp(105));
    let (keys, start_ts, commit_ts) = (vec!["a".into()], Timestamp(110), Timestamp(120));
    let mut delete = commit(&["b", "c"], 200);
    delete.mutations[0].op = Op::Delete;
    let cases = [
        (txn::Write::DestroyRange { start: start.clone(), end: None }, [true; 3]),
        (txn::Write::CollectGarbage { start, end, limit: 10, safe_point }, [true; 3]),
        // Locks that have taken their share can still be removed.
        (txn::Write::Rollback { keys: keys.clone(), start_ts }, [true, true, false]),
        (txn::Write::Commit { keys, start_ts, commit_ts }, [true, true, false]),
        (status("a", 110).into(), [true, true, false]),
        (lock(&["b"], 200).into(), [true, false, false]),
        (delete.into(), [true, false, false]),
        (commit(&["b"], 200).into(), [false; 3]),
    ];
    for (step, expected) in cases {
        assert_eq!(
            [90, 40, 20].map(|percent| is_executed(step.clone(), percent, 0)),
            expected,
            "{step:?}"
        );
    }
}

/// On a large disk, bitcask keeps three quarters of the reserve.
#[test]
fn transactions_stay_out_of_the_margin_of_the_engine() {
    let executed = |step: txn::Write| [95, 85, 70].map(|it| is_executed(step.clone(), it, 75));
    assert_eq!(executed(lock(&["b"], 200).into()), [true, false, false]);
    assert_eq!(executed(status("a", 110).into()), [true, true, false]);
}

fn large_append() -> Chunk {
    let tail = vec![0; 100_000].into();
    Chunk::from(vec![Write::Append { cf: Cf::Default, key: "a".into(), tail }.into()])
}

/// Returns a cluster of one region that store 1 leads.
fn led_by_first() -> Cluster {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
    cluster.link(&STORES);
    cluster.ticks(40);
    let leader = cluster.leader(1);
    if leader != 1 {
        cluster.raft_mut(leader).transfer_leader(RegionId(1), raft::NodeId(1)).unwrap();
    }
    cluster.ticks(2);
    assert_eq!(cluster.leader(1), 1);
    cluster
}

#[test]
fn a_short_follower_takes_entries_only_as_it_applies_them() {
    let mut cluster = led_by_first();
    let last = |it: &Cluster, store| it.raft(store).status(RegionId(1)).unwrap().last.index.0;
    let before = last(&cluster, 3);
    let measure = |cluster: &mut Cluster, unapplied_bytes| {
        let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) + unapplied_bytes));
        let report = RoomReport { disk, unapplied_bytes, log_is_full: false };
        cluster.node(3).report(Report::Room(report));
        cluster.ticks(5);
    };
    measure(&mut cluster, 0);
    for _ in 0..20 {
        cluster.ask(1, large_append());
        cluster.tick();
    }
    assert_eq!((last(&cluster, 1), last(&cluster, 3)), (before + 20, before + 8));
    measure(&mut cluster, 800_000);
    assert_eq!(last(&cluster, 3), before + 8);
    (0..2).for_each(|_| measure(&mut cluster, 0));
    assert_eq!(last(&cluster, 3), before + 20);
}

/// A full leader refuses even deletes.
#[test]
fn a_short_leader_does_not_hand_over_to_a_full_store() {
    for (full, other) in [(2, 3), (3, 2)] {
        let mut cluster = led_by_first();
        let report = RoomReport { disk: None, unapplied_bytes: 0, log_is_full: true };
        cluster.node(full).report(Report::Room(report));
        for tick in 1..=5 {
            cluster.node(full).set_time(proto::outcome::Time(100 * tick));
            cluster.tick();
        }
        let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) / 2));
        cluster.node(1).report(Report::Room(RoomReport { disk, log_is_full: false, ..report }));
        cluster.ticks(5);
        assert_eq!((cluster.leader(1), cluster.raft(full).is_leader(RegionId(1))), (other, false));
        let term = cluster.raft(1).status(RegionId(1)).unwrap().term;
        assert_eq!(term.0, led_by_first().raft(1).status(RegionId(1)).unwrap().term.0 + 1);
    }
}

/// The put would stall its applier, and the delete would wait behind it for ever.
#[test]
fn a_follower_without_room_lags_where_data_is_added_and_goes_on_deleting() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, None);
    cluster.link(&STORES);
    cluster.ticks(40);
    let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) / 2));
    let report = RoomReport { disk, unapplied_bytes: 0, log_is_full: false };
    cluster.node(3).report(Report::Room(report));
    cluster.ticks(10);
    let append = Write::Append { cf: Cf::Default, key: key(1).into(), tail: "v".into() };
    let delete = Write::Delete { cf: Cf::Default, keys: vec![key(2).into()] };
    let calls = [append, delete].map(|write| cluster.ask(1, Chunk::from(vec![write.into()])));
    cluster.ticks(30);
    assert!(calls.iter().all(|call| cluster.answers[call].is_ok()));
    let last = |store, region| cluster.raft(store).status(RegionId(region)).unwrap().last.index.0;
    assert_eq!([1, 2].map(|region| last(1, region) - last(3, region)), [1, 0]);
    let get = Read::Get { cf: Cf::Default, key: key(1).into() };
    let get = cluster.ask(3, Chunk::from(vec![get.into()]));
    assert_eq!(cluster.answers[&get], Ok(vec![Response::Value(Some("v".into()))]), "at once");
}

/// The scheduler would hand it regions until its next heartbeat, and it would refuse their writes.
#[test]
fn other_stores_hear_at_once_that_a_store_has_become_short() {
    let mut cluster = led_by_first();
    let disk = Some((DISK_BYTES, disk_reserve(DISK_BYTES) - 1));
    cluster.node(3).report(Report::Room(RoomReport {
        disk,
        unapplied_bytes: 0,
        log_is_full: false,
    }));
    for tick in 1..=60 {
        cluster.node(3).set_time(proto::outcome::Time(100 * tick));
        cluster.tick();
        if [4, 45, 60].contains(&tick) {
            assert_eq!(cluster.raft(1).is_prompt(StoreId(3)), tick == 60, "at tick {tick}");
        }
    }
}
