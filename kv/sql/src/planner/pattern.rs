//! Which subjects a regular expression accepts. MySQL does not mix text with a `VARBINARY`, but it does with a `BLOB`, so
//! the answer depends on the type that MySQL gives to a computed string.

use super::collation::{is_binary, sources};
use super::folding;
use crate::datum::{Context, Type};
use crate::error::{Result, bail};
use crate::plan::Expr;

/// Fails if only one of a subject and its regular expression is binary.
pub(super) fn check(function: &str, subject: &Expr, pattern: &Expr) -> Result<()> {
    let is_varbinary = has_binary_charset(subject) && !is_large(subject);
    if (is_varbinary && pattern.ty().is_text()) || (is_binary(pattern) && subject.ty().is_text()) {
        bail!(
            BinaryPattern,
            "Character set 'binary' cannot be used in conjunction with text in call to {function}."
        );
    }
    Ok(())
}

/// Whether a string is binary in MySQL, where that includes a function that takes its character set from bare nulls.
fn has_binary_charset(expr: &Expr) -> bool {
    let Expr::Call(function, arguments, ty) = expr else { return is_binary(expr) };
    if let Some(at) = function.subject().filter(|_| function.inherits_collation()) {
        return arguments[at].ty() == Type::Null || has_binary_charset(&arguments[at]);
    }
    let mut strings =
        arguments.iter().enumerate().filter(|(at, _)| function.context(*at) == Context::Any);
    let is_of_nulls = function.inherits_collation()
        && function.name() != "quote"
        && ty.is_string()
        && strings.all(|(_, it)| it.ty() == Type::Null || has_binary_charset(it));
    is_binary(expr) || is_of_nulls
}

/// Whether a string is a `TEXT` or a `BLOB` in MySQL: one that may be longer than a `VARBINARY` can be.
fn is_large(expr: &Expr) -> bool {
    let is_unbounded = |count: &Expr| folding::lossy_value(count).is_none_or(|it| it.to_int() < 0);
    match expr {
        Expr::Call(function, arguments, _) => match function.name() {
            "lpad" | "rpad" => is_unbounded(&arguments[1]),
            "repeat" => arguments[0].ty() != Type::Null && is_unbounded(&arguments[1]),
            "concat" | "concat_ws" | "coalesce" | "least" | "greatest" | "insert" | "replace" => {
                arguments.iter().any(is_large)
            }
            "unhex" => arguments[0].ty().is_text() && is_large(&arguments[0]),
            _ => false,
        },
        Expr::Case(..) => sources(expr).into_iter().any(is_large),
        Expr::Cast(text, _) => text.ty().is_text() && is_large(text),
        other => other.ty().is_blob(),
    }
}
