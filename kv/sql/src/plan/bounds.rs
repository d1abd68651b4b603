//! Conditions on the columns of a key, and the ranges that they become: [`Bounds`].

use std::cmp::Ordering;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use super::{Expr, Subquery};
use crate::codec::key;
use crate::codec::range::{self, KeyRange};
use crate::datum::{Type, Value};
use crate::syntax::ast::Comparison;

/// The number of rows that a subquery is assumed to have without an estimate.
const SUBQUERY_ROWS: usize = 16;

/// A condition on one column of a key.
#[derive(Clone, Debug)]
pub(crate) enum Bounds {
    Null,
    Compare(Comparison, Expr),
    Prefix(String),
    /// The column has one of the values of a subquery, which reads no slot of this table, in the column at a position.
    Among(Arc<Subquery>, usize),
    /// The column is not null, and has none of some constant values.
    Except(Box<Bounds>),
    All(Vec<Bounds>),
    Any(Vec<Bounds>),
}

impl Bounds {
    /// Returns how many values at most satisfy the condition, or a guess for a subquery; `None` if a range or null does.
    pub(crate) fn points(&self) -> Option<usize> {
        match self {
            Bounds::Compare(Comparison::Eq, _) => Some(1),
            // A single point would be a promise.
            Bounds::Among(subquery, _) => {
                Some(subquery.estimate.map_or(SUBQUERY_ROWS, |it| (it.rows as usize).max(2)))
            }
            Bounds::All(parts) => parts.iter().filter_map(Bounds::points).min(),
            Bounds::Any(parts) => parts.iter().map(Bounds::points).sum(),
            _ => None,
        }
    }

    /// The same with null as a value. Within each such value, the keys are in the order of the next column.
    pub(crate) fn singles(&self) -> Option<usize> {
        match self {
            Bounds::Null => Some(1),
            Bounds::All(parts) => parts.iter().filter_map(Bounds::singles).min(),
            Bounds::Any(parts) => parts.iter().map(Bounds::singles).sum(),
            other => other.points(),
        }
    }

    /// Whether it reads no slot.
    pub(crate) fn is_constant(&self) -> bool {
        !self.has(&|it| match it {
            Bounds::Compare(_, value) => !value.slots().is_empty(),
            Bounds::Among(subquery, _) => !subquery.outer.is_empty(),
            _ => false,
        })
    }

    pub(crate) fn has_subquery(&self) -> bool {
        self.has(&|it| matches!(it, Bounds::Among(..)))
    }

    /// Whether it needs neither another row nor a query.
    pub(crate) fn is_known(&self) -> bool {
        self.is_constant() && !self.has_subquery()
    }

    /// Returns the cost of its subqueries, as far as it is known.
    pub(crate) fn subquery_cost(&self) -> f64 {
        match self {
            Bounds::Among(subquery, _) => subquery.estimate.map_or(0.0, |it| it.cost),
            Bounds::All(parts) | Bounds::Any(parts) => {
                parts.iter().map(Bounds::subquery_cost).sum()
            }
            _ => 0.0,
        }
    }

    /// Returns its simple conditions.
    pub(crate) fn simple(&self) -> Vec<&Bounds> {
        match self {
            Bounds::All(parts) | Bounds::Any(parts) => {
                parts.iter().flat_map(Bounds::simple).collect()
            }
            simple => vec![simple],
        }
    }

    /// Whether one of its simple conditions passes a test.
    pub(crate) fn has(&self, test: &impl Fn(&Bounds) -> bool) -> bool {
        match self {
            Bounds::All(parts) | Bounds::Any(parts) => parts.iter().any(|it| it.has(test)),
            simple => test(simple),
        }
    }

