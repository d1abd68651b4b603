//! Operations on the bits of integers and of binary strings, and conversions to 64 bits.

use bigdecimal::num_bigint::BigUint;

use super::Class::Strict;
use super::{BYTES, Function, INT, UNSIGNED, ok};
use crate::datum::Value;
use crate::error::{Result, bail};

pub(super) static ALL: &[Function] = &[
    Strict.of("~", 1..=1, UNSIGNED, |a| ok(!bits(&a[0]))),
    Strict.of("&", 2..=2, UNSIGNED, |a| ok(bits(&a[0]) & bits(&a[1]))),
    Strict.of("|", 2..=2, UNSIGNED, |a| ok(bits(&a[0]) | bits(&a[1]))),
    Strict.of("^", 2..=2, UNSIGNED, |a| ok(bits(&a[0]) ^ bits(&a[1]))),
    Strict.of("<<", 2..=2, UNSIGNED, |a| ok(bits(&a[0]).unbounded_shl(bits(&a[1]).min(64) as u32))),
    Strict.of(">>", 2..=2, UNSIGNED, |a| ok(bits(&a[0]).unbounded_shr(bits(&a[1]).min(64) as u32))),
    Strict.of("bit_count", 1..=1, INT, |a| ok(bits(&a[0]).count_ones())),
    // CAST between integers wraps around.
    Strict.of("signed", 1..=1, INT, |a| match a[0] {
        Value::Int(_) => ok(bits(&a[0]).cast_signed()),
        _ => ok(a[0].to_i64()),
    }),
    Strict.of("unsigned", 1..=1, UNSIGNED, |a| match a[0] {
        Value::Decimal(_) => ok(bits(&Value::Int(a[0].to_int()))),
        _ => ok(bits(&a[0])),
    }),
    // Beyond 64 bits, a computed double is an error, and a FLOAT column is the least integer.
    Strict.of("double_integer", 1..=1, INT, |a| match i64::try_from(a[0].to_int()) {
        Ok(int) => ok(int),
        Err(_) => bail!(Overflow, "BIGINT value is out of range in '{}'", a[0]),
    }),
    Strict.of(
        "float_integer",
        1..=1,
        INT,
        |a| ok(i64::try_from(a[0].to_int()).unwrap_or(i64::MIN)),
    ),
    // The planner chooses these for binary strings.
    Strict.of("binary~", 1..=1, BYTES, |a| {
        ok(a[0].to_bytes().iter().map(|it| !it).collect::<Vec<u8>>())
    }),
    Strict.of("binary&", 2..=2, BYTES, |a| combine(a, |a, b| a & b)),
    Strict.of("binary|", 2..=2, BYTES, |a| combine(a, |a, b| a | b)),
    Strict.of("binary^", 2..=2, BYTES, |a| combine(a, |a, b| a ^ b)),
    Strict.of("binary<<", 2..=2, BYTES, |a| shift(a, |number, by| number << by)),
    Strict.of("binary>>", 2..=2, BYTES, |a| shift(a, |number, by| number >> by)),
    Strict.of("binary_bit_count", 1..=1, INT, |a| {
        ok(a[0].to_bytes().iter().map(|it| it.count_ones()).sum::<u32>())
    }),
];

/// Returns a number in two's complement. A string loses its fraction; other numbers are rounded to a signed integer.
pub(super) fn bits(value: &Value) -> u64 {
    let int = match value {
        Value::Text(..) => Value::from(value.to_decimal().truncated(0)).to_int(),
        Value::Decimal(_) | Value::Double(_) => value.to_i64().into(),
        other => other.to_int(),
    };
    int.clamp(i64::MIN.into(), u64::MAX.into()) as u64
}

fn combine(a: &[Value], operator: fn(u8, u8) -> u8) -> Result<Value> {
    let (left, right) = (a[0].to_bytes(), a[1].to_bytes());
    if left.len() != right.len() {
        bail!(OperandLengths, "Binary operands of bitwise operators must be of equal length");
    }
    ok(left.iter().zip(&*right).map(|(a, b)| operator(*a, *b)).collect::<Vec<u8>>())
}

/// Shifts a string, which keeps its length.
fn shift(a: &[Value], operator: fn(BigUint, u64) -> BigUint) -> Result<Value> {
    let bytes = a[0].to_bytes();
    let distance = bits(&a[1]).min(8 * bytes.len() as u64);
    let mut shifted = operator(BigUint::from_bytes_be(&bytes), distance).to_bytes_le();
    shifted.resize(bytes.len(), 0);
    shifted.reverse();
    ok(shifted)
}
