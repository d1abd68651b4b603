//! Comparisons of scalars and of rows. `BETWEEN`, `IN` and comparisons of rows become `AND` and `OR`.

use std::cmp::Ordering;

use super::comparison::{Rule, bounded, check_dates, compare};
use super::operand::{operand_columns, read};
use super::scope::Clause;
use super::{Planner, collation, folding};
use crate::datum::{Context, Type, Value};
use crate::error::Result;
use crate::plan::{Expr, search};
use crate::syntax::ast::{self, Comparison};

/// Maximum number of columns of rows that are compared by order.
const ORDERED_COLUMNS_MAX: usize = 64;

impl Planner<'_> {
    pub(super) fn comparison(
        &mut self,
        comparison: Comparison,
        pair: [&ast::Expr; 2],
    ) -> Result<Expr> {
        let has_subquery = pair.iter().any(|it| matches!(it, ast::Expr::Subquery(_)));
        let mut plan = |own: &ast::Expr, other| match (own, columns(other).len()) {
            (ast::Expr::Subquery(query), width @ 2..=ORDERED_COLUMNS_MAX) => {
                self.row_subquery(query, width)
            }
            _ if has_subquery => self.rounded_row(own),
            _ => self.row(own),
        };
        let (mut left, mut right) = (plan(pair[0], pair[1])?, plan(pair[1], pair[0])?);
        self.type_compared(pair[0], &mut left, &right);
        self.type_compared(pair[1], &mut right, &left);
        let is_zero = |it: &Expr| self.is_zero_date(it);
        let mut pairs = left.iter().zip(&right).filter(|it| !is_zero(it.0) && !is_zero(it.1));
        pairs.try_for_each(|(left, right)| check_dates(left, right))?;
        let mut planned = self.compare_rows(
            comparison,
            if left.len() > 1 { Rule::Row } else { Rule::Operator },
            &left,
            &right,
        )?;
        self.refer_compared(pair, &mut planned);
        Ok(planned)
    }

    /// Plans a row; a scalar is a row of one column.
    pub(super) fn row(&mut self, expr: &ast::Expr) -> Result<Vec<Expr>> {
        columns(expr).iter().map(|it| self.comparand(it)).collect()
    }

    /// Plans a row that is compared with the values of a subquery, whose quotients are rounded.
    pub(super) fn rounded_row(&mut self, expr: &ast::Expr) -> Result<Vec<Expr>> {
        self.exprs(columns(expr))
    }

    pub(super) fn compare_rows(
        &mut self,
        comparison: Comparison,
        rule: Rule,
        left: &[Expr],
        right: &[Expr],
    ) -> Result<Expr> {
        if left.len() != right.len() || left.len() > ORDERED_COLUMNS_MAX {
            return Err(operand_columns(left.len().min(ORDERED_COLUMNS_MAX)));
        }
        let mut pair = |comparison, at: usize| {
            let (left, right) = (self.copy(&left[at])?, self.copy(&right[at])?);
            let types = (left.ty(), right.ty());
            let [left, right] =
                rule.apply([self.beside(left, &types.1)?, self.beside(right, &types.0)?]);
            self.compared_in_utc(compare(comparison, left, right)?)
        };
        if left.len() > 1 && matches!(comparison, Comparison::Eq | Comparison::Ne) {
            let mut parts: Vec<Expr> =
                (0..left.len()).map(|at| pair(comparison, at)).collect::<Result<_>>()?;
            // As in any `AND` or `OR`, constants come first.
            parts.sort_by_key(|it| !folding::is_constant(it));
            return Ok(if comparison == Comparison::Eq {
                Expr::And(parts)
            } else {
                Expr::Or(parts)
            });
        }
        let mut rest = pair(comparison, left.len() - 1)?;
        for at in (0..left.len() - 1).rev() {
            let strict =
                if comparison.holds(Ordering::Less) { Comparison::Lt } else { Comparison::Gt };
            rest =
                Expr::Or(vec![pair(strict, at)?, Expr::And(vec![pair(Comparison::Eq, at)?, rest])]);
        }
        Ok(rest)
    }

    /// Prepares an operand for comparison with the type `other`. In the select list and in `GROUP BY`, a constant date
    /// loses its UTC offset.
    pub(super) fn beside(&self, operand: Expr, other: &Type) -> Result<Expr> {
        let operand = self.dated(operand, other)?;
        let is_shown = self.scopes.last().is_some_and(|it| {
            it.clause == Clause::Output || (it.is_after_where && it.clause == Clause::Row)
        });
        let has_offset =
            || operand.as_constant().and_then(Value::read_datetime).is_some_and(|it| it.has_offset);
        Ok(if is_shown && other.is_moment() && has_offset() {
            read(operand, Context::ComparedMoment)
        } else {
            operand
        })
    }

    pub(super) fn between(
        &mut self,
        operand: Vec<Expr>,
        [low, high]: [&ast::Expr; 2],
    ) -> Result<Expr> {
        let mut parts = [operand, self.row(low)?, self.row(high)?];
        let mut rule = Rule::Operator;
        if let [[operand], [low], [high]] = parts.each_mut().map(Vec::as_mut_slice) {
            // MySQL turns equal bounds into an equation.
            if low.as_constant().is_some_and(|it| Some(it) == high.as_constant())
                && !self.is_zero_date(low)
            {
                check_dates(operand, low)?;
            }
            let mut scalars = [operand.clone(), low.clone(), high.clone()];
            rule = bounded(&mut scalars)?;
            [*operand, *low, *high] = scalars;
        }
        let mut tests = Vec::new();
        for (comparison, source, bound) in
            [(Comparison::Ge, low, &parts[1]), (Comparison::Le, high, &parts[2])]
        {
            let mut test = self.compare_rows(comparison, rule, &parts[0], bound)?;
            // A parameter as the operand is in both tests, and stays a constant.
            self.refer_compared([&ast::Expr::Default, source], &mut test);
            tests.push(test);
        }
        // MySQL reads both bounds, so one that can be invalid must not be skipped.
        tests.sort_by_key(|test| match test.children() {
            [_, Expr::Read(..)] => 0,
            [_, Expr::Arithmetic(..) | Expr::Call(..) | Expr::Cast(..)] => 1,
            _ => 2,
        });
        Ok(Expr::And(tests))
    }

    pub(super) fn membership(
        &mut self,
        mut operand: Vec<Expr>,
        list: &[ast::Expr],
    ) -> Result<Expr> {
        let items: Vec<Vec<Expr>> = list.iter().map(|it| self.row(it)).collect::<Result<_>>()?;
        let mut rule = Rule::Operator;
        if let [single] = &mut operand[..] {
            rule = Rule::of_list(single, &items.iter().flatten().collect::<Vec<_>>());
            collation::align_with(single, items.iter().flatten())?;
        }
        let mut tests: Vec<Expr> = items
            .iter()
            .map(|it| self.compare_rows(Comparison::Eq, rule, &operand, it))
            .collect::<Result<_>>()?;
        // By the other rules, the conversion of an item depends on its value.
        if let ([single], Rule::Operator | Rule::Dates) = (&operand[..], rule) {
            self.refer_listed(single, list, &mut tests);
        }
        let ty = operand[0].ty();
        let is_ordered_alike = |it: &Type| it.has_keys_of(&ty) || it.is_moment() && ty.is_moment();
        let constant = |test: &Expr| match test {
            Expr::Compare(_, pair)
                if ty != Type::Json && pair[0].ty() == ty && is_ordered_alike(&pair[1].ty()) =>
            {
                pair[1].as_constant().cloned()
            }
            _ => None,
        };
        // The items before the first constant are tested before the search, and may report a loss.
        let position = tests.iter().position(|it| constant(it).is_some()).unwrap_or_default();
        let (mut values, mut others) = (Vec::new(), Vec::new());
        for test in tests {
            match constant(&test) {
                Some(value) => values.push(value),
                None => others.push(test),
            }
        }
        let mut others = with_searched_numbers(others);
        if values.is_empty() {
            return Ok(Expr::Or(others));
        }
        let search = among(operand.remove(0), values);
        if others.is_empty() {
            return Ok(search);
        }
        others.insert(position.min(others.len()), search);
        Ok(Expr::Or(others))
    }
}

