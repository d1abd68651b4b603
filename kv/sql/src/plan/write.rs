//! Plans of whole statements.

use super::{Expr, Plan, Query, TableRef};

/// A statement that reads or writes rows.
#[derive(Debug)]
pub(crate) enum Statement {
    Query(Query),
    Insert(Box<Insert>),
    Update { rows: Plan, targets: Vec<Target> },
    Delete { rows: Plan, targets: Vec<TableRef>, ignore: bool },
}

#[derive(Debug)]
pub(crate) struct Insert {
    /// Its assignments are those of `ON DUPLICATE KEY UPDATE`.
    pub(crate) target: Target,
    /// Fills the slots of `new`.
    pub(crate) rows: Plan,
    pub(crate) new: TableRef,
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
    /// The conditions of the table's checks, in their order.
    pub(crate) checks: Vec<Expr>,
    /// Whether bad values and rows cause warnings instead of errors.
    pub(crate) ignore: bool,
}
