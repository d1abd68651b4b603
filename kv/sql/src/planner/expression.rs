//! Names and types of expressions. `BETWEEN`, `IN` and comparisons of rows become `AND` and `OR`.

use std::cmp::Ordering;
use std::sync::Arc;

use super::Planner;
use super::collation::{self, collate, constant, strength};
use super::operand::{
    as_json, as_number, as_text, bounded, call, check_dates, check_kinds, comparable, compare,
    read, without_json,
};
use super::scope::Scope;
use crate::datum::{Collation, Context, Type, Value};
use crate::error::{Error, Result, bail, error};
use crate::function::arithmetic;
use crate::plan::{Expr, Operator, Query, Subquery, Test};
use crate::syntax::ast::{self, Comparison, Strength};

/// Maximum number of columns of rows that are compared by order.
const ORDERED_COLUMNS_MAX: usize = 64;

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
                Expr::Cast(Box::new(planned), ty)
            }
            _ => planned,
        })
    }

    pub(super) fn exprs(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|it| self.expr(it)).collect()
    }

    pub(super) fn condition(&mut self, expr: &ast::Expr) -> Result<Expr> {
        Ok(read(self.expr(expr)?, Context::Truth))
    }

    pub(super) fn conditions(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|it| self.condition(it)).collect()
    }

    /// Plans an operand that is read as a number.
    pub(super) fn number(&mut self, expr: &ast::Expr) -> Result<Expr> {
        Ok(read(self.operand(expr)?, Context::Real))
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
            ast::Expr::Parameter(at) => {
                self.environment.dependencies.note_value(*at);
                self.literal(self.environment.parameters.get(*at).cloned().into())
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
            ast::Expr::Or(parts) => self.conditions(parts).map(Expr::Or),
            ast::Expr::Compare(comparison, pair) => self.comparison(*comparison, pair.each_ref()),
            ast::Expr::Arithmetic(operator, sources) => {
                let mut pair = [self.number(&sources[0])?, self.number(&sources[1])?];
                sources
                    .iter()
                    .zip(&mut pair)
                    .for_each(|(source, it)| self.refer_integer(source, it));
                let ty = arithmetic::result_type(*operator, &pair[0].ty(), &pair[1].ty());
                Ok(Expr::Arithmetic(*operator, Box::new(pair), ty))
            }
            ast::Expr::Between(parts) => self.between(parts),
            ast::Expr::In(operand, list) if let [only] = &list[..] => {
                self.comparison(Comparison::Eq, [operand, only])
            }
            ast::Expr::In(operand, list) => self.membership(operand, list),
            ast::Expr::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise)
            }
            ast::Expr::Cast(operand, ty) => self.cast(operand, ty),
            ast::Expr::Call(call) => self.call(call),
            ast::Expr::Subquery(query) => self.subquery(query, Test::Scalar, Vec::new()),
            ast::Expr::Exists(query) => self.exists(query),
            ast::Expr::Any(comparison, operand, query) => {
                let row = self.row(operand)?;
                self.subquery(query, Test::Any(*comparison), row)
            }
        }
    }

    fn comparison(&mut self, comparison: Comparison, pair: [&ast::Expr; 2]) -> Result<Expr> {
        let (left, right) = (self.row(pair[0])?, self.row(pair[1])?);
        let is_zero = |it: &Expr| self.is_zero_date(it);
        let mut pairs = left.iter().zip(&right).filter(|it| !is_zero(it.0) && !is_zero(it.1));
        pairs.try_for_each(|(left, right)| check_dates(left, right))?;
        let mut planned = self.compare_rows(comparison, &left, &right)?;
        self.refer_compared(pair, &mut planned);
        Ok(planned)
    }

    fn collated(&mut self, operand: &ast::Expr, collation: Collation) -> Result<Expr> {
        let operand = self.expr(operand)?;
        // Stored views and checks were accepted by the rules of their time.
        if self.view.is_none() && !self.is_in_catalog {
            collation::check_charset(&operand, collation)?;
        }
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
            Type::INT => call("signed", vec![self.operand(operand)?]),
            Type::UNSIGNED => call("unsigned", vec![self.operand(operand)?]),
            Type::Json => call("cast_as_json", vec![as_json(self.expr(operand)?)?]),
            Type::Bytes(_) => Ok(Expr::Cast(Box::new(as_text(self.expr(operand)?)), ty.clone())),
            _ if ty.is_number() => {
                Ok(Expr::Cast(Box::new(as_number(self.operand(operand)?)), ty.clone()))
            }
            _ => {
                let operand = self.expr(operand)?;
                Ok(self.dated(operand, ty)?.cast(ty))
            }
        }
    }

    /// Whether an expression is a string for the zero date, and the mode allows that.
    fn is_zero_date(&self, expr: &Expr) -> bool {
        !self.environment.mode.rejects_zero_dates
            && expr.as_constant().is_some_and(|it| it.is_string() && it.means_zero_date())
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
            Some(found) => self.copy(&found?),
            None => bail!(UnknownColumn, "Unknown column '{}'", path.join(".")),
        }
    }

    /// Plans a row; a scalar is a row of one column.
    pub(super) fn row(&mut self, expr: &ast::Expr) -> Result<Vec<Expr>> {
        self.exprs(if let ast::Expr::Row(row) = expr { row } else { std::slice::from_ref(expr) })
    }

    /// Plans a row that is evaluated for several comparisons.
    fn repeated(&mut self, expr: &ast::Expr) -> Result<Vec<Expr>> {
        let row = self.row(expr)?;
        if row.iter().any(Expr::is_volatile) {
            return Err(Error::unsupported(
                "RAND() and the like as the operand of BETWEEN, IN or CASE; select it in a derived table",
            ));
        }
        Ok(row)
    }

    fn compare_rows(
        &mut self,
        comparison: Comparison,
        left: &[Expr],
        right: &[Expr],
    ) -> Result<Expr> {
        if left.len() != right.len() || left.len() > ORDERED_COLUMNS_MAX {
            return Err(operand_columns(left.len().min(ORDERED_COLUMNS_MAX)));
        }
        let mut pair = |comparison, at: usize| {
            let (left, right) = (self.copy(&left[at])?, self.copy(&right[at])?);
            let types = (left.ty(), right.ty());
            self.compared_in_utc(compare(
                comparison,
                self.dated(left, &types.1)?,
                self.dated(right, &types.0)?,
            )?)
        };
        let mut rest = pair(comparison, left.len() - 1)?;
        for at in (0..left.len() - 1).rev() {
            let strict =
                if comparison.holds(Ordering::Less) { Comparison::Lt } else { Comparison::Gt };
            rest = match comparison {
                Comparison::Eq => Expr::And(vec![pair(comparison, at)?, rest]),
                Comparison::Ne => Expr::Or(vec![pair(comparison, at)?, rest]),
                _ => Expr::Or(vec![
                    pair(strict, at)?,
                    Expr::And(vec![pair(Comparison::Eq, at)?, rest]),
                ]),
            };
        }
        Ok(rest)
    }

    fn between(&mut self, [operand, low, high]: &[ast::Expr; 3]) -> Result<Expr> {
        let mut parts = [self.repeated(operand)?, self.row(low)?, self.row(high)?];
        if let [[operand], [low], [high]] = parts.each_mut().map(Vec::as_mut_slice) {
            [*operand, *low, *high] = bounded([operand.clone(), low.clone(), high.clone()])?;
        }
        let mut tests = Vec::new();
        for (comparison, source, bound) in
            [(Comparison::Ge, low, &parts[1]), (Comparison::Le, high, &parts[2])]
        {
            let mut test = self.compare_rows(comparison, &parts[0], bound)?;
            // A parameter as the operand is in both tests, and stays a constant.
            self.refer_compared([&ast::Expr::Default, source], &mut test);
            tests.push(test);
        }
        Ok(Expr::And(tests))
    }

    fn membership(&mut self, operand: &ast::Expr, list: &[ast::Expr]) -> Result<Expr> {
        let mut operand = self.repeated(operand)?;
        let items: Vec<Vec<Expr>> = list.iter().map(|it| self.row(it)).collect::<Result<_>>()?;
        if let [single] = &mut operand[..] {
            check_kinds(single, items.iter().flatten())?;
            collation::align_with(single, items.iter().flatten())?;
        }
        let tests: Vec<Expr> = items
            .iter()
            .map(|it| self.compare_rows(Comparison::Eq, &operand, it))
            .collect::<Result<_>>()?;
        let ty = operand[0].ty();
        let constant = |test: &Expr| match test {
            Expr::Compare(_, pair)
                if ty != Type::Json && pair[0].ty() == ty && pair[1].ty().has_keys_of(&ty) =>
            {
                pair[1].as_constant().cloned()
            }
            _ => None,
        };
        let (mut values, mut others) = (Vec::new(), Vec::new());
        for test in tests {
            match constant(&test) {
                Some(value) => values.push(value),
                None => others.push(test),
            }
        }
        if values.is_empty() {
            return Ok(Expr::Or(others));
        }
        values.sort_by(|a, b| a.compare(b).unwrap_or(Ordering::Equal));
        let search = Expr::In(Box::new(operand.remove(0)), values.into());
        Ok(if others.is_empty() {
            search
        } else {
            Expr::Or([search].into_iter().chain(others).collect())
        })
    }

    fn case(
        &mut self,
        operand: Option<&ast::Expr>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: &ast::Expr,
    ) -> Result<Expr> {
        let (operand, otherwise) =
            (operand.map(|it| self.repeated(it)).transpose()?, self.expr(otherwise)?);
        let (mut parts, mut ty) = (Vec::new(), otherwise.ty());
        for (condition, result) in branches {
            let condition = match &operand {
                Some(operand) => {
                    let (mut operand, mut value) = (operand.clone(), self.row(condition)?);
                    without_json(&mut [&mut operand[0], &mut value[0]]);
                    self.compare_rows(Comparison::Eq, &operand, &value)?
                }
                None => self.condition(condition)?,
            };
            let result = self.expr(result)?;
            ty = ty.unify(&result.ty());
            parts.extend([condition, result]);
        }
        parts.push(otherwise);
        let last = parts.len() - 1;
        for (_, result) in parts.iter_mut().enumerate().filter(|(at, _)| at % 2 == 1 || *at == last)
        {
            if ty.is_string() {
                *result = as_text(result.clone());
                ty = ty.unify(&result.ty());
            }
        }
        let (ty, _) = collation::derived(ty, &parts, false)?;
        Ok(Expr::Case(parts, ty))
    }

    fn exists(&mut self, query: &ast::Query) -> Result<Expr> {
        let planned = self.subquery(query, Test::Exists, Vec::new())?;
        if let (Some(expansion), ast::Body::Select(select)) = (&mut self.expansion, &query.body)
            && let [ast::Item::All(_, span)] = &select.items[..]
            && !select.is_distinct
        {
            expansion.keep_star(span);
        }
        Ok(planned)
    }

    fn subquery(&mut self, query: &ast::Query, test: Test, row: Vec<Expr>) -> Result<Expr> {
        let (query, outer) = self.correlated(|planner| planner.query(query))?;
        let columns = if test == Test::Any(Comparison::Eq) { row.len() } else { 1 };
        if test != Test::Exists && (query.fields.len() != columns || row.len() > columns) {
            return Err(operand_columns(columns));
        }
        let (query, row) = if row.is_empty() { (query, row) } else { self.compared(query, row)? };
        Ok(Expr::Subquery(Arc::new(Subquery { query, test, outer }), row))
    }

    /// Converts a row, and the columns of the subquery with which it is compared.
    fn compared(&mut self, mut query: Query, row: Vec<Expr>) -> Result<(Query, Vec<Expr>)> {
        let (mut converted, mut computed) = (Vec::new(), Vec::new());
        for (operand, field) in row.into_iter().zip(&mut query.fields) {
            let [operand, column] = comparable(operand, Expr::Field(field.clone()))?;
            if column.as_slot().is_none() {
                *field = self.field(&field.name, (column.ty(), strength(&column)));
                computed.push((field.slot, column));
            }
            converted.push(operand);
        }
        if !computed.is_empty() {
            query.plan = query.plan.then(Operator::Project(computed));
        }
        Ok((query, converted))
    }
}

pub(super) fn operand_columns(count: usize) -> Error {
    error!(OperandColumns, "Operand should contain {count} column(s)")
}
