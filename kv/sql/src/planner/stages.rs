//! The operators of one `SELECT`: [`Stages`]. Its rows pass through these, as far as it has the clauses:
//!
//! ```text
//!  join and filter -> group -> having -> windows -> project -> distinct -> sort -> limit -> lock
//! ```
//!
//! Under a limit, the items of the select list that cost much or can fail come last.

mod input;
mod nested;

use std::sync::Arc;

use super::access::Wanted;
use super::cost::Estimator;
use super::join::Join;
use super::rollup::group_fields;
use super::{Environment, simplify};
use crate::datum::Value;
use crate::plan::{
    AggregateCall, Expr, Field, Operator, Plan, Query, RollupKey, Scan, Slot, SortKey, WindowCall,
    cannot_fail, has_subquery, slots_of,
};

pub(super) use self::input::sorted_input;
pub(super) use self::nested::treats_equal_values_alike;

/// A `SELECT` whose names are resolved.
pub(super) struct Stages {
    pub(super) join: Join,
    /// Volatile keys of groups, which the select list shows too.
    pub(super) early: Vec<(Slot, Expr)>,
    pub(super) is_grouped: bool,
    pub(super) group: Vec<Expr>,
    pub(super) rollup: Option<Vec<RollupKey>>,
    pub(super) aggregates: Vec<AggregateCall>,
    pub(super) having: Vec<Expr>,
    pub(super) windows: Vec<WindowCall>,
    pub(super) computed: Vec<(Slot, Expr)>,
    pub(super) outputs: Vec<Arc<Field>>,
    pub(super) is_distinct: bool,
    pub(super) order: Vec<SortKey>,
    pub(super) slice: Slice,
    /// The slots of the keys of the rows that it locks; `None` if it has no locking clause.
    pub(super) locked: Option<Vec<Slot>>,
    pub(super) skips_locked: bool,
}

/// `OFFSET` and `LIMIT`.
#[derive(Clone, Copy, Default)]
pub(super) struct Slice {
    pub(super) offset: usize,
    pub(super) count: Option<usize>,
}

impl Slice {
    /// Returns the number of rows that are needed.
    pub(super) fn end(self) -> Option<usize> {
        self.count.map(|count| count.saturating_add(self.offset))
    }

    /// Sorts rows, and takes the slice of them.
    pub(super) fn of(self, mut plan: Plan, keys: Vec<SortKey>, kept: Vec<Slot>) -> Plan {
        if !keys.is_empty() {
            plan = plan.then(Operator::Sort { keys, limit: self.end(), kept });
        }
        match self.count {
            Some(count) => plan.limit(self.offset, count),
            None => plan,
        }
    }
}

impl Stages {
    pub(super) fn plan(mut self, environment: &Environment<'_>) -> Query {
        let (kept, input) = (self.join.slots(), self.input(environment, Wanted::default()));
        self.above(environment, input, kept)
    }

    /// Adds all later stages to its [input](Stages::input), which fills the slots in `kept`.
    fn above(
        mut self,
        environment: &Environment<'_>,
        (plan, is_sorted): (Plan, bool),
        mut kept: Vec<Slot>,
    ) -> Query {
        let late = self.take_late_columns();
        let Stages { mut group, mut aggregates, windows, outputs, order, slice, .. } = self;
        let locking = if self.skips_locked { Operator::SkipLocked } else { Operator::Lock };
        // A row of the result may depend on many stored rows.
        let is_combined = self.is_grouped || !windows.is_empty() || self.is_distinct;
        let (mut plan, locked) = match self.locked {
            Some(locked) if is_combined => (plan.then(locking(locked)), Vec::new()),
            locked => (plan, locked.unwrap_or_default()),
        };
        if !self.early.is_empty() {
            kept.extend(self.early.iter().map(|it| it.0));
            plan = plan.then(Operator::Project(self.early));
        }
        if let Some(keys) = self.rollup {
            let fields = group_fields(&keys);
            kept.extend(slots_of(&fields));
            group = fields.into_iter().map(Expr::Field).collect();
            plan = plan.then(Operator::Rollup(keys));
        }
        if self.is_grouped {
            let results: Vec<Slot> = aggregates.iter().map(|it| it.result.slot).collect();
            plan.combine_early(&group, &mut aggregates, &|scan, keys| {
                !is_sorted && combines_early(environment, scan, keys)
            });
            let group = Operator::Group { keys: group, aggregates, kept: kept.clone(), is_sorted };
            plan = plan.then(group);
            kept.extend(results);
        }
        plan = windowed(plan.filter(self.having), windows, &mut kept);
        if !self.computed.is_empty() {
            plan = plan.then(Operator::Project(self.computed));
        }
        if self.is_distinct {
            // The order may read columns that are not shown.
            kept.retain(|slot| order.iter().any(|it| it.expr.slots().contains(slot)));
            kept.extend(slots_of(&outputs));
            let shown: Vec<_> = outputs.iter().cloned().map(Expr::Field).collect();
            plan.combine_early(&shown, &mut [], &|scan, keys| {
                combines_early(environment, scan, keys)
            });
            plan = plan.then(Operator::Distinct { slots: slots_of(&outputs), kept });
        }
        let mut kept = [slots_of(&outputs), locked.clone()].concat();
        kept.extend(late.iter().flat_map(|it| it.1.slots()));
        let plan = match self.skips_locked {
            _ if locked.is_empty() => slice.of(plan, order, kept),
            // A row that is skipped does not count towards the limit.
            true => slice.of(
                Slice::default().of(plan, order, kept).then(locking(locked)),
                Vec::new(),
                Vec::new(),
            ),
            false => slice.of(plan, order, kept).then(locking(locked)),
        };
        let plan = if late.is_empty() { plan } else { plan.then(Operator::Project(late)) };
        Query { plan, fields: outputs }
    }

