//! Partial aggregates that are finer than the groups of a query: [`Plan::combine_early`].
//!
//! Rows of a table that agree in all that the later operators read find the same partners, and end in the same groups.
//! So the stores combine them, and one row passes through the joins for all:
//!
//! ```text
//!  SELECT kind, SUM(total), SUM(weight) FROM orders JOIN products p ON p.id = product GROUP BY kind
//!
//!  stores   orders by product -> its first order, the sum of total, the number of orders
//!  server   join -> groups by kind: adds that sum, and the weight once for each order
//! ```
//!
//! The same serves the totals of `WITH ROLLUP`, and `COUNT(DISTINCT x)` beside other aggregates, whose `x` joins the keys.

use expr::program::Fold;

use super::pushed::{self, IsWorth};
use super::{AggregateCall, Expr, Operator, Plan, Slot, has_subquery, is_pushable};
use crate::datum::Type;
use crate::function::aggregate::Aggregate;

/// Maximum number of nodes in the expressions that have passed a projection. Nested ones could multiply them.
const NODES_MAX: usize = 1024;

/// The factor by which combined rows make a hash table cheaper.
const HASH_SAVING: usize = 3;

/// The expressions that the operators above a plan evaluate for each of its rows.
#[derive(Clone)]
struct Evaluated<'a> {
    keys: Vec<Expr>,
    calls: Vec<AggregateCall>,
    is_worth: IsWorth<'a>,
}

/// Whether each call is [weighted](AggregateCall::is_weighted), once the stores combine the rows of a table.
type Weights = Vec<bool>;

impl Plan {
    /// Lets the stores combine the rows of one of its tables, for a group or a `DISTINCT` that they cannot [form](pushed) whole.
    /// Marks the calls that then have to be weighted.
    pub(crate) fn combine_early(
        &mut self,
        keys: &[Expr],
        calls: &mut [AggregateCall],
        is_worth: IsWorth<'_>,
    ) {
        if self.multiplies_rows() || !pushed::can_form(calls) {
            let above = Evaluated { keys: keys.to_vec(), calls: calls.to_vec(), is_worth };
            let weights = above.descend(self).unwrap_or_default();
            calls.iter_mut().zip(weights).for_each(|(call, it)| call.is_weighted = it);
        }
    }

    /// Whether it is a join or has totals, apart from its last projections.
    fn multiplies_rows(&self) -> bool {
        match self {
            Plan::Unary(input, Operator::Project(_)) => input.multiplies_rows(),
            plan => matches!(plan, Plan::Join { .. } | Plan::Unary(_, Operator::Rollup(_))),
        }
    }
}

impl Evaluated<'_> {
    /// Passes the operators through which a row can stand for several, and combines the first table that is worth it.
    fn descend(mut self, plan: &mut Plan) -> Option<Weights> {
        if !plan.multiplies_rows() {
            return self.combine(plan);
        }
        let input = match plan {
            Plan::Join { left, right } => {
                let mut before = self.clone();
                before.keys.extend(right.read_columns()?);
                return before.descend(left).or_else(|| self.descend_inner(right));
            }
            Plan::Unary(input, Operator::Project(computed)) => {
                self.inline(computed)?;
                input
            }
            Plan::Unary(input, Operator::Rollup(keys)) => {
                self.keys.extend(keys.iter().map(|it| it.expr.clone()));
                input
            }
            _ => return None,
        };
        self.descend(input)
    }

    /// The same for the inner side of a join, whose hash table then holds the combined rows.
    fn descend_inner(mut self, plan: &mut Plan) -> Option<Weights> {
        let Plan::Unary(input, operator) = plan else { return None };
        self.keys.extend(operator.exprs().into_iter().cloned());
        match operator {
            Operator::Filter(_) | Operator::OrNulls(_) => self.descend_inner(input),
            Operator::Hash(hash) if hash.outer.is_empty() => self.combine(input).inspect(|it| {
                (hash.partials, hash.rows) = (it.len(), hash.rows / HASH_SAVING);
            }),
            _ => None,
        }
    }

    /// Lets the stores combine the rows of a plan without joins.
    fn combine(self, plan: &mut Plan) -> Option<Weights> {
        let (own, mut keys) = (plan.filled_slots(), Vec::new());
        self.keys.iter().try_for_each(|it| add_parts(it, &own, &mut keys))?;
        let folds: Vec<_> = self.calls.iter().map(|it| own_fold(it, &own)).collect();
        for (call, _) in self.calls.iter().zip(&folds).filter(|it| it.1.is_none()) {
            if !call.is_distinct && !call.function.merges(&call.arguments[0].ty()) {
                return None;
            }
            call.exprs().try_for_each(|it| add_parts(it, &own, &mut keys))?;
        }
        let weights = folds.iter().map(Option::is_none).collect();
        let count = || (Fold::Count, Expr::Constant(1.into()));
        let folds: Vec<_> = folds.into_iter().map(|it| it.unwrap_or_else(count)).collect();
        pushed::group(plan, &keys, &folds, self.is_worth).then_some(weights)
    }

    /// Replaces the columns of a projection by their expressions.
    fn inline(&mut self, computed: &[(Slot, Expr)]) -> Option<()> {
        // The scans of a subquery would drop the partial results of the present row.
        if computed.iter().any(|it| it.1.is_volatile() || has_subquery(&it.1)) {
            return None;
        }
        let of_calls = self.calls.iter_mut().flat_map(|call| {
            call.arguments.iter_mut().chain(call.order.iter_mut().map(|it| &mut it.expr))
        });
        let mut nodes = 0;
        for expr in self.keys.iter_mut().chain(of_calls) {
            *expr = expr.rewrite(&mut |leaf| {
                let source = pushed::source_in(computed, leaf);
                source.walk(&mut |_| nodes += 1);
                (nodes <= NODES_MAX).then(|| source.clone())
            })?;
        }
        Some(())
    }
}

/// Returns the fold of a call that reads only `own` slots. The extreme of texts that are equal but spelled differently would
/// depend on which rows are combined first.
fn own_fold(call: &AggregateCall, own: &[Slot]) -> Option<(Fold, Expr)> {
    pushed::fold(call).filter(|(_, argument)| {
        let has_spellings = argument.ty().is_text() || argument.ty() == Type::Json;
        !(has_spellings && matches!(call.function, Aggregate::Extreme(_)))
            && argument.slots().iter().all(|it| own.contains(it))
    })
}

/// Adds the largest parts of an expression that the stores can compute from `own` slots. Rows that agree in those give it the
/// same value. Returns `None` if it has a subquery or draws random values.
fn add_parts(expr: &Expr, own: &[Slot], parts: &mut Vec<Expr>) -> Option<()> {
    if has_subquery(expr) || expr.is_volatile() {
        return None;
    }
    let slots = expr.slots();
    if !slots.iter().any(|it| own.contains(it)) {
        return Some(());
    }
    if !(slots.iter().all(|it| own.contains(it)) && is_pushable(expr)) {
        return match expr.children() {
            [] => None,
            children => children.iter().try_for_each(|it| add_parts(it, own, parts)),
        };
    }
    let is_same_column = |part: &Expr| match part {
        Expr::Cast(text, Type::BYTES) => text.as_slot() == expr.as_slot(),
        other => other.as_slot() == expr.as_slot(),
    };
    if expr.as_slot().is_none() || !parts.iter().any(is_same_column) {
        // The stores would combine texts that are equal only under their own collation.
        parts.push(if expr.ty().is_text() {
            expr.clone().cast(&Type::BYTES)
        } else {
            expr.clone()
        });
    }
    Some(())
}
