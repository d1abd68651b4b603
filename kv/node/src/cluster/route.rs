//! Routing of requests: each goes to the leader of its region, on this store or another one.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Direction, Range};
use mark::mark;
use proto::admin::Response as AdminResponse;
use proto::outcome::{RequestError, Response};
use proto::peer::{Epoch, Region, RegionError, RegionId, StoreId};
use proto::region::{Located, RegionLeader, RegionRange};
use proto::store::Operation;
use proto::txn::Read as TxnRead;
use raftstore::{KeySpan, Proposal};

use super::Raft;
use super::jobs::{Job, JobState, JobWork, Origin, Waiter, WholeOf, ticks_left};
use super::outbox::{Forward, Outbox};
use super::room::WriteDecision;
use super::split::{Place, Split, Target, Unplaced, place};
use crate::raw::codec::{encode_chunk, encode_scan, encode_writes};
use crate::raw::command::{Chunk, Command};
use crate::raw::span::span_of;
use crate::raw::watch::{involves_watches, without_watches};

/// Minimum of [`Raft::silence_ticks`].
const SILENCE_TICKS_MIN: u32 = 3;

/// Jobs and readers that wait for a leader, by region.
pub(super) type Parked = BTreeMap<RegionId, ParkedAt>;

/// Jobs and readers that wait for the leader of one region.
#[derive(Debug, Default)]
pub(super) struct ParkedAt {
    pub(super) jobs: Vec<u64>,
    pub(super) waiters: Vec<Waiter>,
}

impl<R> Raft<R> {
    /// Routes queued jobs and readers.
    pub(super) fn route(&mut self) {
        if self.queue.is_empty() && self.waiters.is_empty() {
            return;
        }
        let mut outbox = Outbox::default();
        while let Some(number) = self.queue.pop_front() {
            self.route_job(number, &mut outbox);
        }
        for (region, waiters) in std::mem::take(&mut self.waiters) {
            self.route_waiters(region, waiters, &mut outbox);
        }
        self.send_outbox(outbox);
    }

    fn route_job(&mut self, number: u64, outbox: &mut Outbox) {
        let Some(job) = self.jobs.get(number) else { return };
        if job.deadline <= self.ticks {
            let error = job.late();
            return self.finish(number, Err(error));
        }
        match (&job.work, job.named) {
            (JobWork::Commands { chunk, .. }, named) => {
                let chunk = Arc::clone(chunk);
                match named {
                    Some(named) if self.follows_lock_scan(&chunk, named) => {
                        self.route_lock_scan(number, &chunk, named, outbox);
                    }
                    Some(named) => self.route_named(number, &chunk, named),
                    None => self.route_commands(number, &chunk, outbox),
                }
            }
            (JobWork::Scan { .. }, Some(named)) => self.route_named_scan(number, named),
            (JobWork::Scan { .. }, None) => self.route_scan(number, outbox),
            (JobWork::Count(cf), _) => {
                let cf = *cf;
                self.route_count(number, cf);
            }
            (JobWork::Locate(key), _) => {
                let key = key.clone();
                self.route_locate(number, &key);
            }
            // They wait for the raft store, another store or their parts.
            (
                JobWork::Read { .. }
                | JobWork::Index(_)
                | JobWork::Whole { .. }
                | JobWork::Atomic(_)
                | JobWork::Change(_),
                _,
            ) => {}
        }
    }

    /// Routes commands of a client that names no region.
    fn route_commands(&mut self, number: u64, chunk: &Arc<Chunk>, outbox: &mut Outbox) {
        match place(chunk, |key| self.directory.region_of(key)) {
            Ok(Place::One(target)) => self.route_to(number, chunk, target, outbox),
            Ok(Place::Several(split)) => self.split(number, split),
            Ok(Place::Atomic(chunk)) => self.begin_atomic(number, chunk),
            Err(Unplaced(key)) => self.park_unlocated(number, key),
        }
    }

