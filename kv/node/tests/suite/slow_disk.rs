//! A store whose disk is slow does not hold up the regions that others can lead.

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{RequestError, Time};
use proto::peer::{RegionId, StoreId};
use proto::txn::Write as Step;
use raft::ReadMode;
use tinykv_node::{Chunk, Expiry, Read, Request, Response, Write};

use crate::cluster::{Cluster, STORES, key};
use crate::trials::commit;

const REGIONS: u64 = 6;

/// The ways in which the disk of a store stalls.
type Stall = fn(&mut Cluster, u64);
const STALLS: [Stall; 2] = [Cluster::stall_log, Cluster::stall_applier];

/// A cluster whose ticks take 100 ms, and whose regions store 1 leads.
struct World {
    cluster: Cluster,
    now_ms: u64,
    stall: Stall,
}

impl World {
    fn new(stall: Stall) -> World {
        let mut cluster = Cluster::open(REGIONS, ReadMode::Quorum, None);
        cluster.link(&STORES);
        cluster.ticks(40);
        for store in [2, 3] {
            for region in cluster.raft(store).led_regions().collect::<Vec<_>>() {
                cluster.raft_mut(store).transfer_leader(region, raft::NodeId(1)).unwrap();
            }
        }
        cluster.ticks(2);
        let world = World { cluster, now_ms: 0, stall };
        assert_eq!(world.led_by(1), REGIONS);
        world
    }

    fn led_by(&self, store: u64) -> u64 {
        (1..=REGIONS).filter(|region| self.cluster.leader(*region) == store).count() as u64
    }

    fn put(&mut self, store: u64, region: u64) -> u64 {
        self.cluster.ask(store, put(region, "v".into()))
    }

    /// Returns the sum of the last indexes of a store's regions.
    fn entries_on(&self, store: u64) -> u64 {
        let last = |id| self.cluster.raft(store).status(RegionId(id)).unwrap().last.index.0;
        (1..=REGIONS).map(last).sum()
    }

    /// Writes at each of some ticks. The disks of `slow` end their writes only at every `write_ticks`-th one.
    fn run(&mut self, ticks: u64, slow: &[u64], write_ticks: u64) {
        for tick in 1..=ticks {
            slow.iter().for_each(|store| (self.stall)(&mut self.cluster, *store));
            self.put(2, 1 + tick % REGIONS);
            self.now_ms += 100;
            for store in STORES {
                self.cluster.node(store).set_time(Time(self.now_ms));
            }
            self.cluster.tick();
            if tick % write_ticks == 0 {
                slow.iter().for_each(|store| self.cluster.resume(*store));
            }
        }
    }
}

fn put(region: u64, value: Bytes) -> Chunk {
    let put = Write::Put { cf: Cf::Default, key: key(region).into(), value, expiry: Expiry::Never };
    Chunk::from(vec![put.into()])
}

/// Returns a put of a MiB, for each region in turn.
fn large_put(count: u64) -> Chunk {
    put(1 + count % REGIONS, vec![0; 1 << 20].into())
}

#[test]
fn a_stalled_leader_is_replaced_and_its_clients_are_served() {
    STALLS.into_iter().for_each(replace_stalled_leader);
}

fn replace_stalled_leader(stall: Stall) {
    let mut world = World::new(stall);
    world.run(8, &[1], u64::MAX);
    assert_eq!(world.led_by(1), REGIONS, "a short stall moves nothing");
    let waiting = world.put(1, 3);
    world.run(7, &[1], u64::MAX);
    assert_eq!(STORES.map(|store| world.led_by(store)), [0, 3, 3]);
    assert!(world.cluster.node(1).has_slow_disk() && !world.cluster.node(2).has_slow_disk());
    let later = world.put(1, 4);
    let get = Read::Get { cf: Cf::Default, key: key(4).into() };
    let read = world.cluster.ask(1, Chunk::from(vec![get.into()]));
    world.run(5, &[1], u64::MAX);
    assert!(world.cluster.answers[&later].is_ok());
    assert_eq!(world.cluster.answers[&read], Ok(vec![Response::Value(Some("v".into()))]));
    world.run(20, &[1], 1);
    assert!(world.cluster.answers[&waiting].is_ok());
    assert!(world.cluster.node(1).has_slow_disk(), "it does not recover at once");
    world.run(30, &[], 1);
    assert!(!world.cluster.node(1).has_slow_disk());
}

