//! The commit of many keys.

use bytes::Bytes;
use engine::{Batch, Cf, View};
use proto::txn::{Response, Timestamp};

use super::record_of;
use crate::arena::Arena;
use crate::command::Executed;
use crate::lock::Lock;
use crate::sorted_keys::{SortedKeys, Sought};

/// Commits keys if the transaction has prewritten them all, and no rollback stands where a record goes.
pub(super) fn commit(
    view: &dyn View,
    keys: &[Bytes],
    start_ts: Timestamp,
    commit_ts: Timestamp,
) -> Option<Executed> {
    let (count, keys) = (keys.len(), SortedKeys::new(keys.iter().map(|key| (key, commit_ts))));
    let (mut batch, mut arena) = (Batch::new(), Arena::default());
    batch.reserve(2 * count);
    let mut commit_key = |at: usize, stored: &[u8]| {
        let (lock, short_value) = Lock::parse(stored)?;
        let is_ready = lock.start_ts == start_ts && lock.min_commit_ts <= commit_ts;
        let record = record_of(&lock).filter(|_| is_ready)?;
        batch.put(Cf::Write, keys.version_key(at), record.encode_in(short_value, &mut arena));
        batch.delete(Cf::Lock, keys.lock_key(at));
        Some(())
    };
    let is_done = keys.find(view, Sought::Lock, &mut |at, _, lock| commit_key(at, lock).is_some())
        && batch.len() == 2 * count
        && keys.lack(view, Sought::Record);
    is_done.then_some(Executed { batch, response: Response::Done })
}
