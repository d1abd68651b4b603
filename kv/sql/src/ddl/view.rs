//! `CREATE VIEW` and `ALTER VIEW`.

use std::borrow::Cow;
use std::sync::Arc;

use super::{Ddl, check_free};
use crate::catalog::{Catalog, Column, Level, Object, Privilege, Tables, View};
use crate::error::{Result, bail, error};
use crate::plan::Field;
use crate::planner::{Environment, Planner, renamed};
use crate::syntax::ast::ViewClauses;

impl Ddl<'_> {
    /// Fixes the meaning of the views of version 0.1.0, before a change of their tables can alter it.
    pub(super) fn pin_old_views(&self) -> Result<()> {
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

    pub(super) fn create_view(&mut self, clauses: &ViewClauses) -> Result<()> {
        let (name, user) =
            (self.authorize(Privilege::Create, &clauses.name)?, self.environment.user);
        // Without the view that it replaces, it cannot come to read itself.
        let mut catalog = Cow::Borrowed(self.environment.catalog);
        if clauses.may_replace && catalog.views.contains_key(&name) {
            Arc::make_mut(&mut catalog.to_mut().views).remove(&name);
        }
        let fields = Planner::view_fields(
            Environment { catalog: &catalog, temporary: &Tables::new(), ..self.environment },
            &clauses.query,
        )?;
        let fields = renamed(&fields, &name.table, &clauses.columns)?;
        let column = |it: &Field| Column {
            name: it.name.clone(),
            ty: it.ty.clone(),
            is_not_null: it.is_not_null,
            ..Column::default()
        };
        let altered = self.environment.catalog.views.get(&name).filter(|_| !clauses.may_create);
        let view = View {
            name: name.clone(),
            columns: fields.iter().map(|it| column(it)).collect(),
            query: clauses.query.clone(),
            definer: user.name.clone(),
            definer_id: user.id,
            has_local_definer: clauses.definer.as_ref().is_some_and(|it| it.is_local),
            is_invoker: clauses.is_invoker.or(altered.map(|it| it.is_invoker)).unwrap_or(false),
            default_database: self.environment.database.map(str::to_owned),
            collation: self.environment.collation,
            sources: None,
        };
        let mut view = Planner::pin(self.environment, &view)?;
        if let Some(definer) =
            clauses.definer.as_ref().map(|it| &it.name).filter(|it| **it != user.name)
        {
            user.require(Privilege::Super, &Level::Global)?;
            let account = self.environment.catalog.users.get(definer);
            // A dump may name a user that was not restored. As in MySQL, the view is created, but cannot be used.
            self.warnings.extend(
                account
                    .is_none()
                    .then(|| error!(UserOperation, "The definer '{definer}' does not exist")),
            );
            (view.definer, view.definer_id) = (definer.clone(), account.map_or(0, |it| it.id));
        }
        let view = Object::View(view);
        self.change(false, |catalog, edit| {
            if clauses.may_replace && catalog.views.contains_key(&name) {
                user.require_on(Privilege::Drop, &name)?;
                return edit.replace(&view);
            }
            if !clauses.may_create {
                catalog.table(&name)?;
                bail!(WrongObject, "'{name}' is not VIEW");
            }
            check_free(catalog, &name)?;
            edit.add(&view)
        })
    }
}
