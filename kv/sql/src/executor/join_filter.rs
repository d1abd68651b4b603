//! The keys of one side of a join, as a condition for the scans of the other: [`JoinFilters`].
//!
//! - If the outer rows are few, they are held, and the hash table reads only the rows with their keys.
//! - If the hash table of an inner join has few keys and most probes miss it, the stores check those keys on the rest of the outer
//!   side. Each further join can add its own.

use std::ptr;

use foldhash::HashSet;

use super::Executor;
use super::hash_table::HashTable;
use super::runtime_filter::{ROWS_MAX, among};
use crate::datum::Value;
use crate::error::Result;
use crate::plan::{Expr, Hash, Operator, Plan, Scan, Slot};
use crate::syntax::ast::SetOperator;

/// The filters of the running joins.
#[derive(Default)]
pub(super) struct JoinFilters {
    /// A stack, from which each join removes its own when it ends.
    filters: Vec<(*const Scan, Filter)>,
    /// The inputs of the hash operators whose joins have run. A join that runs again reads all rows, and keeps them.
    has_run: HashSet<*const Plan>,
}

enum Filter {
    /// A column that probes the table of a hash operator's input, whose keys are in a slot. That table is not built yet, or most
    /// probes have found rows so far.
    Awaited { column: Expr, input: *const Plan, key: Slot },
    /// `None` if the keys are too many, or of another kind than the column.
    Known(Option<Expr>),
}

/// A hash operator with its input, for which the stores can check a key.
#[derive(Clone, Copy)]
pub(super) struct Filterable<'p>(&'p Plan, &'p Hash);

impl JoinFilters {
    pub(super) fn of(&self, scan: &Scan) -> impl Iterator<Item = &Expr> {
        self.filters.iter().filter_map(move |(own, filter)| match filter {
            Filter::Known(condition) if ptr::eq(*own, scan) => condition.as_ref(),
            _ => None,
        })
    }
}

impl Executor<'_> {
    /// Calls `run` for a join, unless its table comes first and is empty. `run` gets the table that the outer rows can filter.
    pub(super) fn with_join_filters<'p>(
        &mut self,
        left: &Plan,
        right: &'p Plan,
        run: impl FnOnce(&mut Self, Option<Filterable<'p>>) -> Result<bool>,
    ) -> Result<bool> {
        let before = self.join_filters.filters.len();
        if let Some((input, hash)) = inner_table(right).filter(|it| it.1.outer.is_empty()) {
            if hash.comes_first && self.table_for(input, hash)?.len == 0 {
                return Ok(true);
            }
            self.await_table(left, input, hash);
        }
        let (awaited, filterable) = (self.join_filters.filters.len(), self.filterable(left, right));
        let wants_more = run(self, filterable);
        // A filtered table has only the keys of this run.
        if let Some(Filterable(input, _)) = filterable
            && self.join_filters.filters.len() > awaited
        {
            self.tables.remove(&ptr::from_ref(input));
        }
        self.join_filters.filters.truncate(before);
        wants_more
    }

    /// Restricts a hash table to the keys with which it is going to be probed. `values_of` returns those in a slot.
    pub(super) fn filter_table(
        &mut self,
        Filterable(input, hash): Filterable<'_>,
        values_of: impl Fn(Slot) -> Option<Vec<Value>>,
    ) {
        for [key, probe] in plain_keys(hash) {
            for (scan, column) in origins(input, key) {
                if let Some(condition) = values_of(probe).and_then(|it| among(&column, it)) {
                    self.join_filters.filters.push((scan, Filter::Known(Some(condition))));
                }
            }
        }
    }

    /// Makes filters of the tables that have turned out to be worth it for a scan. Returns whether there is a new one.
    pub(super) fn update_join_filters(&mut self, scan: &Scan) -> bool {
        let mut has_new = false;
        for (own, filter) in &mut self.join_filters.filters {
            if let Filter::Awaited { column, input, key } = filter
                && ptr::eq(*own, scan)
                && let Some(table) = self.tables.get(input).filter(|it| it.is_selective())
            {
                let condition = keys_of(table, *key).and_then(|it| among(column, it));
                has_new |= condition.is_some();
                *filter = Filter::Known(condition);
            }
        }
        has_new
    }

    /// Notes the scans of `left` whose columns are going to probe the table of a hash operator.
    fn await_table(&mut self, left: &Plan, input: &Plan, hash: &Hash) {
        let of_key = |[key, probe]: [Slot; 2]| {
            let awaited = move |(scan, column)| (scan, Filter::Awaited { column, input, key });
            origins(left, probe).into_iter().map(awaited)
        };
        let awaited: Vec<_> = plain_keys(hash).flat_map(of_key).collect();
        if !awaited.is_empty() && self.resources.pushes_down && left.may_run_ahead(self.slots.len())
        {
            self.join_filters.filters.extend(awaited);
        }
    }

    /// Returns the hash table that this run of a join can filter.
    fn filterable<'p>(&mut self, left: &Plan, right: &'p Plan) -> Option<Filterable<'p>> {
        let may_filter = self.resources.pushes_down && !self.is_rehearsing;
        let (input, hash) =
            first_table(right).filter(|_| may_filter && left.expected().is_none())?;
        let is_filterable = hash.lookup.is_none()
            && hash.outer.is_empty()
            && !hash.comes_first
            && plain_keys(hash).any(|[key, _]| !origins(input, key).is_empty())
            && self.join_filters.has_run.insert(input)
            && input.may_run_ahead(self.slots.len());
        is_filterable.then_some(Filterable(input, hash))
    }
}

