//! Commit: replaces the lock of a key by a record.

use bytes::Bytes;
use proto::txn::{KeyError, LockKind, RecordKind, Response, Timestamp};

use crate::error::Result;
use crate::lock::Lock;
use crate::mvcc::MvccTxn;
use crate::record::Record;

/// Commits each key with `commit`, and returns `Done`.
///
/// Stop at the first error; `execute` discards the batch of a failed command.
pub(super) fn commit_keys<'a>(
    txn: &mut MvccTxn<'_>,
    keys: impl Iterator<Item = &'a Bytes>,
    commit_ts: Timestamp,
) -> Result<Response> {
    // stage 4b
    for key in keys {
        commit(txn, key, commit_ts)?;
    }
    Ok(Response::Done)
}

/// Commits one key of the transaction: replaces its lock with a write record (`put_commit`).
///
/// Fails with `CommitTsExpired` if `commit_ts` is below the lock's `min_commit_ts`.
///
/// If the key has no lock of this transaction, ask `Reader::record_of`. A commit record means a
/// retry: succeed and write nothing. A rollback or no record is `LockNotFound`. Never touch another
/// transaction's lock.
pub(super) fn commit(txn: &mut MvccTxn<'_>, key: &Bytes, commit_ts: Timestamp) -> Result<()> {
    // stage 4b
    let start_ts = txn.start_ts;
    let Some(lock) = txn.reader.lock(key)?.filter(|lock| lock.start_ts == start_ts) else {
        return match txn.reader.record_of(key, start_ts)? {
            Some((_, record)) if record.kind != RecordKind::Rollback => Ok(()),
            _ => Err(KeyError::LockNotFound { key: key.clone(), start_ts }.into()),
        };
    };
    let min_commit_ts = lock.min_commit_ts;
    if commit_ts < min_commit_ts {
        let key = key.clone();
        return Err(KeyError::CommitTsExpired { key, start_ts, commit_ts, min_commit_ts }.into());
    }
    put_commit(txn, key, lock, commit_ts)?;
    txn.delete_lock(key);
    Ok(())
}

/// Adds the write record for a lock at `commit_ts`, with `MvccTxn::put_record`. Leaves the lock
/// alone.
///
/// The record has the lock's kind, `start_ts` and `short_value`. A `Pessimistic` lock gets no
/// record: it was never prewritten, so the transaction did not change the key.
pub(super) fn put_commit(
    txn: &mut MvccTxn<'_>,
    key: &Bytes,
    lock: Lock,
    commit_ts: Timestamp,
) -> Result<()> {
    // stage 4b
    let kind = match lock.kind {
        LockKind::Put => Some(RecordKind::Put),
        LockKind::Delete => Some(RecordKind::Delete),
        LockKind::Lock => Some(RecordKind::Lock),
        // The request for the lock came late, or twice: the transaction has not changed the key.
        LockKind::Pessimistic => None,
    };
    if let Some(kind) = kind {
        let record = Record { short_value: lock.short_value, ..Record::new(kind, lock.start_ts) };
        txn.put_record(key, commit_ts, record)?;
    }
    Ok(())
}
