//! A page of a scan looks for locks only near its own keys.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, View};
use proto::txn::{KeyError, Read, ReadPoint, Response};

use crate::store::{Store, b, only_error, prewrite, put, ts};

const KEYS: usize = 300;

/// A view that records the ranges in which locks are looked for.
#[derive(Debug)]
struct Recording(Arc<dyn View>, Mutex<Vec<Range>>);

impl View for Recording {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.0.get(cf, key)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.1.lock().expect("nothing panics").extend((cf == Cf::Lock).then(|| range.clone()));
        self.0.iter(cf, range, direction)
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.0.keys(cf, range, direction)
    }
}

fn name(number: usize) -> String {
    format!("key {number:04}")
}

fn filled(value: Option<&str>) -> Store {
    let mut store = Store::new();
    (0..KEYS).for_each(|number| store.write(&name(number), 1, 2, value));
    store
}

fn page(reverse: bool) -> Read {
    let point = ReadPoint::at(ts(10));
    Read::Scan { start: b(""), end: None, limit: 10, reverse, keys_only: false, point }
}

/// Each committed key has left a removed lock, which an engine has to step over.
#[test]
fn a_page_does_not_look_for_the_locks_of_far_keys() {
    for reverse in [false, true] {
        let view = Recording(filled(Some("v")).view(), Mutex::default());
        let response = txn::read(&view, &page(reverse)).unwrap();
        assert!(matches!(response, Response::Pairs { pairs, .. } if pairs.len() == 10));
        let ranges = view.1.lock().unwrap();
        let passed =
            |range: &Range| view.keys(Cf::Write, range.clone(), Direction::Forward).count();
        let passed: usize = ranges.iter().map(passed).sum();
        assert!((10..=40).contains(&passed), "it looked at the locks of {passed} keys");
    }
}

/// All keys are deleted, so the page goes through every window.
#[test]
fn a_lock_is_met_wherever_it_is() {
    for number in 0..KEYS / 3 {
        for (locked, reverse) in [(name(number), false), (name(KEYS - 1 - number), true)] {
            // With and without a record of its own.
            let locked = if number % 3 == 0 { locked + " new" } else { locked };
            let mut store = filled(None);
            store.must(prewrite(5, vec![put(&locked, "v")]));
            let error = only_error(store.read(&page(reverse)));
            assert!(matches!(&error, KeyError::Locked(lock) if lock.key == locked), "{error:?}");
        }
    }
}
