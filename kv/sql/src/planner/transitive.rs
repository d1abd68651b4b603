//! Conditions that follow from the equalities of a join. With `a = b`, a range of `a` is one of `b`, so either table can come
//! first, for instance the one that has the wanted order. With `b = c` too, the table of `c` can follow that of `a`.

use super::access::is_given;
use super::equality::{both_ways, equated, equated_slots};
use super::join::{Join, Relation};
use crate::plan::{Expr, Slot};
use crate::syntax::ast::Comparison;

/// Maximum number of conditions of a join that are combined in pairs.
const CONDITIONS_MAX: usize = 64;

/// Maximum number of equal columns that are all equated in pairs. The orders of their tables grow exponentially.
const EQUAL_COLUMNS_MAX: usize = 6;

/// Returns the equalities that follow for the columns of its inner join.
pub(super) fn equalities(Join { relations, conditions }: &Join) -> Vec<Expr> {
    if relations.len() < 3 || conditions.len() > CONDITIONS_MAX {
        return Vec::new();
    }
    let inner = relations.iter().filter(|it| !matches!(it, Relation::Optional(_)));
    let slots: Vec<Slot> = inner.flat_map(Relation::slots).collect();
    let is_own = |it: &&Expr| it.as_slot().is_some_and(|slot| slots.contains(&slot));
    let mut classes: Vec<Vec<&Expr>> = Vec::new();
    for pair in conditions.iter().filter_map(equated).filter(|it| it.iter().all(is_own)) {
        let meets = |class: &mut Vec<&Expr>| {
            pair.iter().any(|it| class.iter().any(|other| it.as_slot() == other.as_slot()))
        };
        let mut class: Vec<&Expr> = classes.extract_if(.., meets).flatten().chain(pair).collect();
        class.sort_by_key(|it| it.as_slot());
        class.dedup_by_key(|it| it.as_slot());
        classes.push(class);
    }
    let known: Vec<_> = conditions.iter().filter_map(equated_slots).flat_map(both_ways).collect();
    let is_known =
        |a: &Expr, b: &Expr| known.iter().any(|it| it.map(Some) == [a, b].map(Expr::as_slot));
    let mut found = Vec::new();
    for class in classes.iter().filter(|it| it.len() <= EQUAL_COLUMNS_MAX) {
        for (at, a) in class.iter().enumerate() {
            let missing = class[..at].iter().filter(|b| !is_known(a, b));
            found.extend(
                missing.map(|b| Expr::Compare(Comparison::Eq, Box::new([*a, *b].map(Expr::clone)))),
            );
        }
    }
    found
}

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

/// Returns the comparison and the bound of a condition that limits a column on one side.
fn range_of<'e>(condition: &'e Expr, column: &Expr) -> Option<(Comparison, &'e Expr)> {
    let Expr::Compare(comparison, pair) = condition else { return None };
    let [own, bound] = &**pair;
    let is_range = !matches!(comparison, Comparison::Eq | Comparison::Ne);
    let is_alike = bound.ty().has_keys_of(&own.ty()) || bound.ty().is_moment();
    (is_range && own.as_slot() == column.as_slot() && is_given(bound) && is_alike)
        .then_some((*comparison, bound))
}
