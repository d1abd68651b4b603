//! Subqueries within expressions.

use std::sync::Arc;

use super::Planner;
use super::collation::strength;
use super::comparison::{Rule, check_dates, comparable};
use super::operand::operand_columns;
use super::semijoin::Selected;
use super::source::with_inlined_literals;
use super::stages::Stages;
use crate::error::Result;
use crate::plan::{Expr, Operator, Subquery, Test};
use crate::syntax::ast::{self, Comparison};

impl Planner<'_> {
    pub(super) fn scalar_subquery(&mut self, query: &ast::Query) -> Result<Expr> {
        let (subquery, _) = self.subquery(query, Test::Scalar, &[])?;
        if subquery.query.fields.len() != 1 {
            return Err(operand_columns(1));
        }
        Ok(Expr::Subquery(Arc::new(subquery), Vec::new()))
    }

    pub(super) fn exists(&mut self, query: &ast::Query) -> Result<Expr> {
        let (mut subquery, selected) = self.subquery(query, Test::Exists, &[])?;
        subquery.keys = selected.and_then(|it| it.keys(&self.environment, &subquery.outer));
        if let (Some(expansion), ast::Body::Select(select)) = (&mut self.expansion, &query.body)
            && let [ast::Item::All(_, span)] = &select.items[..]
            && !select.is_distinct
        {
            expansion.keep_star(span);
        }
        Ok(Expr::Subquery(Arc::new(subquery), Vec::new()))
    }

    /// Plans a comparison with any row of a subquery. `is_negated` means that it is the operand of `NOT`.
    pub(super) fn any(
        &mut self,
        comparison: Comparison,
        operand: &ast::Expr,
        query: &ast::Query,
        is_negated: bool,
    ) -> Result<Expr> {
        let row = self.rounded_row(operand)?;
        let (mut subquery, selected) = self.subquery(query, Test::Any(comparison), &row)?;
        let columns = if comparison == Comparison::Eq { row.len() } else { 1 };
        if subquery.query.fields.len() != columns || row.len() > columns {
            return Err(operand_columns(columns));
        }
        subquery.query = with_inlined_literals(subquery.query, query);
        let (mut converted, mut computed) = (Vec::new(), Vec::new());
        for (operand, field) in row.into_iter().zip(&mut subquery.query.fields) {
            let column = match field.is_inlined {
                true => Expr::Constant(field.literal.clone().into()),
                false => Expr::Field(field.clone()),
            };
            let [operand, column] = self.compared([operand, column], is_negated)?;
            if column.as_slot().is_none() {
                *field = self.field(&field.name, (column.ty(), strength(&column)));
                computed.push((field.slot, column));
            }
            converted.push(operand);
        }
        if let Some(selected) = selected.filter(|it| it.is_whole && subquery.outer.is_empty())
            && let (Comparison::Eq, [operand]) = (comparison, &converted[..])
        {
            subquery.estimate = selected.estimate(&self.environment);
            subquery.probes = selected.probes(&self.environment, &subquery, operand).map(Box::new);
        }
        if !computed.is_empty() {
            subquery.query.plan = subquery.query.plan.then(Operator::Project(computed));
        }
        Ok(Expr::Subquery(Arc::new(subquery), converted))
    }

    /// Plans a subquery whose rows may be compared with `row`, and returns the rows that it selects if it reads one table.
    fn subquery(
        &mut self,
        query: &ast::Query,
        test: Test,
        row: &[Expr],
    ) -> Result<(Subquery, Option<Selected>)> {
        let before = self.random_calls;
        let ((selected, query), outer) =
            self.correlated(|planner| match planner.stages(query)? {
                Some(mut stages) => {
                    let selected = planner.reduce(&mut stages, test, row);
                    Ok((selected, stages.plan(&planner.environment)))
                }
                None => Ok((None, planner.query(query)?)),
            })?;
        // The rows for `IN` and `ANY` are computed once.
        if matches!(test, Test::Any(_)) {
            self.random_calls = before;
        }
        let is_volatile = self.random_calls > before;
        Ok((Subquery { outer, is_volatile, ..Subquery::new(query, test) }, selected))
    }

    /// Leaves out the rows of a subquery that its test does not need. Returns those that it selects if it reads one table.
    fn reduce(&self, stages: &mut Stages, test: Test, row: &[Expr]) -> Option<Selected> {
        let mut selected = stages.selected();
        if test == Test::Exists {
            stages.slice.count.get_or_insert(1);
        }
        // A comparison in another collation could tell equal values apart.
        if let ([operand], [field]) = (row, &stages.outputs[..])
            && operand.ty().has_keys_of(&field.ty)
            && let Some(whole) = selected.take_if(|it| it.is_whole && it.is_uncorrelated())
        {
            let whole = whole.distinct_by(&self.environment, &[Expr::Field(field.clone())]);
            stages.is_distinct |= !whole.distinct.is_empty();
            selected = Some(whole);
        }
        selected
    }

    /// Converts an operand and a column of a subquery. MySQL compares dates as in a join for `IN`, and as in a list for `NOT IN`.
    fn compared(&self, pair: [Expr; 2], is_negated: bool) -> Result<[Expr; 2]> {
        if !pair.iter().any(|it| self.is_zero_date(it)) {
            check_dates(&pair[0], &pair[1])?;
        }
        let is_list = is_negated && Rule::of_list(&pair[0], &[&pair[1]]) == Rule::Dates;
        let [operand, column] = if is_list { Rule::Dates.apply(pair) } else { pair };
        comparable(operand, column)
    }
}
