//! Subqueries within expressions.

use std::cmp::Ordering;
use std::sync::Arc;

use super::call::sort_key;
use super::collation::strength;
use super::comparison::{Rule, check_dates, comparable};
use super::join::{Join, Unplanned};
use super::operand::{call, operand_columns};
use super::selected::Selected;
use super::source::with_inlined_literals;
use super::stages::Stages;
use super::{Planner, semijoin};
use crate::datum::Type;
use crate::error::{Error, Result};
use crate::function::aggregate::Aggregate;
use crate::plan::{AggregateCall, Expr, Field, Operator, Query, Subquery, Test};
use crate::syntax::ast::{self, Comparison};

/// Copies of a subquery, from which its [other direction](semijoin) can be planned.
#[derive(Default)]
struct Copies {
    /// All of it, for `IN`.
    whole: Option<Box<dyn Unplanned>>,
    /// Its join, if it has no rows unless that has some.
    join: Option<Join>,
    /// Whether it also has rows whenever that has some.
    is_join_sufficient: bool,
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
        let (mut subquery, Copies { join, is_join_sufficient, .. }) =
            self.subquery(query, Test::Exists, &[])?;
        let link = join.as_ref().filter(|_| is_join_sufficient).and_then(semijoin::only_link);
        subquery.keys = join
            .map(|it| semijoin::keys(&self.environment, it, &subquery, &[]))
            .unwrap_or_default();
        subquery.equivalent = link
            .zip(subquery.keys.last())
            .map(|(column, (_, keys))| Expr::Subquery(keys.clone(), vec![Expr::Field(column)]));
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
        let (mut subquery, Copies { whole, join, .. }) =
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
                copies.is_join_sufficient = stages.having.is_empty()
                    && stages.slice.offset == 0
                    && stages.slice.count != Some(0);
            }
            planner.reduce(&mut stages, test, row)?;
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
    fn reduce(&mut self, stages: &mut Stages, test: Test, row: &[Expr]) -> Result<()> {
        if test == Test::Exists {
            stages.slice.count.get_or_insert(1);
            // The order decides which row is locked.
            if stages.locked.is_none() {
                stages.order.clear();
            }
        }
        let ([operand], [field]) = (row, &stages.outputs[..]) else { return Ok(()) };
        if stages.is_grouped || stages.slice.count.is_some() || stages.locked.is_some() {
            return Ok(());
        }
        // Null compares alike with every value.
        if operand.ty() == Type::Null {
            stages.slice.count = Some(1);
            return Ok(());
        }
        if let Some(end) = deciding_end(stages, test, &operand.ty(), field) {
            return self.keep_end(stages, end);
        }
        // A comparison in another collation could tell equal values apart.
        if operand.ty().has_keys_of(&field.ty)
            && let Some(selected) = Selected::of(&stages.join)
        {
            let selected = selected.distinct_by(&self.environment, &[Expr::Field(field.clone())]);
            stages.is_distinct |= !selected.distinct.is_empty();
        }
        Ok(())
    }

    /// Reduces the rows of a subquery to the greatest or least value of its column, and one null if it has any.
    fn keep_end(&mut self, stages: &mut Stages, end: Ordering) -> Result<()> {
        let field = stages.outputs[0].clone();
        let column = Expr::Field(field.clone());
        stages.is_distinct = false;
        if field.is_not_null {
            stages.order = vec![sort_key(column, end.is_gt())];
            stages.slice.count = Some(1);
            return Ok(());
        }
        let result = self.field(&field.name, (field.ty.clone(), field.strength));
        (stages.is_grouped, stages.group) = (true, vec![call("isnull", vec![column.clone()])?]);
        (stages.outputs, stages.order) = (vec![result.clone()], Vec::new());
        stages.aggregates.push(AggregateCall::new(Aggregate::Extreme(end), vec![column], result));
        Ok(())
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

/// Returns the end of a subquery's column that alone decides an inequality with any of its values, as the greatest does for `<`.
/// A correlated subquery has few rows in each run, and its lookups are batched better without a limit.
fn deciding_end(stages: &Stages, test: Test, operand: &Type, field: &Field) -> Option<Ordering> {
    let end = match test {
        Test::Any(Comparison::Lt | Comparison::Le) => Ordering::Greater,
        Test::Any(Comparison::Gt | Comparison::Ge) => Ordering::Less,
        _ => return None,
    };
    let is_ordered_alike = match &field.ty {
        ty if ty.is_number() => operand.is_number(),
        ty => (ty.is_temporal() || matches!(ty, Type::Text(..))) && operand.has_keys_of(ty),
    };
    let own = stages.join.slots();
    let is_plain =
        stages.windows.is_empty() && stages.having.is_empty() && stages.computed.is_empty();
    let is_closed = stages.join.read_slots().iter().chain([&field.slot]).all(|it| own.contains(it));
    (is_ordered_alike && is_plain && is_closed).then_some(end)
}
