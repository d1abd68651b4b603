//! Runs plans: [`Executor`].
//!
//! Operators push: each fills its slots and calls its consumer, which may tell it to stop. Rows stream from the store
//! to the client, except through sorts, groups, windows and hash tables. These continue in temporary files when their share
//! of the memory is used up.

mod buckets;
mod hash_table;
mod memory;
mod paged;
mod partials;
mod profile;
mod random;
mod rows;
mod sorter;
mod spilled_row;

mod aggregates;
mod ahead;
mod children;
mod convert;
mod covering;
mod effects;
mod eval;
mod explain;
mod fetched;
mod file;
mod first_pages;
mod foreign_keys;
mod group;
mod hash;
mod insert;
mod join_filter;
mod leap;
mod limit;
mod offset;
mod operator;
mod program;
mod ranges;
mod rehearsal;
mod runtime_filter;
mod scan;
mod set;
mod sliding;
mod sort;
mod subquery;
mod turning;
mod window;
mod write;

use std::collections::VecDeque;
use std::rc::Rc;

pub(crate) use expr::Evaluator;
use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use crate::catalog::References;
use crate::codec::key;
use crate::datum::{Value, Zone};
use crate::error::{Error, Result, error};
use crate::mode::SqlMode;
use crate::plan::{Expr, Plan, Scan, Slot, SortKey, lookups_in};
use crate::store::{Interrupt, NamedLocks, Store, Txn};
pub(crate) use foreign_keys::{is_new_reference, orphan, parent_key};
use memory::Reservation;
use partials::Partials;

pub(crate) use write::Changes;

/// Maximum number of warnings that a statement keeps.
const WARNINGS_MAX: usize = 1024;

/// Minimum size in bytes of an intermediate value or key that counts towards the statement's memory.
const ACCOUNTED_BYTES: usize = 256;

/// Takes the row that is in the slots. Returns whether it wants more.
type Consumer<'c, 'a> = &'c mut dyn FnMut(&mut Executor<'a>) -> Result<bool>;

/// Resources available to a statement.
#[derive(Clone, Copy)]
pub(crate) struct Resources<'a> {
    pub(crate) store: &'a Store,
    pub(crate) interrupt: &'a Interrupt,
    /// Limit of buffered rows in bytes.
    pub(crate) memory_max: usize,
    /// Limit of the iterations of a recursive query.
    pub(crate) recursion_max: usize,
    /// Limit of the result of `GROUP_CONCAT` in bytes.
    pub(crate) concat_bytes_max: usize,
    pub(crate) mode: SqlMode,
    pub(crate) zone: Zone,
    /// The time of the statement, in UTC.
    pub(crate) now: chrono::NaiveDateTime,
    pub(crate) locks: &'a NamedLocks,
    /// Whether scans are sent with programs.
    pub(crate) pushes_down: bool,
}

/// The rows of a query that are sent later.
pub(crate) struct Collected {
    rows: sorter::Sorted,
    pub(crate) len: u64,
}

impl Collected {
    pub(crate) fn into_rows(self) -> impl Iterator<Item = Result<Vec<Value>>> {
        self.rows.map(|it| it.map(|(_, row)| row))
    }
}

