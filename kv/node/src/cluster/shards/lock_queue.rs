//! Requests that wait for the locks of transactions: [`LockQueue`].
//!
//! A request for a pessimistic lock that meets the lock of another transaction is executed again when that one is
//! gone, if its client agreed to wait. A request for a key that has a queue joins it, and so can neither pass the others
//! nor cost an entry. Of those that wait for the same key one is executed at a time: the others would only meet its lock.
//! The oldest transaction goes first, since it is the most likely to hold locks that others need.
//!
//! A waiter that takes the newest version does not wait until the holder's last step is applied. It is proposed right
//! behind that step, so a hot key changes hands in one round of raft instead of two.
//!
//! For any other waiter the holder's commit is a write conflict, after which a TiKV client asks again. If all of them
//! were told at once, each commit would cost an attempt of every client. So one is told, and the others pause until the
//! next holder has finished, or the next tick. TiKV does the same for 20 ms.
//!
//! Waits are reported to the scheduler, which detects deadlocks over all regions, and again when the lock has passed to
//! another transaction. The one that would close a cycle is refused.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Response, Time};
use proto::txn::{
    CommitMode, KeyError, PessimisticLock, Response as TxnResponse, Target, Timestamp, WaitFor,
    Write as Step,
};

use super::trials::deferrable;
use super::view::RoundView;
use crate::cluster::job::{Now, RoutedWrite};
use crate::cluster::trial::only_step;
use crate::raw::command::Chunk;

type Boxed<R> = Box<RoutedWrite<R>>;

/// A write with its responses.
type Answered<R> = (Boxed<R>, Vec<Response>);

/// The requests that wait, or have their turn.
#[derive(Debug)]
pub(super) struct LockQueue<R> {
    /// By the arrival of the job.
    waiting: BTreeMap<u64, Waiting<R>>,
    /// Whether a lock may be gone since the last look.
    is_due: bool,
}

#[derive(Debug)]
struct Waiting<R> {
    /// `None` while it is being executed again.
    write: Option<Boxed<R>>,
    until: Time,
    /// Responses for the client if the wait times out.
    refusal: Vec<Response>,
    /// Its edge of the wait-for graph.
    wait: WaitFor,
    /// Whether the waiter asks for its primary key. Then it rarely holds a lock, so a deadlock is unlikely, and the
    /// report can wait for the next tick. This keeps the queue of a hot key from flooding the scheduler.
    is_first_lock: bool,
    /// Tick at which the edge was found; `None` once it is reported.
    unreported_since: Option<u64>,
    /// Tick in which it was passed over for a TiKV client, if the lock has had no holder since.
    paused_in: Option<u64>,
}

impl<R> Waiting<R> {
    /// Whether its write has waited long enough.
    fn is_over(&self, write: &RoutedWrite<R>, now: Now) -> bool {
        self.until <= now.time || write.job.deadline <= now.ticks + 1
    }
}

impl<R> Default for LockQueue<R> {
    fn default() -> LockQueue<R> {
        LockQueue { waiting: BTreeMap::new(), is_due: false }
    }
}

impl<R> LockQueue<R> {
    /// Queues a request that met a lock, if its client agrees to wait. Otherwise returns it with its responses.
    pub(super) fn wait_if_locked(
        &mut self,
        write: Boxed<R>,
        responses: Vec<Response>,
        now: Now,
    ) -> Option<Answered<R>> {
        let met = patient_request(&write.chunk).and_then(|_| match &responses[..] {
            [Response::Txn(response)] => match &**response {
                TxnResponse::Failed(errors) => errors.first(),
                _ => None,
            },
            _ => None,
        });
        let Some(KeyError::Locked(lock)) = met else { return Some((write, responses)) };
        // A lock that only the disk has looks free, so its waiter may be having its turn at every tick.
        if self.waiting.get(&write.job.arrival).is_some_and(|it| it.is_over(&write, now)) {
            return Some((write, responses));
        }
        mark!("a request waits for the lock of a transaction");
        let lock = (lock.key.clone(), lock.start_ts);
        self.add(write, lock, responses, now);
        None
    }

