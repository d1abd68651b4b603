//! Output of the raft store, and completion of jobs.

use std::sync::Arc;

use mark::mark;
use proto::outcome::{Effect, Outcome, RequestError, Response, Time};
use proto::peer::{Region, RegionError, RegionId, StoreId};
use proto::store::StoreMessage;
use raftstore::{Alarm, Answer, PermittedRead};

use super::Raft;
use super::jobs::{Job, JobState, JobWork, Origin, WholeOf};
use super::outbox::fitting;
use crate::raw::machine::RawMachine;
use crate::raw::span::span_of;
use crate::ready::{LogWrite, Notice};

/// Instruction for the operator of a store that must stop.
pub const HOW_TO_REPLACE: &str = "Replace a store only while each of its regions has a majority on other stores; \
     otherwise this folder may hold the only copy, and `tinykv recover` needs it. Move the folder aside, and do not \
     delete it. With a scheduler, start the store with an empty folder. Without one, remove it from its regions \
     first (`tinykv admin remove-peer`), and start it with a new --store-id and --join";

impl<R> Raft<R> {
    /// Handles a portion of the raft store's output.
    pub(super) fn take(&mut self, ready: raftstore::Ready<RawMachine>) {
        let to_store =
            |message: proto::peer::PeerMessage| (message.to.store, StoreMessage::Peer(message));
        self.out.messages.extend(ready.messages.into_iter().map(to_store));
        if self.halted.is_some() {
            // Writes are no longer reported, so no message depends on a write that is not durable.
            return;
        }
        if !ready.logs.is_empty() {
            let (number, must_sync) = (ready.number, ready.must_sync);
            if self.room.logged(ready.logs.iter().map(wal::LogBatch::bytes).sum()) {
                self.measure_room();
            }
            self.out.log = Some(LogWrite { number, batches: ready.logs, must_sync });
        }
        for region in ready.region_changes {
            self.region_changed(region);
        }
        for PermittedRead { tag, time } in ready.reads {
            if let Some((region, waiters)) = self.confirming.remove(&tag) {
                self.read_confirmed(region, Time(time), waiters);
            }
        }
        self.out.tasks.extend(ready.tasks);
        self.out.chunks.extend(ready.chunks);
        for Answer { tag, result } in ready.answers {
            self.answered(tag, result);
        }
        for Answer { tag, result } in ready.changes {
            self.changed(tag, result);
        }
        for region in ready.leader_changes {
            self.leader_changed(region);
        }
        for (region, state) in ready.damage {
            self.damage_changed(region, state);
        }
        for alarm in ready.alarms {
            self.alarmed(alarm);
        }
    }

    /// Tells of stores that have become members by a region.
    pub(super) fn meet_members(&mut self, region: RegionId) {
        let stores = self.store.region(region).into_iter().flat_map(|region| &region.peers);
        let stores = stores.map(|peer| peer.store).filter(|store| *store != self.store.id());
        let new: Vec<StoreId> = stores.filter(|store| !self.members.contains(store)).collect();
        if !new.is_empty() {
            self.members.extend(&new);
            self.out.notices.push(Notice::Members(new));
        }
    }

    /// Emits a notice if the range or the peers of a region have changed.
    fn announce(&mut self, id: RegionId) {
        // A peer that waits for its first snapshot does not know its region yet.
        let is_known = |region: &Region| !region.peers.is_empty();
        let before = self.announced.remove(&id).filter(is_known);
        let after = self.store.region(id).cloned().filter(is_known);
        self.announced.extend(after.clone().map(|region| (id, region)));
        let has_changed = match (&before, &after) {
            (Some(old), Some(new)) => *old != Region { epoch: old.epoch, ..new.clone() },
            _ => before != after,
        };
        if has_changed {
            let (before, after) = (before.map(Box::new), after.map(Box::new));
            self.out.notices.push(Notice::Region { id, before, after });
        }
    }

    fn region_changed(&mut self, id: RegionId) {
        self.announce(id);
        self.leadership_changed(id);
        self.led_ranges = None;
        self.scheduling.changed(id);
        self.growth.changed(id);
        self.meet_members(id);
        match self.store.region(id) {
            None => self.directory.forget(id),
            Some(region) => {
                self.directory.learn(region.clone());
            }
        }
        self.directory.set_leader(id, self.store.leading_peer(id));
        self.unpark(id);
    }

