//! Conflicts with what others have committed, or with a rollback.

use bytes::Bytes;
use proto::txn::{ConflictReason, KeyError, RecordKind, Timestamp};

use crate::error::{Error, Result};
use crate::mvcc::MvccTxn;

/// Fails with `WriteConflict` if the transaction may not write `key`. Looks only at write records.
///
/// - Another transaction committed after `seen`: fail with the given `reason`. A `Lock` record
///   counts; a `Rollback` does not, and neither does a commit at exactly `seen`.
/// - This transaction was rolled back, so the record at `txn.start_ts` is a `Rollback` or
///   `has_rollback`: fail with `ConflictReason::RolledBack`.
///
/// Report the newest such record, with its `start_ts` and the timestamp at which it is stored.
/// `seen` is `start_ts` for a prewrite, but later for a pessimistic lock, so search
/// all the way down to `start_ts`, with `Reader::records_since`.
pub(super) fn check_conflict(
    txn: &MvccTxn<'_>,
    key: &Bytes,
    seen: Timestamp,
    reason: ConflictReason,
) -> Result<()> {
    // stage 4b
    for found in txn.reader.records_since(key, txn.start_ts) {
        let (ts, record) = found?;
        let is_rollback = record.kind == RecordKind::Rollback;
        let reason = if ts == txn.start_ts && (is_rollback || record.has_rollback) {
            ConflictReason::RolledBack
        } else if ts > seen && !is_rollback {
            reason
        } else if ts > txn.start_ts {
            continue;
        } else {
            break;
        };
        return Err(Error::from(KeyError::WriteConflict {
            key: key.clone(),
            start_ts: txn.start_ts,
            conflict_start_ts: record.start_ts,
            conflict_commit_ts: ts,
            reason,
        }));
    }
    Ok(())
}
