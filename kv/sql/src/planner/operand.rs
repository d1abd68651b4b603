//! Implicit conversions. Operands are converted when they are planned, so the executor sees matching types, and each
//! conversion that can lose data is a node that reports it.

use super::collation;
use crate::datum::{Context, Type, Value};
use crate::error::{Error, Kind, Result, bail, error};
use crate::function::Function;
use crate::plan::Expr;
use crate::syntax::ast::Comparison;

/// Plans a call of a scalar function, or its result if that is known already.
pub(super) fn call(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    let function = Function::named(name)
        .ok_or_else(|| error!(DoesNotExist, "FUNCTION {name} does not exist"))?;
    if !function.arity.contains(&arguments.len()) {
        return Err(argument_count(name));
    }
    if function.name().starts_with("regexp_") {
        collation::check_pattern(name, &arguments[0], &arguments[1])?;
    }
    let arguments = if function.inherits_collation() {
        collation::adopt_literals(arguments)
    } else {
        arguments
    };
    let context = |at| function.context(at);
    let numbered = arguments.into_iter().enumerate();
    let arguments: Vec<Expr> = numbered
        .map(|(at, it)| if context(at).is_numeric() { as_number(it) } else { it })
        .collect();
    // The notation of a constant decides whether it is a date, and how many digits its seconds have.
    let type_for = |arguments: &[Expr]| {
        (function.returns)(
            &arguments.iter().map(|it| (it.ty(), it.as_constant())).collect::<Vec<_>>(),
        )
    };
    let reads_text = function.reads_text(&type_for(&arguments));
    let textual =
        |(at, it)| if reads_text && context(at) == Context::Any { as_text(it) } else { it };
    let mut arguments: Vec<Expr> = arguments.into_iter().enumerate().map(textual).collect();
    function.subject().into_iter().for_each(|it| collation::convert_to(it, &mut arguments));
    let ty = type_for(&arguments);
    let mut arguments: Vec<Expr> =
        arguments.into_iter().enumerate().map(|(at, it)| read(it, context(at))).collect();
    if function.compares_text() && function.subject().is_none() {
        collation::align(&mut arguments)?;
    }
    let ty = if function.inherits_collation() {
        collation::derived(ty, &arguments, false)?.0
    } else {
        ty
    };
    // Strings are left to the executor, since they may be large.
    if !function.is_volatile()
        && !ty.is_string()
        && ty != Type::Json
        && let Some(constants) =
            arguments.iter().map(|it| it.as_constant().cloned()).collect::<Option<Vec<_>>>()
        && let Ok((value, None)) = function.apply(&constants, &ty)
    {
        return Ok(match value.truth().filter(|_| function.is_condition()) {
            Some(truth) => Expr::Boolean(truth),
            None => Expr::Constant(value).cast(&ty),
        });
    }
    Ok(Expr::Call(function, arguments, ty))
}

/// Converts an operand for a context. A constant is converted at once, unless that has a loss to report.
pub(super) fn read(expr: Expr, context: Context) -> Expr {
    if context == Context::Real && matches!(expr.ty(), Type::Enum(_) | Type::Set(_)) {
        return as_number(expr).cast(&Type::Double);
    }
    let expr = if context.is_numeric() { as_number(expr) } else { expr };
    let Some(ty) = context.target(&expr.ty()) else { return expr };
    match expr.as_constant().map(|it| context.read(it.clone())) {
        Some((value, None)) => Expr::Constant(value),
        _ => Expr::Read(Box::new(expr), context, ty),
    }
}

pub(super) fn compare(comparison: Comparison, left: Expr, right: Expr) -> Result<Expr> {
    Ok(Expr::Compare(comparison, Box::new(comparable(left, right)?)))
}

/// Converts two operands to the types in which they are compared.
pub(super) fn comparable(left: Expr, right: Expr) -> Result<[Expr; 2]> {
    let is_temporal = |ty: Type| ty.is_moment() || ty.is_time();
    if is_temporal(left.ty()) {
        return with_temporal(left, right);
    }
    if is_temporal(right.ty()) {
        return with_temporal(right, left).map(|[right, left]| [left, right]);
    }
    let mut pair = [adapt(left.clone(), &right)?, adapt(right, &left)?];
    // A string that meets JSON becomes a JSON string, whatever its collation.
    if pair.iter().all(|it| it.ty().is_string()) {
        collation::align(&mut pair)?;
    }
    Ok(pair)
}

