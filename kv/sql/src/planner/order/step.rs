//! The cost of joining one more relation, and the rows that it adds: [`Step`].

use std::collections::BTreeMap;

use super::member::{Member, Set, Source};
use crate::catalog::Table;
use crate::plan::{Estimate, Expr, Scan, TableRef};
use crate::planner::Environment;
use crate::planner::access::{self, Wanted};
use crate::planner::alternatives::equated;
use crate::planner::cost::{
    COMPARED_ROW, Estimator, FETCHED_ROW, HASHED_ROW, RETURNED_ROW, distinct_values,
};
use crate::syntax::ast::Comparison;

/// The number of rows that a derived table is assumed to have without an estimate.
const DERIVED_ROWS: f64 = 100.0;

/// The cost of a derived table for the key of one row.
const DERIVED_LOOKUP: f64 = 40.0;

/// The expected number of rows up to which a runtime filter is counted on.
const FILTERING_ROWS_MAX: f64 = 2000.0;

/// A condition, and the relations that it reads.
type Condition<'a> = &'a (Set, Expr);

/// The join of a relation to any number of rows.
#[derive(Clone, Copy)]
pub(super) struct Step {
    method: Cost,
    /// The cost with the hash table to which the executor changes once the lookups have cost as much.
    fallback: Option<Cost>,
    /// The cost after so few rows that their keys filter the scan.
    filtered: Option<Cost>,
    /// The rows that each row so far finds.
    pub(super) fanout: f64,
    /// The rows that would enter a hash table.
    pub(super) rows: f64,
}

/// A cost that grows with the rows so far.
#[derive(Clone, Copy)]
struct Cost {
    fixed: f64,
    each: f64,
}

impl Cost {
    fn linear(of: impl Fn(f64) -> f64) -> Cost {
        let fixed = of(0.0);
        Cost { fixed, each: of(1.0) - fixed }
    }

    fn of(self, rows: f64) -> f64 {
        self.fixed + self.each * rows
    }
}

impl Step {
    /// Estimates a member under the conditions that can be checked once it is joined.
    pub(super) fn new(
        environment: &Environment<'_>,
        (own, source): &Member<'_>,
        usable: &[Condition<'_>],
        is_first: bool,
    ) -> Step {
        let has_key = usable
            .iter()
            .any(|(set, it)| set != own && matches!(it, Expr::Compare(Comparison::Eq, _)));
        // It is read once, and its rows are matched with each one so far.
        let once = |cost: f64, rows: f64| Cost {
            fixed: cost + if is_first { 0.0 } else { rows * (RETURNED_ROW + HASHED_ROW) },
            each: COMPARED_ROW * if has_key { 1.0 } else { rows },
        };
        let Some((table, estimator)) =
            source.table().and_then(|it| Some((it, Estimator::of(environment, it)?)))
        else {
            let known = if let Source::Derived(known) = *source { known } else { None };
            let Estimate { rows, cost } =
                known.unwrap_or(Estimate { rows: DERIVED_ROWS, cost: 0.0 });
            let whole = once(cost, rows);
            let fanout = if has_key { partners(environment, rows, usable) } else { rows };
            let (method, fallback) = match has_key && known.is_some() {
                true => (
                    Cost { fixed: 0.0, each: DERIVED_LOOKUP + FETCHED_ROW * (fanout - 1.0) },
                    Some(whole),
                ),
                false => (whole, None),
            };
            return Step { method, fallback, filtered: None, fanout, rows };
        };
        let local: Vec<&Expr> = usable.iter().filter(|it| it.0 == *own).map(|it| &it.1).collect();
        let all: Vec<&Expr> = usable.iter().map(|it| &it.1).collect();
        let rows = |conditions| estimator.rows() * access::share_of(&estimator, table, conditions);
        let (scan, _) = access::choose(environment, table, &all, Wanted::default());
        // A condition that also reads other relations may narrow a scan that runs once.
        let scanned = scan.is_constant().then(|| estimator.rows_read(&scan, || 1.0));
        let own_rows = rows(&local).min(scanned.unwrap_or(f64::MAX));
        let is_index_only = access::index_only(environment, &scan, &all).is_some();
        // With a key for a hash table, no merge makes lookups.
        let merged = (!has_key).then(|| access::merged(environment, &scan, &all, false));
        let method = match merged.flatten().filter(|it| !it.iter().all(Scan::is_constant)) {
            Some(scans) => Cost::linear(|runs| access::cost_of_merges(&estimator, &scans, runs)),
            None if scan.is_constant() => {
                once(estimator.cost(&scan, is_index_only, || 1.0), own_rows)
            }
            None => Cost::linear(|runs| estimator.cost_of_lookups(&scan, is_index_only, runs)),
        };
        let fallback = (has_key && !scan.is_constant()).then(|| {
            let whole = once(estimator.cost(&Scan::full(table, None), false, || 1.0), own_rows);
            Cost { fixed: 2.0 * whole.fixed, ..whole }
        });
        let fanout = rows(&all) * dependence(&estimator, table, usable);
        let filtered = (!is_first
            && scan.is_constant()
            && scan.takes_program()
            && all.iter().any(|it| equated(it).is_some()))
        .then(|| Cost {
            fixed: estimator.cost(&scan, false, || 1.0),
            each: HASHED_ROW * (1.0 + fanout),
        });
        Step { method, fallback, filtered, fanout, rows: own_rows }
    }

    /// Returns its cost after a number of rows.
    pub(super) fn cost(&self, rows: f64) -> f64 {
        let others =
            self.fallback.into_iter().chain(self.filtered.filter(|_| rows <= FILTERING_ROWS_MAX));
        others.fold(self.method.of(rows), |least, it| least.min(it.of(rows)))
    }
}

/// Returns the rows of a derived table that one row finds by some equalities: one, unless it has more rows than their columns
/// have values.
fn partners(environment: &Environment<'_>, rows: f64, usable: &[Condition<'_>]) -> f64 {
    let values = |(_, condition): &Condition<'_>| match condition {
        Expr::Compare(Comparison::Eq, pair) => pair
            .iter()
            .filter_map(|it| distinct_values(environment, it))
            .reduce(f64::max)
            .unwrap_or(rows),
        _ => 1.0,
    };
    (rows / usable.iter().map(values).product::<f64>().max(1.0)).max(1.0)
}

