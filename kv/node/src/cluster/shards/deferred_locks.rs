//! Pessimistic locks that are granted and not proposed yet: [`DeferredLocks`].
//!
//! ```text
//!  granted by a trial ──> deferred ──┬── its owner prewrites or rolls back the key ──> dropped
//!                                    ├── any other write touches a key ──────────────> proposed ahead of that write
//!                                    └── a few ticks pass, or the leadership ends ───> proposed
//! ```
//!
//! A deferred lock is the request itself, so no command ever has to look here: whatever could meet the lock finds it in
//! the engine, and conflicts, queues and deadlocks work as with any other.
//!
//! A lock is lost if its leader fails, and may arrive late or twice. Either can only make its transaction fail. The
//! trial counted as a read at `for_update_ts`, so whatever is committed in the meantime is later. Then a late lock meets a
//! conflict, and a prewrite finds that conflict too, or misses its lock. That does not hold for a request that
//! `takes_newest`: a late copy would lock the newer version, and the transaction would overwrite it unseen. Such a
//! request is never deferred. For the same reason, a client that locks a key again at a later timestamp must not rely on
//! the value that it read with the first lock.
//!
//! Reads go past pessimistic locks anyway. A listing of locks at the leader has them proposed and waits for that; one at
//! a follower misses them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use proto::txn::{Mutation, Op, PessimisticLock, Target as Keys, Write as Step};

use super::Regions;
use super::commit_ts::{Leadership, leadership};
use super::key_index::{KeyIndex, steps};
use crate::cluster::job::{Job, Now, Origin, RoutedWrite, Tracking, Via, Work};
use crate::cluster::split::Target;
use crate::raw::command::Chunk;

/// Ticks after which a lock is proposed, so that a long transaction survives the failure of a leader.
const DEFERRED_TICKS: u64 = 3;

/// Ticks after which the proposal of a lock is given up.
const DEADLINE_TICKS: u32 = 50;

/// Limit of the table by [`size_bytes`]. Beyond it, requests are proposed before they are answered.
const BYTES_MAX: usize = 4 << 20;

/// Estimated memory of a key in the table, beside its bytes.
const KEY_OVERHEAD_BYTES: usize = 128;

/// The deferred locks of a store. A key has at most one.
#[derive(Debug, Default)]
pub(super) struct DeferredLocks {
    /// By the arrival of the job that was answered, which the proposal inherits.
    locks: BTreeMap<u64, Deferred>,
    keys: KeyIndex,
    bytes: usize,
}

#[derive(Debug)]
struct Deferred {
    request: PessimisticLock,
    target: Target,
    leadership: Leadership,
    /// Tick at which it was granted.
    since: u64,
}

impl DeferredLocks {
    pub(super) fn has_room(&self, request: &PessimisticLock) -> bool {
        self.bytes + size_bytes(request) <= BYTES_MAX
    }

    /// Keeps the request of a write that is about to be answered.
    pub(super) fn defer<R>(
        &mut self,
        write: &RoutedWrite<R>,
        request: &PessimisticLock,
        leadership: Leadership,
        now: Now,
    ) {
        let request = PessimisticLock { wait_ms: 0, returns_values: false, ..request.clone() };
        let lock = Deferred { request, target: write.target.clone(), leadership, since: now.ticks };
        self.insert(write.job.arrival, lock);
    }

    pub(super) fn touches(&self, target: &Keys<'_>) -> bool {
        !self.keys.touching(target).is_empty()
    }

    /// Drops the locks that a chunk makes unnecessary, if it is proposed at once. Returns whether there were any.
    pub(super) fn drop_replaced(&mut self, chunk: &Chunk) -> bool {
        // A later step could replace a lock that an earlier one must meet.
        let Some(step) = steps(chunk).next().filter(|_| !self.locks.is_empty()) else {
            return false;
        };
        let replaced = replaced_keys(step);
        let mut has_dropped = false;
        for arrival in self.keys.touching(&Keys::Keys(replaced.iter().copied().collect())) {
            let is_replaced = |it: &Deferred| may_replace(step, &it.request);
            if !self.locks.get(&arrival).is_some_and(is_replaced) {
                continue;
            }
            let Some(mut lock) = self.remove(arrival) else { continue };
            lock.request.keys.retain(|key| !replaced.contains(key));
            if !lock.request.keys.is_empty() {
                self.insert(arrival, lock);
            }
            has_dropped = true;
        }
        has_dropped
    }

