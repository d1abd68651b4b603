//! The types of parameters.
//!
//! Many drivers bind every value as a string. MySQL gives such a parameter the type of the operands beside it, so
//! `balance + ?` is exact and `GREATEST(n, ?)` compares numbers. A literal string keeps its own type, also if a template has
//! made a parameter of it.

use super::Planner;
use super::operand::read;
use super::quotient::combined;
use crate::datum::{Context, Type, Value};
use crate::error::Result;
use crate::plan::Expr;
use crate::syntax::ast::{self, Origin};

/// The kind of expression whose operands share a type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Among {
    /// Arithmetic, which reads the other operand as a number.
    Terms,
    Arguments,
    /// The results of `CASE`, where a string stays one unless it is valid for the type.
    Branches,
}

impl Planner<'_> {
    /// Converts the strings that are bound among some planned operands to the type of the others.
    pub(super) fn type_parameters<'s>(
        &mut self,
        among: Among,
        sources: impl IntoIterator<Item = &'s ast::Expr, IntoIter: Clone>,
        planned: &mut [Expr],
    ) -> Result<()> {
        let sources = sources.into_iter();
        if !sources.clone().any(|it| self.has_bound_text(it)) {
            return Ok(());
        }
        let others = sources.clone().zip(&*planned).filter(|it| !is_open(it.0)).map(|it| it.1.ty());
        let Some(common) = others.reduce(|a, b| a.unify(&b)) else { return Ok(()) };
        let ty = if among == Among::Terms { common.numeric() } else { common };
        for (source, planned) in sources.zip(planned) {
            if is_open(source) && self.has_bound_text(source) {
                let typed = self.typed(source, &ty)?;
                if among != Among::Branches || !matches!(typed, Expr::Read(..)) {
                    *planned = typed;
                }
            }
        }
        Ok(())
    }

    /// Converts the bound strings among the arguments of a function to the type that it expects.
    pub(super) fn type_arguments(&mut self, call: &ast::Call, planned: &mut [Expr]) -> Result<()> {
        match (call.name.as_str(), &call.arguments[..]) {
            ("greatest" | "least" | "coalesce" | "ifnull" | "nullif", all) => {
                self.type_parameters(Among::Arguments, all, planned)
            }
            ("round" | "truncate", [number, ..])
                if is_open(number) && self.has_bound_text(number) =>
            {
                self.typed(number, &Type::decimal(0)).map(|it| planned[0] = it)
            }
            _ => Ok(()),
        }
    }

    /// Makes a bound string without digits null beside a date, with a warning. The same literal is an error.
    pub(super) fn type_compared(&self, source: &ast::Expr, planned: &mut [Expr], other: &[Expr]) {
        if let ([own], [other]) = (planned, other)
            && other.ty().is_moment()
            && self.has_bound_text(source)
            && own.as_constant().is_some_and(|it| !it.to_bytes().iter().any(u8::is_ascii_digit))
        {
            *own = read(own.clone(), Context::Moment);
        }
    }

    /// Plans an [open](is_open) expression for a type.
    fn typed(&mut self, source: &ast::Expr, ty: &Type) -> Result<Expr> {
        match source {
            ast::Expr::Arithmetic(operator, pair) => self.descend(|planner| {
                let ty = ty.numeric();
                let pair = [planner.typed(&pair[0], &ty)?, planner.typed(&pair[1], &ty)?];
                Ok(combined(*operator, pair))
            }),
            parameter => Ok(match self.operand(parameter)? {
                Expr::Constant(text @ Value::Text(..)) => converted(text, ty),
                bytes
                    if (ty.is_number() || ty.is_temporal())
                        && let Some(text) = spelled(&bytes) =>
                {
                    converted(text, ty)
                }
                other => other,
            }),
        }
    }

    /// Whether an expression is a parameter with a string, or arithmetic on parameters of which one has a string.
    fn has_bound_text(&self, source: &ast::Expr) -> bool {
        match source {
            ast::Expr::Parameter(at, Origin::Client) => {
                self.environment.parameters.get(*at).is_some_and(Value::is_string)
            }
            ast::Expr::Arithmetic(_, pair) => {
                pair.iter().rev().all(is_open)
                    && pair.iter().rev().any(|it| self.has_bound_text(it))
            }
            _ => false,
        }
    }
}

/// Whether an expression has no type of its own: a parameter, or arithmetic on nothing else.
fn is_open(source: &ast::Expr) -> bool {
    match source {
        ast::Expr::Parameter(_, origin) => *origin == Origin::Client,
        ast::Expr::Arithmetic(_, pair) => pair.iter().rev().all(is_open),
        _ => false,
    }
}

/// Returns constant bytes as text, unless they are a hexadecimal literal.
pub(super) fn spelled(expr: &Expr) -> Option<Value> {
    match (expr, expr.as_constant()?) {
        (Expr::Collate(..), bytes @ Value::Bytes(_)) => Some(bytes.to_text().into_owned().into()),
        _ => None,
    }
}

/// Converts a string to a number, a date or a time. It keeps all its digits, whatever the type could hold.
fn converted(text: Value, ty: &Type) -> Expr {
    if ty.is_number() && ty.widened() != Type::Double {
        let exact = Type::decimal(text.to_decimal().scale()).convert(text.clone());
        match (text.to_text().trim().parse::<u64>(), exact) {
            (Ok(int), _) if ty.is_integer() => return Expr::Constant(int.into()),
            (_, (decimal, None)) => return Expr::Constant(decimal),
            _ => {}
        }
    }
    // Only the column that stores them knows what an offset and the zero date mean.
    let is_plain = !text.means_zero_date() && !text.read_datetime().is_some_and(|it| it.has_offset);
    let (is_empty, text) = (text.to_text().trim().is_empty(), Expr::Constant(text));
    match ty {
        // A double would be 0 without a report.
        _ if ty.is_number() && is_empty => read(text, Context::Integer),
        _ if ty.is_number() => read(text, Context::Real),
        _ if ty.is_moment() && is_plain => match read(text, Context::Moment) {
            Expr::Read(invalid, context, _) => Expr::Read(invalid, context, ty.widened()),
            moment => moment,
        },
        Type::Time(_) => read(text, Context::Time),
        _ => text,
    }
}
