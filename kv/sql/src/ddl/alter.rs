//! `ALTER TABLE` while other servers use the table. Each arrow is a change of the catalog, and a wait for the lease.
//!
//! ```text
//!  add an index    absent -> delete only -> write only -> (backfill) -> public        writers go on
//!  drop an index   public -> write only -> delete only -> absent                      writers go on
//!  anything else   frozen -> (copy the rows, if need be) -> new and frozen -> new     writers wait
//! ```
//!
//! A new foreign key is checked while its table is frozen. Meanwhile, statements that remove a key of its parent wait.
//!
//! One step makes the whole statement visible. If it fails, or its server dies, [`settle`] clears what is left.

use std::sync::Arc;

use super::backfill::{backfill, fill_copy};
use super::batch::in_batches;
use super::cleanup::{settle, take_over, thaw};
use super::draft::{Draft, is_widening};
use super::references::{Transition, announce, check_rows};
use super::{Ddl, check_free};
use crate::catalog::{self, Column, Index, IndexState, Link, Object, Privilege, Table};
use crate::codec::key;
use crate::datum::{Type, Zone};
use crate::error::{Cause, Result, bail, error};
use crate::executor::Executor;
use crate::plan::{Expr, Insert, Plan};
use crate::planner::Planner;
use crate::store::rows::Row;
use crate::syntax::ast::{Change, TableName};

