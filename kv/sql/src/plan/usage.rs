//! The slots that a statement reads, and the effects of its plans. The other columns of a query's tables are neither sent
//! nor decoded.

use std::collections::HashSet;
use std::ptr;
use std::sync::Arc;

use super::{
    Bounds, Expr, Field, Lookup, Operator, Plan, Query, Scan, Slot, Statement, Subquery, Target,
    Test,
};

struct Usage {
    is_read: Vec<bool>,
    /// `Some` if it collects the columns that are read, instead of marking their slots.
    columns: Option<Vec<Arc<Field>>>,
    /// Copies of an expression share their subqueries.
    visited: HashSet<*const Subquery>,
    /// Whether it has met a volatile call or an operator that locks, and a scan that locks.
    has_effects: bool,
    has_locking_scan: bool,
}

impl Plan {
    /// Whether nothing shows if it produces more rows than its consumer takes. The statement has this many slots.
    pub(crate) fn may_run_ahead(&self, slots: usize) -> bool {
        let mut usage = Usage::new(slots);
        usage.plan(self);
        // Without a limit, the consumer takes all rows.
        !(usage.has_effects || usage.has_locking_scan && self.expected().is_some())
    }

    /// Returns the columns that its expressions read, including those of an outer row; `None` if it has effects.
    pub(super) fn read_columns(&self) -> Option<impl Iterator<Item = Expr> + use<>> {
        let mut usage = Usage { columns: Some(Vec::new()), ..Usage::new(0) };
        usage.plan(self);
        let mut columns = usage.columns.filter(|_| !usage.has_effects)?;
        columns.sort_by_key(|it| it.slot);
        columns.dedup_by_key(|it| it.slot);
        Some(columns.into_iter().map(Expr::Field))
    }

    /// Returns at least the slots in which it passes its rows on.
    pub(crate) fn filled_slots(&self) -> Vec<Slot> {
        let (mut filled, mut plans) = (Vec::new(), vec![self]);
        let of_scan = |it: &Scan| it.source.first..=it.source.key_slot();
        while let Some(plan) = plans.pop() {
            match plan {
                Plan::Unary(_, Operator::Hash(hash)) => {
                    filled.extend(&hash.kept);
                    continue;
                }
                Plan::Values { slots, .. }
                | Plan::File { slots, .. }
                | Plan::Shared { slots, .. }
                | Plan::Set { slots, .. }
                | Plan::Recursive { slots, .. } => filled.extend(slots),
                Plan::Scan(scan) => filled.extend(of_scan(scan)),
                Plan::Merge(scans) => filled.extend(scans.iter().flat_map(of_scan)),
                Plan::Join { .. } => {}
                Plan::Unary(_, operator) => filled.extend(operator.written_slots()),
            }
            plans.extend(plan.inputs());
        }
        filled.sort_unstable();
        filled.dedup();
        filled
    }
}

impl Operator {
    /// Returns the slots to which it gives other values than its input has.
    fn written_slots(&self) -> Vec<Slot> {
        match self {
            Operator::Project(columns) => columns.iter().map(|it| it.0).collect(),
            Operator::OrNulls(slots) => slots.clone(),
            Operator::Group { aggregates, kept, .. } => {
                aggregates.iter().map(|it| it.result.slot).chain(kept.iter().copied()).collect()
            }
            Operator::Window { call, .. } => vec![call.result.slot],
            Operator::Rollup(keys) => {
                keys.iter().flat_map(|it| [it.value.slot, it.is_total.slot]).collect()
            }
            Operator::Filter(_)
            | Operator::Hash(_)
            | Operator::Distinct { .. }
            | Operator::Sort { .. }
            | Operator::Limit { .. }
            | Operator::LimitWithTies { .. }
            | Operator::Continue { .. }
            | Operator::CountAndLimit { .. }
            | Operator::CountApart { .. }
            | Operator::Lock(_)
            | Operator::SkipLocked(_) => Vec::new(),
        }
    }
}

impl Statement {
    /// Returns for each slot whether its value matters. The rows that are updated or deleted do not count.
    pub(crate) fn read_slots(&self, slots: usize) -> Vec<bool> {
        let mut usage = Usage::new(slots);
        match self {
            Statement::Query(query) => usage.query(query),
            Statement::Insert(insert) => {
                usage.plan(&insert.rows);
                usage.target(&insert.target);
                usage.slots(&insert.carried);
                usage.is_read[insert.new.columns()].fill(true);
            }
            Statement::Update { rows, targets } => {
                usage.plan(&rows.plan);
                targets.iter().for_each(|it| usage.target(it));
            }
            Statement::Delete { rows, .. } => usage.plan(&rows.plan),
        }
        usage.is_read
    }
}

