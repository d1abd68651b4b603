//! Choice of the key by which a table is read.

mod column;
mod leap;
mod ranges;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use self::column::KeyColumn;
use self::ranges::bounded;
use super::Environment;
use super::cost::{
    COMPARED_ROW, Estimator, FETCHED_ROW, LOOKUP, OUTER_ROWS, PATTERN_SHARE, RETURNED_ROW,
    SENT_ENTRY, SORTED_ROW, UNKNOWN_SHARE,
};
use crate::catalog::IndexState;
use crate::codec::entry;
use crate::datum::Type;
use crate::plan::{
    Bounds, Expr, Scan, Slot, SortKey, TOP_ROWS_MAX, TableRef, has_subquery, listed_operand,
};

pub(super) use self::column::{is_given, is_same_text};
pub(super) use self::leap::Representatives;

/// Maximum number of branches of an `OR` that get a scan each.
const BRANCHES_MAX: usize = 64;

/// The rows that a consumer would like to get.
#[derive(Clone, Copy, Default)]
pub(super) struct Wanted<'a> {
    pub(super) order: &'a [SortKey],
    /// The number of rows after which it probably stops.
    pub(super) limit: Option<usize>,
    /// The number of those that it certainly drops unseen.
    pub(super) offset: usize,
    /// Whether it takes any one row, and certainly no second one.
    pub(super) is_any_one: bool,
    /// Whether a join may [sort its first table](super::presort) to get the order.
    pub(super) may_sort: bool,
}

impl<'a> Wanted<'a> {
    pub(super) const ANY_ONE: Wanted<'a> =
        Wanted { order: &[], limit: Some(1), offset: 0, is_any_one: true, may_sort: false };

    pub(super) fn first(order: &'a [SortKey], limit: Option<usize>) -> Wanted<'a> {
        Wanted { order, limit, ..Wanted::default() }
    }
}

/// Returns the indexes that the snapshot can read, and last the primary key.
fn readable_keys<'a>(
    environment: &'a Environment<'_>,
    source: &'a TableRef,
) -> impl Iterator<Item = Option<usize>> + 'a {
    let read_ts = environment.read_ts;
    let indexes = source.table.indexes.iter().enumerate().filter(move |(_, it)| {
        !it.is_cut && matches!(it.state, IndexState::Public(since) if since <= read_ts)
    });
    indexes.map(|(at, _)| Some(at)).chain([None])
}

/// Returns the best scan for some conditions, and whether it has the wanted order. The conditions may read slots
/// of other tables that are filled before.
pub(super) fn choose(
    environment: &Environment<'_>,
    source: &TableRef,
    conditions: &[&Expr],
    wanted: Wanted<'_>,
) -> (Scan, bool) {
    let candidate = |index, conditions: &[&Expr]| {
        let mut scan = bounded(environment, Scan::full(source, index), conditions);
        let may_turn = |at| wanted.limit.is_some() && can_turn(&scan, at);
        let direction = direction(&scan, wanted.order).filter(|it| it.1.is_none_or(may_turn));
        (scan.is_reverse, scan.turn) = direction.unwrap_or_default();
        scan.expected = direction.and(wanted.limit);
        (scan, direction.is_some())
    };
    let merit = |(scan, _): &(Scan, bool)| {
        let points = scan.bounds.iter().filter_map(Bounds::points).count();
        // An index costs a lookup for each row, so its order alone pays only with a limit.
        (
            scan.is_point_get() && !reads_subquery(scan),
            points,
            scan.bounds.len().min(scan.key_columns().len()),
            !reads_subquery(scan),
            (scan.expected.is_some(), scan.turn.is_none()),
            scan.bounds.len(),
            Reverse(scan.index),
        )
    };
    let candidates = |conditions| {
        let all = readable_keys(environment, source).map(|index| candidate(index, conditions));
        let is_useful = |it: &Scan| !it.bounds.is_empty() || it.expected.is_some();
        all.filter(|(it, _)| it.index.is_none() || is_useful(it)).collect::<Vec<_>>()
    };
    let mut all = candidates(conditions);
    let plain: Vec<&Expr>;
    if all.iter().any(|it| reads_subquery(&it.0)) {
        plain = conditions.iter().copied().filter(|it| !has_subquery(it)).collect();
        all.extend(candidates(&plain));
    }
    all.sort_by_cached_key(|it| Reverse(merit(it)));
    // A serializable transaction should read little, since all that it reads can conflict.
    if all.len() > 1
        && !merit(&all[0]).0
        && !environment.is_serializable
        && let Some(estimator) = Estimator::of(environment, source)
    {
        return all.swap_remove(cheapest(&estimator, &all, conditions, wanted));
    }
    all.swap_remove(0)
}

