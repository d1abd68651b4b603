//! `INSERT` and `REPLACE`.

use bytes::Bytes;

use super::write::{BATCH_ROWS, Changes};
use super::{Evaluator, Executor};
use crate::catalog::{Column, Index, Table, floor_key};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Kind, Result, bail, error};
use crate::plan::{Expr, Insert, Operator, Plan, Slot, Target};
use crate::store::Txn;
use crate::store::rows::{Duplicate, Row, checked};

/// Maximum number of rows that are taken from a temporary file at once. They get consecutive ids.
const SPILLED_ROWS: usize = 1024;

/// Prepares the lookups of claims, and of other keys.
type Fetch = fn(&mut Txn, Vec<Bytes>, Vec<Bytes>) -> Result<()>;

/// The outcome of dealing with the duplicates of a new row.
enum Room {
    /// It is to be written. `REPLACE` may leave the row with its key for it to overwrite, which saves writing equal index entries.
    Made(Option<Row>),
    Skipped,
}

impl Executor<'_> {
    pub(crate) fn insert(&mut self, insert: &Insert) -> Result<Changes> {
        self.will_write(&insert.new.table, insert.target.ignore)?;
        let (slots, mut changes): (Vec<_>, _) = (
            insert.new.columns().chain(insert.carried.iter().copied()).collect(),
            Changes::default(),
        );
        // Drivers compute the ids of a list of rows from the first one.
        if let Some((rows, slots, others)) = listed(insert) {
            self.is_single_insert = rows.len() == 1;
            let complete = |executor: &mut Self, row: &Vec<Expr>, number| {
                let cells = slots.iter().zip(row).chain(others.iter().map(|(slot, it)| (slot, it)));
                executor.listed_row(insert, cells, number)
            };
            self.insert_all(insert, rows, complete, &mut changes)?;
            let last_id = if changes.affected > 0 { changes.met_id } else { 0 };
            return Ok(Changes { last_id, ..changes });
        }
        let mut found = self.sorter(None);
        self.for_each(&insert.rows, |executor| found.add(Vec::new(), executor.save(&slots)))?;
        let mut found = found.finish()?;
        let count = if found.is_in_memory() { usize::MAX } else { SPILLED_ROWS };
        loop {
            let mut rows = found.batch(count)?;
            if rows.is_empty() {
                return Ok(changes);
            }
            if !insert.carried.is_empty() {
                let width = insert.new.columns().len();
                self.carried = rows.iter_mut().map(|row| row.split_off(width)).collect();
            }
            self.insert_rows(insert, rows, &mut changes)?;
        }
    }

    /// Inserts rows that have a value for each column.
    pub(crate) fn insert_rows(
        &mut self,
        insert: &Insert,
        rows: Vec<Vec<Value>>,
        changes: &mut Changes,
    ) -> Result<()> {
        let complete = |executor: &mut Self, mut row: Vec<Value>, number| {
            for at in insert.order.iter().copied() {
                if let Some((_, default)) = insert.missing.iter().find(|it| it.0 == at) {
                    row[at] = executor.eval(default)?;
                }
                row[at] = executor.new_cell(
                    std::mem::take(&mut row[at]),
                    &insert.new.table.columns[at],
                    number,
                )?;
            }
            executor.with_generated(&insert.target, row, number)
        };
        self.start_writing(insert.target.ignore);
        self.insert_all(insert, rows, complete, changes)
    }

    /// Inserts the rows that `complete` makes, given each source and its number.
    fn insert_all<T>(
        &mut self,
        insert: &Insert,
        sources: impl IntoIterator<Item = T>,
        complete: impl Fn(&mut Self, T, u64) -> Result<Vec<Value>>,
        changes: &mut Changes,
    ) -> Result<()> {
        let mut rows = Vec::new();
        let mut numbered = sources.into_iter().zip(changes.rows + 1..);
        match numbered
            .try_for_each(|(it, number)| complete(self, it, number).map(|row| rows.push(row)))
        {
            Err(error)
                if rows.is_empty()
                    || matches!(error.kind, Kind::OutOfMemory | Kind::Interrupted) =>
            {
                Err(error)
            }
            // The error of an earlier row comes first.
            completed => self.insert_valid_rows(insert, rows, changes).and(completed),
        }
    }

    /// Computes a row of `VALUES`, cell by cell.
    fn listed_row<'e>(
        &mut self,
        insert: &Insert,
        cells: impl Iterator<Item = (&'e Slot, &'e Expr)>,
        number: u64,
    ) -> Result<Vec<Value>> {
        let columns = &insert.new.table.columns;
        let mut row = vec![Value::Null; columns.len()];
        self.step()?;
        for (at, expr) in cells.map(|(slot, it)| (slot - insert.new.first, it)) {
            let value = self.eval(expr)?;
            self.check_json_null(expr, &value, &columns[at], number)?;
            row[at] = self.new_cell(value, &columns[at], number)?;
            self.memory.add(row[at].memory_bytes())?;
        }
        self.with_generated(&insert.target, row, number)
    }

    /// Converts a value of a new row, unless its column gets another one later.
    fn new_cell(&mut self, value: Value, column: &Column, number: u64) -> Result<Value> {
        let is_open = column.generated.is_some() || (column.is_auto_increment && value.is_null());
        if is_open { Ok(value) } else { self.convert(&value, column, number) }
    }

    fn with_generated(
        &mut self,
        target: &Target,
        mut row: Vec<Value>,
        number: u64,
    ) -> Result<Vec<Value>> {
        if !target.generated.is_empty() {
            self.slots[target.source.columns()].swap_with_slice(&mut row);
            self.assign(&target.source, &target.generated, number)?;
            self.slots[target.source.columns()].swap_with_slice(&mut row);
        }
        Ok(row)
    }

    fn insert_valid_rows(
        &mut self,
        insert: &Insert,
        rows: Vec<Vec<Value>>,
        changes: &mut Changes,
    ) -> Result<()> {
        let (table, before) = (&insert.new.table, changes.rows);
        let keeps_zero = self.resources.mode.keeps_zero_ids;
        let is_missing = |id: &Value| id.is_null() || (*id == Value::Int(0) && !keeps_zero);
        let auto = table.auto_increment();
        let generated: Vec<bool> =
            rows.iter().map(|row| auto.is_some_and(|at| is_missing(&row[at]))).collect();
        // A second run could not take the same ids if some are given, nor all its rows from a stream.
        let presumes = listed(insert).is_some()
            && generated.iter().all(|it| *it == generated[0])
            && !(insert.replace || insert.target.ignore)
            && insert.target.assignments.is_empty();
        let fetch: Fetch = if presumes { Txn::presume_absent } else { Txn::prefetch };
        let rows = self.keyed_rows(table, rows, &generated, fetch)?;
        for (rows, generated) in rows.chunks(BATCH_ROWS).zip(generated.chunks(BATCH_ROWS)) {
            // The claims of the first batch were fetched with the floor.
            if changes.rows > before {
                let (claims, parents) = self.lookups_of(table, rows)?;
                fetch(self.txn()?, claims, parents)?;
            }
            if insert.replace || !insert.target.assignments.is_empty() {
                self.prefetch_duplicates(table, rows)?;
            }
            for (row, is_generated) in rows.iter().zip(generated) {
                changes.rows += 1;
                changes.met_id = id_of(table, row);
                if let Some(values) = self.carried.pop_front() {
                    self.restore(&insert.carried, &values);
                }
                if self.passes_checks(&insert.target, row)?
                    && let Room::Made(old) = self.make_room(insert, row, changes)?
                    && self.write_row(table, old.as_ref(), Some(row))?
                {
                    changes.affected += 1;
                    changes.last_id = id_of(table, row);
                    changes.generated_id =
                        changes.generated_id.or(is_generated.then_some(changes.last_id));
                }
            }
        }
        Ok(())
    }

    /// Assigns ids and keys to new rows, and prefetches the claims and parents of the first batch.
    ///
    /// Unless the floor of the counter is known, it is read along with the claims, which saves a round trip. It is rarely in
    /// the way; if so, the ids are generated again.
    fn keyed_rows(
        &mut self,
        table: &Table,
        mut values: Vec<Vec<Value>>,
        generated: &[bool],
        fetch: Fetch,
    ) -> Result<Vec<Row>> {
        let first = generated.iter().position(|it| *it);
        loop {
            self.generate_ids(table, &mut values, generated)?;
            let txn = self.txn()?;
            let rows: Vec<Row> =
                values.into_iter().map(|it| txn.new_row(table, it)).collect::<Result<_>>()?;
            let (claims, mut others) =
                self.lookups_of(table, &rows[..rows.len().min(BATCH_ROWS)])?;
            let txn = self.txn()?;
            let Some(id) = first.map(|at| i128::from(id_of(table, &rows[at]))) else {
                return fetch(txn, claims, others).map(|()| rows);
            };
            let needs_snapshot = !others.is_empty() || !claims.iter().all(|it| key::is_row_key(it));
            let known = txn.known_floor(table.counter_id, needs_snapshot)?;
            others.extend(known.is_none().then(|| floor_key(table.counter_id)));
            fetch(txn, claims, others)?;
            if id > known.map_or_else(|| txn.follow_floor(table.counter_id), Ok)? {
                return Ok(rows);
            }
            values = rows.into_iter().map(|it| it.values).collect();
        }
    }

    /// Returns the keys that new rows claim, and the parents that have to be read for them.
    fn lookups_of(&mut self, table: &Table, rows: &[Row]) -> Result<(Vec<Bytes>, Vec<Bytes>)> {
        let claims = rows.iter().flat_map(|it| it.claims(table, None));
        let claims = claims.map(|(key, _)| checked(key)).collect::<Result<_>>()?;
        Ok((claims, self.unread_parents(table, rows.iter().map(|it| (None, it)))?))
    }

    /// Fetches the rows that have a unique value of a new row. Its claims are fetched already.
    fn prefetch_duplicates(&mut self, table: &Table, rows: &[Row]) -> Result<()> {
        let claims = rows.iter().flat_map(|it| it.claims(table, None));
        let entries: Vec<Bytes> = claims.filter_map(|(key, index)| index.and(Some(key))).collect();
        let (txn, row_key) = (self.txn()?, |handle: Bytes| key::row_key(table.id, &handle).into());
        let keys = Vec::from_iter(txn.get_many(&entries)?.into_iter().flatten().map(row_key));
        txn.prefetch_more(&keys).map(drop)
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

    /// Deals with the duplicates of a new row.
    fn make_room(&mut self, insert: &Insert, row: &Row, changes: &mut Changes) -> Result<Room> {
        let (target, table, mut overwritten) = (&insert.target, &insert.new.table, None);
        while let Some(duplicate) = self.txn()?.find_duplicate(table, overwritten.as_ref(), row)? {
            if !self.reaches(&duplicate, table, (None, Some(row)))? {
                return Ok(Room::Skipped);
            }
            let Duplicate { key, error, .. } = duplicate;
            changes.duplicates += 1;
            self.txn()?.lock(key.clone())?;
            if !insert.replace && target.assignments.is_empty() {
                return self.reject(error).map(|()| Room::Skipped);
            }
            let stored = self.txn()?.get(&key)?;
            let stored = stored.ok_or_else(|| {
                error!(Internal, "An index of '{}' has an entry without a row", table.name)
            })?;
            let old = Row::decode(table, (key, stored))?;
            if !insert.replace {
                self.slots[insert.new.columns()].clone_from_slice(&row.values);
                // After a `SELECT`, no mode lets the update assign an invalid null.
                let was_single = self.is_single_insert;
                self.is_single_insert |= listed(insert).is_none();
                self.forget_rows_of(table.id);
                let new = self.assigned(target, &old, changes.rows)?;
                self.is_single_insert = was_single;
                changes.met_id = id_of(table, &new);
                if self.replace(target, &old, &new)? {
                    changes.affected += 2;
                } else if old.values == new.values
                    && insert.defaulted.iter().any(|at| new.values[*at].is_null())
                {
                    changes.affected += 1;
                } else {
                    changes.unchanged += 1;
                }
                return Ok(Room::Skipped);
            }
            // Foreign keys and unfinished indexes must see a deletion and an insertion.
            let overwrites = old.key == row.key
                && self.references_of(table).is_none()
                && table.indexes.iter().all(Index::is_public);
            if !overwrites && !self.write_row(table, Some(&old), None)? {
                return Ok(Room::Skipped);
            }
            // MySQL updates the row instead if that can violate no further key, and counts only a change.
            let is_update = table.keys().filter(|it| it.2).count() == 1
                && self.references.is_none_or(|it| it.to(table).is_empty());
            changes.affected += u64::from(!is_update || old.values != row.values);
            overwritten = overwritten.or(overwrites.then_some(old));
        }
        Ok(Room::Made(overwritten))
    }
}

/// The rows of `VALUES`, their slots, and the values of the other columns.
type Listed<'a> = (&'a [Vec<Expr>], &'a [Slot], &'a [(Slot, Expr)]);

fn listed(insert: &Insert) -> Option<Listed<'_>> {
    let Plan::Unary(input, Operator::Project(others)) = &insert.rows else { return None };
    let Plan::Values { rows, slots } = &**input else { return None };
    slots.iter().all(|it| insert.new.columns().contains(it)).then_some((rows, slots, others))
}

fn id_of(table: &Table, row: &Row) -> u64 {
    table.auto_increment().map_or(0, |at| row.values[at].to_int() as u64)
}
