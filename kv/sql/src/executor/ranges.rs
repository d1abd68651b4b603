//! The ranges of keys that the bounds of a scan select for the present row.

use std::cmp::Ordering;
use std::ops::Bound::Unbounded;

use super::fetched::joined;
use super::memory::Reservation;
use super::{Evaluator, Executor};
use crate::catalog::Column;
use crate::codec::key;
use crate::codec::range::{self, KeyRange};
use crate::datum::Type;
use crate::error::Result;
use crate::plan::{Bounds, Scan, is_coarse, nearest_key};
use crate::syntax::ast::Comparison;

/// Approximate memory of a range and of its place in a cursor, in bytes.
const RANGE_BYTES: usize = 128;

impl Executor<'_> {
    /// Returns the ranges of a scan, and their memory.
    pub(super) fn held_ranges(&mut self, scan: &Scan) -> Result<(Vec<KeyRange>, Reservation)> {
        let (ranges, mut memory) = (self.key_ranges(scan)?, self.memory.sibling());
        memory.add(ranges.len() * RANGE_BYTES).map(|()| (ranges, memory))
    }

    pub(super) fn has_coarse_key(&mut self, scan: &Scan) -> Result<bool> {
        let columns = scan.boundable_columns().map(|at| &scan.source.table.columns[at].ty);
        let is_fine = self.each(columns.zip(&scan.bounds), |executor, (ty, bounds)| {
            Ok(!executor.has_coarse_value(bounds, ty)?)
        });
        Ok(!is_fine?)
    }

    /// Whether a subquery has a double that equals several integers of a column, and so stands for a range.
    fn has_coarse_value(&mut self, bounds: &Bounds, ty: &Type) -> Result<bool> {
        match bounds {
            Bounds::All(parts) | Bounds::Any(parts) if bounds.has_subquery() => {
                Ok(!self.each(parts, |executor, it| Ok(!executor.has_coarse_value(it, ty)?))?)
            }
            Bounds::Among(subquery, at)
                if matches!(*ty, Type::INT | Type::UNSIGNED)
                    && subquery.query.fields[*at].ty.widened() == Type::Double =>
            {
                Ok(self.values_of(subquery, *at, ty)?.iter().any(|it| is_coarse(it, ty)))
            }
            _ => Ok(false),
        }
    }

    /// Returns the ranges that a scan reads, in ascending order.
    pub(super) fn key_ranges(&mut self, scan: &Scan) -> Result<Vec<KeyRange>> {
        if scan.branches.is_empty() {
            return self.ranges_within(scan, &scan.bounds);
        }
        let mut ranges = Vec::new();
        for branch in &scan.branches {
            self.step()?;
            ranges.extend(self.ranges_within(scan, branch)?);
        }
        Ok(if scan.is_point_get() { range::union(ranges) } else { joined(ranges) })
    }

    pub(super) fn ranges_within(
        &mut self,
        scan: &Scan,
        bounds: &[Bounds],
    ) -> Result<Vec<KeyRange>> {
        let table = &scan.source.table;
        let prefix = scan.index.map_or_else(
            || key::row_key(table.id, &[]),
            |at| key::index_prefix(table.id, table.indexes[at].id),
        );
        if bounds.iter().all(|it| matches!(it, Bounds::Compare(Comparison::Eq, _))) {
            return Ok(self
                .extend_key(prefix, scan, bounds)?
                .map(KeyRange::with_prefix)
                .into_iter()
                .collect());
        }
        let (mut ranges, bounds_len) = (vec![KeyRange::with_prefix(prefix)], bounds.len());
        for (depth, (at, bounds)) in scan.boundable_columns().zip(bounds).enumerate() {
            let Column { ty, is_not_null, .. } = &table.columns[at];
            let column = bounds.ranges(ty, &mut |simple| match simple {
                Bounds::Compare(_, value) => Ok(vec![self.eval(value)?]),
                Bounds::Among(subquery, at) => self.values_of(subquery, *at, ty),
                _ => Ok(Vec::new()),
            })?;
            let under =
                |point: &KeyRange, own: &KeyRange| match depth == 0 || scan.branches.is_empty() {
                    true => own.under(&point.start),
                    false => extended(own, point, *is_not_null),
                };
            ranges =
                ranges.iter().flat_map(|point| column.iter().map(|it| under(point, it))).collect();
            if depth + 1 < bounds_len && self.has_coarse_value(bounds, ty)? {
                break;
            }
        }
        Ok(ranges)
    }

    /// Appends the values of equalities to a key, which is all that most lookups need. `None` if no row can have them.
    fn extend_key(
        &mut self,
        key: Vec<u8>,
        scan: &Scan,
        equalities: &[Bounds],
    ) -> Result<Option<Vec<u8>>> {
        let mut key = Some(key);
        for (at, bounds) in scan.boundable_columns().zip(equalities) {
            let Bounds::Compare(_, value) = bounds else { unreachable!("it is an equality") };
            let ty = &scan.source.table.columns[at].ty;
            match (self.with_value(value, |it| nearest_key(it, ty))?, &mut key) {
                (Some((nearest, Ordering::Equal)), Some(key)) => key::append(key, &nearest),
                _ => key = None,
            }
        }
        Ok(key)
    }
}

/// Returns a range of a column under one value of the columns before it. An open end becomes that of the value, so that it
/// touches the range of a neighbouring branch, and both take one request.
fn extended(own: &KeyRange, point: &KeyRange, is_not_null: bool) -> KeyRange {
    let (all, mut range) = (KeyRange::between(Unbounded, Unbounded), own.under(&point.start));
    if own.start == all.start && is_not_null {
        range.start.clone_from(&point.start);
    }
    if own.end == all.end {
        range.end.clone_from(&point.end);
    }
    range
}
