//! Indexes on expressions. Each such expression is a hidden generated column, which a condition can read in its place.

use std::ptr;

use super::Planner;
use super::source::table_fields;
use crate::plan::{Expr, TableRef};

impl Planner<'_> {
    /// Makes conditions on the rows of a table read its hidden columns.
    pub(super) fn use_indexed_expressions(&mut self, source: &TableRef, conditions: &mut [Expr]) {
        for (expr, column) in self.indexed_expressions(source) {
            conditions.iter_mut().for_each(|it| self.replace(it, &expr, &column));
        }
    }

    /// Returns each expression that a table has an index on, and the column with its values.
    fn indexed_expressions(&mut self, source: &TableRef) -> Vec<(Expr, Expr)> {
        let columns = source.table.columns.iter().enumerate();
        let hidden = columns.filter_map(|(at, column)| {
            let generated = column.generated.as_ref().filter(|it| it.is_hidden)?;
            let expr = self.generated(source, generated).ok()?;
            (expr.ty().widened() == column.ty && !expr.children().is_empty())
                .then(|| (expr, Expr::Field(table_fields(source).swap_remove(at))))
        });
        hidden.collect()
    }

    /// Replaces an expression wherever a condition tests it.
    fn replace(&self, condition: &mut Expr, expr: &Expr, column: &Expr) {
        let is_test = condition.is_condition();
        let operands = match condition {
            Expr::And(parts) | Expr::Or(parts) => &mut parts[..],
            Expr::Call(_, arguments, _) if is_test => &mut arguments[..],
            Expr::Compare(_, pair) => &mut pair[..],
            Expr::In(operand, _) => std::slice::from_mut(&mut **operand),
            _ => return,
        };
        for operand in operands {
            if self.is_same(operand, expr) {
                *operand = column.clone();
            } else {
                self.replace(operand, expr, column);
            }
        }
    }

    /// Whether an expression of the statement computes the same as one of the catalog.
    fn is_same(&self, own: &Expr, stored: &Expr) -> bool {
        let is_alike = match (own, stored) {
            (Expr::Constant(a), Expr::Constant(b)) => a == b,
            (Expr::Parameter(at, _), Expr::Constant(value)) => {
                self.environment.fixed_parameter(*at).as_ref() == Some(value)
            }
            (Expr::Boolean(a), Expr::Boolean(b)) => a == b,
            (Expr::Field(a), Expr::Field(b)) => a.slot == b.slot,
            (Expr::Compare(a, _), Expr::Compare(b, _)) => a == b,
            (Expr::Arithmetic(a, ..), Expr::Arithmetic(b, ..)) => a == b,
            (Expr::In(_, a), Expr::In(_, b)) => a == b,
            (Expr::Read(_, a, _), Expr::Read(_, b, _)) => a == b,
            (Expr::Call(a, ..), Expr::Call(b, ..)) => ptr::eq(*a, *b),
            (Expr::And(_), Expr::And(_))
            | (Expr::Or(_), Expr::Or(_))
            | (Expr::Case(..), Expr::Case(..))
            | (Expr::Cast(..), Expr::Cast(..))
            | (Expr::Collate(..), Expr::Collate(..)) => true,
            _ => false,
        };
        // A path has the collation of its connection, which does not affect what it selects.
        let has_paths =
            matches!(own, Expr::Call(function, ..) if function.name() == "json_extract");
        let is_same_child =
            |(at, (a, b)): (usize, (&Expr, &Expr))| match a.as_constant().zip(b.as_constant()) {
                Some((a, b)) if has_paths && at > 0 => a.to_bytes() == b.to_bytes(),
                _ => self.is_same(a, b),
            };
        let (children, others) = (own.children(), stored.children());
        is_alike
            && own.ty() == stored.ty()
            && children.len() == others.len()
            && children.iter().zip(others).enumerate().all(is_same_child)
    }
}
