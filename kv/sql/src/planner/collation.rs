//! The choice of a collation where strings meet, by MySQL's rules of coercibility.
//!
//! The operand with the greatest [`Strength`] decides, and the others are given its collation. So the executor only
//! compares text of one collation, and an index is used exactly if its column has kept its own.

use std::cmp::Reverse;

use crate::datum::{Collation, Length, Type, Value};
use crate::error::{Result, bail};
use crate::function::Function;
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
    let operands: Vec<&Expr> = operands.into_iter().filter(|it| has_collation(it)).collect();
    let mut texts: Vec<_> = operands.iter().map(|it| (it.ty().collation(), strength(it))).collect();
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
    let is_foreign = |it: &&&Expr| matches!(it.as_constant(), Some(Value::Text(text, _)) if collation.charset().restrict(text) != **text);
    let foreign = operands.iter().find(is_foreign).map(|it| it.ty().collation());
    if let Some(other) =
        texts.iter().find(|it| it.0 != collation && is_rival(it)).map(|it| it.0).or(foreign)
    {
        bail!(
            MixedCollations,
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
        } else if (operand.ty().is_text() && operand.ty().collation() != collation)
            || (is_binary(operand) && strongest == Strength::Explicit)
        {
            *operand = collate(operand.clone(), collation, strength(operand));
        }
    }
    Ok(())
}

/// Converts the text among some operands to the collation of one of them.
pub(super) fn convert_to(subject: usize, operands: &mut [Expr]) {
    if !has_collation(&operands[subject]) {
        return;
    }
    let collation = operands[subject].ty().collation();
    for operand in operands
        .iter_mut()
        .filter(|it| is_binary(it) || (has_collation(it) && it.ty().collation() != collation))
    {
        let (mut converted, charset) = (operand.clone(), collation.charset());
        if is_binary(operand) || operand.ty().collation().charset() > charset {
            let check = Function::named("within_charset").expect("it is a function");
            converted = Expr::Call(
                check,
                vec![converted, Expr::Constant(charset.name().into())],
                Type::TEXT,
            );
        }
        *operand = collate(converted, collation, Strength::Literal);
    }
}

fn is_binary(expr: &Expr) -> bool {
    matches!(expr.ty(), Type::Bytes(_))
}

/// Gives the operand of `IN` or `BETWEEN` the collation that applies among it and all others, if they are strings.
pub(super) fn align_with<'a>(
    operand: &mut Expr,
    others: impl Iterator<Item = &'a Expr> + Clone,
) -> Result<()> {
    if !operand.ty().is_text() {
        return Ok(());
    }
    let all = || others.clone().map(|it| it as &Expr).chain([&*operand]);
    let are_strings = all().all(|it| it.ty().is_string() || it.ty() == Type::Null);
    let firmest = all().filter(|it| has_collation(it)).map(strength).max();
    if are_strings && all().any(|it| is_binary(it) && Some(strength(it)) >= firmest) {
        *operand = operand.clone().cast(&Type::BYTES);
    } else if let Some((collation, strongest)) = common(all(), true)?
        && (are_strings || strongest == Strength::Explicit)
        && (collation, strongest) != (operand.ty().collation(), strength(operand))
    {
        *operand = collate(operand.clone(), collation, strongest);
    }
    Ok(())
}

/// Makes text of the binary literals among some operands, if they meet a column of text.
pub(super) fn adopt_literals(operands: Vec<Expr>) -> Vec<Expr> {
    let has_column =
        operands.iter().any(|it| it.ty().is_text() && strength(it) >= Strength::Column);
    let adopt = |it: Expr| match it.as_constant() {
        Some(Value::Bytes(bytes)) if has_column && str::from_utf8(bytes).is_ok() => {
            Expr::Constant(Value::of_string(bytes))
        }
        _ => it,
    };
    operands.into_iter().map(adopt).collect()
}

/// Fails if only one of a subject and its regular expression is binary.
pub(super) fn check_pattern(function: &str, subject: &Expr, pattern: &Expr) -> Result<()> {
    if (is_binary(subject) && pattern.ty().is_text())
        || (is_binary(pattern) && subject.ty().is_text())
    {
        bail!(
            BinaryPattern,
            "Character set 'binary' cannot be used in conjunction with text in call to {function}."
        );
    }
    Ok(())
}

/// Fails unless an operand of `COLLATE` has the character set of the collation. In MySQL, that of the catalog and of
/// variables differs from ours, so they pass.
pub(super) fn check_charset(operand: &Expr, collation: Collation) -> Result<()> {
    let own = match operand.ty() {
        Type::Bytes(_) => "binary",
        ty if ty.is_text() && strength(operand) != Strength::System => {
            ty.collation().charset().name()
        }
        _ => return Ok(()),
    };
    if own != collation.charset().name() {
        bail!(
            CollationOfOtherCharset,
            "COLLATION '{}' is not valid for CHARACTER SET '{own}'",
            collation.name()
        );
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
