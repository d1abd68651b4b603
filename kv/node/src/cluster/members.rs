//! The admin API: describes regions, and changes their members and leaders on request.
//!
//! A peer is added as a learner first: a voter without data would count towards the quorum before it
//! can acknowledge entries. The client repeats the request until the peer votes, so that no state is
//! kept here.

use mark::mark;
use proto::admin::{
    Member, Membership, PeerInfo, RegionInfo, Request, Response as AdminResponse, StoreInfo,
    Transfer,
};
use proto::outcome::{Failure, Outcome, RequestError, Response};
use proto::peer::{Peer, Region, RegionError, RegionId, StoreId};
use raft::NodeId;
use raftstore::{PeerChange, RegionStatus};

use super::Raft;
use super::jobs::{Job, JobState, JobWork, Origin};
use super::output::refusal;
use super::raft_log::RaftLogTask;
use crate::raw::format::{KEY_BYTES_MAX, decode_bounds, encode_key};
use crate::read_task::ReadOp;
use crate::ready::Notice;

/// Maximum number of entries that a learner may lack to become a voter.
const BEHIND_MAX: u64 = 1000;

/// Ticks until a membership change is given up.
const DEADLINE_TICKS: u32 = 100;

/// Next step of a membership change.
enum Plan {
    /// Nothing to propose, or not yet.
    Answer(Member),
    Propose(Peer, bool),
}

impl<R> Raft<R> {
    /// Executes an admin request. Only the location of a key uses the client's deadline.
    pub(super) fn administer(&mut self, request: Request, deadline_ticks: u32, reply: R) {
        let outcome = match request {
            Request::Regions => Ok(AdminResponse::Regions(self.region_infos())),
            Request::Region { id } => self.region_info(id),
            Request::Stores => Ok(AdminResponse::Stores(self.store_infos())),
            Request::Schedulers => Ok(AdminResponse::Schedulers(self.options.schedulers.clone())),
            Request::Events => Err(RequestError::Refused("the driver keeps the events".to_owned())),
            Request::TransferLeader { region, store } => self.transfer(region, store),
            // It would undo the change, and a peer that is not its own could get an id that is too small.
            Request::AddPeer { .. } | Request::RemovePeer { .. }
                if self.options.scheduled.is_some() =>
            {
                Err(RequestError::Refused("ask the scheduler: it decides on peers".to_owned()))
            }
            Request::AddPeer { region, store, learner } => {
                self.store.wake(RegionId(region));
                let plan = self.plan_add(RegionId(region), StoreId(store), learner);
                return self.execute(RegionId(region), plan, reply);
            }
            Request::RemovePeer { region, store } => {
                self.store.wake(RegionId(region));
                let plan = self.plan_remove(RegionId(region), StoreId(store));
                return self.execute(RegionId(region), plan, reply);
            }
            Request::Locate { key } if key.len() > KEY_BYTES_MAX => {
                let too_long = Failure::KeyTooLong { bytes: key.len(), limit: KEY_BYTES_MAX };
                Err(RequestError::Refused(too_long.to_string()))
            }
            Request::Locate { key } => {
                let work = JobWork::Locate(encode_key(&key));
                let deadline = self.ticks + u64::from(deadline_ticks.max(1));
                self.enqueue(work, Origin::Client(reply), deadline);
                return;
            }
            Request::CheckConsistency { region, index } => self.compared(RegionId(region), index),
            Request::Backup(request) => return self.back_up(request, reply),
            Request::RaftLog { region, limit } => {
                let (reader, region) = (self.store.log_reader(), RegionId(region));
                let op = ReadOp::RaftLog(RaftLogTask { reader, region, limit });
                let job = self.admin_job(JobWork::Index(Vec::new()), reply);
                return self.hand_out_op(0, job, op);
            }
        };
        let outcome = outcome.map(answer);
        self.out.answers.push((reply, outcome));
    }

    fn admin_job(&self, work: JobWork, reply: R) -> Job<R> {
        Job {
            work,
            origin: Origin::Client(reply),
            named: None,
            may_redirect: false,
            deadline: self.ticks + u64::from(DEADLINE_TICKS) + 2,
            state: JobState::Proposed,
        }
    }

    fn region_infos(&self) -> Vec<RegionInfo> {
        let regions = self.store.regions().filter_map(|region| self.store.status(region));
        regions.map(|status| describe(&status)).collect()
    }

    fn region_info(&self, id: u64) -> Result<AdminResponse, RequestError> {
        let status = self.store.status(RegionId(id)).ok_or_else(|| not_here(RegionId(id)))?;
        Ok(AdminResponse::Region(describe(&status)))
    }

    fn store_infos(&self) -> Vec<StoreInfo> {
        let this = StoreInfo {
            id: self.store.id().0,
            peer_address: self.options.peer.clone(),
            native_address: self.options.native.clone(),
            connected: true,
            this: true,
        };
        let mut stores = self.stores.describe();
        stores.retain(|store| store.id != this.id);
        stores.push(this);
        stores.sort_by_key(|store| store.id);
        stores
    }

