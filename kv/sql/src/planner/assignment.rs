//! Conversions on the way into a column that depend on the source of a value.

use super::operand::{as_number, as_text, read};
use crate::datum::{Context, Type};
use crate::plan::Expr;

/// Converts an expression that a statement assigns to a column of a type.
pub(super) fn assigned(expr: Expr, ty: &Type) -> Expr {
    let is_column = expr.as_slot().is_some();
    match expr.ty() {
        // A copy between columns counts the time of day, even that of a `DATE`.
        own if own.is_moment() && is_column && ty.is_integer() => {
            expr.cast(&Type::DateTime(0)).cast(&Type::INT)
        }
        Type::Json if matches!(ty, Type::Bit(_)) => expr.cast(&Type::TEXT),
        // The empty value of an `ENUM` is copied as it is. The string '0' names it.
        Type::Enum(_)
            if is_column
                && matches!(ty, Type::Enum(words) if !words.iter().any(|it| it == "0")) =>
        {
            Expr::Case(vec![as_number(expr.clone()), expr.clone(), as_number(expr)], Type::TEXT)
        }
        _ if ty.is_number() => as_number(expr),
        Type::Decimal(..) if matches!(ty, Type::Text(..) | Type::Bytes(_)) => as_text(expr),
        own if ty.is_blob() && (is_column || own == Type::Double) => as_text(expr),
        _ => expr,
    }
}

/// Converts a column to which `ALTER TABLE` gives a type.
pub(super) fn retyped(column: Expr, ty: &Type) -> Expr {
    match (column.ty(), ty) {
        (own, _) if own == *ty => column,
        (own, Type::Json) if !own.is_string() && !matches!(own, Type::Bit(_)) => {
            as_text(column).cast(&Type::TEXT)
        }
        _ if ty.is_blob() => as_text(column),
        (Type::Bit(_), _) | (_, Type::Bit(_)) => read(column, Context::Integer),
        (_, Type::Decimal(..)) => read(column, Context::Decimal),
        (Type::Json, _) => column.cast(&Type::TEXT),
        (own, Type::Year) if own.is_temporal() => column.cast(&Type::INT),
        (Type::Float | Type::Double, Type::Year) => read(column, Context::Integer).cast(&Type::INT),
        _ if ty.is_number() => as_number(column),
        (own, _) if own.is_number() => as_text(column).cast(&Type::TEXT),
        _ => column,
    }
}
