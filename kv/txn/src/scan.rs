//! Scans at a timestamp: one pass over the locks and the records of a range, side by side.

use std::iter::Peekable;

use bytes::{Bytes, BytesMut};
use engine::{Cf, Direction, Entries, Pairs, Range, View};
use proto::txn::{KeyError, Read, ReadPoint, RecordKind, Response, Timestamp};

use crate::error::{Error, Result};
use crate::keys::{invalid, range_of, split_version, user_key};
use crate::lock::Lock;
use crate::long_values::LongValues;
use crate::mvcc::Reader;
use crate::record::Record;
use crate::versions::{record_keys, records};
use crate::visibility::{Meeting, locked_value, meet};

/// Bytes of keys and values after which a part of a scan ends.
const PART_BYTES: usize = 4 << 20;

/// Maximum number of records in the first window of a scan.
const WINDOW_RECORDS: u32 = 1024;

/// A pass over the keys of a range that have a lock or a record.
struct Cursor<'a> {
    /// The locks of the present window.
    locks: Peekable<Pairs<'a>>,
    records: Peekable<Pairs<'a>>,
    direction: Direction,
    windows: Windows<'a>,
    /// `None` if the scan returns only keys.
    long_values: Option<LongValues<'a>>,
}

/// Divides a range into windows with a bounded number of records, in which locks are looked for one after the other.
///
/// Every commit removes a lock, and an engine steps over removed keys until it has compacted them. Looking for the next
/// lock in the whole range would thus cost each page of a scan as much as all recent commits ahead of it.
struct Windows<'a> {
    view: &'a dyn View,
    /// The keys of the records after the present window.
    ahead: Entries<'a>,
    /// The range after the present window; `None` if that is the last.
    rest: Option<Range>,
    /// Number of records in the next window.
    records: usize,
}

impl<'a> Windows<'a> {
    /// Returns the locks of the next window; `None` after the last.
    fn next(&mut self, direction: Direction) -> engine::Result<Option<Pairs<'a>>> {
        let Some(mut window) = self.rest.take() else { return Ok(None) };
        // A record that cannot be read fails the scan once it gets there.
        if let Some(Ok(key)) = self.ahead.nth(self.records) {
            let bound = split_version(&key)?.0;
            let before = Range { start: window.start.clone(), end: Some(bound.clone()) };
            let after = Range { start: bound, end: window.end };
            (window, self.rest) = match direction {
                Direction::Forward => (before, Some(after)),
                Direction::Backward => (after, Some(before)),
            };
        }
        self.records = self.records.saturating_mul(2);
        Ok(Some(self.view.iter(Cf::Lock, window, direction)))
    }

    /// Whether the lock of an encoded key, or of one before it, would be in a later window.
    fn lacks(&self, key: Option<&Bytes>) -> bool {
        self.rest.as_ref().is_some_and(|rest| key.is_none_or(|key| rest.contains(key)))
    }
}

/// Lock and newest visible record of a key.
struct Found {
    lock: Option<Lock>,
    /// The newest record up to the scan's timestamp that sets or removes the key.
    record: Option<Record>,
}

