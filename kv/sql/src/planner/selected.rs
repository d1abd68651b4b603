//! The rows of one table that a subquery or a hash table reads: [`Selected`].

use super::Environment;
use super::access::{self, Wanted};
use super::cost::{Estimator, RETURNED_ROW};
use super::join::{Join, Relation};
use crate::plan::{Estimate, Expr, Operator, Plan, Slot, TableRef};

/// The number of rows for each value from which the stores drop the repeated ones.
const REPEATS_MIN: f64 = 2.0;

/// The rows of a table that satisfy some conditions.
pub(super) struct Selected {
    pub(super) table: TableRef,
    pub(super) conditions: Vec<Expr>,
    /// Columns for whose values one row is enough; none if all rows are needed.
    pub(super) distinct: Vec<Slot>,
}

impl Selected {
    pub(super) fn all(table: &TableRef) -> Selected {
        Selected { table: table.clone(), conditions: Vec::new(), distinct: Vec::new() }
    }

    /// Returns `None` unless a join has exactly one table.
    pub(super) fn of(Join { relations, conditions }: &Join) -> Option<Selected> {
        let [Relation::Table(table)] = &relations[..] else { return None };
        Some(Selected { conditions: conditions.clone(), ..Selected::all(table) })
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
        let table = TableRef { uses: None, ..self.table.clone() };
        let join = Join { conditions: self.conditions.clone(), ..Relation::Table(table).into() };
        self.without_repeats(join.plan(environment, Wanted::default(), false).0)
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
}
