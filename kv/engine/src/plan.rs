//! A normalized batch: its writes in the order in which an index applies them.

use std::ops::Deref;

use bytes::Bytes;

use crate::{Batch, Cf, Error, Range, Result, Write};

/// Maximum number of bytes in a key.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// Maximum number of bytes in a value: 512 MiB, and the heads that others put before them.
pub const VALUE_BYTES_MAX: usize = (512 << 20) + 64;

/// Maximum number of bytes of keys and values in a batch.
pub const BATCH_BYTES_MAX: usize = 1 << 30;

/// The last write of a key in a batch.
#[derive(Clone, Debug)]
pub(crate) struct Point<B = Bytes> {
    pub(crate) cf: Cf,
    pub(crate) key: B,
    /// The value; `None` removes the key.
    pub(crate) value: Option<B>,
}

/// The same as a batch: first all ranges are removed, then each key is written at most once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan<B = Bytes> {
    pub(crate) ranges: Vec<(Cf, Range)>,
    /// Ascending by column family and key, each once.
    pub(crate) points: Vec<Point<B>>,
}

impl Plan {
    /// Orders the writes of a batch.
    pub(crate) fn new(batch: Batch) -> Result<Plan> {
        let mut plan = Plan::with_room_for(&batch)?;
        for write in batch {
            match write {
                Write::Put { cf, key, value } => {
                    plan.points.push(Point { cf, key, value: Some(value) });
                }
                Write::Delete { cf, key } => plan.points.push(Point { cf, key, value: None }),
                Write::DeleteRange { cf, range } => plan.delete_range(cf, range),
            }
        }
        plan.sort();
        Ok(plan)
    }
}

impl<'a> Plan<&'a [u8]> {
    /// Orders the writes of a batch that keeps its keys and values.
    pub(crate) fn borrowing(batch: &'a Batch) -> Result<Plan<&'a [u8]>> {
        let mut plan = Plan::<&[u8]>::with_room_for(batch)?;
        for write in batch.writes() {
            match write {
                Write::Put { cf, key, value } => {
                    plan.points.push(Point { cf: *cf, key, value: Some(value) });
                }
                Write::Delete { cf, key } => plan.points.push(Point { cf: *cf, key, value: None }),
                Write::DeleteRange { cf, range } => plan.delete_range(*cf, range.clone()),
            }
        }
        plan.sort();
        Ok(plan)
    }
}

impl<B: Deref<Target = [u8]>> Plan<B> {
    /// Returns an empty plan, if the batch is within the limits.
    fn with_room_for(batch: &Batch) -> Result<Plan<B>> {
        let bytes = batch.writes().iter().map(check).sum::<Result<usize>>()?;
        if bytes > BATCH_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "the batch has {bytes} bytes, more than {BATCH_BYTES_MAX}: split it"
            )));
        }
        Ok(Plan { ranges: Vec::new(), points: Vec::with_capacity(batch.len()) })
    }

    fn delete_range(&mut self, cf: Cf, range: Range) {
        self.points.retain(|point| point.cf != cf || !range.contains(&point.key));
        if range.end.as_ref().is_none_or(|end| range.start < *end) {
            self.ranges.push((cf, range));
        }
    }

    fn sort(&mut self) {
        let ascending = |a: &Point<B>, b: &Point<B>| (a.cf, &*a.key) < (b.cf, &*b.key);
        if self.points.is_sorted_by(ascending) {
            return;
        }
        // A commit alternates between families, each of which ascends. Apart, they are runs that the sort only merges.
        self.points.sort_by_key(|point| point.cf);
        for family in self.points.chunk_by_mut(|a, b| a.cf == b.cf) {
            family.sort_by(|a, b| a.key.cmp(&b.key));
        }
        // Of several writes of a key the last one stays.
        self.points.dedup_by(|later, kept| {
            let is_same = later.cf == kept.cf && *later.key == *kept.key;
            if is_same {
                std::mem::swap(later, kept);
            }
            is_same
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.is_empty() && self.points.is_empty()
    }
}

/// Checks the limits of a write, and returns its size in bytes.
fn check(write: &Write) -> Result<usize> {
    let (keys, value) = match write {
        Write::Put { key, value, .. } => ([key.len(), 0], value.len()),
        Write::Delete { key, .. } => ([key.len(), 0], 0),
        Write::DeleteRange { range, .. } => {
            ([range.start.len(), range.end.as_ref().map_or(0, Bytes::len)], 0)
        }
    };
    if let Some(bytes) = keys.iter().find(|&&bytes| bytes > KEY_BYTES_MAX) {
        return Err(Error::Invalid(format!("a key has {bytes} bytes, more than {KEY_BYTES_MAX}")));
    }
    if value > VALUE_BYTES_MAX {
        return Err(Error::Invalid(format!(
            "a value has {value} bytes, more than {VALUE_BYTES_MAX}"
        )));
    }
    Ok(keys[0] + keys[1] + value)
}