    /// Returns the sorted ranges of the keys of a column that satisfy it. `values` gives those of each `Compare` and
    /// `Among`.
    pub(crate) fn ranges<E>(
        &self,
        ty: &Type,
        values: &mut impl FnMut(&Bounds) -> Result<Vec<Value>, E>,
    ) -> Result<Vec<KeyRange>, E> {
        let mut of_each = |parts: &[Bounds]| {
            parts.iter().map(|it| it.ranges(ty, values)).collect::<Result<Vec<_>, E>>()
        };
        Ok(match self {
            Bounds::Any(parts) => range::union(of_each(parts)?.concat()),
            Bounds::All(parts) => of_each(parts)?
                .into_iter()
                .reduce(|a, b| range::intersection(&a, &b))
                .unwrap_or_default(),
            Bounds::Except(excluded) => complement(excluded.ranges(ty, values)?),
            Bounds::Null => vec![KeyRange::with_prefix(key::of([&Value::Null]))],
            Bounds::Prefix(prefix) => {
                let low = ty.collation().prefix_key(prefix).into_owned();
                // The collation may ignore all characters of the prefix.
                let high =
                    Some(range::successor(low.clone())).filter(|it| !it.is_empty()).map(Into::into);
                vec![KeyRange::between(
                    Included(&low.into()),
                    high.as_ref().map_or(Unbounded, Excluded),
                )]
            }
            Bounds::Compare(comparison, _) => {
                values(self)?.iter().filter_map(|it| compared(*comparison, it, ty)).collect()
            }
            Bounds::Among(..) => {
                let values = values(self)?.into_iter().inspect(|_| crate::fiber::share());
                range::union(values.filter_map(|it| around(&it, ty)).collect())
            }
        })
    }
}

/// Returns the keys that are neither null nor in some sorted ranges.
fn complement(excluded: Vec<KeyRange>) -> Vec<KeyRange> {
    let (KeyRange { mut start, end }, mut rest) =
        (KeyRange::between(Unbounded, Unbounded), Vec::new());
    for range in excluded {
        rest.push(KeyRange { start: std::mem::replace(&mut start, range.end), end: range.start });
    }
    rest.push(KeyRange { start, end });
    range::union(rest)
}

/// Whether a value is a double that several integers of a column equal.
pub(crate) fn is_coarse(value: &Value, ty: &Type) -> bool {
    matches!(*ty, Type::INT | Type::UNSIGNED)
        && matches!(value, Value::Double(it) if it.abs() >= (1_u64 << f64::MANTISSA_DIGITS) as f64)
}

/// Returns a range with all values of a column that equal a value. Unless that is [coarse](is_coarse), it has no others.
fn around(value: &Value, ty: &Type) -> Option<KeyRange> {
    if !is_coarse(value, ty) {
        return compared(Comparison::Eq, value, ty);
    }
    let [low, high] = [f64::next_down, f64::next_up]
        .map(|next| key::stored(&ty.cast(next(value.to_double()).into()), ty));
    Some(KeyRange::between(Included(&low), Included(&high)))
}

/// Returns the key of the value of a column that is nearest to another value, and how the two compare.
pub(crate) fn nearest_key(value: &Value, ty: &Type) -> Option<(crate::value::Value, Ordering)> {
    let nearest = match (ty.widened(), value) {
        _ if *ty == Type::Float => ty.cast(value.clone()),
        (Type::Text(..), Value::Bytes(_)) => value.clone(),
        (Type::DateTime(_), _) => Type::DateTime(6).cast(value.clone()),
        (ty, _) => ty.cast(value.clone()),
    };
    Some((key::stored(&nearest, ty), nearest.compare(value)?))
}

/// Returns the values of a column that satisfy a comparison with a value, which may be of another type.
fn compared(comparison: Comparison, value: &Value, ty: &Type) -> Option<KeyRange> {
    // No value of the column lies between the two, so only the nearest one is in doubt: `id < 2.5` is `id < 3`.
    let (key, ordering) = nearest_key(value, ty)?;
    let bound = if comparison.holds(ordering) { Included(&key) } else { Excluded(&key) };
    let side = |ordering| if comparison.holds(ordering) { Unbounded } else { bound };
    Some(KeyRange::between(side(Ordering::Less), side(Ordering::Greater)))
        .filter(|it| it.start < it.end)
}
