//! Equalities of two columns, and those among them that others imply.

use std::borrow::Borrow;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::access::is_same_text;
use crate::plan::{Expr, Slot};
use crate::syntax::ast::Comparison;

/// Maximum number of equalities that are compared in pairs.
const EQUALITIES_MAX: usize = 64;

/// Drops the conditions for the next relation that say nothing new: `a = c` beside `a = b`, if `b = c` is among the pairs of
/// slots that were equated `before`. Each condition comes with the relations that it reads.
pub(super) fn drop_redundant<Set: Copy + Eq>(
    usable: &mut Vec<impl Borrow<(Set, Expr)>>,
    before: impl Iterator<Item = [Slot; 2]>,
) {
    let numbered = usable.iter().map(Borrow::borrow).enumerate();
    let mut pairs: Vec<_> =
        numbered.filter_map(|(at, (set, it))| Some((at, *set, equated_slots(it)?))).collect();
    if !(2..=EQUALITIES_MAX).contains(&pairs.len()) {
        return;
    }
    // The columns of a reference to a composite key stay together, since they are estimated together.
    let sets: Vec<Set> = pairs.iter().map(|it| it.1).collect();
    pairs.sort_by_key(|(_, set, _)| Reverse(sets.iter().filter(|it| *it == set).count()));
    let known: BTreeSet<_> = before.flat_map(both_ways).collect();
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

pub(super) fn both_ways([a, b]: [Slot; 2]) -> [[Slot; 2]; 2] {
    [[a, b], [b, a]]
}

pub(super) fn equated_slots(condition: &Expr) -> Option<[Slot; 2]> {
    let [a, b] = equated(condition)?;
    Some([a.as_slot()?, b.as_slot()?])
}

/// Returns two columns that a condition equates, if every comparison treats their equal values alike.
pub(super) fn equated(condition: &Expr) -> Option<[&Expr; 2]> {
    let Expr::Compare(Comparison::Eq, pair) = condition else { return None };
    let [a, b] = pair.each_ref().map(|it| it.ty().widened());
    let is_alike =
        (a.is_integer() && b.is_integer()) || (a.is_moment() && a == b) || is_same_text(&a, &b);
    (is_alike && pair.iter().all(|it| it.as_slot().is_some())).then(|| pair.each_ref())
}
