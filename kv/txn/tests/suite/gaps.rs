//! Scans skip deleted keys, and return what they would without that.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use engine::{
    Batch, Cf, Direction, Durability, Engine, Entries, Memory, Pairs, Range, Stats, View,
};
use proptest::prelude::*;
use proto::txn::{CommitMode, Read, ReadPoint, Response, Write};
use txn::{Gaps, GapsMoment};

use crate::reduce::Keep;
use crate::store::{Store, b, commit, delete, prewrite, put, rollback, ts};
use crate::versions::Counting;

/// An engine in memory, or its view, which counts the records that are read.
#[derive(Debug)]
struct Watched<T> {
    inner: T,
    has_keys_in_memory: bool,
    reads: Arc<AtomicUsize>,
}

impl Engine for Watched<Memory> {
    fn write(&self, batch: Batch, durability: Durability) -> engine::Result<()> {
        self.inner.write(batch, durability)
    }

    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.inner.get(cf, key)
    }

    fn view(&self) -> engine::Result<Arc<dyn View>> {
        let (inner, reads) = (self.inner.view()?, Arc::clone(&self.reads));
        Ok(Arc::new(Watched { inner, has_keys_in_memory: self.has_keys_in_memory, reads }))
    }

    fn flush(&self) -> engine::Result<()> {
        self.inner.flush()
    }

    fn merge(&self) -> engine::Result<()> {
        self.inner.merge()
    }

    fn stats(&self) -> Stats {
        self.inner.stats()
    }
}

impl View for Watched<Arc<dyn View>> {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        let value = self.inner.get(cf, key)?;
        self.reads.fetch_add((cf == Cf::Write && value.is_some()).into(), Ordering::Relaxed);
        Ok(value)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        Box::new(self.inner.iter(cf, range, direction).inspect(move |_| {
            self.reads.fetch_add((cf == Cf::Write).into(), Ordering::Relaxed);
        }))
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.inner.keys(cf, range, direction)
    }

    fn has_keys_in_memory(&self) -> bool {
        self.has_keys_in_memory
    }
}

fn watched(has_keys_in_memory: bool) -> Arc<Watched<Memory>> {
    Arc::new(Watched { inner: Memory::new(), has_keys_in_memory, reads: Arc::default() })
}

/// A store on an engine with gaps, and its last timestamp.
struct Table {
    gaps: Arc<Gaps>,
    store: Store,
    now: u64,
}

impl Table {
    fn on(gaps: Gaps) -> Table {
        let gaps = Arc::new(gaps);
        Table { store: Store::on(Arc::clone(&gaps) as Arc<dyn Engine>), gaps, now: 0 }
    }

    fn new() -> Table {
        Table::on(Gaps::new(Arc::new(Memory::new())))
    }

    fn write(&mut self, key: &str, value: Option<&str>) {
        self.now += 2;
        self.store.write(key, self.now - 1, self.now, value);
    }

    fn view(&self) -> (GapsMoment, Arc<dyn View>) {
        (self.gaps.moment(), self.store.view())
    }

    /// Checks a scan of a view and its reduction against a plain scan. Returns the greater number of their steps.
    fn check(&self, (moment, view): &(GapsMoment, Arc<dyn View>), scan: &Read) -> usize {
        let Read::Scan { point, limit, .. } = scan else { panic!("{scan:?}") };
        let counting = Arc::new(Counting(Arc::clone(view), AtomicUsize::new(0)));
        let skipping = self.gaps.skip(Arc::clone(&counting) as Arc<dyn View>, *moment, point.ts);
        // A scan that has reached its limit may go on at a deleted key, or at the next one that is not skipped.
        let pairs = |response| match response {
            Response::Pairs { pairs, .. } => Response::Pairs { pairs, next: None },
            other => other,
        };
        let read = |view: &dyn View| pairs(txn::read(view, scan).expect("it is in memory"));
        assert_eq!(read(&*skipping), read(&**view), "{scan:?}");
        let scanned = counting.1.swap(0, Ordering::Relaxed);
        let reduce = |view: &dyn View| {
            let mut keep = Keep(Vec::new(), *limit as usize);
            txn::reduce(view, scan, &mut keep, usize::MAX).expect("it is in memory").map(pairs)
        };
        assert_eq!(reduce(&*skipping), reduce(&**view), "{scan:?}");
        scanned.max(counting.1.load(Ordering::Relaxed))
    }

