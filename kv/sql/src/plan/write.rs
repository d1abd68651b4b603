//! Plans of whole statements.

use std::sync::Arc;

use super::{Expr, Operator, Plan, Query, Slot, TableRef};
use crate::catalog::Table;

/// A statement that reads or writes rows.
#[derive(Debug)]
pub(crate) enum Statement {
    Query(Query),
    Insert(Box<Insert>),
    Update { rows: Selection, targets: Vec<Target> },
    Delete { rows: Selection, targets: Vec<TableRef>, ignore: bool },
}

/// The rows that a statement changes.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) plan: Plan,
    /// Whether a stored row can come more than once.
    pub(crate) is_join: bool,
    /// Whether each row is chosen by its own values alone: there is no join, subquery, limit or random value.
    pub(crate) is_by_row: bool,
    /// Whether `sql_safe_updates` allows the statement.
    pub(crate) is_restricted: bool,
    /// The conditions of a statement on one table, if they can be checked again.
    pub(crate) conditions: Vec<Expr>,
}

impl Statement {
    /// Returns the table of a query that reads nothing but one row by a unique key.
    pub(crate) fn single_get(&self) -> Option<&Arc<Table>> {
        let Statement::Query(query) = self else { return None };
        let mut plan = &query.plan;
        while let Plan::Unary(input, operator) = plan
            && !matches!(operator, Operator::Hash(_))
        {
            plan = input;
        }
        let Plan::Scan(scan) = plan else { return None };
        scan.is_one_row().then_some(&scan.source.table)
    }
}

#[derive(Debug)]
pub(crate) struct Insert {
    /// Its assignments are those of `ON DUPLICATE KEY UPDATE`.
    pub(crate) target: Target,
    /// Fills the slots of `new`.
    pub(crate) rows: Plan,
    /// The positions of the columns whose values are converted, in that order.
    pub(crate) order: Vec<usize>,
    /// The columns without a default that a `SELECT` leaves out. They are reported after the values of the first row.
    pub(crate) missing: Vec<(usize, Expr)>,
    pub(crate) new: TableRef,
    /// Further slots that `rows` fills, and that the assignments read.
    pub(crate) carried: Vec<Slot>,
    /// The assigned columns whose default is a constant other than zero. MySQL counts a row once if such a column stays null.
    pub(crate) defaulted: Vec<usize>,
    pub(crate) replace: bool,
}

/// A table that is written. Columns are given by position.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) source: TableRef,
    /// Each sees the results of those before it, as in MySQL.
    pub(crate) assignments: Vec<(usize, Expr)>,
    /// Further assignments, made if the others have changed the row.
    pub(crate) on_update: Vec<(usize, Expr)>,
    /// The generated columns, each of which may read those before it.
    pub(crate) generated: Vec<(usize, Expr)>,
    /// The slots that each of them reads.
    pub(crate) generated_inputs: Vec<Vec<Slot>>,
    /// The conditions of the table's checks, in their order.
    pub(crate) checks: Vec<Expr>,
    /// Whether bad values and rows cause warnings instead of errors.
    pub(crate) ignore: bool,
}