    /// Whether it computes a constant string of bytes.
    pub(super) fn has_bytes(&self) -> bool {
        self.computed.iter().any(|it| matches!(it.1, Expr::Constant(Value::Bytes(_))))
    }

    /// Moves the parts of `HAVING` that drop whole groups by their keys to the join, where they can reach an index.
    fn check_having_early(&mut self) {
        if self.having.is_empty() || self.locked.is_some() || self.is_volatile() {
            return;
        }
        for condition in simplify::conjuncts(std::mem::take(&mut self.having)) {
            let is_early = self.commutes_with(&condition, &condition.slots());
            if is_early { &mut self.join.conditions } else { &mut self.having }.push(condition);
        }
    }

    pub(super) fn is_volatile(&self) -> bool {
        self.exprs().chain(&self.join.conditions).any(Expr::is_volatile)
    }

    /// Takes the items of the select list that only the rows within the limit need. An error in another row must not fail the
    /// query, unless MySQL would put that row into an intermediate table.
    fn take_late_columns(&mut self) -> Vec<(Slot, Expr)> {
        if self.slice.count.is_none() || self.is_distinct || self.is_volatile() {
            return Vec::new();
        }
        let read: Vec<Slot> = self.exprs().flat_map(Expr::slots).collect();
        let drops_rows = (self.slice.offset > 0 || !self.order.is_empty())
            && !self.is_grouped
            && self.windows.is_empty();
        let is_late = |(slot, expr): &mut (Slot, Expr)| {
            (has_subquery(expr) || drops_rows && !cannot_fail(expr)) && !read.contains(slot)
        };
        self.computed.extract_if(.., is_late).collect()
    }

    /// Returns the expressions of all stages after the join.
    fn exprs(&self) -> impl Iterator<Item = &Expr> {
        let aggregates = self.aggregates.iter().flat_map(AggregateCall::exprs);
        let calls = aggregates.chain(self.windows.iter().flat_map(WindowCall::exprs));
        let computed = self.early.iter().chain(&self.computed).map(|it| &it.1);
        let own = self.group.iter().chain(&self.having).chain(computed);
        own.chain(self.order.iter().map(|it| &it.expr)).chain(calls)
    }
}

/// Whether the stores should combine the rows of a scan before their joins. A lookup or a page has too few.
fn combines_early(environment: &Environment<'_>, scan: &Scan, keys: &[Expr]) -> bool {
    scan.is_constant()
        && scan.expected.is_none()
        && Estimator::of(environment, &scan.source).is_some_and(|it| it.combines_well(scan, keys))
}

/// Adds window functions to a plan, and their results to the slots that are `kept`.
fn windowed(mut plan: Plan, windows: Vec<WindowCall>, kept: &mut Vec<Slot>) -> Plan {
    for call in windows {
        let result = call.result.slot;
        plan = plan.then(Operator::Window { call: Box::new(call), kept: kept.clone() });
        kept.push(result);
    }
    plan
}