    /// Returns the steps of a scan for the first two keys of a prefix.
    fn steps(&self, prefix: &str, reverse: bool, at: u64) -> usize {
        self.check(&self.view(), &scan(prefix, &format!("{prefix}~"), reverse, 2, at))
    }
}

fn scan(start: &str, end: &str, reverse: bool, limit: u32, at: u64) -> Read {
    let (start, end, point) = (b(start), Some(b(end)), ReadPoint::at(ts(at)));
    Read::Scan { start, end, limit, reverse, keys_only: false, point }
}

fn name(prefix: &str, number: u64) -> String {
    format!("{prefix}{number:06}")
}

/// Each job has an entry in an index and a row. The queue is empty again and again, and its first job is stuck for a while.
#[test]
fn a_queue_stays_fast_however_many_jobs_it_has_had() {
    let mut table = Table::new();
    let jobs = |table: &mut Table, jobs: std::ops::Range<u64>, value| {
        jobs.for_each(|job| ["i", "r"].iter().for_each(|it| table.write(&name(it, job), value)));
    };
    jobs(&mut table, 0..1, Some("stuck"));
    for round in 1..=200 {
        jobs(&mut table, 30 * round..30 * (round + 1), Some("job"));
        if round % 40 == 0 {
            for prefix in ["i", "r"] {
                let steps = table.steps(prefix, false, table.now);
                assert!(steps < 400, "{steps} steps in {prefix} after {round} rounds");
            }
        }
        jobs(&mut table, 30 * round..30 * (round + 1), None);
        if round == 100 {
            jobs(&mut table, 0..1, None);
        }
    }
    let old = table.steps("r", false, table.now - 2000);
    assert!(old < 3000, "{old} steps of a scan that predates 250 jobs");
}

#[test]
fn deleted_keys_are_skipped_in_any_order_of_deletes_and_scans() {
    const KEYS: u64 = 5003;
    for stride in [1, KEYS - 1, 1931] {
        let mut table = Table::new();
        (0..KEYS).for_each(|key| table.write(&name("r", key), Some("row")));
        (1..KEYS).for_each(|key| table.write(&name("r", key * stride % KEYS), None));
        for reverse in [false, true] {
            let steps = table.steps("r", reverse, table.now);
            assert!(steps < 600, "{steps} steps after a stride of {stride}, {reverse}");
        }
    }
}

#[test]
fn a_small_table_with_random_keys_stays_fast() {
    let mut table = Table::new();
    let key = |number: u64| name("r", number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % 999_983);
    for number in 0..5000 {
        table.write(&key(number + 10), Some("row"));
        table.write(&key(number), None);
    }
    let steps = table.check(&table.view(), &scan("r", "s", false, 100, table.now));
    assert!(steps < 1500, "{steps} steps");
}

#[test]
fn a_bulk_insert_into_a_gap_is_found_and_leaves_the_rest_of_it() {
    let mut table = Table::new();
    for value in [Some("row"), None] {
        (0..3000).for_each(|key| table.write(&name("r", key), value));
    }
    let rows = (0..30).map(|key| put(&name("r", 1500 + key * 7 % 60), "again")).collect();
    let mut insert = prewrite(table.now + 1, rows);
    insert.mode = CommitMode::OnePhase;
    table.store.must(insert);
    let steps = table.check(&table.view(), &scan("r", "s", false, 100, table.now + 9));
    assert!(steps < 2000, "{steps} steps");
}

