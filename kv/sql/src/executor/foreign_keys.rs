//! Foreign keys. As in InnoDB, they are checked and acted on row by row, and not at the end of the statement.
//!
//! A new reference shares the lock of its parent's key, and the removal of a key excludes all references to it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::Executor;
use crate::catalog::{Action, IndexState, Link, Parent, References, Table};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::datum::Value;
use crate::error::{Cause, Error, Result, bail, error};
use crate::store::rows::{Duplicate, Row, checked};
use crate::store::{Cursor, Txn};

/// InnoDB's limit of the depth of a cascade.
const DEPTH_MAX: usize = 15;

/// The changes that have led to the present one: for each the id of its table, and whether it is an update.
type Path = Vec<(u64, bool)>;

/// A row before and after a change.
type Versions<'r> = (Option<&'r Row>, Option<&'r Row>);

impl<'a> Executor<'a> {
    /// Inserts, replaces or deletes a row, with all that its foreign keys demand. Returns `false` if `IGNORE` has
    /// skipped it.
    pub(super) fn write_row(
        &mut self,
        table: &Table,
        old: Option<&Row>,
        new: Option<&Row>,
    ) -> Result<bool> {
        match self.references_of(table) {
            Some(references) => self.attempt(references, table, (old, new), usize::MAX),
            None => self.txn()?.write_row(table, old, new).map(|()| true),
        }
    }

    /// Reports a violated foreign key that InnoDB would meet before a duplicate. Returns `false` if `IGNORE` has turned
    /// one into a warning.
    pub(super) fn reaches(
        &mut self,
        duplicate: &Duplicate,
        table: &Table,
        versions: Versions<'_>,
    ) -> Result<bool> {
        let Some(references) = self.references_of(table) else { return Ok(true) };
        let mark = self.txn()?.mark();
        let is_reached = self.attempt(references, table, versions, duplicate.rank);
        self.txn()?.undo_to(mark);
        is_reached
    }

    /// Locks a row that a query has selected. As in InnoDB, it gets no new children meanwhile.
    pub(super) fn lock_row(&mut self, key: Bytes) -> Result<()> {
        let is_parent = key::table_of(&key).is_some_and(|it| self.has_parent_rows(it));
        let txn = self.txn()?;
        if is_parent && txn.follows_commits() {
            txn.withdraw(&key)?;
        }
        txn.lock(key)
    }

    /// Whether a foreign key refers to the primary key of the table with this id.
    pub(super) fn has_parent_rows(&self, table: u64) -> bool {
        self.references.is_some_and(|it| it.is_row_referenced(table))
    }

