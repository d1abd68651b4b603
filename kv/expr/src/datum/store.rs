//! The rules by which a column converts a value differently from `CAST`.

use super::convert::Converted;
use super::{Type, Value, double, time};
use crate::error::Kind;

/// The greatest `TIME` as a number.
const TIME_NUMBER_MAX: f64 = 8_385_959.0;

impl Type {
    /// Returns the value that a column of this type stores, and the error that this causes in strict mode.
    pub fn store(&self, value: Value) -> Converted {
        match (self, &value) {
            (Type::Unsigned(_) | Type::Bit(_) | Type::Year, Value::Decimal(_))
            | (Type::Year, Value::Double(_))
                if value.to_double() < 0.0 =>
            {
                (Value::Int(0), Some(Kind::OutOfRange))
            }
            (Type::Bit(_) | Type::Year, Value::Double(double)) => {
                self.store((*double as i64).into())
            }
            (Type::Bit(_), Value::Int(int)) => self.convert((*int as u64).into()),
            (Type::Text(length, _) | Type::Bytes(length), Value::Double(double)) => self.convert(
                double::fitted(*double, length.limit() as usize).map_or(value, Value::from),
            ),
            (Type::Time(digits), number)
                if number.is_number()
                    && number.to_double().abs() > TIME_NUMBER_MAX
                    && number.to_time().is_none() =>
            {
                let nearest = time::TIME_MAX * number.to_i64().signum();
                (Value::Time(nearest, *digits), Some(Kind::InvalidTime))
            }
            (Type::Time(_), Value::Text(text, _)) if text.is_empty() => (self.zero(), None),
            (_, Value::Json(_)) if self.is_temporal() => {
                let (converted, loss) = self.convert(value);
                (converted, loss.and(Some(Kind::InvalidValue)))
            }
            // The seconds are rounded before the time is dropped.
            (Type::Date, _) => {
                let (moment, loss) = Type::DateTime(0).convert(value);
                (self.cast(moment), loss)
            }
            _ => self.convert(value),
        }
    }
}
