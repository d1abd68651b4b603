//! Writes from their arrival in the shards to their outcome: [`Writes`].
//!
//! A step of a transaction may be answered by a [trial](super::trials), and leave a [deferred lock](super::deferred_locks).
//! Whatever is proposed later for one of its keys has that trial or lock proposed first. So the log orders the steps on
//! a key as if each had been proposed on arrival.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Failure, RequestError, Response};
use proto::peer::{RegionError, RegionId};
use proto::txn::{Target as Keys, WaitFor};
use raftstore::Proposal;

use super::collected::Collected;
use super::commit_ts::leadership;
use super::deferred_locks::DeferredLocks;
use super::deposed::is_followed_up;
use super::hold_queue::Waiter;
use super::key_index::steps;
use super::lock_queue::LockQueue;
use super::pending_holds::PendingHolds;
use super::pending_steps::PendingSteps;
use super::trials::{Ended, Purpose, Trials, deferrable, tried_keys};
use super::watching::{Verdict, Watching};
use super::{Core, Event, Regions, region_ahead_ms};
use crate::cluster::job::{Now, Origin, RoutedWrite, Work};
use crate::cluster::split::Target;
use crate::cluster::trial::Tried;
use crate::raw::codec::encode_writes;
use crate::raw::command::{Chunk, Command};
use crate::raw::hold::{HoldStep, Key, Stamp};
use crate::raw::watch::{involves_watches, without_watches};

type Boxed<R> = Box<RoutedWrite<R>>;

/// The writes in the shards, except those that wait for a held key.
#[derive(Debug)]
pub(super) struct Writes<R> {
    /// Writes in the raft store, by tag.
    proposed: BTreeMap<u64, Boxed<R>>,
    /// Tags of the store's own commands.
    own: BTreeSet<u64>,
    /// Writes that wait for proposed ones because of a watched key, in order, and whether one of those has ended.
    blocked: Vec<Boxed<R>>,
    may_unblock: bool,
    locks: LockQueue<R>,
    watching: Watching,
    pending_holds: PendingHolds,
    pending_steps: PendingSteps,
    trials: Trials<R>,
    deferred: DeferredLocks,
    collected: Collected,
}

impl<R> Default for Writes<R> {
    fn default() -> Writes<R> {
        Writes {
            proposed: BTreeMap::new(),
            own: BTreeSet::new(),
            blocked: Vec::new(),
            may_unblock: false,
            locks: LockQueue::default(),
            watching: Watching::default(),
            pending_holds: PendingHolds::default(),
            pending_steps: PendingSteps::default(),
            trials: Trials::default(),
            deferred: DeferredLocks::default(),
            collected: Collected::default(),
        }
    }
}

impl<R> Writes<R> {
    /// Executes a write, unless it has to wait.
    pub(super) fn submit(&mut self, core: &mut Core<R>, write: Boxed<R>) {
        for waiter in core.holds.take_given_up(&write.chunk) {
            mark!("a request for held keys leaves the queue since its chunk has given up");
            core.fail(waiter, RequestError::Busy("its command has given up".to_owned()));
        }
        if let Some(key) = core.holds.needed_by_others(&write) {
            return self.wait_for_hold(core, key, write);
        }
        let Some(write) = self.locks.queue_behind_others(write, core.now) else { return };
        if let Some(refusal) = self.locks.refusal_of(&write) {
            return self.end(core, Event::Done(write.job, Ok(refusal)));
        }
        let region = write.target.region;
        let led = involves_watches(&write.chunk).then(|| leadership(&core.regions, region));
        match self.watching.check(&write, led, &self.proposed) {
            Verdict::Propose => self.try_or_propose(core, write),
            Verdict::Wait => self.blocked.push(write),
            Verdict::Abort => {
                self.end(core, Event::Done(write.job, Ok(vec![Response::Changed(false)])));
            }
            Verdict::NotLeader => {
                let error = RegionError::NotLeader { region, leader: core.regions.leader(region) };
                self.end(core, Event::Refused(write.job, error));
            }
        }
    }

    fn try_or_propose(&mut self, core: &mut Core<R>, write: Boxed<R>) {
        if !self.deferred.drop_replaced(&write.chunk)
            && let Some(purpose) = self.trial_purpose(core, &write)
            && let Some(leadership) = leadership(&core.regions, write.target.region)
        {
            if let Some(tag) = self.trials.begin(core, write, purpose, leadership) {
                self.confirmed(core, tag);
            }
            return;
        }
        self.propose_in_order(core, write);
    }

