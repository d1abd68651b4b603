//! The exact form of a value in programs and temporary files: [`Packed`].

use std::sync::Arc;

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::json::Document;
use super::{Collation, Value, time};

/// Maximum scale of a decimal, and maximum bytes of its digits. Arithmetic on a larger one could take any time.
const DECIMAL_SIZE_MAX: usize = 1000;

/// A [`Value`] in the terms of serde.
#[derive(Serialize, Deserialize)]
pub(super) enum Packed {
    #[serde(rename = "n")]
    Null,
    #[serde(rename = "i")]
    Int(i64),
    /// An integer beyond 64 signed bits, as its upper and lower half.
    #[serde(rename = "l")]
    Large(i64, u64),
    #[serde(rename = "d")]
    Decimal(Bytes, i64),
    #[serde(rename = "f")]
    Double(f64),
    #[serde(rename = "s")]
    Text(Arc<str>, Collation),
    #[serde(rename = "b")]
    Bytes(Bytes),
    #[serde(rename = "y")]
    Date(i64),
    #[serde(rename = "m")]
    DateTime(i64, u8),
    #[serde(rename = "t")]
    Time(i64, u8),
    #[serde(rename = "j")]
    Json(String),
}

impl From<Value> for Packed {
    fn from(value: Value) -> Packed {
        match value {
            Value::Null => Packed::Null,
            Value::Int(int) => i64::try_from(int)
                .map_or(Packed::Large((int >> 64) as i64, int as u64), Packed::Int),
            Value::Decimal(decimal) => {
                let big = decimal.to_big();
                let (digits, scale) = big.as_bigint_and_scale();
                Packed::Decimal(digits.to_signed_bytes_le().into(), scale)
            }
            Value::Double(double) => Packed::Double(double),
            Value::Text(text, collation) => Packed::Text(text, collation),
            Value::Bytes(bytes) => Packed::Bytes(bytes),
            Value::Date(date) => Packed::Date(time::to_micros(date.into())),
            Value::DateTime(moment, digits) => Packed::DateTime(time::to_micros(moment), digits),
            Value::Time(micros, digits) => Packed::Time(micros, digits),
            Value::Json(document) => Packed::Json(document.stored().to_owned()),
        }
    }
}

impl TryFrom<Packed> for Value {
    type Error = &'static str;

    fn try_from(packed: Packed) -> Result<Value, &'static str> {
        let moment = |micros| time::from_stored(micros).ok_or("a date is out of range");
        Ok(match packed {
            Packed::Null => Value::Null,
            Packed::Int(int) => int.into(),
            Packed::Large(high, low) => Value::Int(i128::from(high) << 64 | i128::from(low)),
            Packed::Decimal(digits, scale) => {
                if scale.unsigned_abs().max(digits.len() as u64) > DECIMAL_SIZE_MAX as u64 {
                    return Err("a decimal is out of range");
                }
                BigDecimal::new(BigInt::from_signed_bytes_le(&digits), scale).into()
            }
            Packed::Double(double) => double.into(),
            Packed::Text(text, collation) => Value::Text(text, collation),
            Packed::Bytes(bytes) => Value::Bytes(bytes),
            Packed::Date(micros) => Value::Date(moment(micros)?.date()),
            Packed::DateTime(micros, digits) => Value::DateTime(moment(micros)?, digits),
            Packed::Time(micros, digits) => Value::Time(micros, digits),
            Packed::Json(stored) => Value::Json(Document::from_stored(&stored)),
        })
    }
}
