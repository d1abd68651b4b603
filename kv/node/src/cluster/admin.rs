//! The admin API: describes regions, and changes their members and leaders on request.
//!
//! A peer is added as a learner first: a voter without data would count towards the quorum before it
//! can acknowledge entries. The client repeats the request until the peer votes, so that no state is
//! kept here.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::Engine;
use mark::mark;
use proto::admin::{
    Consistency, Member, Membership, PeerChecksum, PeerInfo, RegionInfo, Request,
    Response as AdminResponse, StoreInfo, Transfer,
};
use proto::outcome::{Outcome, RequestError, Response};
use proto::peer::{Peer, Region, RegionError, RegionId, StoreId};
use raft::{Index, NodeId};
use raftstore::{Comparison, PeerChange, RegionStatus};

use super::ClusterOptions;
use super::backup::Backups;
use super::job::Now;
use super::members::{behind, check_majority_without, is_beyond_repair, may_vote};
use super::raft_log::RaftLogTask;
use super::router::refusal;
use super::shards::{Regions, Shards};
use super::stores::Stores;
use crate::raw::format::decode_bounds;
use crate::read_task::{ReadOp, ReadTask, ReadTo};
use crate::ready::Ready;

/// Ticks until a membership change is given up.
const DEADLINE_TICKS: u32 = 100;

/// The admin API of a store.
#[derive(Debug)]
pub(super) struct Admin<R> {
    options: ClusterOptions,
    backups: Backups,
    /// Clients that wait for a membership change, with the store that it concerns, by tag.
    changes: BTreeMap<u64, (R, StoreId)>,
}

/// Next step of a request.
enum Plan {
    Answer(AdminResponse),
    /// A read that may wait for the disk.
    Read(ReadOp),
    /// A peer is added or changed, or with `true` removed.
    Propose(RegionId, Peer, bool),
}

impl<R> Admin<R> {
    pub(super) fn new(options: ClusterOptions, engine: Arc<dyn Engine>) -> Admin<R> {
        Admin {
            backups: Backups::new(engine, options.election_ticks),
            options,
            changes: BTreeMap::new(),
        }
    }

    pub(super) fn backups(&mut self) -> &mut Backups {
        &mut self.backups
    }

    /// Executes a request other than `Locate`, which is routed.
    pub(super) fn request(
        &mut self,
        (shards, stores, now): (&mut Shards<R>, &Stores, Now),
        request: Request,
        reply: R,
        out: &mut Ready<R>,
    ) {
        match self.plan(shards.regions_mut(), stores, now, request) {
            Err(error) => out.answers.push((reply, Err(error))),
            Ok(Plan::Answer(response)) => out.answers.push((reply, answer(response))),
            Ok(Plan::Read(op)) => out.reads.push(ReadTask { to: ReadTo::Client(reply), op }),
            Ok(Plan::Propose(region, peer, remove)) => {
                let epoch =
                    shards.regions().region(region).map(|known| known.epoch).unwrap_or_default();
                let (tag, change) =
                    (shards.next_tag(), PeerChange { epoch, peer, remove, demote: None });
                self.changes.insert(tag, (reply, peer.store));
                shards.regions_mut().change_peer(tag, region, change, DEADLINE_TICKS);
            }
        }
    }

