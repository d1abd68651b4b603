//! Changes of the catalog: [`Ddl`].
//!
//! Each change is a transaction that raises the version of the catalog, so changes are serial. One that alters or
//! removes an object then outlasts the schema lease. A new object needs no wait: a server that misses a name reads
//! the catalog again.

mod draft;
mod edit;

mod account;
mod alter;
mod batch;
pub(crate) mod cleanup;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::catalog::{
    self, Catalog, Check, Column, INFORMATION_SCHEMA, Index, Level, Name, Object, Privilege, Table,
    View,
};
use crate::datum::{Collation, Value};
use crate::error::{Error, Result, bail, error};
use crate::executor::{Evaluator, Executor, Resources};
use crate::planner::{Environment, Planner};
use crate::syntax::ast::{Change, Definition, TableName};
use draft::{Draft, check_name};

pub(crate) use batch::check_table;
pub(crate) use edit::Editor;

/// Executes one statement that changes the catalog.
pub(crate) struct Ddl<'a> {
    pub(crate) editor: Editor<'a>,
    pub(crate) environment: Environment<'a>,
    pub(crate) resources: Resources<'a>,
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
            Definition::CreateTable { name, like, changes, is_optional } => {
                self.create_table(name, like.as_ref(), changes, *is_optional)
            }
            Definition::AlterTable(name, changes) => self.alter(name, changes),
            Definition::Rename(pairs) => self.rename(pairs),
            Definition::Truncate(name) => self.truncate(name),
            Definition::CreateView { name, columns, query, or_replace } => {
                self.create_view(name, columns, query, *or_replace)
            }
            Definition::Drop { names, is_view, is_optional } => {
                self.drop(names, *is_view, *is_optional)
            }
        }
    }

    /// Fixes the meaning of the views of version 0.1.0, before a change of their tables can alter it.
    fn pin_old_views(&self) -> Result<()> {
        let pinned = |catalog: &Catalog| -> Vec<View> {
            let old = catalog.views.values().filter(|it| it.sources.is_none());
            // One that cannot be planned returns no rows at all, so it can wait.
            old.filter_map(|it| Planner::pin(Environment { catalog, ..self.environment }, it).ok())
                .collect()
        };
        if pinned(self.environment.catalog).is_empty() {
            return Ok(());
        }
        self.editor.change(|catalog, edit| {
            pinned(catalog).into_iter().try_for_each(|it| edit.add(&Object::View(it)))
        })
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
        self.change(is_optional, |catalog, edit| {
            let Ok(collation) = catalog.database(name) else {
                bail!(DropUnknownDatabase, "Can't drop database '{name}'; database doesn't exist");
            };
            catalog
                .tables
                .values()
                .filter(|it| it.name.database == name)
                .try_for_each(|it| edit.drop_table(it))?;
            catalog
                .views
                .values()
                .filter(|it| it.name.database == name)
                .try_for_each(|it| edit.remove(&Object::View(it.clone())))?;
            edit.remove(&Object::Database(name.to_owned(), collation))
        })
    }

    fn create_table(
        &mut self,
        name: &TableName,
        like: Option<&TableName>,
        changes: &[Change],
        is_optional: bool,
    ) -> Result<()> {
        let (name, catalog) = (self.authorize(Privilege::Create, name)?, self.environment.catalog);
        let mut base = match like {
            Some(like) => blank(catalog.table(&self.authorize(Privilege::Select, like)?)?),
            None => Table { collation: catalog.database(&name.database)?, ..Table::default() },
        };
        base.collation = base.collation.upgraded();
        for Column { ty, .. } in &mut base.columns {
            *ty = ty.clone().with_collation(ty.collation().upgraded());
        }
        let Draft { table, next_id, .. } = self.draft(&Table { name, ..base }, changes)?;
        self.change(is_optional, |catalog, edit| {
            check_free(catalog, &table.name)?;
            let id = edit.new_id();
            edit.txn.set(catalog::counter_key(id), next_id.map(|it| it.to_string().into()))?;
            edit.add(&Object::Table(Arc::new(Table { id, counter_id: id, ..table.clone() })))
        })
    }

    /// Applies changes to a definition, and checks its expressions.
    fn draft(&mut self, base: &Table, changes: &[Change]) -> Result<Draft> {
        let (last_id, mut planner) = (base.last_id, Planner::new(self.environment));
        let checked: Vec<_> = base.checks.iter().map(|it| self.columns_of(base, it)).collect();
        let mut draft = Draft::new(base, &checked, changes)?;
        // A column that stays as it is was checked by the rules of its time.
        for column in draft.table.columns.iter_mut().filter(|it| !base.columns.contains(it)) {
            let initial = match &column.default {
                Some(text) => {
                    let default = planner.stored(text, Vec::new())?;
                    draft.needs_rebuild |= column.id > last_id && default.is_volatile();
                    match column.convert(Executor::new(self.resources, None, 0).eval(&default)?) {
                        (value, None) if !(value.is_null() && column.is_not_null) => value,
                        _ => bail!(InvalidDefault, "Invalid default value for '{}'", column.name),
                    }
                }
                // Existing rows would need a zero date, so copying them fails.
                None if column.is_not_null && column.ty.is_moment() => {
                    draft.needs_rebuild |= column.id > last_id;
                    Value::Null
                }
                None => (column.is_not_null && !column.is_auto_increment)
                    .then(|| column.ty.zero())
                    .into(),
            };
            if column.id > last_id && !initial.is_null() {
                column.initial = Some(initial.to_bytes().into_owned());
            }
        }
        let source = planner.table_ref(&Arc::new(draft.table.clone()), "");
        planner.target(source, false).map(|_| draft)
    }

    /// Returns the positions of the columns that a check reads. One that is no longer valid has none, so that it can
    /// be dropped.
    fn columns_of(&self, table: &Table, check: &Check) -> Vec<usize> {
        let mut planner = Planner::new(self.environment);
        // The slots of a planner's first table are the positions of its columns.
        let source = planner.table_ref(&Arc::new(table.clone()), &table.name.table);
        planner.check(&source, check).map(|it| it.slots()).unwrap_or_default()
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
        self.change(false, |catalog, edit| {
            // Each pair sees the ones before it, so tables can be swapped.
            let mut catalog = catalog.clone();
            for (from, to) in &names {
                let table =
                    Arc::new(Table { name: to.clone(), ..Table::clone(catalog.table(from)?) });
                check_free(&catalog, to)?;
                catalog.tables.remove(from);
                catalog.tables.insert(to.clone(), table.clone());
                edit.replace(&Object::Table(table))?;
            }
            Ok(())
        })
    }

    fn truncate(&mut self, name: &TableName) -> Result<()> {
        let name = self.authorize(Privilege::Drop, name)?;
        self.change(false, |catalog, edit| {
            let (old, id) = (catalog.table(&name)?, edit.new_id());
            edit.drop_table(old)?;
            edit.add(&Object::Table(Arc::new(Table {
                id,
                counter_id: id,
                readable_since: edit.txn.read_ts,
                ..blank(old)
            })))
        })
    }

    fn create_view(
        &mut self,
        name: &TableName,
        columns: &[String],
        query: &str,
        or_replace: bool,
    ) -> Result<()> {
        let name = self.authorize(Privilege::Create, name)?;
        let fields = Planner::view_fields(self.environment, query)?;
        let fields = crate::planner::renamed(&fields, &name.table, columns)?;
        let columns = fields
            .iter()
            .map(|it| Column { name: it.name.clone(), ty: it.ty.clone(), ..Column::default() })
            .collect();
        let default_database = self.environment.database.map(str::to_owned);
        let user = self.environment.user;
        let view = View {
            name: name.clone(),
            columns,
            query: query.to_owned(),
            definer: user.name.clone(),
            definer_id: user.id,
            default_database,
            collation: self.environment.collation,
            sources: None,
        };
        let view = Object::View(Planner::pin(self.environment, &view)?);
        self.change(false, |catalog, edit| {
            if or_replace && catalog.views.contains_key(&name) {
                user.require_on(Privilege::Drop, &name)?;
                return edit.replace(&view);
            }
            check_free(catalog, &name)?;
            edit.add(&view)
        })
    }

    fn drop(&mut self, names: &[TableName], is_view: bool, is_optional: bool) -> Result<()> {
        let names: Vec<Name> =
            names.iter().map(|it| self.authorize(Privilege::Drop, it)).collect::<Result<_>>()?;
        let mut missing = BTreeMap::new();
        self.change(false, |catalog, edit| {
            for name in &names {
                let unknown = error!(BadTable, "Unknown table '{name}'");
                match (catalog.tables.get(name), catalog.views.get(name)) {
                    (Some(table), _) if !is_view => edit.drop_table(table)?,
                    (_, Some(view)) if is_view => edit.remove(&Object::View(view.clone()))?,
                    _ if is_optional => drop(missing.insert(name, unknown)),
                    _ => return Err(unknown),
                }
            }
            Ok(())
        })?;
        self.warnings.extend(missing.into_values());
        Ok(())
    }
}

/// Returns the definition of a table without its unfinished changes.
fn blank(table: &Table) -> Table {
    let mut blank = Table { is_frozen: false, copy_id: None, ..table.clone() };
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
