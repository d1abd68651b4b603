//! Conditions that follow from the equalities of a join. With `a = b`, a range of `a` is one of `b`, so either table can come
//! first, for instance the one that has the wanted order. With `b = c` too, the table of `c` can follow that of `a`.

use std::borrow::Borrow;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::access::{is_given, is_same_text};
use super::join::{Join, Relation};
use super::order::Set;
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

/// Drops the conditions for the next relation that say nothing new: `a = c` beside `a = b`, if `b = c` is among the conditions
/// that hold `before`. Each comes with the relations that it reads.
pub(super) fn drop_redundant<'e>(
    usable: &mut Vec<impl Borrow<(Set, Expr)>>,
    before: impl Iterator<Item = &'e Expr>,
) {
    let numbered = usable.iter().map(Borrow::borrow).enumerate();
    let mut pairs: Vec<_> =
        numbered.filter_map(|(at, (set, it))| Some((at, *set, equated_slots(it)?))).collect();
    if !(2..=CONDITIONS_MAX).contains(&pairs.len()) {
        return;
    }
    // The columns of a reference to a composite key stay together, since they are estimated together.
    let sets: Vec<Set> = pairs.iter().map(|it| it.1).collect();
    pairs.sort_by_key(|(_, set, _)| Reverse(sets.iter().filter(|it| *it == set).count()));
    let known: BTreeSet<_> = before.filter_map(equated_slots).flat_map(both_ways).collect();
    let (mut kept, mut is_kept) = (Vec::<[Slot; 2]>::new(), vec![true; usable.len()]);
    for (at, _, pair) in pairs {
        let follows =
            |[a, c]: [Slot; 2]| kept.iter().any(|&[own, b]| own == a && known.contains(&[b, c]));
        match both_ways(pair).into_iter().any(follows) {
            true => is_kept[at] = false,
            false => kept.extend(both_ways(pair)),
        }
    }
    let mut is_kept = is_kept.into_iter();
    usable.retain(|_| is_kept.next() == Some(true));
}

fn both_ways([a, b]: [Slot; 2]) -> [[Slot; 2]; 2] {
    [[a, b], [b, a]]
}

fn equated_slots(condition: &Expr) -> Option<[Slot; 2]> {
    let [a, b] = equated(condition)?;
    Some([a.as_slot()?, b.as_slot()?])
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

/// Returns two columns that a condition equates, if every comparison treats their equal values alike.
pub(super) fn equated(condition: &Expr) -> Option<[&Expr; 2]> {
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