    fn plan(
        &mut self,
        regions: &mut Regions,
        stores: &Stores,
        now: Now,
        request: Request,
    ) -> Result<Plan, RequestError> {
        let refused = |text: &str| Err(RequestError::Refused(text.to_owned()));
        Ok(Plan::Answer(match request {
            Request::Regions => {
                let all = regions.regions().filter_map(|region| regions.status(region));
                AdminResponse::Regions(all.map(|status| describe(&status)).collect())
            }
            Request::Region { id } => {
                let status = regions.status(RegionId(id)).ok_or_else(|| not_here(RegionId(id)))?;
                AdminResponse::Region(describe(&status))
            }
            Request::Stores => AdminResponse::Stores(self.store_infos(regions.id(), stores)),
            Request::Schedulers => AdminResponse::Schedulers(self.options.schedulers.clone()),
            Request::Events => return refused("the driver keeps the events"),
            Request::Locate { .. } => unreachable!("the router locates keys"),
            Request::TransferLeader { region, store } => transfer(regions, region, store)?,
            // It would undo the change, and a peer that is not its own could get an id that is too small.
            Request::AddPeer { .. } | Request::RemovePeer { .. }
                if self.options.scheduled.is_some() =>
            {
                return refused("ask the scheduler: it decides on peers");
            }
            Request::AddPeer { region, store, learner } => {
                regions.wake(RegionId(region));
                return plan_add(regions, stores, RegionId(region), StoreId(store), learner);
            }
            Request::RemovePeer { region, store } => {
                regions.wake(RegionId(region));
                return plan_remove(regions, stores, RegionId(region), StoreId(store));
            }
            Request::CheckConsistency { region, index } => {
                led(regions, stores, RegionId(region))?;
                compared(regions, RegionId(region), index)?
            }
            Request::Backup(request) => {
                return Ok(Plan::Read(ReadOp::Backup(
                    self.backups.execute(request, regions, stores, now),
                )));
            }
            Request::RaftLog { region, limit } => {
                let (reader, region) = (regions.log_reader(), RegionId(region));
                return Ok(Plan::Read(ReadOp::RaftLog(RaftLogTask { reader, region, limit })));
            }
        }))
    }

    fn store_infos(&self, own: StoreId, stores: &Stores) -> Vec<StoreInfo> {
        let this = StoreInfo {
            id: own.0,
            peer_address: self.options.peer.clone(),
            native_address: self.options.native.clone(),
            connected: true,
            this: true,
        };
        let mut stores = stores.describe();
        stores.retain(|store| store.id != this.id);
        stores.push(this);
        stores.sort_by_key(|store| store.id);
        stores
    }

    /// Handles the result of a change of a region. Returns the answer if a client waits for it.
    pub(super) fn changed(
        &mut self,
        regions: &Regions,
        tag: u64,
        result: Result<Region, RegionError>,
    ) -> Option<(R, Outcome)> {
        let (reply, store) = self.changes.remove(&tag)?;
        let outcome = match result {
            Ok(region) => {
                let lacks =
                    region.peer_on(store).map_or(0, |peer| behind(regions, region.id, peer.id));
                answer(member(&region, store, lacks))
            }
            Err(error) => {
                let text = error.to_string();
                // The client may retry a change that another one has overtaken.
                Err(refusal(error).unwrap_or(RequestError::Busy(text)))
            }
        };
        Some((reply, outcome))
    }

    /// Answers the clients of changes in flight with an error whose effect is unknown.
    pub(super) fn give_up(&mut self, error: &RequestError, out: &mut Ready<R>) {
        let waiting = std::mem::take(&mut self.changes).into_values();
        out.answers.extend(waiting.map(|(reply, _)| (reply, Err(error.clone()))));
    }

    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }
}

/// Transfers leadership of a region, and tells whether that is done.
fn transfer(regions: &mut Regions, region: u64, to: u64) -> Result<AdminResponse, RequestError> {
    let (id, store) = (RegionId(region), StoreId(to));
    let found = regions.region(id).ok_or_else(|| not_here(id))?;
    let target = found.peer_on(store).ok_or_else(|| {
        let text = "there is no such store with a peer of the region";
        RequestError::Refused(text.to_owned())
    })?;
    let leader = regions.status(id).and_then(|status| status.leader);
    let leads = leader.is_some_and(|leader| leader.store == store);
    if !leads {
        let transferred = regions.transfer_leader(id, target.id);
        transferred.map_err(|error| match error {
            RegionError::NotLeader { .. } => RequestError::NoLeader,
            error => RequestError::Refused(error.to_string()),
        })?;
    }
    Ok(AdminResponse::Transfer(Transfer { region, asked_to_lead: to, leads }))
}

