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
//!
//! Each key has a [`Line`]. It is looked at when a step on the key has ended here, and at each tick, since entries of
//! another leader can end a lock too. Between ticks, no work grows with the number of waiters.

mod line;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Response, Time};
use proto::txn::{
    CommitMode, KeyError, LockInfo, PessimisticLock, Response as TxnResponse, Target, Timestamp,
    WaitFor, Write as Step,
};

use super::key_index::steps;
use super::trials::deferrable;
use super::view::RoundView;
use crate::cluster::job::{Now, RoutedWrite};
use crate::cluster::trial::only_step;
use crate::raw::command::Chunk;
use line::Line;

type Boxed<R> = Box<RoutedWrite<R>>;

/// A write with its responses.
type Answered<R> = (Boxed<R>, Vec<Response>);

/// The requests that wait, or have their turn.
#[derive(Debug)]
pub(super) struct LockQueue<R> {
    lines: BTreeMap<Bytes, Line<R>>,
    /// By the arrival of the job.
    waits: BTreeMap<u64, Wait>,
    /// The keys whose lock may have changed since the last look.
    due: BTreeSet<Bytes>,
    /// The waits that the scheduler does not know, by the tick from which they may be reported and their arrival.
    unreported: BTreeSet<(u64, u64)>,
    /// Reports that replace those of TiKV's clients whose wait has ended: they name no holder. Our own client sends them itself.
    withdrawals: Vec<(u64, WaitFor)>,
}

#[derive(Debug)]
struct Wait {
    key: Bytes,
    waiter: Timestamp,
    until: Time,
    /// The tick at which its job fails.
    deadline: u64,
    /// Whether the waiter asks for its primary key. Then it rarely holds a lock, so a deadlock is unlikely, and the
    /// report can wait until its line no longer [moves](Line::is_moving). This keeps a hot key from flooding the scheduler.
    is_first_lock: bool,
    /// Its tick in [`LockQueue::unreported`].
    report_at: Option<u64>,
}

impl Wait {
    fn is_over(&self, now: Now) -> bool {
        self.until <= now.time || self.deadline <= now.ticks + 1
    }
}

impl<R> Default for LockQueue<R> {
    fn default() -> LockQueue<R> {
        let (lines, waits, due, unreported, withdrawals) = Default::default();
        LockQueue { lines, waits, due, unreported, withdrawals }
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
        if self.waits.get(&write.job.arrival).is_some_and(|it| it.is_over(now)) {
            return Some((write, responses));
        }
        mark!("a request waits for the lock of a transaction");
        self.add(write, lock.clone(), now);
        None
    }

    /// Queues a new lock request if others wait for one of its keys. Returns the write if it does not wait.
    pub(super) fn queue_behind_others(&mut self, write: Boxed<R>, now: Now) -> Option<Boxed<R>> {
        let is_new = !self.waits.is_empty() && !self.has_turn(write.job.arrival);
        let request = is_new.then(|| patient_request(&write.chunk)).flatten();
        let Some(lock) = request.and_then(|it| self.awaited_lock(it)) else { return Some(write) };
        self.add(write, lock.clone(), now);
        None
    }

    /// Returns the refusal of a request for locks in memory that does not wait, if others wait for one of its keys. It
    /// would cost an entry to learn the same.
    pub(super) fn refusal_of(&self, write: &RoutedWrite<R>) -> Option<Vec<Response>> {
        let request = deferrable(write).filter(|it| it.wait_ms == 0)?;
        Some(refusal(KeyError::Locked(self.awaited_lock(request)?.clone())))
    }

    /// Takes the requests that follow a chunk into the log, since it ends the locks for which they wait.
    pub(super) fn release_behind(&mut self, chunk: &Chunk) -> Vec<Boxed<R>> {
        let Some(step) = only_step(chunk).filter(|it| !self.waits.is_empty() && unlocks(&it.write))
        else {
            return Vec::new();
        };
        let (Target::Keys(keys), holder) = (step.write.target(), step.write.start_ts()) else {
            return Vec::new();
        };
        keys.into_iter().filter_map(|key| self.lines.get_mut(key)?.take_successor(holder)).collect()
    }

    /// Returns the lock on a key of a request for which another transaction waits.
    fn awaited_lock(&self, request: &PessimisticLock) -> Option<&LockInfo> {
        let mut lines = request.keys.iter().filter_map(|key| self.lines.get(key));
        lines.find(|it| it.is_ahead_of(request.start_ts)).map(Line::lock)
    }

    fn add(&mut self, write: Boxed<R>, lock: LockInfo, now: Now) {
        let request = patient_request(&write.chunk).expect("only such a request waits");
        let (arrival, key) = (write.job.arrival, lock.key.clone());
        let known = self.waits.get(&arrival).map(|it| it.until);
        let wait = Wait {
            key: key.clone(),
            waiter: request.start_ts,
            until: known.unwrap_or(Time(now.time.0.saturating_add(request.wait_ms))),
            deadline: write.job.deadline,
            is_first_lock: request.keys.contains(&request.primary),
            report_at: None,
        };
        self.leave(arrival);
        let line = self.lines.entry(key.clone()).or_insert_with(|| Line::new(lock.clone(), now));
        line.join((wait.waiter, arrival), write);
        let outdated = line.set_lock(lock, now);
        self.waits.insert(arrival, wait);
        outdated.into_iter().chain([arrival]).for_each(|it| self.report_later(it, now.ticks));
        self.due.insert(key);
    }

