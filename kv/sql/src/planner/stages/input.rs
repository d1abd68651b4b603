//! The rows that the later stages of a `SELECT` need from its join. Often a key leads to a few that are enough.

use std::cmp::Ordering;

use super::{Slice, Stages, treats_equal_values_alike};
use crate::function::aggregate::Aggregate;
use crate::plan::{AggregateCall, Expr, Operator, Plan, Scan, Slot, SortKey, slots_of};
use crate::planner::Environment;
use crate::planner::access::{Representatives, Wanted, share_of};
use crate::planner::cost::{COMBINED_GROUPS_MAX, Estimator};
use crate::planner::join::{First, Join, Relation};
use crate::planner::operand::call;
use crate::syntax::ast::SetOperator;

/// Maximum number of `MIN` and `MAX` of a query that are each read from a key.
const EXTREMES_MAX: usize = 16;

/// Maximum share of a table's rows that the server sorts, so that the stores need not read the others.
const TIES_SHARE_MAX: f64 = 0.125;

impl Stages {
    /// Plans the join, and clears the order if the result will have it anyway. Returns whether the rows of each group
    /// arrive together. `outer` has the limit of a query around it.
    pub(super) fn input(
        &mut self,
        environment: &Environment<'_>,
        outer: Wanted<'_>,
    ) -> (Plan, bool) {
        self.check_having_early();
        self.is_distinct = self.is_distinct && !self.shows_primary_key();
        let counts_repeats = self.counts_repeats();
        let (mut join, limit) = (std::mem::take(&mut self.join), self.slice.end().or(outer.limit));
        if !self.early.is_empty() {
            return (join.plan(environment, Wanted::default(), false).0, false);
        }
        if self.locked.is_none() {
            join.adapt(environment, self.read_slots(), counts_repeats);
            if let Some(plan) = self.leaping(environment, &join) {
                return (plan, false);
            }
        }
        if !self.is_grouped && self.windows.is_empty() {
            let is_certain = (self.slice.count.is_some() || outer.is_any_one)
                && self.having.is_empty()
                && !self.is_distinct
                && !self.skips_locked;
            let slice = Slice { count: self.slice.count.or(outer.limit), ..self.slice };
            return (sorted_input(environment, join, &mut self.order, slice, is_certain), false);
        }
        let of_rows = limit.and_then(|_| self.order_of_rows(&join));
        let may_sort = of_rows.is_some() && self.having.is_empty();
        if let Some((limit, order)) =
            limit.and_then(|it| Some((it, of_rows.or_else(|| self.order_of_groups())?)))
        {
            // A group ends when the next one begins.
            let wanted =
                Wanted { may_sort, ..Wanted::first(&order, Some(limit.saturating_add(1))) };
            let (plan, is_sorted) = join.plan(environment, wanted, false);
            if is_sorted {
                self.order.clear();
            }
            return (plan, is_sorted);
        }
        if let Some((order, rows)) = self.order_of_many_groups(environment, &join) {
            return join.plan(environment, Wanted::first(&order, Some(rows)), false);
        }
        let is_count = |it: &AggregateCall| it.function == Aggregate::Count;
        if self.is_grouped && self.group.is_empty() && self.aggregates.iter().all(is_count) {
            join.ignore_orders();
        }
        let is_single = self.group.is_empty() && !self.skips_locked;
        let ends = is_single.then(|| extreme_rows(environment, &join, &self.aggregates)).flatten();
        (ends.unwrap_or_else(|| join.plan(environment, Wanted::default(), false).0), false)
    }

    /// Whether it shows the primary key of its only table, so that no two rows are equal.
    fn shows_primary_key(&self) -> bool {
        let [Relation::Table(table)] = &self.join.relations[..] else { return false };
        !self.is_grouped
            && self.locked.is_none()
            && table.is_identified_by(&slots_of(&self.outputs))
    }

    /// Whether its result can change if a row of the join is repeated.
    fn counts_repeats(&self) -> bool {
        let is_visible = match self.is_grouped {
            true => self.aggregates.iter().any(AggregateCall::counts_repeats),
            false => !self.windows.is_empty() || !self.is_distinct && self.slice.end() != Some(1),
        };
        is_visible || self.is_volatile()
    }

    /// Returns the slots that the stages after the join read, each as often as they do.
    fn read_slots(&self) -> Vec<Slot> {
        self.exprs().flat_map(Expr::slots).chain(slots_of(&self.outputs)).collect()
    }

