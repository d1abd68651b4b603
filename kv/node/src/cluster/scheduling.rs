//! Reports of a store to the scheduler, and the steps that it takes for it.
//!
//! One request is in flight at a time: a heartbeat, one for a timestamp, or a lock wait. A heartbeat contains the
//! led regions that have changed, so that idle ones cost nothing, and is sent at once after a change:
//! the answer has the next step of the region's operator. A scheduler that has begun to lead knows no
//! regions, and shows that by its generation: then all are reported.
//!
//! A step is taken as far as its epoch is the present one. It is repeated until a report shows that it is
//! done, so that nothing is remembered here.

use std::collections::BTreeSet;

use bytes::Bytes;
use mark::mark;
use proto::peer::{Peer, RegionId};
use proto::scheduler::{Action, Heard, Heartbeat, RegionReport, Request, Response, Step};
use raftstore::PeerChange;

use super::Raft;
use super::commit_ts::Leadership;
use super::timestamps::Unchecked;

/// Maximum number of ticks between two heartbeats.
const HEARTBEAT_TICKS: u64 = 20;

/// Maximum number of regions in a heartbeat.
const REPORTS_MAX: usize = 2000;

/// Ticks until a membership change is given up.
const DEADLINE_TICKS: u32 = 100;

/// Progress of the reports to the scheduler.
#[derive(Debug, Default)]
pub(super) struct Scheduling {
    /// Whether the store has a scheduler.
    is_on: bool,
    /// The request in flight.
    sent: Option<Sent>,
    /// Whether the last request that ended was for a timestamp.
    sent_timestamp_last: bool,
    /// Tick of the last heartbeat.
    last: u64,
    /// Led regions to report.
    changed: BTreeSet<RegionId>,
    /// Generation of the scheduler that answered last.
    generation: u64,
    /// Regions with peers that lack many entries.
    pending: BTreeSet<RegionId>,
}

/// A request to the scheduler.
#[derive(Debug)]
enum Sent {
    /// A heartbeat with the reports of these regions.
    Heartbeat(Vec<RegionId>),
    /// A request for a timestamp that is later than all reads before these leaderships, and than those of these jobs.
    Timestamp(Vec<Leadership>, Vec<Unchecked>),
    /// The wait of a job for the lock of a key.
    Wait(u64, Bytes),
}

impl Scheduling {
    pub(super) fn new(is_on: bool) -> Scheduling {
        Scheduling { is_on, ..Scheduling::default() }
    }

    /// Whether a request can be sent to the scheduler now.
    pub(super) fn is_idle(&self) -> bool {
        self.is_on && self.sent.is_none()
    }

    /// Records that a region is to be reported, if it is led.
    pub(super) fn changed(&mut self, region: RegionId) {
        if self.is_on {
            self.changed.insert(region);
        }
    }
}

impl<R> Raft<R> {
    /// Sends the most urgent request that is due, if none is in flight.
    pub(super) fn check_scheduler(&mut self) {
        self.issued.retry();
        // Under load there is always a job that waits for a timestamp, so the others take turns with it.
        if !self.scheduling.sent_timestamp_last {
            self.request_timestamp(true);
        }
        self.check_heartbeat();
        self.report_wait();
        self.request_timestamp(true);
    }

    /// Sends a heartbeat if it is due, or a region has changed; at most one a tick.
    fn check_heartbeat(&mut self) {
        let scheduling = &mut self.scheduling;
        // In fixed periods: heartbeats for changes must not put off the report that a peer has caught up.
        let is_due = scheduling.last / HEARTBEAT_TICKS < self.ticks / HEARTBEAT_TICKS;
        if !scheduling.is_on
            || scheduling.last == self.ticks
            || scheduling.sent.is_some()
            || !is_due && scheduling.changed.is_empty()
        {
            return;
        }
        scheduling.last = self.ticks;
        if is_due {
            let pending = std::mem::take(&mut scheduling.pending);
            scheduling.changed.extend(pending);
        }
        let mut changed = std::mem::take(&mut scheduling.changed);
        let rest = changed.iter().nth(REPORTS_MAX).copied().map(|from| changed.split_off(&from));
        let is_all = rest.is_none();
        self.scheduling.changed = rest.unwrap_or_default();
        let reports = changed.iter().filter_map(|id| self.report_of(*id)).collect();
        let (disk_bytes, free_bytes) = self.room.disk();
        let limits = self.options.scheduled;
        let heartbeat = Heartbeat {
            store: self.store.id(),
            generation: if is_all { self.scheduling.generation } else { 0 },
            disk_bytes,
            free_bytes,
            knows_joint: true,
            is_short: self.room.shortage().is_some(),
            split_bytes: limits.map_or(0, |limits| limits.bytes),
            split_keys: limits.map_or(0, |limits| limits.keys),
            regions: self.store.regions().len() as u64,
            leaders: self.store.led_regions().len() as u64,
            reports,
            ids: self.growth.ids_wanted(),
        };
        self.scheduling.sent = Some(Sent::Heartbeat(changed.into_iter().collect()));
        self.out.scheduler = Some(Request::Heartbeat(Box::new(heartbeat)));
    }

    /// Requests a timestamp if jobs wait for one, or, with `for_leaders`, if the leader of a region needs one to choose
    /// commit timestamps.
    pub(super) fn request_timestamp(&mut self, for_leaders: bool) {
        if self.scheduling.is_idle() && (for_leaders || self.issued.is_wanted()) {
            let (wanted, jobs) = (self.commit_ts.take_wanted(), self.issued.take_waiting());
            if !wanted.is_empty() || !jobs.is_empty() {
                self.scheduling.sent = Some(Sent::Timestamp(wanted, jobs));
                self.out.scheduler = Some(Request::Timestamps { count: 1 });
            }
        }
    }

