//! The names in `ON DUPLICATE KEY UPDATE`: the columns of the old row, of the new row, and of the tables of a `SELECT`.
//!
//! Those of the `SELECT` are appended to its select list, and carried along with each new row.

use std::borrow::Cow;
use std::slice;
use std::sync::Arc;

use super::Planner;
use super::scope::{Scope, renamed};
use super::source::table_fields;
use super::write::given_columns;
use crate::error::Result;
use crate::plan::{Field, Query, TableRef, Target};
use crate::syntax::ast;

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
        let ast::Body::Select(select) = &insert.rows.body else { return Ok(Vec::new()) };
        // A further column would change which rows are distinct, and has no single value in a group.
        if insert.on_duplicate.is_empty() || select.is_distinct || !select.group.is_empty() {
            return Ok(Vec::new());
        }
        let visible = self.declare(&insert.rows.with);
        let (_, mut fields) = self.filtered(select.from.as_ref(), None)?;
        self.ctes.truncate(visible);
        let (_, read) = self.correlated(|it| it.on_duplicate(insert, old, new, fields.clone()))?;
        fields.retain(|it| read.contains(&it.slot));
        Ok(fields)
    }
}

/// Appends columns of its tables to the select list of a query.
pub(super) fn with_columns<'a>(
    query: &'a ast::Query,
    columns: &[Arc<Field>],
) -> Cow<'a, ast::Query> {
    let mut query = Cow::Borrowed(query);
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
