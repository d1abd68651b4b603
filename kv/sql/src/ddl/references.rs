//! What foreign keys demand of a schema change, beyond its own table.

use std::sync::Arc;

use super::batch::in_batches;
use super::edit::{Edit, Editor};
use crate::catalog::{Catalog, ForeignKey, Link, Name, Object, Parent, Table};
use crate::codec::key;
use crate::error::{Cause, Error, Result, bail, error};
use crate::executor::{is_new_reference, orphan, parent_key};
use crate::store::rows::Row;

/// The change of one table.
#[derive(Clone, Copy)]
pub(super) struct Transition<'a> {
    /// `None` if the table is created.
    pub(super) old: Option<&'a Table>,
    /// The names of its new foreign keys.
    pub(super) added: &'a [String],
    /// The value of `foreign_key_checks`.
    pub(super) is_checked: bool,
}

impl Transition<'_> {
    /// Lets the foreign keys from and to a table follow its new definition, and checks them. Returns the other tables
    /// that change with it.
    pub(super) fn follow(self, catalog: &Catalog, new: &mut Table) -> Result<Vec<Table>> {
        let old_name = self.old.map_or(&new.name, |it| &it.name).clone();
        let mut keys = std::mem::take(&mut new.foreign_keys);
        for key in &mut keys {
            let (parent, is_added) = (key.parent(&old_name), self.added.contains(&key.name));
            if parent == old_name && !is_added {
                self.follow_columns(key, new)?;
            }
            key.set_parent(&new.name, if parent == old_name { new.name.clone() } else { parent });
            if let Some(number) = key.name.strip_prefix(&format!("{}_ibfk_", old_name.table)) {
                key.name = format!("{}_ibfk_{number}", new.name.table);
            }
        }
        new.foreign_keys = keys;
        new.rename_checks(&old_name);
        let others = || catalog.tables.values().filter(|it| it.name != old_name);
        let (own, mut changed) = (Arc::new(new.clone()), Vec::new());
        for key in &mut new.foreign_keys {
            let mut neighbours = others()
                .filter(|it| it.name.database == own.name.database)
                .flat_map(|it| &it.foreign_keys);
            if neighbours.any(|it| it.name.eq_ignore_ascii_case(&key.name)) {
                bail!(DuplicateForeignKey, "Duplicate foreign key constraint name '{}'", key.name);
            }
            let name = key.parent(&own.name);
            match if name == own.name { Some(&own) } else { catalog.tables.get(&name) } {
                Some(parent) => self.check(&own, key, parent)?,
                None if self.is_checked && self.added.contains(&key.name) => {
                    bail!(UnknownParent, "Failed to open the referenced table '{}'", name.table)
                }
                None => {}
            }
        }
        for child in others().filter(|it| refers_to(it, &old_name) || refers_to(it, &own.name)) {
            let mut keys = child.foreign_keys.clone();
            for key in &mut keys {
                if key.parent(&child.name) == old_name {
                    self.follow_columns(key, &own)?;
                    key.set_parent(&child.name, own.name.clone());
                }
                if key.parent(&child.name) == own.name {
                    self.check(child, key, &own)?;
                }
            }
            changed.extend(
                (keys != child.foreign_keys)
                    .then(|| Table { foreign_keys: keys, ..Table::clone(child) }),
            );
        }
        Ok(changed)
    }

    /// Does the same within a change of the catalog.
    pub(super) fn apply(
        self,
        catalog: &Catalog,
        new: &mut Table,
        edit: &mut Edit<'_>,
    ) -> Result<()> {
        self.follow(catalog, new)?
            .into_iter()
            .try_for_each(|it| edit.replace(&Object::Table(Arc::new(it))))
    }

    /// Returns the other existing tables to which the new foreign keys of a table refer.
    pub(super) fn new_parents<'c>(
        self,
        catalog: &'c Catalog,
        table: &Table,
    ) -> Vec<&'c Arc<Table>> {
        let name = self.old.map_or(&table.name, |it| &it.name);
        let parents = table
            .foreign_keys
            .iter()
            .filter(|it| self.added.contains(&it.name))
            .map(|it| it.parent(name));
        parents.filter(|it| it != name).filter_map(|it| catalog.tables.get(&it)).collect()
    }

    /// Gives a foreign key the new names of its parent's columns.
    fn follow_columns(self, key: &mut ForeignKey, new: &Table) -> Result<()> {
        for name in &mut key.parent_columns {
            let Some(id) = self.old.and_then(|old| Some(old.columns[old.column(name).ok()?].id))
            else {
                continue;
            };
            match new.columns.iter().find(|it| it.id == id) {
                Some(column) => name.clone_from(&column.name),
                None => bail!(
                    ParentColumnNeeded,
                    "Cannot drop column '{name}': needed in a foreign key constraint '{}'",
                    key.name
                ),
            }
        }
        Ok(())
    }

    /// Checks that a foreign key fits its parent, and gives it the parent's spelling of the columns.
    fn check(self, child: &Table, key: &mut ForeignKey, parent: &Arc<Table>) -> Result<()> {
        let is_kept = self.old.is_some() && !self.added.contains(&key.name);
        // Without the checks, two tables can be converted to another character set one after the other.
        match Parent::find(child, key, parent, is_kept && !self.is_checked) {
            Err(error) if error.cause == Cause::NoParentKey && is_kept => {
                bail!(
                    IndexNeeded,
                    "Cannot drop the index that is needed in a foreign key constraint '{}'",
                    key.name
                )
            }
            found => {
                key.parent_columns =
                    found?.columns.iter().map(|at| parent.columns[*at].name.clone()).collect()
            }
        }
        Ok(())
    }
}

