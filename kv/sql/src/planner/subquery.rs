//! Subqueries within expressions.

use std::sync::Arc;

use super::collation::strength;
use super::comparison::{Rule, check_dates, comparable};
use super::join::{Join, Unplanned};
use super::operand::operand_columns;
use super::selected::Selected;
use super::source::with_inlined_literals;
use super::stages::Stages;
use super::{Planner, semijoin};
use crate::error::{Error, Result};
use crate::plan::{Expr, Operator, Query, Subquery, Test};
use crate::syntax::ast::{self, Comparison};

/// Copies of a subquery, from which its [other direction](semijoin) can be planned.
#[derive(Default)]
struct Copies {
    /// All of it, for `IN`.
    whole: Option<Box<dyn Unplanned>>,
    /// Its join, if it has no rows unless that has some.
    join: Option<Join>,
}

impl Planner<'_> {
    pub(super) fn scalar_subquery(&mut self, query: &ast::Query) -> Result<Expr> {
        let (subquery, _) = self.subquery(query, Test::Scalar, &[])?;
        if subquery.query.fields.len() != 1 {
            return Err(operand_columns(1));
        }
        Ok(Expr::Subquery(Arc::new(subquery), Vec::new()))
    }

    /// Plans a subquery that is compared with a row, as one scalar subquery for each column. Keys can then serve the comparison.
    pub(super) fn row_subquery(&mut self, query: &ast::Query, width: usize) -> Result<Vec<Expr>> {
        let column = |at: usize| {
            let (draws, (mut subquery, _)) = (self.draws, self.subquery(query, Test::Scalar, &[])?);
            if subquery.query.fields.len() != width {
                return Err(operand_columns(width));
            }
            if self.draws > draws {
                return Err(Error::unsupported(
                    "RAND() and the like in a subquery that is compared with a row",
                ));
            }
            subquery.query.fields = vec![subquery.query.fields.swap_remove(at)];
            Ok(Expr::Subquery(Arc::new(subquery), Vec::new()))
        };
        (0..width).map(column).collect()
    }

    pub(super) fn exists(&mut self, query: &ast::Query) -> Result<Expr> {
        let (mut subquery, Copies { join, .. }) = self.subquery(query, Test::Exists, &[])?;
        subquery.keys = join
            .map(|it| semijoin::keys(&self.environment, it, &subquery, &[]))
            .unwrap_or_default();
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
        let (mut subquery, Copies { whole, join }) =
            self.subquery(query, Test::Any(comparison), &row)?;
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
        if computed.is_empty() && subquery.is_keyed(&converted) {
            let environment = &self.environment;
            let keys = join.map(|it| semijoin::keys(environment, it, &subquery, &converted));
            let probes =
                whole.and_then(|it| semijoin::probes(environment, &subquery, it, &converted));
            (subquery.keys, subquery.probes) = (keys.unwrap_or_default(), probes.map(Box::new));
        }
        if !computed.is_empty() {
            subquery.query.plan = subquery.query.plan.then(Operator::Project(computed));
        }
        Ok(Expr::Subquery(Arc::new(subquery), converted))
    }

    /// Plans a subquery whose rows may be compared with `row`.
    fn subquery(
        &mut self,
        query: &ast::Query,
        test: Test,
        row: &[Expr],
    ) -> Result<(Subquery, Copies)> {
        let (before, is_in) = (self.random_calls, test == Test::Any(Comparison::Eq));
        let mut copies = Copies::default();
        let ((fields, rows), outer) = self.correlated(|planner| {
            let Some(mut stages) = planner.stages(query)? else { return planner.unplanned(query) };
            if is_in || test == Test::Exists {
                copies.join = stages.necessary_join(&planner.environment);
            }
            planner.reduce(&mut stages, test, row);
            Ok((stages.outputs.clone(), Box::new(stages)))
        })?;
        // The rows for `IN` and `ANY` are computed once.
        if matches!(test, Test::Any(_)) {
            self.random_calls = before;
        }
        let environment = &self.environment;
        let estimate = is_in.then(|| rows.estimate(environment)).flatten();
        copies.whole = is_in.then(|| rows.copy(environment)).flatten();
        let (planned, is_volatile) =
            (Query::of((fields, rows), environment), self.random_calls > before);
        let source = self.has_rollup().then(|| Box::new(query.clone()));
        Ok((
            Subquery { outer, is_volatile, estimate, source, ..Subquery::new(planned, test) },
            copies,
        ))
    }

    /// Leaves out the rows of a subquery that its test does not need.
    fn reduce(&self, stages: &mut Stages, test: Test, row: &[Expr]) {
        if test == Test::Exists {
            stages.slice.count.get_or_insert(1);
        }
        // A comparison in another collation could tell equal values apart.
        if let ([operand], [field]) = (row, &stages.outputs[..])
            && operand.ty().has_keys_of(&field.ty)
            && !stages.is_grouped
            && stages.slice.count.is_none()
            && stages.locked.is_none()
            && let Some(selected) = Selected::of(&stages.join)
        {
            let selected = selected.distinct_by(&self.environment, &[Expr::Field(field.clone())]);
            stages.is_distinct |= !selected.distinct.is_empty();
        }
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
