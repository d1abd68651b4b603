//! Rollback: removes the lock of a key, and prevents that it comes back.

use bytes::Bytes;
use proto::txn::{KeyError, LockKind, RecordKind, Response, Timestamp};

use crate::error::Result;
use crate::lock::Lock;
use crate::mvcc::MvccTxn;

/// Rolls back each key with `roll_back`, and returns `Done`.
///
/// Stop at the first error; `execute` discards the batch of a failed command.
pub(super) fn roll_back_keys<'a>(
    txn: &mut MvccTxn<'_>,
    keys: impl Iterator<Item = &'a Bytes>,
) -> Result<Response> {
    // stage 4c
    for key in keys {
        roll_back(txn, key)?;
    }
    Ok(Response::Done)
}

/// Rolls back one key of the transaction.
///
/// If the key has this transaction's lock, call `roll_back_lock`. Otherwise leave any lock alone,
/// and ask `Reader::record_of`:
///
/// - Already rolled back: succeed, and write nothing.
/// - Committed: fail with `KeyError::Committed`.
/// - No record: `put_rollback` anyway, because the prewrite may still be in flight.
fn roll_back(txn: &mut MvccTxn<'_>, key: &Bytes) -> Result<()> {
    // stage 4c
    if let Some(lock) = txn.reader.lock(key)?.filter(|lock| lock.start_ts == txn.start_ts) {
        return roll_back_lock(txn, key, &lock);
    }
    match txn.reader.record_of(key, txn.start_ts)? {
        Some((_, record)) if record.kind == RecordKind::Rollback => Ok(()),
        Some((commit_ts, _)) => {
            let (key, start_ts) = (key.clone(), txn.start_ts);
            Err(KeyError::Committed { key, start_ts, commit_ts }.into())
        }
        // The prewrite may still be on its way.
        None => Ok(txn.put_rollback(key)?),
    }
}

/// Rolls back a key that holds `lock`, which is this transaction's.
///
/// Deletes the lock, and the long value if it is a `Put` without a `short_value`. Leaves a rollback
/// record (`put_rollback`), so that a repeated prewrite cannot lock the key again.
pub(super) fn roll_back_lock(txn: &mut MvccTxn<'_>, key: &Bytes, lock: &Lock) -> Result<()> {
    // stage 4c
    if lock.kind == LockKind::Put && lock.short_value.is_none() {
        txn.delete_value(key);
    }
    txn.delete_lock(key);
    Ok(txn.put_rollback(key)?)
}

/// Rolls back a key unless its lock is alive.
pub(super) fn cleanup(
    txn: &mut MvccTxn<'_>,
    key: &Bytes,
    current_ts: Timestamp,
) -> Result<Response> {
    if let Some(lock) = txn.reader.lock(key)?.filter(|lock| lock.start_ts == txn.start_ts) {
        let info = lock.info(key);
        if !info.is_expired(current_ts) {
            return Err(KeyError::Locked(info).into());
        }
    }
    roll_back(txn, key)?;
    Ok(Response::Done)
}