    fn leader_changed(&mut self, region: RegionId) {
        self.leadership_changed(region);
        self.led_ranges = None;
        self.release_reads(region, false);
        self.note_inherited(region);
        self.growth.leads(region, self.store.is_leader(region));
        self.scheduling.changed(region);
        let leader = self.store.leading_peer(region);
        if self.directory.set_leader(region, leader) {
            self.out.notices.push(Notice::Leader(region, leader.map(|peer| peer.store)));
            if let Some(leader) = leader {
                self.relays.remove(&region);
                self.recall(region, leader.store);
            }
            self.unpark(region);
        }
    }

    fn alarmed(&mut self, alarm: Alarm) {
        match alarm.must_stop {
            true => self.halt(format!("{}. {HOW_TO_REPLACE}", alarm.message)),
            false => self.out.notices.push(Notice::Alarm(alarm.region, alarm.message)),
        }
    }

    /// Handles the raft store's answer to a proposal or a read.
    fn answered(&mut self, tag: u64, result: Result<Vec<Response>, RegionError>) {
        if let Some((region, waiters)) = self.confirming.remove(&tag) {
            if let Err(error) = result {
                self.read_refused(region, waiters, &error);
            }
            return;
        }
        self.unblock_watched();
        self.prewrite_ended(tag, !matches!(result, Err(RegionError::Undetermined { .. })));
        let Some(job) = self.jobs.get_mut(tag) else { return };
        let error = match result {
            // The entry wrote so much before it that nothing of it was executed, or a key is held.
            Ok(responses) if responses.is_empty() && job.has_commands() => {
                let JobWork::Commands { chunk, .. } = &job.work else { return };
                let chunk = Arc::clone(chunk);
                return self.wait_for_hold(tag, &chunk);
            }
            Ok(mut responses) => {
                self.watch_applied(tag, &mut responses);
                if let Some(responses) = self.wait_for_lock(tag, responses) {
                    self.finish(tag, Ok(responses));
                }
                return;
            }
            Err(error) => error,
        };
        if job.names_region() {
            return self.finish(tag, Err(RequestError::Region(error)));
        }
        match refusal(error.clone()) {
            // The directory knows the present regions of this store.
            None if matches!(error, RegionError::EpochNotMatch { .. }) => {
                mark!("a proposal is routed to a region that has split off");
                job.state = JobState::Waiting;
                self.queue.push_back(tag);
            }
            // It is routed again: the region or its leader may have changed.
            None => {
                mark!("a proposal is refused, and routed again");
                self.route_again(tag);
            }
            Some(error) => self.finish(tag, Err(error)),
        }
    }

    /// Parks a job under the present region of its keys.
    fn route_again(&mut self, number: u64) {
        let Some(job) = self.jobs.get_mut(number) else { return };
        job.state = JobState::Waiting;
        let key = match &job.work {
            JobWork::Commands { chunk, .. } => {
                span_of(chunk.commands.iter(), &Region::default()).first
            }
            _ => return,
        };
        match self.directory.region_of(&key) {
            Some(region) => self.park(region.id, number),
            None => self.park_unlocated(number, key),
        }
    }

    /// Completes a job with its outcome.
    pub(super) fn finish(&mut self, number: u64, outcome: Outcome) {
        let Some(job) = self.jobs.remove(number) else { return };
        self.locks.remove(number);
        let is_undetermined = job.state == JobState::Proposed
            && outcome.as_ref().is_err_and(|it| it.effect() == Effect::Unknown);
        match &job.work {
            JobWork::Commands { chunk, .. } if is_undetermined => {
                self.watch_finished(number, Some(chunk))
            }
            _ => self.watch_finished(number, None),
        }
        match (job.origin, job.work) {
            (Origin::Client(reply), _) => self.out.answers.push((reply, outcome)),
            (Origin::Part { whole, place }, _) => self.part_done(whole, place, outcome),
            (Origin::Store { store, id, .. }, JobWork::Index(indexes)) => {
                let indexes = vec![None; indexes.len()];
                self.out.messages.push((store, StoreMessage::ReadIndexes { id, indexes }));
            }
            (Origin::Store { store, id, .. }, JobWork::Whole { outcomes, .. }) => {
                let lost = || Err(RequestError::lost());
                let outcomes = outcomes.into_iter().map(|it| it.unwrap_or_else(lost)).collect();
                let outcomes = fitting(outcomes);
                self.out.messages.push((store, StoreMessage::Forwarded { id, outcomes }));
            }
            (Origin::Store { .. } | Origin::Own, _) => {}
        }
    }

