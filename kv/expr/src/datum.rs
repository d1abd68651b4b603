//! Values with MySQL's rules for comparing and converting them: [`Value`], and their static types: [`Type`].

pub mod charset;
mod collation;
mod decimal;
pub mod double;
pub mod json;
pub mod notation;
pub mod number;
mod primitive;
pub mod time;
mod types;
mod weights;
mod zone;

mod context;
mod convert;
mod packed;
mod print;
mod store;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

use bigdecimal::BigDecimal;
use bytes::Bytes;
use chrono::{NaiveDate, NaiveDateTime};
use serde::{Deserialize, Serialize};

pub use charset::Charset;
pub use collation::Collation;
pub use context::{Context, truncated};
pub use decimal::Decimal;
use json::{Document, Json};
use notation::Reading;
pub(crate) use primitive::from_primitives;
pub use types::Length;
pub use types::{Type, Words};
pub use zone::Zone;

/// Maximum length of a packet, and of a computed string, in bytes: `max_allowed_packet`.
pub const PACKET_BYTES_MAX: usize = 64 << 20;

/// Value of a cell, a parameter or an expression. Cloning it is cheap.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "packed::Packed", try_from = "packed::Packed")]
pub enum Value {
    /// No value.
    #[default]
    Null,
    /// An integer from `i64::MIN` to `u64::MAX`.
    Int(i128),
    /// An exact number.
    Decimal(Decimal),
    /// A finite floating-point number.
    Double(f64),
    /// Characters.
    Text(Arc<str>, Collation),
    /// Bytes without a character set.
    Bytes(Bytes),
    /// A day.
    Date(NaiveDate),
    /// A moment in UTC, and the number of fractional digits that are shown.
    DateTime(NaiveDateTime, u8),
    /// A duration in microseconds, and the number of fractional digits that are shown.
    Time(i64, u8),
    /// A JSON document.
    Json(Document),
}

impl Value {
    /// Returns text if the bytes are UTF-8, and bytes otherwise.
    pub fn of_string(bytes: &[u8]) -> Value {
        str::from_utf8(bytes)
            .map_or_else(|_| Value::Bytes(Bytes::copy_from_slice(bytes)), Value::from)
    }

