//! Stage 1e: sorted tables in levels (optional).

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tinykv_engine::lsm::{self, Lsm, Options};
use tinykv_engine::{Batch, Cf, Direction, Durability, Engine, Range, View};
use wal::MemFs;

/// Number of different keys.
const KEYS: u64 = 200;

type Model = BTreeMap<Bytes, Bytes>;

/// An engine with small tables and no threads, and a map that gets the same writes.
struct Store {
    engine: Lsm,
    model: Model,
    /// Views, each with the map as it was then.
    views: Vec<(Arc<dyn View>, Model)>,
    puts: u64,
}

fn key(number: u64) -> Bytes {
    format!("key {:03}", number % KEYS).into()
}

impl Store {
    fn new() -> Store {
        Store::on(MemFs::new())
    }

    fn on(fs: MemFs) -> Store {
        let options = Options {
            memtable_bytes: 1 << 20,
            table_bytes: 1 << 10,
            block_bytes: 128,
            compress: false,
            level0_tables: 3,
            level_bytes: 2 << 10,
            level_ratio: 2,
            allocate_bytes: 4 << 10,
            reserve_bytes: 0,
            background: false,
            ..Options::default()
        };
        let engine = lsm::open(Arc::new(fs), "data", options).unwrap();
        Store { engine, model: Model::new(), views: Vec::new(), puts: 0 }
    }

    fn write(&self, batch: &Batch) {
        self.engine.write(batch.clone(), Durability::Never).unwrap();
    }

    /// Sets the keys to new, unique values.
    fn put(&mut self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            self.puts += 1;
            let value = Bytes::from(format!("{:040}", self.puts));
            self.write(Batch::new().put(Cf::Default, key(number), value.clone()));
            self.model.insert(key(number), value);
        }
    }

    fn delete(&mut self, number: u64) {
        self.write(Batch::new().delete(Cf::Default, key(number)));
        self.model.remove(&key(number));
    }

    fn delete_range(&mut self, start: u64, end: u64) {
        let range = Range::new(key(start), key(end));
        self.model.retain(|key, _| !range.contains(key));
        self.write(Batch::new().delete_range(Cf::Default, range));
    }

    fn take_view(&mut self) {
        self.views.push((self.engine.view().unwrap(), self.model.clone()));
    }

    /// Writes the memtable to a table, and runs the merges that are due.
    fn flush(&self) {
        self.engine.rotate().unwrap();
        assert!((0..10_000).any(|_| !self.engine.step().unwrap()), "merging does not end");
    }

    fn counter(&self, name: &str) -> u64 {
        self.engine.stats().extra.into_iter().find(|(its, _)| *its == name).unwrap().1
    }

    /// Compares every key, now and in each view.
    fn check_gets(&self) {
        for key in (0..KEYS).map(key) {
            let found = self.engine.get(Cf::Default, &key).unwrap();
            assert_eq!(found.as_ref(), self.model.get(&key), "{key:?}");
            for (place, (view, model)) in self.views.iter().enumerate() {
                let found = view.get(Cf::Default, &key).unwrap();
                assert_eq!(found.as_ref(), model.get(&key), "{key:?} in view {place}");
            }
        }
    }

    fn check_scans(&self) {
        let view = self.engine.view().unwrap();
        let mut expected: Vec<_> = self.model.clone().into_iter().collect();
        for direction in [Direction::Forward, Direction::Backward] {
            let found = view.iter(Cf::Default, Range::all(), direction).map(Result::unwrap);
            assert_eq!(found.collect::<Vec<_>>(), expected, "{direction:?}");
            expected.reverse();
        }
    }
}

#[test]
fn the_memtable_has_a_version_for_each_view() {
    let mut store = Store::new();
    store.put(0..10);
    store.take_view();
    store.delete(1);
    store.delete_range(3, 7);
    store.take_view();
    store.put([0, 4]);
    store.check_gets();
}

