//! Arithmetic on two operands, and the extra digits of a quotient, which pass into it through choices such as `IF` and `COALESCE`.

use super::operand::{as_number, map_results, read};
use crate::datum::{Context, Type, Value};
use crate::function::arithmetic;
use crate::plan::Expr;
use crate::syntax::ast::Arithmetic;

/// Removes the rounding from the quotients among which an operand chooses: `IF(n, 1 / n, 0) * 100` is 33.3333 for 3.
pub(super) fn unrounded(operand: Expr) -> Expr {
    match operand.ty() {
        ty @ Type::Decimal(..) if is_choice(&operand) && divides(&operand) => {
            Expr::Read(Box::new(untyped(operand)), Context::Decimal, ty)
        }
        _ => operand,
    }
}

/// Whether an expression only rounds arithmetic to its own type.
pub(super) fn is_rounding(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(operand, ty) if matches!(&**operand, Expr::Arithmetic(.., own) if own == ty))
}

fn is_choice(expr: &Expr) -> bool {
    matches!(expr, Expr::Case(..))
        || matches!(expr, Expr::Call(function, ..) if matches!(function.name(), "coalesce" | "least" | "greatest" | "abs"))
}

fn divides(expr: &Expr) -> bool {
    matches!(expr, Expr::Arithmetic(Arithmetic::Divide, ..)) || expr.children().iter().any(divides)
}

fn untyped(expr: Expr) -> Expr {
    if !matches!(expr.ty(), Type::Decimal(..)) || !(is_choice(&expr) || is_rounding(&expr)) {
        return expr;
    }
    match expr {
        Expr::Cast(arithmetic, _) => *arithmetic,
        Expr::Case(parts, _) => Expr::Case(map_results(parts, untyped), Type::Null),
        Expr::Call(function, arguments, _) => {
            Expr::Call(function, arguments.into_iter().map(untyped).collect(), Type::Null)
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
