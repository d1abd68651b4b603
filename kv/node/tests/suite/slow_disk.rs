//! A store whose disk is slow does not hold up the regions that others can lead.

use engine::Cf;
use proto::outcome::{RequestError, Time};
use proto::txn::Write as Step;
use raft::ReadMode;
use tinykv_node::{Chunk, Expiry, Read, Response, Write};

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
        let (key, value) = (key(region).into(), "v".into());
        let put = Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never };
        self.cluster.ask(store, Chunk::from(vec![put.into()]))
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
