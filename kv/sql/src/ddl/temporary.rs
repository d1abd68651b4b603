//! Changes of temporary tables, which only their session has.

use std::sync::Arc;

use super::Ddl;
use super::draft::{Draft, check_name};
use crate::catalog::{Name, Table};
use crate::error::{Result, bail, error};
use crate::store::LocalRows;
use crate::syntax::ast::Change;

/// Maximum number of temporary tables of a session.
const TABLES_MAX: usize = 1024;

impl Ddl<'_> {
    /// Creates an empty temporary table.
    pub(super) fn create_temporary(&mut self, Draft { table, next_id, .. }: Draft) -> Result<()> {
        self.check_temporary(&table, None)?;
        let id = self.local_rows().add_table();
        self.editor.store.start_counter(id, next_id.unwrap_or(0));
        self.temporary.insert(table.name.clone(), Arc::new(Table { id, counter_id: id, ..table }));
        Ok(())
    }

    /// Copies a temporary table to a new definition.
    pub(super) fn alter_temporary(&mut self, old: &Arc<Table>, changes: &[Change]) -> Result<()> {
        let Draft { table, next_id, .. } = self.altered(old, changes)?;
        self.check_temporary(&table, Some(&old.name))?;
        let id = self.local_rows().add_table();
        let new = Arc::new(Table { id, counter_id: id, ..table });
        self.editor.store.start_counter(id, next_id.unwrap_or(0));
        self.copy_rows(old, &new).inspect_err(|_| self.discard_temporary(&new))?;
        self.drop_temporary(&old.name);
        self.temporary.insert(new.name.clone(), new);
        Ok(())
    }

    /// Drops a temporary table, and returns it if there was one.
    pub(super) fn drop_temporary(&mut self, name: &Name) -> Option<Arc<Table>> {
        self.temporary.remove(name).inspect(|it| self.discard_temporary(it))
    }

    fn discard_temporary(&self, table: &Table) {
        self.local_rows().remove_table(table.id);
        self.editor.store.forget_counter(table.counter_id, table.id);
    }

    fn check_temporary(&self, table: &Table, replaced: Option<&Name>) -> Result<()> {
        self.environment.catalog.database(&table.name.database)?;
        if !table.foreign_keys.is_empty() {
            bail!(CannotAddForeignKey, "Cannot add foreign key constraint to a temporary table");
        } else if replaced != Some(&table.name) && self.temporary.contains_key(&table.name) {
            return Err(error!(TableExists, "Table '{}' already exists", table.name.table));
        } else if self.temporary.len() >= TABLES_MAX && replaced.is_none() {
            bail!(TooComplex, "A session can have at most {TABLES_MAX} temporary tables");
        }
        check_name(&table.name.table)
    }

    fn local_rows(&self) -> &LocalRows {
        self.editor
            .options
            .local
            .as_ref()
            .expect("a session passes its rows to a change of temporary tables")
    }
}