impl Ddl<'_> {
    pub(super) fn alter(&mut self, written: &TableName, changes: &[Change]) -> Result<()> {
        let is_online = changes.iter().all(|it| {
            matches!(it, Change::Index(_) | Change::DropIndex(_) | Change::RenameIndex(..))
        });
        let name = self.authorize(Privilege::Alter, written).or_else(|denied| {
            if is_online { self.authorize(Privilege::Index, written) } else { Err(denied) }
        })?;
        if let Some(old) = self.temporary.get(&name).cloned() {
            return self.alter_temporary(&old, changes);
        }
        let (old, _ownership) = loop {
            let id = self.editor.store.current_catalog()?.table(&name)?.id;
            let ownership = self.editor.own(id)?;
            // The previous owner may have rebuilt or renamed it.
            if let Some(table) = take_over(&self.editor, id)?.filter(|it| it.name == name) {
                break (table, ownership);
            }
        };
        let draft = self.altered(&old, changes)?;
        let transition = Transition {
            old: Some(&old),
            added: &draft.added_keys,
            is_checked: self.checks_foreign_keys,
        };
        self.authorize_parents(transition, &draft.table)?;
        transition.follow(&*self.editor.store.current_catalog()?, &mut draft.table.clone())?;
        let altered = match changes {
            [] => return Ok(()),
            // `DROP INDEX` can name the primary key, too.
            _ if is_online
                && draft.table.columns == old.columns
                && draft.table.primary_key == old.primary_key =>
            {
                self.change_indexes(&old, &draft.table)
            }
            _ => self.change_frozen(&old, &draft, transition),
        };
        // A killed statement cleans up, too. If that fails, the periodic cleanup takes over.
        let settled = settle(&self.editor.unstoppable(), old.id);
        self.warnings.extend(settled.err());
        altered
    }

    /// Returns the new definition of a table, with its new name.
    pub(super) fn altered(&self, old: &Table, changes: &[Change]) -> Result<Draft> {
        let mut draft = self.draft(old, changes)?;
        for change in changes {
            if let Change::Rename(new) = change {
                self.environment.user.require_on(Privilege::Drop, &old.name)?;
                draft.table.name = self.authorize(Privilege::Create, new)?;
            }
        }
        Ok(draft)
    }

    fn change_indexes(&self, old: &Arc<Table>, new: &Table) -> Result<()> {
        let only_in = |one: &Table, other: &Table, state| -> Vec<Index> {
            let indexes =
                one.indexes.iter().filter(|index| other.indexes.iter().all(|it| it.id != index.id));
            indexes.map(|it| Index { state, ..it.clone() }).collect()
        };
        let mut current = old.clone();
        if new.last_id > old.last_id {
            for state in [IndexState::DeleteOnly, IndexState::WriteOnly] {
                current = self.editor.step(&current, |table, _, _| {
                    table.indexes = [old.indexes.clone(), only_in(new, old, state)].concat();
                    table.last_id = new.last_id;
                    Ok(())
                })?;
            }
            backfill(&self.editor, &current)?;
        }
        let publish = self.editor.step(&current, |table, _, edit| {
            table.indexes =
                [new.indexes.clone(), only_in(old, new, IndexState::WriteOnly)].concat();
            table
                .indexes
                .iter_mut()
                .filter(|it| it.id > old.last_id)
                .for_each(|it| it.state = IndexState::Public(edit.txn.read_ts));
            Ok(())
        });
        publish.map(drop)
    }

    fn change_frozen(
        &self,
        old: &Arc<Table>,
        draft: &Draft,
        transition: Transition<'_>,
    ) -> Result<()> {
        let (mut new, mut parents) = (draft.table.clone(), Vec::new());
        let frozen = self.editor.step(old, |table, catalog, edit| {
            (table.is_frozen, table.copy_id) = (true, draft.needs_rebuild.then(|| edit.new_id()));
            if let Some((id, next)) = table.copy_id.zip(draft.next_id) {
                new.counter_id = id;
                edit.txn.set(catalog::counter_key(id), Some(next.to_string().into()))?;
            }
            let found = transition.new_parents(catalog, &new);
            table.future_parents = found.iter().map(|it| it.name.clone()).collect();
            parents = found.iter().map(|it| Arc::clone(it)).collect();
            announce(&found, edit)
        })?;
        let _ownership = frozen.copy_id.map(|id| self.editor.own(id)).transpose()?;
        new.id = frozen.copy_id.unwrap_or(new.id);
        let new = Arc::new(new);
        if draft.needs_rebuild {
            self.rebuild(&frozen, &new)?;
        }
        for key in new
            .foreign_keys
            .iter()
            .filter(|it| transition.is_checked && transition.added.contains(&it.name))
        {
            let name = key.parent(&old.name);
            let parent = if name == old.name || name == new.name {
                Some(&new)
            } else {
                parents.iter().find(|it| it.name == name)
            };
            check_rows(&self.editor, &Link::new(&new, key, parent))?;
        }
        // It stays frozen while servers may still read by the old definition.
        self.editor.step(&frozen, |table, catalog, edit| {
            if new.name != old.name {
                check_free(catalog, &new.name)?;
            }
            if !transition
                .new_parents(catalog, &new)
                .iter()
                .map(|it| it.id)
                .eq(parents.iter().map(|it| it.id))
            {
                bail!(TableRebuilt, "A table to which '{}' refers was changed meanwhile", old.name);
            }
            *table = Table { is_frozen: true, ..Table::clone(&new) };
            if !transition.added.is_empty() {
                table.linked_since = edit.txn.read_ts;
            }
            transition.apply(catalog, table, edit)?;
            if draft.needs_rebuild {
                table.readable_since = edit.txn.read_ts;
                edit.discard(old.id)?;
                edit.remove(&Object::Table(old.clone()))?;
            }
            Ok(())
        })?;
        thaw(&self.editor, new.id);
        Ok(())
    }

    /// Copies the rows of a frozen table, and then fills the ordinary indexes of the copy in sorted runs. A batch of rows with
    /// their entries would write all over those indexes, and commit in two phases.
    fn rebuild(&self, frozen: &Arc<Table>, new: &Arc<Table>) -> Result<()> {
        let mut unindexed = Table::clone(new);
        for index in unindexed.indexes.iter_mut().filter(|it| !it.is_unique) {
            index.state = IndexState::DeleteOnly;
        }
        let has_rows = self.copy_rows(frozen, &Arc::new(unindexed))?;
        if has_rows { fill_copy(&self.editor, frozen, new) } else { Ok(()) }
    }

    /// Inserts the rows of one table into another one, which converts and checks them. Returns whether there were any.
    pub(super) fn copy_rows(&self, old: &Arc<Table>, new: &Arc<Table>) -> Result<bool> {
        let mut planner = Planner::new(self.environment);
        let old_source = planner.table_ref(old, "");
        let cells: Vec<Expr> =
            new.columns.iter().map(|it| planner.copied(&old_source, it)).collect::<Result<_>>()?;
        let source = planner.table_ref(new, "");
        // MySQL fills a new `TIMESTAMP` without a default in every mode, so its zero date is not checked.
        let is_unchecked = |it: &Column| {
            matches!(it.ty, Type::Timestamp(_))
                && it.default.is_none()
                && old.columns.iter().all(|old| old.id != it.id)
        };
        let insert = Insert {
            defaulted: Vec::new(),
            target: planner.target(source.clone(), false)?,
            rows: Plan::unit(),
            missing: Vec::new(),
            carried: Vec::new(),
            order: (0..new.columns.len()).filter(|at| !is_unchecked(&new.columns[*at])).collect(),
            new: source,
            replace: false,
        };
        // MySQL's number for a null depends on whether it could change the table in place.
        let is_in_place =
            |old: &Type, new: &Type| old == new || (old.is_text() && is_widening(old, new));
        let is_retyped = |it: &Column| {
            old.columns.iter().any(|old| old.id == it.id && !is_in_place(&old.ty, &it.ty))
        };
        let is_converted =
            new.columns.iter().any(is_retyped) || new.checks.len() > old.checks.len();
        let mut resources = self.resources;
        // No mode lets a change of the schema truncate stored values.
        resources.mode.rejects_zero_dates &= resources.mode.is_strict;
        (resources.mode.is_strict, resources.zone) = (true, Zone::UTC);
        resources.mode.keeps_zero_ids |= old.auto_increment().is_some();
        let mut has_rows = false;
        in_batches(&self.editor, key::row_key(old.id, &[]), |txn, pairs| {
            has_rows |= !pairs.is_empty();
            txn.depend_on(old)?;
            let (mut executor, mut rows) =
                (Executor::new(resources, Some(txn), planner.slots), Vec::new());
            executor.start_writing(false);
            for pair in pairs {
                rows.push(executor.eval_on(&old_source, Row::decode(old, pair)?, &cells)?);
            }
            executor.insert_rows(&insert, rows, &mut Default::default()).map_err(
                |error| match error.cause {
                    Cause::NotNull if is_converted => error!(Truncated, "Data truncated: {error}"),
                    Cause::NotNull => error!(InvalidNull, "Invalid use of NULL value: {error}"),
                    _ => error,
                },
            )
        })?;
        Ok(has_rows)
    }
}
