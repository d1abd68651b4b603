//! The status of a transaction, which its primary key decides.

use bytes::Bytes;
use proto::txn::{
    CheckTxnStatus, KeyError, LockKind, ReadPoint, RecordKind, Response, StatusAction, Timestamp,
    TxnStatus,
};

use super::rollback::roll_back_lock;
use crate::error::Result;
use crate::lock::Lock;
use crate::mvcc::MvccTxn;

/// Returns the `Response::Status` of a transaction, as decided at `question.primary`.
///
/// If that key has this transaction's lock, `check_lock` decides. Otherwise `check_record` does,
/// also if another transaction has locked the key.
pub(super) fn check_txn_status(
    txn: &mut MvccTxn<'_>,
    question: &CheckTxnStatus,
) -> Result<Response> {
    // stage 4c
    let lock = txn.reader.lock(&question.primary)?.filter(|lock| lock.start_ts == txn.start_ts);
    let (status, action) = match lock {
        Some(lock) => check_lock(txn, question, lock)?,
        None => check_record(txn, question)?,
    };
    Ok(Response::Status { status, action })
}

/// Decides the status of a transaction that still holds its lock. The first case that applies:
///
/// 1. The lock names another primary key: fail with `PrimaryMismatch`.
/// 2. It has `secondaries`, and `force_two_phase` is not set: `Locked`, with no action. An
///    asynchronous commit may be committed however old its lock is; its other keys decide.
/// 3. It has expired at `current_ts` (`LockInfo::is_expired`): `RolledBack`. Normally call
///    `roll_back_lock`, for `TtlExpireRollback`. With `resolves_pessimistic`, only delete a
///    `Pessimistic` lock, for `TtlExpirePessimisticRollback`.
/// 4. `caller_ts` is zero: `Locked`, with no action.
/// 5. Otherwise `Locked`, with `MinCommitTsPushed`. Unless `caller_ts` is `ReadPoint::LATEST`, make
///    sure that the stored lock's `min_commit_ts` is above it: raise it to `caller_ts.next()`, and
///    never lower it.
///
/// `Locked` carries the lock as it is afterwards, and its secondaries, if any.
fn check_lock(
    txn: &mut MvccTxn<'_>,
    question: &CheckTxnStatus,
    mut lock: Lock,
) -> Result<(TxnStatus, StatusAction)> {
    // stage 4c
    let key = &question.primary;
    let info = lock.info(key);
    if lock.primary != *key {
        return Err(KeyError::PrimaryMismatch(info).into());
    }
    let secondaries = lock.secondaries.clone().unwrap_or_default();
    if lock.secondaries.is_some() && !question.force_two_phase {
        // Its other keys decide: it may be committed, however old it is.
        return Ok((TxnStatus::Locked { lock: info, secondaries }, StatusAction::None));
    }
    if info.is_expired(question.current_ts) {
        if question.resolves_pessimistic && lock.kind == LockKind::Pessimistic {
            txn.delete_lock(key);
            return Ok((TxnStatus::RolledBack, StatusAction::TtlExpirePessimisticRollback));
        }
        roll_back_lock(txn, key, &lock)?;
        return Ok((TxnStatus::RolledBack, StatusAction::TtlExpireRollback));
    }
    let caller_ts = question.caller_ts;
    if caller_ts == Timestamp(0) {
        return Ok((TxnStatus::Locked { lock: info, secondaries }, StatusAction::None));
    }
    if caller_ts != ReadPoint::LATEST && lock.min_commit_ts <= caller_ts {
        lock.min_commit_ts = caller_ts.next();
        txn.put_lock(key, &lock);
    }
    let status = TxnStatus::Locked { lock: lock.info(key), secondaries };
    Ok((status, StatusAction::MinCommitTsPushed))
}

/// Decides the status of a transaction that has no lock on its primary key, by `Reader::record_of`.
///
/// A record means `Committed` or `RolledBack`, with no action. Without one, the prewrite may still
/// be in flight:
///
/// - Fail with `TxnNotFound` unless `rollback_if_absent` is set.
/// - With `resolves_pessimistic`, write nothing: `RolledBack` and `LockNotExistDoNothing`.
/// - Otherwise `put_rollback`: `RolledBack` and `LockNotExistRollback`.
fn check_record(
    txn: &mut MvccTxn<'_>,
    question: &CheckTxnStatus,
) -> Result<(TxnStatus, StatusAction)> {
    // stage 4c
    let (key, start_ts) = (&question.primary, txn.start_ts);
    match txn.reader.record_of(key, start_ts)? {
        Some((_, record)) if record.kind == RecordKind::Rollback => {
            Ok((TxnStatus::RolledBack, StatusAction::None))
        }
        Some((commit_ts, _)) => Ok((TxnStatus::Committed { commit_ts }, StatusAction::None)),
        None if !question.rollback_if_absent => {
            Err(KeyError::TxnNotFound { key: key.clone(), start_ts }.into())
        }
        None if question.resolves_pessimistic => {
            Ok((TxnStatus::RolledBack, StatusAction::LockNotExistDoNothing))
        }
        None => {
            txn.put_rollback(key)?;
            Ok((TxnStatus::RolledBack, StatusAction::LockNotExistRollback))
        }
    }
}

/// Extends the life of the transaction at its primary key.
pub(super) fn heartbeat(txn: &mut MvccTxn<'_>, primary: &Bytes, ttl_ms: u64) -> Result<Response> {
    let start_ts = txn.start_ts;
    let Some(mut lock) = txn.reader.lock(primary)?.filter(|lock| lock.start_ts == start_ts) else {
        return Err(KeyError::LockNotFound { key: primary.clone(), start_ts }.into());
    };
    if lock.ttl_ms < ttl_ms {
        lock.ttl_ms = ttl_ms;
        txn.put_lock(primary, &lock);
    }
    Ok(Response::Ttl(lock.ttl_ms))
}
