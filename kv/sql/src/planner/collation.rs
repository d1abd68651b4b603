//! The choice of a collation where strings meet, by MySQL's rules of coercibility.
//!
//! The operand with the greatest [`Strength`] decides, and the others are given its collation. So the executor only
//! compares text of one collation, and an index is used exactly if its column has kept its own.

use super::folding;
use crate::datum::{Charset, Collation, Length, Type, Value};
use crate::error::{Result, bail};
use crate::function::Function;
use crate::plan::{Expr, Test};
use crate::syntax::ast::Strength;

/// The collation that an operand brings along.
#[derive(Clone, Copy)]
struct Claim {
    collation: Collation,
    strength: Strength,
    is_bytes: bool,
    /// Whether it comes from version 0.1.0, whose collations stood for any name.
    is_legacy: bool,
}

impl Claim {
    /// Bytes win a tie, then a larger character set, and then a binary collation.
    fn rank(self) -> impl Ord {
        let Claim { collation, strength, is_bytes, is_legacy } = self;
        (strength, is_bytes, collation.charset(), collation.is_binary(), !is_legacy)
    }
}

fn claims<'a>(operands: impl IntoIterator<Item = &'a Expr>) -> Vec<Claim> {
    let claim = |it: &Expr| Claim {
        collation: it.ty().collation(),
        strength: strength(it),
        is_bytes: is_binary(it),
        is_legacy: is_legacy(it),
    };
    operands.into_iter().filter(|it| has_collation(it) || is_binary(it)).map(claim).collect()
}

fn is_legacy(expr: &Expr) -> bool {
    match (expr.ty().collation(), expr) {
        // A table of that version has one of these two as its default.
        (Collation::Binary, Expr::Field(field)) => field
            .origin
            .as_ref()
            .is_some_and(|it| matches!(it.0.collation, Collation::Legacy | Collation::Binary)),
        (Collation::Binary, _) => expr.children().iter().any(is_legacy),
        (collation, _) => collation == Collation::Legacy,
    }
}

/// Returns the strongest claim. Columns that tie result in a mixture, which has the binary collation.
fn winner(claims: &[Claim]) -> Option<Claim> {
    let best = *claims.iter().max_by_key(|it| (it.rank(), it.collation))?;
    let is_tied =
        claims.iter().any(|it| it.collation != best.collation && it.rank() == best.rank());
    if is_tied && best.strength == Strength::Column {
        let collation = Collation::bin_of(best.collation.charset());
        return Some(Claim { collation, strength: Strength::Mixed, ..best });
    }
    Some(best)
}

/// Returns how firmly an expression holds its collation.
pub(super) fn strength(expr: &Expr) -> Strength {
    let greatest =
        |parts: &[Expr]| winner(&claims(parts)).map_or(Strength::Literal, |it| it.strength);
    match expr {
        Expr::Field(field) => field.strength,
        Expr::Collate(.., strength) => *strength,
        Expr::Cast(..) | Expr::Call(.., Type::Json) => Strength::Column,
        Expr::Call(function, arguments, _) if function.inherits_collation() => {
            greatest(function.subject().map_or(arguments, |at| &arguments[at..=at]))
        }
        Expr::Case(parts, _) => greatest(parts),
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
    let (bytes, texts): (Vec<&Expr>, Vec<_>) = operands.into_iter().partition(|it| is_binary(it));
    let claims = claims(texts.iter().copied());
    let Some(Claim { collation, strength, .. }) = winner(&claims) else { return Ok(None) };
    if is_compared && strength == Strength::Mixed {
        bail!(MixedCollations, "Illegal mix of collations; choose one with COLLATE");
    }
    let rival =
        claims.iter().find(|it| it.strength == Strength::Explicit && it.collation != collation);
    let foreign = texts
        .iter()
        .find(|it| {
            is_foreign(it, collation.charset())
                || (!is_compared && collation.charset() == Charset::Ascii && may_exceed_ascii(it))
        })
        .filter(|_| bytes.iter().all(|it| self::strength(it) < strength));
    if let Some(other) = rival.map(|it| it.collation).or(foreign.map(|it| it.ty().collation())) {
        bail!(
            MixedCollations,
            "Illegal mix of collations ({}) and ({}); choose one with COLLATE",
            collation.name(),
            other.name()
        );
    }
    Ok(Some((collation, strength)))
}

/// Whether an operand is constant text that a character set cannot hold.
fn is_foreign(operand: &Expr, charset: Charset) -> bool {
    charset != Charset::Utf8mb4
        && matches!(folding::string(operand), Some(Value::Text(text, _)) if charset.restrict(&text) != *text)
}

/// Whether computed text takes a part of its characters from a constant that is not ASCII.
fn may_exceed_ascii(operand: &Expr) -> bool {
    operand.ty().is_text()
        && operand.ty().collation().charset() != Charset::Ascii
        && (is_foreign(operand, Charset::Ascii)
            || sources(operand).into_iter().any(may_exceed_ascii))
}

/// Returns the operands from which a choice or a function takes its collation.
pub(super) fn sources(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Case(parts, _) => parts.chunks(2).filter_map(<[Expr]>::last).collect(),
        Expr::Call(function, arguments, _) if function.inherits_collation() => {
            function.subject().map_or(&arguments[..], |at| &arguments[at..=at]).iter().collect()
        }
        _ => Vec::new(),
    }
}

