//! Conversion of values to a type. `CAST` takes the nearest value; a column rejects a lossy conversion.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bigdecimal::BigDecimal;
use chrono::Datelike;

use super::json::Json;
use super::{Charset, Collation, Length, Type, Value, Words, notation, number, time};
use crate::error::Kind;

/// The nearest value of a type, and the error that storing it causes in strict mode.
pub(super) type Converted = (Value, Option<Kind>);

impl Type {
    /// Returns the nearest value of this type; null if there is none.
    pub fn cast(&self, value: Value) -> Value {
        self.convert(value).0
    }

    pub fn convert(&self, value: Value) -> Converted {
        let or_fail =
            |value: Option<Value>, kind| value.map_or((Value::Null, Some(kind)), |it| (it, None));
        match self {
            _ if value.is_null() => (value, None),
            Type::Null => (value, None),
            Type::Text(length, collation) => to_text(value, *length, *collation),
            Type::Bytes(length) => to_bytes(&value, *length),
            Type::Enum(words) => {
                let word = position(words, &value).map(|at| words[at].as_str());
                let names_empty =
                    || value.is_string() && value.to_text().trim().parse() == Ok(0_u8);
                (
                    Value::Text(word.unwrap_or("").into(), words.collation),
                    (word.is_none() && !names_empty()).then_some(Kind::Truncated),
                )
            }
            Type::Set(words) => to_set(words, &value),
            Type::Date | Type::DateTime(_) | Type::Timestamp(_) if value.is_zero_date() => {
                (self.zero(), None)
            }
            Type::Json => or_fail(to_json(value), Kind::InvalidJson),
            _ if let Value::Json(document) = &value
                && self.is_number() =>
            {
                let (converted, loss) = self.convert(document.to_numeric());
                (
                    converted,
                    loss.map(|it| if it == Kind::Truncated { Kind::InvalidValue } else { it }),
                )
            }
            Type::Date | Type::DateTime(_) | Type::Timestamp(_) | Type::Time(_) => {
                match self.to_temporal(&value) {
                    Some((nearest, is_lossy)) => (nearest, is_lossy.then_some(Kind::InvalidTime)),
                    None => (Value::Null, Some(Kind::InvalidTime)),
                }
            }
            _ => self.to_number(&value),
        }
    }

    /// Returns the value that a `NOT NULL` column has where none was given.
    pub fn zero(&self) -> Value {
        self.cast(match self {
            Type::Enum(_) => 1.into(),
            Type::Json => "null".into(),
            Type::Date => return Value::Date(time::ZERO.date()),
            Type::DateTime(digits) | Type::Timestamp(digits) => {
                return Value::DateTime(time::ZERO, *digits);
            }
            _ if self.is_string() => "".into(),
            _ => 0.into(),
        })
    }

    /// Returns the nearest date or time, and whether more than fractional digits were lost.
    fn to_temporal(&self, value: &Value) -> Option<(Value, bool)> {
        let digits = self.scale();
        if let Type::Time(_) = self {
            let read = value.read_time()?;
            let micros = read.value.signum() * time::round(read.value.abs(), digits);
            let nearest = micros.clamp(-time::TIME_MAX, time::TIME_MAX);
            return Some((Value::Time(nearest, digits), read.is_truncated || nearest != micros));
        }
        let read = value.read_datetime()?;
        if *self == Type::Date {
            return Some((Value::Date(read.value.date()), read.is_truncated));
        }
        let micros = time::round(time::to_micros(read.value), digits);
        let fits = matches!(self, Type::DateTime(_)) || time::TIMESTAMPS.contains(&micros);
        Some((
            Value::DateTime(time::from_micros(micros).filter(|_| fits)?, digits),
            read.is_truncated,
        ))
    }

    fn to_number(&self, value: &Value) -> Converted {
        let is_string = value.is_string();
        if is_string && matches!(self, Type::Bit(_)) {
            let int = value
                .encoded()
                .iter()
                .fold(0_i128, |int, byte| int.saturating_mul(256) | i128::from(*byte));
            return self.to_number(&Value::Int(int));
        }
        if let (Type::Year, Value::Date(_) | Value::DateTime(..)) = (self, value) {
            return self.to_number(&value.to_datetime().map(|it| it.year()).into());
        }
        let (nearest, fits) = match (self, self.range()) {
            (Type::Year, _) => match value.to_int() {
                // Only the number 0 and the string '0000' are the year 0.
                0 if is_string
                    && value.to_text().len() != 4
                    && !number::prefix(&value.to_text()).is_empty() =>
                {
                    (Value::Int(2000), true)
                }
                year @ 1..100 => (notation::full_year(year as i64).into(), true),
                year @ 1901..=2155 => (Value::Int(year), true),
                year => (Value::Int(0), year == 0),
            },
            (_, Some(range)) => {
                let int = value.to_int();
                (Value::Int(int.clamp(*range.start(), *range.end())), range.contains(&int))
            }
            (Type::Decimal(precision, scale), _) => to_decimal(value, *precision, *scale),
            (Type::Float, _) => {
                let single = value.to_double() as f32;
                (f64::from(single.clamp(f32::MIN, f32::MAX)).into(), single.is_finite())
            }
            _ => (value.to_double().into(), true),
        };
        let loss = match is_string.then(|| value.to_text()) {
            _ if !fits && matches!(self, Type::Bit(_)) && value.to_double() > 0.0 => {
                Some(Kind::TooLong)
            }
            _ if !fits => Some(Kind::OutOfRange),
            Some(text) if number::prefix(&text).is_empty() && self.widened() == Type::Double => {
                Some(Kind::Truncated)
            }
            Some(text) if number::prefix(&text).is_empty() => Some(Kind::InvalidValue),
            Some(text) if number::prefix(&text) == text.trim() => None,
            Some(_) if matches!(self, Type::Decimal(..)) => Some(Kind::InvalidValue),
            Some(_) => Some(Kind::Truncated),
            _ => None,
        };
        (nearest, loss)
    }
}

