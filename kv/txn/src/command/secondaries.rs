//! The secondary keys of an asynchronous commit, which decide when its client is dead.

use bytes::Bytes;
use proto::txn::{LockKind, RecordKind, Response, SecondaryStatus};

use crate::error::Result;
use crate::mvcc::MvccTxn;

/// Checks whether all keys are locked. The first unlocked key gets a rollback record, so that the answer stays true.
pub(super) fn check_secondary_locks<'a>(
    txn: &mut MvccTxn<'_>,
    keys: impl Iterator<Item = &'a Bytes>,
) -> Result<Response> {
    let mut locks = Vec::new();
    for key in keys {
        let own = txn.reader.lock(key)?.filter(|lock| lock.start_ts == txn.start_ts);
        if let Some(lock) = &own
            && lock.kind != LockKind::Pessimistic
        {
            locks.push(lock.info(key));
            continue;
        }
        let status = match txn.reader.record_of(key, txn.start_ts)? {
            Some((_, record)) if record.kind == RecordKind::Rollback => SecondaryStatus::RolledBack,
            Some((commit_ts, _)) => SecondaryStatus::Committed { commit_ts },
            None => {
                txn.put_rollback(key)?;
                SecondaryStatus::RolledBack
            }
        };
        if own.is_some() {
            txn.delete_lock(key);
        }
        return Ok(Response::Secondaries(status));
    }
    Ok(Response::Secondaries(SecondaryStatus::Locked(locks)))
}