    /// Executes commands of a client that names the region: region errors are returned to it.
    fn route_named(&mut self, number: u64, chunk: &Arc<Chunk>, named: (RegionId, Epoch)) {
        let (id, epoch) = named;
        // Not all clients of TiKV can fall back to two phases.
        if self.lacks_timestamp(chunk, id) {
            return self.park(id, number);
        }
        let checked = match self.led_here(id) {
            Ok(region) => {
                let keys = span_of(chunk.commands.iter(), region);
                if !chunk.is_read() {
                    // The raft store checks the epoch and the keys when it proposes.
                    let target = Target { region: id, epoch, keys };
                    return self.propose_if_room(number, chunk, target);
                }
                check_read(region, epoch, &keys)
            }
            Err(error) => Err(error),
        };
        match checked {
            Ok(()) => self.begin_read(number, chunk, named),
            Err(error) => self.finish(number, Err(RequestError::Region(error))),
        }
    }

    /// Whether a chunk scans for locks in a region that this store follows, at the epoch that the client names.
    fn follows_lock_scan(&self, chunk: &Chunk, (id, epoch): (RegionId, Epoch)) -> bool {
        let scans_locks = |it: &Command| matches!(it.txn_read(), Some(TxnRead::ScanLocks { .. }));
        chunk.commands.iter().all(scans_locks)
            && !self.store.is_leader(id)
            && self.store.region(id).is_some_and(|it| it.epoch.version == epoch.version)
    }

    /// Serves a scan for locks at a follower. After `NotLeader`, TiKV's client for Rust scans all later regions again;
    /// once many leaders have moved, its requests multiply until its memory is gone.
    fn route_lock_scan(
        &mut self,
        number: u64,
        chunk: &Arc<Chunk>,
        (id, epoch): (RegionId, Epoch),
        outbox: &mut Outbox,
    ) {
        let (Some(region), Some(job)) = (self.store.region(id), self.jobs.get_mut(number)) else {
            return;
        };
        if let Err(error) = check_read(region, epoch, &span_of(chunk.commands.iter(), region)) {
            return self.finish(number, Err(RequestError::Region(error)));
        }
        (job.named, job.may_redirect) = (None, false);
        self.route_commands(number, chunk, outbox);
    }

    /// Executes a scan of a client that names the region, which must contain the whole range.
    fn route_named_scan(&mut self, number: u64, named: (RegionId, Epoch)) {
        let Some(Job { work: JobWork::Scan { progress, .. }, .. }) = self.jobs.get(number) else {
            return;
        };
        let Some(scan) = progress.rest.clone() else { return };
        let range = scan.range();
        let last = range.end.map_or(Bound::Unbounded, Bound::Excluded);
        let keys = KeySpan { first: range.start, last };
        let (id, epoch) = named;
        match self.led_here(id).and_then(|region| check_read(region, epoch, &keys)) {
            Ok(()) => {
                mark!("a scan reads the region that its client names");
                self.begin_scan(number, vec![scan], vec![named], None);
            }
            Err(error) => self.finish(number, Err(RequestError::Region(error))),
        }
    }

    /// Returns a region that this store leads.
    fn led_here(&mut self, id: RegionId) -> Result<&Region, RegionError> {
        if self.store.region(id).is_some() && !self.store.is_leader(id) {
            mark!("a client names a region that another store leads");
            self.store.doubt_leader(id);
            return Err(self.not_leader(id));
        }
        self.store.region(id).ok_or_else(|| {
            mark!("a client names a region that is not here");
            RegionError::RegionNotFound { region: id }
        })
    }

    /// Returns the error of a request for the leader of a region, which this store is not.
    pub(super) fn not_leader(&self, region: RegionId) -> RegionError {
        RegionError::NotLeader { region, leader: self.store.leader(region) }
    }

