//! Reads at a timestamp, which respect locks.

use bytes::Bytes;
use engine::{Cf, Direction, View};
use proto::txn::{KeyError, Read, ReadPoint, RecordKind, Response, Timestamp, Version, Versions};

use crate::error::{Error, Result, into_response};
use crate::keys::{invalid, range_of, user_key};
use crate::lock::Lock;
use crate::mvcc::Reader;
use crate::prefetch::prefetching;
use crate::scan::scan;
use crate::visibility::{Meeting, locked_value, meet};

/// Executes a read.
///
/// # Errors
/// If the engine cannot be read. Locks are no error here, but [`Response::Failed`].
pub fn read(view: &dyn View, read: &Read) -> engine::Result<Response> {
    let reader = Reader::new(view);
    into_response(match read {
        Read::Get { key, point } => get(reader, key, point).map(Response::Value),
        Read::BatchGet { keys, point } => batch_get(reader, keys, point),
        Read::Scan { .. } => scan(reader, read),
        Read::ScanLocks { start, end, limit, max_ts } => {
            scan_locks(view, (start, end.as_ref()), *limit, *max_ts).map_err(Into::into)
        }
        Read::Versions { key } => versions(reader, key).map_err(Into::into),
    })
}

/// Reads a key at `point`, respecting its lock.
///
/// If the key is locked, ask `meet`: `Stop` fails with `KeyError::Locked` (`Lock::info`), and
/// `Through` returns the `locked_value`. Without a lock, or `Past` it, use `Reader::get`.
fn get(reader: Reader<'_>, key: &Bytes, point: &ReadPoint) -> Result<Option<Bytes>> {
    // stage 4b
    if let Some(lock) = reader.lock(key)? {
        match meet(key, &lock, point) {
            Meeting::Past => {}
            Meeting::Through => return Ok(locked_value(reader, key, &lock)?),
            Meeting::Stop => return Err(KeyError::Locked(lock.info(key)).into()),
        }
    }
    Ok(reader.get(key, point.ts)?)
}

/// Reads many keys. It fails with all their locks, so that the client can resolve them at once.
fn batch_get(reader: Reader<'_>, keys: &[Bytes], point: &ReadPoint) -> Result<Response> {
    let (mut values, mut locks) = (Vec::with_capacity(keys.len()), Vec::new());
    for key in prefetching(reader.view, keys) {
        match get(reader, key, point) {
            Ok(value) => values.push(value),
            Err(Error::Keys(errors)) => locks.extend(errors),
            Err(error) => return Err(error),
        }
    }
    if locks.is_empty() { Ok(Response::Values(values)) } else { Err(Error::Keys(locks)) }
}

/// Finds the locks of transactions up to `max_ts`.
pub(crate) fn scan_locks(
    view: &dyn View,
    (start, end): (&Bytes, Option<&Bytes>),
    limit: u32,
    max_ts: Timestamp,
) -> engine::Result<Response> {
    let mut locks = Vec::new();
    let range = range_of(start, end.map(|end| &end[..]));
    for pair in view.iter(Cf::Lock, range, Direction::Forward) {
        let (key, bytes) = pair?;
        let lock = Lock::decode(&bytes).ok_or_else(|| invalid("a lock"))?;
        if lock.start_ts > max_ts {
            continue;
        }
        let key = user_key(&key)?;
        if locks.len() == limit as usize {
            return Ok(Response::Locks { locks, next: Some(key) });
        }
        locks.push(lock.info(&key));
    }
    Ok(Response::Locks { locks, next: None })
}

/// Reads all that is stored of a key.
fn versions(reader: Reader<'_>, key: &Bytes) -> engine::Result<Response> {
    let mut versions = Vec::new();
    for found in reader.records(key, ReadPoint::LATEST) {
        let (commit_ts, record) = found?;
        let is_put = record.kind == RecordKind::Put;
        let value = if is_put { Some(reader.value_of(key, &record)?) } else { None };
        versions.push(Version {
            commit_ts,
            start_ts: record.start_ts,
            kind: record.kind,
            value,
            has_rollback: record.has_rollback,
        });
    }
    let lock = reader.lock(key)?.map(|lock| lock.info(key));
    Ok(Response::Versions(Versions { lock, versions }))
}
