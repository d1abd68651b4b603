//! `RAND()` and the like where the plan would evaluate an expression several times. Its value is kept in a slot instead.

use std::sync::Arc;

use super::Planner;
use super::collation::strength;
use super::scope::{Clause, find, ordinal};
use crate::error::Result;
use crate::plan::{Expr, Operator, Plan, Query, Slot, Subquery, Test};
use crate::syntax::ast;

/// Slots, each with the expression that fills it.
type Cells = Vec<(Slot, Expr)>;

impl Planner<'_> {
    /// Plans an expression that compares a row several times, such as `BETWEEN`. If the row is volatile, the result is a
    /// subquery that evaluates it first.
    pub(super) fn with_operand(
        &mut self,
        operand: &ast::Expr,
        plan: impl FnOnce(&mut Self, Vec<Expr>) -> Result<Expr>,
    ) -> Result<Expr> {
        let (mut row, mut kept) = (self.row(operand)?, Vec::new());
        row.iter_mut().filter(|it| it.is_volatile()).for_each(|it| kept.push(self.keep(it)));
        let mut body = plan(self, row)?;
        if kept.is_empty() {
            return Ok(body);
        }
        let mut outer: Vec<Slot> = kept.iter().flat_map(|it| it.1.slots()).collect();
        outer.extend(body.slots().into_iter().filter(|slot| kept.iter().all(|it| it.0 != *slot)));
        let is_condition = body.is_condition();
        let result = vec![self.keep(&mut body)];
        let Expr::Field(field) = body else { unreachable!("it is kept") };
        let plan = Plan::unit().then(Operator::Project(kept)).then(Operator::Project(result));
        let subquery = Subquery::new(Query { plan, fields: vec![field] }, Test::Scalar);
        let value =
            Expr::Subquery(Arc::new(Subquery { outer, is_volatile: true, ..subquery }), Vec::new());
        Ok(if is_condition { Expr::And(vec![value]) } else { value })
    }

    /// Replaces the volatile items of the select list that are keys of `GROUP BY` by slots, which are filled before grouping.
    /// Returns those slots, and for each key its item, if that is one of them.
    pub(super) fn keep_grouped_items(
        &mut self,
        select: &ast::Select,
        items: &mut [(String, Expr)],
    ) -> Result<(Cells, Vec<Option<Expr>>)> {
        let (mut kept, mut keys) = (Cells::new(), Vec::new());
        for key in &select.group {
            let scope = self.enter(Clause::Row);
            let name = select.items.iter().find_map(|item| match item {
                ast::Item::Named(expr, name, _) if expr == key => Some(std::slice::from_ref(name)),
                _ => None,
            });
            let at = match key {
                ast::Expr::Column(path) if matches!(find(&scope.fields, path), Ok(Some(_))) => None,
                ast::Expr::Column(path) => scope.item(path).unwrap_or_default(),
                _ => ordinal(key, items.len())?.or_else(|| scope.item(name?).ok()?),
            };
            // A rollup has slots for its keys anyway.
            let item = at.filter(|_| !select.has_rollup).map(|at| &mut items[at].1);
            keys.push(item.and_then(|item| {
                if item.is_volatile() && !self.enter(Clause::Row).needs_all_rows(item) {
                    kept.push(self.keep(item));
                }
                kept.iter().any(|it| item.as_slot() == Some(it.0)).then(|| item.clone())
            }));
        }
        Ok((kept, keys))
    }

    /// Replaces an expression by a new slot. Returns that slot with the expression.
    fn keep(&mut self, expr: &mut Expr) -> (Slot, Expr) {
        let field = self.field(&expr.to_string(), (expr.ty(), strength(expr)));
        (field.slot, std::mem::replace(expr, Expr::Field(field)))
    }
}