/// Fails if a date is compared with a constant string that is none. `BETWEEN` and `IN` only warn of that.
pub(super) fn check_dates(left: &Expr, right: &Expr) -> Result<()> {
    for (date, other) in [(left, right), (right, left)] {
        if let Some(text) = other
            .as_constant()
            .filter(|it| date.ty().is_moment() && it.is_string() && it.to_datetime().is_none())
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
    let context = if own.is_time() { Context::Time } else { Context::Moment };
    // Only a column makes MySQL read a number as a date.
    let is_converted = ty.is_string() || (ty.is_number() && temporal.as_slot().is_some());
    let constant = other.as_constant().filter(|_| is_converted).map(|it| context.read(it.clone()));
    Ok(match constant {
        Some((value, None)) => [temporal, Expr::Constant(value)],
        Some(_) if ty.is_number() => {
            [temporal.cast(&own.numeric()), read(other, Context::MisplacedNumber)]
        }
        _ if ty == Type::Year => {
            return Err(Error::unsupported("comparing a YEAR with a date or a time; use YEAR()"));
        }
        _ if ty.is_number() => [temporal.cast(&own.numeric()), other],
        _ if ty.is_string() && own.is_time() => [temporal.cast(&ty.widened()), other],
        _ if ty.is_string() => [temporal, read(other, Context::ComparedMoment)],
        _ if (own.is_time() && ty.is_moment()) || (own.is_moment() && ty.is_time()) => {
            return Err(Error::unsupported(
                "comparing a TIME with a date here; convert it with CAST",
            ));
        }
        _ => [temporal, other],
    })
}

/// Converts the arguments of `LEAST` and `GREATEST` to the type in which they are compared.
pub(super) fn ranked(arguments: Vec<Expr>) -> Result<Vec<Expr>> {
    let unified = |keep: fn(&Type) -> bool| {
        arguments.iter().map(Expr::ty).filter(keep).fold(Type::Null, |a, b| a.unify(&b)).widened()
    };
    let ty = match (unified(Type::is_moment), unified(|_| true)) {
        (Type::Null, Type::Json) => Type::TEXT.unify(&Type::Json),
        (Type::Null, common) => common,
        (moment, _) => moment,
    };
    let convert = |it: Expr| match it.ty() {
        own if ty.is_moment() && (own.is_number() || own.is_time() || own == Type::Json) => {
            Err(Error::unsupported(
                "LEAST or GREATEST of dates and other types; convert them with CAST",
            ))
        }
        own if ty.is_moment() && own.is_string() => Ok(read(it, Context::ComparedMoment).cast(&ty)),
        own if ty.is_text() && own.is_text() => Ok(it),
        _ if ty.is_string() => Ok(as_text(it).cast(&ty)),
        _ => Ok(it.cast(&ty)),
    };
    arguments.into_iter().map(convert).collect()
}

/// Fails if the operands of `BETWEEN` or `IN` are of three kinds, for which MySQL follows no single rule.
pub(super) fn check_kinds<'a>(
    operand: &'a Expr,
    others: impl Iterator<Item = &'a Expr> + Clone,
) -> Result<()> {
    // Constants are converted to the type of a date, one by one.
    if operand.ty().is_moment() && others.clone().all(|it| it.as_constant().is_some()) {
        return Ok(());
    }
    let operands = others.chain([operand]);
    let kinds: [fn(&Type) -> bool; 4] =
        [Type::is_number, Type::is_string, Type::is_moment, Type::is_time];
    if kinds.iter().filter(|is_of_kind| operands.clone().any(|it| is_of_kind(&it.ty()))).count() > 2
    {
        return Err(Error::unsupported(
            "BETWEEN or IN over three kinds of types; convert them with CAST",
        ));
    }
    Ok(())
}