#[test]
fn deletes_read_no_old_versions_where_keys_are_in_memory() {
    let engine = watched(true);
    let mut table = Table::on(Gaps::new(Arc::clone(&engine) as Arc<dyn Engine>));
    for _ in 0..5 {
        (0..500).for_each(|key| table.write(&name("r", key), Some("row")));
    }
    engine.reads.store(0, Ordering::Relaxed);
    (0..500).for_each(|key| table.write(&name("r", key), None));
    let reads = engine.reads.load(Ordering::Relaxed);
    assert!(reads < 700, "{reads} records were read");
    assert!(table.steps("r", false, table.now) < 600);
}

#[test]
fn a_key_with_many_versions_ends_a_gap() {
    for has_keys_in_memory in [false, true] {
        let mut table = Table::on(Gaps::with_minimum(watched(has_keys_in_memory), 1));
        for key in ["r1", "r3"] {
            (0..40).for_each(|_| table.write(key, None));
            table.write(key, Some("row"));
        }
        table.store.must(rollback(table.now + 1, &["r3"]));
        table.now += 2;
        table.write("r2", None);
        table.steps("r", false, table.now);
    }
}

#[derive(Clone, Debug)]
enum Step {
    Write { key: u64, count: u64, is_put: bool },
    Prewrite { key: u64, is_put: bool },
    End { commits: bool },
    Collect,
    View,
}

fn step() -> impl Strategy<Value = Step> {
    let (key, is_put) = (0..12u64, prop::bool::weighted(0.3));
    prop_oneof![
        8 => (key.clone(), 1..4u64, is_put).prop_map(|(key, count, is_put)| Step::Write { key, count, is_put }),
        2 => (key, any::<bool>()).prop_map(|(key, is_put)| Step::Prewrite { key, is_put }),
        2 => any::<bool>().prop_map(|commits| Step::End { commits }),
        1 => Just(Step::Collect),
        1 => Just(Step::View),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn gaps_change_no_scan(steps in prop::collection::vec(step(), 30..60), minimum in 1..6u64, has_keys_in_memory: bool) {
        let mut table = Table::on(Gaps::with_minimum(watched(has_keys_in_memory), minimum));
        let (mut views, mut open, mut safe_point) = (vec![table.view()], Vec::new(), 0);
        for (number, step) in steps.into_iter().enumerate() {
            table.now += 2;
            let (now, mutation) = (table.now, |key, is_put| match is_put {
                true => put(&name("k", key), "v"),
                false => delete(&name("k", key)),
            });
            match step {
                Step::Write { key, count, is_put } => {
                    let mutations = (key..key + count).map(|key| mutation(key, is_put)).collect();
                    let mut write = prewrite(now - 1, mutations);
                    write.mode = CommitMode::OnePhase;
                    table.store.run(write);
                }
                Step::Prewrite { key, is_put } => {
                    table.store.run(prewrite(now - 1, vec![mutation(key, is_put)]));
                    open.push((now - 1, name("k", key)));
                }
                Step::End { commits } => match open.pop() {
                    Some((start, key)) if commits => drop(table.store.run(commit(start, now, &[&key]))),
                    Some((start, key)) => drop(table.store.run(rollback(start, &[&key]))),
                    None => {}
                },
                Step::Collect => {
                    safe_point = safe_point.max(now / 2);
                    let (start, end, limit) = (b(""), None, 5);
                    table.store.must(Write::CollectGarbage { start, end, limit, safe_point: ts(safe_point) });
                }
                Step::View => views.push(table.view()),
            }
            let (start, reverse) = (name("k", number as u64 % 5), number % 2 == 0);
            for view in [&table.view(), &views[number % views.len()]] {
                for at in [now, safe_point.max(now.saturating_sub(number as u64 % 17))] {
                    table.check(view, &scan(&start, "l", reverse, 100, at));
                }
            }
        }
    }
}
