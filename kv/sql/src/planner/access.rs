//! Choice of the key by which a table is read.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::Environment;
use super::cost::{Estimator, LOOKUP, RETURNED_ROW, UNKNOWN_SHARE};
use crate::catalog::IndexState;
use crate::datum::{Context, Type};
use crate::plan::{Bounds, Expr, Scan, Slot, SortKey, Subquery, TableRef, Test, has_subquery};
use crate::syntax::ast::Comparison;

/// Maximum number of ranges that lists for several columns may multiply to.
const RANGES_MAX: usize = 4096;

/// Maximum number of branches of an `OR` that get a scan each.
const BRANCHES_MAX: usize = 64;

/// The rows that a consumer would like to get.
#[derive(Clone, Copy, Default)]
pub(super) struct Wanted<'a> {
    pub(super) order: &'a [SortKey],
    pub(super) limit: Option<usize>,
}

/// Returns the best scan for some conditions, and whether it has the wanted order. The conditions may read slots
/// of other tables that are filled before.
pub(super) fn choose(
    environment: &Environment<'_>,
    source: &TableRef,
    conditions: &[&Expr],
    wanted: Wanted<'_>,
) -> (Scan, bool) {
    let indexes = &source.table.indexes;
    let is_readable = |at: &usize| {
        !indexes[*at].is_cut
            && matches!(indexes[*at].state, IndexState::Public(since) if since <= environment.read_ts)
    };
    let candidate = |index, conditions: &[&Expr]| {
        let mut scan = bounded(Scan::full(source, index), conditions);
        let direction = direction(&scan, wanted.order)
            .filter(|is_reverse| environment.can_reverse || !is_reverse);
        scan.is_reverse = direction == Some(true);
        scan.expected = direction.and(wanted.limit);
        (scan, direction.is_some())
    };
    let merit = |(scan, _): &(Scan, bool)| {
        let points = scan.bounds.iter().filter_map(Bounds::points).count();
        // An index costs a lookup for each row, so its order alone pays only with a limit.
        (
            scan.is_point_get() && !reads_subquery(scan),
            points,
            scan.bounds.len(),
            !reads_subquery(scan),
            scan.expected.is_some(),
            Reverse(scan.index),
        )
    };
    let candidates = |conditions| {
        let others =
            (0..indexes.len()).filter(is_readable).map(|at| candidate(Some(at), conditions));
        let others = others.filter(|(it, _)| !it.bounds.is_empty() || it.expected.is_some());
        others.chain([candidate(None, conditions)]).collect::<Vec<_>>()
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
        && environment.can_reverse
        && let Some(estimator) = Estimator::of(environment, source)
    {
        let matching = || share_of(&estimator, source, conditions);
        let subquery = all.iter().map(|it| subquery_cost(&it.0)).fold(0.0, f64::max);
        // A scan that does not begin with the subquery leaves it to the server to test each row.
        let testing = |scan| match reads_subquery(scan) || subquery == 0.0 {
            true => subquery_cost(scan),
            false => {
                let rows = estimator.rows_read(scan, matching);
                RETURNED_ROW * rows + subquery.min(LOOKUP * rows)
            }
        };
        let cost = |scan| {
            estimator.cost(scan, index_only(scan, conditions).is_some(), matching) + testing(scan)
        };
        let costs: Vec<f64> = all.iter().map(|(scan, _)| cost(scan)).collect();
        let cheapest = (0..all.len()).min_by(|a, b| costs[*a].total_cmp(&costs[*b]));
        return all.swap_remove(cheapest.unwrap_or(0));
    }
    all.swap_remove(0)
}

fn reads_subquery(scan: &Scan) -> bool {
    scan.bounds.iter().any(Bounds::has_subquery)
}

fn subquery_cost(scan: &Scan) -> f64 {
    scan.bounds.iter().map(Bounds::subquery_cost).sum()
}

/// Returns the positions of the conditions that a scan does without, since it reads only its index and its bounds
/// enforce them exactly. `None` if it needs the rows.
pub(super) fn index_only(scan: &Scan, conditions: &[&Expr]) -> Option<Vec<usize>> {
    let mut uses = scan.source.uses.as_deref().filter(|_| scan.index.is_some())?.to_vec();
    let mut exact = Vec::new();
    // A lookup may give way to a hash table, which needs all conditions.
    if scan.bounds.iter().all(Bounds::is_constant) {
        for column in &scan.key_columns()[..scan.bounds.len()] {
            let (slot, ty) = (scan.source.first + column, &scan.source.table.columns[*column].ty);
            for (at, _) in conditions.iter().enumerate().filter(|it| is_exact(it.1, slot, ty)) {
                uses[*column] -= 1;
                exact.push(at);
            }
        }
    }
    scan.covers(|at| uses[at] > 0).then_some(exact)
}

/// Whether a condition compares a column with a constant of its own kind, so that its range has no other keys.
fn is_exact(condition: &Expr, slot: Slot, ty: &Type) -> bool {
    let Expr::Compare(comparison, pair) = condition else { return false };
    let is_same_kind = |other: Type| match (ty.widened(), other.widened()) {
        (Type::INT | Type::UNSIGNED, Type::INT | Type::UNSIGNED)
        | (Type::Date | Type::DateTime(_), Type::Date | Type::DateTime(_)) => true,
        _ => is_same_text(ty, &other),
    };
    let fits = |column: &Expr, value: &Expr| {
        let is_constant = value.as_constant().is_some() || matches!(value, Expr::Parameter(..));
        column.as_slot() == Some(slot) && is_constant && is_same_kind(value.ty())
    };
    *comparison != Comparison::Ne && (fits(&pair[0], &pair[1]) || fits(&pair[1], &pair[0]))
}

/// Whether both types are text of one collation.
pub(super) fn is_same_text(one: &Type, other: &Type) -> bool {
    matches!((one.widened(), other), (Type::Text(_, a), Type::Text(_, b)) if a == *b)
}

/// Returns a scan for each branch of an `OR` among the conditions, if those together are better than `single`.
pub(super) fn merged(
    environment: &Environment<'_>,
    single: &Scan,
    conditions: &[&Expr],
) -> Option<Vec<Scan>> {
    let source = &single.source;
    let of_branches = |condition: &&Expr| {
        let Expr::Or(branches) = condition else { return None };
        let scan = |branch| Some(choose(environment, source, &[branch], Wanted::default()).0);
        let is_narrow =
            |scan: &Scan| !scan.bounds.is_empty() && scan.bounds.iter().all(Bounds::is_constant);
        let scans = branches.iter().map(|it| scan(it).filter(is_narrow));
        (branches.len() <= BRANCHES_MAX).then(|| scans.collect::<Option<Vec<Scan>>>())?
    };
    let scans = conditions.iter().filter(|_| !single.is_point_get()).find_map(of_branches)?;
    let is_better = match Estimator::of(environment, source).filter(|_| environment.can_reverse) {
        None => single.bounds.is_empty(),
        Some(estimator) => {
            let cost =
                |scan| estimator.cost(scan, false, || share_of(&estimator, source, conditions));
            scans.iter().map(cost).sum::<f64>() < cost(single)
        }
    };
    is_better.then_some(scans)
}

/// Estimates the share of a table's rows that satisfy conditions, as if its columns were independent.
pub(super) fn share_of(estimator: &Estimator<'_>, source: &TableRef, conditions: &[&Expr]) -> f64 {
    let (mut share, mut is_counted) = (1.0, vec![false; conditions.len()]);
    let read: BTreeSet<Slot> = conditions.iter().flat_map(|it| it.slots()).collect();
    for slot in read.range(source.columns()).copied() {
        let column = KeyColumn { source, slot, ty: &source.table.columns[slot - source.first].ty };
        let bounds =
            conditions.iter().zip(&mut is_counted).filter_map(|(condition, is_counted)| {
                column.implied_by(condition).inspect(|_| *is_counted = true)
            });
        let bounds: Vec<Bounds> = bounds.collect();
        if !bounds.is_empty() {
            share *= estimator.share(slot - source.first, &Bounds::All(bounds));
        }
    }
    is_counted.iter().filter(|it| !**it).fold(share, |share, _| share * UNKNOWN_SHARE)
}

/// Adds bounds for as many columns of the key as possible.
fn bounded(mut scan: Scan, conditions: &[&Expr]) -> Scan {
    let mut ranges = 1;
    for at in 0..scan.key_columns().len() {
        let source = &scan.source;
        let column = KeyColumn {
            source,
            slot: source.first + scan.key_columns()[at],
            ty: scan.key_type(at),
        };
        let Some(bounds) = column.all(conditions.iter().copied()) else { break };
        let (points, count) = (bounds.points(), range_count(&bounds));
        if ranges > 1 && count > 1 && ranges * count > RANGES_MAX {
            break;
        }
        ranges *= count;
        scan.bounds.push(bounds);
        if points.is_none() {
            break;
        }
    }
    scan
}

/// Returns an upper bound of the number of ranges.
fn range_count(bounds: &Bounds) -> usize {
    match bounds {
        Bounds::All(parts) => 1 + parts.iter().map(|it| range_count(it) - 1).sum::<usize>(),
        Bounds::Any(parts) => parts.iter().map(range_count).sum(),
        Bounds::Among(_) => RANGES_MAX,
        _ => 1,
    }
}

/// Returns whether a scan has to be reversed to have an order; `None` if neither direction has it.
fn direction(scan: &Scan, order: &[SortKey]) -> Option<bool> {
    let handle = if scan.index.is_some() { &scan.source.table.primary_key[..] } else { &[] };
    let slots: Vec<Slot> =
        scan.key_columns().iter().chain(handle).map(|at| scan.source.first + at).collect();
    let (fixed, free) =
        slots.split_at(scan.bounds.iter().take_while(|it| it.points() == Some(1)).count());
    let (mut free, mut is_reverse) = (free.iter().filter(|it| !fixed.contains(it)), None);
    for key in order {
        let slot = key.expr.as_slot().filter(|_| key.expr.ty() != Type::Json)?;
        if fixed.contains(&slot) {
            continue;
        }
        let is_next = match free.next() {
            Some(next) => {
                *next == slot && *is_reverse.get_or_insert(key.is_descending) == key.is_descending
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
    Some(is_reverse.unwrap_or(false))
}

struct KeyColumn<'a> {
    source: &'a TableRef,
    slot: Slot,
    ty: &'a Type,
}

impl KeyColumn<'_> {
    /// Returns what follows for this column if all conditions hold.
    fn all<'e>(&self, conditions: impl Iterator<Item = &'e Expr>) -> Option<Bounds> {
        let mut parts: Vec<Bounds> = conditions.filter_map(|it| self.implied_by(it)).collect();
        if parts.len() > 1 { Some(Bounds::All(parts)) } else { parts.pop() }
    }

    fn implied_by(&self, condition: &Expr) -> Option<Bounds> {
        let is_this = |expr: &Expr| expr.as_slot() == Some(self.slot);
        match condition {
            Expr::And(parts) => self.all(parts.iter()),
            Expr::Or(parts) => {
                parts.iter().map(|it| self.implied_by(it)).collect::<Option<_>>().map(Bounds::Any)
            }
            Expr::Compare(comparison, pair) if is_this(&pair[0]) => {
                self.compared(*comparison, &pair[1])
            }
            Expr::Compare(comparison, pair) if is_this(&pair[1]) => {
                self.compared(comparison.mirrored(), &pair[0])
            }
            Expr::In(operand, values) if is_this(operand) => {
                let points = values
                    .iter()
                    .map(|it| Bounds::Compare(Comparison::Eq, Expr::Constant(it.clone())));
                Some(Bounds::Any(points.collect()))
            }
            Expr::Subquery(subquery, row)
                if subquery.test == Test::Any(Comparison::Eq)
                    && subquery.outer.is_empty()
                    && matches!(&row[..], [operand] if is_this(operand)) =>
            {
                self.among(subquery)
            }
            Expr::Subquery(subquery, _) => {
                self.among(&subquery.keys.as_ref().filter(|it| it.0 == self.slot)?.1)
            }
            Expr::Call(function, arguments, _) => match (function.name(), &arguments[..]) {
                ("isnull", [operand]) if is_this(operand) => Some(Bounds::Null),
                ("like", [operand, pattern])
                    if is_this(operand)
                        && self.ty.is_string()
                        && self.keeps_order(&pattern.ty()) =>
                {
                    let pattern = pattern.as_constant()?.to_text();
                    let prefix =
                        pattern.split(['%', '_', '\\', char::REPLACEMENT_CHARACTER]).next()?;
                    (!prefix.is_empty()).then(|| Bounds::Prefix(prefix.to_owned()))
                }
                _ => None,
            },
            _ => None,
        }
    }

    fn among(&self, subquery: &Arc<Subquery>) -> Option<Bounds> {
        let ty = &subquery.query.fields[0].ty;
        (self.keeps_order(ty) && !self.is_finer_than(ty)).then(|| Bounds::Among(subquery.clone()))
    }

    fn compared(&self, comparison: Comparison, value: &Expr) -> Option<Bounds> {
        let is_known = !value.is_volatile()
            && !value.slots().iter().any(|it| self.source.columns().contains(it));
        let is_usable = comparison != Comparison::Ne && is_known && self.keeps_order(&value.ty());
        is_usable.then(|| {
            Bounds::Compare(
                comparison,
                match value {
                    // As a double, the text of a large id would lead to the key of a neighbour. A `CASE` converts it without a report.
                    Expr::Read(text, Context::Real | Context::UncheckedReal, _)
                        if comparison == Comparison::Eq
                            && self.ty.widened() != Type::Double
                            && text.as_constant().is_none() =>
                    {
                        Expr::Case(vec![Expr::clone(text)], Type::decimal(self.ty.scale()))
                    }
                    _ => value.clone(),
                },
            )
        })
    }

    /// Whether several integers of the column can equal one value of a type, so that a lookup would miss some.
    fn is_finer_than(&self, other: &Type) -> bool {
        matches!(*self.ty, Type::INT | Type::UNSIGNED) && *other == Type::Double
    }

    /// Whether the column is compared with values of a type in the order of its keys. Text is not, with numbers.
    fn keeps_order(&self, other: &Type) -> bool {
        match (self.ty.widened(), other.widened()) {
            // A key on JSON holds the text, in which 100 comes before 9, and 9.0 is not 9.
            (Type::Json, _) | (_, Type::Json) => false,
            (_, Type::Null) => true,
            (Type::Bytes(_), _) => other.is_string(),
            (Type::Text(_, collation), _) => other.is_string() && other.collation() == collation,
            (Type::Date | Type::DateTime(_), Type::Date | Type::DateTime(_))
            | (Type::Time(_), Type::Time(_)) => true,
            _ => other.is_string() || (self.ty.is_number() && other.is_number()),
        }
    }
}