/// Converts the three operands of `BETWEEN`, which are all compared in one way.
pub(super) fn bounded(mut operands: [Expr; 3]) -> Result<[Expr; 3]> {
    without_json(&mut operands.each_mut());
    check_kinds(&operands[0], operands[1..].iter())?;
    let has = |test: fn(&Type) -> bool| operands.iter().any(|it| test(&it.ty()));
    let context = match () {
        _ if !operands[0].ty().is_string() || has(Type::is_time) => return Ok(operands),
        _ if has(Type::is_number) => Context::Real,
        _ if has(Type::is_moment) => Context::ComparedMoment,
        _ => {
            let [operand, bounds @ ..] = &mut operands;
            collation::align_with(operand, bounds.iter())?;
            if operands[0].ty().is_text() {
                collation::align(&mut operands)?;
            }
            return Ok(operands);
        }
    };
    Ok(operands.map(|it| read(it, context)))
}

/// Converts an operand that is compared with another one.
fn adapt(expr: Expr, other: &Expr) -> Result<Expr> {
    let (own, ty) = (expr.ty(), other.ty());
    Ok(match expr.as_constant() {
        _ if ty == Type::Json => as_json(expr)?,
        Some(Value::Bytes(_)) if ty == Type::Year && matches!(expr, Expr::Constant(_)) => {
            adapt(as_number(expr), other)?
        }
        Some(value)
            if ty == Type::Year
                && let (year, None | Some(Kind::Truncated)) = ty.convert(value.clone()) =>
        {
            Expr::Constant(year)
        }
        // A double could not tell large integers apart, and drivers often send ids as text.
        Some(text @ Value::Text(..))
            if ty.is_number() && ty.widened() != Type::Double && other.as_constant().is_none() =>
        {
            match Type::decimal(text.to_decimal().fractional_digit_count()).convert(text.clone()) {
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

/// Converts an operand that meets JSON: a condition becomes `true` or `false`.
pub(super) fn as_json(expr: Expr) -> Result<Expr> {
    if expr.is_condition() { call("json_boolean", vec![expr]) } else { Ok(expr) }
}

/// Converts the operands of `BETWEEN` and `CASE`, which MySQL compares as numbers or as text even if they are JSON.
pub(super) fn without_json(operands: &mut [&mut Expr]) {
    let has_number = operands.iter().any(|it| it.ty().is_number());
    let ty = if has_number { Type::Double } else { Type::TEXT.unify(&Type::Json) };
    for operand in operands.iter_mut().filter(|it| it.ty() == Type::Json) {
        **operand = operand.clone().cast(&ty);
    }
}

/// Converts an operand that becomes a string: a `FLOAT` has fewer digits there, and a `BIT` is its bytes.
pub(super) fn as_text(expr: Expr) -> Expr {
    let function = |name| Function::named(name).expect("it is a function");
    match expr.ty() {
        Type::Float => Expr::Call(function("float_text"), vec![expr], Type::TEXT),
        Type::Bit(bits) => {
            Expr::Call(function("bit_bytes"), vec![expr, Expr::Constant(bits.into())], Type::BYTES)
        }
        _ => expr,
    }
}

/// Converts a value for a column, or for the common type of several values.
pub(super) fn as_value_of(expr: Expr, ty: &Type) -> Expr {
    match ty {
        _ if ty.is_number() => as_number(expr),
        _ if ty.is_string() => as_text(expr),
        _ => expr,
    }
}

/// Converts the strings that have a number of their own: a hexadecimal literal, an enum, and a set.
pub(super) fn as_number(expr: Expr) -> Expr {
    match (expr.ty(), expr) {
        (_, Expr::Constant(bytes @ Value::Bytes(_))) => Expr::Constant(Type::Bit(64).cast(bytes)),
        (Type::Enum(words), expr) => {
            let words = words.iter().map(|it| Expr::Constant(it.as_str().into()));
            call("enum_number", [expr].into_iter().chain(words).collect())
                .expect("an enum has a word")
        }
        (Type::Set(words), expr) => {
            call("set_bits", vec![expr, Expr::Constant(words.join(",").into())])
                .expect("it takes two arguments")
        }
        (_, other) => other,
    }
}

pub(super) fn argument_count(function: &str) -> Error {
    error!(ArgumentCount, "Incorrect parameter count in the call to native function '{function}'")
}
