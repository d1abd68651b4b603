//! Implicit conversions. Operands are converted when they are planned, so the executor sees matching types, and each
//! conversion that can lose data is a node that reports it.

use super::{collation, folding, pattern};
use crate::datum::{Context, Type, Value};
use crate::error::{Error, Result, error};
use crate::function::Function;
use crate::plan::Expr;

/// Plans a call of a scalar function, or its result if that is known already.
pub(super) fn call(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    let function = Function::named(name)
        .ok_or_else(|| error!(DoesNotExist, "FUNCTION {name} does not exist"))?;
    if !function.arity.contains(&arguments.len()) {
        return Err(argument_count(name));
    }
    if function.name().starts_with("regexp_") {
        pattern::check(name, &arguments[0], &arguments[1])?;
    }
    let arguments = if function.inherits_collation() {
        collation::adopt_literals(arguments)
    } else {
        arguments
    };
    let context = |at| function.context(at);
    let numbered = arguments.into_iter().enumerate();
    let arguments: Vec<Expr> = numbered
        .map(|(at, it)| if context(at) == Context::Real { read(it, Context::Real) } else { it })
        .collect();
    let type_for = |arguments: &[Expr]| result_type(function, arguments);
    let reads_text = function.reads_text(&type_for(&arguments));
    let textual =
        |(at, it)| if reads_text && context(at) == Context::Any { as_text(it) } else { it };
    let mut arguments: Vec<Expr> = arguments.into_iter().enumerate().map(textual).collect();
    function.subject().map_or(Ok(()), |it| collation::convert_to(it, &mut arguments))?;
    let ty = type_for(&arguments);
    let mut arguments: Vec<Expr> =
        arguments.into_iter().enumerate().map(|(at, it)| argument(function, at, it)).collect();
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

/// Converts an argument. A date that is computed from a string stays a date where its text would be read as a time.
fn argument(function: &Function, position: usize, expr: Expr) -> Expr {
    let context = function.context(position);
    let reads_time =
        context == Context::Time || matches!(function.name(), "addtime" | "subtime" | "timediff");
    match expr {
        Expr::Call(shift, arguments, Type::Text(..))
            if reads_time && matches!(shift.name(), "date_add" | "date_sub") =>
        {
            Expr::Call(shift, arguments, Type::Null)
        }
        // Except for a cast, the chosen branch is read as an integer without becoming a string first.
        Expr::Case(parts, ty @ Type::Text(..))
            if context == Context::Integer && !matches!(function.name(), "signed" | "unsigned") =>
        {
            let rounded = |it: Expr| match before_text(it.clone()) {
                number if number.ty().is_number() && !number.ty().is_integer() => {
                    internal("signed", number)
                }
                _ => it,
            };
            read(Expr::Case(map_results(parts, rounded), ty), context)
        }
        other => read(other, context),
    }
}

/// Returns the type of a call. It can depend on constants, such as the number of digits of their seconds.
pub(super) fn result_type(function: &Function, arguments: &[Expr]) -> Type {
    let constant = |it: &Expr| it.as_constant().cloned().or_else(|| folding::string(it));
    let constants: Vec<_> = arguments.iter().map(constant).collect();
    let known = arguments.iter().map(Expr::ty).zip(constants.iter().map(Option::as_ref));
    (function.returns)(&known.collect::<Vec<_>>())
}

/// Converts an operand for a context. A constant is converted at once, unless that has a loss to report.
pub(super) fn read(expr: Expr, context: Context) -> Expr {
    if !context.is_numeric() {
        return converted(expr, context);
    }
    match (context, expr.ty(), expr) {
        (Context::Real, Type::Enum(_) | Type::Set(_), expr) => as_number(expr).cast(&Type::Double),
        (Context::Decimal, Type::Set(_), expr) => as_number(expr).cast(&Type::decimal(0)),
        // The chosen branch is read as a number without becoming a string first.
        (Context::Real | Context::Truth, Type::Text(..) | Type::Bytes(_), Expr::Case(parts, _)) => {
            Expr::Case(map_results(parts, |it| read(before_text(it), Context::Real)), Type::Double)
        }
        (Context::Real | Context::Truth, ty, column @ Expr::Field(_)) if ty.is_blob() => {
            converted(column, Context::UncheckedReal)
        }
        (Context::Integer, Type::Float, column @ Expr::Field(_)) => {
            internal("float_integer", column)
        }
        (
            Context::Integer,
            Type::Double | Type::Float,
            computed @ (Expr::Arithmetic(..) | Expr::Call(..) | Expr::Cast(..)),
        ) => internal("double_integer", computed),
        (Context::Decimal, _, empty)
            if empty.as_constant().is_some_and(|it| it.is_string() && it.to_bytes().is_empty()) =>
        {
            empty.cast(&Type::decimal(0))
        }
        // A literal without digits is only truncated, where a column is invalid.
        (Context::Decimal, _, literal)
            if literal.as_constant().is_some_and(|it| it.is_string() && it.to_double() == 0.0) =>
        {
            read(literal, Context::Real)
        }
        (.., expr) => converted(as_number(expr), context),
    }
}

fn converted(expr: Expr, context: Context) -> Expr {
    let Some(ty) = context.target(&expr.ty()) else { return expr };
    match expr.as_constant().map(|it| context.read(it.clone())) {
        Some((value, None)) => Expr::Constant(value),
        _ => Expr::Read(Box::new(expr), context, ty),
    }
}

/// Converts an operand that meets JSON: a condition becomes `true` or `false`.
pub(super) fn as_json(expr: Expr) -> Result<Expr> {
    if expr.is_condition() { call("json_boolean", vec![expr]) } else { Ok(expr) }
}

/// Returns a function that the planner itself names.
pub(super) fn built_in(name: &'static str) -> &'static Function {
    Function::named(name).expect("the planner names only functions that exist")
}

/// Applies a conversion that only the planner calls.
pub(super) fn internal(name: &'static str, operand: Expr) -> Expr {
    let function = built_in(name);
    Expr::Call(function, vec![operand], (function.returns)(&[]))
}

/// Converts the results among the parts of a `CASE`.
pub(super) fn map_results(parts: Vec<Expr>, convert: impl Fn(Expr) -> Expr) -> Vec<Expr> {
    let last = parts.len() - 1;
    let part = |(at, it)| if at % 2 == 1 || at == last { convert(it) } else { it };
    parts.into_iter().enumerate().map(part).collect()
}

/// Converts an operand that becomes a string: a `FLOAT` has fewer digits there, a `BIT` is its bytes, and each branch of
/// a `CASE` keeps its own notation.
pub(super) fn as_text(expr: Expr) -> Expr {
    match (expr.ty(), expr) {
        (Type::Decimal(..) | Type::Float | Type::Double, Expr::Case(parts, _)) => {
            Expr::Case(map_results(parts, as_text), Type::TEXT)
        }
        (Type::Int(_) | Type::Unsigned(_), Expr::Case(parts, _))
            if parts.chunks(2).any(|it| matches!(it[it.len() - 1].ty(), Type::Bit(_))) =>
        {
            Expr::Case(map_results(parts, as_text), Type::TEXT)
        }
        (Type::Float | Type::Double, computed @ (Expr::Arithmetic(..) | Expr::Call(..))) => {
            internal("double_text", computed)
        }
        (Type::Float, expr) => internal("float_text", expr),
        (Type::Bit(bits), expr) => {
            Expr::Call(built_in("bit_bytes"), vec![expr, Expr::Constant(bits.into())], Type::BYTES)
        }
        (_, other) => other,
    }
}

/// Undoes [`as_text`] for a number.
pub(super) fn before_text(expr: Expr) -> Expr {
    match expr {
        Expr::Call(function, mut arguments, _)
            if matches!(function.name(), "float_text" | "double_text" | "bit_bytes") =>
        {
            arguments.swap_remove(0)
        }
        other => other,
    }
}

/// Converts the strings that have a number of their own: a hexadecimal literal, an enum, a set, and a computed date.
pub(super) fn as_number(expr: Expr) -> Expr {
    match (expr.ty(), expr) {
        (_, Expr::Constant(bytes @ Value::Bytes(_))) => Expr::Constant(Type::Bit(64).cast(bytes)),
        (Type::Text(..), Expr::Call(function, arguments, _))
            if matches!(
                function.name(),
                "date_add" | "date_sub" | "addtime" | "subtime" | "least_date" | "greatest_date"
            ) =>
        {
            Expr::Call(function, arguments, Type::Double)
        }
        // MySQL reads the text of this document, in which `true` is no number.
        (Type::Json, Expr::Call(function, arguments, _)) if function.is_coalesce() => {
            Expr::Call(function, arguments, Type::TEXT)
        }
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

pub(super) fn operand_columns(count: usize) -> Error {
    error!(OperandColumns, "Operand should contain {count} column(s)")
}
