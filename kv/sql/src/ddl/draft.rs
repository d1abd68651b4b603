//! Applies the clauses of `CREATE TABLE` and `ALTER TABLE` to a definition, without touching the store: [`Draft`].
//!
//! As in MySQL, the clauses apply at once. One that changes or drops something names it as the old table does, and
//! each old column or key can be named once. Positions, new keys and new checks name the new columns.

mod keys;
mod prefixes;

use std::collections::{BTreeMap, HashSet};

use crate::catalog::{Check, Column, PartStyle, Table};
use crate::datum::{Collation, Length, Type};
use crate::error::{Error, Kind, Result, bail, error};
use crate::syntax::ast::{Change, ColumnCollation, Position};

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
    /// The names of the foreign keys that it adds.
    pub(super) added_keys: Vec<String>,
    /// How the columns of the primary key were declared.
    primary_styles: Vec<PartStyle>,
}

impl Draft {
    /// `checked` has the positions of the columns that each check of `old` reads.
    pub(super) fn new(old: &Table, checked: &[Vec<usize>], changes: &[Change]) -> Result<Draft> {
        let mut draft = Draft {
            table: old.clone(),
            next_id: None,
            needs_rebuild: false,
            added_keys: Vec::new(),
            primary_styles: old
                .declaration("PRIMARY")
                .map(|it| it.styles.clone())
                .unwrap_or_default(),
        };
        draft.table.indexes.retain(|it| !it.is_cut);
        for change in changes {
            match change {
                Change::AutoIncrement(next) => {
                    (draft.next_id, draft.needs_rebuild) = (Some(*next), true)
                }
                Change::Collation(collation) | Change::Convert(collation) => {
                    draft.table.collation = *collation
                }
                Change::Comment(comment) => draft.table.comment.clone_from(comment),
                _ => {}
            }
        }
        draft.change_columns(old, changes).map_err(|error| {
            // MySQL looks at the checks before it resolves the names of columns.
            let broken = broken_check(old, checked, changes);
            broken.filter(|_| error.kind == Kind::UnknownColumn).unwrap_or(error)
        })?;
        if changes.iter().any(|it| matches!(it, Change::Convert(_))) {
            draft.convert_columns();
        }
        let is_old = |at: usize| old.columns.iter().any(|it| it.id == draft.table.columns[at].id);
        if !old.columns.is_empty() {
            // A new column does not continue the counter of a dropped one.
            draft.next_id =
                draft.next_id.or(draft.table.auto_increment().filter(|at| !is_old(*at)).map(|_| 1));
        }
        draft.drop_constraints(changes)?;
        draft.rename_indexes(changes)?;
        draft.drop_hidden_columns(old);
        draft.carry_keys(old);
        draft.carry_styles(old);
        draft.carry_checks(old, checked)?;
        if let Some(name) = repeated(draft.table.columns.iter().map(|it| it.name.as_str()))? {
            bail!(DuplicateColumn, "Duplicate column name '{name}'");
        }
        changes.iter().try_for_each(|it| draft.add_constraint(old, it))?;
        draft.drop_implicit_indexes();
        draft.validate()?;
        draft.add_cut_indexes(old);
        Ok(draft)
    }

    /// Builds the new list of columns. The keys still have positions in the old one.
    fn change_columns(&mut self, old: &Table, changes: &[Change]) -> Result<()> {
        let mut named = HashSet::new();
        let mut claim = |name: &str| match old.column(name)? {
            at if named.insert(at) => Ok(&old.columns[at]),
            _ => bail!(UnknownColumn, "Unknown column '{name}' in '{}'", old.name.table),
        };
        for change in changes {
            if let Change::DropColumn(name) = change {
                let id = claim(name).map_err(|_| cannot_drop(name))?.id;
                self.table.columns.retain(|it| it.id != id);
            }
        }
        let mut placed = Vec::new();
        for change in changes {
            let column = match change {
                Change::RenameColumn(from, to) => {
                    Column { name: to.clone(), ..claim(from)?.clone() }
                }
                Change::Default(name, default) => Column {
                    default: default.clone(),
                    needs_value: default.is_none(),
                    ..claim(name)?.clone()
                },
                Change::Column { replaces, column, collation, position } => {
                    let replaced = replaces.as_deref().map(&mut claim).transpose()?;
                    let column = self.define_column(replaced, column.clone(), *collation);
                    if replaced.is_none() || position.is_some() {
                        placed.push((column.clone(), position.as_ref()));
                    }
                    column
                }
                _ => continue,
            };
            if let Some(own) = self.table.columns.iter_mut().find(|it| it.id == column.id) {
                *own = column;
            }
        }
        placed.into_iter().try_for_each(|(column, position)| self.place(column, position))
    }

