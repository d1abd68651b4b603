//! A page that is sorted by columns of one table without an index, and has joins or subqueries: [`Presort`].
//!
//! That table is sorted first, and only its first rows are joined and tested. The stores find a few more than the page needs.
//! If too many of them are dropped, all rows of the table are sorted.

use super::Environment;
use super::access::{self, Wanted};
use super::cost::{Estimator, RETURNED_ROW, SORTED_ROW};
use crate::plan::{Expr, Operator, Plan, SortKey, TOP_ROWS_MAX, TableRef, cannot_fail};

/// Rows that the stores find for each one of the page, and in any case. They cover the first two batches of a join.
const SPARE_FACTOR: usize = 8;
const COUNT_MIN: usize = 64;

/// Maximum number of those beyond the page. Each response of a store may carry them all.
const SPARE_MAX: usize = 1024;

/// The expected rows up to which a table is joined whole. That costs little, and their keys can filter the other table.
const JOINED_ROWS_MAX: f64 = 2000.0;

pub(super) struct Presort<'a> {
    table: &'a TableRef,
    order: &'a [SortKey],
    /// The conditions that are checked before the sort, and those after it.
    early: Vec<Expr>,
    late: Vec<Expr>,
    limit: usize,
    /// The number of rows that the stores find.
    count: usize,
    /// The expected number of rows that satisfy the early conditions.
    rows: f64,
}

impl<'a> Presort<'a> {
    /// Returns `None` unless a table has the wanted columns, and many rows that satisfy its own conditions.
    pub(super) fn of(
        environment: &Environment<'_>,
        table: &'a TableRef,
        conditions: &[&Expr],
        Wanted { order, limit, may_sort, .. }: Wanted<'a>,
    ) -> Option<Presort<'a>> {
        // A key is computed for rows that are dropped later.
        let is_own = |SortKey { expr, .. }: &SortKey| {
            cannot_fail(expr) && expr.slots().iter().all(|it| table.columns().contains(it))
        };
        let may_read_twice = !table.is_locking
            && !environment.is_serializable
            && !conditions.iter().any(|it| it.is_volatile());
        if !may_sort || order.is_empty() || !may_read_twice || !order.iter().all(is_own) {
            return None;
        }
        let limit = limit.filter(|it| *it < TOP_ROWS_MAX)?;
        let count = (SPARE_FACTOR * limit).min(limit + SPARE_MAX).clamp(COUNT_MIN, TOP_ROWS_MAX);
        let (estimator, (early, late)) = (Estimator::of(environment, table)?, divided(conditions));
        let [rows, matching] = [&early[..], conditions]
            .map(|it| estimator.rows() * access::share_of(&estimator, table, it));
        let is_worth = rows > JOINED_ROWS_MAX.max(count as f64)
            && limit as f64 * rows <= count as f64 * matching;
        let owned = |conditions: Vec<&Expr>| conditions.into_iter().cloned().collect();
        is_worth.then(|| Presort {
            table,
            order,
            early: owned(early),
            late: owned(late),
            limit,
            count,
            rows,
        })
    }

    /// Returns the cost of the first `needed` rows, if one scan of the table costs `scan`.
    pub(super) fn cost(&self, scan: f64, needed: f64) -> f64 {
        let all = if needed > self.count as f64 { scan + SORTED_ROW * self.rows } else { 0.0 };
        scan + RETURNED_ROW * self.count as f64 + all
    }

    /// Returns the sorted rows of the table. `rows` plans those that satisfy some conditions, always in the same order.
    pub(super) fn plan(self, rows: impl Fn(Vec<Expr>) -> Plan) -> Plan {
        let sorted = |limit| {
            let kept = (self.table.first..=self.table.key_slot()).collect();
            rows(self.early.clone()).then(Operator::Sort { keys: self.order.to_vec(), limit, kept })
        };
        let (count, all) = (self.count, Box::new(sorted(None)));
        let first = sorted(Some(count)).limit(0, count);
        first.then(Operator::Continue { count, all, expected: self.limit }).filter(self.late)
    }
}

/// Whether a condition runs a subquery for each row.
pub(super) fn is_costly(condition: &Expr) -> bool {
    matches!(condition, Expr::Subquery(subquery, _) if !subquery.outer.is_empty())
        || condition.children().iter().any(is_costly)
}

/// Divides conditions into early and late ones. A costly one still guards those after it that can fail.
fn divided<'e>(conditions: &[&'e Expr]) -> (Vec<&'e Expr>, Vec<&'e Expr>) {
    let mut is_guarded = false;
    conditions.iter().partition(|it| {
        is_guarded |= is_costly(it);
        !is_guarded || cannot_fail(it)
    })
}
