//! `INSERT`, `UPDATE` and `DELETE`. Each finds all its rows before it writes, so that it never reads its own output.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::Executor;
use crate::catalog::{Column, Table, floor_key};
use crate::datum::{Type, Value};
use crate::error::{Error, Kind, Result, bail, error};
use crate::plan::{Expr, Insert, Plan, TableRef, Target};
use crate::store::rows::{Duplicate, Row, checked};

/// The number of rows whose unique keys are fetched together.
const BATCH_ROWS: usize = 256;

/// Effects of a write statement.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Changes {
    /// The number of rows that it was given or has found.
    pub(crate) rows: u64,
    /// As MySQL counts: a row that was replaced, or updated instead of inserted, counts twice.
    pub(crate) affected: u64,
    /// The number of rows that were set to the values that they had.
    pub(crate) unchanged: u64,
    pub(crate) duplicates: u64,
    /// The first value that `AUTO_INCREMENT` gave to an inserted row.
    pub(crate) generated_id: Option<u64>,
    /// The value of that column in the last row that was written.
    pub(crate) last_id: u64,
}

impl Executor<'_> {
    pub(crate) fn insert(&mut self, insert: &Insert) -> Result<Changes> {
        self.will_write(&insert.new.table, insert.target.ignore)?;
        let rows = self.collect(&insert.rows, &insert.new.columns().collect::<Vec<_>>())?;
        self.insert_rows(insert, rows)
    }

    /// Inserts rows that have a value for each column.
    pub(crate) fn insert_rows(
        &mut self,
        insert: &Insert,
        mut rows: Vec<Vec<Value>>,
    ) -> Result<Changes> {
        let (table, mut changes) = (&insert.new.table, Changes::default());
        self.start_writing(insert.target.ignore);
        for (row, number) in rows.iter_mut().zip(1..) {
            for (value, column) in row
                .iter_mut()
                .zip(&table.columns)
                .filter(|(value, it)| !(it.is_auto_increment && value.is_null()))
            {
                *value = self.convert(value, column, number)?;
            }
        }
        let keeps_zero = self.resources.mode.keeps_zero_ids;
        let is_missing = |id: &Value| id.is_null() || (*id == Value::Int(0) && !keeps_zero);
        let auto = table.auto_increment();
        let generated: Vec<bool> =
            rows.iter().map(|row| auto.is_some_and(|at| is_missing(&row[at]))).collect();
        let rows = self.keyed_rows(table, rows, &generated)?;
        for (rows, generated) in rows.chunks(BATCH_ROWS).zip(generated.chunks(BATCH_ROWS)) {
            // The claims of the first batch were fetched with the floor.
            if changes.rows > 0 {
                self.prefetch_claims(table, rows, None)?;
            }
            for (row, is_generated) in rows.iter().zip(generated) {
                changes.rows += 1;
                if self.passes_checks(&insert.target, row)?
                    && self.make_room(insert, row, &mut changes)?
                {
                    self.txn()?.write_row(table, None, Some(row))?;
                    changes.affected += 1;
                    changes.last_id = id_of(table, row);
                    changes.generated_id =
                        changes.generated_id.or(is_generated.then_some(changes.last_id));
                }
            }
        }
        Ok(changes)
    }

    /// Evaluates expressions that read a row of a table.
    pub(crate) fn eval_on(
        &mut self,
        source: &TableRef,
        mut row: Row,
        exprs: &[Expr],
    ) -> Result<Vec<Value>> {
        self.slots[source.columns()].swap_with_slice(&mut row.values);
        exprs.iter().map(|it| self.eval(it)).collect()
    }

    pub(crate) fn update(&mut self, rows: &Plan, targets: &[Target]) -> Result<Changes> {
        targets.iter().try_for_each(|it| self.will_write(&it.source.table, it.ignore))?;
        let (mut updates, mut seen, mut changes) = (Vec::new(), HashSet::new(), Changes::default());
        self.for_each(rows, |executor| {
            for target in targets {
                if let Some(old) =
                    executor.current(&target.source).filter(|it| seen.insert(it.key.clone()))
                {
                    changes.rows += 1;
                    let new = executor.assigned(target, &old, changes.rows)?;
                    executor.memory.add_row(&old.values)?;
                    executor.memory.add_row(&new.values)?;
                    updates.push((target, old, new));
                }
            }
            Ok(())
        })?;
        for updates in updates.chunks(BATCH_ROWS) {
            let claims = updates
                .iter()
                .flat_map(|(target, old, new)| new.claims(&target.source.table, Some(old)));
            self.txn()?.prefetch(claims.map(|(key, _)| checked(key)).collect::<Result<_>>()?)?;
            for (target, old, new) in updates {
                changes.affected += u64::from(self.replace(target, old, new)?);
            }
        }
        Ok(Changes { unchanged: changes.rows - changes.affected, ..changes })
    }

    pub(crate) fn delete(
        &mut self,
        rows: &Plan,
        targets: &[TableRef],
        ignore: bool,
    ) -> Result<Changes> {
        targets.iter().try_for_each(|it| self.will_write(&it.table, ignore))?;
        let (mut found, mut seen) = (Vec::new(), HashSet::new());
        self.for_each(rows, |executor| {
            for target in targets {
                if let Some(row) = executor.current(target).filter(|it| seen.insert(it.key.clone()))
                {
                    executor.memory.add_row(&row.values)?;
                    found.push((&target.table, row));
                }
            }
            Ok(())
        })?;
        found.iter().try_for_each(|(table, row)| self.txn()?.write_row(table, Some(row), None))?;
        Ok(Changes { affected: found.len() as u64, ..Changes::default() })
    }

    fn start_writing(&mut self, ignore: bool) {
        (self.is_strict, self.ignores) = (self.resources.mode.is_strict && !ignore, ignore);
    }

    fn will_write(&mut self, table: &Arc<Table>, ignore: bool) -> Result<()> {
        self.start_writing(ignore);
        self.txn()?.will_read(table)?;
        if table.is_frozen {
            bail!(TableFrozen, "Table '{}' is read only while it is altered", table.name);
        }
        if self.txn()?.read_ts < table.readable_since {
            bail!(SchemaChanged, "Table '{}' was rebuilt; try restarting transaction", table.name);
        }
        self.txn()?.depend_on(table)
    }

    /// Returns the row of a table that is in the slots; `None` for the nulls of an outer join.
    fn current(&self, source: &TableRef) -> Option<Row> {
        let Value::Bytes(key) = &self.slots[source.key_slot()] else { return None };
        Some(Row { key: key.clone(), values: self.slots[source.columns()].to_vec() })
    }

    /// Assigns ids and keys to new rows, and prefetches the claims of the first batch.
    ///
    /// The floor of the counter is read along with the claims, which saves a round trip. It is rarely in the way; if
    /// so, the ids are generated again.
    fn keyed_rows(
        &mut self,
        table: &Table,
        mut values: Vec<Vec<Value>>,
        generated: &[bool],
    ) -> Result<Vec<Row>> {
        let first = generated.iter().position(|it| *it);
        loop {
            self.generate_ids(table, &mut values, generated)?;
            let txn = self.txn()?;
            let rows: Vec<Row> =
                values.into_iter().map(|it| txn.new_row(table, it)).collect::<Result<_>>()?;
            let floor = first.map(|_| floor_key(table.counter_id));
            self.prefetch_claims(table, &rows[..rows.len().min(BATCH_ROWS)], floor)?;
            let Some(id) = first.map(|at| i128::from(id_of(table, &rows[at]))) else {
                return Ok(rows);
            };
            if id > self.txn()?.follow_floor(table.counter_id)? {
                return Ok(rows);
            }
            values = rows.into_iter().map(|it| it.values).collect();
        }
    }

    fn prefetch_claims(&mut self, table: &Table, rows: &[Row], other: Option<Bytes>) -> Result<()> {
        let claims = rows.iter().flat_map(|it| it.claims(table, None)).map(|(key, _)| key);
        self.txn()?.prefetch(claims.chain(other).map(checked).collect::<Result<_>>()?)
    }

    /// Fills in the `AUTO_INCREMENT` column of the rows that are marked in `generated`.
    fn generate_ids(
        &mut self,
        table: &Table,
        rows: &mut [Vec<Value>],
        generated: &[bool],
    ) -> Result<()> {
        let Some(at) = table.auto_increment() else { return Ok(()) };
        let (ty, mut marked): (_, Vec<_>) = (
            &table.columns[at].ty,
            rows.iter_mut().map(|row| &mut row[at]).zip(generated).collect(),
        );
        for run in marked.chunk_by_mut(|a, b| a.1 == b.1) {
            if !run[0].1 {
                let ids: Vec<i128> = run.iter().map(|(id, _)| id.to_int()).collect();
                self.txn()?.exclude(table.counter_id, ty, &ids)?;
                continue;
            }
            let first = self.txn()?.allocate(table.counter_id, ty, run.len())?;
            for ((cell, _), id) in run.iter_mut().zip(first..) {
                // Clamping it, as IGNORE would, leads to the row with the greatest id.
                if ty.range().is_some_and(|it| !it.contains(&id)) {
                    bail!(
                        OutOfRange,
                        "Out of range value for column '{}' at row 1",
                        table.columns[at].name
                    );
                }
                **cell = Value::Int(id);
            }
        }
        Ok(())
    }

    /// Deals with the duplicates of a new row. Returns whether it is to be inserted.
    fn make_room(&mut self, insert: &Insert, row: &Row, changes: &mut Changes) -> Result<bool> {
        let (target, table) = (&insert.target, &insert.new.table);
        while let Some(Duplicate { key, error }) = self.txn()?.find_duplicate(table, None, row)? {
            changes.duplicates += 1;
            self.txn()?.lock(key.clone())?;
            if !insert.replace && target.assignments.is_empty() {
                return self.reject(error).map(|()| false);
            }
            let stored = self.txn()?.get(&key)?;
            let stored = stored.ok_or_else(|| {
                error!(Internal, "An index of '{}' has an entry without a row", table.name)
            })?;
            let old = Row::decode(table, (key, stored))?;
            if !insert.replace {
                self.slots[insert.new.columns()].clone_from_slice(&row.values);
                let new = self.assigned(target, &old, changes.rows)?;
                if self.replace(target, &old, &new)? {
                    changes.affected += 2;
                    changes.last_id = id_of(table, &new);
                } else {
                    changes.unchanged += 1;
                }
                return Ok(false);
            }
            self.txn()?.write_row(table, Some(&old), None)?;
            changes.affected += 1;
        }
        Ok(true)
    }

    /// Returns a row after the assignments. The slots are left with the old one.
    fn assigned(&mut self, target: &Target, old: &Row, number: u64) -> Result<Row> {
        let (source, mut values) = (&target.source, old.values.clone());
        let assign = |executor: &mut Self, (at, expr): &(usize, Expr)| -> Result<()> {
            let value = executor.eval(expr)?;
            executor.slots[source.first + at] =
                executor.convert(&value, &source.table.columns[*at], number)?;
            Ok(())
        };
        self.slots[source.columns()].clone_from_slice(&old.values);
        target.assignments.iter().try_for_each(|it| assign(self, it))?;
        if self.slots[source.columns()] != old.values {
            target.on_update.iter().try_for_each(|it| assign(self, it))?;
        }
        self.slots[source.columns()].swap_with_slice(&mut values);
        Ok(Row { key: source.table.row_key(&values).unwrap_or_else(|| old.key.clone()), values })
    }

    /// Locks a row and replaces it. Returns whether it was changed.
    fn replace(&mut self, target: &Target, old: &Row, new: &Row) -> Result<bool> {
        let table = &target.source.table;
        self.txn()?.lock(old.key.clone())?;
        if old.values == new.values || !self.passes_checks(target, new)? {
            return Ok(false);
        }
        if let Some(duplicate) = self.txn()?.find_duplicate(table, Some(old), new)? {
            return self.reject(duplicate.error).map(|()| false);
        }
        if let Some(at) = table.auto_increment().filter(|at| old.values[*at] != new.values[*at]) {
            self.txn()?.exclude(
                table.counter_id,
                &table.columns[at].ty,
                &[new.values[at].to_int()],
            )?;
        }
        self.txn()?.write_row(table, Some(old), Some(new)).map(|()| true)
    }

    fn passes_checks(&mut self, target: &Target, row: &Row) -> Result<bool> {
        self.step()?;
        self.slots[target.source.columns()].clone_from_slice(&row.values);
        self.each(
            target.checks.iter().zip(&target.source.table.checks),
            |executor, (condition, check)| match executor.truth(condition)? {
                Some(false) => executor
                    .reject(error!(CheckViolated, "Check constraint '{}' is violated.", check.name))
                    .map(|()| false),
                _ => Ok(true),
            },
        )
    }

    /// Converts a value for a column of the row with a number.
    fn convert(&mut self, value: &Value, column: &Column, number: u64) -> Result<Value> {
        let Column { name, ty, is_not_null, .. } = column;
        let (converted, loss) = column.convert(value.clone());
        if let Some(kind) = loss {
            let problem = match kind {
                Kind::OutOfRange => "Out of range value",
                Kind::TooLong => "Data too long",
                Kind::Truncated => "Data truncated",
                _ => &format!("Incorrect {ty} value: '{:.64}'", value.to_text()),
            };
            let error =
                Error { kind, message: format!("{problem} for column '{name}' at row {number}") };
            // Where no value is near, MySQL stores a zero date or an empty enum. Neither exists here.
            if converted.is_null() || matches!(ty, Type::Timestamp(_)) {
                return Err(error);
            }
            self.warn(error)?;
        }
        if converted.is_null() && *is_not_null {
            let error = error!(NotNull, "Column '{name}' cannot be null");
            return match ty {
                Type::Date | Type::DateTime(_) | Type::Timestamp(_) | Type::Enum(_) => Err(error),
                _ => self.reject(error).map(|()| ty.zero()),
            };
        }
        Ok(converted)
    }
}

fn id_of(table: &Table, row: &Row) -> u64 {
    table.auto_increment().map_or(0, |at| row.values[at].to_int() as u64)
}