impl<'a> Cursor<'a> {
    /// Begins a pass at a timestamp over a range of encoded keys, of which about `limit` will be taken, with their values unless
    /// `keys_only`.
    fn new(
        view: &'a dyn View,
        range: Range,
        direction: Direction,
        ts: Timestamp,
        (limit, keys_only): (u32, bool),
    ) -> Cursor<'a> {
        let long_values = (!keys_only).then(|| LongValues::new(view, range.clone(), direction));
        let records = records(view, range.clone(), direction, ts).peekable();
        let ahead = record_keys(view, range.clone(), direction);
        let windows = Windows {
            view,
            ahead,
            rest: Some(range),
            records: 1 + limit.min(WINDOW_RECORDS) as usize,
        };
        let none: Pairs<'a> = Box::new(std::iter::empty());
        Cursor { locks: none.peekable(), records, direction, windows, long_values }
    }

    /// Returns the encoded key that comes next.
    fn peek(&mut self) -> engine::Result<Option<Bytes>> {
        let record = match self.records.peek() {
            Some(Ok((key, record))) => {
                let key = split_version(key)?.0;
                if let Some(long_values) = &mut self.long_values
                    && let Some((Record { kind: RecordKind::Put, .. }, None)) =
                        Record::parse(record)
                {
                    long_values.reach(&key);
                }
                Some(key)
            }
            Some(Err(_)) => return self.records.next().transpose().map(|_| None),
            None => None,
        };
        while self.locks.peek().is_none()
            && self.windows.lacks(record.as_ref())
            && let Some(locks) = self.windows.next(self.direction)?
        {
            self.locks = locks.peekable();
        }
        let lock = match self.locks.peek() {
            Some(Ok((key, _))) => Some(key.clone()),
            Some(Err(_)) => return self.locks.next().transpose().map(|_| None),
            None => None,
        };
        Ok(match (lock, record) {
            (Some(lock), Some(record)) if self.direction == Direction::Forward => {
                Some(lock.min(record))
            }
            (lock, record) => lock.max(record),
        })
    }

    /// Consumes the lock and all write records of the key `encoded`, which `peek` has just
    /// returned.
    ///
    /// They are at the front of `self.locks` and `self.records`, and their keys start with
    /// `encoded`; either may be missing. Leave the next key's items in place, and pass on read
    /// errors.
    ///
    /// Returns the lock, and the newest record at or before `point.ts` that `is_visible`. A forward
    /// scan meets the newest record first, and a backward scan meets it last.
    fn take(&mut self, encoded: &Bytes, point: &ReadPoint) -> engine::Result<Found> {
        // stage 4c
        let is_here = |pair: &engine::Result<(Bytes, Bytes)>| match pair {
            Ok((key, _)) => key.starts_with(encoded),
            Err(_) => true,
        };
        let mut found = Found { lock: None, record: None };
        if let Some(pair) = self.locks.next_if(is_here) {
            found.lock = Some(Lock::decode(&pair?.1).ok_or_else(|| invalid("a lock"))?);
        }
        while let Some(pair) = self.records.next_if(is_here) {
            let (key, bytes) = pair?;
            // Backward, the oldest version comes first, and newer ones replace it.
            let is_newest = found.record.is_none() || self.direction == Direction::Backward;
            if is_newest && split_version(&key)?.1 <= point.ts {
                let record = Record::decode(&bytes).ok_or_else(|| invalid("a record"))?;
                if record.is_visible() {
                    found.record = Some(record);
                }
            }
        }
        Ok(found)
    }
}

/// Executes a [`Read::Scan`], treating each key as a get would.
///
/// Walk a `Cursor` over `range_of` the bounds, at `point.ts`, with `peek` and `take`; `user_key` decodes a key. For
/// a lock, `meet` decides: `Stop` adds a `KeyError::Locked` and goes on, and `Through` uses
/// `locked_value`. Otherwise a `Put` record has a value (`Reader::value_of`). With `keys_only`,
/// values are empty.
///
/// Stop before the next key once pairs and locks together reach `limit`, or the pairs reach
/// `PART_BYTES`. `next` is then that key, or its `successor` in a reverse scan, where it becomes
/// the exclusive end. It is `None` if the range is exhausted. If any lock stopped the scan, fail
/// with all of them instead.
pub(crate) fn scan(reader: Reader<'_>, read: &Read) -> Result<Response> {
    // stage 4c
    let Read::Scan { start, end, limit, reverse, keys_only, point } = read else {
        unreachable!("the caller has matched it")
    };
    let direction = if *reverse { Direction::Backward } else { Direction::Forward };
    let range = range_of(start, end.as_deref());
    let mut cursor = Cursor::new(reader.view, range, direction, point.ts, (*limit, *keys_only));
    let (mut pairs, mut locks, mut bytes, mut next) = (Vec::new(), Vec::new(), 0, None);
    while let Some(encoded) = cursor.peek()? {
        let key = user_key(&encoded)?;
        if pairs.len() + locks.len() >= *limit as usize || bytes >= PART_BYTES {
            next = Some(if *reverse { successor(&key) } else { key });
            break;
        }
        let Found { lock, record } = cursor.take(&encoded, point)?;
        let met = lock.as_ref().map(|lock| (lock, meet(&key, lock, point)));
        let value = match met {
            Some((lock, Meeting::Stop)) => {
                locks.push(KeyError::Locked(lock.info(&key)));
                continue;
            }
            Some((lock, Meeting::Through)) => locked_value(reader, &key, lock)?,
            _ => match record.filter(|record| record.kind == RecordKind::Put) {
                Some(_) if *keys_only => Some(Bytes::new()),
                Some(record) => Some(reader.value_of(&key, &record)?),
                None => None,
            },
        };
        if let Some(value) = value {
            let value = if *keys_only { Bytes::new() } else { value };
            bytes += key.len() + value.len();
            pairs.push((key, value));
        }
    }
    if locks.is_empty() { Ok(Response::Pairs { pairs, next }) } else { Err(Error::Keys(locks)) }
}

/// Returns the key that follows directly.
fn successor(key: &Bytes) -> Bytes {
    let mut next = BytesMut::from(&key[..]);
    next.extend_from_slice(&[0]);
    next.freeze()
}