/// Returns the position of the cheapest of some scans of a table. Each comes with whether it has the wanted order.
fn cheapest(
    estimator: &Estimator<'_>,
    all: &[(Scan, bool)],
    conditions: &[&Expr],
    wanted: Wanted<'_>,
) -> usize {
    let (environment, source) = (estimator.environment(), &all[0].0.source);
    let matching = || share_of(estimator, source, conditions);
    let subquery = all.iter().map(|it| subquery_cost(&it.0)).fold(0.0, f64::max);
    // A scan that does not begin with the subquery leaves it to the server to test each row.
    let testing = |scan| match reads_subquery(scan) || subquery == 0.0 {
        true => subquery_cost(scan),
        false => {
            let rows = estimator.rows_read(scan, matching);
            RETURNED_ROW * rows + subquery.min(LOOKUP * rows)
        }
    };
    // The stores keep only a short top-n from reaching the server.
    let is_long = !wanted.order.is_empty() && wanted.limit.is_none_or(|it| it > TOP_ROWS_MAX);
    let sorting = if is_long { SORTED_ROW * estimator.rows() * matching() } else { 0.0 };
    let tested = conditions.iter().map(|it| it.slots().len()).sum::<usize>();
    let is_counted = source.uses.as_ref().is_some_and(|it| it.iter().sum::<usize>() == tested);
    let cost = |scan, is_ordered| {
        let exact = index_only(environment, scan, conditions);
        // If no column is read, the stores send as little for an entry as for a row.
        let saved = match &exact {
            Some(exact) if exact.len() == conditions.len() && is_counted => {
                SENT_ENTRY * estimator.rows_read(scan, matching)
            }
            None if is_ordered && skips_entries(environment, scan, conditions, wanted.offset) => {
                let skipped = estimator.rows_read(scan, matching).min(wanted.offset as f64);
                (FETCHED_ROW - SENT_ENTRY) * skipped
            }
            _ => 0.0,
        };
        estimator.cost(scan, exact.is_some(), matching) - saved
            + testing(scan)
            + if is_ordered { 0.0 } else { sorting }
    };
    let costs: Vec<f64> = all.iter().map(|(scan, is_ordered)| cost(scan, *is_ordered)).collect();
    (0..all.len()).min_by(|a, b| costs[*a].total_cmp(&costs[*b])).unwrap_or(0)
}

/// Whether a scan of an index fetches no rows for an offset.
fn skips_entries(
    environment: &Environment<'_>,
    scan: &Scan,
    conditions: &[&Expr],
    offset: usize,
) -> bool {
    scan.index.is_some()
        && scan.can_skip(offset)
        && unfiltered(environment, scan, conditions).len() == conditions.len()
}

pub(super) fn reads_subquery(scan: &Scan) -> bool {
    scan.bounds.iter().any(Bounds::has_subquery)
}

fn subquery_cost(scan: &Scan) -> f64 {
    scan.bounds.iter().map(Bounds::subquery_cost).sum()
}

