//! Simplifies conditions so that indexes can serve them: drops constant parts, and moves `NOT` down to single tests.
//!
//! Programs build such conditions from optional filters, as in `? IS NULL OR id = ?`, and write `1 = 0` for an empty list.
//! A row passes only if a condition is true, so null counts as false here.

use super::access::is_given;
use super::operand::call;
use super::zone::stored_timestamp;
use super::{alternatives, folding};
use crate::datum::Value;
use crate::plan::{Expr, search};
use crate::syntax::ast::Comparison;

/// Returns conditions that the same rows satisfy. If a constant rejects all rows, they include `FALSE`.
pub(super) fn conjuncts(conditions: Vec<Expr>) -> Vec<Expr> {
    match connected(conditions, false, false) {
        Expr::Boolean(true) => Vec::new(),
        other => other.into_conjuncts().into_iter().flat_map(alternatives::factored).collect(),
    }
}

pub(super) fn is_false(condition: &Expr) -> bool {
    matches!(condition, Expr::Boolean(false))
}

/// Simplifies a condition, or its negation.
fn simplified(condition: Expr, is_negated: bool) -> Expr {
    if let Some(value) = folding::value(&condition) {
        return Expr::Boolean(value.truth() == Some(!is_negated));
    }
    let is_flag = |it: &Expr| it.as_slot().is_some() && it.ty().is_integer();
    match condition {
        Expr::And(parts) => connected(parts, is_negated, is_negated),
        // No key could serve the negations of that many branches, and together they can be searched.
        Expr::Or(parts) if !is_negated || parts.len() < search::BRANCHES_MIN => {
            connected(parts, !is_negated, is_negated)
        }
        Expr::Compare(comparison, mut pair) => {
            pair.iter_mut().for_each(fold);
            Expr::Compare(if is_negated { comparison.negated() } else { comparison }, pair)
        }
        Expr::Call(function, mut operand, _) if function.name() == "not" => {
            simplified(operand.remove(0), !is_negated)
        }
        Expr::Call(function, mut operand, _)
            if matches!(function.name(), "istrue" | "isfalse")
                && !is_negated
                && is_flag(&operand[0]) =>
        {
            simplified(operand.remove(0), function.name() == "isfalse")
        }
        Expr::Call(function, ref operand, ref ty)
            if function.name() == "isnull"
                && let Some(stored) = stored_timestamp(&operand[0]).cloned() =>
        {
            simplified(Expr::Call(function, vec![stored], ty.clone()), is_negated)
        }
        flag if is_flag(&flag) => Expr::Compare(
            if is_negated { Comparison::Eq } else { Comparison::Ne },
            Box::new([flag, Expr::Constant(0.into())]),
        ),
        other if is_negated => call("not", vec![other]).expect("NOT takes any condition"),
        other => other,
    }
}

/// Computes an operand such as `NOW() - INTERVAL 1 DAY` once, if its value is compared just as a literal is.
fn fold(operand: &mut Expr) {
    if !is_given(operand)
        && (operand.ty().is_number() || operand.ty().is_moment())
        && let Some(value) = folding::value(operand).filter(|it| !it.is_zero_date())
        && matches!(value, Value::Int(_) | Value::Decimal(_) | Value::Date(_) | Value::DateTime(..))
    {
        *operand = Expr::Constant(value);
    }
}

/// Simplifies some parts, or their negations, and connects them by `OR` if `decisive` is true and by `AND` otherwise.
fn connected(parts: Vec<Expr>, decisive: bool, is_negated: bool) -> Expr {
    let mut kept = Vec::with_capacity(parts.len());
    for part in parts {
        match simplified(part, is_negated) {
            Expr::Boolean(truth) if truth != decisive => {}
            // The parts before it are still evaluated for their effects.
            Expr::Boolean(_) if !kept.iter().any(Expr::is_volatile) => {
                return Expr::Boolean(decisive);
            }
            Expr::Or(inner) if decisive => kept.extend(inner),
            Expr::And(inner) if !decisive => kept.extend(inner),
            other => kept.push(other),
        }
    }
    match kept.len() {
        0 => Expr::Boolean(!decisive),
        1 => kept.remove(0),
        _ if decisive => Expr::Or(kept),
        _ => Expr::And(kept),
    }
}
