//! Messages from other stores, and the fate of the messages that this store sent.

use std::sync::Arc;

use engine::Cf;
use mark::mark;
use proto::link::LinkMessage;
use proto::outcome::{Outcome, RequestError, Response};
use proto::peer::{Peer, RegionError, RegionId, StoreId};
use proto::store::{Operation, StoreMessage};

use super::Raft;
use super::jobs::{Job, JobState, JobWork, Origin, WholeOf};
use super::outbox::{Question, Subject};
use crate::raw::codec::{decode_chunk, decode_scan};
use crate::read_task::ScanProgress;

impl<R> Raft<R> {
    /// Handles a message from another store.
    pub(crate) fn step(&mut self, from: StoreId, message: StoreMessage) {
        self.stores.heard(from, self.ticks);
        match message {
            StoreMessage::Peer(message) => self.store.step(message),
            StoreMessage::Forward { id, ticks, operations, relay } => {
                self.execute_forwarded(Origin::Store { store: from, id, relay }, ticks, operations);
            }
            StoreMessage::Forwarded { id, outcomes } => {
                if let Some(Subject::Forward(jobs)) = self.take_question(from, id) {
                    self.forwarded(from, jobs, outcomes);
                }
            }
            StoreMessage::ReadIndex { id, ticks, regions } => {
                self.store.hurry_commits(from);
                self.read_index_requested((from, id), ticks, regions);
            }
            StoreMessage::ReadIndexes { id, indexes } => {
                if let Some(Subject::ReadIndex(reads)) = self.take_question(from, id) {
                    self.read_indexes_received(from, reads, indexes);
                }
            }
            StoreMessage::Locate { keys } => self.locate_requested(from, &keys),
            StoreMessage::Located { regions } => self.located(from, regions),
            // It is of another kind of cluster.
            StoreMessage::Dynamo(_) => {}
        }
    }

    pub(crate) fn announced(&mut self, store: StoreId, has_links: bool) {
        self.store.open_links(self.options.life);
        self.store.connected(store, has_links);
    }

    pub(crate) fn step_link(&mut self, from: StoreId, message: LinkMessage) {
        self.stores.heard(from, self.ticks);
        self.store.step_link(from, message);
    }

    /// Removes the question that a store answers, and returns its subject.
    fn take_question(&mut self, from: StoreId, id: u64) -> Option<Subject> {
        let is_its = self.questions.get(&id).is_some_and(|question| question.to == from);
        if !is_its {
            mark!("an answer comes to a question that nobody has");
        }
        let question = is_its.then(|| self.questions.remove(&id)).flatten()?;
        Some(question.subject)
    }

    /// Executes operations that another store forwards.
    fn execute_forwarded(&mut self, origin: Origin<R>, ticks: u32, operations: Vec<Operation>) {
        if let (Some(_), Origin::Store { store, id, .. }) = (&self.halted, &origin) {
            let outcomes = operations.iter().map(|_| Err(RequestError::Stopped)).collect();
            let answer = StoreMessage::Forwarded { id: *id, outcomes };
            return self.out.messages.push((*store, answer));
        }
        let outcomes = vec![None; operations.len()];
        let work = JobWork::Whole { of: WholeOf::Forward, outcomes };
        let (named, may_redirect, state) = (None, false, JobState::Waiting);
        let deadline = self.ticks + u64::from(ticks.max(1));
        let whole = self.jobs.add(Job { work, origin, named, may_redirect, deadline, state });
        for (place, operation) in operations.into_iter().enumerate() {
            let origin = Origin::Part { whole, place };
            match work_of(operation, self.store.entry_bytes_max()) {
                Some(work) => {
                    self.enqueue(work, origin, deadline);
                }
                None => {
                    let reason = "the leader cannot read it: update the older store".to_owned();
                    self.part_done(whole, place, Err(RequestError::Refused(reason)));
                }
            }
        }
    }

