//! Estimates of the rows and the cost of a scan, from the statistics of its table: [`Estimator`].
//!
//! Costs are about microseconds of all processes together.

use std::cmp::Ordering;
use std::sync::Arc;

use super::Environment;
use super::peek::{Peek, share_within};
use crate::catalog::{Column, Distribution, Statistics, Table};
use crate::datum::Type;
use crate::plan::{Bounds, Expr, Scan, TableRef, has_subquery};
use crate::syntax::ast::Comparison;

/// A request that is waited for, and a further range in one.
pub(super) const REQUEST: f64 = 100.0;
const FURTHER_RANGE: f64 = 5.0;

/// A row that a store passes over, and one that is fetched by its key.
pub(super) const SCANNED_ROW: f64 = 0.4;
pub(super) const FETCHED_ROW: f64 = 4.0;

/// A lookup in an index that is waited for.
pub(super) const LOOKUP: f64 = 2.0 * REQUEST;

/// A row that reaches the server, and an index entry that does.
pub(super) const RETURNED_ROW: f64 = 1.0;
pub(super) const SENT_ENTRY: f64 = 0.5;

/// A row that reaches the server, and is sorted there.
pub(super) const SORTED_ROW: f64 = 1.5;

/// A row that is put into a hash table.
pub(super) const HASHED_ROW: f64 = 1.0;

/// The comparison of a row with one of another relation.
pub(super) const COMPARED_ROW: f64 = 0.1;

/// The number of times that a plan which reads an outer row is assumed to run.
pub(super) const OUTER_ROWS: f64 = 100.0;

/// The chance that a scan under a limit reads to its end, since no row or only a late one passes its filter.
const MISS_CHANCE: f64 = 0.03;

/// The share of rows that satisfy a condition of which nothing is known.
pub(super) const UNKNOWN_SHARE: f64 = 1.0 / 3.0;

/// The share of rows that match a pattern which begins with a wildcard.
pub(super) const PATTERN_SHARE: f64 = 0.1;

/// The share of rows between two unknown values, or beyond the result of a subquery such as the latest time.
const NARROW_SHARE: f64 = 0.02;

/// The number of groups from which most rows of a store's response stand only for themselves.
pub(super) const COMBINED_GROUPS_MAX: f64 = 5000.0;

/// The number of rows that cost as much to send and to join as one that stands for a group.
const ROWS_PER_GROUP: f64 = 4.0;

/// A table counts as at least this large. A small one may have grown, and any plan is fast for it otherwise.
const ROWS_MIN: u64 = 1000;

pub(super) struct Estimator<'a> {
    environment: &'a Environment<'a>,
    table: &'a Table,
    statistics: &'a Arc<Statistics>,
}

