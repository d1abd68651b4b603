//! A step with many keys skips the lookups in empty ranges, and does the same as without that.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use engine::{Cf, Direction, Durability, Engine, Entries, Memory, Pairs, Range, Sizes, View};
use proptest::prelude::*;
use proto::txn::{CommitMode, Op, Prewrite, Response, Write};
use txn::{Command, execute, execute_on};

use crate::store::{b, commit, lock, mutation, prewrite, put, rollback, ts};

/// A view that counts its searches. It is all in memory, or else has only the first few pairs of each range there.
#[derive(Debug)]
struct Counted(Arc<dyn View>, AtomicUsize, Option<usize>);

impl Counted {
    fn of(engine: &Memory, cached: Option<usize>) -> Arc<Counted> {
        Arc::new(Counted(engine.view().expect("it is in memory"), AtomicUsize::new(0), cached))
    }

    fn searched(&self) -> &dyn View {
        self.1.fetch_add(1, Ordering::Relaxed);
        &*self.0
    }
}

impl View for Counted {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.searched().get(cf, key)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.searched().iter(cf, range, direction)
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let would_wait = Err(engine::Error::Invalid("it is on disk".to_owned()));
        let pairs = self.iter(cf, range, direction);
        match self.2 {
            Some(cached) => Box::new(pairs.take(cached).chain([would_wait])),
            None => pairs,
        }
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.searched().keys(cf, range, direction)
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        let keys = self.2.is_none().then(|| self.keys(cf, range, direction))?;
        Some(Box::new(keys.map(|key| Ok((key?, 0)))))
    }
}

/// Applies a step, and checks that all ways of executing it agree. Returns its response and the number of searches.
fn apply(engine: &Memory, write: impl Into<Write>) -> (Response, usize) {
    let (command, view) =
        (Command { write: write.into(), max_read_ts: Some(ts(1)) }, Counted::of(engine, None));
    let executed = execute_on(Arc::clone(&view) as _, &command).expect("it is in memory");
    assert_eq!(executed, execute(&*view.0, &command).expect("it is in memory"), "{command:?}");
    for cached in [0, 3, 20] {
        let on_disk = execute_on(Counted::of(engine, Some(cached)), &command);
        assert_eq!(on_disk.expect("it may wait"), executed, "{cached} cached, {command:?}");
    }
    engine.write(executed.batch, Durability::Never).expect("it is in memory");
    (executed.response, view.1.load(Ordering::Relaxed))
}

/// Returns keys in reverse, since [ascending ones](crate::bulk) mostly take another way.
fn names(numbers: impl IntoIterator<Item = usize, IntoIter: DoubleEndedIterator>) -> Vec<String> {
    numbers.into_iter().rev().map(|number| format!("{number:04}")).collect()
}

fn one_phase(start_ts: u64, names: &[String]) -> Prewrite {
    let puts = names.iter().map(|name| put(name, "value")).collect();
    Prewrite { mode: CommitMode::OnePhase, ..prewrite(start_ts, puts) }
}

#[test]
fn a_run_of_new_keys_takes_one_search_in_each_family() {
    let engine = Memory::new();
    assert_eq!(apply(&engine, one_phase(10, &names((0..2000).step_by(2)))).1, 2);
    let (response, searches) = apply(&engine, one_phase(20, &names((1..2000).step_by(2))));
    assert_eq!(response, Response::Prewritten { min_commit_ts: None, commit_ts: Some(ts(21)) });
    assert_eq!(searches, 2, "between stored keys, the cursor steps on");
}

#[test]
fn a_commit_reads_its_locks_in_one_pass() {
    let (engine, names) = (Memory::new(), names(0..1000));
    apply(&engine, Prewrite { mode: CommitMode::TwoPhase, ..one_phase(10, &names) });
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let (response, searches) = apply(&engine, commit(10, 11, &names));
    assert_eq!(response, Response::Done);
    assert_eq!(searches, 2);
}

#[test]
fn searches_in_vain_are_rare() {
    let (engine, scattered) = (Memory::new(), names((0..6000).step_by(20)));
    apply(&engine, one_phase(10, &names(0..6000)));
    let inserts = scattered.iter().map(|key| mutation(key, Op::Insert(b("new")))).collect();
    // Each key takes three lookups: for newer records, for its value, and for an earlier commit of this transaction.
    let searches = apply(&engine, prewrite(20, inserts)).1;
    assert!(searches <= 1 + 3 * scattered.len() + scattered.len() / 10, "{searches}");
}

proptest! {
    #[test]
    fn random_steps_have_the_same_results(
        steps in prop::collection::vec(
            (0..6, 1..8_u64, prop_oneof![1..3_usize, 16..40_usize]
                .prop_flat_map(|count| prop::collection::vec(0..200_usize, count))),
            1..12,
        ),
    ) {
        let engine = Memory::new();
        for (kind, start_ts, numbers) in steps {
            let owned = names(numbers);
            let keys: Vec<&str> = owned.iter().map(String::as_str).collect();
            let inserts = keys.iter().map(|key| mutation(key, Op::Insert(b("new")))).collect();
            match kind {
                0 | 1 => apply(&engine, one_phase(start_ts, &owned)),
                2 => apply(&engine, prewrite(start_ts, inserts)),
                3 => apply(&engine, lock(start_ts, start_ts + 1, &keys)),
                4 => apply(&engine, commit(start_ts, start_ts + 2, &keys)),
                _ => apply(&engine, rollback(start_ts, &keys)),
            };
        }
    }
}