/// Returns the state of the comparison at `index`, or begins one if there is none.
fn compared(
    regions: &mut Regions,
    region: RegionId,
    index: u64,
) -> Result<AdminResponse, RequestError> {
    let is_known = |it: &Comparison| it.index == Index(index);
    if !regions.comparison(region).is_some_and(is_known) {
        regions.compare_peers(region).map_err(|error| match error {
            RegionError::NotLeader { .. } => RequestError::NoLeader,
            error => RequestError::Busy(error.to_string()),
        })?;
    }
    let comparison = regions.comparison(region).ok_or(RequestError::NoLeader)?;
    let peers = comparison.checksums.iter();
    let peers = peers.map(|(peer, sum)| PeerChecksum { store: peer.store.0, checksum: *sum });
    Ok(AdminResponse::Consistency(Consistency {
        region: region.0,
        index: comparison.index.0,
        is_over: comparison.is_over,
        majority: comparison.majority(),
        peers: peers.collect(),
    }))
}

/// Returns a region if this store leads it.
fn led<'a>(
    regions: &'a Regions,
    stores: &Stores,
    id: RegionId,
) -> Result<&'a Region, RequestError> {
    let region = regions.region(id).ok_or_else(|| not_here(id))?;
    if regions.is_leader(id) {
        return Ok(region);
    }
    let address = regions.leading_peer(id).and_then(|leader| stores.native(leader.store));
    Err(address.map_or(RequestError::NoLeader, |address| RequestError::NotLeader { address }))
}

fn plan_remove(
    regions: &Regions,
    stores: &Stores,
    id: RegionId,
    from: StoreId,
) -> Result<Plan, RequestError> {
    let region = led(regions, stores, id)?;
    let Some(peer) = region.peer_on(from) else { return Ok(Plan::Answer(member(region, from, 0))) };
    if from == regions.id() {
        return Err(RequestError::Refused(format!(
            "store {from} leads region {id}: transfer its leadership first"
        )));
    }
    check_majority_without(regions.id(), stores, region, peer)?;
    Ok(Plan::Propose(id, peer, true))
}

fn plan_add(
    regions: &Regions,
    stores: &Stores,
    id: RegionId,
    to: StoreId,
    learner: bool,
) -> Result<Plan, RequestError> {
    let region = led(regions, stores, id)?;
    match region.peer_on(to) {
        None if to == StoreId(0) || to == regions.id() => {
            Err(RequestError::Refused(format!("store {to} cannot be added: compare --store")))
        }
        // It may have been started just now.
        None if !stores.is_connected(to) => Err(RequestError::Busy(format!(
            "store {to} has not connected to the leader, store {}: start it first",
            regions.id()
        ))),
        None if is_beyond_repair(regions, id) => Err(RequestError::Refused(format!(
            "the only replica of region {id} is damaged, and cannot be copied"
        ))),
        None => Ok(Plan::Propose(id, new_peer(region, to)?, false)),
        Some(peer) if learner || !peer.learner || !may_vote(regions, id, peer.id) => {
            Ok(Plan::Answer(member(region, to, behind(regions, id, peer.id))))
        }
        Some(peer) => {
            mark!("a learner becomes a voter");
            Ok(Plan::Propose(id, Peer { learner: false, ..peer }, false))
        }
    }
}

fn answer(response: AdminResponse) -> Outcome {
    Ok(vec![Response::Admin(Box::new(response))])
}

fn not_here(region: RegionId) -> RequestError {
    RequestError::Refused(format!("region {region} is not on this store"))
}

/// Describes the membership of a store in a region.
fn member(region: &Region, store: StoreId, behind: u64) -> AdminResponse {
    let is = match region.peer_on(store) {
        None => Membership::None,
        Some(peer) if peer.learner => Membership::Learner,
        Some(_) => Membership::Voter,
    };
    AdminResponse::Member(Member { region: region.id.0, store: store.0, is, behind })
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
