//! Names and types of expressions.

use super::collation::{self, collate, constant};
use super::comparison::{Rule, without_json};
use super::operand::{
    as_json, as_number, as_text, before_text, call, map_results, operand_columns, read,
};
use super::parameter::Among;
use super::quotient::{combined, drops_digits, unrounded};
use super::scope::Scope;
use super::{Planner, folding};
use crate::datum::{Charset, Collation, Context, Type, Value};
use crate::error::{Result, bail};
use crate::plan::{Expr, search};
use crate::syntax::ast::{self, Arithmetic, Comparison, Strength};
use crate::syntax::old_collation;

impl Planner<'_> {
    /// Plans an expression whose values are exactly of its type.
    pub(crate) fn expr(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let may_divide = match expr {
            ast::Expr::Call(call) => call.name == "avg" || call.name == "-",
            other => matches!(other, ast::Expr::Arithmetic(..)),
        };
        let planned = self.operand(expr)?;
        Ok(match planned.ty() {
            ty @ Type::Decimal(..) if may_divide && planned.as_constant().is_none() => {
                let rounded = Expr::Cast(Box::new(planned), ty);
                match self.scopes.last() {
                    Some(scope) => scope.rolled_up(rounded),
                    None => rounded,
                }
            }
            _ => planned,
        })
    }

    pub(super) fn exprs(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|it| self.expr(it)).collect()
    }

    pub(super) fn condition(&mut self, expr: &ast::Expr) -> Result<Expr> {
        Ok(read(self.comparand(expr)?, Context::Truth))
    }

    /// Plans the parts of `AND` or `OR`. Constants come first, since MySQL evaluates them before it reads a row.
    pub(super) fn conditions(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Expr>> {
        let mut parts: Vec<Expr> =
            exprs.iter().map(|it| self.condition(it)).collect::<Result<_>>()?;
        parts.sort_by_key(|it| !folding::is_constant(it));
        Ok(parts)
    }

    /// Plans an operand of a comparison, which sees the extra digits of a quotient.
    pub(super) fn comparand(&mut self, expr: &ast::Expr) -> Result<Expr> {
        if matches!(expr, ast::Expr::Arithmetic(..)) { self.operand(expr) } else { self.expr(expr) }
    }

    /// Plans an operand that is read as a number.
    pub(super) fn number(&mut self, expr: &ast::Expr) -> Result<Expr> {
        Ok(read(unrounded(self.operand(expr)?), Context::Real))
    }

    /// Plans an operand of arithmetic, which keeps the extra digits of a quotient.
    pub(super) fn operand(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let planned = self.descend(|planner| planner.node(expr))?;
        Ok(match self.scopes.last() {
            Some(scope) => scope.rolled_up(planned),
            None => planned,
        })
    }

    fn node(&mut self, expr: &ast::Expr) -> Result<Expr> {
        match expr {
            ast::Expr::Literal(value) => self.literal(value.clone()),
            ast::Expr::Boolean(truth) => Ok(Expr::Boolean(*truth)),
            ast::Expr::Parameter(at, _) => {
                self.environment.dependencies.note_value(*at);
                match self.environment.parameters.get(*at).cloned().into() {
                    // Bare bytes would be a hexadecimal literal, and so a number beside one.
                    bytes @ Value::Bytes(_) => Ok(constant(bytes, Strength::Literal)),
                    other => self.literal(other),
                }
            }
            ast::Expr::Variable(name)
                if let Some(field) = self.loaded.iter().find(|it| it.name == *name) =>
            {
                Ok(Expr::Field(field.clone()))
            }
            ast::Expr::Variable(name) => match (self.environment.variable)(name) {
                Some(value) => {
                    self.environment.dependencies.note_transient();
                    Ok(constant(value, Strength::System))
                }
                None => bail!(UnknownVariable, "Unknown system variable '{name}'"),
            },
            ast::Expr::Introduced(value) => Ok(constant(value.clone(), Strength::Literal)),
            ast::Expr::Collate(operand, collation) => self.collated(operand, *collation),
            ast::Expr::CastText(operand, length, collation) => {
                let ty = Type::Text(*length, collation.unwrap_or(self.environment.collation));
                Ok(Expr::Cast(Box::new(as_text(self.expr(operand)?)), ty))
            }
            ast::Expr::Column(path) => self.column(path),
            ast::Expr::Default => {
                bail!(Parse, "DEFAULT is allowed only as the whole value of a column")
            }
            ast::Expr::Row(_) => Err(operand_columns(1)),
            ast::Expr::And(parts) => self.conditions(parts).map(Expr::And),
            ast::Expr::Or(parts) => {
                self.branches(parts.len(), |it| it.conditions(parts)).map(Expr::Or)
            }
            ast::Expr::Compare(comparison, pair) => self.comparison(*comparison, pair.each_ref()),
            ast::Expr::Arithmetic(operator, sources) => self.arithmetic(*operator, sources),
            ast::Expr::Between(parts) => {
                self.with_operand(&parts[0], |it, row| it.between(row, [&parts[1], &parts[2]]))
            }
            ast::Expr::In(operand, list) if let [only] = &list[..] => {
                self.comparison(Comparison::Eq, [operand, only])
            }
            ast::Expr::In(operand, list) => {
                self.with_operand(operand, |it, row| it.membership(row, list))
            }
            ast::Expr::Case { operand, branches, otherwise } => {
                self.branches(branches.len(), |it| match operand {
                    Some(operand) => {
                        it.with_operand(operand, |it, row| it.case(Some(row), branches, otherwise))
                    }
                    None => it.case(None, branches, otherwise),
                })
            }
            ast::Expr::Cast(operand, ty) => self.cast(operand, ty),
            ast::Expr::Call(not) if not.name == "not" => self.negation(not),
            ast::Expr::Call(call) => self.call(call),
            ast::Expr::Subquery(query) => self.scalar_subquery(query),
            ast::Expr::Exists(query) => self.exists(query),
            ast::Expr::Any(comparison, operand, query) => {
                self.any(*comparison, operand, query, false)
            }
        }
    }

    fn negation(&mut self, not: &ast::Call) -> Result<Expr> {
        match &not.arguments[..] {
            [ast::Expr::Any(comparison, operand, query)] => {
                call("not", vec![self.any(*comparison, operand, query, true)?])
            }
            // Whether a key serves `NOT IN` depends on the values.
            [ast::Expr::In(_, list)] if list.len() > 1 => self.with_constants(|it| it.call(not)),
            _ => self.call(not),
        }
    }

    fn arithmetic(&mut self, operator: Arithmetic, sources: &[ast::Expr; 2]) -> Result<Expr> {
        let mut pair = [self.operand(&sources[0])?, self.operand(&sources[1])?];
        self.type_parameters(Among::Terms, sources, &mut pair)?;
        let mut planned = combined(operator, pair);
        // The value of a constant decides how it is converted for a date or a year.
        if let Expr::Arithmetic(_, pair, _) = &mut planned
            && !pair.iter().all(folding::is_constant)
        {
            sources.iter().zip(&mut **pair).for_each(|(source, it)| self.refer_exact(source, it));
        }
        Ok(planned)
    }

    fn collated(&mut self, operand: &ast::Expr, collation: Collation) -> Result<Expr> {
        let operand = self.expr(operand)?;
        // Stored views and checks were accepted by the rules of their time.
        let collation = match collation::check_charset(&operand, collation) {
            Err(error) if self.view.is_none() && !self.is_in_catalog => return Err(error),
            Err(_) if collation.charset() == Charset::Latin1 => old_collation(collation.name()),
            _ => collation,
        };
        Ok(collate(operand, collation, Strength::Explicit))
    }

    /// Plans a literal or a parameter. Text is in the character set and the collation of the connection.
    fn literal(&self, value: Value) -> Result<Expr> {
        let collation = self.environment.collation;
        Ok(Expr::Constant(match value {
            Value::Text(text, _) if collation.charset().restrict(&text) != *text => {
                bail!(
                    InvalidValue,
                    "Invalid {} character string: '{text:.64}'; use SET NAMES utf8mb4",
                    collation.charset().name()
                )
            }
            Value::Text(text, own) if own == Collation::default() => Value::Text(text, collation),
            other => other,
        }))
    }

    fn cast(&mut self, operand: &ast::Expr, ty: &Type) -> Result<Expr> {
        match *ty {
            Type::INT => call("signed", vec![unrounded(self.operand(operand)?)]),
            Type::UNSIGNED => call("unsigned", vec![unrounded(self.operand(operand)?)]),
            Type::Json => call("cast_as_json", vec![as_json(self.expr(operand)?)?]),
            Type::Bytes(_) => Ok(Expr::Cast(Box::new(as_text(self.expr(operand)?)), ty.clone())),
            _ if ty.is_number() => {
                let convert = |it| Expr::Cast(Box::new(as_number(it)), ty.clone());
                let cast = convert(match unrounded(self.operand(operand)?) {
                    Expr::Case(parts, own) if own.is_text() => {
                        Expr::Case(map_results(parts, |it| convert(before_text(it))), ty.clone())
                    }
                    // A string without digits has an error of its own, unless it is a literal.
                    text if matches!(ty, Type::Decimal(..))
                        && matches!(text.ty(), Type::Text(..) | Type::Bytes(_))
                        && text.as_constant().is_none() =>
                    {
                        read(text, Context::Decimal)
                    }
                    other => other,
                });
                // The cast is doubled so that `unrounded` does not take it for an implicit rounding and remove it.
                Ok(if drops_digits(&cast) { convert(cast) } else { cast })
            }
            _ => {
                let operand = self.expr(operand)?;
                Ok(self.dated(operand, ty)?.cast(ty))
            }
        }
    }

    /// Whether an expression is a string for the zero date, and the mode allows that.
    pub(super) fn is_zero_date(&self, expr: &Expr) -> bool {
        !self.environment.mode.rejects_zero_dates
            && expr.ty().is_string()
            && folding::value(expr).is_some_and(|it| it.means_zero_date())
    }

    /// Completes a value that is used as one of a type with a day: a time gets the current day, and zeros the zero date.
    pub(super) fn dated(&self, expr: Expr, used_as: &Type) -> Result<Expr> {
        if used_as.is_moment() && self.is_zero_date(&expr) {
            return Ok(Expr::Constant(used_as.zero()));
        }
        if !expr.ty().is_time() || !used_as.is_moment() {
            return Ok(expr);
        }
        self.environment.dependencies.note_transient();
        call(
            "addtime",
            vec![Expr::Constant(Value::DateTime(self.local_now().date().into(), 0)), expr],
        )
    }

    fn column(&mut self, path: &[String]) -> Result<Expr> {
        let resolve = |scope: &Scope| {
            Some(
                scope
                    .resolve(path)
                    .transpose()?
                    .and_then(|it| Ok(scope.rolled_up(self.shown(it)?))),
            )
        };
        match self.scopes.iter().rev().find_map(resolve) {
            // The totals of `WITH ROLLUP` make even a literal null.
            Some(Ok(Expr::Field(field)))
                if field.is_inlined && self.scopes.iter().all(|it| it.rollup.is_none()) =>
            {
                Ok(Expr::Constant(field.literal.clone().into()))
            }
            Some(found) => self.copy(&found?),
            None => match self.outer_alias(path) {
                Some(item) => self.copy(&item),
                None => bail!(UnknownColumn, "Unknown column '{}'", path.join(".")),
            },
        }
    }

    /// Finds an earlier item of a select list in which the present subquery is. A volatile one would get another value, and an
    /// aggregate or a window function may not have its value yet.
    fn outer_alias(&self, path: &[String]) -> Option<Expr> {
        let [name] = path else { return None };
        self.scopes.iter().rev().skip(1).find_map(|scope| {
            let (_, item) =
                scope.earlier_items.iter().find(|it| it.0.eq_ignore_ascii_case(name))?;
            (!item.is_volatile() && !scope.needs_all_rows(item)).then(|| item.clone())
        })
    }

    fn case(
        &mut self,
        operand: Option<Vec<Expr>>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: &ast::Expr,
    ) -> Result<Expr> {
        let last = self.expr(otherwise)?;
        let (mut conditions, mut results) = (Vec::new(), Vec::new());
        for (condition, result) in branches {
            conditions.push(match &operand {
                Some(operand) => {
                    let (mut operand, mut value) = (operand.clone(), self.row(condition)?);
                    without_json(&mut [&mut operand[0], &mut value[0]]);
                    self.compare_rows(Comparison::Eq, Rule::Pairs, &operand, &value)?
                }
                None => self.condition(condition)?,
            });
            results.push(self.expr(result)?);
        }
        results.push(last);
        let sources = branches.iter().map(|it| &it.1).chain([otherwise]);
        self.type_parameters(Among::Branches, sources, &mut results)?;
        let ty = results.iter().fold(Type::Null, |ty, it| ty.unify(&it.ty()));
        let (last, pairs) = (results.pop(), conditions.into_iter().zip(results));
        let mut parts: Vec<Expr> = pairs.flat_map(<[Expr; 2]>::from).chain(last).collect();
        if ty.is_string() {
            parts = map_results(parts, as_text);
        }
        let (ty, _) = collation::derived(ty.without_words(), &parts, false)?;
        Ok(search::case(parts, ty))
    }
}
