//! The types in which operands are compared. Operators, `BETWEEN`, `IN` and `CASE` each have rules of their own in MySQL.
//!
//! Dates and times count as strings there, so they meet a number as a number. A constant is the exception: beside a
//! column of a date, a time or a year, it becomes the value that the column would store.

use super::operand::{as_json, as_number, internal, read};
use super::parameter::spelled;
use super::zone::stored_timestamp;
use super::{collation, folding};
use crate::datum::{Context, Type, Value};
use crate::error::{Error, Kind, Result, bail};
use crate::plan::Expr;
use crate::syntax::ast::{Comparison, Strength};

pub(super) fn compare(comparison: Comparison, left: Expr, right: Expr) -> Result<Expr> {
    Ok(Expr::Compare(comparison, Box::new(comparable(left, right)?)))
}

/// Converts two operands to the types in which they are compared.
pub(super) fn comparable(left: Expr, right: Expr) -> Result<[Expr; 2]> {
    if left.ty().is_temporal() {
        return with_temporal(left, right);
    }
    if right.ty().is_temporal() {
        return with_temporal(right, left).map(|[right, left]| [left, right]);
    }
    let mut pair = [adapt(left.clone(), &right)?, adapt(right, &left)?];
    // A string that meets JSON becomes a JSON string, whatever its collation.
    if pair.iter().all(|it| it.ty().is_string()) {
        collation::align(&mut pair)?;
    }
    Ok(pair)
}

/// Fails if a date is compared with a constant string that is not a date. `BETWEEN` and `IN` only warn of that.
pub(super) fn check_dates(left: &Expr, right: &Expr) -> Result<()> {
    for (date, other) in [(left, right), (right, left)] {
        if date.ty().is_moment()
            && let Some(text) = folding::string(other).filter(|it| it.to_datetime().is_none())
        {
            bail!(
                InvalidTime,
                "Incorrect {} value: '{:.128}'",
                date.ty().to_string().to_uppercase(),
                text.to_text()
            );
        }
    }
    Ok(())
}

/// Converts a date or a time, and the operand with which it is compared.
fn with_temporal(temporal: Expr, other: Expr) -> Result<[Expr; 2]> {
    let (own, ty) = (temporal.ty(), other.ty());
    let constant = folding::value(&other);
    let context = if is_column(&temporal) { Context::Moment } else { Context::ComparedMoment };
    Ok(match constant {
        Some(text)
            if own.is_moment()
                && text.is_string()
                && let (moment, None) = context.read(text.clone()) =>
        {
            [temporal, Expr::Constant(moment)]
        }
        Some(value)
            if is_column(&temporal)
                && (value.is_number() || (own.is_time() && value.is_string()))
                && let (stored, None) = own.widened().store(value.clone()) =>
        {
            [temporal, Expr::Constant(stored)]
        }
        Some(_) if is_column(&temporal) && ty.is_number() => [as_real(temporal), misplaced(other)],
        _ if ty == Type::Year => {
            return Err(Error::unsupported("comparing a YEAR with a date or a time; use YEAR()"));
        }
        _ if ty.is_number() => [as_real(temporal), other],
        _ if ty.is_string() && own.is_time() => [temporal.cast(&ty.widened()), other],
        // Unless one of them is constant, the string is cast, so that it loses its time beside a `DATE`.
        _ if ty.is_string() && varies(&temporal) && varies(&other) => {
            let moment = read(other, Context::CastMoment);
            [temporal, if own == Type::Date { moment.cast(&own) } else { moment }]
        }
        _ if ty.is_string() => [temporal, as_moment(other)],
        _ if (own.is_time() && ty.is_moment()) || (own.is_moment() && ty.is_time()) => {
            return Err(Error::unsupported(
                "comparing a TIME with a date here; convert it with CAST",
            ));
        }
        _ => [temporal, other],
    })
}

/// Marks a constant number that the date or time column beside it could not store.
fn misplaced(number: Expr) -> Expr {
    let ty = number.ty();
    Expr::Read(Box::new(number), Context::MisplacedNumber, ty)
}

fn is_column(expr: &Expr) -> bool {
    stored_timestamp(expr).unwrap_or(expr).as_slot().is_some()
}

fn varies(expr: &Expr) -> bool {
    !expr.slots().is_empty() && !matches!(expr, Expr::Field(field) if field.literal.is_some())
}

/// Converts an operand that is compared as a number. A `YEAR` is cast, so that 99 beside it is not read as 1999.
fn as_real(expr: Expr) -> Expr {
    match expr.ty() {
        ty if ty.is_temporal() || ty == Type::Year => expr.cast(&ty.numeric()),
        _ => read(expr, Context::Real),
    }
}

