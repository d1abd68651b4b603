//! The other direction of `IN` and `EXISTS` over one table.
//!
//! As written, `IN` reads its subquery once, and `EXISTS` makes a lookup for each outer row. Either is slow if the other
//! side is the small one. So `IN` also gets [`Probes`] for its first rows, and `EXISTS` the keys that can satisfy it,
//! which may become the bounds of the outer scan.

use std::sync::Arc;

use super::Environment;
use super::access::{self, Wanted};
use super::cost::{Estimator, LOOKUP, RETURNED_ROW};
use super::join::{Join, Relation};
use super::operand::call;
use crate::plan::{Estimate, Expr, Field, Probes, Query, Slot, Subquery, TableRef, Test};
use crate::syntax::ast::Comparison;

/// The rows of one table that satisfy some conditions, from which a subquery takes its own.
pub(super) struct Selected {
    pub(super) table: TableRef,
    pub(super) conditions: Vec<Expr>,
    /// Whether the subquery has all of them.
    pub(super) is_whole: bool,
}

impl Selected {
    /// Returns `None` if the table has no statistics.
    pub(super) fn estimate(&self, environment: &Environment<'_>) -> Option<Estimate> {
        let estimator = Estimator::of(environment, &self.table)?;
        let conditions: Vec<&Expr> = self.conditions.iter().collect();
        let (scan, _) = access::choose(environment, &self.table, &conditions, Wanted::default());
        let rows = estimator.rows() * access::share_of(&estimator, &self.table, &conditions);
        Some(Estimate { rows, cost: estimator.cost(&scan, false, || 1.0) + RETURNED_ROW * rows })
    }

    /// Returns the probes for `operand IN` an uncorrelated subquery, if an index leads to the values of its column.
    pub(super) fn probes(
        &self,
        environment: &Environment<'_>,
        subquery: &Subquery,
        operand: &Expr,
    ) -> Option<Probes> {
        let (field, slot) = (&subquery.query.fields[0], operand.as_slot()?);
        if !self.table.columns().contains(&field.slot) || !operand.ty().has_keys_of(&field.ty) {
            return None;
        }
        let column = Expr::Field(field.clone());
        let equality = Expr::Compare(Comparison::Eq, Box::new([column.clone(), operand.clone()]));
        let equal = self.exists(environment, equality, vec![slot]);
        let null = match field.is_not_null {
            true => None,
            false => Some(self.exists(environment, call("isnull", vec![column]).ok()?, Vec::new())),
        };
        let count_max = (subquery.estimate?.cost / LOOKUP) as usize;
        (!equal.query.plan.lookups().is_empty()).then_some(Probes { equal, null, count_max })
    }

    /// Returns an outer column of `EXISTS`, and an uncorrelated subquery with at least the values for which it holds.
    pub(super) fn keys(
        self,
        environment: &Environment<'_>,
        outer: &[Slot],
    ) -> Option<(Slot, Arc<Subquery>)> {
        let is_local = |it: &Expr| !it.slots().iter().any(|slot| outer.contains(slot));
        let (conditions, correlated): (Vec<_>, Vec<_>) =
            self.conditions.into_iter().partition(is_local);
        let (field, slot) = correlated.iter().find_map(|it| linked(it, &self.table, outer))?;
        let local = Selected { conditions, ..self };
        let estimate = Some(local.estimate(environment)?);
        let (plan, _) = local.join().plan(environment, Wanted::default(), false);
        let keys = Subquery::new(Query { plan, fields: vec![field] }, Test::Any(Comparison::Eq));
        Some((slot, Arc::new(Subquery { estimate, ..keys })))
    }

    /// Plans whether one of the rows satisfies a further condition, which reads some `outer` slots.
    fn exists(&self, environment: &Environment<'_>, condition: Expr, outer: Vec<Slot>) -> Subquery {
        let mut join = self.join();
        join.conditions.insert(0, condition);
        let (plan, _) = join.plan(environment, Wanted { order: &[], limit: Some(1) }, false);
        Subquery { outer, ..Subquery::new(Query { plan, fields: Vec::new() }, Test::Exists) }
    }

    fn join(&self) -> Join {
        let table = TableRef { uses: None, ..self.table.clone() };
        Join { relations: vec![Relation::Table(table)], conditions: self.conditions.clone() }
    }
}

/// Returns the column of a table and the outer slot that a condition equates.
fn linked(condition: &Expr, table: &TableRef, outer: &[Slot]) -> Option<(Arc<Field>, Slot)> {
    let Expr::Compare(Comparison::Eq, pair) = condition else { return None };
    let [Expr::Field(a), Expr::Field(b)] = &**pair else { return None };
    let is_link = |(own, other): &(&Arc<Field>, &Arc<Field>)| {
        table.columns().contains(&own.slot)
            && outer.contains(&other.slot)
            && a.ty.has_keys_of(&b.ty)
    };
    [(a, b), (b, a)].into_iter().find(is_link).map(|(own, other)| (own.clone(), other.slot))
}
