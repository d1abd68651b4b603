//! `UPDATE` and `DELETE`, and what they share with `INSERT`. Each finds all its rows before it writes, so that it never reads
//! its own output. Many rows wait in a temporary file.

use std::sync::Arc;

use foldhash::{HashSet, HashSetExt};

use super::children::Children;
use super::sorter::{Sorted, Sorter};
use super::{Evaluator, Executor};
use crate::catalog::Table;
use crate::datum::{Context, Type, Value, truncated};
use crate::error::{Kind, Result, bail, error};
use crate::plan::{Expr, Lookup, Selection, TableRef, Target, lookups_in};
use crate::store::rows::{Row, checked};

/// The number of rows whose unique keys are fetched together.
pub(super) const BATCH_ROWS: usize = 256;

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
    /// The id that clients are told if none was generated: that of the last inserted row, or `met_id` after a list of values.
    pub(crate) last_id: u64,
    /// The id of the last given row, even if that was skipped, or of the row that it has updated.
    pub(crate) met_id: u64,
}

impl Executor<'_> {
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

    pub(crate) fn update(&mut self, rows: &Selection, targets: &[Target]) -> Result<Changes> {
        targets.iter().try_for_each(|it| self.will_write(&it.source.table, it.ignore))?;
        let (sources, mut changes): (Vec<_>, _) =
            (targets.iter().map(|it| &it.source).collect(), Changes::default());
        // An invalid value is reported after the earlier rows, whose errors come first.
        let mut invalid = None;
        let lookups = lookups_in(targets.iter().flat_map(|it| &it.assignments).map(|it| &it.1));
        let mut found = self.find(rows, &sources, &lookups, |executor, at, old, found| {
            if invalid.is_some() {
                return Ok(());
            }
            changes.rows += 1;
            match executor.assigned(&targets[at], &old, changes.rows) {
                Err(error) if is_of_value(error.kind) => invalid = Some(error),
                new => found.add(table_order(at), pack(at, [old, new?]))?,
            }
            Ok(())
        })?;
        loop {
            let updates: Vec<(usize, [Row; 2])> =
                found.batch(BATCH_ROWS)?.into_iter().map(unpack).collect();
            if updates.is_empty() {
                changes.unchanged = changes.rows - changes.affected;
                return invalid.map_or(Ok(changes), Err);
            }
            let claims = updates
                .iter()
                .flat_map(|(at, [old, new])| new.claims(&sources[*at].table, Some(old)));
            let claims = claims.map(|(key, _)| checked(key)).collect::<Result<_>>()?;
            let mut parents = Vec::new();
            for (at, source) in sources.iter().enumerate() {
                let own = updates.iter().filter(|it| it.0 == at);
                let own = own.map(|(_, [old, new])| (Some(old), new));
                parents.extend(self.unread_parents(&source.table, own)?);
            }
            self.txn()?.prefetch(claims, parents)?;
            for (at, versions) in updates {
                if let Some([old, new]) = self.rebased(&targets[at].source.table, versions)? {
                    changes.affected += u64::from(self.replace(&targets[at], &old, &new)?);
                }
            }
        }
    }

    /// Applies the change between two versions of a row to the one that cascades have left.
    fn rebased(&mut self, table: &Table, [old, new]: [Row; 2]) -> Result<Option<[Row; 2]>> {
        if !self.has_cascaded {
            return Ok(Some([old, new]));
        }
        let Some(current) = self.refreshed(table, old.clone())? else { return Ok(None) };
        let cells = old.values.iter().zip(new.values).zip(&current.values);
        let values: Vec<Value> = cells
            .map(|((old, new), current)| if *old == new { current.clone() } else { new })
            .collect();
        let key = table.row_key(&values).unwrap_or(old.key);
        Ok(Some([current, Row { key, values }]))
    }

    pub(crate) fn delete(
        &mut self,
        rows: &Selection,
        targets: &[TableRef],
        ignore: bool,
    ) -> Result<Changes> {
        targets.iter().try_for_each(|it| self.will_write(&it.table, ignore))?;
        let (sources, mut changes): (Vec<_>, _) = (targets.iter().collect(), Changes::default());
        let mut found = self.find(rows, &sources, &[], |_, at, row, found| {
            found.add(table_order(at), pack(at, [row]))
        })?;
        loop {
            let batch: Vec<(usize, [Row; 1])> =
                found.batch(BATCH_ROWS)?.into_iter().map(unpack).collect();
            if batch.is_empty() {
                return Ok(changes);
            }
            // A serializable transaction reads no more than it needs.
            self.children = (!self.txn()?.is_serializable()).then(Children::new);
            let mut is_fetched = false;
            for (position, &(at, [ref row])) in batch.iter().enumerate() {
                // After a cascade, each row is read again.
                if self.has_cascaded && !std::mem::replace(&mut is_fetched, true) {
                    let keys = batch[position..].iter().map(|(_, [row])| row.key.clone());
                    self.txn()?.prefetch_more(&Vec::from_iter(keys))?;
                }
                self.step()?;
                let table = &targets[at].table;
                if let Some(current) = self.refreshed(table, row.clone())?
                    && (current.values == row.values
                        || self.is_selected(rows, &targets[at], &current)?)
                {
                    let ahead = batch[position..].iter().take_while(|it| it.0 == at);
                    self.prefetch_children(table, ahead.map(|(_, [row])| row))?;
                    changes.affected += u64::from(self.write_row(table, Some(&current), None)?);
                }
            }
        }
    }

    /// Whether a row that a cascade has changed still satisfies the condition of a statement on one table.
    fn is_selected(&mut self, rows: &Selection, source: &TableRef, row: &Row) -> Result<bool> {
        self.slots[source.columns()].clone_from_slice(&row.values);
        self.passes(&rows.conditions)
    }

    /// Passes each selected row of some tables to `keep` once, with the position of its table, and returns what that keeps.
    /// It makes `lookups` for each row.
    fn find(
        &mut self,
        rows: &Selection,
        sources: &[&TableRef],
        lookups: &[Lookup<'_>],
        mut keep: impl FnMut(&mut Self, usize, Row, &mut Sorter) -> Result<()>,
    ) -> Result<Sorted> {
        let (mut found, mut seen, mut memory) =
            (self.sorter(None), HashSet::new(), self.memory.sibling());
        if self.is_strict {
            self.check_stored_constants(&rows.conditions)?;
            self.check_constants(&rows.conditions, false)?;
        }
        self.run_ahead(&rows.plan, lookups, &mut |executor| {
            for (at, source) in sources.iter().enumerate() {
                let Some(row) = executor.current(source) else { continue };
                if rows.is_by_row && executor.txn()?.passes_over(&row.key)? {
                    continue;
                }
                if rows.is_join {
                    if !seen.insert(row.key.clone()) {
                        continue;
                    }
                    memory.add(row.key.len())?;
                }
                keep(executor, at, row, &mut found)?;
            }
            Ok(true)
        })?;
        found.finish()
    }

    /// Reports the constants that do not fit the date, time or `BIGINT` column beside them. MySQL converts those before it
    /// evaluates anything, so it does not matter whether a row or an earlier condition leads to them.
    fn check_stored_constants(&mut self, exprs: &[Expr]) -> Result<()> {
        for expr in exprs {
            let is_bigint =
                |it: &Expr| it.as_slot().is_some() && matches!(it.ty(), Type::INT | Type::UNSIGNED);
            let has_bigint = matches!(expr, Expr::Compare(_, pair) if pair.iter().any(is_bigint));
            for part in expr.children() {
                let Expr::Read(operand, context, _) = part else { continue };
                match (context, operand.as_constant()) {
                    (Context::MisplacedNumber, Some(exact @ Value::Decimal(_)))
                        if exact.truth() == Some(true) =>
                    {
                        self.lose(truncated("date or time", exact))?
                    }
                    (Context::MisplacedNumber, Some(_)) => drop(self.eval(part)?),
                    (Context::Real, Some(_)) if has_bigint => drop(self.eval(part)?),
                    _ => {}
                }
            }
            self.check_stored_constants(expr.children())?;
        }
        Ok(())
    }

    /// Evaluates the constant parts of some conditions, until one has the `decisive` truth. An invalid number there fails a
    /// write even if no row is read. Nothing has its effect twice: the planner leaves out volatile conditions, and the
    /// rows of the other subqueries are kept.
    fn check_constants(&mut self, conditions: &[Expr], decisive: bool) -> Result<()> {
        for condition in conditions {
            match condition {
                _ if condition.slots().is_empty() => {
                    if self.truth(condition)? == Some(decisive) {
                        break;
                    }
                }
                _ if decisive => {}
                Expr::And(parts) => self.check_constants(parts, false)?,
                Expr::Or(parts) => self.check_constants(parts, true)?,
                _ => {
                    let is_number = |it: &&Expr| matches!(it, Expr::Read(operand, Context::Real, _) if operand.as_constant().is_some());
                    self.eval_all(condition.children().iter().filter(is_number))?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn start_writing(&mut self, ignore: bool) {
        (self.is_strict, self.ignores) = (self.resources.mode.is_strict && !ignore, ignore);
    }

    pub(super) fn will_write(&mut self, table: &Arc<Table>, ignore: bool) -> Result<()> {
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

    /// Returns a row after the assignments. The slots are left with the old one.
    pub(super) fn assigned(&mut self, target: &Target, old: &Row, number: u64) -> Result<Row> {
        let (source, mut values) = (&target.source, old.values.clone());
        self.slots[source.columns()].clone_from_slice(&old.values);
        self.assign(source, &target.assignments, number)?;
        if self.slots[source.columns()] != old.values {
            self.assign(source, &target.on_update, number)?;
            // A value that was generated in another time zone stays for as long as its inputs do.
            for (column, inputs) in target.generated.iter().zip(&target.generated_inputs) {
                let is_changed = |it: &usize| self.slots[*it] != old.values[it - source.first];
                if inputs.iter().any(is_changed) {
                    self.assign(source, std::slice::from_ref(column), number)?;
                }
            }
        }
        self.slots[source.columns()].swap_with_slice(&mut values);
        Ok(Row { key: source.table.row_key(&values).unwrap_or_else(|| old.key.clone()), values })
    }

    /// Sets columns of the row in the slots, one after the other.
    pub(super) fn assign(
        &mut self,
        source: &TableRef,
        assignments: &[(usize, Expr)],
        number: u64,
    ) -> Result<()> {
        // A column that is assigned to itself is not checked again.
        for (at, expr) in
            assignments.iter().filter(|(at, it)| it.as_slot() != Some(source.first + at))
        {
            let value = self.eval(expr)?;
            let column = &source.table.columns[*at];
            if matches!(expr, Expr::Call(..)) {
                self.check_json_null(expr, &value, column, number)?;
            }
            self.slots[source.first + at] = self.convert(&value, column, number)?;
        }
        Ok(())
    }

    /// Locks a row and replaces it. Returns whether it was changed.
    pub(super) fn replace(&mut self, target: &Target, old: &Row, new: &Row) -> Result<bool> {
        let table = &target.source.table;
        // A row that is written is locked anyway.
        if old.values == new.values || !self.passes_checks(target, new)? {
            return self.txn()?.lock(old.key.clone()).and_then(|()| self.step()).map(|()| false);
        }
        if let Some(duplicate) = self.txn()?.find_duplicate(table, Some(old), new)? {
            self.txn()?.lock(old.key.clone())?;
            if self.reaches(&duplicate, table, (Some(old), Some(new)))? {
                self.reject(duplicate.error)?;
            }
            return Ok(false);
        }
        if let Some(at) = table.auto_increment().filter(|at| old.values[*at] != new.values[*at]) {
            self.txn()?.exclude(
                table.counter_id,
                &table.columns[at].ty,
                &[new.values[at].to_int()],
            )?;
        }
        self.write_row(table, Some(old), Some(new))
    }

    pub(super) fn passes_checks(&mut self, target: &Target, row: &Row) -> Result<bool> {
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
}

/// Whether an error is caused by a value, so that the transaction can go on writing.
fn is_of_value(kind: Kind) -> bool {
    use Kind::{
        DivisionByZero, InvalidJson, InvalidTime, InvalidValue, NotNull, OutOfRange, Overflow,
        TooLong, Truncated,
    };
    [
        DivisionByZero,
        InvalidJson,
        InvalidTime,
        InvalidValue,
        NotNull,
        OutOfRange,
        Overflow,
        TooLong,
        Truncated,
    ]
    .contains(&kind)
}

/// Returns the sort key of the rows of the table at a position. As in MySQL, the first table is written before the others, so
/// one statement can remove children and their parent.
fn table_order(at: usize) -> Vec<u8> {
    if at == 0 { Vec::new() } else { at.to_be_bytes().to_vec() }
}

/// Turns versions of a row into one list: for each its values and its key, and then the position of their table.
fn pack<const N: usize>(at: usize, rows: [Row; N]) -> Vec<Value> {
    let cells: usize = rows.iter().map(|it| it.values.len() + 1).sum();
    let mut packed = Vec::with_capacity(cells + 1);
    for Row { key, mut values } in rows {
        packed.append(&mut values);
        packed.push(Value::Bytes(key));
    }
    packed.push(at.into());
    packed
}

fn unpack<const N: usize>(mut packed: Vec<Value>) -> (usize, [Row; N]) {
    let at = packed.pop().unwrap_or_default().to_int() as usize;
    let (width, mut cells) = (packed.len() / N - 1, packed.into_iter());
    let row = |_| {
        let values = cells.by_ref().take(width).collect();
        let Some(Value::Bytes(key)) = cells.next() else {
            unreachable!("a key follows the values")
        };
        Row { key, values }
    };
    (at, std::array::from_fn(row))
}
