//! The cheapest order of an inner join whose tables all have statistics.
//!
//! The search is dynamic programming over sets of relations: each round extends the cheapest order of each set by one more.
//! In a large join, only the cheapest sets go on. Under a limit, a first table that has the wanted order is read only in part.

mod member;
mod step;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use self::step::Step;
use super::access::{self, Wanted};
use super::cost::{Estimator, OUTER_ROWS, RETURNED_ROW};
use super::presort::Presort;
use super::{Environment, equality};
use crate::plan::{Estimate, Expr};

pub(super) use self::member::{Member, Set, Source};

/// The row of an outer query, which is joined before all relations. A join that needs this bit for a relation has none.
pub(super) const OUTER: Set = 1 << (Set::BITS - 1);

/// Maximum number of relations that are ordered by cost.
const RELATIONS_MAX: usize = 20;

/// Maximum number of prefixes that a round extends. All sets of up to seven relations fit.
const PREFIXES_MAX: usize = 48;

/// The number of estimated steps from which the search continues greedily. Planning cannot be interrupted.
const STEPS_MAX: usize = 512;

/// The factor by which a limit is assumed to need more rows than if the matching ones were spread evenly.
const UNEVENNESS: f64 = 2.0;

/// A relation is [larger](Order::larger) if it has this many rows, and this many times those before it.
const LARGE_ROWS: f64 = 1000.0;
const LARGER_FACTOR: f64 = 2.0;

/// The result of the search.
#[derive(Default)]
pub(super) struct Order {
    pub(super) members: Vec<Set>,
    /// The members that would make a far larger hash table than the rows before them.
    pub(super) larger: Set,
}

/// The first relations of a join.
#[derive(Clone)]
struct Prefix {
    order: Vec<Set>,
    /// All of them, and the outer row.
    joined: Set,
    /// The number of those that share no condition with the ones before.
    products: usize,
    larger: Set,
    rows: f64,
    cost: f64,
}

/// Returns the members in the cheapest order that was found; `None` if the rules have to decide.
pub(super) fn cheapest(
    environment: &Environment<'_>,
    members: &[Member<'_>],
    conditions: &[(Set, Expr)],
    wanted: Wanted<'_>,
) -> Option<Order> {
    let best = (members.len() > 1).then(|| best(environment, members, conditions, wanted))??;
    Some(Order { members: best.order, larger: best.larger })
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
    let mut search = Search::new(environment, members, conditions);
    let runs = if conditions.iter().any(|it| it.0 & OUTER != 0) { OUTER_ROWS } else { 1.0 };
    let (mut starts, mut limited) = (Vec::new(), Vec::new());
    for (at, first) in members.iter().enumerate() {
        // Unless the first relation reads the outer row, each run reads it anew.
        let start = match conditions.iter().any(|it| it.0 == first.0 | OUTER) {
            true => search.extend(&Prefix::empty(runs), at),
            false => search.extend(&Prefix::empty(1.0), at).times(runs),
        };
        let fanout = || Some(search.complete(vec![start.clone()])?.rows / start.rows);
        let keeps_rows =
            |it: &Member<'_>| it.0 == first.0 || keeps_most_rows(environment, it, conditions);
        let wanted =
            Wanted { may_sort: wanted.may_sort && members.iter().all(keeps_rows), ..wanted };
        let part = Prefix::limited(environment, first, conditions, wanted, fanout);
        limited.extend(part.and_then(|it| search.complete(vec![it.times(runs)])));
        starts.push(start);
    }
    let best = search.complete(starts).into_iter().chain(limited).min_by(Prefix::by_cost)?;
    Some(best.times(1.0 / runs))
}

/// Whether a member is a table most of whose rows satisfy its own conditions. Any other one may turn out to have none, and is
/// better read first than after the sort of a large table.
fn keeps_most_rows(
    environment: &Environment<'_>,
    (own, source): &Member<'_>,
    conditions: &[(Set, Expr)],
) -> bool {
    let Some(table) = source.table() else { return false };
    let local = local_conditions(conditions, *own);
    Estimator::of(environment, table).is_some_and(|it| access::share_of(&it, table, &local) > 0.5)
}

/// Returns the conditions that read no other relation than one.
fn local_conditions(conditions: &[(Set, Expr)], own: Set) -> Vec<&Expr> {
    conditions.iter().filter(|it| it.0 & !OUTER == own).map(|it| &it.1).collect()
}

struct Search<'a> {
    environment: &'a Environment<'a>,
    members: &'a [Member<'a>],
    conditions: &'a [(Set, Expr)],
    /// The relations that share a condition with each member.
    neighbours: Vec<Set>,
    /// The steps so far: by the member, its neighbours before it, and whether it is the first.
    steps: BTreeMap<(usize, Set, bool), Step>,
}

