//! The present state of keys that may have changed: [`describe_changes`].

use std::collections::BTreeSet;

use bytes::Bytes;
use engine::View;
use proto::txn::changes::{Changes, Newest, PENDING_MAX};
use proto::txn::keys::KEY_BYTES_MAX;
use proto::txn::{LockKind, ReadPoint, RecordKind, Response, Timestamp};

use crate::mvcc::Reader;
use crate::prefetch::prefetching;
use crate::read::scan_locks;

/// Maximum bytes of the keys and values of an answer.
const BYTES_MAX: usize = 4 << 20;

/// Completes an answer whose pending keys are those of prewrites in flight. `written` has the keys that may have changed, or is
/// `None` for a first query, which gets all locks instead. Returns `None` if the answer would be too large.
///
/// # Errors
/// If the engine cannot be read.
pub fn describe_changes(
    view: &dyn View,
    mut changes: Changes,
    written: Option<&[Bytes]>,
    safe_point: Timestamp,
) -> engine::Result<Option<Changes>> {
    let (reader, range) = (Reader::new(view), changes.range.clone());
    let is_wanted = |key: &Bytes| range.contains(key) && key.len() <= KEY_BYTES_MAX;
    let mut pending: BTreeSet<Bytes> = changes.pending.drain(..).filter(is_wanted).collect();
    if written.is_none() {
        let bounds = (&range.start, Some(&range.end));
        let Response::Locks { locks, next: None } =
            scan_locks(view, bounds, PENDING_MAX as u32, ReadPoint::LATEST)?
        else {
            return Ok(None);
        };
        pending.extend(locks.into_iter().filter(|it| changes_key(it.kind)).map(|it| it.key));
    }
    let mut bytes = 0;
    let mut written: Vec<&Bytes> =
        written.into_iter().flatten().filter(|it| is_wanted(it)).collect();
    written.sort_unstable();
    written.dedup();
    for &key in prefetching(view, &written) {
        if pending.contains(key) || reader.lock(key)?.is_some_and(|it| changes_key(it.kind)) {
            pending.insert(key.clone());
            continue;
        }
        let newest = newest(reader, key, safe_point)?;
        bytes += key.len() + newest.value.as_ref().map_or(0, Bytes::len);
        if bytes > BYTES_MAX {
            return Ok(None);
        }
        changes.versions.push(newest);
    }
    bytes += pending.iter().map(Bytes::len).sum::<usize>();
    changes.pending.extend(pending);
    Ok((changes.pending.len() <= PENDING_MAX && bytes <= BYTES_MAX).then_some(changes))
}

fn changes_key(kind: LockKind) -> bool {
    matches!(kind, LockKind::Put | LockKind::Delete)
}

fn newest(reader: Reader<'_>, key: &Bytes, safe_point: Timestamp) -> engine::Result<Newest> {
    for found in reader.records(key, ReadPoint::LATEST) {
        let (commit_ts, record) = found?;
        if record.is_visible() {
            let value = (record.kind == RecordKind::Put).then(|| reader.value_of(key, &record));
            return Ok(Newest::new(key.clone(), value.transpose()?, commit_ts));
        }
    }
    // The key may have had a value before the safe point.
    Ok(Newest::new(key.clone(), None, safe_point))
}
