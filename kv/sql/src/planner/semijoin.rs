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
use crate::plan::{
    Estimate, Expr, Field, Operator, Plan, Probes, Query, Slot, Subquery, TableRef, Test,
};
use crate::syntax::ast::Comparison;

/// The number of rows for each value from which the stores drop the repeated ones.
const REPEATS_MIN: f64 = 2.0;

/// The rows of one table that satisfy some conditions, from which a subquery or a hash table takes its own.
pub(super) struct Selected {
    pub(super) table: TableRef,
    pub(super) conditions: Vec<Expr>,
    /// Whether the subquery has all of them.
    pub(super) is_whole: bool,
    /// Columns for whose values one row is enough; none if all rows are needed.
    pub(super) distinct: Vec<Slot>,
}

impl Selected {
    pub(super) fn all(table: &TableRef) -> Selected {
        Selected {
            table: table.clone(),
            conditions: Vec::new(),
            is_whole: true,
            distinct: Vec::new(),
        }
    }

    /// Keeps one row for each value of some keys, if they are columns whose values often repeat.
    pub(super) fn distinct_by(mut self, environment: &Environment<'_>, keys: &[Expr]) -> Selected {
        let column = |it: &Expr| it.as_slot().filter(|it| self.table.columns().contains(it));
        let slots: Vec<Slot> = keys.iter().map(column).collect::<Option<_>>().unwrap_or_default();
        if !slots.is_empty()
            && let Some(estimator) = Estimator::of(environment, &self.table)
            && REPEATS_MIN * self.values(&estimator, &slots) <= self.rows(&estimator)
        {
            self.distinct = slots;
        }
        self
    }

    pub(super) fn is_uncorrelated(&self) -> bool {
        self.conditions.iter().flat_map(Expr::slots).all(|it| self.table.columns().contains(&it))
    }

    /// Drops the rows of a plan for its table that it does not need.
    pub(super) fn without_repeats(&self, plan: Plan) -> Plan {
        if self.distinct.is_empty() {
            return plan;
        }
        let kept = Relation::Table(self.table.clone()).slots();
        plan.then(Operator::Distinct { slots: self.distinct.clone(), kept })
    }

    /// Returns `None` if the table has no statistics.
    pub(super) fn estimate(&self, environment: &Environment<'_>) -> Option<Estimate> {
        let estimator = Estimator::of(environment, &self.table)?;
        let conditions: Vec<&Expr> = self.conditions.iter().collect();
        let (scan, _) = access::choose(environment, &self.table, &conditions, Wanted::default());
        let rows = match &self.distinct[..] {
            [] => self.rows(&estimator),
            slots => self.values(&estimator, slots),
        };
        Some(Estimate { rows, cost: estimator.cost(&scan, false, || 1.0) + RETURNED_ROW * rows })
    }

    pub(super) fn plan(&self, environment: &Environment<'_>) -> Plan {
        self.without_repeats(self.join().plan(environment, Wanted::default(), false).0)
    }

    /// Estimates the number of rows that satisfy its conditions.
    fn rows(&self, estimator: &Estimator<'_>) -> f64 {
        let conditions: Vec<&Expr> = self.conditions.iter().collect();
        estimator.rows() * access::share_of(estimator, &self.table, &conditions)
    }

    /// Estimates the number of combinations of values in some columns of the table.
    fn values(&self, estimator: &Estimator<'_>, slots: &[Slot]) -> f64 {
        slots.iter().map(|slot| estimator.distinct(slot - self.table.first)).product()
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
        let local = local.distinct_by(environment, &[Expr::Field(field.clone())]);
        let (estimate, plan) = (Some(local.estimate(environment)?), local.plan(environment));
        let keys = Subquery::new(Query { plan, fields: vec![field] }, Test::Any(Comparison::Eq));
        Some((slot, Arc::new(Subquery { estimate, ..keys })))
    }

    /// Plans whether one of the rows satisfies a further condition, which reads some `outer` slots.
    fn exists(&self, environment: &Environment<'_>, condition: Expr, outer: Vec<Slot>) -> Subquery {
        let mut join = self.join();
        join.conditions.insert(0, condition);
        let (plan, _) = join.plan(environment, Wanted::ANY_ONE, false);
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