    /// Queues a new lock request if others wait for one of its keys. Returns the write if it does not wait.
    pub(super) fn queue_behind_others(&mut self, write: Boxed<R>, now: Now) -> Option<Boxed<R>> {
        let is_new = !self.waiting.is_empty() && !self.waiting.contains_key(&write.job.arrival);
        let Some(request) = is_new.then(|| patient_request(&write.chunk)).flatten() else {
            return Some(write);
        };
        let Some(ahead) = self.ahead_of(request) else { return Some(write) };
        let (lock, refusal) =
            ((ahead.wait.key.clone(), ahead.wait.holder), first_error(&ahead.refusal));
        self.add(write, lock, refusal, now);
        None
    }

    /// Returns the refusal of a request for locks in memory that does not wait, if others wait for one of its keys. It
    /// would cost an entry to learn the same. The refusal may name an earlier holder.
    pub(super) fn refusal_of(&self, write: &RoutedWrite<R>) -> Option<Vec<Response>> {
        let request = deferrable(write).filter(|it| it.wait_ms == 0)?;
        Some(first_error(&self.ahead_of(request)?.refusal))
    }

    /// Takes the requests that follow a chunk into the log, since it ends the locks for which they wait.
    pub(super) fn release_behind(&mut self, chunk: &Chunk) -> Vec<Boxed<R>> {
        let Some(step) =
            only_step(chunk).filter(|it| !self.waiting.is_empty() && unlocks(&it.write))
        else {
            return Vec::new();
        };
        let (Target::Keys(keys), holder) = (step.write.target(), step.write.start_ts()) else {
            return Vec::new();
        };
        let keys: HashSet<&Bytes> = keys.into_iter().collect();
        // One that is being executed comes first, so that no other is taken for its key.
        let mut queued: Vec<_> =
            self.waiting.values_mut().filter(|it| keys.contains(&it.wait.key)).collect();
        queued.sort_by_key(|it| (it.write.is_some(), it.wait.waiter));
        let mut served = HashSet::new();
        queued.retain(|it| served.insert(it.wait.key.clone()) && it.wait.holder == holder);
        let takes_newest =
            |write: &mut Boxed<R>| patient_request(&write.chunk).is_some_and(|it| it.takes_newest);
        queued.into_iter().filter_map(|it| it.write.take_if(takes_newest)).collect()
    }

    /// Returns another transaction that waits for a key of a request.
    fn ahead_of(&self, request: &PessimisticLock) -> Option<&Waiting<R>> {
        self.waiting.values().find(|it| {
            request.keys.contains(&it.wait.key)
                && ![it.wait.holder, it.wait.waiter].contains(&request.start_ts)
        })
    }

    fn add(
        &mut self,
        write: Boxed<R>,
        (key, holder): (Bytes, Timestamp),
        refusal: Vec<Response>,
        now: Now,
    ) {
        let request = patient_request(&write.chunk).expect("only such a request waits");
        let (arrival, wait) =
            (write.job.arrival, WaitFor { waiter: request.start_ts, holder, key });
        let known = self.waiting.get(&arrival).map(|it| it.until);
        let until = known.unwrap_or(Time(now.time.0.saturating_add(request.wait_ms)));
        let (is_first_lock, unreported_since) =
            (request.keys.contains(&request.primary), Some(now.ticks));
        let write = Some(write);
        self.waiting.insert(
            arrival,
            Waiting {
                write,
                until,
                refusal,
                wait,
                is_first_lock,
                unreported_since,
                paused_in: None,
            },
        );
        self.is_due = true;
    }

    /// Takes the requests whose lock is gone, and points the edges of the others at the present holders.
    pub(super) fn release(&mut self, view: &mut RoundView, now: Now) -> Vec<Boxed<R>> {
        if !std::mem::take(&mut self.is_due) {
            return Vec::new();
        }
        let mut holders = HashMap::new();
        let executed = self.waiting.values().filter(|it| it.write.is_none());
        let mut taken: HashSet<Bytes> = executed.map(|it| it.wait.key.clone()).collect();
        let mut by_age: Vec<_> =
            self.waiting.values_mut().filter(|it| it.write.is_some()).collect();
        by_age.sort_by_key(|it| it.wait.waiter);
        let (mut released, mut retried) = (Vec::new(), HashSet::new());
        for Waiting { write, wait, unreported_since, paused_in, .. } in by_age {
            let may_retry = write.as_deref().is_some_and(retries_after_commit);
            match *holders.entry(wait.key.clone()).or_insert_with_key(|key| view.locker(key)) {
                None if *paused_in == Some(now.ticks) => {}
                None if taken.insert(wait.key.clone()) => {
                    retried.extend(may_retry.then(|| wait.key.clone()));
                    released.extend(write.take());
                }
                None if may_retry && retried.contains(&wait.key) => {
                    paused_in.get_or_insert(now.ticks);
                }
                Some(holder) if holder == wait.waiter => released.extend(write.take()),
                Some(holder) if holder != wait.holder => {
                    (wait.holder, *unreported_since) = (holder, Some(now.ticks));
                    *paused_in = None;
                }
                _ => {}
            }
        }
        released
    }