    /// Transfers leadership of a region, and tells whether that is done.
    fn transfer(&mut self, region: u64, to: u64) -> Result<AdminResponse, RequestError> {
        let (id, store) = (RegionId(region), StoreId(to));
        let found = self.store.region(id).ok_or_else(|| not_here(id))?;
        let target = found.peer_on(store).ok_or_else(|| {
            let text = "there is no such store with a peer of the region";
            RequestError::Refused(text.to_owned())
        })?;
        let leader = self.store.status(id).and_then(|status| status.leader);
        let leads = leader.is_some_and(|leader| leader.store == store);
        if !leads {
            let transferred = self.store.transfer_leader(id, target.id);
            transferred.map_err(|error| match error {
                RegionError::NotLeader { .. } => RequestError::NoLeader,
                error => RequestError::Refused(error.to_string()),
            })?;
        }
        Ok(AdminResponse::Transfer(Transfer { region, asked_to_lead: to, leads }))
    }

    /// Transfers leadership of all regions that this store leads, to connected voters in turn.
    /// Returns the number of transfers that were started.
    pub(crate) fn hand_over(&mut self) -> usize {
        let led = self.led_regions().into_iter().enumerate();
        led.filter(|(turn, region)| self.transfer_away(*region, *turn)).count()
    }

    /// Returns the regions that this store leads.
    pub(super) fn led_regions(&self) -> Vec<RegionId> {
        self.store.led_regions().filter(|region| self.store.is_leader(*region)).collect()
    }

    /// Starts a transfer of a led region's leadership to a connected voter: `turn` chooses which.
    /// Returns whether there is one.
    pub(super) fn transfer_away(&mut self, id: RegionId, turn: usize) -> bool {
        let Some(region) = self.store.region(id) else { return false };
        let may_lead = |peer: &&Peer| {
            peer.store != self.store.id() && !peer.learner && self.stores.is_connected(peer.store)
        };
        let targets: Vec<NodeId> =
            region.peers.iter().filter(may_lead).map(|peer| peer.id).collect();
        let Some(target) = targets.get(turn % targets.len().max(1)) else { return false };
        match self.store.transfer_leader(id, *target) {
            Ok(()) => true,
            Err(error) => {
                self.out.notices.push(Notice::NotHandedOver(id, error.to_string()));
                false
            }
        }
    }

    /// Executes the next step of a membership change.
    fn execute(&mut self, region: RegionId, plan: Result<Plan, RequestError>, reply: R) {
        match plan {
            Err(error) => self.out.answers.push((reply, Err(error))),
            Ok(Plan::Answer(member)) => {
                let outcome = Ok(answer(AdminResponse::Member(member)));
                self.out.answers.push((reply, outcome));
            }
            Ok(Plan::Propose(peer, remove)) => {
                let epoch = self.store.region(region).map(|known| known.epoch);
                let change =
                    PeerChange { epoch: epoch.unwrap_or_default(), peer, remove, demote: None };
                let job = self.admin_job(JobWork::Change(peer.store), reply);
                let tag = self.jobs.add(job);
                self.store.change_peer(tag, region, change, DEADLINE_TICKS);
            }
        }
    }

    /// Returns a region if this store leads it.
    pub(super) fn led(&self, id: RegionId) -> Result<&Region, RequestError> {
        let region = self.store.region(id).ok_or_else(|| not_here(id))?;
        if self.store.is_leader(id) {
            return Ok(region);
        }
        let leader = self.store.leading_peer(id).map(|peer| peer.store);
        let address = leader.and_then(|leader| self.stores.native(leader));
        Err(address.map_or(RequestError::NoLeader, |address| RequestError::NotLeader { address }))
    }

    fn plan_remove(&self, id: RegionId, from: StoreId) -> Result<Plan, RequestError> {
        let region = self.led(id)?;
        let Some(peer) = region.peer_on(from) else {
            return Ok(Plan::Answer(member(region, from, 0)));
        };
        if from == self.store.id() {
            return Err(RequestError::Refused(format!(
                "store {from} leads region {id}: transfer its leadership first"
            )));
        }
        self.check_majority_without(region, peer)?;
        Ok(Plan::Propose(peer, true))
    }

    fn plan_add(&self, id: RegionId, to: StoreId, learner: bool) -> Result<Plan, RequestError> {
        let region = self.led(id)?;
        match region.peer_on(to) {
            None if to == StoreId(0) || to == self.store.id() => {
                Err(RequestError::Refused(format!("store {to} cannot be added: compare --store")))
            }
            // It may have been started just now.
            None if !self.stores.is_connected(to) => Err(RequestError::Busy(format!(
                "store {to} has not connected to the leader, store {}: start it first",
                self.store.id()
            ))),
            None => Ok(Plan::Propose(new_peer(region, to)?, false)),
            Some(peer) if learner || !peer.learner || !self.may_vote(id, peer.id) => {
                Ok(Plan::Answer(member(region, to, self.behind(id, peer.id))))
            }
            Some(peer) => {
                mark!("a learner becomes a voter");
                Ok(Plan::Propose(Peer { learner: false, ..peer }, false))
            }
        }
    }

