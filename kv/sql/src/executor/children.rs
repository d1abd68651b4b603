//! The children of many rows that a `DELETE` removes, fetched together.
//!
//! Such a statement creates no reference, so a list of children can only shrink. Each is checked again when its turn comes.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Executor;
use super::fetched::joined;
use super::foreign_keys::{cells, child_key, has_null};
use crate::catalog::{Action, Link, Table};
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::store::rows::Row;

/// Maximum number of children that are fetched for one foreign key.
const CHILDREN_MAX: usize = 1024;

/// Maximum number of lists from which a further foreign key is followed.
const LISTS_MAX: usize = 4096;

/// The keys of child rows, by the prefix under which they refer to their parent.
pub(super) type Children = BTreeMap<Bytes, Vec<Bytes>>;

impl Executor<'_> {
    /// Replaces the known children by those of some rows, and by the descendants that cascades will reach.
    pub(super) fn prefetch_children<'r>(
        &mut self,
        table: &Table,
        rows: impl Iterator<Item = &'r Row>,
    ) -> Result<()> {
        self.children.clear();
        let Some(references) = self.references.filter(|it| !it.to(table).is_empty()) else {
            return Ok(());
        };
        let rows: Vec<Row> = rows.cloned().collect();
        if rows.len() < 2 || self.txn()?.is_serializable() {
            return Ok(());
        }
        let mut parents = vec![(table, rows)];
        while let Some((table, rows)) = parents.pop().filter(|_| self.children.len() < LISTS_MAX) {
            for link in references.to(table) {
                let children = self.fetch_children(link, &rows)?;
                if link.key.on_delete == Action::Cascade && !children.is_empty() {
                    parents.push((&link.child, children));
                }
            }
        }
        Ok(())
    }

    /// Lists the children of some rows under a foreign key, and returns them. Too many are left to be scanned one by one.
    fn fetch_children(&mut self, link: &Link, rows: &[Row]) -> Result<Vec<Row>> {
        let child = &link.child;
        let Some((parent, index)) = link.parent.as_ref().zip(child.key_with(&link.columns)) else {
            return Ok(Vec::new());
        };
        let prefix = |row: &Row| {
            let columns = &parent.columns;
            (!has_null(row, columns)).then(|| child.key_prefix(index, cells(row, columns)))
        };
        // Rows may refer to each other in a circle.
        let prefixes = rows.iter().filter_map(prefix).filter(|it| !self.children.contains_key(it));
        let mut lists: Children = prefixes.map(|it| (it, Vec::new())).collect();
        let ranges = lists.keys().map(|it| KeyRange::with_prefix(it.to_vec()));
        let (mut cursor, mut keys) = (self.plain_cursor(joined(ranges.collect()))?, Vec::new());
        while let Some(pairs) = cursor.next_page(self.txn()?)? {
            if keys.len() + pairs.len() > CHILDREN_MAX {
                return Ok(Vec::new());
            }
            for (entry, handle) in pairs {
                let key = child_key(child, index, (entry.clone(), handle));
                if let Some((_, list)) = lists.range_mut(..=entry).next_back() {
                    list.push(key.clone());
                }
                keys.push(key);
            }
        }
        self.children.append(&mut lists);
        let txn = self.txn()?;
        txn.prefetch_more(keys.clone())?;
        let stored = keys.iter().cloned().zip(txn.get_many(&keys)?);
        stored.filter_map(|(key, value)| Some(Row::decode(child, (key, value?)))).collect()
    }
}
