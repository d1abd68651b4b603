//! Writes of one collection that arrive together at a store that stands alone.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Memory, Range, bitcask};
use proto::resp::Version;
use tinykv_node::{Called, Chunk, Command, Op, Time};
use types::Call;

use crate::solo::Store;

struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % end
    }

    fn call(&mut self, text: &str) -> Command {
        let words = text.split(' ').map(|it| Bytes::from(it.to_owned())).collect();
        Call::new(0, Version::V2, self.below(u64::MAX), words).unwrap().into()
    }

    /// Returns a command of a template, in which each `?` becomes a number.
    fn fill(&mut self, template: &str, numbers: u64) -> Command {
        let word = |it: &str| if it == "?" { self.below(numbers).to_string() } else { it.into() };
        let text = template.split(' ').map(word).collect::<Vec<_>>().join(" ");
        self.call(&text)
    }
}

fn store() -> Store {
    Store::new(Arc::new(Memory::new()), Time(1000))
}

/// Unlike the memory engine, its index tells which values are empty, and those are not read.
fn bitcask_store() -> Store {
    let options = bitcask::Options { background: false, ..bitcask::Options::default() };
    let engine = bitcask::open(Arc::new(wal::MemFs::new()), "/data", options).unwrap();
    Store::new(Arc::new(engine), Time(1000))
}

fn alone(command: Command) -> Op {
    Chunk::from(vec![command]).into()
}

fn contents(store: &Store) -> Vec<(Bytes, Bytes)> {
    let view = store.engine.view().unwrap();
    let pairs = Cf::ALL.into_iter().flat_map(|cf| view.iter(cf, Range::all(), Direction::Forward));
    pairs.map(Result::unwrap).collect()
}

/// Runs groups of random chunks on one store, and their commands one by one on another. One command in 200 is `rare`.
fn agrees(common: &[&str], rare: &[&str], numbers: u64) {
    let (mut together, mut apart, mut random) = (bitcask_store(), store(), Random(numbers));
    for group in 0..60 {
        let command = |random: &mut Random| {
            let templates = if random.below(200) == 0 { rare } else { common };
            let template = templates[random.below(templates.len() as u64) as usize];
            random.fill(template, numbers)
        };
        let chunk = |_| (0..=random.below(2)).map(|_| command(&mut random)).collect();
        let chunks: Vec<Vec<Command>> = (0..40).map(chunk).collect();
        let ops = chunks.iter().map(|it| Chunk::from(it.clone()).into()).collect();
        for (chunk, outcome) in chunks.into_iter().zip(together.outcomes(ops)) {
            let called = |response| Called::of(&response).unwrap();
            let expected = Vec::from_iter(chunk.into_iter().map(|it| called(apart.run(it))));
            assert_eq!(
                Vec::from_iter(outcome.unwrap().into_iter().map(called)),
                expected,
                "group {group}"
            );
        }
        assert!(contents(&together) == contents(&apart), "the data differs after group {group}");
    }
}

#[test]
fn a_growing_sorted_set_is_stored_as_by_single_commands() {
    let common = ["zadd k ? ?", "zadd k gt ch ? ? ? ? ? ? ? ? ? ? ? ? ? ? ? ?", "zincrby k ? ?"];
    agrees(&common, &["zremrangebyrank k 70 75", "zadd k 1 a nan b", "zadd other ? ?"], 30_000);
}

#[test]
fn collections_that_vanish_and_return_are_stored_as_by_single_commands() {
    let many = format!("zadd k{}", " ? ?".repeat(150));
    let mut common = ["zrem k ?", "zadd k ? ?", "zpopmin k 120", "zpopmax k 120"].repeat(5);
    common.push(&many);
    agrees(&common, &["lpushx k ?"], 1000);
    agrees(&["rpush k ?", "lpop k", "rpop k 2", "lpushx k ?"], &["ltrim k 0 0", "hdel k 1"], 5);
    agrees(&["sadd k ?", "srem k ?", "spop k"], &["smove k other ?"], 3);
    agrees(&["hset k ? ?", "hincrby k ? 1", "hdel k ?"], &["hincrbyfloat k 1 x"], 3);
    agrees(&["xadd k * f ?", "xadd k maxlen 3 * f ?"], &["xadd k 1-1 f v"], 3);
}

#[test]
fn long_runs_of_pops_take_the_same_elements_as_single_ones() {
    let (left, right) =
        (format!("lpush k{}", " ?".repeat(300)), format!("rpush k{}", " ?".repeat(300)));
    for pop in ["lpop k", "rpop k"] {
        let (mut common, several) = (vec![pop; 100], format!("{pop} 20"));
        common.extend([several.as_str(), "lpop k", "rpop k"]);
        agrees(&common, &[&left, &right], 1_000_000);
    }
}

#[test]
fn empty_elements_among_others_are_read_in_their_places() {
    agrees(
        &["rpush k ? ", "lpush k  ", "rpop k 3", "lpop k 2", "lrem k -1 ?"],
        &["ltrim k 1 0"],
        3,
    );
}

#[test]
fn a_group_writes_the_header_and_each_count_once() {
    let (mut store, mut random) = (store(), Random(1));
    store.outcomes((0..200).map(|it| alone(random.call(&format!("zadd k 0 a{it}")))).collect());
    store.batches = (0, 0);
    store.outcomes((0..50).map(|it| alone(random.call(&format!("zadd k 1 b{it}")))).collect());
    let (batches, writes) = store.batches;
    assert!(batches == 1 && writes < 2 * 50 + 10, "{batches} batches of up to {writes} writes");
}

/// Blocked clients are woken by the keys that a call has changed.
#[test]
fn each_call_of_a_series_says_whether_it_changed_the_key() {
    let mut random = Random(1);
    let commands = ["sadd k a", "sadd k a", "srem k b", "srem k a"].map(|it| random.call(it));
    let outcomes = store().outcomes(commands.iter().cloned().map(alone).collect());
    let changed = commands.iter().zip(outcomes).map(|(command, outcome)| {
        Called::of(&outcome.unwrap()[0]).unwrap().changed(command.call().unwrap()).count()
    });
    assert_eq!(changed.collect::<Vec<_>>(), [1, 0, 0, 1]);
}
