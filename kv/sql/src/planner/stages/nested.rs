//! A `SELECT` within another query, whose conditions, order and limit reach into it.

use super::Stages;
use crate::datum::Type;
use crate::plan::{Estimate, Expr, Plan, Slot, SortKey, slots_of};
use crate::planner::access::{Wanted, is_same_text};
use crate::planner::join::{First, Join, Unplanned};
use crate::planner::selected::Selected;
use crate::planner::{Environment, folding};

/// The share of groups that are assumed to pass `HAVING`, which mostly looks for unusual ones.
const HAVING_SHARE: f64 = 0.01;

impl Stages {
    /// Returns a copy of its join, if each of its rows comes from one of that.
    pub(in crate::planner) fn necessary_join(&self, environment: &Environment<'_>) -> Option<Join> {
        let is_plain = !self.is_grouped || !self.group.is_empty() && self.rollup.is_none();
        (is_plain && self.locked.is_none() && !self.is_volatile())
            .then(|| self.join.copy(environment))?
    }

    /// Returns whether its rows pass a condition, if that reads only constant columns, such as the label of a side of `UNION`.
    /// The plan is then made for the values of the condition's parameters.
    fn constant_truth(&self, environment: &Environment<'_>, condition: &Expr) -> Option<bool> {
        let inlined = condition.rewrite(&mut |leaf| match leaf {
            Expr::Parameter(..) => Some(leaf.clone()),
            _ => self.with_constants(leaf),
        })?;
        let fixed = inlined.rewrite(&mut |leaf| {
            let Expr::Parameter(at, ty) = leaf else { return None };
            Some(Expr::Constant(environment.fixed_parameter(*at)?.with_collation(ty.collation())))
        })?;
        folding::value(&fixed).map(|it| it.truth() == Some(true))
    }

    /// Returns an expression with the values of its columns, if all of those are constants.
    fn with_constants(&self, expr: &Expr) -> Option<Expr> {
        expr.rewrite(&mut |leaf| {
            let (_, value) = self.computed.iter().find(|it| leaf.as_slot() == Some(it.0))?;
            folding::is_constant(value).then(|| value.clone())
        })
    }

    /// Whether leaving out the rows of the join that fail a condition on some slots changes no other row of the result.
    pub(super) fn commutes_with(&self, condition: &Expr, slots: &[Slot]) -> bool {
        let own = self.join.slots();
        let are_among = |keys: &[Expr]| {
            slots.iter().all(|slot| keys.iter().any(|it| it.as_slot() == Some(*slot)))
        };
        let is_combined = self.is_grouped || self.is_distinct || !self.windows.is_empty();
        !slots.is_empty()
            && slots.iter().all(|it| own.contains(it))
            && (!self.is_grouped || self.rollup.is_none() && are_among(&self.group))
            && self.windows.iter().all(|it| are_among(&it.partition))
            && (!is_combined || treats_equal_values_alike(condition))
    }
}

impl Unplanned for Stages {
    fn take(&mut self, environment: &Environment<'_>, condition: Expr) -> Option<Expr> {
        // Any other slots are those of an outer row.
        let mut slots = condition.slots();
        slots.retain(|slot| self.outputs.iter().any(|it| it.slot == *slot));
        if self.slice.count.is_some()
            || self.locked.is_some()
            || self.is_volatile()
            || condition.is_volatile()
        {
            return Some(condition);
        }
        match self.constant_truth(environment, &condition) {
            Some(true) => {}
            // Without `GROUP BY`, aggregates have a row even if the join has none.
            Some(false) if !self.is_grouped || !self.group.is_empty() => {
                self.join.conditions.push(Expr::Boolean(false));
            }
            _ if self.commutes_with(&condition, &slots) => self.join.conditions.push(condition),
            _ => return Some(condition),
        }
        None
    }

    fn copy(&self, environment: &Environment<'_>) -> Option<Box<dyn Unplanned>> {
        let is_stable = self.locked.is_none() && !self.is_volatile();
        if !is_stable || !environment.dependencies.afford(self.exprs().chain(&self.join.conditions))
        {
            return None;
        }
        Some(Box::new(Stages {
            join: self.join.copy(environment)?,
            early: self.early.clone(),
            group: self.group.clone(),
            rollup: self.rollup.clone(),
            aggregates: self.aggregates.clone(),
            having: self.having.clone(),
            windows: self.windows.clone(),
            computed: self.computed.clone(),
            outputs: self.outputs.clone(),
            order: self.order.clone(),
            locked: self.locked.clone(),
            ..*self
        }))
    }

