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
//! A JSON document is encoded as bytes: in stored keys its text, and elsewhere bytes that have the order of JSON.
//!
//! No encoded value is a prefix of another one, so values can be concatenated.

use std::io::Write;

use bigdecimal::BigDecimal;

use crate::datum::json::Json;
use crate::datum::{self, Decimal, number, time};
use crate::value::{Collation, Value};

pub(super) const NULL: u8 = 0;
pub(super) const BYTES: u8 = 1;
pub(super) const INT: u8 = 3;
pub(super) const LARGE_INT: u8 = 4;
pub(super) const DOUBLE: u8 = 5;
const DECIMAL: u8 = 6;

pub(super) const SIGN_BIT: u64 = 1 << 63;

/// Length of the prefix of a row's key, which the handle follows.
pub(crate) const ROW_PREFIX_BYTES: usize = 11;

/// Length of the prefix of an index's entries, which their values follow.
pub(crate) const INDEX_PREFIX_BYTES: usize = ROW_PREFIX_BYTES + 8;

/// Bytes that are reserved for the values of a key. They suffice for a few integers.
pub(crate) const USUAL_VALUES_BYTES: usize = 32;

/// The least id of a temporary table. Their keys sort after all others, and never reach the cluster.
pub(crate) const TEMPORARY_IDS: u64 = 1 << 62;
pub(crate) const TEMPORARY_KEYS: &[u8] = b"t\xc0";

/// Returns the prefix of all keys of a table.
#[must_use]
pub fn table_prefix(table: u64) -> Vec<u8> {
    [b"t", &ordered(table.cast_signed())[..]].concat()
}

/// Returns the key of a row: the `table_prefix`, the bytes `_r`, and the already encoded handle.
///
/// With an empty handle, it is the prefix of all rows.
#[must_use]
pub fn row_key(table: u64, handle: &[u8]) -> Vec<u8> {
    // stage 4d
    [&table_prefix(table)[..], b"_r", handle].concat()
}

/// Returns the id in a [`table_prefix`].
pub(crate) fn table_of(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*key.strip_prefix(b"t")?.first_chunk()?) ^ (1 << 63))
}

pub(crate) fn is_temporary(key: &[u8]) -> bool {
    key.starts_with(TEMPORARY_KEYS)
}

/// Returns one of the guards of a row key or of a unique entry.
pub(crate) fn guard(key: &[u8], stripe: u8) -> Vec<u8> {
    let (table, rest) = key.split_at(ROW_PREFIX_BYTES - 2);
    [table, b"_g", rest, &[stripe]].concat()
}

/// Whether a key is a row, an index entry or a guard, and not one of the catalog.
pub(crate) fn is_of_table(key: &[u8]) -> bool {
    key.starts_with(b"t")
}

pub(crate) fn is_guard(key: &[u8]) -> bool {
    key.starts_with(b"t") && key.get(..ROW_PREFIX_BYTES).is_some_and(|it| it.ends_with(b"_g"))
}

pub(crate) fn is_row_key(key: &[u8]) -> bool {
    key.starts_with(b"t") && key.get(..ROW_PREFIX_BYTES).is_some_and(|it| it.ends_with(b"_r"))
}

/// Returns the prefix of an index's entries: the `table_prefix`, the bytes `_i`, and the index's id
/// as an `ordered` 64-bit integer.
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
        Value::Decimal(decimal) => {
            key.push(DECIMAL);
            append_decimal(key, &BigDecimal::clone(decimal).into());
        }
        Value::Double(double) => put(DOUBLE, &ordered_double(*double)),
        Value::Text(text, Collation::Binary) => put(BYTES, &groups(text.as_bytes())),
        Value::Text(text, Collation::Insensitive) => {
            put(BYTES, &groups(&datum::Collation::Legacy.sort_key(text)))
        }
        Value::Bytes(bytes) => put(BYTES, &groups(bytes)),
        Value::Date(date) => put(INT, &ordered(time::to_micros((*date).into()))),
        Value::DateTime(moment, _) => put(INT, &ordered(time::to_micros(*moment))),
        Value::Time(micros, _) => put(INT, &ordered(*micros)),
    }
}

/// Returns the value whose encoding has the order and the equality of a datum.
pub(crate) fn comparable(datum: &datum::Value) -> Value {
    match datum {
        datum::Value::Text(text, collation) => collation.sort_key(text).into_owned().into(),
        datum::Value::Json(document) => {
            let mut bytes = Vec::new();
            match document.tree() {
                Ok(json) => append_json(&mut bytes, &json),
                Err(_) => bytes.extend(document.text().as_bytes()),
            }
            bytes.into()
        }
        other => other.to_public(),
    }
}

