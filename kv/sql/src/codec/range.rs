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

    /// Returns the range of keys whose first value is within the bounds, and not null.
    ///
    /// More values may follow the first, so including or excluding a bound applies to every key
    /// with that prefix: use `key::encode` and `successor`. An unbounded start lies after all
    /// nulls. No type tag is `0xff`, which can serve as an unbounded end.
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

/// Returns the smallest byte string above all that begin with `prefix`.
///
/// Trailing `0xff` bytes cannot be incremented. The result is empty if the prefix has no other
/// byte.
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

/// Sorts ranges, drops the empty ones, and merges those that overlap.
///
/// One range may lie wholly inside another. Ranges that only touch stay apart, so that point
/// lookups remain point lookups.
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

/// Returns the keys that are in both lists, as sorted, non-empty ranges.
///
/// Each list is sorted and has no overlaps, so one pass is enough. A range may overlap several of
/// the other list.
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
