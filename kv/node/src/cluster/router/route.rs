//! Routing of jobs: each goes to the leader of its region, on this store or another one.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction};
use mark::mark;
use proto::admin::Response as AdminResponse;
use proto::outcome::{RequestError, Response};
use proto::peer::{Epoch, Region, RegionError, RegionId};
use proto::region::{Located, RegionRange};
use proto::store::StoreMessage;
use proto::txn::Read as TxnRead;
use raftstore::KeySpan;

use super::Router;
use super::gathers::{Gather, Gathered};
use super::pages::{PageRead, page_of};
use super::topology::Topology;
use super::wholes::{Caller, Whole};
use crate::cluster::job::{Job, RoutedWrite, Via, Work};
use crate::cluster::room::{Room, WriteDecision};
use crate::cluster::shards::{Regions, Shards};
use crate::cluster::split::{Place, Split, Target, Unplaced, place};
use crate::raw::command::{Chunk, Command, Read};
use crate::raw::format::encode_range;
use crate::raw::scan::Scan;
use crate::raw::span::span_of;
use crate::raw::ticket::NoReceipt;

/// Maximum number of jobs of a round, so that ticks and heartbeats do not wait for a request to all regions.
const ROUTED_MAX: usize = 1024;

/// The conditions of the whole store under which writes are proposed, and reads served.
#[derive(Debug)]
pub(in crate::cluster) struct Admission<'a> {
    pub(in crate::cluster) room: &'a mut Room,
    /// Whether writes wait for a backup.
    pub(in crate::cluster) is_paused: bool,
    /// Whether the disk is slower than those of other stores, so that followers leave their reads to the leaders.
    pub(in crate::cluster) has_slow_disk: bool,
}

/// The shards and the conditions of one round of routing.
struct Pass<'a, R> {
    shards: &'a mut Shards<R>,
    admission: Admission<'a>,
}

impl<R> Router<R> {
    /// Routes the queued jobs and readers.
    pub(in crate::cluster) fn route(&mut self, shards: &mut Shards<R>, admission: Admission<'_>) {
        if self.is_stopped {
            return self.stop();
        }
        self.unpark_won(shards.regions());
        self.admit_backlog();
        shards.set_issued(self.issued.latest().unwrap_or_default());
        let mut pass = Pass { shards, admission };
        for _ in 0..ROUTED_MAX {
            let Some(job) = self.queue.pop_front() else { break };
            self.route_job(&mut pass, job);
        }
        self.route_readers(pass.shards, &pass.admission);
        self.locate_urgent();
    }

    /// Queues again what is parked for regions that this store has begun to lead. Their writes become
    /// durable together with the first entry of the new term, which saves a sync of each disk.
    fn unpark_won(&mut self, regions: &Regions) {
        let directory = self.topology.directory();
        let is_won = |id: &RegionId| {
            regions.is_leader(*id) && directory.leading_store(*id) != Some(regions.id())
        };
        let won: Vec<RegionId> = self.parking.regions().filter(is_won).collect();
        won.into_iter().for_each(|region| self.unpark(region));
    }

    fn route_job(&mut self, pass: &mut Pass<'_, R>, job: Job<R>) {
        if job.deadline <= self.now.ticks {
            return self.give_up(job);
        }
        match &job.work {
            Work::Commands { chunk, .. } => {
                let chunk = Arc::clone(chunk);
                match job.named {
                    Some(named) => self.route_named(pass, job, chunk, named),
                    None => self.route_commands(pass, job, chunk),
                }
            }
            Work::Scan { progress, regions_max } => {
                let (scan, regions_max) = (progress.rest.clone(), *regions_max);
                let scan = scan.expect("a scan that is routed has a range left");
                match job.named {
                    Some(named) => self.route_named_scan(pass, job, scan, named),
                    None => self.route_scan(pass, job, scan, regions_max),
                }
            }
            &Work::Count(cf) => self.route_count(pass, job, cf),
            Work::Locate(key) => {
                let key = key.clone();
                self.route_locate(job, key);
            }
        }
    }

