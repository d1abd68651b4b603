//! The bounds of a scan over the columns of its key.

use super::column::{KeyColumn, is_given};
use crate::datum::Type;
use crate::plan::{Bounds, Expr, Scan, Slot};
use crate::planner::Environment;
use crate::syntax::ast::Comparison;

/// Maximum number of ranges that lists for several columns may multiply to.
const RANGES_MAX: usize = 4096;

/// Maximum number of conditions that are combined with each alternative of an `OR`.
const CONDITIONS_MAX: usize = 64;

/// Narrows a scan of a whole key by some conditions.
pub(super) fn bounded(environment: &Environment<'_>, mut scan: Scan, conditions: &[&Expr]) -> Scan {
    scan.bounds = of_columns(environment, &scan, conditions);
    if !scan.bounds.is_empty() && are_known(&scan.bounds) && conditions.len() <= CONDITIONS_MAX {
        let of_condition = |at| branches(environment, &scan, conditions, at);
        scan.branches = (0..conditions.len()).find_map(of_condition).unwrap_or_default();
    }
    scan
}

/// Returns bounds for as many columns of the key as possible.
fn of_columns(environment: &Environment<'_>, scan: &Scan, conditions: &[&Expr]) -> Vec<Bounds> {
    let (mut all, mut ranges) = (Vec::new(), 1);
    for at in scan.boundable_columns() {
        let column = KeyColumn::new(environment, &scan.source, at);
        let Some(bounds) = column.all(conditions.iter().copied()) else { break };
        let (is_last, count) = (bounds.singles().is_none(), range_count(&bounds));
        // The primary key at the end of an entry must not turn a scan that runs once into a lookup.
        let adds_lookup = all.len() >= scan.key_columns().len()
            && (bounds.has_subquery() || !bounds.is_constant() && are_known(&all));
        if adds_lookup || ranges > 1 && count > 1 && ranges * count > RANGES_MAX {
            break;
        }
        ranges *= count;
        all.push(bounds);
        if is_last {
            break;
        }
    }
    all
}

/// Returns bounds for each alternative of the condition at a position, if they select less than those of the scan.
fn branches(
    environment: &Environment<'_>,
    scan: &Scan,
    conditions: &[&Expr],
    at: usize,
) -> Option<Vec<Vec<Bounds>>> {
    let Expr::Or(_) = conditions[at] else { return None };
    let read = conditions[at].slots();
    let columns = scan.boundable_columns().filter(|it| read.contains(&(scan.source.first + it)));
    if columns.count() < 2 {
        return None;
    }
    let alternatives = alternatives(conditions[at]);
    let (mut branches, mut ranges, limit) = (Vec::new(), 0, RANGES_MAX.max(alternatives.len()));
    let pivot =
        scan.boundable_columns().nth(scan.bounds.len() - 1).map(|it| scan.source.first + it);
    let rest = pivot.and_then(|slot| Some((slot, other_sides(slot, conditions, &alternatives)?)));
    let divided = alternatives.into_iter().flat_map(|parts| match &rest {
        Some((slot, sides)) if parts.iter().all(|it| !it.slots().contains(slot)) => {
            sides.iter().map(|side| [&parts[..], &[side]].concat()).collect()
        }
        _ => vec![parts],
    });
    for parts in divided {
        let all = [&conditions[..at], &conditions[at + 1..], &parts].concat();
        let bounds = of_columns(environment, scan, &all);
        ranges += product(&bounds);
        if bounds.is_empty() || !are_known(&bounds) || ranges > limit {
            return None;
        }
        branches.push(bounds);
    }
    let is_deeper = branches.iter().any(|it| it.len() > scan.bounds.len());
    (is_deeper || ranges < product(&scan.bounds)).then_some(branches)
}

/// Handles the next page of `a >= x AND (a > x OR b > y)`. If one alternative is `a > x`, the others matter only where `a = x` or
/// `a < x`: it returns these two. The first lets them bound the next column, and the second turns out to be empty.
fn other_sides(
    column: Slot,
    conditions: &[&Expr],
    alternatives: &[Vec<&Expr>],
) -> Option<[Expr; 2]> {
    let is_own = |pair: &[Expr; 2]| pair[0].as_slot() == Some(column) && is_given(&pair[1]);
    // A null is on no side.
    conditions.iter().find(|it| matches!(it, Expr::Compare(_, pair) if is_own(pair)))?;
    alternatives.iter().find_map(|parts| match parts[..] {
        [Expr::Compare(strict @ (Comparison::Lt | Comparison::Gt), pair)]
            if is_own(pair) && is_comparable(pair) =>
        {
            Some([Comparison::Eq, strict.mirrored()].map(|it| Expr::Compare(it, pair.clone())))
        }
        _ => None,
    })
}

/// Whether a literal or a parameter has an order with every value of a column. A parameter that is null has a type of its own.
fn is_comparable([column, given]: &[Expr; 2]) -> bool {
    let (own, other) = (column.ty(), given.ty());
    other != Type::Null
        && given.as_constant().is_none_or(|it| !it.is_null())
        && (other.has_keys_of(&own)
            || own.is_number() && other.is_number()
            || own.is_moment() && other.is_moment())
}

/// Splits a condition at `OR`, and each `AND` at its first `OR`. Returns the conjuncts of each alternative.
fn alternatives(condition: &Expr) -> Vec<Vec<&Expr>> {
    match condition {
        Expr::Or(parts) => parts.iter().flat_map(alternatives).collect(),
        Expr::And(parts) => {
            let mut common: Vec<&Expr> = parts.iter().collect();
            let Some(at) = parts.iter().position(|it| matches!(it, Expr::Or(_))) else {
                return vec![common];
            };
            let inner = alternatives(common.remove(at));
            if inner.len().saturating_mul(common.len()) > RANGES_MAX {
                return vec![parts.iter().collect()];
            }
            inner.into_iter().map(|own| [&common[..], &own].concat()).collect()
        }
        other => vec![vec![other]],
    }
}

/// Whether bounds need neither another row nor a query.
pub(super) fn are_known(bounds: &[Bounds]) -> bool {
    bounds.iter().all(Bounds::is_known)
}

fn product(bounds: &[Bounds]) -> usize {
    bounds.iter().map(range_count).product()
}

/// Returns an upper bound of the number of ranges.
fn range_count(bounds: &Bounds) -> usize {
    match bounds {
        Bounds::All(parts) => 1 + parts.iter().map(|it| range_count(it) - 1).sum::<usize>(),
        Bounds::Any(parts) => parts.iter().map(range_count).sum(),
        Bounds::Except(excluded) => 1 + excluded.points().unwrap_or(0),
        Bounds::Among(..) => RANGES_MAX,
        _ => 1,
    }
}
