//! Functions of numbers and bits.

use bigdecimal::RoundingMode;

use super::Class::{Strict, Volatile};
use super::{DOUBLE, Function, INT, Returns, UNSIGNED, ok};
use crate::error::Result;
use crate::value::{Type, Value};

const SIGNED: Returns = |a| match a[0].0.numeric() {
    Type::UNSIGNED if a[0].1.is_some() => Type::decimal(0),
    Type::UNSIGNED => Type::INT,
    ty => ty,
};

/// A decimal gets the number of digits that the second argument asks for.
const ROUNDED: Returns = |a| match (a[0].0.numeric(), a.get(1)) {
    (Type::Decimal(..), None) => Type::decimal(0),
    (Type::Decimal(..), Some((_, Some(digits)))) => Type::decimal(digits.to_i64()),
    (ty, _) => ty,
};

pub(super) static ALL: &[Function] = &[
    Strict.of("-", 1..=1, SIGNED, |a| ok(negate(&a[0]))),
    Strict.of(
        "abs",
        1..=1,
        |a| a[0].0.numeric(),
        |a| ok(if a[0].to_double() < 0.0 { negate(&a[0]) } else { a[0].clone() }),
    ),
    Strict.of("sign", 1..=1, INT, |a| ok(a[0].to_double().partial_cmp(&0.0).map(|it| it as i32))),
    Strict.of("round", 1..=2, ROUNDED, |a| match a[0] {
        Value::Int(_) | Value::Decimal(_) => round(a, RoundingMode::HalfUp),
        _ => round(a, RoundingMode::HalfEven),
    }),
    Strict.of("truncate", 2..=2, ROUNDED, |a| round(a, RoundingMode::Down)),
    Strict.of("floor", 1..=1, ROUNDED, |a| round(a, RoundingMode::Floor)),
    Strict.of("ceil ceiling", 1..=1, ROUNDED, |a| round(a, RoundingMode::Ceiling)),
    Strict.of("pow power", 2..=2, DOUBLE, |a| ok(a[0].to_double().powf(a[1].to_double()))),
    Strict.of("sqrt", 1..=1, DOUBLE, |a| ok(a[0].to_double().sqrt())),
    Strict.of("exp", 1..=1, DOUBLE, |a| ok(a[0].to_double().exp())),
    Strict.of("log ln", 1..=2, DOUBLE, |a| match a {
        [base, number] => ok(number.to_double().log(base.to_double())),
        _ => ok(a[0].to_double().ln()),
    }),
    Strict.of("log2", 1..=1, DOUBLE, |a| ok(a[0].to_double().log2())),
    Strict.of("log10", 1..=1, DOUBLE, |a| ok(a[0].to_double().log10())),
    Strict.of("sin", 1..=1, DOUBLE, |a| ok(a[0].to_double().sin())),
    Strict.of("cos", 1..=1, DOUBLE, |a| ok(a[0].to_double().cos())),
    Strict.of("tan", 1..=1, DOUBLE, |a| ok(a[0].to_double().tan())),
    Strict.of("asin", 1..=1, DOUBLE, |a| ok(a[0].to_double().asin())),
    Strict.of("acos", 1..=1, DOUBLE, |a| ok(a[0].to_double().acos())),
    Strict.of("atan atan2", 1..=2, DOUBLE, |a| {
        ok(a[0].to_double().atan2(a.get(1).map_or(1.0, Value::to_double)))
    }),
    Strict.of("radians", 1..=1, DOUBLE, |a| ok(a[0].to_double().to_radians())),
    Strict.of("degrees", 1..=1, DOUBLE, |a| ok(a[0].to_double().to_degrees())),
    Strict.of("pi", 0..=0, DOUBLE, |_| ok(std::f64::consts::PI)),
    Volatile.of("rand", 0..=0, DOUBLE, |_| ok(rand::random::<f64>())),
    Strict.of("~", 1..=1, UNSIGNED, |a| ok(!bits(&a[0]))),
    Strict.of("&", 2..=2, UNSIGNED, |a| ok(bits(&a[0]) & bits(&a[1]))),
    Strict.of("|", 2..=2, UNSIGNED, |a| ok(bits(&a[0]) | bits(&a[1]))),
    Strict.of("^", 2..=2, UNSIGNED, |a| ok(bits(&a[0]) ^ bits(&a[1]))),
    Strict.of("<<", 2..=2, UNSIGNED, |a| ok(bits(&a[0]).unbounded_shl(bits(&a[1]).min(64) as u32))),
    Strict.of(">>", 2..=2, UNSIGNED, |a| ok(bits(&a[0]).unbounded_shr(bits(&a[1]).min(64) as u32))),
    Strict.of("bit_count", 1..=1, INT, |a| ok(bits(&a[0]).count_ones())),
    // CAST between integers wraps around.
    Strict.of("signed", 1..=1, INT, |a| ok(bits(&a[0]).cast_signed())),
    Strict.of("unsigned", 1..=1, UNSIGNED, |a| ok(bits(&a[0]))),
];

fn negate(value: &Value) -> Value {
    match value {
        Value::Int(int) => Value::Int(-int),
        Value::Double(double) => Value::Double(0.0 - double),
        other => (-other.to_decimal().into_owned()).into(),
    }
}

fn round(arguments: &[Value], mode: RoundingMode) -> Result<Value> {
    let digits = arguments.get(1).map_or(0, Value::to_i64).clamp(-400, 400);
    ok(arguments[0].to_decimal().with_scale_round(digits, mode))
}

/// Returns a number in two's complement. A string loses its fraction, while a number is rounded.
pub(super) fn bits(value: &Value) -> u64 {
    let int = match value {
        Value::Text(..) => Value::from(value.to_decimal().with_scale(0)).to_int(),
        other => other.to_int(),
    };
    int.clamp(i64::MIN.into(), u64::MAX.into()) as u64
}
