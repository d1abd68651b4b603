//! Conditions for the stores that are known only while a statement runs.
//!
//! - A join whose outer rows are few reads only the rows with their keys into its hash table.
//! - Once a subquery has run for the first rows of a scan, its result filters the later pages. Each run of the scan builds
//!   that filter anew, so it waits until it has read a quarter as many rows as the result has.
//!
//! As with all that is pushed down, the plan still checks each row that arrives.

use std::cmp::Ordering;
use std::ptr;

use super::Executor;
use crate::datum::{Type, Value};
use crate::plan::{Expr, Operator, Plan, Scan, Slot, Subquery, Test, is_pushable};
use crate::syntax::ast::Comparison;

/// Maximum number of rows whose values become a filter.
pub(super) const ROWS_MAX: usize = 4096;

/// Maximum memory of the different values of a filter, in bytes. Each request carries them.
const BYTES_MAX: usize = 96 << 10;

/// Rows of a subquery whose filter costs too little to wait for a long scan.
const CHEAP_ROWS: usize = 16;

/// A hash table of a scan, whose key has a column of that.
#[derive(Clone, Copy)]
pub(super) struct Filterable<'p> {
    /// The input of the hash operator.
    input: &'p Plan,
    scan: &'p Scan,
    column: &'p Expr,
    /// The slot whose value the column must have.
    pub(super) probe: Slot,
}

impl<'p> Filterable<'p> {
    /// Returns the table with which the inner side of a join begins, if it has no lookups.
    fn of(plan: &'p Plan) -> Option<Filterable<'p>> {
        match plan {
            Plan::Unary(
                first,
                Operator::Filter(_) | Operator::OrNulls(_) | Operator::Limit { .. },
            )
            | Plan::Join { left: first, .. } => Filterable::of(first),
            Plan::Unary(input, Operator::Hash(hash))
                if hash.lookup.is_none() && hash.outer.is_empty() =>
            {
                hash.build[..hash.strict].iter().zip(&hash.probe).find_map(|(column, probe)| {
                    let scan = origin(input, column.as_slot()?)?;
                    Some(Filterable { input, scan, column, probe: probe.as_slot()? })
                })
            }
            _ => None,
        }
    }
}

/// Returns the scan that fills a slot, if leaving out its rows with some values only removes those values from a plan's result.
fn origin(plan: &Plan, slot: Slot) -> Option<&Scan> {
    match plan {
        Plan::Scan(scan) => {
            (scan.takes_program() && scan.source.columns().contains(&slot)).then_some(scan)
        }
        Plan::Unary(input, Operator::Filter(_) | Operator::Project(_)) => origin(input, slot),
        Plan::Unary(input, Operator::Distinct { slots, .. }) if slots.contains(&slot) => {
            origin(input, slot)
        }
        Plan::Unary(input, Operator::Group { keys, .. })
            if keys.iter().any(|it| it.as_slot() == Some(slot)) =>
        {
            origin(input, slot)
        }
        _ => None,
    }
}

impl Executor<'_> {
    /// Returns the hash table that this run of a join can filter. A join that runs again reads all rows, and keeps them.
    pub(super) fn filterable<'p>(
        &mut self,
        left: &Plan,
        right: &'p Plan,
    ) -> Option<Filterable<'p>> {
        let may_filter = self.resources.pushes_down && !self.is_rehearsing;
        let table = Filterable::of(right).filter(|_| may_filter && left.expected().is_none())?;
        let is_first = self.join_filters.insert(table.scan, None).is_none();
        (is_first && table.input.may_run_ahead(self.slots.len())).then_some(table)
    }

    /// Restricts a hash table to the values with which it is going to be probed.
    pub(super) fn begin_filter(&mut self, table: Filterable<'_>, values: Vec<Value>) {
        self.join_filters.insert(table.scan, among(table.column, values));
    }

    pub(super) fn end_filter(&mut self, table: Filterable<'_>) {
        if self.join_filters.insert(table.scan, None).flatten().is_some() {
            self.tables.remove(&ptr::from_ref(table.input));
        }
    }

    /// Returns the filters of a scan that are known by now, and worth building after it has read some rows. Also returns
    /// whether all its pending conditions are among them.
    pub(super) fn runtime_filters(&self, scan: &Scan, rows_read: usize) -> (Vec<Expr>, bool) {
        let rows_max = (4 * rows_read).clamp(CHEAP_ROWS, ROWS_MAX);
        let mut resolve = |leaf: &Expr| match leaf {
            Expr::Subquery(subquery, row) => self.resolved(subquery, row, rows_max),
            other => Some(other.clone()),
        };
        let known = scan.pushed.pending.iter().filter_map(|it| it.rewrite(&mut resolve));
        let mut filters: Vec<Expr> = known.filter(is_pushable).collect();
        let is_complete = filters.len() == scan.pushed.pending.len();
        let of_join = self.join_filters.get(&ptr::from_ref(scan)).cloned().flatten();
        filters.extend(of_join.filter(is_pushable));
        (filters, is_complete)
    }

    /// Returns an expression with the value of an uncorrelated subquery that has run, and has at most `rows_max` rows.
    fn resolved(&self, subquery: &Subquery, row: &[Expr], rows_max: usize) -> Option<Expr> {
        let table = self.cached(&subquery.query.plan, &[]).filter(|it| it.len <= rows_max)?;
        let values = || table.all().map(|it| it.ok()?.first().cloned()).collect::<Option<Vec<_>>>();
        match (subquery.test, row) {
            (Test::Exists, _) => Some(Expr::Boolean(table.len > 0)),
            (Test::Scalar, _) if table.len <= 1 => {
                let value: Value = values()?.pop().into();
                (value.memory_bytes() <= BYTES_MAX).then_some(Expr::Constant(value))
            }
            (Test::Any(Comparison::Eq), [column @ Expr::Field(_)]) => among(column, values()?),
            _ => None,
        }
    }
}

/// Returns `column IN (values)`, if the values are few and of the column's kind.
fn among(column: &Expr, mut values: Vec<Value>) -> Option<Expr> {
    if values.is_empty() {
        return Some(Expr::Boolean(false));
    }
    let (ty, has_null) = (column.ty(), values.extract_if(.., |it| it.is_null()).count() > 0);
    let is_of_kind = |value: &Value| match (value, &ty) {
        (Value::Int(_), _) => ty.is_integer(),
        (Value::Text(_, own), Type::Text(_, collation)) => own == collation,
        (Value::Date(_), Type::Date) | (Value::Bytes(_), Type::Bytes(_)) => true,
        _ => false,
    };
    if !values.iter().all(is_of_kind) {
        return None;
    }
    values.sort_by(|a, b| a.compare(b).unwrap_or(Ordering::Equal));
    values.dedup();
    let bytes: usize = values.iter().map(Value::memory_bytes).sum();
    let test = (bytes <= BYTES_MAX).then(|| Expr::In(Box::new(column.clone()), values.into()))?;
    Some(if has_null { Expr::Or(vec![test, Expr::Constant(Value::Null)]) } else { test })
}
