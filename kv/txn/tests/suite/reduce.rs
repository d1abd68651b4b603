//! A reducer gets the pairs that a scan returns.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Memory, Next, Pairs, Prefix, View, Visitor, Walk};
use proto::txn::keys::decode_key;
use proto::txn::pushdown::Reducer;
use proto::txn::{KeyError, Read, ReadPoint, Response};
use txn::Gaps;

use crate::store::{Store, b, only_error, prewrite, put, ts};

/// Keeps all pairs, up to a number.
pub(crate) struct Keep(pub(crate) Vec<(Bytes, Bytes)>, pub(crate) usize);

impl Reducer for Keep {
    fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.0.push((decode_key(key).expect("an encoded key").0, Bytes::copy_from_slice(value)));
        self.0.len() < self.1
    }

    fn finish(&mut self) -> Vec<(Bytes, Bytes)> {
        std::mem::take(&mut self.0)
    }
}

fn scan(start: Bytes, end: Option<Bytes>, reverse: bool, point: ReadPoint) -> Read {
    Read::Scan { start, end, limit: 1000, reverse, keys_only: false, point }
}

#[test]
fn pieces_of_any_size_add_up_to_the_scan() {
    let (mut store, long) = (Store::new(), "long".repeat(100));
    for (round, number) in (1..4).flat_map(|round| (0..30).map(move |it| (round, it))) {
        let value = [None, Some(""), Some("short"), Some(&long[..])][(number / round) as usize % 4];
        store.write(&"k".repeat(number as usize), 10 * round, 10 * round + 1, value);
    }
    for (at, reverse) in [5, 11, 25, 99].into_iter().flat_map(|at| [(at, false), (at, true)]) {
        let point = ReadPoint::at(ts(at));
        let expected = store.read(&scan(b(""), None, reverse, point.clone()));
        for (pairs_max, records_max) in [(1, 999), (7, 999), (999, 1), (999, 5), (999, 999)] {
            let (mut all, mut rest) = (Vec::new(), Some((b(""), None)));
            while let Some((start, end)) = rest {
                let read = scan(start.clone(), end.clone(), reverse, point.clone());
                let piece =
                    txn::reduce(&*store.view(), &read, &mut Keep(vec![], pairs_max), records_max);
                let Ok(Some(Response::Pairs { pairs, next })) = piece else { panic!("{piece:?}") };
                all.extend(pairs);
                rest = next.map(|next| if reverse { (start, Some(next)) } else { (next, end) });
            }
            assert_eq!(Response::Pairs { pairs: all, next: None }, expected, "at {at}, {reverse}");
        }
    }
}

#[test]
fn a_lock_stops_only_the_piece_that_covers_it() {
    let mut store = Store::new();
    ["a", "c"].into_iter().for_each(|key| store.write(key, 1, 2, Some("v")));
    store.must(prewrite(5, vec![put("b", "v")]));
    for reverse in [false, true] {
        let piece = |pairs_max, point| {
            let read = scan(b(""), None, reverse, point);
            txn::reduce(&*store.view(), &read, &mut Keep(vec![], pairs_max), 99).unwrap()
        };
        let point = ReadPoint::at(ts(9));
        assert!(matches!(piece(1, point.clone()), Some(Response::Pairs { .. })));
        let error = only_error(piece(2, point.clone()).unwrap());
        assert!(matches!(error, KeyError::Locked(lock) if lock.key == "b"));
        assert_eq!(piece(2, ReadPoint { committed: vec![ts(5)], ..point }), None);
    }
}

/// Wants only some ranges.
struct Narrow(Keep, Vec<Range<Bytes>>);

impl Reducer for Narrow {
    fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.0.add(key, value)
    }

    fn finish(&mut self) -> Vec<(Bytes, Bytes)> {
        self.0.finish()
    }

    fn ranges(&self) -> Option<Vec<Range<Bytes>>> {
        Some(self.1.clone())
    }
}