    /// Answers which region contains a key of the engine, once that is known.
    fn route_locate(&mut self, number: u64, key: &[u8]) {
        let Some(region) = self.directory.region_of(key) else {
            return self.park_unlocated(number, Bytes::copy_from_slice(key));
        };
        let leader = self.directory.leader(region.id).map(|peer| RegionLeader {
            store: peer.store.0,
            address: match peer.store == self.store.id() {
                true => self.options.native.clone(),
                false => self.stores.native(peer.store),
            },
        });
        let outcome = match RegionRange::of(region) {
            Some(region) => {
                let located = AdminResponse::Located(Located { region, leader });
                Ok(vec![Response::Admin(Box::new(located))])
            }
            None => Err(RequestError::Refused("the region has no keys of the raw API".to_owned())),
        };
        self.finish(number, outcome);
    }

    /// Routes commands whose keys are in one region.
    fn route_to(&mut self, number: u64, chunk: &Arc<Chunk>, target: Target, outbox: &mut Outbox) {
        let region = target.region;
        if self.leads(region) && self.is_unreadable(number, region) {
            return self.park(region, number);
        }
        if self.leads(region) {
            return match chunk.is_read() {
                true => self.begin_read(number, chunk, (region, target.epoch)),
                false => self.propose_if_room(number, chunk, target),
            };
        }
        self.store.wake(region);
        if self.is_from_store(number) && !self.is_split_part(number) {
            if self.store.is_candidate(region) {
                mark!("a forwarded request waits for votes");
                return self.park(region, number);
            }
            // A request is forwarded once: the other store finds the new leader.
            mark!("a forwarded request comes to a store that does not lead");
            let error = self.not_leader(region);
            return self.finish(number, Err(RequestError::Region(error)));
        }
        if chunk.is_read() && self.serves_reads(region) {
            return self.begin_read(number, chunk, (region, target.epoch));
        }
        let leader = self.way_to(region, number);
        if let Some(address) = leader.and_then(|leader| self.redirect(number, leader)) {
            return self.finish(number, Err(RequestError::NotLeader { address }));
        }
        match leader {
            Some(leader) => self.forward(number, region, leader, outbox),
            None => self.park(region, number),
        }
    }

    /// Returns the next hop for a request to a region: its leader, or a relay.
    pub(super) fn way_to(&self, region: RegionId, number: u64) -> Option<StoreId> {
        let leader = self.directory.leading_store(region);
        let leader = leader.filter(|it| *it != self.store.id() && !self.seems_lost(region, *it));
        // A request from another store is not relayed again, to prevent loops.
        let relay = self.relays.get(&region).filter(|_| self.relayed_by(number).is_none());
        leader.or(relay.copied())
    }

    /// Whether the leader of a region of this store seems to be lost. A write that was sent to it could not
    /// be repeated; one that waits here can go to the next leader.
    pub(super) fn seems_lost(&self, region: RegionId, leader: StoreId) -> bool {
        let is_silent = self.store.silent_ticks(region) > self.silence_ticks();
        let is_away = leader != self.store.id() && !self.stores.is_connected(leader);
        self.has_region(region) && (is_silent || is_away)
    }

    /// Returns the ticks after which a leader or store is taken for silent: those of half an election, and
    /// more than between two heartbeats.
    pub(super) fn silence_ticks(&self) -> u32 {
        (self.options.election_ticks / 2).max(SILENCE_TICKS_MIN)
    }

    /// Whether a local region has not heard from a leader for longer than an election takes: the other peers may have a
    /// leader that this store cannot hear.
    pub(super) fn is_cut_off(&self, region: RegionId) -> bool {
        let limit = self.options.election_ticks.saturating_mul(2);
        let has_relay = self.relays.get(&region).is_some_and(|it| self.stores.is_connected(*it));
        self.store.silent_ticks(region) > limit && !has_relay
    }

    /// Whether this store leads a region.
    pub(super) fn leads(&self, region: RegionId) -> bool {
        self.store.is_leader(region)
    }

    /// Whether this store serves reads of a region: it has the undamaged data, is able to apply the log, and
    /// gets it. A leader serves what it can read.
    pub(super) fn serves_reads(&self, region: RegionId) -> bool {
        let is_sound = self.leads(region) || !self.store.is_data_damaged(region);
        self.has_region(region)
            && is_sound
            && !self.room.is_stalled()
            && !self.relays.contains_key(&region)
    }