fn as_moment(expr: Expr) -> Expr {
    read(expr, Context::ComparedMoment)
}

/// Reads the 64 bits of an integer in a list with the sign of the operand. So -1 equals the greatest `BIGINT UNSIGNED`.
fn with_sign_of(item: Expr, operand: &Type) -> Expr {
    let is_common =
        item.as_constant().is_some_and(|it| (0..=i64::MAX.into()).contains(&it.to_int()));
    match (operand, item.ty()) {
        _ if is_common => item,
        (Type::Bool | Type::Int(_), Type::UNSIGNED) => internal("signed", item),
        (&Type::UNSIGNED, Type::Bool | Type::Int(_)) => internal("unsigned", item),
        _ => item,
    }
}

/// Converts a date or a time that is compared as a string.
pub(super) fn as_string(expr: Expr) -> Expr {
    if expr.ty().is_temporal() {
        collation::collate(expr, Default::default(), Strength::Literal)
    } else {
        expr
    }
}

/// The way in which an operand is compared with the items of `IN`, `BETWEEN` or `CASE`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// As by an operator.
    Operator,
    /// As by an operator, but 99 beside a `YEAR` is not read as 1999.
    Row,
    /// All are dates.
    Dates,
    /// All are numbers.
    Numbers,
    /// All are strings.
    Strings,
    /// A pair with a number is compared as numbers, and any other in the type of the operand.
    Pairs,
}

impl Rule {
    pub(super) fn of_list(operand: &Expr, items: &[&Expr]) -> Rule {
        let own = operand.ty();
        let has = |test: fn(&Type) -> bool| test(&own) || items.iter().any(|it| test(&it.ty()));
        let is_number = |it: &&Expr| it.ty().is_number();
        let are_constant = || items.iter().all(|it| folding::is_constant(it));
        let is_uniform =
            items.iter().all(|it| is_number(it) || own.is_number() && it.ty() == Type::Null)
                || !items.iter().any(is_number);
        match () {
            _ if has(|it| *it == Type::Json) => Rule::Operator,
            _ if has(Type::is_moment) && !has(Type::is_number) => Rule::Dates,
            _ if own == Type::Year && items.iter().any(|it| it.ty().is_integer()) => Rule::Pairs,
            _ if is_uniform && are_constant() => Rule::Operator,
            _ => Rule::Pairs,
        }
    }

    pub(super) fn of_range(operands: &[Expr; 3]) -> Rule {
        let (own, types) = (operands[0].ty(), operands.each_ref().map(Expr::ty));
        let converts_constants =
            is_column(&operands[0]) && operands[1..].iter().any(folding::is_constant);
        match () {
            _ if types.iter().any(Type::is_number) => {
                if converts_constants
                    && (own.is_number()
                        || (own.is_temporal()
                            && operands[1..]
                                .iter()
                                .all(|it| it.ty().is_temporal() || is_storable(it, &own))))
                {
                    Rule::Operator
                } else {
                    Rule::Numbers
                }
            }
            _ if types.iter().any(Type::is_moment) => Rule::Dates,
            _ if types.iter().all(Type::is_time) || (own.is_time() && converts_constants) => {
                Rule::Operator
            }
            _ => Rule::Strings,
        }
    }

    /// Converts an operand and an item, so that an operator compares them by this rule.
    pub(super) fn apply(self, pair: [Expr; 2]) -> [Expr; 2] {
        let [own, other] = pair.each_ref().map(Expr::ty);
        match self {
            Rule::Operator => pair,
            Rule::Row => pair.map(|it| if it.ty() == Type::Year { as_real(it) } else { it }),
            // The operator converts a constant to the form that a key of the column has.
            Rule::Dates | Rule::Pairs
                if own.is_moment()
                    && other.is_string()
                    && pair[1]
                        .as_constant()
                        .and_then(Value::read_datetime)
                        .is_some_and(|it| !it.has_offset) =>
            {
                pair
            }
            Rule::Dates => pair.map(as_moment),
            Rule::Numbers => pair.map(as_real),
            Rule::Strings => pair.map(as_string),
            Rule::Pairs if own.is_integer() && other.is_integer() => {
                let [operand, item] = pair.map(as_real);
                let item = with_sign_of(item, &own);
                [operand, item]
            }
            Rule::Pairs if own.is_number() || other.is_number() => {
                pair.map(|it| if it.ty().is_string() { it } else { as_real(it) })
            }
            Rule::Pairs if own.is_moment() => pair.map(as_moment),
            Rule::Pairs if own.is_time() => pair.map(|it| read(it, Context::Time)),
            Rule::Pairs => pair.map(as_string),
        }
    }
}

