//! Applies the clauses of `CREATE TABLE` and `ALTER TABLE` to a definition, without touching the store: [`Draft`].

use client::Timestamp;

use crate::catalog::{Check, Column, Index, IndexState, Table};
use crate::datum::{Collation, Length, Type};
use crate::error::{Error, Result, bail, error};
use crate::syntax::ast::{Change, Position};

/// MySQL's limits.
const NAME_CHARS_MAX: usize = 64;
const COLUMNS_MAX: usize = 1017;
const INDEXES_MAX: usize = 64;

/// The definition that a statement asks for.
pub(super) struct Draft {
    pub(super) table: Table,
    /// The table option `AUTO_INCREMENT`.
    pub(super) next_id: Option<u64>,
    /// Whether existing rows have to be rewritten, checked or indexed.
    pub(super) needs_rebuild: bool,
}

impl Draft {
    pub(super) fn new(table: Table, changes: &[Change]) -> Result<Draft> {
        let mut draft = Draft { table, next_id: None, needs_rebuild: false };
        // A key may be written before its columns.
        let (keys, others): (Vec<_>, Vec<_>) = changes
            .iter()
            .partition(|it| matches!(it, Change::PrimaryKey(_) | Change::Index { .. }));
        for change in others.into_iter().chain(keys) {
            draft.needs_rebuild |= draft.apply(change)?;
            if draft.table.columns.len() > COLUMNS_MAX || draft.table.indexes.len() > INDEXES_MAX {
                bail!(
                    TooComplex,
                    "A table can have at most {COLUMNS_MAX} columns and {INDEXES_MAX} indexes"
                );
            }
        }
        draft.validate().map(|()| draft)
    }

    /// Returns whether the change concerns existing rows.
    fn apply(&mut self, change: &Change) -> Result<bool> {
        let table = &mut self.table;
        match change {
            Change::Column { replaces, column, collation, position } => {
                return self.put_column(
                    replaces.as_deref(),
                    column.clone(),
                    *collation,
                    position.as_ref(),
                );
            }
            Change::DropColumn(name) => {
                let at = table.column(name).map_err(|_| cannot_drop(name))?;
                let is_in_key = table.keys().any(|(_, columns, _)| columns.contains(&at));
                return self.rearrange(|columns| drop(columns.remove(at))).map(|()| is_in_key);
            }
            Change::RenameColumn(old, new) => {
                table.column(old).map(|at| table.columns[at].name.clone_from(new))?
            }
            Change::Default(name, default) => {
                table.column(name).map(|at| table.columns[at].default.clone_from(default))?
            }
            Change::PrimaryKey(_) if !table.primary_key.is_empty() => {
                bail!(MultiplePrimaryKeys, "Multiple primary key defined")
            }
            Change::PrimaryKey(names) => table.primary_key = key_columns(table, names)?,
            Change::DropPrimaryKey if table.primary_key.is_empty() => {
                return Err(cannot_drop("PRIMARY"));
            }
            Change::DropPrimaryKey => table.primary_key.clear(),
            Change::Index { name, columns, is_unique } => {
                add_index(table, name.clone(), columns, *is_unique)?
            }
            Change::DropConstraint(name) if table.checks.iter().any(|it| it.name == *name) => {
                table.checks.retain(|it| it.name != *name);
                return Ok(false);
            }
            Change::DropIndex(name) | Change::DropConstraint(name) => {
                drop(table.indexes.remove(index(table, name)?))
            }
            Change::RenameIndex(old, new) => {
                index(table, old).map(|at| table.indexes[at].name.clone_from(new))?
            }
            Change::Check(check) => add_check(table, check),
            Change::AutoIncrement(next) => self.next_id = Some(*next),
            Change::Collation(collation) => table.collation = *collation,
            Change::Comment(comment) => table.comment.clone_from(comment),
            Change::ForeignKey | Change::Rename(_) => {}
        }
        Ok(matches!(
            change,
            Change::PrimaryKey(_)
                | Change::DropPrimaryKey
                | Change::Index { .. }
                | Change::DropIndex(_)
                | Change::DropConstraint(_)
                | Change::Check(_)
                | Change::AutoIncrement(_)
        ))
    }

    fn put_column(
        &mut self,
        replaces: Option<&str>,
        mut column: Column,
        collation: Option<Collation>,
        position: Option<&Position>,
    ) -> Result<bool> {
        let table = &mut self.table;
        if let Type::Text(_, own) = &mut column.ty {
            *own = collation.unwrap_or(table.collation);
        }
        let old = replaces.map(|name| table.column(name)).transpose()?;
        let concerns_rows = match old.map(|at| &table.columns[at]) {
            Some(old) => {
                (column.id, column.initial) = (old.id, old.initial.clone());
                !is_widening(&old.ty, &column.ty)
                    || (column.is_not_null && !old.is_not_null)
                    || (column.is_auto_increment && !old.is_auto_increment)
            }
            None => {
                table.last_id += 1;
                column.id = table.last_id;
                column.is_auto_increment
            }
        };
        let at = match position {
            None => old.unwrap_or(table.columns.len()),
            Some(Position::First) => 0,
            Some(Position::After(name)) => {
                table.column(name).map(|at| at + usize::from(old.is_none_or(|old| old > at)))?
            }
        };
        self.rearrange(|columns| {
            columns.retain(|it| it.id != column.id);
            columns.insert(at, column);
        })?;
        Ok(concerns_rows)
    }