    /// Reads bytes as text of a collation. They stay bytes if they should be UTF-8, and are not.
    pub fn decoded(bytes: &[u8], collation: Collation) -> Value {
        match collation.charset() {
            Charset::Latin1 => Value::Text(charset::from_latin1(bytes).into(), collation),
            _ => Value::of_string(bytes).with_collation(collation),
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    pub fn is_string(&self) -> bool {
        matches!(self, Value::Text(..) | Value::Bytes(_))
    }

    pub fn is_number(&self) -> bool {
        matches!(self, Value::Int(_) | Value::Decimal(_) | Value::Double(_))
    }

    /// Whether it is the date `0000-00-00`, which functions of dates treat as invalid.
    pub fn is_zero_date(&self) -> bool {
        self.moment() == Some(time::ZERO)
    }

    /// Whether it is the zero date, or a string or a number that stands for it.
    pub fn means_zero_date(&self) -> bool {
        match self {
            Value::Text(..) | Value::Bytes(_) => notation::is_zero_date(&self.to_text()),
            number if number.is_number() => number.truth() == Some(false),
            other => other.is_zero_date(),
        }
    }

    /// Returns the moment of a date, be it the zero date; `None` for other types.
    fn moment(&self) -> Option<NaiveDateTime> {
        match self {
            Value::Date(date) => Some((*date).into()),
            Value::DateTime(moment, _) => Some(*moment),
            _ => None,
        }
    }

    /// Returns the value as a condition; `None` means unknown.
    pub fn truth(&self) -> Option<bool> {
        match self {
            Value::Null => None,
            Value::Int(int) => Some(*int != 0),
            Value::Decimal(decimal) => Some(!decimal.is_zero()),
            // MySQL compares it with the JSON number 0, so even `false` is true.
            Value::Json(_) => self.compare(&Value::Int(0)).map(Ordering::is_ne),
            other => Some(other.to_double() != 0.0),
        }
    }

    /// Returns the nearest integer, saturating.
    pub fn to_int(&self) -> i128 {
        match self {
            Value::Int(int) => *int,
            Value::Double(double) => double.round_ties_even() as i128,
            Value::DateTime(_, 1..) => Type::DateTime(0).cast(self.clone()).to_int(),
            Value::Time(_, 1..) => Type::Time(0).cast(self.clone()).to_int(),
            other => {
                other.to_decimal().rounded(0).to_int().unwrap_or_else(|| other.to_double() as i128)
            }
        }
    }

    /// Returns the nearest 64-bit integer, saturating.
    pub fn to_i64(&self) -> i64 {
        self.to_int().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    pub fn to_double(&self) -> f64 {
        match self {
            Value::Int(int) => *int as f64,
            Value::Double(double) => *double,
            Value::Decimal(decimal) => decimal.to_double(),
            other => number::parse_double(&other.digits()),
        }
    }

    #[inline]
    pub fn to_decimal(&self) -> Decimal {
        match self {
            Value::Int(int) => (*int).into(),
            Value::Decimal(decimal) => decimal.clone(),
            other => Decimal::parse(&other.digits()),
        }
    }

    /// Returns the text from which a number is read: a date counts as `YYYYMMDD`.
    fn digits(&self) -> Cow<'_, str> {
        match self {
            Value::Date(_) | Value::DateTime(..) => {
                self.to_string().replace(['-', ' ', ':'], "").into()
            }
            Value::Time(..) => self.to_string().replace(':', "").into(),
            Value::Json(document) => document.to_numeric().digits().into_owned().into(),
            other => other.to_text(),
        }
    }

    pub fn to_text(&self) -> Cow<'_, str> {
        match self {
            Value::Text(text, _) => Cow::Borrowed(text),
            Value::Bytes(bytes) => String::from_utf8_lossy(bytes),
            Value::Json(document) => Cow::Borrowed(document.text()),
            other => Cow::Owned(other.printed()),
        }
    }

    pub fn is_latin1(&self) -> bool {
        matches!(self, Value::Text(_, collation) if collation.charset() == Charset::Latin1)
    }

    /// Returns the bytes that a statement sees: text is in its character set.
    pub fn encoded(&self) -> Cow<'_, [u8]> {
        match self {
            Value::Text(text, _) if self.is_latin1() => charset::to_latin1(text).into(),
            _ => self.to_bytes(),
        }
    }