impl<'a> Estimator<'a> {
    /// Returns `None` if the table has no statistics yet.
    pub(super) fn of(
        environment: &'a Environment<'a>,
        source: &'a TableRef,
    ) -> Option<Estimator<'a>> {
        environment.dependencies.note_estimated(source.table.id);
        let statistics = environment.statistics.get(&source.table.id)?;
        Some(Estimator { environment, table: &source.table, statistics })
    }

    pub(super) fn rows(&self) -> f64 {
        self.statistics.rows.max(1) as f64
    }

    pub(super) fn environment(&self) -> &'a Environment<'a> {
        self.environment
    }

    /// Returns the number of different values of the column at a position.
    pub(super) fn distinct(&self, at: usize) -> f64 {
        self.distribution(at).map_or(self.rows(), |it| it.distinct)
    }

    /// Whether the stores would combine many rows of a scan into each group of some keys. A computed key is assumed to have
    /// few values, as a day or a class has.
    pub(super) fn combines_well(&self, scan: &Scan, keys: &[Expr]) -> bool {
        let values = |key: &Expr| {
            let column = if let Expr::Cast(text, Type::BYTES) = key { text } else { key };
            let at = scan.source.columns().position(|it| column.as_slot() == Some(it));
            at.map_or(1.0, |at| self.distinct(at))
        };
        let groups: f64 = keys.iter().map(values).product();
        groups <= COMBINED_GROUPS_MAX.min(self.rows() / ROWS_PER_GROUP)
    }

    /// Returns the number of rows that have the most frequent value of a column, which may be null.
    pub(super) fn ties(&self, at: usize, counts_nulls: bool) -> f64 {
        let share = |it: &Distribution| {
            it.share_of_most_frequent().max(if counts_nulls { it.nulls } else { 0.0 })
        };
        self.rows() * self.distribution(at).map_or(1.0, share)
    }

    fn distribution(&self, at: usize) -> Option<&'a Distribution> {
        self.statistics.columns.get(&self.table.columns[at].id)
    }

    /// Returns the cost of one run of a scan. `matching` gives the share of rows that satisfy all conditions.
    pub(super) fn cost(
        &self,
        scan: &Scan,
        is_index_only: bool,
        matching: impl FnOnce() -> f64,
    ) -> f64 {
        let (rows, ranges) = (self.rows_read(scan, matching), range_count(scan));
        let ranges =
            if scan.is_point_get() { FETCHED_ROW * rows } else { FURTHER_RANGE * (ranges - 1.0) };
        let lookups = match scan.index {
            None => 0.0,
            Some(_) if is_index_only => SENT_ENTRY * rows,
            Some(_) => REQUEST + FETCHED_ROW * rows,
        };
        let turns = if scan.turn.is_some() { REQUEST } else { 0.0 };
        REQUEST + turns + ranges + SCANNED_ROW * rows + lookups
    }

    /// Returns the number of rows that one run of a scan reads.
    pub(super) fn rows_read(&self, scan: &Scan, matching: impl FnOnce() -> f64) -> f64 {
        let all = self.statistics.rows.max(ROWS_MIN) as f64;
        let share = |bounds: &Vec<Bounds>| {
            let shares = scan.boundable_columns().zip(bounds).map(|(at, it)| self.share(at, it));
            // A small table is assumed to have grown by new values. Otherwise no index would seem to be worth a lookup.
            let is_lookup = bounds.first().is_some_and(|it| it.points().is_some());
            shares.product::<f64>() * if is_lookup { self.rows() / all } else { 1.0 }
        };
        let rows = match scan.is_point_get() {
            true => range_count(scan),
            false => all * scan.alternatives().iter().map(share).sum::<f64>().min(1.0),
        };
        let Some(limit) = scan.expected else { return rows };
        let matching = (all * matching()).max(1.0);
        let risk = MISS_CHANCE * (1.0 - matching / rows).max(0.0);
        rows * (limit as f64 / matching + risk).min(1.0)
    }

    /// Returns the cost of some runs of a scan whose keys are fetched together.
    pub(super) fn cost_of_lookups(&self, scan: &Scan, is_index_only: bool, runs: f64) -> f64 {
        let waits = if scan.index.is_none() || is_index_only { REQUEST } else { LOOKUP };
        let request = if scan.is_point_get() { 0.0 } else { FURTHER_RANGE };
        waits + runs * (self.cost(scan, is_index_only, || 1.0) - waits + request)
    }

    /// Returns the share of rows whose column at a position is within bounds.
    pub(super) fn share(&self, at: usize, bounds: &Bounds) -> f64 {
        let column = &self.table.columns[at];
        // The column is newer than the statistics. An index that is used in vain costs less than one that is missed.
        let Some(distribution) = self.distribution(at) else {
            return bounds.points().map_or(UNKNOWN_SHARE, |it| (it as f64 / self.rows()).min(1.0));
        };
        if let Bounds::Except(excluded) = bounds {
            let values = excluded.points().map_or(0.0, |_| self.share(at, excluded));
            return (1.0 - distribution.nulls - values).max(0.1 / self.rows());
        }
        // A join on the column does not change how frequent its given values are.
        let is_given = |it: &Bounds| it.points().is_some() && it.is_known();
        if let Bounds::All(parts) = bounds
            && !bounds.is_constant()
            && let Some(given) = parts.iter().position(is_given)
        {
            let others = Bounds::All([&parts[..given], &parts[given + 1..]].concat());
            return (self.share(at, &parts[given]) * self.share(at, &others))
                .max(0.1 / self.rows());
        }
        let is_point = bounds.points().is_some();
        // Each sampled value is too frequent for the index, but one that the sample lacks is not.
        let may_be_rare = distribution.has_few_values()
            && self.table.indexes.iter().any(|it| it.columns.first() == Some(&at));
        // A plan that does not look at the value of a parameter serves all values.
        let looks = !is_point || may_be_rare || distribution.is_skewed();
        let share = looks.then(|| self.peek(column, distribution, bounds)).flatten();
        let share = share.unwrap_or_else(|| self.guess(distribution, bounds));
        share.clamp(0.1 / self.rows(), 1.0)
    }

    /// Returns the share of rows within bounds whose values are not known.
    fn guess(&self, distribution: &Distribution, bounds: &Bounds) -> f64 {
        match bounds {
            Bounds::Null => distribution.nulls,
            // Of two joined columns, the one with fewer values has only values of the other.
            Bounds::Compare(Comparison::Eq, other) => distribution
                .share_of_value()
                .min(distinct_values(self.environment, other).map_or(1.0, |it| 1.0 / it)),
            Bounds::Among(..) => {
                distribution.share_of_value() * bounds.points().unwrap_or(1) as f64
            }
            Bounds::Compare(_, value) if has_subquery(value) => NARROW_SHARE,
            Bounds::Compare(..) | Bounds::Prefix(_) => UNKNOWN_SHARE,
            Bounds::All(parts) if is_interval(parts) => NARROW_SHARE,
            Bounds::Except(excluded) => 1.0 - self.guess(distribution, excluded).min(1.0),
            Bounds::All(parts) => parts.iter().map(|it| self.guess(distribution, it)).product(),
            Bounds::Any(parts) => parts.iter().map(|it| self.guess(distribution, it)).sum(),
        }
    }

    /// Returns the share of rows within bounds whose values are known, and records it if they include parameters.
    fn peek(&self, column: &Column, distribution: &Distribution, bounds: &Bounds) -> Option<f64> {
        let mut read = Vec::new();
        let share = share_within(distribution, &column.ty, bounds, |at| {
            read.push(at);
            self.environment.parameter(at)
        })?;
        let peek = || {
            let (statistics, column) = (self.statistics.clone(), (column.id, column.ty.clone()));
            Peek { statistics, column, bounds: bounds.clone(), share }
        };
        if !read.is_empty() {
            self.environment.dependencies.note_peek(read, share, peek);
        }
        Some(share)
    }
}

/// Returns the number of different values of a stored column.
pub(super) fn distinct_values(environment: &Environment<'_>, column: &Expr) -> Option<f64> {
    let Expr::Field(field) = column else { return None };
    let (table, at) = field.origin.as_ref()?;
    Some(environment.statistics.get(&table.id)?.columns.get(&table.columns[*at].id)?.distinct)
}

/// Whether bounds are a lower and an upper one.
fn is_interval(parts: &[Bounds]) -> bool {
    let [Bounds::Compare(a, _), Bounds::Compare(b, _)] = parts else { return false };
    let sides = |ordering| a.holds(ordering) != b.holds(ordering);
    sides(Ordering::Less) && sides(Ordering::Greater)
}

fn range_count(scan: &Scan) -> f64 {
    let count =
        |all: &Vec<Bounds>| all.iter().map(|it| it.singles().unwrap_or(1) as f64).product::<f64>();
    scan.alternatives().iter().map(count).sum()
}
