//! Resolution of the locks that transactions left in a range.

use engine::{Cf, Direction, Range};
use proto::txn::{Response, Timestamp};

use super::commit::commit;
use super::rollback::roll_back_lock;
use crate::error::Result;
use crate::keys::{invalid, user_key};
use crate::lock::Lock;
use crate::mvcc::MvccTxn;

/// Commits or rolls back the locks of the listed transactions, among the first `limit` locks in
/// `range`.
///
/// `txns` pairs each start timestamp with a commit timestamp (`commit`) or with `None`
/// (`roll_back_lock`). Both helpers act for `txn.start_ts`, so set it for each lock. Locks of other
/// transactions stay, but count towards `limit`.
///
/// Iterate over `Cf::Lock` in the reader's view. Returns `Response::Next` with the `user_key` of
/// the first lock that was not examined, or with `None` if there is none.
pub(super) fn resolve_locks(
    txn: &mut MvccTxn<'_>,
    range: Range,
    limit: u32,
    txns: &[(Timestamp, Option<Timestamp>)],
) -> Result<Response> {
    // stage 4c
    let locks = txn.reader.view.iter(Cf::Lock, range, Direction::Forward);
    for (count, pair) in locks.enumerate() {
        let (key, bytes) = pair?;
        let key = user_key(&key)?;
        if count >= limit as usize {
            return Ok(Response::Next(Some(key)));
        }
        let lock = Lock::decode(&bytes).ok_or_else(|| invalid("a lock"))?;
        let Some((start_ts, status)) = txns.iter().find(|(it, _)| *it == lock.start_ts) else {
            continue;
        };
        txn.start_ts = *start_ts;
        match status {
            Some(commit_ts) => commit(txn, &key, *commit_ts)?,
            None => roll_back_lock(txn, &key, &lock)?,
        }
    }
    Ok(Response::Next(None))
}
