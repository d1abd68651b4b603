//! Garbage collection passes over regions that are unchanged since it has cleaned them.

use bytes::Bytes;
use engine::{Cf, Direction, Range};
use proto::txn::{KeyError, Response, Timestamp, Write};
use raft::ReadMode;

use crate::cluster::{Cluster, UNLIMITED};
use crate::trials::{World, commit, error, in_memory};

/// Collects the keys from `start` to before `end`, one in each step. Returns the number of steps.
fn collect(
    world: &mut World,
    (start, end): (&'static str, Option<&'static str>),
    safe_point: u64,
) -> usize {
    let (mut next, mut steps) = (Some(Bytes::from(start)), 0);
    while let Some(start) = next {
        let (end, safe_point) = (end.map(Bytes::from), Timestamp(safe_point));
        let Response::Next(rest) =
            world.run(Write::CollectGarbage { start, end, limit: 1, safe_point })
        else {
            panic!("a collection names the next key");
        };
        (next, steps) = (rest, steps + 1);
    }
    steps
}

const ALL: (&str, Option<&str>) = ("", None);

/// Returns a region with two versions of three keys, from 111 and 301.
fn overwritten() -> World {
    let mut world = World::new(in_memory);
    [110, 300].into_iter().for_each(|ts| _ = world.run(commit(&["a", "b", "c"], ts)));
    world
}

fn records(world: &World) -> usize {
    let view = world.cluster.disk(world.leader).0.view().unwrap();
    view.keys(Cf::Write, Range::all(), Direction::Forward).count()
}

#[test]
fn a_clean_region_only_moves_its_safe_point_until_it_is_written() {
    let mut world = overwritten();
    assert_eq!((collect(&mut world, ALL, 400), records(&world)), (3, 3));
    assert_eq!(collect(&mut world, ALL, 500), 1);
    assert!(matches!(error(&world.run(commit(&["a"], 450))), KeyError::TooOld { .. }));
    world.run(commit(&["b"], 600));
    assert_eq!((collect(&mut world, ALL, 700), records(&world)), (3, 3));
}

#[test]
fn a_leader_that_has_missed_its_timestamp_asks_again() {
    let mut cluster = Cluster::open_on(in_memory, 1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.ticks(40);
    cluster.leader(1);
    cluster.timestamp = Some(100);
    cluster.until("it has taken the timestamp", |cluster| cluster.timestamp.is_none());
}

#[test]
fn a_collection_that_leaves_versions_behind_is_repeated() {
    for (range, safe_point) in [(ALL, 200), (("b", None), 400), (("", Some("b")), 400)] {
        let mut world = overwritten();
        collect(&mut world, range, safe_point);
        assert!(records(&world) > 3);
        collect(&mut world, ALL, 500);
        assert_eq!(records(&world), 3, "after {range:?} at {safe_point}");
    }
}
