//! A reducer gets the pairs that a scan returns.

use bytes::Bytes;
use proto::txn::keys::decode_key;
use proto::txn::pushdown::Reducer;
use proto::txn::{KeyError, Read, ReadPoint, Response};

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