    /// Routes commands of a client that names no region.
    fn route_commands(&mut self, pass: &mut Pass<'_, R>, job: Job<R>, chunk: Arc<Chunk>) {
        match place(&chunk, |key| self.topology.directory().region_of(key)) {
            Ok(Place::One(target)) => self.route_to(pass, job, chunk, target),
            Ok(_) if job.tracking.is_on() => {
                self.finish(job.origin, Ok(NoReceipt::Divided.encode()))
            }
            Ok(Place::Several(split)) => self.split(job, &chunk, split),
            Ok(Place::Atomic(atomic)) => {
                self.begin_atomic(pass.shards.regions(), job, atomic, &chunk)
            }
            Err(Unplaced(key)) => self.parking.park_unlocated(key, job),
        }
    }

    /// Executes commands of a client that names the region: region errors are returned to it.
    fn route_named(
        &mut self,
        pass: &mut Pass<'_, R>,
        job: Job<R>,
        chunk: Arc<Chunk>,
        (id, epoch): (RegionId, Epoch),
    ) {
        // Not all clients of TiKV can fall back to two phases.
        if pass.shards.lacks_timestamp(&chunk, id) {
            return self.parking.park(id, job);
        }
        let is_followed = follows_lock_scan(pass.shards.regions(), &chunk, (id, epoch));
        let region = match pass.shards.regions().region(id).filter(|_| is_followed) {
            Some(region) => Ok(region),
            None => led_here(pass.shards.regions_mut(), id),
        };
        let checked = region.and_then(|region| {
            let keys = span_of(chunk.commands.iter(), region);
            // The raft store checks the epoch and the keys of a write when it proposes.
            if chunk.is_read() {
                check_read(region, epoch, &keys)?;
            }
            Ok(keys)
        });
        match checked {
            Err(error) => self.finish(job.origin, Err(RequestError::Region(error))),
            Ok(_) if is_followed => {
                self.route_commands(pass, Job { named: None, may_redirect: false, ..job }, chunk);
            }
            Ok(keys) => self.execute(pass, job, chunk, Target { region: id, epoch, keys }),
        }
    }

    /// Routes commands whose keys are in one region.
    fn route_to(&mut self, pass: &mut Pass<'_, R>, job: Job<R>, chunk: Arc<Chunk>, target: Target) {
        let region = target.region;
        if pass.shards.regions().is_leader(region) {
            let regions = pass.shards.regions();
            let is_early = is_behind(regions, region, target.epoch.version);
            return match is_early || is_unreadable(regions, &job, region) {
                true => self.parking.park(region, job),
                false => self.execute(pass, job, chunk, target),
            };
        }
        pass.shards.regions_mut().wake(region);
        let regions = pass.shards.regions();
        if job.via == Via::Store {
            if expects_leader(regions, region) {
                mark!("a forwarded request waits for votes");
                return self.parking.park(region, job);
            }
            // A request is forwarded once: the other store finds the new leader.
            mark!("a forwarded request comes to a store that does not lead");
            return self.finish(job.origin, Err(RequestError::Region(not_leader(regions, region))));
        }
        if chunk.is_read()
            && !job.met_hold
            && chunk.look().is_none_or(|look| look.pin.is_none())
            && serves_reads(&self.topology, regions, &pass.admission, region)
        {
            return self.begin_read(pass.shards, job, chunk, (region, target.epoch.version));
        }
        let Some(next) = self.topology.way_to(regions, region, job.via) else {
            return self.parking.park(region, job);
        };
        match job.may_redirect.then(|| self.topology.redirect(next)).flatten() {
            Some(address) => self.finish(job.origin, Err(RequestError::NotLeader { address })),
            None => {
                let job = self.track(job, &chunk, region);
                self.forward(job, region, next);
            }
        }
    }

    /// Passes commands to a region that this store leads. A write needs space on the disk, and may wait for a backup.
    fn execute(&mut self, pass: &mut Pass<'_, R>, job: Job<R>, chunk: Arc<Chunk>, target: Target) {
        let Target { region, epoch, .. } = target;
        // The key of a query only selects the region.
        if job.query.is_none() {
            self.heat.record(region, &target.keys, chunk.commands.len());
        }
        if chunk.is_read() {
            let Some(job) = pass.shards.pin(job, &chunk) else { return };
            return self.begin_read(pass.shards, job, chunk, (region, epoch.version));
        }
        if pass.admission.is_paused {
            return self.parking.park(region, job);
        }
        match pass.admission.room.admits(region, &chunk, self.now.ticks) {
            WriteDecision::Admit => {
                pass.admission.room.proposed(chunk.bytes() as u64);
                pass.shards.write(Box::new(RoutedWrite { job, chunk, target }));
            }
            WriteDecision::Wait => {
                mark!("a write waits while a store with room is asked to lead");
                self.parking.park(region, job);
            }
            WriteDecision::Refuse(shortage) => {
                mark!("a write is refused for want of room");
                let store = pass.shards.regions().id();
                self.finish(job.origin, Err(RequestError::DiskFull { store, shortage }));
            }
        }
    }

