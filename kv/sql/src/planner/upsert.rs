//! The names in `ON DUPLICATE KEY UPDATE`: the columns of the old row, of the new row, and of the tables of a `SELECT`.
//!
//! Those of the `SELECT` are appended to its select list, and carried along with each new row.

use std::borrow::Cow;
use std::slice;
use std::sync::Arc;

use super::Planner;
use super::scope::{Scope, ordinal, renamed};
use super::source::table_fields;
use crate::catalog::{Column, Table};
use crate::datum::Type;
use crate::error::{Error, Result, bail};
use crate::plan::{Field, Query, TableRef, Target};
use crate::syntax::{self, ast};

impl Planner<'_> {
    /// Plans the assignments. A name that neither row has is looked up in `selected`.
    pub(super) fn on_duplicate(
        &mut self,
        insert: &ast::Insert,
        old: &TableRef,
        new: &TableRef,
        selected: Vec<Arc<Field>>,
    ) -> Result<Target> {
        let (mut fields, own) = (table_fields(old), table_fields(new));
        if insert.column_aliases.is_empty() {
            fields.extend(
                own.iter().map(|it| Arc::new(Field { is_hidden: true, ..Field::clone(it) })),
            );
        } else {
            let given: Vec<_> =
                given_columns(insert, &new.table)?.iter().map(|at| own[*at].clone()).collect();
            fields.extend(renamed(&given, &new.alias, &insert.column_aliases)?);
        }
        let outer = self.inserted.replace(new.clone());
        let (mut targets, _) = self.within(Scope::of(selected), |planner| {
            planner.assignments(&insert.on_duplicate, slice::from_ref(old), fields, insert.ignore)
        })?;
        self.inserted = outer;
        Ok(targets.remove(0))
    }

    /// Returns the columns of the `SELECT`'s tables that the assignments read. The plans that find them are dropped.
    pub(super) fn wanted_columns(
        &mut self,
        insert: &ast::Insert,
        old: &TableRef,
        new: &TableRef,
    ) -> Result<Vec<Arc<Field>>> {
        let query = unwrapped(&insert.rows);
        let ast::Body::Select(select) = &query.body else { return Ok(Vec::new()) };
        // A column has no single value in a group.
        if insert.on_duplicate.is_empty() || !select.group.is_empty() {
            return Ok(Vec::new());
        }
        let visible = self.declare(&query.with);
        let (_, fields) = self.filtered(select.from.as_ref(), None)?;
        let scope = Scope { named_windows: select.windows.clone(), ..Scope::of(fields) };
        let (items, Scope { mut fields, aggregates, .. }) =
            self.within(scope, |planner| planner.items(&select.items))?;
        self.ctes.truncate(visible);
        if !aggregates.is_empty() {
            return Ok(Vec::new());
        }
        // A position must not name one of the appended columns.
        query.order.iter().try_for_each(|it| ordinal(&it.expr, items.len()).map(drop))?;
        let (_, read) = self.correlated(|it| it.on_duplicate(insert, old, new, fields.clone()))?;
        fields.retain(|it| read.contains(&it.slot));
        let is_selected =
            |field: &Arc<Field>| items.iter().any(|it| it.1.as_slot() == Some(field.slot));
        if select.is_distinct && !fields.iter().all(is_selected) {
            return Err(Error::unsupported(
                "updating from a column that SELECT DISTINCT leaves out",
            ));
        }
        Ok(fields)
    }
}

/// Returns the positions of the columns for which an `INSERT` has values, in its order.
pub(super) fn given_columns(insert: &ast::Insert, table: &Table) -> Result<Vec<usize>> {
    let mut given = Vec::new();
    for name in &insert.columns {
        match table.column(name)? {
            at if given.contains(&at) => bail!(ColumnTwice, "Column '{name}' specified twice"),
            at => given.push(at),
        }
    }
    if given.is_empty()
        && !matches!(&insert.rows.body, ast::Body::Values(rows) if rows[0].is_empty())
    {
        given.extend(table.visible());
    }
    Ok(given)
}

/// Removes the parentheses around a query.
fn unwrapped(query: &ast::Query) -> &ast::Query {
    match &query.body {
        ast::Body::Nested(inner) if !query.has_clauses() => unwrapped(inner),
        _ => query,
    }
}

/// Appends columns of its tables to the select list of a query.
pub(super) fn with_columns<'a>(
    query: &'a ast::Query,
    columns: &[Arc<Field>],
) -> Cow<'a, ast::Query> {
    let mut query = Cow::Borrowed(if columns.is_empty() { query } else { unwrapped(query) });
    if !columns.is_empty()
        && let ast::Body::Select(select) = &mut query.to_mut().body
    {
        select.items.extend(columns.iter().map(|field| {
            let path = [&field.qualifier, &field.name].into_iter().filter(|it| !it.is_empty());
            // Without a name, it hides no column from `ORDER BY`.
            ast::Item::Named(ast::Expr::Column(path.cloned().collect()), String::new(), true)
        }));
    }
    query
}

/// Removes the fields that [`with_columns`] has appended, and returns them under the names of those columns.
pub(super) fn take_columns(query: &mut Query, columns: &[Arc<Field>]) -> Vec<Arc<Field>> {
    let appended = query.fields.split_off(query.fields.len() - columns.len());
    let named = appended.iter().zip(columns).map(|(value, column)| {
        Arc::new(Field { slot: value.slot, ty: value.ty.clone(), ..Field::clone(column) })
    });
    named.collect()
}

/// Returns the positions of the assigned columns that are nullable, and have a literal other than zero as their default.
pub(super) fn defaulted_columns(target: &Target) -> Vec<usize> {
    let has_default = |at: &usize| {
        let Column { ty, default, is_not_null, .. } = &target.source.table.columns[*at];
        let default = default.as_deref().filter(|_| !is_not_null);
        // The sign is no part of a literal.
        let default = default.map(|it| syntax::expression(it.trim_start_matches('-')));
        matches!(default, Some(Ok(ast::Expr::Literal(value)))
            if !value.is_null() && (matches!(ty, Type::Enum(_)) || ty.cast(value.clone()) != ty.zero()))
    };
    target.assignments.iter().map(|it| it.0).filter(has_default).collect()
}