/// Replaces many tests of one operand against constant numbers of other types by a search.
fn with_searched_numbers(mut tests: Vec<Expr>) -> Vec<Expr> {
    // A double is compared as a double with any number, and exact numbers with each other exactly.
    let number = |test: &Expr| {
        let Expr::Compare(Comparison::Eq, pair) = test else { return None };
        let (ty, value) = (pair[0].ty(), pair[1].as_constant().filter(|it| it.is_number())?);
        match (ty.widened(), value) {
            (Type::Double, _) => Some((ty, Value::Double(value.to_double()))),
            (_, Value::Double(_)) => None,
            _ => ty.is_number().then(|| (ty, value.clone())),
        }
    };
    let first = tests.iter().enumerate().find_map(|(at, it)| Some((at, number(it)?.0)));
    let Some((position, ty)) = first.filter(|_| tests.len() >= search::BRANCHES_MIN) else {
        return tests;
    };
    let (operand, mut values) = (tests[position].children()[0].clone(), Vec::new());
    tests.retain(|test| number(test).filter(|it| it.0 == ty).map(|it| values.push(it.1)).is_none());
    tests.insert(position, among(operand, values));
    tests
}

fn among(operand: Expr, mut values: Vec<Value>) -> Expr {
    values.sort_by(|a, b| a.compare(b).unwrap_or(Ordering::Equal));
    Expr::In(Box::new(operand), values.into())
}

fn columns(expr: &ast::Expr) -> &[ast::Expr] {
    if let ast::Expr::Row(row) = expr { row } else { std::slice::from_ref(expr) }
}
