//! Conditions that follow from the equalities of a join: with `a = b`, a range of `a` is one of `b`. Either table can then
//! come first, for instance the one that has the wanted order.

use super::access::{is_given, is_same_text};
use super::join::{Join, Relation};
use crate::plan::{Expr, Slot};
use crate::syntax::ast::Comparison;

/// Maximum number of conditions of a join that are combined in pairs.
const CONDITIONS_MAX: usize = 64;

/// Returns the ranges that follow for columns of keys.
pub(super) fn ranges(Join { relations, conditions }: &Join) -> Vec<Expr> {
    let is_in_key = |slot: Slot| {
        relations.iter().any(|relation| {
            let Relation::Table(source) = relation else { return false };
            source.table.keys().any(|(_, key, _)| key.iter().any(|at| source.first + at == slot))
        })
    };
    let mut found = Vec::new();
    if relations.len() < 2 || conditions.len() > CONDITIONS_MAX {
        return found;
    }
    for [from, to] in conditions.iter().filter_map(equated).flat_map(|[a, b]| [[a, b], [b, a]]) {
        let has_range = conditions.iter().any(|it| range_of(it, to).is_some());
        if to.as_slot().is_some_and(is_in_key) && !has_range {
            let ranges = conditions.iter().filter_map(|it| range_of(it, from));
            found.extend(ranges.map(|(comparison, bound)| {
                Expr::Compare(comparison, Box::new([to.clone(), bound.clone()]))
            }));
        }
    }
    found
}

/// Returns two columns that a condition equates, if every comparison treats their equal values alike.
fn equated(condition: &Expr) -> Option<[&Expr; 2]> {
    let Expr::Compare(Comparison::Eq, pair) = condition else { return None };
    let [a, b] = pair.each_ref().map(|it| it.ty().widened());
    let is_alike =
        (a.is_integer() && b.is_integer()) || (a.is_moment() && a == b) || is_same_text(&a, &b);
    (is_alike && pair.iter().all(|it| it.as_slot().is_some())).then(|| pair.each_ref())
}

/// Returns the comparison and the bound of a condition that limits a column on one side.
fn range_of<'e>(condition: &'e Expr, column: &Expr) -> Option<(Comparison, &'e Expr)> {
    let Expr::Compare(comparison, pair) = condition else { return None };
    let [own, bound] = &**pair;
    let is_range = !matches!(comparison, Comparison::Eq | Comparison::Ne);
    let is_alike = bound.ty().has_keys_of(&own.ty()) || bound.ty().is_moment();
    (is_range && own.as_slot() == column.as_slot() && is_given(bound) && is_alike)
        .then_some((*comparison, bound))
}
