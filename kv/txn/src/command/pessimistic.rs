//! Pessimistic locks: keys are locked when they are read, before their new values are known.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::txn::{ConflictReason, KeyError, LockKind, PessimisticLock, Response, Timestamp};

use super::conflict::check_conflict;
use super::distinct;
use crate::error::Result;
use crate::lock::Lock;
use crate::mvcc::MvccTxn;

/// Locks keys, and returns their values if requested. It fails at the first key that is locked by another
/// transaction, for which the caller may wait, or has a newer version that the caller does not take.
pub(super) fn lock(txn: &mut MvccTxn<'_>, request: &PessimisticLock) -> Result<Response> {
    let (mut values, mut for_update_ts) = (BTreeMap::new(), request.for_update_ts);
    for key in distinct(&request.keys) {
        let own = match txn.reader.lock(key)? {
            Some(lock) if lock.start_ts != txn.start_ts => {
                return Err(KeyError::Locked(lock.info(key)).into());
            }
            own => own,
        };
        let mut read_ts = request.for_update_ts;
        let recent = txn.reader.records_since(key, read_ts.min(txn.start_ts)).next().transpose()?;
        // A transaction that has waited for a hot key is older than many records, which the full check would all read.
        let may_conflict = match recent {
            None => false,
            // Once the transaction has ended on the key, this is a late copy of the request.
            Some((newest, _))
                if request.takes_newest && !txn.reader.has_ended(key, txn.start_ts)? =>
            {
                read_ts = read_ts.max(newest);
                for_update_ts = for_update_ts.max(read_ts);
                false
            }
            Some((newest, _)) => newest > read_ts || txn.has_record_at_start(key)?,
        };
        if own.is_none() && may_conflict {
            check_conflict(txn, key, read_ts.max(txn.start_ts), ConflictReason::Pessimistic)?;
        }
        let value = if needs_values(request) { txn.reader.get(key, read_ts)? } else { None };
        if value.is_some() || !request.only_if_exists {
            lock_key(txn, key, request, read_ts, own);
        }
        values.insert(key, value);
    }
    let values = || request.keys.iter().map(|key| values[key].clone()).collect();
    Ok(granted(request, for_update_ts, values))
}

/// Returns the response to a request that has its locks.
pub(super) fn granted(
    request: &PessimisticLock,
    for_update_ts: Timestamp,
    values: impl FnOnce() -> Vec<Option<Bytes>>,
) -> Response {
    match request {
        PessimisticLock { takes_newest: true, .. } => {
            Response::Locked { for_update_ts, values: values() }
        }
        PessimisticLock { returns_values: true, .. } => Response::Values(values()),
        _ => Response::Done,
    }
}

/// Whether a request reads the values of its keys.
pub(crate) fn needs_values(request: &PessimisticLock) -> bool {
    request.returns_values || request.only_if_exists || request.takes_newest
}

/// Returns the lock of a key that had none.
pub(super) fn new_lock(request: &PessimisticLock, for_update_ts: Timestamp) -> Lock {
    Lock {
        kind: LockKind::Pessimistic,
        primary: request.primary.clone(),
        start_ts: request.start_ts,
        ttl_ms: request.ttl_ms,
        for_update_ts,
        min_commit_ts: request.start_ts.next(),
        short_value: None,
        secondaries: None,
    }
}

/// Locks a key, or renews the lock that the transaction has.
fn lock_key(
    txn: &mut MvccTxn<'_>,
    key: &Bytes,
    request: &PessimisticLock,
    for_update_ts: Timestamp,
    own: Option<Lock>,
) {
    let new = new_lock(request, for_update_ts);
    let lock = match own {
        None => new,
        // A late copy of the request: the transaction is further.
        Some(own) if own.kind != LockKind::Pessimistic => return,
        Some(own) => Lock {
            ttl_ms: own.ttl_ms.max(new.ttl_ms),
            for_update_ts: own.for_update_ts.max(new.for_update_ts),
            min_commit_ts: own.min_commit_ts.max(new.min_commit_ts),
            ..new
        },
    };
    txn.put_lock(key, &lock);
}

/// Removes the transaction's pessimistic locks, but those that were renewed after `for_update_ts`.
pub(super) fn unlock_keys<'a>(
    txn: &mut MvccTxn<'_>,
    keys: impl Iterator<Item = &'a Bytes>,
    for_update_ts: Timestamp,
) -> Result<Response> {
    for key in keys {
        let lock = txn.reader.lock(key)?.filter(|lock| {
            lock.start_ts == txn.start_ts
                && lock.kind == LockKind::Pessimistic
                && lock.for_update_ts <= for_update_ts
        });
        if lock.is_some() {
            txn.delete_lock(key);
        }
    }
    Ok(Response::Done)
}