    fn estimate(&self, environment: &Environment<'_>) -> Option<Estimate> {
        if self.slice.count.is_some() || !environment.dependencies.afford(&self.join.conditions) {
            return None;
        }
        let Estimate { rows, cost } = match Selected::of(&self.join) {
            _ if self.join.is_empty() => Estimate { rows: 0.0, cost: 0.0 },
            Some(selected) => {
                let shown = self.outputs.iter().filter(|_| self.is_distinct && !self.is_grouped);
                let keys = self.group.iter().cloned().chain(shown.cloned().map(Expr::Field));
                selected
                    .distinct_by(environment, &keys.collect::<Vec<_>>())
                    .estimate(environment)?
            }
            None => self.join.estimate(environment)?,
        };
        let rows = match () {
            _ if self.is_grouped && self.group.is_empty() => 1.0,
            _ if self.having.is_empty() => rows,
            _ => HAVING_SHARE * rows,
        };
        Some(Estimate { rows, cost })
    }

    fn keep_first(&mut self, First { order, count, is_distinct }: First<'_>) {
        if self.slice.count.is_some() || self.locked.is_some() || self.is_volatile() {
            return;
        }
        // A label among the keys would hide the order of an index.
        let varying = order.iter().filter(|it| self.with_constants(&it.expr).is_none());
        self.order = varying.chain(&self.order).cloned().collect();
        self.slice.count = Some(count);
        self.is_distinct |= is_distinct;
    }

    fn keep_columns(&mut self, read: &[Slot]) {
        if self.is_distinct || self.is_volatile() {
            return;
        }
        self.outputs.retain(|it| read.contains(&it.slot));
        let sorted = self.order.iter().flat_map(|it| it.expr.slots());
        let needed: Vec<Slot> = sorted.chain(slots_of(&self.outputs)).collect();
        self.computed.retain(|it| needed.contains(&it.0));
    }

    fn plan_for(
        mut self: Box<Self>,
        environment: &Environment<'_>,
        wanted: Wanted<'_>,
    ) -> (Plan, bool) {
        let (kept, is_sorted) = (self.join.slots(), !wanted.order.is_empty());
        let is_own = |it: &SortKey| it.expr.as_slot().is_some_and(|slot| kept.contains(&slot));
        let can_sort = self.order.is_empty() && wanted.order.iter().all(is_own);
        if self.slice.count.is_some() || self.locked.is_some() || is_sorted && !can_sort {
            return (self.plan(environment), !is_sorted);
        }
        self.order.extend_from_slice(wanted.order);
        let input = self.input(environment, wanted);
        // If no key has the wanted order, the consumer sorts.
        let is_ordered = !is_sorted || std::mem::take(&mut self.order).is_empty();
        (self.above(environment, input, kept).plan, is_ordered)
    }

    fn ignore_order(&mut self) {
        if self.slice.count.is_none() && self.locked.is_none() && !self.is_volatile() {
            self.order.clear();
        }
    }

    fn plan(self: Box<Self>, environment: &Environment<'_>) -> Plan {
        Stages::plan(*self, environment).plan
    }
}

/// Whether a condition has one result for all rows of a group. Equal text may be spelled differently, which only a
/// comparison under its own collation ignores.
pub(in crate::planner) fn treats_equal_values_alike(condition: &Expr) -> bool {
    let is_beside_its_kind = |text: &Expr, other: &Expr| {
        text.as_slot().is_some()
            && (other.slots().is_empty() || other.as_slot().is_some())
            && is_same_text(&text.ty(), &other.ty())
    };
    match condition {
        Expr::Field(field) => !matches!(
            field.ty.widened(),
            Type::Text(..) | Type::Json | Type::Double | Type::Decimal(..)
        ),
        Expr::Call(function, operand, _) if function.name() == "isnull" => {
            operand[0].as_slot().is_some() || treats_equal_values_alike(&operand[0])
        }
        Expr::Subquery(subquery, _) if !subquery.outer.is_empty() => false,
        Expr::Compare(_, pair)
            if is_beside_its_kind(&pair[0], &pair[1]) || is_beside_its_kind(&pair[1], &pair[0]) =>
        {
            true
        }
        Expr::In(text, values)
            if values.iter().all(|it| is_beside_its_kind(text, &Expr::Constant(it.clone()))) =>
        {
            true
        }
        _ => condition.children().iter().all(treats_equal_values_alike),
    }
}
