//! Values and types as the library's users see them: [`Value`] and [`Type`].
//!
//! Programs match on these enums, so they cannot get more variants. The server computes with the richer types of
//! [`datum`], and converts at the edge: parameters on the way in, rows on the way out.

use std::fmt;
use std::sync::Arc;

use bigdecimal::BigDecimal;
use bytes::Bytes;
use chrono::{NaiveDate, NaiveDateTime};
use serde::{Deserialize, Serialize};

use crate::datum;
pub use crate::datum::Length;
pub use crate::datum::PACKET_BYTES_MAX;

/// Value of a cell, a parameter or an expression. Cloning it is cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// No value.
    #[default]
    Null,
    /// An integer from `i64::MIN` to `u64::MAX`.
    Int(i128),
    /// An exact number.
    Decimal(Arc<BigDecimal>),
    /// A finite floating-point number.
    Double(f64),
    /// Characters, or the text of a JSON document.
    Text(Arc<str>, Collation),
    /// Bytes without a character set.
    Bytes(Bytes),
    /// A day.
    Date(NaiveDate),
    /// A moment in UTC, and the number of fractional digits that are shown.
    DateTime(NaiveDateTime, u8),
    /// A duration in microseconds, and the number of fractional digits that are shown.
    Time(i64, u8),
}

/// Type of a column or an expression.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Type {
    /// The type of the literal `NULL`.
    #[default]
    Null,
    /// `TINYINT(1)`, which drivers map to booleans.
    Bool,
    /// A signed integer of 8, 16, 24, 32 or 64 bits.
    Int(u8),
    /// An unsigned integer of 8, 16, 24, 32 or 64 bits.
    Unsigned(u8),
    /// An unsigned integer of 1 to 64 bits that is sent as bytes.
    Bit(u8),
    /// A year from 1901 to 2155.
    Year,
    /// An exact number, with its precision and scale.
    Decimal(u8, u8),
    /// Single precision.
    Float,
    /// Double precision.
    Double,
    /// Characters.
    Text(Length, Collation),
    /// Bytes.
    Bytes(Length),
    /// One of some words.
    Enum(Arc<[String]>),
    /// Any of some words.
    Set(Arc<[String]>),
    /// A JSON document.
    Json,
    /// A day.
    Date,
    /// A day and a time, with the number of fractional digits.
    DateTime(u8),
    /// A moment that is stored in UTC, and shown in the time zone of the session.
    Timestamp(u8),
    /// A duration, with the number of fractional digits.
    Time(u8),
}

/// Rule by which text is compared. Where two meet, the greater one applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Collation {
    /// Ignoring case: in a result, any collation whose name ends in `_ci`. In a key, it is the order of version 0.1.0.
    #[default]
    Insensitive,
    /// By code points; in a result, any collation in which case matters.
    Binary,
}

impl Type {
    pub const TEXT: Type = Type::Text(Length::ANY, Collation::Insensitive);
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        datum::Value::from(self).fmt(f)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        datum::Type::from(self).fmt(f)
    }
}

impl From<&Value> for datum::Value {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Int(int) => Self::Int(*int),
            Value::Decimal(decimal) => BigDecimal::clone(decimal).into(),
            Value::Double(double) => Self::Double(*double),
            Value::Text(text, collation) => Self::Text(text.clone(), (*collation).into()),
            Value::Bytes(bytes) => Self::Bytes(bytes.clone()),
            Value::Date(date) => Self::Date(*date),
            Value::DateTime(moment, digits) => Self::DateTime(*moment, *digits),
            Value::Time(micros, digits) => Self::Time(*micros, *digits),
        }
    }
}

impl datum::Value {
    /// Returns the value of a column as the library's users see it. A `FLOAT` has its shortest notation.
    pub fn to_public_as(&self, ty: &Type) -> Value {
        match (self, ty) {
            (Self::Double(float), Type::Float) => {
                Value::Double(datum::number::shortest_float(*float))
            }
            _ => self.to_public(),
        }
    }

    /// Returns the value as the library's users see it.
    pub fn to_public(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Int(int) => Value::Int(*int),
            Self::Decimal(decimal) => decimal.to_big().into_owned().into(),
            Self::Double(double) => Value::Double(*double),
            Self::Text(text, collation) => Value::Text(text.clone(), collation.to_public()),
            Self::Bytes(bytes) => Value::Bytes(bytes.clone()),
            Self::Date(date) => Value::Date(*date),
            Self::DateTime(moment, digits) => Value::DateTime(*moment, *digits),
            Self::Time(micros, digits) => Value::Time(*micros, *digits),
            Self::Json(document) => Value::Text(document.text().into(), Collation::Binary),
        }
    }
}

impl From<&Type> for datum::Type {
    fn from(ty: &Type) -> Self {
        match ty.clone() {
            Type::Null => Self::Null,
            Type::Bool => Self::Bool,
            Type::Int(bits) => Self::Int(bits),
            Type::Unsigned(bits) => Self::Unsigned(bits),
            Type::Bit(bits) => Self::Bit(bits),
            Type::Year => Self::Year,
            Type::Decimal(precision, scale) => Self::Decimal(precision, scale),
            Type::Float => Self::Float,
            Type::Double => Self::Double,
            Type::Text(length, collation) => Self::Text(length, collation.into()),
            Type::Bytes(length) => Self::Bytes(length),
            Type::Enum(words) => Self::Enum(datum::Words::new(words)),
            Type::Set(words) => Self::Set(datum::Words::new(words)),
            Type::Json => Self::Json,
            Type::Date => Self::Date,
            Type::DateTime(digits) => Self::DateTime(digits),
            Type::Timestamp(digits) => Self::Timestamp(digits),
            Type::Time(digits) => Self::Time(digits),
        }
    }
}

impl datum::Type {
    /// Returns the type as the library's users see it.
    pub fn to_public(&self) -> Type {
        match self.clone() {
            Self::Null => Type::Null,
            Self::Bool => Type::Bool,
            Self::Int(bits) => Type::Int(bits),
            Self::Unsigned(bits) => Type::Unsigned(bits),
            Self::Bit(bits) => Type::Bit(bits),
            Self::Year => Type::Year,
            Self::Decimal(precision, scale) => Type::Decimal(precision, scale),
            Self::Float => Type::Float,
            Self::Double => Type::Double,
            Self::Text(length, collation) => Type::Text(length, collation.to_public()),
            Self::Bytes(length) => Type::Bytes(length),
            Self::Enum(words) => Type::Enum(words.list),
            Self::Set(words) => Type::Set(words.list),
            Self::Json => Type::Json,
            Self::Date => Type::Date,
            Self::DateTime(digits) => Type::DateTime(digits),
            Self::Timestamp(digits) => Type::Timestamp(digits),
            Self::Time(digits) => Type::Time(digits),
        }
    }
}

impl From<Collation> for datum::Collation {
    fn from(collation: Collation) -> Self {
        match collation {
            Collation::Insensitive => Self::default(),
            Collation::Binary => Self::Binary,
        }
    }
}

impl datum::Collation {
    fn to_public(self) -> Collation {
        if self.ignores_case() { Collation::Insensitive } else { Collation::Binary }
    }
}

datum::from_primitives!();