    /// Sets the outcome of a part of a job, and completes the job after the last part.
    pub(super) fn part_done(&mut self, whole: u64, place: usize, outcome: Outcome) {
        let Some(job) = self.jobs.get_mut(whole) else { return };
        if let JobWork::Atomic(_) = job.work {
            return self.step_done(whole, outcome);
        }
        let JobWork::Whole { outcomes, .. } = &mut job.work else { return };
        if let Some(part) = outcomes.get_mut(place) {
            *part = Some(outcome);
        }
        if outcomes.iter().all(Option::is_some) {
            self.join(whole);
        }
    }

    /// Completes a job whose parts are complete.
    pub(super) fn join(&mut self, whole: u64) {
        let Some(job) = self.jobs.get_mut(whole) else { return };
        let JobWork::Whole { of: WholeOf::Split(split), outcomes } = &mut job.work else {
            return self.finish(whole, Ok(Vec::new()));
        };
        let parts = std::mem::take(outcomes).into_iter().flatten().collect();
        let outcome = split.outcome(parts);
        self.finish(whole, outcome);
    }

    /// Completes jobs past their deadline.
    pub(super) fn expire(&mut self) {
        for number in self.jobs.late(self.ticks) {
            let Some(job) = self.jobs.get(number) else { continue };
            match (&job.work, job.state) {
                // They end with their parts or with the raft store's deadline.
                (JobWork::Whole { .. } | JobWork::Atomic(_) | JobWork::Change(_), _)
                | (_, JobState::Proposed) => {}
                _ => {
                    mark!("a request is given up");
                    let error = job.late();
                    self.finish(number, Err(error));
                }
            }
        }
        self.forget_questions();
        self.forget_readers();
    }

    /// Stops the store: completes all jobs with an error, and transfers leadership. Messages are
    /// still sent, since none of them depends on a write that is not durable.
    pub(crate) fn halt(&mut self, reason: String) {
        if self.halted.is_some() {
            return;
        }
        mark!("a store of a cluster stops");
        self.hand_over();
        self.halted = Some(reason.clone());
        self.out.stop = Some(reason);
        let is_whole =
            |job: &Job<R>| matches!(job.work, JobWork::Whole { .. } | JobWork::Atomic(_));
        for number in self.jobs.select(|job| !is_whole(job)) {
            let Some(job) = self.jobs.get(number) else { continue };
            let error = match job.state {
                JobState::Proposed if !job.is_read() => RequestError::lost(),
                JobState::Forwarded => job.late(),
                _ => RequestError::Stopped,
            };
            self.finish(number, Err(error));
        }
    }

    /// Completes proposed writes as undetermined. They may be executed on other stores, but this one
    /// cannot apply them before there is space, and so does not learn their outcome in time.
    pub(super) fn give_up_writes(&mut self) {
        for number in self.jobs.select(|job| job.state == JobState::Proposed) {
            mark!("a proposed write is given up on a full disk");
            let reason = "the disk of the leader became full".to_owned();
            self.finish(number, Err(RequestError::Undetermined(reason)));
        }
    }
}

/// Converts a region error to the client's error; `None` if the request is routed again.
pub(super) fn refusal(error: RegionError) -> Option<RequestError> {
    let text = error.to_string();
    match error {
        RegionError::NotLeader { .. }
        | RegionError::StaleCommand
        | RegionError::RegionNotFound { .. }
        | RegionError::KeyNotInRegion { .. }
        | RegionError::EpochNotMatch { .. }
        | RegionError::StoreNotMatch { .. } => None,
        RegionError::ServerIsBusy { reason } => Some(RequestError::Busy(reason)),
        RegionError::RaftEntryTooLarge { .. } => Some(RequestError::Refused(text)),
        RegionError::DeadlineExceeded => Some(RequestError::NoLeader),
        RegionError::Undetermined { reason } => Some(RequestError::Undetermined(reason)),
    }
}
