//! The other direction of `IN` and `EXISTS`.
//!
//! As written, `IN` reads its subquery, and `EXISTS` makes a lookup for each outer row. Either is slow if the other side is
//! the small one. So `IN` also gets [`Probes`], and a correlated subquery the keys that can satisfy it, which may become the
//! bounds of the outer scan.

use std::sync::Arc;

use super::Environment;
use super::access::Wanted;
use super::cost::LOOKUP;
use super::join::{Join, Unplanned};
use super::operand::call;
use super::selected::Selected;
use crate::plan::{Expr, Field, Probes, Query, Slot, Subquery, Test};
use crate::syntax::ast::Comparison;

/// Maximum expected number of keys from several tables. Without its outer row, their join may be a product.
const JOINED_KEYS_MAX: f64 = 100_000.0;

/// Returns the probes for `operand IN` a subquery, of which `rows` is a copy, if an index leads to the values of its column.
pub(super) fn probes(
    environment: &Environment<'_>,
    subquery: &Subquery,
    rows: Box<dyn Unplanned>,
    operand: &Expr,
) -> Option<Probes> {
    let (field, slot) = (&subquery.query.fields[0], operand.as_slot()?);
    let count_max = match subquery.outer.is_empty() {
        true => (subquery.estimate?.cost / LOOKUP) as usize,
        false if subquery.query.plan.begins_with_lookups() => return None,
        // Its rows would have to be read again for each outer row.
        false => usize::MAX,
    };
    let exists = |mut rows: Box<dyn Unplanned>, condition: Expr, outer: Vec<Slot>| {
        let (plan, _) =
            rows.take(condition).is_none().then(|| rows.plan_for(environment, Wanted::ANY_ONE))?;
        Some(Subquery { outer, ..Subquery::new(Query { plan, fields: Vec::new() }, Test::Exists) })
    };
    let column = Expr::Field(field.clone());
    let null = match field.is_not_null {
        true => None,
        false => {
            let condition = call("isnull", vec![column.clone()]).ok()?;
            Some(exists(rows.copy(environment)?, condition, subquery.outer.clone())?)
        }
    };
    let equality = Expr::Compare(Comparison::Eq, Box::new([column, operand.clone()]));
    let equal = exists(rows, equality, [&subquery.outer[..], &[slot]].concat())?;
    equal.query.plan.begins_with_lookups().then_some(Probes {
        operand: slot,
        equal,
        null,
        count_max,
    })
}

/// Returns an outer column of a correlated subquery over a join, and an uncorrelated subquery with at least the values for
/// which that has rows. `compared` is the column of `IN` with its operand.
pub(super) fn keys(
    environment: &Environment<'_>,
    mut join: Join,
    outer: &[Slot],
    compared: Option<[&Expr; 2]>,
) -> Option<(Slot, Arc<Subquery>)> {
    let own = join.slots();
    let is_correlated = |it: &mut Expr| it.slots().iter().any(|slot| outer.contains(slot));
    let correlated: Vec<Expr> = join.conditions.extract_if(.., is_correlated).collect();
    if outer.is_empty() || join.read_slots().iter().any(|it| outer.contains(it)) {
        return None;
    }
    let equated = correlated.iter().filter_map(|it| match it {
        Expr::Compare(Comparison::Eq, pair) => Some(pair.each_ref()),
        _ => None,
    });
    let (field, slot) = compared.into_iter().chain(equated).find_map(|it| linked(it, &own))?;
    let (estimate, plan) = match Selected::of(&join) {
        Some(selected) => {
            let selected = selected.distinct_by(environment, &[Expr::Field(field.clone())]);
            (selected.estimate(environment)?, selected.plan(environment))
        }
        None => {
            let estimate = join.estimate(environment).filter(|it| it.rows <= JOINED_KEYS_MAX)?;
            (estimate, join.plan(environment, Wanted::default(), false).0)
        }
    };
    let keys = Subquery::new(Query { plan, fields: vec![field] }, Test::Any(Comparison::Eq));
    Some((slot, Arc::new(Subquery { estimate: Some(estimate), ..keys })))
}

/// Returns the column of a join and the outer slot among two equal operands.
fn linked(pair: [&Expr; 2], own: &[Slot]) -> Option<(Arc<Field>, Slot)> {
    let [Expr::Field(a), Expr::Field(b)] = pair else { return None };
    let is_link = |(field, other): &(&Arc<Field>, &Arc<Field>)| {
        own.contains(&field.slot) && !own.contains(&other.slot) && a.ty.has_keys_of(&b.ty)
    };
    [(a, b), (b, a)].into_iter().find(is_link).map(|(field, other)| (field.clone(), other.slot))
}
