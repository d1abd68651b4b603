//! The work that the stores begin for the operators above a scan: [`push`].
//!
//! The operators stay in the plan, and see fewer rows: [`expr::program`] says why that gives the same result.

use std::sync::Arc;

use expr::program::{self, Fold};

use super::{
    AggregateCall, Bounds, Expr, Field, Operator, Plan, Reduction, Scan, Slot, SortKey, TableRef,
    has_subquery,
};
use crate::datum::{Type, Value};

/// Maximum number of rows of a top-n in the stores.
pub(crate) const TOP_ROWS_MAX: usize = 4096;

/// Passes an operator that is put on top of a plan to the scan below, as far as possible.
pub(super) fn push(plan: &mut Plan, operator: &Operator) {
    match (operator, plan) {
        (Operator::Filter(conditions), Plan::Scan(scan)) => filter(scan, conditions),
        (Operator::Filter(conditions), Plan::Merge(scans)) => {
            scans.iter_mut().for_each(|it| filter(it, conditions))
        }
        (Operator::Sort { keys, limit: Some(count @ 1..=TOP_ROWS_MAX), .. }, plan) => {
            let (input, computed) = below_projection(plan);
            if let Some(scan) = whole_scan(input) {
                scan.pushed.reduction =
                    top(keys, computed).map(|keys| Reduction::Top(keys, *count));
            }
        }
        // With a limit, the first rows may be enough.
        (Operator::Distinct { slots, .. }, plan) => {
            let (input, computed) = below_projection(plan);
            if let Some(scan) = whole_scan(input).filter(|it| it.expected.is_none()) {
                let keys = slots.iter().map(|slot| source_of(*slot, &scan.source, computed));
                let keys = keys.collect::<Option<_>>();
                scan.pushed.reduction = keys.map(|keys| Reduction::Groups(keys, Vec::new()));
            }
        }
        // The stores cannot read the columns of an index entry, but they can count entries.
        (Operator::Group { keys, aggregates, .. }, Plan::Scan(scan))
            if scan.index.is_some() && !scan.is_point_get() && keys.is_empty() =>
        {
            let folds = aggregates.iter().map(|it| fold(it).filter(|it| it.1.slots().is_empty()));
            let folds = folds.collect::<Option<_>>();
            scan.pushed.reduction = folds.map(|folds| Reduction::Groups(Vec::new(), folds));
        }
        (Operator::Group { keys, aggregates, .. }, plan) => {
            let slots: Vec<Slot> = keys.iter().filter_map(Expr::as_slot).collect();
            if let Some(scan) = whole_scan(plan).filter(|_| keys.iter().all(is_pushable))
                && !scan.source.is_identified_by(&slots)
            {
                let folds = aggregates.iter().map(fold).collect::<Option<_>>();
                scan.pushed.reduction = match folds {
                    Some(folds) => Some(Reduction::Groups(keys.clone(), folds)),
                    None => distinct_arguments(aggregates)
                        .map(|it| Reduction::Groups([keys.clone(), it].concat(), Vec::new())),
                };
            }
        }
        _ => {}
    }
}

impl Scan {
    /// Whether it reads ranges of rows, to which a program applies.
    pub(crate) fn takes_program(&self) -> bool {
        self.index.is_none() && self.leap.is_none() && !self.is_point_get()
    }
}

fn filter(scan: &mut Scan, conditions: &[Expr]) {
    if scan.takes_program() {
        // A volatile condition is evaluated for each row that passes the ones before it.
        let stable = || conditions.iter().take_while(|it| !it.is_volatile());
        scan.pushed.conditions = stable().filter(|it| is_pushable(it)).cloned().collect();
        if !scan.bounds.iter().any(Bounds::has_subquery) {
            scan.pushed.pending = stable().filter(|it| has_subquery(it)).cloned().collect();
        }
        scan.pushed.is_partial = scan.pushed.conditions.len() < conditions.len();
    }
}

/// Returns the scan of a plan that produces exactly the rows that the stores select.
fn whole_scan(plan: &mut Plan) -> Option<&mut Scan> {
    let scan = match plan {
        Plan::Unary(input, Operator::Filter(_)) => &mut **input,
        plan => plan,
    };
    match scan {
        Plan::Scan(scan) if scan.takes_program() && !scan.pushed.is_partial => Some(scan),
        _ => None,
    }
}

/// Returns the input of a plan's last operator if that computes columns, and those columns.
fn below_projection(plan: &mut Plan) -> (&mut Plan, &[(Slot, Expr)]) {
    match plan {
        Plan::Unary(input, Operator::Project(computed)) => (input, computed),
        plan => (plan, &[]),
    }
}

/// Returns the expression over a table that fills a slot, if the stores can compute it.
fn source_of(slot: Slot, table: &TableRef, computed: &[(Slot, Expr)]) -> Option<Expr> {
    let column = || {
        let ty = table.table.columns.get(slot.checked_sub(table.first)?)?.ty.clone();
        Some(Expr::Field(Arc::new(Field { slot, ty, ..Field::default() })))
    };
    computed
        .iter()
        .find(|it| it.0 == slot)
        .map(|it| it.1.clone())
        .or_else(column)
        .filter(is_pushable)
}

/// Returns the arguments of aggregates that all ignore a row which repeats them.
fn distinct_arguments(calls: &[AggregateCall]) -> Option<Vec<Expr>> {
    let arguments = calls.iter().flat_map(|it| &it.arguments);
    let ignores_repeats = |it: &AggregateCall| it.is_distinct && it.order.is_empty();
    (calls.iter().all(ignores_repeats) && arguments.clone().all(is_pushable))
        .then(|| arguments.cloned().collect())
}

/// Returns sort keys that read the table instead of computed columns.
fn top(keys: &[SortKey], computed: &[(Slot, Expr)]) -> Option<Vec<SortKey>> {
    let mut inline =
        |leaf: &Expr| match computed.iter().find(|(slot, _)| leaf.as_slot() == Some(*slot)) {
            Some((_, expr)) => Some(expr.clone()),
            None => Some(leaf.clone()),
        };
    let key = |key: &SortKey| {
        let expr =
            key.expr.rewrite(&mut inline).filter(|it| is_pushable(it) && it.ty() != Type::Json)?;
        Some(SortKey { expr, ..*key })
    };
    keys.iter()
        .map(key)
        .collect::<Option<_>>()
        .filter(|_| !computed.iter().any(|it| it.1.is_volatile()))
}

fn fold(call: &AggregateCall) -> Option<(Fold, Expr)> {
    let [argument] = &call.arguments[..] else { return None };
    let fold = Fold::of(&call.function, &argument.ty())?;
    (!call.is_distinct && call.order.is_empty() && is_pushable(argument))
        .then(|| (fold, argument.clone()))
}

pub(crate) fn is_pushable(expr: &Expr) -> bool {
    let mut leaf = |leaf: &Expr| match leaf {
        Expr::Field(_) => Some(program::Expr::Field(Arc::new(0.into()))),
        Expr::Parameter(..) => Some(program::Expr::Constant(Value::Null)),
        _ => None,
    };
    expr.rewrite(&mut leaf).is_some_and(|it| program::can_run(&it, 1))
}
