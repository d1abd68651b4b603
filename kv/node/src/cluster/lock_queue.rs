//! Requests that wait for the locks of transactions, or for keys that are held: [`LockQueue`].
//!
//! A request for a pessimistic lock that meets the lock of another transaction is executed again when that one is
//! gone, if its client agreed to wait. Of those that wait for the same key one is executed at a time: the others would
//! only meet its lock. The oldest transaction goes first, since it is the most likely to hold locks that others need.
//! Atomic chunks that need a key which is held for another one take turns in the order of their arrival; whatever
//! else waits for such a key is executed as soon as it is free.
//!
//! Waits are reported to the scheduler, which detects deadlocks over all regions, and again when the lock has passed to
//! another transaction. The one that would close a cycle is refused.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;
use engine::Cf;
use mark::mark;
use proto::outcome::{Outcome, RequestError, Response, Time};
use proto::txn::{KeyError, Response as TxnResponse, Timestamp, WaitFor, Write as Step};

use super::Raft;
use super::jobs::{JobState, JobWork};
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::hold::steps::held_key;
use crate::raw::hold::{Key, hold_of};

/// The requests that wait.
#[derive(Debug, Default)]
pub(super) struct LockQueue {
    /// By job, the oldest first: numbers of jobs grow.
    waiting: BTreeMap<u64, Waiting>,
    /// Whether a lock may be gone since the last look.
    is_due: bool,
}

#[derive(Debug)]
struct Waiting {
    /// The engine's key that is locked.
    key: Key,
    until: Time,
    /// Outcome for the client if the wait times out.
    refusal: Outcome,
    /// Whether it locks the key in turn.
    locks: bool,
    /// Whether it is being executed again.
    is_executed: bool,
    /// `None` unless it is a request of a transaction.
    edge: Option<Edge>,
}

/// An edge of the wait-for graph.
#[derive(Debug)]
struct Edge {
    wait: WaitFor,
    /// Whether the waiter asks for its primary key. Then it rarely holds a lock, so a deadlock is unlikely, and the
    /// report can wait for the next tick. This keeps the queue of a hot key from flooding the scheduler.
    is_first_lock: bool,
    /// Tick at which the edge was found; `None` once it is reported.
    unreported_since: Option<u64>,
}

impl LockQueue {
    /// Notes that entries were applied.
    pub(super) fn applied(&mut self) {
        self.is_due = !self.waiting.is_empty();
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_due
    }

    /// Removes a job that is complete.
    pub(super) fn remove(&mut self, number: u64) {
        self.is_due |= self.waiting.remove(&number).is_some();
    }

    /// Takes the oldest wait whose report is due, with its job.
    pub(super) fn take_unreported(&mut self, ticks: u64) -> Option<(u64, WaitFor)> {
        let mut waiting = self.waiting.iter_mut().filter(|(_, it)| !it.is_executed);
        waiting.find_map(|(number, it)| {
            let edge = it.edge.as_mut()?;
            edge.unreported_since.take_if(|since| !edge.is_first_lock || *since < ticks)?;
            Some((*number, edge.wait.clone()))
        })
    }

    /// Points the edges at the present holders of their locks.
    fn follow_holders(&mut self, ticks: u64, holder_of: impl Fn(&Bytes) -> Option<Timestamp>) {
        let mut holders = HashMap::new();
        for edge in self.waiting.values_mut().filter_map(|it| it.edge.as_mut()) {
            let wait = &mut edge.wait;
            if let Some(holder) = *holders.entry(wait.key.clone()).or_insert_with_key(&holder_of)
                && ![wait.holder, wait.waiter].contains(&holder)
            {
                (wait.holder, edge.unreported_since) = (holder, Some(ticks));
            }
        }
    }

    fn add(&mut self, number: u64, waiting: Waiting) {
        self.waiting.insert(number, waiting);
        self.is_due = true;
    }

    /// Returns the jobs that may be executed if their keys are free: of those that lock a key, the oldest, unless
    /// one is being executed.
    fn first(&self) -> Vec<(Key, u64)> {
        let executed = self.waiting.values().filter(|it| it.is_executed);
        let mut seen: HashSet<&Key> = executed.map(|it| &it.key).collect();
        let mut by_age: Vec<_> = self.waiting.iter().collect();
        by_age.sort_by_key(|(_, it)| it.edge.as_ref().map(|edge| edge.wait.waiter));
        let first = by_age.into_iter().filter(|(_, it)| !it.locks || seen.insert(&it.key));
        first.map(|(number, it)| (it.key.clone(), *number)).collect()
    }
}

impl<R> Raft<R> {
    /// Has a request wait for the lock that it met, if it may. Otherwise returns its responses.
    pub(super) fn wait_for_lock(
        &mut self,
        number: u64,
        responses: Vec<Response>,
    ) -> Option<Vec<Response>> {
        let Some((edge, wait_ms)) = self.met_lock(number, &responses) else {
            return Some(responses);
        };
        mark!("a request waits for the lock of a transaction");
        let known = self.locks.waiting.get(&number).map(|it| it.until);
        let until = known.unwrap_or(Time(self.now.0.saturating_add(wait_ms)));
        let key = (Cf::Lock, proto::txn::keys::encode_key(&edge.wait.key));
        let (refusal, edge) = (Ok(responses), Some(edge));
        self.await_key(
            number,
            Waiting { key, until, refusal, locks: true, is_executed: false, edge },
        );
        None
    }