    /// Takes the outcomes of jobs that another store was asked to execute.
    fn forwarded(&mut self, from: StoreId, jobs: Vec<(RegionId, u64)>, outcomes: Vec<Outcome>) {
        if outcomes.len() != jobs.len() {
            return self.forward_lost(from, jobs);
        }
        for ((region, number), outcome) in jobs.into_iter().zip(outcomes) {
            match outcome {
                Err(RequestError::Region(error)) => {
                    self.forward_refused((region, from), number, &error)
                }
                Err(RequestError::NoLeader | RequestError::NotLeader { .. }) => {
                    self.leads_no_more(region, from);
                    self.park(region, number);
                }
                Ok(responses) => self.executed_elsewhere(number, responses),
                outcome => self.finish(number, outcome),
            }
        }
    }

    fn executed_elsewhere(&mut self, number: u64, mut responses: Vec<Response>) {
        let is_scan =
            self.jobs.get(number).is_some_and(|job| matches!(job.work, JobWork::Scan { .. }));
        match (is_scan, responses.pop()) {
            (true, Some(Response::Page { pairs, has_more })) => {
                self.scanned_elsewhere(number, pairs, has_more);
            }
            (_, last) => {
                responses.extend(last);
                self.finish(number, Ok(responses));
            }
        }
    }

    /// Takes a job that another store refuses to execute, and learns why.
    fn forward_refused(
        &mut self,
        (region, from): (RegionId, StoreId),
        number: u64,
        error: &RegionError,
    ) {
        mark!("a forwarded request is sent back");
        self.leads_no_more(region, from);
        let mut is_news = false;
        match error {
            // Of a region that is here the raft group itself knows better.
            RegionError::NotLeader { region, leader: Some(hint) } if !self.has_region(*region) => {
                is_news = self.told_leader(*region, hint.peer);
            }
            RegionError::EpochNotMatch { current } => {
                for region in current {
                    is_news |= self.directory.learn(region.clone());
                }
            }
            _ => {}
        }
        self.park(region, number);
        if is_news {
            self.unpark(region);
        }
    }

    /// Records the leader of a remote region, as reported by another store. A stale report may name this store, which
    /// has lost its peer; it is ignored, so that the lookup is retried.
    pub(super) fn told_leader(&mut self, region: RegionId, leader: Peer) -> bool {
        leader.store != self.store.id() && self.directory.set_leader(region, Some(leader))
    }

    /// Whether a region is on this store, with its data.
    pub(super) fn has_region(&self, id: RegionId) -> bool {
        self.store.region(id).is_some_and(|region| !region.peers.is_empty())
    }

    /// Forgets a store as the leader of a remote region, or as the relay for a local one, so that others are tried.
    pub(super) fn leads_no_more(&mut self, region: RegionId, store: StoreId) {
        if self.relays.get(&region) == Some(&store) {
            self.relays.remove(&region);
        }
        if !self.has_region(region) && self.directory.leading_store(region) == Some(store) {
            mark!("it is forgotten who leads a region that is elsewhere");
            self.directory.set_leader(region, None);
        }
    }

    /// Takes jobs of which it is unknown whether another store executes them.
    fn forward_lost(&mut self, to: StoreId, jobs: Vec<(RegionId, u64)>) {
        for (region, number) in jobs {
            self.leads_no_more(region, to);
            let Some(job) = self.jobs.get(number) else { continue };
            match job.is_read() {
                true => {
                    mark!("a forwarded read is lost, and asked for again");
                    self.park(region, number);
                }
                false => {
                    mark!("a forwarded write is lost");
                    let reason = "the leader did not answer".to_owned();
                    self.finish(number, Err(RequestError::Undetermined(reason)));
                }
            }
        }
    }

