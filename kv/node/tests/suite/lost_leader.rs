//! A leader is lost at each moment of a write that another store has forwarded.

use bytes::Bytes;
use engine::Cf;
use proto::outcome::Time;
use proto::peer::{RegionId, StoreId};
use proto::resp::Version;
use raft::{NodeId, ReadMode};
use tinykv_node::{Called, Chunk, Command, Read, Report, Request, Response, Write};
use types::Call;

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, key};

/// The store of the client, and the store that is lost.
const ORIGIN: u64 = 3;
const LEADER: u64 = 1;

const TICK_MS: u64 = 50;

/// A cluster whose clocks run.
struct World {
    cluster: Cluster,
    now: Time,
    /// Milliseconds by which the origin's clock is ahead.
    skew_ms: u64,
}

impl World {
    /// Opens a region for each of these leaders.
    fn open(leaders: &[u64], skew_ms: u64) -> World {
        let mut cluster = Cluster::hibernating(leaders.len() as u64, ReadMode::Quorum);
        for (region, to) in (1..).zip(leaders) {
            let from = cluster.leader(region);
            cluster.raft_mut(from).transfer_leader(RegionId(region), NodeId(*to)).unwrap();
            cluster.settle();
            assert_eq!(cluster.leader(region), *to);
        }
        let mut world = World { cluster, now: Time(1 << 20), skew_ms };
        world.tick();
        world
    }

    fn tick(&mut self) {
        self.now = self.now.after_ms(TICK_MS);
        for store in STORES {
            let skew_ms = if store == ORIGIN { self.skew_ms } else { 0 };
            self.cluster.node(store).set_time(self.now.after_ms(skew_ms));
        }
        self.cluster.tick();
    }

    fn begin(&mut self, chunk: Chunk) {
        self.cluster.node(ORIGIN).request(Request::new(chunk.into(), DEADLINE_TICKS, 0));
    }

    fn finish(&mut self) -> Vec<Response> {
        for _ in 0..=DEADLINE_TICKS {
            self.tick();
            if let Some(outcome) = self.cluster.answers.remove(&0) {
                return outcome.expect("the client does not notice the loss");
            }
        }
        panic!("the request outlives its deadline");
    }

    fn call(&mut self, text: &str) -> Bytes {
        self.begin(vec![call(text)].into());
        reply(&self.finish()[0])
    }

    /// Cuts the leader off after a number of rounds. Returns whether messages were still under way.
    fn lose_leader_after(&mut self, rounds: usize) -> bool {
        let is_busy = (0..rounds).all(|_| self.cluster.round());
        self.cluster.drain(ORIGIN);
        self.cluster.silent.insert(LEADER);
        self.cluster.node(ORIGIN).report(Report::Disconnected(StoreId(LEADER)));
        is_busy
    }
}

fn call(text: &str) -> Command {
    let words = text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    Call::new(0, Version::V2, 7, words).unwrap().into()
}

fn reply(response: &Response) -> Bytes {
    Called::of(response).unwrap().reply
}

#[test]
fn a_pop_returns_its_element_and_takes_no_other() {
    for rounds in 0.. {
        let mut world = World::open(&[LEADER], 0);
        world.call("rpush jobs a b c");
        world.begin(vec![call("lpop jobs"), call("llen jobs")].into());
        let is_busy = world.lose_leader_after(rounds);
        let replies: Vec<Bytes> = world.finish().iter().map(reply).collect();
        assert_eq!(replies, ["$1\r\na\r\n", ":2\r\n"], "lost after {rounds} rounds");
        assert_eq!(world.call("llen jobs"), ":2\r\n", "lost after {rounds} rounds");
        if !is_busy {
            break;
        }
    }
}

/// The connection breaks, the leader stays, and the write reaches it at any later tick.
#[test]
fn a_write_that_arrives_late_counts_once() {
    for (ticks, skew_ms) in (0..30).step_by(3).flat_map(|ticks| [(ticks, 0), (ticks, 60_000)]) {
        let mut world = World::open(&[LEADER], skew_ms);
        world.call("rpush jobs a");
        world.begin(vec![call("rpush jobs b")].into());
        world.cluster.drain(ORIGIN);
        let delayed = std::mem::take(&mut world.cluster.messages);
        let (store, origin) = (StoreId(LEADER), world.cluster.node(ORIGIN));
        origin.report(Report::Disconnected(store));
        origin.report(Report::Connected { store, native: None, peer: String::new() });
        (0..ticks).for_each(|_| world.tick());
        world.cluster.messages.extend(delayed);
        assert_eq!(reply(&world.finish()[0]), ":2\r\n", "{ticks} ticks late");
        assert_eq!(world.call("llen jobs"), ":2\r\n", "{ticks} ticks late");
    }
}

#[test]
fn a_chunk_over_two_regions_counts_once_and_frees_its_keys() {
    let keys = || [1, 2].map(|region| Bytes::from(key(region)));
    for leaders in [[LEADER, 2], [2, LEADER]] {
        for rounds in 0.. {
            let mut world = World::open(&leaders, 0);
            let adds = keys().map(|key| Write::Add { cf: Cf::Default, key, delta: 1 }.into());
            world.begin(Chunk { commands: adds.into(), is_atomic: true });
            let is_busy = world.lose_leader_after(rounds);
            assert_eq!(world.finish(), vec![Response::Integer(1); 2], "after {rounds} rounds");
            world
                .begin(keys().map(|key| Read::Get { cf: Cf::Default, key }.into()).to_vec().into());
            let ones = vec![Response::Value(Some("1".into())); 2];
            assert_eq!(world.finish(), ones, "after {rounds} rounds");
            if !is_busy {
                break;
            }
        }
    }
}