    /// Takes the oldest wait whose report is due, with the arrival of its job.
    pub(super) fn take_unreported(&mut self, ticks: u64) -> Option<(u64, WaitFor)> {
        let mut waiting = self.waiting.iter_mut().filter(|(_, it)| it.write.is_some());
        waiting.find_map(|(arrival, it)| {
            it.unreported_since.take_if(|since| !it.is_first_lock || *since < ticks)?;
            Some((*arrival, it.wait.clone()))
        })
    }

    /// Takes a request whose wait for `key` would close a cycle, unless that wait has ended meanwhile.
    pub(super) fn deadlocked(
        &mut self,
        arrival: u64,
        key: Bytes,
        cycle: Vec<WaitFor>,
    ) -> Option<Answered<R>> {
        let waiting = self.waiting.get_mut(&arrival).filter(|it| it.unreported_since.is_none())?;
        let write = waiting.write.take()?;
        self.leave(arrival);
        let refusal = TxnResponse::Failed(vec![KeyError::Deadlock { key, cycle }]);
        Some((write, vec![Response::Txn(Box::new(refusal))]))
    }

    /// Ends the pauses at a tick, and takes the requests that have waited long enough.
    pub(super) fn expire(&mut self, now: Now) -> Vec<Answered<R>> {
        self.is_due |= self.waiting.values().any(|it| it.paused_in.is_some());
        let is_over = |_: &u64, waiting: &mut Waiting<R>| {
            waiting.write.as_ref().is_some_and(|write| waiting.is_over(write, now))
        };
        let over = self.waiting.extract_if(.., is_over);
        over.filter_map(|(_, it)| Some((it.write?, it.refusal))).collect()
    }

    pub(super) fn drain(&mut self) -> Vec<Boxed<R>> {
        std::mem::take(&mut self.waiting).into_values().filter_map(|it| it.write).collect()
    }

    /// Ends the turn of a job that leaves the shards.
    pub(super) fn leave(&mut self, arrival: u64) {
        self.is_due |= self.waiting.remove(&arrival).is_some();
    }

    /// Notes that entries were applied.
    pub(super) fn applied(&mut self) {
        self.is_due = !self.waiting.is_empty();
    }

    /// Whether a job has waited for a lock, and is being executed again.
    pub(super) fn has_turn(&self, arrival: u64) -> bool {
        self.waiting.contains_key(&arrival)
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_due
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}

/// Returns the request for pessimistic locks of which a chunk consists, if its client agrees to wait.
fn patient_request(chunk: &Chunk) -> Option<&PessimisticLock> {
    match &only_step(chunk)?.write {
        Step::PessimisticLock(request) if request.wait_ms > 0 => Some(request),
        _ => None,
    }
}

/// Whether a waiter is a TiKV client, which names the region, and will meet a write conflict if the holder commits.
fn retries_after_commit<R>(write: &RoutedWrite<R>) -> bool {
    write.job.named.is_some() && patient_request(&write.chunk).is_some_and(|it| !it.takes_newest)
}

/// Whether a step usually leaves its keys without a lock.
fn unlocks(step: &Step) -> bool {
    match step {
        Step::Prewrite(prewrite) => prewrite.mode == CommitMode::OnePhase,
        Step::Commit { .. } | Step::Rollback { .. } | Step::PessimisticRollback { .. } => true,
        _ => false,
    }
}

/// Returns a refusal with only the lock for which its request waits: another request may not need the other keys.
fn first_error(refusal: &[Response]) -> Vec<Response> {
    let mut refusal = refusal.to_vec();
    if let [Response::Txn(response)] = &mut refusal[..]
        && let TxnResponse::Failed(errors) = &mut **response
    {
        errors.truncate(1);
    }
    refusal
}
