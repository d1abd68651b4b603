//! Scans that feed a [`Reducer`] instead of returning their pairs.
//!
//! They pass many more keys than they return, so they borrow from the engine, and look at the locks afterwards: in just
//! the range that they have covered.

use std::mem::take;

use bytes::Bytes;
use engine::{Cf, Direction, Next, Range, View, Visitor, Walk};
use proto::txn::pushdown::Reducer;
use proto::txn::{KeyError, Read, ReadPoint, RecordKind, Response, Timestamp};

use crate::keys::{TIMESTAMP_BYTES, invalid, range_of, user_key};
use crate::lock::Lock;
use crate::long_values::LongValues;
use crate::record::Record;
use crate::versions::{Run, STEPS_MAX, deciding};
use crate::visibility::{Meeting, meet};

/// Maximum number of locks that one response reports.
const LOCKS_MAX: usize = 1024;

/// The number of records that cost as much as the seek to another range.
const RECORDS_PER_RANGE: usize = 4;

/// The state of a pass over records.
struct Pass<'a> {
    view: &'a dyn View,
    reducer: &'a mut dyn Reducer,
    needs_values: bool,
    long_values: LongValues<'a>,
    ts: Timestamp,
    /// Number of further records after which the pass ends with the next key.
    records_left: usize,
    /// The key that it is at.
    run: Run,
    /// That key's newest visible record so far, if the reducer has yet to get it. Otherwise it is empty.
    pending: Vec<u8>,
    /// Whether the reducer has got that key.
    is_settled: bool,
    /// Whether the walk has stopped in order to seek past that key.
    seeks: bool,
    /// The encoded key after which the pass has ended early.
    last: Option<Vec<u8>>,
}

/// Executes a [`Read::Scan`] through a reducer, over about `records_max` records at most instead of its limit. Returns
/// `None` if only [`read`](fn@crate::read) can answer: for any other read, or if a value is still in its lock.
///
/// # Errors
/// If the engine cannot be read.
pub fn reduce(
    view: &dyn View,
    read: &Read,
    reducer: &mut dyn Reducer,
    records_max: usize,
) -> engine::Result<Option<Response>> {
    let Read::Scan { start, end, reverse, keys_only: false, point, .. } = read else {
        return Ok(None);
    };
    let direction = if *reverse { Direction::Backward } else { Direction::Forward };
    let parts = match reducer.ranges() {
        None => vec![(start.clone(), end.clone())],
        Some(_) if *reverse => return Ok(None),
        Some(wanted) => {
            wanted.into_iter().filter_map(|it| clipped(it, start, end.as_ref())).collect()
        }
    };
    let (mut records_left, mut locks, mut next) = (records_max, Vec::new(), None);
    for (at, (start, end)) in parts.iter().enumerate() {
        if at > 0 && records_left == 0 {
            next = Some(start.clone());
            break;
        }
        let range = range_of(start, end.as_deref());
        let long_values = LongValues::new(view, range.clone(), direction);
        let mut pass = Pass::new(view, reducer, long_values, point.ts, records_left);
        pass.run(&range, direction)?;
        records_left = pass.records_left.saturating_sub(RECORDS_PER_RANGE);
        let last = pass.last.as_deref().map(user_key).transpose()?;
        next = last.map(|key| if *reverse { key } else { [&key, &[0][..]].concat().into() });
        let covered = match &next {
            Some(next) if *reverse => range_of(next, end.as_deref()),
            Some(next) => range_of(start, Some(next)),
            None => range,
        };
        if !add_blocking_locks(view, covered, point, &mut locks)? {
            return Ok(None);
        }
        if next.is_some() {
            break;
        }
    }
    Ok(Some(match locks.is_empty() {
        true => Response::Pairs { pairs: reducer.finish(), next },
        false => Response::Failed(locks),
    }))
}

/// Returns the part of a range that lies within a scan, if there is one.
fn clipped(
    range: std::ops::Range<Bytes>,
    start: &Bytes,
    end: Option<&Bytes>,
) -> Option<(Bytes, Option<Bytes>)> {
    let (start, end) = (start.max(&range.start), end.map_or(&range.end, |it| it.min(&range.end)));
    (start < end).then(|| (start.clone(), Some(end.clone())))
}

/// Collects the locks that stop a read. Returns `false` if it has to read through one.
fn add_blocking_locks(
    view: &dyn View,
    range: Range,
    point: &ReadPoint,
    locks: &mut Vec<KeyError>,
) -> engine::Result<bool> {
    for pair in view.iter(Cf::Lock, range, Direction::Forward) {
        let (key, bytes) = pair?;
        let (key, lock) = (user_key(&key)?, Lock::decode(&bytes).ok_or_else(|| invalid("a lock"))?);
        match meet(&key, &lock, point) {
            Meeting::Past => {}
            Meeting::Through => return Ok(false),
            Meeting::Stop if locks.len() == LOCKS_MAX => break,
            Meeting::Stop => locks.push(KeyError::Locked(lock.info(&key))),
        }
    }
    Ok(true)
}

