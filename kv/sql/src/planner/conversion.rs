//! Parameters that the planner converts to the kind of a column, as it does for `id = '7'`: [`Conversion`].
//!
//! The plan refers to the result as a further parameter, which each execution computes from its own value. Only plain values
//! have such a result. Any other gets a new plan, with whatever warning or error it deserves.

use crate::datum::{Context, Type, Value, Zone};

/// Number of digits that always fit a signed integer.
const DIGITS_MAX: usize = 18;

/// The way from a parameter to the value with which a column is compared.
#[derive(Clone, Debug)]
pub(crate) struct Conversion {
    /// The position of the parameter.
    pub(super) source: usize,
    /// The type of the result, which is an integer or a date.
    ty: Type,
}

impl Conversion {
    /// Returns the conversion to a type of a parameter beside a column, if it is the same for all plain values.
    pub(super) fn new(source: usize, ty: Type, column: &Type, zone: Zone) -> Option<Conversion> {
        let is_uniform = match column {
            Type::Year => false,
            // The offset from UTC depends on the date.
            Type::Timestamp(_) => ty.is_moment() && zone == Zone::UTC,
            _ => (column.is_integer() && ty == Type::INT) || (column.is_moment() && ty.is_moment()),
        };
        is_uniform.then_some(Conversion { source, ty })
    }

    /// Returns `None` unless the parameter is plain, and its result has the same type as when it was planned.
    pub(crate) fn apply(&self, parameters: &[Value]) -> Option<Value> {
        let value = parameters.get(self.source)?;
        let result = if self.ty.is_moment() { moment(value) } else { integer(value) };
        result.filter(|it| Type::of(it) == self.ty)
    }
}

fn integer(value: &Value) -> Option<Value> {
    let Value::Text(text, _) = value else { return None };
    let is_plain = text.len() <= DIGITS_MAX && text.bytes().all(|it| it.is_ascii_digit());
    text.parse().ok().filter(|_| is_plain).map(Value::Int)
}

fn moment(value: &Value) -> Option<Value> {
    match value {
        _ if value.means_zero_date() => None,
        Value::Date(_) | Value::DateTime(..) => Some(value.clone()),
        Value::Text(text, _) if text.is_ascii() && !value.read_datetime()?.has_offset => {
            let (moment, loss) = Context::Moment.read(value.clone());
            loss.is_none().then_some(moment)
        }
        _ => None,
    }
}
