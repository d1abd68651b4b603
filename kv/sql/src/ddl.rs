//! Changes of the catalog: [`Ddl`].
//!
//! Each change is a transaction that raises the version of the catalog, so changes are serial. One that alters or
//! removes an object then outlasts the schema lease. A new object needs no wait: a server that misses a name reads
//! the catalog again.

mod draft;
mod edit;
mod references;

mod account;
mod alter;
mod backfill;
mod batch;
pub(crate) mod cleanup;
mod create;
mod entries;
mod expressions;
mod garbage;
mod temporary;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::catalog::{
    Catalog, INFORMATION_SCHEMA, Index, Level, Name, Object, Privilege, Table, Tables,
};
use crate::datum::Collation;
use crate::error::{Error, Result, bail, error};
use crate::executor::Resources;
use crate::planner::Environment;
use crate::syntax::ast::{Definition, TableName};
use draft::check_name;
use references::{Transition, cannot_drop, cannot_truncate, require_childless};

pub(crate) use edit::Editor;
pub(crate) use entries::check_table;
pub(crate) use garbage::Garbage;

/// Executes one statement that changes the catalog.
pub(crate) struct Ddl<'a> {
    pub(crate) editor: Editor<'a>,
    pub(crate) environment: Environment<'a>,
    pub(crate) resources: Resources<'a>,
    pub(crate) checks_foreign_keys: bool,
    /// The temporary tables of the session, as the statement leaves them.
    pub(crate) temporary: Tables,
    /// The columns of a new table that its query is to fill.
    pub(crate) filled: Option<Vec<String>>,
    pub(crate) warnings: Vec<Error>,
}