/// State of one run of a statement.
pub(crate) struct Executor<'a> {
    resources: Resources<'a>,
    /// `None` if the statement names no table.
    txn: Option<&'a mut Txn>,
    slots: Vec<Value>,
    /// Whether the statement reads each slot; empty means all.
    read_slots: &'a [bool],
    parameters: &'a [Value],
    /// Reused buffer for the key of a hash probe.
    key_buffer: Vec<u8>,
    /// The partial aggregates of the rows for which the present one stands.
    partials: Partials,
    /// `Some` under `EXPLAIN ANALYZE`.
    profile: Option<profile::Profile>,
    /// Memory that is held until the statement ends.
    memory: Reservation,
    /// The rows of hash operators and subqueries, by the address of their plan.
    tables: HashMap<*const Plan, Rc<hash_table::HashTable>>,
    results: subquery::Results,
    /// The plans of subqueries that have run out of memory, each with whether it has rows, once that is known.
    too_large: HashMap<*const Plan, Option<bool>>,
    /// The cost of the index lookups of each hash operator and subquery that has no table yet.
    lookups: HashMap<*const Plan, hash::Spent>,
    /// The pairs that were fetched for lookups, by the address of their scan and their rank.
    ahead: HashMap<(*const Scan, usize), fetched::Ahead>,
    /// The scans whose lookups are too long to be fetched whole, and get their [first pages](first_pages).
    long_scans: HashMap<*const Scan, first_pages::Begun>,
    /// For the conditions of a filter, where its [last batch](ahead) begins.
    splits: HashMap<*const [Expr], Option<usize>>,
    is_rehearsing: bool,
    idle: fetched::Idle,
    join_filters: join_filter::JoinFilters,
    /// The generators of the calls of `RAND` with a constant seed, by the number of the call.
    sequences: HashMap<i128, random::Sequence>,
    /// The work since the interrupt was checked, in rows.
    steps: usize,
    /// The number of pairs that its scans have read.
    scanned: usize,
    /// The ids of their tables.
    scanned_tables: Vec<u64>,
    /// Whether a warning is an error: in a write without `IGNORE`, if the mode is strict.
    is_strict: bool,
    /// Whether the statement has `IGNORE`, which also turns violated constraints into warnings.
    ignores: bool,
    /// Whether it inserts a single row, for which a null in a `NOT NULL` column is an error in every mode.
    is_single_insert: bool,
    /// The [carried](crate::plan::Insert::carried) values of the rows that are yet to be inserted.
    carried: VecDeque<Vec<Value>>,
    /// The foreign keys that it enforces; `None` under `foreign_key_checks = 0`.
    references: Option<&'a References>,
    /// The ids of the tables that it has reached through foreign keys.
    related: HashSet<u64>,
    /// The children of the rows that it is deleting, as far as they were fetched together; `None` unless it is a `DELETE`.
    children: Option<children::Children>,
    /// Number of times that it has fetched such children.
    listings: usize,
    /// Whether a foreign key has changed rows, which the statement may have found before.
    has_cascaded: bool,
    /// The argument of the last `LAST_INSERT_ID(expr)`.
    pub(crate) insert_id: Option<u64>,
    /// The count of `SQL_CALC_FOUND_ROWS`.
    pub(crate) found_rows: Option<u64>,
    pub(crate) warnings: Vec<Error>,
}