    /// Plans a loose scan of its one table, if that pays.
    fn leaping(&self, environment: &Environment<'_>, join: &Join) -> Option<Plan> {
        let [Relation::Table(table)] = &join.relations[..] else { return None };
        let wanted = self.representatives()?;
        let is_known = |it: &Slot| wanted.columns.contains(it) || wanted.extreme == Some(*it);
        let is_of_group = |it: &Expr| treats_equal_values_alike(it) && !it.is_volatile();
        if !self.read_slots().iter().filter(|it| table.columns().contains(it)).all(is_known)
            || !join.conditions.iter().all(is_of_group)
            || join.is_empty()
        {
            return None;
        }
        let scan = wanted.scan(environment, table, &join.conditions.iter().collect::<Vec<_>>())?;
        Some(Plan::Scan(scan).filter(join.conditions.clone()))
    }

    /// Returns the rows that give the same result as all rows, if it ignores repeated values.
    fn representatives(&self) -> Option<Representatives> {
        let mut wanted = Representatives {
            columns: as_slots(&self.group)?,
            extreme: None,
            needs_greatest: false,
        };
        if !self.is_grouped {
            let is_plain = self.computed.is_empty() && self.having.is_empty();
            wanted.columns = slots_of(&self.outputs);
            return (self.is_distinct && is_plain && self.windows.is_empty()).then_some(wanted);
        }
        for AggregateCall { function, arguments, is_distinct, .. } in &self.aggregates {
            match (function, &as_slots(arguments)?[..]) {
                (Aggregate::Extreme(end), [slot])
                    if wanted.extreme.is_none_or(|it| it == *slot) =>
                {
                    wanted.extreme = Some(*slot);
                    wanted.needs_greatest |= *end == Ordering::Greater;
                }
                (Aggregate::Count, slots) if *is_distinct => wanted.columns.extend(slots),
                _ => return None,
            }
        }
        (self.rollup.is_none() && !wanted.columns.is_empty()).then_some(wanted)
    }

    /// Returns the order of the result if each group is that of one row of a table, by whose columns it is sorted.
    fn order_of_rows(&self, join: &Join) -> Option<Vec<SortKey>> {
        let groups = as_slots(&self.group)?;
        let sorted = as_slots(self.order.iter().map(|it| &it.expr))?;
        let is_subject = |relation: &Relation| {
            let Relation::Table(source) = relation else { return false };
            source.is_identified_by(&groups)
                && groups.iter().chain(&sorted).all(|it| source.columns().contains(it))
        };
        let is_plain = self.rollup.is_none() && self.windows.is_empty() && !sorted.is_empty();
        (is_plain && join.relations.iter().any(is_subject)).then(|| self.order.clone())
    }

    /// Returns the order of its groups and the rows of its only table, if the groups are too many for the stores to combine
    /// their rows. An index with all needed columns then saves a hash table.
    fn order_of_many_groups(
        &self,
        environment: &Environment<'_>,
        join: &Join,
    ) -> Option<(Vec<SortKey>, usize)> {
        let [Relation::Table(table)] = &join.relations[..] else { return None };
        let columns = as_slots(&self.group)?
            .into_iter()
            .map(|slot| table.columns().position(|it| it == slot));
        let columns = columns.collect::<Option<Vec<usize>>>()?;
        let begins_index =
            table.table.indexes.iter().any(|it| it.columns.first() == columns.first());
        if !begins_index || self.rollup.is_some() || self.locked.is_some() {
            return None;
        }
        let estimator = Estimator::of(environment, table)?;
        let groups: f64 = columns.iter().map(|at| estimator.distinct(*at)).product();
        let rows =
            estimator.rows() * share_of(&estimator, table, &Vec::from_iter(&join.conditions));
        let order = self.group.iter().map(|it| SortKey { expr: it.clone(), is_descending: false });
        (groups.min(rows) > COMBINED_GROUPS_MAX)
            .then(|| (order.collect(), estimator.rows() as usize))
    }

    /// Returns an order of the input in which the first rows make the first groups of the result.
    fn order_of_groups(&self) -> Option<Vec<SortKey>> {
        let is_plain = self.rollup.is_none() && self.having.is_empty() && self.windows.is_empty();
        let slots = as_slots(&self.group)?;
        let is_key = |it: &SortKey| it.expr.as_slot().is_some_and(|slot| slots.contains(&slot));
        if !is_plain || slots.is_empty() || !self.order.iter().all(is_key) {
            return None;
        }
        let is_descending = self.order.last().is_some_and(|it| it.is_descending);
        let is_sorted =
            |key: &&Expr| self.order.iter().any(|it| it.expr.as_slot() == key.as_slot());
        let others = self.group.iter().filter(|it| !is_sorted(it));
        let others = others.map(|it| SortKey { expr: it.clone(), is_descending });
        Some(self.order.iter().cloned().chain(others).collect())
    }
}

