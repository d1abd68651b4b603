//! The children of many rows that a `DELETE` removes, fetched together.
//!
//! Such a statement creates no reference, so a list of children can only shrink. Each is checked again when its turn comes.

use std::collections::BTreeMap;
use std::sync::Arc;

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

/// Maximum number of lists that are kept.
const KEPT_MAX: usize = 4 * LISTS_MAX;

/// The keys of child rows, by the prefix under which they refer to their parent. `None` stands for a list that is too long. A list
/// is taken out when its parent is deleted.
pub(super) type Children = BTreeMap<Bytes, Option<Vec<Bytes>>>;

impl Executor<'_> {
    /// Is called before the first of some rows is deleted. Unless its children are known, it fetches those of all these rows, and
    /// the descendants that cascades will reach.
    pub(super) fn prefetch_children<'r>(
        &mut self,
        table: &Table,
        rows: impl Iterator<Item = &'r Row> + Clone,
    ) -> Result<()> {
        let (Some(references), Some(known)) = (self.references, &self.children) else {
            return Ok(());
        };
        let mut ahead = rows.clone();
        let (Some(first), Some(_)) = (ahead.next(), ahead.next()) else { return Ok(()) };
        let is_unknown = |link| prefix_for(link, first).is_some_and(|it| !known.contains_key(&it));
        if known.len() >= KEPT_MAX || !references.to(table).iter().map(Arc::as_ref).any(is_unknown)
        {
            return Ok(());
        }
        self.listings += 1;
        let mut parents = vec![(table, rows.cloned().collect::<Vec<Row>>())];
        while let Some((table, rows)) = parents.pop() {
            for link in references.to(table) {
                let children = self.fetch_children(link, &rows)?;
                if link.key.on_delete == Action::Cascade && !children.is_empty() {
                    parents.push((&link.child, children));
                }
            }
            if self.children.as_ref().is_some_and(|it| it.len() >= LISTS_MAX) {
                break;
            }
        }
        Ok(())
    }

    /// Lists the children of some rows under a foreign key, as far as they fit, and returns the first of them.
    fn fetch_children(&mut self, link: &Link, rows: &[Row]) -> Result<Vec<Row>> {
        let child = &link.child;
        let Some((known, index)) = self.children.as_ref().zip(child.key_with(&link.columns)) else {
            return Ok(Vec::new());
        };
        // Rows may refer to each other in a circle.
        let prefixes =
            rows.iter().filter_map(|it| prefix_for(link, it)).filter(|it| !known.contains_key(it));
        let mut lists: Children = prefixes.map(|it| (it, Some(Vec::new()))).collect();
        let ranges = lists.keys().map(|it| KeyRange::with_prefix(it.to_vec()));
        let (mut cursor, mut count) = (self.plain_cursor(joined(ranges.collect()))?, 0);
        'pages: while let Some(pairs) = cursor.next_page(self.txn()?)? {
            for (entry, handle) in pairs {
                let key = child_key(child, index, (entry.clone(), handle));
                let Some((prefix, Some(list))) = lists.range_mut(..=entry).next_back() else {
                    continue;
                };
                if count == CHILDREN_MAX {
                    // The lists before it are complete. A long one is left to be scanned, and the rest to the next fetch.
                    let (prefix, is_long) = (prefix.clone(), list.len() > CHILDREN_MAX / 2);
                    lists.split_off(&prefix);
                    lists.extend(is_long.then_some((prefix, None)));
                    break 'pages;
                }
                list.push(key);
                count += 1;
            }
        }
        let mut keys: Vec<Bytes> = lists.values().flatten().flatten().cloned().collect();
        self.children.iter_mut().for_each(|it| it.extend(std::mem::take(&mut lists)));
        self.take_rows(child, &mut keys)
    }

    /// Takes the first of some keys, or all unless their rows are long. Returns those rows, which are kept at hand.
    pub(super) fn take_rows(&mut self, table: &Table, keys: &mut Vec<Bytes>) -> Result<Vec<Row>> {
        let values = self.txn()?.prefetch_more(keys)?;
        let stored = keys.drain(..values.len()).zip(values);
        stored.filter_map(|(key, value)| Some(Row::decode(table, (key, value?)))).collect()
    }
}

/// Returns the prefix under which the children of a row refer to it; `None` if it can have none.
fn prefix_for(link: &Link, row: &Row) -> Option<Bytes> {
    let (columns, index) = (&link.parent.as_ref()?.columns, link.child.key_with(&link.columns)?);
    (!has_null(row, columns)).then(|| link.child.key_prefix(index, cells(row, columns)))
}