impl<'a> Pass<'a> {
    fn new(
        view: &'a dyn View,
        reducer: &'a mut dyn Reducer,
        long_values: LongValues<'a>,
        ts: Timestamp,
        records_left: usize,
    ) -> Self {
        let (run, pending) = (Run::default(), Vec::new());
        Pass {
            view,
            needs_values: reducer.needs_values(),
            reducer,
            long_values,
            ts,
            records_left,
            run,
            pending,
            is_settled: false,
            seeks: false,
            last: None,
        }
    }

    fn run(&mut self, range: &Range, direction: Direction) -> engine::Result<()> {
        self.walk(range.clone(), direction)?;
        while take(&mut self.seeks) {
            if !self.is_settled {
                let deciding = deciding(self.view, &self.run.key, self.ts)?;
                self.pending = deciding.map_or_else(Vec::new, |(_, record)| record.to_vec());
            }
            self.walk(self.run.beyond(range, direction), direction)?;
        }
        match self.last {
            None => self.settle_pending().map(|_| self.last = None),
            Some(_) => Ok(()),
        }
    }

    fn walk(&mut self, range: Range, direction: Direction) -> engine::Result<()> {
        let (view, mut failure) = (self.view, None);
        let mut walk = Walk::new(Cf::Write, range, direction);
        walk.needs_prefixes_only = !self.needs_values;
        let mut visit = |key: &[u8], record: &[u8]| {
            self.visit(key, record, direction).unwrap_or_else(|error| {
                failure = Some(error);
                Next::Stop
            })
        };
        view.walk(walk, &mut Visitor::new(&mut visit))?;
        failure.map_or(Ok(()), Err)
    }

    fn visit(&mut self, key: &[u8], record: &[u8], direction: Direction) -> engine::Result<Next> {
        let split = key.split_last_chunk::<TIMESTAMP_BYTES>();
        let (key, inverted) = split.ok_or_else(|| invalid("a key has no timestamp"))?;
        let (parsed, _) = Record::parse(record).ok_or_else(|| invalid("a record"))?;
        let is_visible = parsed.is_visible() && !u64::from_be_bytes(*inverted) <= self.ts.0;
        self.records_left = self.records_left.saturating_sub(1);
        if key != self.run.key {
            self.is_settled = false;
            if !self.pending.is_empty() && !self.settle_pending()? {
                return Ok(Next::Stop);
            }
        }
        self.seeks = self.run.add(key) || self.is_settled;
        if self.seeks {
            return Ok(Next::Stop);
        }
        if is_visible && direction == Direction::Forward {
            self.is_settled = true;
            let skip = Next::PrefixUpTo { len: key.len(), keys: STEPS_MAX };
            return Ok(if self.settle(key, record)? { skip } else { Next::Stop });
        }
        // Backward, the oldest version comes first, so a key is settled when the next one begins.
        if is_visible {
            record.clone_into(&mut self.pending);
        }
        Ok(Next::Pair)
    }

    fn settle_pending(&mut self) -> engine::Result<bool> {
        let (key, mut record) = (take(&mut self.run.key), take(&mut self.pending));
        let goes_on = record.is_empty() || self.settle(&key, &record)?;
        record.clear();
        (self.run.key, self.pending) = (key, record);
        Ok(goes_on)
    }

    /// Handles the record that decides the value of a key. Returns whether the pass goes on.
    fn settle(&mut self, key: &[u8], record: &[u8]) -> engine::Result<bool> {
        let takes_more = match Record::parse(record) {
            Some((Record { kind: RecordKind::Put, .. }, _)) if !self.needs_values => {
                self.reducer.add(key, &[])
            }
            Some((_, Some(value))) => self.reducer.add(key, value),
            Some((Record { kind: RecordKind::Put, start_ts, .. }, None)) => {
                self.long_values.reach(key);
                let version = [key, &(!start_ts.0).to_be_bytes()].concat();
                let value: Option<Bytes> = self.view.get(Cf::Default, &version)?;
                self.reducer.add(key, &value.ok_or_else(|| invalid("a record without its value"))?)
            }
            _ => true,
        };
        if !takes_more || self.records_left == 0 {
            self.last = Some(key.to_vec());
        }
        Ok(self.last.is_none())
    }
}
