//! Requests that wait for the locks of transactions, or for keys that are held: [`LockQueue`].
//!
//! A request for a pessimistic lock that meets the lock of another transaction is executed again when that one is
//! gone, if its client agreed to wait. Of those that wait for the same key one is executed at a time, the oldest
//! first: the others would only meet its lock. The same goes for atomic chunks that need a key which is held for
//! another one; whatever else waits for such a key is executed as soon as it is free.
//!
//! A transaction that still waits at the next tick is reported to the scheduler, which detects deadlocks over all
//! regions, and again when the lock has passed to another one. The one that would close a cycle is refused.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use engine::Cf;
use mark::mark;
use proto::outcome::{Outcome, RequestError, Response, Time};
use proto::txn::{KeyError, Response as TxnResponse, WaitFor, Write as Step};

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
    /// Its edge in the wait-for graph, and whether that was sent to the scheduler.
    edge: Option<WaitFor>,
    is_reported: bool,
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

    /// Takes the oldest wait that the scheduler does not know, with its job.
    pub(super) fn take_unreported(&mut self) -> Option<(u64, WaitFor)> {
        let mut waiting =
            self.waiting.iter_mut().filter(|(_, it)| !it.is_executed && !it.is_reported);
        waiting.find_map(|(number, it)| {
            it.is_reported = true;
            Some((*number, it.edge.clone()?))
        })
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
        let first = self.waiting.iter().filter(|(_, it)| !it.locks || seen.insert(&it.key));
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
        let Some((wait, wait_ms)) = self.met_lock(number, &responses) else {
            return Some(responses);
        };
        mark!("a request waits for the lock of a transaction");
        let known = self.locks.waiting.get(&number).map(|it| it.until);
        let until = known.unwrap_or(Time(self.now.0.saturating_add(wait_ms)));
        let key = (Cf::Lock, proto::txn::keys::encode_key(&wait.key));
        let (refusal, edge) = (Ok(responses), Some(wait));
        self.await_key(
            number,
            Waiting {
                key,
                until,
                refusal,
                locks: true,
                is_executed: false,
                edge,
                is_reported: false,
            },
        );
        None
    }

    /// Refuses a request whose wait for `key` would close a cycle, unless that wait has ended meanwhile.
    pub(super) fn deadlocked(&mut self, number: u64, key: Bytes, cycle: Vec<WaitFor>) {
        let waiting = self.locks.waiting.get(&number);
        if waiting.is_some_and(|it| !it.is_executed && it.is_reported) {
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
            Waiting {
                key,
                until,
                refusal,
                locks,
                is_executed: false,
                edge: None,
                is_reported: false,
            },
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
    fn met_lock(&self, number: u64, responses: &[Response]) -> Option<(WaitFor, u64)> {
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
                Some((WaitFor { waiter, holder, key: lock.key.clone() }, request.wait_ms))
            }
            _ => None,
        }
    }

    /// Points the edges of waiting transactions at the present holders of their locks.
    pub(super) fn follow_holders(&mut self) {
        if self.locks.waiting.is_empty() {
            return;
        }
        let Ok(view) = self.engine.view() else { return };
        for waiting in self.locks.waiting.values_mut() {
            if let Some(edge) = &mut waiting.edge
                && let Ok(Some(lock)) = txn::Reader::new(&*view).lock(&edge.key)
                && ![edge.holder, edge.waiter].contains(&lock.start_ts)
            {
                (edge.holder, waiting.is_reported) = (lock.start_ts, false);
            }
        }
    }

    /// Executes requests again whose lock is gone.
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