/// Reads a string as a document. Other types need `CAST`.
fn to_json(value: Value) -> Option<Value> {
    match value {
        Value::Json(_) => Some(value),
        other => Json::read(&other).and_then(|it| it.to_value()).ok(),
    }
}

fn to_decimal(value: &Value, precision: u8, scale: u8) -> (Value, bool) {
    let rounded = value.to_decimal().rounded(scale.into());
    if rounded.magnitude() + rounded.scale() <= precision.into() {
        return (rounded.into(), true);
    }
    let nines = bigdecimal::num_bigint::BigInt::from(10).pow(precision.into()) - 1_u8;
    (
        BigDecimal::new(if rounded.is_negative() { -nines } else { nines }, scale.into()).into(),
        false,
    )
}

fn to_text(value: Value, length: Length, collation: Collation) -> Converted {
    let is_latin1 = collation.charset() == Charset::Latin1;
    let value = match value {
        Value::Bytes(bytes) if is_latin1 => Value::decoded(&bytes, collation),
        other => other,
    };
    let mut is_invalid = matches!(&value, Value::Bytes(bytes) if str::from_utf8(bytes).is_err());
    let mut text = match value {
        Value::Text(text, _) => text,
        other => other.to_text().into(),
    };
    if let Cow::Owned(restricted) = collation.charset().restrict(&text) {
        (text, is_invalid) = (restricted.into(), true);
    }
    let limit = length.limit() as usize;
    let end = match length {
        _ if text.len() <= limit => text.len(),
        Length::Large(_) if !is_latin1 => text.floor_char_boundary(limit),
        _ => text.char_indices().nth(limit).map_or(text.len(), |(at, _)| at),
    };
    let (kept, cut) = text.split_at(end);
    let kept = if matches!(length, Length::Fixed(_)) { kept.trim_end_matches(' ') } else { kept };
    let loss = is_invalid
        .then_some(Kind::InvalidValue)
        .or(cut.contains(|it| it != ' ').then_some(Kind::TooLong));
    (Value::Text(if kept.len() == text.len() { text } else { kept.into() }, collation), loss)
}

fn to_bytes(value: &Value, length: Length) -> Converted {
    let (mut bytes, limit) = (value.encoded().into_owned(), length.limit() as usize);
    let loss = (bytes.len() > limit).then_some(Kind::TooLong);
    if loss.is_some() || matches!(length, Length::Fixed(_)) {
        bytes.resize(limit, 0);
    }
    (bytes.into(), loss)
}

/// Finds a word by its text or by its 1-based number.
fn position(words: &Words, value: &Value) -> Option<usize> {
    let numbered = |number: i128| usize::try_from(number - 1).ok().filter(|at| *at < words.len());
    if value.is_number() {
        return numbered(value.to_double() as i128);
    }
    find(words, &value.to_text())
        .or_else(|| numbered(value.to_text().trim().parse::<u16>().ok()?.into()))
}

fn find(words: &Words, text: &str) -> Option<usize> {
    let find = |collation: Collation| {
        words.iter().position(|it| collation.compare(it, text.trim_end()).is_eq())
    };
    find(Collation::Binary).or_else(|| find(words.collation))
}

/// Keeps the members that a value names, by their words or by their bits.
fn to_set(words: &Words, value: &Value) -> Converted {
    let text = value.to_text();
    let named: Vec<Option<usize>> =
        text.split_terminator(',').map(|word| find(words, word)).collect();
    let mask = match value.is_number() {
        true => Some(Value::from(value.to_decimal().truncated(0)).to_int() as u64),
        false => text.trim_start().parse::<u64>().ok().filter(|_| named.contains(&None)),
    };
    let (chosen, is_lossy): (BTreeSet<usize>, _) = match mask {
        Some(mask) if mask.unbounded_shr(words.len() as u32) != 0 && !value.is_number() => {
            (BTreeSet::new(), true)
        }
        Some(mask) => (
            (0..words.len().min(64)).filter(|at| mask >> at & 1 == 1).collect(),
            mask.unbounded_shr(words.len() as u32) != 0,
        ),
        None => (named.iter().flatten().copied().collect(), named.contains(&None)),
    };
    let text = chosen.iter().map(|at| words[*at].as_str()).collect::<Vec<_>>().join(",");
    (Value::Text(text.into(), words.collation), is_lossy.then_some(Kind::Truncated))
}
