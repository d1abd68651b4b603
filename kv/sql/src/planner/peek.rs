//! Estimates that look at the values of parameters: [`Peek`].
//!
//! Such a value decides only which plan is cheapest, not which one is right. So a plan also serves other values, as long as they
//! select a similar number of rows.

use std::sync::Arc;

use super::folding;
use crate::catalog::{Distribution, Statistics};
use crate::datum::{Type, Value};
use crate::plan::{Bounds, Expr};

/// The factor by which the share of other values may differ.
const TOLERANCE: f64 = 3.0;

/// An estimate on which a plan relies.
#[derive(Debug)]
pub(crate) struct Peek {
    pub(super) statistics: Arc<Statistics>,
    /// The id and the type of the column.
    pub(super) column: (u32, Type),
    pub(super) bounds: Bounds,
    pub(super) share: f64,
}

impl Peek {
    /// Whether other parameters, followed by their conversions, select a similar share of the rows.
    pub(crate) fn admits(&self, parameters: &[Value]) -> bool {
        let (id, ty) = &self.column;
        let parameter = |at: usize| parameters.get(at).cloned();
        let share = share_within(&self.statistics.columns[id], ty, &self.bounds, parameter);
        // Shares of less than a row are alike.
        let rows = |share: f64| (share * self.statistics.rows as f64).max(1.0);
        share.is_some_and(|it| {
            (1.0 / TOLERANCE..=TOLERANCE).contains(&(rows(it) / rows(self.share)))
        })
    }
}

/// Returns the share of a column's values that are within bounds; `None` if a bound is not known yet.
pub(super) fn share_within(
    distribution: &Distribution,
    ty: &Type,
    bounds: &Bounds,
    mut parameter: impl FnMut(usize) -> Option<Value>,
) -> Option<f64> {
    let mut value_of = |bounds: &Bounds| match bounds {
        Bounds::Compare(_, Expr::Parameter(at, ty)) => {
            Some(parameter(*at)?.with_collation(ty.collation()))
        }
        Bounds::Compare(_, value) => {
            value.as_constant().cloned().or_else(|| folding::lossy_value(value))
        }
        _ => None,
    };
    let ranges = bounds.ranges(ty, &mut |it| value_of(it).map(|it| vec![it]).ok_or(())).ok()?;
    let nulls = ranges.first().is_some_and(|it| it.start == [0]).then_some(distribution.nulls);
    let others = &ranges[nulls.is_some().into()..];
    Some(distribution.share_of(others, bounds.points().is_some()) + nulls.unwrap_or(0.0))
}
