//! The order of an `UPDATE` that changes a unique key, such as `SET position = position - 1 WHERE list = 7`.
//!
//! Each row is checked for duplicates when it is written, so the order decides whether the statement fails. Programs rely on
//! MySQL's usual one, that of the key which selects the rows. It must not depend on which plan the statistics favour.

use std::sync::Arc;

use super::scope::find;
use crate::plan::{Expr, Field, Slot, SortKey, TableRef, listed_operand};
use crate::syntax::ast::{Assignment, Comparison};

/// Returns the columns of a unique key that is assigned, and by which the conditions select several rows. It is empty if there is
/// none, or if the primary key selects them.
pub(super) fn renumbering_order(
    source: &TableRef,
    conditions: &[Expr],
    assignments: &[Assignment],
    fields: &[Arc<Field>],
) -> Vec<SortKey> {
    let any = |at: &usize, test: fn(Comparison) -> bool| {
        conditions.iter().any(|it| compares(it, source.first + at, test))
    };
    let is_bounded = |at: &usize| any(at, |it| it != Comparison::Ne);
    let is_assigned = |at: &usize| {
        let mut assigned = assignments.iter().filter_map(|(path, _)| find(fields, path).ok()?);
        assigned.any(|it| it.slot == source.first + at)
    };
    let is_renumbered = |(_, columns, is_unique): &(&str, &[usize], bool)| {
        *is_unique
            && columns.iter().any(is_assigned)
            && is_bounded(&columns[0])
            && !columns.iter().all(|at| any(at, |it| it == Comparison::Eq))
    };
    let primary = &source.table.primary_key;
    let Some((_, columns, _)) = source.table.keys().find(is_renumbered) else { return Vec::new() };
    if columns != primary && primary.first().is_some_and(|at| *at != columns[0] && is_bounded(at)) {
        return Vec::new();
    }
    let field = |at: &usize| fields.iter().find(|it| it.slot == source.first + at);
    let key =
        |field: &Arc<Field>| SortKey { expr: Expr::Field(field.clone()), is_descending: false };
    columns.iter().map_while(field).map(key).collect()
}

/// Whether a condition compares a column with constants, in a way that passes a test. A list counts as a range.
fn compares(condition: &Expr, column: Slot, test: fn(Comparison) -> bool) -> bool {
    let is_bound =
        |own: &Expr, other: &Expr| own.as_slot() == Some(column) && other.slots().is_empty();
    match condition {
        Expr::And(parts) => parts.iter().any(|it| compares(it, column, test)),
        Expr::Compare(comparison, pair) => {
            test(*comparison) && (is_bound(&pair[0], &pair[1]) || is_bound(&pair[1], &pair[0]))
        }
        other => {
            test(Comparison::Ge) && listed_operand(other).and_then(Expr::as_slot) == Some(column)
        }
    }
}
