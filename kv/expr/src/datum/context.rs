//! Implicit conversions of operands, which report what they lose: [`Context`].

use super::{Type, Value, number};
use crate::error::{Error, error};

/// The kind of value that an operator or a function reads from an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Context {
    /// The value as it is.
    Any,
    /// A condition. It differs from `Real` only for JSON, which has a truth of its own.
    Truth,
    Real,
    /// Like `Real`, without a report. MySQL reads `TEXT` and `BLOB` columns so.
    UncheckedReal,
    Integer,
    /// An exact number with the digits that the operand has.
    Decimal,
    /// A date, with or without a time of day.
    Moment,
    /// Like `Moment`, but the number 0 is the zero date.
    DateParts,
    /// A date in an intermediate table of a write, where the zero date is reported.
    BufferedMoment,
    /// A duration or a time of day.
    Time,
    /// A string that is compared with a date. An invalid one is the zero date, and an offset from UTC is ignored.
    ComparedMoment,
    /// Like `ComparedMoment`, but an offset applies.
    CastMoment,
    /// A number that is compared with a date or a time, but is not a valid one. It stays a number.
    MisplacedNumber,
}

impl Context {
    pub fn is_numeric(self) -> bool {
        matches!(self, Context::Truth | Context::Real | Context::Integer | Context::Decimal)
    }

    /// Returns the type to which an operand is converted; `None` if it can be read as it is.
    pub fn target(self, operand: &Type) -> Option<Type> {
        let is_parsed = operand.is_string() || (*operand == Type::Json && self != Context::Truth);
        match self {
            Context::Truth | Context::Real | Context::UncheckedReal if is_parsed => {
                Some(Type::Double)
            }
            Context::Integer | Context::Decimal if is_parsed => Some(Type::decimal(0)),
            Context::MisplacedNumber | Context::BufferedMoment => Some(operand.clone()),
            Context::Moment
            | Context::DateParts
            | Context::ComparedMoment
            | Context::CastMoment
                if is_parsed || operand.is_number() =>
            {
                Some(Type::DateTime(6))
            }
            Context::Time if is_parsed || operand.is_number() => Some(Type::Time(6)),
            _ => None,
        }
    }

    /// Converts a value. The error describes a loss: it is a warning in a query, and fatal in a strict write.
    pub fn read(self, value: Value) -> (Value, Option<Error>) {
        let (name, converted, is_lossy) = match (self, &value) {
            (Context::Any, _) | (_, Value::Null) => return (value, None),
            (_, Value::Json(document)) if self.is_numeric() => {
                let (number, loss) = self.read(document.to_numeric());
                return (
                    number,
                    loss.map(|it| error!(InvalidValue, "Invalid JSON value for a number: {it}")),
                );
            }
            (Context::Truth | Context::Real, _) => {
                let is_lossy = value.is_string() && !number::is_double(&value.to_text());
                ("DOUBLE", Value::Double(value.to_double()), is_lossy)
            }
            (Context::Integer, Value::Text(..) | Value::Bytes(_)) => {
                let (int, is_exact) = number::parse_integer(&value.to_text());
                ("INTEGER", Value::Int(int), !is_exact)
            }
            (Context::Integer, _) => return (Value::Int(value.to_int()), None),
            (Context::UncheckedReal, _) => return (value.to_double().into(), None),
            (Context::Decimal, _) => return read_decimal(&value),
            (Context::BufferedMoment, _) => ("datetime", value.clone(), value.is_zero_date()),
            (Context::DateParts, Value::Int(0)) => return (Type::Date.zero(), None),
            (Context::DateParts, _) => return Context::Moment.read(value),
            (Context::MisplacedNumber, _) => {
                ("date or time", value.clone(), !(0.0..1.0).contains(&value.to_double()))
            }
            (Context::ComparedMoment, _) => return Context::CastMoment.read(without_offset(value)),
            (Context::CastMoment, _) if value.to_datetime().is_none() => {
                ("datetime", Type::DateTime(6).zero(), true)
            }
            (Context::Moment | Context::CastMoment, _) => {
                // The result keeps the form of the operand, which decides that of a sum with an interval.
                let ty = match value.read_datetime() {
                    Some(read) if !read.has_time && self == Context::Moment => Type::Date,
                    Some(read) if read.digits == 0 => Type::DateTime(0),
                    _ => Type::DateTime(6),
                };
                let (moment, loss) = ty.convert(value.clone());
                ("datetime", moment, loss.is_some())
            }
            (Context::Time, _) => {
                let (time, loss) = Type::Time(6).convert(value.clone());
                ("time", time, loss.is_some())
            }
        };
        (converted, is_lossy.then(|| truncated(name, &value)))
    }
}

fn without_offset(value: Value) -> Value {
    if !value.read_datetime().is_some_and(|it| it.has_offset) {
        return value;
    }
    value.to_text().rsplit_once(['+', '-']).map(|it| it.0).into()
}

fn read_decimal(value: &Value) -> (Value, Option<Error>) {
    let loss =
        value.is_string().then(|| value.to_text()).and_then(|text| match number::prefix(&text) {
            "" => Some(error!(InvalidValue, "Incorrect DECIMAL value: '{text:.128}'")),
            digits => (digits != text.trim()).then(|| truncated("DECIMAL", value)),
        });
    (value.to_decimal().into(), loss)
}

/// Returns MySQL's message for a value that a type cannot hold.
pub fn truncated(ty: impl std::fmt::Display, value: &Value) -> Error {
    error!(InvalidTime, "Truncated incorrect {ty} value: '{:.128}'", value.to_text())
}