    /// Refuses a request whose wait for `key` would close a cycle, unless that wait has ended meanwhile.
    pub(super) fn deadlocked(&mut self, number: u64, key: Bytes, cycle: Vec<WaitFor>) {
        let waiting = self.locks.waiting.get(&number).filter(|it| !it.is_executed);
        let edge = waiting.and_then(|it| it.edge.as_ref());
        if edge.is_some_and(|edge| edge.unreported_since.is_none()) {
            let refusal = TxnResponse::Failed(vec![KeyError::Deadlock { key, cycle }]);
            self.finish(number, Ok(vec![Response::Txn(Box::new(refusal))]));
        }
    }

    /// Has a request wait that was not executed, as long as one of its keys is held for an atomic chunk.
    pub(super) fn wait_for_hold(&mut self, number: u64, chunk: &Chunk) {
        let Some(key) = self.held(chunk) else {
            if let Some(job) = self.jobs.get_mut(number) {
                job.state = JobState::Waiting;
            }
            return self.queue.push_back(number);
        };
        mark!("a request waits for a key that is held");
        let refusal = Err(RequestError::Busy("a key is being changed with others".to_owned()));
        let locks = matches!(&chunk.commands[..], [Command::Write(Write::Hold(_))]);
        let until = Time(u64::MAX);
        self.await_key(
            number,
            Waiting { key, until, refusal, locks, is_executed: false, edge: None },
        );
    }

    /// Returns a key of a chunk that is held for an atomic one.
    pub(super) fn held(&mut self, chunk: &Chunk) -> Option<Key> {
        let view = self.view().ok()?;
        held_key(&*view, chunk).ok()?
    }

    fn await_key(&mut self, number: u64, waiting: Waiting) {
        self.locks.add(number, waiting);
        if let Some(job) = self.jobs.get_mut(number) {
            job.state = JobState::Waiting;
        }
    }

    /// Returns for whom a request waits and for how many milliseconds, if it does.
    fn met_lock(&self, number: u64, responses: &[Response]) -> Option<(Edge, u64)> {
        let JobWork::Commands { chunk, .. } = &self.jobs.get(number)?.work else { return None };
        let ([Command::Write(Write::Txn(command))], [Response::Txn(response)]) =
            (&chunk.commands[..], responses)
        else {
            return None;
        };
        match (&command.write, &**response) {
            (Step::PessimisticLock(request), TxnResponse::Failed(errors))
                if request.wait_ms > 0 =>
            {
                let [KeyError::Locked(lock), ..] = &errors[..] else { return None };
                let (waiter, holder) = (request.start_ts, lock.start_ts);
                let edge = Edge {
                    wait: WaitFor { waiter, holder, key: lock.key.clone() },
                    is_first_lock: request.keys.contains(&request.primary),
                    unreported_since: Some(self.ticks),
                };
                Some((edge, request.wait_ms))
            }
            _ => None,
        }
    }

    /// Executes requests again whose lock is gone, and reports for whom the others wait.
    pub(super) fn check_locks(&mut self) {
        if !std::mem::take(&mut self.locks.is_due) {
            return;
        }
        let Ok(view) = self.view() else { return };
        // A transaction's lock is a pair of its own; a hold is a part of the key's value.
        let is_locked = |(cf, key): &Key| match view.get(*cf, key) {
            Ok(Some(stored)) => !proto::keys::is_raw(key) || hold_of(&stored).is_some(),
            // The request itself will report a read error.
            Ok(None) | Err(_) => false,
        };
        for (key, number) in self.locks.first() {
            if is_locked(&key) {
                continue;
            }
            mark!("a request is executed again since a lock is gone");
            match self.locks.waiting.get_mut(&number) {
                Some(waiting) if waiting.locks => waiting.is_executed = true,
                _ => drop(self.locks.waiting.remove(&number)),
            }
            self.queue.push_back(number);
        }
        let reader = txn::Reader::new(&*view);
        self.locks.follow_holders(self.ticks, |key| Some(reader.lock(key).ok()??.start_ts));
        self.report_wait();
    }

    /// Answers those that have waited long enough.
    pub(super) fn end_lock_waits(&mut self) {
        let (now, ticks) = (self.now, self.ticks);
        let is_over = |(number, waiting): (&u64, &Waiting)| {
            let deadline = self.jobs.get(*number).map_or(0, |job| job.deadline);
            let is_late = waiting.until <= now || deadline <= ticks + 1;
            (!waiting.is_executed && is_late).then_some(*number)
        };
        for number in self.locks.waiting.iter().filter_map(is_over).collect::<Vec<_>>() {
            if let Some(waiting) = self.locks.waiting.remove(&number) {
                self.finish(number, waiting.refusal);
            }
        }
    }
}
