//! Ranges of keys: what conditions on the columns of an index become.

use std::ops::Bound;

use super::key;
use crate::value::Value;

/// The keys from `start` to before `end`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange {
    /// The first key.
    pub start: Vec<u8>,
    /// The key after the last one.
    pub end: Vec<u8>,
}

impl KeyRange {
    /// Returns the keys that begin with `prefix`, which must have a byte other than `0xff`.
    #[must_use]
    pub fn with_prefix(prefix: Vec<u8>) -> KeyRange {
        KeyRange { end: successor(prefix.clone()), start: prefix }
    }

    /// Returns the keys whose first value is within the bounds, and not null. More values may follow it.
    #[must_use]
    pub fn between(low: Bound<&Value>, high: Bound<&Value>) -> KeyRange {
        // stage 4d
        let start = match low {
            Bound::Included(value) => key::encode([value]),
            Bound::Excluded(value) => successor(key::encode([value])),
            Bound::Unbounded => successor(key::encode([&Value::Null])),
        };
        let end = match high {
            Bound::Included(value) => successor(key::encode([value])),
            Bound::Excluded(value) => key::encode([value]),
            Bound::Unbounded => vec![0xff],
        };
        KeyRange { start, end }
    }

    /// Returns the range with `prefix` before each key.
    #[must_use]
    pub fn under(&self, prefix: &[u8]) -> KeyRange {
        KeyRange { start: [prefix, &self.start].concat(), end: [prefix, &self.end].concat() }
    }
}

/// Returns the least bytes above all that begin with `prefix`; empty if there are none.
#[must_use]
pub fn successor(mut prefix: Vec<u8>) -> Vec<u8> {
    // stage 4d
    while let Some(last) = prefix.pop() {
        if last < 0xff {
            prefix.push(last + 1);
            break;
        }
    }
    prefix
}

/// Sorts ranges, and merges those that overlap. Neighbours stay apart, so that points remain points.
#[must_use]
pub fn union(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    // stage 4d
    ranges.retain(|range| range.start < range.end);
    ranges.sort();
    ranges.dedup_by(|next, last| {
        let overlaps = next.start < last.end;
        if overlaps && next.end > last.end {
            last.end = std::mem::take(&mut next.end);
        }
        overlaps
    });
    ranges
}

/// Returns the keys that are in both lists, each of which is sorted and without overlaps.
#[must_use]
pub fn intersection(mut left: &[KeyRange], mut right: &[KeyRange]) -> Vec<KeyRange> {
    // stage 4d
    let mut both = Vec::new();
    while let ([a, after_a @ ..], [b, after_b @ ..]) = (left, right) {
        let (start, end) = ((&a.start).max(&b.start), (&a.end).min(&b.end));
        if start < end {
            both.push(KeyRange { start: start.clone(), end: end.clone() });
        }
        if a.end <= b.end { left = after_a } else { right = after_b }
    }
    both
}