    /// Reports a transaction that waits for a lock, if no other request is in flight.
    pub(super) fn report_wait(&mut self) {
        if self.scheduling.is_on
            && self.scheduling.sent.is_none()
            && let Some((number, wait)) = self.locks.take_unreported(self.ticks)
        {
            self.scheduling.sent = Some(Sent::Wait(number, wait.key.clone()));
            self.out.scheduler = Some(Request::Wait(wait));
        }
    }

    /// Describes a led region to the scheduler.
    fn report_of(&mut self, id: RegionId) -> Option<RegionReport> {
        let status = self.store.status(id).filter(|_| self.store.is_leader(id))?;
        let lags = |peer: &&Peer| peer.id != status.peer.id && !self.may_vote(id, peer.id);
        let pending: Vec<Peer> = status.region.peers.iter().filter(lags).copied().collect();
        if !pending.is_empty() {
            self.scheduling.pending.insert(id);
        }
        let size = self.growth.size(id);
        self.growth.told(id);
        Some(RegionReport {
            leader: status.peer,
            term: status.term.0,
            bytes: size.bytes,
            keys: size.keys,
            is_measured: size.is_measured,
            written_bytes: size.written,
            pending,
            down: Vec::new(),
            region: status.region,
        })
    }

    /// Handles the answer of the scheduler; `None` if there was none.
    pub(super) fn scheduler_answered(&mut self, response: Option<Response>) {
        // The next request follows at once. After a failure it waits for a tick.
        let is_reached = response.is_some();
        self.scheduling.sent_timestamp_last =
            matches!(self.scheduling.sent, Some(Sent::Timestamp(..)));
        match (self.scheduling.sent.take(), response) {
            (Some(Sent::Heartbeat(_)), Some(Response::Heard(heard))) => self.heard(*heard),
            (Some(Sent::Heartbeat(lost)), _) => self.scheduling.changed.extend(lost),
            (Some(Sent::Timestamp(since, jobs)), Some(Response::Timestamps { first, .. })) => {
                self.commit_ts.learn(first, since);
                self.timestamp_issued(Some(first), jobs);
            }
            (Some(Sent::Timestamp(_, jobs)), _) => self.timestamp_issued(None, jobs),
            (Some(Sent::Wait(number, key)), Some(Response::Deadlock(cycle))) => {
                self.deadlocked(number, key, cycle);
            }
            // A lost one is sent again with the next wait.
            (Some(Sent::Wait(..)) | None, _) => {}
        }
        if is_reached {
            self.check_scheduler();
        }
    }

    fn heard(&mut self, heard: Heard) {
        if heard.generation != self.scheduling.generation {
            mark!("a new scheduler is told of all regions");
            self.scheduling.generation = heard.generation;
            self.scheduling.changed.extend(self.led_regions());
        }
        self.growth.take_ids(heard.first_id, heard.ids);
        for step in heard.steps {
            self.take_step(step);
        }
    }

    /// Takes a step of an operator, if it concerns the region as it is now.
    fn take_step(&mut self, step: Step) {
        let id = step.region;
        let region = self.store.region(id).filter(|_| self.store.is_leader(id));
        let Some(region) = region.filter(|region| region.epoch == step.epoch).cloned() else {
            mark!("a step of the scheduler comes too late");
            return;
        };
        let change = PeerChange { epoch: region.epoch, ..PeerChange::default() };
        match step.action {
            // Writes wait during a transfer, and the scheduler notices a dead store only after many seconds.
            Action::TransferLeader { to } if self.may_take_over(id, to) => {
                // On refusal, the scheduler retries the step or cancels it.
                let _ = self.store.transfer_leader(id, to.id);
            }
            Action::AddLearner { peer } if region.peer(peer.id).is_none() => {
                self.change_member(
                    id,
                    PeerChange { peer: Peer { learner: true, ..peer }, ..change },
                );
            }
            Action::Promote { peer, instead_of } if self.may_vote(id, peer.id) => {
                let peer = Peer { learner: false, ..peer };
                let demote = instead_of.and_then(|old| region.peer(old.id)).map(|old| old.id);
                self.change_member(id, PeerChange { peer, demote, ..change });
            }
            Action::Remove { peer } if self.check_majority_without(&region, peer).is_ok() => {
                self.change_member(id, PeerChange { peer, remove: true, ..change });
            }
            Action::Split { keys } if keys.is_empty() => self.halve(id),
            Action::Split { keys } => self.split_region(id, keys),
            Action::Merge { source } => {
                let tag = self.jobs.next_number();
                self.store.merge(tag, id, source, DEADLINE_TICKS);
            }
            Action::TransferLeader { .. }
            | Action::AddLearner { .. }
            | Action::Promote { .. }
            | Action::Remove { .. } => {}
        }
    }

    /// Whether a peer can be reached, and lacks few entries.
    fn may_take_over(&self, region: RegionId, peer: Peer) -> bool {
        self.stores.is_connected(peer.store) && self.may_vote(region, peer.id)
    }

    fn change_member(&mut self, region: RegionId, change: PeerChange) {
        let tag = self.jobs.next_number();
        self.store.change_peer(tag, region, change, DEADLINE_TICKS);
    }
}
