//! Aggregate functions: [`Aggregate`], and their running state: [`Accumulator`].

use std::cmp::Ordering;

use super::bitwise::bits;
use super::{arithmetic, json, text};
use crate::datum::{Context, Type, Value};
use crate::error::Result;
use crate::operator::Arithmetic;

/// An aggregate function.
#[derive(Clone, Debug, PartialEq)]
pub enum Aggregate {
    Count,
    Sum,
    Average,
    /// `MIN` keeps what is less, `MAX` what is greater.
    Extreme(Ordering),
    BitAnd,
    BitOr,
    BitXor,
    Variance {
        is_sample: bool,
        is_root: bool,
    },
    /// `GROUP_CONCAT`, with its separator.
    Concat(String),
    /// Collects arrays of one element each, so that nulls count.
    JsonArray,
    /// Collects objects of one member each.
    JsonObject,
}

/// The number of values of an aggregate, and their sum, their extreme or the like.
pub type Partial = (u64, Value);

/// State of an aggregate after some values.
#[derive(Clone, Debug, Default)]
pub struct Accumulator {
    count: u64,
    value: Value,
    /// Mean and sum of squared deviations, by Welford's algorithm.
    moments: (f64, f64),
    /// Values to be concatenated, with their sort keys.
    parts: Vec<(Vec<u8>, Value)>,
}

impl Aggregate {
    /// Whether it keeps all its values.
    pub fn collects(&self) -> bool {
        matches!(self, Aggregate::Concat(_) | Aggregate::JsonArray | Aggregate::JsonObject)
    }

    /// Whether the results for parts of some values give exactly the result for all. Sums of doubles would round
    /// differently.
    pub fn merges(&self, argument: &Type) -> bool {
        match self {
            Aggregate::Sum | Aggregate::Average => argument.numeric() != Type::Double,
            Aggregate::Variance { .. } => false,
            _ => !self.collects(),
        }
    }

    pub fn named(name: &str, separator: Option<&str>) -> Option<Aggregate> {
        Some(match name {
            "count" => Aggregate::Count,
            "sum" => Aggregate::Sum,
            "avg" => Aggregate::Average,
            "min" => Aggregate::Extreme(Ordering::Less),
            "max" => Aggregate::Extreme(Ordering::Greater),
            "bit_and" => Aggregate::BitAnd,
            "bit_or" => Aggregate::BitOr,
            "bit_xor" => Aggregate::BitXor,
            "variance" | "var_pop" | "var_samp" | "std" | "stddev" | "stddev_pop"
            | "stddev_samp" => Aggregate::Variance {
                is_sample: name.ends_with("samp"),
                is_root: name.starts_with("std"),
            },
            "group_concat" => Aggregate::Concat(separator.unwrap_or(",").to_owned()),
            "json_arrayagg" => Aggregate::JsonArray,
            "json_objectagg" => Aggregate::JsonObject,
            _ => return None,
        })
    }

    /// Returns the context in which it reads its argument.
    pub fn context(&self) -> Context {
        match self {
            Aggregate::Sum | Aggregate::Average | Aggregate::Variance { .. } => Context::Real,
            Aggregate::BitAnd | Aggregate::BitOr | Aggregate::BitXor => Context::Integer,
            _ => Context::Any,
        }
    }

    pub fn result_type(&self, argument: &Type) -> Type {
        match self {
            Aggregate::Count => Type::INT,
            Aggregate::Sum => arithmetic::result_type(Arithmetic::Add, argument, &Type::decimal(0)),
            Aggregate::Average => arithmetic::result_type(Arithmetic::Divide, argument, &Type::INT),
            Aggregate::Extreme(_) => argument.clone(),
            Aggregate::BitAnd | Aggregate::BitOr | Aggregate::BitXor => Type::UNSIGNED,
            Aggregate::Variance { .. } => Type::Double,
            Aggregate::Concat(_) => Type::TEXT.unify(argument),
            Aggregate::JsonArray | Aggregate::JsonObject => Type::Json,
        }
    }
}