impl<'a> Executor<'a> {
    pub(crate) fn new(
        resources: Resources<'a>,
        txn: Option<&'a mut Txn>,
        slots: usize,
    ) -> Executor<'a> {
        Executor {
            resources,
            txn,
            slots: vec![Value::Null; slots],
            read_slots: &[],
            parameters: &[],
            key_buffer: Vec::new(),
            partials: None,
            profile: None,
            memory: Reservation::new(&resources.store.memory, resources.memory_max),
            tables: HashMap::new(),
            results: subquery::Results::default(),
            too_large: HashMap::new(),
            lookups: HashMap::new(),
            ahead: HashMap::new(),
            long_scans: HashMap::new(),
            splits: HashMap::new(),
            is_rehearsing: false,
            idle: fetched::Idle::default(),
            join_filters: join_filter::JoinFilters::default(),
            sequences: HashMap::new(),
            steps: 0,
            scanned: 0,
            scanned_tables: Vec::new(),
            is_strict: false,
            ignores: false,
            is_single_insert: false,
            carried: VecDeque::new(),
            references: None,
            related: HashSet::new(),
            children: None,
            listings: 0,
            has_cascaded: false,
            insert_id: None,
            found_rows: None,
            warnings: Vec::new(),
        }
    }

    /// Sets the values of the plan's parameters, and which slots it [reads](crate::plan::Statement::read_slots).
    pub(crate) fn with(self, parameters: &'a [Value], read_slots: &'a [bool]) -> Executor<'a> {
        Executor { parameters, read_slots, ..self }
    }

    pub(crate) fn enforcing(self, references: Option<&'a References>) -> Executor<'a> {
        Executor { references, ..self }
    }

    /// Passes each row of a plan on.
    pub(crate) fn stream(
        &mut self,
        plan: &Plan,
        slots: &[Slot],
        mut emit: impl FnMut(&[Value]) -> Result<()>,
    ) -> Result<()> {
        let mut row = Vec::with_capacity(slots.len());
        self.for_each(plan, |executor| {
            row.clear();
            row.extend(executor.values(slots));
            executor.memory.sibling().add_row(&row)?;
            emit(&row)
        })
    }

    /// Returns all rows of a plan, which may be in a temporary file.
    pub(crate) fn collect(&mut self, plan: &Plan, slots: &[Slot]) -> Result<Collected> {
        let (mut sorter, mut len) = (self.sorter(None), 0);
        self.for_each(plan, |executor| {
            sorter.add(Vec::new(), executor.save(slots)).map(|()| len += 1)
        })?;
        Ok(Collected { rows: sorter.finish()?, len })
    }

    fn for_each(
        &mut self,
        plan: &Plan,
        mut visit: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.run(plan, &mut |executor| visit(executor).map(|()| true)).map(drop)
    }

    /// The same for a visitor that evaluates some expressions, whose lookups are fetched for many rows at once.
    fn for_each_evaluating<'e>(
        &mut self,
        plan: &Plan,
        exprs: impl IntoIterator<Item = &'e Expr>,
        mut visit: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let visit = &mut |executor: &mut Self| visit(executor).map(|()| true);
        self.run_ahead(plan, &lookups_in(exprs), visit).map(drop)
    }

    /// Calls `produce` for each element until it returns false, and returns whether it never did.
    fn each<T>(
        &mut self,
        elements: impl IntoIterator<Item = T>,
        mut produce: impl FnMut(&mut Self, T) -> Result<bool>,
    ) -> Result<bool> {
        for element in elements {
            self.step()?;
            if !produce(self, element)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Passes on the rows that `multiply` makes of the present one. Each of them gets its partial results.
    fn multiplying(
        &mut self,
        multiply: impl FnOnce(&mut Self, Consumer<'_, 'a>) -> Result<bool>,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let Some(partials) = self.partials.take() else { return multiply(self, consume) };
        multiply(self, &mut |executor| {
            executor.partials = Some(partials.clone());
            consume(executor)
        })
    }

    fn step(&mut self) -> Result<()> {
        self.work(1)
    }

    /// Accounts for the work of some rows, and now and then checks the interrupt.
    fn work(&mut self, rows: usize) -> Result<()> {
        self.steps += rows;
        if self.steps < 64 {
            return Ok(());
        }
        self.steps = 0;
        self.resources.interrupt.check()
    }

    fn reads(&self, slot: Slot) -> bool {
        self.read_slots.get(slot).is_none_or(|it| *it)
    }

    /// Returns those of some slots whose values matter.
    fn read_among(&self, slots: &[Slot]) -> Vec<Slot> {
        slots.iter().copied().filter(|it| self.reads(*it)).collect()
    }

    fn txn(&mut self) -> Result<&mut Txn> {
        self.txn.as_deref_mut().ok_or_else(|| error!(NoTables, "This statement cannot read tables"))
    }

    /// Reports a violated constraint.
    fn reject(&mut self, violation: Error) -> Result<()> {
        if self.ignores { self.warn(violation) } else { Err(violation) }
    }

    /// Reports a loss of data.
    fn warn(&mut self, warning: Error) -> Result<()> {
        if self.is_strict {
            return Err(warning);
        }
        self.note(warning);
        Ok(())
    }

    fn note(&mut self, warning: Error) {
        self.warnings.push(warning);
        self.warnings.truncate(WARNINGS_MAX);
    }

    fn save(&self, slots: &[Slot]) -> Vec<Value> {
        self.values(slots).collect()
    }

    fn values(&self, slots: &[Slot]) -> impl Iterator<Item = Value> {
        slots.iter().map(|slot| self.slots[*slot].clone())
    }

    fn fill(&mut self, slots: &[Slot], row: impl IntoIterator<Item = Value>) {
        slots.iter().zip(row).for_each(|(slot, value)| self.slots[*slot] = value);
    }

    fn restore(&mut self, slots: &[Slot], row: &[Value]) {
        self.fill(slots, row.iter().cloned());
    }

    /// Returns bytes that are equal for rows that `DISTINCT` considers equal.
    fn key_of(&self, slots: &[Slot]) -> Vec<u8> {
        key::transient(slots.iter().map(|slot| &self.slots[*slot]))
    }

    /// Returns bytes that have the wanted order of rows.
    fn sort_key(&mut self, keys: &[SortKey]) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for SortKey { expr, is_descending } in keys {
            let start = bytes.len();
            self.with_value(expr, |it| key::append_transient(&mut bytes, it))?;
            self.memory.check(bytes.len())?;
            if *is_descending {
                key::invert(&mut bytes[start..]);
            }
        }
        Ok(bytes)
    }

    /// Overwrites a buffer with the transient key of some expressions. Returns the position of the first null value.
    fn write_key(&mut self, exprs: &[Expr], bytes: &mut Vec<u8>) -> Result<Option<usize>> {
        let mut first_null = None;
        bytes.clear();
        for (at, expr) in exprs.iter().enumerate() {
            self.with_value(expr, |value| {
                first_null = first_null.or(value.is_null().then_some(at));
                key::append_transient(bytes, value);
            })?;
            if bytes.len() >= ACCOUNTED_BYTES {
                self.memory.check(bytes.len())?;
            }
        }
        Ok(first_null)
    }

    fn eval_all<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<Vec<Value>> {
        let exprs = exprs.into_iter();
        let mut values = Vec::with_capacity(exprs.size_hint().0);
        self.eval_into(exprs, &mut values).map(|()| values)
    }

    /// Appends the values of some expressions.
    fn eval_into<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        values: &mut Vec<Value>,
    ) -> Result<()> {
        let mut memory = None;
        for expr in exprs {
            let value = self.eval(expr)?;
            if let bytes @ ACCOUNTED_BYTES.. = value.memory_bytes() {
                memory.get_or_insert_with(|| self.memory.sibling()).add(bytes)?;
            }
            values.push(value);
        }
        Ok(())
    }
}