/// Returns the positions of the conditions that a scan does without, since it reads only its index and its bounds
/// enforce them exactly. `None` if it needs the rows.
pub(super) fn index_only(
    environment: &Environment<'_>,
    scan: &Scan,
    conditions: &[&Expr],
) -> Option<Vec<usize>> {
    let mut uses = scan.source.uses.as_deref().filter(|_| scan.index.is_some())?.to_vec();
    let (exact, columns): (Vec<usize>, Vec<usize>) = enforced(environment, scan, conditions);
    for (position, at) in exact.iter().zip(columns) {
        uses[at] = uses[at].saturating_sub(conditions[*position].slots().len());
    }
    scan.covers(|at| uses[at] > 0).then_some(exact)
}

/// Returns the positions of the conditions that need no filter above a scan.
pub(super) fn unfiltered(
    environment: &Environment<'_>,
    scan: &Scan,
    conditions: &[&Expr],
) -> Vec<usize> {
    match scan.source.uses.is_none() || scan.source.is_locking {
        true => Vec::new(),
        false => enforced(environment, scan, conditions).0,
    }
}

/// Returns the positions of the conditions that the bounds of a scan enforce exactly, and those of their columns.
fn enforced(
    environment: &Environment<'_>,
    scan: &Scan,
    conditions: &[&Expr],
) -> (Vec<usize>, Vec<usize>) {
    let mut exact = (Vec::new(), Vec::new());
    // A lookup may give way to a hash table, which needs all conditions.
    if scan.is_constant() && scan.branches.is_empty() {
        for at in scan.boundable_columns().take(scan.bounds_before_subquery().len()) {
            let column = KeyColumn::new(environment, &scan.source, at);
            let own = conditions.iter().enumerate().filter(|it| column.enforces(it.1));
            exact.extend(own.map(|(position, _)| (position, at)));
        }
    }
    exact
}

/// Returns a scan for each branch of an `OR` among the conditions, if those together are better than `single`. They may be
/// lookups, unless the table `has_hash_key` by which it is joined in linear time anyway.
pub(super) fn merged(
    environment: &Environment<'_>,
    single: &Scan,
    conditions: &[&Expr],
    has_hash_key: bool,
) -> Option<Vec<Scan>> {
    let source = &single.source;
    let of_branches = |condition: &&Expr| {
        let (Expr::Or(branches), None) = (condition, listed_operand(condition)) else {
            return None;
        };
        let scan = |branch| Some(choose(environment, source, &[branch], Wanted::default()).0);
        let is_narrow =
            |scan: &Scan| !scan.bounds.is_empty() && (scan.is_constant() || !has_hash_key);
        let scans = branches.iter().map(|it| scan(it).filter(is_narrow));
        (branches.len() <= BRANCHES_MAX).then(|| scans.collect::<Option<Vec<Scan>>>())?
    };
    let scans = conditions.iter().filter(|_| !single.is_point_get()).find_map(of_branches)?;
    // These run for each outer row, where a constant scan runs once, and its rows are compared in memory.
    let replaces_cache = single.is_constant() && !scans.iter().all(Scan::is_constant);
    let is_short = |scan: &Scan| scan.is_constant() || scan.bounds[0].points().is_some();
    let matching = |estimator| share_of(estimator, source, conditions);
    let is_better = match &Estimator::of(environment, source)
        .filter(|_| !environment.is_serializable)
    {
        None => single.bounds.is_empty() && scans.iter().all(is_short),
        Some(estimator) if replaces_cache => {
            let compared = COMPARED_ROW * estimator.rows().min(estimator.rows_read(single, || 1.0));
            cost_of_merges(estimator, &scans, OUTER_ROWS) < compared * OUTER_ROWS
        }
        Some(estimator) => {
            let cost = |scan| estimator.cost(scan, false, || matching(estimator));
            scans.iter().map(cost).sum::<f64>() < cost(single)
        }
    };
    is_better.then_some(scans)
}

