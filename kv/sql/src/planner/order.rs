//! The cheapest order of an inner join whose tables all have statistics.
//!
//! Each relation is tried as the first one, and the others follow greedily: always the one that costs least, with the
//! rows that it adds. Under a limit, a first table that has the wanted order is read only in part.

use super::Environment;
use super::access::{self, Wanted};
use super::cost::{COMPARED_ROW, Estimator, OUTER_ROWS, RETURNED_ROW, SCANNED_ROW};
use crate::plan::{Estimate, Expr, Scan, TableRef};
use crate::syntax::ast::Comparison;

/// A set of relations of a join, by their positions.
pub(super) type Set = u128;

/// The row of an outer query, which is joined before all relations. A join that needs this bit for a relation has none.
pub(super) const OUTER: Set = 1 << (Set::BITS - 1);

/// Maximum number of relations that are ordered by cost.
const RELATIONS_MAX: usize = 12;

/// The factor by which a limit is assumed to need more rows than if the matching ones were spread evenly.
const UNEVENNESS: f64 = 2.0;

/// The number of rows that a derived table is assumed to have without an estimate.
const DERIVED_ROWS: f64 = 100.0;

/// The cost of a derived table for the key of one row.
const DERIVED_LOOKUP: f64 = 40.0;

/// A relation as the single member of a set.
pub(super) type Member<'a> = (Set, Source<'a>);

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Table(&'a TableRef),
    Derived(Option<Estimate>),
}

impl<'a> Source<'a> {
    fn table(self) -> Option<&'a TableRef> {
        if let Source::Table(table) = self { Some(table) } else { None }
    }
}

/// The first relations of a join.
#[derive(Clone)]
struct Prefix {
    order: Vec<Set>,
    rows: f64,
    cost: f64,
}

