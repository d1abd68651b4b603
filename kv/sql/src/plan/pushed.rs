//! The work that the stores begin for the operators above a scan: [`push`].
//!
//! The operators stay in the plan, and see fewer rows: [`expr::program`] says why that gives the same result.

use std::sync::Arc;

use expr::program::{self, Fold};

use super::{
    AggregateCall, Bounds, Expr, Operator, Plan, Reduction, Scan, Slot, SortKey, TableRef, Test,
    has_subquery,
};
use crate::datum::{Type, Value};
use crate::syntax::ast::{Comparison, SetOperator};

/// Maximum number of rows of a top-n in the stores.
pub(crate) const TOP_ROWS_MAX: usize = 4096;

/// Tells whether it pays to combine the rows of a scan by some keys.
pub(super) type IsWorth<'a> = &'a dyn Fn(&Scan, &[Expr]) -> bool;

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
        (Operator::Group { keys, aggregates, .. }, plan) => {
            if let Some(folds) = aggregates.iter().map(fold).collect::<Option<Vec<_>>>() {
                group(plan, keys, &folds, &|_, _| true);
            } else if let Some(arguments) = distinct_arguments(aggregates) {
                group(plan, &[keys.clone(), arguments].concat(), &[], &|_, _| true);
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
        let later = scan.pushed.pending.iter().filter(|it| becomes_pushable(it)).count();
        scan.pushed.is_partial = scan.pushed.conditions.len() + later < conditions.len();
    }
}

/// Whether the stores can combine the rows of a scan by the keys of its groups alone, or by those and distinct arguments.
pub(super) fn can_form(calls: &[AggregateCall]) -> bool {
    calls.iter().all(|it| fold(it).is_some()) || distinct_arguments(calls).is_some()
}

/// Whether the stores can check a condition once its subqueries have run, unless those have too many rows.
fn becomes_pushable(condition: &Expr) -> bool {
    let mut resolve = |leaf: &Expr| match leaf {
        Expr::Subquery(subquery, row) => {
            let is_listed =
                matches!((subquery.test, &row[..]), (Test::Any(Comparison::Eq), [Expr::Field(_)]));
            (subquery.outer.is_empty() && (row.is_empty() || is_listed))
                .then_some(Expr::Constant(Value::Null))
        }
        other => Some(other.clone()),
    };
    condition.rewrite(&mut resolve).is_some_and(|it| is_pushable(&it))
}

/// Lets the stores form the groups of each scan whose rows reach the end of a plan one by one. Returns whether there is any.
pub(super) fn group(
    plan: &mut Plan,
    keys: &[Expr],
    folds: &[(Fold, Expr)],
    is_worth: IsWorth<'_>,
) -> bool {
    let scan = match plan {
        Plan::Set { operator: SetOperator::Union, left, right, .. } => {
            return [left, right].map(|side| group(side, keys, folds, is_worth)).contains(&true);
        }
        // It runs only for the first row of each group, so it must have no effects.
        Plan::Unary(input, Operator::Project(computed))
            if computed.iter().all(|it| is_pushable(&it.1)) =>
        {
            let keys = keys.iter().map(|it| inlined(it, computed)).collect::<Option<Vec<_>>>();
            let folds = folds.iter().map(|(fold, it)| Some((*fold, inlined(it, computed)?)));
            return keys
                .zip(folds.collect::<Option<Vec<_>>>())
                .is_some_and(|(keys, folds)| group(input, &keys, &folds, is_worth));
        }
        // The stores cannot read the columns of an index entry, but they can count entries.
        Plan::Scan(scan) if scan.index.is_some() => {
            let only_counts = keys.is_empty() && folds.iter().all(|it| it.1.slots().is_empty());
            (only_counts && !scan.is_point_get()).then_some(scan)
        }
        plan => {
            let slots: Vec<Slot> = keys.iter().filter_map(Expr::as_slot).collect();
            whole_scan(plan)
                .filter(|it| keys.iter().all(is_pushable) && !it.source.is_identified_by(&slots))
        }
    };
    let Some(scan) = scan.filter(|it| is_worth(it, keys)) else { return false };
    scan.pushed.reduction = Some(Reduction::Groups(keys.to_vec(), folds.to_vec()));
    true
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
    computed
        .iter()
        .find(|it| it.0 == slot)
        .map(|it| it.1.clone())
        .or_else(|| table.column(slot))
        .filter(is_pushable)
}

/// Returns the arguments of aggregates that all ignore a row which repeats them.
fn distinct_arguments(calls: &[AggregateCall]) -> Option<Vec<Expr>> {
    let arguments = calls.iter().flat_map(|it| &it.arguments);
    let ignores_repeats = |it: &AggregateCall| it.is_distinct && it.order.is_empty();
    (calls.iter().all(ignores_repeats) && arguments.clone().all(is_pushable))
        .then(|| arguments.cloned().collect())
}

/// Returns an expression that reads the input of a projection instead of its columns, if the stores can compute it.
fn inlined(expr: &Expr, computed: &[(Slot, Expr)]) -> Option<Expr> {
    expr.rewrite(&mut |leaf| Some(source_in(computed, leaf).clone())).filter(is_pushable)
}

/// Returns the expression by which a projection fills a column, or else the column.
pub(super) fn source_in<'e>(computed: &'e [(Slot, Expr)], column: &'e Expr) -> &'e Expr {
    computed.iter().find(|(slot, _)| column.as_slot() == Some(*slot)).map_or(column, |it| &it.1)
}

/// Returns sort keys that read the table instead of computed columns.
fn top(keys: &[SortKey], computed: &[(Slot, Expr)]) -> Option<Vec<SortKey>> {
    let key = |key: &SortKey| {
        let expr = inlined(&key.expr, computed).filter(|it| it.ty() != Type::Json)?;
        Some(SortKey { expr, ..*key })
    };
    keys.iter()
        .map(key)
        .collect::<Option<_>>()
        .filter(|_| !computed.iter().any(|it| it.1.is_volatile()))
}

pub(super) fn fold(call: &AggregateCall) -> Option<(Fold, Expr)> {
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
