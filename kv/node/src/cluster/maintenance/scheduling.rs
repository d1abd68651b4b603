//! Reports of a store to the scheduler, and the steps that it takes for it: [`Scheduling`].
//!
//! One request is in flight at a time: a heartbeat, one for a timestamp, a lock wait, or one about a hot region. A
//! heartbeat contains the led regions that have changed, so that idle ones cost nothing, and is sent at once after a
//! change: the answer has the next step of the region's operator. A scheduler that has begun to lead knows no
//! regions, and shows that by its generation: then all are reported.
//!
//! A step is taken as far as its epoch is the present one. It is repeated until a report shows that it is
//! done, so that nothing is remembered here but the [transfers](super::transfers) that wait for their targets.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mark::mark;
use proto::peer::{Peer, RegionId, StoreId};
use proto::scheduler::{Action, Heard, Heartbeat, RegionReport, Request, Response, Step};
use raft::NodeId;
use raftstore::PeerChange;

use super::Parts;
use super::growth::Growth;
use super::transfers::Transfers;
use crate::cluster::heat::Heat;
use crate::cluster::members::{
    check_majority_without, is_beyond_repair, led_regions, may_vote, successors,
};
use crate::cluster::room::Room;
use crate::cluster::shards::{Leadership, Regions};
use crate::raw::measure::RegionLimits;

/// Maximum number of ticks between two heartbeats.
const HEARTBEAT_TICKS: u64 = 20;

/// The same for one period after the store was last given a step, once it has none left: repeating a transfer would delay
/// writes. The scheduler may have planned the next operators, and can tell them only in an answer.
const EAGER_TICKS: u64 = 4;

/// Maximum number of regions in a heartbeat.
const REPORTS_MAX: usize = 2000;

/// Bytes of their bounds at which it takes no further one. The scheduler refuses a large frame, however often it is sent.
const REPORTS_BYTES_MAX: usize = 2 << 20;

/// Ticks until a membership change is given up.
pub(super) const DEADLINE_TICKS: u32 = 100;

/// Progress of the reports to the scheduler.
#[derive(Debug)]
pub(super) struct Scheduling {
    limits: RegionLimits,
    /// The request in flight.
    sent: Option<Sent>,
    /// Whether the last request that ended was for a timestamp.
    sent_timestamp_last: bool,
    /// Leaderships whose request for a timestamp has failed. It is repeated once the scheduler answers again.
    postponed: BTreeMap<RegionId, Leadership>,
    /// Tick of the last heartbeat.
    last: u64,
    /// Whether its answer had steps of led regions, and the tick until which further ones are likely.
    has_steps: bool,
    eager_until: u64,
    /// Led regions to report.
    changed: BTreeSet<RegionId>,
    /// Generation of the scheduler that answered last.
    generation: u64,
    /// Regions with peers that lack many entries, by the stores of those peers.
    pending: BTreeMap<StoreId, BTreeSet<RegionId>>,
    /// The learners among those peers. An operator waits for each, so it is reported as soon as it may vote.
    learners: BTreeSet<(RegionId, NodeId)>,
    /// A hot region, and the key at which it is to be split if the scheduler's configuration allows.
    hot: Option<(RegionId, Bytes)>,
    transfers: Transfers,
}

/// A request to the scheduler.
#[derive(Debug)]
enum Sent {
    /// A heartbeat with the reports of these regions.
    Heartbeat(Vec<RegionId>),
    /// A request for a timestamp that is later than all reads before these leaderships.
    Timestamp(Vec<Leadership>),
    /// The wait of a job for the lock of a key.
    Wait(u64, Bytes),
    /// The question whether hot regions are to be split, for this one with its cut.
    Config(RegionId, Bytes),
}

impl Scheduling {
    pub(super) fn new(limits: RegionLimits) -> Scheduling {
        Scheduling {
            limits,
            sent: None,
            sent_timestamp_last: false,
            postponed: BTreeMap::new(),
            last: 0,
            has_steps: false,
            eager_until: 0,
            changed: BTreeSet::new(),
            generation: 0,
            pending: BTreeMap::new(),
            learners: BTreeSet::new(),
            hot: None,
            transfers: Transfers::default(),
        }
    }

    /// Whether a request can be sent to the scheduler now.
    pub(super) fn is_idle(&self) -> bool {
        self.sent.is_none()
    }

    /// Records that a region is to be reported, if it is led.
    pub(super) fn changed(&mut self, region: RegionId) {
        self.changed.insert(region);
    }

    pub(super) fn found_hot(&mut self, hot: Option<(RegionId, Bytes)>) {
        self.hot = hot.or(self.hot.take());
    }

    /// Starts the transfers of leadership whose targets have become ready.
    pub(super) fn start_transfers<R>(
        &mut self,
        Parts { router, shards, now, .. }: &mut Parts<'_, R>,
    ) {
        self.transfers.start_due((shards.regions_mut(), router.stores()), now.ticks);
    }

