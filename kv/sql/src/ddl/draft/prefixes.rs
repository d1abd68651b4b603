//! Keys on the prefixes of columns.
//!
//! Every key holds whole values, so that queries need not know of prefixes. A unique one gets a second,
//! [cut](Index::is_cut) index, which only finds duplicates. The clauses of a statement never see those: they are derived
//! from the finished draft.

use client::Timestamp;

use super::{Draft, successor};
use crate::catalog::{Column, Index, IndexState, PartStyle, Table};
use crate::datum::Type;

impl Draft {
    /// Transfers the prefix lengths of a dropped column to a new column of the same name.
    pub(super) fn carry_styles(&mut self, old: &Table) {
        let Table { columns, indexes, .. } = &mut self.table;
        for style in
            indexes.iter_mut().flat_map(|it| &mut it.styles).chain(&mut self.primary_styles)
        {
            let column = old.columns.iter().find(|it| it.id == style.column);
            if let Some(at) = column.and_then(|it| successor(columns, old, it)) {
                style.column = columns[at].id;
            }
        }
    }

    /// Adds a prefix-only index for each unique or primary key that has a column prefix. An index of the old table is
    /// reused if its columns and prefix lengths match, which avoids a rebuild.
    pub(super) fn add_cut_indexes(&mut self, old: &Table) {
        let table = &mut self.table;
        let primary = Index {
            id: 0,
            name: "PRIMARY".to_owned(),
            columns: table.primary_key.clone(),
            is_unique: true,
            state: IndexState::Public(Timestamp::default()),
            is_implicit: false,
            styles: std::mem::take(&mut self.primary_styles),
            comment: String::new(),
            is_cut: false,
        };
        let mut keys = vec![primary];
        keys.append(&mut table.indexes);
        keys.iter_mut().for_each(|it| drop_whole_prefixes(it, &table.columns));
        let mut spare: Vec<&Index> = old.indexes.iter().filter(|it| it.is_cut).collect();
        for key in keys.iter().filter(|it| it.is_unique && it.has_prefix()) {
            let same = spare.iter().position(|it| parts(it, old).eq(parts(key, table)));
            let (id, state) = match same.map(|at| spare.swap_remove(at)) {
                Some(kept) => (kept.id, kept.state),
                None => {
                    (table.last_id, self.needs_rebuild) = (table.last_id + 1, true);
                    (table.last_id, IndexState::Public(Timestamp::default()))
                }
            };
            table.indexes.push(Index { id, state, is_cut: true, ..key.clone() });
        }
        table.indexes.splice(..0, keys.into_iter().skip(1));
    }
}

/// Whether a column can have values that are longer than a prefix.
pub(super) fn is_shorter(prefix: u32, column: &Column) -> bool {
    match column.ty {
        Type::Text(length, _) | Type::Bytes(length) => prefix < length.limit(),
        _ => column.ty == Type::Json,
    }
}

/// Forgets the prefixes of columns that have left a key, or have become too short for them.
fn drop_whole_prefixes(key: &mut Index, columns: &[Column]) {
    for PartStyle { column: id, prefix, .. } in &mut key.styles {
        let column = key.columns.iter().map(|at| &columns[*at]).find(|it| it.id == *id);
        prefix.take_if(|len| column.is_none_or(|it| !is_shorter(*len, it)));
    }
}

/// Returns the id and the prefix of each column of a key.
fn parts<'a>(key: &'a Index, table: &'a Table) -> impl Iterator<Item = (u32, Option<u32>)> + 'a {
    key.columns.iter().map(|at| &table.columns[*at]).map(|it| (it.id, key.style(it).prefix))
}
