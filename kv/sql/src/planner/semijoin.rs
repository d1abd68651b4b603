//! The other direction of `IN` and `EXISTS`.
//!
//! As written, `IN` reads its subquery, and `EXISTS` makes a lookup for each outer row. Either is slow if the other side is
//! the small one. So `IN` also gets [`Probes`], and a correlated subquery the keys that can satisfy it, which may become the
//! bounds of the outer scan.

use std::sync::Arc;

use super::Environment;
use super::access::{Wanted, is_given};
use super::cost::LOOKUP;
use super::join::{Join, Unplanned};
use super::operand::call;
use super::selected::Selected;
use crate::plan::{Expr, Field, Probes, Query, Slot, Subquery, Test};
use crate::syntax::ast::Comparison;

/// Maximum expected number of keys from several tables. Without its outer row, their join may be a product.
const JOINED_KEYS_MAX: f64 = 100_000.0;

/// Maximum number of outer columns that get keys for each outer row. Each takes a plan of its own.
const LINKS_MAX: usize = 3;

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

/// Returns outer columns of a correlated subquery over a join, each with a subquery for at least the values for which that has
/// rows. These keep the conditions on other outer tables, except the last one, which is uncorrelated. `compared` is the column of
/// `IN` with its operand.
pub(super) fn keys(
    environment: &Environment<'_>,
    mut join: Join,
    outer: &[Slot],
    compared: Option<[&Expr; 2]>,
) -> Vec<(Slot, Arc<Subquery>)> {
    let own = join.slots();
    // `IN` holds only if a row has the value of its operand.
    let is_plain = |[column, operand]: &[&Expr; 2]| {
        column.as_slot().is_some_and(|it| own.contains(&it))
            && (operand.as_slot().is_some() || is_given(operand))
    };
    if let Some(pair) = compared.filter(is_plain) {
        join.conditions.insert(0, Expr::Compare(Comparison::Eq, Box::new(pair.map(Expr::clone))));
    }
    let is_correlated = |it: &mut Expr| it.slots().iter().any(|slot| !own.contains(slot));
    let correlated: Vec<Expr> = join.conditions.extract_if(.., is_correlated).collect();
    if outer.is_empty() || join.read_slots().iter().any(|it| outer.contains(it)) {
        return Vec::new();
    }
    let links: Vec<_> = correlated.iter().filter_map(|it| linked(it, &own)).collect();
    let for_outer_row = |[field, other]: &[&Arc<Field>; 2]| {
        let kept: Vec<&Expr> =
            correlated.iter().filter(|it| !reads_table_of(it, other, &own)).collect();
        let mut read: Vec<Slot> =
            kept.iter().flat_map(|it| it.slots()).filter(|it| !own.contains(it)).collect();
        read.sort_unstable();
        read.dedup();
        let is_affordable = !kept.is_empty()
            && environment.dependencies.afford(join.conditions.iter().chain(kept.iter().copied()));
        let mut join = is_affordable.then(|| join.copy(environment))??;
        join.conditions.extend(kept.into_iter().cloned());
        Some((other.slot, values(environment, join, field, read)?))
    };
    // The operand of `IN` has the subquery itself for its keys.
    let others = links.iter().filter(|[_, other]| outer.contains(&other.slot));
    let mut keys: Vec<_> = others.take(LINKS_MAX).filter_map(for_outer_row).collect();
    if let Some([field, other]) = links.first() {
        keys.extend(values(environment, join, field, Vec::new()).map(|it| (other.slot, it)));
    }
    keys
}

/// Plans the values of a column in the rows of a join that reads some outer slots.
fn values(
    environment: &Environment<'_>,
    join: Join,
    field: &Arc<Field>,
    outer: Vec<Slot>,
) -> Option<Arc<Subquery>> {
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
    let keys =
        Subquery::new(Query { plan, fields: vec![field.clone()] }, Test::Any(Comparison::Eq));
    Some(Arc::new(Subquery { outer, estimate: Some(estimate), ..keys }))
}

/// Returns the column of a join and the outer one that a condition equates.
fn linked<'e>(condition: &'e Expr, own: &[Slot]) -> Option<[&'e Arc<Field>; 2]> {
    let Expr::Compare(Comparison::Eq, pair) = condition else { return None };
    let [Expr::Field(a), Expr::Field(b)] = &**pair else { return None };
    let is_link = |[field, other]: &[&Arc<Field>; 2]| {
        own.contains(&field.slot) && !own.contains(&other.slot) && a.ty.has_keys_of(&b.ty)
    };
    [[a, b], [b, a]].into_iter().find(is_link)
}

/// Whether a condition reads an outer column, or another one under the same table name.
fn reads_table_of(condition: &Expr, column: &Field, own: &[Slot]) -> bool {
    let mut reads = condition.slots().contains(&column.slot);
    condition.walk(&mut |part| {
        reads |= matches!(part, Expr::Field(it) if it.qualifier == column.qualifier && !own.contains(&it.slot));
    });
    reads
}