/// Whether a binary string is a literal, or a choice among literals and numbers, that is also valid as text.
fn is_text_literal(expr: &Expr) -> bool {
    let is_valid = match (folding::string(expr), expr) {
        (Some(value), _) => str::from_utf8(&value.to_bytes()).is_ok(),
        (None, Expr::Case(..)) => {
            sources(expr).into_iter().all(|it| !is_binary(it) || is_text_literal(it))
        }
        _ => false,
    };
    is_valid && strength(expr) == Strength::Literal
}

/// Whether a binary string takes its bytes only from literals that are also valid as text.
fn is_made_of_literals(expr: &Expr) -> bool {
    let mut bytes = sources(expr).into_iter().filter(|it| is_binary(it)).peekable();
    is_binary(expr)
        && (is_text_literal(expr) || (bytes.peek().is_some() && bytes.all(is_made_of_literals)))
}

/// Returns the type and the strength of a result that is one of some operands, or is made of them.
pub(super) fn derived<'a>(
    ty: Type,
    operands: impl IntoIterator<Item = &'a Expr>,
    is_compared: bool,
) -> Result<(Type, Strength)> {
    let operands: Vec<&Expr> = operands.into_iter().collect();
    let mut bytes = operands.iter().filter(|it| has_bytes(it));
    Ok(match common(operands.iter().copied(), is_compared)? {
        Some((collation, strength))
            if ty == Type::BYTES
                && strength >= Strength::Column
                && bytes.all(|it| is_text_literal(it)) =>
        {
            (Type::TEXT.with_collation(collation), strength)
        }
        Some((collation, strength)) => (ty.with_collation(collation), strength),
        None => (ty, bytes.map(|it| strength(it)).max().unwrap_or_default()),
    })
}

/// Converts compared operands to their common collation. A column's collation also wins over a binary literal.
pub(super) fn align(operands: &mut [Expr]) -> Result<()> {
    let Some((collation, strongest)) = common(&*operands, true)? else { return Ok(()) };
    for operand in operands {
        if is_binary(operand)
            && strongest > strength(operand)
            && let Some(Value::Bytes(bytes)) = &folding::value(operand)
        {
            *operand = Expr::Constant(Value::decoded(bytes, collation));
        } else if (operand.ty().is_text() && operand.ty().collation() != collation)
            || (is_binary(operand) && strongest == Strength::Explicit)
            || (strongest > strength(operand) && is_made_of_literals(operand))
        {
            *operand = collate(
                narrowed(operand.clone(), collation.charset())?,
                collation,
                strength(operand),
            );
        }
    }
    Ok(())
}

/// Converts the text among some operands to the collation of one of them.
pub(super) fn convert_to(subject: usize, operands: &mut [Expr]) -> Result<()> {
    if !has_collation(&operands[subject]) {
        return Ok(());
    }
    let collation = operands[subject].ty().collation();
    let column = Some(operands[subject].clone()).filter(|it| it.as_slot().is_some());
    for operand in operands
        .iter_mut()
        .filter(|it| is_binary(it) || (has_collation(it) && it.ty().collation() != collation))
    {
        let checked = match (narrowed(operand.clone(), collation.charset())?, &column) {
            // Nothing is converted for a subject that is null.
            (check @ Expr::Call(function, ..), Some(column))
                if function.name() == "within_charset" =>
            {
                let is_null = Function::named("isnull").expect("it is a function");
                let is_null = Expr::Call(is_null, vec![column.clone()], Type::INT);
                Expr::Case(vec![is_null, Expr::Constant(Value::Null), check], Type::TEXT)
            }
            (other, _) => other,
        };
        *operand = collate(checked, collation, Strength::Literal);
    }
    Ok(())
}

