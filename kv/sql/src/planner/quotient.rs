//! Arithmetic on two operands, and the extra digits of a quotient, which reach arithmetic and numeric functions through
//! subqueries, and through choices such as `IF` and `COALESCE`.

use std::sync::Arc;

use super::operand::{as_number, map_results, read};
use crate::datum::{Context, Type, Value};
use crate::function::arithmetic;
use crate::plan::{Expr, Operator, Plan, Query};
use crate::syntax::ast::Arithmetic;

/// Removes the rounding from the quotients among which an operand chooses: `IF(n, 1 / n, 0) * 100` is 33.3333 for 3.
pub(super) fn unrounded(operand: Expr) -> Expr {
    match operand.ty() {
        ty @ Type::Decimal(..) if is_choice(&operand) && may_divide(&operand) => {
            Expr::Read(Box::new(untyped(operand)), Context::Decimal, ty)
        }
        _ if matches!(operand, Expr::Subquery(..)) => untyped(operand),
        _ => operand,
    }
}

/// Returns the expression of a query's only column, unless its rows are compared after it is computed.
fn only_item(Query { plan, fields }: &mut Query) -> Option<&mut Expr> {
    let plan = match plan {
        Plan::Unary(input, Operator::Limit { .. }) => input,
        plan => plan,
    };
    let Plan::Unary(_, Operator::Project(computed)) = plan else { return None };
    computed.iter_mut().find(|it| it.0 == fields[0].slot).map(|it| &mut it.1)
}

/// Whether an expression only rounds arithmetic to its own type.
pub(super) fn is_rounding(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(operand, ty) if matches!(&**operand, Expr::Arithmetic(.., own) if own == ty))
}

/// The same for arithmetic or the result of `AVG`.
pub(super) fn drops_digits(expr: &Expr) -> bool {
    is_rounding(expr)
        || matches!(expr, Expr::Cast(field, ty @ Type::Decimal(..)) if field.as_slot().is_some() && field.ty() == *ty)
}

fn is_choice(expr: &Expr) -> bool {
    matches!(expr, Expr::Case(..))
        || matches!(expr, Expr::Call(function, ..) if matches!(function.name(), "coalesce" | "least" | "greatest" | "abs"))
}

fn may_divide(expr: &Expr) -> bool {
    match expr {
        Expr::Arithmetic(Arithmetic::Divide, ..) => true,
        Expr::Subquery(..) => matches!(expr.ty(), Type::Decimal(..)),
        // It may be the result of `AVG`.
        Expr::Field(field) => field.origin.is_none() && matches!(field.ty, Type::Decimal(..)),
        _ => expr.children().iter().any(may_divide),
    }
}

fn untyped(expr: Expr) -> Expr {
    let (is_rounded, is_choice) = (drops_digits(&expr), is_choice(&expr));
    match expr {
        _ if !matches!(expr.ty(), Type::Decimal(..)) => expr,
        Expr::Cast(exact, _) if is_rounded => *exact,
        Expr::Case(parts, _) => Expr::Case(map_results(parts, untyped), Type::Null),
        Expr::Call(function, arguments, _) if is_choice => {
            Expr::Call(function, arguments.into_iter().map(untyped).collect(), Type::Null)
        }
        Expr::Subquery(mut subquery, row) => {
            if let Some(item) = Arc::get_mut(&mut subquery).and_then(|it| only_item(&mut it.query))
            {
                let own = std::mem::replace(item, Expr::Constant(Value::Null));
                *item = if drops_digits(&own) { untyped(own) } else { unrounded(own) };
            }
            Expr::Subquery(subquery, row)
        }
        other => other,
    }
}

/// Applies an operator to two operands, which it reads as numbers.
pub(super) fn combined(operator: Arithmetic, pair: [Expr; 2]) -> Expr {
    let context =
        if operator == Arithmetic::IntegerDivide { Context::Decimal } else { Context::Real };
    let pair = pair.map(|it| match it {
        Expr::Constant(Value::Bytes(_)) => as_number(it).cast(&Type::UNSIGNED),
        _ => read(unrounded(it), context),
    });
    let ty = arithmetic::result_type(operator, &pair[0].ty(), &pair[1].ty());
    Expr::Arithmetic(operator, Box::new(pair), ty)
}