    /// Whether a job was forwarded by another store, which takes this one for the leader.
    pub(super) fn is_from_store(&self, number: u64) -> bool {
        self.relayed_by(number) == Some(false)
    }

    /// Whether a job is a part or a step of commands that this store has divided. It is forwarded even if the whole was:
    /// other parts may be executed already, so the whole cannot be sent back. It is smaller with each hop, so this ends.
    fn is_split_part(&self, number: u64) -> bool {
        let Some(Job { origin: Origin::Part { whole, .. }, .. }) = self.jobs.get(number) else {
            return false;
        };
        let work = self.jobs.get(*whole).map(|job| &job.work);
        matches!(work, Some(JobWork::Whole { of: WholeOf::Split(_), .. } | JobWork::Atomic(_)))
    }

    /// Returns whether the store that forwarded a job cannot reach the leader itself; `None` if the job is
    /// this store's own.
    fn relayed_by(&self, number: u64) -> Option<bool> {
        let mut job = self.jobs.get(number)?;
        while let Origin::Part { whole, .. } = job.origin {
            job = self.jobs.get(whole)?;
        }
        match job.origin {
            Origin::Store { relay, .. } => Some(relay),
            _ => None,
        }
    }

    /// Returns the address to which the client of a job is redirected, if it is. A client uses the
    /// named leader for all keys, so it is redirected only where there is one region.
    fn redirect(&self, number: u64, leader: StoreId) -> Option<String> {
        let job = self.jobs.get(number)?;
        let may = job.may_redirect && self.directory.is_single();
        may.then(|| self.stores.native(leader)).flatten()
    }

    /// Divides commands whose keys are in several regions; each part becomes a job.
    fn split(&mut self, number: u64, mut split: Split) {
        mark!("a request is split over regions");
        let parts = split.take_parts();
        let Some(job) = self.jobs.get_mut(number) else { return };
        let deadline = job.deadline;
        let outcomes = vec![None; parts.len()];
        let is_refused = parts.is_empty();
        job.work = JobWork::Whole { of: WholeOf::Split(Box::new(split)), outcomes };
        if is_refused {
            return self.join(number);
        }
        for (place, (_, chunk)) in parts.into_iter().enumerate() {
            let work = JobWork::Commands { chunk: Arc::new(chunk), encoded: None };
            let origin = Origin::Part { whole: number, place };
            self.enqueue(work, origin, deadline);
        }
    }

    /// Adds a job that names no region, and queues it for routing.
    pub(super) fn enqueue(&mut self, work: JobWork, origin: Origin<R>, deadline: u64) -> u64 {
        let state = JobState::Waiting;
        let job = Job { work, origin, named: None, may_redirect: false, deadline, state };
        let number = self.jobs.add(job);
        self.queue.push_back(number);
        number
    }

    /// Proposes a write, if the disk has space for it and no backup holds it back.
    fn propose_if_room(&mut self, number: u64, chunk: &Arc<Chunk>, target: Target) {
        if self.is_paused() {
            return self.park(target.region, number);
        }
        match self.room.admits(target.region, chunk, self.ticks) {
            WriteDecision::Admit => {
                if self.passes_watches(number, chunk, target.region) {
                    self.propose(number, chunk, target);
                }
            }
            WriteDecision::Wait => {
                mark!("a write waits while a store with room is asked to lead");
                self.park(target.region, number);
            }
            WriteDecision::Refuse(shortage) => {
                mark!("a write is refused for want of room");
                let store = self.store.id();
                self.finish(number, Err(RequestError::DiskFull { store, shortage }));
            }
        }
    }