    /// Sends the most urgent request that is due, if none is in flight.
    pub(super) fn send_next<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        growth: &mut Growth,
        room: &Room,
    ) {
        // Under load there is always a job that waits for a timestamp, so the others take turns with it.
        if !self.sent_timestamp_last {
            self.request_timestamp(parts);
        }
        self.send_heartbeat(parts, growth, room);
        self.report_wait(parts);
        self.ask_about_hot(parts);
        self.request_timestamp(parts);
    }

    /// Sends a request for which clients wait, if none is in flight.
    pub(super) fn send_urgent<R>(&mut self, parts: &mut Parts<'_, R>) {
        self.report_wait(parts);
        if parts.router.wants_timestamp() {
            self.request_timestamp(parts);
        }
    }

    /// Sends a heartbeat if it is due, or a region has changed; at most one a tick.
    fn send_heartbeat<R>(&mut self, parts: &mut Parts<'_, R>, growth: &mut Growth, room: &Room) {
        let (now, regions) = (parts.now.ticks, parts.shards.regions());
        // In fixed periods: heartbeats for changes must not put off the report that a peer has caught up.
        let is_due = self.last / HEARTBEAT_TICKS < now / HEARTBEAT_TICKS;
        if self.last == now || !self.is_idle() {
            return;
        }
        let is_over = |(id, peer): &(RegionId, NodeId)| {
            let is_member = regions.region(*id).is_some_and(|it| it.peer(*peer).is_some());
            !is_member || !regions.is_leader(*id) || may_vote(regions, *id, *peer)
        };
        self.changed.extend(self.learners.extract_if(.., is_over).map(|(id, _)| id));
        let is_eager =
            !self.has_steps && (self.last + EAGER_TICKS..self.eager_until).contains(&now);
        if !is_due && !is_eager && self.changed.is_empty() {
            return;
        }
        self.last = now;
        if is_due {
            // A peer cannot catch up while its store is away.
            let stores = parts.router.stores();
            let may_have = self.pending.extract_if(.., |store, _| stores.is_connected(*store));
            self.changed.extend(may_have.flat_map(|(_, regions)| regions));
        }
        let changed = self.take_changed(regions);
        let (disk_bytes, free_bytes) = room.disk();
        let heartbeat = Heartbeat {
            store: regions.id(),
            generation: if self.changed.is_empty() { self.generation } else { 0 },
            disk_bytes,
            free_bytes,
            knows_joint: true,
            is_short: room.shortage().is_some(),
            split_bytes: self.limits.bytes,
            split_keys: self.limits.keys,
            regions: regions.regions().len() as u64,
            leaders: regions.led_regions().len() as u64,
            reports: changed
                .iter()
                .filter_map(|id| self.report_of(regions, growth, parts.router.heat(), *id))
                .collect(),
            ids: growth.ids_wanted(),
        };
        self.sent = Some(Sent::Heartbeat(changed));
        parts.out.scheduler = Some(Request::Heartbeat(Box::new(heartbeat)));
    }

    /// Takes as many of the changed regions as fit in a heartbeat.
    fn take_changed(&mut self, regions: &Regions) -> Vec<RegionId> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while taken.len() < REPORTS_MAX
            && bytes < REPORTS_BYTES_MAX
            && let Some(id) = self.changed.pop_first()
        {
            bytes += regions.region(id).map_or(0, |it| it.start.len() + it.end.len());
            taken.push(id);
        }
        taken
    }

    /// Requests a timestamp if jobs wait for one, or the leader of a region needs one to choose commit timestamps.
    fn request_timestamp<R>(&mut self, parts: &mut Parts<'_, R>) {
        if !self.is_idle() {
            return;
        }
        let leaderships = parts.shards.take_timestamp_wishes();
        if !leaderships.is_empty() || parts.router.wants_timestamp() {
            parts.router.timestamp_requested();
            self.sent = Some(Sent::Timestamp(leaderships));
            parts.out.scheduler = Some(Request::Timestamps { count: 1 });
        }
    }

    /// Reports a transaction that waits for a lock.
    fn report_wait<R>(&mut self, parts: &mut Parts<'_, R>) {
        if self.is_idle()
            && let Some((job, wait)) = parts.shards.take_unreported_wait()
        {
            self.sent = Some(Sent::Wait(job, wait.key.clone()));
            parts.out.scheduler = Some(Request::Wait(wait));
        }
    }

    /// Asks whether a hot region may be split. One that no other store could lead stays as it is.
    fn ask_about_hot<R>(&mut self, parts: &mut Parts<'_, R>) {
        let Some((region, cut)) = self.hot.take_if(|_| self.sent.is_none()) else { return };
        let regions = parts.shards.regions();
        if regions.is_leader(region)
            && regions.region_of(&cut).is_some_and(|it| it.id == region)
            && !successors(regions, parts.router.stores(), region).is_empty()
        {
            self.sent = Some(Sent::Config(region, cut));
            parts.out.scheduler = Some(Request::Config);
        }
    }

    /// Describes a led region to the scheduler.
    fn report_of(
        &mut self,
        regions: &Regions,
        growth: &mut Growth,
        heat: &Heat,
        id: RegionId,
    ) -> Option<RegionReport> {
        let status = regions.status(id).filter(|_| regions.is_leader(id))?;
        let lags = |peer: &&Peer| peer.id != status.peer.id && !may_vote(regions, id, peer.id);
        let pending: Vec<Peer> = status.region.peers.iter().filter(lags).copied().collect();
        for peer in &pending {
            self.pending.entry(peer.store).or_default().insert(id);
            self.learners.extend(peer.learner.then_some((id, peer.id)));
        }
        let size = growth.take_size(id);
        Some(RegionReport {
            leader: status.peer,
            term: status.term.0,
            bytes: size.bytes,
            keys: size.keys,
            // The scheduler merges only measured regions.
            is_measured: size.is_measured && !heat.is_busy(id),
            written_bytes: size.written,
            pending,
            down: Vec::new(),
            region: status.region,
        })
    }

    /// Handles the answer of the scheduler; `None` if there was none.
    pub(super) fn answered<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        growth: &mut Growth,
        response: Option<Response>,
    ) {
        self.sent_timestamp_last = matches!(self.sent, Some(Sent::Timestamp(..)));
        match (self.sent.take(), response) {
            (Some(Sent::Heartbeat(_)), Some(Response::Heard(heard))) => {
                parts.shards.wish_timestamps(std::mem::take(&mut self.postponed).into_values());
                self.heard(parts, growth, *heard)
            }
            (Some(Sent::Heartbeat(lost)), _) => self.changed.extend(lost),
            (Some(Sent::Timestamp(since)), Some(Response::Timestamps { first, .. })) => {
                parts.shards.timestamp_issued(first, since);
                parts.router.timestamp_issued(Some(first));
            }
            (Some(Sent::Timestamp(since)), _) => {
                self.postponed.extend(since.into_iter().map(|it| (it.0, it)));
                parts.router.timestamp_issued(None);
            }
            (Some(Sent::Wait(job, key)), Some(Response::Deadlock(cycle))) => {
                parts.shards.deadlocked(job, key, cycle)
            }
            (Some(Sent::Config(region, cut)), Some(Response::Config(config)))
                if config.balance_flow =>
            {
                growth.split(parts.shards, region, vec![cut]);
            }
            // A lost wait is sent again with the next one, and a region that stays hot is found again.
            (Some(Sent::Wait(..) | Sent::Config(..)) | None, _) => {}
        }
    }

    fn heard<R>(&mut self, parts: &mut Parts<'_, R>, growth: &mut Growth, heard: Heard) {
        if heard.generation != self.generation {
            mark!("a new scheduler is told of all regions");
            self.generation = heard.generation;
            growth.hurry();
            self.changed.extend(led_regions(parts.shards.regions()));
        }
        self.has_steps = heard.steps.iter().any(|it| parts.shards.regions().is_leader(it.region));
        if !heard.steps.is_empty() {
            self.eager_until = parts.now.ticks + HEARTBEAT_TICKS;
        }
        growth.take_ids(heard.first_id, heard.ids);
        let steps = heard.steps.into_iter();
        let transfers = steps.filter_map(|step| take_step(parts, growth, step)).collect();
        let (regions, stores) = (parts.shards.regions_mut(), parts.router.stores());
        self.transfers.set(transfers, (regions, stores), parts.now.ticks);
    }
}

