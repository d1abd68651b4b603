//! Checks the expressions of a draft: defaults, generated columns and checks.

use std::sync::Arc;

use super::Ddl;
use super::draft::Draft;
use crate::catalog::{Check, Column, Table};
use crate::datum::{Type, Value, Zone};
use crate::error::{Error, Kind, Result, bail, error};
use crate::executor::{Evaluator, Executor};
use crate::plan::{Expr, TableRef};
use crate::planner::{Dependencies, Environment, Planner};
use crate::syntax::ast::Change;

impl Ddl<'_> {
    /// Applies changes to a definition, and checks its expressions.
    pub(super) fn draft(&self, base: &Table, changes: &[Change]) -> Result<Draft> {
        let checked: Vec<_> = base.checks.iter().map(|it| self.columns_of(base, it)).collect();
        let mut draft = Draft::new(base, &checked, changes)?;
        for column in &mut draft.table.columns {
            let old = base.columns.iter().find(|it| it.id == column.id);
            // A column that stays as it is was checked by the rules of its time.
            if old != Some(column) && column.generated.is_none() {
                let is_stated = changes.iter().any(|it| match it {
                    Change::Column { column: stated, .. } => stated.name == column.name,
                    Change::Default(name, _) => name.eq_ignore_ascii_case(&column.name),
                    _ => false,
                });
                draft.needs_rebuild |= self.settle_default(column, old.is_none(), is_stated)?;
            }
        }
        self.check_generated(base, &mut draft.table)?;
        let is_new = |it: &&Check| base.checks.iter().all(|old| old.condition != it.condition);
        draft
            .table
            .checks
            .iter()
            .filter(is_new)
            .try_for_each(|it| self.require_stable(&draft.table, it))?;
        let mut planner = Planner::new(self.environment);
        let source = planner.table_ref(&Arc::new(draft.table.clone()), "");
        for (check, at) in planner.target(source, false)?.checks.iter().zip(0..) {
            if let Some(key) = assigning_key(&draft.table, &check.slots()) {
                let name = &draft.table.checks[at].name;
                bail!(
                    CheckOnCascade,
                    "Check constraint '{name}' cannot use a column that the action of foreign key '{key}' changes"
                );
            }
        }
        Ok(draft)
    }

    /// Checks the default of a column, and gives a new column its value in older rows. Returns whether those have to be
    /// rewritten for that.
    fn settle_default(&self, column: &mut Column, is_new: bool, is_stated: bool) -> Result<bool> {
        let mut resources = self.resources;
        resources.mode.rejects_zero_dates &= resources.mode.is_strict;
        let (initial, needs_rebuild) = match &column.default {
            Some(text) => {
                let dependencies = Dependencies::new(false);
                let mut planner =
                    Planner::new(Environment { dependencies: &dependencies, ..self.environment });
                let default = planner.constant_for(column, text)?;
                let is_constant = default.as_constant().is_some() && !dependencies.is_transient();
                resources.zone = if is_constant && !is_stated { Zone::UTC } else { resources.zone };
                let mut executor = Executor::new(resources, None, planner.slots);
                let value = executor.eval(&default)?;
                let converted = executor
                    .convert(&value, column, 1)
                    .ok()
                    .filter(|_| executor.warnings.is_empty());
                let converted = converted.ok_or_else(|| {
                    error!(InvalidDefault, "Invalid default value for '{}'", column.name)
                })?;
                if is_constant
                    && resources.zone != Zone::UTC
                    && matches!(column.ty, Type::Timestamp(_))
                {
                    column.default = Some(converted.to_literal());
                }
                (converted, default.is_volatile())
            }
            // Copying fails if there are rows, and the mode forbids their zero dates. MySQL exempts `TIMESTAMP`.
            None if column.is_not_null && !column.is_auto_increment => (
                column.ty.zero(),
                matches!(column.ty, Type::Date | Type::DateTime(_))
                    && resources.mode.rejects_zero_dates,
            ),
            None => (Value::Null, false),
        };
        if is_new && !initial.is_null() {
            column.initial = Some(initial.to_bytes().into_owned());
        }
        Ok(is_new && needs_rebuild)
    }

    /// Checks the generated columns, and derives the types of hidden ones.
    fn check_generated(&self, base: &Table, table: &mut Table) -> Result<()> {
        for at in 0..table.columns.len() {
            let Column { name, generated: Some(generated), .. } = &table.columns[at] else {
                continue;
            };
            let planned =
                self.plan_on(table, |planner, source| planner.generated(source, generated));
            let (expr, is_stable) = planned.map_err(|error| match error.kind {
                Kind::UnknownColumn if base.columns.contains(&table.columns[at]) => {
                    error!(
                        GeneratedDependency,
                        "A column has a generated column dependency: {error}"
                    )
                }
                _ => error,
            })?;
            let read = expr.slots();
            if !is_stable {
                bail!(
                    NotDeterministic,
                    "Expression of generated column '{name}' contains a disallowed function."
                );
            } else if read.iter().any(|it| *it >= at && table.columns[*it].generated.is_some()) {
                bail!(
                    LaterGenerated,
                    "Generated column can refer only to generated columns defined prior to it."
                );
            } else if table.auto_increment().is_some_and(|it| read.contains(&it)) {
                bail!(
                    GeneratedFromAutoIncrement,
                    "Generated column '{name}' cannot refer to auto-increment column."
                );
            } else if let Some(key) = assigning_key(table, &[&read[..], &[at]].concat()) {
                bail!(
                    CannotAddForeignKey,
                    "The action of foreign key '{key}' would change the generated column '{name}'"
                );
            } else if generated.is_hidden && expr.ty() == Type::Json {
                return Err(Error::unsupported("keys on JSON; cast the expression"));
            } else if generated.is_hidden {
                table.columns[at].ty = expr.ty().widened();
            }
        }
        Ok(())
    }

    /// Fails if a check could reject a row that it has accepted before, which would also keep a dump from being restored.
    fn require_stable(&self, table: &Table, check: &Check) -> Result<()> {
        let (_, is_stable) = self.plan_on(table, |planner, source| planner.check(source, check))?;
        if !is_stable {
            bail!(
                VolatileCheck,
                "An expression of a check constraint '{}' contains a disallowed function or a variable.",
                check.name
            );
        }
        Ok(())
    }

    /// Returns the positions of the columns that a check reads. One that is no longer valid has none, so that it can
    /// be dropped.
    fn columns_of(&self, table: &Table, check: &Check) -> Vec<usize> {
        let planned = self.plan_on(table, |planner, source| planner.check(source, check));
        planned.map(|(condition, _)| condition.slots()).unwrap_or_default()
    }

    /// Plans an expression whose slots are the positions of a table's columns. Also returns whether its value depends on
    /// nothing else.
    fn plan_on(
        &self,
        table: &Table,
        plan: impl FnOnce(&mut Planner<'_>, &TableRef) -> Result<Expr>,
    ) -> Result<(Expr, bool)> {
        let dependencies = Dependencies::new(false);
        let mut planner =
            Planner::new(Environment { dependencies: &dependencies, ..self.environment });
        let source = planner.table_ref(&Arc::new(table.clone()), "");
        let expr = plan(&mut planner, &source)?;
        let is_stable = !expr.is_volatile() && !dependencies.is_transient();
        Ok((expr, is_stable))
    }
}

/// Returns the name of a foreign key whose action assigns to one of some columns. Actions evaluate no expressions.
fn assigning_key<'a>(table: &'a Table, columns: &[usize]) -> Option<&'a str> {
    let mut keys = table.foreign_keys.iter().filter(|it| it.assigns());
    keys.find(|key| columns.iter().any(|at| key.columns.contains(&table.columns[*at].id)))
        .map(|it| it.name.as_str())
}