/// Returns the cost of some runs of merged scans. Only those that are lookups are fetched together.
pub(super) fn cost_of_merges(estimator: &Estimator<'_>, scans: &[Scan], runs: f64) -> f64 {
    let cost = |scan: &Scan| match scan.is_constant() {
        true => runs * estimator.cost(scan, false, || 1.0),
        false => estimator.cost_of_lookups(scan, false, runs),
    };
    scans.iter().map(cost).sum()
}

/// Estimates the share of a table's rows that satisfy conditions, as if its columns were independent.
pub(super) fn share_of(estimator: &Estimator<'_>, source: &TableRef, conditions: &[&Expr]) -> f64 {
    let (mut share, mut is_counted) = (1.0, vec![false; conditions.len()]);
    let read: BTreeSet<Slot> = conditions.iter().flat_map(|it| it.slots()).collect();
    for slot in read.range(source.columns()).copied() {
        let column =
            KeyColumn::new(estimator.environment(), source, slot - source.first).for_estimate();
        let bounds =
            conditions.iter().zip(&mut is_counted).filter_map(|(condition, is_counted)| {
                column.implied_by(condition).inspect(|_| *is_counted = true)
            });
        let bounds: Vec<Bounds> = bounds.collect();
        if !bounds.is_empty() {
            share *= estimator.share(slot - source.first, &Bounds::All(bounds));
        }
    }
    let of_branch = |branch: &Expr| match branch {
        Expr::And(parts) => share_of(estimator, source, &parts.iter().collect::<Vec<_>>()),
        other => share_of(estimator, source, &[other]),
    };
    let of_other = |(condition, _): (&&Expr, _)| match condition {
        Expr::Or(branches) if branches.len() <= BRANCHES_MAX => {
            1.0 - branches.iter().map(|it| 1.0 - of_branch(it)).product::<f64>()
        }
        Expr::Call(function, ..) if function.name() == "like" => PATTERN_SHARE,
        _ => UNKNOWN_SHARE,
    };
    share * conditions.iter().zip(is_counted).filter(|it| !it.1).map(of_other).product::<f64>()
}

/// Whether a scan of an index can [turn](Scan::turn) after some columns: keys that are equal in those can be recognized, and are
/// in one range.
fn can_turn(scan: &Scan, columns: usize) -> bool {
    let is_delimited = |at: &usize| entry::is_delimited(&scan.source.table.columns[*at].ty);
    scan.index.is_some()
        && !scan.is_point_get()
        && scan.alternatives().iter().all(|it| it.len() <= columns)
        && scan.key_columns().get(..columns).is_some_and(|it| it.iter().all(is_delimited))
}

/// Returns whether a scan has to be reversed to have an order, and after how many columns it has to turn; `None` if it cannot
/// have that order.
fn direction(scan: &Scan, order: &[SortKey]) -> Option<(bool, Option<usize>)> {
    let handle = if scan.index.is_some() { &scan.source.table.primary_key[..] } else { &[] };
    let slots: Vec<Slot> =
        scan.key_columns().iter().chain(handle).map(|at| scan.source.first + at).collect();
    let (fixed, free) =
        slots.split_at(scan.bounds.iter().take_while(|it| it.singles() == Some(1)).count());
    let mut free = free.iter().zip(fixed.len()..).filter(|it| !fixed.contains(it.0));
    let (mut is_reverse, mut turn) = (None, None);
    for key in order {
        let slot = key.expr.as_slot().filter(|_| key.expr.ty() != Type::Json)?;
        if fixed.contains(&slot) {
            continue;
        }
        let is_next = match free.next() {
            Some((next, at)) => {
                let is_opposite = *is_reverse.get_or_insert(key.is_descending) != key.is_descending;
                turn = turn.or(is_opposite.then_some(at));
                *next == slot && is_opposite == turn.is_some()
            }
            // The whole primary key decides the other columns.
            None => {
                !scan.source.table.primary_key.is_empty() && scan.source.columns().contains(&slot)
            }
        };
        if !is_next {
            return None;
        }
    }
    Some((is_reverse.unwrap_or(false), turn))
}
