//! Conditions for the stores that are known only while a statement runs.
//!
//! - The keys of one side of a join [filter the other](super::join_filter).
//! - Once a subquery has run for the first rows of a scan, its result filters the later pages. Each run of the scan builds
//!   that filter anew, so it waits until it has read a quarter as many rows as the result has.
//!
//! As with all that is pushed down, the plan still checks each row that arrives.

use std::cmp::Ordering;

use super::Executor;
use crate::datum::{Type, Value};
use crate::plan::{Expr, Scan, Subquery, Test, is_pushable};
use crate::syntax::ast::Comparison;

/// Maximum number of rows whose values become a filter.
pub(super) const ROWS_MAX: usize = 4096;

/// Maximum memory of the different values of a filter, in bytes. Each request carries them.
const BYTES_MAX: usize = 96 << 10;

/// Rows of a subquery whose filter costs too little to wait for a long scan.
const CHEAP_ROWS: usize = 16;

impl Executor<'_> {
    /// Returns the filters of a scan that are known by now, and worth building after it has read some rows. Also returns
    /// whether all its pending conditions are among them.
    pub(super) fn runtime_filters(&self, scan: &Scan, rows_read: usize) -> (Vec<Expr>, bool) {
        let rows_max = (4 * rows_read).clamp(CHEAP_ROWS, ROWS_MAX);
        let mut resolve = |leaf: &Expr| match leaf {
            Expr::Subquery(subquery, row) => self.resolved(subquery, row, rows_max),
            other => Some(other.clone()),
        };
        let known = scan.pushed.pending.iter().filter_map(|it| it.rewrite(&mut resolve));
        let mut filters: Vec<Expr> = known.filter(is_pushable).collect();
        let is_complete = filters.len() == scan.pushed.pending.len();
        filters.extend(self.join_filters.of(scan).cloned());
        (filters, is_complete)
    }

    /// Returns an expression with the value of an uncorrelated subquery that has run, and has at most `rows_max` rows.
    fn resolved(&self, subquery: &Subquery, row: &[Expr], rows_max: usize) -> Option<Expr> {
        let table = self.cached(&subquery.query.plan, &[]).filter(|it| it.len <= rows_max)?;
        match (subquery.test, row) {
            (Test::Exists, _) => Some(Expr::Boolean(table.len > 0)),
            (Test::Scalar, _) if table.len <= 1 => {
                let value: Value = table.column(0)?.pop().into();
                (value.memory_bytes() <= BYTES_MAX).then_some(Expr::Constant(value))
            }
            (Test::Any(Comparison::Eq), [column @ Expr::Field(_)]) => {
                among(column, table.column(0)?)
            }
            _ => None,
        }
    }
}

/// Returns `column IN (values)`, if the values are few and of the column's kind.
pub(super) fn among(column: &Expr, mut values: Vec<Value>) -> Option<Expr> {
    if values.is_empty() {
        return Some(Expr::Boolean(false));
    }
    let (ty, has_null) = (column.ty(), values.extract_if(.., |it| it.is_null()).count() > 0);
    let is_of_kind = |value: &Value| match (value, &ty) {
        (Value::Int(_), _) => ty.is_integer(),
        (Value::Text(_, own), Type::Text(_, collation)) => own == collation,
        (Value::Date(_), Type::Date) | (Value::Bytes(_), Type::Bytes(_)) => true,
        _ => false,
    };
    if !values.iter().all(is_of_kind) {
        return None;
    }
    values.sort_by(|a, b| a.compare(b).unwrap_or(Ordering::Equal));
    values.dedup();
    let bytes: usize = values.iter().map(Value::memory_bytes).sum();
    let test = (bytes <= BYTES_MAX).then(|| Expr::In(Box::new(column.clone()), values.into()))?;
    Some(if has_null { Expr::Or(vec![test, Expr::Constant(Value::Null)]) } else { test })
}