#[test]
fn a_reducer_with_ranges_meets_neither_the_keys_nor_the_locks_between_them() {
    let mut store = Store::new();
    for key in ["a", "b", "c", "cc", "d", "f", "g", "h"] {
        store.write(key, 1, 2, Some("v"));
    }
    store.must(prewrite(5, vec![put("e", "v")]));
    let piece = |start, (pairs_max, records_max), ranges: &[(&'static str, &'static str)]| {
        let ranges = ranges.iter().map(|it| b(it.0)..b(it.1)).collect();
        let (read, mut narrow) = (
            scan(start, Some(b("h")), false, ReadPoint::at(ts(9))),
            Narrow(Keep(vec![], pairs_max), ranges),
        );
        txn::reduce(&*store.view(), &read, &mut narrow, records_max).unwrap().unwrap()
    };
    for limits in [(1, 999), (2, 999), (999, 1), (999, 6), (999, 999)] {
        let (mut keys, mut rest) = (Vec::new(), Some(b("b")));
        while let Some(start) = rest {
            let response =
                piece(start, limits, &[("a", "aa"), ("c", "d"), ("da", "db"), ("f", "z")]);
            let Response::Pairs { pairs, next } = response else { panic!("{response:?}") };
            keys.extend(pairs.into_iter().map(|it| it.0));
            assert!(keys.is_sorted_by(|a, b| a < b), "{limits:?}: {keys:?}");
            rest = next;
        }
        assert_eq!(keys, ["c", "cc", "f", "g"], "{limits:?}");
    }
    let error = only_error(piece(b(""), (999, 999), &[("a", "b"), ("e", "f"), ("g", "h")]));
    assert!(matches!(error, KeyError::Locked(lock) if lock.key == "e"));
}

/// Wants no values.
struct KeysOnly(Keep);

impl Reducer for KeysOnly {
    fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.0.add(key, value)
    }

    fn finish(&mut self) -> Vec<(Bytes, Bytes)> {
        self.0.finish()
    }

    fn needs_values(&self) -> bool {
        false
    }
}

/// A view that has only what bitcask keeps in memory of records and values.
#[derive(Debug)]
struct Prefixes(Arc<dyn View>);

impl View for Prefixes {
    fn get(&self, cf: Cf, _: &[u8]) -> engine::Result<Option<Bytes>> {
        panic!("a value of {cf:?} is read")
    }

    fn iter(&self, cf: Cf, range: engine::Range, direction: Direction) -> Pairs<'_> {
        assert_eq!(cf, Cf::Lock);
        self.0.iter(cf, range, direction)
    }

    fn keys(&self, cf: Cf, range: engine::Range, direction: Direction) -> Entries<'_> {
        self.0.keys(cf, range, direction)
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> engine::Result<bool> {
        assert!(walk.needs_prefixes_only, "whole records are read");
        let mut visit = |key: &[u8], value: &[u8]| {
            let goes_on = visitor.skips(key) || visitor.visit(key, &Prefix::of(value));
            if goes_on { Next::Pair } else { Next::Stop }
        };
        self.0.walk(walk, &mut Visitor::new(&mut visit))
    }
}

#[test]
fn a_reducer_that_needs_no_values_gets_the_keys_without_reading_any() {
    let gaps = Arc::new(Gaps::with_minimum(Arc::new(Memory::new()), 2));
    let (mut store, long) = (Store::on(Arc::clone(&gaps) as _), "long".repeat(100));
    let before = gaps.moment();
    for (round, number) in (1..4).flat_map(|round| (0..30).map(move |it| (round, it))) {
        let value = [None, Some(""), Some("short"), Some(&long[..])][(number / round) as usize % 4];
        store.write(&"k".repeat(number as usize), 10 * round, 10 * round + 1, value);
    }
    assert!(gaps.moment() > before, "some deleted keys form a gap");
    for (at, reverse) in [11, 25, 99].into_iter().flat_map(|at| [(at, false), (at, true)]) {
        let read = scan(b(""), None, reverse, ReadPoint::at(ts(at)));
        let Response::Pairs { mut pairs, .. } = store.read(&read) else { panic!("no pairs") };
        pairs.iter_mut().for_each(|(_, value)| value.clear());
        let view = gaps.skip(Arc::new(Prefixes(store.view())), gaps.moment(), ts(at));
        let reduced = txn::reduce(&*view, &read, &mut KeysOnly(Keep(vec![], 999)), 999);
        assert_eq!(reduced.unwrap(), Some(Response::Pairs { pairs, next: None }), "at {at}");
    }
}
