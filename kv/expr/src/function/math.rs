//! Functions of numbers.

use bigdecimal::RoundingMode;
use bigdecimal::num_bigint::BigInt;

use super::Class::{Strict, Volatile};
use super::{DOUBLE, Function, INT, IS_NULL, Returns, TEXT, ok};
use crate::datum::{Type, Value, double, number};
use crate::error::{Result, bail};

/// Maximum length of a computed double within a string.
const DOUBLE_CHARS_MAX: usize = 22;

const SIGNED: Returns = |a| match a[0].0.numeric() {
    Type::UNSIGNED if a[0].1.is_some() => Type::decimal(0),
    Type::UNSIGNED => Type::INT,
    ty => ty,
};

/// A decimal gets the number of digits that the second argument asks for.
const ROUNDED: Returns = |a| match (a[0].0.numeric(), a.get(1)) {
    (Type::Decimal(..), None) => Type::decimal(0),
    (Type::Decimal(_, scale), Some((_, Some(digits)))) => {
        Type::decimal(digits.to_i64().min(scale.into()))
    }
    (ty, _) => ty,
};

pub(super) static ALL: &[Function] = &[
    Strict.of("-", 1..=1, SIGNED, |a| ok(negate(&a[0]))),
    Strict.of(
        "abs",
        1..=1,
        |a| a[0].0.numeric(),
        |a| ok(if a[0].to_double().is_sign_negative() { negate(&a[0]) } else { a[0].clone() }),
    ),
    Strict.of("sign", 1..=1, INT, |a| ok(a[0].to_double().partial_cmp(&0.0).map(|it| it as i32))),
    Strict.of("round", 1..=2, ROUNDED, |a| match a[0] {
        Value::Int(_) | Value::Decimal(_) => round(a, RoundingMode::HalfUp),
        _ => round(a, RoundingMode::HalfEven),
    }),
    Strict.of("truncate", 2..=2, ROUNDED, |a| round(a, RoundingMode::Down)),
    Strict.of("floor", 1..=1, ROUNDED, |a| round(a, RoundingMode::Floor)),
    Strict.of("ceil ceiling", 1..=1, ROUNDED, |a| round(a, RoundingMode::Ceiling)),
    Strict.of("format", 2..=2, TEXT, |a| ok(with_commas(&a[0], a[1].to_i64().clamp(0, 30)))),
    // The planner applies these where a FLOAT or a computed DOUBLE becomes text.
    Strict.of("float_text", 1..=1, TEXT, |a| ok(number::printed_float(a[0].to_double()))),
    Strict
        .of("double_text", 1..=1, TEXT, |a| ok(double::fitted(a[0].to_double(), DOUBLE_CHARS_MAX))),
    Strict.of("conv", 3..=3, TEXT, |a| ok(convert(&a[0].to_text(), a[1].to_i64(), a[2].to_i64()))),
    Strict
        .of("pow power", 2..=2, DOUBLE, |a| finite("pow", a[0].to_double().powf(a[1].to_double()))),
    Strict.of("sqrt", 1..=1, DOUBLE, |a| ok(a[0].to_double().sqrt())),
    Strict.of("exp", 1..=1, DOUBLE, |a| finite("exp", a[0].to_double().exp())),
    Strict
        .of("log ln", 1..=2, DOUBLE, |a| match a {
            [base, number] => {
                ok((base.to_double() > 0.0).then(|| number.to_double().log(base.to_double())))
            }
            _ => ok(a[0].to_double().ln()),
        })
        .warning_if(IS_NULL),
    Strict.of("log2", 1..=1, DOUBLE, |a| ok(a[0].to_double().log2())).warning_if(IS_NULL),
    Strict.of("log10", 1..=1, DOUBLE, |a| ok(a[0].to_double().log10())).warning_if(IS_NULL),
    Strict.of("sin", 1..=1, DOUBLE, |a| ok(a[0].to_double().sin())),
    Strict.of("cos", 1..=1, DOUBLE, |a| ok(a[0].to_double().cos())),
    Strict.of("tan", 1..=1, DOUBLE, |a| ok(a[0].to_double().tan())),
    Strict.of("cot", 1..=1, DOUBLE, |a| finite("cot", a[0].to_double().tan().recip())),
    Strict.of("asin", 1..=1, DOUBLE, |a| ok(a[0].to_double().asin())),
    Strict.of("acos", 1..=1, DOUBLE, |a| ok(a[0].to_double().acos())),
    Strict.of("atan atan2", 1..=2, DOUBLE, |a| {
        ok(a[0].to_double().atan2(a.get(1).map_or(1.0, Value::to_double)))
    }),
    Strict.of("radians", 1..=1, DOUBLE, |a| ok(a[0].to_double().to_radians())),
    Strict.of("degrees", 1..=1, DOUBLE, |a| ok(a[0].to_double().to_degrees())),
    Strict.of("pi", 0..=0, DOUBLE, |_| ok(std::f64::consts::PI)),
    Volatile.of("rand", 0..=0, DOUBLE, |_| ok(rand::random::<f64>())),
];