    pub(super) fn references_of(&self, table: &Table) -> Option<&'a References> {
        self.references.filter(|it| {
            !(it.from(table).is_empty() && it.to(table).is_empty() && it.pending(table).is_empty())
        })
    }

    fn attempt(
        &mut self,
        references: &References,
        table: &Table,
        versions: Versions<'_>,
        rank_max: usize,
    ) -> Result<bool> {
        let (mark, listings) = (self.txn()?.mark(), self.listings);
        match self.cascade(references, table, versions, rank_max, &mut Path::new()) {
            Err(error)
                if matches!(error.cause, Cause::RowIsReferenced | Cause::NoReferencedRow) =>
            {
                self.txn()?.undo_to(mark);
                // Lists that were fetched meanwhile lack the rows that are back.
                if let Some(children) = self.children.as_mut().filter(|_| self.listings > listings)
                {
                    children.clear();
                }
                self.reject(error).map(|()| false)
            }
            result => result.map(|()| true),
        }
    }

    /// Returns the parents that some changes of rows are going to read from the stores.
    pub(super) fn unread_parents<'r>(
        &mut self,
        table: &Table,
        rows: impl Iterator<Item = (Option<&'r Row>, &'r Row)>,
    ) -> Result<Vec<Bytes>> {
        let Some(links) = self.references.map(|it| it.from(table)).filter(|it| !it.is_empty())
        else {
            return Ok(Vec::new());
        };
        let keys_of = |(old, new): (Option<&'r Row>, &'r Row)| {
            let changed = links.iter().filter(move |it| is_new_reference(it, old, new));
            changed.filter_map(move |it| parent_key(it, new))
        };
        let mut unread = Vec::new();
        for key in rows.flat_map(keys_of).collect::<BTreeSet<Bytes>>() {
            unread.extend(self.txn()?.lacks_parent(&key)?.then_some(key));
        }
        Ok(unread)
    }

    /// Returns a row that the statement has found as it is now, after any cascades.
    pub(super) fn refreshed(&mut self, table: &Table, row: Row) -> Result<Option<Row>> {
        if self.has_cascaded { self.row_at(table, row.key) } else { Ok(Some(row)) }
    }

    fn row_at(&mut self, table: &Table, key: Bytes) -> Result<Option<Row>> {
        self.txn()?.get(&key)?.map(|it| Row::decode(table, (key, it))).transpose()
    }

    /// Writes a row, and passes its keys up to a rank: first what refers to the old value, then what the new one refers to.
    fn cascade(
        &mut self,
        references: &References,
        table: &Table,
        (old, new): Versions<'_>,
        rank_max: usize,
        path: &mut Path,
    ) -> Result<()> {
        self.step()?;
        if path.len() == DEPTH_MAX {
            bail!(
                CascadeTooDeep,
                "Foreign key cascade delete/update exceeds max depth of {DEPTH_MAX}."
            );
        }
        // Only a duplicate of the primary key stops at rank 0. Writing it would replace a row that may be a child.
        self.txn()?.write_row(table, old, new.filter(|_| rank_max > 0))?;
        let loses = |columns: &[usize]| {
            old.is_some_and(|old| {
                !has_null(old, columns) && new.is_none_or(|new| differ(old, new, columns))
            })
        };
        let pending = references.pending(table);
        if !pending.is_empty()
            && table.keys().any(|(_, columns, is_unique)| is_unique && loses(columns))
        {
            pending.iter().try_for_each(|it| self.will_touch(it))?;
        }
        let lost = references.to(table).iter().filter_map(|link| {
            link.parent.as_ref().filter(|it| loses(&it.columns)).map(|it| (it.rank, link, Some(it)))
        });
        let gained = references
            .from(table)
            .iter()
            .filter(|it| new.is_some_and(|new| is_new_reference(it, old, new)));
        let mut steps: Vec<_> = lost
            .chain(gained.map(|it| (it.rank, it, None)))
            .filter(|it| it.0 <= rank_max)
            .collect();
        steps.sort_by_key(|it| it.0);
        path.push((table.id, new.is_some()));
        for (_, link, parent) in steps {
            // Those who wrote before the key existed have locked no guard, so only their rows show what they did.
            if self.txn()?.read_ts < link.child.linked_since {
                bail!(
                    SchemaChanged,
                    "A foreign key of '{}' is newer than the snapshot; try restarting transaction",
                    link.child.name
                );
            }
            match (parent.zip(old), new) {
                (Some((parent, old)), _) => {
                    self.release(references, (link, parent), (old, new), path)?
                }
                (None, Some(new)) => self.require_parent(link, old, new)?,
                (None, None) => {}
            }
        }
        path.pop();
        Ok(())
    }

    fn require_parent(&mut self, link: &Link, old: Option<&Row>, row: &Row) -> Result<()> {
        if let Some((parent, key)) = link.parent.as_ref().zip(parent_key(link, row)) {
            self.will_use(&parent.table, parent.index)?;
            // A row is its own parent only if InnoDB has written that key by now.
            let is_ahead = parent.table.id == link.child.id
                && parent.rank > link.rank
                && old.is_none_or(|old| differ(old, row, &parent.columns))
                && parent.table.key_prefix(parent.index, cells(row, &parent.columns)) == key;
            if !is_ahead && self.txn()?.rely_on(&key)? {
                return Ok(());
            }
            self.txn()?.miss(key)?;
        }
        Err(orphan(link))
    }

    /// Applies the action of a foreign key to the children of a key that goes away.
    fn release(
        &mut self,
        references: &References,
        (link, parent): (&Link, &Parent),
        (old, new): (&Row, Option<&Row>),
        path: &mut Path,
    ) -> Result<()> {
        let (child, action) =
            (&link.child, if new.is_some() { link.key.on_update } else { link.key.on_delete });
        let index = child
            .key_with(&link.columns)
            .ok_or_else(|| Error::corrupt("the index of a foreign key"))?;
        self.will_use(child, index)?;
        self.txn()?
            .withdraw(&parent.table.key_prefix(parent.index, cells(old, &parent.columns)))?;
        let prefix = child.key_prefix(index, cells(old, &parent.columns));
        let is_child = |row: &Row| child.key_prefix(index, cells(row, &link.columns)) == prefix;
        // InnoDB does not let a cascade update a table that it has updated before.
        let is_update = action == Action::SetNull || new.is_some();
        let refuses = action.refuses() || (is_update && path.contains(&(child.id, true)));
        // InnoDB still sees the reference of a row to itself.
        if refuses && child.id == parent.table.id && is_child(old) {
            return Err(referenced(link));
        }
        let mut cursor =
            Cursor::new(KeyRange::with_prefix(prefix.to_vec()), false, refuses.then_some(1));
        let row_key = |pair| child_key(child, index, pair);
        let mut known = self.children.as_mut().and_then(|it| it.remove(&prefix)?).map(Some);
        let mut next_keys = |txn: &mut Txn| match &mut known {
            Some(keys) => Ok(keys.take()),
            None => cursor
                .next_page(txn)
                .map(|page| page.map(|it| it.into_iter().map(row_key).collect())),
        };
        let mut keys = Vec::new();
        loop {
            if keys.is_empty() {
                let Some(next) = next_keys(self.txn()?)? else { break };
                keys = next;
            }
            let rows = self.take_rows(child, &mut keys)?;
            for (at, Row { key, .. }) in rows.iter().enumerate() {
                // The cascade from an earlier row may have changed it.
                let Some(row) = self.row_at(child, key.clone())?.filter(is_child) else { continue };
                if refuses {
                    return Err(referenced(link));
                }
                if !is_update {
                    self.prefetch_children(child, rows[at..].iter())?;
                }
                let source =
                    new.filter(|_| action == Action::Cascade).map(|it| (it, &parent.columns[..]));
                let updated =
                    is_update.then(|| Self::redirected(link, &row, source)).transpose()?;
                let duplicate = match &updated {
                    Some(new) => self.txn()?.find_duplicate(child, Some(&row), new)?,
                    None => None,
                };
                self.has_cascaded = true;
                // The foreign keys that come before a duplicate are reported first.
                let rank_max = duplicate.as_ref().map_or(usize::MAX, |it| it.rank);
                self.cascade(references, child, (Some(&row), updated.as_ref()), rank_max, path)?;
                if let Some(Duplicate { error, .. }) = duplicate {
                    bail!(
                        DuplicateInChild,
                        "Foreign key constraint '{}' would lead to: {error}",
                        link.key.name
                    );
                }
            }
        }
        Ok(())
    }

    /// Returns a child with the key of a parent's new version, or with nulls.
    fn redirected(link: &Link, old: &Row, parent: Option<(&Row, &[usize])>) -> Result<Row> {
        let (table, mut values) = (&link.child, old.values.clone());
        for (part, at) in link.columns.iter().enumerate() {
            let column = &table.columns[*at];
            values[*at] = match column
                .convert(parent.map(|(row, columns)| row.values[columns[part]].clone()).into())
            {
                (value, None) if !(value.is_null() && column.is_not_null) => value,
                _ => return Err(referenced(link)),
            };
        }
        Ok(Row { key: table.row_key(&values).unwrap_or_else(|| old.key.clone()), values })
    }

    /// Makes the statement depend on a table and on one of its keys, which must be complete in its snapshot.
    fn will_use(&mut self, table: &Arc<Table>, index: Option<usize>) -> Result<()> {
        self.will_touch(table)?;
        match index.map(|at| table.indexes[at].state) {
            Some(IndexState::Public(since)) if since > self.txn()?.read_ts => {
                bail!(
                    SchemaChanged,
                    "An index of '{}' is newer than the snapshot; try restarting transaction",
                    table.name
                )
            }
            _ => Ok(()),
        }
    }

    fn will_touch(&mut self, table: &Arc<Table>) -> Result<()> {
        if self.related.insert(table.id) { self.will_write(table, self.ignores) } else { Ok(()) }
    }
}