impl Ddl<'_> {
    pub(crate) fn define(&mut self, definition: &Definition) -> Result<()> {
        self.pin_old_views()?;
        match definition {
            Definition::CreateDatabase { name, collation, is_optional } => {
                self.create_database(name, *collation, *is_optional)
            }
            Definition::DropDatabase { name, is_optional } => {
                self.drop_database(name, *is_optional)
            }
            Definition::AlterDatabase(name, collation) => {
                self.alter_database(name.as_deref(), *collation)
            }
            Definition::CreateTable { .. } => self.create_table(definition),
            Definition::AlterTable(name, changes) => self.alter(name, changes),
            Definition::Rename(pairs) => self.rename(pairs),
            Definition::Truncate(name) => self.truncate(name),
            Definition::CreateView(clauses) => self.create_view(clauses),
            Definition::Drop { names, is_view, is_temporary, is_optional } => {
                self.drop(names, (*is_view, *is_temporary), *is_optional)
            }
        }
    }

    /// Resolves a name on which the user needs a privilege.
    fn authorize(&self, privilege: Privilege, name: &TableName) -> Result<Name> {
        let name = name.resolve(self.environment.database)?;
        self.environment.user.require_on(privilege, &name).map(|()| name)
    }

    /// Applies a change. If it is optional, an object that exists already or does not exist is only a warning.
    fn change(
        &mut self,
        is_optional: bool,
        change: impl FnMut(&Catalog, &mut edit::Edit<'_>) -> Result<()>,
    ) -> Result<()> {
        use crate::error::Kind::{DatabaseExists, DropUnknownDatabase, TableExists, UserOperation};
        match self.editor.change(change) {
            Err(error)
                if is_optional
                    && matches!(
                        error.kind,
                        DatabaseExists | DropUnknownDatabase | TableExists | UserOperation
                    ) =>
            {
                self.warnings.push(error);
                Ok(())
            }
            result => result,
        }
    }

    fn create_database(
        &mut self,
        name: &str,
        collation: Collation,
        is_optional: bool,
    ) -> Result<()> {
        self.environment.user.require(Privilege::Create, &Level::Database(name.to_owned()))?;
        check_name(name)?;
        self.change(is_optional, |catalog, edit| {
            if catalog.databases.contains_key(name) || name.eq_ignore_ascii_case(INFORMATION_SCHEMA)
            {
                bail!(DatabaseExists, "Can't create database '{name}'; database exists");
            }
            edit.add(&Object::Database(name.to_owned(), collation))
        })
    }

    fn drop_database(&mut self, name: &str, is_optional: bool) -> Result<()> {
        self.environment.user.require(Privilege::Drop, &Level::Database(name.to_owned()))?;
        let is_checked = self.checks_foreign_keys;
        self.change(is_optional, |catalog, edit| {
            let Ok(collation) = catalog.database(name) else {
                bail!(DropUnknownDatabase, "Can't drop database '{name}'; database doesn't exist");
            };
            require_childless(catalog, |it| is_checked && it.database == name, cannot_drop)?;
            for table in catalog.tables.values().filter(|it| it.name.database == name) {
                edit.drop_table(table)?;
            }
            catalog
                .views
                .values()
                .filter(|it| it.name.database == name)
                .try_for_each(|it| edit.remove(&Object::View(it.clone())))?;
            edit.remove(&Object::Database(name.to_owned(), collation))
        })
    }

    fn alter_database(&mut self, name: Option<&str>, collation: Option<Collation>) -> Result<()> {
        let name = name
            .or(self.environment.database)
            .ok_or_else(|| error!(NoDatabase, "No database selected"))?;
        self.environment.user.require(Privilege::Alter, &Level::Database(name.to_owned()))?;
        self.change(false, |catalog, edit| {
            let old = catalog.database(name)?;
            edit.replace(&Object::Database(name.to_owned(), collation.unwrap_or(old)))
        })
    }

    fn rename(&mut self, pairs: &[(TableName, TableName)]) -> Result<()> {
        let mut names = Vec::new();
        for (from, to) in pairs {
            self.authorize(Privilege::Alter, from)?;
            names.push((
                self.authorize(Privilege::Drop, from)?,
                self.authorize(Privilege::Create, to)?,
            ));
        }
        let is_checked = self.checks_foreign_keys;
        self.change(false, |catalog, edit| {
            // Each pair sees the ones before it, so tables can be swapped.
            let mut catalog = catalog.clone();
            for (from, to) in &names {
                check_free(&catalog, to)?;
                if let Some(mut view) = Arc::make_mut(&mut catalog.views).remove(from) {
                    edit.remove(&Object::View(view.clone()))?;
                    view.name = to.clone();
                    edit.add(&Object::View(view.clone()))?;
                    Arc::make_mut(&mut catalog.views).insert(to.clone(), view);
                    continue;
                }
                let old = catalog.table(from)?.clone();
                let mut new = Table { name: to.clone(), ..Table::clone(&old) };
                let children = Transition { old: Some(&old), added: &[], is_checked }
                    .follow(&catalog, &mut new)?;
                let tables = Arc::make_mut(&mut catalog.tables);
                tables.remove(from);
                for table in children.into_iter().chain([new]).map(Arc::new) {
                    tables.insert(table.name.clone(), table.clone());
                    edit.replace(&Object::Table(table))?;
                }
            }
            Ok(())
        })
    }

    fn truncate(&mut self, name: &TableName) -> Result<()> {
        let (name, is_checked) = (self.authorize(Privilege::Drop, name)?, self.checks_foreign_keys);
        if let Some(old) = self.drop_temporary(&name) {
            return self.create_temporary(self.draft(&old, &[])?);
        }
        let mut frozen = None;
        self.change(false, |catalog, edit| {
            let (old, id) = (catalog.table(&name)?, edit.new_id());
            // Writers of its parents may not know it yet.
            frozen = (old.is_frozen && !old.foreign_keys.is_empty()).then_some(id);
            require_childless(catalog, |it| is_checked && *it == name, cannot_truncate)?;
            edit.drop_table(old)?;
            edit.add(&Object::Table(Arc::new(Table {
                id,
                counter_id: id,
                readable_since: edit.txn.read_ts,
                is_frozen: frozen.is_some(),
                ..blank(old)
            })))
        })?;
        frozen.into_iter().for_each(|id| cleanup::thaw_new(&self.editor, id));
        Ok(())
    }

    fn drop(
        &mut self,
        names: &[TableName],
        (is_view, is_temporary): (bool, bool),
        is_optional: bool,
    ) -> Result<()> {
        let names: Vec<Name> =
            names.iter().map(|it| self.authorize(Privilege::Drop, it)).collect::<Result<_>>()?;
        let (own, names): (Vec<Name>, _) =
            names.into_iter().partition(|it| !is_view && self.temporary.contains_key(it));
        let (mut missing, drops_tables) = (BTreeMap::new(), !is_view && !is_temporary);
        let is_checked = drops_tables && self.checks_foreign_keys;
        let checked = BTreeSet::from_iter(names.iter().filter(|_| is_checked));
        self.change(false, |catalog, edit| {
            for name in &names {
                let unknown = error!(BadTable, "Unknown table '{name}'");
                match (catalog.tables.get(name), catalog.views.get(name)) {
                    (Some(table), _) if drops_tables => edit.drop_table(table)?,
                    (_, Some(view)) if is_view => edit.remove(&Object::View(view.clone()))?,
                    _ if is_optional => drop(missing.insert(name, unknown)),
                    _ => return Err(unknown),
                }
            }
            require_childless(catalog, |it| checked.contains(it), cannot_drop)
        })?;
        own.iter().for_each(|it| drop(self.drop_temporary(it)));
        self.warnings.extend(missing.into_values());
        Ok(())
    }
}

/// Returns the definition of a table without its unfinished changes.
fn blank(table: &Table) -> Table {
    let mut blank =
        Table { is_frozen: false, copy_id: None, future_parents: Vec::new(), ..table.clone() };
    blank.indexes.retain(Index::is_public);
    blank
}

/// Fails unless a table or a view can get this name.
fn check_free(catalog: &Catalog, name: &Name) -> Result<()> {
    catalog.database(&name.database)?;
    if catalog.contains(name) {
        bail!(TableExists, "Table '{}' already exists", name.table);
    }
    check_name(&name.table)
}
