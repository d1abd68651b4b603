//! Choice of the key by which a table is read.

use std::cmp::Reverse;

use super::Environment;
use crate::catalog::IndexState;
use crate::datum::Type;
use crate::plan::{Bounds, Expr, Scan, Slot, SortKey, TableRef};
use crate::syntax::ast::Comparison;

/// Maximum number of ranges that lists for several columns may multiply to.
const RANGES_MAX: usize = 4096;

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
    let is_readable = |at: &usize| matches!(indexes[*at].state, IndexState::Public(since) if since <= environment.read_ts);
    let candidate = |index| {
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
            scan.is_point_get(),
            points,
            scan.bounds.len(),
            scan.expected.is_some(),
            Reverse(scan.index),
        )
    };
    let others = (0..indexes.len()).filter(is_readable).map(|at| candidate(Some(at)));
    others.fold(candidate(None), |best, next| if merit(&next) > merit(&best) { next } else { best })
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
        if !fixed.contains(&slot)
            && (free.next() != Some(&slot)
                || *is_reverse.get_or_insert(key.is_descending) != key.is_descending)
        {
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

    fn compared(&self, comparison: Comparison, value: &Expr) -> Option<Bounds> {
        let is_known = !value.is_volatile()
            && !value.slots().iter().any(|it| self.source.columns().contains(it));
        let is_usable = comparison != Comparison::Ne && is_known && self.keeps_order(&value.ty());
        is_usable.then(|| Bounds::Compare(comparison, value.clone()))
    }

    /// Whether the column is compared with values of a type in the order of its keys. Text is not, with numbers.
    fn keeps_order(&self, other: &Type) -> bool {
        match (self.ty.widened(), other.widened()) {
            // Indexes on JSON can no longer be created. Existing ones are in the order of the text.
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