    /// Changes the list of columns, and lets the keys follow.
    fn rearrange(&mut self, change: impl FnOnce(&mut Vec<Column>)) -> Result<()> {
        let Table { columns, primary_key, indexes, .. } = &mut self.table;
        let ids: Vec<u32> = columns.iter().map(|it| it.id).collect();
        change(columns);
        for key in indexes.iter_mut().map(|it| &mut it.columns).chain([primary_key]) {
            *key = key
                .iter()
                .filter_map(|at| columns.iter().position(|it| it.id == ids[*at]))
                .collect();
        }
        indexes.retain(|it| !it.columns.is_empty());
        if columns.is_empty() { Err(no_columns()) } else { Ok(()) }
    }

    fn validate(&mut self) -> Result<()> {
        let table = &mut self.table;
        if let Some(name) = repeated(table.columns.iter().map(|it| it.name.as_str()))? {
            bail!(DuplicateColumn, "Duplicate column name '{name}'");
        }
        let indexes = repeated(table.indexes.iter().map(|it| it.name.as_str()).chain(["PRIMARY"]))?;
        if let Some(name) = indexes.or(repeated(table.checks.iter().map(|it| it.name.as_str()))?) {
            bail!(DuplicateIndex, "Duplicate key name '{name}'");
        }
        for at in 0..table.columns.len() {
            let may_count = table.auto_increment() == Some(at)
                && table.keys().any(|(_, key, _)| key.contains(&at));
            let column = &mut table.columns[at];
            if column.is_auto_increment
                && !(may_count && column.ty.is_integer() && column.default.is_none())
            {
                bail!(
                    InvalidAutoIncrement,
                    "There can be only one auto column; it must be an integer without a default, and part of a key"
                );
            }
            column.is_not_null |= column.is_auto_increment || table.primary_key.contains(&at);
        }
        if table.columns.is_empty() { Err(no_columns()) } else { Ok(()) }
    }
}

pub(super) fn check_name(name: &str) -> Result<()> {
    if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
        bail!(
            NameTooLong,
            "Identifier name '{name:.100}' must have 1 to {NAME_CHARS_MAX} characters"
        );
    }
    Ok(())
}

/// Validates names, and returns the first duplicate.
fn repeated<'a>(names: impl Iterator<Item = &'a str> + Clone) -> Result<Option<&'a str>> {
    let mut seen = std::collections::HashSet::new();
    names.clone().try_for_each(check_name)?;
    Ok(names.into_iter().find(|name| !seen.insert(name.to_ascii_lowercase())))
}

/// Whether all stored values and keys of one type are valid for another one as they are.
fn is_widening(old: &Type, new: &Type) -> bool {
    match (old, new, old.range().zip(new.range())) {
        (_, Type::Int(_) | Type::Unsigned(_), Some((old, new))) => {
            new.contains(old.start()) && new.contains(old.end())
        }
        (Type::Text(Length::Varying(a), one), Type::Text(Length::Varying(b), other), _) => {
            a <= b && one == other
        }
        (Type::Enum(a), Type::Enum(b), _) => b.starts_with(a),
        _ => old == new,
    }
}

fn add_index(
    table: &mut Table,
    name: Option<String>,
    columns: &[String],
    is_unique: bool,
) -> Result<()> {
    let mut names = [columns[0].clone()]
        .into_iter()
        .chain((2..).map(|number| format!("{}_{number}", columns[0])));
    let name =
        name.clone().or_else(|| names.find(|it| index(table, it).is_err())).unwrap_or_default();
    let (columns, state) = (key_columns(table, columns)?, IndexState::Public(Timestamp::default()));
    table.last_id += 1;
    table.indexes.push(Index { id: table.last_id, name, columns, is_unique, state });
    Ok(())
}

fn add_check(table: &mut Table, check: &Check) {
    let mut names = (1..).map(|number| format!("{:.50}_chk_{number}", table.name.table));
    let generated = names.find(|name| table.checks.iter().all(|it| it.name != *name));
    let name = generated.filter(|_| check.name.is_empty()).unwrap_or_else(|| check.name.clone());
    table.checks.push(Check { name, ..check.clone() });
}

fn key_columns(table: &Table, names: &[String]) -> Result<Vec<usize>> {
    if let Some(name) = repeated(names.iter().map(String::as_str))? {
        bail!(DuplicateColumn, "Duplicate column name '{name}'");
    }
    let position = |name: &String| match table.column(name) {
        Ok(at) if table.columns[at].ty == Type::Json => {
            Err(Error::unsupported(&format!("keys on the JSON column '{name}'")))
        }
        Ok(at) => Ok(at),
        Err(_) => bail!(UnknownKeyColumn, "Key column '{name}' doesn't exist in table"),
    };
    names.iter().map(position).collect()
}

fn index(table: &Table, name: &str) -> Result<usize> {
    table
        .indexes
        .iter()
        .position(|it| it.name.eq_ignore_ascii_case(name))
        .ok_or_else(|| cannot_drop(name))
}

fn cannot_drop(name: &str) -> Error {
    error!(CannotDrop, "Can't DROP '{name}'; check that column/key exists")
}

fn no_columns() -> Error {
    error!(NoColumns, "A table must have at least 1 column")
}
