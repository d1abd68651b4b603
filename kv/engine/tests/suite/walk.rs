//! A walk sees what an iteration sees, wherever the records lie.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tinykv_engine::{
    Batch, Cf, Direction, Durability, Engine, Memory, Next, NoWait, Prefix, Range, View, Visitor,
    Walk, bitcask, lsm,
};
use wal::{ColdFs, ErrFs, Failure, Fault, FsOp, MemFs};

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
fn bitcask_walks_over_prefixes_without_reading_values() {
    let engines = engines();
    for (engine, is_merged) in engines.iter().flat_map(|it| [(it, false), (it, true)]) {
        if is_merged {
            engine.merge().unwrap();
        }
        let (view, mut pairs) = (engine.view().unwrap(), Vec::new());
        let mut visit = |key: &[u8], value: &[u8]| {
            pairs.push((key.to_vec(), value.to_vec()));
            Next::Pair
        };
        let mut walk = Walk::new(Cf::Write, Range::all(), Direction::Forward);
        walk.needs_prefixes_only = true;
        assert!(view.walk(walk, &mut Visitor::new(&mut visit)).unwrap());
        let whole = walked(&*view, Direction::Forward, Next::Pair);
        assert_eq!(pairs.len(), whole.len());
        for ((key, part), (whole_key, value)) in pairs.iter().zip(&whole) {
            assert!(
                key == whole_key && value.starts_with(part) && part.starts_with(&Prefix::of(value))
            );
        }
        let is_cut = pairs.iter().all(|(_, part)| part.len() <= Prefix::BYTES);
        assert_eq!(
            is_cut,
            view.has_keys_in_memory() && engine.stats().disk_bytes > 0,
            "{is_merged}"
        );
    }
}

/// Returns all pairs by an iteration and by a walk, each unless it would have to wait.
fn without_waiting(engine: &dyn Engine, direction: Direction) -> [Option<Vec<(Bytes, Bytes)>>; 2] {
    let (view, mut walked) = (engine.view().unwrap(), Vec::new());
    let iterated = NoWait::run(&view, |it| {
        it.iter(Cf::Write, Range::all(), direction).map_while(Result::ok).collect()
    });
    let mut visit = |key: &[u8], value: &[u8]| {
        walked.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        Next::Pair
    };
    let walk = Walk::new(Cf::Write, Range::all(), direction);
    let ended = NoWait::run(&view, |it| it.walk(walk, &mut Visitor::new(&mut visit)));
    [iterated, ended.map(|_| walked)]
}

#[test]
fn pairs_in_memory_are_read_without_waiting() {
    for engine in engines() {
        for direction in [Direction::Forward, Direction::Backward] {
            let all = Some(walked(&*engine.view().unwrap(), direction, Next::Pair));
            assert_eq!(without_waiting(&*engine, direction), [all.clone(), all], "{engine:?}");
            engine.merge().unwrap();
        }
    }
}

#[test]
fn lsm_gives_up_at_a_block_on_disk_until_it_is_cached() {
    let fs = ErrFs::over_memory(MemFs::new());
    fs.inject(Fault::sticky(FsOp::ReadNowait, Failure::WouldBlock));
    let engine = lsm::open(Arc::new(fs), "data", lsm::Options::default()).unwrap();
    let mut batch = Batch::new();
    (0..1000).for_each(|number| _ = batch.put(Cf::Write, format!("{number:04}"), vec![7; 100]));
    engine.write(batch, Durability::Never).unwrap();
    engine.merge().unwrap();
    engine.get(Cf::Write, b"0000").unwrap();
    assert_eq!(without_waiting(&engine, Direction::Forward), [None, None]);
    let all = Some(walked(&*engine.view().unwrap(), Direction::Forward, Next::Pair));
    assert_eq!(all.as_ref().map(Vec::len), Some(1000));
    assert_eq!(without_waiting(&engine, Direction::Forward), [all.clone(), all]);
}

#[test]
fn lsm_gives_up_among_tombstones_until_a_scan_has_noted_them() {
    let ([_, _, engine], mut batch) = (engines(), Batch::new());
    (1..2000).for_each(|number| _ = batch.delete(Cf::Write, format!("{number:04}")));
    engine.write(batch, Durability::Never).unwrap();
    assert_eq!(without_waiting(&*engine, Direction::Forward), [None, None]);
    let all = Some(walked(&*engine.view().unwrap(), Direction::Forward, Next::Pair));
    assert_eq!(without_waiting(&*engine, Direction::Forward), [all.clone(), all]);
}

#[test]
fn bitcask_overlaps_the_reads_of_scattered_records() {
    let fs = ColdFs::new(Arc::new(MemFs::new()), usize::MAX);
    let options = bitcask::Options { cache_bytes: 0, background: false, ..Default::default() };
    let engine = bitcask::open(Arc::new(fs.clone()), Path::new("data"), options).unwrap();
    for number in (0..1000).map(|at| at * 37 % 1000) {
        let mut batch = Batch::new();
        batch.put(Cf::Write, format!("{number:03}"), format!("{number:03}").repeat(100));
        engine.write(batch, Durability::Never).unwrap();
    }
    let view = engine.view().unwrap();
    let iterate = |direction, count| -> Vec<Bytes> {
        view.iter(Cf::Write, Range::all(), direction).take(count).map(|it| it.unwrap().1).collect()
    };
    let walk = |direction, count| {
        let mut values = Vec::new();
        let mut visit = |_: &[u8], value: &[u8]| {
            values.push(Bytes::copy_from_slice(value));
            if values.len() < count { Next::Pair } else { Next::Stop }
        };
        let walk = Walk::new(Cf::Write, Range::all(), direction);
        assert!(view.walk(walk, &mut Visitor::new(&mut visit)).unwrap());
        values
    };
    for scan in [&iterate as &dyn Fn(Direction, usize) -> Vec<Bytes>, &walk] {
        for direction in [Direction::Forward, Direction::Backward] {
            for (count, waits_max, reads_max) in [(1, 1, 1), (10, 3, 40), (1000, 20, 1000)] {
                fs.evict();
                let expected = direction.walk(0..1000).map(|it| format!("{it:03}").repeat(100));
                assert_eq!(scan(direction, count), Vec::from_iter(expected.take(count)));
                let (waits, reads) = (fs.waits(), fs.disk_reads());
                assert!(waits <= waits_max && reads <= reads_max, "{count}: {waits}, {reads}");
            }
        }
    }
}