    /// Returns the purpose of a write's trial; `None` if it gets none.
    fn trial_purpose(&self, core: &mut Core<R>, write: &RoutedWrite<R>) -> Option<Purpose> {
        let keys = tried_keys(write)?;
        if self.pending_steps.touches(&keys)
            || self.deferred.touches(&keys)
            || core.regions.is_data_damaged(write.target.region)
        {
            return None;
        }
        // The queue of a key finds the next holder in the engine.
        let may_defer = !self.locks.has_turn(write.job.arrival)
            && deferrable(write).is_some_and(|request| self.deferred.has_room(request));
        self.trials.purpose(&mut core.view, write, &keys, may_defer)
    }

    /// Handles a read index that is confirmed and applied, which may be that of a trial.
    pub(super) fn confirmed(&mut self, core: &mut Core<R>, tag: u64) {
        let Some(chunk) = self.trials.chunk(tag) else { return };
        // A trial that shared a key with this one may have been proposed.
        if steps(chunk).any(|step| self.pending_steps.touches(&step.target())) {
            self.tried(core, tag, None);
        } else if let Some(ended) = self.trials.run(core, tag) {
            self.conclude(core, ended);
        }
    }

    /// Ends the trial with this tag, if there is one.
    pub(super) fn tried(&mut self, core: &mut Core<R>, tag: u64, tried: Option<Tried>) {
        if let Some(ended) = self.trials.end(core, tag, tried) {
            self.conclude(core, ended);
        }
    }

    /// Answers a write with the result of its trial, or proposes it.
    fn conclude(&mut self, core: &mut Core<R>, Ended { write, tried, defers_in }: Ended<R>) {
        let request = deferrable(&write).filter(|request| self.deferred.has_room(request));
        match (tried, request.zip(defers_in)) {
            (Some(Tried { response, changes_nothing: true }), _) => {
                mark!("a step that changes nothing is answered without an entry");
                self.answer(core, write, vec![response]);
            }
            (Some(Tried { response, .. }), Some((request, leadership))) => {
                self.deferred.defer(&write, request, leadership, core.now);
                self.answer(core, write, vec![response]);
            }
            _ => self.propose_after_trial(core, write),
        }
    }

    fn propose_after_trial(&mut self, core: &mut Core<R>, write: Boxed<R>) {
        match write.job.deadline <= core.now.ticks {
            true => self.end(core, Event::Done(write.job, Err(RequestError::NoLeader))),
            false => self.propose_in_order(core, write),
        }
    }

    /// Proposes a write after the deferred locks and the trials on its keys, and before the waiters that it frees.
    fn propose_in_order(&mut self, core: &mut Core<R>, write: Boxed<R>) {
        let locks = self.deferred.take_touched(&write.chunk, core.now);
        for earlier in locks.into_iter().chain(self.trials.take_touched(&write.chunk)) {
            self.propose(core, earlier);
        }
        let successors = self.locks.release_behind(&write.chunk);
        self.propose(core, write);
        for successor in successors {
            mark!("a request for a lock follows the holder's last step into the log");
            self.submit(core, successor);
        }
    }

    /// Proposes the locks that have been deferred long enough. That wakes a region that hibernates.
    pub(super) fn propose_old_locks(&mut self, core: &mut Core<R>) {
        for lock in self.deferred.take_old(core.now) {
            self.propose(core, lock);
        }
    }

    /// Proposes the deferred locks whose region has another leader or range. It refuses them, and they are routed again.
    pub(super) fn propose_moved_locks(&mut self, core: &mut Core<R>) {
        for lock in self.deferred.take_moved(&core.regions, core.now) {
            self.propose(core, lock);
        }
    }

