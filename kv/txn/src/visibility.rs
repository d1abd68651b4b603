//! Visibility of locked keys to reads.

use bytes::Bytes;
use proto::txn::{LockKind, ReadPoint};

use crate::lock::Lock;
use crate::mvcc::Reader;

/// Effect of a lock on a read.
#[derive(Debug)]
pub(crate) enum Meeting {
    /// The read goes past it, and sees what was committed before.
    Past,
    /// The read sees the locked value.
    Through,
    /// Only the status of the lock's transaction tells what the read must see.
    Stop,
}

/// Decides what a lock on `key` means to a read. It reads nothing itself.
///
/// The read goes `Past` the lock if any of these holds:
///
/// - The lock changes no value: its kind is `Lock` or `Pessimistic`.
/// - Its `min_commit_ts` is above the read's timestamp.
/// - Its `start_ts` is in `point.ignored`.
/// - The read is at `ReadPoint::LATEST`, and this is the primary lock of a two-phase commit (no
///   `secondaries`), which proves that the transaction has not committed.
///
/// Otherwise it reads `Through` the lock if its `start_ts` is in `point.committed`, and must `Stop`
/// if not.
pub(crate) fn meet(key: &[u8], lock: &Lock, point: &ReadPoint) -> Meeting {
    // stage 4b
    let changes_key = matches!(lock.kind, LockKind::Put | LockKind::Delete);
    // A transaction that is not committed yet is no part of the present state. Of one with two phases, the
    // primary lock proves that.
    let is_uncommitted =
        point.ts == ReadPoint::LATEST && lock.primary == key && lock.secondaries.is_none();
    if !changes_key
        || lock.min_commit_ts > point.ts
        || is_uncommitted
        || point.ignored.contains(&lock.start_ts)
    {
        Meeting::Past
    } else if point.committed.contains(&lock.start_ts) {
        Meeting::Through
    } else {
        Meeting::Stop
    }
}

/// Returns the value that a lock holds; `None` if it removes the key.
pub(crate) fn locked_value(
    reader: Reader<'_>,
    key: &[u8],
    lock: &Lock,
) -> engine::Result<Option<Bytes>> {
    match lock.kind {
        LockKind::Put => reader.value(key, lock.short_value.as_ref(), lock.start_ts).map(Some),
        _ => Ok(None),
    }
}
