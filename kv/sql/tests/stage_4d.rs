//! 4d: rows as keys, and conditions as ranges (optional)

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeBounds;

use sql::codec::range::{KeyRange, intersection, successor, union};
use sql::codec::{key, row};
use sql::{Type, Value};

const INTEGERS: [i64; 8] = [i64::MIN, -256, -1, 0, 1, 255, 256, i64::MAX];

fn assert_ascending<const N: usize>(rows: &[[Value; N]]) {
    for pair in rows.windows(2) {
        assert!(
            key::encode(&pair[0]) < key::encode(&pair[1]),
            "the keys of {pair:?} do not ascend"
        );
    }
}

fn ranges(bounds: &[(u8, u8)]) -> Vec<KeyRange> {
    bounds.iter().map(|(start, end)| KeyRange { start: vec![*start], end: vec![*end] }).collect()
}

#[test]
fn keys_have_the_order_of_integers() {
    assert_ascending(&INTEGERS.map(|it| [it.into()]));
    assert_ascending(&[[Value::Null], [i64::MIN.into()], [i64::MAX.into()], [u64::MAX.into()]]);
}

#[test]
fn keys_have_the_order_of_doubles() {
    assert_ascending(
        &[f64::MIN, -2.0, -1.5, -1e-300, 0.0, 1e-300, 1.5, 2.0, f64::MAX].map(|it| [it.into()]),
    );
    assert_eq!(key::encode(&[(-0.0).into()]), key::encode(&[0.0.into()]), "both zeros are equal");
}

#[test]
fn the_first_column_of_a_key_decides() {
    let rows = [("", 9), ("a", -1), ("A", 9), ("a\0", 0), ("abcdefgh", 9), ("abcdefghi", 0)];
    assert_ascending(&rows.map(|(text, number)| [text.into(), number.into()]));
}

#[test]
fn a_row_has_the_documented_bytes() {
    let values = [Value::from(7), Value::from("Fig")];
    assert_eq!(
        hex::encode(key::row_key(2, &key::encode(&values[..1]))),
        "7480000000000000025f72038000000000000007"
    );
    assert_eq!(hex::encode(key::index_prefix(2, 3)), "7480000000000000025f698000000000000003");
    assert_eq!(hex::encode(key::encode(&values[1..])), "016669670000000000fa");
    let stored = row::encode((1..).zip(&values));
    assert_eq!(hex::encode(&stored), "0101020e0204466967");
    let (_, cell) = row::split(&stored).unwrap()[0];
    assert_eq!(row::decode_cell(cell.unwrap(), &Type::Int(32)), Some(7.into()));
}

#[test]
fn the_successor_ends_all_keys_with_a_prefix() {
    assert_eq!(successor(vec![1, 2]), [1, 3]);
    assert_eq!(successor(vec![1, 0xff, 0xff]), [2]);
    assert!(successor(vec![0xff]).is_empty());
}

#[test]
fn a_range_holds_exactly_the_entries_within_its_bounds() {
    let bounds =
        INTEGERS.into_iter().flat_map(|it| [Included(it), Excluded(it)]).chain([Unbounded]);
    for (low, high) in bounds.clone().flat_map(|low| bounds.clone().map(move |high| (low, high))) {
        let KeyRange { start, end } =
            KeyRange::between(low.map(Value::from).as_ref(), high.map(Value::from).as_ref());
        for value in INTEGERS.map(Some).into_iter().chain([None]) {
            // The key of a row, and an index entry with its handle.
            for key in [key::encode(&[value.into()]), key::encode(&[value.into(), 5.into()])] {
                let is_within = value.is_some_and(|it| (low, high).contains(&it));
                assert_eq!(
                    start <= key && key < end,
                    is_within,
                    "{value:?} from {low:?} to {high:?}"
                );
            }
        }
    }
}

#[test]
fn a_union_has_each_key_once() {
    let united = union(ranges(&[(7, 8), (1, 5), (2, 3), (4, 6), (9, 9), (6, 7), (7, 8)]));
    assert_eq!(united, ranges(&[(1, 6), (6, 7), (7, 8)]));
}

#[test]
fn an_intersection_has_the_keys_of_both() {
    let (one, other) = (ranges(&[(1, 6), (7, 9)]), ranges(&[(0, 2), (3, 4), (5, 8), (9, 10)]));
    let both = ranges(&[(1, 2), (3, 4), (5, 6), (7, 8)]);
    assert_eq!(intersection(&one, &other), both);
    assert_eq!(intersection(&other, &one), both);
}