fn finite(function: &str, result: f64) -> Result<Value> {
    if !result.is_finite() {
        bail!(Overflow, "DOUBLE value is out of range in '{function}'");
    }
    ok(result)
}

fn negate(value: &Value) -> Value {
    match value {
        Value::Int(int) => Value::Int(-int),
        Value::Double(double) => Value::Double(-double),
        other => (-other.to_decimal().to_big().into_owned()).into(),
    }
}

fn round(arguments: &[Value], mode: RoundingMode) -> Result<Value> {
    let digits = arguments.get(1).map_or(0, Value::to_i64).clamp(-400, 400);
    match &arguments[0] {
        Value::Double(double) => finite("round", round_double(*double, digits, mode)),
        exact => ok(exact.to_decimal().to_big().with_scale_round(digits, mode)),
    }
}

/// Rounds in floating-point arithmetic, as MySQL does: `TRUNCATE(19.99e0, 2)` is 19.98.
fn round_double(double: f64, digits: i64, mode: RoundingMode) -> f64 {
    let whole = match mode {
        RoundingMode::Down => f64::trunc,
        RoundingMode::Floor => f64::floor,
        RoundingMode::Ceiling => f64::ceil,
        _ => f64::round_ties_even,
    };
    let unit = 10_f64.powf(digits.abs() as f64);
    match digits {
        ..0 if unit.is_finite() => whole(double / unit) * unit,
        ..0 => 0.0,
        _ if (double * unit).is_finite() => whole(double * unit) / unit,
        _ => double,
    }
}

/// Rounds a number to `scale` digits, and separates its thousands.
fn with_commas(value: &Value, scale: i64) -> String {
    let mut text = match value {
        Value::Double(double) => {
            let rounded = Value::Double(round_double(*double, scale, RoundingMode::HalfEven));
            let digits =
                rounded.to_decimal().to_big().abs().with_scale_round(scale, RoundingMode::HalfEven);
            format!(
                "{}{}",
                if double.is_sign_negative() { "-" } else { "" },
                digits.to_plain_string()
            )
        }
        exact => exact.to_decimal().rounded(scale).to_string(),
    };
    let (start, end) = (usize::from(text.starts_with('-')), text.find('.').unwrap_or(text.len()));
    (start + 1..=end).rev().step_by(3).skip(1).for_each(|at| text.insert(at, ','));
    text
}

/// Converts a number of 64 bits between bases from 2 to 36. A negative base means that the number is signed.
fn convert(text: &str, from: i64, to: i64) -> Option<String> {
    let radix =
        |base: i64| u32::try_from(base.unsigned_abs()).ok().filter(|it| (2..=36).contains(it));
    let (from_radix, to_radix) = (radix(from)?, radix(to)?);
    let text = Some(text.trim_start()).filter(|it| !it.is_empty())?;
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text).chars();
    let size = digits.map_while(|it| it.to_digit(from_radix)).fold(0, |sum: u64, digit| {
        sum.saturating_mul(from_radix.into()).saturating_add(digit.into())
    });
    let number = if text.starts_with('-') { -i128::from(size) } else { size.into() };
    let number =
        if from < 0 { number.clamp(i64::MIN.into(), i64::MAX.into()) } else { number } as u64;
    let is_negative = to < 0 && number.cast_signed() < 0;
    let number = if is_negative { BigInt::from(number.cast_signed()) } else { number.into() };
    Some(number.to_str_radix(to_radix).to_uppercase())
}