    /// Proposes a write.
    fn propose(&mut self, number: u64, chunk: &Arc<Chunk>, target: Target) {
        let ticks = self.ticks;
        // Times of day refer to the wall clock of this store, whatever the region's time is.
        let ahead_ms = self.region_ahead_ms(target.region);
        let plain = involves_watches(chunk).then(|| Arc::new(without_watches(chunk)));
        let chunk = plain.as_ref().unwrap_or(chunk);
        let whole = self.with_reads_in_log(chunk, target.region);
        let chunk = whole.as_ref().unwrap_or(chunk);
        let stamped = self.with_max_read_ts(number, chunk, target.region);
        let chunk = stamped.as_ref().unwrap_or(chunk);
        let converted = chunk.later(ahead_ms).map(Arc::new);
        let is_changed = plain.is_some() || stamped.is_some() || converted.is_some();
        let Some(job) = self.jobs.get_mut(number) else { return };
        job.state = JobState::Proposed;
        let deadline_ticks = ticks_left(job.deadline, ticks);
        let has_reads = chunk.commands.iter().any(|command| command.is_read());
        let encoded = match &mut job.work {
            JobWork::Commands { encoded, .. } => {
                encoded.take().filter(|_| !has_reads && !is_changed)
            }
            _ => None,
        };
        let chunk = converted.as_ref().unwrap_or(chunk);
        let command = encoded.unwrap_or_else(|| encode_writes(chunk));
        self.room.proposed(command.len() as u64);
        self.growth.wrote(target.region, command.len());
        let Target { region, epoch, keys } = target;
        let local = Some(Arc::clone(chunk));
        let tag = number;
        let proposal = Proposal { tag, region, epoch, keys, command, local, deadline_ticks };
        self.store.propose(proposal);
    }

    /// Adds a job to the requests for the leader of its region. One that the leader would refuse for
    /// its size is refused here, since it would delay the others.
    pub(super) fn forward(
        &mut self,
        number: u64,
        region: RegionId,
        leader: StoreId,
        outbox: &mut Outbox,
    ) {
        let limit = self.store.entry_bytes_max();
        let Some(job) = self.jobs.get_mut(number) else { return };
        let (returns_values, may_wait) = (job.returns_values(), job.may_wait());
        let operation = match &mut job.work {
            JobWork::Commands { chunk, encoded } => {
                Operation::Commands(encoded.clone().unwrap_or_else(|| encode_chunk(chunk)))
            }
            JobWork::Scan { progress, behind, .. } => {
                // Only the part in the leader's region.
                let found = progress.rest.clone().zip(self.directory.region(region));
                let Some((rest, region)) = found else { return };
                let (part, rest) = rest.split(region);
                *behind = rest;
                Operation::Scan(encode_scan(&progress.limited(part)))
            }
            JobWork::Count(cf) => Operation::Count(*cf as u8),
            _ => return,
        };
        if operation.bytes() > limit {
            mark!("a request that is too large is not forwarded");
            let (bytes, limit) = (operation.bytes() as u64, limit as u64);
            let error = RegionError::RaftEntryTooLarge { bytes, limit };
            return self.finish(number, Err(RequestError::Refused(error.to_string())));
        }
        job.state = JobState::Forwarded;
        outbox.forward(leader, Forward { region, number, operation, returns_values, may_wait });
    }

    /// Routes a scan: the next regions are read on this store, or the first one by its leader.
    fn route_scan(&mut self, number: u64, outbox: &mut Outbox) {
        let is_from_store = self.is_from_store(number);
        let Some(Job { work: JobWork::Scan { progress, regions_max, .. }, .. }) =
            self.jobs.get(number)
        else {
            return;
        };
        let regions_max = *regions_max;
        let Some(rest) = progress.rest.clone() else { return };
        let regions = self.directory.cover(&rest.range(), rest.direction, regions_max);
        let is_local = |id: RegionId| match is_from_store {
            _ if self.is_unreadable(number, id) => false,
            true => self.leads(id),
            false => self.serves_reads(id),
        };
        let regions: Vec<_> = regions.into_iter().map(|it| (it.id, it.epoch, it.clone())).collect();
        let local: Vec<_> = regions.iter().take_while(|(id, ..)| is_local(*id)).collect();
        if local.is_empty() {
            let Some((id, ..)) = regions.first() else {
                let key = self.first_unknown(&rest.range(), rest.direction);
                return self.park_unlocated(number, key);
            };
            let id = *id;
            self.store.wake(id);
            if is_from_store {
                let error = self.not_leader(id);
                return self.finish(number, Err(RequestError::Region(error)));
            }
            return match self.way_to(id, number) {
                Some(leader) => {
                    mark!("a scan goes to a store that has the region");
                    self.forward(number, id, leader, outbox);
                }
                None => self.park(id, number),
            };
        }
        let (mut parts, mut barriers, mut rest) = (Vec::new(), Vec::new(), Some(rest));
        for (id, epoch, region) in local {
            let Some(scan) = rest.take() else { break };
            let (part, behind) = scan.split(region);
            parts.push(part);
            barriers.push((*id, *epoch));
            rest = behind;
        }
        self.begin_scan(number, parts, barriers, rest);
    }

