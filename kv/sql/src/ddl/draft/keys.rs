//! The indexes and foreign keys of a draft.

use client::Timestamp;

use super::{Draft, check_counts, check_name, index, key_columns, prefixes};
use crate::catalog::{Action, Column, ForeignKey, Generated, Index, IndexState, PartStyle, Table};
use crate::datum::Type;
use crate::error::{Error, Result, bail};
use crate::syntax::ast::{ForeignKeyClause, IndexClause, KeyPart};

impl Draft {
    /// Adds a foreign key, and an index for it unless there is one.
    pub(super) fn add_foreign_key(&mut self, clause: &ForeignKeyClause) -> Result<()> {
        let (table, reference) = (&mut self.table, &clause.reference);
        let prefix = format!("{}_ibfk_", table.name.table);
        let numbers = table
            .foreign_keys
            .iter()
            .filter_map(|it| it.name.strip_prefix(&prefix)?.parse::<u32>().ok());
        let generated = format!("{prefix}{}", u64::from(numbers.max().unwrap_or(0)) + 1);
        let (name, columns) =
            (clause.name.clone().unwrap_or(generated), key_columns(table, &clause.columns)?);
        check_name(&name)?;
        if columns.len() != reference.columns.len() {
            bail!(
                ForeignKeyColumnCount,
                "Incorrect foreign key definition for '{name}': Key reference and table reference don't match"
            );
        }
        if table.key_with(&columns).is_none() {
            add_index(
                table,
                &IndexClause::of(
                    clause.name.clone().or(clause.index.clone()),
                    &clause.columns,
                    false,
                ),
                true,
            )?;
            self.needs_rebuild = true;
        }
        let mut key = ForeignKey {
            name: name.clone(),
            columns: columns.iter().map(|at| table.columns[*at].id).collect(),
            parent_database: None,
            parent_table: String::new(),
            parent_columns: reference.columns.clone(),
            on_delete: reference.on_delete,
            on_update: reference.on_update,
        };
        key.set_parent(&table.name, reference.table.resolve(Some(&table.name.database))?);
        table.foreign_keys.push(key);
        table.foreign_keys.sort_by_key(|it| it.name.to_lowercase());
        self.added_keys.push(name);
        check_counts(table)
    }

    /// Drops the indexes that were added for foreign keys, if other keys can take their place.
    pub(super) fn drop_implicit_indexes(&mut self) {
        let table = &mut self.table;
        for at in (0..table.indexes.len()).rev() {
            let index = table.indexes.remove(at);
            if index.is_implicit && table.key_with(&index.columns).is_some() {
                self.needs_rebuild = true;
            } else {
                table.indexes.insert(at, index);
            }
        }
    }

    /// Drops the columns of the indexes on expressions that are gone. The keys still have positions in the old table.
    pub(super) fn drop_hidden_columns(&mut self, old: &Table) {
        let Table { columns, indexes, .. } = &mut self.table;
        let is_indexed =
            |id| indexes.iter().flat_map(|it| &it.columns).any(|at| old.columns[*at].id == id);
        columns.retain(|it| !it.is_hidden() || is_indexed(it.id));
    }

    pub(super) fn validate_foreign_keys(&self) -> Result<()> {
        let table = &self.table;
        for (at, key @ ForeignKey { name, .. }) in table.foreign_keys.iter().enumerate() {
            let columns = table.positions(&key.columns);
            if table.foreign_keys[..at].iter().any(|it| it.name.eq_ignore_ascii_case(name)) {
                bail!(DuplicateForeignKey, "Duplicate foreign key constraint name '{name}'");
            } else if columns.len() < key.columns.len() {
                bail!(
                    ChildColumnNeeded,
                    "Cannot drop a column that is needed in a foreign key constraint '{name}'"
                );
            } else if table.key_with(&columns).is_none() {
                bail!(
                    IndexNeeded,
                    "Cannot drop the index that is needed in a foreign key constraint '{name}'"
                );
            }
            let sets_null = [key.on_delete, key.on_update].contains(&Action::SetNull);
            if let Some(column) =
                columns.iter().map(|at| &table.columns[*at]).find(|it| it.is_not_null && sets_null)
            {
                bail!(
                    CannotSetNull,
                    "Column '{}' cannot be NOT NULL: needed in a foreign key constraint '{name}' SET NULL",
                    column.name
                );
            }
        }
        Ok(())
    }
}

pub(super) fn add_index(table: &mut Table, clause: &IndexClause, is_implicit: bool) -> Result<()> {
    let (columns, styles) = parts_of(table, clause)?;
    let stem =
        if clause.parts[0].is_expression { "functional_index" } else { &clause.parts[0].text };
    let mut free =
        [stem.to_owned()].into_iter().chain((2..).map(|number| format!("{stem}_{number}")));
    // An index for a foreign key gives way to a later one on its columns.
    let is_taken = |name: &str| {
        index(table, name).is_ok_and(|at| {
            !(table.indexes[at].is_implicit && columns.starts_with(&table.indexes[at].columns))
        })
    };
    let name = clause.name.clone().or_else(|| free.find(|it| !is_taken(it))).unwrap_or_default();
    table.last_id += 1;
    table.indexes.push(Index {
        id: table.last_id,
        name,
        columns,
        is_unique: clause.is_unique,
        state: IndexState::Public(Timestamp::default()),
        is_implicit,
        styles,
        comment: clause.comment.clone(),
        is_cut: false,
    });
    Ok(())
}

/// Returns the positions of the columns of a key, and the styles of those that have one.
pub(super) fn parts_of(
    table: &mut Table,
    clause: &IndexClause,
) -> Result<(Vec<usize>, Vec<PartStyle>)> {
    let names: Vec<String> = clause.parts.iter().map(|part| column_for(table, part)).collect();
    let (columns, mut styles) = (key_columns(table, &names)?, Vec::new());
    for (column, part) in columns.iter().map(|at| &table.columns[*at]).zip(&clause.parts) {
        if clause.is_unique && part.prefix == Some(0) {
            bail!(EmptyKeyPart, "Key part '{}' length cannot be 0", column.name);
        }
        if clause.is_unique && part.prefix.is_some() && column.ty == Type::Json {
            return Err(Error::unsupported("unique keys on the prefix of a JSON column"));
        }
        let style = PartStyle {
            column: column.id,
            prefix: part.prefix.filter(|it| prefixes::is_shorter(*it, column)),
            is_descending: part.is_descending,
        };
        styles.extend((style.prefix.is_some() || style.is_descending).then_some(style));
    }
    Ok((columns, styles))
}

/// Returns the name of the column of a key's part. An expression gets a hidden one, whose type is derived later.
fn column_for(table: &mut Table, part: &KeyPart) -> String {
    if !part.is_expression {
        return part.text.clone();
    }
    table.last_id += 1;
    let generated =
        Some(Generated { expression: part.text.clone(), is_stored: false, is_hidden: true });
    let name = format!("!hidden!{}", table.last_id);
    table.columns.push(Column {
        id: table.last_id,
        name: name.clone(),
        generated,
        ..Column::default()
    });
    name
}
