//! `ALTER TABLE` while other servers use the table. Each arrow is a change of the catalog, and a wait for the lease.
//!
//! ```text
//!  add an index    absent -> delete only -> write only -> (backfill) -> public        writers go on
//!  drop an index   public -> write only -> delete only -> absent                      writers go on
//!  anything else   frozen -> (copy the rows, if need be) -> new and frozen -> new     writers wait
//! ```
//!
//! One step makes the whole statement visible. If it fails, or its server dies, [`settle`] clears what is left.

use std::sync::Arc;

use super::batch::{backfill, in_batches};
use super::cleanup::settle;
use super::draft::Draft;
use super::edit::Editor;
use super::{Ddl, check_free};
use crate::catalog::{self, Index, IndexState, Object, Privilege, Table};
use crate::codec::key;
use crate::error::Result;
use crate::executor::Executor;
use crate::plan::{Expr, Insert, Plan};
use crate::planner::Planner;
use crate::store::rows::Row;
use crate::store::{Interrupt, TxnOptions};
use crate::syntax::ast::{Change, TableName};

impl Ddl<'_> {
    pub(super) fn alter(&mut self, written: &TableName, changes: &[Change]) -> Result<()> {
        let is_online = changes.iter().all(|it| {
            matches!(it, Change::Index { .. } | Change::DropIndex(_) | Change::RenameIndex(..))
        });
        let name = self.authorize(Privilege::Alter, written).or_else(|denied| {
            if is_online { self.authorize(Privilege::Index, written) } else { Err(denied) }
        })?;
        let (old, _ownership) = loop {
            let id = self.editor.store.current_catalog()?.table(&name)?.id;
            let ownership = self.editor.own(id)?;
            // The previous owner may have rebuilt or renamed it.
            if let Some(table) = settle(&self.editor, id)?.filter(|it| it.name == name) {
                break (table, ownership);
            }
        };
        let mut draft = self.draft(&old, changes)?;
        for change in changes {
            if let Change::Rename(new) = change {
                self.authorize(Privilege::Drop, written)?;
                draft.table.name = self.authorize(Privilege::Create, new)?;
            }
        }
        let altered = match changes {
            [] => return Ok(()),
            _ if is_online => self.change_indexes(&old, &draft.table),
            _ => self.change_frozen(&old, draft),
        };
        // A killed statement cleans up, too. If that fails, the periodic cleanup takes over.
        let options = TxnOptions { interrupt: Interrupt::default(), ..self.editor.options.clone() };
        let settled = settle(&Editor { store: self.editor.store, options }, old.id);
        self.warnings.extend(settled.err());
        altered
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
        Draft { table: mut new, next_id, needs_rebuild }: Draft,
    ) -> Result<()> {
        let frozen = self.editor.step(old, |table, _, edit| {
            (table.is_frozen, table.copy_id) = (true, needs_rebuild.then(|| edit.new_id()));
            if let Some((id, next)) = table.copy_id.zip(next_id) {
                new.counter_id = id;
                edit.txn.set(catalog::counter_key(id), Some(next.to_string().into()))?;
            }
            Ok(())
        })?;
        let _ownership = frozen.copy_id.map(|id| self.editor.own(id)).transpose()?;
        if let Some(id) = frozen.copy_id {
            new.id = id;
            self.copy_rows(&frozen, &Arc::new(new.clone()))?;
        }
        // It stays frozen while servers may still read by the old definition.
        self.editor.step(&frozen, |table, catalog, edit| {
            if new.name != old.name {
                check_free(catalog, &new.name)?;
            }
            *table = Table { is_frozen: true, ..new.clone() };
            if needs_rebuild {
                table.readable_since = edit.txn.read_ts;
                edit.discard(old.id)?;
                edit.remove(&Object::Table(old.clone()))?;
            }
            Ok(())
        })?;
        settle(&self.editor, new.id).map(drop)
    }

    /// Inserts the rows of one table into another one, which converts and checks them.
    fn copy_rows(&self, old: &Arc<Table>, new: &Arc<Table>) -> Result<()> {
        let mut planner = Planner::new(self.environment);
        let old_source = planner.table_ref(old, "");
        let cells: Vec<Expr> =
            new.columns.iter().map(|it| planner.copied(&old_source, it)).collect::<Result<_>>()?;
        let source = planner.table_ref(new, "");
        let insert = Insert {
            target: planner.target(source.clone(), false)?,
            rows: Plan::unit(),
            new: source,
            replace: false,
        };
        let mut resources = self.resources;
        // No mode lets a change of the schema truncate stored values.
        resources.mode.is_strict = true;
        resources.mode.keeps_zero_ids |= old.auto_increment().is_some();
        in_batches(&self.editor, key::row_key(old.id, &[]), |txn, pairs| {
            txn.depend_on(old)?;
            let (mut executor, mut rows) =
                (Executor::new(resources, Some(txn), planner.slots), Vec::new());
            for pair in pairs {
                rows.push(executor.eval_on(&old_source, Row::decode(old, pair)?, &cells)?);
            }
            executor.insert_rows(&insert, rows, &mut Default::default())
        })
    }
}