impl<'a> Search<'a> {
    fn new(
        environment: &'a Environment<'a>,
        members: &'a [Member<'a>],
        conditions: &'a [(Set, Expr)],
    ) -> Search<'a> {
        let around =
            |own: Set| conditions.iter().filter(|it| it.0 & own != 0).fold(0, |set, it| set | it.0);
        let neighbours = members.iter().map(|it| around(it.0)).collect();
        Search { environment, members, conditions, neighbours, steps: BTreeMap::new() }
    }

    /// Returns the cheapest whole order that it finds after some first relations.
    fn complete(&mut self, mut prefixes: Vec<Prefix>) -> Option<Prefix> {
        for _ in 1..self.members.len() {
            let mut longer = Vec::new();
            for prefix in &prefixes {
                let others =
                    self.members.iter().enumerate().filter(|(_, it)| prefix.joined & it.0 == 0);
                longer.extend(others.map(|(at, _)| self.extend(prefix, at)));
            }
            longer.sort_by(|a, b| a.joined.cmp(&b.joined).then_with(|| a.by_cost(b)));
            // Estimates depend on the order, and fewer rows may pay later.
            longer.dedup_by(|next, kept| next.joined == kept.joined && 2.0 * next.rows > kept.rows);
            // A product of small tables looks cheap until a large one is joined.
            longer.sort_by(|a, b| a.products.cmp(&b.products).then_with(|| a.by_cost(b)));
            longer.truncate(if self.steps.len() < STEPS_MAX { PREFIXES_MAX } else { 1 });
            prefixes = longer;
        }
        prefixes.into_iter().min_by(Prefix::by_cost)
    }

    /// Joins the member at a position.
    fn extend(&mut self, prefix: &Prefix, at: usize) -> Prefix {
        let member @ (own, _) = &self.members[at];
        let (joined, is_first) = (prefix.joined | own, prefix.order.is_empty());
        let before = prefix.joined & self.neighbours[at];
        let step = self.steps.entry((at, before, is_first)).or_insert_with(|| {
            let ready = self.conditions.iter().filter(|(set, _)| set & !joined == 0);
            let (mut usable, before): (Vec<_>, Vec<_>) = ready.partition(|(set, _)| set & own != 0);
            let equal = before.into_iter().filter_map(|it| equality::equated_slots(&it.1));
            equality::drop_redundant(&mut usable, equal);
            Step::new(self.environment, member, &usable, is_first)
        });
        let rows = (prefix.rows * step.fanout).max(1.0);
        let is_larger = !is_first && step.rows >= LARGE_ROWS.max(LARGER_FACTOR * prefix.rows);
        Prefix {
            order: [&prefix.order[..], &[*own]].concat(),
            joined,
            products: prefix.products + usize::from(!is_first && before == 0),
            larger: prefix.larger | if is_larger { *own } else { 0 },
            rows,
            cost: prefix.cost + step.cost(prefix.rows) + RETURNED_ROW * rows,
        }
    }
}

impl Prefix {
    fn empty(rows: f64) -> Prefix {
        Prefix { order: Vec::new(), joined: OUTER, products: 0, larger: 0, rows, cost: 0.0 }
    }

    /// Of equal costs, the order as written comes first.
    fn by_cost(&self, other: &Prefix) -> Ordering {
        self.cost.total_cmp(&other.cost).then_with(|| self.order.cmp(&other.order))
    }

    fn times(self, runs: f64) -> Prefix {
        Prefix { rows: self.rows * runs, cost: self.cost * runs, ..self }
    }

    /// Returns the part of a first table that a limit needs, if a key or a sort gives the wanted order. Each of its rows
    /// is expected to yield `fanout` rows of the join.
    fn limited(
        environment: &Environment<'_>,
        (own, source): &Member<'_>,
        conditions: &[(Set, Expr)],
        wanted: Wanted<'_>,
        fanout: impl FnOnce() -> Option<f64>,
    ) -> Option<Prefix> {
        let (limit, table) =
            wanted.limit.filter(|_| !wanted.order.is_empty()).zip(source.table())?;
        let local = local_conditions(conditions, *own);
        let (scan, is_ordered) = access::choose(environment, table, &local, wanted);
        let presort =
            if is_ordered { None } else { Some(Presort::of(environment, table, &local, wanted)?) };
        let estimator = Estimator::of(environment, table)?;
        let (share, fanout) = (access::share_of(&estimator, table, &local), fanout()? / UNEVENNESS);
        let rows = (limit as f64 / fanout).clamp(1.0, (estimator.rows() * share).max(1.0));
        let is_index_only = access::index_only(environment, &scan, &local).is_some();
        let cost = estimator.cost(&scan, is_index_only, || share * fanout);
        let cost = presort.map_or(cost, |it| it.cost(cost, rows)) + RETURNED_ROW * rows;
        Some(Prefix { order: vec![*own], joined: OUTER | own, cost, ..Prefix::empty(rows) })
    }
}