    /// Returns the key to look up for a scan whose first region is unknown. Backward, that region has no key that is
    /// known to be in it, so the last gap in the range is filled from its beginning.
    fn first_unknown(&self, range: &Range, direction: Direction) -> Bytes {
        let gaps =
            self.directory.gaps().take_while(|key| range.end.as_ref().is_none_or(|end| key < end));
        let last = (direction == Direction::Backward).then(|| gaps.last()).flatten();
        last.unwrap_or_default().max(range.start.clone())
    }

    /// Handles a page of a scan that another store has read.
    pub(super) fn scanned_elsewhere(&mut self, number: u64, pairs: Pairs, has_more: bool) {
        let Some(job) = self.jobs.get_mut(number) else { return };
        let JobWork::Scan { progress, behind, .. } = &mut job.work else { return };
        progress.add(pairs);
        progress.rest = behind.take();
        job.state = JobState::Waiting;
        if !has_more && progress.rest.is_some() {
            return self.queue.push_back(number);
        }
        let page = progress.take_page(has_more);
        self.finish(number, page);
    }

    /// Parks a job until its region has a known leader.
    pub(super) fn park(&mut self, region: RegionId, number: u64) {
        let Some(job) = self.jobs.get_mut(number) else { return };
        if job.state != JobState::Unreadable {
            job.state = JobState::Waiting;
        }
        self.parked.entry(region).or_default().jobs.push(number);
    }

    /// Parks a job until the region of `key`, one of its keys in the engine's form, is known.
    pub(super) fn park_unlocated(&mut self, number: u64, key: Bytes) {
        mark!("a request waits since its region is unknown");
        self.unlocated.push((number, key));
    }

    /// Queues again what is parked for a region.
    pub(super) fn unpark(&mut self, region: RegionId) {
        if let Some(parked) = self.parked.remove(&region) {
            self.queue.extend(parked.jobs);
            if !parked.waiters.is_empty() {
                self.waiters.entry(region).or_default().extend(parked.waiters);
            }
        }
    }

    /// Queues again what is parked for regions that this store has begun to lead. Their writes become
    /// durable together with the first entry of the new term, which saves a sync of each disk.
    pub(super) fn unpark_won(&mut self) {
        let own = Some(self.store.id());
        let is_won =
            |region: &RegionId| self.leads(*region) && self.directory.leading_store(*region) != own;
        let won: Vec<RegionId> = self.parked.keys().copied().filter(is_won).collect();
        won.into_iter().for_each(|region| self.unpark(region));
    }

    /// Queues again everything that is parked.
    pub(super) fn unpark_all(&mut self) {
        let regions: Vec<RegionId> = self.parked.keys().copied().collect();
        regions.into_iter().for_each(|region| self.unpark(region));
        self.queue.extend(self.unlocated.drain(..).map(|(number, _)| number));
    }
}

/// Checks a read of a client that names the region.
fn check_read(region: &Region, epoch: Epoch, keys: &KeySpan) -> Result<(), RegionError> {
    if epoch.version != region.epoch.version {
        return Err(RegionError::EpochNotMatch { current: vec![region.clone()] });
    }
    match keys.outside(region) {
        Some(key) => Err(RegionError::KeyNotInRegion { key, region: Box::new(region.clone()) }),
        None => Ok(()),
    }
}

type Pairs = Vec<(Bytes, Bytes)>;