/// Whether an expression is a constant that a column of a date or a time could store.
fn is_storable(expr: &Expr, ty: &Type) -> bool {
    folding::value(expr)
        .is_some_and(|it| !it.is_null() && (it.means_zero_date() || ty.store(it).1.is_none()))
}

/// Converts the bounds of a date or time column that is compared with them as a number.
///
/// MySQL has by then replaced each constant that the column could store by its internal form, which lies beyond the
/// digits of any date or time. Only the sign of that form matters.
fn misplace_bounds([column, bounds @ ..]: &mut [Expr; 3]) {
    let ty = column.ty();
    for bound in bounds {
        match folding::value(bound) {
            Some(value) if is_storable(bound, &ty) => {
                let digits = if value.means_zero_date() { 0.into() } else { ty.store(value).0 };
                let sign = digits.compare(&Value::Int(0)).map_or(0, |it| it as i64);
                *bound = Expr::Constant((sign * i64::MAX).into());
            }
            Some(value) if value.is_number() => *bound = misplaced(bound.clone()),
            _ => {}
        }
    }
}

/// Gives the operands of `BETWEEN` one collation, and returns the rule by which they are compared.
pub(super) fn bounded(operands: &mut [Expr; 3]) -> Result<Rule> {
    without_json(&mut operands.each_mut());
    let rule = Rule::of_range(operands);
    if rule == Rule::Numbers && operands[0].ty().is_temporal() && is_column(&operands[0]) {
        misplace_bounds(operands);
    }
    if rule == Rule::Numbers && operands.iter().any(|it| it.ty().is_string()) {
        operands[1..].iter_mut().for_each(|it| *it = as_real(it.clone()).cast(&Type::Double));
    }
    if rule == Rule::Strings {
        let [operand, bounds @ ..] = operands;
        collation::align_with(operand, bounds.iter())?;
        if operands[0].ty().is_text() {
            collation::align(operands)?;
        }
    }
    Ok(rule)
}

/// Converts an operand that is compared with another one.
fn adapt(expr: Expr, other: &Expr) -> Result<Expr> {
    let (own, ty) = (expr.ty(), other.ty());
    Ok(match expr.as_constant() {
        _ if ty == Type::Json => as_json(expr)?,
        Some(Value::Bytes(_)) if ty == Type::Year && matches!(expr, Expr::Constant(_)) => {
            adapt(as_number(expr), other)?
        }
        _ if ty == Type::Year
            && is_column(other)
            && let Some((year, None | Some(Kind::Truncated))) =
                folding::value(&expr).map(|it| ty.store(it)) =>
        {
            Expr::Constant(year)
        }
        // A constant that has a loss to report is converted when the statement runs.
        None if ty == Type::Year
            && is_column(other)
            && own.is_number()
            && folding::lossy_value(&expr)
                .is_some_and(|it| matches!(ty.store(it), (Value::Int(1..), None))) =>
        {
            expr.cast(&ty)
        }
        _ if ty.is_number()
            && let Some(text) = spelled(&expr) =>
        {
            adapt(Expr::Constant(text), other)?
        }
        // A double could not tell large integers apart, and drivers often send ids as text.
        Some(text @ Value::Text(..))
            if ty.is_number() && ty.widened() != Type::Double && other.as_constant().is_none() =>
        {
            match Type::decimal(text.to_decimal().scale()).convert(text.clone()) {
                (exact, None)
                    if ty.is_integer()
                        && Type::of(&exact).scale() == 0
                        && exact.to_int().unsigned_abs() < 1 << 63 =>
                {
                    Expr::Constant(Value::Int(exact.to_int()))
                }
                (exact, None) => Expr::Constant(exact),
                _ => read(expr, Context::Real),
            }
        }
        _ if ty.is_number() && own.is_string() => read(expr, Context::Real),
        _ => expr,
    })
}

/// Converts the operands of `BETWEEN` and `CASE`, which MySQL compares as numbers or as text even if they are JSON.
pub(super) fn without_json(operands: &mut [&mut Expr]) {
    let has_number = operands.iter().any(|it| it.ty().is_number());
    let ty = if has_number { Type::Double } else { Type::TEXT.unify(&Type::Json) };
    for operand in operands.iter_mut().filter(|it| it.ty() == Type::Json) {
        **operand = operand.clone().cast(&ty);
    }
}
