//! Reads the rows of a table: bounds become key ranges, and those become gets or scans.

use std::cmp::Ordering;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

use super::{Consumer, Executor};
use crate::codec::key;
use crate::codec::range::{self, KeyRange};
use crate::datum::{Type, Value};
use crate::error::Result;
use crate::plan::{Bounds, Scan};
use crate::store::Cursor;
use crate::store::rows::{Row, checked};
use crate::syntax::ast::Comparison;

/// Maximum number of rows that are fetched by their keys at once.
const FETCH_ROWS: usize = 256;

impl<'a> Executor<'a> {
    pub(super) fn scan(&mut self, scan: &Scan, consume: Consumer<'_, 'a>) -> Result<bool> {
        self.txn()?.will_read(&scan.source.table)?;
        let mut ranges = self.key_ranges(scan)?;
        if scan.is_reverse {
            ranges.reverse();
        }
        if scan.is_point_get() {
            // A key that is too long was never stored.
            let keys: Vec<Bytes> =
                ranges.into_iter().filter_map(|it| checked(it.start.into()).ok()).collect();
            return self.each(keys.chunks(FETCH_ROWS), |executor, keys| {
                let (txn, mut pairs) = (executor.txn()?, Vec::new());
                for (key, value) in keys.iter().cloned().zip(txn.get_many(keys)?) {
                    // Like InnoDB, a locking statement also locks a key that is absent, or fails other conditions.
                    if scan.source.is_locking && (scan.index.is_none() || value.is_none()) {
                        txn.lock(key.clone())?;
                    }
                    pairs.extend(value.map(|value| (key, value)));
                }
                executor.produce(scan, &pairs, consume)
            });
        }
        self.each(ranges, |executor, range| {
            let mut cursor = Cursor::new(range, scan.is_reverse, scan.expected);
            while let Some(pairs) = cursor.next_page(executor.txn()?)? {
                if !executor.each(pairs.chunks(FETCH_ROWS), |executor, pairs| {
                    executor.produce(scan, pairs, consume)
                })? {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    /// Produces the rows for pairs of the scanned key.
    fn produce(
        &mut self,
        scan: &Scan,
        pairs: &[(Bytes, Bytes)],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let table = &scan.source.table;
        let mut produce = |executor: &mut Self, mut row: Row| {
            executor.slots[scan.source.columns()].swap_with_slice(&mut row.values);
            executor.slots[scan.source.key_slot()] = Value::Bytes(row.key);
            consume(executor)
        };
        let Some(index) = scan.index else {
            return self.each(pairs, |executor, pair| {
                produce(executor, Row::decode(table, pair.clone())?)
            });
        };
        let keys: Vec<Bytes> =
            pairs.iter().map(|(_, handle)| key::row_key(table.id, handle).into()).collect();
        let rows = self.txn()?.get_many(&keys)?;
        self.each(pairs.iter().zip(keys).zip(rows), |executor, (((entry, _), key), stored)| {
            // An entry of the snapshot is outdated if this transaction has written a newer version of its row.
            match stored.map(|it| Row::decode(table, (key, it))).transpose()? {
                Some(row) if row.index_key(table, &table.indexes[index]) == entry => {
                    produce(executor, row)
                }
                _ => Ok(true),
            }
        })
    }

    /// Returns the ranges that a scan reads, in ascending order.
    pub(super) fn key_ranges(&mut self, scan: &Scan) -> Result<Vec<KeyRange>> {
        let table = &scan.source.table;
        let prefix = scan.index.map_or_else(
            || key::row_key(table.id, &[]),
            |at| key::index_prefix(table.id, table.indexes[at].id),
        );
        let mut ranges = vec![KeyRange::with_prefix(prefix)];
        for (at, bounds) in scan.bounds.iter().enumerate() {
            let column = self.column_ranges(bounds, scan.key_type(at))?;
            ranges = ranges
                .iter()
                .flat_map(|point| column.iter().map(|it| it.under(&point.start)))
                .collect();
        }
        Ok(ranges)
    }

    fn column_ranges(&mut self, bounds: &Bounds, ty: &Type) -> Result<Vec<KeyRange>> {
        let mut of_each = |parts: &[Bounds]| {
            parts.iter().map(|it| self.column_ranges(it, ty)).collect::<Result<Vec<_>>>()
        };
        Ok(match bounds {
            Bounds::Any(parts) => range::union(of_each(parts)?.concat()),
            Bounds::All(parts) => of_each(parts)?
                .into_iter()
                .reduce(|a, b| range::intersection(&a, &b))
                .unwrap_or_default(),
            Bounds::Null => vec![KeyRange::with_prefix(key::of([&Value::Null]))],
            Bounds::Prefix(prefix) => {
                let low = ty.collation().prefix_key(prefix).into_owned();
                // The collation may ignore all characters of the prefix.
                let high =
                    Some(range::successor(low.clone())).filter(|it| !it.is_empty()).map(Into::into);
                vec![KeyRange::between(
                    Included(&low.into()),
                    high.as_ref().map_or(Unbounded, Excluded),
                )]
            }
            Bounds::Compare(comparison, value) => {
                compared(*comparison, &self.eval(value)?, ty).into_iter().collect()
            }
        })
    }
}

/// Returns the values of a column that satisfy a comparison with a value, which may be of another type.
fn compared(comparison: Comparison, value: &Value, ty: &Type) -> Option<KeyRange> {
    let nearest = match (ty.widened(), value) {
        (Type::Text(..), Value::Bytes(_)) => value.clone(),
        (Type::DateTime(_), _) => Type::DateTime(6).cast(value.clone()),
        (ty, _) => ty.cast(value.clone()),
    };
    // No value of the column lies between the two, so only the nearest one is in doubt: `id < 2.5` is `id < 3`.
    let key = key::comparable(&nearest);
    let bound =
        if comparison.holds(nearest.compare(value)?) { Included(&key) } else { Excluded(&key) };
    let side = |ordering| if comparison.holds(ordering) { Unbounded } else { bound };
    Some(KeyRange::between(side(Ordering::Less), side(Ordering::Greater)))
        .filter(|it| it.start < it.end)
}