#[test]
fn a_stalled_store_lets_go_of_the_requests_that_its_successor_can_serve() {
    for stall in STALLS {
        let mut world = World::new(stall);
        world.run(2, &[1], u64::MAX);
        let put = world.put(1, 3);
        world.run(1, &[1], u64::MAX);
        let get = Read::Get { cf: Cf::Default, key: key(3).into() };
        let read = world.cluster.ask(1, Chunk::from(vec![get.into()]));
        let step = Step::from(commit(&["a"], 200));
        let step = world.cluster.ask(1, Chunk::from(vec![step.into()]));
        world.run(6, &[1], u64::MAX);
        assert!([put, read, step].iter().all(|it| !world.cluster.answers.contains_key(it)));
        world.run(16, &[1], u64::MAX);
        let answer = |id| world.cluster.answers.get(&id);
        assert_eq!(answer(read), Some(&Ok(vec![Response::Value(Some("v".into()))])));
        assert!(matches!(answer(step), Some(Err(RequestError::Undetermined(_)))), "it is repeated");
        assert_eq!(answer(put), None, "nobody could repeat it");
        world.run(2, &[1], 1);
        assert!(world.cluster.answers[&put].is_ok());
    }
}

/// It would find out for each region anew that it lags.
#[test]
fn a_stalled_store_leaves_reads_to_the_leaders_at_once() {
    for stall in STALLS {
        let mut world = World::new(stall);
        world.run(20, &[1], u64::MAX);
        let get = Read::Get { cf: Cf::Default, key: key(4).into() };
        let read = world.cluster.ask(1, Chunk::from(vec![get.into()]));
        assert_eq!(world.cluster.answers[&read], Ok(vec![Response::Value(Some("v".into()))]));
    }
}

/// New leaders probe it, and get answers to their heartbeats only.
#[test]
fn a_store_whose_log_hangs_is_not_sent_the_same_entries_again_and_again() {
    let mut world = World::new(Cluster::stall_log);
    world.run(20, &[1], u64::MAX);
    world.cluster.sent_entries.clear();
    world.run(100, &[1], u64::MAX);
    let sent = world.cluster.sent_entries[&1];
    assert!(sent <= 100, "{sent} entries for 100 writes");
    world.run(5, &[1], 1);
    assert_eq!(world.entries_on(1), world.entries_on(2));
}

#[test]
fn a_follower_whose_log_hangs_takes_only_so_many_entries() {
    let mut world = World::new(Cluster::stall_log);
    world.run(3, &[3], u64::MAX);
    for count in 0..48 {
        world.cluster.ask(1, large_put(count));
    }
    assert_eq!(world.entries_on(1) - world.entries_on(3), 16, "32 MiB are taken");
    world.run(5, &[3], 1);
    assert_eq!(world.entries_on(3), world.entries_on(1));
}

#[test]
fn a_follower_whose_driver_has_no_room_takes_only_so_many_entries() {
    let mut world = World::new(Cluster::stall_log);
    assert!(world.cluster.node(3).ready_without_work().log.is_none());
    world.cluster.node(3).tick();
    for count in 0..48 {
        world.cluster.node(1).request(Request::new(large_put(count).into(), 100, 1000 + count));
        for store in [1, 2, 1] {
            world.cluster.drain(store);
            for (from, to, message) in std::mem::take(&mut world.cluster.messages) {
                world.cluster.node(to).step(StoreId(from), message);
            }
        }
    }
    assert_eq!(world.entries_on(1) - world.entries_on(3), 16, "32 MiB are taken");
    world.run(20, &[], 1);
    assert_eq!(world.entries_on(3), world.entries_on(1));
}

/// In a rolling restart, the store before it may still be catching up.
#[test]
fn a_stopping_store_hands_no_region_to_one_that_lags() {
    let mut world = World::new(Cluster::stall_log);
    world.cluster.starved.insert(3);
    world.run(20 * REGIONS, &[], 1);
    world.cluster.node(1).hand_over();
    world.cluster.settle();
    assert_eq!(world.led_by(2), REGIONS);
}

#[test]
fn leaders_move_only_to_a_quorum_of_faster_disks() {
    for (slow, write_ticks, led) in [
        (&[1][..], 1, [6, 0, 0]),
        (&[1], 5, [0, 3, 3]),
        (&[1, 2], 5, [6, 0, 0]),
        (&[1, 2, 3], 5, [6, 0, 0]),
        (&[1, 2, 3], 30, [6, 0, 0]),
    ] {
        for stall in STALLS {
            let mut world = World::new(stall);
            world.run(90, slow, write_ticks);
            assert_eq!(STORES.map(|store| world.led_by(store)), led, "{slow:?} {write_ticks}");
            let stands_out = write_ticks > 1 && slow.len() < STORES.len();
            assert_eq!(world.cluster.node(1).has_slow_disk(), stands_out, "{slow:?} {write_ticks}");
        }
    }
}

#[test]
fn the_last_store_to_recover_from_a_common_stall_keeps_its_leaders() {
    let mut world = World::new(Cluster::stall_log);
    world.run(30, &STORES, 30);
    world.run(15, &[1], 15);
    world.run(120, &[], 1);
    assert_eq!(world.led_by(1), REGIONS);
}
