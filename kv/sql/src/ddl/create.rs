//! `CREATE TABLE`.

use std::sync::Arc;

use super::cleanup::thaw_new;
use super::draft::Draft;
use super::references::{Transition, announce};
use super::{Ddl, blank, check_free};
use crate::catalog::{self, Column, Object, Privilege, Table};
use crate::datum::{Length, Type};
use crate::error::{Kind, Result};
use crate::plan::Field;
use crate::planner::{Planner, renamed};
use crate::syntax::ast::{Change, ColumnCollation, Definition, Filling, TableName};

impl Ddl<'_> {
    /// Creates a table. If it is to be filled, its columns that get values are left in `filled`.
    pub(super) fn create_table(&mut self, definition: &Definition) -> Result<()> {
        let Definition::CreateTable { name, like, changes, filling, is_optional, is_temporary } =
            definition
        else {
            return Ok(());
        };
        let (changes, filled) = match filling {
            Some(filling) => {
                self.with_selected(changes, filling).map(|(all, names)| (all, Some(names)))?
            }
            None => (changes.clone(), None),
        };
        let draft = self.draft(&self.template(name, like.as_ref())?, &changes)?;
        match if *is_temporary { self.create_temporary(draft) } else { self.create_stored(&draft) }
        {
            Err(error) if *is_optional && error.kind == Kind::TableExists => {
                self.warnings.push(error)
            }
            result => self.filled = result.map(|()| filled)?,
        }
        Ok(())
    }

    /// Returns the definition to which the clauses apply.
    fn template(&self, name: &TableName, like: Option<&TableName>) -> Result<Table> {
        let name = self.authorize(Privilege::Create, name)?;
        let mut base = match like {
            Some(like) => blank(self.environment.table(&self.authorize(Privilege::Select, like)?)?),
            None => Table {
                collation: self.environment.catalog.database(&name.database)?,
                ..Table::default()
            },
        };
        base.collation = base.collation.upgraded();
        for Column { ty, .. } in &mut base.columns {
            *ty = ty.clone().with_collation(ty.collation().upgraded());
        }
        let mut table = Table { name, foreign_keys: Vec::new(), ..base };
        table.number_checks();
        Ok(table)
    }

    /// Adds the columns of a query after those that are only declared. Returns all clauses, and the names of the former.
    fn with_selected(
        &self,
        changes: &[Change],
        filling: &Filling,
    ) -> Result<(Vec<Change>, Vec<String>)> {
        let fields =
            renamed(&Planner::new(self.environment).query(&filling.query)?.fields, "", &[])?;
        let mut changes = changes.to_vec();
        for field in &fields {
            let is_declared = |it: &Change| matches!(it, Change::Column { column, .. } if column.name.eq_ignore_ascii_case(&field.name));
            let change = changes
                .iter()
                .position(is_declared)
                .map_or_else(|| column_for(field), |at| changes.remove(at));
            changes.push(change);
        }
        Ok((changes, fields.iter().map(|it| it.name.clone()).collect()))
    }

    fn create_stored(&self, draft: &Draft) -> Result<()> {
        let transition = Transition {
            old: None,
            added: &draft.added_keys,
            is_checked: self.checks_foreign_keys,
        };
        self.authorize_parents(transition, &draft.table)?;
        let created = self.editor.change(|catalog, edit| {
            check_free(catalog, &draft.table.name)?;
            let (id, parents) = (edit.new_id(), transition.new_parents(catalog, &draft.table));
            // It gets no rows until all writers of its parents know it.
            let mut table =
                Table { id, counter_id: id, is_frozen: !parents.is_empty(), ..draft.table.clone() };
            announce(&parents, edit)?;
            transition.apply(catalog, &mut table, edit)?;
            edit.txn
                .set(catalog::counter_key(id), draft.next_id.map(|it| it.to_string().into()))?;
            edit.add(&Object::Table(Arc::new(table.clone()))).map(|()| table)
        })?;
        if created.is_frozen {
            thaw_new(&self.editor, created.id);
        }
        Ok(())
    }

    /// A foreign key restricts the writes to its parent, so it needs the privilege to create that table.
    pub(super) fn authorize_parents(
        &self,
        transition: Transition<'_>,
        table: &Table,
    ) -> Result<()> {
        let name = transition.old.map_or(&table.name, |it| &it.name);
        let mut added = table.foreign_keys.iter().filter(|it| transition.added.contains(&it.name));
        added.try_for_each(|it| {
            self.environment.user.require_on(Privilege::Create, &it.parent(name))
        })
    }
}

/// Returns the column for a field of a query. One that shows a stored column keeps its attributes.
fn column_for(field: &Field) -> Change {
    let mut column =
        Column { name: field.name.clone(), is_not_null: field.is_not_null, ..Column::default() };
    column.ty = match field.ty {
        Type::Null => Type::Bytes(Length::Fixed(0)),
        Type::Text(Length::ANY, collation) => Type::Text(Length::Large(u32::MAX), collation),
        Type::Bytes(Length::ANY) => Type::Bytes(Length::Large(u32::MAX)),
        ref other => other.clone(),
    };
    if let Some((table, at)) = &field.origin {
        let Column { limits, default, on_update, comment, is_auto_increment, .. } =
            table.columns[*at].clone();
        let default = default.or(is_auto_increment.then(|| "0".to_owned()));
        column = Column { limits, default, on_update, comment, ..column };
    }
    Change::Column {
        replaces: None,
        collation: ColumnCollation::Own(column.ty.collation().upgraded()),
        column,
        position: None,
    }
}
