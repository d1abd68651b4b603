//! The choice of a collation where strings meet, by MySQL's rules of coercibility.
//!
//! The operand with the greatest [`Strength`] decides, and the others are given its collation. So the executor only
//! compares text of one collation, and an index is used exactly if its column has kept its own.

use std::cmp::Reverse;

use crate::datum::{Collation, Length, Type, Value};
use crate::error::{Result, bail};
use crate::plan::{Expr, Test};
use crate::syntax::ast::Strength;

/// Returns how firmly an expression holds its collation.
pub(super) fn strength(expr: &Expr) -> Strength {
    let greatest = |parts: &mut dyn Iterator<Item = &Expr>| {
        parts.filter(|it| has_collation(it)).map(strength).max().unwrap_or(Strength::Literal)
    };
    match expr {
        Expr::Field(field) => field.strength,
        Expr::Collate(.., strength) => *strength,
        Expr::Cast(..) => Strength::Column,
        Expr::Call(function, arguments, _) if function.inherits_collation() => {
            greatest(&mut arguments.iter())
        }
        Expr::Case(parts, _) => greatest(&mut parts.iter()),
        Expr::Subquery(subquery, _) if subquery.test == Test::Scalar => {
            subquery.query.fields[0].strength
        }
        _ => Strength::Literal,
    }
}

pub(super) fn has_collation(expr: &Expr) -> bool {
    let ty = expr.ty();
    ty.is_text() || ty == Type::Json
}

/// Returns the collation that applies among some operands, and its strength; `None` if none of them is text.
///
/// # Errors
/// Two are equally strong, and either both explicit or to be compared.
pub(super) fn common<'a>(
    operands: impl IntoIterator<Item = &'a Expr>,
    is_compared: bool,
) -> Result<Option<(Collation, Strength)>> {
    let texts = operands.into_iter().filter(|it| has_collation(it));
    let mut texts: Vec<_> = texts.map(|it| (it.ty().collation(), strength(it))).collect();
    // A larger character set wins a tie, and then a binary collation. The order of version 0.1.0 stood for any name.
    let rank = |&(it, strength): &(Collation, Strength)| {
        (strength, it.charset(), it.is_binary(), it != Collation::Legacy)
    };
    texts.sort_by_key(|it| Reverse((rank(it), it.0)));
    let Some(best @ &(collation, strength)) = texts.first() else { return Ok(None) };
    let is_rival = |other: &(Collation, Strength)| match strength {
        Strength::Explicit => other.1 == strength,
        Strength::Column => is_compared && !collation.is_binary() && rank(other) == rank(best),
        Strength::System | Strength::Literal => false,
    };
    if let Some((other, _)) = texts.iter().find(|it| it.0 != collation && is_rival(it)) {
        bail!(
            WrongArguments,
            "Illegal mix of collations ({}) and ({}); choose one with COLLATE",
            collation.name(),
            other.name()
        );
    }
    Ok(Some((collation, strength)))
}

/// Returns the type and the strength of a result that is one of some operands, or is made of them.
pub(super) fn derived<'a>(
    ty: Type,
    operands: impl IntoIterator<Item = &'a Expr>,
    is_compared: bool,
) -> Result<(Type, Strength)> {
    Ok(match common(operands, is_compared)? {
        Some((collation, strength)) => (ty.with_collation(collation), strength),
        None => (ty, Strength::Literal),
    })
}

/// Converts compared operands to their common collation. A column's collation also wins over a binary literal.
pub(super) fn align(operands: &mut [Expr]) -> Result<()> {
    let Some((collation, strongest)) = common(&*operands, true)? else { return Ok(()) };
    for operand in operands {
        if let Some(Value::Bytes(bytes)) = operand.as_constant()
            && strongest > strength(operand)
        {
            *operand = Expr::Constant(Value::of_string(bytes).with_collation(collation));
        } else if operand.ty().is_text() && operand.ty().collation() != collation {
            *operand = collate(operand.clone(), collation, strength(operand));
        }
    }
    Ok(())
}

/// Returns an expression as text of a collation.
pub(super) fn collate(expr: Expr, collation: Collation, strength: Strength) -> Expr {
    let ty = Type::Text(Length::ANY, collation);
    let operand = match expr.as_constant() {
        Some(text @ Value::Text(..)) => Expr::Constant(text.clone().with_collation(collation)),
        _ if expr.ty().is_text() => expr,
        _ => expr.cast(&ty),
    };
    match operand {
        Expr::Constant(_) if strength == Strength::Literal => operand,
        _ => Expr::Collate(Box::new(operand), ty, strength),
    }
}

/// Returns a constant of a strength. Bytes are wrapped, since a bare constant of bytes is a hexadecimal literal.
pub(super) fn constant(value: Value, strength: Strength) -> Expr {
    match value {
        Value::Text(_, collation) => collate(Expr::Constant(value), collation, strength),
        Value::Bytes(_) => Expr::Collate(Box::new(Expr::Constant(value)), Type::BYTES, strength),
        other => Expr::Constant(other),
    }
}
