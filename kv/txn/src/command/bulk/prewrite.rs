//! The prewrite of many keys.

use bytes::{BufMut, Bytes};
use engine::{Batch, Cf, View};
use proto::txn::keys::lookup_key;
use proto::txn::{Assertion, CommitMode, LockKind, Mutation, Op, Prewrite, Response, Timestamp};

use super::record_of;
use crate::arena::Arena;
use crate::command::Executed;
use crate::command::prewrite::{async_commit_ts, choose_commit_ts, earliest_commit};
use crate::keys::{TIMESTAMP_BYTES, version_key};
use crate::lock::{Lock, SHORT_VALUE_BYTES_MAX};
use crate::sorted_keys::{SortedKeys, Sought};

/// Keys that have passed the checks.
struct Free {
    keys: SortedKeys,
    /// The transaction's pessimistic locks, ascending by the positions of their keys.
    pessimistic: Vec<(usize, Lock)>,
}

/// Locks keys, or commits them in one phase, if all are [free].
pub(super) fn prewrite(
    view: &dyn View,
    request: &Prewrite,
    max_read_ts: Option<Timestamp>,
) -> Option<Executed> {
    let Prewrite { ref primary, start_ts, ttl_ms, for_update_ts, ref mode, .. } = *request;
    let free = free(view, request)?;
    let earliest = earliest_commit(request, free.pessimistic.iter().map(|(_, lock)| lock));
    let chosen = choose_commit_ts(request, earliest, max_read_ts);
    let commit_ts = chosen.filter(|_| *mode == CommitMode::OnePhase);
    let secondaries = match mode {
        CommitMode::Async { secondaries } => chosen.map(|_| secondaries),
        _ => None,
    };
    let mut lock = Lock {
        kind: LockKind::Lock,
        primary: primary.clone(),
        start_ts,
        ttl_ms,
        for_update_ts,
        min_commit_ts: chosen.unwrap_or(earliest),
        short_value: None,
        secondaries: None,
    };
    let (mut batch, mut arena) = (Batch::new(), Arena::default());
    let mut pessimistic = free.pessimistic.iter().peekable();
    batch.reserve(request.mutations.len());
    for (at, mutation) in request.mutations.iter().enumerate() {
        let (key, own) = (&mutation.key, pessimistic.next_if(|it| it.0 == at));
        let short_value;
        (lock.kind, short_value) = store_value(mutation, start_ts, &mut batch);
        if let Some((commit_ts, record)) = commit_ts.zip(record_of(&lock)) {
            let version = version_key_in(key, commit_ts, &mut arena);
            batch.put(Cf::Write, version, record.encode_in(short_value, &mut arena));
            if own.is_some() {
                batch.delete(Cf::Lock, free.keys.lock_key(at));
            }
        } else {
            lock.ttl_ms = own.map_or(0, |(_, own)| own.ttl_ms).max(ttl_ms);
            lock.secondaries =
                secondaries.map(|all| if key == primary { all.clone() } else { Vec::new() });
            batch.put(Cf::Lock, free.keys.lock_key(at), lock.encode_in(short_value, &mut arena));
        }
    }
    let locks = std::iter::once((secondaries.is_some(), lock.min_commit_ts));
    let min_commit_ts = async_commit_ts(request, locks).filter(|_| commit_ts.is_none());
    Some(Executed { batch, response: Response::Prewritten { min_commit_ts, commit_ts } })
}

/// Checks that the keys have no locks but the transaction's pessimistic ones, and no records since its start. A key that must
/// be new has none at all.
fn free(view: &dyn View, request: &Prewrite) -> Option<Free> {
    let Prewrite { ref mutations, start_ts, .. } = *request;
    let is_plain =
        |it: &Mutation| it.op != Op::CheckNotExists && it.assertion != Some(Assertion::Exists);
    mutations.iter().all(is_plain).then_some(())?;
    let keys = SortedKeys::new(mutations.iter().map(|it| {
        let must_be_new = matches!(it.op, Op::Insert(_)) || it.assertion.is_some();
        (&it.key, if must_be_new { Timestamp(0) } else { start_ts })
    }));
    let mut pessimistic = Vec::new();
    let mut is_own = |at: usize, _: &[u8], stored: &[u8]| {
        let own = Lock::parse(stored).map(|(lock, _)| lock);
        let own = own.filter(|it| it.start_ts == start_ts && it.kind == LockKind::Pessimistic);
        own.map(|lock| pessimistic.push((at, lock))).is_some()
    };
    keys.find(view, Sought::Lock, &mut is_own).then_some(())?;
    let kept = pessimistic.iter().filter(|(at, _)| mutations[*at].is_locked).count();
    let is_free = kept == mutations.iter().filter(|it| it.is_locked).count()
        && keys.lack(view, Sought::NewestHead);
    is_free.then_some(Free { keys, pessimistic })
}

/// Stores a long value. Returns the kind of the lock, and a short value.
fn store_value<'a>(
    Mutation { key, op, .. }: &'a Mutation,
    start_ts: Timestamp,
    batch: &mut Batch,
) -> (LockKind, Option<&'a [u8]>) {
    match op {
        Op::Put(value) | Op::Insert(value) if value.len() > SHORT_VALUE_BYTES_MAX => {
            batch.put(Cf::Default, version_key(key, start_ts), value.clone());
            (LockKind::Put, None)
        }
        Op::Put(value) | Op::Insert(value) => (LockKind::Put, Some(value)),
        Op::Delete => (LockKind::Delete, None),
        Op::Lock | Op::CheckNotExists => (LockKind::Lock, None),
    }
}

fn version_key_in(user_key: &[u8], ts: Timestamp, arena: &mut Arena) -> Bytes {
    let encoded = lookup_key(user_key);
    arena.add(encoded.len() + TIMESTAMP_BYTES, |out| {
        out.extend_from_slice(&encoded);
        out.put_u64(!ts.0);
    })
}
