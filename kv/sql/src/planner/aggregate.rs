//! Calls of aggregates, and the query that computes each.
//!
//! An aggregate that reads only columns of outer queries belongs to the innermost of those. If that one cannot group its rows
//! there, as in `WHERE`, the next one within it does.

use std::mem::replace;

use super::Planner;
use super::call::sort_key;
use super::collation;
use super::operand::{self, argument_count, read};
use super::scope::{Clause, Scope};
use super::zone::stored_timestamp;
use crate::datum::{Context, Type};
use crate::error::{Error, Result, error};
use crate::function::aggregate::Aggregate;
use crate::plan::{AggregateCall, Expr, Slot, SortKey, slots_of};
use crate::syntax::ast;

/// The clauses that are evaluated after grouping.
const GROUPED: [Clause; 2] = [Clause::Having, Clause::Output];

impl Planner<'_> {
    /// Returns the scope that computes an aggregate or a window, if it is in one of the clauses.
    pub(super) fn host(&mut self, name: &str, clauses: &[Clause]) -> Result<&mut Scope> {
        let scope = self.scopes.last_mut().filter(|it| clauses.contains(&it.clause));
        scope.ok_or_else(|| misplaced(name))
    }

    pub(super) fn aggregate(&mut self, call: &ast::Call, function: Aggregate) -> Result<Expr> {
        let start = self.references.len();
        let host = if self.host(&call.name, &GROUPED).is_ok() {
            let planned = self.own_aggregate(call, function.clone())?;
            let added = self.host(&call.name, &GROUPED)?.aggregates.last();
            let slots = added.map(|it| slots_read(&it.arguments, &it.order));
            let Some(host) = self.outer_host(&slots.unwrap_or_default()) else {
                return Ok(planned);
            };
            self.host(&call.name, &GROUPED)?.aggregates.pop();
            host
        } else {
            let columns = self.columns_read(call)?;
            self.outer_host(&columns).ok_or_else(|| misplaced(&call.name))?
        };
        self.references.truncate(start);
        let inner = self.scopes.split_off(host + 1);
        let planned = self.own_aggregate(call, function);
        self.scopes.extend(inner);
        // The subqueries read the result, and not the rows of the group.
        let (planned, own) = (planned?, slots_of(&self.scopes[host].fields));
        let read = self.references.split_off(start);
        self.references.extend(read.into_iter().filter(|it| !own.contains(it)));
        self.copy(&planned)
    }

    /// Returns the position of the scope that computes an aggregate of some slots, if that is not the innermost one.
    fn outer_host(&self, slots: &[Slot]) -> Option<usize> {
        let has_column = |scope: &Scope| {
            let keys = scope.rollup.iter().flatten().map(|it| &it.value);
            scope.fields.iter().chain(keys).any(|it| slots.contains(&it.slot))
        };
        let innermost = self.scopes.iter().rposition(has_column)?;
        (innermost..self.scopes.len() - 1).find(|at| GROUPED.contains(&self.scopes[*at].clause))
    }

    /// Returns the slots that a call reads.
    fn columns_read(&mut self, call: &ast::Call) -> Result<Vec<Slot>> {
        let before_grouping = self.scopes.iter().map(|it| Scope::of(it.fields.clone())).collect();
        let scopes = replace(&mut self.scopes, before_grouping);
        let (arguments, order) = (self.exprs(&call.arguments), self.sort_keys(&call.order));
        self.scopes = scopes;
        Ok(slots_read(&arguments?, &order?))
    }

    /// Plans an aggregate of the innermost scope.
    fn own_aggregate(&mut self, call: &ast::Call, function: Aggregate) -> Result<Expr> {
        let clause = replace(&mut self.host(&call.name, &GROUPED)?.clause, Clause::Row);
        let mut arguments = match (&function, &call.arguments[..]) {
            (Aggregate::Sum | Aggregate::Average, [argument]) => {
                vec![self.number(argument)?]
            }
            (Aggregate::Concat(_), [_, _, ..]) => {
                vec![operand::call("concat", self.exprs(&call.arguments)?)?]
            }
            (Aggregate::JsonArray, [_]) => self.arguments(call)?,
            (Aggregate::JsonObject, [_, _]) => {
                vec![operand::call("json_object", self.arguments(call)?)?]
            }
            (Aggregate::JsonObject, _) => return Err(argument_count(&call.name)),
            (Aggregate::Count, [_, _, ..]) if call.is_distinct => self.exprs(&call.arguments)?,
            (Aggregate::Concat(_), [argument]) => match self.expr(argument)? {
                // MySQL writes a `BIT` that it has sorted as a number, and a computed double as a column would.
                bits if matches!(bits.ty(), Type::Bit(_))
                    && (call.is_distinct || !call.order.is_empty()) =>
                {
                    vec![bits]
                }
                computed @ (Expr::Arithmetic(..) | Expr::Call(..))
                    if computed.ty() == Type::Double =>
                {
                    vec![computed]
                }
                other => vec![operand::as_text(other)],
            },
            (_, [argument]) => match (self.expr(argument)?, function.context()) {
                (bytes, Context::Integer)
                    if collation::is_binary(&bytes) && bytes.as_constant().is_none() =>
                {
                    return Err(Error::unsupported(
                        "BIT_AND, BIT_OR and BIT_XOR of binary strings",
                    ));
                }
                (other, context) => vec![read(other, context)],
            },
            _ => return Err(argument_count(&call.name)),
        };
        // The ends of a `TIMESTAMP` column are found as it is stored, so that a key applies.
        let stored = stored_timestamp(&arguments[0]).cloned();
        let stored = stored.filter(|_| matches!(function, Aggregate::Extreme(_)));
        let is_converted = stored.map(|it| arguments[0] = it).is_some();
        let mut order: Vec<_> =
            self.sort_keys(&call.order)?.into_iter().map(null_as_zero).collect();
        // Applications rely on the order that MySQL's removal of duplicates leaves.
        if call.is_distinct && order.is_empty() && matches!(function, Aggregate::Concat(_)) {
            order.push(sort_key(self.copy(&arguments[0])?, false));
        }
        let result = self.field(
            &call.name,
            collation::derived(function.result_type(&arguments[0].ty()), &arguments[..1], false)?,
        );
        let scope = self.host(&call.name, &[Clause::Row])?;
        scope.clause = clause;
        let plain = AggregateCall::new(function, arguments, result.clone());
        scope.aggregates.push(AggregateCall { is_distinct: call.is_distinct, order, ..plain });
        if is_converted { self.in_local_time(Expr::Field(result)) } else { Ok(Expr::Field(result)) }
    }
}

fn slots_read(arguments: &[Expr], order: &[SortKey]) -> Vec<Slot> {
    arguments.iter().chain(order.iter().map(|it| &it.expr)).flat_map(Expr::slots).collect()
}

fn misplaced(name: &str) -> Error {
    error!(MisplacedAggregate, "Invalid use of group or window function {name}")
}

/// Converts a key of `GROUP_CONCAT`, which sorts a null as the empty string or as 0.
fn null_as_zero(key: SortKey) -> SortKey {
    let ty = key.expr.ty();
    if !ty.is_string() && !ty.is_integer() {
        return key;
    }
    let coalesce = operand::built_in("coalesce");
    SortKey { expr: Expr::Call(coalesce, vec![key.expr, Expr::Constant(ty.zero())], ty), ..key }
}