    /// Takes back the requests for a region that are on their way to another store than its new leader.
    /// Reads go to the new one. A write is left to the old one, which refuses it or tells its outcome,
    /// unless that store has been silent for so long that it is taken for lost.
    pub(super) fn recall(&mut self, region: RegionId, leader: StoreId) {
        let silence = u64::from(self.silence_ticks());
        let (mut reads, mut forwards) = (Vec::new(), Vec::new());
        for Question { to, subject, .. } in self.questions.values_mut() {
            match subject {
                _ if *to == leader => {}
                Subject::ReadIndex(asked) => {
                    let asked = asked.iter_mut().filter(|(id, _)| *id == region);
                    reads.extend(asked.flat_map(|(_, waiters)| std::mem::take(waiters)));
                }
                Subject::Forward(jobs) => {
                    let is_lost = self.stores.last_heard(*to) + silence <= self.ticks;
                    let jobs = jobs.iter().filter(|(id, _)| *id == region);
                    forwards.extend(jobs.map(|(_, number)| (*number, *to, is_lost)));
                }
            }
        }
        if !reads.is_empty() {
            mark!("a read is asked of the new leader");
            self.waiters.entry(region).or_default().extend(reads);
        }
        for (number, to, is_lost) in forwards {
            let Some(job) = self.jobs.get(number) else { continue };
            let number = match Job::is_read(job) {
                // Renumber, so that a late response from the old leader does not match the retried read.
                true => self.jobs.renumber(number),
                false => Some(number).filter(|_| is_lost),
            };
            self.forward_lost(to, number.map(|number| (region, number)).into_iter().collect());
        }
    }

    /// Parks the requests of messages that were not sent.
    pub(super) fn unsent(&mut self, to: StoreId, messages: Vec<StoreMessage>) {
        for message in messages {
            if let StoreMessage::Peer(message) = &message {
                self.store.message_lost(message);
            }
            let (StoreMessage::Forward { id, .. } | StoreMessage::ReadIndex { id, .. }) = message
            else {
                continue;
            };
            let subject = self.take_question(to, id);
            self.asks.failed += u64::from(subject.is_some());
            match subject {
                None => {}
                Some(Subject::Forward(jobs)) => {
                    mark!("a request could not be sent to the leader");
                    for (region, number) in jobs {
                        self.leads_no_more(region, to);
                        self.park(region, number);
                    }
                }
                Some(Subject::ReadIndex(reads)) => {
                    self.read_indexes_received(to, reads, Vec::new());
                }
            }
        }
    }

    /// Handles the loss of a connection, with the messages in flight.
    pub(super) fn disconnected(&mut self, store: StoreId) {
        self.stores.disconnected_from(store);
        self.store.store_lost(store);
        let lost = self.questions.extract_if(.., |_, question| question.to == store);
        let lost: Vec<Question> = lost.map(|(_, question)| question).collect();
        self.asks.failed += lost.len() as u64;
        for question in lost {
            match question.subject {
                Subject::Forward(jobs) => self.forward_lost(store, jobs),
                Subject::ReadIndex(reads) => {
                    self.read_indexes_received(store, reads, Vec::new());
                }
            }
        }
    }

    /// Removes questions past their deadline. A store that answers no forwarded request may be lost
    /// without a sign, so it is forgotten that it leads.
    pub(super) fn forget_questions(&mut self) {
        let now = self.ticks;
        let late = self.questions.extract_if(.., |_, question| question.deadline < now);
        let late: Vec<Question> = late.map(|(_, question)| question).collect();
        self.asks.failed += late.len() as u64;
        for Question { to, subject, .. } in late {
            if let Subject::Forward(jobs) = subject {
                for (region, _) in jobs {
                    self.leads_no_more(region, to);
                }
            }
        }
    }
}

/// Decodes an operation into the work of a job; `None` if this build does not understand it.
fn work_of(operation: Operation, entry_bytes_max: usize) -> Option<JobWork> {
    Some(match operation {
        Operation::Commands(bytes) => {
            let chunk = Arc::new(decode_chunk(&bytes)?);
            JobWork::commands(chunk, Some(bytes), entry_bytes_max)
        }
        Operation::Scan(bytes) => JobWork::Scan {
            progress: ScanProgress::new(decode_scan(&bytes)?),
            regions_max: 1,
            behind: None,
        },
        Operation::Count(cf) => JobWork::Count(Cf::from_number(cf)?),
    })
}
