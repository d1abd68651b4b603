//! A walk sees what an iteration sees, wherever the records lie.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tinykv_engine::{
    Batch, Cf, Direction, Durability, Engine, Memory, Next, NoWait, Range, View, Visitor, Walk,
    bitcask, lsm,
};
use wal::MemFs;

fn engines() -> [Box<dyn Engine>; 3] {
    let (fs, path) = (|| Arc::new(MemFs::new()), Path::new("data"));
    let engines: [Box<dyn Engine>; 3] = [
        Box::new(Memory::new()),
        Box::new(bitcask::open(fs(), path, bitcask::Options::default()).unwrap()),
        Box::new(lsm::open(fs(), path, lsm::Options::default()).unwrap()),
    ];
    // Most records are neighbours; every seventh has moved, and a few are larger than a window.
    for (engine, step) in engines.iter().flat_map(|it| [(it, 1), (it, 7)]) {
        let mut batch = Batch::new();
        for number in (0..2000_usize).step_by(step) {
            let len = if number % 500 == 1 { 40_000 } else { number % 300 };
            batch.put(Cf::Write, format!("{number:04}"), vec![(number + step) as u8; len]);
        }
        engine.write(batch, Durability::Never).unwrap();
    }
    engines
}

fn walked(view: &dyn View, direction: Direction, next: Next) -> Vec<(Bytes, Bytes)> {
    let mut pairs = Vec::new();
    let mut visit = |key: &[u8], value: &[u8]| {
        pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        next
    };
    let walk = Walk::new(Cf::Write, Range::all(), direction);
    assert!(view.walk(walk, &mut Visitor::new(&mut visit)).unwrap());
    pairs
}

#[test]
fn a_walk_visits_the_pairs_that_it_asks_for() {
    for engine in engines() {
        let view = engine.view().unwrap();
        for direction in [Direction::Forward, Direction::Backward] {
            let all = view.iter(Cf::Write, Range::all(), direction).map(Result::unwrap);
            let all: Vec<_> = all.collect();
            assert_eq!(walked(&*view, direction, Next::Pair), all);
            assert_eq!(walked(&*view, direction, Next::Stop), all[..1]);
            let tenth: Vec<_> = all.iter().step_by(10).cloned().collect();
            assert_eq!(walked(&*view, direction, Next::Prefix(3)), tenth);
        }
    }
}

#[test]
fn only_an_engine_with_its_keys_in_memory_is_read_without_waiting() {
    let [memory, _, lsm] = engines();
    let count = |view: &dyn View| view.iter(Cf::Write, Range::all(), Direction::Forward).count();
    assert_eq!(NoWait::run(&memory.view().unwrap(), count), Some(2000));
    assert_eq!(NoWait::run(&lsm.view().unwrap(), count), None);
}
