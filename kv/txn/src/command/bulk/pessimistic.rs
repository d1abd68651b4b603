//! Pessimistic locks on many keys.

use bytes::Bytes;
use engine::{Batch, Cf, View};
use proto::txn::{PessimisticLock, RecordKind, Timestamp};

use crate::arena::Arena;
use crate::command::Executed;
use crate::command::pessimistic::{granted, needs_values, new_lock};
use crate::mvcc::Reader;
use crate::record::Record;
use crate::sorted_keys::{SortedKeys, Sought};

/// Locks keys if none has a lock, nor a record as new as one of the request's timestamps.
pub(super) fn lock(view: &dyn View, request: &PessimisticLock) -> Option<Executed> {
    let seen = request.start_ts.min(request.for_update_ts);
    let oldest = if needs_values(request) { Timestamp(0) } else { seen };
    let keys = SortedKeys::new(request.keys.iter().map(|key| (key, oldest)));
    keys.lack(view, Sought::Lock).then_some(())?;
    let values = values_before(view, &keys, &request.keys, seen)?;
    let (lock, mut batch) = (new_lock(request, request.for_update_ts).encode(), Batch::new());
    for (at, value) in values.iter().enumerate() {
        if value.is_some() || !request.only_if_exists {
            batch.put(Cf::Lock, keys.lock_key(at), lock.clone());
        }
    }
    Some(Executed { batch, response: granted(request, request.for_update_ts, || values) })
}

/// Returns the values of keys, unless one has a record at or after `seen`.
fn values_before(
    view: &dyn View,
    keys: &SortedKeys,
    user_keys: &[Bytes],
    seen: Timestamp,
) -> Option<Vec<Option<Bytes>>> {
    let (mut values, mut unread, mut arena) =
        (vec![None; user_keys.len()], Vec::new(), Arena::default());
    let mut read = |at: usize, version: &[u8], stored: &[u8]| {
        let ts = Timestamp(!u64::from_be_bytes(*version.last_chunk()?));
        match Record::parse(stored).filter(|_| ts < seen)? {
            (Record { kind: RecordKind::Put, .. }, Some(value)) => {
                values[at] = Some(arena.add(value.len(), |out| out.extend_from_slice(value)));
            }
            (Record { kind: RecordKind::Delete, .. }, _) => {}
            _ => unread.push(at),
        }
        Some(())
    };
    keys.find(view, Sought::Newest, &mut |at, key, it| read(at, key, it).is_some()).then_some(())?;
    for at in unread {
        values[at] = Reader::new(view).get(&user_keys[at], seen).ok()?;
    }
    Some(values)
}
