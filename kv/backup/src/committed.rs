//! The newest committed value of each key of transactions.
//!
//! Views of one moment are what a cluster would find after all its clients had crashed. So a lock is resolved as
//! a reader would resolve it then (Percolator, section 2.2), but within the views: nothing is written, no
//! transaction is waited for or aborted, and garbage collection need not be held back.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use engine::Cf;
use proto::txn::keys::{decode_key, encode_key, end, split_key};
use proto::txn::{LockKind, ReadPoint, RecordKind, Timestamp};
use txn::{Lock, Record, version_key};

use crate::error::{Error, Result};
use crate::record::{Key, Records, Space, Value};
use crate::stream::{self, Stream, align};
use crate::views::{Pairs, Views};

/// Progress of a transaction at one key.
enum Progress {
    Committed,
    /// Prewritten for an asynchronous commit; the primary key lists the others.
    Prewritten(Vec<Bytes>),
    Uncommitted,
}

/// Reads the keys, in one pass over each of the three column families.
pub(crate) fn records<'a>(views: &'a Views<'_>) -> Records<'a> {
    let all = |cf| views.scan(cf, encode_key(b""), end());
    let mut values = all(Cf::Default);
    let both = align(committed_locks(views, all(Cf::Lock)), newest_records(all(Cf::Write)));
    stream::filter_map(both, move |encoded, (locked, newest)| {
        let Some(record) = locked.or(newest).filter(|it| it.kind == RecordKind::Put) else {
            return Ok(None);
        };
        let (key, _) = decode_key(&encoded).ok_or_else(|| Error::undecodable(&encoded))?;
        let value = match record.short_value {
            Some(value) => value,
            None => skip_to(&mut values, &version_key(&key, record.start_ts))?,
        };
        Ok(Some((Key { space: Space::Txn, bytes: key }, Value::Plain(value))))
    })
}

/// Returns the value of a key that the stream has yet to reach.
fn skip_to(values: &mut Pairs<'_>, wanted: &Bytes) -> Result<Bytes> {
    match values.find(|pair| !matches!(pair, Ok((key, _)) if key < wanted)).transpose()? {
        Some((key, value)) if key == wanted => Ok(value),
        _ => Err(Error::undecodable(wanted)),
    }
}

/// Returns the newest record that sets or removes each key.
fn newest_records(records: Pairs<'_>) -> Stream<'_, Bytes, Record> {
    let mut last = Bytes::new();
    stream::filter_map(records, move |version, bytes| {
        let key = split_key(&version);
        let record = Record::decode(&bytes).ok_or_else(|| Error::undecodable(&version))?;
        if key == last || !record.is_visible() {
            return Ok(None);
        }
        last = key.clone();
        Ok(Some((key, record)))
    })
}

/// Returns the records that the locks of committed transactions will become.
fn committed_locks<'a>(views: &'a Views<'_>, locks: Pairs<'a>) -> Stream<'a, Bytes, Record> {
    let mut known = BTreeMap::new();
    stream::filter_map(locks, move |key, bytes| {
        let lock = Lock::decode(&bytes).ok_or_else(|| Error::undecodable(&key))?;
        let kind = match lock.kind {
            LockKind::Put => RecordKind::Put,
            LockKind::Delete => RecordKind::Delete,
            LockKind::Lock | LockKind::Pessimistic => return Ok(None),
        };
        let is_committed = match known.entry(lock.start_ts) {
            Entry::Occupied(entry) => *entry.get(),
            Entry::Vacant(entry) => *entry.insert(is_committed(views, &lock)?),
        };
        let record = Record { short_value: lock.short_value, ..Record::new(kind, lock.start_ts) };
        Ok(is_committed.then_some((key, record)))
    })
}

/// Whether the transaction of a lock has passed its commit point.
fn is_committed(views: &Views<'_>, lock: &Lock) -> Result<bool> {
    let secondaries = match progress(views, &lock.primary, lock.start_ts)? {
        Progress::Committed => return Ok(true),
        Progress::Uncommitted => return Ok(false),
        Progress::Prewritten(secondaries) => secondaries,
    };
    for key in secondaries {
        if matches!(progress(views, &key, lock.start_ts)?, Progress::Uncommitted) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn progress(views: &Views<'_>, key: &Bytes, start_ts: Timestamp) -> Result<Progress> {
    let lock = views.get(Cf::Lock, encode_key(key))?.and_then(|bytes| Lock::decode(&bytes));
    if let Some(lock) =
        lock.filter(|it| it.start_ts == start_ts && it.kind != LockKind::Pessimistic)
    {
        return Ok(lock.secondaries.map_or(Progress::Uncommitted, Progress::Prewritten));
    }
    // A rollback is stored at `start_ts`, and so is outside of the range.
    for pair in
        views.scan(Cf::Write, version_key(key, ReadPoint::LATEST), version_key(key, start_ts))
    {
        if Record::decode(&pair?.1).is_some_and(|record| record.start_ts == start_ts) {
            return Ok(Progress::Committed);
        }
    }
    Ok(Progress::Uncommitted)
}