/// Takes a step of an operator, if it concerns the region as it is now. A transfer of leadership is returned instead.
fn take_step<R>(
    Parts { router, shards, .. }: &mut Parts<'_, R>,
    growth: &mut Growth,
    step: Step,
) -> Option<(RegionId, Peer)> {
    let (id, tag, stores) = (step.region, shards.next_tag(), router.stores());
    let regions = shards.regions_mut();
    let region = regions.region(id).filter(|it| regions.is_leader(id) && it.epoch == step.epoch);
    let Some(region) = region else {
        mark!("a step of the scheduler comes too late");
        return None;
    };
    let change = PeerChange { epoch: region.epoch, ..PeerChange::default() };
    let change = match step.action {
        Action::TransferLeader { to } => return Some((id, to)),
        Action::AddLearner { peer } => {
            let may_add = region.peer(peer.id).is_none() && !is_beyond_repair(regions, id);
            may_add.then_some(PeerChange { peer: Peer { learner: true, ..peer }, ..change })
        }
        Action::Promote { peer, instead_of } => may_vote(regions, id, peer.id).then(|| {
            let demote = instead_of.and_then(|old| region.peer(old.id)).map(|old| old.id);
            PeerChange { peer: Peer { learner: false, ..peer }, demote, ..change }
        }),
        Action::Remove { peer } => {
            let may_leave = check_majority_without(regions.id(), stores, region, peer).is_ok();
            may_leave.then_some(PeerChange { peer, remove: true, ..change })
        }
        Action::Split { keys } => {
            match keys.is_empty() {
                true => growth.halve(id),
                false => growth.split_at_all(shards, id, keys),
            }
            return None;
        }
        Action::Merge { source } => {
            regions.merge(tag, id, source, DEADLINE_TICKS);
            return None;
        }
    };
    regions.change_peer(tag, id, change?, DEADLINE_TICKS);
    None
}
