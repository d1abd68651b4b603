//! Passes over write records that seek past the many versions of a hot key.
//!
//! Versions stay until the safe point passes them, so a counter can have a hundred thousand. A scan needs only one. It
//! steps over the first few records of a key, which is cheaper than a seek, and then looks that one up.

use std::iter::from_fn;

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, View};
use proto::txn::Timestamp;

use crate::keys::{TIMESTAMP_BYTES, after_versions, invalid};
use crate::record::Record;

/// Number of records of one key after which a pass seeks.
pub(crate) const STEPS_MAX: usize = 32;

/// The consecutive records of one key that a pass has met.
#[derive(Default)]
pub(crate) struct Run {
    /// The encoded key.
    pub(crate) key: Vec<u8>,
    records: usize,
}

impl Run {
    /// Counts a record of an encoded key. Returns whether that key has had too many.
    pub(crate) fn add(&mut self, key: &[u8]) -> bool {
        if key != self.key {
            key.clone_into(&mut self.key);
            self.records = 0;
        }
        self.records += 1;
        self.records > STEPS_MAX
    }

    /// Returns the part of a range that a pass reaches after this key.
    pub(crate) fn beyond(&self, range: &Range, direction: Direction) -> Range {
        beyond(&self.key, range, direction)
    }

    fn add_version(&mut self, version: &[u8]) -> bool {
        self.add(key_of(version))
    }
}

/// Returns the encoded key of a version.
pub(crate) fn key_of(version: &[u8]) -> &[u8] {
    &version[..version.len().saturating_sub(TIMESTAMP_BYTES)]
}

/// Returns the part of a range that a pass reaches after all versions of an encoded key.
pub(crate) fn beyond(key: &[u8], range: &Range, direction: Direction) -> Range {
    match direction {
        Direction::Forward => Range { start: after_versions(key), end: range.end.clone() },
        Direction::Backward => Range::new(range.start.clone(), key.to_vec()),
    }
}

/// Returns the stored pair of the record that decides the value of an encoded key at a timestamp.
pub(crate) fn deciding(
    view: &dyn View,
    key: &[u8],
    ts: Timestamp,
) -> engine::Result<Option<(Bytes, Bytes)>> {
    let start = [key, &(!ts.0).to_be_bytes()[..]].concat();
    for pair in view.iter(Cf::Write, Range::new(start, after_versions(key)), Direction::Forward) {
        let (key, bytes) = pair?;
        if Record::parse(&bytes).ok_or_else(|| invalid("a record"))?.0.is_visible() {
            return Ok(Some((key, bytes)));
        }
    }
    Ok(None)
}

/// Returns the records of a range. Of a key with many, it returns the first few and then the one that decides at `ts`.
pub(crate) fn records(
    view: &dyn View,
    range: Range,
    direction: Direction,
    ts: Timestamp,
) -> Pairs<'_> {
    let (mut run, mut pairs) = (Run::default(), view.iter(Cf::Write, range.clone(), direction));
    Box::new(from_fn(move || {
        loop {
            match pairs.next()? {
                Ok((key, _)) if run.add_version(&key) => {}
                pair => return Some(pair),
            }
            pairs = view.iter(Cf::Write, run.beyond(&range, direction), direction);
            if let Some(pair) = deciding(view, &run.key, ts).transpose() {
                return Some(pair);
            }
        }
    }))
}

/// Returns the keys of the records of a range, but only the first few of each user's key.
pub(crate) fn record_keys(view: &dyn View, range: Range, direction: Direction) -> Entries<'_> {
    let (mut run, mut keys) = (Run::default(), view.keys(Cf::Write, range.clone(), direction));
    Box::new(from_fn(move || {
        loop {
            match keys.next()? {
                Ok(key) if run.add_version(&key) => {}
                key => return Some(key),
            }
            keys = view.keys(Cf::Write, run.beyond(&range, direction), direction);
        }
    }))
}