/// Equalities between the columns of a table and those of one other.
struct Link<'a> {
    other: &'a Table,
    conditions: Vec<&'a Expr>,
    /// The positions of the columns, in this table and in the other.
    columns: [Vec<usize>; 2],
}

/// Returns the factor by which joins on several columns find more rows than if the columns were independent. Together they
/// have no more values than their table has rows, and a reference to a primary key finds its row.
fn dependence(estimator: &Estimator<'_>, source: &TableRef, usable: &[Condition<'_>]) -> f64 {
    let mut links: BTreeMap<(Set, u64), Link<'_>> = BTreeMap::new();
    for (set, condition) in usable {
        if let Expr::Compare(Comparison::Eq, pair) = condition
            && let [Expr::Field(a), Expr::Field(b)] = &**pair
            && let [own, foreign] = if source.columns().contains(&a.slot) { [a, b] } else { [b, a] }
            && source.columns().contains(&own.slot)
            && let Some((other, at)) = foreign.origin.as_ref().filter(|_| set.count_ones() == 2)
        {
            let empty = Link { other, conditions: Vec::new(), columns: Default::default() };
            let link = links.entry((*set, other.id)).or_insert(empty);
            link.conditions.push(condition);
            link.columns[0].push(own.slot - source.first);
            link.columns[1].push(*at);
        }
    }
    let factor = |Link { other, conditions, columns }: &Link<'_>| {
        let rows = [
            estimator.rows(),
            estimator.environment().statistics.get(&other.id)?.rows.max(1) as f64,
        ];
        let is_key = |table: &Table, columns: &[usize]| {
            !table.primary_key.is_empty() && table.primary_key.iter().all(|it| columns.contains(it))
        };
        let values = match (is_key(&source.table, &columns[0]), is_key(other, &columns[1])) {
            (true, false) => rows[0],
            (false, true) => rows[1],
            _ => rows[0].max(rows[1]),
        };
        Some((1.0 / (values * access::share_of(estimator, source, conditions))).max(1.0))
    };
    links.values().filter(|it| it.conditions.len() > 1).filter_map(factor).product()
}
