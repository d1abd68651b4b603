//! Functions of truth, nulls and order.

use std::cmp::Ordering;

use super::Class::{Strict, Total};
use super::{Function, INT, MANY, Returns, STRING, ok};
use crate::datum::{Context, Type, Value};

const COMMON: Returns =
    |arguments| arguments.iter().fold(Type::Null, |ty, it| ty.unify(&it.0)).without_words();

pub(super) static ALL: &[Function] = &[
    Strict.of("not", 1..=1, INT, |a| ok(!is_true(&a[0]))),
    Strict.of("xor", 2..=MANY, INT, |a| ok(a.iter().filter(|it| is_true(it)).count() % 2)),
    Total.of("isnull", 1..=1, INT, |a| ok(a[0].is_null())),
    Total.of("istrue", 1..=1, INT, |a| ok(is_true(&a[0]))),
    Total.of("isfalse", 1..=1, INT, |a| ok(a[0].truth() == Some(false))),
    Total.of("<=>", 2..=2, INT, |a| ok(a[0] == a[1] || is_equal(&a[0], &a[1]))),
    Total.of("coalesce ifnull", 1..=MANY, COMMON, |a| {
        ok(a.iter().find(|it| !it.is_null()).cloned())
    }),
    Strict.of("any_value", 1..=1, COMMON, |a| ok(a[0].clone())),
    Total.of(
        "nullif",
        2..=2,
        |a| a[0].0.clone(),
        |a| ok((!is_equal(&a[0], &a[1])).then(|| a[0].clone())),
    ),
    Strict.of("least", 2..=MANY, COMMON, |a| ok(a.iter().min_by(order).cloned())),
    Strict.of("greatest", 2..=MANY, COMMON, |a| ok(a.iter().max_by(order).cloned())),
    // The planner chooses these for dates among other types.
    Strict
        .of("least_date", 3..=MANY, STRING, |a| ok(extreme_date(a, |it| it.iter().min_by(order))))
        .warning_if(has_invalid_date),
    Strict
        .of("greatest_date", 3..=MANY, STRING, |a| {
            ok(extreme_date(a, |it| it.iter().max_by(order)))
        })
        .warning_if(has_invalid_date),
    // The number of an ENUM value, given all members of its type. That of the empty value is 0.
    Strict.of("enum_number", 2..=MANY, INT, |a| {
        let word = a[0].to_text();
        ok((1..a.len()).find(|at| word == a[*at].to_text()).unwrap_or(0))
    }),
    Total.of("field", 2..=MANY, INT, |a| {
        ok((1..a.len()).find(|at| is_equal(&a[0], &a[*at])).unwrap_or(0))
    }),
];

/// Chooses among strings as dates, or as strings if an invalid date wins. The first argument only gives the form of a date.
fn extreme_date(a: &[Value], choose: fn(&[Value]) -> Option<&Value>) -> Option<Value> {
    let dates: Vec<Value> =
        a[1..].iter().map(|it| Context::ComparedMoment.read(it.clone()).0).collect();
    match choose(&dates)? {
        invalid if invalid.is_zero_date() => choose(&a[1..]).cloned(),
        date => Some(Type::of(&a[0]).cast(date.clone())),
    }
}

fn has_invalid_date(a: &[Value], _: &Value) -> bool {
    a[1..].iter().any(|it| it.read_datetime().is_none_or(|it| it.is_truncated))
}

fn is_true(value: &Value) -> bool {
    value.truth() == Some(true)
}

fn is_equal(a: &Value, b: &Value) -> bool {
    a.compare(b) == Some(Ordering::Equal)
}

fn order(a: &&Value, b: &&Value) -> Ordering {
    a.compare(b).unwrap_or(Ordering::Equal)
}