    /// Proposes the deferred locks on keys whose locks are to be listed. Returns the tags of all proposals of such locks
    /// that are in flight.
    pub(super) fn propose_listed_locks<'a>(
        &mut self,
        core: &mut Core<R>,
        listed: impl Iterator<Item = Keys<'a>>,
    ) -> BTreeSet<u64> {
        let mut tags = BTreeSet::new();
        for keys in listed {
            for lock in self.deferred.take_on(&keys, core.now) {
                self.propose(core, lock);
            }
            tags.extend(self.pending_steps.touching(&keys));
        }
        tags.retain(|tag| {
            self.proposed.get(tag).is_some_and(|it| matches!(it.job.origin, Origin::Own))
        });
        tags
    }

    fn propose(&mut self, core: &mut Core<R>, mut write: Boxed<R>) {
        let (tag, Target { region, epoch, keys }) = (core.tags.next(), write.target.clone());
        let chunk = &write.chunk;
        let plain = match chunk.step().and_then(HoldStep::replicated) {
            Some(step) => Some(Arc::new(Chunk::from(vec![step.into()]))),
            None => involves_watches(chunk).then(|| Arc::new(without_watches(chunk))),
        };
        let chunk = plain.as_ref().unwrap_or(chunk);
        let narrowed = self.collected.proposes(core, tag, chunk, region);
        let chunk = narrowed.as_ref().unwrap_or(chunk);
        let has_reads = chunk.commands.iter().any(Command::is_read);
        self.pending_holds.proposes(tag, chunk, region);
        self.pending_steps.proposes(tag, chunk, region);
        core.journals.proposes(chunk, region);
        // Only reads that are in the log wait for a hold. Others could see a part of another chunk's changes, and
        // would be missing from the receipts of the followers.
        let must_log_reads = has_reads
            && !chunk.is_atomic
            && (write.job.tracking.is_on()
                || self.pending_holds.may_be_in_log(&core.regions, region)
                || core.view.has_holds());
        let whole =
            must_log_reads.then(|| Arc::new(Chunk { is_atomic: true, ..(**chunk).clone() }));
        let chunk = whole.as_ref().unwrap_or(chunk);
        let stamped = core.commit_ts.stamp(&core.regions, tag, chunk, region);
        let chunk = stamped.as_ref().unwrap_or(chunk);
        self.trials.proposes(chunk);
        // Times of day refer to the wall clock of this store, whatever the region's time is.
        let converted = chunk.later(region_ahead_ms(&core.regions, region, core.now)).map(Arc::new);
        let chunk = converted.as_ref().unwrap_or(chunk);
        let encoded = match &mut write.job.work {
            Work::Commands { encoded, .. } if !has_reads && Arc::ptr_eq(chunk, &write.chunk) => {
                encoded.take()
            }
            _ => None,
        };
        let command = write.job.tracking.attach(encoded.unwrap_or_else(|| encode_writes(chunk)));
        let (local, deadline_ticks) =
            (Some(Arc::clone(chunk)), core.now.ticks_until(write.job.deadline));
        core.regions.propose(Proposal { tag, region, epoch, keys, command, local, deadline_ticks });
        self.proposed.insert(tag, write);
    }

    /// Handles the raft store's answer to a proposal, or its refusal of a trial's read index.
    pub(super) fn answered(
        &mut self,
        core: &mut Core<R>,
        tag: u64,
        result: Result<Vec<Response>, RegionError>,
    ) {
        let is_known = !matches!(result, Err(RegionError::Undetermined { .. }));
        self.pending_holds.ended(&core.regions, tag, is_known);
        self.pending_steps.ended(&core.regions, tag, is_known);
        self.may_unblock = true;
        let Some(write) = self.proposed.remove(&tag) else {
            if self.own.remove(&tag) {
                core.removals.swept(result.as_deref().unwrap_or_default());
            }
            return self.tried(core, tag, None);
        };
        self.locks.executed(&write.chunk);
        self.watching.uncount(tag, &write.chunk);
        match result {
            // The entry wrote so much before it that nothing of it was executed, or a key is held.
            Ok(responses) if responses.is_empty() && !write.chunk.commands.is_empty() => {
                self.watching.ended(write.job.arrival, None);
                match core.view.held_key(&write.chunk) {
                    Some(key) => self.wait_for_hold(core, key, write),
                    None => self.end(core, Event::Reroute(write.job)),
                }
            }
            Ok(mut responses) => {
                let store = core.regions.id();
                let new_stamp = || Stamp { store, job: core.tags.next() };
                self.watching.executed(write.job.arrival, &write.chunk, &mut responses, new_stamp);
                self.collected.executed(tag, write.target.region, &responses);
                self.answer(core, write, responses);
            }
            Err(error) => {
                self.watching.ended(write.job.arrival, (!is_known).then_some(&write.chunk));
                self.end(core, Event::Refused(write.job, error));
            }
        }
    }

    /// Queues a write for a key that is not free, or refuses it if it must not wait.
    fn wait_for_hold(&mut self, core: &mut Core<R>, key: Key, write: Boxed<R>) {
        match write.chunk.step().is_some_and(HoldStep::is_impatient) {
            true => self
                .end(core, Event::Done(write.job, Ok(vec![Response::Failed(Failure::Conflict)]))),
            false => core.holds.wait(key, Waiter::Write(write)),
        }
    }

    /// Answers a write, unless it has met a lock for which it waits.
    fn answer(&mut self, core: &mut Core<R>, write: Boxed<R>, responses: Vec<Response>) {
        if let Some((write, responses)) = self.locks.wait_if_locked(write, responses, core.now) {
            self.end(core, Event::Done(write.job, Ok(responses)));
        }
    }

    /// Hands a job back, and ends its turn in the queue of a lock.
    fn end(&mut self, core: &mut Core<R>, event: Event<R>) {
        if let Event::Done(job, _) | Event::Refused(job, _) | Event::Reroute(job) = &event {
            self.locks.leave(job.arrival);
        }
        core.emit(event);
    }

    /// Submits the blocked writes again, in order, if a proposed one has ended.
    pub(super) fn unblock(&mut self, core: &mut Core<R>) {
        if std::mem::take(&mut self.may_unblock) && !self.blocked.is_empty() {
            self.watching.unblock();
            for write in std::mem::take(&mut self.blocked) {
                match write.job.deadline <= core.now.ticks {
                    true => self.end(core, Event::Done(write.job, Err(RequestError::NoLeader))),
                    false => self.submit(core, write),
                }
            }
        }
    }

    /// Executes writes again whose lock is gone.
    pub(super) fn check_locks(&mut self, core: &mut Core<R>) {
        for write in self.locks.release(&mut core.view, core.now) {
            mark!("a request is executed again since a lock is gone");
            self.submit(core, write);
        }
    }

    /// Answers or proposes the writes that have waited long enough.
    pub(super) fn tick(&mut self, core: &mut Core<R>) {
        for (write, refusal) in self.locks.expire(core.now) {
            core.emit(Event::Done(write.job, Ok(refusal)));
        }
        self.pending_steps.tick(&core.regions);
        for write in self.trials.take_overdue(core.now) {
            self.propose_after_trial(core, write);
        }
        self.may_unblock = true;
        self.unblock(core);
    }

    /// Stops waiting for the proposed writes of some regions whose senders will follow them up.
    pub(super) fn end_waits(&self, core: &mut Core<R>, regions: &BTreeSet<RegionId>) {
        let is_over = |tag| self.proposed.get(&tag).is_some_and(|it| is_followed_up(it));
        regions.iter().for_each(|region| core.regions.end_waits(*region, is_over));
    }

    pub(super) fn deadlocked(
        &mut self,
        core: &mut Core<R>,
        job: u64,
        key: Bytes,
        cycle: Vec<WaitFor>,
    ) {
        if let Some((write, refusal)) = self.locks.deadlocked(job, key, cycle) {
            core.emit(Event::Done(write.job, Ok(refusal)));
        }
    }

    pub(super) fn take_unreported_wait(&mut self, now: Now) -> Option<(u64, WaitFor)> {
        self.locks.take_unreported(now.ticks)
    }

    /// Answers the proposed writes with an error, although they may still be applied. Deferred locks and trials are
    /// routed again, so that they are not proposed without a new admission.
    pub(super) fn give_up(&mut self, core: &mut Core<R>, error: &RequestError) {
        for (tag, write) in std::mem::take(&mut self.proposed) {
            mark!("a proposed write is given up");
            self.watching.uncount(tag, &write.chunk);
            self.watching.ended(write.job.arrival, Some(&write.chunk));
            self.end(core, Event::Done(write.job, Err(error.clone())));
        }
        self.own.clear();
        for write in self.deferred.drain(core.now).into_iter().chain(self.trials.drain()) {
            self.end(core, Event::Reroute(write.job));
        }
    }

    pub(super) fn stop(&mut self, core: &mut Core<R>) {
        self.deferred = DeferredLocks::default();
        let trials = self.trials.drain();
        self.give_up(core, &RequestError::lost());
        let blocked = std::mem::take(&mut self.blocked);
        for write in trials.into_iter().chain(blocked).chain(self.locks.drain()) {
            core.emit(Event::Done(write.job, Err(RequestError::Stopped)));
        }
    }

    pub(super) fn leader_changed(&mut self, regions: &Regions, region: RegionId) {
        self.pending_holds.note_unapplied(regions, region);
        self.collected.forget(region);
    }

    pub(super) fn pending_steps(&self) -> &PendingSteps {
        &self.pending_steps
    }

    pub(super) fn is_due(&self) -> bool {
        self.locks.is_due()
    }

    pub(super) fn note_own(&mut self, tag: u64) {
        self.own.insert(tag);
    }

    pub(super) fn has_own(&self) -> bool {
        !self.own.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        let unproposed = self.blocked.len() + self.trials.len() + self.deferred.len();
        self.proposed.len() + self.own.len() + self.locks.len() + unproposed
    }

    pub(super) fn proposed_bytes(&self) -> u64 {
        self.proposed.values().map(|write| write.chunk.bytes() as u64).sum()
    }
}
