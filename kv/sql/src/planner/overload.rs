//! Functions whose implementation depends on the types of their arguments.

use super::collation::{self, collate, is_binary, strength};
use super::comparison::{Rule, as_string, check_dates, comparable};
use super::folding;
use super::operand::{as_text, built_in, call, read, result_type};
use crate::datum::{Collation, Context, Type, Value, Words};
use crate::error::{Error, Kind, Result};
use crate::plan::Expr;
use crate::syntax::ast::{Arithmetic, Comparison, Strength};

/// Plans `LEAST` or `GREATEST`. One date among the arguments makes all of them compare as dates.
pub(super) fn extreme(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    let types: Vec<Type> = arguments.iter().map(Expr::ty).collect();
    let common = types.iter().fold(Type::Null, |a, b| a.unify(b));
    if common == Type::Float {
        return call(name, arguments);
    }
    if !common.is_string() && common != Type::Json {
        return call(name, arguments.into_iter().map(|it| it.cast(&common.widened())).collect());
    }
    let form = date_form(&arguments);
    let strings = arguments.into_iter().map(as_text).map(|it| match it.ty() {
        ty if ty.is_string() => it,
        Type::Json => it.cast(&Type::TEXT.unify(&Type::Json)),
        ty => collate(it, ty.collation(), Strength::Literal),
    });
    let strings: Vec<Expr> = strings.collect();
    // The result is one of them, so they must fit together as the branches of a choice do.
    collation::common(&strings, false)?;
    match form {
        None => call(name, strings),
        Some(_) if types.iter().any(|it| it.is_time() || *it == Type::Json) => {
            Err(Error::unsupported(
                "LEAST or GREATEST of a date and a TIME or JSON; convert them with CAST",
            ))
        }
        Some(form) => call(
            &format!("{name}_date"),
            [Expr::Constant(form.zero())].into_iter().chain(strings).collect(),
        ),
    }
}

/// Returns the type of the most precise date among some arguments, with the fractional digits of all of them.
fn date_form(arguments: &[Expr]) -> Option<Type> {
    let dates =
        arguments.iter().map(Expr::ty).filter(Type::is_moment).reduce(|a, b| a.unify(&b))?;
    let timestamp = built_in("timestamp");
    let digits = arguments.chunks(1).map(|it| result_type(timestamp, it).scale()).max()?;
    Some(if dates == Type::Date { dates } else { Type::DateTime(digits) })
}

/// Plans the addition or subtraction of an interval, whose unit decides how its amount is read.
pub(super) fn shift(name: &str, mut arguments: Vec<Expr>) -> Result<Expr> {
    let context = match arguments[2].as_constant().map(Value::to_text).as_deref() {
        Some("second") => Context::Real,
        Some(unit) if !unit.contains('_') => Context::Integer,
        _ => Context::Any,
    };
    arguments[1] = read(arguments[1].clone(), context);
    call(name, arguments)
}

/// Plans `JSON_SEARCH`. A literal pattern takes the binary collation of the document's strings.
pub(super) fn json_search(mut arguments: Vec<Expr>) -> Result<Expr> {
    if let Some(pattern) = arguments.get_mut(2).filter(|it| strength(it) == Strength::Literal) {
        *pattern = collate(pattern.clone(), Collation::Bin, Strength::Explicit);
    }
    call("json_search", arguments)
}

/// Plans `FIELD`, which compares numbers if an argument is one, and otherwise strings.
pub(super) fn field(arguments: Vec<Expr>) -> Result<Expr> {
    let has_number = arguments.iter().any(|it| it.ty().is_number());
    let convert = |it| if has_number { read(it, Context::Real) } else { as_string(it) };
    match call("field", arguments.into_iter().map(convert).collect())? {
        Expr::Call(_, arguments, ty) if is_simple(&arguments[0]) => {
            let branches = arguments[1..].iter().cloned().zip((1..).map(number));
            Ok(switch(&arguments[0], branches, number(0), ty))
        }
        other => Ok(other),
    }
}

/// Plans `ELT`.
pub(super) fn element(arguments: Vec<Expr>) -> Result<Expr> {
    let originals = arguments.clone();
    match call("elt", arguments)? {
        Expr::Call(_, arguments, ty)
            if is_simple(&arguments[0]) && arguments[0].ty().is_integer() =>
        {
            // A hexadecimal literal keeps its number, also beside text.
            let results = originals.into_iter().zip(&arguments).skip(1).map(|(original, it)| {
                if matches!(original, Expr::Constant(Value::Bytes(_))) {
                    original
                } else {
                    it.clone()
                }
            });
            let branches = (1..).map(number).zip(results);
            Ok(switch(&arguments[0], branches, Expr::Constant(Value::Null), ty))
        }
        other => Ok(other),
    }
}