    fn report_later(&mut self, arrival: u64, ticks: u64) {
        let wait = self.waits.get_mut(&arrival).expect("all in a line wait");
        let tick = *wait.report_at.insert(ticks + u64::from(wait.is_first_lock));
        self.unreported.insert((tick, arrival));
    }

    /// Takes the requests whose lock is gone, and points the edges of the others at the present holders.
    pub(super) fn release(&mut self, view: &mut RoundView, now: Now) -> Vec<Boxed<R>> {
        let mut released = Vec::new();
        for key in std::mem::take(&mut self.due) {
            let Some(line) = self.lines.get_mut(&key) else { continue };
            let Some(lock) = view.lock(&key) else {
                released.extend(line.take_next(now));
                continue;
            };
            let outdated = line.set_lock(lock.info(&key), now);
            released.extend(line.take_holder());
            outdated.into_iter().for_each(|it| self.report_later(it, now.ticks));
        }
        released
    }

    /// Takes a wait whose report is due, with the arrival of its job.
    pub(super) fn take_unreported(&mut self, ticks: u64) -> Option<(u64, WaitFor)> {
        if let Some(withdrawal) = self.withdrawals.pop() {
            return Some(withdrawal);
        }
        while self.unreported.first().is_some_and(|(due, _)| *due <= ticks) {
            let (_, arrival) = self.unreported.pop_first()?;
            let wait = self.waits.get_mut(&arrival).expect("a report ends with its wait");
            let line = self.lines.get_mut(&wait.key).expect("each wait is in a line");
            wait.report_at = None;
            if wait.is_first_lock && line.is_moving(ticks) {
                self.report_later(arrival, ticks);
            } else if let Some(edge) = line.report((wait.waiter, arrival)) {
                return Some((arrival, edge));
            }
        }
        None
    }

    /// Takes a request whose wait for `key` would close a cycle, unless that wait has ended meanwhile.
    pub(super) fn deadlocked(
        &mut self,
        arrival: u64,
        key: Bytes,
        cycle: Vec<WaitFor>,
    ) -> Option<Answered<R>> {
        self.waits.get(&arrival).filter(|it| it.report_at.is_none())?;
        Some((self.take_out(arrival)?.0, refusal(KeyError::Deadlock { key, cycle })))
    }

    /// Takes the requests that have waited long enough. All lines are looked at again, which also ends their pauses.
    pub(super) fn expire(&mut self, now: Now) -> Vec<Answered<R>> {
        self.due.extend(self.lines.keys().cloned());
        let over = self.waits.iter().filter(|(_, it)| it.is_over(now));
        let over: Vec<u64> = over.map(|(arrival, _)| *arrival).collect();
        let taken = over.into_iter().filter_map(|it| self.take_out(it));
        taken.map(|(write, lock)| (write, refusal(KeyError::Locked(lock)))).collect()
    }

    /// Ends the wait of a request, unless that is being executed. Returns it with the lock for which it has waited.
    fn take_out(&mut self, arrival: u64) -> Option<(Boxed<R>, LockInfo)> {
        let wait = self.waits.get(&arrival)?;
        let line = self.lines.get_mut(&wait.key)?;
        let taken = (line.take((wait.waiter, arrival))?, line.lock().clone());
        if taken.0.job.named.is_some() && wait.report_at.is_none() {
            self.withdrawals.push((arrival, WaitFor::withdrawal(wait.waiter, wait.key.clone())));
        }
        self.leave(arrival);
        Some(taken)
    }

    pub(super) fn drain(&mut self) -> Vec<Boxed<R>> {
        std::mem::take(self).lines.into_values().flat_map(Line::into_writes).collect()
    }

    /// Ends the turn of a job that leaves the shards.
    pub(super) fn leave(&mut self, arrival: u64) {
        let Some(Wait { key, waiter, report_at, .. }) = self.waits.remove(&arrival) else { return };
        if let Some(tick) = report_at {
            self.unreported.remove(&(tick, arrival));
        }
        let line = self.lines.get_mut(&key).expect("each wait is in a line");
        line.leave((waiter, arrival));
        if line.is_empty() {
            self.lines.remove(&key);
        } else {
            self.due.insert(key);
        }
    }

    /// Notes that a proposal has ended, which may have changed the locks of its keys.
    pub(super) fn executed(&mut self, chunk: &Chunk) {
        let LockQueue { lines, due, .. } = self;
        for step in steps(chunk).take_while(|_| !lines.is_empty()) {
            match step.target() {
                Target::Keys(keys) => {
                    due.extend(keys.into_iter().filter(|it| lines.contains_key(*it)).cloned());
                }
                Target::Range(..) => due.extend(lines.keys().cloned()),
            }
        }
    }

    /// Whether a job has waited for a lock, and is being executed again.
    pub(super) fn has_turn(&self, arrival: u64) -> bool {
        self.waits.contains_key(&arrival)
    }

    pub(super) fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waits.len()
    }
}

/// Returns the request for pessimistic locks of which a chunk consists, if its client agrees to wait.
fn patient_request(chunk: &Chunk) -> Option<&PessimisticLock> {
    match &only_step(chunk)?.write {
        Step::PessimisticLock(request) if request.wait_ms > 0 => Some(request),
        _ => None,
    }
}

/// Whether a step usually leaves its keys without a lock.
fn unlocks(step: &Step) -> bool {
    match step {
        Step::Prewrite(prewrite) => prewrite.mode == CommitMode::OnePhase,
        Step::Commit { .. } | Step::Rollback { .. } | Step::PessimisticRollback { .. } => true,
        _ => false,
    }
}

fn refusal(error: KeyError) -> Vec<Response> {
    vec![Response::Txn(Box::new(TxnResponse::Failed(vec![error])))]
}