/// Plans a join, and clears `order` if its rows are sorted already. `is_certain` says that no row after the limit is needed.
pub(in crate::planner) fn sorted_input(
    environment: &Environment<'_>,
    mut join: Join,
    order: &mut Vec<SortKey>,
    slice: Slice,
    is_certain: bool,
) -> Plan {
    let (limit, offset) = (slice.end(), if is_certain { slice.offset } else { 0 });
    let count = limit.filter(|_| is_certain);
    if let Some(count) = count {
        join.keep_first(environment, First { order, count, is_distinct: false });
    }
    let is_any_one = order.is_empty() && count == Some(1);
    let ties = count
        .filter(|it| *it > 0 && order.len() > 1)
        .and_then(|_| few_ties(environment, &mut join, &order[0]));
    let copy = ties.and_then(|(ties, _)| Some((join.copy(environment)?, ties)));
    // An index on the first column is better than a sort.
    let may_sort = !ties.is_some_and(|(_, is_indexed)| is_indexed);
    let (plan, is_ordered) =
        join.plan(environment, Wanted { order, limit, offset, is_any_one, may_sort }, false);
    if is_ordered {
        order.clear();
        return plan;
    }
    let first = |((join, ties), count)| first_rows(environment, join, &order[0], count, ties);
    copy.zip(count).and_then(first).unwrap_or(plan)
}

/// Returns the number of rows that may share a value of a sort key, and whether an index has its column. `None` if they are many,
/// or nothing is gained by reading in the order of that column.
fn few_ties(
    environment: &Environment<'_>,
    join: &mut Join,
    key: &SortKey,
) -> Option<(usize, bool)> {
    let is_costly = join.is_costly();
    let slot = key.expr.as_slot()?;
    let source = join.tables().into_iter().find(|it| it.columns().contains(&slot))?;
    let at = slot - source.first;
    let is_indexed = source.table.keys().any(|(_, columns, _)| columns.contains(&at));
    let estimator = (is_indexed || is_costly).then(|| Estimator::of(environment, source))??;
    // Nulls come first in an ascending order.
    let ties = estimator.ties(at, !key.is_descending);
    (ties <= TIES_SHARE_MAX * estimator.rows()).then_some((ties as usize, is_indexed))
}

/// Plans the rows that can be among the first ones of an order, if a key or a sort gives only its first column.
fn first_rows(
    environment: &Environment<'_>,
    join: Join,
    first: &SortKey,
    count: usize,
    ties: usize,
) -> Option<Plan> {
    let (slot, limit) = (first.expr.as_slot()?, Some(count.saturating_add(ties + 1)));
    let wanted = Wanted { may_sort: true, ..Wanted::first(std::slice::from_ref(first), limit) };
    let (plan, is_ordered) = join.plan(environment, wanted, false);
    // Where a condition fixes the column, all rows tie, and the stores had better sort them.
    let is_fixed = |scan: &Scan| {
        let mut bounds = scan.boundable_columns().zip(&scan.bounds);
        bounds.any(|(at, bounds)| scan.source.first + at == slot && bounds.singles() == Some(1))
    };
    (is_ordered && !plan.first_scan().is_none_or(is_fixed))
        .then(|| plan.then(Operator::LimitWithTies { count, slot }))
}

/// Plans the input of aggregates that are all `MIN` and `MAX` of keys, which need only one row each.
fn extreme_rows(
    environment: &Environment<'_>,
    join: &Join,
    calls: &[AggregateCall],
) -> Option<Plan> {
    let both = |left, right| Plan::Set {
        operator: SetOperator::Union,
        left: Box::new(left),
        right: Box::new(right),
        slots: Vec::new(),
    };
    let ends = calls.iter().map(|it| extreme_row(environment, join, it));
    let ends = (calls.len() <= EXTREMES_MAX).then(|| ends.collect::<Option<Vec<_>>>())??;
    ends.into_iter().reduce(both)
}

/// Plans the row that has the result of `MIN` or `MAX`, if a key leads to it.
fn extreme_row(
    environment: &Environment<'_>,
    join: &Join,
    aggregate: &AggregateCall,
) -> Option<Plan> {
    let (Aggregate::Extreme(wanted), [column @ Expr::Field(_)], Some(mut join)) =
        (&aggregate.function, &aggregate.arguments[..], join.copy(environment))
    else {
        return None;
    };
    join.conditions.push(call("not", vec![call("isnull", vec![column.clone()]).ok()?]).ok()?);
    let order = [SortKey { expr: column.clone(), is_descending: *wanted == Ordering::Greater }];
    let (plan, is_ordered) = join.plan(environment, Wanted::first(&order, Some(1)), false);
    is_ordered.then(|| plan.then(Operator::Limit { offset: 0, count: 1 }))
}

/// Returns the slots of some expressions, if all of them are plain columns.
fn as_slots<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> Option<Vec<Slot>> {
    exprs.into_iter().map(Expr::as_slot).collect()
}