/// Returns the stored key of a row's parent; `None` if the row needs none, or can have none.
pub(crate) fn parent_key(link: &Link, row: &Row) -> Option<Bytes> {
    let parent = link.parent.as_ref().filter(|_| !has_null(row, &link.columns))?;
    checked(parent.table.key_prefix(parent.index, cells(row, &link.columns))).ok()
}

/// Whether a row refers to a parent, and did not refer to it before.
pub(crate) fn is_new_reference(link: &Link, old: Option<&Row>, new: &Row) -> bool {
    !has_null(new, &link.columns) && old.is_none_or(|old| differ(old, new, &link.columns))
}

pub(crate) fn orphan(link: &Link) -> Error {
    error!(NoReferencedRow, "Cannot add or update a child row: {}", link.violation())
}

fn referenced(link: &Link) -> Error {
    error!(RowIsReferenced, "Cannot delete or update a parent row: {}", link.violation())
}

/// Returns the key of the row that a pair leads to: one of the child's index, or else the row itself.
pub(super) fn child_key(
    child: &Table,
    index: Option<usize>,
    (key, handle): (Bytes, Bytes),
) -> Bytes {
    index.map_or(key, |_| key::row_key(child.id, &handle).into())
}

pub(super) fn cells<'a>(row: &'a Row, columns: &'a [usize]) -> impl Iterator<Item = &'a Value> {
    columns.iter().map(|at| &row.values[*at])
}

pub(super) fn has_null(row: &Row, columns: &[usize]) -> bool {
    cells(row, columns).any(Value::is_null)
}

fn differ(one: &Row, other: &Row, columns: &[usize]) -> bool {
    !cells(one, columns).eq(cells(other, columns))
}