    /// Completes the definition of a new column, or of one that replaces `old`.
    fn define_column(
        &mut self,
        old: Option<&Column>,
        mut column: Column,
        collation: ColumnCollation,
    ) -> Column {
        column.ty = column.ty.with_collation(match collation {
            ColumnCollation::Inherited => self.table.collation,
            ColumnCollation::InheritedBinary => Collation::bin_of(self.table.collation.charset()),
            ColumnCollation::Own(collation) => collation,
        });
        self.needs_rebuild |= match old {
            Some(old) => {
                (column.id, column.initial) = (old.id, old.initial.clone());
                !is_widening(&old.ty, &column.ty)
                    || old.limits != column.limits
                    || (column.generated.is_some() && column.generated != old.generated)
                    || (column.is_not_null && !old.is_not_null)
                    || (column.is_auto_increment && !old.is_auto_increment)
            }
            None => {
                self.table.last_id += 1;
                column.id = self.table.last_id;
                column.is_auto_increment || column.generated.is_some()
            }
        };
        column
    }

    /// Converts all text columns to the table's collation.
    fn convert_columns(&mut self) {
        for Column { ty, .. } in &mut self.table.columns {
            let mut converted = ty.clone().with_collation(self.table.collation);
            // A `TEXT` is limited in bytes, and must hold as many characters as before.
            if let Type::Text(Length::Large(bytes), new) = &mut converted {
                let characters = u64::from(*bytes) / ty.collation().charset().width() as u64;
                let needed = characters * new.charset().width() as u64;
                let mut sizes = [*bytes, 0xffff, 0xff_ffff].into_iter();
                *bytes =
                    sizes.find(|it| it >= bytes && u64::from(*it) >= needed).unwrap_or(u32::MAX);
            }
            self.needs_rebuild |= *ty != converted;
            *ty = converted;
        }
    }

    fn place(&mut self, column: Column, position: Option<&Position>) -> Result<()> {
        let table = &mut self.table;
        table.columns.retain(|it| it.id != column.id);
        let at = match position {
            None => table.columns.len(),
            Some(Position::First) => 0,
            Some(Position::After(name)) => table.column(name)? + 1,
        };
        table.columns.insert(at, column);
        check_counts(table)
    }

    fn drop_constraints(&mut self, changes: &[Change]) -> Result<()> {
        let table = &mut self.table;
        for change in changes {
            let is_check =
                |name: &str| table.checks.iter().any(|it| it.name.eq_ignore_ascii_case(name));
            match change {
                Change::DropCheck(name) | Change::DropConstraint(name) if is_check(name) => {
                    table.checks.retain(|it| !it.name.eq_ignore_ascii_case(name));
                    continue;
                }
                Change::DropForeignKey(name) | Change::DropConstraint(name)
                    if let Some(at) = table
                        .foreign_keys
                        .iter()
                        .position(|it| it.name.eq_ignore_ascii_case(name)) =>
                {
                    table.foreign_keys.remove(at);
                    continue;
                }
                Change::DropForeignKey(name) => return Err(cannot_drop(name)),
                Change::DropCheck(name) => {
                    bail!(UnknownCheck, "Check constraint '{name}' is not found in the table.")
                }
                Change::DropConstraint(name)
                    if !index(table, name).is_ok_and(|at| table.indexes[at].is_unique) =>
                {
                    bail!(UnknownConstraint, "Constraint '{name}' does not exist.")
                }
                Change::DropIndex(name)
                    if name.eq_ignore_ascii_case("PRIMARY") && !table.primary_key.is_empty() =>
                {
                    table.primary_key.clear()
                }
                Change::DropIndex(name) | Change::DropConstraint(name) => {
                    table.indexes.remove(index(table, name)?);
                }
                Change::DropPrimaryKey if table.primary_key.is_empty() => {
                    return Err(cannot_drop("PRIMARY"));
                }
                Change::DropPrimaryKey => table.primary_key.clear(),
                _ => continue,
            }
            self.needs_rebuild = true;
        }
        Ok(())
    }

    fn rename_indexes(&mut self, changes: &[Change]) -> Result<()> {
        let mut names = BTreeMap::new();
        for change in changes {
            if let Change::RenameIndex(from, to) = change
                && names.insert(index(&self.table, from)?, to).is_some()
            {
                return Err(cannot_drop(from));
            }
        }
        names.into_iter().for_each(|(at, name)| self.table.indexes[at].name.clone_from(name));
        Ok(())
    }

    /// Lets the old keys follow their columns. As in MySQL, a column that is dropped and added again stays in its keys.
    fn carry_keys(&mut self, old: &Table) {
        let Table { columns, primary_key, indexes, .. } = &mut self.table;
        for key in indexes.iter_mut().map(|it| &mut it.columns).chain([primary_key]) {
            let successors = key.iter().filter_map(|at| {
                let found = successor(columns, old, &old.columns[*at]);
                self.needs_rebuild |=
                    found.is_none_or(|new| columns[new].id != old.columns[*at].id);
                found
            });
            *key = successors.collect();
        }
        indexes.retain(|it| !it.columns.is_empty());
    }

    /// Drops a check together with its only column. Otherwise its columns must keep their names, which its text has.
    fn carry_checks(&mut self, old: &Table, checked: &[Vec<usize>]) -> Result<()> {
        let Table { columns, checks, .. } = &mut self.table;
        for (check, positions) in old.checks.iter().zip(checked) {
            for Column { id, name, .. } in positions.iter().map(|at| &old.columns[*at]) {
                match columns.iter().find(|it| it.id == *id) {
                    _ if !checks.contains(check) => {}
                    Some(column) if column.name.eq_ignore_ascii_case(name) => {}
                    None if positions.iter().all(|at| *at == positions[0]) => {
                        checks.retain(|it| it != check)
                    }
                    _ => return Err(check_dependency(check, name)),
                }
            }
        }
        Ok(())
    }