#[test]
fn a_removed_range_spares_later_puts_of_its_batch() {
    let store = Store::new();
    store.write(Batch::new().delete_range(Cf::Default, Range::all()).put(Cf::Default, "a", "1"));
    assert_eq!(store.engine.get(Cf::Default, b"a").unwrap(), Some("1".into()));
}

#[test]
fn newer_tables_hide_older_ones() {
    let mut store = Store::new();
    store.put(0..50);
    store.flush();
    store.put(10..20);
    store.delete(30);
    store.delete_range(40, 45);
    store.flush();
    store.put([15, 42]);
    store.delete(11);
    store.check_gets();
    store.check_scans();
}

#[test]
fn the_versions_of_a_key_span_blocks() {
    let mut store = Store::new();
    for _ in 0..20 {
        store.take_view();
        store.put([7]);
    }
    store.flush();
    store.check_gets();
}

#[test]
fn merges_keep_level_0_small_and_change_no_answer() {
    let mut store = Store::new();
    store.put(0..KEYS);
    for round in 0..40 {
        store.put((0..10).map(|n| round * 7 + n * 19));
        store.delete(round * 31);
        store.delete_range(round * 4, round * 4 + 3);
        if round > 20 && round % 5 == 0 {
            store.take_view();
        }
        store.flush();
        assert!(store.counter("level0_tables") < 3);
        store.check_gets();
        store.check_scans();
    }
}

#[test]
fn what_nobody_can_see_leaves_the_disk() {
    let mut store = Store::new();
    store.put(0..KEYS);
    store.take_view();
    (0..KEYS).for_each(|number| store.delete(number));
    store.engine.merge().unwrap();
    store.check_gets();
    store.views.clear();
    store.engine.merge().unwrap();
    assert_eq!(store.counter("tables"), 0);
}

#[test]
fn a_merge_shows_a_view_nothing_that_came_after_it() {
    let mut store = Store::new();
    store.put(0..10);
    store.take_view();
    store.put(5..20);
    store.engine.merge().unwrap();
    store.check_gets();
}

#[test]
fn a_merge_cuts_its_tables_between_keys() {
    let mut store = Store::new();
    for round in 0..40 {
        store.put([50, 150]);
        store.put(round * 5..round * 5 + 5);
        store.take_view();
    }
    store.engine.merge().unwrap();
    let tables = store.counter("tables");
    assert!((5..30).contains(&tables), "about 14 kB in tables of 1 kB, but there are {tables}");
    store.check_gets();
}

#[test]
fn a_table_that_lacks_a_key_is_not_read() {
    let mut store = Store::new();
    store.put((0..KEYS).step_by(2));
    store.flush();
    let cached_after = |first| {
        let keys = (first..KEYS).step_by(2).map(key);
        keys.for_each(|key| drop(store.engine.get(Cf::Default, &key).unwrap()));
        store.counter("cache_bytes")
    };
    let (absent, present) = (cached_after(1), cached_after(0));
    assert!(absent < present, "the Bloom filter must spare the blocks: {absent} bytes were read");
}

#[test]
fn a_flush_keeps_the_order_of_batches() {
    let fs = MemFs::new();
    let mut store = Store::on(fs.clone());
    let empty = store.counter("memtable_bytes");
    store.put(0..KEYS);
    assert!(store.counter("memtable_bytes") > empty, "`apply` must update the table's `bytes`");
    let range = Range::new(key(0), key(1));
    store.write(Batch::new().delete_range(Cf::Default, range).put(Cf::Default, key(0), "later"));
    store.model.insert(key(0), "later".into());
    store.flush();
    let Store { engine, model, .. } = store;
    drop(engine);
    let mut store = Store { model, ..Store::on(fs) };
    store.check_gets();
    store.delete_range(0, 10);
    store.flush();
    store.engine.merge().unwrap();
    store.check_scans();
}