/// Adds a check that a string fits a character set, unless that is certain. A constant is checked at once.
fn narrowed(operand: Expr, charset: Charset) -> Result<Expr> {
    if !is_binary(&operand) && operand.ty().collation().charset() <= charset {
        return Ok(operand);
    }
    let (check, name) =
        (Function::named("within_charset").expect("it is a function"), charset.name().into());
    match folding::value(&operand) {
        Some(value) => Ok(check.apply(&[value, name], &Type::TEXT).map(|_| operand)?),
        None => Ok(Expr::Call(check, vec![operand, Expr::Constant(name)], Type::TEXT)),
    }
}

pub(super) fn is_binary(expr: &Expr) -> bool {
    matches!(expr.ty(), Type::Bytes(_))
}

/// Whether an operand is a binary string where it meets text.
fn has_bytes(expr: &Expr) -> bool {
    matches!(expr.ty(), Type::Bytes(_) | Type::Bit(_))
}

/// Gives the operand of `IN` or `BETWEEN` the collation that applies among it and all others, if they are strings.
pub(super) fn align_with<'a>(
    operand: &mut Expr,
    others: impl Iterator<Item = &'a Expr> + Clone,
) -> Result<()> {
    if is_binary(operand) {
        align_bytes(operand, others.clone())?;
    }
    if !operand.ty().is_text() {
        return Ok(());
    }
    let all = || others.clone().map(|it| it as &Expr).chain([&*operand]);
    let are_strings = all().all(|it| it.ty().is_string() || it.ty() == Type::Null);
    let firmest = all().filter(|it| has_collation(it)).map(strength).max();
    // Beside numbers, only plain text is read the same as its bytes are.
    let is_plain = matches!(operand.ty(), Type::Text(Length::Fixed(_) | Length::Varying(_), _))
        && all().all(|it| !it.ty().is_temporal() && it.ty() != Type::Json);
    if (are_strings || is_plain) && all().any(|it| has_bytes(it) && Some(strength(it)) >= firmest) {
        // MySQL goes from left to right, so bytes do not resolve an earlier conflict.
        let earlier = others.clone().map(|it| it as &Expr).take_while(|it| !is_binary(it));
        common(earlier.chain([&*operand]).filter(|it| strength(it) >= Strength::Column), true)?;
        *operand = operand.clone().cast(&Type::BYTES);
    } else if let Some((collation, strongest)) = common(all(), true)?
        && (are_strings || strongest == Strength::Explicit)
        && (collation, strongest) != (operand.ty().collation(), strength(operand))
    {
        *operand = collate(operand.clone(), collation, strongest);
    }
    Ok(())
}

/// Does that for a binary operand: it becomes text if a collation is stronger than all bytes, and stays bytes otherwise.
fn align_bytes<'a>(
    operand: &mut Expr,
    others: impl Iterator<Item = &'a Expr> + Clone,
) -> Result<()> {
    let firmest = others.clone().filter(|it| it.ty().is_text()).max_by_key(|it| strength(it));
    let are_strings = others.clone().all(|it| it.ty().is_string() || it.ty() == Type::Null);
    let Some(text) = firmest.filter(|it| are_strings && strength(it) > strength(operand)) else {
        return Ok(());
    };
    if others.filter(|it| is_binary(it)).any(|it| strength(it) >= strength(text)) {
        *operand = Expr::Collate(Box::new(operand.clone()), Type::BYTES, strength(text));
    } else {
        let mut pair = [operand.clone(), text.clone()];
        align(&mut pair)?;
        [*operand, _] = pair;
    }
    Ok(())
}

/// Makes text of the binary literals among some operands, if they meet a column of text.
pub(super) fn adopt_literals(operands: Vec<Expr>) -> Vec<Expr> {
    let columns =
        operands.iter().filter(|it| it.ty().is_text() && strength(it) >= Strength::Column);
    let widest = columns.map(|it| it.ty().collation()).max_by_key(|it| it.charset());
    let (has_column, latin1) =
        (widest.is_some(), widest.filter(|it| it.charset() == Charset::Latin1));
    let adopt = |it: Expr| match it.as_constant() {
        Some(Value::Bytes(bytes)) if let Some(collation) = latin1 => {
            Expr::Constant(Value::decoded(bytes, collation))
        }
        Some(Value::Bytes(bytes)) if has_column && str::from_utf8(bytes).is_ok() => {
            Expr::Constant(Value::of_string(bytes))
        }
        None if has_column && is_binary(&it) && is_text_literal(&it) => {
            collate(it, Collation::default(), Strength::Literal)
        }
        _ => it,
    };
    operands.into_iter().map(adopt).collect()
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
