//! `WITH ROLLUP`. Each row enters one group for each level, with nulls for the keys that the level sums up.
//!
//! Outside of aggregates, the clauses after `GROUP BY` read those keys instead of computing their expressions.

use std::sync::Arc;

use super::Planner;
use super::collation::strength;
use super::scope::{Clause, ordinal};
use crate::datum::Type;
use crate::error::{Result, bail};
use crate::plan::{Expr, Field, RollupKey};
use crate::syntax::ast::{self, Arithmetic, Strength};

impl Planner<'_> {
    pub(super) fn rollup_key(&mut self, expr: &Expr) -> RollupKey {
        // It prints as its expression does, by which larger expressions are recognized.
        let value = self.field(&expr.to_string(), (expr.ty(), strength(expr)));
        RollupKey {
            expr: expr.clone(),
            value,
            is_total: self.field("grouping", (Type::INT, Strength::Literal)),
        }
    }

    /// Returns the constants in the select list that `GROUP BY` names, by position, each with its key. An equal constant
    /// elsewhere is no key, so these cannot be recognized by their text.
    pub(super) fn constant_keys(
        &mut self,
        group: &[ast::Expr],
        keys: &[RollupKey],
    ) -> Result<Vec<(usize, Expr)>> {
        let (scope, mut constants) = (self.enter(Clause::Row), Vec::new());
        for (written, key) in group.iter().zip(keys).filter(|it| it.1.expr.slots().is_empty()) {
            let at = match written {
                ast::Expr::Column(path) => scope.item(path)?,
                _ => ordinal(written, scope.items.len())?,
            };
            constants.extend(at.map(|at| (at, Expr::Field(key.value.clone()))));
        }
        Ok(constants)
    }

    /// Plans `GROUPING()`: a bit for each argument that is summed up.
    pub(super) fn grouping(&mut self, arguments: &[ast::Expr]) -> Result<Expr> {
        let (arguments, mut bits) = (self.exprs(arguments)?, Expr::Constant(0.into()));
        let scope = self.scopes.last().filter(|it| it.clause != Clause::Row);
        let Some(keys) = scope.and_then(|it| it.rollup.as_ref()) else {
            bail!(MisplacedAggregate, "Invalid use of group function");
        };
        // The select list is first planned without keys, since those may name its items.
        for argument in arguments.iter().filter(|_| !keys.is_empty()) {
            let Some(key) = keys.iter().find(|it| argument.as_slot() == Some(it.value.slot)) else {
                bail!(
                    WrongArguments,
                    "Argument '{argument}' of GROUPING function is not in GROUP BY"
                );
            };
            let combine = |operator, pair| Expr::Arithmetic(operator, Box::new(pair), Type::INT);
            let shifted = combine(Arithmetic::Multiply, [bits, Expr::Constant(2.into())]);
            bits = combine(Arithmetic::Add, [shifted, Expr::Field(key.is_total.clone())]);
        }
        Ok(bits)
    }
}

/// Returns the fields by which the rows of all levels are grouped. A total sorts after the groups that it sums up.
pub(super) fn group_fields(keys: &[RollupKey]) -> Vec<Arc<Field>> {
    keys.iter().flat_map(|it| [it.is_total.clone(), it.value.clone()]).collect()
}