/// Changes the definitions of new parents. So a transaction that has written one without knowing its new child cannot
/// commit.
pub(super) fn announce(parents: &[&Arc<Table>], edit: &mut Edit<'_>) -> Result<()> {
    let raised = parents.iter().map(|it| Table { revision: it.revision + 1, ..Table::clone(it) });
    raised.into_iter().try_for_each(|it| edit.replace(&Object::Table(Arc::new(it))))
}

/// Fails if one of some tables is the parent of a table that is not among them.
pub(super) fn require_childless(
    catalog: &Catalog,
    is_among: impl Fn(&Name) -> bool,
    refuse: fn(&Name, &Name) -> Error,
) -> Result<()> {
    let references = catalog.tables.values().flat_map(|child| {
        child.foreign_keys.iter().map(|key| (key.parent(&child.name), &child.name))
    });
    let mut broken = references.filter(|(parent, child)| is_among(parent) && !is_among(child));
    let first = broken.find(|(parent, _)| catalog.tables.contains_key(parent));
    first.map_or(Ok(()), |(parent, child)| Err(refuse(&parent, child)))
}

pub(super) fn cannot_drop(parent: &Name, child: &Name) -> Error {
    error!(
        TableReferenced,
        "Cannot drop table '{}' referenced by a foreign key constraint on table '{}'.",
        parent.table,
        child.table
    )
}

pub(super) fn cannot_truncate(_: &Name, child: &Name) -> Error {
    error!(
        TruncateReferenced,
        "Cannot truncate a table referenced in a foreign key constraint ({child})"
    )
}

/// Fails unless each row of a frozen table has its parent. Meanwhile no key of the parent goes away.
pub(super) fn check_rows(editor: &Editor<'_>, link: &Link) -> Result<()> {
    in_batches(editor, key::row_key(link.child.id, &[]), |txn, pairs| {
        let mut keys = Vec::new();
        for pair in pairs {
            let row = Row::decode(&link.child, pair)?;
            if is_new_reference(link, None, &row) {
                keys.push(parent_key(link, &row).ok_or_else(|| orphan(link))?);
            }
        }
        keys.dedup();
        while !keys.is_empty() {
            let parents = txn.get_first(&keys)?;
            if parents.contains(&None) {
                return Err(orphan(link));
            }
            keys.drain(..parents.len());
        }
        Ok(())
    })
}

fn refers_to(child: &Table, parent: &Name) -> bool {
    child
        .foreign_keys
        .iter()
        .any(|it| it.parent_table == parent.table && it.parent(&child.name) == *parent)
}
