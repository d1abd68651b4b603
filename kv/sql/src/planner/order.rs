//! The cheapest order of an inner join whose tables all have statistics.
//!
//! Each relation is tried as the first one, and the others follow greedily: always the one that costs least, with the
//! rows that it adds.

use super::Environment;
use super::access::{self, Wanted};
use super::cost::{Estimator, SCANNED_ROW};
use crate::plan::{Bounds, Expr, TableRef};
use crate::syntax::ast::Comparison;

/// A set of relations of a join, by their positions.
pub(super) type Set = u128;

/// Maximum number of relations that are ordered by cost.
const RELATIONS_MAX: usize = 12;

/// The cost of a row that reaches the server, and of one that it compares with a row of another relation.
const RETURNED_ROW: f64 = 1.0;
const COMPARED_ROW: f64 = 0.1;

/// The number of rows that a derived table is assumed to have.
const DERIVED_ROWS: f64 = 100.0;

/// A relation as the single member of a set, with its table unless it is derived.
pub(super) type Member<'a> = (Set, Option<&'a TableRef>);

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
) -> Option<Vec<Set>> {
    if !(2..=RELATIONS_MAX).contains(&members.len()) {
        return None;
    }
    // Statistics are requested for all tables, also if the first has none.
    let tables = members.iter().filter_map(|it| it.1);
    if tables.filter(|it| Estimator::of(environment, it).is_none()).count() > 0 {
        return None;
    }
    let by_cost = |a: &Prefix, b: &Prefix| a.cost.total_cmp(&b.cost);
    let complete = |first: &Member<'_>| {
        let mut prefix =
            Prefix { order: Vec::new(), rows: 1.0, cost: 0.0 }.then(environment, first, conditions);
        loop {
            let others = members.iter().filter(|it| !prefix.order.contains(&it.0));
            match others.map(|it| prefix.then(environment, it, conditions)).min_by(by_cost) {
                Some(longer) => prefix = longer,
                None => return prefix,
            }
        }
    };
    members.iter().map(complete).min_by(by_cost).map(|it| it.order)
}

impl Prefix {
    fn then(
        &self,
        environment: &Environment<'_>,
        (own, table): &Member<'_>,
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
        let (cost, rows_each) = match table
            .and_then(|it| Some((it, Estimator::of(environment, it)?)))
        {
            None => (once(0.0, DERIVED_ROWS), if has_key { 1.0 } else { DERIVED_ROWS }),
            Some((table, estimator)) => {
                let rows =
                    |conditions| estimator.rows() * access::share_of(&estimator, table, conditions);
                let (scan, _) = access::choose(environment, table, &all, Wanted::default());
                let cost = estimator.cost(&scan, || 1.0);
                let cost = match scan.bounds.iter().all(Bounds::is_constant) {
                    true => once(cost, rows(&local)),
                    // The executor changes to a hash table once the lookups have cost as much.
                    false if has_key => (self.rows * cost)
                        .min(2.0 * once(SCANNED_ROW * estimator.rows(), estimator.rows())),
                    false => self.rows * cost,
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