impl Lookup<'_> {
    /// Returns for each of a number of slots whether its keys may depend on that.
    pub(crate) fn read_slots(&self, slots: usize) -> Vec<bool> {
        let mut usage = Usage::new(slots);
        self.lefts.iter().for_each(|it| usage.plan(it));
        usage.scan(self.scan);
        usage.is_read
    }
}

/// Whether evaluating some expressions may lock, or show in another way. The statement has this many slots.
pub(crate) fn have_effects(exprs: &[Expr], slots: usize) -> bool {
    let mut usage = Usage::new(slots);
    usage.exprs(exprs);
    usage.has_effects || usage.has_locking_scan
}

impl Usage {
    fn new(slots: usize) -> Usage {
        let (is_read, visited) = (vec![false; slots], HashSet::new());
        Usage { is_read, columns: None, visited, has_effects: false, has_locking_scan: false }
    }

    fn target(&mut self, target: &Target) {
        self.exprs(target.assignments.iter().map(|it| &it.1));
    }

    fn query(&mut self, query: &Query) {
        query.fields.iter().for_each(|it| self.column(it));
        self.plan(&query.plan);
    }

    fn plan(&mut self, plan: &Plan) {
        match plan {
            Plan::Values { rows, slots: _ } => self.exprs(rows.iter().flatten()),
            Plan::File { defaults, .. } => self.exprs(defaults),
            Plan::Shared { rows, .. } => self.subquery(rows),
            Plan::Scan(scan) => self.scan(scan),
            Plan::Merge(scans) => {
                for scan in scans {
                    self.slots(&[scan.source.key_slot()]);
                    self.scan(scan);
                }
            }
            Plan::Join { left, right } => [left, right].into_iter().for_each(|it| self.plan(it)),
            Plan::Set { operator: _, left, right, slots } => {
                self.slots(slots);
                [left, right].into_iter().for_each(|it| self.plan(it));
            }
            Plan::Recursive { anchor, step, derived, slots, is_distinct: _ } => {
                self.slots(slots);
                self.exprs(derived);
                [anchor, step].into_iter().for_each(|it| self.plan(it));
            }
            Plan::Unary(input, operator) => {
                self.operator(operator);
                self.plan(input);
            }
        }
    }

    /// Slots that an operator only keeps for later ones do not count.
    fn operator(&mut self, operator: &Operator) {
        self.exprs(operator.exprs());
        match operator {
            Operator::Distinct { slots, .. } => self.slots(slots),
            Operator::Lock(slots) | Operator::SkipLocked(slots) => {
                self.has_effects = true;
                self.slots(slots);
            }
            Operator::LimitWithTies { slot, .. } => self.slots(&[*slot]),
            Operator::Continue { all, .. } => self.plan(all),
            Operator::Hash(hash) => {
                self.exprs(&hash.probe);
                hash.lookup.iter().for_each(|it| self.plan(it));
            }
            Operator::Filter(_)
            | Operator::Project(_)
            | Operator::OrNulls(_)
            | Operator::Group { .. }
            | Operator::Window { .. }
            | Operator::Sort { .. }
            | Operator::Limit { .. }
            | Operator::CountAndLimit { .. }
            | Operator::CountApart { .. }
            | Operator::Rollup(_) => {}
        }
    }

    fn scan(&mut self, scan: &Scan) {
        self.has_locking_scan |= scan.source.is_locking;
        scan.bounds.iter().chain(scan.branches.iter().flatten()).for_each(|it| self.bounds(it));
    }

    fn bounds(&mut self, bounds: &Bounds) {
        match bounds {
            Bounds::Null | Bounds::Prefix(_) | Bounds::Except(_) => {}
            Bounds::Compare(_, value) => self.exprs([value]),
            Bounds::Among(subquery, _) => self.subquery(subquery),
            Bounds::All(parts) | Bounds::Any(parts) => parts.iter().for_each(|it| self.bounds(it)),
        }
    }

    fn exprs<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) {
        for expr in exprs {
            self.has_effects |= expr.is_volatile();
            expr.walk(&mut |part| match part {
                Expr::Field(field) => self.column(field),
                Expr::Subquery(subquery, _) => self.subquery(subquery),
                _ => {}
            });
        }
    }

    fn subquery(&mut self, subquery: &Subquery) {
        if self.visited.insert(ptr::from_ref(subquery)) {
            match subquery.test {
                Test::Exists => self.plan(&subquery.query.plan),
                _ => self.query(&subquery.query),
            }
            if let Some(probes) = &subquery.probes {
                [&probes.equal].into_iter().chain(&probes.null).for_each(|it| self.subquery(it));
            }
        }
    }

    fn column(&mut self, field: &Arc<Field>) {
        match &mut self.columns {
            Some(columns) => columns.push(field.clone()),
            None => self.is_read[field.slot] = true,
        }
    }

    fn slots(&mut self, slots: &[Slot]) {
        if self.columns.is_none() {
            slots.iter().for_each(|slot| self.is_read[*slot] = true);
        }
    }
}
