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
use crate::plan::{Expr, Field, Probes, Query, Slot, Subquery, Test, has_subquery};
use crate::syntax::ast::Comparison;

/// Maximum expected number of keys from several tables. Without its outer row, their join may be a product.
const JOINED_KEYS_MAX: f64 = 100_000.0;

/// Maximum number of outer columns that get keys for each outer row. Each takes a plan of its own.
const LINKS_MAX: usize = 3;

/// Returns the probes for `row IN` a subquery, of which `rows` is a copy, if an index leads to the values of its columns.
pub(super) fn probes(
    environment: &Environment<'_>,
    subquery: &Subquery,
    rows: Box<dyn Unplanned>,
    row: &[Expr],
) -> Option<Probes> {
    if row.iter().any(|it| it.is_volatile() || has_subquery(it)) {
        return None;
    }
    let (fields, operands) =
        (&subquery.query.fields, Vec::from_iter(row.iter().flat_map(Expr::slots)));
    let count_max = match subquery.outer.is_empty() {
        // Constants are looked up once.
        true if operands.is_empty() => usize::MAX,
        true => (subquery.estimate?.cost / LOOKUP) as usize,
        false if subquery.query.plan.begins_with_lookups() => return None,
        // Its rows would have to be read again for each outer row.
        false => usize::MAX,
    };
    let exists = |mut rows: Box<dyn Unplanned>, conditions: Vec<Expr>, read: &[Slot]| {
        let are_taken = conditions.into_iter().all(|it| rows.take(environment, it).is_none());
        let (plan, _) = are_taken.then(|| rows.plan_for(environment, Wanted::ANY_ONE))?;
        let is_cheap = read.is_empty() || plan.begins_with_lookups();
        let (query, outer) = (Query { plan, fields: Vec::new() }, [&subquery.outer, read].concat());
        is_cheap.then(|| Subquery { outer, ..Subquery::new(query, Test::Exists) })
    };
    let is_null = |field: &Arc<Field>| call("isnull", vec![Expr::Field(field.clone())]).ok();
    let may_be_equal = |(field, operand): (&Arc<Field>, &Expr)| match field.is_not_null {
        true => Some(equality(field, operand)),
        false => Some(Expr::Or(vec![equality(field, operand), is_null(field)?])),
    };
    let null = match &fields[..] {
        _ if fields.iter().all(|it| it.is_not_null) => None,
        [field] => Some(exists(rows.copy(environment)?, vec![is_null(field)?], &[])?),
        _ => {
            let conditions = fields.iter().zip(row).map(may_be_equal).collect::<Option<_>>()?;
            Some(exists(rows.copy(environment)?, conditions, &operands)?)
        }
    };
    let equalities = fields.iter().zip(row).map(|(field, operand)| equality(field, operand));
    let equal = exists(rows, equalities.collect(), &operands)?;
    Some(Probes { operands, equal, null, count_max })
}

fn equality(field: &Arc<Field>, operand: &Expr) -> Expr {
    Expr::Compare(Comparison::Eq, Box::new([Expr::Field(field.clone()), operand.clone()]))
}

/// Returns outer columns of a subquery over a join, each with a subquery for at least the values for which that has rows. These
/// keep the conditions on other outer tables, except the last one, which is uncorrelated. `row` is the left side of `IN`.
pub(super) fn keys(
    environment: &Environment<'_>,
    mut join: Join,
    subquery: &Subquery,
    row: &[Expr],
) -> Vec<(Slot, Arc<Subquery>)> {
    let (own, mut outer) = (join.slots(), subquery.outer.clone());
    // `IN` holds only if a row has the values of its operands.
    let is_plain = |(field, operand): &(&Arc<Field>, &Expr)| {
        own.contains(&field.slot) && (operand.as_slot().is_some() || is_given(operand))
    };
    let compared = subquery.query.fields.iter().zip(row).filter(is_plain);
    join.conditions.splice(..0, compared.map(|(field, operand)| equality(field, operand)));
    // A single operand has the subquery itself for its keys. Those of several tables each narrow the keys of the others.
    if is_of_several_tables(row) {
        outer.extend(row.iter().filter_map(Expr::as_slot));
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
    let others = links.iter().filter(|[_, other]| outer.contains(&other.slot));
    let mut keys: Vec<_> = others.take(LINKS_MAX).filter_map(for_outer_row).collect();
    if let Some([field, other]) = links.first() {
        keys.extend(values(environment, join, field, Vec::new()).map(|it| (other.slot, it)));
    }
    keys
}

/// Returns the outer column of a join's only correlated condition, if that equates it with one of its own.
pub(super) fn only_link(join: &Join) -> Option<Arc<Field>> {
    let own = join.slots();
    let mut correlated =
        join.conditions.iter().filter(|it| it.slots().iter().any(|slot| !own.contains(slot)));
    let [_, other] = linked(correlated.next()?, &own)?;
    correlated.next().is_none().then(|| other.clone())
}

fn is_of_several_tables(row: &[Expr]) -> bool {
    let mut tables = row.iter().filter_map(|it| match it {
        Expr::Field(field) => Some(&field.qualifier),
        _ => None,
    });
    tables.next().is_some_and(|first| tables.any(|it| it != first))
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