    /// Refuses the removal of a voter after which the connected voters would be no quorum: the region
    /// would lose availability, and the removal could not be undone.
    pub(super) fn check_majority_without(
        &self,
        region: &Region,
        leaves: Peer,
    ) -> Result<(), RequestError> {
        let is_up = |store: StoreId| store == self.store.id() || self.stores.is_connected(store);
        let stay = region.peers.iter().filter(|it| !it.learner && it.id != leaves.id);
        let (up, away): (Vec<&Peer>, Vec<&Peer>) = stay.partition(|it| is_up(it.store));
        if leaves.learner || up.len() > away.len() {
            return Ok(());
        }
        mark!("a removal is refused that would leave no majority");
        let names: Vec<String> = away.iter().map(|it| it.store.to_string()).collect();
        Err(RequestError::Refused(format!(
            "without store {} region {} would have no majority, since of the others these are not \
             connected: {}; start them, or remove them first",
            leaves.store,
            region.id,
            names.join(", ")
        )))
    }

    /// Returns the number of entries that a peer lacks, as known to this leader.
    fn behind(&self, region: RegionId, peer: NodeId) -> u64 {
        let last = self.store.status(region).map_or(0, |status| status.last.index.0);
        last.saturating_sub(self.matched(region, peer))
    }

    fn matched(&self, region: RegionId, peer: NodeId) -> u64 {
        let matched = self.store.matched(region).into_iter().find(|(id, _)| *id == peer);
        matched.map_or(0, |(_, index)| index.0)
    }

    /// Whether a learner has the snapshot and lacks at most [`BEHIND_MAX`] entries.
    pub(super) fn may_vote(&self, region: RegionId, peer: NodeId) -> bool {
        let Some(status) = self.store.status(region) else { return false };
        self.matched(region, peer) >= status.truncated.index.0.max(1)
            && self.behind(region, peer) <= BEHIND_MAX
    }

    /// Handles the result of a membership change.
    pub(super) fn changed(&mut self, tag: u64, result: Result<Region, RegionError>) {
        let Some(Job { work: JobWork::Change(store), .. }) = self.jobs.get(tag) else { return };
        let store = *store;
        let outcome: Outcome = match result {
            Ok(region) => {
                let peer = region.peer_on(store).map(|peer| peer.id);
                let behind = peer.map_or(0, |peer| self.behind(region.id, peer));
                Ok(answer(AdminResponse::Member(member(&region, store, behind))))
            }
            Err(error) => {
                let text = error.to_string();
                // The client may retry a change that another one has overtaken.
                Err(refusal(error).unwrap_or(RequestError::Busy(text)))
            }
        };
        self.finish(tag, outcome);
    }
}

fn answer(response: AdminResponse) -> Vec<Response> {
    vec![Response::Admin(Box::new(response))]
}

fn not_here(region: RegionId) -> RequestError {
    RequestError::Refused(format!("region {region} is not on this store"))
}

/// Describes the membership of a store in a region.
fn member(region: &Region, store: StoreId, behind: u64) -> Member {
    let is = match region.peer_on(store) {
        None => Membership::None,
        Some(peer) if peer.learner => Membership::Learner,
        Some(_) => Membership::Voter,
    };
    Member { region: region.id.0, store: store.0, is, behind }
}

/// Returns a new learner with an id that the region never had: `conf_ver` differs for each membership
/// change, and the ids of the first members are those of their stores.
fn new_peer(region: &Region, store: StoreId) -> Result<Peer, RequestError> {
    match u32::try_from(store.0) {
        Ok(low) => {
            let id = NodeId(region.epoch.conf_ver << 32 | u64::from(low));
            Ok(Peer { id, store, learner: true })
        }
        Err(_) => {
            let text = format!("store {store}: only ids below 2^32 can be added");
            Err(RequestError::Refused(text))
        }
    }
}

/// Describes a region for the admin API.
#[must_use]
pub fn describe(status: &RegionStatus) -> RegionInfo {
    let region = &status.region;
    // A region without raw keys has none to show.
    let (start, end) = decode_bounds(region).unwrap_or_default();
    RegionInfo {
        id: region.id.0,
        start: start.escape_ascii().to_string(),
        end: end.unwrap_or_default().escape_ascii().to_string(),
        epoch: region.epoch.into(),
        peers: region.peers.iter().map(PeerInfo::from).collect(),
        role: format!("{:?}", status.role).to_lowercase(),
        leader_store: status.leader.map(|it| it.store.0),
        term: status.term.0,
        committed: status.committed.0,
        applied: status.applied.index.0,
        first_index: status.truncated.index.0 + 1,
        last_index: status.last.index.0,
        proposals: status.proposals as u64,
        reads: status.reads as u64,
    }
}