    /// Takes the locks on the keys of a chunk, as writes.
    pub(super) fn take_touched<R>(&mut self, chunk: &Chunk, now: Now) -> Vec<Box<RoutedWrite<R>>> {
        if self.locks.is_empty() {
            return Vec::new();
        }
        let touched = steps(chunk).flat_map(|step| self.keys.touching(&step.target())).collect();
        self.take(touched, now)
    }

    /// Takes the locks on these keys.
    pub(super) fn take_on<R>(&mut self, keys: &Keys<'_>, now: Now) -> Vec<Box<RoutedWrite<R>>> {
        self.take(self.keys.touching(keys), now)
    }

    /// Takes the locks that have been deferred long enough.
    pub(super) fn take_old<R>(&mut self, now: Now) -> Vec<Box<RoutedWrite<R>>> {
        self.take_if(|it| it.since + DEFERRED_TICKS <= now.ticks, now)
    }

    /// Takes the locks whose region has another leader or another range.
    pub(super) fn take_moved<R>(
        &mut self,
        regions: &Regions,
        now: Now,
    ) -> Vec<Box<RoutedWrite<R>>> {
        self.take_if(|it| leadership(regions, it.target.region) != Some(it.leadership), now)
    }

    pub(super) fn drain<R>(&mut self, now: Now) -> Vec<Box<RoutedWrite<R>>> {
        self.take_if(|_| true, now)
    }

    pub(super) fn len(&self) -> usize {
        self.locks.len()
    }

    fn take_if<R>(
        &mut self,
        is_due: impl Fn(&Deferred) -> bool,
        now: Now,
    ) -> Vec<Box<RoutedWrite<R>>> {
        let due = self.locks.iter().filter(|(_, it)| is_due(it)).map(|it| *it.0).collect();
        self.take(due, now)
    }

    fn take<R>(&mut self, arrivals: Vec<u64>, now: Now) -> Vec<Box<RoutedWrite<R>>> {
        let take = |arrival| Some(Box::new(self.remove(arrival)?.into_write(arrival, now)));
        arrivals.into_iter().filter_map(take).collect()
    }

    fn insert(&mut self, arrival: u64, lock: Deferred) {
        self.bytes += size_bytes(&lock.request);
        self.keys.insert(arrival, &Keys::Keys(lock.request.keys.iter().collect()));
        self.locks.insert(arrival, lock);
    }

    fn remove(&mut self, arrival: u64) -> Option<Deferred> {
        let lock = self.locks.remove(&arrival)?;
        self.keys.remove(arrival);
        self.bytes -= size_bytes(&lock.request);
        Some(lock)
    }
}

impl Deferred {
    fn into_write<R>(self, arrival: u64, now: Now) -> RoutedWrite<R> {
        let chunk = Arc::new(Chunk::from(vec![Step::from(self.request).into()]));
        let job = Job {
            work: Work::Commands { chunk: Arc::clone(&chunk), encoded: None },
            origin: Origin::Own,
            via: Via::Direct,
            named: None,
            may_redirect: false,
            deadline: now.after(DEADLINE_TICKS),
            arrival,
            met_damage: false,
            met_hold: false,
            tracking: Tracking::Off,
            query: None,
        };
        RoutedWrite { job, chunk, target: self.target }
    }
}

/// Returns the keys on which a step does not need the pessimistic lock of its transaction, and leaves none.
fn replaced_keys(step: &Step) -> BTreeSet<&Bytes> {
    match step {
        Step::Rollback { keys, .. } | Step::PessimisticRollback { keys, .. } => {
            keys.iter().collect()
        }
        Step::Prewrite(prewrite) => {
            let needs_lock = |it: &&Mutation| it.is_locked || it.op == Op::CheckNotExists;
            let mut keys: BTreeSet<&Bytes> = prewrite.mutations.iter().map(|it| &it.key).collect();
            for mutation in prewrite.mutations.iter().filter(needs_lock) {
                keys.remove(&mutation.key);
            }
            keys
        }
        _ => BTreeSet::new(),
    }
}

/// Whether a step may replace a lock. Without the lock, a prewrite fails on any version after its start, so the lock
/// must not have accepted one.
fn may_replace(step: &Step, lock: &PessimisticLock) -> bool {
    step.start_ts() == lock.start_ts
        && match step {
            Step::Rollback { .. } => true,
            Step::PessimisticRollback { for_update_ts, .. } => lock.for_update_ts <= *for_update_ts,
            _ => lock.for_update_ts <= lock.start_ts,
        }
}

fn size_bytes(request: &PessimisticLock) -> usize {
    let keys = request.keys.iter().chain([&request.primary]);
    keys.map(|key| key.len() + KEY_OVERHEAD_BYTES).sum()
}