/// Returns the members in the cheapest order that was found; `None` if the rules have to decide.
pub(super) fn cheapest(
    environment: &Environment<'_>,
    members: &[Member<'_>],
    conditions: &[(Set, Expr)],
    wanted: Wanted<'_>,
) -> Option<Vec<Set>> {
    (members.len() > 1).then(|| best(environment, members, conditions, wanted))?.map(|it| it.order)
}

/// Estimates the members in that order.
pub(super) fn estimate(
    environment: &Environment<'_>,
    members: &[Member<'_>],
    conditions: &[(Set, Expr)],
) -> Option<Estimate> {
    if members.iter().any(|it| matches!(it.1, Source::Derived(None))) {
        return None;
    }
    let Prefix { rows, cost, .. } = best(environment, members, conditions, Wanted::default())?;
    Some(Estimate { rows, cost })
}

fn best(
    environment: &Environment<'_>,
    members: &[Member<'_>],
    conditions: &[(Set, Expr)],
    wanted: Wanted<'_>,
) -> Option<Prefix> {
    if members.len() > RELATIONS_MAX || members.iter().any(|it| it.0 == OUTER) {
        return None;
    }
    // Statistics are requested for all tables, also if the first has none.
    let tables = members.iter().filter_map(|it| it.1.table());
    if tables.filter(|it| Estimator::of(environment, it).is_none()).count() > 0 {
        return None;
    }
    let by_cost = |a: &Prefix, b: &Prefix| a.cost.total_cmp(&b.cost);
    let complete = |mut prefix: Prefix| {
        loop {
            let others = members.iter().filter(|it| !prefix.order.contains(&it.0));
            match others.map(|it| prefix.then(environment, it, conditions)).min_by(by_cost) {
                Some(longer) => prefix = longer,
                None => return prefix,
            }
        }
    };
    let runs = if conditions.iter().any(|it| it.0 & OUTER != 0) { OUTER_ROWS } else { 1.0 };
    let beginning_with = |first: &Member<'_>| {
        let after = |rows| {
            Prefix { order: vec![OUTER], rows, cost: 0.0 }.then(environment, first, conditions)
        };
        // Unless the first relation reads the outer row, each run reads it anew.
        let start = match conditions.iter().any(|it| it.0 == first.0 | OUTER) {
            true => after(runs),
            false => after(1.0).times(runs),
        };
        let (rows, whole) = (start.rows, complete(start));
        let part = Prefix::limited(environment, first, conditions, wanted, whole.rows / rows);
        part.map(|it| complete(it.times(runs))).filter(|it| it.cost < whole.cost).unwrap_or(whole)
    };
    let mut best = members.iter().map(beginning_with).min_by(by_cost)?;
    best.order.remove(0);
    Some(best.times(1.0 / runs))
}

impl Prefix {
    fn times(self, runs: f64) -> Prefix {
        Prefix { rows: self.rows * runs, cost: self.cost * runs, ..self }
    }

    /// Returns the part of a first table that a limit needs, if a key gives the wanted order. Each of its rows is expected
    /// to yield `fanout` rows of the join.
    fn limited(
        environment: &Environment<'_>,
        (own, source): &Member<'_>,
        conditions: &[(Set, Expr)],
        wanted: Wanted<'_>,
        fanout: f64,
    ) -> Option<Prefix> {
        let (limit, table) =
            wanted.limit.filter(|_| !wanted.order.is_empty()).zip(source.table())?;
        let local: Vec<&Expr> =
            conditions.iter().filter(|it| it.0 & !OUTER == *own).map(|it| &it.1).collect();
        let (scan, true) = access::choose(environment, table, &local, wanted) else { return None };
        let estimator = Estimator::of(environment, table)?;
        let (share, fanout) = (access::share_of(&estimator, table, &local), fanout / UNEVENNESS);
        let rows = (limit as f64 / fanout).clamp(1.0, (estimator.rows() * share).max(1.0));
        let is_index_only = access::index_only(environment, &scan, &local).is_some();
        let cost = estimator.cost(&scan, is_index_only, || share * fanout) + RETURNED_ROW * rows;
        Some(Prefix { order: vec![OUTER, *own], rows, cost })
    }

    fn then(
        &self,
        environment: &Environment<'_>,
        (own, source): &Member<'_>,
        conditions: &[(Set, Expr)],
    ) -> Prefix {
        let joined = self.order.iter().fold(*own, |set, it| set | it);
        let usable = conditions.iter().filter(|(set, _)| set & own != 0 && set & !joined == 0);
        let (local, all): (Vec<_>, Vec<_>) = (
            usable.clone().filter(|it| it.0 == *own).map(|it| &it.1).collect(),
            usable.clone().map(|it| &it.1).collect(),
        );
        let has_key = usable
            .into_iter()
            .any(|(set, it)| set != own && matches!(it, Expr::Compare(Comparison::Eq, _)));
        // The cost of reading it once, and of matching its rows with each one so far.
        let once = |cost: f64, rows: f64| {
            cost + RETURNED_ROW * rows + COMPARED_ROW * self.rows * if has_key { 1.0 } else { rows }
        };
        let (cost, rows_each) = match source
            .table()
            .and_then(|it| Some((it, Estimator::of(environment, it)?)))
        {
            None if let Source::Derived(Some(Estimate { rows, cost })) = *source => match has_key {
                true => (cost.min(DERIVED_LOOKUP * self.rows), 1.0),
                false => (once(cost, rows), rows),
            },
            None => (once(0.0, DERIVED_ROWS), if has_key { 1.0 } else { DERIVED_ROWS }),
            Some((table, estimator)) => {
                let rows =
                    |conditions| estimator.rows() * access::share_of(&estimator, table, conditions);
                let (scan, _) = access::choose(environment, table, &all, Wanted::default());
                let is_index_only = access::index_only(environment, &scan, &all).is_some();
                let lookups = estimator.cost_of_lookups(&scan, is_index_only, self.rows);
                // With a key for a hash table, no merge makes lookups.
                let merged = (!has_key).then(|| access::merged(environment, &scan, &all, false));
                let merged = merged.flatten().filter(|it| !it.iter().all(Scan::is_constant));
                let cost = match scan.is_constant() {
                    _ if let Some(scans) = merged => {
                        access::cost_of_merges(&estimator, &scans, self.rows)
                    }
                    true => once(estimator.cost(&scan, is_index_only, || 1.0), rows(&local)),
                    // The executor changes to a hash table once the lookups have cost as much.
                    false if has_key => {
                        lookups.min(2.0 * once(SCANNED_ROW * estimator.rows(), estimator.rows()))
                    }
                    false => lookups,
                };
                (cost, rows(&all))
            }
        };
        let rows = (self.rows * rows_each).max(1.0);
        Prefix {
            order: [&self.order[..], &[*own]].concat(),
            rows,
            cost: self.cost + cost + RETURNED_ROW * rows,
        }
    }
}