    /// Divides commands whose keys are in several regions; each part becomes a job.
    fn split(
        &mut self,
        Job { origin, via, deadline, arrival: whole, .. }: Job<R>,
        chunk: &Chunk,
        mut split: Split,
    ) {
        mark!("a request is split over regions");
        let chunks = split.take_parts();
        if chunks.is_empty() {
            return self.finish(origin, split.outcome(Vec::new()));
        }
        let caller = Caller { origin, via: via.of_parts(), deadline };
        if let Some(walk) = page_of(chunk) {
            let parts = chunks.iter().filter_map(|(_, part)| page_of(part)).cloned().collect();
            return self.read_page(whole, caller, Box::new(PageRead::new(walk, parts)));
        }
        let parts =
            self.enqueue_in_turn(whole, &caller, chunks.into_iter().map(|(_, it)| Work::from(it)));
        self.wholes
            .add(whole, Whole::Split { origin: caller.origin, split: Box::new(split), parts });
    }

    /// Executes a scan of a client that names the region, which must contain the whole range.
    fn route_named_scan(
        &mut self,
        pass: &mut Pass<'_, R>,
        job: Job<R>,
        scan: Scan,
        (id, epoch): (RegionId, Epoch),
    ) {
        let range = scan.range();
        let keys = KeySpan {
            first: range.start,
            last: range.end.map_or(Bound::Unbounded, Bound::Excluded),
        };
        match led_here(pass.shards.regions_mut(), id)
            .and_then(|region| check_read(region, epoch, &keys))
        {
            Ok(()) => {
                mark!("a scan reads the region that its client names");
                let read = Gathered::Scan { parts: vec![scan], rest: None };
                self.begin_gather(Gather { job, read }, vec![(id, epoch.version)]);
            }
            Err(error) => self.finish(job.origin, Err(RequestError::Region(error))),
        }
    }

    /// Routes a scan: the next regions are read on this store, or the first one by its leader.
    fn route_scan(&mut self, pass: &mut Pass<'_, R>, job: Job<R>, scan: Scan, regions_max: usize) {
        let (range, regions) = (scan.range(), pass.shards.regions());
        let next = self.topology.directory().cover(&range, scan.direction, regions_max);
        let Some(first) = next.first().map(|region| region.id) else {
            let key = self.topology.directory().first_unknown(&range, scan.direction);
            return self.parking.park_unlocated(key, job);
        };
        let is_local = |id: RegionId| match job.via {
            _ if is_unreadable(regions, &job, id) => false,
            Via::Store => regions.is_leader(id),
            Via::Direct | Via::Relay => serves_reads(&self.topology, regions, &pass.admission, id),
        };
        let (mut parts, mut versions, mut rest) = (Vec::new(), Vec::new(), Some(scan));
        for region in next.into_iter().take_while(|region| is_local(region.id)) {
            let Some((part, behind)) = rest.take().map(|scan| scan.split(region)) else { break };
            parts.push(part);
            versions.push((region.id, region.epoch.version));
            rest = behind;
        }
        if !parts.is_empty() {
            return self
                .begin_gather(Gather { job, read: Gathered::Scan { parts, rest } }, versions);
        }
        pass.shards.regions_mut().wake(first);
        let regions = pass.shards.regions();
        match self.topology.way_to(regions, first, job.via) {
            _ if job.via == Via::Store => {
                self.finish(job.origin, Err(RequestError::Region(not_leader(regions, first))));
            }
            Some(leader) => {
                mark!("a scan goes to a store that has the region");
                self.forward(job, first, leader);
            }
            None => self.parking.park(first, job),
        }
    }

