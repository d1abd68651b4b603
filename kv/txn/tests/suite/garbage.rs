//! Garbage collection, and the removal of whole ranges.

use std::sync::atomic::AtomicUsize;

use proto::txn::{RecordKind, Response, Write};

use crate::store::{Store, b, prewrite, put, rollback, ts};
use crate::versions::Counting;

fn collect(start: &str, limit: u32, safe_point: u64) -> Write {
    Write::CollectGarbage { start: b(start), end: None, limit, safe_point: ts(safe_point) }
}

/// Two keys with versions of all kinds; the values of the put at 30 and 40 are long.
fn filled() -> Store {
    let mut store = Store::new();
    let long = "v".repeat(1000);
    for (key, newest) in [("a", Some("x")), ("b", None)] {
        store.write(key, 19, 20, Some("first"));
        store.write(key, 29, 30, Some(&long));
        store.write(key, 39, 40, Some(&long));
        store.write(key, 49, 50, newest);
        store.must(rollback(55, &[key]));
        store.write(key, 69, 70, Some("new"));
    }
    store
}

fn timestamps(store: &Store, key: &str) -> Vec<u64> {
    store.records(key).iter().map(|record| record.0).collect()
}

#[test]
fn what_can_be_read_stays() {
    let mut store = filled();
    let before: Vec<_> = (60..80).map(|at| (store.get("a", at), store.get("b", at))).collect();
    assert_eq!(store.run(collect("", 1000, 60)), Response::Next(None));
    let after: Vec<_> = (60..80).map(|at| (store.get("a", at), store.get("b", at))).collect();
    assert_eq!(before, after);
    assert_eq!(timestamps(&store, "a"), [70, 50]);
    assert_eq!(timestamps(&store, "b"), [70], "a removal is no more than nothing");
    assert!(store.execute(collect("", 1000, 60)).batch.is_empty());
}

#[test]
fn long_values_go_with_their_records() {
    let mut store = filled();
    assert_eq!(store.long_values(), 4);
    store.must(collect("", 1000, 45));
    assert_eq!(store.long_values(), 2, "those at 40 can still be read");
    assert_eq!(store.get("a", 45).map(|value| value.len()), Some(1000));
    store.must(collect("", 1000, 60));
    assert_eq!(store.long_values(), 0);
}

#[test]
fn the_safe_point_itself_can_be_read() {
    let mut store = filled();
    store.must(collect("", 1000, 40));
    assert_eq!(timestamps(&store, "a"), [70, 55, 50, 40]);
    // A transaction that began there may go on, so its rollback must not be forgotten.
    store.must(collect("", 1000, 55));
    assert_eq!(timestamps(&store, "a"), [70, 55, 50]);
}

#[test]
fn parts_of_any_size_end_and_never_bring_a_removed_value_back() {
    for limit in 1..15 {
        let mut store = filled();
        let mut start = String::new();
        for part in 0.. {
            assert!(part < 20, "parts of {limit} make no progress");
            let Response::Next(next) = store.must(collect(&start, limit, 60)) else { panic!() };
            assert_eq!(store.get("b", 60), None, "after part {part} of {limit}");
            assert_eq!(store.get("a", 60).as_deref(), Some("x"));
            let Some(next) = next else { break };
            start = String::from_utf8(next.to_vec()).expect("a key of the test");
        }
        assert_eq!(timestamps(&store, "a"), [70, 50]);
        assert_eq!(timestamps(&store, "b"), [70]);
    }
}

#[test]
fn a_range_is_destroyed_with_all_that_belongs_to_its_keys() {
    let mut store = filled();
    store.must(prewrite(100, vec![put("a", "v"), put("b", "v"), put("b\0", "v")]));
    store.must(Write::DestroyRange { start: b("b"), end: Some(b("b\0")) });
    assert_eq!((store.records("b"), store.is_locked("b")), (vec![], false));
    assert!(store.is_locked("a") && store.is_locked("b\0"));
    assert_eq!(store.records("a")[0], (70, 69, RecordKind::Put));
    store.must(Write::DestroyRange { start: b(""), end: None });
    for cf in [engine::Cf::Default, engine::Cf::Lock, engine::Cf::Write] {
        let view = store.view();
        assert_eq!(view.keys(cf, engine::Range::all(), engine::Direction::Forward).count(), 0);
    }
}

#[test]
fn a_part_does_not_step_over_all_newer_versions_of_a_hot_key() {
    let mut store = Store::new();
    (1..=1000).for_each(|at| store.write("a", 10 * at, 10 * at + 1, Some("v")));
    let (view, part) = (Counting(store.view(), AtomicUsize::new(0)), collect("", 20, 505));
    let executed =
        txn::execute(&view, &txn::Command { write: part.clone(), max_read_ts: None }).unwrap();
    assert_eq!(executed.response, Response::Next(Some(b("a"))));
    assert!(view.1.into_inner() < 50);
    (0..3).for_each(|_| drop(store.run(part.clone())));
    assert_eq!(timestamps(&store, "a"), Vec::from_iter((50..=1000).rev().map(|at| 10 * at + 1)));
}
