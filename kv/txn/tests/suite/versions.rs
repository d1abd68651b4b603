//! Scans seek past the versions of a hot key.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, View};
use proto::txn::{Read, ReadPoint, Response};

use crate::reduce::Keep;
use crate::store::{Store, b, rollback, ts};

/// A view that counts the pairs and keys that are taken from it.
#[derive(Debug)]
pub(crate) struct Counting(pub(crate) Arc<dyn View>, pub(crate) AtomicUsize);

impl Counting {
    fn count(&self) {
        self.1.fetch_add(1, Ordering::Relaxed);
    }
}

impl View for Counting {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.0.get(cf, key)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        Box::new(self.0.iter(cf, range, direction).inspect(|_| self.count()))
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        Box::new(self.0.keys(cf, range, direction).inspect(|_| self.count()))
    }
}

#[test]
fn a_scan_finds_what_gets_find_in_few_steps() {
    let mut store = Store::new();
    let versions = [("a", 1000), ("b", 1), ("c", 32), ("d", 33), ("e", 34), ("f", 1000)];
    for (key, count) in versions {
        for number in 1..=count {
            let value = (number % 7 != 0).then(|| format!("{key}{number}"));
            store.write(key, 10 * number, 10 * number + 1, value.as_deref());
            if count > 100 && number % 5 == 0 {
                store.must(rollback(10 * number + 2, &[key]));
            }
        }
    }
    let times = [5, 11, 71, 321, 331, 341, 5005, 7001, 9705, 20_000];
    for (at, reverse) in times.into_iter().flat_map(|at| [(at, false), (at, true)]) {
        let get = |(key, _): &(&str, u64)| Some((b(key), b(&store.get(key, at)?)));
        let mut pairs: Vec<_> = versions.iter().filter_map(get).collect();
        if reverse {
            pairs.reverse();
        }
        let (expected, point) = (Response::Pairs { pairs, next: None }, ReadPoint::at(ts(at)));
        let scan =
            Read::Scan { start: b(""), end: None, limit: 10, reverse, keys_only: false, point };
        let view = Counting(store.view(), AtomicUsize::new(0));
        assert_eq!(txn::read(&view, &scan).unwrap(), expected, "at {at}, {reverse}");
        let scanned = view.1.swap(0, Ordering::Relaxed);
        let reduced = txn::reduce(&view, &scan, &mut Keep(Vec::new(), 10), 999).unwrap();
        assert_eq!(reduced, Some(expected), "at {at}, {reverse}");
        let steps = scanned.max(view.1.load(Ordering::Relaxed));
        assert!(steps < 400, "{steps} steps at {at}, {reverse}");
    }
}