    /// Routes a count of all keys. A store that has all regions knows it; otherwise each region counts its keys.
    fn route_count(&mut self, pass: &Pass<'_, R>, job: Job<R>, cf: Cf) {
        let all = encode_range(b"", None);
        let known = self.topology.directory().cover(&all, Direction::Forward, usize::MAX);
        let is_whole = known.last().is_some_and(|last| {
            last.end.is_empty() || all.end.as_ref().is_some_and(|end| *end <= last.end)
        });
        let is_here = |it: &&Region| {
            serves_reads(&self.topology, pass.shards.regions(), &pass.admission, it.id)
        };
        if is_whole && known.iter().all(is_here) {
            let versions = known.iter().map(|region| (region.id, region.epoch.version)).collect();
            return self.begin_gather(Gather { job, read: Gathered::Count(cf) }, versions);
        }
        mark!("each region counts its keys");
        let count = Read::CountRange { cf, start: Bytes::new(), end: None };
        self.queue.push_back(Job { work: Work::from(Chunk::from(vec![count.into()])), ..job });
    }

    /// Answers which region contains a key of the engine, once that is known.
    fn route_locate(&mut self, job: Job<R>, key: Bytes) {
        let Some(region) = self.topology.directory().region_of(&key) else {
            return self.parking.park_unlocated(key, job);
        };
        // A client asks because its cached region was stale. This store's copy may be stale too, so refresh it.
        for store in self.topology.informants(region) {
            self.out.messages.push((store, StoreMessage::Locate { keys: vec![key.clone()] }));
        }
        let leader = self.topology.leader_for_clients(region.id);
        let outcome = match RegionRange::of(region) {
            Some(region) => {
                let located = AdminResponse::Located(Located { region, leader });
                Ok(vec![Response::Admin(Box::new(located))])
            }
            None => Err(RequestError::Refused("the region has no keys of the raw API".to_owned())),
        };
        self.finish(job.origin, outcome);
    }
}

/// Whether this store serves reads of a region: it has the undamaged data, is able to apply the log
/// promptly, and gets it. A leader serves what it can read.
pub(super) fn serves_reads(
    topology: &Topology,
    regions: &Regions,
    admission: &Admission<'_>,
    region: RegionId,
) -> bool {
    topology.is_local(region)
        && (!regions.is_data_damaged(region)
            && !regions.is_starved(region)
            && !admission.has_slow_disk
            || regions.is_leader(region))
        && !admission.room.is_stalled()
        && !topology.is_lagging(regions, region)
        && topology.relay(region).is_none()
}

/// Returns the error of a request for the leader of a region, which this store is not.
pub(super) fn not_leader(regions: &Regions, region: RegionId) -> RegionError {
    RegionError::NotLeader { region, leader: regions.leader(region) }
}

/// Whether a region is about to have a leader: this store waits for votes, or the region has just split off or is being
/// handed over. A request that was sent back without a leader would wait for the other store's next tick.
fn expects_leader(regions: &Regions, region: RegionId) -> bool {
    let is_between = regions.region(region).is_some() && regions.leading_peer(region).is_none();
    regions.is_candidate(region) || is_between && regions.silent_ticks(region) <= 1
}

/// Whether a job met damaged data of a region, which is not repaired yet.
fn is_unreadable<R>(regions: &Regions, job: &Job<R>, region: RegionId) -> bool {
    job.met_damage && regions.is_data_damaged(region)
}

/// Whether a chunk scans for locks in a region that this store follows, at the epoch that the client names. The follower
/// serves it: after `NotLeader`, TiKV's client for Rust scans all later regions again, and once many leaders have moved,
/// its requests multiply until its memory is gone.
fn follows_lock_scan(regions: &Regions, chunk: &Chunk, (id, epoch): (RegionId, Epoch)) -> bool {
    let scans_locks = |it: &Command| matches!(it.txn_read(), Some(TxnRead::ScanLocks { .. }));
    chunk.commands.iter().all(scans_locks)
        && !regions.is_leader(id)
        && regions.region(id).is_some_and(|it| it.epoch.version == epoch.version)
}

/// Returns a region that this store leads.
fn led_here(regions: &mut Regions, id: RegionId) -> Result<&Region, RegionError> {
    if !regions.is_leader(id) && regions.region(id).is_some() {
        mark!("a client names a region that another store leads");
        regions.doubt_leader(id);
        return Err(not_leader(regions, id));
    }
    regions.region(id).ok_or_else(|| {
        mark!("a client names a region that is not here");
        RegionError::RegionNotFound { region: id }
    })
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

/// Whether this store has learned a version of a region from others, and its own peer has not applied that far. What is routed
/// by that version would be refused, and routed in the same way again.
pub(super) fn is_behind(regions: &Regions, region: RegionId, version: u64) -> bool {
    regions.region(region).is_some_and(|it| it.epoch.version < version)
}