    /// Returns its bytes, with text in UTF-8.
    pub fn to_bytes(&self) -> Cow<'_, [u8]> {
        match self {
            Value::Text(text, _) => Cow::Borrowed(text.as_bytes()),
            Value::Bytes(bytes) => Cow::Borrowed(bytes),
            Value::Json(document) => Cow::Borrowed(document.text().as_bytes()),
            other => Cow::Owned(other.printed().into_bytes()),
        }
    }

    /// Returns the value as a moment; `None` if it is not a valid one.
    pub fn to_datetime(&self) -> Option<NaiveDateTime> {
        self.read_datetime().map(|it| it.value)
    }

    /// Returns the value as a duration or a time of day, in microseconds.
    pub fn to_time(&self) -> Option<i64> {
        self.read_time().map(|it| it.value)
    }

    pub fn read_datetime(&self) -> Option<Reading<NaiveDateTime>> {
        let exact = |value, has_time, digits| {
            Some(Reading { value, has_time, digits, is_truncated: false, has_offset: false })
        };
        match self {
            _ if self.is_zero_date() => None,
            Value::Date(date) => exact((*date).into(), false, 0),
            Value::DateTime(moment, digits) => exact(*moment, true, *digits),
            Value::Null | Value::Time(..) => None,
            Value::Json(document) => {
                Some(document.to_scalar()).filter(|it| !it.is_number())?.read_datetime()
            }
            Value::Text(..) | Value::Bytes(_) => notation::datetime(&self.to_text()),
            number => notation::datetime_of_number(&number.to_text()),
        }
    }

    pub fn read_time(&self) -> Option<Reading<i64>> {
        match self {
            Value::Time(value, digits) => Some(Reading {
                value: *value,
                has_time: true,
                digits: *digits,
                is_truncated: false,
                has_offset: false,
            }),
            _ if self.is_zero_date() => Value::Time(0, 0).read_time(),
            Value::Json(document) => {
                let is_time = |it: &Value| it.moment().is_none() && it.to_text().contains(':');
                Some(document.to_scalar()).filter(is_time)?.read_time()
            }
            Value::Text(..) | Value::Bytes(_) => notation::time(&self.to_text()),
            number if number.is_number() && number.to_double().abs() < 1e10 => {
                notation::time(&number.to_decimal().to_string())
                    .filter(|it| it.value.abs() < time::TIME_MAX + time::SECOND)
            }
            other => other
                .read_datetime()
                .filter(|it| it.has_time || !other.is_number())
                .map(|it| it.map(time::of_day)),
        }
    }

    pub fn collation(&self) -> Collation {
        match self {
            Value::Text(_, collation) => *collation,
            Value::Bytes(_) => Collation::Binary,
            Value::Json(_) => Collation::Bin,
            _ => Collation::default(),
        }
    }

    /// Returns text with another collation, and other values as they are.
    pub fn with_collation(self, collation: Collation) -> Value {
        if let Value::Text(text, _) = self { Value::Text(text, collation) } else { self }
    }

    /// Compares as SQL does; `None` if a value is null, or no valid date where one is needed.
    pub fn compare(&self, other: &Value) -> Option<Ordering> {
        use Value::{Bytes, Date, DateTime, Double, Int, Null, Text, Time};
        Some(match (self, other) {
            (Null, _) | (_, Null) => return None,
            (Int(a), Int(b)) => a.cmp(b),
            (Date(a), Date(b)) => a.cmp(b),
            (Value::Decimal(a), Value::Decimal(b)) => a.cmp(b),
            (Value::Json(_), _) | (_, Value::Json(_)) => {
                Json::of(self).ok()?.compare(&Json::of(other).ok()?)
            }
            (Text(a, one), Text(b, other)) => one.max(other).compare(a, b),
            (Text(..) | Bytes(_), Text(..) | Bytes(_)) => self.encoded().cmp(&other.encoded()),
            (Date(_) | DateTime(..) | Time(..), number)
            | (number, Date(_) | DateTime(..) | Time(..))
                if number.is_number() =>
            {
                self.to_decimal().cmp(&other.to_decimal())
            }
            (Date(_) | DateTime(..), _) | (_, Date(_) | DateTime(..)) => {
                let moment = |it: &Value| it.moment().or_else(|| it.to_datetime());
                moment(self)?.cmp(&moment(other)?)
            }
            (Time(..), _) | (_, Time(..)) => self.to_time()?.cmp(&other.to_time()?),
            (Double(_), _) | (_, Double(_)) => self.to_double().partial_cmp(&other.to_double())?,
            _ => self.to_decimal().cmp(&other.to_decimal()),
        })
    }

    /// Returns roughly the number of bytes that it occupies in memory.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::Text(text, _) => text.len(),
                Value::Bytes(bytes) => bytes.len(),
                Value::Json(document) => document.stored().len(),
                Value::Decimal(decimal) => decimal.heap_bytes(),
                _ => 0,
            }
    }

    /// Returns the value as it is written in a statement.
    pub fn to_literal(&self) -> String {
        match self {
            Value::Null | Value::Int(_) | Value::Decimal(_) | Value::Double(_) => self.to_string(),
            Value::Bytes(bytes) => format!("x'{}'", hex::encode(bytes)),
            other => quote(&other.to_text()),
        }
    }
}

/// Returns text as a string literal.
pub fn quote(text: &str) -> String {
    let escapes = [("\\", "\\\\"), ("'", "''"), ("\0", "\\0"), ("\n", "\\n"), ("\r", "\\r")];
    format!("'{}'", escapes.iter().fold(text.to_owned(), |text, it| text.replace(it.0, it.1)))
}

impl From<Decimal> for Value {
    fn from(decimal: Decimal) -> Value {
        Value::Decimal(decimal)
    }
}

from_primitives!();
