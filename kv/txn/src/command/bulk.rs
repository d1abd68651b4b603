//! A shorter way for steps of many keys that meet no obstacle, as those of a bulk write do.
//!
//! It checks all keys in [one pass](crate::sorted_keys) over each column family, and its keys and values [share](crate::arena)
//! their allocations. Its result is exactly that of the general way, to which it leaves every other case: a replica may take either.

mod commit;
mod pessimistic;
mod prewrite;

use bytes::Bytes;
use engine::View;
use proto::txn::keys::KEY_BYTES_MAX;
use proto::txn::{LockKind, RecordKind, Write};

use super::{Command, Executed};
use crate::lock::Lock;
use crate::record::Record;

/// Number of keys from which a step is tried this way.
const KEYS_MIN: usize = 16;

/// Executes a command, unless it needs the general way.
pub(super) fn execute(view: &dyn View, command: &Command) -> Option<Executed> {
    match &command.write {
        Write::PessimisticLock(request) if are_fit(request.keys.iter()) => {
            pessimistic::lock(view, request)
        }
        Write::Prewrite(request) if are_fit(request.mutations.iter().map(|it| &it.key)) => {
            prewrite::prewrite(view, request, command.max_read_ts)
        }
        Write::Commit { keys, start_ts, commit_ts } if are_fit(keys.iter()) => {
            commit::commit(view, keys, *start_ts, *commit_ts)
        }
        _ => None,
    }
}

/// Whether keys are many, strictly ascending, and not too long.
fn are_fit<'a>(mut keys: impl ExactSizeIterator<Item = &'a Bytes> + Clone) -> bool {
    keys.len() >= KEYS_MIN
        && keys.clone().is_sorted_by(|one, next| one < next)
        && keys.all(|key| key.len() <= KEY_BYTES_MAX)
}

/// Returns the record that the commit of a lock leaves, without its value.
fn record_of(lock: &Lock) -> Option<Record> {
    let kind = match lock.kind {
        LockKind::Put => RecordKind::Put,
        LockKind::Delete => RecordKind::Delete,
        LockKind::Lock => RecordKind::Lock,
        LockKind::Pessimistic => return None,
    };
    Some(Record::new(kind, lock.start_ts))
}