impl Accumulator {
    /// Adds a value. `ty` is the type of the result; only a concatenation uses `sort_key`.
    pub fn add(
        &mut self,
        function: &Aggregate,
        ty: &Type,
        value: Value,
        sort_key: Vec<u8>,
    ) -> Result<()> {
        if value.is_null() {
            return Ok(());
        }
        self.count += 1;
        match function {
            Aggregate::Count => {}
            Aggregate::Concat(_) | Aggregate::JsonArray | Aggregate::JsonObject => {
                self.parts.push((sort_key, value))
            }
            Aggregate::Variance { .. } => {
                let ((mean, squares), value) = (self.moments, value.to_double());
                let next = mean + (value - mean) / self.count as f64;
                self.moments = (next, squares + (value - mean) * (value - next));
            }
            _ if self.count == 1 => self.value = value,
            Aggregate::Sum | Aggregate::Average => match (&mut self.value, &value) {
                // 128 bits hold any sum of 64-bit integers.
                (Value::Int(sum), Value::Int(int)) => *sum += int,
                (sum, _) => *sum = arithmetic::apply(Arithmetic::Add, sum, &value, ty)?,
            },
            Aggregate::Extreme(wanted) if value.compare(&self.value) == Some(*wanted) => {
                self.value = value
            }
            Aggregate::Extreme(_) => {}
            Aggregate::BitAnd => self.value = (bits(&self.value) & bits(&value)).into(),
            Aggregate::BitOr => self.value = (bits(&self.value) | bits(&value)).into(),
            Aggregate::BitXor => self.value = (bits(&self.value) ^ bits(&value)).into(),
        }
        Ok(())
    }

    /// Adds a value to an aggregate that does not [collect](Aggregate::collects), and copies it only if necessary.
    #[inline]
    pub fn add_borrowed(&mut self, function: &Aggregate, ty: &Type, value: &Value) -> Result<()> {
        match self.add_simply(function, value) {
            true => Ok(()),
            false => self.add(function, ty, value.clone(), Vec::new()),
        }
    }

    /// Adds a value if that only changes a number that stays short, which is far cheaper than [`Accumulator::add`]. Returns whether it did.
    #[inline]
    fn add_simply(&mut self, function: &Aggregate, value: &Value) -> bool {
        match (function, &mut self.value, value) {
            (.., Value::Null) => return true,
            (Aggregate::Count, ..) => {}
            (Aggregate::Sum | Aggregate::Average, Value::Int(sum), Value::Int(int)) => *sum += int,
            (Aggregate::Sum | Aggregate::Average, Value::Decimal(sum), Value::Decimal(other))
                if let Some(total) = sum.short_sum(other) =>
            {
                *sum = total
            }
            _ => return false,
        }
        self.count += 1;
        true
    }

    /// Returns the state of an aggregate that [merges](Aggregate::merges).
    pub fn into_partial(self) -> Partial {
        (self.count, self.value)
    }

    /// Adds the values that another accumulator has seen.
    pub fn merge(
        &mut self,
        function: &Aggregate,
        ty: &Type,
        (count, value): Partial,
    ) -> Result<()> {
        // A store adds without the limit of the type, and a first value is taken unchecked.
        if let (Aggregate::Sum, 0, Value::Decimal(_)) = (function, self.count, &value) {
            arithmetic::apply(Arithmetic::Add, &value, &0.into(), ty)?;
        }
        let total = self.count.saturating_add(count);
        self.add(function, ty, value, Vec::new()).map(|()| self.count = total)
    }

    /// Returns the result for the values so far.
    pub fn result(&mut self, function: &Aggregate, ty: &Type) -> Result<Value> {
        Ok(ty.cast(match function {
            Aggregate::Count => self.count.into(),
            Aggregate::BitAnd if self.count == 0 => u64::MAX.into(),
            Aggregate::BitAnd | Aggregate::BitOr | Aggregate::BitXor => bits(&self.value).into(),
            _ if self.count == 0 => Value::Null,
            Aggregate::Sum | Aggregate::Extreme(_) => self.value.clone(),
            // Like a quotient, it keeps its extra digits for further arithmetic.
            Aggregate::Average => {
                return arithmetic::apply(Arithmetic::Divide, &self.value, &self.count.into(), ty);
            }
            Aggregate::Variance { is_sample, is_root } => {
                let variance = self.moments.1 / (self.count - u64::from(*is_sample)) as f64;
                if *is_root { variance.sqrt() } else { variance }.into()
            }
            Aggregate::Concat(separator) => text::joined_as(self.join(separator)?, ty),
            Aggregate::JsonArray | Aggregate::JsonObject => {
                json::merge(self.parts.iter().map(|it| &it.1))?
            }
        }))
    }

    fn join(&mut self, separator: &str) -> Result<Value> {
        self.parts.sort_by(|a, b| a.0.cmp(&b.0));
        let parts: Vec<Value> = self.parts.iter().map(|(_, part)| part.clone()).collect();
        text::join(separator.as_bytes(), &parts)
    }
}