/// Whether evaluating an expression for each branch costs nothing.
fn is_simple(expr: &Expr) -> bool {
    matches!(expr, Expr::Field(_) | Expr::Constant(_))
}

fn number(position: usize) -> Expr {
    Expr::Constant(position.into())
}

/// Returns the result of the first branch whose key equals an operand. Unlike a call, it evaluates nothing beyond that.
fn switch(
    operand: &Expr,
    branches: impl Iterator<Item = (Expr, Expr)>,
    otherwise: Expr,
    ty: Type,
) -> Expr {
    let test = |key| Expr::Compare(Comparison::Eq, Box::new([operand.clone(), key]));
    Expr::Case(
        branches.flat_map(|(key, result)| [test(key), result]).chain([otherwise]).collect(),
        ty,
    )
}

/// Plans an operation on bits. It works on binary strings, unless those are all hexadecimal literals.
pub(super) fn bitwise(name: &str, mut arguments: Vec<Expr>) -> Result<Expr> {
    // Nothing is evaluated after a null.
    if let [Expr::Constant(Value::Null), right] = &mut arguments[..] {
        *right = Expr::Constant(Value::Null);
    }
    let mut operands = arguments.iter().take(if matches!(name, "<<" | ">>") { 1 } else { 2 });
    let is_bytewise =
        operands.clone().all(is_binary) && operands.any(|it| !matches!(it, Expr::Constant(_)));
    match name {
        "bit_count" if is_bytewise => call("binary_bit_count", arguments),
        _ if is_bytewise => call(&format!("binary{name}"), arguments),
        _ => call(name, arguments),
    }
}

/// Plans `NULLIF`. A date or a time becomes a string, and a literal takes the collation in which it is compared.
pub(super) fn null_if(value: Expr, other: Expr) -> Result<Expr> {
    check_dates(&value, &other)?;
    let result = stored_form(&value, &other).map_or_else(|| value.clone(), Expr::Constant);
    // Unlike an operator, it leaves a column of text its time beside a `DATE`.
    let keeps_time = |date: &Expr, text: &Expr| {
        date.ty() == Type::Date && text.ty().is_string() && !folding::is_constant(text)
    };
    let rule = if keeps_time(&value, &other) || keeps_time(&other, &value) {
        Rule::Dates
    } else {
        Rule::Operator
    };
    let [left, right] = rule.apply([value.clone(), other]);
    let pair = comparable(left, right)?;
    let is_converted = value.as_constant().is_some()
        && pair[0].ty().is_text()
        && pair[0].ty().collation().charset() != value.ty().collation().charset();
    let ty = match value.ty() {
        ty if ty.is_temporal() => Type::TEXT,
        _ if is_converted => pair[0].ty(),
        ty => ty.without_words(),
    };
    let is_equal = Expr::Compare(Comparison::Eq, Box::new(pair));
    Ok(Expr::Case(vec![is_equal, Expr::Constant(Value::Null), result], ty))
}

/// Returns the integer by which MySQL replaces a constant that it compares with a `BIGINT` or `YEAR` column.
fn stored_form(constant: &Expr, column: &Expr) -> Option<Value> {
    let ty = column.as_slot().map(|_| column.ty())?;
    let value = folding::value(constant)
        .filter(|it| !matches!(it, Value::Null | Value::Bytes(_) | Value::Json(_)))?;
    let (stored, loss) = ty.store(value.clone());
    let is_replaced = match ty {
        Type::Year => true,
        Type::INT | Type::UNSIGNED => stored.to_decimal() == value.to_decimal(),
        _ => false,
    };
    (is_replaced && loss != Some(Kind::OutOfRange)).then_some(stored)
}

/// Plans `FIND_IN_SET` for a `SET` column, where the position is that in the column's definition.
pub(super) fn find_member(word: Expr, column: Expr, words: &Words) -> Result<Expr> {
    let all = collate(Expr::Constant(words.join(",").into()), words.collation, Strength::Column);
    let position = call("find_in_set", vec![word.clone(), all])?;
    let is_member = call("sign", vec![call("find_in_set", vec![word, column])?])?;
    Ok(Expr::Arithmetic(Arithmetic::Multiply, Box::new([is_member, position]), Type::INT))
}
