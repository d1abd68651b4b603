//! Conditions that follow from an `OR` over several tables, which itself can only be checked once all of them are joined.
//!
//! ```text
//!  a.id = b.id AND a.x = 1 AND b.y = 2  OR  a.id = b.id AND a.x = 3 AND b.y = 4
//!
//!  a.id = b.id                                  a key of the join
//!  a.x = 1 OR a.x = 3     b.y = 2 OR b.y = 4    a filter for each table
//! ```

use crate::plan::{Expr, Slot, cannot_fail};
use crate::syntax::ast::Comparison;

/// Maximum number of nodes of an `OR` that is examined.
const NODES_MAX: usize = 1024;

/// Splits a condition into the equalities of columns that all its branches have, and the rest.
pub(super) fn factored(condition: Expr) -> Vec<Expr> {
    let Some(branches) = branches_of(&condition) else { return vec![condition] };
    let is_common = |part: &&Expr| {
        let own = equated(part);
        own.is_some() && branches.iter().all(|it| parts_of(it).iter().any(|it| equated(it) == own))
    };
    let common: Vec<Expr> = parts_of(&branches[0]).iter().filter(is_common).cloned().collect();
    if common.is_empty() {
        return vec![condition];
    }
    let rest_of = |branch| all_of(parts_of(branch).iter().filter(|it| !is_common(it)).cloned());
    // A branch of which nothing remains is true.
    let rest = branches.iter().map(rest_of).collect::<Option<_>>();
    common.into_iter().chain(rest.map(any_of)).collect()
}

/// Returns the conditions that follow from those of a join for single relations, given the slots of each.
pub(super) fn filters(
    conditions: &[Expr],
    owners: impl Iterator<Item = Vec<Slot>> + Clone,
) -> Vec<Expr> {
    let mut found = Vec::new();
    for condition in conditions.iter().filter(|it| branches_of(it).is_some()) {
        let read = condition.slots();
        let partial = owners.clone().filter(|own| !read.iter().all(|it| own.contains(it)));
        found.extend(partial.filter_map(|own| restricted(condition, &own)));
    }
    found
}

/// Returns a condition on some slots that holds whenever the given one does.
fn restricted(condition: &Expr, own: &[Slot]) -> Option<Expr> {
    match condition {
        Expr::And(parts) => all_of(parts.iter().filter_map(|it| restricted(it, own))),
        Expr::Or(parts) => {
            parts.iter().map(|it| restricted(it, own)).collect::<Option<_>>().map(any_of)
        }
        test => {
            let slots = test.slots();
            let is_own = !slots.is_empty() && slots.iter().all(|it| own.contains(it));
            (is_own && cannot_fail(test)).then(|| test.clone())
        }
    }
}

fn branches_of(condition: &Expr) -> Option<&[Expr]> {
    let Expr::Or(branches) = condition else { return None };
    let mut nodes = 0;
    condition.walk(&mut |_| nodes += 1);
    (nodes <= NODES_MAX && !condition.is_volatile()).then_some(branches)
}

fn parts_of(branch: &Expr) -> &[Expr] {
    if let Expr::And(parts) = branch { parts } else { std::slice::from_ref(branch) }
}

fn all_of(parts: impl Iterator<Item = Expr>) -> Option<Expr> {
    let mut parts: Vec<Expr> = parts.collect();
    if parts.len() > 1 { Some(Expr::And(parts)) } else { parts.pop() }
}

fn any_of(branches: Vec<Expr>) -> Expr {
    let flat = |branch| if let Expr::Or(inner) = branch { inner } else { vec![branch] };
    Expr::Or(branches.into_iter().flat_map(flat).collect())
}

/// Returns the slots of two columns that a condition equates, the lower one first.
pub(super) fn equated(condition: &Expr) -> Option<(Slot, Slot)> {
    let Expr::Compare(Comparison::Eq, pair) = condition else { return None };
    pair[0].as_slot().zip(pair[1].as_slot()).map(|(a, b)| (a.min(b), a.max(b)))
}
