//! Memcomparable encoding: keys whose bytes have the order of their values.
//!
//! ```text
//!  null                 00
//!  text, bytes          01  groups of 8 bytes, each followed by ff minus its padding; text as its sort key
//!  integer, date, time  03  8 bytes, big-endian, sign bit flipped; dates and times in microseconds
//!  integer above 2^63   04  8 bytes, big-endian
//!  double               05  8 bytes, big-endian; sign bit flipped, or all bits if it is negative
//!  decimal              06  sign (00, 01, 02), magnitude (8 bytes), digits, 00; inverted if negative
//! ```
//!
//! No encoded value is a prefix of another one, so values can be concatenated.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::Sign;

use crate::value::{Value, number, time};

const NULL: u8 = 0;
const BYTES: u8 = 1;
const INT: u8 = 3;
const LARGE_INT: u8 = 4;
const DOUBLE: u8 = 5;
const DECIMAL: u8 = 6;

const SIGN_BIT: u64 = 1 << 63;

/// Length of the prefix of a row's key, which the handle follows.
pub(crate) const ROW_PREFIX_BYTES: usize = 11;

/// Returns the prefix of all keys of a table.
#[must_use]
pub fn table_prefix(table: u64) -> Vec<u8> {
    [b"t", &ordered(table.cast_signed())[..]].concat()
}

/// Returns the key of a row. With an empty handle, it is the prefix of all rows.
#[must_use]
pub fn row_key(table: u64, handle: &[u8]) -> Vec<u8> {
    // stage 4d
    [&table_prefix(table)[..], b"_r", handle].concat()
}

pub(crate) fn is_row_key(key: &[u8]) -> bool {
    key.starts_with(b"t") && key.get(..ROW_PREFIX_BYTES).is_some_and(|it| it.ends_with(b"_r"))
}

/// Returns the prefix of the entries of an index.
#[must_use]
pub fn index_prefix(table: u64, index: u32) -> Vec<u8> {
    // stage 4d
    [&table_prefix(table)[..], b"_i", &ordered(index.into())].concat()
}

/// Encodes values, one after the other.
#[must_use]
pub fn encode<'a>(values: impl IntoIterator<Item = &'a Value>) -> Vec<u8> {
    let mut key = Vec::new();
    values.into_iter().for_each(|value| append(&mut key, value));
    key
}

/// Appends a value to a key. Among values of one type, null is the least.
pub fn append(key: &mut Vec<u8>, value: &Value) {
    let mut put = |tag: u8, bytes: &[u8]| {
        key.push(tag);
        key.extend_from_slice(bytes);
    };
    // The store encodes its own keys in such groups, after a byte for the key space.
    let groups = |bytes: &[u8]| proto::txn::keys::encode_key(bytes).slice(1..);
    match value {
        Value::Null => put(NULL, &[]),
        Value::Int(int) => match i64::try_from(*int) {
            Ok(int) => put(INT, &ordered(int)),
            Err(_) => put(LARGE_INT, &(*int as u64).to_be_bytes()),
        },
        Value::Decimal(decimal) => put(DECIMAL, &ordered_decimal(decimal)),
        Value::Double(double) => put(DOUBLE, &ordered_double(*double)),
        Value::Text(text, collation) => put(BYTES, &groups(collation.sort_key(text).as_bytes())),
        Value::Bytes(bytes) => put(BYTES, &groups(bytes)),
        Value::Date(date) => put(INT, &ordered(time::to_micros((*date).into()))),
        Value::DateTime(moment, _) => put(INT, &ordered(time::to_micros(*moment))),
        Value::Time(micros, _) => put(INT, &ordered(*micros)),
    }
}

/// Reverses the order of encoded values.
pub(crate) fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

/// Returns bytes that have the order of signed integers.
fn ordered(int: i64) -> [u8; 8] {
    // stage 4d
    (int.cast_unsigned() ^ SIGN_BIT).to_be_bytes()
}

/// Returns bytes that have the order of finite doubles. Both zeros are equal.
fn ordered_double(double: f64) -> [u8; 8] {
    // stage 4d
    if double < 0.0 { !double.to_bits() } else { double.to_bits() | SIGN_BIT }.to_be_bytes()
}

fn ordered_decimal(decimal: &BigDecimal) -> Vec<u8> {
    if decimal.sign() == Sign::NoSign {
        return vec![1];
    }
    let digits = decimal.as_bigint_and_scale().0.magnitude().to_string();
    let digits = digits.trim_end_matches('0').as_bytes();
    let mut bytes = [&[2], &ordered(number::magnitude(decimal))[..], digits, &[0]].concat();
    if decimal.sign() == Sign::Minus {
        invert(&mut bytes);
        bytes[0] = 0;
    }
    bytes
}
