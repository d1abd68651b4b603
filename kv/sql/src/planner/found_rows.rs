//! `SQL_CALC_FOUND_ROWS`: a page, and the number of rows without its limit.
//!
//! Either all rows are produced and counted, or a second query counts them. Then an index can lead to the page, and the stores
//! send only their counts.

use std::sync::Arc;

use super::Planner;
use super::cost::{RETURNED_ROW, SORTED_ROW};
use super::destination::Destination;
use super::stages::Stages;
use crate::datum::Type;
use crate::error::Result;
use crate::function::aggregate::Aggregate;
use crate::plan::{AggregateCall, Estimate, Expr, Operator, Query, Subquery, Test};
use crate::syntax::ast::{self, Strength};

impl Planner<'_> {
    pub(super) fn counted_query(&mut self, query: &ast::Query) -> Result<Query> {
        let slice = self.slice(query.limit.as_ref())?;
        let (offset, count) = (slice.offset, slice.count.unwrap_or(usize::MAX));
        let whole = ast::Query { limit: None, ..query.clone() };
        let may_divide = query.with.is_empty() && query.lock.is_none() && slice.count.is_some();
        let stages = if may_divide { self.stages(&whole)? } else { None };
        let (rows, operator) =
            match stages.filter(|it| self.counts_apart(it, offset.saturating_add(count))) {
                Some(stages) => {
                    (query, Operator::CountApart { offset, count, total: self.total(stages) })
                }
                None => (&whole, Operator::CountAndLimit { offset, count }),
            };
        let Query { plan, fields } = self.query_for(Destination::Client, rows)?;
        Ok(Query { plan: plan.then(operator), fields })
    }

    /// Whether a query has the rows of its join, and reading them twice costs less than sending those after the first `needed`.
    fn counts_apart(&self, stages: &Stages, needed: usize) -> bool {
        let is_plain = !stages.is_grouped
            && !stages.is_distinct
            && stages.having.is_empty()
            && stages.windows.is_empty();
        let pays = |Estimate { rows, cost }| {
            let reading = cost - RETURNED_ROW * rows;
            reading < (RETURNED_ROW + SORTED_ROW) * (rows - needed as f64)
        };
        is_plain
            && !stages.is_volatile()
            && stages.join.is_repeatable()
            && stages.join.estimate(&self.environment).is_some_and(pays)
    }

    /// Returns a subquery for the number of rows of a join.
    fn total(&mut self, mut stages: Stages) -> Expr {
        let result = self.field("count", (Type::INT, Strength::default()));
        let count =
            AggregateCall::new(Aggregate::Count, vec![Expr::Constant(1.into())], result.clone());
        (stages.is_grouped, stages.aggregates, stages.outputs) = (true, vec![count], vec![result]);
        (stages.computed, stages.order) = (Vec::new(), Vec::new());
        let subquery = Subquery::new(stages.plan(&self.environment), Test::Scalar);
        Expr::Subquery(Arc::new(subquery), Vec::new())
    }
}