    fn add_constraint(&mut self, old: &Table, change: &Change) -> Result<()> {
        let table = &mut self.table;
        match change {
            Change::PrimaryKey(_) if !table.primary_key.is_empty() => {
                bail!(MultiplePrimaryKeys, "Multiple primary key defined")
            }
            Change::PrimaryKey(clause) => {
                (table.primary_key, self.primary_styles) = keys::parts_of(table, clause)?
            }
            Change::Index(clause) => keys::add_index(table, clause, false)?,
            Change::ForeignKey(clause) => return self.add_foreign_key(clause),
            Change::Check(check) => table.add_check(check, old.last_check_number()),
            _ => return Ok(()),
        }
        self.needs_rebuild = true;
        check_counts(table)
    }

    fn validate(&mut self) -> Result<()> {
        let table = &mut self.table;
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
            if column.generated.is_some()
                && (column.is_auto_increment
                    || column.default.is_some()
                    || column.on_update.is_some())
            {
                bail!(
                    WrongArguments,
                    "The generated column '{}' can have no default, ON UPDATE or AUTO_INCREMENT",
                    column.name
                );
            }
            column.is_not_null |= column.is_auto_increment || table.primary_key.contains(&at);
        }
        if table.visible().next().is_none() {
            Err(no_columns())
        } else {
            self.validate_foreign_keys()
        }
    }
}

/// Finds a column of the old table among the new columns, or else a column that was added under its name.
fn successor(columns: &[Column], old: &Table, column: &Column) -> Option<usize> {
    let is_added = |it: &Column| it.id > old.last_id && it.name.eq_ignore_ascii_case(&column.name);
    columns.iter().position(|it| it.id == column.id).or_else(|| columns.iter().position(is_added))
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

fn check_counts(table: &Table) -> Result<()> {
    if table.columns.len() > COLUMNS_MAX || table.indexes.len() > INDEXES_MAX {
        bail!(
            TooComplex,
            "A table can have at most {COLUMNS_MAX} columns and {INDEXES_MAX} indexes"
        );
    }
    Ok(())
}

/// Validates names, and returns the first duplicate.
fn repeated<'a>(names: impl Iterator<Item = &'a str> + Clone) -> Result<Option<&'a str>> {
    let mut seen = HashSet::new();
    names.clone().try_for_each(check_name)?;
    Ok(names.into_iter().find(|name| !seen.insert(name.to_ascii_lowercase())))
}

/// Whether all stored values and keys of one type are valid for another one as they are.
pub(super) fn is_widening(old: &Type, new: &Type) -> bool {
    match (old, new, old.range().zip(new.range())) {
        (_, Type::Int(_) | Type::Unsigned(_), Some((old, new))) => {
            new.contains(old.start()) && new.contains(old.end())
        }
        (Type::Text(Length::Varying(a), one), Type::Text(Length::Varying(b), other), _) => {
            a <= b && one == other
        }
        (Type::Enum(a), Type::Enum(b), _) => b.starts_with(a) && a.collation == b.collation,
        _ => old == new,
    }
}

/// Returns the error for a check that stays, although one of its columns is renamed or dropped.
fn broken_check(old: &Table, checked: &[Vec<usize>], changes: &[Change]) -> Option<Error> {
    let is_dropped = |check: &Check| {
        changes.iter().any(|it| matches!(it, Change::DropCheck(name) | Change::DropConstraint(name) if name.eq_ignore_ascii_case(&check.name)))
    };
    let mut kept = old.checks.iter().zip(checked).filter(|it| !is_dropped(it.0));
    kept.find_map(|(check, positions)| {
        let mut lost = changes.iter().filter_map(|change| match change {
            Change::DropColumn(name) if positions.iter().any(|at| *at != positions[0]) => {
                Some(name)
            }
            Change::RenameColumn(from, to)
            | Change::Column { replaces: Some(from), column: Column { name: to, .. }, .. } => {
                (!from.eq_ignore_ascii_case(to)).then_some(from)
            }
            _ => None,
        });
        let name = lost.find(|name| old.column(name).is_ok_and(|at| positions.contains(&at)))?;
        Some(check_dependency(check, name))
    })
}

fn check_dependency(check: &Check, column: &str) -> Error {
    error!(
        CheckDependency,
        "Check constraint '{}' uses column '{column}', hence column cannot be dropped or renamed",
        check.name
    )
}

fn key_columns(table: &Table, names: &[String]) -> Result<Vec<usize>> {
    if let Some(name) = repeated(names.iter().map(String::as_str))? {
        bail!(DuplicateColumn, "Duplicate column name '{name}'");
    }
    let position = |name: &String| {
        let unknown = |_| error!(UnknownKeyColumn, "Key column '{name}' doesn't exist in table");
        table.column(name).map_err(unknown)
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