/// Encodes the key by which rows are sorted, grouped or hashed.
pub(crate) fn of<'a>(data: impl IntoIterator<Item = &'a datum::Value>) -> Vec<u8> {
    let mut key = Vec::new();
    data.into_iter().for_each(|datum| append(&mut key, &comparable(datum)));
    key
}

/// Appends bytes that have the order and the equality of a datum, for a key that is not stored. Text is cheaper than in
/// [`of`]: its sort key with `ff` after each zero, and two zeros.
pub(crate) fn append_transient(key: &mut Vec<u8>, datum: &datum::Value) {
    let bytes = match datum {
        datum::Value::Text(text, collation) => {
            let start = key.len();
            key.reserve(2 * text.len() + 16);
            key.push(BYTES);
            if collation.append_ascii_key(text, key) && memchr::memchr(0, &key[start..]).is_none() {
                return key.extend([0, 0]);
            }
            key.truncate(start);
            collation.sort_key(text)
        }
        datum::Value::Bytes(bytes) => bytes[..].into(),
        datum::Value::Int(int) if let Ok(int) = i64::try_from(*int) => {
            key.push(INT);
            return key.extend_from_slice(&ordered(int));
        }
        datum::Value::Decimal(decimal) => {
            key.push(DECIMAL);
            return append_decimal(key, decimal);
        }
        other => return append(key, &comparable(other)),
    };
    key.reserve(bytes.len() + 16);
    key.push(BYTES);
    if bytes.contains(&0) {
        for byte in bytes.iter() {
            key.push(*byte);
            key.extend((*byte == 0).then_some(0xff));
        }
    } else {
        key.extend_from_slice(&bytes);
    }
    key.extend([0, 0]);
}

/// Returns the [transient](append_transient) key of some data.
pub(crate) fn transient<'a>(data: impl IntoIterator<Item = &'a datum::Value>) -> Vec<u8> {
    let mut key = Vec::with_capacity(USUAL_VALUES_BYTES);
    data.into_iter().for_each(|datum| append_transient(&mut key, datum));
    key
}

/// Returns the value that stands for a cell in stored keys. That of a `FLOAT` has its shortest notation.
pub(crate) fn stored(cell: &datum::Value, ty: &datum::Type) -> Value {
    match (cell, ty) {
        (datum::Value::Json(_), _) => cell.to_public(),
        (datum::Value::Double(float), datum::Type::Float) => number::shortest_float(*float).into(),
        _ => comparable(cell),
    }
}

/// Appends bytes that have the order of [`Json::compare`].
fn append_json(key: &mut Vec<u8>, json: &Json) {
    key.push(json.rank());
    match json {
        Json::Null => {}
        Json::Bool(truth) => key.push((*truth).into()),
        Json::Scalar(number) if number.is_number() => append_decimal(key, &number.to_decimal()),
        Json::Scalar(other) => append(key, &comparable(other)),
        Json::Array(items) => {
            items.iter().for_each(|item| append_json(key, item));
            // It is less than any rank, so a prefix comes first.
            key.push(0);
        }
        Json::Object(members) => {
            key.extend((members.len() as u64).to_be_bytes());
            for (name, value) in members {
                key.extend((name.name().len() as u64).to_be_bytes());
                key.extend(name.name().as_bytes());
                append_json(key, value);
            }
        }
    }
}

/// Reverses the order of encoded values.
pub(crate) fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

/// Encodes a signed integer so that the bytes sort as the numbers do; the module has the format.
///
/// Negative numbers must come first. Adds no type tag.
fn ordered(int: i64) -> [u8; 8] {
    // stage 4d
    (int.cast_unsigned() ^ SIGN_BIT).to_be_bytes()
}

/// Encodes a finite double so that the bytes sort as the numbers do; the module has the format.
///
/// Start from `f64::to_bits`, which orders negative numbers backwards. `-0.0` and `0.0` must have
/// the same encoding. Adds no type tag.
fn ordered_double(double: f64) -> [u8; 8] {
    // stage 4d
    if double < 0.0 { !double.to_bits() } else { double.to_bits() | SIGN_BIT }.to_be_bytes()
}

fn append_decimal(key: &mut Vec<u8>, decimal: &Decimal) {
    if decimal.is_zero() {
        return key.push(1);
    }
    let start = key.len();
    key.push(2);
    key.extend(ordered(decimal.magnitude()));
    write!(key, "{}", decimal.digits()).expect("memory takes all bytes");
    let trailing_zeros = key.iter().rev().take_while(|digit| **digit == b'0').count();
    key.truncate(key.len() - trailing_zeros);
    key.push(0);
    if decimal.is_negative() {
        invert(&mut key[start..]);
        key[start] = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_float_has_the_key_that_version_0_1_0_gave_it() {
        let float = datum::Type::Float;
        assert_eq!(stored(&float.cast("0.1".into()), &float), Value::Double(0.1));
    }
}