/// Returns the hash operator that is the inner side of an inner join, and its input.
fn inner_table(right: &Plan) -> Option<(&Plan, &Hash)> {
    match right {
        Plan::Unary(input, Operator::Filter(_)) => inner_table(input),
        Plan::Unary(input, Operator::Hash(hash)) => Some((input, hash)),
        _ => None,
    }
}

/// The same for the one with which the inner side of any join begins.
fn first_table(right: &Plan) -> Option<(&Plan, &Hash)> {
    match right {
        Plan::Unary(first, Operator::Filter(_) | Operator::OrNulls(_) | Operator::Limit { .. })
        | Plan::Join { left: first, .. } => first_table(first),
        plan => inner_table(plan),
    }
}

/// Returns the slots of the keys that are plain columns compared by `=`: that of the table, and that of the probe.
fn plain_keys(hash: &Hash) -> impl Iterator<Item = [Slot; 2]> {
    let keys = hash.build[..hash.strict].iter().zip(&hash.probe);
    keys.filter_map(|(key, probe)| Some([key.as_slot()?, probe.as_slot()?]))
}

/// Returns the values of a slot in all rows of a table, unless they are too many.
fn keys_of(table: &HashTable, slot: Slot) -> Option<Vec<Value>> {
    let at = table.slots.iter().position(|it| *it == slot).filter(|_| table.len <= ROWS_MAX)?;
    table.column(at)
}

/// Returns the scans that fill a slot, each with its column. Leaving out their rows with some values only removes those values
/// from a plan's result.
fn origins(plan: &Plan, slot: Slot) -> Vec<(*const Scan, Expr)> {
    let mut found = Vec::new();
    visit_origins(plan, slot, &mut |scan, column| found.push((ptr::from_ref(scan), column)));
    found
}

fn visit_origins(plan: &Plan, slot: Slot, visit: &mut impl FnMut(&Scan, Expr)) {
    match plan {
        Plan::Scan(scan) if scan.takes_program() && scan.is_constant() && scan.offset == 0 => {
            scan.source.column(slot).into_iter().for_each(|it| visit(scan, it));
        }
        Plan::Unary(input, Operator::Filter(_)) | Plan::Join { left: input, .. } => {
            visit_origins(input, slot, visit);
        }
        Plan::Unary(input, Operator::Project(computed)) => {
            let source =
                computed.iter().find(|it| it.0 == slot).map_or(Some(slot), |it| it.1.as_slot());
            source.into_iter().for_each(|it| visit_origins(input, it, visit));
        }
        Plan::Unary(input, Operator::Distinct { slots, .. }) if slots.contains(&slot) => {
            visit_origins(input, slot, visit);
        }
        Plan::Unary(input, Operator::Group { keys, .. })
            if keys.iter().any(|it| it.as_slot() == Some(slot)) =>
        {
            visit_origins(input, slot, visit);
        }
        Plan::Set { operator: SetOperator::Union, left, right, .. } => {
            [left, right].into_iter().for_each(|side| visit_origins(side, slot, visit));
        }
        _ => {}
    }
}
